//! Rebuilds a group's state from the archive of one incarnation. [`replay`] loads the newest intact snapshot
//! and applies the chain after it. It never writes to the object store.

use super::chain::{self, Chain};
use super::object::Object;
use super::snapshots::{self, Stored};
use super::{Error, object};
use crate::group::{self, Replay};
use futures::{StreamExt, stream};
use openraft::entry::RaftEntry;
use orion_api::DatabaseId;
use orion_core::error_chain;
use orion_storage::overlay::Pages;
use orion_storage::owner::{Chains, Loss, Salvage};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

/// The result of replaying an archive.
pub struct Replayed {
    /// The state after the last replayed entry.
    pub state: Replay,
    /// The index after the last entry that was replayed without a gap.
    pub next: u64,
    /// The state has every write acknowledged before this time. Unix milliseconds, or 0 if unknown.
    pub complete_until_ms: u64,
    /// For each database, the `complete_until_ms` of the object that has its last commit.
    pub committed_ms: HashMap<DatabaseId, u64>,
    /// The snapshot that the replay started from.
    pub snapshot: Option<Stored>,
    /// Why the replay ended.
    pub end: End,
    /// What the state has from beyond a gap at `next`. See [`salvage`](super::salvage).
    pub(super) salvage: Option<Salvage>,
    /// Entries from this index on are not replayed.
    upto: u64,
}

/// Why a replay ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The replay reached the end of the newest object.
    Newest,
    /// The replay reached the seal of this recovery operation.
    Seal(Uuid),
    /// The next object begins at a later index.
    Gap {
        /// The first index of the object after the gap.
        found: u64,
    },
    /// The next object is damaged.
    Damaged(String),
    /// The replay reached the end that an earlier attempt planned. Later entries are ignored.
    Planned,
}

impl Replayed {
    /// Describes the gap or the damage that the replay has met.
    pub fn defect(&self) -> Option<String> {
        let salvaged = self.salvage.as_ref().map(|salvage| salvage.defect.clone());
        salvaged.or_else(|| self.end.defect())
    }

    /// What that has cost each database, with the worst first.
    pub fn losses(&self) -> &[Loss] {
        self.salvage.as_ref().map_or(&[], |salvage| &salvage.losses)
    }

    /// The index of the last entry that the state has.
    pub fn last_index(&self) -> Option<u64> {
        let next = self.salvage.as_ref().and_then(Salvage::next);
        next.unwrap_or(self.next).checked_sub(1)
    }

    /// The acknowledged writes that this state may lack although their durability covers them, and where they
    /// are.
    pub fn missing_writes(&self) -> Option<String> {
        self.state
            .catalog()
            .missing_from_archive(self.defect().as_deref())
    }

    /// Records in the policy of a database that continues this state whether it may lack acknowledged writes.
    pub(super) fn note_recovered(&self, database: &crate::group::Database) {
        self.state
            .catalog()
            .note_recovered(database, self.defect().as_deref());
    }
}

impl End {
    /// Describes a gap or damage, for a standby of the archive's group.
    pub fn defect(&self) -> Option<String> {
        match self {
            End::Gap { found } => Some(format!("the source's log archive has a gap before index {found}")),
            End::Damaged(what) => Some(format!("the source's log archive is damaged: {what}")),
            End::Newest | End::Seal(_) | End::Planned => None,
        }
    }
}

/// Replays the newest intact snapshot and the chain after it, up to the first gap or to index `upto`
/// (exclusive). The snapshot is downloaded into `dir`.
///
/// A leader that is still running may delete objects before its newer snapshots during the replay. So if an
/// object is missing and a newer snapshot has appeared, the replay restarts from that snapshot.
pub(crate) async fn replay(
    chain: &Chain,
    pages: Arc<Pages>,
    dir: &Path,
    upto: u64,
) -> Result<Replayed, Error> {
    let mut stored = list(chain, upto).await?;
    loop {
        let newest = stored.last().cloned();
        let mut replayed = begin(chain, Arc::clone(&pages), dir, stored).await?;
        replayed.upto = upto;
        go_on(chain, &mut replayed).await?;
        if replayed.next == upto {
            replayed.end = End::Planned;
        }
        if !matches!(replayed.end, End::Gap { .. } | End::Damaged(_)) {
            return Ok(replayed);
        }
        stored = list(chain, upto).await?;
        if stored.last() == newest.as_ref() {
            return Ok(replayed);
        }
    }
}

