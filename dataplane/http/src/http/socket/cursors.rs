//! The results of a cursor, which the client fetches in parts.
//!
//! As over HTTP, the batch has run completely before the first entry is sent. So an open cursor holds memory,
//! but no snapshot and no lock.

use crate::wire::{Encoding, SocketResponse, entries};
use orion_api::Code;
use orion_api::hrana::{CursorEntry, Error, Outcome};
use orion_core::memory_pool::Reservation;
use std::iter::Peekable;
use std::time::{Duration, Instant};

/// A fetch ends after this many bytes, even if the client has asked for more entries.
const FETCH_BYTES: usize = 256 << 10;

/// The results of a cursor are discarded if the client does not fetch for this long.
const IDLE: Duration = Duration::from_secs(60);

/// An open cursor.
pub(super) struct Cursor {
    /// The remaining entries, or the error for every fetch.
    rest: Result<Rest, Error>,
    fetched_at: Instant,
}

struct Rest {
    entries: Peekable<Box<dyn Iterator<Item = CursorEntry> + Send>>,
    reservation: Reservation,
}

impl Cursor {
    /// `reservation` covers the outcome.
    pub(super) fn new(result: Result<(Outcome, Reservation), Error>) -> Cursor {
        let rest = result.map(|(outcome, reservation)| {
            let entries: Box<dyn Iterator<Item = _> + Send> = Box::new(entries(outcome));
            Rest {
                entries: entries.peekable(),
                reservation,
            }
        });
        Cursor {
            rest,
            fetched_at: Instant::now(),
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
        let done = rest.entries.peek().is_none();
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
        let has_results = self.rest.as_mut().is_ok_and(|rest| rest.entries.peek().is_some());
        if has_results && now.saturating_duration_since(self.fetched_at) > IDLE {
            let message = format!(
                "the cursor's results were discarded after {} s without a fetch",
                IDLE.as_secs()
            );
            self.rest = Err(Error::new(Code::StreamExpired, message));
        }
    }
}
