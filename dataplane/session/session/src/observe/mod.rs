//! Observes requests for traces and the audit log.
//!
//! An [`Observer`] exists only if one of them is enabled. It runs each request with an `Observation` in a
//! task-local variable, and the handlers add what they learn through the functions in [`current`]. When the
//! request ends or is dropped, `span` and `audit` turn the observation into records.
//!
//! A request that a route sends to its own server runs inside the request that caused it. So it inherits
//! the client's address and the trace, and the routes that send it need not know about either.
//!
//! INVARIANT: only the node that the client is connected to audits a request, so a forwarded action is logged
//! once. Tested by `a_forwarded_request_is_one_trace_and_one_audit_line`.

mod audit;
pub mod current;
mod observation;
mod span;
mod writes;

pub use audit::BodyCopy;
pub use observation::{Observation, Reply, Request, Source};

use orion_telemetry::Telemetry;
use std::sync::Arc;

/// Records the requests of one node.
#[derive(Debug)]
pub struct Observer {
    telemetry: Arc<Telemetry>,
    node: String,
}

impl Observer {
    /// Returns `None` if `telemetry` records nothing.
    pub fn new(telemetry: &Arc<Telemetry>, node: String) -> Option<Arc<Observer>> {
        let telemetry = Arc::clone(telemetry);
        telemetry
            .is_enabled()
            .then(|| Arc::new(Observer { telemetry, node }))
    }
}
