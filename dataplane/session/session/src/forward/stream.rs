//! The sending end of a [relay stream](super::frames).
//!
//! A stream takes requests only for [`LIFETIME`], and ends with its last reply. So the next one can reach
//! another member of the group, and the other end never closes a stream for being idle.
//!
//! INVARIANT: a request that the stream has taken is reported as lost when the stream breaks, and never as
//! not sent. Tested by `a_broken_relay_stream_leaves_the_outcome_unknown`.

use super::frames::{Frame, Kind, Outbox};
use super::target::{PROBE_INTERVAL, PROBE_TIMEOUT};
use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

/// How long a stream takes requests.
const LIFETIME: Duration = Duration::from_secs(30);

/// LIMIT: the header lines of a reply.
const HEADERS_MAX: usize = 64;

/// LIMIT: the path and the headers of a request on the stream.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// One stream to another group.
#[derive(Default)]
pub(super) struct Stream {
    outbox: Outbox,
    calls: Mutex<Calls>,
    /// Whether a frame has arrived since the last check.
    has_heard: AtomicBool,
}

/// LIMIT: each entry belongs to a client's request, so the limits on clients bound the collection.
#[derive(Default)]
struct Calls {
    is_closing: bool,
    last_id: u32,
    waiting: HashMap<u32, Waiter, foldhash::fast::RandomState>,
}

enum Waiter {
    /// It gets the first frame, and the receiver of the others if that is not the last.
    First(oneshot::Sender<(Frame, Option<mpsc::UnboundedReceiver<Frame>>)>),
    /// The window bounds this queue.
    Rest(mpsc::UnboundedSender<Frame>),
}

/// Cancels a request when its client leaves.
struct Call {
    stream: Arc<Stream>,
    id: u32,
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.stream.calls.lock().waiting.remove(&self.id).is_some() {
            self.stream.outbox.signal(Kind::Cancel, self.id);
        }
    }
}

impl Stream {
    pub(super) fn takes_requests(&self) -> bool {
        !self.calls.lock().is_closing
    }

    /// Sends a `POST` request to `host`. Returns `None` if it has not run, and needs a connection of its own.
    pub(super) async fn send(
        self: Arc<Self>,
        host: &str,
        head: &Parts,
        body: &[u8],
    ) -> io::Result<Option<Response<Body>>> {
        let path = head.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        let headers = || {
            let lines = head.headers.iter();
            lines.filter(|(name, _)| !matches!(**name, header::CONTENT_LENGTH | header::HOST))
        };
        let header_bytes: usize = headers()
            .map(|(name, value)| name.as_str().len() + value.len())
            .sum();
        if path.len() + header_bytes > HEAD_BYTES_MAX || self.outbox.is_full() {
            return Ok(None);
        }
        let (waiter, first) = oneshot::channel();
        let Some(id) = self.calls.lock().add(Waiter::First(waiter)) else {
            return Ok(None);
        };
        self.outbox.push(Kind::Request, id, |text| {
            let mut add = |pieces: &[&[u8]]| pieces.iter().for_each(|piece| text.extend_from_slice(piece));
            add(&[b"POST ", path.as_bytes(), b" HTTP/1.1\r\nhost: ", host.as_bytes()]);
            headers().for_each(|(name, value)| add(&[b"\r\n", name.as_ref(), b": ", value.as_bytes()]));
            let mut digits = itoa::Buffer::new();
            add(&[
                b"\r\ncontent-length: ",
                digits.format(body.len()).as_bytes(),
                b"\r\n\r\n",
                body,
            ]);
        });
        let call = Call { stream: self, id };
        let (
            Frame {
                kind, mut payload, ..
            },
            rest,
        ) = first.await.map_err(|_| broken())?;
        if kind == Kind::Refused {
            return Ok(None);
        }
        let head = take_head(&mut payload).ok_or_else(broken)?;
        let body = match rest {
            None => Body::from(payload),
            Some(rest) => Body::from_stream(stream::iter([Ok(payload)]).chain(parts(call, rest))),
        };
        Ok(Some(head.map(|()| body)))
    }

    /// Drives the stream to its end.
    pub(super) async fn run(&self, io: impl AsyncRead + AsyncWrite) -> io::Result<()> {
        let _closed = Closed(self);
        let (mut reader, mut writer) = tokio::io::split(io);
        tokio::select! {
            biased;
            read = self.receive(&mut reader) => read,
            written = self.outbox.write_to(&mut writer) => written,
            watched = self.watch() => watched,
        }
    }

