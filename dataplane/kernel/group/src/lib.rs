//! A replication group.
//!
//! `group` is the replicated state machine with its membership and leadership. `materialize` writes committed
//! pages to the base. `archive` copies the log to the object store and recovers a group from it.

pub mod archive;
pub mod group;
pub mod materialize;
#[cfg(test)]
mod model;
