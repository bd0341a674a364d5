//! Orion's data plane. The way in is "Life of a write" in DESIGN.md: it names a file for each step.

pub(crate) mod alone;
pub(crate) mod archive;
pub mod auth;
#[cfg(test)]
#[path = "../tests/support/authority.rs"]
#[allow(dead_code, reason = "shared with the tests of several nodes")]
mod authority;
#[cfg(test)]
#[path = "../tests/support/away.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod away;
mod background_io;
mod backoff;
pub mod base;
pub mod bench;
pub(crate) mod causes;
mod certificates;
pub mod cli;
pub(crate) mod clock;
pub mod config;
mod cores;
pub mod database;
pub(crate) mod durable;
pub mod entry;
#[cfg(feature = "failpoints")]
pub(crate) mod failpoints;
pub(crate) mod group;
pub mod hrana;
pub mod http;
pub(crate) mod lapse;
#[cfg(test)]
mod layers;
pub(crate) mod listener;
pub mod log;
pub(crate) mod materialize;
pub(crate) mod metrics;
#[cfg(test)]
mod model;
pub mod node;
pub(crate) mod overlay;
pub mod owner;
pub mod page;
pub(crate) mod peer;
pub(crate) mod placement;
mod port;
pub(crate) mod raft;
pub mod room;
pub mod secret;
#[cfg(test)]
mod seed;
pub mod server;
mod signals;
pub mod sql;
pub mod store;
#[cfg(test)]
#[path = "../tests/support/tier.rs"]
mod tier;
mod token_bucket;
pub mod vfs;
pub mod views;
