//! Computes the earliest time to which a database can be restored, from what the object store really has.
//!
//! The holds (`group/holds.rs`) keep what the times since the horizon need. So this finds what else limits
//! the period: where the archives and the restore points start, and how far the horizon has ever advanced.
//!
//! LIMIT: this looks only at where each archive starts, and at the gaps that a recovery has met. A restore finds any
//! other gap or damage.

use super::History;
use super::anchor::Standing;
use crate::archive::chain::Chain;
use crate::archive::{Error, replayed};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, Version};
use orion_storage::owner::{Chains, Incarnation, Owner};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// A start is forgotten after this time without a use.
const KEPT_FOR: Duration = Duration::from_secs(24 * 3600);

/// Where one archive starts.
#[derive(Debug)]
enum ArchiveStart {
    /// The archive has every entry.
    Whole,
    /// The archive starts with a snapshot, in which each database has this epoch and standing, and
    /// perhaps the base of this number.
    Snapshot {
        folder: Path,
        taken_at_ms: u64,
        databases: HashMap<DatabaseId, (Epoch, Standing, Option<Epoch>)>,
    },
    /// There is no archive.
    Missing,
}

/// The first that an archive shows of one epoch of a database.
#[derive(Clone, Copy, Debug)]
struct First {
    standing: Standing,
    /// The time by which the archive's first snapshot was captured.
    captured_ms: u64,
    /// The base that the database's first state in the archive builds on.
    base: Option<Epoch>,
}

impl ArchiveStart {
    fn first_of(&self, owner: &Owner, capture_ms: u64) -> First {
        let before = First {
            standing: Standing::Before,
            captured_ms: 0,
            base: owner.checkpoint.filter(|at| !at.is_packed()).map(|at| at.epoch),
        };
        let after = First {
            standing: Standing::After,
            ..before
        };
        match self {
            ArchiveStart::Whole => before,
            ArchiveStart::Missing => after,
            ArchiveStart::Snapshot {
                taken_at_ms,
                databases,
                ..
            } => match databases.get(&owner.database) {
                Some((epoch, standing, base)) if *epoch == owner.epoch => First {
                    standing: *standing,
                    captured_ms: taken_at_ms + capture_ms,
                    base: *base,
                },
                Some((epoch, ..)) if *epoch > owner.epoch => after,
                Some(_) | None => before,
            },
        }
    }
}

impl First {
    /// Whether the archive has every commit of the epoch after `version`.
    fn has_commits_after(self, version: Version) -> bool {
        match self.standing {
            Standing::Before => true,
            Standing::Within { version: first, .. } => first <= version,
            Standing::After => false,
        }
    }

    /// The time from which a replay can start at a checkpoint. The first snapshot's overlay can replace the
    /// commits before it.
    fn usable_from(self, version: Version, made_ms: u64) -> Option<u64> {
        match self.standing {
            _ if self.has_commits_after(version) => Some(made_ms),
            Standing::Within { stored, .. } if stored <= version => Some(made_ms.max(self.captured_ms)),
            _ => None,
        }
    }
}

/// Caches where archives start, because all databases of a group share that and it needs a whole snapshot.
#[derive(Debug, Default)]
pub struct ArchiveStarts(Mutex<HashMap<Key, Known>>);

/// The prefix of an archive's copy, and the archive's path.
type Key = (Option<Path>, Path);

/// What was last read of one archive.
#[derive(Clone, Debug)]
struct Known {
    read_at: Instant,
    start: Arc<ArchiveStart>,
    /// The horizon that its group has recorded.
    horizon_ms: u64,
    /// The databases whose history a gap has broken. `None` until a recovery or a takeover has planned its end.
    broken: Option<Arc<HashSet<DatabaseId>>>,
}

impl ArchiveStarts {
    async fn of(
        &self,
        history: &History,
        segment: usize,
        max_age: Duration,
        dir: &std::path::Path,
    ) -> Result<Known, Error> {
        let chain = &history.chain(segment);
        let key = (history.copies[segment].clone(), chain.archive_id.path());
        let mut all = self.0.lock().await;
        all.retain(|_, known| known.read_at.elapsed() < KEPT_FOR);
        let before = match all.get(&key).cloned() {
            Some(known) if known.read_at.elapsed() < max_age => return Ok(known),
            known => known,
        };
        let chains = Chains::new(chain.store.clone());
        let broken = match before.as_ref().and_then(|known| known.broken.clone()) {
            None => find_broken(&chains, chain).await?,
            broken => broken,
        };
        let known = Known {
            broken,
            start: find_start(history, chain, before.map(|known| known.start), dir).await?,
            horizon_ms: chains.recorded_horizon_ms(&chain.archive_id.group).await?,
            read_at: Instant::now(),
        };
        all.insert(key, known.clone());
        Ok(known)
    }
}

