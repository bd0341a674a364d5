//! Exponential backoff for an operation that keeps failing. [`Pauses`] counts time. [`Backoff`] counts skipped
//! attempts, for work that has its own rhythm.

use std::time::Duration;

/// The pauses between attempts. They double up to a limit.
#[derive(Clone, Debug)]
pub struct Pauses {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Pauses {
    /// Begins with `first`.
    pub const fn between(first: Duration, longest: Duration) -> Pauses {
        Pauses {
            first,
            longest,
            failures: 0,
        }
    }

    /// Begins with 100 ms.
    pub const fn up_to(longest: Duration) -> Pauses {
        Pauses::between(Duration::from_millis(100), longest)
    }

    /// The pause that follows so many earlier ones.
    pub fn after(&self, earlier: u32) -> Duration {
        self.first
            .saturating_mul(2_u32.saturating_pow(earlier))
            .min(self.longest)
    }

    /// Counts a failure, and returns the pause for it.
    pub fn take(&mut self) -> Duration {
        let pause = self.after(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// Counts a failure, and sleeps.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.take()).await;
    }

    /// Begins again, after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// Skips one attempt after a failure. Each further consecutive failure multiplies the number of skipped
/// attempts by `FACTOR`, up to `MOST`.
#[derive(Debug, Default)]
pub struct Backoff<const FACTOR: u32, const MOST: u32> {
    pause: u32,
    /// Attempts that remain to be skipped.
    left: u32,
}

impl<const FACTOR: u32, const MOST: u32> Backoff<FACTOR, MOST> {
    /// Records the outcome of an attempt.
    pub fn tried(&mut self, has_failed: bool) {
        self.pause = match has_failed {
            true => (self.pause * FACTOR).clamp(1, MOST),
            false => 0,
        };
        self.left = self.pause;
    }

    /// Whether the caller may make an attempt now. Otherwise the attempt counts as skipped.
    pub fn allows(&mut self) -> bool {
        let is_over = self.left == 0;
        self.left = self.left.saturating_sub(1);
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_their_limit_until_a_reset() {
        let mut pauses = Pauses::up_to(Duration::from_millis(500));
        assert_eq!(
            [(); 5].map(|()| pauses.take().as_millis()),
            [100, 200, 400, 500, 500]
        );
        assert_eq!(pauses.after(u32::MAX).as_millis(), 500);
        pauses.reset();
        assert_eq!(pauses.take().as_millis(), 100);
    }

    #[test]
    fn pauses_grow_with_failures_in_a_row_and_end_with_a_success() {
        let mut backoff = Backoff::<3, 10>::default();
        let pauses = [true, true, true, true, true, false, true].map(|has_failed| {
            backoff.tried(has_failed);
            (0..100).position(|_| backoff.allows())
        });
        assert_eq!(pauses, [1, 3, 9, 10, 10, 0, 1].map(Some));
    }
}
