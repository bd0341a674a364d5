//! How the disk has behaved lately: whether the thread that appends an entry may wait for it, or leaves that to the flusher's.

use std::time::{Duration, Instant};

/// Bytes of entries that are written by the thread that appends them, at most.
pub(super) const HERE_BYTES: usize = 64 << 10;

/// A flush that takes longer is slow.
const SLOW: Duration = Duration::from_millis(1);

/// So long after a write the next entry is one that comes alone: less than a round from client to client.
const QUIET: Duration = Duration::from_micros(100);

/// So long after a large and slow flush the disk is taken to be busy. Measured with a transaction of 248 MiB: an fdatasync of one
/// small entry behind it took 134 ms, on the thread that answers heartbeats.
const BUSY: Duration = Duration::from_secs(1);

/// After a small and slow one it is so many times that flush's time: a quick disk too has a few of those in every second.
const BUSY_TIMES: u32 = 10;

#[derive(Debug)]
pub(super) struct Timing {
    /// Of write and fdatasync, over about the last eight flushes.
    mean: Duration,
    quiet_from: Instant,
}

impl Timing {
    pub(super) fn new(now: Instant) -> Timing {
        Timing {
            mean: Duration::ZERO,
            quiet_from: now,
        }
    }

    pub(super) fn flushed(&mut self, bytes: usize, began: Instant, took: Duration) {
        self.mean = (self.mean * 7 + took) / 8;
        let rest = match (took > SLOW, bytes > HERE_BYTES) {
            (false, _) => QUIET,
            (true, false) => BUSY.min(took * BUSY_TIMES),
            (true, true) => BUSY,
        };
        self.quiet_from = self.quiet_from.max(began + took + rest);
    }

    pub(super) fn is_quick(&self) -> bool {
        self.mean <= SLOW
    }

    /// The last write ended a while ago, so that what comes now is not one of many, and the disk is not busy: whoever answers
    /// heartbeats must not wait for one that is.
    pub(super) fn is_quiet(&self, now: Instant) -> bool {
        now >= self.quiet_from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hiccup_is_forgotten_soon_and_a_stall_or_a_large_write_is_not() {
        const MS: Duration = Duration::from_millis(1);
        for (bytes, took, rest) in [
            (400, 2 * MS, 20 * MS),
            (400, 300 * MS, BUSY),
            (1 << 20, 2 * MS, BUSY),
        ] {
            let began = Instant::now();
            let mut timing = Timing::new(began);
            timing.flushed(bytes, began, took);
            timing.flushed(400, began + took, MS / 5);
            assert!(!timing.is_quiet(began + took + rest - MS));
            assert!(timing.is_quiet(began + took + rest));
        }
    }
}
