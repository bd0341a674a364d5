//! Reconstructs a state that no base holds. A packed database has no restore points of its own. Instead the
//! group's replayed catalog has each of its versions, as an overlay on an image or on nothing.
//!
//! 1. Replay the catalog until it has the version of the goal, and read the image that it names then.
//! 2. That image may have been replaced before the horizon, and deleted. Replay on to the time of the goal,
//!    and read the image that is named then. The restorable period holds that one.
//! 3. If it is damaged, take the catalog's version from an earlier snapshot, and replay the commits.

use super::anchor::{Anchor, Standing, Start};
use super::replay::{Reconstruction, Run, Until};
use super::state::{Accepted, State};
use super::{Error, Goal};
use crate::archive::replayed;
use orion_api::{DatabaseId, Version};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Snapshot, WalkError};
use std::sync::Arc;

/// Follows the database's entry in the replayed catalog.
struct Follower {
    database: DatabaseId,
    /// `None` until the catalog has the database in the epoch of the replay.
    snapshot: Option<Arc<Snapshot>>,
}

impl State for Follower {
    async fn start(_: &Reconstruction<'_>, snapshot: Arc<Snapshot>) -> Result<Self, Error> {
        Ok(Follower {
            database: snapshot.database,
            snapshot: Some(snapshot),
        })
    }

    fn database(&self) -> DatabaseId {
        self.database
    }

    fn version(&self) -> Version {
        self.snapshot
            .as_ref()
            .map_or(Version(u64::MAX), |snapshot| snapshot.version)
    }

    fn advance(&mut self, _: Accepted) -> Result<(), Error> {
        Ok(())
    }

    fn follow(&mut self, snapshot: Arc<Snapshot>) -> bool {
        self.snapshot = Some(snapshot);
        true
    }

    fn has_begun(&self) -> bool {
        self.snapshot.is_some()
    }
}

/// The version that a replayed catalog has at the goal.
pub(super) struct Catalogued {
    segment: usize,
    snapshot: Arc<Snapshot>,
}

impl Catalogued {
    pub(super) fn has_base(&self) -> bool {
        self.snapshot
            .checkpoint
            .as_ref()
            .is_some_and(|at| !at.is_packed())
    }
}

