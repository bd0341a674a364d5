//! What a connection of a database reads and commits to: the published snapshot, or with the writer's turn
//! the head.

use super::Error;
use super::brief::Stalls;
use super::crowd::{self, Task};
use super::overrun;
use super::queue::Queue;
use super::settings::Quotas;
use crate::overlay::{Footprint, Patience, SnapshotView};
use crate::sql::{self, Connection};
use crate::vfs::{Backend, Batch, ReadError, Refusal, View};
use orion_api::Version;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Backend of one connection.
pub(super) struct ConnectionBackend {
    queue: Arc<Queue>,
    has_turn: AtomicBool,
    /// In the present task; with the writer's turn, since the task before it, which opened the connection or asked for the turn.
    rested_micros: AtomicU64,
    /// Views must not wait for the object store.
    is_brief: AtomicBool,
    /// A write was refused because something came between where its transaction began and it.
    is_overtaken: AtomicBool,
    /// A commit found no room beside those of other databases.
    is_crowded: AtomicBool,
    began: Mutex<Began>,
    /// Why no transaction may begin.
    unconfirmed: Mutex<Option<String>>,
}

/// Where the connection's present transaction began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Began {
    /// None began in this unit.
    Nowhere,
    /// On a published version.
    Published(Version, Footprint),
    /// On the writer's newest step.
    Head { generation: u64, step: u64 },
}

impl ConnectionBackend {
    pub(super) fn new(queue: Arc<Queue>) -> Arc<ConnectionBackend> {
        Arc::new(ConnectionBackend {
            queue,
            has_turn: AtomicBool::new(false),
            rested_micros: AtomicU64::new(0),
            is_brief: AtomicBool::new(false),
            is_overtaken: AtomicBool::new(false),
            is_crowded: AtomicBool::new(false),
            began: Mutex::new(Began::Nowhere),
            unconfirmed: Mutex::default(),
        })
    }

    /// What the connections to its database share.
    pub(super) fn quotas(&self) -> &Quotas {
        &self.queue.quotas
    }

    /// Those of its database.
    pub(super) fn stalls(&self) -> &Stalls {
        &self.queue.stalls
    }

    /// Gives or takes the writer's turn. Only while nothing runs on the connection.
    pub(super) fn set_turn(&self, has_turn: bool) {
        self.has_turn.store(has_turn, Ordering::Release);
        if !has_turn {
            self.rested_micros.store(0, Ordering::Relaxed);
        }
    }

    /// Says whether transactions that begin from now on may wait for the object store.
    pub(super) fn set_brief(&self, is_brief: bool) {
        self.is_brief.store(is_brief, Ordering::Relaxed);
    }

