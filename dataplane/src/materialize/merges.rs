//! Merging the tables of bases, beside the materializations: a merge of several GiB takes minutes, in which the
//! database's overlay would fill up, and its writers would be refused.

use crate::base::{self, Bases, Tables};
use crate::causes;
use crate::group::{Database, Group, State};
use orion_api::DatabaseId;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Databases whose tables are merged at once: each reads and writes as fast as the object store lets it.
const AT_ONCE: usize = 2;

/// What is merged, and what waits for it.
pub(super) struct Merges {
    group: Arc<Group>,
    waiting: VecDeque<(DatabaseId, Tables)>,
    under_way: Vec<DatabaseId>,
    /// Each ends with what is still to be merged.
    tasks: JoinSet<(DatabaseId, Option<Tables>)>,
}

impl Merges {
    pub(super) fn new(group: Arc<Group>) -> Merges {
        Merges {
            group,
            waiting: VecDeque::new(),
            under_way: Vec::new(),
            tasks: JoinSet::new(),
        }
    }

    /// Merges the tables of this database when it is its turn: once, however often it was wanted until then.
    pub(super) fn want(&mut self, database: DatabaseId, tables: Tables) {
        match self.waiting.iter_mut().find(|(id, _)| *id == database) {
            Some((_, wanted)) => *wanted = tables.max(*wanted),
            None => self.waiting.push_back((database, tables)),
        }
        self.begin();
    }

    /// Whoever leads now does what waits here.
    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }

    /// Waits for the next one to end, and begins another. For ever where none is under way.
    pub(super) async fn next(&mut self) {
        match self.tasks.join_next().await {
            Some(Ok((database, left))) => {
                self.under_way.retain(|id| *id != database);
                if let Some(tables) = left.filter(|_| self.group.serves()) {
                    self.want(database, tables);
                }
            }
            Some(Err(panic)) => {
                tracing::error!(error = %panic, "a merge of a base's tables ended by a panic");
                // Whose it was is not known, and a second merge of a database waits for the first.
                self.under_way.clear();
            }
            None => std::future::pending().await,
        }
        self.begin();
    }

    /// Ends those under way. What is merged already stays.
    pub(super) async fn end(&mut self) {
        self.group.pages.bases.end_merges();
        self.waiting.clear();
        while self.tasks.join_next().await.is_some() {}
    }

    fn begin(&mut self) {
        while self.tasks.len() < AT_ONCE
            && let Some(next) = self
                .waiting
                .iter()
                .position(|(id, _)| !self.under_way.contains(id))
            && let Some((id, tables)) = self.waiting.remove(next)
        {
            let Some(database) = self.group.catalog.get(id).filter(|it| it.is_active()) else {
                continue;
            };
            self.under_way.push(id);
            let group = Arc::clone(&self.group);
            self.tasks.spawn(async move {
                // It would fence the merge of whoever was elected meanwhile.
                if group.check_is_confirmed().await.is_err() {
                    return (id, Some(tables));
                }
                if let Err(error) = merge(&group.pages.bases, &database, tables).await {
                    let error = causes::text(&error);
                    tracing::warn!(database = %id, error, "merging a base's tables did not get to its end; it goes on after the next materialization");
                }
                (id, None)
            });
        }
    }
}

/// The next leader does not wait for it with a purge, and what it wrote after one nobody else would delete. Tested by
/// `upkeep_that_comes_after_a_purge_leaves_no_object`.
///
/// LIMIT: a node that has not heard of the purge when its merge ends leaves that.
pub(crate) async fn merge(bases: &Bases, database: &Database, tables: Tables) -> Result<(), base::Error> {
    let merged = bases.merge(database.id, database.epoch, tables).await;
    let is_purged = matches!(*database.state.read(), State::Purged { .. });
    match is_purged {
        true => bases.purge(database.id).await,
        false => merged,
    }
}
