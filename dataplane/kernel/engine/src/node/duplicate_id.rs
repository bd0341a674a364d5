//! Detects a duplicate node id, which occurs when a data directory was copied and both copies run.
//!
//! Peers trust a node that reports a new address, and cannot distinguish it from a copy. So a node searches
//! for its own id before it announces its address.
//!
//! LIMIT: a copy is detected only at startup, only if it responds within twice `cluster.peer_timeout_ms`, and
//! only if a membership lists its address.

use super::options::Cluster;
use futures::future::join_all;
use orion_group::group::Group;
use orion_raft::peer::wire::Known;
use orion_raft::peer::{Links, Member};

/// Returns the address of another process with this node's id, if there is one.
///
/// INVARIANT: a copy of a running member does not take over its traffic. Tested by
/// `a_copy_of_a_running_member_does_not_start`.
pub(super) async fn find(group: &Group, links: &Links, cluster: &Cluster) -> Option<String> {
    let own = group.node.0;
    let members = group.known().members;
    if members.iter().all(|member| member.node != own) {
        return None;
    }
    let addresses = cluster.peers_of(&members);
    let mut answers = ask(links, cluster, addresses.iter()).await;
    // The peers may know this id under a newer address that this node's log does not have.
    let groups = answers.iter().flat_map(|known| &known.groups);
    let members = groups.flat_map(|group| &group.members);
    let moved = cluster.peers_of(members.filter(|member| member.node == own));
    answers.extend(ask(links, cluster, moved.difference(&addresses)).await);
    // This process may be reachable under several names, but always advertises the same address.
    let mut nodes = answers.into_iter().filter_map(|known| known.own);
    let duplicate = nodes.find(|node| node.node == own && node.address != cluster.advertise)?;
    Some(duplicate.address)
}

/// Queries the addresses with a short timeout, because startup waits for the result.
async fn ask(links: &Links, cluster: &Cluster, addresses: impl Iterator<Item = &String>) -> Vec<Known> {
    let asked = addresses.map(|address| tokio::time::timeout(2 * cluster.peer_timeout, links.ask(address)));
    let answers = join_all(asked).await;
    answers.into_iter().flatten().flatten().collect()
}
