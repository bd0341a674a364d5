//! The serving end of a [relay stream](orion_session::forward::frames). Each request runs as a task of its
//! own on the connection's event loop, and takes the routes of any client's request.
//!
//! INVARIANT: a client that does not read its reply delays no other, and the reply stays on this node, where
//! its memory is accounted for. Tested by `a_large_relayed_reply_waits_for_its_client_and_delays_no_other`.

use super::served::{ClientRoutes, Routes};
use super::simple::Head;
use super::straight::{Answered, JSON_HEAD, begin_head, write_length};
use super::upgrade::{Activity, Presence, Upgrade, Upgraded};
use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use orion_core::{contention, traffic};
use orion_session::fair_queue::Scheduler;
use orion_session::forward::frames::{CHUNK_BYTES, Frame, Kind, Outbox, PATH, PROTOCOL, WINDOW};
use orion_session::forward::take_if_small;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// LIMIT: the requests that run on all streams of a port. Others are refused, and then count as connections.
const RUNNING_MAX: usize = 4096;

/// How long a large reply waits for a client that reads nothing.
const CREDIT_WAIT: Duration = Duration::from_secs(60);

/// How long a stopping server waits for the requests that have crossed its notice.
const GRACE: Duration = Duration::from_millis(250);

/// Accepts the relay streams of one port.
#[derive(Debug, Default)]
pub struct RelayStreams {
    running: Arc<AtomicUsize>,
}

/// What the requests of one stream share.
struct Stream<R> {
    routes: ClientRoutes<R>,
    outbox: Outbox,
    /// The credits of the replies that need several frames.
    windows: Mutex<HashMap<u32, Arc<Semaphore>>>,
    running: AtomicUsize,
    running_on_port: Arc<AtomicUsize>,
    is_closing: AtomicBool,
}

/// A request in progress. If it ends without its last frame, the other end learns that it has failed.
struct Running<R> {
    stream: Arc<Stream<R>>,
    id: u32,
    is_answered: bool,
}

impl RelayStreams {
    /// Whether the request opens a stream.
    pub fn is_handshake<B>(request: &Request<B>) -> bool {
        request.method() == Method::GET
            && request.uri().path() == PATH
            && request
                .headers()
                .get(header::UPGRADE)
                .is_some_and(|name| name == PROTOCOL)
    }

    /// Returns the 101 reply, which carries the code that serves the stream with `routes`.
    pub fn accept(&self, routes: impl Routes, client: Option<IpAddr>) -> Response<Body> {
        let running = Arc::clone(&self.running);
        let upgrade = Upgrade::new(move |upgraded| {
            let stream = Stream {
                routes: ClientRoutes(routes.clone(), client),
                outbox: Outbox::default(),
                windows: Mutex::default(),
                running: AtomicUsize::new(0),
                running_on_port: Arc::clone(&running),
                is_closing: AtomicBool::new(false),
            };
            Arc::new(stream).serve(upgraded).boxed()
        });
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        for (name, value) in [(header::CONNECTION, "upgrade"), (header::UPGRADE, PROTOCOL)] {
            response
                .headers_mut()
                .insert(name, HeaderValue::from_static(value));
        }
        response.extensions_mut().insert(upgrade);
        response
    }
}

impl<R: Routes> Stream<R> {
    async fn serve(self: Arc<Self>, Upgraded { io, unread, presence }: Upgraded) {
        let _connected = traffic::RELAY.connect();
        let (mut reader, mut writer) = tokio::io::split(io);
        let mut serving = pin!(async {
            tokio::select! {
                biased;
                read = self.receive(&mut reader, unread.into()) => read,
                written = self.outbox.write_to(&mut writer) => written,
                () = self.stop(&presence) => Ok(()),
            }
        });
        let served = poll_fn(|context| {
            let served = serving.as_mut().poll(context);
            presence.show(match self.running.load(Relaxed) {
                _ if self.outbox.is_writing() => Activity::Writing,
                0 if self.outbox.is_empty() => Activity::Idle,
                _ => Activity::Working,
            });
            served
        });
        if let Err(error) = served.await {
            tracing::debug!(%error, "a relay stream has ended");
        }
    }

    async fn stop(&self, presence: &Presence) {
        presence.stopping().await;
        self.is_closing.store(true, Relaxed);
        self.outbox.signal(Kind::Closing, 0);
        loop {
            sleep(GRACE).await;
            if self.running.load(Relaxed) == 0 && self.outbox.is_empty() {
                return;
            }
        }
    }

