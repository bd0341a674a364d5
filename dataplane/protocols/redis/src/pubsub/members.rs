//! Sends messages to the other members of a group.
//!
//! A publisher waits for each member's reply, which keeps its messages in order.
//!
//! INVARIANT: a member that stops answering delays a publisher only once. It is then skipped until it answers
//! a probe. Tested by `messages_cross_nodes_and_pass_a_frozen_member`.

use crate::{number, routes};
use bytes::Bytes;
use futures::future::join_all;
use orion_api::NodeId;
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_session::{Call, Caller};
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// LIMIT: probes end after this time, because the member may have left. The next message tries it again.
const PROBE_TIME_MAX: Duration = Duration::from_secs(600);

/// More than a count or an error takes.
const REPLY_BYTES_MAX: usize = 16 << 10;

pub(crate) struct Members {
    peers: orion_session::Members,
    unreachable: Mutex<HashSet<NodeId>>,
    tasks: Tasks,
}

impl Members {
    pub(crate) fn new(node: &Arc<Node>, tasks: Tasks) -> Arc<Members> {
        Arc::new(Members {
            peers: orion_session::Members::of(node),
            unreachable: Mutex::default(),
            tasks,
        })
    }

    /// Returns the number of receivers on the other members.
    pub(super) async fn send(
        self: &Arc<Self>,
        mut members: Vec<NodeId>,
        caller: &Caller,
        message: Bytes,
    ) -> i64 {
        let call = Call {
            route: routes::DELIVER,
            caller: Some(caller),
            body: Some(message),
            reply_bytes_max: REPLY_BYTES_MAX,
        };
        members.retain(|member| *member != self.peers.own_id() && !self.unreachable.lock().contains(member));
        let counts = join_all(members.iter().map(|member| self.ask(*member, &call))).await;
        for (member, count) in members.into_iter().zip(&counts) {
            if count.is_none() && self.unreachable.lock().insert(member) {
                self.tasks.spawn(Arc::clone(self).probe(member));
            }
        }
        counts.into_iter().flatten().sum()
    }

    /// Returns `None` if the member does not answer. Any reply but a count means no receivers.
    async fn ask(&self, member: NodeId, call: &Call<'_>) -> Option<i64> {
        let answer = self.peers.ask(member, call).await?;
        Some(answer.ok().and_then(|count| number::integer(&count)).unwrap_or(0))
    }

    async fn probe(self: Arc<Self>, member: NodeId) {
        tracing::warn!(%member, "a member does not answer, so its Redis subscribers miss messages");
        let call = Call {
            route: "/livez",
            caller: None,
            body: None,
            reply_bytes_max: REPLY_BYTES_MAX,
        };
        let answered = async {
            while self.ask(member, &call).await.is_none() {
                sleep(PROBE_INTERVAL).await;
            }
        };
        let _ = timeout(PROBE_TIME_MAX, answered).await;
        self.unreachable.lock().remove(&member);
    }
}