impl Reconstruction<'_> {
    /// Starts from the catalog's version, or else takes steps 2 and 3.
    pub(super) async fn run_from_catalog<S: State>(&self, found: Catalogued) -> Result<S, Error> {
        let Catalogued {
            segment: last,
            snapshot,
        } = found;
        let mut damaged = Vec::from_iter(snapshot.checkpoint.as_deref().copied());
        let damage = match self.start_checked(snapshot).await {
            Err(error) if error.is_of_checkpoint() => error,
            state => return state,
        };
        let later = match Box::pin(self.catalogued(Until::EndOfVersion)).await {
            Err(error) if error.is_of_history() => None,
            later => later?,
        };
        if let Some(Catalogued { snapshot, .. }) = later
            && let Some(at) = snapshot.checkpoint.as_deref().copied()
            && !damaged.contains(&at)
        {
            match self.start_checked(snapshot).await {
                Err(error) if error.is_of_checkpoint() => damaged.push(at),
                state => return state,
            }
        }
        for segment in (0..=last).rev() {
            while let Some(anchor) = self.catalog_anchor(segment, &damaged).await? {
                let run = self.follow(segment, anchor, Until::Present).await?;
                let is_new = |found: &Arc<Snapshot>| {
                    found.checkpoint.as_deref().is_none_or(|at| !damaged.contains(at))
                };
                let Some(snapshot) = run.state.snapshot.filter(is_new) else {
                    break;
                };
                damaged.extend(snapshot.checkpoint.as_deref());
                let start = Start {
                    segment,
                    version: snapshot.version,
                    at_ms: run.anchor.complete_until_ms,
                    takes_overlay: false,
                };
                match self.start_checked(snapshot).await {
                    Err(error) if error.is_of_checkpoint() => {}
                    state => {
                        let reached = self.replay_segments(start, run.anchor, state?).await?;
                        return self.pass_large_commits(reached).await;
                    }
                }
            }
        }
        Err(damage)
    }

    /// Reads the image first, because an overlay would meet its damage only when it is used.
    async fn start_checked<S: State>(&self, snapshot: Arc<Snapshot>) -> Result<S, Error> {
        if let Some(at) = &snapshot.checkpoint {
            self.history
                .pages
                .bases
                .header(at)
                .await
                .map_err(WalkError::from)?;
        }
        S::start(self, snapshot).await
    }

    /// Steps 1 and 2.
    pub(super) async fn catalogued(&self, until: Until) -> Result<Option<Catalogued>, Error> {
        let mut undated = Vec::new();
        let found = self.search_segments(until, &mut undated).await;
        if matches!(&found, Ok(None)) || found.as_ref().is_err_and(Error::is_of_history) {
            // The earlier segments may have expired because the goal is after their end.
            for candidate in undated {
                let begun_by_ms = self.history.begun_by_ms(candidate.segment).await?;
                if begun_by_ms.is_some() && begun_by_ms <= self.goal.time_ms {
                    return Ok(Some(candidate));
                }
            }
        }
        found
    }

    /// Looks for the segment that has the goal, newest first. Adds the first version of each later segment to
    /// `undated`: its archive does not show that it began before the goal.
    async fn search_segments(
        &self,
        until: Until,
        undated: &mut Vec<Catalogued>,
    ) -> Result<Option<Catalogued>, Error> {
        for (segment, owner) in self.history.owners.iter().enumerate().rev() {
            if self
                .goal
                .version
                .is_some_and(|wanted| wanted < owner.start_version)
            {
                continue;
            }
            let Some(anchor) = self.catalog_anchor(segment, &[]).await? else {
                // The archive of an epoch without commits may be gone.
                if self.history.end_of(segment) == Some(owner.start_version) {
                    continue;
                }
                return Ok(None);
            };
            let run = self.follow(segment, anchor, until).await?;
            let Some(snapshot) = run.state.snapshot else {
                continue;
            };
            let begins_history = segment == 0 && owner.start_version == Version(0);
            let is_in_time = self.goal.time_ms.is_none()
                || run.was_in_time
                || snapshot.version > owner.start_version
                || begins_history;
            let found = Catalogued { segment, snapshot };
            if is_in_time {
                return Ok(Some(found));
            }
            undated.push(found);
        }
        Ok(None)
    }

    /// Replays the catalog of a segment.
    async fn follow(&self, segment: usize, anchor: Anchor, until: Until) -> Result<Run<Follower>, Error> {
        let state = Follower {
            database: self.history.database,
            snapshot: None,
        };
        let is_early = self.precedes_goal(anchor.complete_until_ms);
        let mut run = self.run_of(segment, anchor, state);
        run.until = until;
        run.was_in_time = run.follow_catalog() && is_early;
        Ok(self.replay(&self.history.chain(segment), run).await?.0)
    }

    /// Whether an archive snapshot of this time has no commit after the goal.
    fn precedes_goal(&self, taken_at_ms: u64) -> bool {
        let captured_ms = taken_at_ms.saturating_add(self.history.capture_ms());
        self.goal.time_ms.is_none_or(|time_ms| captured_ms <= time_ms)
    }

    /// The latest place in a segment's archive that is not after the goal, and names no `damaged` image.
    async fn catalog_anchor(&self, segment: usize, damaged: &[Checkpoint]) -> Result<Option<Anchor>, Error> {
        let (history, Goal { version: wanted, .. }) = (self.history, self.goal);
        let chain = history.chain(segment);
        let owner = &history.owners[segment];
        let qualifies = |anchor: &Anchor| match history.standing(&anchor.state, owner.epoch) {
            Standing::Before => true,
            Standing::After => false,
            Standing::Within { version, .. } => {
                let entry = anchor.state.catalog().get(history.database);
                let image = entry.and_then(|entry| entry.published.load().checkpoint.clone());
                wanted.is_none_or(|wanted| version <= wanted)
                    && (version == owner.start_version || self.precedes_goal(anchor.complete_until_ms))
                    && image.is_none_or(|at| !damaged.contains(&at))
            }
        };
        let mut stored = replayed::list(&chain, u64::MAX).await?;
        let early = stored
            .iter()
            .take_while(|snapshot| self.precedes_goal(snapshot.taken_at_ms));
        stored.truncate(early.count().max(1));
        // The snapshots before `low` qualify, and those from `high` on do not. The newest usually does.
        let mut low = 0;
        let mut high = stored.len();
        let mut best = None;
        while low < high {
            let probe = if high == stored.len() {
                high - 1
            } else {
                low.midpoint(high)
            };
            match history.load_anchor(&chain, &stored[probe], self.dir).await? {
                Some(anchor) if qualifies(&anchor) => (low, best) = (probe + 1, Some(anchor)),
                Some(_) => high = probe,
                None => {
                    stored.remove(probe);
                    high -= 1;
                }
            }
        }
        match best {
            Some(best) => Ok(Some(best)),
            None => Ok(history.first_anchor(&chain).await?),
        }
    }
}
