//! A client's [`Connection`]. Its requests run side by side, except that its writes keep their order: while
//! some are committed, the next ones wait, and then share one transaction.

mod client;
mod describe;
mod prepared;
mod system;

pub(crate) use prepared::Prepared;

use crate::Server;
use crate::error::{self, BAD_CREDENTIALS, OVERLOADED, PROTOCOL, error};
use crate::job::{Job, LARGE_BYTES};
use crate::wire::{BATCH, ERROR, EXECUTE, PREPARE, Put, QUERY, Reader};
use bytes::{Buf, Bytes};
use client::{Client, Done};
use orion_core::contention::block_in_place_if;
use orion_core::memory_pool::Reservation;
use orion_core::traffic::CQL;
use orion_graph::{Error, Result};
use orion_listener::{Ended, Socket};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::task::JoinSet;

const VERSION: u8 = 4;
const HEADER_BYTES: usize = 9;

const STARTUP: u8 = 0x01;
const READY: u8 = 0x02;
const AUTHENTICATE: u8 = 0x03;
const OPTIONS: u8 = 0x05;
const SUPPORTED: u8 = 0x06;
const REGISTER: u8 = 0x0b;
const AUTH_RESPONSE: u8 = 0x0f;
const AUTH_SUCCESS: u8 = 0x10;

/// LIMIT: the requests that run at once, and the size of the writes that wait. Further ones stay in the
/// socket.
const RUNNING_MAX: usize = 64;
const WAITING_BYTES_MAX: usize = 256 << 10;

/// A request, with its stream and its memory.
struct Request {
    stream: i16,
    job: Job,
    _reservation: Reservation,
}

struct Frame {
    version: u8,
    flags: u8,
    stream: i16,
    opcode: u8,
    body: Bytes,
}

pub(crate) struct Connection {
    server: Arc<Server>,
    socket: Socket,
    /// The error for a client for which the node has no room.
    refusal: Option<String>,
    has_started: bool,
    client: Option<Arc<Client>>,
    keyspace: Option<String>,
    running: JoinSet<Done>,
    waiting: VecDeque<Request>,
    waiting_bytes: usize,
    is_writing: bool,
    output: Vec<u8>,
    /// Covers the results in the output.
    held: Vec<Reservation>,
}

