//! Tests of deletions on a store whose listings lack objects, and on a node whose clock is wrong.

use super::encryption::{node, with_key, written};
use super::sharing::assert_inherited;
use super::*;
use crate::owner::{Cause, Incarnation, Owner};
use object_store::memory::InMemory;
use orion_core::clock::now_ms;
use orion_testkit::garbled::Garbled;
use std::sync::Arc;

/// A database with an owner and two bases, and a branch of the first. The second base is the current one.
struct Family {
    objects: Arc<Garbled>,
    store: Store,
    bases: Bases,
    current: Checkpoint,
    branch: Checkpoint,
}

impl Family {
    async fn new() -> Family {
        let objects = Arc::new(Garbled::new(Arc::new(InMemory::new())));
        let store = Store::wrap(objects.clone());
        let bases = node(&store).await;
        let parent = with_key(&bases).await;
        for epoch in [EPOCH, EPOCH.next()] {
            let owner = Owner {
                database: parent,
                epoch,
                group: "us".parse().expect("a name"),
                incarnation: Incarnation(1),
                start_version: Version(0),
                checkpoint: None,
                chain: Chain::START,
                cause: Cause::Created,
                operation: uuid::Uuid::new_v4(),
            };
            bases.chains().claim(&owner).await.expect("claimed");
        }
        let first = written(bases.writer(parent, EPOCH).await.expect("open"), 7, 20).await;
        // The manifests now have gaps.
        bases.collect_garbage(parent, EPOCH).await.expect("collected");
        let shared = bases.share(&first, with_key(&bases).await, EPOCH).await;
        let branch = written(shared.expect("shared"), 1, 1).await;
        let current = written(bases.writer(parent, EPOCH.next()).await.expect("open"), 8, 20).await;
        Family {
            objects,
            store,
            bases,
            current,
            branch,
        }
    }

    /// Makes listings lack one kind of object. Returns false if there are no more kinds.
    async fn hide(&self, kind: usize) -> bool {
        let first = Bases::path(self.current.database, EPOCH);
        let manifests = self.store.list(&first.clone().join("manifest")).await;
        let newest = manifests.expect("listed").pop().expect("a manifest").to_string();
        let second = Bases::path(self.current.database, EPOCH.next()).to_string();
        let kinds = [
            "",
            "/0",
            "/manifest/",
            "/owner",
            "/owner/00000000000000000002",
            ".sst",
            first.as_ref(),
            &second,
            &newest,
        ];
        *self.objects.unlisted.lock() = kinds.get(kind).map(|text| (*text).to_owned());
        kind < kinds.len()
    }
}

#[tokio::test]
async fn no_incomplete_listing_costs_a_branch_its_tables_or_its_key() {
    for kind in 0.. {
        let family = Family::new().await;
        if !family.hide(kind).await {
            break;
        }
        let (bases, parent) = (&family.bases, family.current.database);
        // Each step may fail, and is repeated below.
        drop(bases.purge(parent).await);
        assert!(!bases.destroy_key(parent).await.unwrap_or(false), "kind {kind}");
        drop(bases.sweep_pinned().await);
        *family.objects.unlisted.lock() = None;
        bases.purge(parent).await.expect("purged");
        assert!(family.hide(kind).await);
        drop(bases.sweep_pinned().await);
        assert!(!bases.destroy_key(parent).await.unwrap_or(false), "kind {kind}");
        *family.objects.unlisted.lock() = None;
        assert_inherited(&node(&family.store).await, &family.branch, 20, 7).await;

        bases.purge(family.branch.database).await.expect("purged");
        assert_eq!(
            family.store.list(&"db".into()).await.expect("listed"),
            [],
            "kind {kind}"
        );
        assert!(node(&family.store).await.keys().load(parent).await.is_err());
    }
}

#[tokio::test]
async fn no_incomplete_listing_costs_a_live_database_anything() {
    for kind in 0.. {
        let family = Family::new().await;
        if !family.hide(kind).await {
            break;
        }
        let (bases, Checkpoint { database, epoch, .. }) = (&family.bases, family.current);
        let owner = bases.chains().current(database).await.expect("read");
        assert_eq!(owner.map(|it| it.epoch), Some(epoch), "kind {kind}");
        assert!(
            bases.has_clones(database, EPOCH).await.expect("read"),
            "kind {kind}"
        );
        let dated = bases.dated_checkpoints(database, epoch).await.expect("read");
        assert_eq!(dated.len(), 1, "kind {kind}");
        drop(bases.collect_garbage(database, epoch).await);
        // The end of the branch releases the earlier base, which must not look like the end of a purge.
        drop(bases.delete_base(database, EPOCH).await);
        drop(bases.purge(family.branch.database).await);
        drop(bases.sweep_pinned().await);
        *family.objects.unlisted.lock() = None;
        assert_page(&node(&family.store).await, &family.current, 20, 8).await;
    }
}

#[tokio::test]
async fn a_purge_records_the_bases_that_an_earlier_release_has_shared() {
    let family = Family::new().await;
    let (bases, parent) = (&family.bases, family.current.database);
    let record = Bases::shared_path(parent);
    family.store.put(&record, Bytes::new()).await.expect("emptied");
    bases.purge(parent).await.expect("purged");
    *family.objects.unlisted.lock() = Some(Bases::path(parent, EPOCH).to_string());
    assert!(!bases.destroy_key(parent).await.expect("read"));
}

#[tokio::test]
async fn a_purge_that_is_shown_nothing_fails_and_keeps_the_owner_chain() {
    let family = Family::new().await;
    let (bases, parent) = (&family.bases, family.current.database);
    bases.purge(family.branch.database).await.expect("purged");
    let record = vec![Bases::shared_path(parent)];
    family.store.delete_all(record).await.expect("deleted");
    assert!(family.hide(0).await);
    let failed = bases.purge(parent).await;
    assert!(
        matches!(failed, Err(crate::base::Error::Unlisted(_))),
        "{failed:?}"
    );
    assert!(bases.chains().current(parent).await.expect("read").is_some());
}

#[tokio::test]
async fn a_clock_that_is_ahead_outdates_no_checkpoint_and_collects_nothing() {
    const DAY_MS: u64 = 86_400_000;
    let store = Store::memory();
    let outdated_for = Duration::from_secs(900);
    let options = Options {
        outdated_for,
        ..options()
    };
    let earlier = Bases::with_wall(store.clone(), options, || now_ms() - 30 * DAY_MS);
    let mut writer = earlier.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let first = materialize(&mut writer, 1, 1..=2).await;
    materialize(&mut writer, 2, 1..=2).await;
    writer.close().await.expect("closed");
    let writer = earlier.writer(first.database, EPOCH).await.expect("open");
    let objects = async || store.list(&"db".into()).await.expect("listed").len();
    let before = objects().await;

    store.clock().follow_store(now_ms() - 30 * DAY_MS);
    writer.collect_garbage().await.expect("skipped");
    assert_eq!((writer.outdated(), objects().await), (vec![], before));
    store.clock().follow_store(now_ms());
    writer.collect_garbage().await.expect("collected");
    assert_eq!(writer.outdated(), [first]);
    assert!(objects().await < before);
}
