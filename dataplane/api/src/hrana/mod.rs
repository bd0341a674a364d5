//! JSON types of the Hrana protocol that libSQL clients use (Hrana 2 and 3 over HTTP; see `HRANA_3_SPEC.md`
//! in libsql).
//!
//! The types serialize and deserialize, so the server, the typed client and tests share them. Real clients
//! depend on these rules:
//!
//! - Unknown fields are ignored, and `null` is the same as an absent field.
//! - Integers are written as strings, and accepted as strings or numbers.
//! - An argument may also be a plain JSON value, such as `1` or `"a"`.
//! - NaN is written as `null`, and infinities as `1e999` and `-1e999` (see [`crate::json`]).
//! - Base64 is written without padding, which the Rust client requires, and accepted in either form.
//!
//! Parsing takes one pass and builds no intermediate tree. Each object is read into a flat struct, and its
//! `type` is checked afterwards. Serde's tagged enums would have to buffer the object.

mod argument;
mod counted;
mod cursor;
mod envelope;
mod plain;
mod request;
mod response;
mod value;
mod write;

pub use argument::Argument;
pub use counted::{ARGUMENTS_MAX, REQUESTS_MAX, within_limits};
pub use cursor::{CursorEntry, CursorReply, CursorRequest};
pub use envelope::{Envelope, Freshness, Idempotency, IdempotencyStatus, ReadPolicy};
pub use plain::Plain;
pub use request::{Batch, Condition, NamedArg, PipelineRequest, Request, Statement, Step};
pub use response::{
    BatchResult, Column, DescribeResult, Error, Outcome, Parameter, PipelineReply, Response, StatementResult,
};
pub use write::{write_cursor_row, write_envelope, write_outcomes, write_response};
