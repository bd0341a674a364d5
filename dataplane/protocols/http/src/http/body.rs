//! Reads request bodies. [`Reading`] enforces a maximum size, a minimum rate and the node's memory pool for
//! bodies. [`Arrival`] keeps a body that was read, in case the request must be forwarded.

use super::Pace;
use super::replay::Replay;
use super::status::HttpError;
use axum::body::Body;
use bytes::Bytes;
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderMap, header};
use http_body_util::BodyExt;
use orion_api::{Code, DatabaseId};
use orion_core::memory_pool::{GRAIN, MemoryPool, Reservation};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A rejected body is read and discarded up to this multiple of the maximum size, so that the client receives
/// the error.
const DISCARDED_BODIES: u64 = 4;

/// The memory that a parsed request or batch step needs, however short its text is.
const PART_BYTES: u64 = 512;

/// A small body with at most this many parts needs no reservation. The connection limit bounds the total.
const FREE_PARTS: u64 = 128;

/// The limits for reading a body.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading<'a> {
    /// The maximum size.
    pub bytes_max: u64,
    /// The minimum rate.
    pub pace: Pace,
    /// The pool in which its memory is reserved.
    pub pool: &'a Arc<MemoryPool>,
    /// The database that the memory is charged to.
    pub database: Option<DatabaseId>,
}

/// A complete body and its reservation. Keep the reservation for as long as the parsed request lives.
pub(super) type Whole = (Bytes, Reservation);

/// A request body on its way to the handler.
pub(super) struct Arrival {
    body: Option<Body>,
    /// The body of a simple request, in place of `body`. It is too small to need a reservation.
    small: Option<Bytes>,
    kept: Kept,
    /// The body's reservation, handed back if the request failed locally.
    pub(super) reservation: Option<Reservation>,
}

/// Where a body is kept after it was read, in case the request must be forwarded.
enum Kept {
    /// Nowhere: there is no other node.
    Not,
    /// In the [`Arrival`] itself.
    Here(Option<Bytes>),
    /// In the [`Replay`] of the caller that sent the request to the router.
    By(Replay),
    /// An earlier attempt has read the body and reserved its memory.
    Already,
}

impl Arrival {
    /// Wraps the body of a request that came through the router, or that cannot be forwarded.
    pub(super) fn of(parts: &Parts, body: Body) -> Arrival {
        let kept = match parts.extensions.get::<Replay>() {
            Some(replay) if replay.is_reserved() => Kept::Already,
            Some(replay) => Kept::By(replay.clone()),
            None => Kept::Not,
        };
        Arrival::new(body, kept)
    }

    /// Wraps the body of a request that bypassed the router and may have to be forwarded.
    pub(super) fn anywhere(body: Body) -> Arrival {
        Arrival::new(body, Kept::Here(None))
    }

    /// Wraps the body of a simple request, which may have to be forwarded.
    pub(super) fn simple(bytes: Bytes) -> Arrival {
        Arrival {
            body: None,
            small: Some(bytes),
            kept: Kept::Here(None),
            reservation: None,
        }
    }

    /// Takes the body of a simple request, unless a limit may apply to it.
    pub(super) fn take_small(&mut self, reading: &Reading<'_>) -> Option<Whole> {
        let bytes = self
            .small
            .take_if(|bytes| bytes.len() as u64 <= reading.bytes_max)?;
        let mut reservation = Reservation::for_database(reading.pool, reading.database);
        reservation.cover(bytes.len() as u64);
        Some((bytes, reservation))
    }

    fn new(body: Body, kept: Kept) -> Arrival {
        Arrival {
            body: Some(body),
            small: None,
            kept,
            reservation: None,
        }
    }

    /// Whether memory is already reserved for the body and its parsed form.
    pub(super) fn is_reserved(&self) -> bool {
        matches!(self.kept, Kept::Already)
    }

