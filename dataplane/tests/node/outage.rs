//! The object store is unreachable, hangs, throttles or returns garbage while clients write and read.
//!
//! Reads and writes of data in memory must continue until the overlays reach their limit. Writes are then
//! refused, only with `ORION_OVERLOADED`, and nothing grows past the limit. When the store returns, the node
//! recovers by itself and holds exactly the acknowledged writes.
//!
//! The outage lasts until a set number of writes has been refused. `ORION_OUTAGE_SECONDS` sets a minimum
//! duration.

use crate::away;
use crate::port::free_address;
use crate::running::{Running, TIMEOUT, config};
use crate::s3::{FaultRates, S3Server};
use futures::future::join_all;
use orion::config::Config;
use orion_api::admin::{DatabaseState, Group, RaftState};
use orion_api::{Code, Kind, Value};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

const DATABASES: &[&str] = &["first", "second", "third", "fourth"];
const WRITERS: usize = 12;
const REFUSALS: u64 = 12;
const NODE_OVERLAY: u64 = 2 << 20;
/// What may be under way when the limit is reached: each writer's row, with the pages around it.
const IN_FLIGHT_BYTES: u64 = WRITERS as u64 * (32 << 10);

const SETTINGS: &str = "materialize:\n  flush_bytes: 65536\n  age_seconds: 1\n  snapshot_log_bytes: 262144\n  \
                        database_overlay_bytes: 1048576\n  node_overlay_bytes: 2097152\n";

fn with_bases() -> String {
    format!("{SETTINGS}  pack_bytes: 0\n")
}

pub fn on_s3(dir: &Path, server: &S3Server, settings: &str) -> Config {
    let mut config = config(dir, settings);
    config.object_store = server.store_config();
    config
}

/// What the clients know.
#[derive(Default)]
struct Oracle {
    next: AtomicI64,
    acknowledged: Mutex<BTreeMap<&'static str, Vec<i64>>>,
}

