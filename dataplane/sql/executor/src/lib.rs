//! What the PostgreSQL and MySQL front ends share: it runs the plans of `orion-sql-compiler` on a session.
//!
//! - A [`Stream`] runs statements as Hrana pipelines, so they are authorized, limited and forwarded like
//!   those of any other client.
//! - A [`Belief`] is the schema that a connection translates for, with the node's [`Caches`].
//! - A [`Transaction`] begins in SQLite only when a statement needs it.
//! - [`Limits`] bound the work for one statement.
//! - [`routines`] runs functions, triggers and DO blocks.
//! - [`Memory`] counts what a connection keeps, and an [`Error`] has the SQLSTATE of each cause.

mod error;
mod limits;
mod memory;
mod past;
pub mod routines;
mod schemas;
mod stream;
mod transaction;

pub use error::{Error, state};
pub use limits::Limits;
pub use memory::{Charge, Memory};
pub use past::Present;
pub use schemas::{Belief, Caches, Translation};
pub use stream::{Options, Stream};
pub use transaction::{Begin, Savepoint, Transaction};

/// The time that a statement sees, in microseconds since 1970.
pub fn now_micros() -> i64 {
    let elapsed = std::time::SystemTime::UNIX_EPOCH.elapsed();
    elapsed.map_or(0, |time| time.as_micros() as i64)
}
