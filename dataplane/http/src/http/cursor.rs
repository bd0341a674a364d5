//! `POST /v3/cursor` and `POST /v3-protobuf/cursor`: the results of a batch as a sequence of entries.
//!
//! All results are complete before the first entry is sent, because a client must not see data that is not
//! yet durable. The limit on a unit's result size bounds the memory.
//!
//! Streaming the rows would also let a slow client hold a snapshot or the write lock.

use super::body::Arrival;
use super::cohort;
use super::headers::Asked;
use super::path::InPath;
use super::pipeline::{self, PROTOBUF, write_reply};
use super::state::{Http, malformed};
use super::status::HttpError;
use crate::hrana::Databases;
use crate::wire::Encoding;
use axum::extract::{Request, State};
use axum::response::Response;
use orion_api::hrana::CursorReply;
use std::pin::pin;
use std::sync::Arc;

pub(super) async fn run<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    answer(&http, path.as_deref(), request, Encoding::Json).await
}

pub(super) async fn run_protobuf<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    answer(&http, path.as_deref(), request, Encoding::Protobuf).await
}

async fn answer<D: Databases>(
    http: &Http<D>,
    path: Option<&str>,
    request: Request,
    encoding: Encoding,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let mut body = Arrival::of(&parts, body);
    let understand = |asked: &mut Asked, body: &[u8]| {
        asked.refuse_key()?;
        let request = encoding.cursor(body);
        request.map_err(|why| malformed("a cursor request", &why))
    };
    let (admitted, request) = http
        .receive(path, &parts, &mut body, understand, |request| {
            pipeline::parts_of_batch(&request.batch)
        })
        .await?;
    let options = &admitted.asked.options;
    let (database, baton) = (&admitted.database, request.baton.as_deref());
    let _permit = http.permit(database, baton)?;
    let answer = cohort::stage(pin!(http.service.cursor(database, baton, request.batch, options))).await?;
    http.note_answer(&admitted, &answer);
    let head = CursorReply {
        base_url: http.base_url(&answer, &admitted.name),
        orion: Some(http.envelope(&answer, &admitted)),
        baton: answer.baton,
    };
    let content_type = match encoding {
        Encoding::Json => "application/x-ndjson",
        Encoding::Protobuf => PROTOBUF,
    };
    write_reply(answer.share, content_type, |buffer| {
        // A dry run has no outcome.
        if let Some(outcome) = answer.outcomes.into_values()?.pop() {
            encoding.write_cursor_reply(buffer, head, outcome);
        }
        Ok(())
    })
}
