//! The lifecycle of a group's databases: create, list, change, drop and purge.
//!
//! A create or drop must be recorded both in the group's log and in the chains in the object store. Each step
//! can be repeated after a crash, by the same request or by another one.

mod create;
mod drop;
mod durability;
mod erase;
mod error;
mod import;
mod last_state;
mod leftovers;
mod lookup;
mod rebuild;
mod revocations;
mod routing;
mod settings;

pub(super) use drop::PURGES_AT_ONCE;
pub use error::LifecycleError;
pub use import::{FileImport, ImportError, NewDatabase};
pub use lookup::{DatabaseInfo, Meant};
