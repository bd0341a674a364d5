//! Tests of a whole node in process. Acknowledged writes must survive every kind of restart.

mod archive_maintenance;
mod archived;
mod cost;
mod first_start;
mod groups;
mod holds;
mod maintenance;
mod packs;
mod policies;
pub(super) mod several;
mod token_keys;

pub(crate) use super::testing::{
    Script, options, recovery, run, started, until_first_entries_are_written, wait, writes,
};
pub(crate) use orion_testkit::wait::until;

use super::{LifecycleError, Node};
use crate::database::{Access, RequestOptions};
use orion_api::Value;
use orion_core::entry::Limits;
use orion_storage::store;
use std::sync::Arc;
use std::time::Duration;

/// Far longer than anything here takes.
const TIMEOUT: Duration = Duration::from_secs(30);

async fn rows(node: &Node, name: &str, sql: &str) -> Vec<Vec<Value>> {
    let mut results = run(node, name, &[sql]).await;
    results.remove(0).expect("the statement works").rows
}

async fn count(node: &Node, name: &str) -> i64 {
    match rows(node, name, "SELECT count(*) FROM t").await[0][0] {
        Value::Integer(count) => count,
        ref other => panic!("{other:?}"),
    }
}

async fn with_table(node: &Node, name: &str) {
    node.create(None, name, Limits::default(), None)
        .await
        .expect("created");
    run(node, name, &["CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)"]).await;
}

async fn insert(node: &Node, name: &str, many: usize) {
    for _ in 0..many {
        let results = run(node, name, &["INSERT INTO t (v) VALUES (hex(randomblob(50)))"]).await;
        assert!(results[0].is_ok(), "{results:?}");
    }
}

