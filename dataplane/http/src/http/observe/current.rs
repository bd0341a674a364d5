//! Access to the observation of the request that is running. These functions do nothing if there is none.

use super::audit::Action;
use super::observation::{Facts, Observation};
use super::span::Statements;
use crate::auth::SharedAuth;
use crate::hrana::Outcomes;
use axum::body::Body;
use http::HeaderMap;
use std::net::IpAddr;
use std::sync::Arc;

tokio::task_local! {
    pub(super) static OBSERVATION: Arc<Observation>;
}

pub(super) fn observation() -> Option<Arc<Observation>> {
    OBSERVATION.try_with(Arc::clone).ok()
}

pub(super) fn note(change: impl FnOnce(&mut Facts)) {
    // An error means that requests are not observed.
    let _ = OBSERVATION.try_with(|observation| change(&mut observation.facts.lock()));
}

/// The address of the request's client.
pub(in crate::http) fn client() -> Option<IpAddr> {
    observation()?.client
}

/// Notes the database that the request asks for, before its token is checked.
pub(in crate::http) fn note_target(name: Option<&String>) {
    note(|facts| facts.target = name.cloned());
}

/// Notes the database that the request is authorized for.
pub(in crate::http) fn note_database(name: &str) {
    note(|facts| facts.database = Some(name.to_owned()));
}

/// Notes how the request's statements have ended.
pub(in crate::http) fn note_outcomes(outcomes: &Outcomes) {
    if let Outcomes::Fresh(outcomes) = outcomes {
        note(|facts| facts.statements = Some(Statements::of(outcomes)));
    }
}

/// Notes that `auth` has admitted the request to the admin API. Returns the body for its handler.
pub(in crate::http) fn note_admin(auth: &SharedAuth, body: Body) -> Body {
    match observation() {
        Some(observation) => Action::begin(&observation, auth, body),
        None => body,
    }
}

/// Continues the request's trace in a request to another node.
pub(in crate::http) fn propagate(headers: &mut HeaderMap) {
    if let Some(span) = observation().as_ref().and_then(|it| it.span.as_ref()) {
        span.propagate(headers);
    }
}
