//! `POST /v3/cursor` and `POST /v3-protobuf/cursor`: the results of a batch as a sequence of entries.
//!
//! All results are complete before the first entry is sent, because a client must not see data that is not
//! yet durable. The rows of a large result come from a temporary file, so a slow client holds no snapshot and
//! no lock.

use super::body::Arrival;
use super::cohort;
use super::entries::Entries;
use super::headers::{self, Asked};
use super::path::InPath;
use super::pipeline::{self, PROTOBUF, write_reply};
use super::state::{Http, malformed};
use super::status::HttpError;
use crate::hrana::Databases;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use orion_api::hrana::{CursorEntry, CursorReply, Outcome};
use orion_session::Gateway;
use orion_wire::Encoding;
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
        asked.options.fetches_rows = true;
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
    // A dry run has no outcome.
    let Some(outcome) = answer.outcomes.into_values()?.pop() else {
        return write_reply(answer.share, content_type, |_| Ok(()));
    };
    let has_end = encoding == Encoding::Json && matches!(outcome, Outcome::Ok(_));
    let session = || {
        let (caller, trace) = (
            headers::caller(&parts, path),
            headers::trace_context(&parts.headers),
        );
        // The rows are on this node.
        Gateway::new(Arc::clone(&http.sessions), None, None).open(
            "http",
            caller,
            None,
            parts.uri.path(),
            trace,
        )
    };
    let mut entries = Entries::new(outcome, session);
    if has_end {
        entries.push(CursorEntry::ReplicationIndex(None));
    }
    let reply = write_reply(answer.share, content_type, |buffer| {
        encoding.write_cursor_head(buffer, head);
        write_ready(&mut entries, encoding, buffer);
        Ok(())
    })?;
    if entries.is_done() {
        return Ok(reply);
    }
    let rest = stream::unfold(entries, move |mut entries| async move {
        let mut buffer = Vec::new();
        entries.fetch().await;
        write_ready(&mut entries, encoding, &mut buffer);
        (!buffer.is_empty()).then(|| (Ok(Bytes::from(buffer)), entries))
    });
    Ok(reply.map(|first| Body::from_stream(first.into_data_stream().chain(rest))))
}

fn write_ready<D: Databases>(entries: &mut Entries<D>, encoding: Encoding, out: &mut Vec<u8>) {
    while let Some(entry) = entries.next() {
        encoding.write_delimited_entry(out, entry);
    }
}