/// Lists the snapshots that contain no entry from `upto` on.
///
/// INVARIANT: the seeds of losing recovery attempts are excluded. Such an attempt may have dropped databases
/// that the incarnation went on to serve. Tested by `a_replay_begins_with_the_seed_that_counted`.
pub(super) async fn list(chain: &Chain, upto: u64) -> Result<Vec<Stored>, Error> {
    let mut stored = snapshots::list(&chain.store, &chain.archive_id).await?;
    stored.retain(|stored| stored.index < upto);
    let chains = Chains::new(chain.store.clone());
    if let Some(recovered) = chains
        .recovered(&chain.archive_id.group, chain.archive_id.incarnation)
        .await?
    {
        let seed = Stored::seed_of(&recovered)?;
        stored.retain(|stored| stored.index != seed.index || stored.is_same(&seed));
    }
    Ok(stored)
}

/// Replays the chain from `replayed.next` on.
///
/// Objects may be merged during the replay. A listed object is then gone, and its bundle is not in the
/// listing. So a replay that missed an object ends only when a second pass stops at the same place.
pub(super) async fn go_on(chain: &Chain, replayed: &mut Replayed) -> Result<(), Error> {
    let mut seen = None;
    loop {
        let is_whole = read(chain, replayed).await?;
        let end = Some((replayed.next, replayed.end.clone()));
        if is_whole || end == seen {
            return Ok(());
        }
        seen = end;
    }
}

/// Lists the chain once and replays it. Returns false if an object was missing.
async fn read(chain: &Chain, replayed: &mut Replayed) -> Result<bool, Error> {
    let parts = chain.parts(0).await?;
    if let Some(part) = chain::overlapping(parts.clone(), replayed.next) {
        // Only entries from `replayed.next` on are applied. Usually this part has none.
        for (_, object) in chain.read(part).await?.into_iter().flatten() {
            if let Ok(Object::Entries(entries)) = object {
                apply(replayed, &entries)?;
            }
        }
    }
    let parts = chain::behind(parts, replayed.next);
    let ahead = chain::prefetched(&parts);
    let fetched = stream::iter(parts).map(|part| chain.read(part));
    let mut fetched = std::pin::pin!(fetched.buffered(ahead));
    replayed.end = End::Newest;
    let (mut is_whole, mut damaged) = (true, None);
    while let Some(objects) = fetched.next().await {
        let Some(objects) = objects? else {
            is_whole = false;
            continue;
        };
        for (first, object) in objects {
            if take(replayed, first, object, &mut damaged)?.is_break() {
                return Ok(!matches!(replayed.end, End::Gap { .. }));
            }
        }
    }
    if let Some(what) = damaged {
        replayed.end = End::Damaged(what);
    }
    Ok(is_whole)
}

/// Replays one object if it continues the replayed entries.
///
/// `damaged` holds the error of a damaged object that begins before `replayed.next`. Only the next object
/// shows whether the damaged one had entries that are still needed.
fn take(
    replayed: &mut Replayed,
    first: u64,
    object: Result<Object, Error>,
    damaged: &mut Option<String>,
) -> Result<ControlFlow<()>, Error> {
    if replayed.next == replayed.upto {
        return Ok(ControlFlow::Break(()));
    }
    if first == replayed.next {
        *damaged = None;
    }
    if first > replayed.next {
        replayed.end = match damaged.take() {
            Some(what) => End::Damaged(what),
            None => End::Gap { found: first },
        };
        return Ok(ControlFlow::Break(()));
    }
    match object {
        Ok(Object::Seal(operation)) => replayed.end = End::Seal(operation),
        Ok(Object::Entries(entries)) => apply(replayed, &entries)?,
        Err(error @ Error::Damaged { .. }) => {
            let what = error_chain::text(&error);
            if first == replayed.next {
                replayed.end = End::Damaged(what);
                return Ok(ControlFlow::Break(()));
            }
            *damaged = Some(what);
        }
        Err(error) => return Err(error),
    }
    Ok(ControlFlow::Continue(()))
}

