//! Drops a database, and later purges its objects. The group's log decides, and the chains in the object
//! store follow.
//!
//! CRASH: after `Drop` and before the name is freed. The next drop or create of that name frees it, or the
//! leader does within a minute.

use super::{DatabaseInfo, LifecycleError, Meant};
use crate::database::Databases;
use crate::node::{Hosted, history};
use bytes::Bytes;
use futures::{StreamExt, future, stream};
use orion_api::DatabaseId;
use orion_core::entry::{self, Kind};
use orion_core::error_chain;
use orion_group::group;
use orion_group::materialize::LastStates;
use orion_storage::owner::Claim;
use std::collections::HashSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// LIMIT: the drops that one pass finishes, newest first. A new leader repeats a whole day's drops, which
/// would otherwise delay purges.
const FINISHED_PER_PASS_MAX: usize = 1000;

/// After this time, a drop is no longer recorded in the object store until the database is purged.
const FINISHED_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// Earlier bases are cleaned up once a day, and first after this node has led for an hour.
const THINNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);
const FIRST_THINNING: Duration = Duration::from_secs(3600);

/// The time between two looks at the archives of former groups, which may hold erased data.
const ARCHIVES_INTERVAL: Duration = Duration::from_secs(3600);

/// The time between two looks at the erasures.
const ERASURES_INTERVAL: Duration = Duration::from_secs(15 * 60);

/// Databases that are purged at once: each is some seven requests in a row.
pub(in crate::node) const PURGES_AT_ONCE: usize = 16;

/// Whether an undrop may follow a drop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum Undrop {
    Possible,
    /// The database is being erased, so its last changes do not matter.
    Excluded,
}

/// Whether `due_at` has come. If so, it moves on by `interval`.
fn take_due(due_at: &mut Instant, interval: Duration) -> bool {
    let is_due = *due_at <= Instant::now();
    if is_due {
        *due_at = Instant::now() + interval;
    }
    is_due
}

impl Hosted {
    /// See [`Node::drop_database`](crate::node::Node::drop_database).
    pub(in crate::node) async fn drop_database(
        &self,
        meant: Meant<'_>,
        databases: &Databases,
        undrop: Undrop,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.check_takes_changes()?;
        let database = self.find_meant(meant).await?;
        database.check_unprotected()?;
        self.check_owns(&database).await?;
        let handle = databases.open(Arc::clone(&self.group), &database);
        let undecided = || LifecycleError::Undecided(database.name.clone());
        let _refuses_prepares = match undrop {
            Undrop::Possible => Some(handle.settle_for_drop().await.ok_or_else(undecided)?),
            Undrop::Excluded => None,
        };
        let _write_lock = match undrop {
            Undrop::Possible => self.secure_last_state(&database, &handle).await?,
            Undrop::Excluded => None,
        };
        database.check_unprotected()?;
        // Another member may have led meanwhile.
        if undrop == Undrop::Possible && database.prepared().is_some() {
            self.group.check_leads()?;
            return Err(undecided());
        }
        fail::fail_point!("lifecycle::before_drop");
        let drop = entry::Drop {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            dropped_at_ms: self.store.clock().latest_ms(),
        };
        match self.group.write(Kind::Drop(drop)).await {
            // Somebody else was faster; what they began is completed here too.
            Err(group::Error::Refused(_)) if database.is_dropped() => {}
            written => {
                written?;
            }
        }
        fail::fail_point!("lifecycle::after_drop");
        // An undrop reads the last commits from the archive, also if the group is lost right after the drop.
        self.try_to_archive().await;
        self.finish_drop(&database).await?;
        Ok(self.info(&database))
    }

