//! Tests of which objects maintenance keeps in the object store and which it deletes.

use super::{TIMEOUT, insert, options, rows, run, started, until, with_table};
use crate::node::Node;
use object_store::ObjectMeta;
use orion_group::materialize::{Left, materialize, merge, tidy};
use orion_storage::base::{self, Checkpoint};
use orion_storage::overlay::Walk;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// By the scheduler, as it is now.
pub(super) async fn stored(node: &Node) -> Checkpoint {
    stored_as(node, "app").await
}

pub(super) async fn stored_as(node: &Node, name: &str) -> Checkpoint {
    let group = &node.home.group;
    let database = group.catalog.find(name).expect("there");
    let written = database.published.load().version;
    let checkpoint = || database.published.load().checkpoint.as_deref().copied();
    group.catalog.ask_for_materialization(database.id);
    let done = group.wait_applied(|| checkpoint().is_some_and(|at| at.version >= written));
    tokio::time::timeout(TIMEOUT, done).await.expect("materialized");
    checkpoint().expect("it has one")
}

/// Of all bases.
pub(super) async fn objects(node: &Node) -> Vec<ObjectMeta> {
    let all = node.store().objects().list(Some(&"db".into()));
    futures::TryStreamExt::try_collect(all).await.expect("listed")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_takes_long_keeps_its_checkpoint() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    // With an archive, the first checkpoint would stay as a restore point.
    options.archive = None;
    options.base.outdated_for = Duration::ZERO;
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    let first = stored(&node).await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let is_kept = async || {
        let left = tidy(group, &database).await.expect("tidied");
        let all = group.pages.bases.checkpoints(database.id, database.epoch).await;
        let is_kept = all.expect("asked").contains(&first);
        assert_eq!(left == Left::More, is_kept, "it is tidied again then");
        is_kept
    };
    let mut walk = Walk::new(&group.pages, &database.published.load_full());
    insert(&node, "app", 1).await;
    stored(&node).await;
    assert!(is_kept().await);
    assert_eq!(walk.next(|no, _| no).await.expect("read").len(), 2);
    drop(walk);
    assert!(!is_kept().await);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_take_long_keep_no_other_checkpoint_of_a_database_that_is_written_to() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.base.outdated_for = Duration::ZERO;
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let mut walks = Vec::new();
    for _ in 0..4 {
        insert(&node, "app", 1).await;
        stored(&node).await;
        walks.push(Walk::new(&group.pages, &database.published.load_full()));
    }
    insert(&node, "app", 1).await;
    stored(&node).await;
    // It is held until that materialization has given up what it could.
    drop(database.writing_base.lock().await);
    walks.pop();
    insert(&node, "app", 1).await;
    tidy(group, &database).await.expect("tidied");
    let left = group.pages.bases.checkpoints(database.id, database.epoch).await;
    assert_eq!(left.expect("asked").len(), walks.len() + 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_written_by_maintenance_are_deleted_too() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.materialize.idle = Duration::from_secs(1);
    // Longer than it takes to make the checkpoints, and to give them up.
    options.base.outdated_for = Duration::from_secs(4);
    options.base.garbage_age = Duration::from_secs(2);
    options.base.tables_max = usize::MAX;
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    let mut last = stored(&node).await;
    for _ in 0..20 {
        insert(&node, "app", 1).await;
        last = stored(&node).await;
    }
    let manifests = format!("objects/db/{}/{:020}/manifest", last.database, 1);
    let count = || std::fs::read_dir(dir.path().join(&manifests)).map_or(0, Iterator::count);
    assert!(count() > 20);
    until("few are left", || count() < 16).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_base_is_not_recreated() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    stored(&node).await;
    insert(&node, "app", 1).await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    drop(database.writing_base.lock().await);
    let base = dir.path().join(format!("objects/db/{}/{:020}", database.id, 1));
    std::fs::remove_dir_all(&base).expect("lost");
    let failed = materialize(group, &database, &mut None).await;
    assert!(failed.expect_err("there is nothing to build on").is_of_damage());
    tidy(group, &database).await.expect_err("nor to tidy");
    assert!(!base.exists());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_from_an_earlier_term_finds_no_damage() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let (group, database) = node.groups.find("app").expect("there");
    let mut earlier = None;
    materialize(&group, &database, &mut earlier)
        .await
        .expect("stored");
    insert(&node, "app", 1).await;
    // This is what another leader does in the meantime.
    materialize(&group, &database, &mut None).await.expect("stored");
    insert(&node, "app", 1).await;
    assert!(earlier.is_some());
    let stored = materialize(&group, &database, &mut earlier).await;
    assert_eq!(stored.expect("stored"), database.published.load().version);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_manifest_is_not_recreated() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    for _ in 0..2 {
        stored(&node).await;
        insert(&node, "app", 1).await;
    }
    let (group, database) = node.groups.find("app").expect("there");
    drop(database.writing_base.lock().await);
    let all = objects(&node).await.into_iter().map(|object| object.location);
    let newest = all.filter(|path| path.extension() == Some("manifest")).max();
    let newest = dir
        .path()
        .join("objects")
        .join(newest.expect("there is one").as_ref());
    std::fs::rename(&newest, dir.path().join("aside")).expect("lost");
    let failed = materialize(&group, &database, &mut None).await;
    assert!(failed.expect_err("it lacks its checkpoint").is_of_damage());
    assert!(!newest.exists());
    std::fs::rename(dir.path().join("aside"), &newest).expect("brought back");
    materialize(&group, &database, &mut None)
        .await
        .expect("it goes on");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_shrank_frees_its_space() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    // With an archive, the first checkpoint would stay as a restore point.
    options.archive = None;
    options.base.outdated_for = Duration::ZERO;
    options.base.garbage_age = Duration::from_secs(1);
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    insert(&node, "app", 3).await;
    run(
        &node,
        "app",
        &["CREATE TABLE large AS SELECT randomblob(3000000)"],
    )
    .await;
    stored(&node).await;
    let bytes = async || objects(&node).await.iter().map(|object| object.size).sum::<u64>();
    assert!(bytes().await > 3_000_000);
    run(&node, "app", &["DROP TABLE large", "VACUUM"]).await;
    stored(&node).await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let merged = async { while base::tables(&group.pages.bases, database.id, database.epoch).await > 0 {} };
    tokio::time::timeout(TIMEOUT, merged)
        .await
        .expect("its two tables are merged");
    insert(&node, "app", 1).await;
    let last = stored(&node).await;
    let given_back = async {
        while bytes().await > 1_000_000 {
            tidy(group, &database).await.expect("tidied");
        }
    };
    tokio::time::timeout(TIMEOUT, given_back)
        .await
        .expect("its pages go");
    assert_eq!(
        group.pages.bases.header(&last).await.expect("read").version,
        last.version
    );
    assert_eq!(super::count(&node, "app").await, 4);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_shrinks_in_steps_is_merged_once_it_has_half_of_its_pages() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    run(&node, "app", &["PRAGMA auto_vacuum = FULL", "VACUUM"]).await;
    let (group, database) = node.groups.find("app").expect("there");
    let fill = "INSERT INTO t VALUES (1, zeroblob(1300000)), (2, zeroblob(1100000)), (3, zeroblob(1100000))";
    for (sql, merge) in [
        (fill, None),
        ("DELETE FROM t WHERE id = 3", None),
        ("DELETE FROM t WHERE id = 2", Some(base::Tables::All)),
        ("INSERT INTO t VALUES (2, 0)", None),
    ] {
        run(&node, "app", &[sql]).await[0].as_ref().expect(sql);
        let mut open = None;
        materialize(&group, &database, &mut open).await.expect("stored");
        assert_eq!(open.expect("its base").take_merge(), merge, "{sql}");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attempts_with_a_page_that_cannot_be_read_write_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    insert(&node, "app", 3).await;
    stored(&node).await;
    // A difference against a page of the base, which no cache has after the restart.
    insert(&node, "app", 1).await;
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("starts again");
    let tables = objects(&node).await.into_iter().map(|object| object.location);
    let tables = tables.filter(|path| path.extension() == Some("sst"));
    node.store().delete_all(tables.collect()).await.expect("deleted");
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    database.is_corrupt.store(true, Relaxed);
    node.wait_for_secrets().await;
    crate::views::install(&node, "http://here");
    let damaged = "SELECT name FROM database_catalog WHERE error LIKE '%damaged%'";
    let damaged = run(&node, "_orion", &[damaged]).await.remove(0);
    assert_eq!(
        damaged.expect("it reads").rows,
        [[orion_api::Value::Text("app".into())]]
    );
    let before = objects(&node).await.len();
    let failed = materialize(group, &database, &mut None).await;
    assert!(failed.expect_err("its base is gone").is_of_damage());
    assert_eq!(objects(&node).await.len(), before);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_table_is_reported_by_the_first_merge_that_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    crate::views::install(&node, "http://here");
    with_table(&node, "app").await;
    stored(&node).await;
    let mut tables = objects(&node).await.into_iter().map(|object| object.location);
    let table = tables.find(|path| path.extension() == Some("sst"));
    let table = dir.path().join("objects").join(table.expect("one").as_ref());
    insert(&node, "app", 1).await;
    stored(&node).await;
    let sound = std::fs::read(&table).expect("read");
    let mut damaged = sound.clone();
    damaged[20] ^= 1;
    let (group, database) = node.groups.find("app").expect("there");
    let said = "SELECT name FROM database_catalog WHERE state = 'active' AND error LIKE '%merged%'";
    for (content, unmergeable) in [(&damaged, 1), (&sound, 0)] {
        std::fs::write(&table, content).expect("written");
        let merged = merge(&group, &database, base::Tables::All).await;
        assert_eq!(merged.is_err(), unmergeable == 1, "{merged:?}");
        assert_eq!(rows(&node, "_orion", said).await.len(), unmergeable);
        assert_eq!(node.groups.unmergeable(), unmergeable);
    }
    group.catalog.unmergeable.lock().insert(database.id);
    node.drop_database("app").await.expect("dropped");
    until("a dropped one is forgotten", || node.groups.unmergeable() == 0).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn small_materializations_run_alongside_each_other_and_large_ones() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    let far = orion_storage::store::Config::new("s3://bucket".parse().expect("a url"));
    options.materialize = orion_group::materialize::Options::new(&far);
    options.materialize.quick = TIMEOUT;
    let node = Node::start(options).await.expect("starts");
    let group = &node.home.group;
    let written = async |name: &str, bytes: usize| {
        with_table(&node, name).await;
        run(
            &node,
            name,
            &[&format!("INSERT INTO t (v) VALUES (randomblob({bytes}))")],
        )
        .await;
        group.catalog.find(name).expect("there")
    };
    // It is quick, so there is a place for a fifth small one.
    written("first", 10).await;
    stored_as(&node, "first").await;
    let mut held = Vec::new();
    for (number, bytes) in [[2_000_000; 4], [10; 4]].into_iter().flatten().enumerate() {
        held.push(written(&format!("held-{number}"), bytes).await);
    }
    let locks = futures::future::join_all(held.iter().map(|held| held.writing_base.lock())).await;
    let fifth = written("fifth", 1_500_000).await;
    for database in held.iter().chain([&fifth]) {
        group.catalog.ask_for_materialization(database.id);
    }
    written("app", 10).await;
    stored(&node).await;
    let is_begun = fifth.writing_base.try_lock().is_err() || fifth.published.load().checkpoint.is_some();
    assert!(!is_begun, "four large ones at a time");
    drop(locks);
    let done = group.wait_applied(|| fifth.published.load().checkpoint.is_some());
    tokio::time::timeout(TIMEOUT, done)
        .await
        .expect("it has its turn");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn at_the_node_limit_the_largest_overlays_are_materialized_first() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    (options.overlay_node_bytes, options.database.overlay_node_bytes) = (1 << 20, 1 << 20);
    options.database.overlay_wait = TIMEOUT;
    options.materialize.at_once = 1;
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    with_table(&node, "large").await;
    let find = |name| node.home.group.catalog.find(name).expect("there");
    let (app, large) = (find("app"), find("large"));
    let held = large.writing_base.lock().await;
    run(
        &node,
        "large",
        &["INSERT INTO t (v) VALUES (randomblob(1500000))"],
    )
    .await;
    let mut waits = Box::pin(insert(&node, "app", 1));
    assert!(futures::poll!(&mut waits).is_pending());
    drop(held);
    waits.await;
    // Whatever was due before this is over then.
    insert(&node, "large", 1).await;
    stored_as(&node, "large").await;
    assert!(app.published.load().checkpoint.is_none());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_that_cannot_be_stored_keep_no_other_from_materializing() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    (options.overlay_node_bytes, options.database.overlay_node_bytes) = (4 << 20, 4 << 20);
    options.database.overlay_wait = TIMEOUT;
    let node = Node::start(options).await.expect("starts");
    let bases = dir.path().join("objects/db");
    let write = async |name: &str, bytes: usize| {
        let sql = format!("INSERT INTO t (v) VALUES (randomblob({bytes}))");
        run(&node, name, &[&sql]).await.remove(0).expect("it is written");
    };
    // Half of the limit, and larger than all others.
    for number in 0..20 {
        let name = format!("failing-{number}");
        with_table(&node, &name).await;
        let id = node.home.group.catalog.find(&name).expect("there").id;
        std::fs::write(bases.join(format!("{id}/{:020}", 1)), "no folder").expect("it is in the way");
        write(&name, 100_000).await;
    }
    for number in 0..50 {
        let name = format!("sound-{number}");
        with_table(&node, &name).await;
        write(&name, 60_000).await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_snapshot_is_a_problem_until_there_is_disk_space_for_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.snapshot_age = Duration::ZERO;
    let node = started(options).await;
    let is_said = || {
        let troubles = node.problems(&node.home);
        troubles
            .iter()
            .any(|it| it.kind == orion_api::admin::ProblemKind::DiskFull)
    };
    let no_room = orion_core::failpoints::Fault::inject("snapshot::no_room", "return", dir.path());
    with_table(&node, "app").await;
    until("it is said", is_said).await;
    drop(no_room);
    until("it is said no more", || !is_said()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purge_ends_the_merge_that_a_materialization_waits_for() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let (group, database) = node.groups.find("app").expect("there");
    let writing = database.writing_base.lock().await;
    node.drop_database("app").await.expect("dropped");
    let materializes = async {
        group.pages.bases.merge_is_unwanted(database.id).await;
        drop(writing);
    };
    let both = futures::future::join(node.home.purge(&database), materializes);
    let (purged, ()) = tokio::time::timeout(TIMEOUT, both).await.expect("it ends");
    purged.expect("purged");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_commit_is_never_thinned_before_it_is_logged() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.archive = None;
    (options.base.outdated_for, options.base.garbage_age) = (Duration::ZERO, Duration::ZERO);
    options.database.sql.large_transaction_bytes = 64 << 10;
    let node = Node::start(options.clone()).await.expect("starts");
    with_table(&node, "app").await;
    let fill = "CREATE TABLE big AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) \
                SELECT 0 AS round, randomblob(1000) AS filler FROM n";
    rows(&node, "app", fill).await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let bases = || {
        let folders = std::fs::read_dir(dir.path().join(format!("objects/db/{}", database.id)));
        let has_manifest = |base: &std::fs::DirEntry| {
            std::fs::read_dir(base.path().join("manifest")).is_ok_and(|mut files| files.next().is_some())
        };
        folders.expect("listed").flatten().filter(has_manifest).count()
    };
    let commits = async {
        for _ in 0..10 {
            rows(
                &node,
                "app",
                "UPDATE big SET round = round + 1, filler = randomblob(1000)",
            )
            .await;
            insert(&node, "app", 1).await;
        }
    };
    let cleanups = async {
        loop {
            tidy(group, &database).await.expect("tidied");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        () = commits => {}
        () = cleanups => {}
    }
    let deadline = std::time::Instant::now() + TIMEOUT;
    while bases() > 1 {
        assert!(std::time::Instant::now() < deadline, "{} bases are left", bases());
        stored(&node).await;
        if let Left::Unmerged(_) = tidy(group, &database).await.expect("tidied") {
            merge(group, &database, base::Tables::All).await.expect("merged");
        }
    }
    node.stop().await;
    drop(node);
    std::fs::remove_dir_all(dir.path().join("cache")).ok();
    let node = started(options).await;
    let sound = rows(&node, "app", "SELECT count(*) = 500 FROM big WHERE round = 10").await;
    assert_eq!(
        sound,
        rows(
            &node,
            "app",
            "SELECT integrity_check = 'ok' FROM pragma_integrity_check"
        )
        .await
    );
    assert_eq!(sound, [[orion_api::Value::Integer(1)]]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_base_from_before_a_recovery_goes_when_nothing_needs_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    with_table(&node, "app").await;
    let fill = "CREATE TABLE big AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) \
                SELECT randomblob(1000) AS filler FROM n";
    rows(&node, "app", fill).await;
    let first = stored(&node).await;
    assert!(node.home.try_to_archive().await);
    super::archived::stop_and_recover(node, dir.path()).await;
    std::fs::remove_dir_all(dir.path().join("data")).expect("removed");
    let mut options = options(dir.path());
    options.archive.get_or_insert_default().retention = Duration::from_secs(1);
    (options.base.outdated_for, options.base.garbage_age) = (Duration::ZERO, Duration::ZERO);
    let node = started(options).await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let thin = async || orion_group::archive::history::thin_earlier_bases(group, &database).await;
    let folder = base::Bases::path(first.database, first.epoch);
    let is_there = async || !node.store().list(&folder).await.expect("listed").is_empty();
    thin().await.expect("thinned");
    assert!(is_there().await, "the new base uses its tables");

    rows(&node, "app", "UPDATE big SET filler = randomblob(1000)").await;
    stored(&node).await;
    merge(group, &database, base::Tables::All).await.expect("merged");
    let deadline = std::time::Instant::now() + TIMEOUT;
    while is_there().await {
        assert!(std::time::Instant::now() < deadline, "the first base stays");
        insert(&node, "app", 1).await;
        // A cleanup fences the scheduler's writer, so the request must be repeated.
        assert!(node.home.flush(&database).await);
        tidy(group, &database).await.expect("tidied");
        // Nothing is thinned while the archive lacks the newest checkpoint.
        assert!(node.home.try_to_archive().await);
        thin().await.expect("thinned");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let sound = rows(
        &node,
        "app",
        "SELECT integrity_check = 'ok' FROM pragma_integrity_check",
    )
    .await;
    assert_eq!(sound, [[orion_api::Value::Integer(1)]]);
    node.stop().await;
}
