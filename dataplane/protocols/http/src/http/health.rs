//! The health probes and the version route.

use super::Readiness;
use super::state::Http;
use super::status::HttpError;
use crate::hrana::Databases;
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use orion_api::Code;
use serde::Serialize;
use std::sync::Arc;

#[derive(Serialize)]
pub(super) struct VersionReply {
    name: &'static str,
    version: &'static str,
    node: String,
    wings: Vec<&'static str>,
}

pub(super) async fn alive() -> StatusCode {
    StatusCode::OK
}

pub(super) async fn live<D: Databases>(State(http): State<Arc<Http<D>>>) -> Result<StatusCode, HttpError> {
    probe(&http.liveness)
}

pub(super) async fn ready<D: Databases>(State(http): State<Arc<Http<D>>>) -> Result<StatusCode, HttpError> {
    probe(&http.readiness)
}

fn probe(check: &Readiness) -> Result<StatusCode, HttpError> {
    check().map_err(|reason| HttpError::new(Code::Unavailable, reason))?;
    Ok(StatusCode::OK)
}

pub(super) async fn version<D: Databases>(State(http): State<Arc<Http<D>>>) -> Json<VersionReply> {
    Json(VersionReply {
        name: "orion",
        version: env!("CARGO_PKG_VERSION"),
        node: http.settings.node.clone(),
        wings: http.settings.wings.clone(),
    })
}
