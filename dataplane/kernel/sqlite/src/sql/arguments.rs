//! Binds a statement's arguments to its parameters.

use super::{Code, Error, Kind, Value};
use orion_extension::Fingerprint;
use rusqlite::Statement;
use rusqlite::types::ValueRef;
use std::collections::HashMap;

/// Arguments: positional or named, not both.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Args {
    /// By the parameter's number, from 1.
    pub positional: Vec<Value>,
    /// By the parameter's name, with or without its prefix.
    pub named: Vec<(String, Value)>,
}

impl Args {
    /// No arguments.
    pub const NONE: Args = Args {
        positional: Vec::new(),
        named: Vec::new(),
    };

    /// Positional arguments.
    pub fn positional(values: Vec<Value>) -> Args {
        Args {
            positional: values,
            named: Vec::new(),
        }
    }
}

/// A guarded statement may have one more argument than parameters, which is the context of its procedures.
pub(super) fn split_context<'a>(
    sql: &str,
    statement: &Statement<'_>,
    args: &'a Args,
) -> (&'a [Value], Option<&'a str>) {
    match args.positional.split_last() {
        Some((Value::Text(context), rest))
            if rest.len() == statement.parameter_count() && Fingerprint::of_guard(sql).is_some() =>
        {
            (rest, Some(context))
        }
        _ => (&args.positional, None),
    }
}

/// Binds every parameter, or reports a missing or surplus argument. `failed` converts SQLite's errors.
pub(super) fn bind(
    statement: &mut Statement<'_>,
    positional: &[Value],
    named: &[(String, Value)],
    failed: impl Fn(rusqlite::Error) -> Error,
) -> Result<(), Error> {
    let count = statement.parameter_count();
    // Shells send EXPLAIN without arguments, and the plan does not need them.
    let is_explained = statement.is_explain() != 0;
    match (positional.is_empty(), named.is_empty()) {
        (false, false) => Err(Error::new(
            Code::ArgsBothPositionalAndNamed,
            Kind::Invalid,
            "positional and named arguments cannot be used together",
        )),
        (_, true) if positional.len() != count && !(is_explained && positional.is_empty()) => {
            Err(Error::arguments(format!(
                "the statement has {count} parameters, {} arguments were given",
                positional.len()
            )))
        }
        (_, true) => {
            for (index, value) in positional.iter().enumerate() {
                set(statement, index + 1, value).map_err(&failed)?;
            }
            Ok(())
        }
        (true, false) => bind_named(statement, named, count, failed),
    }
}

fn bind_named(
    statement: &mut Statement<'_>,
    named: &[(String, Value)],
    count: usize,
    failed: impl Fn(rusqlite::Error) -> Error,
) -> Result<(), Error> {
    // There can be thousands of parameters and arguments, so avoid a quadratic search.
    let values: HashMap<&str, &Value> = named.iter().map(|(name, value)| (name.as_str(), value)).collect();
    let mut used = 0;
    for index in 1..=count {
        let Some(name) = statement.parameter_name(index).map(str::to_owned) else {
            return Err(Error::arguments(format!(
                "parameter {index} has no name, but arguments are named"
            )));
        };
        let bare = || values.get(name.get(1..)?);
        let Some(value) = values.get(name.as_str()).or_else(bare) else {
            return Err(Error::arguments(format!("no argument for parameter {name}")));
        };
        set(statement, index, value).map_err(&failed)?;
        used += 1;
    }
    if used < named.len() {
        return Err(Error::arguments(format!(
            "the statement has {count} parameters, {} named arguments were given",
            named.len()
        )));
    }
    Ok(())
}

fn set(statement: &mut Statement<'_>, index: usize, value: &Value) -> rusqlite::Result<()> {
    statement.raw_bind_parameter(index, borrowed(value))
}

pub(super) fn borrowed(value: &Value) -> ValueRef<'_> {
    match value {
        Value::Null => ValueRef::Null,
        Value::Integer(integer) => ValueRef::Integer(*integer),
        Value::Real(real) => ValueRef::Real(*real),
        Value::Text(text) => ValueRef::Text(text.as_bytes()),
        Value::Blob(blob) => ValueRef::Blob(blob),
    }
}
