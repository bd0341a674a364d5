//! MySQL's types, conversions and formats, on the working forms of this crate.
//!
//! A [`Type`](crate::Type) has the nearest base of PostgreSQL, so that other clients can use a column, and
//! [`Traits`] for the rest. MySQL's rules mostly depend on its [`Class`].

pub(crate) mod collation;
pub(crate) mod convert;
pub(crate) mod format;
pub(crate) mod json;
mod tally;
pub(crate) mod temporal;
mod types;

pub use collation::COLLATION;
pub use convert::{Strictness, assign, convert, is_zero_date};
pub use format::text;
pub use tally::{TALLY, Tally};
pub use types::{Class, Name, Traits};

pub(crate) fn install(connection: &rusqlite::Connection) -> rusqlite::Result<()> {
    connection.create_collation(COLLATION, collation::compare)?;
    tally::install(connection)
}
