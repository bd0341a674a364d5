//! Serves one connection, until it closes or the table tells it to close. It goes from the straight path to
//! hyper for each request that is not simple, and back afterwards.

use super::busy_poll::BusyPoll;
use super::limits::Limits;
use super::slot::{Phase, Slot};
use super::straight::{Answered, Stop, Straight};
use super::stream::Stream;
use super::upgrade::Upgrade;
use axum::Router;
use axum::body::{Body, HttpBody};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::http1::Builder;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use orion_core::contention;
use orion_session::cohort;
use std::convert::Infallible;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite};
use tower::ServiceExt;

/// How a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The server, the client or the network closed it normally.
    Closed,
    /// It was idle, and timed out or was evicted.
    Idle,
    /// Its client was too slow.
    Slow,
}

/// The request handler of a connection.
pub trait Routes: Clone + Send + Sync + 'static {
    /// Handles one request.
    fn answer(&self, request: Request<Body>) -> impl Future<Output = Response<Body>> + Send;

    /// Handles one request from the client at this address.
    fn answer_from(
        &self,
        request: Request<Body>,
        _client: Option<IpAddr>,
    ) -> impl Future<Output = Response<Body>> + Send {
        self.answer(request)
    }

    /// Whether a small request with this head goes to [`Routes::answer_simple`].
    fn is_simple(&self, _head: &Parts) -> bool {
        false
    }

    /// Handles a request whose whole body has arrived. Its head has no `Content-Length`.
    fn answer_simple(&self, head: &Parts, body: Bytes) -> impl Future<Output = Answered> + Send {
        let request = Request::from_parts(head.clone(), body.into());
        async { Answered::Other(self.answer(request).await) }
    }

    /// Returns the reply to a request on a connection that is over the limit, given the usual `refusal`.
    fn refuse(&self, _request: &Request<()>, refusal: Response<Body>) -> BoxFuture<'static, Response<Body>> {
        Box::pin(std::future::ready(refusal))
    }
}

/// [`Routes`] that all connections share through an `Arc`.
pub trait SharedRoutes: Send + Sync + 'static {
    /// See [`Routes::answer_from`].
    fn handle(
        self: &Arc<Self>,
        request: Request<Body>,
        client: Option<IpAddr>,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// See [`Routes::is_simple`].
    fn takes_simple(&self, head: &Parts) -> bool;

    /// See [`Routes::answer_simple`].
    fn handle_simple(&self, head: &Parts, body: Bytes) -> impl Future<Output = Answered> + Send;

    /// See [`Routes::refuse`].
    fn reject(&self, request: &Request<()>, refusal: Response<Body>) -> BoxFuture<'static, Response<Body>>;
}

impl<R: SharedRoutes> Routes for Arc<R> {
    fn answer(&self, request: Request<Body>) -> impl Future<Output = Response<Body>> + Send {
        self.handle(request, None)
    }

    fn answer_from(
        &self,
        request: Request<Body>,
        client: Option<IpAddr>,
    ) -> impl Future<Output = Response<Body>> + Send {
        self.handle(request, client)
    }

    fn is_simple(&self, head: &Parts) -> bool {
        self.takes_simple(head)
    }

    fn answer_simple(&self, head: &Parts, body: Bytes) -> impl Future<Output = Answered> + Send {
        self.handle_simple(head, body)
    }

    fn refuse(&self, request: &Request<()>, refusal: Response<Body>) -> BoxFuture<'static, Response<Body>> {
        self.reject(request, refusal)
    }
}

/// The routes of one connection, with the address of its client.
#[derive(Clone)]
pub(super) struct ClientRoutes<R>(pub R, pub Option<IpAddr>);

impl<R: Routes> Routes for ClientRoutes<R> {
    fn answer(&self, request: Request<Body>) -> impl Future<Output = Response<Body>> + Send {
        self.0.answer_from(request, self.1)
    }

    fn is_simple(&self, head: &Parts) -> bool {
        self.0.is_simple(head)
    }

    fn answer_simple(&self, head: &Parts, body: Bytes) -> impl Future<Output = Answered> + Send {
        self.0.answer_simple(head, body)
    }
}

impl Routes for Router {
    async fn answer(&self, request: Request<Body>) -> Response<Body> {
        let Ok::<_, Infallible>(response) = self.clone().oneshot(request).await;
        response
    }
}

/// Why hyper has stopped serving a connection.
enum Left {
    Ended(End),
    /// Its request is answered, and the connection stays open.
    Answered,
    Upgraded(Upgrade),
}

