//! Reads a request's body within limits of size, speed and of what all bodies of the node may have together.

use super::pace::Pace;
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

/// How many times the largest body is read and dropped, so that its client hears what is wrong.
const DISCARDED_BODIES: u64 = 4;

/// What a request or a step takes in memory until it is answered, however short it is.
const PART_BYTES: u64 = 512;

/// So many of a small body are not counted: connections bound what they come to.
const FREE_PARTS: u64 = 128;

/// How bodies are read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading<'a> {
    /// The largest body.
    pub bytes_max: u64,
    /// How fast it must come.
    pub pace: Pace,
    /// Where its bytes are taken from.
    pub pool: &'a Arc<MemoryPool>,
    /// Whom it is for.
    pub database: Option<DatabaseId>,
}

/// A body that is all there, and its share of the room; to be kept for as long as what was made of it.
pub(super) type Whole = (Bytes, Reservation);

/// A request's body on its way to who answers.
pub(super) struct Arrival {
    body: Option<Body>,
    kept: Kept,
    /// Its room, where it was not done here.
    pub(super) reservation: Option<Reservation>,
}

/// Who keeps a body that was read, because another node may have to answer.
enum Kept {
    /// There is no other node.
    Not,
    /// Its arrival, once it was read.
    Here(Option<Bytes>),
    /// Who sent it to the router.
    By(Replay),
    /// It was read and counted before.
    Already,
}

impl Arrival {
    /// Of a request that came by the router, or that no other node can answer.
    pub(super) fn of(parts: &Parts, body: Body) -> Arrival {
        let kept = match parts.extensions.get::<Replay>() {
            Some(replay) if replay.is_reserved() => Kept::Already,
            Some(replay) => Kept::By(replay.clone()),
            None => Kept::Not,
        };
        Arrival::new(body, kept)
    }

    /// Of one that came past the router, for this node or another one.
    pub(super) fn anywhere(body: Body) -> Arrival {
        Arrival::new(body, Kept::Here(None))
    }

    fn new(body: Body, kept: Kept) -> Arrival {
        Arrival {
            body: Some(body),
            kept,
            reservation: None,
        }
    }

    /// Whether it has its room already, also for what is made of it.
    pub(super) fn is_reserved(&self) -> bool {
        matches!(self.kept, Kept::Already)
    }

    /// To be read, and counted, by the caller.
    pub(super) fn read(&mut self) -> Body {
        if let Kept::By(replay) = &self.kept {
            replay.leave_to_reader();
        }
        self.body.take().unwrap_or_default()
    }

    /// What was read, all of it. A keeper that outlives the caller takes its room along.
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

    /// The whole body, for another node; none if it was begun to be read and not ended.
    pub(super) fn whole(self, pool: &Arc<MemoryPool>) -> Option<Replay> {
        match (self.kept, self.reservation) {
            (Kept::Here(Some(bytes)), Some(reservation)) => Some(Replay::of_whole(pool, bytes, reservation)),
            _ => self.body.map(|body| Replay::new(pool, body)),
        }
    }
}

/// A body that arrives.
struct Arriving<'a> {
    body: Body,
    reading: Reading<'a>,
    /// Bytes so far, and how long they were waited for.
    bytes: u64,
    waited: Duration,
}

impl Reading<'_> {
    /// The whole body.
    pub(super) async fn read(&self, headers: &HeaderMap, body: Body) -> Result<Whole, HttpError> {
        let announced = headers
            .get(header::CONTENT_LENGTH)
            .and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        let mut arriving = Arriving {
            body,
            reading: *self,
            bytes: 0,
            waited: Duration::ZERO,
        };
        if announced.is_some_and(|length| length > self.bytes_max) {
            // A client that asks first need not send it.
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

    /// What `make` makes of a body of so many bytes, with room for its parts.
    ///
    /// INVARIANT: what has no room is not kept. Many small parts are larger than their text, so they are let go, and made anew when there is. Tested by
    /// `many_small_parts_wait_for_their_room`.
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
        // No more than the largest body waits in line: the room has a reserve for that.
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
        let message = format!(
            "the body is larger than {} bytes, the most that is taken",
            self.bytes_max
        );
        HttpError::new(Code::RequestTooLarge, message)
    }

    fn pool_exhausted(&self) -> HttpError {
        let message = format!(
            "nothing was done: the bodies that arrive at this node fill the {} bytes that it has for them (limits.body_bytes_total), or this database's half; send it again later, or in smaller parts",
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
                // As much again, so that bytes are moved once on the average, and never more than will come.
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

    /// The next bytes; none at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, HttpError> {
        loop {
            // Mostly it is there already, and no timer is set.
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

    /// Waits for the client, and only for it: what waits for room is not its fault.
    async fn wait(&mut self) -> Result<Option<Result<hyper::body::Frame<Bytes>, axum::Error>>, HttpError> {
        let pace = &self.reading.pace;
        let left = pace.time_allowed(self.bytes).saturating_sub(self.waited);
        let began = Instant::now();
        let frame = tokio::time::timeout(left.min(pace.stall), self.body.frame()).await;
        self.waited += began.elapsed();
        frame.map_err(|_| {
            let message = format!(
                "the body did not arrive: it must come without a pause of {} s, and at {} bytes a second",
                pace.stall.as_secs_f64(),
                pace.bytes_per_second
            );
            HttpError::new(Code::RequestTimeout, message)
        })
    }

    /// Reads and drops what comes. A connection that is closed while its client still sends is reset, and the
    /// client sees that instead of the reply.
    async fn discard(&mut self) {
        let most = self.bytes + self.reading.bytes_max.saturating_mul(DISCARDED_BODIES);
        while self.bytes < most
            && let Ok(Some(_)) = self.next().await
        {}
    }
}
