//! Hrana without a transport: what the requests of libSQL's clients mean.
//!
//! 1. `plan` turns the requests of a pipeline into tasks, with every mistake answered that needs no database.
//! 2. `unit` runs the tasks as [`Work`](orion_engine::database::Work), resumable between statements.
//! 3. `service` decides where: on shared connections, or on a stream's own; and keeps the table of streams,
//!    whose batons are signed.
//!
//! `look` says of a plan whether it could change anything, where that is asked in place of its results.
//!
//! Called by `http`. Not here: parsing and writing JSON (orion-api has the types), headers, who may ask.

mod baton;
mod deprecated;
mod dry_run;
mod dump;
#[cfg(test)]
pub(crate) mod fake;
mod permits;
mod plan;
mod request_hash;
mod result;
mod service;
mod streams;
mod target;
mod texts;
pub mod token;
mod unit;
mod used_batons;

#[allow(deprecated, reason = "re-exports the former names")]
pub use deprecated::{Seat, Seats};
pub use dump::Dump;
pub use permits::{ConnectionPermit, ConnectionPermits};
pub use plan::Plan;
pub use request_hash::request_hash;
pub use service::{Answer, Outcomes, Service, idempotency_key};
pub use streams::StreamLimits;
pub use target::{Databases, StreamTarget, Target};
pub use texts::Texts;
pub(crate) use unit::ERROR_TEXT_BYTES;
pub use unit::{Placement, Unit};

use orion_api::Code;
use orion_api::hrana::Error;

/// The client broke the protocol.
fn fault(message: impl Into<String>) -> Error {
    Error::new(Code::HranaProtoError, message)
}