    /// Takes the body. The caller reads it and reserves its memory.
    pub(super) fn read(&mut self) -> Body {
        if let Kept::By(replay) = &self.kept {
            replay.leave_to_reader();
        }
        let small = self.small.take().map(Body::from);
        small.or(self.body.take()).unwrap_or_default()
    }

    /// Keeps the complete body for forwarding. A [`Replay`] outlives the caller, so it takes over the
    /// reservation.
    pub(super) fn was(&mut self, bytes: Bytes, reservation: &mut Reservation) {
        match &mut self.kept {
            Kept::Here(kept) => *kept = Some(bytes),
            Kept::By(replay) => {
                let none = reservation.another();
                replay.set_whole(bytes, std::mem::replace(reservation, none));
            }
            Kept::Not | Kept::Already => {}
        }
    }

    /// Returns the whole body for forwarding, or `None` if it was only partly read.
    pub(super) fn whole(self, pool: &Arc<MemoryPool>) -> Option<Replay> {
        if let Some(bytes) = self.small {
            return Some(Replay::of_whole(pool, bytes, Reservation::of(pool)));
        }
        match (self.kept, self.reservation) {
            (Kept::Here(Some(bytes)), Some(reservation)) => Some(Replay::of_whole(pool, bytes, reservation)),
            _ => self.body.map(|body| Replay::new(pool, body)),
        }
    }
}

/// A body that is being read.
pub(super) struct Arriving<'a> {
    body: Body,
    reading: Reading<'a>,
    /// The bytes received so far. `waited` is the time spent waiting for them.
    bytes: u64,
    waited: Duration,
}

impl<'a> Reading<'a> {
    /// Starts to read a body chunk by chunk. The caller limits its size and reserves memory for it.
    pub(super) fn chunks(&self, body: Body) -> Arriving<'a> {
        Arriving {
            body,
            reading: *self,
            bytes: 0,
            waited: Duration::ZERO,
        }
    }

    /// Reads the whole body.
    pub(super) async fn read(&self, headers: &HeaderMap, body: Body) -> Result<Whole, HttpError> {
        let announced = headers
            .get(header::CONTENT_LENGTH)
            .and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        let mut arriving = self.chunks(body);
        if announced.is_some_and(|length| length > self.bytes_max) {
            // A client that sent `Expect` has not sent the body yet, and need not.
            if !headers.contains_key(header::EXPECT) {
                arriving.discard().await;
            }
            return Err(self.too_large());
        }
        match arriving.whole(announced).await {
            Err(Refused::NoRoom) => {
                arriving.discard().await;
                Err(self.pool_exhausted())
            }
            Err(Refused::Because(error)) => Err(error),
            Ok(whole) => Ok(whole),
        }
    }

    /// Parses a body of `bytes` bytes with `make`, and reserves memory for its parts.
    ///
    /// INVARIANT: a parsed body is not kept without a reservation. Many small parts need more memory than
    /// their text. So if the pool is full, they are dropped and parsed again once memory is available. Tested
    /// by `many_small_parts_wait_for_their_reservation`.
    pub(super) async fn make_parts<T>(
        &self,
        reservation: &mut Reservation,
        bytes: u64,
        mut make: impl FnMut() -> Result<T, HttpError>,
        parts_of: impl FnOnce(&T) -> usize,
    ) -> Result<T, HttpError> {
        let mut made = make()?;
        let all = parts_of(&made) as u64 * PART_BYTES;
        if bytes <= GRAIN && all <= FREE_PARTS * PART_BYTES {
            return Ok(made);
        }
        // Wait for no more than the maximum body size: the pool's reserve covers that much.
        let more = all.min(self.bytes_max).saturating_sub(bytes);
        if !reservation.try_take(more) {
            drop(made);
            reservation.take(more).await.map_err(|_| self.pool_exhausted())?;
            made = make()?;
        }
        if all > self.bytes_max {
            reservation.cover(all);
        }
        Ok(made)
    }

    async fn take(&self, reservation: &mut Reservation, bytes: usize) -> Result<(), Refused> {
        let taken = reservation.take(bytes as u64).await;
        taken.map_err(|_| Refused::NoRoom)
    }

    fn too_large(&self) -> HttpError {
        let message = format!("the body is larger than the limit of {} bytes", self.bytes_max);
        HttpError::new(Code::RequestTooLarge, message)
    }

    pub(super) fn pool_exhausted(&self) -> HttpError {
        let message = format!(
            "nothing was done: request bodies have used up this node's {} bytes (limits.body_bytes_total) or this database's half of them; retry later, or send smaller requests",
            self.pool.limit()
        );
        HttpError::new(Code::Overloaded, message)
    }
}

