//! A property graph in ordinary tables, and an interpreter that runs plans next to those tables.
//!
//! A query language compiles its text to a [`Plan`] of [`Op`]s over [`Expr`]essions, and brings its own
//! [`Function`]s. This crate knows no syntax. It reaches the database through a [`Host`].

mod error;
mod expr;
mod host;
mod plan;
mod procedure;
mod run;
pub mod store;
#[cfg(feature = "testing")]
pub mod testing;
pub mod value;

pub use error::{Error, Kind, Result};
pub use expr::{Expr, Function, Gather, Quantifier};
pub use host::{Context, Host};
pub use plan::{
    Aggregate, Change, Direction, Fold, Hop, Lookup, Op, Plan, Procedure, Producer, Row, Shortest, Slot,
    SortKey, Source, Walk,
};
pub use procedure::within;
pub use run::{Flow, Sink, run};
pub use value::{Name, Value};
