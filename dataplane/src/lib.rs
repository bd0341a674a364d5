//! Orion's server and command line. DESIGN.md describes the crates below this one and the life of a write.
//!
//! The modules of those crates that belong to the library's public API are re-exported here.

pub mod cli;
pub mod config;
mod deprecated;
mod metrics;
mod placement;
pub mod server;

pub use deprecated::room;
pub use orion_bench as bench;
pub use orion_core::{entry, memory_pool, page, secret};
pub use orion_engine::{database, node, views};
pub use orion_http::{auth, hrana, http};
pub use orion_raft::log;
pub use orion_sqlite::{sql, vfs};
pub use orion_storage::{base, owner, store};
pub use orion_telemetry as telemetry;
