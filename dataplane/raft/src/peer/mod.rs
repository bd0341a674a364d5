//! How nodes speak with each other: gRPC, for all groups that two nodes share.
//!
//! To each peer there are three connections, so that what is urgent never stands behind what is large: *control* (heartbeats,
//! votes, read indexes, hand-overs), *log* (streams of entries), and *bulk* (snapshots, forwarded requests).
//!
//! Peers are known by their ids. An id belongs to a disk and never changes, the address of a node may: it comes from the
//! group's membership, and from the node itself when it greets (`links.rs`). Each call names the node that it means.
//!
//! INVARIANT: a node answers only calls that are meant for it. An address that another node has now would otherwise give
//! its votes and its log positions for those of the one that was there. Tested by `a_call_for_another_node_is_refused`.
//! INVARIANT: members of different incarnations of a group refuse each other: to one that was recovered the old members are
//! strangers. Tested by `a_call_of_another_incarnation_is_refused`.

mod accept;
mod connect;
mod counters;
mod forward;
mod generated;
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

/// Whose threads do what.
#[derive(Clone, Debug)]
pub struct Threads {
    /// Entries, heartbeats, votes: a connection of another runtime would be one more hand-over between threads each way.
    pub raft: Handle,
    /// Requests of clients, which must not keep heartbeats waiting.
    pub requests: Handle,
    /// Of connections that come in. On Raft's thread a stranger's 120 a second, with a key of RSA, cost the leader its term.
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

/// This node among its peers: what it answers, and its connections.
pub struct Peers {
    own: Hello,
    members: RwLock<BTreeMap<String, Arc<dyn Member>>>,
    /// Connections to the others.
    pub links: Links,
    /// Where snapshots lie while they arrive.
    incoming: PathBuf,
    /// Answers requests of clients that other nodes pass on.
    router: OnceLock<axum::Router>,
    /// Those that are being answered; closed when the node stops.
    forwarded: TaskTracker,
    threads: Threads,
    stalls: Stalls,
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

/// Why nodes cannot speak with each other.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address for peers cannot be listened on.
    #[error("cannot listen for peers on {address}; is another server running there?")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// The certificates do not serve.
    #[error("the certificates for peers")]
    Tls(#[from] TlsError),
    /// Somebody is there, and the two do not believe each other.
    #[error(
        "no TLS with {address}: {why}; all members have certificates of one authority in cluster.tls, or none has"
    )]
    Handshake {
        /// Who was called.
        address: String,
        /// What does not fit.
        why: String,
    },
    /// A call did not come through.
    #[error("{address}: {detail}")]
    Call {
        /// Who was called.
        address: String,
        /// What came back instead of an answer.
        detail: String,
    },
}

/// What this release says of the node that it runs: `address` is where peers reach it.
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
    /// Nobody is connected yet. `incoming` is a folder of its own.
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
            links: Links::new(own.clone(), dial),
            own,
            members: RwLock::default(),
            incoming,
            router: OnceLock::new(),
            forwarded: TaskTracker::new(),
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

    /// Requests of clients that other nodes pass on are answered by `router` from now on.
    pub fn set_router(&self, router: axum::Router) {
        // Once, at the start of the server.
        let _ = self.router.set(router);
    }

    /// No more requests of clients are taken from other nodes; waits until those that were taken are answered.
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
                "peers are not answered any more"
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
