//! A slow or stopped follower delays no other node, reports its lag, and costs the leader only bounded
//! memory.

use crate::checkers::{same_everywhere, surely};
use crate::nodes::{Cluster, Node};
use std::time::Duration;

/// The most entries that a member lacks, by the leader's metrics.
async fn lag(leader: &Node) -> u64 {
    let metrics = leader.client().text("/metrics").await.expect("metrics");
    let lines = metrics
        .lines()
        .filter(|line| line.starts_with("orion_group_member_lacks_entries{"));
    let values = lines.filter_map(|line| line.rsplit_once(' ')?.1.parse().ok());
    values.max().expect("it leads")
}

/// Bytes of its own memory that a process has.
fn memory(node: &Node) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid().as_raw_nonzero()));
    let status = status.expect("it runs");
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB"));
    kib.expect("it is said").parse::<u64>().expect("a number") << 10
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_quorum_does_not_wait_for_a_slow_follower() {
    const WRITES: u64 = 50;
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let (slow, at_leader) = ((leader + 1) % 3, [cluster.nodes[leader].url.clone()]);
    surely(&at_leader, "CREATE TABLE t (v)").await;
    // Far longer than all of the writes take.
    cluster
        .links
        .change(|rules| rules[leader][slow].delay = Duration::from_secs(60));
    for _ in 0..WRITES {
        surely(&at_leader, "INSERT INTO t VALUES (1)").await;
    }
    assert!(
        lag(&cluster.nodes[leader]).await >= WRITES,
        "all were acknowledged without it"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_stopped_follower_does_not_fill_the_leaders_memory() {
    const MB: u64 = 160;
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = &cluster.nodes[cluster.wait_for_leader().await];
    let (stopped, at_leader) = (&cluster.nodes[(leader.number + 1) % 3], [leader.url.clone()]);
    surely(&at_leader, "CREATE TABLE t (id INTEGER PRIMARY KEY, v)").await;
    stopped.freeze();
    let memory_after_writes = async || {
        for _ in 0..MB {
            surely(&at_leader, "REPLACE INTO t VALUES (1, randomblob(1000000))").await;
        }
        memory(leader)
    };
    // Caches and the log's tail fill first.
    let (full, later) = (memory_after_writes().await, memory_after_writes().await);
    assert!(later < full + MB * 1_000_000 / 2, "from {full} to {later} bytes");
    assert!(lag(leader).await >= 2 * MB);
    stopped.wake();
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    same_everywhere::check(&urls).await;
}
