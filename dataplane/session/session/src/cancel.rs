//! Lets a client cancel the running statement of one of its connections.
//!
//! A cancel request comes on a new connection, which a load balancer may send to another node. So the process
//! id that a client gets contains a few bits of its node's id, and that node is asked. In a fleet, the
//! other servers are asked too, and each of them asks its own members.

use crate::directory::{Asker, Directory};
use crate::{Call, Members, wire};
use bytes::Bytes;
use futures::future::join_all;
use orion_api::NodeId;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The bits of a process id that come from the node's id. The others are random, like the secret.
const NODE_BITS: i32 = 0x3ff;

/// The route on which a member cancels one of its own connections. The key follows as two segments.
pub const ROUTE: &str = "/_orion/postgres/cancel";

/// How long another server has to answer, and how old the list of those servers may be.
const FLEET_WAIT: Duration = Duration::from_secs(3);

/// A process id and its secret.
pub type Key = (i32, i32);

/// The secret of all connections with this token, on every node.
pub fn secret_of(token: &str) -> i32 {
    let hash = Sha256::new()
        .chain_update("cancel ")
        .chain_update(token)
        .finalize();
    i32::from_le_bytes([hash[0], hash[1], hash[2], hash[3]])
}

/// The connections of this node, by their keys.
pub struct Registry {
    members: Members,
    directory: Option<Arc<Directory>>,
    connections: Mutex<HashMap<Key, Arc<Notify>>>,
}

/// A connection's entry in the [`Registry`].
pub struct Registration {
    registry: Arc<Registry>,
    /// What the client must present.
    pub key: Key,
    /// Wakes the statement that is running. A request between two statements has no effect.
    pub cancelled: Arc<Notify>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut connections = self.registry.connections.lock();
        // Another registration may have the same key. The map has one reference, and this has the other.
        if Arc::strong_count(&std::mem::take(&mut self.cancelled)) == 2 {
            connections.remove(&self.key);
        }
    }
}

impl Registry {
    /// Creates an empty registry.
    pub fn new(members: Members, directory: Option<Arc<Directory>>) -> Arc<Registry> {
        let connections = Mutex::default();
        Arc::new(Registry {
            members,
            directory,
            connections,
        })
    }

    /// Gives a connection its key.
    pub fn register(self: &Arc<Self>) -> Registration {
        self.register_with(self.new_process_id(), rand::random())
    }

    /// Chooses a process id for a connection to this node.
    pub fn new_process_id(&self) -> i32 {
        rand::random::<i32>() & i32::MAX & !NODE_BITS | tag(self.members.own_id())
    }

    /// Like [`Registry::register`], for a protocol whose clients know only the process id. If a connection has that key
    /// already, both are cancelled together.
    pub fn register_with(self: &Arc<Self>, pid: i32, secret: i32) -> Registration {
        let key = (pid, secret);
        let cancelled = Arc::clone(self.connections.lock().entry(key).or_default());
        Registration {
            registry: Arc::clone(self),
            key,
            cancelled,
        }
    }

    /// Cancels the running statement of a connection to any node. The client gets no reply, so a failure cannot be
    /// reported.
    pub async fn cancel(&self, key @ (pid, secret): Key) {
        let (false, Some(directory)) = (self.cancel_in_groups(key).await, &self.directory) else {
            return;
        };
        // A cancel request has no token, so it shares the budget of unknown clients.
        let servers = directory.other_servers(Asker::Unknown, FLEET_WAIT).await;
        let ask = |to| async move {
            let request = wire::request(
                format!("{ROUTE}/{pid}/{secret}").parse().ok()?,
                None,
                Some(Bytes::new()),
            );
            tokio::time::timeout(FLEET_WAIT, directory.relays.send(&to, request))
                .await
                .ok()
        };
        join_all(servers.into_iter().flatten().flatten().map(ask)).await;
    }

    /// The same for a connection to a member of this node's groups. Returns false if none has it.
    pub async fn cancel_in_groups(&self, (pid, secret): Key) -> bool {
        if self.cancel_here((pid, secret)) {
            return true;
        }
        let call = Call {
            route: &format!("{ROUTE}/{pid}/{secret}"),
            caller: None,
            body: Some(Bytes::new()),
            reply_bytes_max: 0,
        };
        let members = self.members.others().into_iter();
        let owners = members.filter(|member| tag(*member) == pid & NODE_BITS);
        let answers = join_all(owners.map(|member| self.members.ask(member, &call))).await;
        answers.iter().any(|answer| matches!(answer, Some(Ok(_))))
    }

    /// Cancels the running statement of a connection to this node. Returns false if it has no such one.
    pub fn cancel_here(&self, key: Key) -> bool {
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