/// Drops a database of the home group, and deletes its objects at once.
pub(super) async fn drop_and_purge(node: &Node, name: &str) {
    let (_, database) = node.groups.find(name).expect("there");
    node.drop_database(name).await.expect("dropped");
    node.home.purge(&database).await.expect("purged");
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_rows_survive_a_stop() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    insert(&node, "app", 50).await;
    assert_eq!(count(&node, "app").await, 50);
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("starts again");
    assert_eq!(count(&node, "app").await, 50);
    insert(&node, "app", 1).await;
    assert_eq!(
        rows(&node, "app", "PRAGMA integrity_check").await,
        [[Value::Text("ok".into())]]
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_come_back_from_the_object_store() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    insert(&node, "app", 200).await;
    materialize(&node, "app").await;
    insert(&node, "app", 5).await;
    run(&node, "app", &["DELETE FROM t WHERE id % 2 = 0", "VACUUM"]).await;
    let expected = rows(&node, "app", "SELECT sum(id), count(*), max(v) FROM t").await;
    materialize(&node, "app").await;
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("starts again");
    assert_eq!(
        rows(&node, "app", "SELECT sum(id), count(*), max(v) FROM t").await,
        expected
    );
    assert_eq!(
        rows(&node, "app", "PRAGMA integrity_check").await,
        [[Value::Text("ok".into())]]
    );
    node.stop().await;
}

pub(super) async fn materialize(node: &Node, name: &str) {
    let (group, database) = node.groups.find(name).expect("the database");
    let mut open = None;
    let version = orion_group::materialize::materialize(&group, &database, &mut open)
        .await
        .expect("materialized");
    let snapshot = database.published.load();
    assert_eq!(
        snapshot.checkpoint.as_ref().map(|checkpoint| checkpoint.version),
        Some(version)
    );
    open.expect("an open base").writer.close().await.expect("closes");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writers_are_merged_and_all_there() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let before = node
        .disk()
        .counters()
        .flushes
        .load(std::sync::atomic::Ordering::Relaxed);
    let clients = (0..32).map(|_| {
        let node = Arc::clone(&node);
        tokio::spawn(async move { insert(&node, "app", 30).await })
    });
    futures::future::join_all(clients)
        .await
        .into_iter()
        .for_each(|client| client.expect("no panic"));
    assert_eq!(count(&node, "app").await, 960);
    let flushes = node
        .disk()
        .counters()
        .flushes
        .load(std::sync::atomic::Ordering::Relaxed)
        - before;
    assert!(flushes < 960, "{flushes} flushes for 960 commits");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_name_can_be_used_again_by_another_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let old = node.drop_database("app").await.expect("dropped");
    assert!(node.databases.find("app").is_err());
    with_table(&node, "app").await;
    assert_eq!(count(&node, "app").await, 0);
    assert_ne!(node.get("app").expect("there").id, old.id);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_stays_until_its_retention_is_over_and_then_nothing_is_left() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    for name in ["app", "other"] {
        with_table(&node, name).await;
        insert(&node, name, 1).await;
    }
    let id = node.drop_database("app").await.expect("dropped").id;
    let store = store::Store::open(&options(dir.path()).store).expect("the store");
    let objects = async |of| {
        let below = object_store::path::Path::from(format!("db/{of}"));
        store.list(&below).await.expect("listed").len()
    };
    let purged = |node: &Node| {
        node.list(true)
            .into_iter()
            .find(|it| it.id == id)
            .expect("its tombstone")
            .purged_at_ms
    };
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("starts again");
    assert!(
        purged(&node).is_none() && objects(id).await > 0,
        "it may be wanted back"
    );
    node.stop().await;
    drop(node);
    let mut options = options(dir.path());
    options.drop_retention = Duration::ZERO;
    let node = Node::start(options).await.expect("starts again");
    let group = &node.home.group;
    let done = group.wait_applied(|| purged(&node).is_some());
    tokio::time::timeout(TIMEOUT, done).await.expect("it goes");
    assert_eq!(objects(id).await, 0);
    assert!(objects(node.get("other").expect("there").id).await > 0);
    assert_eq!(count(&node, "other").await, 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn maintenance_after_a_purge_leaves_no_object() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    materialize(&node, "app").await;
    let (group, database) = node.groups.find("app").expect("there");
    node.drop_database("app").await.expect("dropped");
    node.home.purge(&database).await.expect("purged");
    orion_group::materialize::tidy(&group, &database)
        .await
        .expect("nothing to do");
    let mut open = None;
    let late = orion_group::materialize::materialize(&group, &database, &mut open).await;
    late.expect("nothing to do");
    let below = object_store::path::Path::from(format!("db/{}", database.id));
    assert_eq!(node.store().list(&below).await.expect("listed"), []);
    // As a merge of the leader before writes them.
    let bases = &group.pages.bases;
    drop(
        bases
            .writer(database.id, database.epoch)
            .await
            .expect("a manifest"),
    );
    let merged = orion_group::materialize::merge(&group, &database, orion_storage::base::Tables::Due).await;
    merged.expect("it ends");
    orion_group::materialize::sweep(&group, &node.home.chains).await;
    assert_eq!(node.store().list(&below).await.expect("listed"), []);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purge_waits_for_a_materialization() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let ((group, database), mut open) = (node.groups.find("app").expect("there"), None);
    let mut job = Box::pin(orion_group::materialize::materialize(
        &group, &database, &mut open,
    ));
    assert!(
        futures::poll!(job.as_mut()).is_pending(),
        "it has begun to open the base"
    );
    node.drop_database("app").await.expect("dropped");
    let mut purge = Box::pin(node.home.purge(&database));
    let early = tokio::time::timeout(Duration::from_millis(500), purge.as_mut()).await;
    assert!(early.is_err(), "{early:?}");
    job.await.expect("nothing to do");
    purge.await.expect("purged");
    let below = object_store::path::Path::from(format!("db/{}", database.id));
    assert_eq!(node.store().list(&below).await.expect("listed"), []);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_group_takes_no_database_on_another_object_store() {
    let dir = tempfile::tempdir().expect("a folder");
    let create = async |node: &Node| node.create(None, "app", Limits::default(), None).await;
    started(options(dir.path())).await.stop().await;
    let mut elsewhere = options(dir.path());
    elsewhere.store = store::Config::new("memory:///".parse().expect("a url"));
    let node = started(elsewhere).await;
    let refused = create(&node).await.expect_err("it would not start again");
    assert!(
        refused.to_string().contains("not founded in this object store"),
        "{refused}"
    );
    node.stop().await;
    drop(node);
    let node = started(options(dir.path())).await;
    create(&node).await.expect("created");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_group_does_not_start_on_the_store_of_another_one() {
    let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let mut others = options(theirs.path());
    // Else its archive may be the longer one, which is a reason too.
    others.archive = None;
    for options in [options(ours.path()), others.clone()] {
        started(options).await.stop().await;
    }
    let mut mistaken = options(ours.path());
    mistaken.store = others.store;
    let refused = Node::start(mistaken).await.map(drop);
    assert!(matches!(refused, Err(super::Error::OtherStore(_))), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_pages_are_lost_holds_up_no_other() {
    const CAPACITY: u64 = 1 << 20;
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    (options.overlay_node_bytes, options.database.overlay_node_bytes) = (CAPACITY, CAPACITY);
    options.flush_bytes = 1;
    let node = Node::start(options).await.expect("starts");
    for name in ["lost", "other"] {
        with_table(&node, name).await;
    }
    let group = &node.home.group;
    let entry = group.catalog.find("lost").expect("there");
    let is_stored = || entry.published.load().checkpoint.is_some();
    let stored = tokio::time::timeout(TIMEOUT, group.wait_applied(is_stored));
    stored.await.expect("it is in the object store");
    std::fs::remove_dir_all(dir.path().join(format!("objects/db/{}", entry.id))).expect("removed");
    let database = node.databases.find("lost").expect("served");
    let write = || Script::new(&["INSERT INTO t (v) VALUES (hex(randomblob(200000)))"]);
    let refused = async {
        loop {
            // Until it is found out the object store only seems to be slow.
            let written = database.run(write(), &RequestOptions::default()).await;
            if written.is_err_and(|error| error.message.contains("damaged or gone")) {
                return;
            }
        }
    };
    let refused = tokio::time::timeout(TIMEOUT, refused).await;
    refused.expect("it is found out");
    // Each is materialized before the overlay is full.
    for _ in 0..5 {
        let large = "INSERT INTO t (v) VALUES (hex(randomblob(100000)))";
        let written = run(&node, "other", &[large]).await;
        assert!(written[0].is_ok(), "{written:?}");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_of_another_group_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    started(options(dir.path())).await.stop().await;
    let mut mistyped = options(dir.path());
    mistyped.group = "defualt".parse().expect("a name");
    for _ in 0..2 {
        let refused = Node::start(mistyped.clone()).await.map(drop);
        let error = refused.expect_err("it would begin a second group").to_string();
        assert!(error.contains("belongs to group default,"), "{error}");
    }
    started(options(dir.path())).await.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_log_is_gone_does_not_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    node.stop().await;
    drop(node);
    let log = dir.path().join("data/log");
    std::fs::remove_dir_all(&log).expect("removed");
    for _ in 0..2 {
        let refused = Node::start(options(dir.path())).await.map(drop);
        let error = refused.expect_err("it forgot what it promised");
        assert!(error.to_string().contains("orion recover"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_gone_is_named_and_can_be_brought_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    node.home.group.snapshot().await.expect("taken");
    node.home.group.let_all_go().await;
    node.stop().await;
    drop(node);
    for name in ["node-id", "groups/default/snapshot"] {
        let (path, aside) = (dir.path().join("data").join(name), dir.path().join("aside"));
        std::fs::rename(&path, &aside).expect("moved");
        let refused = Node::start(options(dir.path())).await.map(drop);
        let error = refused.expect_err(name).to_string();
        assert!(error.contains(name), "{error}");
        std::fs::rename(&aside, &path).expect("moved");
    }
    Node::start(options(dir.path()))
        .await
        .expect("starts")
        .stop()
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_maintenance_stops_the_node() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    super::hosted::vital(&node.home.group, "the test", async { panic!("as ordered") }).await;
    let failed = tokio::time::timeout(Duration::from_secs(30), node.failed()).await;
    let error = orion_core::error_chain::text(&failed.expect("it fails"));
    assert!(error.contains("the test has panicked"), "{error}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_a_busy_database_are_merged() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.flush_bytes = 1;
    let node = Node::start(options).await.expect("starts");
    with_table(&node, "app").await;
    let group = &node.home.group;
    let database = group.catalog.find("app").expect("there");
    let merged = async {
        for made in 1.. {
            insert(&node, "app", 1).await;
            let is_stored = || {
                let snapshot = database.published.load();
                let stored = snapshot.checkpoint.as_ref().map(|at| at.version);
                stored == Some(snapshot.version)
            };
            group.wait_applied(is_stored).await;
            if orion_storage::base::tables(&group.pages.bases, database.id, database.epoch).await < made {
                return made;
            }
        }
        unreachable!("there are always more numbers")
    };
    let made = tokio::time::timeout(TIMEOUT, merged).await;
    let made = made.expect("its tables are merged");
    assert_eq!(count(&node, "app").await, made as i64);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn drops_at_once_all_succeed() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let id = node.get("app").expect("there").id;
    let drops = futures::future::join_all((0..16).map(|_| node.drop_database("app"))).await;
    let mut ids = Vec::new();
    for dropped in drops {
        match dropped {
            Ok(dropped) => ids.push(dropped.id),
            // It began when all was over.
            Err(LifecycleError::NotFound(_)) => {}
            Err(other) => panic!("{other}"),
        }
    }
    assert!(
        ids.first() == Some(&id) && ids.iter().all(|it| *it == id),
        "{ids:?}"
    );
    with_table(&node, "app").await;
    assert_eq!(count(&node, "app").await, 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_whose_client_is_gone_blocks_no_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    let database = node.databases.find("app").expect("the database");
    let stream = database.open_stream(Access::Write).expect("a stream");
    let begin = Script::new(&["BEGIN IMMEDIATE", "INSERT INTO t (v) VALUES ('x')"]);
    stream
        .run(begin, &RequestOptions::default())
        .await
        .expect("it runs");
    let endless = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c";
    let anything = RequestOptions::default();
    let endless = stream.run(Script::new(&[endless]), &anything);
    // The client waits a little, and goes away.
    let waited = tokio::time::timeout(Duration::from_millis(200), endless).await;
    assert!(waited.is_err(), "it ended");
    drop(stream);
    // Else this would wait until its own deadline and fail.
    insert(&node, "app", 1).await;
    assert_eq!(count(&node, "app").await, 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_never_waits_is_not_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    with_table(&node, "app").await;
    // Short writes run inline, so this task runs a thousand of them without yielding.
    insert(&node, "app", 1000).await;
    assert_eq!(count(&node, "app").await, 1000);
    node.stop().await;
}

/// However often a base was closed in between, and also of a database that nobody writes to any more.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_newest_checkpoint_and_the_restore_points_stay() {
    for has_archive in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(dir.path());
        options.materialize.idle = Duration::ZERO;
        options.base.outdated_for = Duration::from_millis(300);
        options.archive.take_if(|_| !has_archive);
        let node = Node::start(options).await.expect("starts");
        with_table(&node, "app").await;
        let group = &node.home.group;
        let database = group.catalog.find("app").expect("there");
        let hour = || orion_core::clock::now_ms().div_ceil(1000) / 3600;
        let (first_hour, mut made) = (hour(), Vec::new());
        for _ in 0..4 {
            insert(&node, "app", 1).await;
            made.push(maintenance::stored(&node).await);
        }
        // The first checkpoint is a restore point, and so is the newest at a whole hour.
        let most = 1 + u64::from(has_archive) * (1 + hour() - first_hour);
        let bases = &group.pages.bases;
        let tidied = async {
            loop {
                let left = bases.checkpoints(database.id, database.epoch).await;
                match left.expect("asked") {
                    left if left.len() as u64 <= most => return left,
                    _ => tokio::task::yield_now().await,
                }
            }
        };
        let left = tokio::time::timeout(TIMEOUT, tidied)
            .await
            .expect("the others go");
        assert_eq!(left.last(), made.last());
        assert_eq!(left.first() == made.first(), has_archive);
        assert_eq!(count(&node, "app").await, 4);
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_materialization_that_takes_long_holds_up_no_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    for name in ["held", "app"] {
        with_table(&node, name).await;
        insert(&node, name, 1).await;
    }
    let group = &node.home.group;
    let ask = |name: &str| {
        let database = group.catalog.find(name).expect("there");
        group.catalog.ask_for_materialization(database.id);
        let done = async move {
            let is_done = || database.published.load().checkpoint.is_some();
            group.wait_applied(is_done).await;
        };
        tokio::time::timeout(Duration::from_secs(30), done)
    };
    let (begins, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let (go_on, goes_on) = std::sync::mpsc::channel::<()>();
    let goes_on = parking_lot::Mutex::new(goes_on);
    let hold = move || {
        let _ = begins.send(());
        let _ = goes_on.lock().recv();
    };
    fail::cfg_callback("materialize::held", hold).expect("a failpoint");
    let held = ask("held");
    begun.recv().await.expect("it begins");
    ask("app").await.expect("it waits for nobody");
    drop(go_on);
    held.await.expect("it goes on");
    fail::remove("materialize::held");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_version_index_is_bounded_over_all_databases() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    node.home
        .group
        .catalog
        .version_index_max
        .set(200)
        .expect("not set yet");
    let names: Vec<String> = (0..12).map(|number| format!("app{number}")).collect();
    for name in &names {
        with_table(&node, name).await;
        // 26 pages are too few for a database to trim its page version index by itself.
        run(
            &node,
            name,
            &["INSERT INTO t (v) VALUES (hex(randomblob(50000)))"],
        )
        .await;
        materialize(&node, name).await;
    }
    let catalog = &node.home.group.catalog;
    let version_index = catalog
        .all()
        .into_iter()
        .map(|database| database.published.load().version_index_len());
    assert_eq!(version_index.sum::<u64>(), catalog.version_index_len());
    assert!(
        (100..=200).contains(&catalog.version_index_len()),
        "{}",
        catalog.version_index_len()
    );
    for name in &names {
        insert(&node, name, 1).await;
        assert_eq!(
            rows(&node, name, "SELECT sum(length(v)) FROM t").await,
            [[Value::Integer(100_100)]]
        );
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_import_gives_up_its_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    let name = "app".parse().expect("a name");
    let id = orion_api::DatabaseId::random();
    node.home.running_imports.lock().insert(id);
    node.home.group.mark_base(id, &name, None).await.expect("marked");
    let claim = node.home.chains.claim_name(&name, id, uuid::Uuid::new_v4());
    claim.await.expect("claimed");
    let create = || node.create(None, "app", Default::default(), Some(uuid::Uuid::new_v4()));
    let refused = create().await.expect_err("the import still runs");
    assert_eq!(refused.code(), orion_api::Code::DatabaseExists);
    node.home.running_imports.lock().remove(&id);
    assert_ne!(create().await.expect("created").id, id);
    assert!(node.home.group.catalog.import_markers().is_empty());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_with_a_key_takes_no_database_of_another_key() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    let (first, second) = (uuid::Uuid::new_v4(), uuid::Uuid::new_v4());
    // As far as an interrupted create came.
    let (name, id) = (
        "app".parse().expect("a name"),
        orion_api::DatabaseId::from_bytes(*first.as_bytes()),
    );
    node.home
        .chains
        .claim_name(&name, id, first)
        .await
        .expect("claimed");
    for _ in 0..2 {
        let refused = node.create(None, "app", Default::default(), Some(second)).await;
        assert_eq!(
            refused.expect_err("taken").code(),
            orion_api::Code::DatabaseExists
        );
    }
    let repeated = node.create(None, "app", Default::default(), Some(first)).await;
    assert_eq!(repeated.expect("its own").id, id);
    node.stop().await;
}
