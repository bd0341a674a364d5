//! The forwarding node's end of the standing stream.

use super::take_if_small;
use crate::peer::Link;
use crate::peer::forward::{ForwardError, fetch_body, request_head, response_of};
use crate::peer::generated::peer_client::PeerClient;
use crate::peer::transport::Transport;
use crate::peer::wire::{BatchedReply, BatchedRequest};
use axum::body::Body;
use futures::stream;
use http::Response;
use http::request::Parts;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// The least time between two attempts to open the stream.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

/// Keeps the standing stream to one peer.
#[derive(Debug)]
pub(in crate::peer) struct Batcher {
    client: PeerClient<Transport>,
    runtime: Handle,
    attempt: Mutex<Option<Attempt>>,
}

/// The latest attempt to open the stream.
#[derive(Debug)]
struct Attempt {
    began: Instant,
    exchange: Arc<Mutex<Exchange>>,
    task: AbortOnDropHandle<()>,
}

/// The requests of one stream.
///
/// LIMIT: each entry belongs to a client's request, so the limits on clients bound these collections.
#[derive(Debug, Default)]
struct Exchange {
    phase: Phase,
    last_id: u64,
    unsent: VecDeque<BatchedRequest>,
    waiting: BTreeMap<u64, oneshot::Sender<BatchedReply>>,
    /// Wakes the connection when there is a message to send.
    connection: Option<Waker>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Opening,
    Open,
    Closed,
}

/// Closes an exchange when its task ends, for whatever reason.
struct CloseGuard(Arc<Mutex<Exchange>>);

/// Cancels a request on the peer when its client disconnects.
struct CancelGuard<'a> {
    exchange: &'a Mutex<Exchange>,
    /// `None` once the peer holds nothing for the request.
    id: Option<u64>,
}

impl Batcher {
    /// Creates a batcher whose stream will run on `runtime`.
    pub(in crate::peer) fn new(client: PeerClient<Transport>, runtime: Handle) -> Batcher {
        Batcher {
            client,
            runtime,
            attempt: Mutex::default(),
        }
    }

    /// Forwards a request over the stream. Returns `None`, and leaves the body, if it needs a call of its
    /// own.
    pub(in crate::peer) async fn forward(
        &self,
        link: &Link,
        parts: &Parts,
        body: &mut Body,
    ) -> Option<Result<Response<Body>, ForwardError>> {
        let exchange = self.exchange()?;
        let request = BatchedRequest {
            id: 0,
            body: take_if_small(body)?,
            head: Some(request_head(parts)),
        };
        Some(call(&exchange, link, request).await)
    }

    /// Returns the stream if it is open.
    fn exchange(&self) -> Option<Arc<Mutex<Exchange>>> {
        let exchange = Arc::clone(&self.attempt.lock().as_ref()?.exchange);
        let is_open = exchange.lock().phase == Phase::Open;
        is_open.then_some(exchange)
    }

    /// Starts to open the stream for later requests, unless it is open or an attempt has just failed.
    pub(in crate::peer) fn prepare(&self, link: &Link) {
        let attempt = &mut *self.attempt.lock();
        let is_over = |last: &Attempt| last.task.is_finished() && last.began.elapsed() >= REOPEN_AFTER;
        if attempt.as_ref().is_none_or(is_over) {
            *attempt = Some(self.open(link));
        }
    }

    fn open(&self, link: &Link) -> Attempt {
        let exchange = Arc::<Mutex<Exchange>>::default();
        let (guard, shared) = (CloseGuard(Arc::clone(&exchange)), Arc::clone(&exchange));
        let requests = stream::poll_fn(move |context| shared.lock().poll_unsent(context));
        let (mut client, call) = (self.client.clone(), link.request(None, requests));
        let receive = async move {
            let mut replies = client.forward_batches(call).await?.into_inner();
            guard.0.lock().phase = Phase::Open;
            while let Some(reply) = replies.message().await? {
                let waiter = guard.0.lock().waiting.remove(&reply.id);
                // Without a waiter, the request was cancelled.
                drop(waiter.map(|waiter| waiter.send(reply)));
            }
            Ok::<_, Status>(())
        };
        let task = self.runtime.spawn(async {
            if let Err(status) = receive.await {
                tracing::debug!(%status, "the stream for forwarded requests has ended");
            }
        });
        Attempt {
            began: Instant::now(),
            exchange,
            task: AbortOnDropHandle::new(task),
        }
    }

