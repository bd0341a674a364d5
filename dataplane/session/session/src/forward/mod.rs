//! Transparent forwarding of requests that another node must handle.
//!
//! Every request is tried locally first. If it was not applied because another node is the leader, it is
//! forwarded to that node. If there is no leader, it waits, because an election takes well under a second.
//! There is only one hop: the receiving node either handles the request or reports that it applied nothing.
//!
//! A [`Forwarder`] decides where a request goes next. The request's [`Attempts`] know how to run and send it.
//! The receiving node applies the same token checks and limits.
//!
//! INVARIANT: a request is retried only if it was certainly not applied, or if it is idempotent (it has an
//! idempotency key, or it only reads).
//!
//! If the reply is lost, this node does a dry run of the request ([`Attempts::may_write`]). It cannot know
//! which statements ran, but SQLite can tell whether each one could write. If none could, the request
//! continues as if it had never been sent, although its stream is lost. Otherwise the client gets
//! `ORION_COMMIT_UNKNOWN`.

pub mod frames;
mod moved;
mod stream;
mod target;

pub use moved::Relays;
pub use orion_raft::peer::{Redirect, take_if_small};

use crate::Error;
use async_trait::async_trait;
use futures::future::BoxFuture;
use orion_api::{Code, GroupName, Kind, NodeId, client};
use orion_raft::peer::{ForwardError, ForwardTo, Link};
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// How long a request waits for a leader.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How often a waiting request is retried if no change of leader is reported.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// LIMIT: the number of requests that are forwarded concurrently although this node does not know their
/// database or signing key. Their bodies count toward no database's half of the memory pool, and are read
/// until the rejection arrives.
pub const UNAUTHENTICATED_MAX: usize = 16;

/// The leader rejects an unauthenticated request within this time. A request that takes longer was accepted
/// there, and gives up its permit: it may be waiting for the COMMIT of a request that is queued behind it.
pub const REFUSED_WITHIN: Duration = Duration::from_millis(250);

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

/// One request, which can be tried again here or sent elsewhere.
pub trait Attempts: Sync {
    /// The result of an attempt, which may be an error.
    type Reply: Send;

    /// What a reply means for forwarding.
    fn verdict(reply: &Self::Reply) -> Verdict;

    /// The reply that reports `error`.
    fn refusal(error: Error) -> Self::Reply;

    /// Runs the request on this node again.
    fn run_here(&self) -> impl Future<Output = Self::Reply> + Send;

    /// Sends the request to another member.
    fn send(&self, link: &Link) -> impl Future<Output = Result<Self::Reply, ForwardError>> + Send;

    /// Sends the request to the group that its database has moved to, as the `hops`-th group to do so.
    fn relay(
        &self,
        to: &Redirect,
        hops: u8,
    ) -> impl Future<Output = Result<Self::Reply, client::Error>> + Send;

    /// Determines by a dry run whether the request could change anything.
    fn may_write(&self) -> impl Future<Output = bool> + Send;

    /// Whether the request can change something, and doing that twice is harmless.
    fn is_idempotent_write(&self) -> bool {
        false
    }

    /// The number of groups that have relayed the request before this one.
    fn hops(&self) -> u8 {
        0
    }
}

/// What a reply means for forwarding. The default is that of a success.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// The kind of its error.
    pub kind: Option<Kind>,
    /// The code of its error, if this release knows it.
    pub code: Option<Code>,
    /// Where this node thinks that the request belongs.
    pub elsewhere: Option<ForwardTo>,
    /// Whether another member has answered that it did nothing, and that the request belongs elsewhere.
    pub is_not_done: bool,
}

impl Verdict {
    /// The verdict on an error of this node.
    pub fn of(error: &Error) -> Verdict {
        Verdict {
            kind: Some(error.code.kind()),
            code: Some(error.code),
            elsewhere: error.elsewhere.clone(),
            is_not_done: false,
        }
    }

    /// The verdict on a reply between nodes. A proxy or a newer release may have sent no known code.
    pub fn of_status(status: u16, code: Option<Code>) -> Verdict {
        let of_status = match status {
            ..=399 => return Verdict::default(),
            401 => Kind::Unauthenticated,
            403 => Kind::Forbidden,
            408 => Kind::Timeout,
            429 => Kind::Quota,
            500.. => Kind::Unavailable,
            _ => Kind::Invalid,
        };
        Verdict {
            kind: Some(code.map_or(of_status, Code::kind)),
            code,
            ..Verdict::default()
        }
    }

    /// Whether the server failed, rather than the client.
    pub(crate) fn is_server_error(&self) -> bool {
        use Kind::{CommitUnknown, Corrupt, Fenced, Internal, NotLeader, Overloaded, Retry, Unavailable};
        matches!(
            self.kind,
            Some(Retry | NotLeader | Fenced | Overloaded | Unavailable | CommitUnknown | Corrupt | Internal)
        )
    }

