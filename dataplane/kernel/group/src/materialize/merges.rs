//! [`Merges`] merges the tables of bases in the background, separately from materializations. A merge of
//! several GiB takes minutes. If it blocked materialization, the database's overlay would fill up and its
//! writes would be refused.

use super::orphans;
use crate::group::{Database, Group};
use orion_api::{DatabaseId, Epoch};
use orion_core::error_chain;
use orion_storage::base::{self, Tables};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::task::JoinSet;

/// How many large bases are merged at once. Each reads and writes as fast as the object store allows.
const LARGE_AT_ONCE: usize = 2;

/// Merging a base up to this size takes little memory, and mostly waits: some seconds on a remote store.
const SMALL_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy)]
struct Merge {
    database: DatabaseId,
    tables: Tables,
    is_small: bool,
}

/// The running and the queued merges of a group.
pub(super) struct Merges {
    group: Arc<Group>,
    line: Line,
    /// Each task returns its merge, and whether that merge is still to be done.
    tasks: JoinSet<(Merge, bool)>,
}

struct Line {
    waiting: VecDeque<Merge>,
    in_progress: Vec<Merge>,
    at_once: usize,
}

impl Line {
    /// Queues a merge. Repeated requests for the same base are combined.
    fn join(&mut self, merge: Merge) {
        match self
            .waiting
            .iter_mut()
            .find(|other| other.database == merge.database)
        {
            Some(other) => (other.tables, other.is_small) = (merge.tables.max(other.tables), merge.is_small),
            None => self.waiting.push_back(merge),
        }
    }

    /// Removes the first queued merge that the limits allow, and marks it as running.
    fn next(&mut self) -> Option<Merge> {
        if self.in_progress.len() >= self.at_once {
            return None;
        }
        let large = self.in_progress.iter().filter(|merge| !merge.is_small).count();
        let is_free = |database| self.in_progress.iter().all(|other| other.database != database);
        let fits = |merge: &Merge| (merge.is_small || large < LARGE_AT_ONCE) && is_free(merge.database);
        let merge = self.waiting.remove(self.waiting.iter().position(fits)?)?;
        self.in_progress.push(merge);
        Some(merge)
    }

    fn ended(&mut self, database: DatabaseId) {
        self.in_progress.retain(|merge| merge.database != database);
    }
}

impl Merges {
    pub(super) fn new(group: Arc<Group>, at_once: usize) -> Merges {
        let line = Line {
            waiting: VecDeque::new(),
            in_progress: Vec::new(),
            at_once,
        };
        Merges {
            group,
            line,
            tasks: JoinSet::new(),
        }
    }

    /// Queues a merge of the tables of a base that has about `bytes`.
    pub(super) fn want(&mut self, database: DatabaseId, bytes: u64, tables: Tables) {
        self.line.join(Merge {
            database,
            tables,
            is_small: bytes <= SMALL_BYTES,
        });
        self.begin();
    }

    /// Queues the merges that [large commits](super::clone_chain) have asked for.
    pub(super) fn want_deep_bases(&mut self) {
        let (catalog, mut wanted) = (&self.group.catalog, Vec::new());
        let asked = Vec::from_iter(self.group.deep_bases.lock().iter().map(|(id, base)| (*id, *base)));
        for (id, base) in asked {
            match catalog
                .maintained(id)
                .filter(|it| it.is_maintained() && it.base_epoch() == base)
            {
                Some(database) => wanted.extend((!self.has(id)).then_some(database)),
                None => forget_deep(&self.group, id, base),
            }
        }
        for database in wanted {
            self.want(database.id, database.published.load().extent.bytes(), Tables::New);
        }
    }

    /// Whether a merge of this database is queued or running.
    pub(super) fn has(&self, database: DatabaseId) -> bool {
        let mut all = self.line.in_progress.iter().chain(&self.line.waiting);
        all.any(|merge| merge.database == database)
    }

    /// Drops the queued merges, which are now the new leader's job.
    pub(super) fn clear(&mut self) {
        self.group.deep_bases.lock().clear();
        self.line.waiting.clear();
    }

