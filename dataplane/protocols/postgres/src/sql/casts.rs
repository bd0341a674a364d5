//! Casts to PostgreSQL's types.

use super::tokens::{Node, Token, string, take};
use crate::error::{Error, state};
use crate::values::{Kind, textual};
use orion_api::Value;

/// Removes a type name from the front of `rest`, and returns it in lower case.
pub(super) fn take_type(rest: &mut &[Node<'_>]) -> String {
    take(rest, &["pg_catalog", "."]);
    let mut name = rest
        .split_off_first()
        .map(Node::name)
        .unwrap_or_default()
        .into_owned();
    let _ = take(rest, &["PRECISION"]) || take(rest, &["VARYING"]);
    if rest.first().is_some_and(Node::is_group) {
        rest.split_off_first();
    }
    take(rest, &["WITHOUT", "TIME", "ZONE"]);
    if take(rest, &["WITH", "TIME", "ZONE"]) {
        name += "tz";
    }
    if take(rest, &["[]"]) {
        name += "[]";
    }
    name
}

pub(super) fn kind_of(type_name: &str) -> Option<Kind> {
    match type_name {
        "oid" => Some(Kind::Integer),
        "name" => Some(Kind::Text),
        _ if type_name.ends_with("[]") => None,
        _ => Kind::of_declared(type_name),
    }
}

/// Splits the content of `CAST(…)` into the operand and the type name.
pub(super) fn split<'n, 'a>(inner: &'n [Node<'a>]) -> Option<(&'n [Node<'a>], String)> {
    let at = inner.iter().rposition(|node| node.is("AS"))?;
    let mut rest = &inner[at + 1..];
    let name = take_type(&mut rest);
    rest.is_empty().then_some((&inner[..at], name))
}

/// Whether SQLite's own CAST is wrong for this type: it takes any name that it does not know for a number.
pub(super) fn is_foreign(type_name: &str) -> bool {
    let is_native = |kind: Kind| kind.is_number() || matches!(kind, Kind::Text | Kind::Bytes);
    matches!(
        type_name,
        "bytea" | "name" | "regclass" | "regtype" | "regnamespace"
    ) || !kind_of(type_name).is_none_or(is_native)
}

/// Returns SQLite's form of a cast of `sql`. `constant` is the operand, if that is a string or a parameter.
pub(super) fn translate(sql: &str, constant: Option<&Node<'_>>, type_name: &str) -> Result<String, Error> {
    let unknown = || {
        Error::new(
            state::UNDEFINED_OBJECT,
            format!("the type {type_name} is not supported"),
        )
    };
    let invalid = || {
        Error::new(
            state::INVALID_TEXT_REPRESENTATION,
            format!("{sql} is not a valid {type_name}"),
        )
    };
    let literal = constant
        .filter(|node| node.token != Token::Parameter)
        .map(string)
        .transpose()?;
    let kind = kind_of(type_name).ok_or_else(unknown)?;
    if let Some(text) = literal {
        return textual(&text, kind).and_then(literal_of).ok_or_else(invalid);
    }
    Ok(match kind {
        Kind::Integer => format!("CAST({sql} AS INTEGER)"),
        Kind::Float => format!("CAST({sql} AS REAL)"),
        Kind::Numeric => format!("CAST({sql} AS NUMERIC)"),
        Kind::Bytes => format!("CAST({sql} AS BLOB)"),
        Kind::Boolean => format!("(lower({sql}) NOT IN ('0', '0.0', 'f', 'false', 'n', 'no', 'off'))"),
        Kind::Date => format!("date({sql})"),
        Kind::Time if constant.is_none() => format!("time({sql})"),
        _ => format!("CAST({sql} AS TEXT)"),
    })
}

fn literal_of(value: Value) -> Option<String> {
    Some(match value {
        Value::Integer(integer) => format!("({integer})"),
        Value::Real(real) if real.is_finite() => format!("({real:?})"),
        Value::Text(text) => orion_lexer::names::string(&text),
        Value::Blob(bytes) => format!("x'{bytes:x}'"),
        Value::Real(_) | Value::Null => return None,
    })
}
