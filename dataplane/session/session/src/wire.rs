//! Encodes what a session sends to another node, and decodes the reply.
//!
//! A node serves forwarded requests with the routes of its HTTP port, whichever protocol they arrived in.
//! Nodes of different releases call each other, so this encoding is a format.

use crate::forward::Verdict;
use crate::observe::current;
use crate::{Caller, TraceContext, fields};
use axum::body::Body;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use orion_api::Code;
use orion_api::error::ErrorBody;
use orion_api::hrana::Error;
use orion_engine::database::Allowance;
use orion_raft::peer::{NotDone, Redirect};
use orion_telemetry::traces::Span;
use std::time::Duration;

/// The route of pipelines.
pub(crate) const PIPELINE: &str = "/v3/pipeline";

/// A request for `route` with the caller's statements. It is a POST if it has a body.
pub(crate) fn request(route: Uri, caller: Option<&Caller>, body: Option<Bytes>) -> Request<Body> {
    let method = if body.is_some() { Method::POST } else { Method::GET };
    let mut request = Request::new(body.map_or_else(Body::empty, Body::from));
    (*request.method_mut(), *request.uri_mut()) = (method, route);
    let headers = request.headers_mut();
    *headers = carrier_of(&current::trace_context());
    if let Some(caller) = caller {
        describe(caller, headers);
    }
    request
}

/// The same for the group that the caller's database has moved to.
pub(crate) fn relayed(route: Uri, caller: &Caller, body: Bytes, to: &Redirect, hops: u8) -> Request<Body> {
    // The host or this server's default may have named the database, and neither applies at the target.
    let caller = Caller {
        name: Ok(Some(to.name.clone())),
        host: None,
        id: Some(to.id),
        ..caller.clone()
    };
    let mut request = request(route, Some(&caller), Some(body));
    request.headers_mut().insert(fields::HOPS, u16::from(hops).into());
    request
}

fn describe(caller: &Caller, headers: &mut HeaderMap) {
    let preferences = caller.preferences.clone().unwrap_or_default();
    let millis = |time: Duration| time.as_millis().to_string();
    let name = caller.name.as_ref().ok().and_then(Option::as_ref);
    let all = [
        (fields::NAMESPACE_BIN, name.map(|name| STANDARD.encode(name))),
        ("host", caller.host.clone()),
        (fields::DATABASE_ID, caller.id.map(|id| id.to_string())),
        (
            "authorization",
            caller.token.as_ref().map(|it| format!("Bearer {it}")),
        ),
        (
            fields::READ_POLICY,
            preferences.read_policy.map(|it| it.as_str().to_owned()),
        ),
        (fields::SESSION_TOKEN, preferences.session_token),
        (
            fields::MIN_APPLIED,
            preferences.min_applied.map(|it| it.0.to_string()),
        ),
        (fields::READ_TIMEOUT, preferences.read_timeout.map(millis)),
        (fields::MAX_STALENESS, preferences.max_staleness.map(millis)),
        (fields::REGION, preferences.region.map(|it| it.to_string())),
        (
            fields::STATEMENT_TIME,
            preferences.allowance.map(|it| match it {
                Allowance::Time(time) => millis(time),
                Allowance::Unlimited => "unlimited".to_owned(),
            }),
        ),
        (
            fields::ADMIN_AUTHORIZATION,
            caller.admin_token.as_ref().map(|it| format!("Bearer {it}")),
        ),
    ];
    for (name, value) in all {
        if let Some(Ok(value)) = value.map(|text| HeaderValue::from_bytes(text.as_bytes())) {
            headers.insert(name, value);
        }
    }
}

/// A successful reply of another node.
pub(crate) struct Answer {
    pub(crate) body: Bytes,
    pub(crate) session_token: Option<String>,
}

/// An error for the client, and what it means for forwarding.
pub(crate) struct Failure {
    pub(crate) error: Error,
    pub(crate) verdict: Verdict,
}

impl From<crate::Error> for Failure {
    fn from(error: crate::Error) -> Failure {
        Failure {
            verdict: Verdict::of(&error),
            error: Error::new(error.code, error.message),
        }
    }
}

/// Reads a reply of up to `bytes_max` bytes.
pub(crate) async fn read(reply: Response<Body>, bytes_max: usize) -> Result<Answer, Failure> {
    let (head, body) = reply.into_parts();
    let Ok(body) = axum::body::to_bytes(body, bytes_max).await else {
        let message = "the reply of another node was cut off; the request may or may not have been applied";
        return Err(crate::Error::new(Code::CommitUnknown, message).into());
    };
    let text = |name| head.headers.get(name)?.to_str().ok();
    if head.status == StatusCode::OK {
        let session_token = text(fields::SESSION_TOKEN).map(str::to_owned);
        return Ok(Answer { body, session_token });
    }
    let error = match serde_json::from_slice::<ErrorBody>(&body) {
        Ok(ErrorBody { error, code, .. }) => Error {
            message: error,
            code,
            extended_code: None,
        },
        Err(_) => Error::new(
            Code::CommitUnknown,
            format!("another server answered with {}", head.status),
        ),
    };
    let verdict = Verdict {
        is_not_done: head.extensions.get::<NotDone>().is_some(),
        ..Verdict::of_status(head.status.as_u16(), text(fields::CODE).and_then(Code::from_name))
    };
    Err(Failure { error, verdict })
}

/// The headers that carry a trace context.
pub(crate) fn carrier_of(context: &TraceContext) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in context.fields() {
        if let Ok(value) = value.try_into() {
            headers.insert(name, value);
        }
    }
    headers
}

/// The context that continues a span.
pub(crate) fn context_of(span: &Span) -> TraceContext {
    let mut headers = HeaderMap::new();
    span.propagate(&mut headers);
    TraceContext::read(|name| headers.get(name)?.to_str().ok())
}
