//! [`Landings`] ends a client's sync after one transaction.
//!
//! A client pulls until the server has nothing new, which never happens while a database is busy. The request
//! that directly follows a transaction belongs to the same sync, and that transaction had every write from
//! before the sync. So this request is told that the client is up to date.
//!
//! LIMIT: if that request is lost, and the client starts another sync within [`FOLLOWS_WITHIN`], this one
//! sync fetches nothing.

use orion_core::replica::Position;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The time that a client has to receive and apply a transaction. A slower client pulls another one.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(5);

/// The position that each replica was brought to last, by its range, until the replica has asked from there.
#[derive(Default)]
pub(in crate::database) struct Landings(Mutex<HashMap<u32, (Position, Instant)>>);

impl Landings {
    pub(super) fn note(&self, at: Position) {
        let mut all = self.0.lock();
        all.retain(|_, (_, since)| since.elapsed() < FOLLOWS_WITHIN);
        all.insert(at.range(), (at, Instant::now()));
    }

    /// Whether this is the first request from a position that was just given out.
    pub(super) fn take(&self, at: Position) -> bool {
        let landing = self.0.lock().remove(&at.range());
        landing.is_some_and(|(landed, since)| landed == at && since.elapsed() < FOLLOWS_WITHIN)
    }
}
