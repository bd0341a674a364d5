//! Transparent forwarding of requests that another node must handle.
//!
//! Every request is tried locally first. If it was not applied because another node is the leader, it is
//! forwarded to that node. If there is no leader, it waits, because an election takes well under a second.
//! There is only one hop: the receiving node either handles the request or reports that it applied nothing.
//!
//! Requests are forwarded as HTTP, so that the leader applies the same routes, token checks and limits. A
//! forwarded body keeps its memory reservation on this node and is sent in slices, so that the leader can
//! account for it as it arrives.
//!
//! INVARIANT: a request is retried only if it was certainly not applied, or if it is idempotent (it has an
//! idempotency key, or it only reads).
//!
//! If the reply is lost, this node does a dry run of the request ([`Here::after_loss`]). It cannot know which
//! statements ran, but SQLite can tell whether each one could write. If none could, the request continues as
//! if it had never been sent, although its stream is lost. Otherwise the client gets `ORION_COMMIT_UNKNOWN`.

use super::admin::deletes_by_name;
use super::headers::IDEMPOTENCY_KEY;
use super::moved::{self, Follower, Relays};
use super::observe::current;
use super::replay::Replay;
use super::status::{CODE, HttpError};
use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Request, StatusCode};
use orion_api::{Code, GroupName, NodeId};
use orion_core::memory_pool::MemoryPool;
use orion_raft::peer::{ForwardError, ForwardTo, Link, NotDone, forward_request};
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tower::ServiceExt;

/// How long a request waits for a leader.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How often a waiting request is retried if no change of leader is reported.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// LIMIT: the number of requests that are forwarded concurrently although this node does not know their
/// database or signing key. Their bodies count toward no database's half of the memory pool, and are read
/// until the rejection arrives.
pub(super) const UNAUTHENTICATED_MAX: usize = 16;

/// The leader rejects an unauthenticated request within this time. A request that takes longer was accepted
/// there, and gives up its permit: it may be waiting for the COMMIT of a request that is queued behind it.
pub(super) const REFUSED_WITHIN: Duration = Duration::from_millis(250);

/// The location of a group's leader.
pub enum Leader {
    /// This node is the leader.
    Here,
    /// The node behind this link is the leader.
    There(Arc<Link>),
    /// This node knows of no leader.
    Nobody,
}

/// Locates leaders and other nodes for forwarding.
#[async_trait]
pub trait Leaders: Send + Sync {
    /// Returns the groups that this node is a member of.
    fn groups(&self) -> Vec<GroupName>;
    /// Returns the current leader of a group.
    fn leader(&self, group: &GroupName) -> Leader;
    /// Returns the link to a node.
    fn node(&self, node: NodeId) -> Option<Arc<Link>>;
    /// Waits until the leader of a group changes.
    async fn changed(&self, group: &GroupName);
    /// Records for the metrics that a request which needed forwarding ended with a server error.
    fn count_failure(&self) {}
}

/// This node's routes, and the resources that forwarding needs.
pub(super) struct Here {
    /// All routes.
    pub(super) routes: Router,
    /// The dry-run routes. They return 200 if a request cannot change anything.
    pub(super) dry_runs: Router,
    /// The memory pool for request bodies.
    pub(super) bodies: Arc<MemoryPool>,
    /// A semaphore with [`UNAUTHENTICATED_MAX`] permits.
    pub(super) unauthenticated: Semaphore,
    /// Connections to the groups that databases have moved to.
    pub(super) relays: Relays,
    /// Returns a future that completes when a move makes progress.
    pub(super) placement_changed: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
}

/// What is known about the effect of a forwarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForwardOutcome {
    /// The request was not applied.
    NotDone,
    /// The request may have been applied, and is safe to repeat.
    Repeatable,
    /// The request may have been applied, and is not safe to repeat.
    Unknown,
}

/// The deadline until which a request waits for a leader.
struct LeaderDeadline {
    until: Instant,
    excused: Duration,
}

impl LeaderDeadline {
    fn new(now: Instant) -> LeaderDeadline {
        LeaderDeadline {
            until: now + TIMEOUT,
            excused: Duration::ZERO,
        }
    }

