//! The table of all connections, with the time at which each entered its current phase.
//!
//! The times are those at which [`Connections::check_timeouts`] sampled the connections. So the age of a
//! phase is never overestimated, and is underestimated by at most one sampling interval.

use super::limits::Limits;
use super::served::End;
use super::slot::{Phase, PhaseStamp, Slot};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The grace period before a silent new connection, an incomplete head or an unread reply can be evicted.
const NEW: Duration = Duration::from_secs(1);

/// The server's connections.
#[derive(Debug)]
pub struct Connections {
    pub(super) limits: Limits,
    /// The number of completed requests, for [`BusyPoll`](super::busy_poll::BusyPoll).
    pub(super) answered: Arc<AtomicU64>,
    table: Mutex<Table>,
    counters: Counters,
}

/// What happened to connections since the start.
#[derive(Debug, Default)]
pub struct Counters {
    /// Accepted.
    pub accepted: AtomicU64,
    /// Rejected because of the connection limit.
    pub refused: AtomicU64,
    /// Closed while idle, by a timeout or an eviction.
    pub idle: AtomicU64,
    /// Closed because their client sent or read too slowly.
    pub slow: AtomicU64,
    /// Failures of `accept`, for example for lack of descriptors or memory.
    pub failed: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    next: u64,
    seen: HashMap<u64, Seen>,
    stops: bool,
}

/// A connection's last sampled state, and when the table first saw that state.
#[derive(Debug)]
struct Seen {
    slot: Arc<Slot>,
    stamp: PhaseStamp,
    since: Instant,
    written: u64,
    written_at: Instant,
}

impl Seen {
    fn new(slot: Arc<Slot>, now: Instant) -> Seen {
        Seen {
            stamp: slot.stamp(),
            since: now,
            written: 0,
            written_at: now,
            slot,
        }
    }

    fn check_timeouts(&mut self, now: Instant) {
        let (stamp, written) = (self.slot.stamp(), self.slot.written());
        if stamp != self.stamp {
            (self.stamp, self.since) = (stamp, now);
            (self.written, self.written_at) = (written, now);
        } else if written != self.written {
            (self.written, self.written_at) = (written, now);
        }
    }

    fn is_overdue(&self, limits: &Limits, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.since);
        match self.stamp.phase() {
            Phase::Idle => elapsed > limits.idle,
            Phase::Head => elapsed > limits.head,
            Phase::Request => false,
            Phase::Reply => {
                let quiet = now.saturating_duration_since(self.written_at);
                limits.reply.is_too_slow(self.written, elapsed, quiet)
            }
        }
    }

    /// Whether the connection can be evicted.
    ///
    /// INVARIANT: a client cannot lock others out by sending one byte on each connection or by not reading
    /// replies, neither of which needs a token. Tested by
    /// `connections_without_a_request_are_evicted_first_then_the_longest_idle` and
    /// `a_client_that_does_not_read_is_evicted_last`.
    fn can_leave(&self, limits: &Limits, now: Instant) -> bool {
        let is_late = now.saturating_duration_since(self.since) >= NEW;
        let has_not_asked = matches!(self.stamp.phase(), Phase::Idle | Phase::Head);
        let is_stalled = self.slot.is_full() && now.saturating_duration_since(self.written_at) >= NEW;
        // A steady reader can look stalled too: a socket accepts more only when a third of its buffer is
        // free.
        let is_slow = limits
            .reply
            .is_behind(self.written, now.saturating_duration_since(self.since));
        let does_not_read = self.stamp.phase() == Phase::Reply && is_stalled && is_slow;
        (self.is_of_a_pool() || (has_not_asked && is_late) || does_not_read) && self.slot.ended().is_none()
    }

    fn is_of_a_pool(&self) -> bool {
        self.stamp.phase() == Phase::Idle && self.stamp.has_served()
    }

    /// The eviction order: the lowest rank is evicted first.
    fn rank(&self) -> (bool, bool, Instant) {
        (
            self.stamp.phase() == Phase::Reply,
            self.is_of_a_pool(),
            self.written_at,
        )
    }
}