    /// Fails if the database now belongs to another group. Returns true if the object store shows it as
    /// dropped, or a purge has started to delete its owner chain.
    async fn check_owns(&self, database: &group::Database) -> Result<bool, LifecycleError> {
        self.claim_adopted(database).await?;
        match self.chains.current(database.id).await? {
            _ if database.is_leaving() => Err(LifecycleError::Moving),
            Some(owner) if owner.is_dropped() => Ok(true),
            Some(owner) if owner.epoch > database.epoch => {
                // INVARIANT: a leader that finds that its group was recovered acknowledges nothing more.
                // Tested by `a_leader_that_meets_the_recovered_group_serves_no_more`.
                if owner.group == self.group.name && owner.incarnation > self.group.incarnation {
                    self.group.retire_as_recovered();
                }
                Err(LifecycleError::NotOwner(database.name.clone()))
            }
            Some(owner) => Ok(owner.epoch < database.epoch),
            None => Ok(true),
        }
    }

    /// Records in the object store that a database is dropped, and frees its name. This is idempotent.
    ///
    /// INVARIANT: this happens only after `Drop` is in the log. Recovery trusts a tombstone, so it would omit
    /// a database that stayed in service after a failed drop. Tested by
    /// `a_manifest_is_carried_out_once_whenever_its_server_dies`.
    pub(in crate::node) async fn finish_drop(
        &self,
        database: &group::Database,
    ) -> Result<(), LifecycleError> {
        // INVARIANT: a database that an adopter finds in the archive has no tombstone. Tested by
        // `only_one_group_serves_an_adopted_database`.
        if self.uses_packs() {
            self.archive_state_of(database).await?;
        }
        let tombstone = database.tombstone(&self.group.name, self.group.incarnation, Uuid::new_v4());
        if !self.check_owns(database).await?
            && let Claim::Lost(owner) = self.chains.claim(&tombstone).await?
            && !owner.is_dropped()
        {
            return Err(LifecycleError::NotOwner(database.name.clone()));
        }
        self.record_revocation(database).await?;
        self.chains
            .release_name(&database.name, database.id, tombstone.operation)
            .await?;
        Ok(())
    }

    /// While this node leads and until `stop`: finishes interrupted drops, purges databases whose retention
    /// has passed, and later removes their tombstones.
    pub(in crate::node) async fn purge_dropped(self: Arc<Hosted>, stop: CancellationToken) {
        let mut ticks = orion_core::tasks::every(Duration::from_secs(60));
        let mut next = async || {
            ticks.tick().await;
            self.group.wait_until_serving().await
        };
        let mut finished = HashSet::new();
        let mut last_states = LastStates::default();
        let mut erasures_at = Instant::now();
        let mut thinning_at = None;
        let mut archives_at = None;
        while let Some(Ok(())) = stop.run_until_cancelled(next()).await {
            let tidied = stop.run_until_cancelled(self.tidy_dropped(&finished)).await;
            finished = tidied.unwrap_or_default();
            stop.run_until_cancelled(self.sweep_imports()).await;
            let due = self.in_need_of_base();
            stop.run_until_cancelled(last_states.store(&self.group, &due))
                .await;
            let Some(now_ms) = self.store.clock().agreed_ms() else {
                continue;
            };
            if let Some(Err(error)) = stop.run_until_cancelled(self.tidy_copies(now_ms)).await {
                tracing::warn!(group = %self.group.name, error = error_chain::text(&*error), "cannot clean up after a move to another root; retrying later");
            }
            if take_due(&mut erasures_at, ERASURES_INTERVAL)
                && let Some(Err(error)) = stop.run_until_cancelled(self.tidy_erasures()).await
            {
                tracing::warn!(group = %self.group.name, error = error_chain::text(&error), "cannot clean up after an erasure; retrying later");
            }
            let thinning_at = thinning_at.get_or_insert_with(|| Instant::now() + FIRST_THINNING);
            if take_due(thinning_at, THINNING_INTERVAL) {
                stop.run_until_cancelled(self.thin_earlier_bases()).await;
                stop.run_until_cancelled(history::sweep_tables(&self.group.pages.bases))
                    .await;
            }
            let archives_at = archives_at.get_or_insert_with(|| Instant::now() + ARCHIVES_INTERVAL);
            if take_due(archives_at, ARCHIVES_INTERVAL) {
                stop.run_until_cancelled(history::sweep_archives(&self.group.pages))
                    .await;
            }
            if let Some(Err(error)) = stop.run_until_cancelled(self.forget_purged(now_ms)).await {
                tracing::warn!(group = %self.group.name, error = error_chain::text(&error), "cannot remove old tombstones; retrying later");
            }
        }
    }

