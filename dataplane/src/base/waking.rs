//! A small database that is cold gets its tables whole, all at once.
//!
//! Its schema alone may lie on dozens of scattered pages, and each is looked for in several tables, one request after the other: with 18 MB and a store
//! 60 ms away the first query took 3 s. For a few seconds the tables are held as they are stored, so the page cache gets only what is read. Nobody waits
//! for them: a range that is wanted before they are here is asked for as ever.
//!
//! LIMIT: [`Options::waking_bytes`](super::Options::waking_bytes) in each [`HELD`], half for one database, once for each time that its checkpoint is opened.

use super::{Bases, Checkpoint};
use futures::{StreamExt, stream};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Long enough for an application's first requests.
const HELD: Duration = Duration::from_secs(5);

/// More than a small base has, unless its merges fail.
const TABLES_AT_ONCE: usize = 16;

impl Bases {
    /// Whether [`Bases::wake`] ever does anything.
    pub(crate) fn wakes(&self) -> bool {
        self.0.options.waking_bytes > 0
    }

    /// Holds the tables of `at` in memory until it ends, if they are few enough and there is room. Who reads hears of failures.
    ///
    /// INVARIANT: meanwhile no page costs a request. Tested by `a_base_that_wakes_is_read_without_requests_for_a_while`.
    pub(crate) async fn wake(&self, at: &Checkpoint) {
        let Ok(reader) = self.reader(at).await else {
            return;
        };
        let (tables, bytes) = reader.tables();
        let bytes = u32::try_from(bytes)
            .ok()
            .filter(|bytes| *bytes <= self.0.options.waking_bytes / 2);
        let room = bytes.and_then(|bytes| self.0.waking.try_acquire_many(bytes).ok());
        let Some((_room, objects)) = room.and_then(|room| Some((room, reader.objects().wake()?))) else {
            return;
        };
        let end = Instant::now() + HELD;
        let fetch = stream::iter(tables).for_each_concurrent(TABLES_AT_ONCE, |table| objects.hold(table));
        let _ = timeout_at(end, fetch).await;
        sleep_until(end).await;
    }
}
