//! Reads a socket's messages within the limits of a request body: a maximum size, a minimum rate, and a
//! reservation in the node's memory pool for bodies.

use super::Closing;
use crate::http::Pace;
use crate::http::body::Reading;
use crate::http::connections::Transport;
use crate::http::pipeline::{parts_of, parts_of_batch};
use crate::http::state::LARGE_BYTES;
use crate::http::status::HttpError;
use bytes::{Buf, BytesMut};
use futures::FutureExt;
use orion_api::Code;
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_wire::frames::{Decoder, MessageKind, Piece};
use orion_wire::{ClientMessage, Encoding, SocketRequest};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, ReadHalf};
use tungstenite::protocol::frame::coding::CloseCode;

/// The size of a socket's read buffer.
const BUFFER_BYTES: usize = 16 << 10;

/// The limits for the next message.
pub(super) struct Terms {
    pub bytes_max: u64,
    pub pace: Pace,
    /// The reservation that the message's memory is added to.
    pub reservation: Reservation,
}

/// What the client sent.
pub(super) enum Received {
    Message(ClientMessage, Cost),
    Ping(Vec<u8>),
    Pong,
}

/// The size of a message, and the memory for its decoded form.
pub(super) struct Cost {
    pub bytes: u64,
    pub reservation: Reservation,
}

/// The receiving half of a socket.
pub(super) struct Reader {
    io: ReadHalf<Box<dyn Transport>>,
    encoding: Encoding,
    buffer: BytesMut,
    decoder: Decoder,
    /// The message that is arriving. A ping can interrupt it.
    partial: Option<Partial>,
}

struct Partial {
    bytes: Vec<u8>,
    /// The size of the frames so far, including the part that has not arrived.
    announced: u64,
    reservation: Reservation,
    /// The time spent waiting for the client.
    waited: Duration,
}

impl Reader {
    pub(super) fn new(io: ReadHalf<Box<dyn Transport>>, unread: &[u8], encoding: Encoding) -> Reader {
        Reader {
            io,
            encoding,
            buffer: BytesMut::from(unread),
            decoder: Decoder::default(),
            partial: None,
        }
    }

    /// Waits until a frame has begun to arrive. This is cancel-safe.
    pub(super) async fn readable(&mut self) -> Result<(), Closing> {
        match self.buffer.is_empty() && !self.decoder.is_within_message() {
            true => self.fill().await,
            false => Ok(()),
        }
    }

    /// Reads the next message or control frame. This is not cancel-safe, so it owns the reader meanwhile.
    pub(super) async fn receive(mut self, terms: Terms) -> (Reader, Result<Received, Closing>) {
        let received = self.next(terms).await;
        (self, received)
    }

    /// Discards input until the client closes its side. Closing a socket with unread input would reset it,
    /// and the client might never see the close frame.
    pub(super) async fn discard(mut self) {
        self.partial = None;
        while self.fill().await.is_ok() {
            self.buffer.clear();
        }
    }

    async fn fill(&mut self) -> Result<(), Closing> {
        self.buffer
            .reserve(BUFFER_BYTES.saturating_sub(self.buffer.len()).max(1));
        match self.io.read_buf(&mut self.buffer).await {
            Ok(1..) => Ok(()),
            Ok(0) | Err(_) => Err(Closing::new(CloseCode::Away, "the connection has ended")),
        }
    }

