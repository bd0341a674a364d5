//! Nodes that stall briefly, as they do on a paused host or a throttled disk.

use crate::checkers::surely;
use crate::nodes::Cluster;
use orion_api::admin::Group;
use std::time::Duration;

/// Whether a heartbeat or a pre-vote is read first afterwards is a race.
const ROUNDS: usize = 10;

fn reached(group: &Group, is_reached: bool) -> bool {
    let mut followers = group
        .members
        .iter()
        .filter(|member| Some(member.node) != group.leader);
    followers.all(|member| member.reachable == Some(is_reached))
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_that_stall_together_keep_their_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let term = cluster.nodes[leader].group().await.expect("the group").term;
    let followers = || cluster.nodes.iter().filter(|node| node.number != leader);
    for round in 0..crate::tier::pick(2, ROUNDS) {
        for is_awake in [false, true] {
            followers().for_each(|node| if is_awake { node.wake() } else { node.freeze() });
            let has_noticed = |group: &Group| group.term != term || reached(group, is_awake);
            let group = cluster
                .wait_for_group(leader, "the leader notices", has_noticed)
                .await;
            assert_eq!(group.term, term, "an election in round {round}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_whose_flushes_take_a_second_replace_their_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    for node in &cluster.nodes {
        node.place.delay_flushes(Duration::from_secs(1));
    }
    cluster.nodes[leader].kill();
    let urls = [cluster.nodes[(leader + 1) % 3].url.clone()];
    surely(&urls, "PRAGMA user_version = 1").await;
}
