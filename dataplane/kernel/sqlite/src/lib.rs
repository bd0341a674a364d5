//! SQLite on top of a page store.
//!
//! `vfs` gives SQLite the pages of one version and collects the pages that a transaction changes. It holds
//! all unsafe code of the product. `sql` runs statements on such a connection, within limits and under the
//! authorizer.

pub mod sql;
pub mod vfs;

// The tests run with the extensions of a default build.
#[cfg(test)]
use {orion_functions as _, orion_sql_types as _};
