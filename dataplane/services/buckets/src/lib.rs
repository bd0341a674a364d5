//! Buckets: registers, sets and counters that converge between databases.
//!
//! - `state` is the CRDT of one key. It is pure.
//! - `store` keeps buckets, keys and peers in ordinary tables.
//! - `routes` serves clients and peers. Each change is one transaction.
//! - `peer` has the messages, addresses and credentials of peers.
//! - `background` runs on the leader. It sends changed keys to peers, and removes expired ones.

mod background;
mod job;
mod json;
mod peer;
mod routes;
mod state;
mod store;

use background::Background;
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use std::sync::Arc;
use url::Url;

/// The buckets of a node.
pub struct Server {
    background: Arc<Background>,
}

impl Server {
    /// Starts the background work, which runs until `stop`. Peers must lie under one of `peer_urls`.
    pub fn start(node: &Node, peer_urls: Vec<Url>, tasks: Tasks) -> Arc<Server> {
        let background = Background::start(node, peer::AllowList(peer_urls), tasks);
        Arc::new(Server { background })
    }

    /// Returns the HTTP routes.
    pub fn routes(self: &Arc<Self>) -> orion_web::Routes {
        routes::all(self)
    }
}

/// The wall clock, in Unix milliseconds.
fn now_ms() -> i64 {
    orion_core::clock::now_ms().cast_signed()
}
