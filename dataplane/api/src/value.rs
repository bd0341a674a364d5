//! The SQLite value type used for statement arguments and results.

use bytes::Bytes;

/// One of SQLite's five storage classes (SQLite, "Datatypes", 2).
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL.
    Null,
    /// 64-bit signed.
    Integer(i64),
    /// IEEE 754, 64-bit.
    Real(f64),
    /// UTF-8.
    Text(String),
    /// Bytes.
    Blob(Bytes),
}
