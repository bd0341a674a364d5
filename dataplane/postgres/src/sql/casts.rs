//! Casts to PostgreSQL's types.

use super::tokens::{Node, Token, string, take};
use crate::error::{Error, state};
use crate::values::{Kind, parse_boolean, parse_bytes};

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
    Ok(match (kind_of(type_name).ok_or_else(unknown)?, literal) {
        (Kind::Bytes, Some(text)) => {
            let bytes = parse_bytes(&text).ok_or_else(invalid)?;
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            format!(
                "x'{}'",
                digits
                    .filter_map(|digit| char::from_digit(digit.into(), 16))
                    .collect::<String>()
            )
        }
        (Kind::Boolean, Some(text)) => format!("({})", u8::from(parse_boolean(&text).ok_or_else(invalid)?)),
        (Kind::Uuid, Some(text)) => format!("'{}'", uuid::Uuid::try_parse(&text).map_err(|_| invalid())?),
        // SQLite would make these zero.
        (kind, Some(text)) if kind.is_number() && !text.trim().parse().is_ok_and(f64::is_finite) => {
            return Err(invalid());
        }
        (Kind::Integer, _) => format!("CAST({sql} AS INTEGER)"),
        (Kind::Float, _) => format!("CAST({sql} AS REAL)"),
        (Kind::Numeric, _) => format!("CAST({sql} AS NUMERIC)"),
        (Kind::Bytes, _) => format!("CAST({sql} AS BLOB)"),
        (Kind::Boolean, _) => format!("(lower({sql}) NOT IN ('0', '0.0', 'f', 'false', 'n', 'no', 'off'))"),
        (Kind::Date, _) if constant.is_none() => format!("date({sql})"),
        (Kind::Time, _) if constant.is_none() => format!("time({sql})"),
        _ => format!("CAST({sql} AS TEXT)"),
    })
}
