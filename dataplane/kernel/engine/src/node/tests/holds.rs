//! Tests that a dropped database and a restorable period hold what they need, and no longer than that.

use super::archived::{Writer, chain, stop_and_recover};
use super::packs::pack_all;
use super::{insert, options, recovery, started, until, with_table};
use crate::node::{LifecycleError, Node, Options};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::clock::now_ms;
use orion_core::encryption::PrivateFile;
use orion_group::archive::history::{ArchiveStarts, Goal, History, Overlaid, Reconstruction};
use orion_group::archive::{self, retained};
use orion_group::group::Database;
use orion_group::materialize::{LastStates, collect_packs};
use orion_storage::base::Bases;
use orion_storage::overlay::{self, Pages, Snapshot};
use orion_storage::owner::{Location, Retained};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// One version of a database, with the checksum of its pages.
#[derive(Debug, PartialEq)]
struct Content {
    version: Version,
    sum: String,
}

impl Content {
    async fn of(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>) -> Content {
        let sum = overlay::sum(pages, snapshot).await.expect("intact");
        Content {
            version: snapshot.version,
            sum: format!("{sum:?}"),
        }
    }

    async fn present(node: &Node, database: &Database) -> Content {
        Content::of(&node.home.group.pages, &database.published.load_full()).await
    }
}

fn with_packs(dir: &Path) -> Options {
    let mut options = options(dir);
    options.materialize.pack_bytes = 1 << 20;
    options
}

fn with_short_retention(dir: &Path) -> Options {
    let mut options = with_packs(dir);
    options.base.outdated_for = Duration::from_millis(50);
    options.archive = Some(archive::Options {
        interval: Duration::from_millis(20),
        retention: Duration::from_millis(200),
        ..archive::Options::default()
    });
    options
}

/// Creates a database that has an image in a pack, and a later row in its overlay.
async fn packed_and_changed(node: &Node) -> Arc<Database> {
    with_table(node, "app").await;
    pack_all(node).await;
    insert(node, "app", 1).await;
    node.home.group.catalog.find("app").expect("served")
}

async fn restart(node: Arc<Node>, options: Options) -> Arc<Node> {
    node.stop().await;
    drop(node);
    started(options).await
}

/// Reconstructs a state from the object store alone.
async fn restored(node: &Node, id: DatabaseId, goal: Goal) -> Content {
    let pages = Arc::new(node.pages().uncached());
    let history = History::load(&pages, id)
        .await
        .expect("read")
        .expect("not purged");
    let dir = tempfile::tempdir().expect("a folder");
    let reconstruction = Reconstruction {
        history: &history,
        goal,
        file: Arc::new(PrivateFile::new_in(dir.path(), false).expect("a file")),
        dir: dir.path(),
        keeps_records: false,
        overlay_bytes_max: u64::MAX,
        progress: &|_| {},
    };
    let state = Box::pin(reconstruction.run::<Overlaid>()).await;
    Content::of(&pages, &state.expect("restored").snapshot).await
}

async fn assert_undrops(node: &Node, id: DatabaseId, last: &Content) {
    // A member may not know the last version.
    for version in [Some(last.version), None] {
        let goal = Goal {
            time_ms: None,
            version,
        };
        assert_eq!(restored(node, id, goal).await, *last);
    }
}

async fn assert_restores(node: &Node, id: DatabaseId, time_ms: u64, idle: &Content) {
    let goal = Goal {
        time_ms: Some(time_ms),
        version: Some(idle.version),
    };
    assert_eq!(restored(node, id, goal).await, *idle);
}

async fn earliest_ms(node: &Node, id: DatabaseId) -> u64 {
    let history = History::load(&node.home.group.pages, id)
        .await
        .expect("read")
        .expect("not purged");
    let dir = tempfile::tempdir().expect("a folder");
    let starts = ArchiveStarts::default();
    let earliest = history.earliest_ms(&starts, Duration::ZERO, dir.path()).await;
    earliest.expect("read").expect("a restorable time")
}

/// Takes two snapshots, and deletes what a retention of zero allows. Returns whether the log's start is left.
async fn keeps_start_after_cut(node: &Node) -> bool {
    let options = archive::Options {
        retention: Duration::ZERO,
        ..archive::Options::default()
    };
    let archiver = Writer::new(node, options).archiver;
    for _ in 0..2 {
        insert(node, "busy", 1).await;
        assert!(node.home.try_to_archive().await);
        archiver.snapshotter.once().await.expect("uploaded");
    }
    archiver.maintenance.once().await.expect("maintained");
    let parts = chain(node.store(), 1).parts(0).await.expect("listed");
    parts[0].first == 0
}

