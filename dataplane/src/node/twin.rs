//! Whether another process is this node already: a data directory was copied, and both copies run.
//!
//! Peers believe a node that says it has moved, and cannot tell it from its copy. So a node looks for itself before it says where it is.
//!
//! LIMIT: a copy is found only at the start, where it answers within a second, and where a membership has its address.

use super::options::Cluster;
use crate::group::Group;
use crate::peer::wire::Known;
use crate::peer::{Links, Member};
use futures::future::join_all;
use std::collections::BTreeSet;

/// Where somebody else answers with this node's id.
///
/// INVARIANT: a copy of a running member takes no calls away from it. Tested by `a_copy_of_a_running_member_does_not_start`.
pub(super) async fn find(group: &Group, links: &Links, cluster: &Cluster) -> Option<String> {
    let own = group.node.0;
    let members = group.known().members;
    if members.iter().all(|member| member.node != own) {
        return None;
    }
    let mut addresses: BTreeSet<String> = members.into_iter().map(|member| member.address).collect();
    addresses.extend(cluster.seeds.iter().cloned());
    let mut answers = ask(links, cluster, addresses.iter()).await;
    // The copy may have been taken for this node after a move, of which this log knows nothing.
    let groups = answers.iter().flat_map(|known| &known.groups);
    let moved: BTreeSet<String> = groups
        .flat_map(|group| &group.members)
        .filter(|member| member.node == own && !addresses.contains(&member.address))
        .map(|member| member.address.clone())
        .collect();
    answers.extend(ask(links, cluster, moved.iter()).await);
    // This very process may be reached by several names, and says the same under all of them.
    let mut nodes = answers.into_iter().filter_map(|known| known.own);
    let twin = nodes.find(|node| node.node == own && node.address != cluster.advertise)?;
    Some(twin.address)
}

/// What those say who answer.
async fn ask(links: &Links, cluster: &Cluster, addresses: impl Iterator<Item = &String>) -> Vec<Known> {
    let others = addresses.filter(|address| !address.is_empty() && **address != cluster.advertise);
    let answers = join_all(others.map(|address| links.ask(address))).await;
    answers.into_iter().flatten().collect()
}
