//! Tests of several groups in one process. Each has its own log, leader and databases. Names and memory
//! limits are shared.

use super::several::{group_of, leader, options_of};
use super::{drop_and_purge, materialize, options, run, until};
use crate::node::{LifecycleError, Node, Options};
use orion_api::{Code, GroupName, Value};
use orion_core::entry::Limits;
use orion_core::port::free_address;
use orion_group::archive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Of logs that are to shrink.
const SEGMENT: u64 = 1 << 20;

fn second() -> GroupName {
    "second".parse().expect("a name")
}

/// A node of the groups "default" and "second".
fn of_two(dir: &Path) -> Options {
    Options {
        more_groups: vec![second()],
        ..options(dir)
    }
}

async fn create(node: &Node, group: &GroupName, name: &str) {
    node.create(Some(group), name, Limits::default(), None)
        .await
        .expect("created");
    run(node, name, &["CREATE TABLE t (v)"]).await;
}

async fn count(node: &Node, name: &str) -> Value {
    let mut results = run(node, name, &["SELECT count(*) FROM t"]).await;
    results.remove(0).expect("it reads").rows.remove(0).remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_of_a_node_have_databases_of_their_own() {
    let dir = tempfile::tempdir().expect("a folder");
    let home = options(dir.path()).group;
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    create(&node, &home, "app").await;
    create(&node, &second(), "other").await;
    for _ in 0..20 {
        run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
        run(
            &node,
            "other",
            &["INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)"],
        )
        .await;
    }
    materialize(&node, "other").await;
    run(&node, "other", &["INSERT INTO t VALUES (3)"]).await;
    let groups: Vec<_> = node
        .list(false)
        .into_iter()
        .map(|info| (info.name.to_string(), info.group))
        .collect();
    assert_eq!(
        groups,
        [("app".to_owned(), home.clone()), ("other".to_owned(), second())]
    );
    assert_eq!(node.home.list(true).len(), 1, "a group knows its own only");
    node.stop().await;
    drop(node);
    let node = Node::start(of_two(dir.path())).await.expect("starts again");
    assert_eq!(count(&node, "app").await, Value::Integer(20));
    assert_eq!(count(&node, "other").await, Value::Integer(41));
    node.drop_database("other").await.expect("dropped");
    assert_eq!(node.list(false).len(), 1);
    // The name is free for any group.
    create(&node, &home, "other").await;
    assert_eq!(node.get("other").expect("there").group, home);
    assert_eq!(count(&node, "other").await, Value::Integer(0));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_name_is_unique_across_groups() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    create(&node, &second(), "app").await;
    let taken = node.create(None, "app", Limits::default(), None).await;
    assert!(matches!(taken, Err(LifecycleError::Exists(_))), "{taken:?}");
    let nowhere = "nowhere".parse().expect("a name");
    let missing = node.create(Some(&nowhere), "new", Limits::default(), None).await;
    assert_eq!(missing.expect_err("no such group").code(), Code::NotFound);
    let limits = |_: &Limits| Limits {
        streams: 3,
        ..Limits::default()
    };
    let changed = node.change_limits("app", limits).await.expect("changed");
    assert_eq!((changed.group, changed.limits.streams), (second(), 3));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_that_one_group_has_dropped_is_unusable_in_all() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    let key = Some(Uuid::new_v4());
    // The name's chain neither begins nor ends with it.
    for operation in [None, key, None] {
        let created = node.create(None, "app", Limits::default(), operation).await;
        created.expect("created");
        drop_and_purge(&node, "app").await;
    }
    let again = node.create(Some(&second()), "app", Limits::default(), key).await;
    assert_eq!(again.expect_err("spent").code(), Code::DatabaseNotFound);
    create(&node, &second(), "app").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_two_groups_is_read_again_by_each() {
    let dir = tempfile::tempdir().expect("a folder");
    let home = options(dir.path()).group;
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    create(&node, &home, "one").await;
    create(&node, &second(), "two").await;
    for group in node.groups.all().iter() {
        // It takes no snapshot at the stop.
        group.stop().await;
    }
    node.stop().await;
    drop(node);
    // Only one of them now: what is the other's stays where it is.
    let node = Node::start(options(dir.path())).await.expect("starts with one");
    assert_eq!(node.list(false).len(), 1);
    run(&node, "one", &["INSERT INTO t VALUES (1)"]).await;
    node.stop().await;
    drop(node);
    let node = Node::start(of_two(dir.path())).await.expect("starts with both");
    assert_eq!(count(&node, "one").await, Value::Integer(1));
    assert_eq!(count(&node, "two").await, Value::Integer(0));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overlays_of_all_groups_share_the_nodes_memory_limit() {
    const CAPACITY: u64 = 2 << 20;
    let dir = tempfile::tempdir().expect("a folder");
    let home = options(dir.path()).group;
    let mut options = of_two(dir.path());
    // Only the overlay limit triggers materialization.
    (options.flush_bytes, options.flush_age) = (1 << 30, Duration::from_secs(3600));
    options.overlay_node_bytes = CAPACITY;
    options.database.overlay_node_bytes = CAPACITY;
    options.database.overlay_wait = super::TIMEOUT;
    let node: Arc<Node> = Node::start(options).await.expect("starts");
    create(&node, &home, "small").await;
    create(&node, &second(), "large").await;
    run(&node, "large", &["INSERT INTO t VALUES (randomblob(3000000))"]).await;
    let written = run(&node, "small", &["INSERT INTO t VALUES (1)"]).await;
    assert!(written[0].is_ok(), "{written:?}");
    assert!(
        node.groups.overlay_bytes() < CAPACITY,
        "the write waited until the other group had made room"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_idle_group_keeps_no_log_of_a_busy_one() {
    let dir = tempfile::tempdir().expect("a folder");
    // With other nodes to be: the log is kept for members that lag.
    let mut options = options_of(dir.path(), &[free_address()], 0);
    options.more_groups = vec![second()];
    options.log.segment_bytes = SEGMENT;
    options.snapshot_log_bytes = 2 * SEGMENT;
    options.snapshot_age = Duration::from_secs(1);
    options.archive = Some(archive::Options {
        interval: Duration::from_millis(50),
        tell: Duration::from_millis(100),
        quiet: Duration::from_millis(300),
        ..archive::Options::default()
    });
    let home = options.group.clone();
    let start = async || {
        let node = Node::start(options.clone()).await.expect("starts");
        for group in node.groups.all().iter() {
            group.wait_until_serving().await.expect("it leads alone");
        }
        node
    };
    let node = start().await;
    create(&node, &second(), "idle").await;
    create(&node, &home, "busy").await;
    log_shrinks(&node, &node, 10 * SEGMENT).await;
    node.stop().await;
    drop(node);
    // The idle group has a leader of another term now, and an entry that says so.
    let node = start().await;
    log_shrinks(&node, &node, 10 * SEGMENT).await;
    node.stop().await;
}

/// Of a log of two groups, in which one that is quiet waits for minutes by itself.
fn with_quiet_group(mut options: Options, runs_archiver: bool) -> Options {
    options.more_groups = vec![second()];
    (options.log.segment_bytes, options.snapshot_log_bytes) = (SEGMENT, SEGMENT);
    // Without it, as where the object store is away, the archive's limit counts.
    options.runs_archiver = runs_archiver;
    options.archive = Some(archive::Options {
        interval: Duration::from_millis(50),
        tell: Duration::from_millis(100),
        log_bytes_max: if runs_archiver { u64::MAX } else { 4 * SEGMENT },
        ..archive::Options::default()
    });
    options
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_quiet_group_keeps_little_log_of_a_busy_one() {
    for runs_archiver in [true, false] {
        let dir = tempfile::tempdir().expect("a folder");
        let options = with_quiet_group(options_of(dir.path(), &[free_address()], 0), runs_archiver);
        let home = options.group.clone();
        let node = Node::start(options).await.expect("starts");
        for group in node.groups.all().iter() {
            group.wait_until_serving().await.expect("it leads alone");
        }
        create(&node, &second(), "quiet").await;
        create(&node, &home, "busy").await;
        for _ in 0..2 {
            log_shrinks(&node, &node, 12 * SEGMENT).await;
        }
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_follower_of_a_quiet_group_keeps_little_log_of_a_busy_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let member = |number| with_quiet_group(options_of(dir.path(), &addresses, number), true);
    let nodes = group_of((0..2).map(member)).await;
    let quiet = |node: &Node| Arc::clone(&node.hosted_named(&second()).expect("hosted").group);
    let is_up = |node: &Arc<Node>| quiet(node).has_its_role();
    until("both are members", || nodes.iter().all(is_up)).await;
    let follower = nodes.iter().find(|node| !quiet(node).serves());
    let leader = leader(&nodes).await;
    create(leader, &leader.home.group.name, "busy").await;
    log_shrinks(leader, follower.expect("one follows"), 12 * SEGMENT).await;
    for node in nodes {
        node.stop().await;
    }
}

/// Writes twice as much into `busy`, and goes on until the log of `node` has no more bytes than this.
async fn log_shrinks(leader: &Node, node: &Node, most: u64) {
    let write = async |bytes: usize| {
        let insert = format!("INSERT INTO t VALUES (randomblob({bytes}))");
        run(leader, "busy", &[&insert, "DELETE FROM t"]).await;
    };
    for _ in 0..40 {
        write(500_000).await;
    }
    let shrinks = async {
        while node.disk().disk_bytes() > most {
            tokio::time::sleep(Duration::from_millis(50)).await;
            write(100_000).await;
        }
    };
    let shrunk = tokio::time::timeout(Duration::from_secs(30), shrinks).await;
    assert!(shrunk.is_ok(), "{} bytes of log", node.disk().disk_bytes());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_group_of_a_node_takes_an_id_that_another_has_had() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    let operation = Some(Uuid::new_v4());
    node.create(None, "app", Limits::default(), operation)
        .await
        .expect("created");
    drop_and_purge(&node, "app").await;
    // The chain of another name says as little as one that has grown by thousands since.
    let again = node
        .create(Some(&second()), "other", Limits::default(), operation)
        .await;
    assert!(matches!(again, Err(LifecycleError::NotFound(_))), "{again:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_create_leaves_no_object() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(of_two(dir.path())).await.expect("starts");
    let of_databases = async || node.store().list(&"db".into()).await.expect("listed");
    node.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let (before, second) = (of_databases().await, second());
    let refused = node.create(Some(&second), "app", Limits::default(), None).await;
    assert_eq!(refused.expect_err("it is taken").code(), Code::DatabaseExists);
    assert_eq!(of_databases().await, before);
    node.stop().await;
}
