//! Brings back what is intact after a gap or a damaged object in the archive.
//!
//! A gap breaks only the histories of the databases that wrote in it. The state machine checks the version and the
//! hash chain of each commit, so the later commits of all other databases can be applied. A database that the gap
//! has broken goes on from a later checkpoint, if it has one. For example, with commit 5 lost:
//!
//! ```text
//! commits      1 2 3 4 . 6 7 8 9      without a checkpoint, the database ends at version 4
//! checkpoint               7          with this one, it starts at 7 and ends at 9
//! ```
//!
//! [`decide`] works on a replay of its own:
//! 1. [`survey`] applies the later entries except for the pages, and notes each database's commits and checkpoints.
//! 2. [`strays`] asks the chains for the databases whose arrival is lost.
//! 3. [`targets`] finds the newest version that each database can reach. It then holds databases back until each
//!    transaction across databases is in all of them or in none.
//!
//! The result goes into the plan, so that all attempts agree. [`apply`] carries it out on a second replay.
//! Lost drops and lost departures need nothing here, because each later step of a recovery obeys the owner chains.
//!
//! INVARIANT: each database gets a prefix of its history, and every database that may lack a write is named.
//! Tested by `whichever_object_is_lost_each_database_is_whole_or_named`.

mod entries;
mod stored;
mod strays;
mod survey;
mod targets;

use super::chain::Chain;
use super::recover::{AT_ONCE, until_confirmed};
use super::{Error, Recovery, Replayed};
use crate::group::{Replay, Restart};
use entries::Found;
use futures::{StreamExt, TryStreamExt, future, stream};
use openraft::entry::RaftEntry;
use orion_api::DatabaseId;
use orion_core::entry::{Commit, Kind};
use orion_raft::raft::LogId;
use orion_storage::base::Checkpoint;
use orion_storage::owner::{Loss, LossKind, Salvage, Target};
use std::collections::HashMap;
use survey::Survey;

/// Decides what to take from beyond the `defect` at which `replayed` has ended. It changes nothing in the store.
pub(super) async fn decide(
    recovery: &Recovery,
    chain: &Chain,
    mut replayed: Replayed,
    defect: String,
) -> Result<Salvage, Error> {
    let survey = Survey::take(chain, &mut replayed).await?;
    let holders = strays::holders(&recovery.chains).await?;
    let mut strays = strays::find(&recovery.chains, &chain.archive_id, &replayed.state, &holders).await?;
    let mut blank = Vec::new();
    for stray in &strays {
        if !strays::attach(&recovery.chains, &replayed, stray).await? {
            blank.push(stray.owner.database);
        }
    }
    let (mut targets, losses) = targets::choose(recovery, &replayed.state, &survey, &holders, &blank).await?;
    strays.retain(|stray| targets.contains_key(&stray.owner.database));
    for stray in &strays {
        (targets.entry(stray.owner.database)).and_modify(|target| target.has_history = false);
    }
    Ok(Salvage {
        defect,
        runs: survey.runs,
        strays,
        targets: targets.into_values().collect(),
        losses,
    })
}

/// Continues a replay that has ended at the defect.
pub(super) async fn apply(
    recovery: &Recovery,
    chain: &Chain,
    replayed: &mut Replayed,
    salvage: &Salvage,
) -> Result<(), Error> {
    for stray in &salvage.strays {
        strays::attach(&recovery.chains, replayed, stray).await?;
    }
    let starts = Vec::from_iter(salvage.targets.iter().filter_map(|target| target.start));
    let restarts = stream::iter(starts)
        .map(|start| restart_from(recovery, start))
        .buffer_unordered(AT_ONCE)
        .try_filter_map(future::ok)
        .map_ok(|restart| (restart.checkpoint.database, restart));
    let mut course = Course {
        restarts: restarts.boxed().try_collect().await?,
        targets: HashMap::from_iter(salvage.targets.iter().map(|target| (target.database, *target))),
        state: &mut replayed.state,
    };
    // An object that was restored since the plan was made must not change the result.
    let mut planned = salvage.runs.clone().into_iter().flatten().peekable();
    let committed_ms = &mut replayed.committed_ms;
    let visit = |found: Found<'_>| {
        if let Found::Entry(entry, until_ms) = found
            && planned.next_if_eq(&entry.index()).is_some()
        {
            for kind in course.state.commands_after_gap(entry)? {
                let committed = course.apply(entry.log_id(), kind)?;
                committed_ms.extend(committed.map(|database| (database, until_ms)));
            }
        }
        Ok(())
    };
    entries::each(chain, replayed.next, visit).await?;
    if let (Some(found), Some(known)) = (planned.next(), salvage.next()) {
        return Err(Error::Shorter { known, found });
    }
    let mut salvage = salvage.clone();
    course.finish(&mut salvage.losses);
    replayed.salvage = Some(salvage);
    Ok(())
}