/// Serves a connection to its end.
pub(super) fn serve<Io>(
    io: Io,
    routes: impl Routes,
    slot: Arc<Slot>,
    mut busy_poll: BusyPoll,
    limits: Limits,
) -> impl Future<Output = End> + Send
where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    cohort::serve(async move {
        let mut stream = Stream::new(io, Arc::clone(&slot));
        let mut straight = Straight::default();
        loop {
            let stop = {
                let serving = pin!(straight.serve(&mut stream, &routes, &slot, limits.head_bytes));
                supervise_straight(serving, &slot, &mut busy_poll).await
            };
            if let Some(end) = stop {
                return end;
            }
            stream.unread = straight.input.split().freeze();
            let left;
            (stream, left) = with_hyper(stream, &routes, &slot, &mut busy_poll, &limits).await;
            let unread = std::mem::take(&mut stream.unread);
            match left {
                Left::Ended(end) => return end,
                Left::Answered => straight.input.extend_from_slice(&unread),
                Left::Upgraded(upgrade) => {
                    drop(straight);
                    return upgrade
                        .serve(Box::new(stream), unread, slot, busy_poll, limits.idle)
                        .await;
                }
            }
        }
    })
}

/// Returns `None` if hyper must go on. It also closes an idle connection.
fn supervise_straight<'a>(
    mut serving: Pin<&'a mut impl Future<Output = std::io::Result<Stop>>>,
    slot: &'a Slot,
    busy_poll: &'a mut BusyPoll,
) -> impl Future<Output = Option<End>> + 'a {
    poll_fn(move |context| {
        slot.listen(context.waker());
        busy_poll.on_wake(slot.stamp());
        match contention::scope(busy_poll.is_uncontended(), || serving.as_mut().poll(context)) {
            Poll::Ready(Ok(Stop::Unusual)) => Poll::Ready(None),
            Poll::Ready(Ok(Stop::Closed)) => Poll::Ready(Some(End::Closed)),
            Poll::Ready(Err(error)) => {
                gone(&error);
                Poll::Ready(Some(End::Closed))
            }
            Poll::Pending if slot.ended() == Some(Phase::Reply) => Poll::Ready(Some(End::Slow)),
            Poll::Pending if slot.phase() == Phase::Idle && slot.is_told_to_close() => Poll::Ready(None),
            Poll::Pending => {
                busy_poll.spin_before_sleep(slot.stamp(), context);
                Poll::Pending
            }
        }
    })
}

/// Lets hyper serve the next request. Returns the stream with the bytes that hyper has not used.
async fn with_hyper<Io>(
    stream: Stream<Io>,
    routes: &impl Routes,
    slot: &Arc<Slot>,
    busy_poll: &mut BusyPoll,
    limits: &Limits,
) -> (Stream<Io>, Left)
where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let upgrade = Arc::new(OnceLock::new());
    let service = service(routes.clone(), Arc::clone(slot), Arc::clone(&upgrade));
    let mut connection = builder(limits).serve_connection(TokioIo::new(stream), service);
    // Each request that hyper has taken holds one more reference, even before it is polled.
    let references = Arc::strong_count(&upgrade);
    let mut is_last = false;
    let mut is_idle = false;
    let serving = poll_fn(|context| {
        let mut connection = Pin::new(&mut connection);
        slot.listen(context.waker());
        // Read pending input first. If it is a request, the connection is no longer idle.
        let ended = contention::scope(busy_poll.is_uncontended(), || connection.as_mut().poll(context));
        if ended.is_pending() {
            if slot.awaits_request() && Arc::strong_count(&upgrade) == references && upgrade.get().is_none() {
                return Poll::Ready(Left::Answered);
            }
            match slot.ended() {
                Some(Phase::Head | Phase::Reply) => return Poll::Ready(Left::Ended(End::Slow)),
                Some(Phase::Idle) => is_idle = true,
                Some(Phase::Request) | None if is_last || !slot.is_last() => return Poll::Pending,
                Some(Phase::Request) | None => {}
            }
            is_last = true;
            connection.as_mut().graceful_shutdown();
            ready!(connection.as_mut().poll(context)).unwrap_or_else(|error| gone(&error));
        } else if let Poll::Ready(Err(error)) = ended {
            gone(&error);
        }
        Poll::Ready(match upgrade.get() {
            _ if is_idle => Left::Ended(End::Idle),
            Some(upgrade) => Left::Upgraded(upgrade.clone()),
            None => Left::Ended(End::Closed),
        })
    });
    let left = serving.await;
    let parts = connection.into_parts();
    let mut stream = parts.io.into_inner();
    stream.unread = [parts.read_buf, stream.unread].concat().into();
    (stream, left)
}

