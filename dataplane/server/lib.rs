//! Orion's server and command line. DESIGN.md describes the crates below this one and the life of a write.

pub mod cli;
pub mod config;
mod metrics;
mod released;
pub mod server;
mod wings;

#[cfg(feature = "bench")]
pub use released::bench;
pub use released::{
    auth, base, database, entry, hrana, http, log, memory_pool, node, owner, page, room, secret, sql, store,
    telemetry, vfs, views,
};
