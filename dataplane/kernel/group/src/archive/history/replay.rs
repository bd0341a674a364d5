//! A [`Reconstruction`] starts a [`State`] from a checkpoint, and replays the later commits on it.

use super::anchor::{Anchor, Standing, Start};
use super::file::DatabaseFile;
use super::packed::Catalogued;
use super::state::{Accepted, State};
use super::{Error, Goal, History, Point, segment_of};
use crate::archive;
use crate::archive::chain::{self, Chain};
use crate::archive::excerpt::Excerpt;
use crate::archive::object::{Entries, Object};
use futures::{StreamExt, stream};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::encryption::PrivateFile;
use orion_core::entry::{Kind, Proposal, Record};
use orion_core::{durable, error_chain};
use orion_raft::raft::{Applied, Entry};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Expiries, Snapshot, WalkError};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a replay waits for an archive that does not grow.
const LAG_MAX: Duration = Duration::from_secs(30);

/// The pause between two listings of an archive that lags.
const LAG_POLL: Duration = Duration::from_millis(200);

/// After this many damaged checkpoints, those within [`NEAR_MS`] of the last one are skipped. A busy database
/// has hundreds of recent checkpoints, which share nearly all tables.
const NEAR_ATTEMPTS: usize = 8;
const NEAR_MS: u64 = 120_000;

/// Up to this size, a database may have been packed after its last restore point.
const SMALL_BYTES: u64 = 1 << 20;

/// Records that are read from a checkpoint at once.
const RECORDS_AT_ONCE: usize = 256;

/// The progress of a reconstruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// So many bytes of a checkpoint's total have been read.
    Read(u64, u64),
    /// So many bytes of the archive have been replayed.
    Replayed(u64),
}

/// Reconstructs one state of a database.
pub struct Reconstruction<'a> {
    /// The history of the database.
    pub history: &'a History,
    /// The state to reconstruct.
    pub goal: Goal,
    /// Receives the pages of a [`DatabaseFile`]. Its earlier content is discarded.
    pub file: Arc<PrivateFile>,
    /// A directory for temporary files.
    pub dir: &'a Path,
    /// Whether the result includes the idempotency records.
    pub keeps_records: bool,
    /// LIMIT: the memory of an [`Overlaid`](super::Overlaid).
    pub overlay_bytes_max: u64,
    /// Is told of the progress.
    pub progress: &'a (dyn Fn(Step) + Sync),
}

/// How the replay of one segment has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reached {
    Goal,
    NextSegment,
    /// A large commit, whose pages are in this checkpoint.
    Checkpoint(Checkpoint),
}

/// Where the replay of one segment ends, unless a commit or the archive passes the time of the goal first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    /// As soon as the state has begun.
    Present,
    /// As soon as the state has the version of the goal, or the last one of the segment.
    Version,
    /// When that version ends, so that the catalog names the latest of its checkpoints.
    EndOfVersion,
}

/// The replay of one segment.
pub(super) struct Run<S> {
    pub(super) anchor: Anchor,
    pub(super) state: S,
    pub(super) until: Until,
    /// Whether the catalog is known to have had the database before the time of the goal.
    pub(super) was_in_time: bool,
    goal: Goal,
    epoch: Epoch,
    /// The version at which the next segment starts.
    end: Option<Version>,
    /// The version that the tombstone names, if the goal is in its segment and names no version.
    dropped_at: Option<Version>,
    /// Whether the anchor's time is that of an object, and lies in the past. A snapshot has the time of the later
    /// clock while the clocks disagree, so it may lack writes from before that time.
    trusts_time: bool,
    /// The time of the last applied commit.
    at_ms: u64,
    /// Where the archive may go on after the gap or the damage that the last pass has ended at.
    resumes_at: Option<u64>,
    /// Describes a gap that the replay has crossed, until an entry shows that it had no commit of the database.
    crossed: Option<String>,
}

