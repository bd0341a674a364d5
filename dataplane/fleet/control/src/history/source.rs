//! Finds a state of a database in its history, and delivers it as a file or as an overlay on a checkpoint.

use super::{Histories, failed, time};
use crate::jobs::{Running, Scratch, cancelled, disk_error};
use orion_api::admin::JobPhase;
use orion_api::{Code, DatabaseId, GroupName, Moment, Version};
use orion_core::clock::now_ms;
use orion_core::durable;
use orion_core::entry::BRANCH_FORMAT;
use orion_engine::database::{Content, Databases};
use orion_engine::node::{DatabaseInfo, Hosted};
use orion_group::archive::history::{
    self, DatabaseFile, Goal, History, Overlaid, Reconstruction, State, Step,
};
use orion_group::group::Group;
use orion_sqlite::sql::{self, FileError};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::Snapshot;
use orion_web::admin::Error;
use std::sync::Arc;
use std::time::Duration;

/// A time this far ahead is waited for, because the client's clock may be ahead of the server's.
const AHEAD_MAX_MS: u64 = 2000;

/// Up to this many changed pages are cheaper to copy into a branch than to flush.
const COPIED_PAGES_MAX: usize = 16;

/// How long a branch waits for the flush of its parent.
const FLUSH_WAIT: Duration = Duration::from_secs(5);

/// The database that is copied.
pub(super) struct Source {
    pub(super) id: DatabaseId,
    /// What this node's groups know of it.
    pub(super) info: Option<DatabaseInfo>,
}

impl Source {
    pub(super) fn label(&self) -> String {
        match &self.info {
            Some(info) => format!("database \"{}\"", info.name),
            None => format!("database {}", self.id),
        }
    }
}

/// A state that the history should have.
pub(super) struct Located<'a> {
    source: &'a Source,
    /// The group that the state is for.
    group: &'a GroupName,
    history: History,
    goal: Goal,
    /// The source's newest version, if this node has it.
    newest: Option<Arc<Snapshot>>,
}

/// The pages of a state.
pub(super) struct Loaded {
    pub(super) content: Content,
    pub(super) version: Version,
    /// The directory of a file.
    pub(super) _scratch: Option<Scratch>,
}

impl Located<'_> {
    async fn reconstruct<S: State>(
        &self,
        scratch: &Scratch,
        overlay_bytes_max: u64,
        progress: &(dyn Fn(Step) + Sync),
    ) -> Result<S, history::Error> {
        let reconstruction = Reconstruction {
            history: &self.history,
            goal: self.goal,
            file: Arc::clone(&scratch.file),
            dir: scratch.dir(),
            keeps_records: false,
            overlay_bytes_max,
            progress,
        };
        let is_goal =
            |it: &Arc<Snapshot>| self.goal.time_ms.is_none() && self.goal.version == Some(it.version);
        if let Some(newest) = self.newest.clone().filter(is_goal) {
            match Box::pin(S::start(&reconstruction, newest)).await {
                // The source's leader may have deleted the checkpoint during a long copy.
                Err(error) if error.is_of_checkpoint() => {}
                started => return started,
            }
        }
        Box::pin(reconstruction.run()).await
    }

    /// Explains a failure, and refuses a state before the requested version.
    fn checked<S: State>(&self, state: Result<S, history::Error>) -> Result<S, Error> {
        let (label, wanted) = (
            self.source.label(),
            self.goal.version.filter(|_| self.goal.time_ms.is_none()),
        );
        let state = state.map_err(|why| {
            let error = failed(self.group, why);
            Error::new(
                error.code,
                format!("{label} cannot be restored: {}", error.message),
            )
        })?;
        if wanted.is_some_and(|wanted| wanted != state.version()) {
            let message = format!("{label} was dropped at version {}", state.version());
            return Err(Error::new(Code::InvalidRequest, message));
        }
        Ok(state)
    }
}