enum Refused {
    NoRoom,
    Because(HttpError),
}

impl From<HttpError> for Refused {
    fn from(error: HttpError) -> Refused {
        Refused::Because(error)
    }
}

impl Arriving<'_> {
    async fn whole(&mut self, announced: Option<u64>) -> Result<Whole, Refused> {
        let mut reservation = Reservation::for_database(self.reading.pool, self.reading.database);
        let Some(first) = self.next().await? else {
            return Ok((Bytes::new(), reservation));
        };
        if announced == Some(first.len() as u64) {
            self.reading.take(&mut reservation, first.len()).await?;
            return Ok((first, reservation));
        }
        let mut buffer: Vec<u8> = Vec::new();
        let mut next = Some(first);
        while let Some(bytes) = next {
            let needed = buffer.len() + bytes.len();
            if needed as u64 > self.reading.bytes_max {
                return Err(self.reading.too_large().into());
            }
            if needed > buffer.capacity() {
                // Double the capacity, so that each byte is copied once on average, up to the expected size.
                let most = announced.unwrap_or(self.reading.bytes_max) as usize;
                let capacity = (2 * buffer.capacity()).min(most).max(needed);
                self.reading
                    .take(&mut reservation, capacity - buffer.capacity())
                    .await?;
                buffer.reserve_exact(capacity - buffer.len());
            }
            buffer.extend_from_slice(&bytes);
            next = self.next().await?;
        }
        Ok((Bytes::from(buffer), reservation))
    }

    /// Returns the next chunk, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, HttpError> {
        loop {
            // The chunk is usually ready, which saves setting a timer.
            let frame = match self.body.frame().now_or_never() {
                Some(frame) => frame,
                None => self.wait().await?,
            };
            match frame {
                None => return Ok(None),
                Some(Ok(frame)) => {
                    if let Ok(bytes) = frame.into_data() {
                        self.bytes += bytes.len() as u64;
                        return Ok(Some(bytes));
                    }
                }
                Some(Err(error)) => {
                    let message = format!("the body did not arrive: {error}");
                    return Err(HttpError::new(Code::InvalidRequest, message));
                }
            }
        }
    }

    /// Waits for the client. Only this time counts toward the minimum rate; waiting for memory does not.
    async fn wait(&mut self) -> Result<Option<Result<hyper::body::Frame<Bytes>, axum::Error>>, HttpError> {
        let pace = &self.reading.pace;
        let left = pace.time_allowed(self.bytes).saturating_sub(self.waited);
        let began = Instant::now();
        let frame = tokio::time::timeout(left.min(pace.stall), self.body.frame()).await;
        self.waited += began.elapsed();
        frame.map_err(|_| {
            let message = format!(
                "the body did not arrive in time: it must not stall for {} s, and must average at least {} bytes a second",
                pace.stall.as_secs_f64(),
                pace.bytes_per_second
            );
            HttpError::new(Code::RequestTimeout, message)
        })
    }

    /// Reads and discards the rest of the body. Closing a connection while the client is still sending resets
    /// it, and the client would see the reset instead of the reply.
    async fn discard(&mut self) {
        let most = self.bytes + self.reading.bytes_max.saturating_mul(DISCARDED_BODIES);
        while self.bytes < most
            && let Ok(Some(_)) = self.next().await
        {}
    }
}
