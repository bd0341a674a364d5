//! A connection on a front end's port, with the limits of an HTTP request: a maximum size, a minimum rate and
//! a reservation in the node's memory pool for bodies.
//!
//! Pools and interactive clients keep their connections for hours, so a connection that has logged in has no
//! idle timeout. It can still be evicted at the connection limit.

use crate::connections::{Activity, Presence, Transport, Upgraded};
use crate::{Certificate, Pace};
use bytes::{BufMut, BytesMut};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_session::Session;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout, timeout_at};

/// The size of the read buffer, and the size limit for messages before the login.
const BUFFER_BYTES: usize = 16 << 10;

/// The most bytes that one read adds to a large message.
const READ_BYTES_MAX: usize = 1 << 20;

/// How long a closing connection waits for its client.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a client may take to send the rest of a message that is too large.
const SKIP_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a connection must close. Except for `Closed`, the protocol reports it to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ended {
    /// The client or the network has closed the connection.
    #[error("the connection is closed")]
    Closed,
    /// The client stopped sending in the middle of a message.
    #[error("the connection ended in the middle of a message")]
    CutShort,
    /// A message exceeds this many bytes.
    #[error("a message is larger than the limit of {0} bytes")]
    TooLarge(usize),
    /// A message arrives below the minimum rate.
    #[error("a message did not arrive in time")]
    TooSlow,
    /// The memory pool for bodies stayed full.
    #[error("the node has no memory for the message (limits.body_bytes_total); retry later")]
    NoMemory,
    /// The server is shutting down.
    #[error("the server is stopping; connect again")]
    Stopping,
}

/// The limits on what a client sends.
#[derive(Clone)]
pub struct MessageLimits {
    /// The size of the largest message.
    pub bytes_max: usize,
    /// The minimum rate at which a message must arrive.
    pub pace: Pace,
    /// The memory for messages that have begun to arrive.
    pub pool: Arc<MemoryPool>,
}

/// A client's connection and its read buffer.
pub struct Socket {
    io: Box<dyn Transport>,
    presence: Presence,
    address: Option<IpAddr>,
    /// Present until TLS has started.
    certificate: Option<Certificate>,
    input: BytesMut,
    /// The length of `input` after the last read. If it is shorter now, a message was taken.
    filled: usize,
    /// When the incomplete message began to arrive, and when its last bytes came.
    arriving: Option<(Instant, Instant)>,
    reservation: Reservation,
    reserved: usize,
    bytes_max: usize,
    pace: Pace,
    is_logged_in: bool,
    /// Restarts the idle timeout.
    renewal: Interval,
}

impl Socket {
    pub(super) fn new(
        connection: Upgraded,
        address: Option<IpAddr>,
        certificate: Option<Certificate>,
        limits: &MessageLimits,
    ) -> Socket {
        let period = connection.presence.idle_timeout() / 2;
        let mut renewal = interval_at(Instant::now() + period, period);
        renewal.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Socket {
            io: connection.io,
            presence: connection.presence,
            address,
            certificate,
            input: BytesMut::new(),
            filled: 0,
            arriving: None,
            reservation: Reservation::of(&limits.pool),
            reserved: 0,
            bytes_max: limits.bytes_max,
            pace: limits.pace,
            is_logged_in: false,
            renewal,
        }
    }

    /// The client's address.
    pub fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// Whether the server has a certificate, and TLS has not started yet.
    pub fn offers_tls(&self) -> bool {
        self.certificate.is_some()
    }

    /// Whether the client must still start TLS.
    pub fn needs_tls(&self) -> bool {
        self.certificate
            .as_ref()
            .is_some_and(|certificate| !certificate.is_optional())
    }

    /// Like [`Socket::start_tls`], for a protocol whose clients begin with the handshake if they use TLS.
    pub async fn accept_tls(&mut self, alpn: Option<&[u8]>) -> Result<(), Ended> {
        if self.offers_tls() && !self.needs_tls() {
            self.fill().await?;
            if self.input.first() != Some(&crate::https::HANDSHAKE) {
                self.certificate = None;
                self.unread();
            }
        }
        self.start_tls(alpn).await
    }

