//! Cancel requests.
//!
//! A cancel request comes on a new connection, which a load balancer may send to another node. So the process
//! id that a client gets contains a few bits of its node's id, and that node is asked.

use axum::extract::{Path, State};
use axum::routing::post;
use axum::{Extension, Router};
use futures::future::join_all;
use http::{Request, StatusCode};
use orion_api::NodeId;
use orion_engine::node::Node;
use orion_raft::peer::{Forwarded, forward_request};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// The bits of a process id that come from the node's id. The others are random, like the secret.
const NODE_BITS: i32 = 0x3ff;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// A process id and its secret.
type Key = (i32, i32);

/// The connections of this node, by their keys.
pub(crate) struct Registry {
    node: Weak<Node>,
    tag: i32,
    connections: Mutex<HashMap<Key, Arc<Notify>>>,
}

/// A connection's entry in the [`Registry`].
pub(crate) struct Registration {
    registry: Arc<Registry>,
    pub key: Key,
    /// Wakes the statement that is running. A request between two statements has no effect.
    pub cancelled: Arc<Notify>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.connections.lock().remove(&self.key);
    }
}

impl Registry {
    pub fn new(node: &Arc<Node>) -> Arc<Registry> {
        Arc::new(Registry {
            node: Arc::downgrade(node),
            tag: tag(node.id()),
            connections: Mutex::default(),
        })
    }

    pub fn router(self: &Arc<Self>) -> Router {
        let router = Router::new().route("/_orion/postgres/cancel/{pid}/{secret}", post(from_peer));
        router.with_state(Arc::clone(self))
    }

    pub fn register(self: &Arc<Self>) -> Registration {
        let pid = rand::random::<i32>() & i32::MAX & !NODE_BITS | self.tag;
        let (key, cancelled) = ((pid, rand::random()), Arc::<Notify>::default());
        self.connections.lock().insert(key, Arc::clone(&cancelled));
        Registration {
            registry: Arc::clone(self),
            key,
            cancelled,
        }
    }

    /// Cancels the running statement of a connection to any member of this node's groups.
    pub async fn cancel(&self, (pid, secret): Key) {
        let Some(node) = self.node.upgrade().filter(|_| !self.cancel_here((pid, secret))) else {
            return;
        };
        let mut members = HashSet::new();
        for hosted in node.all_hosted().iter() {
            let metrics = hosted.group.metrics();
            members.extend(
                metrics
                    .membership_config
                    .membership()
                    .nodes()
                    .map(|(id, _)| NodeId(*id)),
            );
        }
        members.retain(|member| *member != node.id() && tag(*member) == pid & NODE_BITS);
        let node = &node;
        let ask = |member| async move {
            let link = node.peers()?.links.to(member)?;
            let request = Request::post(format!("/_orion/postgres/cancel/{pid}/{secret}"));
            forward_request(&link, request.body(Default::default()).ok()?)
                .await
                .ok()
                .map(drop)
        };
        // The protocol has no reply to a cancel request, so a failure cannot be reported.
        let _ = tokio::time::timeout(PEER_TIMEOUT, join_all(members.into_iter().map(ask))).await;
    }

    fn cancel_here(&self, key: Key) -> bool {
        self.connections
            .lock()
            .get(&key)
            .inspect(|it| it.notify_waiters())
            .is_some()
    }
}

fn tag(node: NodeId) -> i32 {
    node.0 as i32 & NODE_BITS
}

async fn from_peer(
    State(registry): State<Arc<Registry>>,
    peer: Option<Extension<Forwarded>>,
    Path(key): Path<Key>,
) -> StatusCode {
    match peer.is_some() && registry.cancel_here(key) {
        true => StatusCode::OK,
        false => StatusCode::NOT_FOUND,
    }
}
