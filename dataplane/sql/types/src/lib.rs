//! PostgreSQL's types, formats and functions on SQLite's values.
//!
//! Each [`Type`] has one *working form*, which translated statements compute with:
//!
//! | type | working form |
//! |---|---|
//! | integers, booleans and oids | an integer |
//! | floats | a float |
//! | `numeric` | exact decimal text with its scale. Columns store an integer or a float instead. |
//! | dates and times | text, as `2024-03-01 10:00:00.500`. `timestamptz` is in UTC. |
//! | arrays | a JSON array. Elements that are not integers are strings. |
//! | `bytea`, `geometry`, `geography`, `vector` and `halfvec` | a blob |
//! | all others | PostgreSQL's text format |
//!
//! [`text`] and [`binary`] convert from and to the formats of the wire. [`install`] gives a SQLite connection
//! the [`functions`], and collations for the types whose working form does not sort by itself.
//!
//! [`mysql`] has MySQL's rules for the same working forms.

pub mod array;
pub mod binary;
mod bits;
pub mod cast;
mod error;
pub mod functions;
mod json;
mod json_path;
pub mod mysql;
mod network;
mod numeric;
mod raw;
mod search;
mod shapes;
pub mod signature;
mod sqlite;
pub mod text;
mod time;
mod types;
mod vectors;

pub use error::{Error, Result, state};
pub use orion_api::Value;
pub use orion_extension::Fingerprint;
pub use raw::{Raw, raw};
pub use search::search_configurations;
pub use sqlite::install;
pub use time::{Interval, Local, Zone, timestamp_of_micros};
pub use types::{Base, Category, Shape, Type};

use orion_libsqlite as _;