    /// Waits for a merge to end, and starts the next. Never completes if none is running.
    pub(super) async fn next(&mut self) {
        match self.tasks.join_next().await {
            Some(Ok((merge, is_left))) => {
                self.line.ended(merge.database);
                if is_left && self.group.serves() {
                    self.line.join(merge);
                }
            }
            Some(Err(panic)) => {
                tracing::error!(error = %panic, "a merge of a base's tables panicked");
                // It is unknown which merge panicked. Clearing all is safe: a second merge of a base waits
                // for the first.
                self.line.in_progress.clear();
            }
            None => std::future::pending().await,
        }
        self.begin();
    }

    /// Cancels the running merges. Completed work is kept.
    pub(super) async fn end(&mut self) {
        self.group.pages.bases.end_merges();
        self.line.waiting.clear();
        while self.tasks.join_next().await.is_some() {}
    }

    fn begin(&mut self) {
        while let Some(next) = self.line.next() {
            let Merge {
                database: id, tables, ..
            } = next;
            let Some(database) = self.group.catalog.maintained(id).filter(|it| it.is_maintained()) else {
                self.line.ended(id);
                continue;
            };
            let group = Arc::clone(&self.group);
            self.tasks.spawn(async move {
                // A deposed leader's merge would fence its successor's.
                if group.check_is_confirmed().await.is_err() {
                    return (next, true);
                }
                if let Err(error) = merge(&group, &database, tables).await {
                    let error = error_chain::text(&error);
                    tracing::warn!(database = %id, error, "merging a base's tables failed; it resumes after the next materialization or cleanup");
                }
                (next, false)
            });
        }
    }
}

/// Merges the tables of a base, and marks the database as unmergeable if they are damaged.
///
/// INVARIANT: the first merge that finds damage reports it. Materializations keep working for dozens of
/// tables, which is weeks for a quiet database. By then the bucket may have no intact version left. Tested by
/// `a_damaged_table_is_reported_by_the_first_merge_that_fails`.
pub async fn merge(group: &Group, database: &Database, tables: Tables) -> Result<(), base::Error> {
    let base = database.base_epoch();
    let merged = group.pages.bases.merge(database.id, base, tables).await;
    if tables >= Tables::New {
        forget_deep(group, database.id, base);
    }
    orphans::note(group, database, merged.is_err());
    let mut unmergeable = group.catalog.unmergeable.lock();
    match merged.as_ref().map_err(base::Error::kind) {
        Ok(()) => _ = unmergeable.remove(&database.id),
        Err(base::Kind::Corrupt) => _ = unmergeable.insert(database.id),
        // Any other error says nothing about damage.
        Err(_) => {}
    }
    merged
}

/// Ends the request for the merge of a base. That for a later base of the database stays.
fn forget_deep(group: &Group, database: DatabaseId, base: Epoch) {
    let mut asked = group.deep_bases.lock();
    if asked.get(&database) == Some(&base) {
        asked.remove(&database);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_bases_are_merged_beside_large_ones_and_each_once_at_a_time() {
        let mut line = Line {
            waiting: VecDeque::new(),
            in_progress: Vec::new(),
            at_once: 4,
        };
        let ids = [(); 6].map(|()| DatabaseId::random());
        for number in [0, 1, 2, 3, 3, 4, 5] {
            line.join(Merge {
                database: ids[number],
                tables: Tables::Due,
                is_small: number >= 3,
            });
        }
        let begun = |line: &mut Line| Vec::from_iter(std::iter::from_fn(|| Some(line.next()?.database)));
        assert_eq!(begun(&mut line), [ids[0], ids[1], ids[3], ids[4]]);
        line.waiting.push_front(line.in_progress[2]);
        line.ended(ids[4]);
        assert_eq!(begun(&mut line), [ids[5]]);
        line.ended(ids[0]);
        assert_eq!(begun(&mut line), [ids[2]]);
    }
}
