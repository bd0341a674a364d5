//! [`Waits`] limits how long threads wait for the object store. Each read of the base blocks an SQL thread.
//! While the store hangs, a few cold databases could otherwise take all threads from databases that are in
//! memory.
//!
//! More threads would only raise the number of cold databases needed to block them all.
//!
//! INVARIANT: while the store sends nothing, at most [`LONG_MAX`] threads wait longer than [`SHORT`]. Once
//! that many do, further reads fail almost at once. A store that is merely busy causes no such failure.
//! Tested by `a_store_that_hangs_holds_few_threads` and `a_store_that_is_busy_is_waited_for`.

use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::thread::{self, ThreadId};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

/// The most threads in a long wait. The SQL thread pool can grow by more than this.
pub const LONG_MAX: usize = 96;

/// Longer than a healthy store takes, and well within the deadline of a commit that waits for a thread.
const SHORT: Duration = Duration::from_secs(2);

/// Enough to open a checkpoint where the store is healthy.
const GLANCE: Duration = Duration::from_millis(250);

/// Longer than SlateDB's cache takes to answer.
const CACHED: Duration = Duration::from_millis(50);

/// The waits of one node.
#[derive(Debug)]
pub(super) struct Waits {
    pub(super) longest: Duration,
    long: Semaphore,
    threads: Mutex<HashMap<ThreadId, (DatabaseId, Instant)>>,
    /// Set while the last blocking read found the store unavailable: the bytes received from it until then.
    failed_at: Mutex<Option<u64>>,
}

/// Counted until it is dropped.
struct Waiting<'a>(&'a Waits);

impl Waiting<'_> {
    fn begin(waits: &Waits, database: DatabaseId) -> Waiting<'_> {
        let wait = (database, Instant::now());
        waits.threads.lock().insert(thread::current().id(), wait);
        Waiting(waits)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.threads.lock().remove(&thread::current().id());
    }
}

impl Waits {
    /// No wait takes longer than `longest`.
    pub(super) fn new(longest: Duration) -> Waits {
        Waits {
            longest,
            long: Semaphore::new(LONG_MAX),
            threads: Mutex::default(),
            failed_at: Mutex::default(),
        }
    }

    /// The number of threads that are waiting.
    pub(super) fn threads(&self) -> usize {
        self.threads.lock().len()
    }

    /// Records the end of a blocking read. `received` is the total of bytes received from the store.
    ///
    /// INVARIANT: a read that SlateDB's cache served does not show that the store has recovered. Tested by
    /// `only_the_store_itself_shows_that_it_is_back`.
    pub(super) fn note_end(&self, has_failed: bool, received: u64) {
        let mut failed_at = self.failed_at.lock();
        if has_failed || *failed_at != Some(received) {
            *failed_at = has_failed.then_some(received);
        }
    }

    /// Whether the last wait failed and `thread` is waiting for `database`. Without a thread, any thread
    /// counts.
    pub(super) fn in_vain(&self, thread: Option<ThreadId>, database: DatabaseId) -> bool {
        if self.failed_at.lock().is_none() {
            return false;
        }
        let is_meant = |other: &ThreadId| thread.is_none_or(|thread| thread == *other);
        let threads = self.threads.lock();
        threads
            .iter()
            .any(|(other, (of, since))| *of == database && is_meant(other) && since.elapsed() >= CACHED)
    }

    /// [`Waits::bounded`] on this thread.
    pub(super) fn block_on<T>(
        &self,
        runtime: &Handle,
        database: DatabaseId,
        read: impl Future<Output = T>,
        received: impl Fn() -> u64,
    ) -> Result<T, Duration> {
        let _waits = Waiting::begin(self, database);
        runtime.block_on(self.bounded(read, received))
    }

    /// Returns the result of `read`, or the time after which it was abandoned. `received` returns the total
    /// of bytes received from the store.
    async fn bounded<T>(
        &self,
        read: impl Future<Output = T>,
        received: impl Fn() -> u64,
    ) -> Result<T, Duration> {
        let (mut read, began) = (std::pin::pin!(read), Instant::now());
        let end = began + self.longest;
        let _permit = loop {
            let before = received();
            let time = match self.long.available_permits() {
                0 => GLANCE,
                _ => SHORT,
            };
            if let Ok(value) = timeout_at(end.min(Instant::now() + time), &mut read).await {
                return Ok(value);
            }
            match self.long.try_acquire() {
                Ok(permit) => break permit,
                Err(_) if Instant::now() >= end => return Err(self.longest),
                Err(_) if received() == before => return Err(time),
                Err(_) => {}
            }
        };
        timeout_at(end, read).await.map_err(|_| self.longest)
    }

    /// A plain timeout for async tasks, any number of which may wait.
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
        let hangs = || waits.bounded(pending::<()>(), || 0);
        let one_more = async {
            assert_eq!(hangs().await, Err(SHORT));
            assert_eq!(hangs().await, Err(GLANCE));
            assert_eq!(waits.bounded(ready(7), || 0).await, Ok(7));
            assert_eq!(began.elapsed(), SHORT + GLANCE);
        };
        let (first, ()) = futures::join!(join_all((0..LONG_MAX).map(|_| hangs())), one_more);
        assert_eq!(first, [Err(longest); LONG_MAX]);
        assert_eq!(hangs().await, Err(longest), "their places are free again");
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_store_itself_shows_that_it_is_back() {
        let (waits, database) = (Waits::new(SHORT), DatabaseId::random());
        let _waits = Waiting::begin(&waits, database);
        tokio::time::advance(CACHED).await;
        for (has_failed, received, is_in_vain) in [
            (false, 7, false),
            (true, 7, true),
            (false, 7, true),
            (false, 8, false),
        ] {
            waits.note_end(has_failed, received);
            assert_eq!(
                waits.in_vain(None, database),
                is_in_vain,
                "{has_failed} {received}"
            );
        }
        waits.note_end(true, 8);
        let _next = Waiting::begin(&waits, database);
        assert!(!waits.in_vain(None, database), "the cache may answer this one");
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_is_busy_is_waited_for() {
        let (waits, began) = (Waits::new(5 * SHORT), Instant::now());
        let received = || began.elapsed().as_millis() as u64;
        let slow = |time| waits.bounded(tokio::time::sleep(time), received);
        let all = join_all((0..2 * LONG_MAX).map(|_| slow(3 * SHORT)));
        let (all, too_slow) = futures::join!(all, slow(6 * SHORT));
        assert!(all.iter().all(Result::is_ok));
        assert_eq!(too_slow, Err(5 * SHORT));
    }
}