fn gone(error: &dyn std::error::Error) {
    tracing::debug!(%error, "a connection ended");
}

/// Returns the HTTP/1.1 settings for connections.
pub(super) fn builder(limits: &Limits) -> Builder {
    let mut builder = Builder::new();
    // The table enforces the timeouts. hyper's own timeout would set a timer for each request.
    builder
        .header_read_timeout(None)
        .max_header_size(limits.head_bytes)
        .max_buf_size(limits.read_ahead_bytes);
    builder
}

fn service(
    routes: impl Routes,
    slot: Arc<Slot>,
    upgrade: Arc<OnceLock<Upgrade>>,
) -> impl Service<Request<Incoming>, Response = Response<Reply>, Error = Infallible, Future: Send> {
    service_fn(move |request: Request<Incoming>| {
        let (routes, slot, upgrade) = (routes.clone(), Arc::clone(&slot), Arc::clone(&upgrade));
        async move {
            slot.begin_request(!request.body().is_end_stream());
            let request = request.map(|body| {
                Body::new(Asking {
                    body,
                    slot: Arc::clone(&slot),
                })
            });
            let mut response = routes.answer(request).await;
            if response.status() == StatusCode::SWITCHING_PROTOCOLS
                && let Some(protocol) = response.extensions_mut().remove()
            {
                // hyper reads no request after this reply, so there is no second upgrade.
                drop(upgrade.set(protocol));
            }
            // INVARIANT: no request follows a body that was left unread. Otherwise hyper either closes
            // without notice, and a client's pool sends its next request on the closed connection, or it
            // continues before the reply is written, and buffers replies without limit. Tested by
            // `a_client_that_keeps_sending_and_does_not_read_is_disconnected`.
            if slot.is_draining() || slot.has_body_left() {
                response
                    .headers_mut()
                    .insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            slot.enter(Phase::Reply);
            let is_event_stream = response.body().size_hint().exact().is_none()
                && response
                    .headers()
                    .get(header::CONTENT_TYPE)
                    .is_some_and(|it| it == "text/event-stream");
            Ok(response.map(|body| Reply {
                body,
                slot,
                is_event_stream,
            }))
        }
    })
}

/// A request's body, whose end is noticed.
struct Asking {
    body: Incoming,
    slot: Arc<Slot>,
}

impl HttpBody for Asking {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() || self.body.is_end_stream() {
            self.slot.end_body();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A reply's body; when it is dropped, hyper has all of it.
struct Reply {
    body: Body,
    slot: Arc<Slot>,
    is_event_stream: bool,
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.slot.end_reply();
    }
}

impl HttpBody for Reply {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if self.is_event_stream {
            // While the stream waits for an event, the client is not the one that is slow.
            let is_waiting = frame.is_pending() && !self.slot.is_full();
            let phase = if is_waiting { Phase::Request } else { Phase::Reply };
            if phase != self.slot.phase() {
                self.slot.enter(phase);
            }
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::get;
    use std::future::pending;
    use std::pin::pin;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn a_client_that_hangs_up_between_stages_is_answered_unless_the_request_waits() {
        let routes = Router::new()
            .route("/brief", get(async || cohort::stage(pin!(async {})).await))
            .route("/waits", get(async || cohort::stage(pin!(pending::<()>())).await));
        let answered = Some("HTTP/1.1 200 OK");
        for (path, stages, expected) in [
            ("/brief", 1, answered),
            ("/brief", 2, answered),
            ("/waits", 1, None),
        ] {
            let (mut client, io) = duplex(4096);
            let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\n\r\n");
            client.write_all(request.as_bytes()).await.expect("sent");
            let (slot, busy_poll) = (Arc::new(Slot::new()), BusyPoll::new(Arc::default()));
            let mut serving = Box::pin(serve(
                io,
                routes.clone(),
                Arc::clone(&slot),
                busy_poll,
                Limits::default(),
            ));
            for _ in 0..stages {
                assert!(futures::poll!(&mut serving).is_pending());
                assert_eq!(slot.stamp().phase(), Phase::Request);
            }
            client.shutdown().await.expect("it is open");
            assert_eq!(tokio::spawn(serving).await.ok(), Some(End::Closed));
            let mut reply = String::new();
            client.read_to_string(&mut reply).await.expect("text");
            assert_eq!(reply.lines().next(), expected, "{path}, {stages}");
        }
    }
}