    /// Runs one pass. Returns `finished` for the next pass: the drops that need no retry.
    async fn tidy_dropped(&self, finished: &HashSet<DatabaseId>) -> HashSet<DatabaseId> {
        let (mut due, mut unfinished, mut still_finished) = (Vec::new(), Vec::new(), HashSet::new());
        let clock = self.store.clock();
        let (agreed_ms, earliest_ms) = (clock.agreed_ms(), clock.earliest_ms());
        // Other groups learn of a hold on their archives from the tombstone in the object store.
        let holding = HashSet::<_>::from_iter(self.in_need_of_base().iter().map(|database| database.id));
        for (database, at_ms) in self.dropped() {
            let age = Duration::from_millis(agreed_ms.unwrap_or(earliest_ms).saturating_sub(at_ms));
            let has_expired = agreed_ms.is_some() && age >= self.retention_of(&database);
            let is_to_finish = age < FINISHED_WITHIN || holding.contains(&database.id);
            if has_expired || self.group.catalog.erasure(database.id).is_some() {
                due.push((database, true));
            } else if is_to_finish && finished.contains(&database.id) {
                still_finished.insert(database.id);
            } else if is_to_finish {
                unfinished.push((age, database));
            }
        }
        unfinished.sort_by_key(|(age, _)| *age);
        unfinished.truncate(FINISHED_PER_PASS_MAX);
        due.extend(unfinished.into_iter().map(|(_, database)| (database, false)));
        let due = stream::iter(due).take_while(|_| future::ready(self.group.serves()));
        let tidied = due.map(|(database, is_over)| async move {
            let result = match is_over {
                true => self.purge(&database).await,
                false => self.finish_drop(&database).await.map_err(Into::into),
            };
            let warn = |error: Box<dyn Error + Send + Sync>| {
                tracing::warn!(database = %database.id, error = error_chain::text(&*error), "cannot clean up a dropped database; retrying later");
            };
            result.map_err(warn).ok().map(|()| database.id)
        });
        let tidied = tidied.buffer_unordered(PURGES_AT_ONCE).filter_map(future::ready);
        still_finished.extend(tidied.collect::<Vec<_>>().await);
        still_finished
    }

    /// Those that are not purged yet, and when they were dropped.
    pub(in crate::node) fn dropped(&self) -> Vec<(Arc<group::Database>, u64)> {
        let dropped = |database: Arc<group::Database>| {
            let at_ms = database.unpurged_since_ms()?;
            Some((database, at_ms))
        };
        self.group
            .catalog
            .tombstones()
            .into_iter()
            .filter_map(dropped)
            .collect()
    }

    /// Deletes the objects of a dropped database from the object store, and destroys its key.
    pub async fn purge(&self, database: &group::Database) -> Result<(), Box<dyn Error + Send + Sync>> {
        // INVARIANT: only this group's objects are deleted. A recovered incarnation uses the same paths.
        self.finish_drop(database).await?;
        let bases = &self.group.pages.bases;
        // A materialization may be waiting for a merge. Tested by
        // `a_purge_ends_the_merge_that_a_materialization_waits_for`.
        drop(
            bases
                .without_merges(database.id, database.writing_base.lock())
                .await,
        );
        bases.purge(database.id).await?;
        if bases.keys().has_root_key() {
            bases.destroy_key(database.id).await?;
        }
        let purged = entry::Purged {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            purged_at_ms: self.store.clock().latest_ms(),
        };
        self.group.write(Kind::Purged(purged)).await?;
        Ok(())
    }
}
