//! The simulated network, which carries calls between nodes without real connections.
//!
//! Each message has its own delay. Order is preserved within a stream, but not between streams. A partition
//! delays messages as TCP would, and breaks the call if it lasts. A unary call may arrive twice.

use super::rng::SimRng;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use orion_raft::peer::Error;
use orion_raft::peer::simulated::{Answers, CallError, Dial, Simulated, Traffic, Transport};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tower::Service;

/// A connection over which nothing comes for so long is lost.
const TIMEOUT: Duration = Duration::from_secs(1);

/// From one node to another.
type Link = (u64, u64);

/// What became of a call.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the connection is lost")]
struct Lost;

/// See the head.
pub(super) struct Net {
    rng: Arc<SimRng>,
    state: Mutex<State>,
    changed: Notify,
    /// How many pieces in a thousand take long.
    late: u64,
}

#[derive(Default)]
struct State {
    hosts: BTreeMap<String, Host>,
    cut: BTreeSet<Link>,
    slow: BTreeMap<Link, u64>,
}

#[derive(Clone)]
struct Host {
    node: u64,
    running: CancellationToken,
    answers: Answers,
}

impl Net {
    pub(super) fn new(rng: Arc<SimRng>, late: u64) -> Arc<Net> {
        Arc::new(Net {
            rng,
            state: Mutex::default(),
            changed: Notify::new(),
            late,
        })
    }

    /// Calls to `address` are answered by `answers` until `life` ends.
    pub(super) fn host(&self, address: &str, node: u64, running: CancellationToken, answers: Answers) {
        let host = Host {
            node,
            running,
            answers,
        };
        self.state.lock().hosts.insert(address.to_owned(), host);
    }

    /// Creates the transports for one run of a node's process.
    pub(super) fn dialer(self: &Arc<Net>, node: u64, running: CancellationToken) -> Box<dyn Dial> {
        Box::new(Dialer {
            net: Arc::clone(self),
            node,
            running,
        })
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_waiters();
    }

    /// Nothing arrives on these links from now on.
    pub(super) fn cut(&self, links: &[Link]) {
        self.change(|state| state.cut.extend(links));
    }

    /// All is well again.
    pub(super) fn heal(&self) {
        self.change(|state| {
            state.cut.clear();
            state.slow.clear();
        });
    }

    /// What is sent on this link takes so many milliseconds more from now on.
    pub(super) fn slow(&self, link: Link, millis: u64) {
        self.change(|state| {
            state.slow.insert(link, millis);
        });
    }

    fn delay(&self, link: Link) -> Duration {
        let more = self.state.lock().slow.get(&link).copied().unwrap_or(0);
        let base = match self.rng.number(0..1000) < self.late {
            true => self.rng.number(10..250),
            false => self.rng.number(1..5),
        };
        Duration::from_millis(base + more)
    }

    /// Waits until what is due at `at` is there.
    async fn arrive(&self, link: Link, at: Instant) -> Result<(), Lost> {
        tokio::time::sleep_until(at).await;
        let until = Instant::now() + TIMEOUT;
        loop {
            let changed = self.changed.notified();
            {
                let state = self.state.lock();
                if !state.cut.contains(&link) {
                    return Ok(());
                }
            }
            let healed = tokio::time::timeout_at(until, changed).await;
            healed.map_err(|_| Lost)?;
        }
    }

    async fn pass(&self, link: Link) -> Result<(), Lost> {
        let at = Instant::now() + self.delay(link);
        self.arrive(link, at).await
    }

