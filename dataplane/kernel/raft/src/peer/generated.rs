//! The gRPC client and server that `build.rs` generates.

#![allow(missing_docs, unused_qualifications, clippy::all, clippy::unwrap_used)]

include!(concat!(env!("OUT_DIR"), "/orion.peer.v1.Peer.rs"));