    /// Extends the deadline by the time that the request spent on another node. For example, it may have been
    /// queued behind a transaction until that node lost its leadership.
    ///
    /// INVARIANT: the request then waits for the next leader as long as a request that was sent to that node
    /// directly, but the extensions are bounded. Tested by
    /// `time_at_the_leader_extends_the_leader_deadline_up_to_a_limit`.
    fn excuse(&mut self, time: Duration) {
        if self.excused < TIMEOUT {
            self.excused += time;
            self.until += time;
        }
    }
}

/// Handles a request locally, and forwards it if necessary.
pub(super) async fn answer(
    here: &Here,
    leaders: Option<&Arc<dyn Leaders>>,
    request: Request<Body>,
) -> Response {
    let (parts, body) = request.into_parts();
    let replay = Replay::new(&here.bodies, body);
    match run(&here.routes, &parts, &replay).await {
        Some(response) if !is_wanted(&response, leaders) => response,
        Some(response) => go_on(here, leaders, &parts, &replay, response).await,
        None => pool_exhausted(),
    }
}

/// Runs a request on the local `routes`. Returns `None` if its body was not kept.
pub(super) async fn run(routes: &Router, parts: &Parts, replay: &Replay) -> Option<Response> {
    let mut request = again(parts, replay.body()?);
    request.extensions_mut().insert(replay.clone());
    let Ok::<_, Infallible>(response) = routes.clone().oneshot(request).await;
    Some(response)
}

impl Here {
    /// Forwards an unauthenticated request once a permit is free. Returns `None` if none is free by `until`.
    async fn forward_unauthenticated<T>(
        &self,
        passing: impl Future<Output = T>,
        until: Instant,
    ) -> Option<T> {
        let permit = tokio::time::timeout_at(until.into(), self.unauthenticated.acquire())
            .await
            .ok()?;
        let mut passing = pin!(passing);
        if let Ok(passed) = tokio::time::timeout(REFUSED_WITHIN, &mut passing).await {
            return Some(passed);
        }
        drop(permit);
        Some(passing.await)
    }

    /// Determines the outcome of a request whose reply was lost.
    ///
    /// INVARIANT: a repeatable request is retried without a dry run, which may need pages from the object
    /// store. Tested by `a_write_under_a_key_is_retried_without_a_dry_run`.
    pub(super) async fn after_loss(&self, parts: &Parts, replay: &Replay) -> ForwardOutcome {
        match !parts.method.is_safe() && may_be_repeated(parts) {
            true => ForwardOutcome::Repeatable,
            false => self.dry_run(parts, replay).await,
        }
    }

    /// Determines by a dry run whether the request may have changed anything.
    async fn dry_run(&self, parts: &Parts, replay: &Replay) -> ForwardOutcome {
        if parts.method.is_safe() {
            return ForwardOutcome::NotDone;
        }
        match run(&self.dry_runs, parts, replay).await {
            Some(looked_at) if looked_at.status() == StatusCode::OK => ForwardOutcome::NotDone,
            _ => ForwardOutcome::Unknown,
        }
    }
}

/// Whether the local `response` means that the request must be forwarded or retried.
pub(super) fn is_wanted(response: &Response, leaders: Option<&Arc<dyn Leaders>>) -> bool {
    moved::is_relocated(response) || leaders.is_some_and(|leaders| wants(response, &**leaders, &[]).is_some())
}

