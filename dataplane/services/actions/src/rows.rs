//! Moves values between Rust and the tables of actions, by way of JSON.

use orion_api::{Code, Value};
use orion_session::{Abort, Error, Transaction};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("no value here has a map with other keys than texts")
}

/// Parses what this crate has stored or sent.
pub(crate) fn decode<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let unreadable = |error| crate::invalid(format!("a stored action or a call cannot be read: {error}"));
    orion_api::json::from_str(text).map_err(unreadable)
}

pub(crate) fn text(text: impl ToString) -> Value {
    Value::Text(text.to_string())
}

pub(crate) fn abort(error: Error) -> Abort {
    Abort::new(error.code, error.message)
}

/// Runs a query whose only column is JSON.
pub(crate) fn select<T: DeserializeOwned>(
    transaction: &mut Transaction<'_>,
    sql: &str,
    args: impl Into<Vec<Value>>,
) -> Result<Vec<T>, Abort> {
    let decoded = |value| match value {
        Value::Text(json) => decode(&json).map_err(abort),
        _ => Err(Abort::new(Code::Internal, "a query returned no JSON")),
    };
    transaction
        .query(sql, args)?
        .into_iter()
        .flatten()
        .map(decoded)
        .collect()
}

/// Runs a query for one integer, which may be missing or NULL.
pub(crate) fn integer(
    transaction: &mut Transaction<'_>,
    sql: &str,
    args: impl Into<Vec<Value>>,
) -> Result<Option<i64>, Abort> {
    Ok(match transaction.query(sql, args)?.concat()[..] {
        [Value::Integer(integer), ..] => Some(integer),
        _ => None,
    })
}
