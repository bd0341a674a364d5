//! A [`Tail`] follows the archive of another group: it replays the archive once, and then each new object.
//!
//! The next object has a known name, so following costs one read per poll. That read misses objects after a
//! gap, and those that overlap a snapshot. The more expensive [`Tail::audit`] finds them with listings.
//!
//! INVARIANT: a tail keeps up with a source that writes an object in less time than the tail reads one.
//! Tested by `a_tail_keeps_up_with_a_source_that_writes_faster_than_it_reads`.

use super::chain::{self, Chain};
use super::object::{ArchiveId, Entries, Object};
use super::replayed::{self, End, Replayed};
use super::{Error, Recovery};
use futures::{StreamExt, stream};
use orion_core::error_chain;
use orion_storage::overlay::Pages;
use orion_storage::owner::Incarnation;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// For so long a tail reads one object after the other. It then lists the rest, to read many at once.
const ONE_BY_ONE_FOR: Duration = Duration::from_secs(1);

/// The state of one incarnation of a group, as far as its archive has been read.
pub struct Tail {
    /// The replayed state.
    pub replayed: Replayed,
    /// When the archive was last seen to grow, or else when it was loaded.
    ///
    /// INVARIANT: every object that the group wrote and this tail has seen existed at this time. A lease that
    /// such an object renewed therefore began earlier.
    pub grew_at: Instant,
    /// The state that a takeover's plan describes, if that is not `replayed`.
    pub(super) planned: Option<Replayed>,
    pub(super) chain: Chain,
    pub(super) pages: Arc<Pages>,
    pub(super) dir: PathBuf,
    /// The first index of the newest object that was seen, and the index after its last entry.
    newest: Option<(u64, u64)>,
}

impl Tail {
    /// Replays the archive of an incarnation of the recovery's group. The replay caches pages in `pages`.
    pub async fn load(
        recovery: &Recovery,
        incarnation: Incarnation,
        pages: Arc<Pages>,
    ) -> Result<Tail, Error> {
        let chain = recovery.chain(incarnation);
        let replayed = replayed::replay(&chain, Arc::clone(&pages), &recovery.dir, u64::MAX).await?;
        let mut tail = Tail {
            replayed,
            grew_at: Instant::now(),
            planned: None,
            chain,
            pages,
            dir: recovery.dir.clone(),
            newest: None,
        };
        tail.audit().await?;
        Ok(tail)
    }

    /// The incarnation whose archive is followed.
    pub fn incarnation(&self) -> Incarnation {
        let ArchiveId { incarnation, .. } = self.chain.archive_id;
        incarnation
    }

    /// Replays the objects that continue the replayed entries. It may omit those written meanwhile.
    pub async fn advance(&mut self) -> Result<(), Error> {
        while !self.read_one_by_one().await? && !self.read_listed().await? {}
        Ok(())
    }

