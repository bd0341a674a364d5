//! The event loop of one socket.
//!
//! # Backpressure
//! A request counts as outstanding from its arrival until its response is written. At [`OUTSTANDING_MAX`] the
//! socket stops reading, and at [`BACKLOG_BYTES`] it stops running requests.
//!
//! Requests and responses hold memory reservations, and a client that stops reading is
//! disconnected like an HTTP client. Tested by `a_socket_that_is_not_read_holds_bounded_memory`.
//!
//! # Lost streams
//! A stream's state lives on one node, and a change of leader or a move ends it. Its requests then fail with
//! `STREAM_EXPIRED`. Drivers with a connection pool replace a stream only when its socket closes. So the
//! session closes the socket if the client keeps a lost stream open.

mod requests;

use super::Closing;
use super::cursors::Cursor;
use super::handshake::Subprotocol;
use super::outbox::Outbox;
use super::reader::{Reader, Received, Terms};
use super::streams::Streams;
use crate::hrana::{Databases, Texts};
use crate::http::Http;
use crate::http::connections::{Activity, Presence, Upgraded};
use futures::future::{BoxFuture, Fuse, FusedFuture, OptionFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use orion_api::DatabaseId;
use orion_api::hrana::{Error, PipelineRequest, Request};
use orion_core::memory_pool::Reservation;
use orion_session::{Reply, Session as Client};
use orion_wire::frames::close_payload;
use orion_wire::{ClientMessage, ServerMessage};
use requests::{Awaiting, Fetch};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{Sleep, sleep, timeout};
use tungstenite::protocol::frame::coding::{CloseCode, Control};

/// LIMIT: the requests of a socket that are not answered yet.
const OUTSTANDING_MAX: usize = 512;

/// No request starts while this many bytes of responses wait for the client.
const BACKLOG_BYTES: usize = 64 << 10;

/// Small requests need no reservation while fewer than this many are outstanding.
const UNCOUNTED_MAX: usize = 4;

/// The maximum size of the first message. It is read before the client has authenticated.
const HELLO_BYTES_MAX: u64 = 16 << 10;

/// The interval of pings. They keep proxies from closing an idle socket, and let TCP detect a dead client.
const PING_INTERVAL: Duration = Duration::from_secs(25);

/// How long a client may keep a lost stream open.
const LOST_GRACE: Duration = Duration::from_secs(1);

/// The time limit for each step of closing: ending the streams, and waiting for the client to close too.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

struct Session<D: Databases> {
    http: Arc<Http<D>>,
    client: Client<D>,
    subprotocol: Subprotocol,
    presence: Presence,
    outbox: Outbox,
    login: Login,
    /// The database that memory is charged to, if this node has it.
    database: Option<DatabaseId>,
    texts: Texts,
    streams: Streams<D>,
    running: FuturesUnordered<BoxFuture<'static, Done<D>>>,
    /// The requests that have no response in the outbox yet.
    unanswered: usize,
    /// Set when the socket reads no more messages, and closes after it has answered the earlier ones.
    closing: Option<Closing>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Login {
    /// No `hello` has arrived.
    Awaited,
    /// The token of a `hello` is being checked. The messages after it wait.
    Checking,
    Accepted,
}

/// The result of work that ran concurrently.
#[allow(
    clippy::large_enum_variant,
    reason = "nearly all results are of the large variant"
)]
enum Done<D: Databases> {
    Hello(Result<Client<D>, Error>),
    Pipeline(i32, Awaiting, Result<Reply, Error>),
    Refilled(Fetch, Cursor<D>),
}