    fn is_unauthenticated(&self) -> bool {
        self.kind == Some(Kind::Unauthenticated)
    }

    fn is_denied(&self) -> bool {
        matches!(self.kind, Some(Kind::Unauthenticated | Kind::Forbidden))
    }

    /// Whether the node does not know the database or the token's key.
    fn is_unknown(&self) -> bool {
        self.elsewhere == Some(ForwardTo::AnyLeader) || self.code == Some(Code::DatabaseNotFound)
    }
}

/// What is known about the effect of a forwarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ForwardOutcome {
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

/// Forwards the requests of one node.
pub struct Forwarder {
    /// `None` on a node without peers.
    leaders: Option<Arc<dyn Leaders>>,
    /// A semaphore with [`UNAUTHENTICATED_MAX`] permits.
    unauthenticated: Semaphore,
    /// Returns a future that completes when a move makes progress.
    placement_changed: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
}

impl Forwarder {
    pub(crate) fn new(
        leaders: Option<Arc<dyn Leaders>>,
        placement_changed: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Forwarder {
        Forwarder {
            leaders,
            unauthenticated: Semaphore::new(UNAUTHENTICATED_MAX),
            placement_changed: Box::new(placement_changed),
        }
    }

    /// Whether a request must be forwarded or retried after a local attempt with this verdict.
    pub fn is_needed(&self, verdict: &Verdict) -> bool {
        let leaders = self.leaders.as_deref();
        verdict.is_relocated() || leaders.is_some_and(|leaders| next_stop(verdict, leaders, &[]).is_some())
    }

    /// Forwards or retries a request whose local attempt returned `reply`, and returns the final reply.
    ///
    /// INVARIANT: a client is told that nothing was done only if that is true. This also holds if a first
    /// attempt with an idempotency key may have been applied, and the retry was rejected before the key was
    /// looked up. Tested by `a_refusal_after_a_lost_reply_says_that_nothing_is_known`.
    pub async fn forward<A: Attempts>(&self, request: &A, mut reply: A::Reply) -> A::Reply {
        let (mut outcome, since) = (ForwardOutcome::NotDone, Instant::now());
        let reply = loop {
            if let Some(leaders) = &self.leaders {
                reply = self.find_leader(&**leaders, request, reply, &mut outcome).await;
            }
            match self.follow_move(request, reply, since, &mut outcome).await {
                ControlFlow::Continue(next) => reply = next,
                ControlFlow::Break(last) => break last,
            }
        };
        crate::fair_queue::resume().await;
        let verdict = A::verdict(&reply);
        if let Some(leaders) = self.leaders.as_ref().filter(|_| verdict.is_server_error()) {
            leaders.count_failure();
        }
        let is_refused = verdict.is_server_error()
            || verdict.is_denied()
            || matches!(verdict.kind, Some(Kind::Timeout | Kind::Quota));
        match outcome {
            ForwardOutcome::Repeatable if is_refused && request.may_write().await => A::refusal(unknown()),
            _ => reply,
        }
    }

    async fn find_leader<A: Attempts>(
        &self,
        leaders: &dyn Leaders,
        request: &A,
        mut reply: A::Reply,
        outcome: &mut ForwardOutcome,
    ) -> A::Reply {
        let (mut deadline, mut asked) = (LeaderDeadline::new(Instant::now()), Vec::new());
        loop {
            let verdict = A::verdict(&reply);
            let Some(elsewhere) = next_stop(&verdict, leaders, &asked) else {
                return reply;
            };
            if let Some(link) = link_to(&elsewhere, leaders) {
                let sent_at = Instant::now();
                let sent = match verdict.is_unknown() || verdict.is_unauthenticated() {
                    true => Box::pin(self.limit_unauthenticated(request.send(&link), deadline.until)).await,
                    false => Some(request.send(&link).await),
                };
                let Some(sent) = sent else {
                    return A::refusal(too_many_unauthenticated());
                };
                let sent = sent.inspect_err(|error| tracing::debug!(%error, "failed to forward a request"));
                match sent.map(|answer| (A::verdict(&answer), answer)) {
                    Ok((theirs, answer)) if !theirs.is_not_done => {
                        // INVARIANT: an unauthenticated client cannot tell that its request was forwarded,
                        // which would reveal that the database exists. Tested by
                        // `an_unauthenticated_client_gets_the_same_error_from_every_node`.
                        if verdict.is_unauthenticated() && theirs.is_unauthenticated() {
                            return reply;
                        }
                        // The leader of another group may know the database.
                        asked.push(link);
                        reply = answer;
                        continue;
                    }
                    Ok((theirs, answer)) if theirs.is_relocated() => return answer,
                    Ok((theirs, answer)) => {
                        // That node knows the database but leads another group. Try the right leader next.
                        if verdict.is_unknown() {
                            asked.push(link);
                            // Or that node could not authorize the request either.
                            if theirs.is_denied() {
                                continue;
                            }
                        }
                        reply = answer;
                    }
                    Err(ForwardError::NotSent(..)) => {}
                    Err(ForwardError::Broken(..)) => {
                        *outcome = after_loss(request).await;
                        match (*outcome, &elsewhere) {
                            (ForwardOutcome::Unknown, _) => return A::refusal(unknown()),
                            (ForwardOutcome::NotDone, ForwardTo::Node(_)) => return A::refusal(stream_lost()),
                            (ForwardOutcome::NotDone | ForwardOutcome::Repeatable, _) => {}
                        }
                    }
                }
                deadline.excuse(sent_at.elapsed());
            }
            let ForwardTo::Leader(group) = elsewhere else {
                return reply;
            };
            if Instant::now() >= deadline.until {
                if *outcome == ForwardOutcome::Repeatable {
                    *outcome = dry_run(request).await;
                }
                return match outcome {
                    ForwardOutcome::NotDone => reply,
                    ForwardOutcome::Repeatable | ForwardOutcome::Unknown => A::refusal(unknown()),
                };
            }
            // Wait for a change of leader or for the poll interval, whichever comes first.
            let _ = tokio::time::timeout(POLL_INTERVAL, leaders.changed(&group)).await;
            reply = request.run_here().await;
        }
    }

    /// Forwards an unauthenticated request once a permit is free. Returns `None` if none is free by `until`.
    async fn limit_unauthenticated<T>(&self, sending: impl Future<Output = T>, until: Instant) -> Option<T> {
        let permit = tokio::time::timeout_at(until.into(), self.unauthenticated.acquire())
            .await
            .ok()?;
        let mut sending = pin!(sending);
        if let Ok(sent) = tokio::time::timeout(REFUSED_WITHIN, &mut sending).await {
            return Some(sent);
        }
        drop(permit);
        Some(sending.await)
    }
}

/// Determines the outcome of a request whose reply was lost.
///
/// INVARIANT: a repeatable request is retried without a dry run, which may need pages from the object store.
/// Tested by `a_write_under_a_key_is_retried_without_a_dry_run`.
async fn after_loss(request: &impl Attempts) -> ForwardOutcome {
    match request.is_idempotent_write() {
        true => ForwardOutcome::Repeatable,
        false => dry_run(request).await,
    }
}

async fn dry_run(request: &impl Attempts) -> ForwardOutcome {
    match request.may_write().await {
        true => ForwardOutcome::Unknown,
        false => ForwardOutcome::NotDone,
    }
}

fn link_to(elsewhere: &ForwardTo, leaders: &dyn Leaders) -> Option<Arc<Link>> {
    match elsewhere {
        ForwardTo::Node(node) => leaders.node(*node),
        ForwardTo::Leader(group) => match leaders.leader(group) {
            Leader::There(link) => Some(link),
            Leader::Here | Leader::Nobody => None,
        },
        // `next_stop` returns none of these.
        ForwardTo::AnyLeader | ForwardTo::Moving | ForwardTo::Moved(_) => None,
    }
}

/// Returns where to forward the request, or `None` if the reply is final. A database that is unknown here
/// may have just been created in a group whose leader has not been asked yet.
fn next_stop(verdict: &Verdict, leaders: &dyn Leaders, asked: &[Arc<Link>]) -> Option<ForwardTo> {
    let elsewhere = verdict.elsewhere.as_ref();
    if let Some(ForwardTo::Leader(_) | ForwardTo::Node(_)) = elsewhere {
        return elsewhere.cloned();
    }
    if !verdict.is_unknown() {
        return None;
    }
    let is_new = |link: &Arc<Link>| !asked.iter().any(|asked| asked.address == link.address);
    let groups = leaders.groups();
    let mut led = groups.iter();
    let led = led.find(|group| matches!(leaders.leader(group), Leader::There(link) if is_new(&link)));
    // An unauthenticated request waits for an election just as it would for a known database, so the delay
    // does not reveal whether the database exists.
    let mut others = groups.iter().filter(|_| verdict.is_unauthenticated());
    let group = led.or_else(|| others.find(|group| matches!(leaders.leader(group), Leader::Nobody)))?;
    Some(ForwardTo::Leader(group.clone()))
}

fn unknown() -> Error {
    let message = "the leader did not respond; the request may or may not have been applied";
    Error::new(Code::CommitUnknown, message)
}

fn too_many_unauthenticated() -> Error {
    let message = "this node does not know the signing key or the database, and too many such requests are waiting to be forwarded to the leader; nothing was done";
    Error::new(Code::Overloaded, message)
}

fn stream_lost() -> Error {
    let message = "lost the connection to the node that holds the stream; this request changed nothing, but its transaction may still be open; roll it back, or begin again without a baton";
    Error::new(Code::StreamExpired, message)
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