pub(super) fn apply(replayed: &mut Replayed, object: &object::Entries) -> Result<(), Error> {
    let mut is_new = false;
    for entry in &object.entries {
        if entry.index() == replayed.next && replayed.next < replayed.upto {
            replayed.state.apply(entry)?;
            replayed.next = entry.index() + 1;
            is_new = true;
        }
    }
    // The object's timestamp is valid only if the object was applied to its end.
    if !is_new || object.last().is_some_and(|last| last.index >= replayed.upto) {
        return Ok(());
    }
    // Use the timestamp of the newest object, not the maximum: an earlier leader's clock may have been ahead.
    if object.complete_until_ms > 0 {
        replayed.complete_until_ms = object.complete_until_ms;
    }
    for block in object.blocks.iter().filter(|block| block.last_version.0 > 0) {
        if let Some(database) = block.database {
            replayed.committed_ms.insert(database, object.complete_until_ms);
        }
    }
    for database in object.entries.iter().flat_map(object::batched_commits) {
        replayed.committed_ms.insert(database, object.complete_until_ms);
    }
    Ok(())
}

/// Starts from the newest intact snapshot in `stored`, or from an empty state. Only damage causes a fallback.
/// Any other error fails the replay, because a fallback could recover less than the archive holds.
async fn begin(
    chain: &Chain,
    pages: Arc<Pages>,
    dir: &Path,
    mut stored: Vec<Stored>,
) -> Result<Replayed, Error> {
    let file = dir.join("snapshot");
    while let Some(newest) = stored.pop() {
        let mut loaded = load(chain, &pages, &newest, &file).await;
        if loaded.is_err() {
            // As with the chain's objects, a snapshot counts as damaged only after two failed reads.
            loaded = load(chain, &pages, &newest, &file).await;
        }
        match loaded {
            Ok(state) => {
                return Ok(Replayed {
                    state,
                    next: newest.index + 1,
                    complete_until_ms: newest.taken_at_ms,
                    committed_ms: HashMap::new(),
                    salvage: None,
                    snapshot: Some(newest),
                    end: End::Newest,
                    upto: u64::MAX,
                });
            }
            Err(error @ (Error::Damaged { .. } | Error::Group(group::Error::CorruptSnapshot { .. }))) => {
                tracing::warn!(
                    error = error_chain::text(&error),
                    "a snapshot in the log archive is damaged; falling back to the previous snapshot or the start of the log"
                )
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Replayed {
        state: Replay::new(pages),
        next: 0,
        complete_until_ms: 0,
        committed_ms: HashMap::new(),
        salvage: None,
        snapshot: None,
        end: End::Newest,
        upto: u64::MAX,
    })
}

/// Downloads a snapshot to `file` and loads its state.
pub(super) async fn load(
    chain: &Chain,
    pages: &Arc<Pages>,
    stored: &Stored,
    file: &Path,
) -> Result<Replay, Error> {
    snapshots::download(&chain.store, stored, file).await?;
    let mut state = Replay::new(Arc::clone(pages));
    state.load(file)?;
    Ok(state)
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::object::tests::{archive_id, of_format};
    use super::*;
    use bytes::Bytes;
    use openraft::EntryPayload;
    use orion_raft::log;
    use orion_raft::raft::Entry;
    use orion_storage::base::{self, Bases};
    use orion_storage::overlay::PageCache;
    use orion_storage::owner::Recovered;
    use orion_storage::store::Store;
    use orion_testkit::garbled::Garbled;
    use parking_lot::Mutex;
    use std::time::Duration;

    pub(in crate::archive) fn pages(store: &Store) -> Arc<Pages> {
        let bases = Arc::new(Bases::new(store.clone(), base::Options::default()));
        let (cache, runtime) = (PageCache::new(1 << 20), tokio::runtime::Handle::current());
        Arc::new(Pages::new(cache, bases, runtime, Duration::from_secs(30)))
    }

    /// An object with two entries. Its `complete_until_ms` equals the index after them.
    pub(in crate::archive) fn two(first: u64) -> Bytes {
        let entry = |index| Entry::new(log::log_id(1, 1, index), EntryPayload::Blank);
        let entries: Vec<Entry> = (first..first + 2).map(entry).collect();
        object::encode(&archive_id(), &entries, first + 2)
    }

    /// Entries 0 to 11, and a snapshot up to 4 that was taken at 5.
    pub(in crate::archive) async fn archived(store: &Store, dir: &Path) -> Chain {
        let chain = Chain {
            store: store.clone(),
            archive_id: archive_id(),
        };
        for first in [0, 2, 4, 6, 8, 10] {
            let before = chain.put(first, two(first)).await.expect("put");
            assert!(before.is_none());
        }
        let file = dir.join("state");
        let state = Replay::new(pages(store));
        state.write_seed(4, &[], &file).expect("written");
        let file = std::fs::File::open(file).expect("there");
        snapshots::upload(store, &chain.archive_id, file, 4, 5)
            .await
            .expect("uploaded");
        chain
    }

    #[tokio::test]
    async fn an_object_garbled_in_transit_is_fetched_again() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let chain = archived(&store, dir.path()).await;
        for path in store.list(&chain.archive_id.path()).await.expect("listed") {
            let garbled = Garbled {
                next: Mutex::new(vec![path.clone()]),
                ..Garbled::new(store.objects())
            };
            let chain = Chain {
                store: Store::wrap(Arc::new(garbled)),
                ..chain.clone()
            };
            let replayed = replay(&chain, pages(&store), dir.path(), u64::MAX).await;
            let replayed = replayed.expect("replayed");
            assert_eq!((replayed.next, replayed.end), (12, End::Newest), "{path}");
            let begun_with = replayed.snapshot.map(|snapshot| snapshot.index);
            assert_eq!(begun_with, Some(4), "{path}");
        }
    }

    #[tokio::test]
    async fn a_replay_begins_with_the_seed_that_counted() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let chain = archived(&store, dir.path()).await;
        let seed = snapshots::list(&store, &chain.archive_id)
            .await
            .expect("listed")
            .remove(0);
        let file = std::fs::File::open(dir.path().join("state")).expect("there");
        let later =
            snapshots::upload(&store, &chain.archive_id, file, seed.index, seed.taken_at_ms + 1).await;
        later.expect("of another attempt");
        let recovered = Recovered {
            group: chain.archive_id.group.clone(),
            incarnation: chain.archive_id.incarnation,
            operation: Uuid::new_v4(),
            seed: seed.folder.to_string(),
            index: seed.index,
        };
        Chains::new(store.clone())
            .recover(&recovered)
            .await
            .expect("it counts");
        let replayed = replay(&chain, pages(&store), dir.path(), u64::MAX).await;
        assert_eq!(replayed.expect("replayed").snapshot, Some(seed));
    }

    #[tokio::test]
    async fn a_failure_that_is_no_damage_ends_a_replay() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let chain = archived(&store, dir.path()).await;
        let replayed = async |dir: &Path| {
            let replayed = replay(&chain, pages(&store), dir, u64::MAX).await;
            replayed.map(drop)
        };
        let failed = replayed(&dir.path().join("none")).await;
        assert!(matches!(failed, Err(Error::Io { .. })), "{failed:?}");
        let of_later_release = of_format(2, &two(12));
        let before = chain.put(12, of_later_release).await.expect("put");
        assert!(before.is_none());
        let failed = replayed(dir.path()).await;
        assert!(
            matches!(failed, Err(Error::Format { format: 2, .. })),
            "{failed:?}"
        );
    }

    #[tokio::test]
    async fn a_replay_skips_what_it_is_told_to_skip() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let chain = archived(&store, dir.path()).await;
        for (upto, complete_until_ms) in [(1, 0), (4, 4), (5, 5), (7, 6), (11, 10), (12, 12)] {
            let replayed = replay(&chain, pages(&store), dir.path(), upto).await;
            let replayed = replayed.expect("replayed");
            assert_eq!((replayed.next, replayed.end), (upto, End::Planned));
            assert_eq!(replayed.complete_until_ms, complete_until_ms, "up to {upto}");
        }
    }
}
