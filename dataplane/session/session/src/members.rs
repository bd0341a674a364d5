//! The other [`Members`] of a node's groups: who leads, and calls to each of them.

use crate::forward::{Leader, Leaders};
use crate::{Caller, wire};
use async_trait::async_trait;
use axum::body::Body;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use orion_api::client::{Client, Handler, PendingReply};
use orion_api::error::ErrorBody;
use orion_api::{Code, GroupName, NodeId, hrana};
use orion_engine::node::Node;
use orion_raft::peer::{Link, forward_request};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long a member has to answer a [`Call`].
const TIMEOUT: Duration = Duration::from_secs(2);

/// A node's view of its peers. It does not keep the node alive.
#[derive(Clone)]
pub struct Members {
    id: NodeId,
    node: Weak<Node>,
}

/// A call that one member answers by itself, without forwarding it.
pub struct Call<'a> {
    /// The path of its route.
    pub route: &'a str,
    /// The client on whose behalf it is made.
    pub caller: Option<&'a Caller>,
    /// `None` for a query.
    pub body: Option<Bytes>,
    /// The size limit for the answer.
    pub reply_bytes_max: usize,
}

impl Members {
    /// The peers of `node`. There are none if it runs without a cluster.
    pub fn of(node: &Arc<Node>) -> Members {
        Members {
            id: node.id(),
            node: Arc::downgrade(node),
        }
    }

    /// The id of this node.
    pub fn own_id(&self) -> NodeId {
        self.id
    }

    /// The other members of all of this node's groups.
    pub fn others(&self) -> BTreeSet<NodeId> {
        let mut members = BTreeSet::new();
        for group in self.node.upgrade().iter().flat_map(|node| node.groups.live()) {
            let config = group.metrics().membership_config;
            members.extend(config.membership().nodes().map(|(id, _)| NodeId(*id)));
        }
        members.remove(&self.id);
        members
    }

    /// Returns a member's answer or its error, or `None` if it does not respond in time.
    pub async fn ask(&self, member: NodeId, call: &Call<'_>) -> Option<Result<Bytes, hrana::Error>> {
        let request = wire::request(call.route.parse().ok()?, call.caller, call.body.clone());
        let link = self.node(member)?;
        let ask = async {
            let reply = forward_request(&link, request).await.ok()?;
            let answer = wire::read(reply, call.reply_bytes_max).await;
            Some(answer.map(|it| it.body).map_err(|it| it.error))
        };
        tokio::time::timeout(TIMEOUT, ask).await.ok()?
    }

    /// A client of another member's API, over the connection between the nodes.
    pub fn client(&self, member: NodeId) -> Option<Client> {
        Some(Client::in_process(Arc::new(Peer(self.node(member)?))))
    }
}

#[async_trait]
impl Leaders for Members {
    fn groups(&self) -> Vec<GroupName> {
        let groups = self.node.upgrade().map(|node| node.groups.live());
        groups.iter().flatten().map(|group| group.name.clone()).collect()
    }

    fn count_failure(&self) {
        if let Some(node) = self.node.upgrade() {
            node.databases.counters().forwarding_errors.inc();
        }
    }

    fn leader(&self, group: &GroupName) -> Leader {
        let leader = self
            .node
            .upgrade()
            .and_then(|node| node.groups.get(group)?.leader());
        match leader {
            Some(leader) if leader == self.id => Leader::Here,
            Some(leader) => self.node(leader).map_or(Leader::Nobody, Leader::There),
            None => Leader::Nobody,
        }
    }

    fn node(&self, node: NodeId) -> Option<Arc<Link>> {
        self.node.upgrade()?.peers()?.links.to(node)
    }

    async fn changed(&self, group: &GroupName) {
        match self.node.upgrade().and_then(|node| node.groups.get(group)) {
            Some(group) => group.leader_changed().await,
            None => std::future::pending().await,
        }
    }
}

struct Peer(Arc<Link>);

impl std::fmt::Debug for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Peer")
    }
}

impl Handler for Peer {
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply {
        let link = Arc::clone(&self.0);
        Box::pin(async move {
            let reply = forward_request(&link, request.map(Body::new)).await;
            let reply = reply.unwrap_or_else(|error| {
                let body = ErrorBody::new(Code::Unavailable, error.to_string());
                (StatusCode::SERVICE_UNAVAILABLE, axum::Json(body)).into_response()
            });
            reply.map(|body| body.map_err(std::io::Error::other).boxed_unsync())
        })
    }
}
