//! Turns a client's SQL into [`Command`]s.
//!
//! `script` finds the statements. One in PostgreSQL's dialect stays text here, unless the front end handles
//! it.
//!
//! The rest is for SQLite's dialect, and is no parser: SQLite decides what is valid. `tokens` splits the text
//! and nests its parentheses. `command` recognizes the statements that the front end handles itself.
//! `translate` rewrites the few PostgreSQL constructs that drivers and tools generate, and leaves all other
//! text as it was written. `scope`, `columns`, `parameters` and `literals` infer the types that SQLite does
//! not report.

mod casts;
mod columns;
mod command;
mod literals;
mod parameters;
mod query;
mod scope;
mod script;
#[cfg(test)]
mod tests;
pub(crate) mod tokens;
mod translate;

pub(crate) use columns::Hints;
pub(crate) use command::{Command, Lock, Modes, SetDuration};
pub(crate) use literals::with_typed_literals;
pub(crate) use query::{Effect, Query};
pub(crate) use scope::{Names, Schema, aliases};
pub(crate) use script::{Script, Source};

use crate::Dialect;
use crate::error::Error;
use crate::values::Kind;
use orion_core::contention::block_in_place_if;
use scope::Scope;
use tokens::{Node, Statements};

/// Longer SQL takes so long to process that it would delay the other connections of the event loop.
const LARGE_BYTES: usize = 32 << 10;

/// Parses a prepared statement. `parameters` has the types that the client has declared.
pub(crate) fn parse_one(text: &str, dialect: Dialect, parameters: &[Option<Kind>]) -> Result<Command, Error> {
    let mut script = Script::new(text);
    let command = script.next(dialect, parameters)?;
    if script.is_done(dialect) {
        Ok(command)
    } else {
        Err(several())
    }
}

fn several() -> Error {
    Error::syntax("cannot insert multiple commands into a prepared statement")
}

/// Returns the names that a statement uses as tables.
pub(crate) fn tables(text: &str) -> Result<Vec<String>, Error> {
    with_statement(text, scope::table_names)
}

/// Fills in the types of parameters that have none, and returns what is known about the result's columns.
pub(crate) fn infer(text: &str, schema: &Schema, parameters: &mut Vec<Option<Kind>>) -> Result<Hints, Error> {
    with_statement(text, |nodes| {
        let mut scope = Scope::new(nodes, schema, std::mem::take(parameters));
        parameters::infer(nodes, &mut scope);
        let hints = Hints::new(nodes, &scope);
        *parameters = scope.parameters;
        hints
    })
}

fn with_statement<T>(text: &str, work: impl FnOnce(&[Node<'_>]) -> T) -> Result<T, Error> {
    block_in_place_if(text.len() > LARGE_BYTES, || {
        let mut statements = Statements::new(text);
        let nodes = statements.next().transpose()?.unwrap_or_default();
        match statements.next() {
            None => Ok(work(&nodes)),
            Some(_) => Err(several()),
        }
    })
}
