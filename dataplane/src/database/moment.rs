//! A point in time that threads share without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Nanoseconds since an instant that its owner keeps.
#[derive(Debug, Default)]
pub(super) struct Moment(AtomicU64);

impl Moment {
    pub(super) fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Relaxed))
    }

    /// Answers what it was.
    pub(super) fn replace(&self, new: impl Fn(Duration) -> Duration) -> Duration {
        let new = |nanos| u64::try_from(new(Duration::from_nanos(nanos)).as_nanos()).ok();
        let (Ok(was) | Err(was)) = self.0.fetch_update(Relaxed, Relaxed, new);
        Duration::from_nanos(was)
    }
}
