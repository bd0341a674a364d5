//! Keeps a group's archive from growing without limit. [`Maintenance`] runs after each snapshot:
//!
//! 1. It deletes what no promise holds (`group/holds.rs`, [`retention`]), in this and the earlier
//!    incarnations. The seals of an ended incarnation stay forever: a leader that was partitioned all along
//!    learns from them that its incarnation has ended. What a takeover has [retained](super::retained) is left
//!    alone, because another group makes the promises for it.
//! 2. It merges the objects before the second newest snapshot into bundles. It puts each bundle if absent,
//!    and then deletes the originals.
//!
//! Maintenance has its own task, so that the archiver never waits for it. It keeps no state: each run starts
//! from a listing.
//!
//! INVARIANT: every entry that a restorable point needs is in an object or a bundle at all times. A reader
//! whose listing is older than a merge finds objects missing, and lists again. Tested by
//! `a_reader_misses_nothing_wherever_merging_died`.
//! INVARIANT: recovering this incarnation needs no earlier one, because it starts with its own snapshot. A
//! slow recovery of an earlier incarnation, which another attempt has completed, finds a partial or empty
//! archive and changes nothing.
//! CRASH: objects may remain next to a bundle that contains them. Readers skip them, and the next run deletes
//! them.
//! LIMIT: under steady load the archive has the objects written since the second newest snapshot, plus one
//! for each earlier snapshot and one for each 8 MiB. Each run costs three small listings for every
//! incarnation that has ever existed.

use super::chain::{Chain, Part, before, mergeable, overlapping, sort_out};
use super::object::{ArchiveId, Object};
use super::retention::{self, Mark};
use super::snapshots::{self, Stored};
use super::{Counters, Error, bundle};
use crate::group::Catalog;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use orion_core::error_chain;
use orion_storage::base::Retention;
use orion_storage::owner::{Chains, Incarnation, Location};
use orion_storage::store::PutOutcome;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The number of objects that are fetched concurrently.
const AT_ONCE: usize = 8;

/// Deletes and merges old objects in the archive of one group.
#[derive(Clone)]
pub struct Maintenance {
    pub(super) chain: Chain,
    pub(super) catalog: Arc<Catalog>,
    pub(super) retention: Duration,
    pub(super) counters: Arc<Counters>,
    /// Notified when a new snapshot has been archived.
    pub(super) due: Arc<Notify>,
}

impl Maintenance {
    /// Runs maintenance after each snapshot, until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        while stop.run_until_cancelled(self.due.notified()).await.is_some() {
            if let Some(Err(error)) = stop.run_until_cancelled(self.once()).await {
                // No data is lost, and the next snapshot triggers another run.
                tracing::warn!(group = %self.chain.archive_id.group, "log archive maintenance failed and will be retried after the next snapshot: {}", error_chain::text(&error));
            }
        }
    }

    /// Whether a snapshot was archived since the last run. Consumes the notification.
    #[cfg(any(test, feature = "testing"))]
    pub fn is_due(&self) -> bool {
        futures::FutureExt::now_or_never(self.due.notified()).is_some()
    }

    /// Runs maintenance once.
    pub async fn once(&self) -> Result<(), Error> {
        let mut marks = Vec::new();
        let first = self.first_maintained().await?;
        for number in first..=self.chain.archive_id.incarnation.0 {
            let incarnation = Incarnation(number);
            let mark = |stored: Stored| Mark {
                incarnation,
                index: stored.index,
                taken_at_ms: stored.taken_at_ms,
            };
            let all = snapshots::list(&self.chain.store, &self.of(incarnation).archive_id).await?;
            marks.extend(all.into_iter().map(mark));
        }
        if let Some(now_ms) = self.chain.store.clock().agreed_ms()
            && let Some(cut) = retention::cut(
                &marks,
                now_ms,
                self.catalog.held_age(Retention(self.retention), now_ms),
            )
        {
            for number in first..cut.incarnation.0 {
                self.forget(Incarnation(number), u64::MAX).await?;
            }
            self.forget(cut.incarnation, cut.index).await?;
        }
        let own = marks
            .iter()
            .filter(|mark| mark.incarnation == self.chain.archive_id.incarnation);
        match own.rev().nth(1) {
            Some(before_newest) => self.merge(before_newest.index + 1).await,
            None => Ok(()),
        }
    }

    /// The number of the first incarnation that no takeover has retained.
    async fn first_maintained(&self) -> Result<u64, Error> {
        let ArchiveId { group, incarnation } = &self.chain.archive_id;
        if incarnation.0 == 1 {
            return Ok(1);
        }
        let retained = Chains::new(self.chain.store.clone())
            .retained(Some(group))
            .await?;
        let taken = retained.iter().filter_map(|archive| match &archive.location {
            Location::InPlace(taking) if taking.incarnation < *incarnation => Some(taking.incarnation.0),
            Location::InPlace(_) | Location::Copied(_) => None,
        });
        Ok(taken.max().unwrap_or(0) + 1)
    }

    fn of(&self, incarnation: Incarnation) -> Chain {
        Chain {
            archive_id: ArchiveId {
                incarnation,
                ..self.chain.archive_id.clone()
            },
            ..self.chain.clone()
        }
    }

    async fn forget(&self, incarnation: Incarnation, index: u64) -> Result<(), Error> {
        let has_ended = incarnation < self.chain.archive_id.incarnation;
        let deleted = forget(&self.of(incarnation), index, has_ended).await?;
        self.counters.deleted.fetch_add(deleted, Relaxed);
        Ok(())
    }

    /// Merges the objects that end before `next` into bundles.
    pub async fn merge(&self, next: u64) -> Result<(), Error> {
        let (chain, beside) = sort_out(self.chain.parts(0).await?);
        self.chain.delete(&beside).await?;
        if let Some(oldest) = chain.first() {
            self.counters.kept_from.store(oldest.first, Relaxed);
        }
        for (whole, objects) in mergeable(&chain, next) {
            self.merge_into(whole, &objects).await?;
        }
        Ok(())
    }

    async fn merge_into(&self, whole: Part, objects: &[Part]) -> Result<(), Error> {
        let store = &self.chain.store;
        let fetched = stream::iter(objects.to_vec()).map(|part| fetch(self.chain.clone(), part));
        let fetched: Vec<_> = fetched.buffered(AT_ONCE).try_collect().await?;
        let Some(fetched) = fetched.into_iter().collect::<Option<Vec<_>>>() else {
            // Another leader has merged or deleted these objects.
            return Ok(());
        };
        let (archive_id, end) = (self.chain.archive_id.clone(), whole.end.unwrap_or(whole.first));
        let bundle = tokio::task::spawn_blocking(move || bundle::encode(&archive_id, &fetched, end));
        let bundle = match bundle.await.map_err(|_| Error::Stopped)? {
            Ok(bundle) => bundle,
            Err(error) => {
                tracing::warn!(
                    error = error_chain::text(&error),
                    "could not merge some old objects of the log archive; they are left unchanged"
                );
                return Ok(());
            }
        };
        fail::fail_point!("archive::before_bundle");
        // An existing bundle has the same entries. The originals are deleted only if that bundle is intact.
        if let PutOutcome::Exists(found) = store.put_if_absent(&self.chain.path(whole), bundle).await? {
            bundle::decode(&self.chain.path(whole), &found)?;
        }
        fail::fail_point!("archive::after_bundle");
        self.chain.delete(objects).await?;
        self.counters.merged.fetch_add(objects.len() as u64, Relaxed);
        Ok(())
    }
}

