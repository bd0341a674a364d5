//! Requests that another node must answer: they are passed on to it, and the client does not notice.
//!
//! A request is tried here first. Where nothing was done because somebody else leads, it goes there, and where
//! nobody leads right now, it waits: an election is over in well under a second. One hop: whoever gets a
//! request that was passed on answers it or says that it did nothing.
//!
//! INVARIANT: a request is tried again only while it is certain that nothing of it was done, or where doing it twice is the
//! same as once (an idempotency key, a read).
//!
//! A reply that got lost: this node looks at the request ([`Here::after_loss`]). Nobody knows any more which of its statements
//! ran, but SQLite knows of each whether it could change anything. If none could, nothing was done, and the request goes on
//! as if it had never been sent; the stream that it was in is lost. What may have been done is `ORION_COMMIT_UNKNOWN`.

use super::admin::deletes_by_name;
use super::headers::IDEMPOTENCY_KEY;
use super::moved::{self, Follower, Relays};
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

/// How long a request waits for somebody who leads.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How often it looks, besides when this node hears of a change.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// LIMIT: requests that are passed on at a time although this node knows no database or no key for them. Their bodies count for nobody's
/// half of the room, and are read until the refusal is back.
pub(super) const UNAUTHENTICATED_MAX: usize = 16;

/// A refusal is back by then. Who has none is no stranger there, and must not hold up others: it may wait for their COMMIT.
pub(super) const REFUSED_WITHIN: Duration = Duration::from_millis(250);

/// Who can answer what only the leader can.
pub enum Leader {
    /// This node.
    Here,
    /// The one behind this link.
    There(Arc<Link>),
    /// Nobody, as far as is known here.
    Nobody,
}

/// Where the other nodes are.
#[async_trait]
pub trait Leaders: Send + Sync {
    /// The groups that this node is a member of.
    fn groups(&self) -> Vec<GroupName>;
    /// Who leads a group now.
    fn leader(&self, group: &GroupName) -> Leader;
    /// The way to a node.
    fn node(&self, node: NodeId) -> Option<Arc<Link>>;
    /// Waits until somebody else leads a group.
    async fn changed(&self, group: &GroupName);
    /// A request that was another node's has ended with an error of the service. For metrics.
    fn count_failure(&self) {}
}

/// This node's routes.
pub(super) struct Here {
    /// All of them.
    pub(super) routes: Router,
    /// Those that only say whether a request could change anything: 200 if not.
    pub(super) dry_runs: Router,
    /// Room of bodies.
    pub(super) bodies: Arc<MemoryPool>,
    /// [`UNAUTHENTICATED_MAX`] permits.
    pub(super) unauthenticated: Semaphore,
    /// Connections to the groups that databases have moved to.
    pub(super) relays: Relays,
    /// Ends when a move has taken a step.
    pub(super) placement_changed: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
}

/// What became of a request that was passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForwardOutcome {
    /// Nothing of it was done.
    NotDone,
    /// It may have been done, and may be done again.
    Repeatable,
    /// It may have been done.
    Unknown,
}

/// Until when a request waits for somebody who leads.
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

    /// The request was elsewhere for so long: in line behind a transaction, say, until that node led no more.
    ///
    /// INVARIANT: it then waits for the next leader as long as one that was sent there itself; but not again and again. Tested by
    /// `time_at_the_leader_is_no_wait_for_one_and_patience_ends_nevertheless`.
    fn excuse(&mut self, time: Duration) {
        if self.excused < TIMEOUT {
            self.excused += time;
            self.until += time;
        }
    }
}

/// Answers a request, here or there.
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

/// None: its body was not kept.
pub(super) async fn run(routes: &Router, parts: &Parts, replay: &Replay) -> Option<Response> {
    let mut request = again(parts, replay.body()?);
    request.extensions_mut().insert(replay.clone());
    let Ok::<_, Infallible>(response) = routes.clone().oneshot(request).await;
    Some(response)
}

impl Here {
    /// Passes a request on when it is its turn among strangers. None: that was not until then.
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

    /// What became of a request whose reply got lost.
    ///
    /// INVARIANT: one that may be repeated is not looked at first: that may take pages from the object store. Tested by
    /// `a_write_under_a_key_is_run_again_without_a_look`.
    pub(super) async fn after_loss(&self, parts: &Parts, replay: &Replay) -> ForwardOutcome {
        match !parts.method.is_safe() && may_be_repeated(parts) {
            true => ForwardOutcome::Repeatable,
            false => self.dry_run(parts, replay).await,
        }
    }

