//! The node's table of open streams.
//!
//! A stream is identified by a number and a sequence. At most one request holds it at a time:
//! [`Streams::take`] leases it, and [`Lease::give_back`] issues the next baton. Dropping a lease (the client
//! disconnected, or the request failed) ends the stream, because no valid baton for it is left.
//!
//! `permits` limits the streams that hold a connection. At the limit a stream is evicted
//! ([`Streams::evict_idle`]), because clients that never close their streams would otherwise lock out all
//! others. The first choice is the same database's longest idle stream outside a transaction, and the second
//! is one whose transaction was rolled back. If the node's limit is reached, the third is a stream of the
//! database with the most idle streams. If there is no candidate, the new stream is rejected.
//!
//! A stream without a connection costs about 200 bytes. At the limit for these, the longest idle stream
//! without stored texts is evicted. If all have texts, one of the database with the most such streams is
//! evicted.
//!
//! A stream without a connection and without stored texts is replaceable: if it has expired or is on another
//! node, its baton opens a new stream. Existing clients keep their baton after any error, and would otherwise
//! be stuck. A stream that holds only SQLite's counters is replaceable too, once it is known to be gone.
//!
//! INVARIANT: a stale, replayed or forged baton changes nothing. For replaceable streams, this holds as long
//! as [`UsedBatons`] remembers the baton.
//!
//! The caller supplies the time. `take` and [`Streams::expire`] end the streams that were idle for too long.
//! The database layer enforces the timeouts of open transactions.

use super::baton::{Baton, Holds};
use super::used_batons::UsedBatons;
use orion_api::{Code, DatabaseId, NodeId};
use orion_core::memory_pool::Tally;
use orion_core::secret::Secret;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a stream keeps between two requests.
pub trait Kept: Send {
    /// Returns what the stream holds while it is idle.
    fn idle_state(&self) -> IdleState;

    /// Returns what its client would lose with it.
    fn holds(&self) -> Holds {
        match self.idle_state() {
            IdleState::Empty => Holds::Nothing,
            _ => Holds::State,
        }
    }
}

/// What a stream holds between two requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdleState {
    /// No state.
    Empty,
    /// Stored texts, but no connection.
    Unconnected,
    /// With a connection, outside of a transaction.
    Connected,
    /// Within a transaction.
    Transaction,
}

/// The limits on the number of streams and on their idle time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamLimits {
    /// Streams with a connection, on the node.
    pub connected_per_node: usize,
    /// Streams with a connection, of one database.
    pub connected_per_database: usize,
    /// Idle streams without a connection, on the node.
    pub unconnected_per_node: usize,
    /// The idle time after which a stream expires.
    pub idle: Duration,
    /// The idle time after which a stream in a transaction expires. The database rolls the transaction back
    /// much earlier, so this is how long the client can still learn the reason.
    pub idle_transaction: Duration,
}

impl Default for StreamLimits {
    fn default() -> StreamLimits {
        StreamLimits {
            // A connection costs 50 to 100 KiB as a rule: this many are some 200 MiB.
            connected_per_node: 2048,
            connected_per_database: 256,
            // A client that never closes its streams creates one with each request.
            unconnected_per_node: 65536,
            // ORMs keep a stream open while their user thinks. The 10 s that other servers allow breaks them.
            idle: Duration::from_secs(300),
            idle_transaction: Duration::from_secs(60),
        }
    }
}

impl StreamLimits {
    fn is_over<S>(&self, idle: &Idle<S>, now: Instant) -> bool {
        let most = match idle.idle_state {
            IdleState::Empty | IdleState::Unconnected | IdleState::Connected => self.idle,
            IdleState::Transaction => self.idle_transaction,
        };
        now.saturating_duration_since(idle.since) > most
    }
}

/// Why a baton does not give a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// Not a baton of this node and database.
    #[error("the baton was not issued by this node for this database")]
    Forged,
    /// The stream is on another node.
    #[error("the baton's stream is on node {0}, which cannot be reached now")]
    OnOtherNode(NodeId),
    /// The baton was already used.
    #[error("the baton was used before; use the baton from the latest reply")]
    Replayed,
    /// Closed, or idle for too long.
    #[error("the stream has expired: begin again without a baton")]
    Expired,
}

impl StreamError {
    /// The code for clients.
    pub fn code(self) -> Code {
        match self {
            StreamError::Forged | StreamError::Replayed => Code::HranaProtoError,
            StreamError::Expired | StreamError::OnOtherNode(_) => Code::StreamExpired,
        }
    }
}

