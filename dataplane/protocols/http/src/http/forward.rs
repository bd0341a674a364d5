//! How an HTTP request is tried again or sent to another node. [`orion_session::forward`] decides when.
//!
//! The request travels as it arrived, so that the receiver applies the same routes, token checks and limits.
//! A forwarded body keeps its memory reservation on this node and is sent in slices, so that the receiver can
//! account for it as it arrives.

use super::admin::deletes_by_name;
use super::headers::IDEMPOTENCY_KEY;
use super::replay::Replay;
use super::resolve::{self, DATABASE_ID, NAMESPACE, NAMESPACE_BIN};
use super::status::{HttpError, code_of};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Request, StatusCode, header};
use orion_api::{Code, client};
use orion_core::memory_pool::GRAIN;
use orion_raft::peer::{ForwardError, Link, NotDone, OF_CONNECTION, Redirect, forward_request};
use orion_session::forward::{Attempts, Relays, Verdict};
use orion_session::observe::current;
use orion_session::{Error, fields, is_host_of};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;
use tower::ServiceExt;

/// Counts the groups that have forwarded a request.
const HOPS: HeaderName = HeaderName::from_static(fields::HOPS);

/// A small body that takes longer is relayed as it arrives.
const SMALL_BODY_WAIT: Duration = Duration::from_millis(100);

/// This node's routes, and its connections to other groups.
pub(super) struct Here {
    /// All routes.
    pub(super) routes: Router,
    /// The dry-run routes. They return 200 if a request cannot change anything.
    pub(super) dry_runs: Router,
    pub(super) relays: Relays,
}

/// A request whose body can be read again.
pub(super) struct Recorded<'a> {
    pub(super) here: &'a Here,
    pub(super) parts: &'a Parts,
    pub(super) replay: &'a Replay,
}

/// The result of an attempt. An error becomes a response only if it is final.
pub(super) type Attempted = Result<Response, HttpError>;

pub(super) fn verdict_of(error: &HttpError) -> Verdict {
    Verdict {
        elsewhere: error.elsewhere.clone(),
        ..Verdict::of_status(error.status().as_u16(), Some(error.code))
    }
}

impl Attempts for Recorded<'_> {
    type Reply = Attempted;

    fn verdict(attempted: &Attempted) -> Verdict {
        let response = match attempted {
            Ok(response) => response,
            Err(error) => return verdict_of(error),
        };
        if response.status().is_success() {
            return Verdict::default();
        }
        Verdict {
            elsewhere: response.extensions().get().cloned(),
            is_not_done: response.extensions().get::<NotDone>().is_some(),
            ..Verdict::of_status(response.status().as_u16(), code_of(response))
        }
    }

    fn refusal(error: Error) -> Attempted {
        Err(error.into())
    }

    async fn run_here(&self) -> Attempted {
        Ok(self.run(&self.here.routes).await)
    }

    async fn send(&self, link: &Link) -> Result<Attempted, ForwardError> {
        let Some(body) = self.replay.while_kept() else {
            return Ok(Err(pool_exhausted()));
        };
        let reply = forward_request(link, self.again(body)).await?;
        let was_cut_off = reply.status() == StatusCode::BAD_REQUEST && self.replay.is_forgotten();
        Ok(if was_cut_off {
            Err(pool_exhausted())
        } else {
            Ok(reply)
        })
    }

    async fn relay(&self, to: &Redirect, hops: u8) -> Result<Attempted, client::Error> {
        if !self.replay.is_reserved() {
            Box::pin(self.read_if_small()).await;
        }
        let Some(request) = self.relayed(to, hops) else {
            return Ok(Err(pool_exhausted()));
        };
        let mut reply = self.here.relays.send(to, request).await?;
        if !reply.status().is_success() && self.replay.is_forgotten() {
            return Ok(Err(pool_exhausted()));
        }
        let headers = reply.headers_mut();
        for name in OF_CONNECTION {
            headers.remove(name);
        }
        // The database's own host name is about to point at the target. A new connection resolves it again.
        if resolve::host(&self.parts.headers).is_some_and(|host| is_host_of(host, &to.name)) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(Ok(reply))
    }

    async fn may_write(&self) -> bool {
        !self.parts.method.is_safe() && self.run(&self.here.dry_runs).await.status() != StatusCode::OK
    }

    fn is_idempotent_write(&self) -> bool {
        !self.parts.method.is_safe() && may_be_repeated(self.parts)
    }

    fn hops(&self) -> u8 {
        let hops = self.parts.headers.get(HOPS);
        hops.and_then(|hops| hops.to_str().ok()?.parse().ok())
            .unwrap_or(0)
    }
}