impl Histories {
    /// What this node's groups know of the database with this id.
    pub(super) async fn source(&self, id: DatabaseId) -> Source {
        // A group that cannot be reached matters only if it has the database.
        let _ = self.node.databases.catch_up().await;
        let named = self.node.name_of(id).map(|name| self.node.named(name.as_str()));
        let info = named.into_iter().flatten().find(|info| info.id == id);
        Source { id, info }
    }

    /// Checks that the history has the state that is `asked` for. Without limits that is the newest one.
    pub(super) async fn locate<'a>(
        &self,
        source: &'a Source,
        asked: Goal,
        group: &'a GroupName,
    ) -> Result<Located<'a>, Error> {
        if asked == Goal::default()
            && let Some((home, present)) = self.small_present(source.id).await?
        {
            return Ok(Located {
                source,
                group,
                history: History::of_present(&home, &present),
                goal: Goal {
                    time_ms: None,
                    version: Some(present.version),
                },
                newest: Some(present),
            });
        }
        let history = self.load(source.id).await?.ok_or_else(|| {
            let label = source.label();
            let message = match source.info.as_ref().filter(|it| it.moved_at_ms.is_some()) {
                Some(moved) => format!(
                    "{label} has moved to group \"{}\"; ask a server of that group",
                    moved.group
                ),
                None => {
                    format!("{label} was purged, or is not in the object-store root of group \"{group}\"")
                }
            };
            Error::new(Code::DatabaseNotFound, message)
        })?;
        if let Some(time_ms) = asked.time_ms {
            self.check_time(&history, source, time_ms).await?;
        }
        self.prepare(source, asked).await;
        let newest = self.newest(&history, source).await?;
        let last = source.info.as_ref().and_then(|it| it.last_version);
        let version = newest.as_ref().map(|it| it.version).or(last);
        if let Some((wanted, newest)) = asked
            .version
            .zip(version)
            .filter(|(wanted, newest)| wanted > newest)
        {
            let message = format!(
                "{} has no version {wanted}; its newest is {newest}",
                source.label()
            );
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let goal = Goal {
            time_ms: asked.time_ms,
            version: asked.version.or(version),
        };
        if goal == Goal::default()
            && !history.is_dropped()
            && source.info.iter().all(|it| it.dropped_at_ms.is_none())
        {
            let (source, group) = (source.label(), &history.owner().group);
            let message =
                format!("{source} is in group \"{group}\"; send the request to a server of that group");
            return Err(Error::new(Code::Moved, message));
        }
        // A database without a base has its earlier versions in the archive alone. After a takeover from
        // another root, the present checkpoint can precede the history, and is then no restore point.
        let leads_to_goal = |at: &Checkpoint| at.is_packed() || Some(at.version) <= goal.version;
        let is_in_catalog = newest
            .as_ref()
            .is_some_and(|newest| newest.checkpoint.as_deref().is_none_or(leads_to_goal));
        let has_start = is_in_catalog || !history.points(goal).is_empty();
        if asked.time_ms.is_none() && asked.version != version && !has_start {
            let message = format!(
                "that version of {} is older than the retention period",
                source.label()
            );
            return Err(Error::new(Code::InvalidRequest, message));
        }
        Ok(Located {
            source,
            group,
            history,
            goal,
            newest,
        })
    }

    /// The present version of a database that this node serves, if it is copied through the log. Such a copy
    /// needs nothing of the source's history.
    async fn small_present(&self, id: DatabaseId) -> Result<Option<(Arc<Group>, Arc<Snapshot>)>, Error> {
        let is_small = |hosted: &Arc<Hosted>| {
            let entry = hosted
                .group
                .catalog
                .get(id)
                .filter(|entry| entry.is_active() && entry.has_no_base());
            hosted.group.retired().is_none()
                && entry.is_some_and(|entry| hosted.imports_through_log(entry.published.load().extent))
        };
        let Some(hosted) = self.node.hosted().into_iter().find(is_small) else {
            return Ok(None);
        };
        Databases::catch_up_with(&hosted.group).await?;
        let entry = hosted.group.catalog.get(id).filter(|entry| !entry.has_left());
        Ok(entry.and_then(|entry| Some((Arc::clone(&hosted.group), entry.newest()?))))
    }

    /// If this node leads the source, it archives the commits that an earlier state needs. For the present
    /// state it flushes the overlay instead, because a branch can share only what is in the base. Both may
    /// fail.
    async fn prepare(&self, source: &Source, asked: Goal) {
        let hosted = source
            .info
            .as_ref()
            .and_then(|it| self.node.hosted_named(&it.group));
        let Some(hosted) = hosted.filter(|it| it.group.serves()) else {
            return;
        };
        let Some(entry) = hosted.group.catalog.get(source.id).filter(|it| it.is_active()) else {
            return;
        };
        if asked != Goal::default() {
            hosted.try_to_archive().await;
        } else if entry.published.load().slots().len() > COPIED_PAGES_MAX {
            let _ = tokio::time::timeout(FLUSH_WAIT, hosted.flush(&entry)).await;
        }
    }

    /// Returns a version for a view of the past.
    pub(super) async fn view(
        &self,
        id: DatabaseId,
        moment: Moment,
        bytes_max: u64,
    ) -> Result<Arc<Snapshot>, Error> {
        let (source, scratch) = (self.source(id).await, self.jobs.scratch(0).await?);
        let group = source.info.as_ref().ok_or_else(Error::moving)?.group.clone();
        let asked = Goal {
            time_ms: moment.time_ms(),
            version: moment.version(),
        };
        let located = self.locate(&source, asked, &group).await?;
        let state = located
            .reconstruct::<Overlaid>(&scratch, bytes_max, &|_| {})
            .await;
        Ok(located.checked(state)?.snapshot)
    }

    /// Returns the state for the database `user`, which shares its tables if it can.
    pub(super) async fn share_or_copy(
        &self,
        running: &Running,
        located: &Located<'_>,
        user: DatabaseId,
    ) -> Result<Loaded, Error> {
        // An earlier release would purge the source's tables, whatever uses them.
        let owner = (located.source.info.as_ref()).map_or(&located.history.owner().group, |it| &it.group);
        for group in [owner, located.group] {
            if self.placement.format_level_of(group).await < Some(BRANCH_FORMAT) {
                return self.copy(running, located).await;
            }
        }
        let (scratch, progress) = (self.jobs.scratch(0).await?, |step| running.show(step));
        // LIMIT: a job holds no more changes in memory than a member does for one database.
        let bytes_max = self.node.options().database.overlay_bytes;
        let snapshot = match located
            .reconstruct::<Overlaid>(&scratch, bytes_max, &progress)
            .await
        {
            Err(history::Error::TooManyChanges(_)) => return self.copy(running, located).await,
            state => located.checked(state)?.snapshot,
        };
        if let Some(at) = snapshot.checkpoint.as_deref().filter(|at| at.database != user) {
            // A copy reports any damage, or starts from an earlier checkpoint.
            if !self.node.pages().bases.can_share(at).await.unwrap_or(false) {
                return self.copy(running, located).await;
            }
        }
        // A small state goes through the log of a new database.
        let hosted = self.node.hosted_named(located.group);
        let is_logged = user != located.source.id
            && hosted.is_some_and(|hosted| hosted.imports_through_log(snapshot.extent));
        let shares = snapshot
            .checkpoint
            .as_ref()
            .is_some_and(|at| !at.is_packed() && !is_logged);
        running.update(|job| job.shares_objects = shares);
        Ok(Loaded {
            version: snapshot.version,
            content: Content::Shared(snapshot),
            _scratch: None,
        })
    }

    /// Returns the state as a file that SQLite has checked.
    pub(super) async fn copy(&self, running: &Running, located: &Located<'_>) -> Result<Loaded, Error> {
        let (scratch, file) = self.file(running, located).await?;
        running.enter(JobPhase::Checking, 0);
        check(running, &scratch, located.source).await?;
        Ok(Loaded {
            version: file.version,
            content: Content::File(file.file, file.extent),
            _scratch: Some(scratch),
        })
    }

    /// Puts the state into a file.
    pub(super) async fn file(
        &self,
        running: &Running,
        located: &Located<'_>,
    ) -> Result<(Scratch, DatabaseFile), Error> {
        let bytes = match &located.newest {
            Some(newest) => newest.extent.bytes(),
            None => located.history.size_near(located.goal).await,
        };
        let scratch = self.jobs.scratch(bytes).await?;
        let file = located.reconstruct(&scratch, 0, &|step| running.show(step)).await;
        Ok((scratch, located.checked(file)?))
    }

    /// Refuses a time outside the restorable period, and returns once the time has passed.
    async fn check_time(&self, history: &History, source: &Source, time_ms: u64) -> Result<(), Error> {
        let info = source.info.as_ref();
        let earliest_ms = self.within_life(self.earliest_ms(history, Duration::ZERO).await?, info);
        let dropped_at_ms = info.and_then(|it| it.dropped_at_ms);
        let latest_ms = dropped_at_ms.unwrap_or(now_ms() + AHEAD_MAX_MS);
        let (label, asked) = (source.label(), time(time_ms));
        let message = match earliest_ms {
            Some(earliest_ms) if (earliest_ms..=latest_ms).contains(&time_ms) => {
                // A commit may still be proposed within the millisecond itself.
                tokio::time::sleep(Duration::from_millis((time_ms + 1).saturating_sub(now_ms()))).await;
                return Ok(());
            }
            Some(earliest_ms) if earliest_ms > now_ms() => {
                format!(
                    "{label} cannot be restored to {asked}; choose a time from {} on",
                    time(earliest_ms)
                )
            }
            Some(earliest_ms) => {
                let (from, to) = (
                    time(earliest_ms),
                    time(dropped_at_ms.unwrap_or(now_ms() / 1000 * 1000)),
                );
                format!("{label} cannot be restored to {asked}; choose a time from {from} to {to}")
            }
            None if self.node.pages().bases.retention().is_none() => {
                format!(
                    "{label} cannot be restored to a time, because the log archive is off (archive.enabled)"
                )
            }
            None => {
                format!("{label} cannot be restored to a time, because the log archive does not cover it")
            }
        };
        Err(Error::new(Code::InvalidRequest, message))
    }

    /// The source's version with every acknowledged write, if this node is a member of the group that serves
    /// it.
    async fn newest(&self, history: &History, source: &Source) -> Result<Option<Arc<Snapshot>>, Error> {
        let group = self.node.groups.get(&history.owner().group);
        let Some(group) =
            group.filter(|it| !history.is_dropped() && it.incarnation == history.owner().incarnation)
        else {
            return Ok(None);
        };
        Databases::catch_up_with(&group).await?;
        let Some(entry) = group.catalog.get(source.id) else {
            return Err(Error::moving());
        };
        let newest = entry.newest();
        // The history was read before the version, so it must not be of an earlier epoch.
        match entry.has_left() || entry.epoch != history.owner().epoch {
            true => Err(Error::moving()),
            false => Ok(newest),
        }
    }
}

/// INVARIANT: a file is stored only after it has passed SQLite's check of its structure.
async fn check(running: &Running, scratch: &Scratch, source: &Source) -> Result<(), Error> {
    let (file, cancel) = (Arc::clone(&scratch.file), running.cancel.clone());
    let checked =
        durable::run_blocking(move || sql::LocalFile::Private(&file).check(move || cancel.is_cancelled()));
    match checked.await.map_err(disk_error)? {
        Ok(_) => Ok(()),
        Err(_) if running.cancel.is_cancelled() => Err(cancelled()),
        Err(FileError::Damaged(what)) => {
            let message = format!("that state of {} fails SQLite's check: {what}", source.label());
            Err(Error::new(Code::Corrupt, message))
        }
        Err(other) => Err(Error::new(Code::Unavailable, other.to_string())),
    }
}