/// The table.
pub struct Streams<S: Kept> {
    node: NodeId,
    limits: StreamLimits,
    table: Arc<Mutex<Table<S>>>,
}

struct Table<S> {
    next: u64,
    streams: HashMap<u64, Entry<S>>,
    /// Idle streams that hold nothing, the longest idle first.
    empty: BTreeMap<u64, u64>,
    /// Idle streams with texts but no connection, by database, likewise.
    unconnected: BTreeMap<(DatabaseId, u64), u64>,
    /// How many of those.
    unconnected_tally: Tally,
    /// Idle streams with a connection but no transaction, by database, the longest idle first.
    connected: BTreeMap<(DatabaseId, u64), u64>,
    /// Idle streams that were within a transaction, likewise.
    transactions: BTreeMap<(DatabaseId, u64), u64>,
    ticks: u64,
    spent: UsedBatons,
}

/// A stream.
///
/// INVARIANT: while the stream is idle, `sequence` is that of the last baton. While a request holds the
/// stream, `sequence` is already one higher, so that no baton matches.
struct Entry<S> {
    sequence: u64,
    idle: Option<Idle<S>>,
    /// The newest baton that could open a replacement stream. It is recorded as used when the stream ends.
    spends: Option<Baton>,
}

struct Idle<S> {
    state: S,
    since: Instant,
    idle_state: IdleState,
    /// Its place in `empty`, `unconnected`, `connected` or `transactions`.
    place: (DatabaseId, u64),
}

impl<S: Kept> Streams<S> {
    /// An empty table.
    pub fn new(node: NodeId, limits: StreamLimits) -> Streams<S> {
        let table = Table {
            // Start at a random number, so that batons from before a restart do not match by chance.
            next: rand::random::<u64>() >> 1,
            streams: HashMap::new(),
            empty: BTreeMap::new(),
            unconnected: BTreeMap::new(),
            unconnected_tally: Tally::default(),
            connected: BTreeMap::new(),
            transactions: BTreeMap::new(),
            ticks: 0,
            spent: UsedBatons::default(),
        };
        Streams {
            node,
            limits,
            table: Arc::new(Mutex::new(table)),
        }
    }

    pub(super) fn limits(&self) -> &StreamLimits {
        &self.limits
    }

    /// Opens a stream and leases it. Its batons are signed with the secret of the database's group.
    pub fn open(&self, database: DatabaseId, secret: &Secret) -> Lease<S> {
        let mut table = self.table.lock();
        let stream = table.next;
        table.next += 1;
        table.streams.insert(
            stream,
            Entry {
                sequence: 0,
                idle: None,
                spends: None,
            },
        );
        self.lease(stream, database, secret)
    }

    /// Leases the baton's stream and returns its state. If the stream is replaceable and not on this node,
    /// this opens a replacement and returns no state.
    pub fn take(
        &self,
        baton: &str,
        database: DatabaseId,
        secret: &Secret,
        now: Instant,
    ) -> Result<(Lease<S>, Option<S>), StreamError> {
        let baton = Baton::verify(baton, database, secret).map_err(|_| StreamError::Forged)?;
        let error = match self.find(baton, now) {
            Ok(state) => {
                // From here on a dropped lease ends the stream.
                let mut lease = self.lease(baton.stream, database, secret);
                lease.spends = Some(baton).filter(|baton| baton.holds != Holds::State);
                return Ok((lease, Some(state)));
            }
            Err(error) => error,
        };
        match (error, baton.holds) {
            (StreamError::Expired, _) | (StreamError::OnOtherNode(_), Holds::Nothing) => {
                Ok((self.replace(baton, database, secret)?, None))
            }
            _ => Err(error),
        }
    }

    /// Opens a stream in place of one that is gone, if its verified baton is unused and allows that.
    pub fn replace(
        &self,
        baton: Baton,
        database: DatabaseId,
        secret: &Secret,
    ) -> Result<Lease<S>, StreamError> {
        if baton.holds == Holds::State || !self.table.lock().spent.insert(baton) {
            return Err(StreamError::Expired);
        }
        let mut lease = self.open(database, secret);
        lease.spends = Some(baton);
        Ok(lease)
    }

