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
//! INVARIANT: as between members, a request is repeated only if it was not applied, or if it has an
//! idempotency key.

use super::target::Target;
use super::{Attempts, ForwardOutcome, Forwarder, Verdict, after_loss};
use crate::directory::Directory;
use crate::{Error, fields};
use axum::body::Body;
use futures::future::BoxFuture;
use http::{Request, Response};
use orion_api::Code;
use orion_api::client::{self, Relay, Trust};
use orion_raft::peer::{ForwardTo, Redirect};
use quick_cache::sync::Cache;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{self, Handle};

/// How long a request is held. A source gives a stalled move up well before that.
const HOLD: Duration = Duration::from_secs(30);

/// How long a request keeps trying a target that does not take connections.
const UNREACHABLE: Duration = Duration::from_secs(3);

/// The shortest and the longest pause before a held request is tried again without news of the move.
const RETRY: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];

/// LIMIT: a database that has moved back can make two lagging nodes forward to each other.
const HOPS_MAX: u8 = 8;

/// LIMIT: targets to which connections are kept, for each core.
const RELAYS_MAX: usize = 1024;

/// The URL of a group, its CA, and the event loop that sends. A loop's own connections wake no other thread.
type Destination = (String, Option<String>, runtime::Id);

/// Marks the reply of a group that has relayed the request further, so that the sender corrects its route.
const RELAYED: &str = "x-orion-relayed";

/// Connection pools to other groups.
pub struct Relays {
    pools: Cache<Destination, Arc<Target>>,
    /// It learns from every reply.
    directory: Option<Arc<Directory>>,
}

impl Relays {
    /// A node outside a fleet has no `directory`.
    pub fn new(directory: Option<Arc<Directory>>) -> Relays {
        let pools = Cache::new(RELAYS_MAX * orion_core::cores::count());
        Relays { pools, directory }
    }

    /// Sends a request once to another group.
    pub fn send<'a>(
        &'a self,
        to: &'a Redirect,
        request: Request<Body>,
    ) -> BoxFuture<'a, Result<Response<Body>, client::Error>> {
        Box::pin(async move {
            let was_relayed = request
                .headers()
                .get(fields::HOPS)
                .is_some_and(|hops| hops != "1");
            let sent = self.to(to)?.send(request).await;
            let Some(directory) = &self.directory else {
                return sent;
            };
            let mut reply = sent.inspect_err(|_| directory.note_unreachable(to))?;
            let code = reply
                .headers()
                .get(fields::CODE)
                .and_then(|code| code.to_str().ok());
            let verdict = Verdict::of_status(reply.status().as_u16(), code.and_then(Code::from_name));
            let is_relayed = reply.headers_mut().remove(RELAYED).is_some();
            if directory.note_reply(to, &verdict, is_relayed).await {
                let (url, reason) = (
                    to.url.clone(),
                    "the name has passed to another database".to_owned(),
                );
                return Err(client::Error::Url { url, reason });
            }
            if was_relayed {
                reply.headers_mut().insert(RELAYED, 1.into());
            }
            Ok(reply)
        })
    }

    fn to(&self, redirect: &Redirect) -> Result<Arc<Target>, client::Error> {
        let key = (redirect.url.clone(), redirect.ca.clone(), Handle::current().id());
        if let Some(relay) = self.pools.get(&key) {
            return Ok(relay);
        }
        let trust = redirect.ca.as_ref().map(|pem| Trust::with_pem(pem.as_bytes()));
        let relay = Relay::new(&redirect.url, &trust.transpose()?.unwrap_or_default())?;
        let relay = Arc::new(Target::new(relay, &redirect.url));
        self.pools.insert(key, Arc::clone(&relay));
        Ok(relay)
    }
}

impl Verdict {
    /// Whether this node or the group's leader says that the database is moving or has moved.
    pub(super) fn is_relocated(&self) -> bool {
        matches!(self.elsewhere, Some(ForwardTo::Moving | ForwardTo::Moved(_)))
            || (self.is_not_done && self.code == Some(Code::Fenced))
    }
}

impl Forwarder {
    /// Takes the last reply. Breaks with the final one, or continues with that of a new attempt on this node.
    pub(super) async fn follow_move<A: Attempts>(
        &self,
        request: &A,
        reply: A::Reply,
        since: Instant,
        outcome: &mut ForwardOutcome,
    ) -> ControlFlow<A::Reply, A::Reply> {
        let verdict = A::verdict(&reply);
        if !verdict.is_relocated() {
            return ControlFlow::Break(reply);
        }
        let (last, timeout) = match &verdict.elsewhere {
            Some(ForwardTo::Moved(redirect)) => relay(request, redirect, outcome).await?,
            _ => (reply, HOLD),
        };
        let waited = since.elapsed();
        if waited >= timeout {
            return ControlFlow::Break(last);
        }
        let pause = (waited / 8).clamp(RETRY[0], RETRY[1]);
        let _ = tokio::time::timeout(pause, (self.placement_changed)()).await;
        ControlFlow::Continue(request.run_here().await)
    }
}

/// Continues with a refusal, and with how long the request may be tried again after it.
async fn relay<A: Attempts>(
    request: &A,
    redirect: &Redirect,
    outcome: &mut ForwardOutcome,
) -> ControlFlow<A::Reply, (A::Reply, Duration)> {
    let hops = request.hops();
    if hops >= HOPS_MAX {
        return ControlFlow::Break(A::refusal(Error::moving()));
    }
    let error = match request.relay(redirect, hops + 1).await {
        // Only the first group repeats the request, or the attempts would multiply.
        Ok(reply) if hops == 0 && A::verdict(&reply).code == Some(Code::Fenced) => {
            return ControlFlow::Continue((reply, HOLD));
        }
        Ok(reply) => return ControlFlow::Break(reply),
        Err(error) => error,
    };
    tracing::debug!(database = redirect.name, %error, "a request was not forwarded to the new owner");
    let moved = format!("the database is in group \"{}\"", redirect.group);
    if matches!(error, client::Error::Lost { .. }) {
        match after_loss(request).await {
            ForwardOutcome::Unknown => {
                let message =
                    format!("{moved}, which did not respond; the request may or may not have been applied");
                return ControlFlow::Break(A::refusal(Error::new(Code::CommitUnknown, message)));
            }
            ForwardOutcome::Repeatable => *outcome = ForwardOutcome::Repeatable,
            ForwardOutcome::NotDone => {}
        }
    }
    let message = format!("{moved}, which this server cannot reach; nothing was done");
    ControlFlow::Continue((A::refusal(Error::new(Code::Unavailable, message)), UNREACHABLE))
}
