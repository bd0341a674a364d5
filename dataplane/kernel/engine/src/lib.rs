//! Databases on a running node, independent of any client protocol.
//!
//! `database` has the commit queue, the readers and the SQL threads. `node` starts the groups and manages the
//! life cycle of databases. `views` are the system views.

pub mod database;
pub mod node;
pub mod standby;
pub mod views;
