//! What is done to a group's archive when it has another snapshot: what is old goes, and what is left becomes fewer objects.
//!
//! 1. What no restorable moment needs is deleted ([`retention`]), in all incarnations up to this one. Of one that is over the
//!    seals stay for ever, by which a leader that was cut off all the time learns that it is over.
//! 2. Objects that end before the snapshot before the newest are merged into bundles: put if absent first, deleted then.
//!
//! It runs beside the archiver, which must not wait for it, and has no state: each time it begins with what is listed.
//!
//! INVARIANT: each entry that a restorable moment needs is in an object or a bundle at any time. Who listed before and reads
//! after finds some gone, and lists again. Tested by `a_reader_misses_nothing_wherever_merging_died`.
//! INVARIANT: a recovery of this incarnation needs none of the ones before: it begins with a snapshot of its own. One of an earlier
//! incarnation, which others ended meanwhile, finds a part of its archive or nothing, and changes nothing any more.
//! CRASH: objects lie beside a bundle that has them; readers pass over them, and the next time they go.
//! LIMIT: under a steady load there are as many objects as were written since the snapshot before the newest, one for each
//! snapshot before, and one for each 8 MiB. Three small lists for each incarnation that ever was, each time.

use super::chain::{Chain, Part, before, mergeable, overlapping, sort_out};
use super::object::{ArchiveId, Object};
use super::retention::{self, Mark};
use super::snapshots::{self, Stored};
use super::{Counters, Error, bundle};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_storage::owner::Incarnation;
use orion_storage::store::PutOutcome;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Objects that are fetched at once.
const AT_ONCE: usize = 8;

/// Keeps the archive of one group small.
#[derive(Clone)]
pub struct Maintenance {
    pub(super) chain: Chain,
    pub(super) retention: Duration,
    pub(super) counters: Arc<Counters>,
    /// There is another snapshot.
    pub(super) due: Arc<Notify>,
}

impl Maintenance {
    /// Does what is to be done after each snapshot, until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        while stop.run_until_cancelled(self.due.notified()).await.is_some() {
            if let Some(Err(error)) = stop.run_until_cancelled(self.once()).await {
                // Nothing is lost, and the next snapshot is another occasion.
                tracing::warn!(group = %self.chain.archive_id.group, "old objects of the log archive stay as they are until its next snapshot: {}", error_chain::text(&error));
            }
        }
    }

    /// There was a snapshot that nothing was done after.
    #[cfg(any(test, feature = "testing"))]
    pub fn is_due(&self) -> bool {
        futures::FutureExt::now_or_never(self.due.notified()).is_some()
    }

    /// Does it now.
    pub async fn once(&self) -> Result<(), Error> {
        let mut marks = Vec::new();
        for number in 1..=self.chain.archive_id.incarnation.0 {
            let incarnation = Incarnation(number);
            let mark = |stored: Stored| Mark {
                incarnation,
                index: stored.index,
                taken_at_ms: stored.taken_at_ms,
            };
            let all = snapshots::list(&self.chain.store, &self.of(incarnation).archive_id).await?;
            marks.extend(all.into_iter().map(mark));
        }
        if let Some(cut) = retention::cut(&marks, now_ms(), self.retention) {
            for number in 1..cut.incarnation.0 {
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

    fn of(&self, incarnation: Incarnation) -> Chain {
        Chain {
            archive_id: ArchiveId {
                incarnation,
                ..self.chain.archive_id.clone()
            },
            ..self.chain.clone()
        }
    }

    /// Lets go of snapshots before `index` and of entries up to it.
    ///
    /// CRASH: without its snapshots nobody takes what is left of a chain for a whole one: it does not begin at 0, or it is whole.
    async fn forget(&self, incarnation: Incarnation, index: u64) -> Result<(), Error> {
        let chain = self.of(incarnation);
        let old = snapshots::older(&chain.store, &chain.archive_id, index).await?;
        chain.store.delete_all(old).await?;
        let (parts, next) = (chain.parts(0).await?, index.saturating_add(1));
        let mut old = before(&parts, next);
        // Where one begins right behind the snapshot, there may have been a gap.
        if parts.iter().any(|part| part.first == next)
            && let Some(last) = overlapping(parts, next)
            && chain.reaches(last, next).await?
        {
            old.retain(|part| *part != last);
        }
        if incarnation < self.chain.archive_id.incarnation {
            keep_seals(&chain, &mut old).await?;
        }
        if let Some((oldest, others)) = old.split_first() {
            // Objects go in any order, the first of all before the others.
            let deleted = chain.delete(&[*oldest]).await? + chain.delete(others).await?;
            self.counters.deleted.fetch_add(deleted, Relaxed);
        }
        Ok(())
    }

    /// Merges what ends before `next`.
    pub async fn merge(&self, next: u64) -> Result<(), Error> {
        let (chain, beside) = sort_out(self.chain.parts(0).await?);
        self.chain.delete(&beside).await?;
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
            // Another leader was here.
            return Ok(());
        };
        let (archive_id, end) = (self.chain.archive_id.clone(), whole.end.unwrap_or(whole.first));
        let bundle = tokio::task::spawn_blocking(move || bundle::encode(&archive_id, &fetched, end));
        let bundle = match bundle.await.map_err(|_| Error::Stopped)? {
            Ok(bundle) => bundle,
            Err(error) => {
                tracing::warn!(
                    error = error_chain::text(&error),
                    "some old objects of the log archive cannot be merged, and stay as they are"
                );
                return Ok(());
            }
        };
        fail::fail_point!("archive::before_bundle");
        // One that is there already has the same entries, and is whole, or it is no reason to delete anything.
        if let PutOutcome::Exists(found) = store.put_if_absent(&self.chain.path(whole), bundle).await? {
            bundle::decode(&self.chain.path(whole), &found)?;
        }
        fail::fail_point!("archive::after_bundle");
        self.chain.delete(objects).await?;
        self.counters.merged.fetch_add(objects.len() as u64, Relaxed);
        Ok(())
    }
}

/// Takes the seals off the end of what may go. The newest object is not in it, but where there are two seals a leader may go on at the
/// first.
async fn keep_seals(chain: &Chain, old: &mut Vec<Part>) -> Result<(), Error> {
    while let Some(last) = old.last() {
        match chain.get(last.first).await {
            // What cannot be read may be one.
            Ok(Some(Object::Seal(_))) | Err(Error::Damaged { .. }) => {
                old.pop();
            }
            Ok(_) => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// An object as it is, with its first index; none if it is gone.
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
        // With two snapshots of the next one nobody needs any moment of it.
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