    /// Puts the input back, so that the next read returns it again.
    fn unread(&mut self) {
        let (input, output) = tokio::io::split(std::mem::replace(&mut self.io, Box::new(tokio::io::empty())));
        let unread = std::io::Cursor::new(self.input.split());
        self.io = Box::new(tokio::io::join(unread.chain(input), output));
    }

    /// Runs the TLS handshake if the server has a certificate. Unread input counts as the start of the
    /// handshake, so plain text can never pass for encrypted input. `alpn` is the protocol's registered id.
    pub async fn start_tls(&mut self, alpn: Option<&[u8]>) -> Result<(), Ended> {
        let Some(certificate) = self.certificate.take() else {
            return Ok(());
        };
        self.presence.show(Activity::Opening);
        self.unread();
        let plain = std::mem::replace(&mut self.io, Box::new(tokio::io::empty()));
        let accepted = certificate.acceptor(alpn).accept(plain);
        self.io = Box::new(accepted.await.map_err(|_| Ended::Closed)?);
        Ok(())
    }

    /// Hands the connection to a library that does its own reading. Nothing must have been read.
    pub fn into_transport(self) -> (Box<dyn Transport>, Presence) {
        (self.io, self.presence)
    }

    /// Lifts the limits for unauthenticated clients, and charges later messages to the session's database.
    pub fn log_in(&mut self, session: &Session) {
        self.log_in_to(Some(session));
    }

    /// Like [`Socket::log_in`], for a client whose token is valid and who may have no database yet.
    pub fn log_in_to(&mut self, session: Option<&Session>) {
        self.is_logged_in = true;
        self.reservation =
            Reservation::for_database(self.reservation.pool(), session.and_then(Session::database));
        self.reserved = 0;
    }

    /// The current size limit for a message.
    pub fn bytes_max(&self) -> usize {
        if self.is_logged_in {
            self.bytes_max
        } else {
            BUFFER_BYTES
        }
    }

    /// Returns an empty reservation, for input that the protocol keeps beyond the next [`Socket::fill`].
    pub fn new_reservation(&self) -> Reservation {
        self.reservation.another()
    }

    /// The bytes that have arrived. The protocol removes each message that it takes.
    pub fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// Waits for more input. Call this only if the input holds no complete message. This is cancel-safe.
    pub async fn fill(&mut self) -> Result<(), Ended> {
        let length = self.input.len();
        if length < self.filled {
            self.release();
        }
        if length >= self.bytes_max() {
            return Err(Ended::TooLarge(self.bytes_max()));
        }
        match length {
            0 => self.read_first().await?,
            _ => self.read_more().await?,
        }
        self.filled = self.input.len();
        self.presence.show(Activity::Working);
        Ok(())
    }

    /// Frees the memory of the messages that were taken.
    fn release(&mut self) {
        if self.filled > 2 * BUFFER_BYTES {
            self.input = BytesMut::from(&self.input[..]);
        }
        if self.reserved > 0 {
            (self.reservation, self.reserved) = (self.reservation.another(), 0);
        }
        (self.filled, self.arriving) = (self.input.len(), None);
    }

    async fn read_first(&mut self) -> Result<(), Ended> {
        loop {
            self.presence.show(Activity::Idle);
            tokio::select! {
                biased;
                () = self.presence.stopping() => return Err(Ended::Stopping),
                has_read = read(&mut self.io, &mut self.input) => return has_read.then_some(()).ok_or(Ended::Closed),
                _ = self.renewal.tick(), if self.is_logged_in => self.presence.show(Activity::Working),
            }
        }
    }

