//! The semantics of Hrana, the protocol of libSQL's clients, independent of the transport.
//!
//! 1. `plan` turns a pipeline's requests into tasks, and reports the errors that need no database.
//! 2. `unit` runs the tasks as [`Work`](orion_engine::database::Work) that can pause between statements.
//! 3. `service` runs the unit on shared connections or on the stream's own connection. It also owns the table
//!    of streams, whose batons are signed.
//!
//! `dry_run` determines whether a plan could change anything, without running it.
//!
//! Every protocol runs its statements as such pipelines, with the types of `orion-api`.

mod baton;
mod deprecated;
mod dry_run;
mod dump;
#[cfg(any(test, feature = "testing"))]
#[allow(missing_docs, reason = "a test helper")]
pub mod fake;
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

pub(crate) use baton::is_stateless;
#[allow(deprecated, reason = "re-exports the former names")]
pub use deprecated::{Seat, Seats};
pub use dump::Dump;
pub use permits::{ConnectionPermit, ConnectionPermits};
pub use plan::Plan;
pub use request_hash::request_hash;
pub(crate) use service::transactions::rolled_back;
pub use service::{Answer, BlobCounts, Outcomes, Service, idempotency_key};
pub use service::{Batons, BlobRequest, BlobResult, BlobStream};
pub use streams::StreamLimits;
pub use target::{Databases, StreamTarget, Target};
pub use texts::Texts;
pub use unit::{ERROR_TEXT_BYTES, pool_exhausted};
pub use unit::{Placement, Unit};

use orion_api::Code;
use orion_api::hrana::Error;

/// The client broke the protocol.
fn fault(message: impl Into<String>) -> Error {
    Error::new(Code::HranaProtoError, message)
}