/// A place in the table; it is free again when this is dropped.
#[derive(Debug)]
pub(super) struct Place {
    connections: Arc<Connections>,
    number: u64,
    pub(super) slot: Arc<Slot>,
}

impl Place {
    /// Counts how the connection ended, and removes it from the table.
    pub(super) fn leave(self, end: End) {
        let counters = &self.connections.counters;
        match end {
            End::Closed => {}
            End::Idle => count(&counters.idle),
            End::Slow => count(&counters.slow),
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.connections.table.lock().seen.remove(&self.number);
    }
}

pub(super) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

impl Connections {
    /// Creates an empty table.
    pub fn new(limits: Limits) -> Arc<Connections> {
        Arc::new(Connections {
            limits,
            answered: Arc::default(),
            table: Mutex::default(),
            counters: Counters::default(),
        })
    }

    /// Connections now.
    pub fn count(&self) -> usize {
        self.table.lock().seen.len()
    }

    /// Connections that are not idle.
    pub fn busy(&self) -> usize {
        let table = self.table.lock();
        let is_busy = |seen: &&Seen| seen.slot.phase() != Phase::Idle;
        table.seen.values().filter(is_busy).count()
    }

    /// Returns the counters since the start.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Adds a connection, and evicts an idle one if necessary. Returns `None` if all are busy.
    pub(super) fn enter(self: &Arc<Self>, now: Instant) -> Option<Place> {
        let mut table = self.table.lock();
        let many = table.seen.len();
        if many >= self.limits.most + self.limits.leaving() {
            // An evicted connection stays open if a request arrived first. Then evict another one, for the
            // next client.
            if table.seen.values().all(|seen| seen.slot.ended().is_none()) {
                table.evict_idle(&self.limits, now);
            }
            return None;
        }
        if many >= self.limits.most && !table.evict_idle(&self.limits, now) {
            return None;
        }
        let slot = Arc::new(Slot::new());
        if table.stops {
            slot.stop();
        }
        let number = table.next;
        table.next += 1;
        table.seen.insert(number, Seen::new(Arc::clone(&slot), now));
        Some(Place {
            connections: Arc::clone(self),
            number,
            slot,
        })
    }

    /// Evicts an idle connection to free its descriptor.
    pub(super) fn evict_idle(&self, now: Instant) {
        self.table.lock().evict_idle(&self.limits, now);
    }

    /// Closes the connections that have timed out. Call this several times within the shortest timeout.
    pub(super) fn check_timeouts(&self, now: Instant) {
        for seen in self.table.lock().seen.values_mut() {
            seen.check_timeouts(now);
            if seen.is_overdue(&self.limits, now) {
                seen.slot.end(seen.stamp);
            }
        }
    }

    /// Returns the interval between timeout checks.
    pub(super) fn pause(&self) -> Duration {
        let limits = &self.limits;
        let shortest = limits.idle.min(limits.head).min(limits.reply.stall);
        (shortest / 8).clamp(Duration::from_millis(5), Duration::from_secs(1))
    }

    /// Each connection ends with its next reply, which says so.
    pub(super) fn drain(&self) {
        self.table.lock().seen.values().for_each(|seen| seen.slot.drain());
    }

    /// Stops accepting requests. Requests in progress still complete.
    pub(super) fn stop(&self) {
        let mut table = self.table.lock();
        table.stops = true;
        table.seen.values().for_each(|seen| seen.slot.stop());
    }
}

impl Table {
    fn evict_idle(&mut self, limits: &Limits, now: Instant) -> bool {
        let idle = self.seen.values_mut().filter_map(|seen| {
            seen.check_timeouts(now);
            seen.can_leave(limits, now).then_some(seen)
        });
        match idle.min_by_key(|seen| seen.rank()) {
            Some(seen) => {
                seen.slot.end(seen.stamp);
                true
            }
            None => false,
        }
    }
}