    /// Starts the requests. They are cancelled when the stream ends.
    async fn receive(
        self: &Arc<Self>,
        io: &mut (impl AsyncRead + Unpin),
        mut input: BytesMut,
    ) -> io::Result<()> {
        let scheduler = Scheduler::current();
        let mut tasks = HashMap::<u32, AbortOnDropHandle<()>>::new();
        let mut prune_at = 0;
        let mut last_head = None::<Arc<Head>>;
        loop {
            self.outbox.has_room().await;
            let Frame { kind, id, payload } = Frame::read(io, &mut input).await?;
            match kind {
                Kind::Request => {
                    let is_alone = contention::is_uncontended() && input.is_empty();
                    let Some((running, head, body)) = self.admit(id, &mut last_head, &payload) else {
                        self.outbox.signal(Kind::Refused, id);
                        continue;
                    };
                    // Waiting for each task to finish would wake this one once more for every request.
                    if tasks.len() > prune_at {
                        tasks.retain(|_, task| !task.is_finished());
                        prune_at = 2 * tasks.len().max(32);
                    }
                    let scheduler = scheduler.clone();
                    let task = tokio::spawn(async move {
                        let mut answering = pin!(running.answer(head, body));
                        let scoped = poll_fn(|context| {
                            contention::scope(is_alone, || answering.as_mut().poll(context))
                        });
                        scheduler.serve(pin!(scoped)).await;
                    });
                    tasks.insert(id, AbortOnDropHandle::new(task));
                }
                Kind::Cancel => drop(tasks.remove(&id)),
                Kind::Credit => {
                    let windows = self.windows.lock();
                    let window = windows
                        .get(&id)
                        .filter(|window| window.available_permits() < WINDOW);
                    window.inspect(|window| window.add_permits(1));
                }
                Kind::Ping => self.outbox.signal(Kind::Pong, id),
                _ => return Err(io::Error::other(format!("the sender may not send {kind:?}"))),
            }
        }
    }

    /// Returns `None` if the request is not simple, or if there is no room for it.
    fn admit(
        self: &Arc<Self>,
        id: u32,
        last_head: &mut Option<Arc<Head>>,
        text: &[u8],
    ) -> Option<(Running<R>, Arc<Head>, Bytes)> {
        if self.is_closing.load(Relaxed) || self.running_on_port.load(Relaxed) >= RUNNING_MAX {
            return None;
        }
        let body = Head::recognize(last_head, text)?;
        let head = Arc::clone(last_head.as_ref()?);
        traffic::RELAY.request();
        self.running.fetch_add(1, Relaxed);
        self.running_on_port.fetch_add(1, Relaxed);
        let running = Running {
            stream: Arc::clone(self),
            id,
            is_answered: false,
        };
        Some((running, head, Bytes::copy_from_slice(&text[body])))
    }
}

impl<R: Routes> Running<R> {
    async fn answer(mut self, head: Arc<Head>, body: Bytes) {
        let Stream { routes, outbox, .. } = &*self.stream;
        let answered = match routes.is_simple(&head.parts) {
            true => routes.answer_simple(&head.parts, body).await,
            false => {
                let mut request = Request::from_parts(head.parts.clone(), Body::from(body.clone()));
                request
                    .headers_mut()
                    .insert(header::CONTENT_LENGTH, body.len().into());
                Answered::Other(Box::pin(routes.answer(request)).await)
            }
        };
        self.is_answered = match answered {
            Answered::Json(text) => {
                outbox.push(Kind::Last, self.id, |payload| {
                    for piece in [JSON_HEAD, b"\r\n", &text] {
                        payload.extend_from_slice(piece);
                    }
                });
                true
            }
            Answered::Other(response) => self.send(response).await.is_some(),
        };
    }

    async fn send(&self, mut response: Response<Body>) -> Option<()> {
        let Stream { outbox, windows, .. } = &*self.stream;
        if response.status() >= StatusCode::BAD_REQUEST {
            traffic::RELAY.error();
        }
        let small = take_if_small(response.body_mut());
        let kind = if small.is_some() { Kind::Last } else { Kind::Part };
        outbox.push(kind, self.id, |payload| {
            if let Some(length) = begin_head(payload, &response).filter(|_| small.is_none()) {
                write_length(payload, length);
            }
            payload.extend_from_slice(b"\r\n");
            payload.extend_from_slice(small.as_deref().unwrap_or_default());
        });
        if small.is_some() {
            return Some(());
        }
        let window = Arc::new(Semaphore::new(WINDOW));
        windows.lock().insert(self.id, Arc::clone(&window));
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            for chunk in frame.ok()?.into_data().unwrap_or_default().chunks(CHUNK_BYTES) {
                timeout(CREDIT_WAIT, window.acquire()).await.ok()?.ok()?.forget();
                outbox.has_room().await;
                outbox.push(Kind::Part, self.id, |payload| payload.extend_from_slice(chunk));
            }
        }
        outbox.signal(Kind::Last, self.id);
        Some(())
    }
}

impl<R> Drop for Running<R> {
    fn drop(&mut self) {
        let stream = &self.stream;
        stream.windows.lock().remove(&self.id);
        if !self.is_answered {
            stream.outbox.signal(Kind::Failed, self.id);
        }
        stream.running_on_port.fetch_sub(1, Relaxed);
        if stream.running.fetch_sub(1, Relaxed) == 1 {
            // The connection's task then shows that it is idle.
            stream.outbox.wake();
        }
    }
}

#[cfg(test)]
mod tests;
