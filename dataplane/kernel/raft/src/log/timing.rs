//! Tracks recent disk latency, to decide whether an append may be written inline or must go to the flusher
//! thread.

use std::time::{Duration, Instant};

/// Maximum size of an inline append.
pub(super) const HERE_BYTES: usize = 64 << 10;

/// A flush that takes longer is slow.
const SLOW: Duration = Duration::from_millis(1);

/// An entry that arrives this long after a write is uncontended. It is shorter than a client's round trip.
const QUIET: Duration = Duration::from_micros(100);

/// How long the disk counts as busy after a large, slow flush. A small fdatasync behind a large transaction
/// can take over 100 ms, which must not block the thread that handles heartbeats.
const BUSY: Duration = Duration::from_secs(1);

/// After a small, slow flush, the disk counts as busy for this multiple of the flush time. Even a fast disk
/// has a few slow flushes every second.
const BUSY_TIMES: u32 = 10;

#[derive(Debug)]
pub(super) struct Timing {
    /// Moving average of the flush time over about the last eight flushes.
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

    /// True if the last write ended a while ago and the disk is not busy. An inline write is then unlikely to
    /// be part of a burst or to delay heartbeats.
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
