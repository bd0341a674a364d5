//! Access to the observation of the request that is running. These functions do nothing if there is none.

use super::audit::{Action, BodyCopy};
use super::observation::{Facts, Observation};
use super::span::Statements;
use crate::auth::SharedAuth;
use crate::hrana::Outcomes;
use crate::{TraceContext, wire};
use orion_engine::database::Audit;
use std::net::IpAddr;
use std::sync::Arc;

tokio::task_local! {
    pub(super) static OBSERVATION: Arc<Observation>;
}

/// The observation of the running request.
pub fn observation() -> Option<Arc<Observation>> {
    OBSERVATION.try_with(Arc::clone).ok()
}

pub(super) fn note(change: impl FnOnce(&mut Facts)) {
    // An error means that requests are not observed.
    let _ = OBSERVATION.try_with(|observation| change(&mut observation.facts.lock()));
}

/// The address of the request's client.
pub fn client() -> Option<IpAddr> {
    observation()?.client
}

/// Notes the database that the request asks for, before its token is checked.
pub(crate) fn note_target(name: Option<&String>) {
    note(|facts| facts.target = name.cloned());
}

/// Notes the database that the request is authorized for.
pub(crate) fn note_database(name: &str) {
    note(|facts| facts.database = Some(name.to_owned()));
}

/// Notes how the request's statements have ended.
pub(crate) fn note_outcomes(outcomes: &Outcomes) {
    if let Outcomes::Fresh(outcomes) = outcomes {
        note(|facts| facts.statements = Some(Statements::of(outcomes)));
    }
}

/// Notes that `auth` has admitted the request to the admin API. If it is audited, its body belongs in the
/// copy.
pub fn note_admin(auth: &SharedAuth) -> Option<BodyCopy> {
    Action::begin(&*observation()?, auth)
}

/// The context with which a request to another node continues the trace.
pub fn trace_context() -> TraceContext {
    let observation = observation();
    let span = observation.as_ref().and_then(|it| it.span.as_ref());
    span.map(wire::context_of).unwrap_or_default()
}

/// Where the request's writes to a database are reported, if they are audited. `token` must be verified.
pub(crate) fn audit_of_writes(database: &str, token: Option<&str>) -> Option<Audit> {
    super::writes::audit(&*observation()?, database, token)
}