    async fn carry(
        self: Arc<Net>,
        route: Route,
        request: Request<Body>,
    ) -> Result<Response<Body>, CallError> {
        let host = self.state.lock().hosts.get(&route.address).cloned();
        let refused = |host: &Host| host.running.is_cancelled() || route.running.is_cancelled();
        let Some(host) = host.filter(|host| !refused(host)) else {
            tokio::time::sleep(Duration::from_millis(1)).await;
            return Err(Lost.into());
        };
        let link = (route.node, host.node);
        let name = request
            .uri()
            .path()
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .to_owned();
        let ends = CancellationToken::new();
        // Whoever waits no more takes what it sends along.
        let leaves = ends.clone().drop_guard();
        let (head, body) = request.into_parts();
        let body = match name.as_str() {
            "Append" | "Snapshot" => {
                let ends = (route.running.clone(), ends);
                let pieces = self.clone().pieces(link, name.clone(), body, ends);
                Body::new(StreamBody::new(pieces))
            }
            _ => {
                let bytes = body.collect().await?.to_bytes();
                self.rng
                    .note(format_args!("{link:?} sends {name} of {} bytes", bytes.len()));
                if self.rng.happens(0.02) {
                    let again = Request::from_parts(head.clone(), Body::new(Full::new(bytes.clone())));
                    tokio::spawn(self.clone().answer(link, name.clone(), host.clone(), again, None));
                }
                Body::new(Full::new(bytes))
            }
        };
        let (reply, replied) = oneshot::channel();
        let request = Request::from_parts(head, body);
        tokio::spawn(self.clone().answer(link, name, host, request, Some(reply)));
        let response = replied.await.map_err(|_| Lost)?;
        let (head, body) = response.into_parts();
        let body = body.map_frame(move |frame| {
            let _ = &leaves;
            frame
        });
        Ok(Response::from_parts(head, Body::new(body)))
    }

    /// On the called node.
    async fn answer(
        self: Arc<Net>,
        (from, to): Link,
        name: String,
        mut host: Host,
        request: Request<Body>,
        reply: Option<oneshot::Sender<Response<Body>>>,
    ) {
        let running = host.running.clone();
        let answered = async {
            self.pass((from, to)).await.ok()?;
            self.rng.note(format_args!("{name} of {from} arrives at {to}"));
            let response = host.answers.call(request).await.ok()?;
            let reply = reply?;
            let (head, body) = response.into_parts();
            let ends = (running.clone(), CancellationToken::new());
            let pieces = self
                .clone()
                .pieces((to, from), format!("answer to {name}"), body, ends);
            self.pass((to, from)).await.ok()?;
            reply
                .send(Response::from_parts(head, Body::new(StreamBody::new(pieces))))
                .ok()
        };
        running.run_until_cancelled(answered).await;
    }

    /// The pieces of a body as they arrive.
    fn pieces(
        self: Arc<Net>,
        link: Link,
        name: String,
        mut body: Body,
        (running, ends): (CancellationToken, CancellationToken),
    ) -> impl Stream<Item = Result<Frame<Bytes>, CallError>> + Send + 'static {
        let (sender, receiver) = mpsc::unbounded_channel();
        let net = Arc::clone(&self);
        tokio::spawn(async move {
            let mut last = Instant::now();
            loop {
                let frame = tokio::select! {
                    biased;
                    () = running.cancelled() => Some(Err(Lost.into())),
                    () = ends.cancelled() => None,
                    () = sender.closed() => None,
                    frame = body.frame() => frame.map(|frame| frame.map_err(CallError::from)),
                };
                let Some(frame) = frame else { return };
                last = last.max(Instant::now() + net.delay(link));
                let is_last = frame.is_err();
                if sender.send((last, frame)).is_err() || is_last {
                    return;
                }
            }
        });
        stream::unfold(Some(receiver), move |receiver| {
            let (net, name) = (Arc::clone(&self), name.clone());
            async move {
                let mut receiver = receiver?;
                let (at, frame) = receiver.recv().await?;
                match net.arrive(link, at).await {
                    Ok(()) => {
                        let bytes = frame
                            .as_ref()
                            .ok()
                            .and_then(|frame: &Frame<Bytes>| frame.data_ref());
                        let bytes = bytes.map_or(0, Bytes::len);
                        net.rng
                            .note(format_args!("{link:?} a piece of {name}, {bytes} bytes"));
                        Some((frame, Some(receiver)))
                    }
                    Err(lost) => Some((Err(lost.into()), None)),
                }
            }
        })
    }
}

struct Dialer {
    net: Arc<Net>,
    node: u64,
    running: CancellationToken,
}

impl Dial for Dialer {
    fn dial(&self, address: &str, _traffic: Traffic) -> Result<Transport, Error> {
        Ok(Transport::Simulated(Arc::new(Route {
            net: Arc::clone(&self.net),
            node: self.node,
            running: self.running.clone(),
            address: address.to_owned(),
        })))
    }
}

#[derive(Clone)]
struct Route {
    net: Arc<Net>,
    node: u64,
    running: CancellationToken,
    address: String,
}

impl Simulated for Route {
    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Result<Response<Body>, CallError>> {
        let route = self.clone();
        Arc::clone(&self.net).carry(route, request).boxed()
    }
}
