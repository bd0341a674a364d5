//! The results of a cursor, which the client fetches in parts.
//!
//! As over HTTP, the batch has run completely before the first entry is sent. So an open cursor holds memory
//! or a temporary file, but no snapshot and no lock.

use crate::hrana::Databases;
use crate::http::entries::Entries;
use orion_api::Code;
use orion_api::hrana::{Error, Outcome};
use orion_core::memory_pool::Reservation;
use orion_session::Session;
use orion_wire::{Encoding, SocketResponse};
use std::time::{Duration, Instant};

/// A fetch ends after this many bytes, even if the client has asked for more entries.
const FETCH_BYTES: usize = 256 << 10;

/// The results of a cursor are discarded if the client does not fetch for this long.
const IDLE: Duration = Duration::from_secs(60);

/// An open cursor.
pub(super) struct Cursor<D: Databases> {
    /// The remaining entries, or the error for every fetch.
    rest: Result<Rest<D>, Error>,
    fetched_at: Instant,
}

struct Rest<D: Databases> {
    entries: Entries<D>,
    reservation: Reservation,
}

impl<D: Databases> Cursor<D> {
    /// `reservation` covers the outcome.
    pub(super) fn new(result: Result<(Outcome, Reservation), Error>, session: &Session<D>) -> Cursor<D> {
        let rest = result.map(|(outcome, reservation)| Rest {
            entries: Entries::new(outcome, || session.clone()),
            reservation,
        });
        Cursor {
            rest,
            fetched_at: Instant::now(),
        }
    }

    /// Whether [`Cursor::refill`] must come before the next fetch.
    pub(super) fn is_drained(&self) -> bool {
        self.rest.as_ref().is_ok_and(|rest| rest.entries.must_fetch())
    }

    /// Gets the next rows of a large result.
    pub(super) async fn refill(&mut self) {
        if let Ok(rest) = &mut self.rest {
            rest.entries.fetch().await;
        }
    }

    /// Returns the response, and an empty reservation for it in the pool of the results.
    pub(super) fn fetch(
        &mut self,
        max_count: u32,
        encoding: Encoding,
    ) -> Result<(SocketResponse, Reservation), Error> {
        let rest = self.rest.as_mut().map_err(|error| error.clone())?;
        self.fetched_at = Instant::now();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < max_count as usize
            && bytes < FETCH_BYTES
            && let Some(entry) = rest.entries.next()
        {
            let mut encoded = Vec::new();
            encoding.write_entry(&mut encoded, entry);
            bytes += encoded.len();
            entries.push(encoded.into());
        }
        let done = rest.entries.is_done();
        if done {
            rest.reservation = rest.reservation.another();
        }
        Ok((
            SocketResponse::FetchCursor { entries, done },
            rest.reservation.another(),
        ))
    }

    /// Frees the results if the client has stopped fetching them.
    pub(super) fn expire(&mut self, now: Instant) {
        let has_results = self.rest.as_ref().is_ok_and(|rest| !rest.entries.is_done());
        if has_results && now.saturating_duration_since(self.fetched_at) > IDLE {
            let message = format!(
                "the cursor's results were discarded after {} s without a fetch",
                IDLE.as_secs()
            );
            self.rest = Err(Error::new(Code::StreamExpired, message));
        }
    }
}
