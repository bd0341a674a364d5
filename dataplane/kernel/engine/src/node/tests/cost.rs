//! Tests of the bytes that idle databases keep in the object store, and of the requests of quiet ones.

use super::maintenance::{objects, stored, stored_as};
use super::{TIMEOUT, count, insert, options, rows, run, started, until, with_table};
use crate::node::{FileImport, Node, Options};
use orion_api::{DatabaseId, Value};
use orion_core::page::{Extent, PageSize};
use orion_group::archive::{self, Archiver};
use orion_group::materialize::{Left, materialize, merge, tidy};
use orion_storage::base::{Checkpoint, Tables};
use orion_storage::overlay;
use orion_storage::store::{Area, Operation};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(50);

/// Adds about 100 KB that cannot be compressed.
const LOAD: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 25) \
    INSERT INTO t (v) SELECT randomblob(4000) FROM n";

/// Options without restore points, under which no cleanup starts during a test.
fn loading(dir: &Path) -> Options {
    let mut options = options(dir);
    options.archive = None;
    options.base.garbage_age = Duration::from_secs(1);
    options.base.compaction_poll = POLL;
    options
}

/// Restarts the node, with cleanups that follow each other quickly.
async fn restart(node: Arc<Node>, mut options: Options) -> Arc<Node> {
    node.stop().await;
    drop(node);
    options.materialize.idle = Duration::ZERO;
    options.base.outdated_for = Duration::from_millis(400);
    started(options).await
}

async fn execute(node: &Node, sql: &str) {
    run(node, "app", &[sql]).await.remove(0).expect(sql);
}

/// Stores a database in two tables that a merge must rewrite, and returns its checkpoint.
async fn with_overlapping_tables(node: &Node) -> Checkpoint {
    with_table(node, "app").await;
    stored(node).await;
    execute(node, "INSERT INTO t (v) VALUES (randomblob(1000000))").await;
    stored(node).await
}

/// The size of the bases, as a multiple of the database's size.
async fn amplification(node: &Node) -> f64 {
    let (_, database) = node.groups.find("app").expect("there");
    let bytes: u64 = objects(node).await.iter().map(|object| object.size).sum();
    bytes as f64 / database.published.load().extent.bytes() as f64
}

