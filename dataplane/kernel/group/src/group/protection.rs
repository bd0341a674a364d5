//! The one check of a database's protection. Whatever drops a database, or replaces all or part of its
//! content with another state, calls it just before it does so.

use super::Database;
use orion_api::{Code, DatabaseName};

/// A database is protected, so nothing was done.
#[derive(Debug, thiserror::Error)]
#[error(
    "database \"{0}\" is protected against a drop and against the replacement of its content; lift that first, with \
     `orion db unprotect {0}`"
)]
pub struct Protected(DatabaseName);

impl Protected {
    /// The code for clients.
    pub const CODE: Code = Code::ObjectConflict;
}

impl Database {
    /// Fails if the database must keep its content.
    ///
    /// INVARIANT: only statements change the rows of a protected database. Tested by
    /// `protection_covers_every_replacement_and_a_tenant_is_never_reset`.
    pub fn check_unprotected(&self) -> Result<(), Protected> {
        let controls = self.controls.load();
        if controls
            .as_ref()
            .is_some_and(|controls| controls.delete_protection)
        {
            return Err(Protected(self.name.clone()));
        }
        Ok(())
    }
}
