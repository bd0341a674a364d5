//! The handler of `POST /v2/pipeline`, `POST /v3/pipeline` and `POST /v3-protobuf/pipeline`.

use super::body::Arrival;
use super::connections::Answered;
use super::headers::{self, Asked};
use super::path::InPath;
use super::state::{Admitted, Http, json, malformed, parse};
use super::status::HttpError;
use crate::hrana::{Answer, Batons, Databases, Outcomes, idempotency_key};
use axum::extract::{Request, State};
use axum::response::Response;
use http::Method;
use http::request::Parts;
use orion_api::hrana::{
    Batch, Condition, PipelineReply, PipelineRequest, Request as HranaRequest, Statement, write_envelope,
    write_outcomes,
};
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_engine::database::IdempotencyKey;
use orion_engine::database::RequestOptions;
pub(super) use orion_web::reply::{held, reply_of};
use orion_wire::{Encoding, write_protobuf_reply};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// The initial capacity of a reply buffer. The result of a small SELECT fits without growing it.
const REPLY_BYTES: usize = 1024;

/// This many arguments or conditions need as much memory as one request or step.
const ARGUMENTS_PER_PART: usize = 16;

/// The content type of Protobuf replies. Errors are always JSON.
pub(super) const PROTOBUF: &str = "application/x-protobuf";

/// Matches a plain pipeline path, and returns the database name if the path has one. Returns `None` for any
/// other path. An escaped or unusual pipeline path reaches [`run`] through the router.
pub(super) fn path_of<'a>(method: &Method, path: &'a str) -> Option<Option<&'a str>> {
    let before = ["/v2/pipeline", "/v3/pipeline"]
        .iter()
        .find_map(|end| path.strip_suffix(end))
        .filter(|_| method == Method::POST)?;
    if before.is_empty() {
        return Some(None);
    }
    let name = before.strip_prefix('/')?;
    let is_plain = !name.is_empty() && !name.bytes().any(|byte| matches!(byte, b'/' | b'%'));
    is_plain.then_some(Some(name))
}

pub(super) async fn run<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let answered = answer(&http, path.as_deref(), &parts, &mut Arrival::of(&parts, body)).await;
    answered.map(JsonReply::into_response)
}

pub(super) async fn run_protobuf<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let decode = |body: &[u8], _: &mut RequestOptions| {
        let request = Encoding::Protobuf.pipeline(body);
        request.map_err(|why| malformed("a pipeline", &why))
    };
    let mut body = Arrival::of(&parts, body);
    let (admitted, answer) = execute(&http, path.as_deref(), &parts, &mut body, decode).await?;
    let base_url = http.base_url(&answer, &admitted.name);
    write_reply(answer.share, PROTOBUF, |buffer| {
        let reply = PipelineReply {
            baton: answer.baton,
            base_url,
            results: answer.outcomes.into_values()?,
            orion: None,
        };
        write_protobuf_reply(buffer, reply);
        Ok(())
    })
}

/// A stored reply may have rows that other rights would not show, so it is replayed only under the same rights.
pub(super) fn bound_to_rights(mut key: IdempotencyKey, options: &RequestOptions) -> IdempotencyKey {
    if let Some(rights) = &options.rights {
        let rights = serde_json::to_vec(rights.permissions()).unwrap_or_default();
        key.request_hash = Sha256::new_with_prefix(key.request_hash)
            .chain_update(rights)
            .finalize()
            .into();
    }
    key
}

/// Authorizes a request, turns its body into a pipeline with `decode`, and runs that.
pub(super) async fn execute<D: Databases>(
    http: &Http<D>,
    path: Option<&str>,
    parts: &Parts,
    body: &mut Arrival,
    decode: impl Fn(&[u8], &mut RequestOptions) -> Result<PipelineRequest, HttpError>,
) -> Result<(Admitted<D::Database>, Answer), HttpError> {
    let understand = |asked: &mut Asked, body: &[u8]| {
        let request = decode(body, &mut asked.options)?;
        if let Some(key) = asked.idempotency_key.take() {
            asked.options.idempotency =
                Some(bound_to_rights(idempotency_key(key, &request)?, &asked.options));
        }
        Ok(request)
    };
    let count = |pipeline: &PipelineRequest| pipeline.requests.iter().map(parts_of).sum();
    let (admitted, request) = http.receive(path, parts, body, understand, count).await?;
    let (target, name) = (
        (&admitted.database, &admitted.asked.options),
        (&*admitted.name, admitted.default_version),
    );
    match http
        .sessions
        .pipeline(target, name, request, Batons::Always)
        .await
    {
        Ok(answer) => Ok((admitted, answer)),
        Err(error) => {
            body.reservation = Some(admitted.body_reservation);
            Err(error.into())
        }
    }
}

