//! The [`Account`] of a database: the CPU time that all its work has recently used, on event loops and on SQL
//! threads.
//!
//! A request of a *light* database needs little CPU time, but passes through several threads. On a saturated
//! node, each of them would wait for the kernel to end another thread's time slice. So for a moment after
//! such a request, the other databases offer their core to waiting threads after each quarter of a
//! millisecond. That costs them nothing if no thread waits. Only the quota (`throttle.rs`) limits how much a
//! database may use.

use super::throttle::Contention;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Usage is summed over windows of this many milliseconds.
const WINDOW_MS: u64 = 128;

/// A database is light if it has used less than this in the current window and in the previous one. That is a
/// tenth of a core.
const LIGHT: Duration = Duration::from_micros(WINDOW_MS * 100);

/// The others give way for this many milliseconds after a light request has arrived. Giving way all the time
/// would cost them a fifth of their rate, because their batches get smaller.
const PRECEDENCE_MS: u64 = 4;

/// If a thread gets its core back only after this long, another busy thread has used a whole time slice.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// The database then keeps its cores for this multiple of the time that it has lost.
const KEEPS_CORES_TIMES: u32 = 10;

/// The recent CPU use of one database. It has no lock, so a low-priority thread cannot block an event loop
/// here. Concurrent charges at the end of a window may be lost.
#[derive(Debug)]
pub struct Account {
    node: Arc<Contention>,
    /// The number of the window, and the nanoseconds that were used in it.
    window: AtomicU64,
    used: AtomicU64,
    /// The database is not light before this window.
    heavy_until: AtomicU64,
    /// It does not give way before this millisecond.
    keeps_cores_until: AtomicU64,
}

/// Most calls only read, so that the cores can share the cache line.
fn raise(value: &AtomicU64, to: u64) {
    if value.load(Relaxed) < to {
        value.fetch_max(to, Relaxed);
    }
}

impl Account {
    pub(super) fn new(node: Arc<Contention>) -> Account {
        Account {
            node,
            window: AtomicU64::new(0),
            used: AtomicU64::new(0),
            heavy_until: AtomicU64::new(0),
            keeps_cores_until: AtomicU64::new(0),
        }
    }

    fn window_at(&self, now: Instant) -> u64 {
        self.node.millis(now) / WINDOW_MS
    }

    /// Adds CPU time that has just been used.
    pub fn charge(&self, cpu: Duration, now: Instant) {
        let (window, cpu) = (self.window_at(now), cpu.as_nanos() as u64);
        if self.window.load(Relaxed) < window {
            self.window.store(window, Relaxed);
            self.used.store(0, Relaxed);
        }
        if self.used.fetch_add(cpu, Relaxed) + cpu >= LIGHT.as_nanos() as u64 {
            self.stay_heavy_until(now);
        }
    }

    /// The database is not light until a window after this time, even if it sleeps.
    pub(super) fn stay_heavy_until(&self, time: Instant) {
        raise(&self.heavy_until, self.window_at(time) + 2);
    }

    /// Records a request. If this database is light, the others give way for a while.
    pub(super) fn note_request(&self, now: Instant) {
        if self.is_light(now) {
            raise(&self.node.light_until, self.node.millis(now) + PRECEDENCE_MS);
        }
    }

    fn is_light(&self, now: Instant) -> bool {
        self.heavy_until.load(Relaxed) <= self.window_at(now)
    }

    /// Whether several databases of the node are active.
    pub fn has_neighbours(&self, now: Instant) -> bool {
        self.node.is_contended(now)
    }

    /// Whether this database is not light, and a light one has a request.
    pub fn is_preceded(&self, now: Instant) -> bool {
        self.node.millis(now) < self.node.light_until.load(Relaxed)
            && !self.is_light(now)
            && self.has_neighbours(now)
    }

    fn should_give_way(&self, now: Instant) -> bool {
        self.is_preceded(now) && self.node.millis(now) >= self.keeps_cores_until.load(Relaxed)
    }

    /// Lets waiting threads have this core, if this database [is preceded](Account::is_preceded).
    ///
    /// INVARIANT: the database loses at most a tenth of its time to other busy processes. Tested by
    /// `a_database_gives_way_only_to_a_light_one_and_not_to_busy_threads`.
    pub fn give_way(&self) {
        let before = Instant::now();
        if self.should_give_way(before) {
            std::thread::yield_now();
            self.note_pause(before, before.elapsed());
        }
    }

    fn note_pause(&self, began: Instant, lost: Duration) {
        if lost >= TIME_SLICE {
            raise(
                &self.keeps_cores_until,
                self.node.millis(began + lost * KEEPS_CORES_TIMES),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::throttle::Throttle;
    use super::*;

    #[test]
    fn a_database_gives_way_only_to_a_light_one_and_not_to_busy_threads() {
        let node = Arc::<Contention>::default();
        let [busy, other] = [(); 2].map(|()| Throttle::new(0.0, Arc::clone(&node)));
        let mut now = Instant::now();
        // Runs both for two seconds, with this many microseconds of CPU time in each millisecond.
        let mut run = |of_busy, of_other| {
            for _ in 0..2000 {
                now += Duration::from_millis(1);
                for (database, micros) in [(&busy, of_busy), (&other, of_other)] {
                    if micros > 0 {
                        database.note_activity(now);
                        database.account.charge(Duration::from_micros(micros), now);
                    }
                }
            }
            ([&busy, &other].map(|it| it.account.should_give_way(now)), now)
        };
        assert_eq!(run(900, 0).0, [false, false]);
        assert_eq!(run(900, 200).0, [false, false]);
        assert_eq!(run(50, 50).0, [false, false]);
        let (gives_way, now) = run(900, 50);
        assert_eq!(gives_way, [true, false]);
        let gives_way_after = |time| {
            other.note_activity(now + time);
            busy.account.should_give_way(now + time)
        };
        assert!(
            !busy
                .account
                .should_give_way(now + Duration::from_millis(PRECEDENCE_MS))
        );
        busy.account.note_pause(now, TIME_SLICE / 2);
        assert!(gives_way_after(TIME_SLICE));
        busy.account.note_pause(now, TIME_SLICE);
        assert!(!gives_way_after(TIME_SLICE * 9));
        assert!(gives_way_after(TIME_SLICE * 10));
    }
}
