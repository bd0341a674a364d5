//! Successive reads on different members never return older data than an earlier read did.

use crate::checkers::{Observed, ask, at, integer, surely};
use crate::environment::Environment;
use crate::nodes::{Cluster, Node, TIMEOUT};
use orion_api::admin::Group;
use orion_api::client::{Error, SqlOptions};
use orion_api::hrana::{Outcome, PipelineReply, PipelineRequest, ReadPolicy, Request, Statement};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Clients that read at once.
const READERS: usize = 8;

const COUNT: &str = "SELECT count(*) FROM t";

fn local() -> SqlOptions {
    SqlOptions {
        read_policy: Some(ReadPolicy::Local),
        ..SqlOptions::default()
    }
}

async fn count(url: &str, options: &SqlOptions) -> Option<i64> {
    let told = ask(&at(url), Statement::new(COUNT), options).await;
    told.done().map(|(result, _)| integer(&result.rows[0], 0))
}

/// The first node makes the group, and applies late.
#[tokio::test(flavor = "multi_thread")]
async fn the_leader_shows_all_that_a_follower_showed() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::prepare(dir.path(), 3).await;
    cluster.nodes[0].orders = vec![("ORION_SLOW_AT", "machine::commit:200".to_owned())];
    cluster.found_at(0).await;
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_until_ready().await;
    surely(
        &[cluster.nodes[0].url.clone()],
        "CREATE TABLE t (id INTEGER PRIMARY KEY)",
    )
    .await;
    let (leader, follower) = (cluster.nodes[0].url.clone(), cluster.nodes[1].url.clone());
    let strong = SqlOptions::default();
    for _ in 0..8 {
        let node = at(&leader);
        let insert = ask(&node, Statement::new("INSERT INTO t DEFAULT VALUES"), &strong);
        let reads = async {
            for _ in 0..10 {
                let Some(shown) = count(&follower, &strong).await else {
                    continue;
                };
                let Some(then) = count(&leader, &strong).await else {
                    continue;
                };
                assert!(
                    then >= shown,
                    "the follower showed {shown}, and then the leader {then}"
                );
            }
        };
        let (told, ()) = tokio::join!(insert, reads);
        assert!(matches!(told, Observed::Done(_)), "{told:?}");
    }
}

/// The followers accept a write. Their responses reach the leader one after the other, long after it was
/// replaced, and nothing else does. The first response makes it send a commit notice to the second follower.
/// The second response must not count as a response to that notice.
#[tokio::test(flavor = "multi_thread")]
async fn an_answer_to_an_earlier_append_confirms_no_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let old = cluster.wait_for_leader().await;
    let others = [(old + 1) % 3, (old + 2) % 3];
    let strong = SqlOptions::default();
    let before = cluster.nodes[old]
        .group()
        .await
        .expect("the group")
        .last_log_index;
    cluster
        .links
        .change(|rules| others.iter().for_each(|other| rules[*other][old].cut = true));
    let client = at(&urls[old]);
    let write = ask(&client, Statement::new("INSERT INTO t DEFAULT VALUES"), &strong);
    let replacing = async {
        for node in [old, others[0], others[1]] {
            let has_it = |group: &Group| group.last_log_index > before;
            cluster
                .wait_for_group(node, "the write is in its log", has_it)
                .await;
        }
        cluster.links.change(|rules| {
            for other in others {
                rules[old][other].cut = true;
                rules[other][old].calls_cut = true;
            }
        });
        surely(&[urls[others[0]].clone()], "INSERT INTO t DEFAULT VALUES").await;
        let shown = count(&urls[others[0]], &strong).await.expect("a new leader");
        assert_eq!(shown, 2, "both writes");
        let stop = CancellationToken::new();
        let ended = AtomicUsize::new(0);
        let reading = (0..READERS).map(|_| async {
            while !stop.is_cancelled() {
                if let Some(then) = count(&urls[old], &strong).await {
                    assert!(then >= shown, "{shown} were shown, and then {then}");
                }
                ended.fetch_add(1, Ordering::Relaxed);
            }
        });
        let hearing = async {
            let hear = |from: usize| cluster.links.change(|rules| rules[from][old].cut = false);
            hear(others[0]);
            // One follower's response commits the write, and the leader notifies the other. If the connection
            // is lost by now, all reads are refused, which the test also observes.
            while ended.load(Ordering::Relaxed) < READERS {
                let group = cluster.nodes[old].group().await;
                if group.is_ok_and(|group| group.applied_index > before) {
                    break;
                }
            }
            hear(others[1]);
            stop.cancel();
        };
        tokio::join!(futures::future::join_all(reading), hearing);
    };
    tokio::join!(write, replacing);
}