    /// Whether the baton's stream is idle in a transaction, or has state on another node.
    pub fn may_be_in_transaction(&self, baton: &str, database: DatabaseId, secret: &Secret) -> bool {
        let Ok(baton) = Baton::verify(baton, database, secret) else {
            return false;
        };
        let table = self.table.lock();
        let idle = table
            .streams
            .get(&baton.stream)
            .and_then(|entry| entry.idle.as_ref());
        match baton.node == self.node {
            true => idle.is_some_and(|idle| idle.idle_state == IdleState::Transaction),
            false => baton.holds == Holds::State,
        }
    }

    /// Takes the state of the baton's stream, so that no other request can get it.
    fn find(&self, baton: Baton, now: Instant) -> Result<S, StreamError> {
        if baton.node != self.node {
            return Err(StreamError::OnOtherNode(baton.node));
        }
        let mut table = self.table.lock();
        let idle = table.take(baton)?;
        if self.limits.is_over(&idle, now) {
            table.end(baton.stream);
            // Close the connection outside the lock.
            drop(table);
            return Err(StreamError::Expired);
        }
        Ok(idle.state)
    }

    /// Ends the streams that were idle for too long or whose database was dropped. Returns their number.
    pub fn expire(&self, now: Instant, is_dropped: impl Fn(DatabaseId) -> bool) -> usize {
        let over = |entry: &Entry<S>| {
            let idle = entry.idle.as_ref();
            idle.is_some_and(|idle| self.limits.is_over(idle, now) || is_dropped(idle.place.0))
        };
        let mut table = self.table.lock();
        let expired: Vec<u64> = table
            .streams
            .iter()
            .filter(|(_, entry)| over(entry))
            .map(|(stream, _)| *stream)
            .collect();
        let ended: Vec<_> = expired.iter().filter_map(|stream| table.end(*stream)).collect();
        // Close the connections outside the lock.
        drop(table);
        ended.len()
    }

    /// Ends the database's longest idle stream that has a connection but no transaction, or else one whose
    /// transaction was rolled back. Returns whether a stream was ended.
    pub fn evict_idle(&self, database: DatabaseId) -> bool {
        let mut table = self.table.lock();
        let of_database = (database, 0)..=(database, u64::MAX);
        let longest = table.connected.range(of_database.clone()).next();
        let mut transactions = table.transactions.range(of_database);
        let stream = longest
            .or_else(|| transactions.find(|(_, stream)| table.is_rolled_back(**stream)))
            .map(|(_, stream)| *stream);
        let ended = stream.and_then(|stream| table.end(stream));
        drop(table);
        ended.is_some()
    }

    /// Like [`Streams::evict_idle`], for the database with the most evictable streams. Used at the node's
    /// limit.
    pub fn evict_idle_on_node(&self) -> bool {
        let mut idle = Tally::default();
        let table = self.table.lock();
        let rolled_back = table
            .transactions
            .iter()
            .filter(|(_, stream)| table.is_rolled_back(**stream));
        for ((database, _), _) in table.connected.iter().chain(rolled_back) {
            idle.add(Some(*database), 1);
        }
        drop(table);
        idle.most().is_some_and(|database| self.evict_idle(database))
    }

    /// Streams that are open, lent out or idle.
    pub fn count(&self) -> usize {
        self.table.lock().streams.len()
    }

    fn lease(&self, stream: u64, database: DatabaseId, secret: &Secret) -> Lease<S> {
        Lease {
            table: self.table.clone(),
            node: self.node,
            secret: secret.clone(),
            unconnected_max: self.limits.unconnected_per_node,
            stream,
            database,
            spends: None,
            returned: false,
        }
    }
}

impl<S: Kept> Table<S> {
    fn take(&mut self, baton: Baton) -> Result<Idle<S>, StreamError> {
        let entry = self.streams.get_mut(&baton.stream).ok_or(StreamError::Expired)?;
        if entry.sequence != baton.sequence {
            return Err(StreamError::Replayed);
        }
        let idle = entry.idle.take().ok_or(StreamError::Replayed)?;
        entry.sequence += 1;
        self.forget_place(idle.place);
        Ok(idle)
    }

