//! Sends the leader's heartbeats to one member, at the pace of the group's timings.
//!
//! openraft sends one heartbeat at a time, and stops accepting writes when the replies are older than its own
//! lease. At long distances they always are. So while a member's [`Promise`](crate::raft::Promise) is running,
//! openraft gets its reply at once, and the real heartbeat travels in the background.
//!
//! INVARIANT: only real replies count toward the [`Lease`](crate::raft::Lease). Tested by
//! `a_distant_leader_that_is_cut_off_loses_its_lease_before_another_is_elected`.

use super::network::{CALL, CallError, in_time, malformed, tells};
use super::wire::Append;
use super::{Link, Network};
use crate::raft::Types;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use orion_core::clock::Boottime;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A heartbeat goes out this early, because openraft offers one only every 100 to 150 ms.
const EARLY_MS: u64 = 75;

/// The heartbeats to one member.
#[derive(Clone, Debug, Default)]
pub(super) struct Heartbeats(Arc<Mutex<Pace>>);

#[derive(Debug, Default)]
struct Pace {
    sent: Option<Boottime>,
    /// The term of the member's promise, and until when it is trusted. Any other reply removes it, so that
    /// openraft sees the next one.
    promised: Option<(u64, Boottime)>,
}

impl Heartbeats {
    /// Handles one heartbeat of openraft.
    pub(super) async fn send(
        &self,
        network: &Network,
        to: (u64, Arc<Link>),
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, CallError> {
        let (now, term, after) = (
            network.lease.now(),
            request.vote.leader_id.term,
            request.prev_log_id,
        );
        let interval_ns = network.timings.borrow().heartbeat_ms.saturating_sub(EARLY_MS) * 1_000_000;
        let (is_promised, is_due) = {
            let mut pace = self.0.lock();
            let is_promised = request.entries.is_empty()
                && pace.promised.is_some_and(|(of, until)| of == term && now < until);
            let is_due = |sent: Boottime| now.0 >= sent.0 + interval_ns || network.lease.wants_after(sent);
            let is_due = !is_promised || pace.sent.is_none_or(is_due);
            pace.sent = pace.sent.filter(|_| !is_due).or(Some(now));
            (is_promised, is_due)
        };
        if !is_promised {
            return self.call(network, to, request).await;
        }
        if is_due {
            let (heartbeats, network) = (self.clone(), network.clone());
            tokio::spawn(async move { heartbeats.call(&network, to, request).await });
        }
        Ok(Ok(after))
    }

    async fn call(
        &self,
        network: &Network,
        (target, link): (u64, Arc<Link>),
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, CallError> {
        let (lease, timings) = (&network.lease, *network.timings.borrow());
        let (term, after) = (request.vote.leader_id.term, request.prev_log_id);
        let limit = CALL.max(Duration::from_millis(timings.lease_ms));
        tells(lease, &request);
        let mut heartbeat = Append::from(request);
        heartbeat.retired = network.retired.get().cloned();
        heartbeat.lacks_quorum = lease.is_unconfirmed_for(limit);
        if !timings.is_default() {
            (heartbeat.lease_ms, heartbeat.election_ms) =
                (timings.lease_ms as u32, timings.election_timeout_ms as u32);
        }
        let message = link.request(Some((&network.group, network.incarnation)), heartbeat);
        let sent = lease.now();
        let appended = in_time(limit, link.control.clone().heartbeat(message)).await;
        let mut promised = None;
        let result = appended.and_then(|appended| {
            link.is_full.store(appended.is_full, Ordering::Relaxed);
            if appended.accepts_leader() {
                lease.accepted(term, target, sent);
            }
            if appended.promised_ms > 0 {
                let length = Duration::from_millis(appended.promised_ms.into());
                promised = Some((term, lease.promised(term, target, sent, length)));
            }
            appended.result(after).map_err(malformed)
        });
        self.0.lock().promised = promised.filter(|_| matches!(result, Ok(Ok(_))));
        result
    }
}