    async fn next(&mut self, terms: Terms) -> Result<Received, Closing> {
        let pool = Arc::clone(terms.reservation.pool());
        let reading = Reading {
            bytes_max: terms.bytes_max,
            pace: terms.pace,
            pool: &pool,
            database: terms.reservation.database(),
        };
        let mut partial = self.partial.take().unwrap_or(Partial {
            bytes: Vec::new(),
            announced: 0,
            reservation: terms.reservation,
            waited: Duration::ZERO,
        });
        loop {
            let Some((used, piece)) = self.decoder.decode(&mut self.buffer).map_err(Closing::protocol)?
            else {
                self.wait_for_more(&mut partial, reading.pace).await?;
                continue;
            };
            let ping = match piece {
                Piece::Announced(bytes) => {
                    partial.announce(bytes, reading.bytes_max)?;
                    self.buffer.advance(used);
                    continue;
                }
                Piece::Payload(bytes) => {
                    partial.append(bytes).await?;
                    self.buffer.advance(used);
                    continue;
                }
                Piece::End(kind) => return partial.decode(kind, self.encoding, reading).await,
                Piece::Close => return Err(Closing::new(CloseCode::Normal, "")),
                Piece::Ping(payload) => Some(payload.to_vec()),
                Piece::Pong => None,
            };
            self.buffer.advance(used);
            self.partial = self.decoder.is_within_message().then_some(partial);
            return Ok(ping.map_or(Received::Pong, Received::Ping));
        }
    }

    async fn wait_for_more(&mut self, partial: &mut Partial, pace: Pace) -> Result<(), Closing> {
        // The bytes are usually there, which saves setting a timer.
        if let Some(filled) = self.fill().now_or_never() {
            return filled;
        }
        let left = pace
            .time_allowed(partial.bytes.len() as u64)
            .saturating_sub(partial.waited);
        let began = Instant::now();
        let filled = tokio::time::timeout(left.min(pace.stall), self.fill()).await;
        partial.waited += began.elapsed();
        filled.map_err(|_| Closing::new(CloseCode::Policy, "a message did not arrive in time"))?
    }
}

impl Partial {
    fn announce(&mut self, bytes: u64, bytes_max: u64) -> Result<(), Closing> {
        self.announced = self.announced.saturating_add(bytes);
        match self.announced > bytes_max {
            true => Err(Closing::new(
                CloseCode::Size,
                format!("a message is larger than the limit of {bytes_max} bytes"),
            )),
            false => Ok(()),
        }
    }

    /// Memory is reserved for the bytes that have arrived, so a frame header alone reserves nothing.
    async fn append(&mut self, bytes: &[u8]) -> Result<(), Closing> {
        let taken = self.reservation.take(bytes.len() as u64).await;
        taken.map_err(|_| pool_exhausted())?;
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    async fn decode(
        self,
        kind: MessageKind,
        encoding: Encoding,
        reading: Reading<'_>,
    ) -> Result<Received, Closing> {
        if kind != encoding.message_kind() {
            let reason = "JSON needs text messages, and Protobuf needs binary messages";
            return Err(Closing::new(CloseCode::Unsupported, reason));
        }
        let (bytes, mut reservation) = (self.bytes.len() as u64, self.reservation);
        let decode = || {
            let is_large = self.bytes.len() > LARGE_BYTES;
            let message = contention::block_in_place_if(is_large, || encoding.client_message(&self.bytes));
            message.map_err(|why| HttpError::new(Code::HranaProtoError, why.to_string()))
        };
        match reading.make_parts(&mut reservation, bytes, decode, parts).await {
            Ok(message) => Ok(Received::Message(message, Cost { bytes, reservation })),
            Err(error) if error.code == Code::Overloaded => Err(pool_exhausted()),
            Err(error) => Err(Closing::new(
                CloseCode::Invalid,
                format!("malformed message: {error}"),
            )),
        }
    }
}

fn parts(message: &ClientMessage) -> usize {
    match message {
        ClientMessage::Request { request, .. } => match request {
            SocketRequest::OnStream { request, .. } => parts_of(request),
            SocketRequest::OpenCursor { batch, .. } => parts_of_batch(batch),
            _ => 1,
        },
        ClientMessage::Hello { .. } => 1,
    }
}

fn pool_exhausted() -> Closing {
    let reason = "the node has no memory for the message (limits.body_bytes_total); retry later";
    Closing::new(CloseCode::Again, reason)
}
