//! Raft, its log on disk, and the transport between nodes.
//!
//! `raft` configures openraft and adds the leader lease. `log` is the write-ahead log that all groups of a
//! node share. `peer` is the gRPC protocol between nodes.

pub mod log;
pub mod peer;
pub mod raft;
