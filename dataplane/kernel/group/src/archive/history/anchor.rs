//! Finds the place in a segment's archive at which a replay starts.
//!
//! Times only guide the search. A snapshot qualifies by the version that it has of the database, so no clock
//! can make a replay skip a commit.

use super::{Error, Goal, History};
use crate::archive::chain::Chain;
use crate::archive::snapshots::Stored;
use crate::archive::{self, replayed};
use crate::group::{self, Database, Replay};
use orion_api::{Epoch, Version};
use orion_storage::overlay::Snapshot;
use std::path::Path;
use std::sync::Arc;

/// The state of a group at one place in its archive.
pub(super) struct Anchor {
    pub(super) state: Replay,
    /// The index of the next entry.
    pub(super) next: u64,
    /// The state has every write that was acknowledged before this time.
    pub(super) complete_until_ms: u64,
    /// The database's version, if that is newer than the replay's first version and has only an overlay on it.
    pub(super) overlay: Option<Arc<Snapshot>>,
}

/// Where a group's state is in relation to one epoch of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The epoch has not begun.
    Before,
    /// The group has `version`, on top of a checkpoint of the version `stored`.
    Within { version: Version, stored: Version },
    /// The database was dropped or has left.
    After,
}

impl Standing {
    /// The standing of `epoch` in a catalog that has this entry for the database.
    pub(super) fn of(entry: Option<&Database>, epoch: Epoch) -> Standing {
        match entry {
            None => Standing::Before,
            Some(entry) if entry.epoch < epoch => Standing::Before,
            Some(entry) if entry.epoch > epoch || !entry.holds_name() => Standing::After,
            Some(entry) => {
                let snapshot = entry.published.load();
                Standing::Within {
                    version: snapshot.version,
                    stored: snapshot.checkpoint.as_ref().map_or(Version(0), |at| at.version),
                }
            }
        }
    }
}

/// The start of a replay: a version in a segment, and about when the database had it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    pub(super) segment: usize,
    pub(super) version: Version,
    pub(super) at_ms: u64,
    /// Whether the pages are still to be read from a checkpoint, so that an overlay can be added to them.
    pub(super) takes_overlay: bool,
}

impl History {
    /// Returns a late place in the archive that precedes the first commit after `start`.
    pub(super) async fn anchor(&self, start: Start, goal: Goal, dir: &Path) -> Result<Anchor, Error> {
        let (chain, epoch) = (self.chain(start.segment), self.owners[start.segment].epoch);
        let mut stored = replayed::list(&chain, u64::MAX).await?;
        let last_before = |at_ms: u64| stored.iter().rposition(|it| it.taken_at_ms <= at_ms);
        let near = last_before(start.at_ms);
        let guesses = [last_before(goal.time_ms.unwrap_or(u64::MAX)), near];
        let mut guesses = Vec::from_iter(guesses.into_iter().flatten().rev());
        // The snapshots before `low` qualify, and those from `high` on do not.
        let (mut low, mut high, mut best) = (0, stored.len(), None);
        while low < high {
            let guess = guesses.pop().filter(|guess| (low..high).contains(guess));
            let probe = guess.unwrap_or(low.midpoint(high));
            let Some(anchor) = self.load_anchor(&chain, &stored[probe], dir).await? else {
                stored.remove(probe);
                high -= 1;
                continue;
            };
            match self.standing(&anchor.state, epoch) {
                Standing::Before => (low, best) = (probe + 1, Some(anchor)),
                Standing::Within { version, .. } if version <= start.version => {
                    let is_late = goal
                        .time_ms
                        .is_some_and(|time_ms| anchor.complete_until_ms >= time_ms);
                    (low, best) = (if is_late { high } else { probe + 1 }, Some(anchor));
                }
                Standing::Within { .. } | Standing::After => high = probe,
            }
        }
        if let Some(best) = best {
            return Ok(best);
        }
        if let Some(first) = self.first_anchor(&chain).await? {
            return Ok(first);
        }
        let overlaid = match stored.first().filter(|_| start.takes_overlay) {
            Some(oldest) => self.load_anchor(&chain, oldest, dir).await?,
            None => None,
        };
        let overlaid = overlaid.and_then(|anchor| self.with_overlay(anchor, start, goal));
        overlaid.ok_or_else(|| {
            let (group, version) = (&chain.archive_id.group, start.version);
            Error::Missing(format!(
                "the log archive of group \"{group}\" does not have the commits after version {version}"
            ))
        })
    }

    /// The start of the log, if the archive still has it.
    pub(super) async fn first_anchor(&self, chain: &Chain) -> Result<Option<Anchor>, archive::Error> {
        let is_whole = chain.parts(0).await?.first().is_some_and(|part| part.first == 0);
        Ok(is_whole.then(|| Anchor {
            state: Replay::new(Arc::new(self.pages.without_cache())),
            next: 0,
            complete_until_ms: 0,
            overlay: None,
        }))
    }

    /// The oldest snapshot can replace commits that were deleted, if its overlay has all of them.
    fn with_overlay(&self, anchor: Anchor, start: Start, goal: Goal) -> Option<Anchor> {
        let standing = self.standing(&anchor.state, self.owners[start.segment].epoch);
        let Standing::Within { version, stored } = standing else {
            return None;
        };
        let captured_ms = anchor.complete_until_ms + self.capture_ms();
        let fits = stored <= start.version
            && goal.time_ms.is_none_or(|time_ms| captured_ms <= time_ms)
            && goal.version.is_none_or(|wanted| version <= wanted);
        let entry = anchor.state.catalog().get(self.database).filter(|_| fits)?;
        Some(Anchor {
            overlay: Some(entry.published.load_full()),
            ..anchor
        })
    }

    pub(super) fn capture_ms(&self) -> u64 {
        self.pages.bases.retention().map_or(0, |it| it.capture_ms())
    }

    pub(super) fn standing(&self, state: &Replay, epoch: Epoch) -> Standing {
        Standing::of(state.catalog().get(self.database).as_deref(), epoch)
    }

    /// Loads a snapshot. Returns `None` if it is damaged, or was deleted meanwhile.
    pub(super) async fn load_anchor(
        &self,
        chain: &Chain,
        stored: &Stored,
        dir: &Path,
    ) -> Result<Option<Anchor>, archive::Error> {
        let pages = Arc::new(self.pages.without_cache());
        match replayed::load(chain, &pages, stored, &dir.join("snapshot")).await {
            Ok(state) => Ok(Some(Anchor {
                state,
                next: stored.index + 1,
                complete_until_ms: stored.taken_at_ms,
                overlay: None,
            })),
            Err(
                archive::Error::Damaged { .. } | archive::Error::Group(group::Error::CorruptSnapshot { .. }),
            ) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
