//! Reads SQLite's values as the types that they should have. Other clients can store any value in any column.

use crate::error::excerpt;
use crate::{Error, Result, Value, state};

/// A borrowed value.
pub type Raw<'a> = rusqlite::types::ValueRef<'a>;

/// A float holds every integer up to this magnitude exactly.
const FLOAT_EXACT_MAX: u64 = 1 << 53;

/// Borrows a value.
pub fn raw(value: &Value) -> Raw<'_> {
    match value {
        Value::Null => Raw::Null,
        Value::Integer(integer) => Raw::Integer(*integer),
        Value::Real(real) => Raw::Real(*real),
        Value::Text(text) => Raw::Text(text.as_bytes()),
        Value::Blob(bytes) => Raw::Blob(bytes),
    }
}

pub(crate) fn owned(value: Raw<'_>) -> Result<Value> {
    Ok(match value {
        Raw::Null => Value::Null,
        Raw::Integer(integer) => Value::Integer(integer),
        Raw::Real(real) => Value::Real(real),
        Raw::Text(bytes) => Value::Text(utf8(bytes)?.to_owned()),
        Raw::Blob(bytes) => Value::Blob(bytes.to_vec().into()),
    })
}

pub(crate) fn mismatch(value: Raw<'_>, of: &str) -> Error {
    let shown = match value {
        Raw::Null => "NULL".to_owned(),
        Raw::Integer(integer) => integer.to_string(),
        Raw::Real(real) => format!("{real:?}"),
        Raw::Text(bytes) => format!(
            "'{}'",
            excerpt(&String::from_utf8_lossy(&bytes[..bytes.len().min(1000)]))
        ),
        Raw::Blob(_) => "a blob".to_owned(),
    };
    let message = format_args!("a stored value is not of type {of}: {shown}; correct it in SQLite's dialect");
    Error::new(state::DATATYPE_MISMATCH, message)
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str> {
    std::str::from_utf8(bytes).map_err(|error| {
        let message = format_args!("the text is not valid UTF-8: {error}");
        Error::new(state::CHARACTER_NOT_IN_REPERTOIRE, message)
    })
}

pub(crate) fn integer(value: Raw<'_>) -> Result<i64> {
    match value {
        Raw::Integer(integer) => Ok(integer),
        _ => Err(mismatch(value, "integer")),
    }
}

pub(crate) fn boolean(value: Raw<'_>) -> Result<bool> {
    match value {
        Raw::Integer(integer @ (0 | 1)) => Ok(integer == 1),
        _ => Err(mismatch(value, "boolean")),
    }
}

pub(crate) fn float(value: Raw<'_>) -> Result<f64> {
    match value {
        Raw::Real(real) => Ok(real),
        Raw::Integer(integer) if integer.unsigned_abs() <= FLOAT_EXACT_MAX => Ok(integer as f64),
        _ => Err(mismatch(value, "double precision")),
    }
}

pub(crate) fn string(value: Raw<'_>) -> Result<&str> {
    match value {
        Raw::Text(bytes) => utf8(bytes),
        _ => Err(mismatch(value, "text")),
    }
}

pub(crate) fn bytes(value: Raw<'_>) -> Result<&[u8]> {
    match value {
        Raw::Blob(bytes) | Raw::Text(bytes) => Ok(bytes),
        _ => Err(mismatch(value, "bytea")),
    }
}

/// What has a working form.
pub(crate) trait IntoValue {
    fn into_value(self) -> Result<Value>;
}

impl IntoValue for Value {
    fn into_value(self) -> Result<Value> {
        Ok(self)
    }
}

impl IntoValue for i64 {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Integer(self))
    }
}

impl IntoValue for usize {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Integer(self as i64))
    }
}

impl IntoValue for bool {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Integer(self.into()))
    }
}

impl IntoValue for f64 {
    fn into_value(self) -> Result<Value> {
        match self.is_nan() {
            // SQLite would turn it into NULL.
            true => Err(Error::unsupported("the value NaN")),
            false => Ok(Value::Real(self)),
        }
    }
}

impl IntoValue for String {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Text(self))
    }
}

impl IntoValue for &str {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Text(self.to_owned()))
    }
}

impl IntoValue for Vec<u8> {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Blob(self.into()))
    }
}

impl IntoValue for std::borrow::Cow<'_, str> {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Text(self.into_owned()))
    }
}

impl<T: IntoValue> IntoValue for Result<T> {
    fn into_value(self) -> Result<Value> {
        self?.into_value()
    }
}

impl<T: IntoValue> IntoValue for Option<T> {
    fn into_value(self) -> Result<Value> {
        self.map_or(Ok(Value::Null), T::into_value)
    }
}
