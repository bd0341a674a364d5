//! Requests for a database that is moving or has moved to another group.
//!
//! During the hand-over a request is held and then tried again, so the client sees only a pause. After a
//! move to other servers the request is forwarded to the target's client port. A redirect would not do,
//! because clients drop `Authorization` when the host changes. The target checks the client's token.
//!
//! INVARIANT: a forwarded request carries the id of its database, so it never reaches another database of the
//! same name. Tested by `a_forwarded_request_reaches_no_other_database_of_its_name`.
//!
//! The source forwards requests only after it has seen the target's claim. Until then a cancellation can
//! still win, and the target would respond "not found".
//!
//! INVARIANT: as in `forward`, a request is repeated only if it was not applied, or if it has an idempotency
//! key.

use super::forward::{self, ForwardOutcome, Here};
use super::replay::Replay;
use super::resolve::{self, DATABASE_ID, NAMESPACE, NAMESPACE_BIN};
use super::status::{CODE, HttpError};
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Request, header};
use orion_api::Code;
use orion_api::client::{self, Relay, Trust};
use orion_engine::database::Redirect;
use orion_raft::peer::{ForwardTo, NotDone, OF_CONNECTION};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// How long a request is held. A source gives a stalled move up well before that.
const HOLD: Duration = Duration::from_secs(30);

/// How long a request keeps trying a target that does not take connections.
const UNREACHABLE: Duration = Duration::from_secs(3);

/// The shortest and the longest pause before a held request is tried again without news of the move.
const RETRY: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];

/// Counts the groups that have forwarded a request.
const HOPS: HeaderName = HeaderName::from_static("x-orion-hops");

/// LIMIT: a database that has moved back can make two lagging nodes forward to each other.
const HOPS_MAX: u8 = 8;

/// LIMIT: targets to which connections are kept.
const RELAYS_MAX: usize = 64;

/// The URL of a group, and its CA.
type Destination = (String, Option<String>);

/// Connection pools to the groups that databases have moved to.
#[derive(Default)]
pub(super) struct Relays(Mutex<HashMap<Destination, Relay<Body>>>);

impl Relays {
    fn to(&self, redirect: &Redirect) -> Result<Relay<Body>, client::Error> {
        let key = (redirect.url.clone(), redirect.ca.clone());
        if let Some(relay) = self.0.lock().get(&key) {
            return Ok(relay.clone());
        }
        let trust = redirect.ca.as_ref().map(|pem| Trust::with_pem(pem.as_bytes()));
        let relay = Relay::new(&redirect.url, &trust.transpose()?.unwrap_or_default())?;
        let mut relays = self.0.lock();
        if relays.len() >= RELAYS_MAX {
            relays.clear();
        }
        relays.insert(key, relay.clone());
        Ok(relay)
    }
}

/// Whether a reply, from this node or from the group's leader, says that the database is moving or has moved.
pub(super) fn is_relocated(response: &Response) -> bool {
    match response.extensions().get() {
        Some(ForwardTo::Moving | ForwardTo::Moved(_)) => true,
        _ => response.extensions().get::<NotDone>().is_some() && says_fenced(response),
    }
}

fn says_fenced(response: &Response) -> bool {
    let code = response.headers().get(CODE);
    code.is_some_and(|code| code == Code::Fenced.as_str())
}

/// A request that follows its database to another group.
pub(super) struct Follower<'a> {
    pub(super) here: &'a Here,
    pub(super) parts: &'a Parts,
    pub(super) replay: &'a Replay,
    pub(super) since: Instant,
}

impl Follower<'_> {
    /// Takes the last reply. Breaks with the final one, or continues with that of a new attempt on this node.
    pub(super) async fn step(
        &self,
        response: Response,
        fate: &mut ForwardOutcome,
    ) -> ControlFlow<Response, Response> {
        if !is_relocated(&response) {
            return ControlFlow::Break(response);
        }
        let (last, timeout) = match response.extensions().get() {
            Some(ForwardTo::Moved(redirect)) => self.forward(&redirect.clone(), fate).await?,
            _ => (response, HOLD),
        };
        let waited = self.since.elapsed();
        if waited >= timeout {
            return ControlFlow::Break(last);
        }
        let pause = (waited / 8).clamp(RETRY[0], RETRY[1]);
        let _ = tokio::time::timeout(pause, (self.here.placement_changed)()).await;
        match forward::run(&self.here.routes, self.parts, self.replay).await {
            Some(response) => ControlFlow::Continue(response),
            None => ControlFlow::Break(forward::pool_exhausted()),
        }
    }

    /// Continues with a refusal, and with how long the request may be tried again after it.
    async fn forward(
        &self,
        redirect: &Redirect,
        fate: &mut ForwardOutcome,
    ) -> ControlFlow<Response, (Response, Duration)> {
        let hops = self
            .parts
            .headers
            .get(HOPS)
            .and_then(|hops| hops.to_str().ok()?.parse().ok());
        let hops: u8 = hops.unwrap_or(0);
        if hops >= HOPS_MAX {
            return ControlFlow::Break(HttpError::moving().into_response());
        }
        let Some(request) = self.request(redirect, hops + 1) else {
            return ControlFlow::Break(forward::pool_exhausted());
        };
        let sent = async { self.here.relays.to(redirect)?.send(request).await };
        let error = match sent.await {
            Ok(reply) if !reply.status().is_success() && self.replay.is_forgotten() => {
                return ControlFlow::Break(forward::pool_exhausted());
            }
            Ok(reply) => {
                let reply = self.reply(redirect, reply.map(Body::new));
                // Only the first group repeats the request, or the attempts would multiply.
                return match hops == 0 && says_fenced(&reply) {
                    true => ControlFlow::Continue((reply, HOLD)),
                    false => ControlFlow::Break(reply),
                };
            }
            Err(error) => error,
        };
        tracing::debug!(database = redirect.name, %error, "a request was not forwarded to the new owner");
        if matches!(error, client::Error::Lost { .. }) {
            match self.here.after_loss(self.parts, self.replay).await {
                ForwardOutcome::Unknown => return ControlFlow::Break(lost(redirect)),
                ForwardOutcome::Repeatable => *fate = ForwardOutcome::Repeatable,
                ForwardOutcome::NotDone => {}
            }
        }
        let message = format!(
            "the database has moved to group \"{}\", which this server cannot reach; nothing was done",
            redirect.group
        );
        let refusal = HttpError::new(Code::Unavailable, message);
        ControlFlow::Continue((refusal.into_response(), UNREACHABLE))
    }

    /// The request as the target gets it. None if its body was not kept.
    fn request(&self, redirect: &Redirect, hops: u8) -> Option<Request<Body>> {
        let is_safe = self.parts.method.is_safe();
        let body = if is_safe {
            Body::empty()
        } else {
            self.replay.while_kept()?
        };
        let mut request = forward::again(self.parts, body);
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

    fn reply(&self, redirect: &Redirect, mut reply: Response) -> Response {
        let headers = reply.headers_mut();
        for name in OF_CONNECTION {
            headers.remove(name);
        }
        // The database's own host name is about to point at the target. A new connection resolves it again.
        if resolve::host_names(&self.parts.headers, &redirect.name) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        reply
    }
}

fn lost(redirect: &Redirect) -> Response {
    let message = format!(
        "the database has moved to group \"{}\", which did not respond; the request may or may not have been applied",
        redirect.group
    );
    HttpError::new(Code::CommitUnknown, message).into_response()
}
