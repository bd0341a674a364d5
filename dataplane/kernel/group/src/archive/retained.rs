//! Keeps the log archive of a group that has ended or was taken over, until no promise holds it.
//!
//! A restore to a time before a move or a takeover replays the archive of the group that had the database
//! then. That group no longer maintains it, so the leaders of all other groups [`sweep`] it. A sweeper
//! may know none of its databases, so it finds their holds (`group/holds.rs`) in the object store.
//!
//! CRASH: a record is written after its copy is complete, and deleted after its objects. Every step may be
//! repeated.

use super::Error;
use super::chain::Chain;
use super::history::History;
use super::maintenance::forget;
use super::object::ArchiveId;
use crate::group::Database;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use orion_storage::base::Bases;
use orion_storage::overlay::Pages;
use orion_storage::owner::{Cause, Chains, Incarnation, Location, Owner, Retained, Taking};
use orion_storage::store::Store;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

/// LIMIT: the objects that are copied at the same time. Each has up to 16 MiB.
const COPIES_AT_ONCE: usize = 4;

/// The owner chains that are read at the same time.
const READS_AT_ONCE: usize = 16;

/// The databases that may need the archive of a group with these catalog entries.
pub fn users(databases: &[Arc<Database>]) -> BTreeMap<DatabaseId, Epoch> {
    let kept = databases.iter().filter(|it| it.purged_at_ms().is_none());
    kept.map(|it| (it.id, it.epoch)).collect()
}

/// Records an archive, and first copies it if its group has ended. Does nothing if no database needs it.
pub async fn keep(store: &Store, retained: &Retained) -> Result<(), Error> {
    let chains = Chains::new(store.clone());
    if let Some(folder) = retained.folder() {
        if chains.is_retained(retained).await? || !is_needed(&chains, retained).await? {
            return Ok(());
        }
        let (copy, group) = (store.below(&folder), retained.group.as_str());
        copy_all(store, &copy, &Path::from_iter(["archive", group])).await?;
        // These records tell which seed an incarnation started from.
        copy_all(store, &copy, &Path::from_iter(["groups", group, "recovered"])).await?;
    }
    Ok(chains.retain(retained).await?)
}

async fn copy_all(from: &Store, to: &Store, prefix: &Path) -> Result<(), Error> {
    let copied: HashSet<Path> = to.list(prefix).await?.into_iter().collect();
    let mut paths = from.list(prefix).await?;
    paths.retain(|path| !copied.contains(path));
    copy_each(from, to, paths).await
}

/// Deletes the objects below `prefix` of a group that has ended, except for `stays`, and returns their
/// number. `copy` is the folder of the retained copy, if those objects need one.
///
/// INVARIANT: an object is deleted only once its copy has been seen or written, because the listing from
/// which the copy was made may have lacked it. Tested by
/// `an_object_that_the_copy_lacks_is_copied_before_it_goes`.
pub async fn delete_originals(
    store: &Store,
    prefix: &Path,
    stays: &Path,
    copy: Option<&Copied>,
) -> Result<usize, Error> {
    let uncopied = Mutex::new(Vec::new());
    let goes = |path: &Path| {
        let is_safe = copy.is_none_or(|copy| copy.paths.contains(path));
        uncopied.lock().extend((!is_safe).then(|| path.clone()));
        is_safe && path != stays
    };
    let deleted = store.delete_below(prefix, goes).await?;
    let uncopied = uncopied.into_inner();
    if let Some(copy) = copy {
        copy_each(store, &copy.store, uncopied.clone()).await?;
        store.delete_all(uncopied.clone()).await?;
    }
    Ok(deleted + uncopied.len())
}

/// The objects that the copy of an archive is known to have.
pub struct Copied {
    store: Store,
    paths: HashSet<Path>,
}