/// Asserts that the garbage goes after a restart and without a write, and that the pages stay the same.
async fn assert_is_collected(node: Arc<Node>, dir: &Path, what: &str) {
    let sum = async |node: &Node| {
        let (group, database) = node.groups.find("app").expect("there");
        let sum = overlay::sum(&group.pages, &database.published.load_full()).await;
        sum.expect("all pages can be read")
    };
    let (before, pages) = (amplification(&node).await, sum(&node).await);
    assert!(before > 1.7, "{before}");
    let (node, began) = (restart(node, loading(dir)).await, Instant::now());
    let mut after = before;
    while after > 1.5 {
        assert!(began.elapsed() < TIMEOUT, "{before:.2} has become {after:.2}");
        tokio::time::sleep(POLL).await;
        after = amplification(&node).await;
    }
    let node = restart(node, loading(dir)).await;
    {
        let (group, database) = node.groups.find("app").expect("there");
        while tidy(&group, &database).await.expect("tidied") != Left::Little {
            assert!(began.elapsed() < TIMEOUT, "the cleanup does not end");
            tokio::time::sleep(POLL).await;
        }
    }
    let after = amplification(&node).await;
    println!("{what}: {before:.2} times the live size, and then {after:.2}");
    assert!(after <= 1.5, "{after}");
    assert_eq!(sum(&node).await, pages);
    insert(&node, "app", 1).await;
    stored(&node).await;
    assert_eq!(
        rows(&node, "app", "PRAGMA integrity_check").await,
        [[Value::Text("ok".into())]]
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_garbage_of_a_load_by_sql_is_collected_after_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(loading(dir.path())).await;
    with_table(&node, "app").await;
    for _ in 0..40 {
        execute(&node, LOAD).await;
        stored(&node).await;
    }
    // This is the worst case: the last checkpoint shares no table with the result of the last merge.
    let last = stored(&node).await;
    let merged = node
        .home
        .group
        .pages
        .bases
        .merge(last.database, last.epoch, Tables::All);
    merged.await.expect("merged");
    assert_is_collected(node, dir.path(), "a load by SQL").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_merges_of_an_import_leave_no_garbage() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = loading(dir.path());
    // Each batch of 1 MiB becomes a table, so the import merges as one of more than 1 GiB does.
    (options.base.table_bytes, options.base.unflushed_bytes_max) = (512 << 10, 2 << 20);
    let node = started(options).await;
    let path = dir.path().join("app.db");
    let source = rusqlite::Connection::open(&path).expect("opened");
    let load = format!("{LOAD};").repeat(720);
    let script = format!("BEGIN; CREATE TABLE t (id INTEGER PRIMARY KEY, v); {load} COMMIT");
    source.execute_batch(&script).expect("written");
    drop(source);
    let file = std::fs::File::open(&path).expect("opened");
    let import = FileImport {
        id: DatabaseId::random(),
        name: "app".parse().expect("a name"),
        limits: Default::default(),
        policy: None,
        token_keys: None,
        extent: Extent {
            page_count: (file.metadata().expect("read").len() / 4096) as u32,
            page_size: PageSize::new(4096),
        },
        file: Arc::new(file),
        cancel: Default::default(),
    };
    node.import(&node.home, &import, |_| ()).await.expect("imported");
    let amplification = amplification(&node).await;
    assert!(amplification < 1.05, "{amplification}");
    assert_eq!(count(&node, "app").await, 720 * 25);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overwritten_pages_of_an_idle_database_are_merged_away() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(loading(dir.path())).await;
    with_table(&node, "app").await;
    for _ in 0..20 {
        execute(&node, LOAD).await;
    }
    for _ in 0..3 {
        execute(&node, "UPDATE t SET v = randomblob(4000)").await;
        stored(&node).await;
    }
    assert_is_collected(node, dir.path(), "three overwrites").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_at_format_level_4_keeps_the_checkpoint_of_an_unchanged_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = loading(dir.path());
    options.format_level = 4;
    let node = started(options).await;
    let first = with_overlapping_tables(&node).await;
    let (group, database) = node.groups.find("app").expect("there");
    merge(&group, &database, Tables::All).await.expect("merged");
    assert_eq!(tidy(&group, &database).await.expect("tidied"), Left::More);
    assert_eq!(stored(&node).await, first);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_checkpoint_is_recovered_and_a_store_without_it_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    let first = with_overlapping_tables(&node).await;
    let bases = &node.home.group.pages.bases;
    bases
        .merge(first.database, first.epoch, Tables::All)
        .await
        .expect("merged");
    node.stop().await;
    drop(node);
    let copy = tempfile::tempdir().expect("a folder");
    let mut cp = std::process::Command::new("cp");
    let copied = cp
        .arg("-R")
        .arg(dir.path().join("objects"))
        .arg(copy.path())
        .status();
    assert!(copied.expect("it runs").success());
    let node = started(options(dir.path())).await;
    let (group, database) = node.groups.find("app").expect("there");
    tidy(&group, &database).await.expect("tidied");
    let second = stored(&node).await;
    assert!(second.version == first.version && second.id != first.id);
    insert(&node, "app", 1).await;
    node.stop().await;
    let store = node.store().clone();
    drop((node, group, database));

    let mut on_copy = options(dir.path());
    on_copy.store = options(copy.path()).store;
    let refused = Node::start(on_copy).await.err();
    assert!(
        matches!(refused, Some(crate::node::Error::OlderStore(_))),
        "{refused:?}"
    );

    super::recovery(&store, dir.path())
        .run()
        .await
        .expect("recovered");
    std::fs::remove_dir_all(dir.path().join("data")).expect("lost");
    let node = started(options(dir.path())).await;
    assert_eq!(count(&node, "app").await, 2);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_points_of_an_idle_database_expire_after_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.archive.as_mut().expect("it is on").retention = Duration::from_secs(3);
    let node = started(options.clone()).await;
    with_table(&node, "app").await;
    let began = Instant::now();
    stored(&node).await;
    insert(&node, "app", 1).await;
    let last = stored(&node).await;
    let node = restart(node, options).await;
    let bases = &node.home.group.pages.bases;
    while bases
        .checkpoints(last.database, last.epoch)
        .await
        .expect("listed")
        != [last]
    {
        assert!(began.elapsed() < TIMEOUT, "the restore point stays");
        tokio::time::sleep(POLL).await;
    }
    // A manifest records whole seconds.
    assert!(began.elapsed() >= Duration::from_secs(2), "it went too early");
    assert_eq!(count(&node, "app").await, 1);
    node.stop().await;
}

fn requests(node: &Node, operations: &[Operation], areas: &[Area]) -> u64 {
    let count = |operation, area| node.store().metrics().count(operation, area).requests;
    let of_area = |area: &Area| operations.iter().map(|it| count(*it, *area)).sum::<u64>();
    areas.iter().map(of_area).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_of_large_commits_in_a_row_do_not_grow() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = loading(dir.path());
    options.database.sql.large_transaction_bytes = 64 << 10;
    let node = started(options).await;
    with_table(&node, "app").await;
    let (_, database) = node.groups.find("app").expect("there");
    let mut costs = Vec::new();
    for _ in 0..orion_testkit::tier::pick(30, 70) {
        let (base, before) = (database.base_epoch(), node.store().metrics().requests());
        execute(&node, LOAD).await;
        assert_ne!(database.base_epoch(), base, "the commit is large");
        costs.push(node.store().metrics().requests() - before);
    }
    // A commit that has waited also counts the requests of the merge.
    let cheapest = |some: &[u64]| some.iter().copied().min().expect("commits");
    let (early, late) = (cheapest(&costs[6..12]), cheapest(&costs[costs.len() - 6..]));
    assert!(late <= early + 40, "{costs:?}");
    assert_eq!(count(&node, "app").await, 25 * costs.len() as i64);
    let checked = rows(&node, "app", "PRAGMA integrity_check").await;
    assert_eq!(checked, [[Value::Text("ok".into())]]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_lists_each_clean_base_once_at_a_limited_rate() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(loading(dir.path())).await;
    for name in ["a", "b", "c", "d"] {
        with_table(&node, name).await;
        stored_as(&node, name).await;
    }
    let mut options = loading(dir.path());
    // The delay leaves time to count the requests of the start.
    (options.materialize.idle, options.base.outdated_for) = (Duration::ZERO, Duration::from_secs(2));
    node.stop().await;
    drop(node);
    let began = Instant::now();
    let node = started(options).await;
    let all = |operation| requests(&node, &[operation], &Area::ALL);
    let (lists, puts) = (all(Operation::List), all(Operation::Put));
    until("all are listed", || all(Operation::List) >= lists + 4).await;
    assert!(began.elapsed() >= Duration::from_millis(2000 + 3 * 400));
    // A second round would have begun by the end of this.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!((all(Operation::List), all(Operation::Put)), (lists + 4, puts));
    node.stop().await;
}

#[test]
fn only_the_default_flush_age_grows_and_only_with_an_archive() {
    let seconds = |change: fn(&mut Options)| {
        let mut options = options(Path::new("/unused"));
        change(&mut options);
        options.materialize().flush_age_of(100).as_secs()
    };
    assert_eq!(seconds(|_| ()), 6 * 3600);
    assert_eq!(seconds(|it| it.archive = None), 300);
    assert_eq!(seconds(|it| it.flush_age = Duration::from_secs(7)), 7);
    assert_eq!(
        seconds(|it| it.archive.as_mut().expect("it is on").retention /= 7),
        3600
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scheduler_flushes_a_small_change_at_the_grown_age() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    // This age exceeds the archive's interval, which would otherwise count as a lag.
    let (age, grown) = (Duration::from_secs(2), Duration::from_secs(4));
    (options.flush_age, options.materialize.flush_age) = (age, age);
    options.materialize.flush_age_max = grown;
    let node = started(options).await;
    with_table(&node, "app").await;
    stored(&node).await;
    let began = Instant::now();
    insert(&node, "app", 1).await;
    until("it is flushed", || node.groups.dirty().is_empty()).await;
    assert!(began.elapsed() >= grown);
    node.stop().await;
}

/// Inserts a row for every five minutes of `hours` simulated hours. In between, this runs the work that is
/// due by the node's rules. Returns the PUT and LIST requests of the base and of the archive, scaled to 30
/// days.
async fn monthly_requests(hours: u32, change: fn(&mut Options)) -> (u64, u64) {
    const STEP: Duration = Duration::from_secs(300);
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    change(&mut options);
    let (flushes, snapshots) = (options.materialize(), options.archive.clone().expect("it is on"));
    let cleanup_delay = flushes.idle + options.base.outdated_for;
    // The node's own tasks stay out of the way, and garbage is old enough at once.
    (options.runs_archiver, options.materialize.idle) = (false, 1000 * STEP);
    (options.base.outdated_for, options.base.garbage_age) = (Duration::ZERO, Duration::ZERO);
    let node = started(options).await;
    with_table(&node, "app").await;
    let (group, database) = node.groups.find("app").expect("there");
    let expiring = archive::Options {
        retention: Duration::ZERO,
        ..snapshots.clone()
    };
    let mut archiver = Archiver::new(Arc::clone(&group), node.store().clone(), expiring, Arc::default());
    materialize(&group, &database, &mut None).await.expect("stored");
    assert!(archiver.tick().await);
    let billed = |areas: &[Area]| requests(&node, &[Operation::Put, Operation::List], areas);
    let before = (billed(&Area::ALL), billed(&[Area::Archive]));
    let (mut flushed, mut cleanup, mut snapshot) = (Duration::ZERO, None, (Duration::ZERO, 0));
    for now in (1..=hours * 12).map(|step| step * STEP) {
        insert(&node, "app", 1).await;
        assert!(archiver.tick().await);
        if now - flushed >= flushes.flush_age_of(database.published.load().overlay_bytes) {
            let mut open = None;
            materialize(&group, &database, &mut open).await.expect("stored");
            if let Some(tables) = open.expect("its base").take_merge() {
                merge(&group, &database, tables).await.expect("merged");
            }
            (flushed, cleanup) = (now, Some(now + cleanup_delay));
        }
        if cleanup.is_some_and(|at| at <= now) {
            let left = tidy(&group, &database).await.expect("tidied");
            cleanup = (left == Left::More).then_some(now + cleanup_delay);
        }
        assert!(archiver.tick().await);
        let index = group.applied_index().0;
        if now - snapshot.0 >= snapshots.snapshot_age_of(index - snapshot.1) {
            archiver.snapshotter.once().await.expect("uploaded");
            archiver.maintenance.once().await.expect("maintained");
            snapshot = (now, index);
        }
    }
    let (all, archive) = (billed(&Area::ALL) - before.0, billed(&[Area::Archive]) - before.1);
    node.stop().await;
    let monthly = |requests: u64| requests * 30 * 24 / u64::from(hours);
    (monthly(all - archive), monthly(archive))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_write_every_five_minutes_costs_little_more_than_its_archive_object() {
    let fixed = monthly_requests(6, |options| {
        options.materialize.flush_age_max = Duration::ZERO;
        options.archive.as_mut().expect("it is on").few_entries = 0;
    });
    let (fixed, grown) = (fixed.await, monthly_requests(96, |_| ()).await);
    println!("requests a month (base, archive): {fixed:?} with fixed ages, {grown:?} with the defaults");
    let writes = 30 * 24 * 12;
    assert!(grown.0 <= fixed.0 / 10 && grown.0 <= 4000, "{grown:?}");
    assert!((writes..writes + 1200).contains(&grown.1), "{grown:?}");
}
