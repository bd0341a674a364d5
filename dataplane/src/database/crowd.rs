//! Whether the node is crowded: short requests are being served, and the process uses most of its cores. Large work rests then.
//!
//! A low priority is not enough for that. What runs at any priority uses up the CPU quota of a container or of a virtual machine, and then
//! all threads stand still until the next period; and threads of one core share its execution units. So heavy queries (`threads.rs`)
//! and large writes (`convoy.rs`) sleep, but only here: with cores to spare, or nobody to spare them for, they run at full speed.

use crate::clock::process_time;
use parking_lot::Mutex;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Use is measured over so long, and what was found holds as long. A fifth of the period of a CPU quota (cgroups(7)).
const WINDOW: Duration = Duration::from_millis(20);

/// Share of its cores from which the process is crowded. Queues grow long before all are busy, and the kernel's work for disk and
/// network comes on top.
const CROWDED_FROM: f64 = 0.5;

/// On a crowded node a heavy query works for so long, and then sleeps [`REST_TIMES`] as long.
const STINT: Duration = Duration::from_micros(500);
const REST_TIMES: u32 = 15;

/// LIMIT: of one rest, so that a statement's deadline and its interrupt are met soon.
const REST_MOST: Duration = Duration::from_millis(100);

thread_local! {
    /// On SQL threads only.
    static WORKER: RefCell<Option<Worker>> = const { RefCell::new(None) };
}

/// Of one node.
#[derive(Debug)]
pub(crate) struct Crowd {
    /// Within the CPU quota, if there is one.
    cores: usize,
    /// A short request was served since the last look.
    has_served: AtomicBool,
    last: Mutex<Look>,
    rested_micros: AtomicU64,
}

#[derive(Debug)]
struct Look {
    at: Instant,
    /// CPU time of the process until then.
    used: Duration,
    is_crowded: bool,
}

/// A thread that may come to run a heavy query.
struct Worker {
    is_heavy: Arc<AtomicBool>,
    /// Since when that works without a rest.
    stint: Option<Instant>,
    /// How long it has slept. The thread ends with it.
    rested: Duration,
}

/// This thread takes rests once `is_heavy` says so.
pub(super) fn enlist(is_heavy: Arc<AtomicBool>) {
    WORKER.set(Some(Worker {
        is_heavy,
        stint: None,
        rested: Duration::ZERO,
    }));
}

impl Crowd {
    pub(super) fn new(cores: usize) -> Crowd {
        Crowd {
            cores,
            has_served: AtomicBool::new(false),
            rested_micros: AtomicU64::new(0),
            last: Mutex::new(Look {
                at: Instant::now(),
                used: process_time(),
                is_crowded: false,
            }),
        }
    }

    /// A short request was served.
    pub(super) fn note_served(&self) {
        // Mostly a read, so that the cores share the cache line.
        if !self.has_served.load(Relaxed) {
            self.has_served.store(true, Relaxed);
        }
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.look(Instant::now(), process_time)
    }

    /// Called by a statement between its steps: a heavy one sleeps, if the node is crowded.
    ///
    /// INVARIANT: for half of its `time_limit` at most, so that rests alone end no query that needs less than the other half. Tested by
    /// `rests_leave_a_query_half_of_its_time`.
    pub(super) fn rest_if_heavy(&self, time_limit: impl FnOnce() -> Duration) {
        WORKER.with_borrow_mut(|worker| {
            let Some(worker) = worker.as_mut().filter(|worker| worker.is_heavy.load(Relaxed)) else {
                return;
            };
            let worked = worker.stint.get_or_insert_with(Instant::now).elapsed();
            if worked < STINT {
                return;
            }
            if self.is_crowded() {
                let left = (time_limit() / 2).saturating_sub(worker.rested);
                let rest = REST_MOST.min(worked * REST_TIMES).min(left);
                worker.rested += rest;
                self.rested_micros.fetch_add(rest.as_micros() as u64, Relaxed);
                std::thread::sleep(rest);
            }
            worker.stint = Some(Instant::now());
        });
    }

    /// Microseconds that heavy queries have slept, so far.
    pub(crate) fn rested_micros(&self) -> u64 {
        self.rested_micros.load(Relaxed)
    }

    /// Crowded from now on, or not, whatever the process uses.
    #[cfg(test)]
    pub(super) fn stay_crowded(&self, is_crowded: bool) {
        let mut last = self.last.lock();
        (last.at, last.is_crowded) = (Instant::now() + Duration::from_secs(3600), is_crowded);
    }

    fn look(&self, now: Instant, used: impl FnOnce() -> Duration) -> bool {
        // Raft's thread asks too, and must not wait for one that gives way to everybody.
        let Some(mut last) = self.last.try_lock() else {
            return self.has_served.load(Relaxed);
        };
        let passed = now.saturating_duration_since(last.at);
        if passed >= WINDOW {
            let used = used();
            let is_busy = used.saturating_sub(last.used) >= passed.mul_f64(self.cores as f64 * CROWDED_FROM);
            *last = Look {
                at: now,
                used,
                is_crowded: self.has_served.swap(false, Relaxed) && is_busy,
            };
        }
        last.is_crowded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_crowded_only_while_it_is_busy_and_serves_short_requests() {
        for (cores, busy_cores, serves, expected) in [
            (2, 2, true, true),
            (2, 2, false, false),
            (2, 0, true, false),
            (16, 2, true, false),
        ] {
            let crowd = Crowd::new(cores);
            let Look { at, used, .. } = *crowd.last.lock();
            let after =
                |windows: u32| crowd.look(at + WINDOW * windows, || used + WINDOW * windows * busy_cores);
            if serves {
                crowd.note_served();
            }
            assert_eq!(
                after(1),
                expected,
                "{busy_cores} of {cores} cores, serves: {serves}"
            );
            assert_eq!(after(1), expected, "it holds for a window");
            assert!(!after(2), "nobody was served since");
        }
    }
}