/// Forwards or retries a request whose local attempt returned `response`, and returns the final response.
///
/// INVARIANT: a client is told that nothing was done only if that is true. This also holds if a first attempt
/// with an idempotency key may have been applied, and the retry was rejected before the key was looked up.
/// Tested by `a_refusal_after_a_lost_reply_says_that_nothing_is_known`.
pub(super) async fn go_on(
    here: &Here,
    leaders: Option<&Arc<dyn Leaders>>,
    parts: &Parts,
    replay: &Replay,
    mut response: Response,
) -> Response {
    let (mut fate, since) = (ForwardOutcome::NotDone, Instant::now());
    let follower = Follower {
        here,
        parts,
        replay,
        since,
    };
    let response = loop {
        if let Some(leaders) = leaders {
            response = find(here, leaders, parts, replay, response, &mut fate).await;
        }
        match follower.step(response, &mut fate).await {
            ControlFlow::Continue(next) => response = next,
            ControlFlow::Break(last) => break last,
        }
    };
    let status = response.status();
    if let Some(leaders) = leaders.filter(|_| status.is_server_error()) {
        leaders.count_failure();
    }
    let is_refused = status.is_server_error()
        || matches!(
            status,
            StatusCode::UNAUTHORIZED
                | StatusCode::FORBIDDEN
                | StatusCode::REQUEST_TIMEOUT
                | StatusCode::TOO_MANY_REQUESTS
        );
    match fate {
        ForwardOutcome::Repeatable
            if is_refused && here.dry_run(parts, replay).await == ForwardOutcome::Unknown =>
        {
            unknown()
        }
        _ => response,
    }
}

async fn find(
    here: &Here,
    leaders: &Arc<dyn Leaders>,
    parts: &Parts,
    replay: &Replay,
    mut response: Response,
    fate: &mut ForwardOutcome,
) -> Response {
    let mut leader_deadline = LeaderDeadline::new(Instant::now());
    let mut asked = Vec::new();
    while let Some(elsewhere) = wants(&response, &**leaders, &asked) {
        let link = match &elsewhere {
            ForwardTo::Node(node) => leaders.node(*node),
            ForwardTo::Leader(group) => match leaders.leader(group) {
                Leader::There(link) => Some(link),
                Leader::Here | Leader::Nobody => None,
            },
            // `wants` has already replaced this with a specific group.
            ForwardTo::AnyLeader => None,
            // `wants` leaves these cases to the `moved` module.
            ForwardTo::Moving | ForwardTo::Moved(_) => None,
        };
        if let Some(link) = link {
            let is_unauthenticated = is_unknown(&response) || response.status() == StatusCode::UNAUTHORIZED;
            let Some(body) = replay.while_kept() else {
                return pool_exhausted();
            };
            let (passing, sent) = (forward_request(&link, again(parts, body)), Instant::now());
            let passed = match is_unauthenticated {
                true => Box::pin(here.forward_unauthenticated(passing, leader_deadline.until)).await,
                false => Some(passing.await),
            };
            let Some(passed) = passed else {
                return too_many_unauthenticated();
            };
            match passed.inspect_err(|error| tracing::debug!(%error, "failed to forward a request")) {
                Ok(reply) if reply.status() == StatusCode::BAD_REQUEST && replay.is_forgotten() => {
                    return pool_exhausted();
                }
                Ok(reply) if reply.extensions().get::<NotDone>().is_none() => {
                    // INVARIANT: an unauthenticated client cannot tell that its request was forwarded, which
                    // would reveal that the database exists. Tested by
                    // `an_unauthenticated_client_gets_the_same_error_from_every_node`.
                    if [&response, &reply].map(|it| it.status()) == [StatusCode::UNAUTHORIZED; 2] {
                        return response;
                    }
                    // The leader of another group may know the database.
                    asked.push(link);
                    if wants(&reply, &**leaders, &asked).is_none() {
                        return reply;
                    }
                    response = reply;
                    continue;
                }
                Ok(reply) if moved::is_relocated(&reply) => return reply,
                Ok(reply) => {
                    // That node knows the database but leads another group. Try the right leader next.
                    if is_unknown(&response) {
                        asked.push(link);
                        // Or that node could not authorize the request either.
                        if matches!(reply.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                            continue;
                        }
                    }
                    response = reply;
                }
                Err(ForwardError::NotSent(..)) => {}
                Err(ForwardError::Broken(..)) => {
                    *fate = here.after_loss(parts, replay).await;
                    match (*fate, &elsewhere) {
                        (ForwardOutcome::Unknown, _) => return unknown(),
                        (ForwardOutcome::NotDone, ForwardTo::Node(_)) => return stream_lost(),
                        (ForwardOutcome::NotDone | ForwardOutcome::Repeatable, _) => {}
                    }
                }
            }
            leader_deadline.excuse(sent.elapsed());
        }
        let ForwardTo::Leader(group) = elsewhere else {
            return response;
        };
        if Instant::now() >= leader_deadline.until {
            if *fate == ForwardOutcome::Repeatable {
                *fate = here.dry_run(parts, replay).await;
            }
            return match fate {
                ForwardOutcome::NotDone => response,
                ForwardOutcome::Repeatable | ForwardOutcome::Unknown => unknown(),
            };
        }
        // Wait for a change of leader or for the poll interval, whichever comes first.
        let _ = tokio::time::timeout(POLL_INTERVAL, leaders.changed(&group)).await;
        match run(&here.routes, parts, replay).await {
            Some(tried) => response = tried,
            None => return pool_exhausted(),
        }
    }
    response
}

