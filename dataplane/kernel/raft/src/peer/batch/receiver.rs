//! The serving node's end of the standing stream. Each request runs as a task of its own.

use super::take_if_small;
use crate::peer::Peers;
use crate::peer::forward::run;
use crate::peer::wire::{BatchedReply, BatchedRequest, RequestHead};
use axum::Router;
use axum::body::{Body, Bytes};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use orion_api::NodeId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::{Status, Streaming};

/// LIMIT: the replies that wait for the connection. Further requests wait to hand theirs over.
const REPLIES_MAX: usize = 1024;

/// The bodies of large replies that wait to be fetched, by their tickets.
#[derive(Default)]
pub(in crate::peer) struct Parked(Mutex<HashMap<u64, (Body, oneshot::Sender<()>)>>);

/// Drops a parked body if its request is cancelled.
struct Ticket<'a>(&'a Parked, u64);

impl Parked {
    /// Keeps a body. The receiver completes when the body has been taken.
    fn park(&self, body: Body) -> (Ticket<'_>, oneshot::Receiver<()>) {
        // A counter could hand a ticket from before a restart another request's reply.
        let (number, (sender, taken)) = (rand::random(), oneshot::channel());
        self.0.lock().insert(number, (body, sender));
        (Ticket(self, number), taken)
    }

    pub(in crate::peer) fn take(&self, ticket: u64) -> Option<Body> {
        self.0.lock().remove(&ticket).map(|(body, _)| body)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.0.take(self.1);
    }
}

/// The state that the requests of one stream share.
struct Session {
    peers: Arc<Peers>,
    router: Router,
    from: NodeId,
    /// The token makes a shutdown wait until the connection has taken the reply.
    replies: mpsc::Sender<(BatchedReply, TaskTrackerToken)>,
}

/// Serves the requests that node `from` sends. They are cancelled when either direction of the stream ends.
pub(in crate::peer) fn serve(
    peers: &Arc<Peers>,
    router: Router,
    from: NodeId,
    requests: Streaming<BatchedRequest>,
) -> BoxStream<'static, Result<BatchedReply, Status>> {
    let (replies, mut outgoing) = mpsc::channel(REPLIES_MAX);
    let session = Arc::new(Session {
        peers: Arc::clone(peers),
        router,
        from,
        replies,
    });
    let task = AbortOnDropHandle::new(peers.threads.requests.spawn(session.receive(requests)));
    let outgoing = stream::poll_fn(move |context| {
        let _owned = &task;
        outgoing.poll_recv(context)
    });
    outgoing.map(|(reply, _token)| Ok(reply)).boxed()
}

impl Session {
    async fn receive(self: Arc<Self>, mut requests: Streaming<BatchedRequest>) {
        let mut running = BTreeMap::<u64, AbortOnDropHandle<()>>::new();
        let mut prune_at = 0;
        while let Ok(Some(BatchedRequest { id, head, body })) = requests.message().await {
            let Some(head) = head else {
                running.remove(&id);
                continue;
            };
            // Waiting for each task to finish would wake this one once more for every request.
            if running.len() > prune_at {
                running.retain(|_, task| !task.is_finished());
                prune_at = 2 * running.len();
            }
            let task = tokio::spawn(Arc::clone(&self).answer(id, head, body));
            running.insert(id, AbortOnDropHandle::new(task));
        }
    }

    async fn answer(self: Arc<Self>, id: u64, head: RequestHead, body: Bytes) {
        let token = self.peers.forwarded.token();
        let mut reply = BatchedReply {
            id,
            is_refused: self.peers.forwarded.is_closed(),
            ..BatchedReply::default()
        };
        let mut parked = None;
        let run = AssertUnwindSafe(run(self.router.clone(), self.from, head, Body::from(body)));
        if !reply.is_refused
            && let Ok(Ok((head, mut body))) = run.catch_unwind().await
        {
            reply.head = Some(head);
            match take_if_small(&mut body) {
                Some(bytes) => reply.body = bytes,
                None => parked = Some((self.peers.parked.park(body), token.clone())),
            }
        }
        reply.ticket = parked.as_ref().map(|((ticket, _), _)| ticket.1);
        if self.replies.send((reply, token)).await.is_ok()
            && let Some(((_ticket, taken), _token)) = parked
        {
            // Taking the body drops the sender, so the result is always an error.
            let _ = taken.await;
        }
    }
}