    /// Marks the stream as idle. Returns the sequence of the next baton.
    fn give_back(&mut self, stream: u64, database: DatabaseId, state: S, now: Instant) -> Option<u64> {
        self.ticks += 1;
        let (idle_state, place) = (state.idle_state(), (database, self.ticks));
        match idle_state {
            IdleState::Empty => self.empty.insert(self.ticks, stream),
            IdleState::Unconnected => {
                self.unconnected_tally.add(Some(database), 1);
                self.unconnected.insert(place, stream)
            }
            IdleState::Connected => self.connected.insert(place, stream),
            IdleState::Transaction => self.transactions.insert(place, stream),
        };
        let entry = self.streams.get_mut(&stream)?;
        entry.idle = Some(Idle {
            state,
            since: now,
            idle_state,
            place,
        });
        Some(entry.sequence)
    }

    /// Whether an idle stream that was within a transaction is not any more.
    fn is_rolled_back(&self, stream: u64) -> bool {
        let idle = self.streams.get(&stream).and_then(|entry| entry.idle.as_ref());
        idle.is_some_and(|idle| idle.state.idle_state() != IdleState::Transaction)
    }

    /// Returns the best stream to evict among those without a connection.
    fn least_missed(&self) -> Option<u64> {
        let of_most = || {
            Some(
                self.unconnected
                    .range((self.unconnected_tally.most()?, 0)..)
                    .next()?
                    .1,
            )
        };
        self.empty.values().next().or_else(of_most).copied()
    }

    fn forget_place(&mut self, place: (DatabaseId, u64)) {
        self.empty.remove(&place.1);
        if self.unconnected.remove(&place).is_some() {
            self.unconnected_tally.remove(Some(place.0), 1);
        }
        self.connected.remove(&place);
        self.transactions.remove(&place);
    }

    fn end(&mut self, stream: u64) -> Option<Entry<S>> {
        let entry = self.streams.remove(&stream)?;
        if let Some(idle) = &entry.idle {
            self.forget_place(idle.place);
        }
        // A client that got no reply may resend the request. Only this record shows that it already ran.
        if let Some(baton) = entry.spends {
            self.spent.insert(baton);
        }
        Some(entry)
    }
}

/// A request's exclusive hold on a stream. Dropping it ends the stream.
pub struct Lease<S: Kept> {
    table: Arc<Mutex<Table<S>>>,
    node: NodeId,
    secret: Secret,
    unconnected_max: usize,
    stream: u64,
    database: DatabaseId,
    /// The baton that the stream was taken with, if that baton could open a replacement stream.
    spends: Option<Baton>,
    returned: bool,
}

impl<S: Kept> Lease<S> {
    /// Returns the baton that [`Lease::give_back`] will issue if the stream has state then.
    pub(super) fn next_baton(&self) -> String {
        let sequence = self
            .table
            .lock()
            .streams
            .get(&self.stream)
            .map(|entry| entry.sequence);
        let baton = Baton {
            node: self.node,
            stream: self.stream,
            sequence: sequence.unwrap_or(0),
            holds: Holds::State,
        };
        baton.sign(self.database, &self.secret)
    }

    /// Returns the stream to the table, and issues the baton for its next request.
    pub fn give_back(mut self, state: S, now: Instant) -> String {
        let holds = state.holds();
        let mut table = self.table.lock();
        let sequence = table
            .give_back(self.stream, self.database, state, now)
            .unwrap_or(0);
        let evicted = (table.empty.len() + table.unconnected.len() > self.unconnected_max)
            .then(|| table.least_missed())
            .flatten()
            .and_then(|stream| table.end(stream));
        let entry = table.streams.get_mut(&self.stream);
        if let Some(before) = entry.and_then(|entry| std::mem::replace(&mut entry.spends, self.spends.take()))
        {
            table.spent.insert(before);
        }
        drop(table);
        drop(evicted);
        let baton = Baton {
            node: self.node,
            stream: self.stream,
            sequence,
            holds,
        };
        let text = baton.sign(self.database, &self.secret);
        self.returned = true;
        text
    }

    /// Ends a stream whose request was not applied. Returns whether the baton remains valid on all nodes,
    /// which is the case if the stream was replaceable.
    pub fn evict(mut self) -> bool {
        let Some(baton) = self.spends.take() else {
            return false;
        };
        self.table.lock().spent.remove(&baton);
        true
    }
}

impl<S: Kept> Drop for Lease<S> {
    fn drop(&mut self) {
        if !self.returned {
            let mut table = self.table.lock();
            let ended = table.end(self.stream);
            if let Some(baton) = self.spends {
                table.spent.insert(baton);
            }
            drop(table);
            drop(ended);
        }
    }
}

#[cfg(test)]
mod tests;
