//! Forward-only schema migrations, shared by the CLI, the operator and the server's manifest reconciler.
//!
//! [`Migrations`] is an ordered set of SQL files from a folder or a ConfigMap. A [`Runner`] compares it with
//! a database's table `_orion_migrations`, and sends each pending file as one transaction that also adds the
//! file's row to that table. The runner holds no lock and no state outside the database, so it can be killed
//! at any time, and several can run at once.
//!
//! Each subfolder is a [`Feature`] that owns the tables it creates. The runner checks a file against the
//! owners before it sends the file.

mod effect;
mod error;
mod history;
pub mod lexer;
mod migration;
mod migrations;
mod name;
mod runner;
mod schema;
#[cfg(test)]
mod tests;
mod transaction;

pub use error::{Error, FileError};
pub use migrations::Migrations;
pub use name::{Feature, FileName};
pub use runner::{Runner, is_transient};
