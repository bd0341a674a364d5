//! The SQL functions that Orion adds for places, time series, graphs and text.
//!
//! This crate only defines them. `orion-sqlite` registers a function on a connection when a statement first
//! names it, and provides the [`Host`].
//!
//! Indexes, checks and generated columns store results of the scalar functions, so a release must not change
//! them. No name here is that of a function of SQLite or libSQL.

mod call;
mod graph;
mod places;
mod series;
mod text;

pub use call::{Call, Error, Host, Result};
pub use places::{SPATIAL_INDEX, shape_of};
pub use text::{NOCASE, compare_ignoring_case};

use rusqlite::types::Value;
use std::ops::RangeInclusive;

/// A deterministic function without side effects.
pub struct Function {
    /// Its names in lower case, separated by spaces.
    names: &'static str,
    /// The numbers of arguments that it takes.
    pub arguments: RangeInclusive<usize>,
    /// What it does.
    pub body: Body,
}

/// The kinds of functions.
#[derive(Clone, Copy)]
pub enum Body {
    /// Computes a value. It is not called if an argument is NULL, and the result is then NULL.
    Scalar(fn(&Call<'_>) -> Result<Value>),
    /// Starts an aggregate, which can also be used with OVER.
    Aggregate(fn() -> Box<dyn Aggregate>),
    /// Starts a function that needs OVER, and that ignores the window's own frame.
    Window(Frame, fn() -> Box<dyn Aggregate>),
}

/// The rows that a window function sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Frame {
    /// Those from the start of the partition to the current one.
    UpToRow,
    /// Those from the current one to the end of the partition.
    FromRow,
}

/// The state of an aggregate for one group or window.
pub trait Aggregate: Send {
    /// Adds a row.
    fn add(&mut self, row: &Call<'_>) -> Result<()>;

    /// Removes the oldest row, whose arguments these are.
    fn remove(&mut self, _row: &Call<'_>) -> Result<()> {
        Err(Error::refused(
            "the start of its window must be UNBOUNDED PRECEDING",
        ))
    }

    /// The result for the present rows.
    fn value(&self, call: &Call<'_>) -> Result<Value>;
}

/// A table-valued function without side effects.
pub struct TableFunction {
    /// Its name in lower case.
    pub name: &'static str,
    /// The columns of its rows.
    pub columns: &'static [&'static str],
    /// The names of its parameters, which are hidden columns.
    pub parameters: &'static [&'static str],
    /// How many of the parameters, from the left, need an argument. It has no rows if one of those is NULL.
    pub required: usize,
    /// Computes the rows. An omitted argument is NULL.
    pub call: fn(&Call<'_>) -> Result<Rows>,
}

/// The rows of a [`TableFunction`].
pub type Rows = Box<dyn Iterator<Item = Vec<Value>>>;

impl Function {
    const fn scalar(
        names: &'static str,
        arguments: RangeInclusive<usize>,
        body: fn(&Call<'_>) -> Result<Value>,
    ) -> Function {
        Function {
            names,
            arguments,
            body: Body::Scalar(body),
        }
    }

    const fn aggregate(names: &'static str, arguments: usize, start: fn() -> Box<dyn Aggregate>) -> Function {
        Function {
            names,
            arguments: arguments..=arguments,
            body: Body::Aggregate(start),
        }
    }
}

/// All functions, each with each of its names. Two of them have one name only if their arguments differ in
/// number.
pub fn functions() -> impl Iterator<Item = (&'static str, &'static Function)> {
    let all = [places::FUNCTIONS, series::FUNCTIONS, text::FUNCTIONS]
        .into_iter()
        .flatten();
    all.flat_map(|function| function.names.split(' ').map(move |name| (name, function)))
}

/// All table-valued functions.
pub fn table_functions() -> impl Iterator<Item = &'static TableFunction> {
    graph::FUNCTIONS.iter().chain([&series::BUCKETS])
}
