//! Detects local stalls: the machine was paused, or Raft's thread waited for a disk or a CPU.
//!
//! After a stall the leader appears silent, although its heartbeats are waiting in the socket. Nodes that
//! share a host or storage system stall together, and would then agree on a needless election. Cassandra's
//! failure detector discounts local pauses for the same reason.
//!
//! Longer election timeouts would also prevent this, but would slow every failover.
//!
//! INVARIANT: after a stall, a node waits for heartbeats before it grants a pre-vote or requests one. A
//! leader that has received no responses would grant that request. Tested by
//! `followers_that_stall_together_keep_their_leader`.

use crate::raft::LEASE;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Status;

/// How often Raft's thread shows that it runs.
const BEAT: Duration = Duration::from_millis(100);

/// Time for the leader to connect again and send a heartbeat.
const LISTEN: Duration = Duration::from_millis(600);

/// LIMIT: at most one stall counts in this period, because the vote of a node that stalls constantly may be
/// needed.
const APART: Duration = Duration::from_secs(2);

/// The stall detector. It holds `None` unless [`Stalls::watch`] is running.
#[derive(Debug, Default)]
pub(super) struct Stalls(Mutex<Option<Seen>>);

#[derive(Clone, Copy, Debug)]
struct Seen {
    ran: Instant,
    /// When the last stall ended.
    woke: Option<Instant>,
}

impl Stalls {
    /// Runs forever. It must run on Raft's runtime.
    pub(super) async fn watch(&self) {
        let (mut ran, mut woke) = (Instant::now(), None);
        loop {
            *self.0.lock() = Some(Seen { ran, woke });
            sleep(BEAT).await;
            let before = std::mem::replace(&mut ran, Instant::now());
            if ran - before > LEASE && woke.is_none_or(|woke| ran - woke > APART) {
                woke = Some(ran);
            }
        }
    }

    pub(super) fn admit_pre_vote(&self) -> Result<(), Status> {
        match self.is_recent() {
            true => Err(Status::unavailable(
                "this node has just stalled and is waiting to hear from its leader",
            )),
            false => Ok(()),
        }
    }

    /// Whether a stall ended less than [`LISTEN`] ago, or so recently that the watcher has not run since.
    fn is_recent(&self) -> bool {
        let is_recent =
            |seen: Seen| seen.ran.elapsed() > LEASE || seen.woke.is_some_and(|at| at.elapsed() < LISTEN);
        self.0.lock().is_some_and(is_recent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn a_stall_counts_at_once_and_not_for_long() {
        let stalls = Stalls::default();
        let mut watch = std::pin::pin!(stalls.watch());
        for (beats, is_recent) in [
            (0, false),
            (2, false),
            (4, true),
            (2, true),
            (2, true),
            (2, false),
        ] {
            advance(BEAT * beats).await;
            assert_eq!(stalls.is_recent(), is_recent, "before the watch runs");
            assert!(poll!(&mut watch).is_pending());
            assert_eq!(stalls.is_recent(), is_recent);
        }
        advance(BEAT * 4).await;
        assert!(poll!(&mut watch).is_pending());
        assert!(!stalls.is_recent(), "a second one so soon");
    }
}
