//! A peer on a loopback port, for tests in this crate and in the crates above it.

use super::wire::{OLDEST_PROTOCOL, PROTOCOL};
use super::{Peers, Threads, Tls, own};
use orion_api::NodeId;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Starts a peer that serves until the guard is dropped, and returns it with its address.
pub async fn peer(node: u64, dir: &Path, tls: Option<Tls>) -> (Arc<Peers>, String, DropGuard) {
    peer_of(OLDEST_PROTOCOL..=PROTOCOL, node, dir, tls).await
}

/// Like [`peer`], but supports this range of protocol versions.
pub async fn peer_of(
    protocols: RangeInclusive<u32>,
    node: u64,
    dir: &Path,
    tls: Option<Tls>,
) -> (Arc<Peers>, String, DropGuard) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    let mut own = own(NodeId(node), address.clone(), orion_core::entry::FORMAT_LEVEL);
    (own.oldest_protocol, own.protocol) = protocols.into_inner();
    let threads = Threads::current();
    let peers = Peers::new(own, super::Caller::new(tls), dir.join("incoming"), threads).expect("peers");
    let stop = CancellationToken::new();
    tokio::spawn(Arc::clone(&peers).serve(listener, stop.clone()));
    (peers, address, stop.drop_guard())
}