/// Returns where to forward the request, or `None` if `response` is final. A database that is unknown here
/// may have just been created in a group whose leader has not been asked yet.
fn wants(response: &Response, leaders: &dyn Leaders, asked: &[Arc<Link>]) -> Option<ForwardTo> {
    let elsewhere = response.extensions().get::<ForwardTo>();
    if let Some(ForwardTo::Leader(_) | ForwardTo::Node(_)) = elsewhere {
        return elsewhere.cloned();
    }
    if !is_unknown(response) {
        return None;
    }
    let is_new = |link: &Arc<Link>| !asked.iter().any(|asked| asked.address == link.address);
    let groups = leaders.groups();
    let mut led = groups.iter();
    let led = led.find(|group| matches!(leaders.leader(group), Leader::There(link) if is_new(&link)));
    // An unauthenticated request waits for an election just as it would for a known database, so the delay
    // does not reveal whether the database exists.
    let is_unauthenticated = response.status() == StatusCode::UNAUTHORIZED;
    let mut others = groups.iter().filter(|_| is_unauthenticated);
    let group = led.or_else(|| others.find(|group| matches!(leaders.leader(group), Leader::Nobody)))?;
    Some(ForwardTo::Leader(group.clone()))
}

fn is_unknown(response: &Response) -> bool {
    if response.extensions().get::<ForwardTo>() == Some(&ForwardTo::AnyLeader) {
        return true;
    }
    let code = response.headers().get(CODE);
    response.status() == StatusCode::NOT_FOUND
        && code.is_some_and(|code| code == Code::DatabaseNotFound.as_str())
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

fn unknown() -> Response {
    let message = "the leader did not respond; the request may or may not have been applied";
    HttpError::new(Code::CommitUnknown, message).into_response()
}

/// The error for a request whose body could not be kept in memory for forwarding.
pub(super) fn pool_exhausted() -> Response {
    let message = "this node has no memory left to buffer the request for forwarding; nothing was done";
    HttpError::new(Code::Overloaded, message).into_response()
}

fn too_many_unauthenticated() -> Response {
    let message = "this node does not know the signing key or the database, and too many such requests are waiting to be forwarded to the leader; nothing was done";
    HttpError::new(Code::Overloaded, message).into_response()
}

fn stream_lost() -> Response {
    let message = "lost the connection to the node that holds the stream; this request changed nothing, but its transaction may still be open; roll it back, or begin again without a baton";
    HttpError::new(Code::StreamExpired, message).into_response()
}

pub(super) fn again(parts: &Parts, body: Body) -> Request<Body> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = parts.uri.clone();
    *request.headers_mut() = parts.headers.clone();
    current::propagate(request.headers_mut());
    request
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::DatabaseId;

    #[test]
    fn time_at_the_leader_extends_the_leader_deadline_up_to_a_limit() {
        let now = Instant::now();
        let mut leader_deadline = LeaderDeadline::new(now);
        leader_deadline.excuse(POLL_INTERVAL);
        leader_deadline.excuse(10 * TIMEOUT);
        assert_eq!(leader_deadline.until, now + POLL_INTERVAL + 11 * TIMEOUT);
        leader_deadline.excuse(POLL_INTERVAL);
        assert_eq!(leader_deadline.until, now + POLL_INTERVAL + 11 * TIMEOUT);
    }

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
