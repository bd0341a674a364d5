//! Databases of a group come and go: create, list, change, drop, purge.
//!
//! Both the group's log and the chains in the object store have to know of a create or a drop. Each step may be repeated after a crash, by the
//! same request or by another one.

mod create;
mod drop;
mod error;
mod import;
mod lookup;
mod routing;
mod settings;

pub(super) use drop::PURGES_AT_ONCE;
pub use error::LifecycleError;
pub use import::{FileImport, ImportError};
pub use lookup::{DatabaseInfo, Meant};