impl Oracle {
    async fn prepare(&self, node: &Running) {
        for name in DATABASES {
            node.create(name).await;
            let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, content BLOB)";
            node.run(name, table).await.expect("the table");
        }
        self.write(node, 40).await;
        node.materialized().await;
    }

    async fn insert(&self, node: &Running, name: &'static str) -> Result<(), orion_api::client::Error> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let insert = format!("INSERT INTO t VALUES ({id}, randomblob(8000))");
        node.run(name, &insert).await?;
        let mut acknowledged = self.acknowledged.lock().expect("no panic");
        acknowledged.entry(name).or_default().push(id);
        Ok(())
    }

    async fn write(&self, node: &Running, many: usize) {
        for i in 0..many {
            let name = DATABASES[i % DATABASES.len()];
            self.insert(node, name).await.expect("written");
        }
    }

    /// Writers and readers until enough writes were refused.
    async fn write_until_refused(&self, node: &Running, what: &str) {
        let seconds = std::env::var("ORION_OUTAGE_SECONDS").map_or(0, |text| text.parse().expect("a number"));
        let (began, least) = (Instant::now(), Duration::from_secs(seconds));
        let (refused, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
        let writer = |i: usize| {
            let (refused, is_over) = (&refused, &is_over);
            async move {
                while !is_over.load(Ordering::Relaxed) {
                    if let Err(error) = self.insert(node, DATABASES[i % DATABASES.len()]).await {
                        assert_eq!(error.code(), Some(Code::Overloaded), "{what}: {error}");
                        let so_far = refused.fetch_add(1, Ordering::Relaxed) + 1;
                        is_over.fetch_or(so_far >= REFUSALS && began.elapsed() >= least, Ordering::Relaxed);
                    }
                }
            }
        };
        let reader = async {
            while !is_over.load(Ordering::Relaxed) {
                for name in DATABASES {
                    let count = "SELECT count(*), max(id) FROM t";
                    if let Err(error) = node.run(name, count).await {
                        panic!("{what}: a cached read: {error}");
                    }
                }
            }
        };
        let all = futures::future::join(join_all((0..WRITERS).map(writer)), reader);
        tokio::time::timeout(least + TIMEOUT, all)
            .await
            .expect("writes are refused");
        let overlay = node.overlay_bytes().await;
        assert!(
            overlay <= NODE_OVERLAY + IN_FLIGHT_BYTES,
            "{what}: {overlay} bytes of overlay"
        );
    }

    /// Writes until all databases take it again: only the one error until then.
    async fn write_until_taken(&self, node: &Running, what: &str) {
        let write = async {
            for name in DATABASES {
                while let Err(error) = self.insert(node, name).await {
                    assert_eq!(error.code(), Some(Code::Overloaded), "{what}: {error}");
                }
            }
            node.materialized().await;
        };
        tokio::time::timeout(TIMEOUT, write)
            .await
            .expect("it recovers by itself");
    }

    /// Exactly what was acknowledged is there: a refused write was not applied.
    async fn check(&self, node: &Running, what: &str) {
        let acknowledged = self.acknowledged.lock().expect("no panic").clone();
        for name in DATABASES {
            let mut expected = acknowledged[name].clone();
            expected.sort_unstable();
            let found = node
                .run(
                    name,
                    "SELECT id FROM t WHERE length(hex(content)) = 16000 ORDER BY id",
                )
                .await
                .expect("read");
            let found: Vec<Value> = found.into_iter().flatten().collect();
            let expected: Vec<Value> = expected.into_iter().map(Value::Integer).collect();
            assert_eq!(found, expected, "{what}: {name}");
            let check = node.run(name, "PRAGMA integrity_check").await.expect("checked");
            assert_eq!(check, [[Value::Text("ok".into())]], "{what}: {name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_faulty_object_store_stops_only_writes_and_only_at_the_limit() {
    let quiet = FaultRates::default();
    let troubles = [
        FaultRates {
            lost_request: 1000,
            ..quiet
        },
        FaultRates {
            throttled: 1000,
            ..quiet
        },
        FaultRates {
            garbage: 1000,
            ..quiet
        },
        FaultRates {
            no_bucket: 1000,
            ..quiet
        },
        FaultRates {
            foreign: 1000,
            ..quiet
        },
        FaultRates { hung: 1000, ..quiet },
    ];
    let server = S3Server::start(40).await.expect("a server");
    let dir = tempfile::tempdir().expect("a folder");
    let oracle = Oracle::default();
    let node = Running::start(on_s3(dir.path(), &server, SETTINGS))
        .await
        .expect("starts");
    oracle.prepare(&node).await;
    for faults in troubles {
        let what = format!("{faults:?}");
        server.make(faults);
        oracle.write_until_refused(&node, &what).await;
        server.make(quiet);
        oracle.write_until_taken(&node, &what).await;
    }
    node.stop().await;
    let node = Running::start(on_s3(dir.path(), &server, SETTINGS))
        .await
        .expect("starts again");
    oracle.check(&node, "after all").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_that_exceed_memory_are_read_from_disk_during_a_store_outage() {
    let server = S3Server::start(47).await.expect("a server");
    let dir = tempfile::tempdir().expect("a folder");
    let settings = "page_cache_bytes: 1048576\nmaterialize:\n  age_seconds: 1\n";
    let node = Running::start(on_s3(dir.path(), &server, settings))
        .await
        .expect("starts");
    node.create("large").await;
    let metrics = node.client.text("/metrics").await.expect("metrics");
    let room = crate::observed::sum(&metrics, "orion_disk_cache_room_bytes");
    assert!(
        room > 32e6,
        "the folder for temporary files needs more than 3 GiB of room"
    );
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000) \
                SELECT i, randomblob(3900) AS content FROM n";
    node.run("large", fill).await.expect("20 MB");
    node.materialized().await;
    // That may be said before the version without its overlay is published; a commit is applied behind that.
    node.run("large", "PRAGMA user_version = 1")
        .await
        .expect("written");
    server.make(FaultRates {
        lost_request: 1000,
        ..FaultRates::default()
    });
    let found = node
        .run("large", "SELECT sum(i) FROM t WHERE length(hex(content)) = 7800")
        .await;
    assert_eq!(found.expect("read"), [[Value::Integer(5000 * 5001 / 2)]]);
    let metrics = node.client.text("/metrics").await.expect("metrics");
    assert!(
        crate::observed::sum(&metrics, "orion_disk_cache_hits_total") > 4000.0,
        "{metrics}"
    );
    server.make(FaultRates::default());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_that_starts_without_the_object_store_serves_when_that_is_back() {
    let server = S3Server::start(41).await.expect("a server");
    let dir = tempfile::tempdir().expect("a folder");
    let oracle = Oracle::default();
    let node = Running::start(on_s3(dir.path(), &server, SETTINGS))
        .await
        .expect("starts");
    oracle.prepare(&node).await;
    // In the overlay only: the page that the next insert changes, at least.
    oracle.write(&node, 4).await;
    server.make(FaultRates {
        lost_request: 1000,
        ..FaultRates::default()
    });
    node.stop().await;
    std::fs::remove_dir_all(dir.path().join("data/pages")).expect("the disk cache is deleted");
    let node = Running::start(on_s3(dir.path(), &server, SETTINGS))
        .await
        .expect("starts without it");
    for name in DATABASES {
        let error = node.run(name, "SELECT 1").await;
        let error = error.expect_err("its disk may be outdated");
        assert_eq!(error.kind(), Kind::Unavailable, "{error}");
    }
    let unready = node.client.text("/readyz").await.expect_err("it waits");
    assert!(unready.to_string().contains("only voter"), "{unready}");
    server.make(FaultRates::default());
    node.until_ready().await;
    oracle.write_until_taken(&node, "after the start").await;
    oracle.check(&node, "after the start").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_unreadable_folder_of_objects_stops_only_writes_and_only_at_the_limit() {
    let dir = tempfile::tempdir().expect("a folder");
    let objects = dir.path().join("objects");
    let oracle = Oracle::default();
    let node = Running::start(config(dir.path(), SETTINGS))
        .await
        .expect("starts");
    oracle.prepare(&node).await;
    away::replace_by_file(&objects);
    oracle.write_until_refused(&node, "no folder").await;
    away::bring_back(&objects);
    oracle.write_until_taken(&node, "no folder").await;
    node.stop().await;
    let node = Running::start(config(dir.path(), SETTINGS))
        .await
        .expect("starts again");
    oracle.check(&node, "after all").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_base_is_not_begun_anew() {
    let dir = tempfile::tempdir().expect("a folder");
    let (objects, aside) = (dir.path().join("objects/db"), dir.path().join("aside"));
    let oracle = Oracle::default();
    let node = Running::start(config(dir.path(), &with_bases()))
        .await
        .expect("starts");
    oracle.prepare(&node).await;
    node.stop().await;
    // Changes that need nothing of the base to be written: whole pages, and chains of differences that begin
    // with one.
    let lazy = config(dir.path(), "materialize:\n  age_seconds: 3600\n  pack_bytes: 0\n");
    let node = Running::start(lazy).await.expect("starts");
    for name in DATABASES {
        for i in 0..70 {
            let one = format!("(SELECT id FROM t ORDER BY id LIMIT 1 OFFSET {})", i % 10);
            let update = format!("UPDATE t SET content = randomblob(8000) WHERE id = {one}");
            node.run(name, &update).await.expect("written");
        }
    }
    node.stop().await;
    // The bases alone: on a store that has lost all a node does not start.
    std::fs::rename(&objects, &aside).expect("moved aside");
    let node = Running::start(config(dir.path(), &with_bases()))
        .await
        .expect("starts");
    // Each was looked for to be written, and once more.
    let before = node.requests("list").await;
    let tried = async {
        while node.requests("list").await < before + 2 * DATABASES.len() as u64 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, tried).await.expect("it tries");
    node.stop().await;
    assert!(!objects.exists(), "no empty one was made");
    std::fs::rename(&aside, &objects).expect("mounted again");
    let node = Running::start(config(dir.path(), &with_bases()))
        .await
        .expect("starts again");
    node.materialized().await;
    oracle.check(&node, "mounted again").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_reported_corrupt_until_its_objects_are_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let start = async || {
        Running::start(config(dir.path(), &with_bases()))
            .await
            .expect("starts")
    };
    let node = start().await;
    let app = node.create("app").await;
    node.run("app", "CREATE TABLE t AS SELECT 1 AS v")
        .await
        .expect("written");
    node.materialized().await;
    // Its base is not open any more, and its pages are cached.
    node.stop().await;
    let node = start().await;
    node.run("app", "SELECT * FROM t").await.expect("read");
    let says = async |state, gauge: &str| {
        let said = async {
            while node.client.get_database(&app.name).await.expect("there").state != state {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, said).await.expect(gauge);
        let metrics = node.client.text("/metrics").await.expect("it answers");
        assert!(metrics.lines().any(|line| line == gauge), "{gauge}");
    };
    let (objects, aside) = (dir.path().join("objects/db"), dir.path().join("aside"));
    std::fs::rename(&objects, &aside).expect("moved aside");
    node.run("app", "INSERT INTO t VALUES (2)")
        .await
        .expect("written");
    says(DatabaseState::Corrupt, "orion_databases_corrupt 1").await;
    std::fs::rename(&aside, &objects).expect("brought back");
    says(DatabaseState::Active, "orion_databases_corrupt 0").await;
    node.materialized().await;
    node.stop().await;
}

/// So many voters, of which the first leads. Each has a way of its own to the same objects.
async fn voters(dir: &Path, many: usize) -> Vec<(Running, S3Server)> {
    let peers = Vec::from_iter((0..many).map(|_| free_address()));
    let mut nodes = Vec::<(Running, S3Server)>::new();
    for own in &peers {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let way = match nodes.first() {
            None => S3Server::serve(0, listener, &dir.join("objects")),
            Some((_, first)) => first.another_endpoint(0, listener),
        };
        let way = way.expect("served");
        let peers = Vec::from_iter(peers.iter().map(ToString::to_string));
        let few_pages = "page_cache_bytes: 1048576\ndisk_cache_bytes: 0\n";
        let settings = format!("{SETTINGS}{few_pages}cluster: {{listen: '{own}', peers: {peers:?}}}\n");
        let config = on_s3(&dir.join(own.port().to_string()), &way, &settings);
        let node = Running::start(config).await.expect("starts");
        let members = nodes.len() + 1;
        let all_vote = |group: &Group| {
            !group.changes_voters && group.members.iter().filter(|member| member.votes).count() == members
        };
        nodes.push((node, way));
        for (node, _) in &nodes {
            group_when(node, "all vote", all_vote).await;
        }
    }
    nodes
}

/// Three voters. The last needs the object store to read `app`.
async fn with_a_cold_database(dir: &Path) -> Vec<(Running, S3Server)> {
    let nodes = voters(dir, 3).await;
    let ((leader, _), (follower, _)) = (&nodes[0], &nodes[2]);
    leader.create("app").await;
    let larger_than_the_cache = "CREATE TABLE t AS SELECT randomblob(3000000) AS v";
    leader.run("app", larger_than_the_cache).await.expect("written");
    // A read would not show that the follower has caught up, because a lagging follower forwards it.
    let name = "default".parse().expect("a name");
    let written = leader.client.get_group(&name).await.expect("the group");
    let has_all = |group: &Group| group.applied_index >= written.applied_index;
    group_when(follower, "it has all", has_all).await;
    follower.run("app", "SELECT 1").await.expect("it has a reader");
    follower.materialized().await;
    nodes
}

/// Flips bits all over the middle of each, and not in the index at its end.
fn damage_large_tables(dir: &Path) {
    let mut files = Vec::new();
    crate::flips::find_files(dir, &mut files);
    for path in files
        .iter()
        .filter(|path| path.extension() == Some("sst".as_ref()))
    {
        let mut bytes = std::fs::read(path).expect("a table");
        if let Some(middle) = bytes.get_mut(500_000..2_500_000) {
            middle.iter_mut().step_by(10_000).for_each(|byte| *byte ^= 1);
            std::fs::write(path, bytes).expect("written");
        }
    }
}

fn hangs() -> FaultRates {
    FaultRates {
        hung: 1000,
        ..FaultRates::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_leader_that_stops_or_leaves_hands_over_to_a_member_with_store_access() {
    for leaves in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let mut nodes = voters(dir.path(), 3).await;
        let (leader, _endpoint) = nodes.remove(0);
        let name = "default".parse().expect("a name");
        let group_at = async |node: &Running| node.client.get_group(&name).await.expect("the group");
        // Of equals the one with the higher id would be chosen.
        if group_at(&nodes[0].0).await.node > group_at(&nodes[1].0).await.node {
            nodes.swap(0, 1);
        }
        nodes[1].1.make(hangs());
        if leaves {
            let id = group_at(&leader).await.node.expect("its own");
            leader.client.remove_member(&name, id).await.expect("removed");
        }
        leader.stop().await;
        let group = group_at(&nodes[0].0).await;
        assert_eq!(group.leader, group.node, "leaves: {leaves}");
        for (node, way) in nodes {
            way.make(FaultRates::default());
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_gets_damaged_pages_leaves_the_read_to_the_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = with_a_cold_database(dir.path()).await;
    damage_large_tables(&dir.path().join("objects"));
    let follower = &nodes[2].0;
    // The leader has the blocks that it wrote in SlateDB's cache.
    let read = follower.run("app", "SELECT length(hex(v)) FROM t").await;
    assert_eq!(read.expect("from the leader"), [[Value::Integer(6_000_000)]]);
    let metrics = follower.client.text("/metrics").await.expect("it answers");
    let met = r#"orion_statement_errors_total{code="SQLITE_CORRUPT"} 1"#;
    assert!(metrics.contains(met), "{metrics}");
    for (node, _endpoint) in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_only_follower_without_the_store_soon_forwards_cold_reads_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = with_a_cold_database(dir.path()).await;
    let (follower, way) = &nodes[2];
    way.make(hangs());
    let read = || follower.run("app", "SELECT length(hex(v)) FROM t");
    read().await.expect("after the time-out");
    read().await.expect("from the leader");
    let metric = async |name: &str| {
        let all = follower.client.text("/metrics").await.expect("it answers");
        let value = all
            .lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        value.expect(name)
    };
    assert_eq!(
        metric("orion_sql_threads_busy").await,
        1,
        "its own read still waits"
    );
    let long = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000000) SELECT count(*) FROM n";
    let before = metric("orion_database_reads_total").await;
    follower.run("app", long).await.expect("it needs no page");
    assert!(
        metric("orion_database_reads_total").await > before,
        "and is answered here"
    );
    way.make(FaultRates::default());
    for (node, _endpoint) in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_the_only_member_without_the_store_hands_over() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = voters(dir.path(), 2).await;
    let (first, its_endpoint) = &nodes[0];
    first.create("app").await;
    its_endpoint.make(FaultRates {
        failed: 1000,
        ..FaultRates::default()
    });
    first.run("app", "CREATE TABLE t (v)").await.expect("written");
    let (second, _) = &nodes[1];
    group_when(second, "the other one leads", |group| {
        group.state == RaftState::Leader
    })
    .await;
    first.create("other").await;
    its_endpoint.make(FaultRates::default());
    for (node, _endpoint) in nodes {
        node.stop().await;
    }
}

async fn group_when(node: &Running, what: &str, holds: impl Fn(&Group) -> bool) {
    let name = "default".parse().expect("a name");
    let mut checks = tokio::time::interval(Duration::from_millis(50));
    let wait = async {
        while !node
            .client
            .get_group(&name)
            .await
            .is_ok_and(|group| holds(&group))
        {
            checks.tick().await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect(what);
}
