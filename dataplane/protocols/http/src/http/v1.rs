//! `POST /v1/execute` and `POST /v1/batch`: version 1 of Hrana over HTTP, which has no batons.
//!
//! Each request runs as a pipeline that closes its stream. The error of a statement is the error of the whole
//! request, with the status of its code.

use super::body::Arrival;
use super::path::InPath;
use super::pipeline::{self, write_reply};
use super::state::{Http, json, parse};
use super::status::HttpError;
use crate::hrana::Databases;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use orion_api::hrana::{self, Batch, Envelope, Outcome, PipelineRequest, Statement, within_limits};
use orion_engine::database::RequestOptions;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Deserialize)]
#[serde(expecting = "an object with stmt")]
struct ExecuteBody {
    #[serde(deserialize_with = "within_limits")]
    stmt: Statement,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with a batch")]
struct BatchBody {
    #[serde(deserialize_with = "within_limits")]
    batch: Batch,
}

#[derive(Serialize)]
struct Reply<T> {
    result: T,
    orion: Envelope,
}

pub(super) async fn execute<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let decode = |body: &[u8]| {
        Ok(hrana::Request::Execute(
            parse::<ExecuteBody>(body, "a statement")?.stmt,
        ))
    };
    run(&http, path.as_deref(), request, decode).await
}

pub(super) async fn batch<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let decode = |body: &[u8]| Ok(hrana::Request::Batch(parse::<BatchBody>(body, "a batch")?.batch));
    run(&http, path.as_deref(), request, decode).await
}

async fn run<D: Databases>(
    http: &Http<D>,
    path: Option<&str>,
    request: Request,
    decode: fn(&[u8]) -> Result<hrana::Request, HttpError>,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let decode = |body: &[u8], _: &mut RequestOptions| {
        let requests = vec![decode(body)?, hrana::Request::Close];
        Ok(PipelineRequest {
            baton: None,
            requests,
        })
    };
    let (admitted, answer) =
        pipeline::execute(http, path, &parts, &mut Arrival::of(&parts, body), decode).await?;
    let orion = http.envelope(&answer, &admitted);
    let response = match answer.outcomes.into_values()?.into_iter().next() {
        Some(Outcome::Ok(response)) => Some(response),
        Some(Outcome::Error(error)) => return Ok(statement_error(error.into())),
        // A dry run has no results.
        None => None,
    };
    write_reply(answer.share, "application/json", |buffer| match response {
        Some(hrana::Response::Execute(result)) => json(buffer, &Reply { result, orion }),
        Some(hrana::Response::Batch(result)) => json(buffer, &Reply { result, orion }),
        _ => Ok(()),
    })
}

/// Drivers recognize a violated constraint only in a reply with status 400.
fn statement_error(error: HttpError) -> Response {
    match error.status() {
        StatusCode::CONFLICT => (StatusCode::BAD_REQUEST, error).into_response(),
        _ => error.into_response(),
    }
}
