//! Forward-only schema migrations, shared by the CLI, the operator and the server's manifest reconciler.
//!
//! [`Migrations`] is an ordered set of SQL files from a folder or a ConfigMap. A [`Runner`] compares it with
//! a database's table `_orion_migrations`, and sends each pending file as one transaction that also adds the
//! file's row to that table. The runner holds no lock and no state outside the database, so it can be killed
//! at any time, and several can run at once.
//!
//! Each subfolder is a [`Feature`] that owns the tables it creates. The runner checks a file against the
//! owners before it sends the file.
//!
//! [`rehearse`] also reports what the files destroy, and an [`Outline`] compares schemas.
//!
//! The folder may have the layout of another tool. Where its meaning is in doubt, the result is a
//! [`Refusal`], which counts only for a database that has yet to run the file.

mod effect;
mod error;
mod executor;
mod files;
mod flyway;
mod history;
mod index;
mod layout;
pub mod lexer;
mod marker;
mod migration;
mod migrations;
mod name;
mod outline;
mod rehearsal;
mod runner;
mod schema;
mod sections;
#[cfg(test)]
mod tests;
mod transaction;
mod undo;

pub use error::{Error, FileError, Refusal};
pub use executor::Executor;
pub use files::Files;
pub use migrations::Migrations;
pub use name::{Feature, FileName};
pub use outline::{Change, Difference, Outline};
pub use rehearsal::{Rehearsal, rehearse};
pub use runner::{Runner, is_transient};