/// Serves a socket until it closes.
pub(super) async fn serve<D: Databases>(
    upgraded: Upgraded,
    http: Arc<Http<D>>,
    client: Client<D>,
    subprotocol: Subprotocol,
) {
    let _connected = orion_core::traffic::WEBSOCKET.connect();
    let (input, output) = tokio::io::split(upgraded.io);
    let mut reader = Some(Reader::new(input, &upgraded.unread, subprotocol.encoding));
    drop(upgraded.unread);
    let mut session = Session {
        http,
        client,
        subprotocol,
        presence: upgraded.presence,
        outbox: Outbox::new(output),
        login: Login::Awaited,
        database: None,
        texts: Texts::default(),
        streams: Streams::default(),
        running: FuturesUnordered::new(),
        unanswered: 0,
        closing: None,
    };
    let closing = session.run(&mut reader).await;
    session.close(closing, reader).await;
}

impl<D: Databases> Session<D> {
    async fn run(&mut self, reader: &mut Option<Reader>) -> Closing {
        let mut receiving = pin!(not_yet(Reader::receive));
        let idle = self.http.service.limits().idle;
        let interval = PING_INTERVAL.min(idle / 8).min(self.presence.idle_timeout() / 4);
        let (mut tick, mut lost) = (pin!(sleep(interval)), pin!(Fuse::<Sleep>::terminated()));
        loop {
            let is_quiet = self.running.is_empty() && self.unanswered == 0 && self.outbox.is_flushed();
            if let Some(closing) = self.closing.take_if(|_| is_quiet) {
                return closing;
            }
            self.presence.show(match self.login {
                Login::Awaited => Activity::Opening,
                _ if !self.outbox.is_flushed() => Activity::Writing,
                _ if is_quiet && receiving.is_terminated() => Activity::Idle,
                _ => Activity::Working,
            });
            let is_open = self.closing.is_none();
            let may_read = is_open && self.login != Login::Checking && self.outstanding() < OUTSTANDING_MAX;
            let readable = OptionFuture::from(reader.as_mut().filter(|_| may_read).map(Reader::readable));
            // The order matters. All messages that have arrived are queued before a stream starts, and all
            // responses that are ready are written together.
            let step = tokio::select! {
                biased;
                (idle_reader, received) = &mut receiving, if !receiving.is_terminated() => {
                    *reader = Some(idle_reader);
                    received.and_then(|received| self.accept(received))
                }
                Some(readable) = readable => {
                    if let Some(reader) = reader.take_if(|_| readable.is_ok()) {
                        receiving.set(reader.receive(self.terms()).fuse());
                    }
                    readable
                }
                () = async {}, if self.streams.has_next() && self.outbox.bytes() < BACKLOG_BYTES => {
                    self.start_next();
                    Ok(())
                }
                Some(done) = self.running.next() => match done {
                    Done::Hello(checked) => self.greet(checked).map(|()| None),
                    Done::Pipeline(stream_id, awaiting, result) => self.finish(stream_id, awaiting, result),
                    Done::Refilled(fetch, cursor) => {
                        self.answer_fetch(fetch, cursor);
                        Ok(None)
                    }
                }
                .map(|since| {
                    if let Some(since) = since.filter(|_| lost.is_terminated()) {
                        lost.set(tokio::time::sleep_until((since + LOST_GRACE).into()).fuse());
                    }
                }),
                flushed = self.outbox.flush(), if !self.outbox.is_flushed() => {
                    flushed.map_err(|error| Closing::new(CloseCode::Away, error))
                }
                () = self.presence.stopping(), if is_open => {
                    self.closing = Some(Closing::new(CloseCode::Away, "the server is stopping"));
                    Ok(())
                }
                () = &mut lost, if !lost.is_terminated() => {
                    match self.streams.lost_since() {
                        Some(since) if since.elapsed() >= LOST_GRACE => self.closing = Some(lost_stream()),
                        Some(since) => lost.set(tokio::time::sleep_until((since + LOST_GRACE).into()).fuse()),
                        None => {}
                    }
                    Ok(())
                }
                () = &mut tick, if is_open => {
                    tick.set(sleep(interval));
                    self.keep_alive(idle * 2 / 3);
                    Ok(())
                }
            };
            if let Err(closing) = step {
                return closing;
            }
        }
    }

    fn outstanding(&self) -> usize {
        self.unanswered + self.outbox.len()
    }

