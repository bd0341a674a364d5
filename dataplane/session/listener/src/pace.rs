//! The minimum transfer rate of a client. The same rule ([`Pace`]) applies to sending a request body and to
//! reading a reply, because both hold memory until they finish.

use std::time::Duration;

/// A minimum transfer rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The longest time without a byte. It is also the grace period before the rate is enforced.
    pub stall: Duration,
    /// The minimum average rate since the start of the transfer.
    pub bytes_per_second: u64,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            // TCP retransmits after some seconds, and a phone that changes cells needs several attempts.
            stall: Duration::from_secs(20),
            // One Mbit/s: the largest body takes less than five minutes.
            bytes_per_second: 128 << 10,
        }
    }
}

impl Pace {
    /// How long the transfer of `bytes` may take, including the grace period.
    pub fn time_allowed(&self, bytes: u64) -> Duration {
        let millis = bytes.saturating_mul(1000) / self.bytes_per_second.max(1);
        self.stall.saturating_add(Duration::from_millis(millis))
    }

    /// Whether `bytes` in `elapsed` is below the minimum rate, ignoring the grace period.
    pub fn is_behind(&self, bytes: u64, elapsed: Duration) -> bool {
        elapsed.saturating_add(self.stall) > self.time_allowed(bytes)
    }

    /// Whether a transfer of `bytes` in `elapsed` is too slow. `quiet` is the time since its last byte.
    pub fn is_too_slow(&self, bytes: u64, elapsed: Duration, quiet: Duration) -> bool {
        quiet > self.stall || elapsed > self.time_allowed(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_stall_nor_a_trickle_meets_the_minimum_rate() {
        let pace = Pace {
            stall: Duration::from_secs(10),
            bytes_per_second: 1000,
        };
        let seconds = Duration::from_secs;
        assert!(!pace.is_too_slow(0, seconds(10), seconds(10)));
        assert!(pace.is_too_slow(1 << 20, seconds(11), seconds(11)));
        assert!(!pace.is_too_slow(5000, seconds(15), seconds(1)));
        assert!(pace.is_too_slow(5000, seconds(16), seconds(0)));
    }
}