impl Copied {
    /// Lists the copy of an archive. Returns `None` if it is not retained.
    pub async fn list(store: &Store, retained: &Retained) -> Result<Option<Copied>, Error> {
        let is_retained = Chains::new(store.clone()).is_retained(retained).await?;
        let Some(folder) = retained.folder().filter(|_| is_retained) else {
            return Ok(None);
        };
        let store = store.below(&folder);
        let paths = store.list(&"archive".into()).await?.into_iter().collect();
        Ok(Some(Copied { store, paths }))
    }
}

async fn copy_each(from: &Store, to: &Store, paths: Vec<Path>) -> Result<(), Error> {
    let copy = |path: Path| async move {
        if let Some(content) = from.get(&path).await? {
            to.put_if_absent(&path, content).await?;
        }
        Ok(())
    };
    let paths = stream::iter(paths).map(Ok);
    paths.try_for_each_concurrent(COPIES_AT_ONCE, copy).await
}

/// The prefix of the copy that has the commits of an owner's epoch. `None` if they were not copied.
pub(super) fn folder_of(all: &[Retained], owner: &Owner) -> Option<Path> {
    // Several groups may have had the name, one after the other.
    let last_epoch = |it: &Retained| it.databases.get(&owner.database).copied();
    let copies = all
        .iter()
        .filter(|it| it.group == owner.group && last_epoch(it) >= Some(owner.epoch));
    let copies = copies.filter_map(|it| Some((last_epoch(it), it.folder()?)));
    copies.min().map(|(_, folder)| folder)
}

/// Deletes the retained archives that no promise holds.
pub async fn sweep(pages: &Arc<Pages>) -> Result<(), Error> {
    let store = pages.bases.store();
    let chains = Chains::new(store.clone());
    for retained in chains.retained(None).await? {
        if is_held(pages, &chains, &retained).await? {
            continue;
        }
        if let Location::InPlace(taking) = &retained.location
            && !delete_in_place(store, taking).await?
        {
            continue;
        }
        if let Some(folder) = retained.folder() {
            store.delete_below(&folder, |_| true).await?;
        }
        delete_packs(store, &retained).await?;
        chains.forget_retained(&retained).await?;
    }
    Ok(())
}