pub(super) async fn answer<D: Databases>(
    http: &Http<D>,
    path: Option<&str>,
    parts: &Parts,
    body: &mut Arrival,
) -> Result<JsonReply, HttpError> {
    let decode = |body: &[u8], options: &mut RequestOptions| {
        options.fetches_rows = headers::fetches_rows(&parts.headers);
        parse(body, "a pipeline")
    };
    let (admitted, answer) = execute(http, path, parts, body, decode).await?;
    let (base_url, envelope) = (
        http.base_url(&answer, &admitted.name),
        http.envelope(&answer, &admitted),
    );
    // A `PipelineReply`, without copies.
    let text = write_text(&answer.share, |buffer| {
        buffer.extend_from_slice(br#"{"baton":"#);
        json(buffer, &answer.baton)?;
        buffer.extend_from_slice(br#","base_url":"#);
        json(buffer, &base_url)?;
        buffer.extend_from_slice(br#","results":"#);
        match &answer.outcomes {
            Outcomes::Fresh(outcomes) => write_outcomes(buffer, outcomes),
            Outcomes::Stored(reply) => {
                let stored = serde_json::from_slice::<&RawValue>(reply);
                json(
                    buffer,
                    &stored.map_err(|error| malformed("a stored reply", &error))?,
                )?;
            }
        }
        buffer.extend_from_slice(br#","orion":"#);
        write_envelope(buffer, &envelope);
        buffer.push(b'}');
        Ok(())
    })?;
    Ok(JsonReply {
        text,
        reservation: answer.share,
    })
}

/// The reply to a pipeline that has run.
pub(super) struct JsonReply {
    text: Vec<u8>,
    /// It covers the results.
    reservation: Reservation,
}

impl JsonReply {
    pub(super) fn into_response(self) -> Response {
        reply_of(self.text, self.reservation, "application/json")
    }

    pub(super) fn into_answered(mut self) -> Answered {
        self.reservation.cover(self.text.len() as u64);
        match self.reservation.is_free() {
            true => Answered::Json(self.text),
            false => Answered::Other(self.into_response()),
        }
    }
}

/// Estimates the memory of a parsed request, in units of one request or batch step.
pub(super) fn parts_of(request: &HranaRequest) -> usize {
    match request {
        HranaRequest::Execute(statement) => 1 + arguments(statement) / ARGUMENTS_PER_PART,
        HranaRequest::Batch(batch) => parts_of_batch(batch).max(1),
        _ => 1,
    }
}

pub(super) fn parts_of_batch(batch: &Batch) -> usize {
    let steps = batch.steps.iter();
    let small = steps.map(|step| arguments(&step.stmt) + step.condition.as_ref().map_or(0, conditions));
    small.map(|small| 1 + small / ARGUMENTS_PER_PART).sum()
}

fn arguments(statement: &Statement) -> usize {
    statement.args.len() + 2 * statement.named_args.len()
}

fn conditions(condition: &Condition) -> usize {
    1 + match condition {
        Condition::Not(inner) => conditions(inner),
        Condition::And(inner) | Condition::Or(inner) => inner.iter().map(conditions).sum(),
        Condition::Ok(_) | Condition::Error(_) | Condition::IsAutocommit => 0,
    }
}

/// Builds a 200 reply from the output of `write`. `reservation` covers the results.
pub(super) fn write_reply(
    reservation: Reservation,
    content_type: &'static str,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), HttpError>,
) -> Result<Response, HttpError> {
    Ok(reply_of(
        write_text(&reservation, write)?,
        reservation,
        content_type,
    ))
}

fn write_text(
    reservation: &Reservation,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), HttpError>,
) -> Result<Vec<u8>, HttpError> {
    let mut buffer = Vec::with_capacity(REPLY_BYTES);
    // Only large results have a reservation.
    contention::block_in_place_if(!reservation.is_free(), || write(&mut buffer))?;
    Ok(buffer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anything_but_a_plain_pipeline_path_goes_to_the_router() {
        let post = Method::POST;
        for end in ["/v2/pipeline", "/v3/pipeline"] {
            assert_eq!(path_of(&post, end), Some(None));
            let path = format!("/app{end}");
            assert_eq!(path_of(&post, &path), Some(Some("app")));
            assert_eq!(path_of(&Method::GET, &path), None);
            for other in ["/app/", "//", "/a/b", "/a%2Fb", "/%61pp"] {
                let path = format!("{other}{end}");
                assert_eq!(path_of(&post, &path), None, "{path}");
            }
        }
        for path in [
            "",
            "/",
            "/v4/pipeline",
            "/v2/pipeline/",
            "/app/v2",
            "app/v2/pipeline",
        ] {
            assert_eq!(path_of(&post, path), None, "{path}");
        }
    }
}
