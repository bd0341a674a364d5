//! Types and utilities that every part of the data plane uses.
//!
//! Pages and their checksums, log entries, the interface between SQLite and the page store (`backend`),
//! memory pools, keys, certificates and clocks. This crate depends on neither SQLite, SlateDB nor Raft.

pub mod backend;
pub mod background_io;
pub mod backoff;
pub mod certificates;
pub mod checked_clock;
pub mod clock;
pub mod contention;
pub mod cores;
pub mod durable;
pub mod encryption;
pub mod entry;
pub mod error_chain;
#[cfg(feature = "testing")]
pub mod failpoints;
pub mod follow;
pub mod incarnation;
pub mod injected_bug;
pub mod listener;
pub mod memory_pool;
pub mod page;
pub mod port;
pub mod replica;
pub mod secret;
pub mod signals;
pub mod signing_key;
pub mod tasks;
pub mod thread_safe;
pub mod token_bucket;
pub mod traffic;
pub mod transfer;