impl Recorded<'_> {
    /// Reads a small body that arrives just after its head, so that the request can go over a relay stream.
    async fn read_if_small(&self) {
        let length = self.parts.headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        if length.is_some_and(|length| length <= GRAIN)
            && let Some(body) = self.replay.body()
            && let Ok(Ok(bytes)) = timeout(SMALL_BODY_WAIT, to_bytes(body, GRAIN as usize)).await
        {
            self.replay.set_small(bytes);
        }
    }

    async fn run(&self, routes: &Router) -> Response {
        let Some(body) = self.replay.body() else {
            return pool_exhausted().into_response();
        };
        let mut request = self.again(body);
        request.extensions_mut().insert(self.replay.clone());
        let Ok::<_, Infallible>(response) = routes.clone().oneshot(request).await;
        response
    }

    fn again(&self, body: Body) -> Request<Body> {
        let mut request = Request::new(body);
        *request.method_mut() = self.parts.method.clone();
        *request.uri_mut() = self.parts.uri.clone();
        *request.headers_mut() = self.parts.headers.clone();
        for (name, value) in current::trace_context().fields() {
            if let Ok(value) = value.try_into() {
                request.headers_mut().insert(name, value);
            }
        }
        request
    }

    /// The request as the target gets it. None if its body was not kept.
    fn relayed(&self, redirect: &Redirect, hops: u8) -> Option<Request<Body>> {
        let is_safe = self.parts.method.is_safe();
        let body = if is_safe {
            Body::empty()
        } else {
            self.replay.while_kept()?
        };
        let mut request = self.again(body);
        let headers = request.headers_mut();
        // This node has checked the origin of a web page, and adds the headers for browsers to the reply.
        let of_browsers = [
            header::ORIGIN,
            header::ACCEPT_LANGUAGE,
            super::cors::SEC_FETCH_SITE,
        ];
        for name in OF_CONNECTION
            .iter()
            .chain(&of_browsers)
            .chain(&[header::HOST, NAMESPACE_BIN])
        {
            headers.remove(name);
        }
        if is_safe {
            headers.remove(header::CONTENT_LENGTH);
        }
        // The host or this server's default may have named the database, and neither applies at the target.
        headers.insert(NAMESPACE, HeaderValue::from_str(&redirect.name).ok()?);
        headers.insert(DATABASE_ID, HeaderValue::try_from(redirect.id.to_string()).ok()?);
        headers.insert(HOPS, u16::from(hops).into());
        Some(request)
    }
}

/// Whether a request is idempotent by its method (RFC 9110, 9.2.2) or has an idempotency key. The method is
/// enough only in the admin API: repeating a PUT or DELETE of data could undo another client's later write.
///
/// INVARIANT: one request drops at most one database. Tested by `a_delete_by_name_is_not_retried`.
fn may_be_repeated(parts: &Parts) -> bool {
    let is_admin = parts.uri.path().starts_with("/_orion/");
    let is_idempotent =
        is_admin && parts.method.is_idempotent() || parts.headers.contains_key(IDEMPOTENCY_KEY);
    is_idempotent && !deletes_by_name(&parts.method, &parts.uri)
}

/// The error for a request whose body could not be kept in memory for forwarding.
fn pool_exhausted() -> HttpError {
    let message = "this node has no memory left to buffer the request for forwarding; nothing was done";
    HttpError::new(Code::Overloaded, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::DatabaseId;

    #[test]
    fn a_write_to_a_bucket_is_retried_only_with_a_key() {
        for (header, expected) in [(IDEMPOTENCY_KEY, true), (http::header::ACCEPT, false)] {
            let request = Request::delete("/app/counter/visits")
                .header(header, "x")
                .body(());
            assert_eq!(
                may_be_repeated(&request.expect("a request").into_parts().0),
                expected
            );
        }
    }

    #[test]
    fn a_delete_by_name_is_not_retried() {
        let by_id = format!("/databases/app?id={}", DatabaseId::random());
        for (method, path, expected) in [
            ("DELETE", "/databases/app", false),
            ("DELETE", "/databases/app?id=", false),
            ("DELETE", "/objects/databases/app", false),
            ("DELETE", &by_id, true),
            ("DELETE", "/groups/default/members/00000000000000a1", true),
            ("PUT", "/objects/databases/app", true),
        ] {
            let request = Request::builder().method(method).uri(format!("/_orion/v1{path}"));
            let request = request.header(IDEMPOTENCY_KEY, "means nothing here").body(());
            let (parts, ()) = request.expect("a request").into_parts();
            assert_eq!(may_be_repeated(&parts), expected, "{method} {path}");
        }
    }
}