    async fn read_more(&mut self) -> Result<(), Ended> {
        self.presence.show(if self.is_logged_in {
            Activity::Working
        } else {
            Activity::Opening
        });
        let length = self.input.len();
        let taken = self
            .reservation
            .take(length.saturating_sub(self.reserved) as u64)
            .await;
        taken.map_err(|_| Ended::NoMemory)?;
        self.reserved = length;
        let now = Instant::now();
        let (began, last) = *self.arriving.get_or_insert((now, now));
        let deadline = (began + self.pace.time_allowed(length as u64)).min(last + self.pace.stall);
        let has_read = tokio::select! {
            biased;
            () = self.presence.stopping() => return Err(Ended::Stopping),
            has_read = timeout_at(deadline, read(&mut self.io, &mut self.input)) => has_read,
        };
        self.arriving = Some((began, Instant::now()));
        has_read
            .map_err(|_| Ended::TooSlow)?
            .then_some(())
            .ok_or(Ended::CutShort)
    }

    /// Writes all of `bytes`. The client must read them at the minimum rate. This is not cancel-safe.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), Ended> {
        self.presence.show(Activity::Writing);
        self.io.write_all(bytes).await.map_err(|_| Ended::Closed)?;
        self.io.flush().await.map_err(|_| Ended::Closed)?;
        self.presence.show(Activity::Working);
        Ok(())
    }

    /// Like [`Socket::send`], and reads ahead up to the size limit while the write waits. A client that
    /// writes a whole pipeline before it reads would otherwise wait for the server while the server waits for
    /// it. Check the input for complete messages afterwards.
    pub async fn send_reading_ahead(&mut self, bytes: &[u8]) -> Result<(), Ended> {
        self.presence.show(Activity::Writing);
        let bytes_max = self.bytes_max();
        let (mut reader, mut writer) = tokio::io::split(&mut self.io);
        let write = async {
            writer.write_all(bytes).await?;
            writer.flush().await
        };
        let read_ahead = async {
            loop {
                let length = self.input.len();
                let uncovered = length.saturating_sub(self.reserved);
                if length >= bytes_max || !self.reservation.try_take(uncovered as u64) {
                    break;
                }
                self.reserved += uncovered;
                if !read(&mut reader, &mut self.input).await {
                    break;
                }
                self.filled += self.input.len() - length;
            }
            std::future::pending().await
        };
        let written = tokio::select! {
            biased;
            written = write => written,
            never = read_ahead => never,
        };
        self.presence.show(Activity::Working);
        written.map_err(|_| Ended::Closed)
    }

    /// Discards the first `bytes` of a message that is too large, because its sender reads no error before it has
    /// sent them. Returns the `then` bytes that follow, or `None` if the client is unknown or too slow.
    pub async fn skip(&mut self, mut bytes: usize, then: usize) -> Option<&[u8]> {
        let skip = async {
            while self.input.len() < bytes + then {
                let gone = bytes.min(self.input.len());
                bytes -= self.input.split_to(gone).len();
                self.input.reserve(READ_BYTES_MAX);
                self.io
                    .read_buf(&mut self.input)
                    .await
                    .ok()
                    .filter(|read| *read > 0)?;
            }
            drop(self.input.split_to(bytes));
            Some(())
        };
        self.is_logged_in.then_some(())?;
        timeout(SKIP_TIMEOUT, skip).await.ok()??;
        Some(&self.input[..then])
    }

    /// Sends `last`, and closes the connection. It briefly discards further input, because closing a socket
    /// with unread input would reset it, and the client might never see the error.
    pub async fn close(mut self, last: &[u8]) {
        let is_sent = self.send(last).await.is_ok();
        self.input.clear();
        self.release();
        self.presence.show(Activity::Opening);
        let discard = async {
            if is_sent && self.io.shutdown().await.is_ok() {
                tokio::select! {
                    () = self.presence.stopping() => {}
                    _ = async { tokio::io::copy(&mut self.io, &mut tokio::io::sink()).await } => {}
                }
            }
        };
        let _ = timeout(CLOSE_TIMEOUT, discard).await;
    }
}

/// Reads once. Returns false at the end of the input.
async fn read(io: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> bool {
    let bytes = input.len().clamp(BUFFER_BYTES, READ_BYTES_MAX);
    if input.capacity() - input.len() < bytes / 4 {
        input.reserve(bytes);
    }
    matches!(io.read_buf(&mut input.limit(bytes)).await, Ok(1..))
}
