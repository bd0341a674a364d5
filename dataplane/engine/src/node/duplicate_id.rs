//! Whether another process is this node already: a data directory was copied, and both copies run.
//!
//! Peers believe a node that says it has moved, and cannot tell it from its copy. So a node looks for itself before it says where it is.
//!
//! LIMIT: a copy is found only at the start, where it answers within twice `cluster.peer_timeout_ms`, and where a membership has its address.

use super::options::Cluster;
use futures::future::join_all;
use orion_group::group::Group;
use orion_raft::peer::wire::Known;
use orion_raft::peer::{Links, Member};

/// Where somebody else answers with this node's id.
///
/// INVARIANT: a copy of a running member takes no calls away from it. Tested by `a_copy_of_a_running_member_does_not_start`.
pub(super) async fn find(group: &Group, links: &Links, cluster: &Cluster) -> Option<String> {
    let own = group.node.0;
    let members = group.known().members;
    if members.iter().all(|member| member.node != own) {
        return None;
    }
    let addresses = cluster.peers_of(&members);
    let mut answers = ask(links, cluster, addresses.iter()).await;
    // The copy may have been taken for this node after a move, of which this log knows nothing.
    let groups = answers.iter().flat_map(|known| &known.groups);
    let members = groups.flat_map(|group| &group.members);
    let moved = cluster.peers_of(members.filter(|member| member.node == own));
    answers.extend(ask(links, cluster, moved.difference(&addresses)).await);
    // This very process may be reached by several names, and says the same under all of them.
    let mut nodes = answers.into_iter().filter_map(|known| known.own);
    let duplicate = nodes.find(|node| node.node == own && node.address != cluster.advertise)?;
    Some(duplicate.address)
}

/// What those say who answer soon: the start waits for it.
async fn ask(links: &Links, cluster: &Cluster, addresses: impl Iterator<Item = &String>) -> Vec<Known> {
    let asked = addresses.map(|address| tokio::time::timeout(2 * cluster.peer_timeout, links.ask(address)));
    let answers = join_all(asked).await;
    answers.into_iter().flatten().flatten().collect()
}