    /// The same for one that is not to be done twice.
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

/// Whether a request that was tried here, and came to this, is another node's.
pub(super) fn is_wanted(response: &Response, leaders: Option<&Arc<dyn Leaders>>) -> bool {
    moved::is_relocated(response) || leaders.is_some_and(|leaders| wants(response, &**leaders, &[]).is_some())
}

/// The answer to a request that was tried here, and came to this.
///
/// INVARIANT: who is told that nothing was done, nothing was done for: also where a first attempt with a key may have been, and the
/// second was refused before anybody looked for the key. Tested by `a_refusal_after_a_lost_reply_says_that_nothing_is_known`.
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
            // `wants` has chosen a group for it.
            ForwardTo::AnyLeader => None,
            // `wants` leaves these to `moved`.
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
            match passed.inspect_err(|error| tracing::debug!(%error, "a request was not passed on")) {
                Ok(reply) if reply.status() == StatusCode::BAD_REQUEST && replay.is_forgotten() => {
                    return pool_exhausted();
                }
                Ok(reply) if reply.extensions().get::<NotDone>().is_none() => {
                    // INVARIANT: a stranger does not see that it was passed on, which is for databases that are there. Tested by
                    // `a_stranger_hears_the_same_whoever_refuses`.
                    if [&response, &reply].map(|it| it.status()) == [StatusCode::UNAUTHORIZED; 2] {
                        return response;
                    }
                    // Who leads another group may know the database.
                    asked.push(link);
                    if wants(&reply, &**leaders, &asked).is_none() {
                        return reply;
                    }
                    response = reply;
                    continue;
                }
                Ok(reply) if moved::is_relocated(&reply) => return reply,
                Ok(reply) => {
                    // It knows more, and leads another group: who leads the database's is asked next.
                    if is_unknown(&response) {
                        asked.push(link);
                        // Or it knows no more of who may ask.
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
        // Whichever comes first: news, or the next look.
        let _ = tokio::time::timeout(POLL_INTERVAL, leaders.changed(&group)).await;
        match run(&here.routes, parts, replay).await {
            Some(tried) => response = tried,
            None => return pool_exhausted(),
        }
    }
    response
}

/// Who else might answer, if this is no answer. A database that is not known here may be one that was made a moment ago in a
/// group whose leader was not asked yet.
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
    // A stranger waits for an election as long as where the database is known, and so learns nothing of it.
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

/// By its method (RFC 9110, 9.2.2) or by its key.
///
/// INVARIANT: one request drops one database at most. Tested by `what_deletes_by_name_is_not_done_again`.
fn may_be_repeated(parts: &Parts) -> bool {
    let is_idempotent = parts.method.is_idempotent() || parts.headers.contains_key(IDEMPOTENCY_KEY);
    is_idempotent && !deletes_by_name(&parts.method, &parts.uri)
}

fn unknown() -> Response {
    let message = "the node that leads did not answer; the request may or may not have been done";
    HttpError::new(Code::CommitUnknown, message).into_response()
}

/// What was read of a request could not be kept until somebody else takes it.
pub(super) fn pool_exhausted() -> Response {
    let message =
        "this node has no room to keep the request until the node that leads takes it; nothing was done";
    HttpError::new(Code::Overloaded, message).into_response()
}

fn too_many_unauthenticated() -> Response {
    let message = "this node knows no such key or database, and too many others wait for it to ask the node that leads; nothing was done";
    HttpError::new(Code::Overloaded, message).into_response()
}

fn stream_lost() -> Response {
    let message = "the connection to the node that has the stream broke: this request changed nothing, and its transaction may still be open; roll it back, or begin again without a baton";
    HttpError::new(Code::StreamExpired, message).into_response()
}

pub(super) fn again(parts: &Parts, body: Body) -> Request<Body> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = parts.uri.clone();
    *request.headers_mut() = parts.headers.clone();
    request
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::DatabaseId;

    #[test]
    fn time_at_the_leader_is_no_wait_for_one_and_patience_ends_nevertheless() {
        let now = Instant::now();
        let mut leader_deadline = LeaderDeadline::new(now);
        leader_deadline.excuse(POLL_INTERVAL);
        leader_deadline.excuse(10 * TIMEOUT);
        assert_eq!(leader_deadline.until, now + POLL_INTERVAL + 11 * TIMEOUT);
        leader_deadline.excuse(POLL_INTERVAL);
        assert_eq!(leader_deadline.until, now + POLL_INTERVAL + 11 * TIMEOUT);
    }

    #[test]
    fn what_deletes_by_name_is_not_done_again() {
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
