//! Exponential backoff for an operation that keeps failing. [`Backoff`] counts skipped attempts, not time.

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
    fn pauses_grow_with_failures_in_a_row_and_end_with_a_success() {
        let mut backoff = Backoff::<3, 10>::default();
        let pauses = [true, true, true, true, true, false, true].map(|has_failed| {
            backoff.tried(has_failed);
            (0..100).position(|_| backoff.allows())
        });
        assert_eq!(pauses, [1, 3, 9, 10, 10, 0, 1].map(Some));
    }
}