    /// With a reason, the open transaction goes on and no other one begins. Answers the reason before.
    pub(super) fn set_unconfirmed(&self, why: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.unconfirmed.lock(), why)
    }

    /// A unit begins outside of a transaction: what was read before is not what it sees. Some statements read nothing.
    pub(super) fn begin_unit(&self) {
        *self.began.lock() = Began::Nowhere;
    }

    /// The newest published version that the unit read, if it did not read the head.
    pub(super) fn read_version(&self) -> Option<Version> {
        match *self.began.lock() {
            Began::Published(version, _) => Some(version),
            Began::Nowhere | Began::Head { .. } => None,
        }
    }

    /// What that version keeps in memory.
    pub(super) fn footprint(&self) -> Option<Footprint> {
        match *self.began.lock() {
            Began::Published(_, footprint) => Some(footprint),
            Began::Nowhere | Began::Head { .. } => None,
        }
    }

    /// Whether a write was refused, since the last call, because something came before it.
    pub(super) fn take_overtaken(&self) -> bool {
        self.is_overtaken.swap(false, Ordering::Relaxed)
    }

    /// Whether one was refused, since the last call, for want of room beside those of other databases.
    pub(super) fn take_crowded(&self) -> bool {
        self.is_crowded.swap(false, Ordering::Relaxed)
    }

    fn refused(&self, why: Refusal) -> Refusal {
        match why {
            Refusal::Stale => self.is_overtaken.store(true, Ordering::Relaxed),
            Refusal::Crowded => self.is_crowded.store(true, Ordering::Relaxed),
            _ => {}
        }
        why
    }

    fn patience(&self) -> Patience {
        if self.is_brief.load(Ordering::Relaxed) {
            Patience::None
        } else {
            Patience::ForBase
        }
    }

    /// On an SQL thread: opens its connection. That reads the schema, which may be long.
    pub(super) fn open(self: &Arc<Self>, mut options: sql::Options) -> Result<Connection, Error> {
        options.observer = Some(self.queue.observer());
        let opened = self.spend(|| Connection::open(Arc::clone(self) as _, options));
        opened.map_err(|error| Error::sql(&error))
    }

    /// On an SQL thread: does work on the connection, out of the database's allowance, and within a statement's time.
    pub(super) fn spend<T>(&self, work: impl FnOnce() -> T) -> T {
        self.spend_for(None, work)
    }

    /// The same for work that may have a `time` of its own.
    pub(super) fn spend_for<T>(&self, time: Option<Duration>, work: impl FnOnce() -> T) -> T {
        if !self.holds_turn() {
            self.rested_micros.store(0, Ordering::Relaxed);
        }
        let _spending = self
            .queue
            .allowance
            .spend(&self.queue.counters.crowd, self.holds_turn());
        let time = time.unwrap_or_else(|| self.queue.statement_time());
        let _timed = overrun::timed(self.queue.database.id, time, self.queue.options.overrun);
        let done = work();
        // Within one operation, as a function of a large value is, SQLite calls nobody.
        self.rest_after(crowd::end_stint(true));
        done
    }

    /// A long task of a greedy database steps aside where others need the cores, and what is set aside rests.
    ///
    /// INVARIANT: for half of a statement's time at most, so that rests alone end no query that needs less than the other half. Tested by
    /// `rests_leave_a_query_half_of_its_time`.
    /// INVARIANT: who has the writer's turn rests only while its database is greedy, and for a tenth of the time that other writes wait
    /// for it at most. Tested by `one_heavy_write_takes_no_rest` and `the_rests_of_a_turn_are_bounded`.
    ///
    /// LIMIT: that is each turn's. Where many wait, the last are told that the database is busy: else many connections would escape all rests.
    fn rest_after(&self, stint: Option<Duration>) {
        let Some(worked) = stint else { return };
        let Queue {
            counters,
            options,
            allowance,
            threads,
            ..
        } = &*self.queue;
        // A read that is aside rests for whatever reason it got there.
        if self.holds_turn() || !crowd::is_aside() {
            if !allowance.is_spent(&counters.crowd) {
                return;
            }
            if !crowd::is_aside() && !threads.step_aside() {
                return;
            }
        }
        let most = self.queue.statement_time() / 2;
        let (task, most) = match self.holds_turn() {
            true => (Task::Writes, most.min(options.writer_rest_max())),
            false => (
                Task::Reads {
                    runs: allowance.runs(),
                },
                most,
            ),
        };
        let rested = Duration::from_micros(self.rested_micros.load(Ordering::Relaxed));
        let rest = counters.crowd.rest(worked, task, most.saturating_sub(rested));
        self.rested_micros
            .fetch_add(rest.as_micros() as u64, Ordering::Relaxed);
    }

    fn holds_turn(&self) -> bool {
        self.has_turn.load(Ordering::Acquire)
    }
}

impl Backend for ConnectionBackend {
    fn begin(&self) -> Result<Arc<dyn View>, ReadError> {
        if let Some(why) = &*self.unconfirmed.lock() {
            return Err(ReadError::Unconfirmed(why.clone()));
        }
        if self.holds_turn() {
            let (view, began) = self.queue.head_view(self.patience()).ok_or(ReadError::Gone)?;
            *self.began.lock() = began;
            return Ok(Arc::new(view));
        }
        let snapshot = self.queue.database.newest().ok_or(ReadError::Gone)?;
        *self.began.lock() = Began::Published(snapshot.version, snapshot.footprint());
        Ok(Arc::new(SnapshotView {
            snapshot,
            pages: Arc::clone(&self.queue.group.pages),
            patience: self.patience(),
        }))
    }

    fn reserve(&self, _view: &Arc<dyn View>) -> Result<(), Refusal> {
        if !self.holds_turn() {
            return Err(Refusal::NoTurn);
        }
        let newest = self.queue.check_newest(*self.began.lock());
        newest.map_err(|why| self.refused(why))
    }

    fn lacks_turn(&self) -> bool {
        !self.holds_turn() && self.unconfirmed.lock().is_none()
    }

    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal> {
        fail::fail_point!("queue::commit");
        if !self.holds_turn() {
            return Err(Refusal::NoTurn);
        }
        let mut began = self.began.lock();
        let step = overrun::unless_dismissed(|| self.queue.step(*began, batch, self.patience()));
        // Nobody hears why.
        let step = step.unwrap_or(Err(Refusal::ReadOnly));
        let (view, now) = step.map_err(|why| self.refused(why))?;
        *began = now;
        Ok(Arc::new(view))
    }

    fn release(&self) {}

    fn goes_on(&self) {
        if self.holds_turn() {
            self.queue.goes_on();
        }
        self.rest_after(crowd::end_stint(false));
    }
}
