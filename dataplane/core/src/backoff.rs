//! What keeps failing is tried ever more rarely: exponential back-off, counted in chances and not in time.

/// After a failure one chance passes without a try; after each further one in a row `FACTOR` times as many, up to `MOST`.
#[derive(Debug, Default)]
pub struct Backoff<const FACTOR: u32, const MOST: u32> {
    pause: u32,
    /// What is left of it.
    left: u32,
}

impl<const FACTOR: u32, const MOST: u32> Backoff<FACTOR, MOST> {
    /// What came of a try.
    pub fn tried(&mut self, has_failed: bool) {
        self.pause = match has_failed {
            true => (self.pause * FACTOR).clamp(1, MOST),
            false => 0,
        };
        self.left = self.pause;
    }

    /// One more chance: whether it may be taken.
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
