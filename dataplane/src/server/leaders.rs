//! Tells the HTTP layer which node leads each group, so that it can forward requests that need the leader.

use async_trait::async_trait;
use orion_api::{GroupName, NodeId};
use orion_engine::node::Node;
use orion_http::http::{Leader, Leaders};
use orion_raft::peer::{Link, Peers};
use std::sync::Arc;

pub(super) struct NodeLeaders {
    node: Arc<Node>,
    peers: Arc<Peers>,
}

impl NodeLeaders {
    pub(super) fn new(node: Arc<Node>, peers: Arc<Peers>) -> NodeLeaders {
        NodeLeaders { node, peers }
    }
}

#[async_trait]
impl Leaders for NodeLeaders {
    fn groups(&self) -> Vec<GroupName> {
        let groups = self.node.groups.live();
        groups.iter().map(|group| group.name.clone()).collect()
    }

    fn count_failure(&self) {
        self.node.databases.counters().forwarding_errors.inc();
    }

    fn leader(&self, group: &GroupName) -> Leader {
        let group = self.node.groups.get(group);
        match group.and_then(|group| group.leader()) {
            Some(leader) if leader == self.node.id() => Leader::Here,
            Some(leader) => self.peers.links.to(leader).map_or(Leader::Nobody, Leader::There),
            None => Leader::Nobody,
        }
    }

    fn node(&self, node: NodeId) -> Option<Arc<Link>> {
        self.peers.links.to(node)
    }

    async fn changed(&self, group: &GroupName) {
        match self.node.groups.get(group) {
            Some(group) => group.leader_changed().await,
            None => std::future::pending().await,
        }
    }
}