/// A follower that is cut off, and whose machine sleeps: its copy is older than its monotonic clock says.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_gets_older_while_its_machine_sleeps() {
    const HOUR: Duration = Duration::from_secs(3600);
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start_on(Environment::default(), dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    surely(&[cluster.nodes[leader].url.clone()], "CREATE TABLE t (id)").await;
    let sleeper = (leader + 1) % 3;
    let url = cluster.nodes[sleeper].url.clone();
    count(&url, &SqlOptions::default())
        .await
        .expect("the leader confirms what it has");
    cluster.links.isolate(sleeper);
    let bounded = SqlOptions {
        read_policy: Some(ReadPolicy::BoundedStaleness),
        max_staleness: Some(HOUR),
        ..SqlOptions::default()
    };
    assert_eq!(count(&url, &bounded).await, Some(0), "not an hour ago");
    cluster.nodes[sleeper].place.set_clocks(2 * 3_600_000, 0);
    let until = Instant::now() + TIMEOUT;
    while count(&url, &bounded).await.is_some() {
        assert!(Instant::now() < until, "a copy of two hours ago is served");
    }
    // Back among the others it learns what is new.
    cluster.links.heal();
    let until = Instant::now() + TIMEOUT;
    while count(&url, &bounded).await.is_none() {
        assert!(Instant::now() < until, "it never learns how new it is");
    }
}

/// On its old schema these would have nothing to do, or would not compile.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_lags_acknowledges_no_write() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let at_leader = [cluster.nodes[leader].url.clone()];
    surely(&at_leader, "CREATE TABLE t (id)").await;
    let lags = (leader + 1) % 3;
    let url = &cluster.nodes[lags].url;
    assert_eq!(count(url, &SqlOptions::default()).await, Some(0));
    cluster.links.isolate(lags);
    surely(&at_leader, "ALTER TABLE t RENAME TO u").await;
    let local = local();
    let writes = [
        "CREATE TABLE IF NOT EXISTS t (id)",
        "DROP TABLE IF EXISTS u",
        "INSERT INTO u VALUES (1)",
    ];
    let refused = writes.map(async |sql| {
        let told = ask(&at(url), Statement::new(sql), &local).await;
        assert!(told.done().is_none(), "{sql}");
    });
    futures::future::join_all(refused).await;
    assert_eq!(count(url, &local).await, Some(0), "it still reads");
}

const OWN_CONNECTION: &str = "CREATE TEMP TABLE own (a)";
const DELETE: &str = "WITH gone (id) AS (VALUES (1)) DELETE FROM t WHERE id IN gone";

/// Returns a partitioned leader that lacks row 1 of `t`, and the baton of a stream on it that began with
/// `first`.
async fn replaced_leader(cluster: &Cluster, first: &str, options: &SqlOptions) -> (String, Option<String>) {
    let old = cluster.wait_for_leader().await;
    let url = cluster.nodes[old].url.clone();
    surely(std::slice::from_ref(&url), "CREATE TABLE t (id)").await;
    let opened = on_stream(&url, None, &[first], options).await;
    cluster.links.isolate(old);
    let other = [cluster.nodes[(old + 1) % 3].url.clone()];
    surely(
        &other,
        "INSERT INTO t SELECT 1 WHERE NOT EXISTS (SELECT * FROM t)",
    )
    .await;
    (url, opened.expect("a stream").baton)
}

