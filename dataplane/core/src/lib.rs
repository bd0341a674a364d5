//! Types and utilities that every part of the data plane uses.
//!
//! Pages and their checksums, log entries, the interface between SQLite and the page store (`backend`),
//! memory pools, keys, certificates and clocks. This crate depends on neither SQLite, SlateDB nor Raft.

pub mod alone;
pub mod backend;
pub mod background_io;
pub mod backoff;
pub mod causes;
pub mod certificates;
pub mod clock;
pub mod cores;
pub mod durable;
pub mod entry;
#[cfg(feature = "testing")]
pub mod failpoints;
pub mod incarnation;
pub mod lapse;
pub mod listener;
pub mod page;
pub mod port;
pub mod room;
pub mod secret;
pub mod signals;
pub mod signing_key;
pub mod token_bucket;
