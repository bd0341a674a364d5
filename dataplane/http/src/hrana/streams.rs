//! The node's table of open streams.
//!
//! A stream is known by a number and a sequence. At most one request has it at a time: [`Streams::take`]
//! lends it out, [`Lease::give_back`] makes the next baton. A lease that is dropped (the client went away,
//! the request failed) ends the stream: nobody has a baton for it any more.
//!
//! Streams that hold a connection are limited by `seats`: past the limit the one of its database that rested
//! outside of a transaction for longest makes room ([`Streams::evict_idle`]), because clients that never close
//! would lock everybody out; else one whose transaction was rolled back; else, if it is the node that is full,
//! one of the database that has the most at rest. Where there is none, a new one is refused. A stream that
//! holds no connection is a number and costs about two hundred bytes: past their limit the one that was idle
//! for longest goes, but none with texts while there is one without, and then one of the database that has the most.
//!
//! A stream that holds nothing, no stored text either, is not missed: where it is not (it has expired, it is another node's), its
//! baton gives a new one. Clients in use keep a baton whatever it is answered with, and could do nothing any more.
//!
//! INVARIANT: a stale, replayed or forged baton changes nothing, as far as `spent` remembers those of streams that held nothing.
//! Time comes in from outside. Streams that were idle for too long are found by `take` and by
//! [`Streams::expire`]; time-outs of open transactions are the database's.

use super::baton::Baton;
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
    /// How it rests.
    fn idle_state(&self) -> IdleState;
}

/// How a stream rests between two requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdleState {
    /// With nothing at all.
    Empty,
    /// Without a connection.
    Unconnected,
    /// With a connection, outside of a transaction.
    Connected,
    /// Within a transaction.
    Transaction,
}

/// How many streams, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamLimits {
    /// Streams with a connection, on the node.
    pub connected_per_node: usize,
    /// Streams with a connection, of one database.
    pub connected_per_database: usize,
    /// Idle streams without a connection, on the node.
    pub unconnected_per_node: usize,
    /// Idle time after which a stream goes.
    pub idle: Duration,
    /// The same of one within a transaction. The database has rolled it back long before; this is how long
    /// its client can still learn why.
    pub idle_transaction: Duration,
}

impl Default for StreamLimits {
    fn default() -> StreamLimits {
        StreamLimits {
            // A connection costs 50 to 100 KiB as a rule: this many are some 200 MiB.
            connected_per_node: 2048,
            connected_per_database: 256,
            // Clients that never close get one with each request.
            unconnected_per_node: 65536,
            // ORMs keep a stream while their user thinks; 10 s, as others have it, breaks them.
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
    #[error("the baton was not given by this node for this database")]
    Forged,
    /// The stream is on another node.
    #[error("the stream of the baton is on node {0}, which cannot be reached now")]
    OnOtherNode(NodeId),
    /// A baton that was used before.
    #[error("the baton was used before: each reply gives a new one")]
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

/// A stream. INVARIANT: `sequence` is that of the last baton given, if it is idle; while a request has the
/// stream it is one more already, so that no baton fits.
struct Entry<S> {
    sequence: u64,
    idle: Option<Idle<S>>,
    /// The newest baton that another node, or this one without the stream, would take too.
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
            // At random, so that batons of an earlier life of the process do not fit by chance.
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

    /// A new stream, lent to the caller; its batons are signed with the secret of the database's group.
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

    /// Lends out the stream of a baton, with its state; or a new one, without, in the place of one that held nothing and is not here.
    pub fn take(
        &self,
        baton: &str,
        database: DatabaseId,
        secret: &Secret,
        now: Instant,
    ) -> Result<(Lease<S>, Option<S>), StreamError> {
        let baton = Baton::verify(baton, database, secret).map_err(|_| StreamError::Forged)?;
        let (mut lease, state) = match self.find(baton, now) {
            // From here on a dropped lease ends the stream.
            Ok(state) => (self.lease(baton.stream, database, secret), Some(state)),
            Err(StreamError::Expired | StreamError::OnOtherNode(_)) if baton.is_empty => {
                if !self.table.lock().spent.insert(baton) {
                    return Err(StreamError::Expired);
                }
                (self.open(database, secret), None)
            }
            Err(error) => return Err(error),
        };
        lease.spends = Some(baton).filter(|baton| baton.is_empty);
        Ok((lease, state))
    }

    /// Whether the stream of a baton rests within a transaction, or is another node's and holds something.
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
            false => !baton.is_empty,
        }
    }

    /// The state of the baton's stream, which nobody else gets from now on.
    fn find(&self, baton: Baton, now: Instant) -> Result<S, StreamError> {
        if baton.node != self.node {
            return Err(StreamError::OnOtherNode(baton.node));
        }
        let mut table = self.table.lock();
        let idle = table.take(baton)?;
        if self.limits.is_over(&idle, now) {
            table.end(baton.stream);
            // Closing a connection is not for under the lock.
            drop(table);
            return Err(StreamError::Expired);
        }
        Ok(idle.state)
    }

    /// Ends the streams that were idle for too long, and those of databases that are dropped; answers how many.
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
        // Closing a connection is not for under the lock.
        drop(table);
        ended.len()
    }

    /// Ends the stream of this database that rests with its connection for longest, else one whose transaction the
    /// database has rolled back since; whether there was one.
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

    /// The same where the node is full: for a stream of the database that has the most of them at rest.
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

    /// The sequence of the next baton, and how the stream rests.
    fn give_back(
        &mut self,
        stream: u64,
        database: DatabaseId,
        state: S,
        now: Instant,
    ) -> Option<(u64, IdleState)> {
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
        Some((entry.sequence, idle_state))
    }

    /// Whether an idle stream that was within a transaction is not any more.
    fn is_rolled_back(&self, stream: u64) -> bool {
        let idle = self.streams.get(&stream).and_then(|entry| entry.idle.as_ref());
        idle.is_some_and(|idle| idle.state.idle_state() != IdleState::Transaction)
    }

    /// The stream without a connection that is missed least.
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
        // Who got no reply may send the same again, and nothing else would tell that it was done.
        if let Some(baton) = entry.spends {
            self.spent.insert(baton);
        }
        Some(entry)
    }
}

/// A stream while a request has it. Dropped, it ends the stream.
pub struct Lease<S: Kept> {
    table: Arc<Mutex<Table<S>>>,
    node: NodeId,
    secret: Secret,
    unconnected_max: usize,
    stream: u64,
    database: DatabaseId,
    /// The baton that it was taken with, if another node would take it too.
    spends: Option<Baton>,
    returned: bool,
}

impl<S: Kept> Lease<S> {
    /// Puts the stream back and answers the baton for its next request.
    pub fn give_back(mut self, state: S, now: Instant) -> String {
        let mut table = self.table.lock();
        let (sequence, idle_state) = table
            .give_back(self.stream, self.database, state, now)
            .unwrap_or((0, IdleState::Unconnected));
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
            is_empty: idle_state == IdleState::Empty,
        };
        let text = baton.sign(self.database, &self.secret);
        self.returned = true;
        text
    }

    /// Ends the stream. Nothing was done with it: of one that held nothing the same baton is still good, here and elsewhere.
    /// Answers whether it is.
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