async fn collect_until_gone(node: &Node, pack: Epoch) {
    let began = Instant::now();
    while node
        .store()
        .get(&Bases::pack_path(pack))
        .await
        .expect("read")
        .is_some()
    {
        assert!(began.elapsed() < super::TIMEOUT, "the pack stays");
        sleep(Duration::from_millis(50)).await;
        collect_packs(&node.home.group).await.expect("collected");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_holds_the_archive_until_a_base_has_its_last_state() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(with_packs(dir.path())).await;
    with_table(&node, "busy").await;
    let database = packed_and_changed(&node).await;
    let last = Content::present(&node, &database).await;
    node.drop_database("app").await.expect("dropped");
    assert!(keeps_start_after_cut(&node).await);
    assert_undrops(&node, database.id, &last).await;

    let group = &node.home.group;
    LastStates::default().store(group, &[Arc::clone(&database)]).await;
    assert!(!keeps_start_after_cut(&node).await);
    assert_undrops(&node, database.id, &last).await;
    node.home.purge(&database).await.expect("purged");
    let folder = format!("db/{}", database.id).into();
    assert_eq!(node.store().list(&folder).await.expect("listed"), []);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undrop_outlasts_a_retention_that_is_lowered_after_the_drop() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(with_packs(dir.path())).await;
    let database = packed_and_changed(&node).await;
    let last = Content::present(&node, &database).await;
    let pack = database.base_epoch();
    node.drop_database("app").await.expect("dropped");

    let node = restart(node, with_short_retention(dir.path())).await;
    collect_until_gone(&node, pack).await;
    with_table(&node, "busy").await;
    assert!(!keeps_start_after_cut(&node).await);
    assert_undrops(&node, database.id, &last).await;

    // A new leader finds the base, and writes no other.
    let node = restart(node, with_short_retention(dir.path())).await;
    let catalog = &node.home.group.catalog;
    until("the hold ends", || catalog.holding_tombstones().is_empty()).await;
    let bases = node.pages().bases.numbers(database.id).await;
    assert_eq!(bases.expect("listed").len(), 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_holds_the_expired_archive_of_a_former_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(with_packs(dir.path())).await;
    let database = packed_and_changed(&node).await;
    node.drop_database("app").await.expect("dropped");
    let group = &node.home.group;
    let archive = Retained {
        group: group.name.clone(),
        location: Location::Copied(group.node),
        databases: retained::users(&group.catalog.all()),
        delete_at_ms: 0,
        packs: Vec::new(),
    };
    retained::keep(node.store(), &archive).await.expect("kept");
    let stays_after_sweep = async |pages: &Arc<Pages>| {
        retained::sweep(pages).await.expect("swept");
        node.home.chains.is_retained(&archive).await.expect("read")
    };
    let without_retention = recovery(node.store(), dir.path()).pages;
    assert!(stays_after_sweep(&without_retention).await);
    LastStates::default().store(group, &[database]).await;
    assert!(
        stays_after_sweep(&group.pages).await,
        "a raised retention holds it"
    );
    assert!(!stays_after_sweep(&without_retention).await);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_drop_is_refused_while_the_object_store_takes_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.archive = None;
    let node = started(options).await;
    with_table(&node, "app").await;
    let database = node.home.group.catalog.find("app").expect("served");
    let last = Content::present(&node, &database).await;
    let writing = database.writing_base.lock().await;
    let refused = node.drop_database("app").await.expect_err("no flush ends");
    assert!(matches!(refused, LifecycleError::NotStored(_)), "{refused}");
    drop(writing);
    node.drop_database("app").await.expect("dropped");
    assert_undrops(&node, database.id, &last).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_is_restored_after_the_pack_under_its_last_commit_has_expired() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(with_short_retention(dir.path())).await;
    let database = packed_and_changed(&node).await;
    let idle = Content::present(&node, &database).await;
    let first = database.base_epoch();
    pack_all(&node).await;
    collect_until_gone(&node, first).await;
    assert_restores(&node, database.id, now_ms(), &idle).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raised_retention_offers_no_time_that_has_expired() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(with_short_retention(dir.path())).await;
    let database = packed_and_changed(&node).await;
    let idle = Content::present(&node, &database).await;
    let first = database.base_epoch();
    pack_all(&node).await;
    let replaced_ms = now_ms();
    collect_until_gone(&node, first).await;

    let node = restart(node, with_packs(dir.path())).await;
    let earliest_ms = earliest_ms(&node, database.id).await;
    assert!((replaced_ms..=now_ms()).contains(&earliest_ms), "{earliest_ms}");
    assert_restores(&node, database.id, earliest_ms, &idle).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_database_has_its_past_between_two_recoveries() {
    let dir = tempfile::tempdir().expect("a folder");
    let recover = async |node: Arc<Node>| {
        stop_and_recover(node, dir.path()).await;
        std::fs::remove_dir_all(dir.path().join("data")).expect("removed");
        started(with_packs(dir.path())).await
    };
    let node = started(with_packs(dir.path())).await;
    let database = packed_and_changed(&node).await;
    let idle = Content::present(&node, &database).await;
    let node = recover(node).await;
    // The first incarnation expires.
    let first = chain(node.store(), 1).archive_id.path();
    node.store()
        .delete_below(&first, |_| true)
        .await
        .expect("deleted");
    sleep(Duration::from_secs(1)).await;
    let between_ms = now_ms();
    let node = recover(node).await;

    let earliest_ms = earliest_ms(&node, database.id).await;
    assert!(earliest_ms <= between_ms, "{earliest_ms} {between_ms}");
    for time_ms in [earliest_ms, between_ms] {
        assert_restores(&node, database.id, time_ms, &idle).await;
    }
    node.stop().await;
}