async fn find_broken(chains: &Chains, chain: &Chain) -> Result<Option<Arc<HashSet<DatabaseId>>>, Error> {
    let next = Incarnation(chain.archive_id.incarnation.0 + 1);
    let plan = chains.planned(&chain.archive_id.group, next).await?;
    Ok(plan.map(|plan| {
        let targets = plan.salvage.into_iter().flat_map(|salvage| salvage.targets);
        let broken = targets.filter(|target| !target.has_history);
        Arc::new(broken.map(|target| target.database).collect())
    }))
}

async fn find_start(
    history: &History,
    chain: &Chain,
    known: Option<Arc<ArchiveStart>>,
    dir: &std::path::Path,
) -> Result<Arc<ArchiveStart>, Error> {
    let snapshots = replayed::list(chain, u64::MAX).await?;
    if let Some(known) = known
        && let ArchiveStart::Snapshot { folder, .. } = &*known
        && snapshots.first().is_some_and(|oldest| oldest.folder == *folder)
    {
        return Ok(known);
    }
    if chain.parts(0).await?.first().is_some_and(|part| part.first == 0) {
        return Ok(Arc::new(ArchiveStart::Whole));
    }
    for stored in snapshots {
        if let Some(anchor) = history.load_anchor(chain, &stored, dir).await? {
            let all = anchor.state.databases().into_iter();
            let databases = all.map(|database| {
                let base = (!database.has_no_base()).then(|| database.base_epoch());
                (
                    database.id,
                    (
                        database.epoch,
                        Standing::of(Some(&database), database.epoch),
                        base,
                    ),
                )
            });
            return Ok(Arc::new(ArchiveStart::Snapshot {
                folder: stored.folder,
                taken_at_ms: stored.taken_at_ms,
                databases: databases.collect(),
            }));
        }
    }
    Ok(Arc::new(ArchiveStart::Missing))
}

impl History {
    /// The earliest time that can be restored, or `None` if there is none. It is 0 if the history is complete.
    /// The starts of archives may be up to `max_age` old. `dir` is a directory for temporary files.
    pub async fn earliest_ms(
        &self,
        starts: &ArchiveStarts,
        max_age: Duration,
        dir: &std::path::Path,
    ) -> Result<Option<u64>, Error> {
        let mut earliest = None;
        // A group deletes from the whole past of its databases, so its horizon limits earlier segments too.
        let mut horizon_ms = 0;
        for (segment, owner) in self.owners.iter().enumerate().rev() {
            let known = starts.of(self, segment, max_age, dir).await?;
            horizon_ms = horizon_ms.max(known.horizon_ms);
            if known.broken.is_some_and(|broken| broken.contains(&self.database)) {
                break;
            }
            let first = known.start.first_of(owner, self.capture_ms());
            if first.standing == Standing::After {
                // No replay needs the archive of an epoch without commits.
                if self.end_of(segment) == Some(owner.start_version) {
                    continue;
                }
                break;
            }
            let own = self.points.iter().filter(|point| point.segment == segment);
            let own = own.filter(|point| point.made_ms < u64::MAX);
            let from_points = own.filter_map(|point| first.usable_from(point.version(), point.made_ms));
            let from_points = from_points.min();
            let from_catalog = self.catalogued_from_ms(segment, first).await?;
            let from_ms = from_points.into_iter().chain(from_catalog).min();
            let from_ms = from_ms.map(|at_ms| at_ms.max(horizon_ms));
            earliest = earliest.into_iter().chain(from_ms).min();
            // An earlier segment helps only if a replay can go on through this one.
            if !first.has_commits_after(owner.start_version) {
                break;
            }
        }
        Ok(earliest)
    }

    /// The time from which the replayed catalog has the states of a segment, without a restore point.
    async fn catalogued_from_ms(&self, segment: usize, first: First) -> Result<Option<u64>, Error> {
        // A base loses its last checkpoint only once the horizon has passed its replacement.
        let has_expired = |base: Epoch| {
            let mut checkpoints = self.points.iter().flat_map(|point| point.checkpoint);
            !self.damaged_bases.contains(&base) && checkpoints.all(|at| at.epoch != base)
        };
        if !first.base.is_none_or(has_expired) {
            return Ok(None);
        }
        let mut from_ms = (first.standing != Standing::Before).then_some(first.captured_ms);
        if first.has_commits_after(self.owners[segment].start_version) {
            from_ms = from_ms.into_iter().chain(self.begun_by_ms(segment).await?).min();
        }
        Ok(from_ms)
    }
}