impl Connection {
    pub(crate) async fn serve(server: Arc<Server>, mut socket: Socket, refusal: Option<String>) {
        if socket.accept_tls(None).await.is_err() {
            return;
        }
        let mut connection = Connection {
            server,
            socket,
            refusal,
            has_started: false,
            client: None,
            keyspace: None,
            running: JoinSet::new(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            is_writing: false,
            output: Vec::new(),
            held: Vec::new(),
        };
        connection.converse().await;
        // Each request that was read gets its reply, so a driver knows what has happened.
        while let Some(Ok(done)) = connection.next().await {
            connection.finish(done);
        }
        connection.socket.close(&connection.output).await;
    }

    async fn next(&mut self) -> Option<std::result::Result<Done, tokio::task::JoinError>> {
        self.start_writes();
        self.running.join_next().await
    }

    fn is_full(&self) -> bool {
        self.running.len() >= RUNNING_MAX
            || self.waiting_bytes >= WAITING_BYTES_MAX
            || self.output.len() >= WAITING_BYTES_MAX
    }

    /// Returns when the connection must close.
    async fn converse(&mut self) -> Option<()> {
        loop {
            while !self.is_full()
                && let Some(frame) = self.take_frame().await?
            {
                self.accept(frame).await?;
            }
            while let Some(done) = self.running.try_join_next() {
                self.finish(done.ok()?);
            }
            self.start_writes();
            if !self.output.is_empty() {
                let sent = self
                    .socket
                    .send_reading_ahead(&std::mem::take(&mut self.output))
                    .await;
                self.held.clear();
                sent.ok()?;
                continue;
            }
            let is_full = self.is_full();
            tokio::select! {
                Some(done) = self.running.join_next() => self.finish(done.ok()?),
                filled = self.socket.fill(), if !is_full => match filled {
                    Ok(()) => {}
                    Err(Ended::Closed | Ended::Stopping) => return None,
                    Err(ended) => {
                        let stream = self.socket.input().get(2..4).map_or(0, |mut bytes| bytes.get_i16());
                        self.fail(stream, &error(if ended == Ended::NoMemory { OVERLOADED } else { PROTOCOL }, ended.to_string()));
                        return None;
                    }
                },
            }
        }
    }

    /// The inner `None` means that no whole frame has arrived, and the outer that the connection must close.
    async fn take_frame(&mut self) -> Option<Option<Frame>> {
        let Some(mut header) = self.socket.input().get(..HEADER_BYTES) else {
            return Some(None);
        };
        let (version, flags, stream, opcode, length) = (
            header.get_u8(),
            header.get_u8(),
            header.get_i16(),
            header.get_u8(),
            header.get_u32() as usize,
        );
        if version == VERSION && HEADER_BYTES + length > self.socket.bytes_max() {
            self.socket.skip(HEADER_BYTES + length, 0).await;
            self.fail(
                stream,
                &error(
                    error::INVALID,
                    Ended::TooLarge(self.socket.bytes_max()).to_string(),
                ),
            );
            return None;
        }
        if version == VERSION && self.socket.input().len() < HEADER_BYTES + length {
            return Some(None);
        }
        self.socket.input().advance(HEADER_BYTES);
        let length = length.min(self.socket.input().len());
        Some(Some(Frame {
            version,
            flags,
            stream,
            opcode,
            body: self.socket.input().split_to(length).freeze(),
        }))
    }

    fn reply(&mut self, stream: i16, opcode: u8, body: &[u8]) {
        if opcode == ERROR {
            CQL.error();
        }
        self.output.extend([0x80 | VERSION, 0]);
        self.output.extend(stream.to_be_bytes());
        self.output.push(opcode);
        self.output.bytes(Some(body));
    }

    fn fail(&mut self, stream: i16, error: &Error) {
        self.reply(stream, ERROR, &error::encode(error));
    }

    /// Returns `None` if the connection must close.
    async fn accept(&mut self, frame: Frame) -> Option<()> {
        let Err(error) = self.dispatch(&frame).await else {
            return Some(());
        };
        self.fail(frame.stream, &error);
        (self.client.is_some() && frame.version == VERSION).then_some(())
    }

    async fn dispatch(&mut self, frame: &Frame) -> Result<()> {
        let Frame {
            version,
            flags,
            stream,
            opcode,
            ref body,
        } = *frame;
        if version != VERSION {
            // Drivers try a lower version when they read these words.
            return Err(error(
                PROTOCOL,
                format!("Invalid or unsupported protocol version ({version}); supported versions are (4/v4)"),
            ));
        }
        if let Some(refusal) = &self.refusal {
            return Err(error(OVERLOADED, refusal));
        }
        let body = body.slice_ref(without_payload(flags, body)?);
        let mut reply = Vec::new();
        let opcode = match opcode {
            OPTIONS => {
                reply.short(3);
                for (key, value) in [
                    ("CQL_VERSION", Some(system::CQL_VERSION)),
                    ("PROTOCOL_VERSIONS", Some("4/v4")),
                    ("COMPRESSION", None),
                ] {
                    reply.string(key);
                    reply.short(value.is_some().into());
                    value.inspect(|value| reply.string(value));
                }
                SUPPORTED
            }
            STARTUP if !std::mem::replace(&mut self.has_started, true) => {
                if !self.server.gateway.needs_tokens() {
                    Box::pin(self.log_in(None, None)).await?;
                    READY
                } else {
                    reply.string("org.apache.cassandra.auth.PasswordAuthenticator");
                    AUTHENTICATE
                }
            }
            AUTH_RESPONSE if self.has_started && self.client.is_none() => {
                let text = String::from_utf8_lossy(Reader(&body).bytes()?.unwrap_or_default()).into_owned();
                let mut words = text.rsplit('\0');
                Box::pin(self.log_in(words.next(), words.next())).await?;
                reply.bytes(None);
                AUTH_SUCCESS
            }
            REGISTER if self.client.is_some() => READY,
            QUERY | PREPARE | EXECUTE | BATCH if let Some(client) = self.client.clone() => {
                return self.submit(client, stream, opcode, &body);
            }
            _ => {
                return Err(error(
                    PROTOCOL,
                    format!("Unexpected message with the opcode {opcode}"),
                ));
            }
        };
        self.reply(stream, opcode, &reply);
        Ok(())
    }

    async fn log_in(&mut self, token: Option<&str>, user: Option<&str>) -> Result<()> {
        let client = Client::log_in(Arc::clone(&self.server), token, user, self.socket.address()).await;
        let client = client.map_err(|cause| {
            if cause.kind == error(error::UNAUTHORIZED, "").kind {
                error(BAD_CREDENTIALS, cause.message)
            } else {
                cause
            }
        })?;
        self.socket.log_in_to(client.home.as_ref());
        self.client = Some(Arc::new(client));
        Ok(())
    }

    fn submit(&mut self, client: Arc<Client>, stream: i16, opcode: u8, body: &Bytes) -> Result<()> {
        CQL.request();
        let mut job = block_in_place_if(body.len() > LARGE_BYTES, || {
            Job::read(opcode, body, &self.server.prepared)
        })?;
        job.keyspace = job.keyspace.or_else(|| self.keyspace.clone());
        let mut reservation = self.socket.new_reservation();
        // A statement that was sent as text is also in memory as a tree.
        let trees = job
            .parts
            .iter()
            .filter(|(parsed, _)| Arc::strong_count(parsed) == 1)
            .map(|(parsed, _)| 20 * parsed.text.len());
        reservation.cover((body.len() + trees.sum::<usize>()) as u64);
        let request = Request {
            stream,
            job,
            _reservation: reservation,
        };
        if request.job.writes_rows() {
            self.waiting_bytes += request.job.bytes();
            self.waiting.push_back(request);
        } else {
            self.running.spawn(client.answer(vec![request]));
        }
        Ok(())
    }

    fn start_writes(&mut self) {
        let (Some(first), Some(client), false) = (self.waiting.front(), &self.client, self.is_writing) else {
            return;
        };
        let fits = |request: &&Request| {
            request.job.keyspace == first.job.keyspace && (1..LARGE_BYTES).contains(&request.job.bytes())
        };
        let count = self.waiting.iter().take_while(fits).count().max(1);
        let requests = Vec::from_iter(self.waiting.drain(..count));
        self.waiting_bytes -= requests.iter().map(|request| request.job.bytes()).sum::<usize>();
        self.is_writing = true;
        self.running.spawn(Arc::clone(client).answer(requests));
    }

    fn finish(&mut self, done: Done) {
        self.is_writing &= !done.has_written;
        self.keyspace = done.keyspace.or(self.keyspace.take());
        done.replies
            .iter()
            .for_each(|(stream, opcode, body)| self.reply(*stream, *opcode, body));
        self.held.extend(done.reservation);
    }
}

/// Skips the custom payload, which is for a server's plugins.
fn without_payload(flags: u8, body: &[u8]) -> Result<&[u8]> {
    let mut reader = Reader(body);
    if flags & 0x01 != 0 {
        return Err(error(PROTOCOL, "Orion does not support compression"));
    }
    for _ in 0..if flags & 0x04 == 0 { 0 } else { reader.short()? } {
        reader.string().and_then(|_| reader.bytes())?;
    }
    Ok(reader.0)
}