/// Returns `None` if another starting point may still succeed, and keeps the first such error in `failure`.
fn or_note<T>(result: Result<T, Error>, failure: &mut Option<Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_of_history() => {
            failure.get_or_insert(error);
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl Reconstruction<'_> {
    /// Reconstructs the goal.
    pub async fn run<S: State>(&self) -> Result<S, Error> {
        if self.history.pages.bases.retention().is_none() || self.goal.version == Some(Version(0)) {
            return self.run_from_points().await;
        }
        let mut failure = None;
        // The last state of a dropped database may have outlasted the archive.
        let Goal { time_ms, version } = self.goal;
        let is_kept = self.history.is_dropped()
            && time_ms.is_none()
            && version.is_some_and(|version| self.history.keeps(version));
        // A large database is unlikely to have been packed since, so the catalog's replay would be in vain.
        let points_first = is_kept || self.history.size_near(self.goal).await > SMALL_BYTES;
        if points_first && let Some(state) = or_note(self.run_from_points().await, &mut failure)? {
            return Ok(state);
        }
        let catalogued = or_note(Box::pin(self.catalogued(Until::Version)).await, &mut None)?.flatten();
        // A restore point outlasts the checkpoint that the catalog names.
        let prefers_points = catalogued.as_ref().is_none_or(Catalogued::has_base);
        if !points_first
            && prefers_points
            && let Some(state) = or_note(self.run_from_points().await, &mut failure)?
        {
            return Ok(state);
        }
        if let Some(catalogued) = catalogued
            && let Some(state) = or_note(Box::pin(self.run_from_catalog(catalogued)).await, &mut failure)?
        {
            return Ok(state);
        }
        match failure {
            Some(failure) if points_first || prefers_points => Err(failure),
            failure => self
                .run_from_points()
                .await
                .map_err(|error| failure.unwrap_or(error)),
        }
    }

    /// Reconstructs the goal from the newest checkpoint before it that is intact.
    async fn run_from_points<S: State>(&self) -> Result<S, Error> {
        let (mut first_error, mut tried_ms) = (None, u64::MAX);
        for (attempt, point) in self.history.points(self.goal).into_iter().enumerate() {
            if attempt >= NEAR_ATTEMPTS && tried_ms.abs_diff(point.made_ms) < NEAR_MS {
                continue;
            }
            tried_ms = point.made_ms;
            match (self.run_from(point).await, first_error.take()) {
                (Err(error), earlier) if error.is_of_checkpoint() => first_error = earlier.or(Some(error)),
                (Err(Error::Missing(why)), Some(damage)) => {
                    let damage = error_chain::text(&damage);
                    return Err(Error::Missing(format!("{damage}; from an earlier state, {why}")));
                }
                (result, _) => return result,
            }
        }
        let none = || Error::Missing("that state is older than the retention period".to_owned());
        Err(first_error.unwrap_or_else(none))
    }

    /// Copies a version that this node has.
    pub async fn copy(&self, snapshot: &Arc<Snapshot>) -> Result<DatabaseFile, Error> {
        let progress = |done| (self.progress)(Step::Read(done, snapshot.extent.bytes()));
        let mut file = DatabaseFile::read(&self.history.pages, snapshot, &self.file, progress).await?;
        if self.keeps_records {
            self.read_records(snapshot, &mut file)
                .await
                .map_err(WalkError::from)?;
        }
        Ok(file)
    }

    async fn run_from<S: State>(&self, point: Point) -> Result<S, Error> {
        let reached = self.run_to_large_commit(point).await?;
        self.pass_large_commits(reached).await
    }

    pub(super) async fn pass_large_commits<S: State>(
        &self,
        mut reached: ControlFlow<S, Point>,
    ) -> Result<S, Error> {
        loop {
            let point = match reached {
                ControlFlow::Break(state) => return Ok(state),
                ControlFlow::Continue(point) => point,
            };
            reached = match self.run_to_large_commit(point).await {
                // No earlier checkpoint can help.
                Err(error) if error.is_of_checkpoint() => {
                    let (version, why) = (point.version(), error_chain::text(&error));
                    return Err(Error::Missing(format!(
                        "version {version} is a large commit, whose pages the log archive does not have, and {why}"
                    )));
                }
                reached => reached?,
            };
        }
    }

    /// Runs from `point` to the goal, or to the point of the next large commit.
    async fn run_to_large_commit<S: State>(&self, point: Point) -> Result<ControlFlow<S, Point>, Error> {
        let history = self.history;
        let _held = point.checkpoint.map(|at| history.pages.walked.hold(at));
        let start = Start {
            segment: point.segment,
            version: point.version(),
            at_ms: point.made_ms,
            takes_overlay: true,
        };
        let is_goal = match self.goal {
            Goal {
                version: None,
                time_ms: None,
            } => self.is_final(point) && history.pages.bases.retention().is_none(),
            Goal { version, .. } => version == Some(start.version),
        };
        let anchor = match is_goal {
            true => None,
            false => match history.anchor(start, self.goal, self.dir).await {
                Err(Error::Missing(_)) if self.is_final(point) => None,
                anchor => Some(anchor?),
            },
        };
        let overlay = anchor.as_ref().and_then(|anchor| anchor.overlay.as_deref());
        let snapshot = self.snapshot_at(point, overlay).await?;
        let state = S::start(self, Arc::new(snapshot)).await?;
        match anchor {
            Some(anchor) => self.replay_segments(start, anchor, state).await,
            None => Ok(ControlFlow::Break(state)),
        }
    }

    pub(super) fn run_of<S>(&self, segment: usize, anchor: Anchor, state: S) -> Run<S> {
        let history = self.history;
        let end = self.history.end_of(segment);
        let tombstone = (history.tombstone.as_ref()).filter(|_| end.or(self.goal.version).is_none());
        anchor.state.keep_only(history.database);
        Run {
            anchor,
            state,
            until: Until::Version,
            was_in_time: false,
            trusts_time: false,
            goal: self.goal,
            epoch: history.owners[segment].epoch,
            end,
            dropped_at: tombstone.map(|tombstone| tombstone.start_version),
            at_ms: 0,
            resumes_at: None,
            crossed: None,
        }
    }

    /// Advances `state` to the goal, or to the point of the next large commit.
    pub(super) async fn replay_segments<S: State>(
        &self,
        mut start: Start,
        mut anchor: Anchor,
        mut state: S,
    ) -> Result<ControlFlow<S, Point>, Error> {
        let history = self.history;
        loop {
            let run = Run {
                at_ms: start.at_ms,
                ..self.run_of(start.segment, anchor, state)
            };
            let (run, reached) = self.replay(&history.chain(start.segment), run).await?;
            match reached {
                Reached::Goal => return Ok(ControlFlow::Break(run.state)),
                Reached::Checkpoint(at) => {
                    return Ok(ControlFlow::Continue(Point {
                        checkpoint: Some(at),
                        made_ms: run.at_ms,
                        segment: segment_of(&history.owners, run.epoch, at.version).unwrap_or(start.segment),
                    }));
                }
                Reached::NextSegment => {}
            }
            (state, start.at_ms, start.takes_overlay) = (run.state, run.at_ms, false);
            start.version = state.version();
            while history.end_of(start.segment) == Some(state.version()) {
                start.segment += 1;
            }
            anchor = history.anchor(start, self.goal, self.dir).await?;
        }
    }

    /// Whether `point` has the state that the tombstone names as the last. A dropped database gets such a
    /// checkpoint if it is kept for longer than the archive.
    ///
    /// INVARIANT: this counts only where no archive can show the drop, because a tombstone of format level 5
    /// may name a version before the last. Tested by `a_database_that_level_5_dropped_comes_back_whole`.
    fn is_final(&self, point: Point) -> bool {
        let tombstone = self.history.tombstone.as_ref();
        let named = Version(1)..=point.version();
        tombstone.is_some_and(|tombstone| named.contains(&tombstone.start_version))
    }

    async fn snapshot_at(&self, point: Point, overlay: Option<&Snapshot>) -> Result<Snapshot, WalkError> {
        let history = self.history;
        let epoch = history.owners[point.segment].epoch;
        let Some(checkpoint) = point.checkpoint else {
            let empty = || Snapshot::empty(history.database, epoch);
            return Ok(overlay.cloned().unwrap_or_else(empty));
        };
        let header = history.pages.bases.header(&checkpoint).await?;
        Ok(match overlay {
            Some(overlay) => overlay.materialized(Arc::new(checkpoint), header.extent.page_count, 0),
            None => Snapshot::at_checkpoint(epoch, Arc::new(checkpoint), &header, Expiries::default()),
        })
    }

    async fn read_records(
        &self,
        snapshot: &Snapshot,
        file: &mut DatabaseFile,
    ) -> Result<(), orion_storage::base::Error> {
        file.records = Some(BTreeMap::new());
        file.expired_ms = self.history.pages.bases.clock().earliest_ms();
        let mut after = Some((file.expired_ms, bytes::Bytes::new()));
        while let (Some(checkpoint), Some((at_ms, key))) = (&snapshot.checkpoint, &after) {
            let bases = &self.history.pages.bases;
            let some = bases.records(checkpoint, (*at_ms, key), RECORDS_AT_ONCE).await?;
            after = some.last().map(|last| (last.expires_at_ms, last.key.clone()));
            some.iter()
                .filter(|it| !it.value.is_empty())
                .for_each(|it| file.keep(it));
        }
        for (key, stored) in snapshot.records() {
            file.keep(&Record {
                key: key.clone(),
                value: stored.value.clone(),
                expires_at_ms: stored.expires_at_ms,
            });
        }
        Ok(())
    }

    /// Whether a version was stored just now. A move does not wait until the source has archived its last
    /// commits.
    fn is_new(&self, version: Version) -> bool {
        let points = self
            .history
            .points
            .iter()
            .filter(|point| point.version() == version);
        let made_ms = points.map(|point| point.made_ms).min();
        made_ms
            .is_some_and(|at_ms| Duration::from_millis(at_ms.abs_diff(orion_core::clock::now_ms())) < LAG_MAX)
    }

    /// Replays the archive of one segment, and waits for it if it lags.
    pub(super) async fn replay<S: State>(
        &self,
        chain: &Chain,
        mut run: Run<S>,
    ) -> Result<(Run<S>, Reached), Error> {
        let (mut bytes, mut grew_at, mut obstacle) = (0, Instant::now(), None);
        loop {
            if let Some(reached) = run.reached()? {
                return Ok((run, reached));
            }
            let (before, listed) = (run.anchor.next, chain.parts(0).await?);
            let parts = chain::overlapping(listed.clone(), before).into_iter();
            let parts = Vec::from_iter(parts.chain(chain::behind(listed, before)));
            let id = run.state.database();
            let fetch = |part: chain::Part| async move {
                let excerpt = match chain.excerpt(part, id).await {
                    Some(excerpt) => Ok(excerpt),
                    None => chain.read(part).await.map(|objects| Excerpt {
                        objects: objects.unwrap_or_default(),
                        skipped: Vec::new(),
                    }),
                };
                (part, excerpt)
            };
            let ahead = chain::prefetched(&parts);
            let mut fetched = stream::iter(parts).map(fetch).buffered(ahead);
            let mut found = None;
            while found.is_none()
                && let Some((part, excerpt)) = fetched.next().await
            {
                let Excerpt { mut objects, skipped } = excerpt?;
                if skipped.into_iter().any(|other| run.has_met(other)) {
                    objects = chain.read(part).await?.unwrap_or_default();
                }
                let applied = durable::run_blocking(move || (run.take(objects), run)).await?;
                (found, run) = (applied.0?, applied.1);
                bytes += part.bytes;
                (self.progress)(Step::Replayed(bytes));
            }
            if run.anchor.next > before {
                (grew_at, obstacle) = (Instant::now(), None);
            }
            let (group, version) = (&chain.archive_id.group, run.state.version());
            let what = match found {
                Some(Ok(reached)) => return Ok((run, reached)),
                _ if let Some(reached) = run.at_last_version() => return Ok((run, reached)),
                Some(Err(what)) => what,
                None if let Some(gap) = run.crossed.take() => return Err(Error::Missing(gap)),
                None if run.end.is_some_and(|end| self.is_new(end)) && grew_at.elapsed() <= LAG_MAX => {
                    tokio::time::sleep(LAG_POLL).await;
                    continue;
                }
                None if run.end.is_some() => "ends early".to_owned(),
                None if run.goal.version.is_none() && !self.history.is_dropped() => {
                    return run.at_dead_end(Error::UnknownEnd);
                }
                None if grew_at.elapsed() > LAG_MAX => return Err(Error::Lagging),
                None => {
                    tokio::time::sleep(LAG_POLL).await;
                    continue;
                }
            };
            // A merge may have replaced objects since the listing, so only a second pass is proof.
            if obstacle.replace(what.clone()).is_some() {
                let message = format!("the log archive of group \"{group}\" {what}, after version {version}");
                let message = run.crossed.clone().unwrap_or(message);
                let Some(next) = run.resumes_at.take() else {
                    return run.at_dead_end(Error::Missing(message));
                };
                run.trusts_time = true;
                if let Some(reached) = run.reached()? {
                    return Ok((run, reached));
                }
                run.trusts_time = false;
                run.anchor.next = next;
                run.crossed = Some(message);
                obstacle = None;
            }
        }
    }
}

impl<S: State> Run<S> {
    /// Where the archive has nothing more to read, any time that shows it to be complete will do.
    fn at_dead_end(mut self, error: Error) -> Result<(Run<S>, Reached), Error> {
        self.trusts_time = true;
        let reached = self.reached()?.ok_or(error)?;
        Ok((self, reached))
    }

    /// Whether another database is in the replayed catalog, so that none of its entries may be left out.
    fn has_met(&self, other: DatabaseId) -> bool {
        let catalog = self.anchor.state.catalog();
        catalog.maintained(other).is_some() || catalog.moves.arrival_of(other).is_some()
    }

    /// Replays consecutive objects. The inner error says why the archive cannot be continued.
    fn take(&mut self, objects: Vec<chain::Found>) -> Result<Option<Result<Reached, String>>, Error> {
        self.resumes_at = None;
        for (first, object) in objects {
            match object {
                _ if first > self.anchor.next => {
                    self.resumes_at = Some(first);
                    return Ok(Some(Err("has a gap".to_owned())));
                }
                Ok(Object::Entries(entries)) => {
                    if let Some(reached) = self.apply_all(&entries)? {
                        return Ok(Some(Ok(reached)));
                    }
                }
                // If this object had entries that are still needed, the next one shows a gap.
                Ok(Object::Seal(_)) | Err(archive::Error::Damaged { .. }) if first < self.anchor.next => {}
                // The group was lost before it had archived the drop itself.
                Ok(Object::Seal(_)) if self.has_dropped_state()? => return Ok(Some(Ok(Reached::Goal))),
                Ok(Object::Seal(_)) => return Ok(Some(Err("ends with the loss of the group".to_owned()))),
                Err(error @ archive::Error::Damaged { .. }) => {
                    self.resumes_at = Some(first + 1);
                    return Ok(Some(Err(format!("is unreadable ({error})"))));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }

    fn apply_all(&mut self, object: &Entries) -> Result<Option<Reached>, Error> {
        let next = self.anchor.next;
        let mut entries = object
            .entries
            .iter()
            .filter(|entry| entry.index() >= next)
            .peekable();
        if entries.peek().is_none() {
            return Ok(None);
        }
        for entry in entries {
            if let Some(reached) = self.apply(entry, object.complete_until_ms)? {
                return Ok(Some(reached));
            }
        }
        if object.complete_until_ms > 0 {
            self.anchor.complete_until_ms = object.complete_until_ms;
            self.trusts_time = object.complete_until_ms <= orion_core::clock::now_ms();
            self.was_in_time |= self.state.has_begun() && Some(object.complete_until_ms) <= self.goal.time_ms;
        }
        self.reached()
    }

    /// Applies the commands of an entry one by one. A replay that ends within a batch may apply it again,
    /// because the state machine refuses what it has applied.
    ///
    /// INVARIANT: another database is left out whole or not at all. Without some of its commits, it could
    /// keep a name that it has given up. Tested by
    /// `a_database_is_restored_after_its_namesake_has_moved_away`.
    fn apply(&mut self, entry: &Entry, archived_ms: u64) -> Result<Option<Reached>, Error> {
        let EntryPayload::Normal(proposal) = &entry.payload else {
            let reached = self.apply_command(entry, archived_ms);
            self.anchor.next = entry.index() + 1;
            return reached;
        };
        let id = self.state.database();
        let is_foreign = |kind: &Kind| match kind {
            Kind::Create(create) => create.database[..] != id.as_bytes()[..],
            Kind::Import(import) => import.create.database[..] != id.as_bytes()[..],
            Kind::Adopt(adopt) => adopt.database[..] != id.as_bytes()[..],
            _ => false,
        };
        let is_void = proposal.command.is_void_in(entry.log_id().leader_id.term);
        for kind in proposal.command.each().iter().flat_map(|command| &command.kind) {
            if !is_void && !is_foreign(kind) {
                let alone = Entry::new(entry.log_id(), EntryPayload::Normal(Proposal::new(kind.clone())));
                if let Some(reached) = self.apply_command(&alone, archived_ms)? {
                    return Ok(Some(reached));
                }
            }
        }
        self.anchor.next = entry.index() + 1;
        Ok(None)
    }

    /// Offers the catalog's version to the state. Returns whether it has taken it.
    pub(super) fn follow_catalog(&mut self) -> bool {
        let entry = self.anchor.state.catalog().get(self.state.database());
        let entry = entry.filter(|entry| entry.epoch == self.epoch && entry.holds_name());
        entry.is_some_and(|entry| self.state.follow(entry.published.load_full()))
    }

    /// `archived_ms` stands in for the time of a commit from before format level 5.
    fn apply_command(&mut self, entry: &Entry, archived_ms: u64) -> Result<Option<Reached>, Error> {
        let kind = match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.command.kind.as_ref(),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        };
        let id = self.state.database();
        let mut own = None;
        if let Some(Kind::Commit(commit)) = kind
            && let Ok(body) = commit.body()
            && (body.database(), body.epoch(), body.base_version())
                == (Some(id), self.epoch, self.state.version())
        {
            let at_ms = if commit.at_ms > 0 {
                commit.at_ms
            } else {
                archived_ms
            };
            if self.goal.time_ms.is_some_and(|time_ms| at_ms > time_ms) {
                self.check_created()?;
                return Ok(Some(Reached::Goal));
            }
            if let Some(reached) = self.at_last_version() {
                return Ok(Some(reached));
            }
            let entry = self.anchor.state.catalog().get(id).filter(|_| body.parts > 0);
            own = Some((body, entry.map(|it| it.chunks()).unwrap_or_default(), at_ms));
        }
        let is_drop = matches!(kind, Some(Kind::Drop(drop)) if drop.database[..] == id.as_bytes()[..]);
        if is_drop {
            self.check_created()?;
            self.check_has_all()?;
        }
        let before = self.crossed.as_ref().map(|_| self.standing());
        let applied = self.anchor.state.apply(entry).map_err(archive::Error::from)?;
        if let Some(before) = before {
            self.check_crossing(before, kind)?;
        }
        if self.follow_catalog() {
            self.check_created()?;
            return Ok(self.reached_by_version());
        }
        let entry = self.anchor.state.catalog().get(id);
        let (Applied::Done(_), Some(entry)) = (applied, entry) else {
            return Ok(None);
        };
        let Some((body, chunks, at_ms)) = own else {
            return Ok(is_drop.then_some(Reached::Goal));
        };
        let snapshot = entry.published.load();
        self.at_ms = at_ms;
        if let Some(at) = snapshot.checkpoint.as_deref().filter(|_| body.new_base.is_some()) {
            return Ok(Some(Reached::Checkpoint(*at)));
        }
        let chain = snapshot.chain;
        self.state.advance(Accepted { body, chunks, chain })?;
        Ok(self.reached_by_version())
    }

    /// Judges a crossed gap by a command that has just been applied. A commit that the state machine accepts builds on
    /// all earlier ones, and an arrival has none. Any other commit builds on a lost one.
    fn check_crossing(&mut self, before: Standing, kind: Option<&Kind>) -> Result<(), Error> {
        let is_whole = match (before, self.standing()) {
            (Standing::Before, Standing::Within { .. }) => true,
            (Standing::Within { version: old, .. }, Standing::Within { version, .. }) => version > old,
            (Standing::Within { .. }, Standing::After) => self.dropped_at == Some(self.state.version()),
            _ => false,
        };
        let id = self.state.database();
        let is_own = match kind {
            Some(Kind::Commit(commit)) => commit
                .body()
                .is_ok_and(|body| body.database() == Some(id) && body.epoch() == self.epoch),
            Some(Kind::Drop(drop)) => drop.database[..] == id.as_bytes()[..],
            _ => false,
        };
        match self.crossed.take_if(|_| is_whole || is_own) {
            Some(gap) if !is_whole => Err(Error::Missing(gap)),
            _ => Ok(()),
        }
    }

    fn standing(&self) -> Standing {
        let entry = self.anchor.state.catalog().get(self.state.database());
        Standing::of(entry.as_deref(), self.epoch)
    }

    fn has_dropped_state(&self) -> Result<bool, Error> {
        let is_present = matches!(self.check_has_all()?, Standing::Within { .. });
        Ok(is_present && self.dropped_at.is_some_and(|last| self.state.version() >= last))
    }

    fn reached_by_version(&self) -> Option<Reached> {
        match self.until {
            Until::Present if self.state.has_begun() => Some(Reached::Goal),
            Until::EndOfVersion if !self.has_left() => None,
            _ => self.at_last_version(),
        }
    }

    fn has_left(&self) -> bool {
        self.standing() == Standing::After
    }

    /// Whether no further commit of this segment may be applied.
    fn at_last_version(&self) -> Option<Reached> {
        match Some(self.state.version()) {
            version if version == self.goal.version => Some(Reached::Goal),
            version if version == self.end => Some(Reached::NextSegment),
            _ => None,
        }
    }

    fn reached(&self) -> Result<Option<Reached>, Error> {
        self.check_created()?;
        // Only an archive that has the database can vouch for it. Another group may have had the same name.
        let is_present = matches!(self.check_has_all()?, Standing::Within { .. });
        let is_past_goal = |time_ms| self.anchor.complete_until_ms > time_ms;
        let is_complete =
            self.trusts_time && self.crossed.is_none() && self.goal.time_ms.is_some_and(is_past_goal);
        Ok((self.reached_by_version()).or((is_present && is_complete).then_some(Reached::Goal)))
    }

    /// Fails if the goal precedes the database. The replay would otherwise yield an empty database.
    fn check_created(&self) -> Result<(), Error> {
        let entry = self.anchor.state.catalog().get(self.state.database());
        match entry.zip(self.goal.time_ms) {
            Some((entry, time_ms)) if time_ms < entry.created_at_ms => {
                Err(Error::NotCreated(entry.created_at_ms))
            }
            _ => Ok(()),
        }
    }

    /// Fails if the group has a version that no commit in the archive has created, as after an import.
    fn check_has_all(&self) -> Result<Standing, Error> {
        match self.standing() {
            Standing::Within { version, .. } if version > self.state.version() => {
                Err(Error::Missing(format!(
                    "the log archive does not have the pages of version {}",
                    self.state.version().next()
                )))
            }
            standing => Ok(standing),
        }
    }
}