    fn terms(&self) -> Terms {
        let http = &self.http;
        let mut reservation = Reservation::for_database(&http.bodies, self.database);
        if self.login == Login::Accepted && self.outstanding() >= UNCOUNTED_MAX {
            reservation.refill(0);
        }
        Terms {
            bytes_max: match self.login {
                Login::Accepted => http.settings.body_bytes_max as u64,
                Login::Awaited | Login::Checking => HELLO_BYTES_MAX,
            },
            pace: http.settings.body_pace,
            reservation,
        }
    }

    fn accept(&mut self, received: Received) -> Result<(), Closing> {
        match received {
            Received::Pong => {}
            Received::Ping(payload) => self.outbox.control(Control::Pong, payload),
            Received::Message(ClientMessage::Hello { jwt }, _) => {
                self.login = Login::Checking;
                let client = self.client.clone();
                let checked = async move { client.authenticate(jwt.as_deref()).await };
                self.running.push(Box::pin(checked.map(Done::Hello)));
            }
            Received::Message(ClientMessage::Request { .. }, _) if self.login != Login::Accepted => {
                return Err(Closing::protocol("the first message must be hello"));
            }
            Received::Message(ClientMessage::Request { request_id, request }, cost) => {
                orion_core::traffic::WEBSOCKET.request();
                self.unanswered += 1;
                self.dispatch(request_id, request, cost);
            }
        }
        Ok(())
    }

    fn greet(&mut self, checked: Result<Client<D>, Error>) -> Result<(), Closing> {
        let (kind, encoding) = (
            self.subprotocol.encoding.message_kind(),
            self.subprotocol.encoding,
        );
        let result = checked.as_ref().map(drop).map_err(Error::clone);
        let message = encoding.server_message(ServerMessage::Hello(result));
        self.outbox.message(kind, message, [None, None]);
        self.client = checked.map_err(|error| Closing::new(CloseCode::Policy, error.message))?;
        self.database = self.client.database();
        if self.texts.is_empty() {
            self.texts = self.http.service.new_texts(self.database);
        }
        self.login = Login::Accepted;
        Ok(())
    }

    /// Sends a ping, and uses the streams that would otherwise expire. Their client is still connected.
    fn keep_alive(&mut self, stream_idle: Duration) {
        if self.login == Login::Accepted && self.outbox.is_flushed() {
            self.outbox.control(Control::Ping, Vec::new());
        }
        self.streams.expire_cursors(Instant::now());
        for (stream_id, baton) in self.streams.take_idle(stream_idle) {
            self.start(
                stream_id,
                Some(baton),
                vec![Request::GetAutocommit],
                Awaiting::default(),
            );
        }
    }

    /// Ends the streams, which rolls their transactions back, and closes the socket.
    async fn close(mut self, closing: Closing, reader: Option<Reader>) {
        self.presence.show(Activity::Working);
        // Dropping a pipeline ends its stream.
        self.running.clear();
        let client = &self.client;
        let end = async |baton| {
            let (baton, requests) = (Some(baton), vec![Request::Close]);
            client
                .pipeline(PipelineRequest { baton, requests }, 0)
                .await
                .is_ok()
        };
        // A stream that cannot be ended now expires later.
        let _ = timeout(
            CLOSE_TIMEOUT,
            join_all(self.streams.take_batons().into_iter().map(end)),
        )
        .await;
        let payload = close_payload(closing.code.into(), &closing.reason);
        self.outbox.control(Control::Close, payload);
        let discard = OptionFuture::from(reader.map(Reader::discard));
        let _ = timeout(
            CLOSE_TIMEOUT,
            futures::future::join(self.outbox.finish(), discard),
        )
        .await;
    }
}

fn lost_stream() -> Closing {
    let reason = "a stream has lost its state, for example after a change of leader; connect again";
    Closing::new(CloseCode::Restart, reason)
}

/// An empty place for the future of `_function`, whose type has no name.
fn not_yet<F: Future>(_function: fn(Reader, Terms) -> F) -> Fuse<F> {
    Fuse::terminated()
}
