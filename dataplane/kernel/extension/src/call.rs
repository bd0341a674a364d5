//! A [`Call`]: the arguments of a function, and the limits within which it runs.

use rusqlite::Statement;
use rusqlite::types::ValueRef;
use std::borrow::Cow;

/// The connection that calls a function.
pub trait Host {
    /// Counts steps of a few nanoseconds each. Returns false if the statement must end.
    fn allows_work(&self, steps: usize) -> bool;

    /// Charges memory to the connection until the call, the aggregate or the table function ends. Returns false
    /// if it is not available.
    fn allows_memory(&self, bytes: usize) -> bool;

    /// Prepares a query with the rights of the client. Only a table function and a procedure can do that.
    fn prepare(&self, sql: &str) -> rusqlite::Result<Statement<'_>>;
}

/// Why a function failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An argument is invalid or too large.
    #[error("{0}")]
    Refused(String),
    /// The statement must end.
    #[error("the statement ran out of time")]
    Deadline,
    /// The connection may not have more memory.
    #[error("the statement ran out of memory")]
    Memory,
    /// A query of the function failed.
    #[error(transparent)]
    Query(#[from] rusqlite::Error),
}

/// The result of a function.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// An invalid argument.
    pub fn refused(reason: impl ToString) -> Error {
        Error::Refused(reason.to_string())
    }
}

/// One call of a function.
pub struct Call<'a> {
    /// Its arguments.
    pub arguments: &'a [ValueRef<'a>],
    /// Its connection.
    pub host: &'a dyn Host,
}

impl<'a> Call<'a> {
    /// Counts steps of a few nanoseconds each, and fails if the statement must end.
    pub fn work(&self, steps: usize) -> Result<()> {
        self.host.allows_work(steps).then_some(()).ok_or(Error::Deadline)
    }

    /// Charges memory to the connection.
    pub fn hold(&self, bytes: usize) -> Result<()> {
        self.host.allows_memory(bytes).then_some(()).ok_or(Error::Memory)
    }

    /// An argument, which is NULL if it was omitted.
    pub fn raw(&self, place: usize) -> ValueRef<'a> {
        self.arguments.get(place).copied().unwrap_or(ValueRef::Null)
    }

    /// Reads an argument unless it is NULL or omitted.
    pub fn optional<T>(&self, place: usize, read: fn(&Self, usize) -> Result<T>) -> Result<Option<T>> {
        (self.raw(place) != ValueRef::Null)
            .then(|| read(self, place))
            .transpose()
    }

    /// Whether an argument is NULL.
    pub fn has_null(&self) -> bool {
        self.arguments.contains(&ValueRef::Null)
    }

    /// A finite number, or a text that is one.
    pub fn real(&self, place: usize) -> Result<f64> {
        real(self.raw(place)).ok_or_else(|| self.mismatch(place, "a finite number"))
    }

    /// A whole number. JavaScript's clients send those as floats.
    pub fn integer(&self, place: usize) -> Result<i64> {
        match self.raw(place) {
            ValueRef::Integer(integer) => Ok(integer),
            other => real(other)
                .and_then(whole)
                .ok_or_else(|| self.mismatch(place, "an integer")),
        }
    }

    /// The bytes of a blob or a text, or the text of a number.
    pub fn bytes(&self, place: usize) -> Result<Cow<'a, [u8]>> {
        match self.raw(place) {
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Ok(bytes.into()),
            ValueRef::Integer(integer) => Ok(integer.to_string().into_bytes().into()),
            // Beyond this range, SQLite's text of a float differs from Rust's.
            ValueRef::Real(real) if real == 0.0 || (1e-4..1e15).contains(&real.abs()) => {
                Ok(format!("{real:?}").into_bytes().into())
            }
            _ => Err(self.mismatch(place, "a text")),
        }
    }

    /// The same in UTF-8.
    pub fn text(&self, place: usize) -> Result<Cow<'a, str>> {
        let text = match self.bytes(place)? {
            Cow::Borrowed(bytes) => str::from_utf8(bytes).ok().map(Cow::from),
            Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::from),
        };
        text.ok_or_else(|| self.mismatch(place, "valid UTF-8"))
    }

    /// The error for an argument that is not what was `expected`.
    pub fn mismatch(&self, place: usize, expected: &str) -> Error {
        let (number, found) = (place + 1, shown(self.raw(place)));
        Error::refused(format_args!("argument {number} must be {expected}, not {found}"))
    }
}

/// A finite number, or a text that is one.
pub fn real(value: ValueRef<'_>) -> Option<f64> {
    let real = match value {
        ValueRef::Integer(integer) => integer as f64,
        ValueRef::Real(real) => real,
        ValueRef::Text(text) => str::from_utf8(text).ok()?.trim_ascii().parse().ok()?,
        ValueRef::Null | ValueRef::Blob(_) => return None,
    };
    real.is_finite().then_some(real)
}

/// The integer that equals a float.
pub fn whole(real: f64) -> Option<i64> {
    (real.fract() == 0.0 && real.abs() < i64::MAX as f64).then_some(real as i64)
}

/// A value for a message.
pub fn shown(value: ValueRef<'_>) -> String {
    match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(integer) => integer.to_string(),
        ValueRef::Real(real) => format!("{real:?}"),
        ValueRef::Text(text) => format!("'{}'", String::from_utf8_lossy(&text[..text.len().min(60)])),
        ValueRef::Blob(_) => "a blob".to_owned(),
    }
}

/// The length of a text or a blob.
pub fn length(value: ValueRef<'_>) -> usize {
    value.as_bytes().map_or(0, <[u8]>::len)
}

/// Copies a value.
pub fn owned(value: ValueRef<'_>) -> Result<rusqlite::types::Value> {
    value
        .try_into()
        .map_err(|_| Error::refused("a text is not valid UTF-8"))
}