/// Whether a restorable period or a dropped database needs the archive.
async fn is_held(pages: &Arc<Pages>, chains: &Chains, retained: &Retained) -> Result<bool, Error> {
    // The retention may have been raised since the record was written.
    let kept_for = pages.bases.retention().map(|retention| retention.longest());
    let kept_ms = u64::try_from(kept_for.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    let since_ms = chains.retained_since_ms(retained).await?.unwrap_or(0);
    let expires_at_ms = retained.delete_at_ms.max(since_ms.saturating_add(kept_ms));
    if !pages.bases.clock().has_passed(expires_at_ms) {
        return is_needed(chains, retained).await;
    }
    let databases = stream::iter(retained.databases.clone());
    let holds = databases.map(|(id, epoch)| holds_for_undrop(pages, chains, id, epoch));
    let mut holds = holds.buffer_unordered(READS_AT_ONCE);
    while let Some(holds) = holds.try_next().await? {
        if holds {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a database was dropped in `epoch`, is not purged, and has its last state in no base.
async fn holds_for_undrop(
    pages: &Arc<Pages>,
    chains: &Chains,
    id: DatabaseId,
    epoch: Epoch,
) -> Result<bool, Error> {
    let last = chains.current(id).await?;
    let Some(tombstone) = last.filter(|last| last.is_dropped() && last.epoch == epoch.next()) else {
        return Ok(false);
    };
    let history = History::load(pages, id).await?;
    Ok(history.is_some_and(|history| !history.keeps(tombstone.start_version)))
}

/// Deletes the packs of an ended group.
pub async fn delete_packs(store: &Store, retained: &Retained) -> Result<(), Error> {
    let paths = retained.packs.iter().copied().map(Bases::pack_path);
    Ok(store.delete_all(paths.collect()).await?)
}

/// Deletes all but the seals of the incarnations up to the one that was taken over. Returns false if the
/// takeover has not finished, and so still needs them.
///
/// INVARIANT: the archive of a later group with the same name stays. Tested by
/// `a_sweep_spares_a_later_group_of_the_same_name`.
async fn delete_in_place(store: &Store, taking: &Taking) -> Result<bool, Error> {
    let (chains, group, last) = (Chains::new(store.clone()), &taking.group, taking.incarnation);
    if chains.taken(group, last).await?.as_ref() != Some(taking) {
        return Ok(true);
    }
    if chains.recovered(group, Incarnation(last.0 + 1)).await?.is_none() {
        return Ok(false);
    }
    for incarnation in (1..=last.0).map(Incarnation) {
        let (store, group) = (store.clone(), group.clone());
        let archive_id = ArchiveId { group, incarnation };
        forget(&Chain { store, archive_id }, u64::MAX, true).await?;
    }
    Ok(true)
}

/// Whether one of the databases is still in this root, alive or dropped.
async fn is_needed(chains: &Chains, retained: &Retained) -> Result<bool, Error> {
    let ids = Vec::from_iter(retained.databases.keys().copied());
    let owners = stream::iter(ids).map(|id| chains.current(id));
    let mut owners = owners.buffer_unordered(READS_AT_ONCE);
    while let Some(owner) = owners.try_next().await? {
        if owner.is_some_and(|it| it.cause != Cause::OtherRoot) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::super::replayed::tests::pages;
    use super::*;
    use orion_storage::owner::Recovered;
    use uuid::Uuid;

    #[tokio::test]
    async fn an_object_that_the_copy_lacks_is_copied_before_it_goes() {
        let (store, prefix) = (Store::memory(), Path::from("archive/us"));
        let paths = ["1", "2"].map(|name| prefix.clone().join(name));
        for path in &paths {
            store.put_if_absent(path, "x".into()).await.expect("put");
        }
        let copy = Copied {
            store: store.below(&"copy".into()),
            paths: HashSet::from([paths[0].clone()]),
        };
        copy_each(&store, &copy.store, paths[..1].to_vec())
            .await
            .expect("copied");
        let deleted = delete_originals(&store, &prefix, &Path::default(), Some(&copy)).await;
        assert_eq!(deleted.expect("deleted"), 2);
        assert_eq!(store.list(&prefix).await.expect("listed"), []);
        assert_eq!(copy.store.list(&prefix).await.expect("listed"), paths);
    }

    #[tokio::test]
    async fn a_sweep_spares_a_later_group_of_the_same_name() {
        let store = Store::memory();
        let chains = Chains::new(store.clone());
        let taking = || Taking {
            group: "us".parse().expect("a name"),
            incarnation: Incarnation(1),
            operation: Uuid::new_v4(),
        };
        let (earlier, later) = (taking(), taking());
        let snapshot = Path::from(format!(
            "archive/us/{:020}/snapshots/{:020}-{:020}-x/head",
            1, 1, 1
        ));
        store.put_if_absent(&snapshot, "x".into()).await.expect("put");
        chains.take(&later).await.expect("taken");
        let recovered = Recovered {
            group: later.group.clone(),
            incarnation: Incarnation(2),
            operation: later.operation,
            seed: String::new(),
            index: 1,
        };
        chains.recover(&recovered).await.expect("recovered");
        for (taking, is_left) in [(earlier, true), (later, false)] {
            let retained = Retained {
                packs: Vec::new(),
                group: taking.group.clone(),
                location: Location::InPlace(taking),
                databases: BTreeMap::new(),
                delete_at_ms: 0,
            };
            keep(&store, &retained).await.expect("kept");
            sweep(&pages(&store)).await.expect("swept");
            assert_eq!(chains.retained(None).await.expect("listed"), []);
            assert_eq!(store.get(&snapshot).await.expect("read").is_some(), is_left);
        }
    }
}
