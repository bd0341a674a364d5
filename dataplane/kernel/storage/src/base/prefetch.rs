//! Prefetches all tables of a small, cold database concurrently.
//!
//! The schema alone may span dozens of scattered pages, and each lookup searches several tables with
//! sequential requests. With a distant store, the first query would take seconds. [`Bases::wake`] instead
//! holds the whole tables in memory for a few seconds, in their stored form, so the page cache receives only
//! pages that are read. A range that is needed before its table arrives is requested as usual, over the same
//! link.
//!
//! LIMIT: the [`Prefetcher`] admits [`Options::waking_bytes`](super::Options::waking_bytes) per [`HELD`], at
//! most half of that for one database, and each database once per [`PAUSE`].

use super::{Bases, Checkpoint};
use futures::{StreamExt, stream};
use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Long enough for an application's first requests.
const HELD: Duration = Duration::from_secs(5);

/// If a database is cold again sooner, the active databases exceed the page cache. A steady load over them
/// would otherwise prefetch all of them again and again.
const PAUSE: Duration = Duration::from_secs(600);

/// More than a small base has, unless its merges fail.
const TABLES_AT_ONCE: usize = 16;

/// Decides which databases may be prefetched.
pub(super) struct Prefetcher {
    bytes: u32,
    /// A permit for each byte.
    budget: Semaphore,
    woken: Mutex<HashMap<DatabaseId, Instant>>,
}

impl Prefetcher {
    pub(super) fn new(bytes: u32) -> Prefetcher {
        Prefetcher {
            bytes,
            budget: Semaphore::new(bytes as usize),
            woken: Mutex::default(),
        }
    }

    fn admit(&self, database: DatabaseId, bytes: u64) -> Option<SemaphorePermit<'_>> {
        let bytes = u32::try_from(bytes)
            .ok()
            .filter(|bytes| *bytes <= self.bytes / 2)?;
        let (woken, now) = (&mut *self.woken.lock(), Instant::now());
        if is_paused(woken, database) {
            return None;
        }
        let budget = self.budget.try_acquire_many(bytes).ok()?;
        woken.retain(|_, at| now < *at + PAUSE);
        woken.insert(database, now);
        Some(budget)
    }
}

fn is_paused(woken: &HashMap<DatabaseId, Instant>, database: DatabaseId) -> bool {
    woken.get(&database).is_some_and(|at| at.elapsed() < PAUSE)
}

impl Bases {
    /// False where [`Bases::wake`] would do nothing, whatever the size of the database.
    pub fn may_prefetch(&self, database: DatabaseId) -> bool {
        let prefetcher = &self.0.prefetcher;
        prefetcher.bytes > 0 && !is_paused(&prefetcher.woken.lock(), database)
    }

    /// Holds the tables of `at` in memory until this future ends, if the budget allows. Errors are ignored
    /// here, and reported to the readers of the pages.
    ///
    /// INVARIANT: meanwhile no page costs a request. Tested by
    /// `a_prefetched_base_is_read_without_requests_for_a_while`.
    pub async fn wake(&self, at: &Checkpoint) {
        // INVARIANT: the timeout also covers the wait for other tasks that open the reader. While the store
        // hangs, every miss spawns such a task. Tested by `prefetch_ends_in_time_when_the_store_hangs`.
        let Ok(Ok(reader)) = timeout(self.0.options.read_timeout, self.reader(at)).await else {
            return;
        };
        let (tables, sizes): (Vec<_>, Vec<u64>) = reader.tables().into_iter().unzip();
        let bytes = sizes.iter().sum();
        let Some(_budget) = self.0.prefetcher.admit(at.database, bytes) else {
            return;
        };
        let (objects, end) = (reader.objects().wake(), Instant::now() + HELD);
        let fetch = stream::iter(tables).for_each_concurrent(TABLES_AT_ONCE, |table| objects.hold(table));
        let _ = timeout_at(end, fetch).await;
        sleep_until(end).await;
    }
}
