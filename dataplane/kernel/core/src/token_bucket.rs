//! A lock-free token bucket, implemented as the generic cell rate algorithm (ITU-T I.371).
//!
//! The bucket stores only the time at which it will be full again. Callers express a cost as the time that
//! the bucket needs to refill it, so one type serves any unit and any rate.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// A token bucket that can go into debt.
#[derive(Debug)]
pub struct TokenBucket {
    origin: Instant,
    /// Nanoseconds after `origin` at which the bucket is full.
    full_at: AtomicU64,
    capacity: Duration,
    debt_max: Duration,
}

impl TokenBucket {
    /// A full bucket that holds `capacity` of refill time. Debt beyond `debt_max` is forgiven.
    pub fn new(capacity: Duration, debt_max: Duration) -> TokenBucket {
        TokenBucket {
            origin: Instant::now(),
            full_at: AtomicU64::new(0),
            capacity,
            debt_max,
        }
    }

    /// Takes tokens that need `refill` to come back. Returns the debt, which is how long the caller should
    /// wait.
    pub fn take(&self, refill: Duration, now: Instant) -> Duration {
        let elapsed = now.saturating_duration_since(self.origin);
        let latest = elapsed + self.capacity + self.debt_max;
        let after = |before: u64| {
            let full_at = Duration::from_nanos(before).max(elapsed).saturating_add(refill);
            u64::try_from(full_at.min(latest).as_nanos()).ok()
        };
        let _ = self.full_at.try_update(Relaxed, Relaxed, after);
        self.debt(now)
    }

    /// Takes tokens that need `refill` to come back, if the bucket has them.
    pub fn try_take(&self, refill: Duration, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.origin);
        let after = |before: u64| {
            let full_at = Duration::from_nanos(before).max(elapsed).saturating_add(refill);
            u64::try_from(full_at.as_nanos())
                .ok()
                .filter(|_| full_at <= elapsed + self.capacity)
        };
        self.full_at.try_update(Relaxed, Relaxed, after).is_ok()
    }

    /// The time until the bucket is out of debt.
    pub fn debt(&self, now: Instant) -> Duration {
        let full_at = self.origin + Duration::from_nanos(self.full_at.load(Relaxed));
        full_at.saturating_duration_since(now + self.capacity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_burst_is_free_and_further_work_waits_for_the_refill() {
        let (bucket, now) = (TokenBucket::new(100 * MS, 1000 * MS), Instant::now());
        let waits = [60, 40, 30, 30].map(|cost| bucket.take(cost * MS, now).as_millis());
        assert_eq!(waits, [0, 0, 30, 60]);
        assert_eq!(bucket.debt(now + 45 * MS), 15 * MS);
        assert_eq!(bucket.debt(now + 60 * MS), Duration::ZERO);
    }

    #[test]
    fn idle_time_is_not_saved_beyond_the_capacity() {
        let bucket = TokenBucket::new(100 * MS, 1000 * MS);
        let later = Instant::now() + Duration::from_secs(3600);
        assert_eq!(bucket.take(150 * MS, later), 50 * MS);
    }

    #[test]
    fn debt_is_bounded() {
        let (bucket, now) = (TokenBucket::new(100 * MS, 1000 * MS), Instant::now());
        assert_eq!(bucket.take(Duration::MAX, now), 1000 * MS);
        assert_eq!(bucket.take(MS, now), 1000 * MS);
    }
}
