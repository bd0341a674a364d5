//! Converts between Redis's byte strings and SQL values.

use super::EntryId;
use crate::number;
use bytes::Bytes;
use orion_api::Value;

/// Reads the columns of a row from left to right.
pub(crate) struct Row(pub(super) std::vec::IntoIter<Value>);

impl Row {
    pub(crate) fn value(&mut self) -> Value {
        self.0.next().unwrap_or(Value::Null)
    }

    pub(crate) fn bytes(&mut self) -> Bytes {
        bytes(self.value())
    }

    pub(crate) fn entry_id(&mut self) -> EntryId {
        EntryId::parse(&self.bytes()).unwrap_or_default()
    }

    pub(crate) fn integer(&mut self) -> Option<i64> {
        match self.value() {
            Value::Integer(integer) => Some(integer),
            _ => None,
        }
    }
}

/// The stored form of a byte string: TEXT for UTF-8 without control characters other than tabs and line
/// breaks, and otherwise a BLOB. Lookups depend on this rule, so it must never change.
pub(crate) fn stored(bytes: &Bytes) -> Value {
    let is_control = |byte: &u8| *byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r');
    match str::from_utf8(bytes) {
        Ok(text) if !bytes.iter().any(is_control) => Value::Text(text.to_owned()),
        _ => Value::Blob(bytes.clone()),
    }
}

/// The byte string for any value.
pub(crate) fn bytes(value: Value) -> Bytes {
    match value {
        Value::Null => Bytes::new(),
        Value::Integer(integer) => integer.to_string().into(),
        Value::Real(real) => number::format_score(real).into(),
        Value::Text(text) => text.into(),
        Value::Blob(blob) => blob,
    }
}