    /// Returns whether it has come to the end of the chain in time.
    async fn read_one_by_one(&mut self) -> Result<bool, Error> {
        let began = Instant::now();
        while began.elapsed() < ONE_BY_ONE_FOR {
            match self.chain.get(self.replayed.next).await {
                Ok(None) => return Ok(true),
                Ok(Some(Object::Entries(entries))) => self.apply(&entries)?,
                Ok(Some(Object::Seal(operation))) => {
                    self.replayed.end = End::Seal(operation);
                    return Ok(true);
                }
                Err(error @ Error::Damaged { .. }) => {
                    self.replayed.end = End::Damaged(error_chain::text(&error));
                    return Ok(true);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Returns whether the listing had objects, and all of them continued the entries. A seal, a gap and
    /// damage are left to [`Tail::read_one_by_one`].
    async fn read_listed(&mut self) -> Result<bool, Error> {
        let chain = &self.chain.clone();
        let before = self.replayed.next;
        let mut parts = chain.parts(before).await?;
        parts.retain(|part| part.end.is_none());
        let ahead = chain::prefetched(&parts);
        let fetched =
            stream::iter(parts).map(|part| async move { (part.first, chain.get(part.first).await) });
        let mut fetched = fetched.buffered(ahead).boxed();
        while let Some((first, object)) = fetched.next().await {
            match object {
                Ok(Some(Object::Entries(entries))) if first == self.replayed.next => self.apply(&entries)?,
                Ok(_) | Err(Error::Damaged { .. }) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(self.replayed.next > before)
    }

    /// Replays the object that begins at the next index.
    fn apply(&mut self, entries: &Entries) -> Result<(), Error> {
        let first = self.replayed.next;
        self.grew_at = Instant::now();
        replayed::apply(&mut self.replayed, entries)?;
        self.replayed.end = End::Newest;
        self.newest = self.newest.max(Some((first, self.replayed.next)));
        Ok(())
    }

    /// Like [`Tail::audit`], for an archive that has ended.
    ///
    /// INVARIANT: a listing that omits the last objects does not shorten the replay. Tested by
    /// `an_ended_archive_is_read_to_its_seal_although_listings_omit_objects`.
    pub async fn audit_ended(&mut self) -> Result<(), Error> {
        while !self.read_one_by_one().await? {
            self.read_listed().await?;
        }
        self.audit().await
    }

    /// Replays everything that the archive has, also from a newer snapshot if the chain has a gap or damage.
    pub async fn audit(&mut self) -> Result<(), Error> {
        self.advance().await?;
        let (before, newest) = (self.replayed.next, self.find_newer().await?);
        if newest.is_some_and(|(_, end)| end > before) {
            replayed::go_on(&self.chain, &mut self.replayed).await?;
        }
        if self.chain.held().await? > self.replayed.next {
            self.replayed =
                replayed::replay(&self.chain, Arc::clone(&self.pages), &self.dir, u64::MAX).await?;
        }
        if newest.is_some() || self.replayed.next != before {
            (self.newest, self.grew_at) = (newest.or(self.newest), Instant::now());
        }
        Ok(())
    }

    /// The range of the newest object with entries, if that is newer than all that were seen.
    async fn find_newer(&self) -> Result<Option<(u64, u64)>, Error> {
        let from = self.newest.map_or(0, |(first, _)| first + 1);
        for part in self.chain.parts(from).await?.into_iter().rev() {
            let last = match self.chain.read(part).await?.and_then(|mut objects| objects.pop()) {
                Some((_, Ok(Object::Seal(_)))) => continue,
                Some((_, Ok(Object::Entries(entries)))) => entries.last().map(|last| last.index),
                Some((_, Err(Error::Damaged { .. }))) | None => None,
                Some((_, Err(error))) => return Err(error),
            };
            return Ok(Some((part.first, last.unwrap_or(part.first) + 1)));
        }
        Ok(None)
    }

    /// Seals the archive, unless it has grown since it was last read. Returns whether it is sealed.
    ///
    /// INVARIANT: a group that has renewed its lease meanwhile is left alone, because its object occupies the
    /// place of the seal. Tested by `a_seal_loses_against_a_newer_object`.
    pub async fn seal_if_unchanged(&self, operation: Uuid) -> Result<bool, Error> {
        let end = self.newest.map_or(self.replayed.next, |(_, end)| end);
        self.chain.seal_at(end, operation).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::replayed::tests::{archived, pages, two};
    use super::*;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use orion_storage::owner::Chains;
    use orion_storage::store::Store;
    use orion_testkit::garbled::Garbled;
    use std::cell::Cell;

    async fn following(dir: &std::path::Path) -> (Tail, Chain) {
        let store = Store::memory();
        let chain = archived(&store, dir).await;
        let recovery = Recovery {
            chains: Chains::new(store.clone()),
            pages: pages(&store),
            store: store.clone(),
            group: chain.archive_id.group.clone(),
            dir: dir.to_owned(),
            may_drop: Default::default(),
            lost: None,
        };
        let tail = Tail::load(&recovery, chain.archive_id.incarnation, pages(&store)).await;
        (tail.expect("loaded"), chain)
    }

    /// Makes each read take 50 ms, and hides the objects whose paths have `unlisted` from listings.
    fn slow_down(tail: &mut Tail, unlisted: Option<String>) {
        let slow = ThrottleConfig {
            wait_get_per_call: Duration::from_millis(50),
            ..ThrottleConfig::default()
        };
        let objects = Garbled {
            unlisted: unlisted.into(),
            ..Garbled::new(Arc::new(ThrottledStore::new(tail.chain.store.objects(), slow)))
        };
        tail.chain.store = Store::wrap(Arc::new(objects));
    }

    #[tokio::test]
    async fn a_tail_keeps_up_with_a_source_that_writes_faster_than_it_reads() {
        let dir = tempfile::tempdir().expect("a folder");
        let (mut tail, chain) = following(dir.path()).await;
        slow_down(&mut tail, None);
        let end = Cell::new(12);
        let write = async {
            while end.get() < 10_000 {
                chain.put(end.get(), two(end.get())).await.expect("put");
                end.update(|end| end + 2);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let follow = async {
            for _ in 0..3 {
                let written = end.get();
                tail.advance().await.expect("read");
                assert!(tail.replayed.next >= written);
            }
        };
        tokio::select! {
            () = write => panic!("the tail has read for as long as the source wrote"),
            () = follow => {}
        }
    }

    #[tokio::test]
    async fn an_ended_archive_is_read_to_its_seal_although_listings_omit_objects() {
        let dir = tempfile::tempdir().expect("a folder");
        let (mut tail, chain) = following(dir.path()).await;
        let operation = Uuid::new_v4();
        for first in (12..110).step_by(2) {
            chain.put(first, two(first)).await.expect("put");
        }
        chain.seal(operation).await.expect("sealed");
        // This is how the names from 100 to 199 begin.
        slow_down(&mut tail, Some(format!("/{:018}", 1)));
        tail.audit_ended().await.expect("read");
        assert_eq!(
            (tail.replayed.next, tail.replayed.end),
            (110, End::Seal(operation))
        );
    }

    #[tokio::test]
    async fn a_seal_loses_against_a_newer_object() {
        let dir = tempfile::tempdir().expect("a folder");
        let ((mut tail, chain), operation) = (following(dir.path()).await, Uuid::new_v4());
        chain.put(12, two(12)).await.expect("put");
        assert!(!tail.seal_if_unchanged(operation).await.expect("tried"));
        tail.advance().await.expect("read");
        assert_eq!((tail.replayed.next, tail.replayed.complete_until_ms), (14, 14));
        assert!(tail.seal_if_unchanged(operation).await.expect("tried"));
        let grew_at = tail.grew_at;
        tail.audit().await.expect("read");
        assert_eq!(tail.replayed.end, End::Seal(operation));
        assert_eq!(tail.grew_at, grew_at, "a seal is no sign of life");
    }

    #[tokio::test]
    async fn an_object_after_a_gap_is_reported_and_counts_as_a_sign_of_life() {
        let dir = tempfile::tempdir().expect("a folder");
        let (mut tail, chain) = following(dir.path()).await;
        let grew_at = tail.grew_at;
        chain.put(20, two(20)).await.expect("put");
        tail.audit().await.expect("read");
        assert_eq!(
            (tail.replayed.next, &tail.replayed.end),
            (12, &End::Gap { found: 20 })
        );
        assert!(tail.grew_at > grew_at);
        tail.audit().await.expect("read");
        assert_eq!(tail.replayed.end, End::Gap { found: 20 });
    }
}
