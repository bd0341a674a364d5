//! The gRPC transport between nodes, shared by all groups.
//!
//! [`Peers`] keeps four connections to each peer, so that urgent messages never queue behind large ones:
//! *control* (heartbeats, votes, read indexes, leadership transfers), *log* (entry streams), *batches* (small
//! forwarded requests) and *bulk* (snapshots, other forwarded requests).
//!
//! Peers are identified by node id. An id belongs to a disk and never changes, but an address may change (see
//! `links.rs`). Every call therefore names the node that it is addressed to.
//!
//! INVARIANT: a node handles only calls that are addressed to it. Otherwise a node that took over an address
//! would have its votes and log positions counted for the previous owner. Tested by
//! `a_call_for_another_node_is_refused`.
//!
//! INVARIANT: members of different incarnations of a group reject each other, which isolates a recovered
//! group from its old members. Tested by `a_call_of_another_incarnation_is_refused`.

mod accept;
mod batch;
mod connect;
mod counters;
mod forward;
mod generated;
mod heartbeat;
mod links;
mod member;
mod network;
mod notices;
mod service;
mod shared_stream;
#[cfg(any(test, feature = "testing"))]
pub mod simulated;
mod snapshot;
mod stalls;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tls;
mod transport;
pub mod wire;

pub use batch::take_if_small;
pub use connect::Caller;
pub use counters::Counters;
pub use forward::{ForwardError, Forwarded, NotDone, OF_CONNECTION, forward_request};
pub use forward::{ForwardTo, Redirect};
pub use links::{Link, Links};
pub use member::{Member, MemberStopped};
pub use network::{Network, Retired};
pub use tls::{Tls, TlsError};

use futures::future::OptionFuture;
use orion_api::{GroupName, NodeId};
use orion_core::thread_safe::{apply, thread_safe};
use parking_lot::RwLock;
use stalls::Stalls;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transport::{Connections, Dial};
use wire::{Hello, KnownGroup, OLDEST_PROTOCOL, PROTOCOL};

/// The runtimes that handle each kind of traffic.
#[derive(Clone, Debug)]
pub struct Threads {
    /// Entries, heartbeats and votes. Using Raft's own runtime saves a thread switch in each direction.
    pub raft: Handle,
    /// Requests of clients, which must not keep heartbeats waiting.
    pub requests: Handle,
    /// Incoming TLS handshakes. On Raft's thread, a flood of them could delay heartbeats and cost the leader
    /// its term.
    pub handshakes: Handle,
}

impl Threads {
    /// The caller's runtime for all.
    pub fn current() -> Threads {
        let here = Handle::current();
        Threads {
            raft: here.clone(),
            requests: here.clone(),
            handshakes: here,
        }
    }
}

/// This node's end of the peer protocol: its registered groups and its connections.
#[apply(thread_safe!)]
pub struct Peers {
    own: Hello,
    members: RwLock<BTreeMap<String, Arc<dyn Member>>>,
    /// Connections to the others.
    pub links: Links,
    /// Directory for incoming snapshots.
    incoming: PathBuf,
    /// Serves client requests that other nodes forward.
    router: OnceLock<axum::Router>,
    /// Forwarded requests in progress. Closed when the node stops.
    forwarded: TaskTracker,
    parked: batch::Parked,
    threads: Threads,
    stalls: Stalls,
    /// Bytes sent to peers.
    pub counters: Counters,
    tls: Option<Tls>,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers")
            .field("own", &self.own)
            .finish_non_exhaustive()
    }
}

/// Why communication with a peer failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address for peers cannot be listened on.
    #[error("cannot listen for peers on {address}; is another server running there?")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// The underlying error.
        #[source]
        source: std::io::Error,
    },
    /// The certificates are unusable.
    #[error("cannot load the peer certificates")]
    Tls(#[from] TlsError),
    /// The peer is reachable, but one side does not trust the other.
    #[error(
        "TLS handshake with {address} failed: {why}; set cluster.tls with certificates from the same CA on all members, or on none"
    )]
    Handshake {
        /// The address of the peer.
        address: String,
        /// Why the handshake failed.
        why: String,
    },
    /// A call did not come through.
    #[error("{address}: {detail}")]
    Call {
        /// The address of the peer.
        address: String,
        /// The cause of the failure.
        detail: String,
    },
}

/// Builds this node's greeting. `address` is where peers reach it.
pub fn own(node: NodeId, address: String, format_level: u32) -> Hello {
    Hello {
        protocol: PROTOCOL,
        oldest_protocol: OLDEST_PROTOCOL,
        node: node.0,
        address,
        release: env!("CARGO_PKG_VERSION").to_owned(),
        format_level,
    }
}

impl Peers {
    /// Creates the transport without connecting. `incoming` is a directory used only for incoming snapshots.
    pub fn new(own: Hello, caller: Caller, incoming: PathBuf, threads: Threads) -> Result<Arc<Peers>, Error> {
        let tls = caller.tls.clone();
        let dial = Box::new(Connections {
            caller,
            threads: threads.clone(),
        });
        Ok(Peers::over(own, dial, incoming, threads, tls))
    }

    fn over(
        own: Hello,
        dial: Box<dyn Dial>,
        incoming: PathBuf,
        threads: Threads,
        tls: Option<Tls>,
    ) -> Arc<Peers> {
        Arc::new(Peers {
            links: Links::new(own.clone(), dial, threads.requests.clone()),
            own,
            members: RwLock::default(),
            incoming,
            router: OnceLock::new(),
            forwarded: TaskTracker::new(),
            parked: batch::Parked::default(),
            threads,
            stalls: Stalls::default(),
            counters: Counters::default(),
            tls,
        })
    }

    /// Calls about this group are answered by `member` from now on.
    pub fn register(&self, group: &GroupName, member: Arc<dyn Member>) {
        self.members.write().insert(group.to_string(), member);
    }

    /// Sets the router that serves forwarded client requests.
    pub fn set_router(&self, router: axum::Router) {
        // Once, at the start of the server.
        let _ = self.router.set(router);
    }

    /// Stops accepting forwarded requests and waits for those in progress.
    pub async fn finish_forwarded(&self) {
        self.forwarded.close();
        self.forwarded.wait().await;
    }

    /// Answers peers until `stop`.
    pub async fn serve(self: Arc<Peers>, listener: TcpListener, stop: CancellationToken) {
        let renewal = OptionFuture::from(self.tls.clone().map(|tls| tls.follow(stop.clone())));
        let serving = service::serve(Arc::clone(&self), listener, stop.clone());
        let stalls = stop.run_until_cancelled(self.stalls.watch());
        let (served, ..) = futures::join!(serving, renewal, stalls);
        if let Err(error) = served {
            tracing::error!(
                error = orion_core::error_chain::text(&error),
                "the peer server has stopped"
            );
        }
    }

    /// This node's certificates, if it has any.
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    fn member(&self, group: &str) -> Option<Arc<dyn Member>> {
        self.members.read().get(group).cloned()
    }

    fn known(&self) -> Vec<KnownGroup> {
        self.members
            .read()
            .values()
            .map(|member| member.known())
            .collect()
    }
}
