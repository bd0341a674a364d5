//! AQL: `syntax` parses a query, and `compile` turns it into the operators of `orion-graph`.

mod changes;
mod compile;
mod expressions;
mod functions;
mod lexer;
mod parser;
mod syntax;
mod traversal;

pub(crate) use parser::parse;
pub(crate) use syntax::Parsed;

use orion_graph::value::Properties;
use orion_graph::{Context, Flow, Result, Value};
use std::cell::Cell;

/// The parameters and the options of a query.
#[derive(Default)]
pub(crate) struct Settings {
    pub parameters: Properties,
    pub wants_full_count: bool,
}

/// What a query counts while it runs.
#[derive(Default)]
pub(crate) struct Stats {
    pub written: Cell<i64>,
    pub ignored: Cell<i64>,
    pub scanned: Cell<i64>,
    /// The rows before the last `LIMIT`, if the query has one and they are wanted.
    pub full_count: Cell<Option<i64>>,
}

/// Runs a query, and gives each value of its result to `each`.
pub(crate) fn run(
    parsed: &Parsed,
    settings: &Settings,
    context: &mut Context<'_>,
    each: &mut dyn FnMut(&mut Context<'_>, &Value) -> Result<()>,
) -> Result<std::rc::Rc<Stats>> {
    let compiled = compile::compile(parsed, settings, context)?;
    orion_graph::run(
        &compiled.plan,
        context,
        &mut vec![Value::Null; compiled.slots],
        &mut |context, row| {
            compiled
                .result
                .map_or(Ok(()), |slot| each(context, &row[slot]))
                .map(|()| Flow::Continue)
        },
    )?;
    Ok(compiled.stats)
}
