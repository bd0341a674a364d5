//! The [`Packer`] is the scheduler's one task for packs. Flushes and collections take turns, so a collection
//! never meets a pack that is being written.

use super::collection::{INTERVAL, collect};
use super::{IMAGES_MAX, Packed, fits, pack};
use crate::group::{Database, Group};
use crate::materialize::{Error, Options};
use orion_api::DatabaseId;
use orion_core::error_chain;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Databases that are due only by their age wait for this fraction of the flush age, to share a pack.
const AGE_FRACTION: u32 = 10;

/// The pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(2);

enum Ended {
    Flush(Result<Vec<(DatabaseId, Packed)>, Error>),
    Collection(Result<bool, Error>),
}

pub(in crate::materialize) struct Packer {
    group: Arc<Group>,
    bytes_max: u64,
    gathering: Duration,
    /// Has at most one task.
    task: JoinSet<Ended>,
    /// The databases of the running flush.
    pub(in crate::materialize) busy: HashSet<DatabaseId>,
    /// The databases whose next flush goes to a base.
    pub(in crate::materialize) needs_base: HashSet<DatabaseId>,
    gathers_until: Instant,
    paused_until: Instant,
    collects_at: Instant,
    /// Whether a flush may go before a collection that is due.
    has_collected: bool,
    is_failing: bool,
}

impl Packer {
    pub(in crate::materialize) fn new(group: Arc<Group>, options: &Options) -> Packer {
        let now = Instant::now();
        Packer {
            group,
            bytes_max: options.pack_bytes,
            gathering: options.flush_age / AGE_FRACTION,
            task: JoinSet::new(),
            busy: HashSet::new(),
            needs_base: HashSet::new(),
            gathers_until: now,
            paused_until: now,
            collects_at: now + INTERVAL,
            has_collected: false,
            is_failing: false,
        }
    }

    /// Whether the next flush of a database goes into a pack.
    pub(in crate::materialize) fn takes(&self, database: &Database) -> bool {
        !self.needs_base.contains(&database.id) && fits(&self.group, database, self.bytes_max)
    }

    /// Starts a flush of the first of `due`, or a collection, unless one is running. `is_pressing` says that
    /// writers or memory wait for the flush.
    pub(in crate::materialize) fn begin(&mut self, mut due: Vec<Arc<Database>>, is_pressing: bool) {
        let group = Arc::clone(&self.group);
        let now = Instant::now();
        if !self.task.is_empty() || now < self.paused_until {
            return;
        }
        let flushes =
            !due.is_empty() && (is_pressing || due.len() >= IMAGES_MAX || now >= self.gathers_until);
        if now >= self.collects_at && !(flushes && self.has_collected) {
            self.has_collected = true;
            self.collects_at = now + INTERVAL;
            self.task
                .spawn(async move { Ended::Collection(collect(&group).await) });
        } else if flushes {
            due.truncate(IMAGES_MAX);
            self.has_collected = false;
            self.gathers_until = now + self.gathering;
            self.busy = due.iter().map(|database| database.id).collect();
            self.task
                .spawn(async move { Ended::Flush(pack(&group, &due).await) });
        }
    }

    /// Waits until the task ends, and returns the results of its databases. Without a task it returns `None`.
    pub(in crate::materialize) async fn next(&mut self) -> Option<Vec<(DatabaseId, Packed)>> {
        let ended = self.task.join_next().await?;
        self.busy.clear();
        let error = match ended {
            Ok(Ended::Flush(Ok(results))) => {
                self.is_failing = false;
                return Some(results);
            }
            Ok(Ended::Collection(Ok(has_more))) => {
                if has_more {
                    self.collects_at = Instant::now();
                }
                return Some(Vec::new());
            }
            Ok(Ended::Collection(Err(error))) => {
                tracing::warn!(
                    error = error_chain::text(&error),
                    "could not collect outdated packs; will retry"
                );
                return Some(Vec::new());
            }
            Ok(Ended::Flush(Err(error))) => error_chain::text(&error),
            Err(panic) => panic.to_string(),
        };
        if !std::mem::replace(&mut self.is_failing, true) {
            tracing::warn!(
                error,
                "small databases were not materialized; retrying until it succeeds"
            );
        }
        self.paused_until = Instant::now() + RETRY_AFTER;
        self.gathers_until = self.paused_until;
        Some(Vec::new())
    }
}