async fn on_stream(
    url: &str,
    baton: Option<String>,
    statements: &[&str],
    options: &SqlOptions,
) -> Result<PipelineReply, Error> {
    let requests = statements
        .iter()
        .map(|sql| Request::Execute(Statement::new(*sql)))
        .collect();
    at(url)
        .pipeline(&PipelineRequest { baton, requests }, options)
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_leader_acknowledges_no_write_that_finds_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let local = local();
    let (url, baton) = replaced_leader(&cluster, OWN_CONNECTION, &local).await;
    let (alone, of_stream) = tokio::join!(
        on_stream(&url, None, &[DELETE], &local),
        on_stream(&url, baton, &[DELETE], &local)
    );
    assert!(alone.is_err() && of_stream.is_err(), "{alone:?} {of_stream:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_lock_from_a_replaced_leader_is_good_for_one_transaction_only() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let local = local();
    let (url, baton) = replaced_leader(&cluster, "BEGIN IMMEDIATE", &local).await;
    let reply = on_stream(&url, baton, &["COMMIT", DELETE], &local).await;
    let is_done = |reply: &PipelineReply| matches!(reply.results[1], Outcome::Ok(_));
    assert!(!reply.as_ref().is_ok_and(is_done), "{reply:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_leader_knows_how_old_its_copy_is() {
    const HOUR: Duration = Duration::from_secs(3600);
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let bounded = SqlOptions {
        max_staleness: Some(HOUR),
        ..SqlOptions::default()
    };
    let leader = &cluster.nodes[cluster.wait_for_leader().await].url;
    on_stream(leader, None, &["SELECT 1"], &bounded)
        .await
        .expect("it leads");
    let (url, baton) = replaced_leader(&cluster, OWN_CONNECTION, &bounded).await;
    for baton in [None, baton] {
        let reply = on_stream(&url, baton, &[COUNT], &bounded)
            .await
            .expect("not an hour old");
        let freshness = reply.orion.and_then(|orion| orion.freshness).expect("it is said");
        let age = Duration::from_millis(freshness.staleness_ms);
        assert!(!age.is_zero() && age < HOUR, "{age:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_answer_reads_themselves_and_forward_writes_in_one_hop() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leads = cluster.wait_for_leader().await;
    let [leader, one, other] = [0, 1, 2].map(|next| &cluster.nodes[(leads + next) % 3]);
    let id = async |node: &Node| {
        node.group()
            .await
            .expect("the group")
            .node
            .expect("its own")
            .to_string()
    };
    let answer = async |node: &Node, sql: &str, options: &SqlOptions| {
        let told = ask(&node.client(), Statement::new(sql), options).await;
        told.done().expect(sql).1.orion.expect("who answered")
    };
    let written = answer(one, "CREATE TABLE t (v)", &SqlOptions::default()).await;
    assert_eq!(
        (written.node, written.forwarded_from),
        (id(leader).await, Some(id(one).await))
    );
    // The write needed only two nodes, and a lagging node would forward reads.
    let applied = leader.group().await.expect("the group").applied_index;
    let has_all = cluster.wait_for_group((leads + 2) % 3, "it has all", |group| {
        group.applied_index >= applied
    });
    has_all.await;
    for policy in [
        ReadPolicy::Session,
        ReadPolicy::Strong,
        ReadPolicy::RevocationSafe,
        ReadPolicy::BoundedStaleness,
        ReadPolicy::Local,
    ] {
        let options = SqlOptions {
            read_policy: Some(policy),
            session_token: written.session_token.clone(),
            max_staleness: Some(TIMEOUT),
            ..SqlOptions::default()
        };
        let read = answer(other, COUNT, &options).await;
        assert_eq!(
            (read.node, read.forwarded_from),
            (id(other).await, None),
            "{policy}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_on_a_follower_are_throttled_for_a_neighbour_whose_writes_it_only_forwards() {
    const LONG: &str =
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT max(i) FROM n";
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let follower = &cluster.nodes[(cluster.wait_for_leader().await + 1) % 3];
    follower.db(&["create", "busy"]).await;
    let urls = std::slice::from_ref(&follower.url);
    surely(urls, "CREATE TABLE t (v)").await;
    // The quota applies for a second after that statement was tried as a read.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (busy, until) = (at(&follower.url).with_database("busy"), Instant::now() + TIMEOUT);
    let options = SqlOptions::default();
    let write = async {
        loop {
            surely(urls, "INSERT INTO t VALUES (1)").await;
        }
    };
    let read = async {
        let never = "orion_sql_heavy_rest_microseconds_total 0";
        let metrics = async || at(&follower.url).text("/metrics").await.expect("metrics");
        assert!(metrics().await.lines().any(|line| line == never));
        while metrics().await.lines().any(|line| line == never) {
            assert!(Instant::now() < until, "the reads are not throttled");
            let reads = (0..8).map(|_| ask(&busy, Statement::new(LONG), &options));
            futures::future::join_all(reads).await;
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
}