/// Returns `None` if the checkpoint is gone since the plan was made, as it may be once the database has its next
/// owner. That must not stop the other databases.
async fn restart_from(recovery: &Recovery, start: Checkpoint) -> Result<Option<Restart>, Error> {
    let read = || stored::read(&recovery.pages.bases, start);
    match until_confirmed(read, |read| read.as_ref().is_err_and(Error::is_loss)).await {
        Err(error) if error.is_loss() => Ok(None),
        read => read.map(|(restart, _)| Some(restart)),
    }
}

/// Takes the databases of a replay to their targets.
struct Course<'a> {
    state: &'a mut Replay,
    targets: HashMap<DatabaseId, Target>,
    /// A database may arrive only by a later entry, so each restart waits until it is needed.
    restarts: HashMap<DatabaseId, Restart>,
}

impl Course<'_> {
    /// Returns the database that the command has given a new version.
    fn apply(&mut self, id: LogId, kind: &Kind) -> Result<Option<DatabaseId>, Error> {
        match kind {
            Kind::Commit(commit) if !self.admits(commit) => return Ok(None),
            Kind::Drop(drop) => survey::id_of(&drop.database)
                .into_iter()
                .for_each(|id| self.restart(id)),
            _ => {}
        }
        let is_applied = self.state.apply_after_gap(id, kind)?;
        Ok(match kind {
            Kind::Commit(commit) if is_applied => commit.body().ok().and_then(|body| body.database()),
            _ => None,
        })
    }

    /// Whether a commit is within its database's target and has its pages in the log.
    fn admits(&mut self, commit: &Commit) -> bool {
        let Ok(body) = commit.body() else { return false };
        let version = body.base_version().next();
        let target = body.database().and_then(|id| self.targets.get(&id).copied());
        let Some(target) = target.filter(|target| target.epoch == body.epoch() && version <= target.version)
        else {
            return false;
        };
        self.restart(target.database);
        if body.new_base.as_ref().is_some_and(|base| base.is_restore) {
            self.state.note_restored(target.database, version);
        }
        body.new_base.is_none()
    }

    fn restart(&mut self, id: DatabaseId) {
        let target = self.targets.get(&id);
        let database = self.state.catalog().get(id);
        if let Some((database, target)) = database.zip(target)
            && database.epoch == target.epoch
            && database.is_owned()
            && let Some(restart) = self.restarts.remove(&id)
        {
            self.state.restart(&database, restart);
        }
    }

    /// Also names the databases that have stopped short, because a commit was refused or a checkpoint is gone.
    fn finish(mut self, losses: &mut Vec<Loss>) {
        for id in Vec::from_iter(self.restarts.keys().copied()) {
            self.restart(id);
        }
        self.state.remove_used_markers();
        for database in self.state.databases() {
            let target = self.targets.get(&database.id);
            let version = database.published.load().version;
            if database.is_owned() && target.is_some_and(|target| version < target.version) {
                losses.push(Loss {
                    kind: LossKind::Writes,
                    name: database.name.clone(),
                });
            }
        }
        losses.sort();
        losses.dedup();
    }
}