    #[cfg(test)]
    pub(super) fn is_open(&self) -> bool {
        self.exchange().is_some()
    }

    #[cfg(test)]
    pub(super) fn break_stream(&self) {
        self.attempt.lock().take();
    }
}

async fn call(
    exchange: &Mutex<Exchange>,
    link: &Link,
    request: BatchedRequest,
) -> Result<Response<Body>, ForwardError> {
    let not_sent = |why: &str| ForwardError::NotSent(link.address.clone(), why.to_owned());
    let broken = |why: &str| ForwardError::Broken(link.address.clone(), why.to_owned());
    let submitted = update(exchange, |exchange| exchange.submit(request));
    let (id, reply) = submitted.ok_or_else(|| not_sent("the stream has ended"))?;
    let mut guard = CancelGuard {
        exchange,
        id: Some(id),
    };
    let Ok(reply) = reply.await else {
        return Err(match exchange.lock().withdraw(id) {
            true => not_sent("the stream has ended"),
            false => broken("the stream has ended"),
        });
    };
    let body = match reply.ticket {
        Some(ticket) => fetch_body(link, ticket)
            .await
            .map_err(|status| broken(status.message()))?,
        None => Body::from(reply.body),
    };
    guard.id = None;
    if reply.is_refused {
        return Err(not_sent("the node is shutting down"));
    }
    let response = reply.head.and_then(|head| response_of(head, body));
    response.ok_or_else(|| broken("the reply has no valid status and headers"))
}

/// Changes the exchange, and then wakes the connection without holding the lock that it will need.
fn update<T>(exchange: &Mutex<Exchange>, change: impl FnOnce(&mut Exchange) -> T) -> T {
    let mut locked = exchange.lock();
    let (result, connection) = (change(&mut locked), locked.connection.take());
    drop(locked);
    if let Some(connection) = connection {
        connection.wake();
    }
    result
}

impl Exchange {
    fn submit(&mut self, request: BatchedRequest) -> Option<(u64, oneshot::Receiver<BatchedReply>)> {
        if self.phase != Phase::Open {
            return None;
        }
        self.last_id += 1;
        let (id, (waiter, reply)) = (self.last_id, oneshot::channel());
        self.waiting.insert(id, waiter);
        self.unsent.push_back(BatchedRequest { id, ..request });
        Some((id, reply))
    }

    /// Takes a request back. Returns false if the connection has already taken it.
    fn withdraw(&mut self, id: u64) -> bool {
        let position = self.unsent.iter().position(|request| request.id == id);
        position
            .and_then(|position| self.unsent.remove(position))
            .is_some()
    }

    fn poll_unsent(&mut self, context: &Context<'_>) -> Poll<Option<BatchedRequest>> {
        if self.phase == Phase::Closed {
            return Poll::Ready(None);
        }
        if self.unsent.is_empty() {
            self.connection = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.unsent.pop_front())
    }
}

impl Drop for CloseGuard {
    fn drop(&mut self) {
        // Dropping the senders fails the requests that wait for a reply.
        drop(update(&self.0, |exchange| {
            exchange.phase = Phase::Closed;
            std::mem::take(&mut exchange.waiting)
        }));
    }
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        let Some(id) = self.id else {
            return;
        };
        update(self.exchange, |exchange| {
            exchange.waiting.remove(&id);
            if !exchange.withdraw(id) && exchange.phase == Phase::Open {
                exchange.unsent.push_back(BatchedRequest {
                    id,
                    ..Default::default()
                });
            }
        });
    }
}
