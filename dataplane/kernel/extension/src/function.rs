//! The kinds of functions that an extension can define.

use crate::{Call, Error, Result};
use rusqlite::types::Value;
use std::ops::RangeInclusive;

/// A deterministic function without side effects.
pub struct Function {
    /// Its names in lower case, separated by spaces.
    pub names: &'static str,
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
    /// A function that computes a value.
    pub const fn scalar(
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

    /// An aggregate.
    pub const fn aggregate(
        names: &'static str,
        arguments: usize,
        start: fn() -> Box<dyn Aggregate>,
    ) -> Function {
        Function {
            names,
            arguments: arguments..=arguments,
            body: Body::Aggregate(start),
        }
    }
}
