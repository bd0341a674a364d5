//! Computes the earliest time to which a database can be restored, from what the object store really has.
//!
//! LIMIT: this looks only at where each archive starts. A restore finds any gap or damage after that.

use super::History;
use super::anchor::Standing;
use crate::archive::chain::Chain;
use crate::archive::{Error, replayed};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, Version};
use std::collections::HashMap;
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

/// Caches where archives start, because all databases of a group share that and it needs a whole snapshot.
#[derive(Debug, Default)]
pub struct ArchiveStarts(Mutex<HashMap<Key, (Instant, Arc<ArchiveStart>)>>);

/// The prefix of an archive's copy, and the archive's path.
type Key = (Option<Path>, Path);

impl ArchiveStarts {
    async fn of(
        &self,
        (history, segment): (&History, usize),
        max_age: Duration,
        dir: &std::path::Path,
    ) -> Result<Arc<ArchiveStart>, Error> {
        let chain = &history.chain(segment);
        let key = (history.copies[segment].clone(), chain.archive_id.path());
        let mut all = self.0.lock().await;
        all.retain(|_, (at, _)| at.elapsed() < KEPT_FOR);
        let known = match all.get(&key).cloned() {
            Some((at, start)) if at.elapsed() < max_age => return Ok(start),
            known => known.map(|(_, start)| start),
        };
        let start = find_start(history, chain, known, dir).await?;
        all.insert(key, (Instant::now(), Arc::clone(&start)));
        Ok(start)
    }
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
        let mut is_adopted_later = false;
        for (segment, owner) in self.owners.iter().enumerate().rev() {
            if self.end_of(segment) == Some(owner.start_version) {
                // No commit was made in this epoch, so no replay reads its archive.
                continue;
            }
            let start = starts.of((self, segment), max_age, dir).await?;
            // An adoption is in the adopter's archive, and precedes the end of the source's.
            if is_adopted_later && matches!(*start, ArchiveStart::Missing) {
                return Ok(Some(0));
            }
            let (standing, captured_ms) = match &*start {
                ArchiveStart::Whole => (Standing::Before, 0),
                ArchiveStart::Missing => (Standing::After, 0),
                ArchiveStart::Snapshot {
                    taken_at_ms,
                    databases,
                    ..
                } => {
                    let standing = match databases.get(&self.database) {
                        Some((epoch, standing, base)) if *epoch == owner.epoch => {
                            // A base loses its last checkpoint only once the horizon has passed its
                            // replacement.
                            let mut checkpoints = self.points.iter().flat_map(|point| point.checkpoint);
                            let has_expired = |base| {
                                !self.damaged_bases.contains(&base) && checkpoints.all(|at| at.epoch != base)
                            };
                            if base.is_none_or(has_expired) && *standing != Standing::After {
                                earliest = earliest
                                    .into_iter()
                                    .chain([taken_at_ms + self.capture_ms()])
                                    .min();
                            }
                            *standing
                        }
                        Some((epoch, ..)) if *epoch > owner.epoch => Standing::After,
                        Some(_) | None => Standing::Before,
                    };
                    (standing, taken_at_ms + self.capture_ms())
                }
            };
            let usable_from = |version: Version, made_ms: u64| match standing {
                Standing::Before => Some(made_ms),
                Standing::Within { version: first, .. } if first <= version => Some(made_ms),
                Standing::Within { stored, .. } => (stored <= version).then(|| made_ms.max(captured_ms)),
                Standing::After => None,
            };
            let own = self
                .points
                .iter()
                .filter(|point| point.segment == segment && point.made_ms < u64::MAX);
            let usable = own.filter_map(|point| usable_from(point.version(), point.made_ms));
            earliest = usable.chain(earliest).min();
            let arrives_in_log = owner.checkpoint.is_none_or(|at| at.is_packed());
            is_adopted_later = standing == Standing::Before && arrives_in_log;
            if is_adopted_later && segment == 0 {
                return Ok(Some(0));
            }
            // An earlier segment helps only if a replay can go on through this one.
            if usable_from(owner.start_version, 0) != Some(0) {
                break;
            }
        }
        Ok(earliest)
    }
}
