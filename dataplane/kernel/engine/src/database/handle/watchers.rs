//! Waits until a commit changes a page that a query has read.
//!
//! One task for each database looks at all waiting queries, so a commit wakes only those that it concerns. The task
//! runs only while a query waits, and never delays a write.

use super::Database;
use crate::database::{Error, RequestOptions};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::page::PageNo;
use orion_group::group::{self, Group};
use orion_storage::overlay::Snapshot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// The shortest time between two looks, in which commits are merged.
const PAUSE_MIN: Duration = Duration::from_millis(5);

/// LIMIT: the task pauses this many times as long as a look took.
const PAUSE_FACTOR: u32 = 50;

/// How soon the task notices that no query waits any more.
const IDLE: Duration = Duration::from_secs(10);

/// Where page 1 has the schema cookie (SQLite's file format, 1.3).
const SCHEMA_COOKIE: usize = 40;

/// What the result of a query depends on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadSet {
    /// The database that it ran in.
    pub database: DatabaseId,
    /// The epoch of that database.
    pub epoch: Epoch,
    /// The version that it read.
    pub version: Version,
    /// The schema cookie of that version.
    pub schema: u32,
    /// The pages that it read. `None` stands for all.
    pub pages: Option<Vec<u32>>,
}

impl ReadSet {
    /// Page 1 changes with every commit, so its `schema` cookie stands for it.
    fn is_outdated(&self, snapshot: &Snapshot, schema: Option<u32>) -> bool {
        let differs =
            |no: &u32| *no > 1 && PageNo::new(*no).is_some_and(|no| snapshot.may_differ(no, self.version));
        let has_other_pages = || self.pages.as_ref().is_none_or(|pages| pages.iter().any(differs));
        (snapshot.database, snapshot.epoch) != (self.database, self.epoch)
            || (snapshot.version > self.version && (schema != Some(self.schema) || has_other_pages()))
    }
}

/// The version that a strong read would see, with its schema cookie if page 1 is in memory.
fn newest(entry: &group::Database, group: &Group) -> (Arc<Snapshot>, Option<u32>) {
    let snapshot = (group.durable_snapshot(entry)).unwrap_or_else(|| entry.published.load_full());
    let pages = &group.pages;
    let cookie = |first: &[u8]| Some(u32::from_be_bytes(*first.get(SCHEMA_COOKIE..)?.first_chunk()?));
    let schema = pages
        .in_memory(&snapshot, PageNo::FIRST)
        .and_then(|it| cookie(&it));
    (snapshot, schema)
}

type Waiter = (ReadSet, oneshot::Sender<()>);

/// The waiting queries of a database. `None` while no task runs.
#[derive(Default)]
pub(super) struct Watchers(Mutex<Option<Vec<Waiter>>>);

impl Watchers {
    async fn run(self: Arc<Self>, entry: Arc<group::Database>, group: Arc<Group>) {
        loop {
            let (changed, began) = (entry.changed.notified(), Instant::now());
            {
                let waiters = &mut *self.0.lock();
                let (snapshot, schema) = newest(&entry, &group);
                let is_gone = entry.has_left() || entry.is_dropped();
                // Dropping its sender wakes a waiter.
                let keeps = |(read, sender): &Waiter| {
                    !is_gone && !sender.is_closed() && !read.is_outdated(&snapshot, schema)
                };
                waiters.iter_mut().for_each(|all| all.retain(keeps));
                if waiters.take_if(|all| all.is_empty()).is_some() {
                    return;
                }
            }
            sleep((began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, Duration::from_secs(1))).await;
            let _ = timeout(IDLE, changed).await;
        }
    }
}

impl Database {
    /// Returns true once the result of a query may have changed, or false after `patience`.
    pub async fn wait_for_change(
        &self,
        read: ReadSet,
        options: &RequestOptions,
        patience: Duration,
    ) -> Result<bool, Error> {
        self.touch();
        self.check_served()?;
        self.wait_for_policy(options).await?;
        self.check_reads(options)?;
        let (sender, woken) = oneshot::channel();
        {
            let waiters = &mut *self.watchers.0.lock();
            let (snapshot, schema) = newest(&self.entry, &self.group);
            if read.is_outdated(&snapshot, schema) {
                return Ok(true);
            }
            let start = || {
                let watchers = Arc::clone(&self.watchers);
                tokio::spawn(watchers.run(Arc::clone(&self.entry), Arc::clone(&self.group)));
                Vec::new()
            };
            waiters.get_or_insert_with(start).push((read, sender));
        }
        Ok(timeout(patience, woken).await.is_ok())
    }
}
