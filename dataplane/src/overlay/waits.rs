//! How long threads wait for the object store. Each read of the base holds an SQL thread, so while the store hangs, a few cold databases
//! would take all of them from those whose pages are in memory.
//!
//! INVARIANT: at most [`LONG_MAX`] threads wait for longer than [`SHORT`]; while so many do, others hardly wait at all. Tested by
//! `a_store_that_hangs_holds_few_threads`.

use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

/// Three quarters of a node's SQL threads: more than the readers of one database, whose objects alone may be the ones that hang.
const LONG_MAX: usize = 12;

/// Longer than a healthy store takes, and well within the deadline of a commit that waits for a thread.
const SHORT: Duration = Duration::from_secs(2);

/// Enough to open a checkpoint where the store is healthy.
const GLANCE: Duration = Duration::from_millis(250);

/// The waits of one node.
#[derive(Debug)]
pub(super) struct Waits {
    longest: Duration,
    long: Semaphore,
}

impl Waits {
    /// None takes longer than `longest`.
    pub(super) fn new(longest: Duration) -> Waits {
        Waits {
            longest,
            long: Semaphore::new(LONG_MAX),
        }
    }

    /// What `read` gives, or the time after which it was given up.
    pub(super) async fn bounded<T>(&self, read: impl Future<Output = T>) -> Result<T, Duration> {
        let (mut read, end) = (std::pin::pin!(read), Instant::now() + self.longest);
        let first = match self.long.available_permits() {
            0 => GLANCE,
            _ => SHORT,
        };
        let first = first.min(self.longest);
        if let Ok(value) = timeout(first, &mut read).await {
            return Ok(value);
        }
        let _permit = self.long.try_acquire().map_err(|_| first)?;
        timeout_at(end, read).await.map_err(|_| self.longest)
    }

    /// The same for a task, of which any number may wait.
    pub(super) async fn bounded_without_thread<T>(
        &self,
        read: impl Future<Output = T>,
    ) -> Result<T, Duration> {
        timeout(self.longest, read).await.map_err(|_| self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::{join_all, pending, ready};

    #[tokio::test(start_paused = true)]
    async fn a_store_that_hangs_holds_few_threads() {
        let longest = Duration::from_secs(10);
        let (waits, began) = (Waits::new(longest), Instant::now());
        let hangs = || waits.bounded(pending::<()>());
        let one_more = async {
            assert_eq!(hangs().await, Err(SHORT));
            assert_eq!(hangs().await, Err(GLANCE));
            assert_eq!(waits.bounded(ready(7)).await, Ok(7));
            assert_eq!(began.elapsed(), SHORT + GLANCE);
        };
        let (first, ()) = futures::join!(join_all((0..LONG_MAX).map(|_| hangs())), one_more);
        assert_eq!(first, [Err(longest); LONG_MAX]);
        assert_eq!(hangs().await, Err(longest), "their places are free again");
    }
}
