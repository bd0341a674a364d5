//! The SQL functions that Orion adds for places, time series, graphs and text, as an [`Extension`].
//!
//! Indexes, checks and generated columns store results of the scalar functions, so a release must not change
//! them. No name here is that of a function of SQLite or libSQL.

mod graph;
mod indexed;
mod places;
mod series;
mod text;

use orion_extension::{
    Aggregate, Body, Call, Error, Extension, Frame, Function, Result, Rows, Shapes, TableFunction,
};

struct Functions;

orion_extension::register!(Functions);

impl Extension for Functions {
    fn install(&self, connection: &rusqlite::Connection) -> rusqlite::Result<()> {
        connection.create_collation(text::NOCASE, text::compare_ignoring_case)
    }

    fn functions(&self) -> &'static [&'static [Function]] {
        static ALL: [&[Function]; 3] = [places::FUNCTIONS, series::FUNCTIONS, text::FUNCTIONS];
        &ALL
    }

    fn table_functions(&self) -> &'static [&'static [TableFunction]] {
        static ALL: [&[TableFunction]; 2] = [&graph::FUNCTIONS, std::slice::from_ref(&series::BUCKETS)];
        &ALL
    }

    fn shapes(&self) -> Option<&'static dyn Shapes> {
        Some(&indexed::Indexed)
    }
}
