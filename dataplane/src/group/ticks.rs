//! Raft's ticks rest on a member that hears its leader.
//!
//! openraft looks at its timers 50 times a second, which is two thirds of what an idle member does. A follower's only timer is the one
//! for an election, and that is not due while the leader's lease lasts.
//!
//! INVARIANT: ticks go on again before the lease of the last heartbeat is over, and at once when the member's part changes: a leader's send its
//! heartbeats. Tested by `ticks_rest_only_while_a_leader_is_heard`.
//! LIMIT: a leader that hands over gives up its lease; if its successor is gone, the election comes up to 100 ms later than it could.

use super::Group;
use crate::raft::LEASE;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// After a heartbeat that was accepted: longer than the time to the next one.
const REST: Duration = Duration::from_millis(250);
const _: () = assert!(REST.as_millis() < LEASE.as_millis());

impl Group {
    /// Until Raft stops.
    pub(super) fn let_ticks_rest(self: &Arc<Group>) {
        let (group, heard) = (Arc::downgrade(self), Arc::clone(&self.heard));
        let mut server = self.raft.server_metrics();
        let tick = move |on| {
            if let Some(group) = group.upgrade() {
                group.raft.runtime_config().tick(on);
            }
        };
        tokio::spawn(async move {
            loop {
                let state = server.borrow_and_update().state;
                let follows = matches!(state, ServerState::Follower | ServerState::Learner);
                let changed = match follows {
                    true => rest_until(server.changed(), &heard, &tick).await,
                    false => server.changed().await,
                };
                if changed.is_err() {
                    return;
                }
            }
        });
    }
}

/// Turns ticks off for as long as `heard` is told again and again, and leaves them on when `end` comes.
async fn rest_until<T>(end: impl Future<Output = T>, heard: &Notify, tick: impl Fn(bool)) -> T {
    let rests = async {
        loop {
            heard.notified().await;
            tick(false);
            while timeout(REST, heard.notified()).await.is_ok() {}
            tick(true);
        }
    };
    let ended = tokio::select! {
        biased;
        ended = end => ended,
        never = rests => never,
    };
    tick(true);
    ended
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::cell::Cell;
    use std::pin::pin;
    use tokio::sync::oneshot;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn ticks_rest_only_while_a_leader_is_heard() {
        let (heard, ticks) = (Notify::new(), Cell::new(true));
        let (change, changed) = oneshot::channel();
        let mut resting = pin!(rest_until(changed, &heard, |on| ticks.set(on)));
        for (silence, is_heard, tick) in [
            (LEASE, false, true),
            (LEASE, true, false),
            (REST * 3 / 4, true, false),
            (REST * 3 / 4, false, false),
            (REST / 2, false, true),
            (LEASE, true, false),
        ] {
            advance(silence).await;
            if is_heard {
                heard.notify_one();
            }
            assert!(poll!(&mut resting).is_pending());
            assert_eq!(ticks.get(), tick, "after {silence:?}, heard: {is_heard}");
        }
        change.send(()).expect("it waits");
        assert!(poll!(&mut resting).is_ready());
        assert!(ticks.get(), "it may lead now");
    }
}