/// Deletes the snapshots before `index` and the entries up to `index`. Returns the number of deleted parts.
///
/// CRASH: the snapshots are deleted first. The rest of the chain then cannot be mistaken for a complete
/// one: either it does not begin at index 0, or it is complete.
pub(super) async fn forget(chain: &Chain, index: u64, has_ended: bool) -> Result<u64, Error> {
    let old = snapshots::older(&chain.store, &chain.archive_id, index).await?;
    chain.store.delete_all(old).await?;
    let (parts, next) = (chain.parts(0).await?, index.saturating_add(1));
    let mut old = before(&parts, next);
    // A part that begins right after the snapshot may follow a gap, so its predecessor may overlap it.
    if parts.iter().any(|part| part.first == next)
        && let Some(last) = overlapping(parts, next)
        && chain.reaches(last, next).await?
    {
        old.retain(|part| *part != last);
    }
    if has_ended {
        keep_seals(chain, &mut old).await?;
    }
    match old.split_first() {
        // A bulk delete has no order, and the oldest object must be deleted first.
        Some((oldest, others)) => Ok(chain.delete(&[*oldest]).await? + chain.delete(others).await?),
        None => Ok(0),
    }
}

/// Removes trailing seals from the deletion list `old`. The list never includes the newest object, but a
/// chain can have two seals, and a stale leader may try to continue at the first.
async fn keep_seals(chain: &Chain, old: &mut Vec<Part>) -> Result<(), Error> {
    while let Some(last) = old.last() {
        match chain.get(last.first).await {
            // An unreadable object may be a seal.
            Ok(Some(Object::Seal(_))) | Err(Error::Damaged { .. }) => {
                old.pop();
            }
            Ok(_) => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns the first index and the raw bytes of an object, or `None` if it was deleted.
async fn fetch(chain: Chain, part: Part) -> Result<Option<(u64, Bytes)>, Error> {
    let found = chain.store.get(&chain.path(part)).await?;
    Ok(found.map(|found| (part.first, found)))
}

#[cfg(test)]
mod tests {
    use super::super::object::{encode, encode_seal, tests::archive_id};
    use super::*;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry;
    use orion_raft::log;
    use orion_raft::raft::Entry;
    use orion_storage::store::Store;
    use std::fs::File;
    use uuid::Uuid;

    #[tokio::test]
    async fn all_seals_of_an_incarnation_that_is_over_stay() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let maintenance = Maintenance {
            chain: Chain {
                store: store.clone(),
                archive_id: archive_id(),
            },
            catalog: Arc::default(),
            retention: Duration::ZERO,
            counters: Arc::default(),
            due: Arc::default(),
        };
        let old = maintenance.of(Incarnation(1));
        let entry = |index| Entry::new(log::log_id(1, 1, index), EntryPayload::Blank);
        let seal = |index| encode_seal(&old.archive_id, index, Uuid::new_v4());
        for (first, object) in [
            (1, encode(&old.archive_id, &[entry(1), entry(2)], 0)),
            (3, encode(&old.archive_id, &[entry(3)], 0)),
            (4, seal(4)),
            (6, seal(6)),
        ] {
            assert!(old.put(first, object).await.expect("put").is_none());
        }
        // Once the next incarnation has two snapshots, nothing of this one is needed.
        let file = dir.path().join("state");
        std::fs::write(&file, "anything").expect("written");
        for index in [20, 30] {
            let file = File::open(&file).expect("there");
            snapshots::upload(&store, &maintenance.chain.archive_id, file, index, 1)
                .await
                .expect("uploaded");
        }
        maintenance.once().await.expect("the store is there");
        let left = old.parts(0).await.expect("listed");
        let left: Vec<u64> = left.iter().map(|part| part.first).collect();
        assert_eq!(left, [4, 6]);
    }
}
