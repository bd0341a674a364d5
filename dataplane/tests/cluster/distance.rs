//! Voters that are far apart, with the timings for their distance.

use crate::checkers::{integer, surely};
use crate::nodes::{Cluster, Node};
use futures::future::join_all;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use std::time::{Duration, Instant};

/// Inserts rows until `end`, and returns the time that each took. None may fail.
async fn insert_until(node: &Node, end: Instant) -> Vec<Duration> {
    let (client, options, mut times) = (node.client(), SqlOptions::default(), Vec::new());
    while let Some(began) = Some(Instant::now()).filter(|now| *now < end) {
        let insert = Statement::new("INSERT INTO t VALUES (randomblob(100))");
        client.execute(insert, &options).await.expect("a write");
        times.push(began.elapsed());
    }
    times
}

async fn hold_and_replace_the_leader(preset: &str, round_trip: Duration) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let after = |seconds| Instant::now() + Duration::from_secs(seconds);
    let node = &cluster.nodes[leader];
    surely(std::slice::from_ref(&node.url), "CREATE TABLE t (v)").await;
    let set = ["groups", "set-timings", "default", preset];
    let mut rows = tokio::join!(insert_until(node, after(2)), node.db(&set)).0.len();
    let term = node.group().await.expect("the group").term;
    cluster.links.change(|rules| {
        rules
            .iter_mut()
            .flatten()
            .for_each(|rule| rule.latency = round_trip / 2)
    });
    let mut medians = Vec::new();
    for (clients, seconds) in [(1, 3), (16, crate::tier::pick(5, 300))] {
        let end = after(seconds);
        let mut times = join_all((0..clients).map(|_| insert_until(node, end)))
            .await
            .concat();
        times.sort();
        let trips = times[times.len() / 2].div_duration_f64(round_trip);
        println!(
            "{round_trip:?}, {clients} clients: the median of {} writes took {trips:.2} round trips",
            times.len()
        );
        rows += times.len();
        medians.push(times[times.len() / 2]);
    }
    // Concurrent writes do not wait for each other's round trips. The constant allows for a busy machine.
    let allowed = medians[0] + round_trip / 2 + Duration::from_millis(100);
    assert!(medians[1] < allowed, "{round_trip:?}: {medians:?}");
    assert_eq!(node.group().await.expect("the group").term, term);
    let killed = Instant::now();
    cluster.nodes[leader].kill();
    let urls = [cluster.nodes[(leader + 1) % 3].url.clone()];
    surely(&urls, "PRAGMA user_version = 1").await;
    println!(
        "{round_trip:?}: from the leader's kill to a write: {:.1?}",
        killed.elapsed()
    );
    let counted = surely(&urls, "SELECT count(*) FROM t").await;
    assert_eq!(integer(&counted.rows[0], 0), rows as i64);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn distant_voters_hold_their_leader_under_load_and_replace_a_killed_one() {
    tokio::join!(
        hold_and_replace_the_leader("continent", Duration::from_millis(100)),
        hold_and_replace_the_leader("world", Duration::from_millis(260))
    );
}