    async fn receive(&self, io: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let mut input = BytesMut::new();
        loop {
            let frame = Frame::read(io, &mut input).await?;
            self.has_heard.store(true, Relaxed);
            let calls = &mut *self.calls.lock();
            match frame.kind {
                Kind::Closing => calls.is_closing = true,
                Kind::Pong => {}
                _ => calls.deliver(frame),
            }
            if calls.is_closing && calls.waiting.is_empty() {
                return Ok(());
            }
        }
    }

    /// Ends the stream after its lifetime, and when the other end has stopped answering.
    async fn watch(&self) -> io::Result<()> {
        let opened = Instant::now();
        // A pause of this process does not count as the other end's silence.
        let mut silence = Duration::ZERO;
        loop {
            sleep(PROBE_INTERVAL / 4).await;
            let calls = &mut *self.calls.lock();
            calls.is_closing |= opened.elapsed() >= LIFETIME;
            if calls.is_closing && calls.waiting.is_empty() {
                return Ok(());
            }
            let is_probing = silence >= PROBE_INTERVAL;
            silence += PROBE_INTERVAL / 4;
            if self.has_heard.swap(false, Relaxed) || (calls.waiting.is_empty() && !is_probing) {
                silence = Duration::ZERO;
            } else if silence == PROBE_INTERVAL {
                self.outbox.signal(Kind::Ping, 0);
            } else if silence >= PROBE_INTERVAL + PROBE_TIMEOUT {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }
}

/// Fails the requests that still wait when a stream's task ends.
struct Closed<'a>(&'a Stream);

impl Drop for Closed<'_> {
    fn drop(&mut self) {
        let calls = &mut *self.0.calls.lock();
        calls.is_closing = true;
        calls.waiting.clear();
    }
}

impl Calls {
    fn add(&mut self, waiter: Waiter) -> Option<u32> {
        self.last_id = self.last_id.checked_add(1).filter(|_| !self.is_closing)?;
        self.waiting.insert(self.last_id, waiter);
        Some(self.last_id)
    }

    /// A request that was cancelled has no waiter, or one that has left.
    fn deliver(&mut self, frame: Frame) {
        let id = frame.id;
        let has_more = frame.kind == Kind::Part;
        let next = match self.waiting.remove(&id) {
            Some(Waiter::First(waiter)) => {
                let (sender, rest) = has_more.then(mpsc::unbounded_channel).unzip();
                drop(waiter.send((frame, rest)));
                sender
            }
            Some(Waiter::Rest(sender)) => {
                drop(sender.send(frame));
                has_more.then_some(sender)
            }
            None => None,
        };
        if let Some(sender) = next {
            self.waiting.insert(id, Waiter::Rest(sender));
        }
    }
}

/// The parts of a reply after its first.
fn parts(call: Call, rest: mpsc::UnboundedReceiver<Frame>) -> impl futures::Stream<Item = io::Result<Bytes>> {
    stream::unfold(Some((call, rest)), |open| async {
        let (call, mut rest) = open?;
        Some(match rest.recv().await {
            Some(frame) if frame.kind == Kind::Part => {
                call.stream.outbox.signal(Kind::Credit, call.id);
                (Ok(frame.payload), Some((call, rest)))
            }
            Some(frame) if frame.kind == Kind::Last => (Ok(frame.payload), None),
            _ => (Err(broken()), None),
        })
    })
}

/// Removes the head from the first part of a reply.
fn take_head(payload: &mut Bytes) -> Option<Response<()>> {
    let mut lines = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Response::new(&mut lines);
    let httparse::Status::Complete(end) = parsed.parse(payload).ok()? else {
        return None;
    };
    let mut head = Response::new(());
    *head.status_mut() = StatusCode::from_u16(parsed.code?).ok()?;
    for line in parsed.headers {
        let name = HeaderName::from_bytes(line.name.as_bytes()).ok()?;
        let value = HeaderValue::from_maybe_shared(payload.slice_ref(line.value)).ok()?;
        head.headers_mut().append(name, value);
    }
    payload.advance(end);
    Some(head)
}

fn broken() -> io::Error {
    io::Error::other("the relay stream has ended before the reply")
}
