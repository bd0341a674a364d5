//! Whether the node is crowded: it serves short requests of databases that are not greedy (`allowance.rs`), and the process uses half of its
//! cores, or would if nobody rested. Large work then has what is *spare*: the less, the more the rest takes.
//!
//! A low priority is not enough for that. What runs at any priority uses up the CPU quota of a container or of a virtual machine, and then
//! all threads stand still until the next period; and threads of one core share its execution units. So statements that were set aside (`threads.rs`)
//! and large writes (`queue/pauses.rs`) sleep, but only here: with cores to spare, or nobody to spare them for, they run at full speed.

use crate::clock::{process_time, thread_time_about};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Use is measured over so long, and what was found holds as long. A fifth of the period of a CPU quota (cgroups(7)).
const WINDOW: Duration = Duration::from_millis(20);

/// What is spare goes by about so long: bytes are charged before their work, and a long operation when it ends.
const AVERAGED: Duration = Duration::from_millis(100);

/// Long queries come one after the other: a window between two of them says little.
const LATELY: Duration = Duration::from_secs(1);

/// Share of its cores from which the process is crowded. Queues grow long before all are busy, and the kernel's work for disk and
/// network comes on top.
const CROWDED_FROM: f64 = 0.5;

/// Share of the cores that is spare beside hardly any other work. It falls by a square, to nothing where that work alone crowds the node:
/// writers that are pressed merge more and so use less, which must not make room for more pressure.
const SPARE_MOST: f64 = 0.75;

/// A task that was set aside works for so long, and then may sleep. Less than `BRIEF`: what is too long for an event loop counts.
pub(super) const STINT: Duration = Duration::from_micros(250);

/// Where nothing is spare it has one of so many parts of a core, and those of one database together no more than one of so many parts of all cores.
const PARTS: u32 = 16;

/// LIMIT: of one rest, so that a statement's deadline and its interrupt are met soon. Only a stint that SQLite does not break off comes near it.
///
/// INVARIANT: it is enough for most of a stint that is nearly heavy, which has had its full priority. Tested by `a_stint_that_was_not_broken_off_is_paid_for`.
pub(super) const REST_MOST: Duration = Duration::from_secs(1);

thread_local! {
    /// On SQL threads only.
    static WORKER: RefCell<Option<Worker>> = const { RefCell::new(None) };
}

/// Of one node.
#[derive(Debug)]
pub(crate) struct Crowd {
    cores: u32,
    /// A short request was served since the last look.
    has_served: AtomicBool,
    /// CPU time of what may have to rest, since the last look.
    aside_micros: AtomicU64,
    /// The sum of all [spacings](Crowd::spacing), since the last look.
    spaced_micros: AtomicU64,
    /// Threads that are set aside, and those of them that give way.
    aside: AtomicUsize,
    heavy: AtomicUsize,
    /// The bits of [`Crowd::written_off_cores`].
    written_off: AtomicU64,
    last: Mutex<Look>,
    rested_micros: AtomicU64,
}

#[derive(Debug)]
struct Look {
    at: Instant,
    /// CPU time of the process, and rests, until then.
    used: Duration,
    rested_micros: u64,
    /// Cores that all other work has taken, as a moving average.
    others: f64,
    found: Found,
}

#[derive(Clone, Copy, Debug)]
struct Found {
    is_crowded: bool,
    crowded_at: Option<Instant>,
    /// Cores that all other work leaves to what is set aside. Infinite if nobody is served.
    spare: f64,
    /// How many wait for their spacing at a time, and so share in that, as a moving average (Little's law).
    spaced: f64,
}

/// Of an SQL thread, for its present task.
#[derive(Debug, Default)]
pub(super) struct Standing {
    is_aside: AtomicBool,
    gives_way: AtomicBool,
}

impl Standing {
    /// Another one has taken its place: it may rest.
    pub(super) fn is_aside(&self) -> bool {
        self.is_aside.load(Relaxed)
    }

    /// It has a low priority.
    pub(super) fn gives_way(&self) -> bool {
        self.gives_way.load(Relaxed)
    }
}

/// What a thread that is set aside is at.
#[derive(Clone, Copy, Debug)]
pub(super) enum Task {
    /// One of so many of its database that run at once.
    Reads { runs: u32 },
    /// It has the writer's turn, so the database's other writes wait.
    Writes,
}

/// A thread that may come to be set aside.
struct Worker {
    standing: Arc<Standing>,
    /// None outside of a task that may rest.
    stints: Option<Stints>,
}

/// Of one task. They are of CPU time: waiting, for a core or a page, is no work, nor is a rest.
#[derive(Clone, Copy)]
struct Stints {
    /// When the present one began, and the thread's CPU time then.
    began: (Instant, Duration),
    /// Of those that are over.
    worked: Duration,
}

/// This thread takes rests once it is set aside.
pub(super) fn enlist(standing: Arc<Standing>) {
    WORKER.set(Some(Worker {
        standing,
        stints: None,
    }));
}

/// A task begins that may have to rest.
pub(super) fn begin_stints() {
    with_worker(|worker| {
        let now = Instant::now();
        worker.stints = Some(Stints {
            // Short tasks follow each other closely.
            began: (now, thread_time_about(now, STINT / 4)),
            worked: Duration::ZERO,
        });
        Some(())
    });
}

/// If this thread's task has worked for a [`STINT`]: for how long. The next one begins.
///
/// The last one of a task that is set aside counts however short it is: else it would be taken for the work of others.
pub(super) fn end_stint(is_last: bool) -> Option<Duration> {
    with_worker(|worker| {
        let least = if is_last && worker.standing.is_aside() {
            Duration::ZERO
        } else {
            STINT
        };
        let (stints, now) = (worker.stints.as_mut()?, Instant::now());
        let (at, before) = stints.began;
        if now < at + least {
            return None;
        }
        let used = thread_time_about(now, Duration::ZERO);
        let worked = used.saturating_sub(before);
        if worked < least {
            return None;
        }
        (stints.began, stints.worked) = ((now, used), stints.worked + worked);
        Some(worked)
    })
}

/// The task is over. Answers how long those of its stints were together that have ended.
pub(super) fn end_stints() -> Duration {
    let stints = with_worker(|worker| worker.stints.take());
    stints.map_or(Duration::ZERO, |stints| stints.worked)
}

/// Whether this thread is set aside.
pub(super) fn is_aside() -> bool {
    with_worker(|worker| Some(worker.standing.is_aside())) == Some(true)
}

fn gives_way() -> bool {
    with_worker(|worker| Some(worker.standing.gives_way())) == Some(true)
}

fn with_worker<T>(work: impl FnOnce(&mut Worker) -> Option<T>) -> Option<T> {
    WORKER.with_borrow_mut(|worker| worker.as_mut().and_then(work))
}

impl Found {
    /// All cores are taken, or nobody needs them.
    fn plainly(is_crowded: bool) -> Found {
        Found {
            is_crowded,
            crowded_at: None,
            spare: if is_crowded { 0.0 } else { f64::INFINITY },
            spaced: 0.0,
        }
    }
}

impl Crowd {
    pub(super) fn new(cores: usize) -> Crowd {
        Crowd {
            cores: u32::try_from(cores).unwrap_or(u32::MAX),
            has_served: AtomicBool::new(false),
            aside_micros: AtomicU64::new(0),
            spaced_micros: AtomicU64::new(0),
            aside: AtomicUsize::new(0),
            heavy: AtomicUsize::new(0),
            written_off: AtomicU64::new(0.0_f64.to_bits()),
            rested_micros: AtomicU64::new(0),
            last: Mutex::new(Look {
                at: Instant::now(),
                used: process_time(),
                rested_micros: 0,
                others: 0.0,
                found: Found::plainly(false),
            }),
        }
    }

    /// Cores that a database's large work has in any case.
    pub(super) fn part(&self) -> f64 {
        f64::from(self.cores) / f64::from(PARTS)
    }

    /// Threads that are set aside.
    pub(super) fn aside(&self) -> usize {
        self.aside.load(Relaxed)
    }

    /// Whether any of them gives way to all others.
    pub(super) fn has_heavy(&self) -> bool {
        self.heavy.load(Relaxed) > 0
    }

    /// Once for a task.
    pub(super) fn set_aside(&self, thread: &Standing) {
        thread.is_aside.store(true, Relaxed);
        self.aside.fetch_add(1, Relaxed);
    }

    /// Once for a thread that is set aside.
    pub(super) fn note_gives_way(&self, thread: &Standing) {
        thread.gives_way.store(true, Relaxed);
        self.heavy.fetch_add(1, Relaxed);
    }

    /// The task of a thread that was set aside is over.
    pub(super) fn leave(&self, thread: &Standing) {
        thread.is_aside.store(false, Relaxed);
        self.heavy.fetch_sub(usize::from(thread.gives_way()), Relaxed);
        self.aside.fetch_sub(1, Relaxed);
    }

    /// Cores that stuck statements have taken lately (`overrun.rs`).
    pub(super) fn written_off_cores(&self) -> f64 {
        f64::from_bits(self.written_off.load(Relaxed))
    }

    /// INVARIANT: they crowd nobody: they take all that is left, and others would rest for days. Tested by `what_is_written_off_crowds_nobody`.
    pub(super) fn set_written_off_cores(&self, cores: f64) {
        self.written_off.store(cores.to_bits(), Relaxed);
    }

    /// A short request was served; `counts` is not asked once one has counted in this window.
    pub(super) fn note_served(&self, counts: impl FnOnce() -> bool) {
        // Mostly a read, so that the cores share the cache line.
        if !self.has_served.load(Relaxed) && counts() {
            self.has_served.store(true, Relaxed);
        }
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.look(Instant::now(), process_time).is_crowded
    }

    /// Whether greedy databases are to rest: for short requests on a node that was crowded lately, or for heavy queries.
    pub(super) fn needs_room(&self) -> bool {
        let now = Instant::now();
        let found = self.look(now, process_time);
        let was_crowded = found.crowded_at.is_some_and(|at| now < at + LATELY);
        self.has_heavy() || found.is_crowded || (was_crowded && found.spare.is_finite())
    }

    /// This thread is set aside and has `worked` for a stint: it sleeps, so that it takes no more than is spare. Answers for how long; `most` at most.
    pub(super) fn rest(&self, worked: Duration, task: Task, most: Duration) -> Duration {
        self.aside_micros.fetch_add(worked.as_micros() as u64, Relaxed);
        let spare = self.spare_for_each(gives_way());
        let rest = self.rest_after(worked, spare, task).min(most);
        self.note_rest(rest);
        std::thread::sleep(rest);
        rest
    }

    /// Cores for each thread that is set aside, and for each kind of bytes of a greedy database.
    ///
    /// INVARIANT: heavy queries are left half of the cores, also where nobody else is served: else one greedy database would starve all of them.
    /// Tested by `a_greedy_database_leaves_room_for_heavy_queries`.
    fn spare_for_each(&self, is_heavy: bool) -> f64 {
        let found = self.look(Instant::now(), process_time);
        let (all, heavy) = (self.aside() as f64 + found.spaced, self.heavy.load(Relaxed));
        let spare = found.spare / all.max(1.0);
        match is_heavy || heavy == 0 {
            true => spare,
            false => spare.min(f64::from(self.cores) * CROWDED_FROM / (all - heavy as f64).max(1.0)),
        }
    }

    /// Evenly: at full speed until the node is crowded and slowly after that, they would take all cores in every other window.
    fn rest_after(&self, worked: Duration, spare: f64, task: Task) -> Duration {
        let least = match task {
            Task::Reads { runs } => self.part() / f64::from(runs.max(self.cores)),
            Task::Writes => self.part(),
        };
        let of_a_core = spare.max(least).min(1.0);
        REST_MOST.min(worked.mul_f64(1.0 / of_a_core - 1.0))
    }

    /// For large work on other threads, which `costs` so much CPU time: how long after it the next of its database may begin.
    pub(super) fn spacing(&self, costs: Duration) -> Duration {
        self.aside_micros.fetch_add(costs.as_micros() as u64, Relaxed);
        let spacing = costs.div_f64(self.spare_for_each(false).max(self.part()));
        self.spaced_micros.fetch_add(spacing.as_micros() as u64, Relaxed);
        spacing
    }

    pub(super) fn note_rest(&self, rest: Duration) {
        self.rested_micros.fetch_add(rest.as_micros() as u64, Relaxed);
    }

    /// Microseconds that large work has rested, so far.
    pub(crate) fn rested_micros(&self) -> u64 {
        self.rested_micros.load(Relaxed)
    }

    /// Crowded from now on, or not, whatever the process uses.
    #[cfg(test)]
    pub(super) fn stay_crowded(&self, is_crowded: bool) {
        let mut last = self.last.lock();
        (last.at, last.found) = (
            Instant::now() + Duration::from_secs(3600),
            Found::plainly(is_crowded),
        );
    }

    fn look(&self, now: Instant, used: impl FnOnce() -> Duration) -> Found {
        // Raft's thread asks too, and must not wait for one that gives way to everybody.
        let Some(mut last) = self.last.try_lock() else {
            return Found::plainly(self.has_served.load(Relaxed));
        };
        let passed = now.saturating_duration_since(last.at);
        if passed < WINDOW {
            return last.found;
        }
        let (used, rested_micros) = (used(), self.rested_micros());
        let has_served = self.has_served.swap(false, Relaxed);
        let busy = used.saturating_sub(last.used).div_duration_f64(passed) - self.written_off_cores();
        let at_a_time =
            |micros: &AtomicU64| Duration::from_micros(micros.swap(0, Relaxed)).div_duration_f64(passed);
        let averaged = |last: f64, now: f64| last + (now - last) * passed.div_duration_f64(AVERAGED).min(1.0);
        // Bytes may be charged more than they cost.
        let others = averaged(last.others, busy - at_a_time(&self.aside_micros)).max(0.0);
        let cores = f64::from(self.cores);
        let left = (1.0 - others / (cores * CROWDED_FROM)).max(0.0);
        // Or it would be, had nobody rested.
        let is_crowded = has_served && (busy >= cores * CROWDED_FROM || rested_micros > last.rested_micros);
        let found = Found {
            is_crowded,
            crowded_at: is_crowded.then_some(now).or(last.found.crowded_at),
            spare: match has_served {
                true => cores * SPARE_MOST * left * left,
                false => f64::INFINITY,
            },
            spaced: averaged(last.found.spaced, at_a_time(&self.spaced_micros)),
        };
        *last = Look {
            at: now,
            used,
            rested_micros,
            others,
            found,
        };
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{thread_time, work_for};
    use crate::database::threads::HEAVY;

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
            crowd.note_served(|| serves);
            assert_eq!(
                after(1).is_crowded,
                expected,
                "{busy_cores} of {cores} cores, serves: {serves}"
            );
            assert_eq!(after(1).is_crowded, expected, "it holds for a window");
            assert!(!after(2).is_crowded, "nobody was served since");
            assert_eq!(after(2).crowded_at, expected.then_some(at + WINDOW));
        }
    }

    #[test]
    fn what_is_written_off_crowds_nobody() {
        let crowd = Crowd::new(2);
        let Look { at, used, .. } = *crowd.last.lock();
        crowd.set_written_off_cores(2.0);
        crowd.note_served(|| true);
        let found = crowd.look(at + AVERAGED, || used + 2 * AVERAGED);
        assert_eq!((found.is_crowded, found.spare), (false, 2.0 * SPARE_MOST));
    }

    #[test]
    fn the_more_other_work_there_is_the_less_is_spare() {
        for (busy_cores, aside_cores, serves, expected) in [
            (3, 2, true, 3.375),
            (8, 7, true, 3.375),
            (8, 5, true, 0.375),
            (8, 1, true, 0.0),
            // A long operation is counted when it ends.
            (1, 5, true, 6.0),
            (8, 1, false, f64::INFINITY),
        ] {
            let crowd = Crowd::new(8);
            let Look { at, used, .. } = *crowd.last.lock();
            crowd.note_served(|| serves);
            let aside = AVERAGED * aside_cores;
            crowd.aside_micros.store(aside.as_micros() as u64, Relaxed);
            crowd.rested_micros.store(1, Relaxed);
            let found = crowd.look(at + AVERAGED, || used + AVERAGED * busy_cores);
            assert_eq!(
                found.spare, expected,
                "{busy_cores} busy, {aside_cores} of them aside"
            );
            assert_eq!(found.is_crowded, serves, "somebody has rested");
        }
    }

    #[test]
    fn one_window_with_a_large_charge_does_not_make_the_cores_look_spare() {
        let crowd = Crowd::new(2);
        let Look { at, used, .. } = *crowd.last.lock();
        let spare_after = |passed: Duration| {
            crowd.note_served(|| true);
            crowd.look(at + passed, || used + passed).spare
        };
        assert_eq!(spare_after(AVERAGED), 0.0);
        crowd.spacing(WINDOW);
        assert!(spare_after(AVERAGED + WINDOW) < crowd.part());
    }

    #[test]
    fn a_task_takes_what_is_spare_and_a_database_always_has_its_part() {
        let reads = |runs| Task::Reads { runs };
        for (cores, spare, task, expected) in [
            (2, f64::INFINITY, reads(8), 0),
            (16, 2.0, reads(1), 0),
            (2, 0.25, reads(1), 3),
            (2, 0.0, reads(1), 15),
            (2, 0.0, reads(8), 63),
            (16, 0.0, reads(8), 15),
            (2, 0.0, reads(16), 127),
            (2, 0.0, Task::Writes, 7),
            (32, 0.0, Task::Writes, 0),
        ] {
            let rest = Crowd::new(cores).rest_after(Duration::from_millis(1), spare, task);
            assert_eq!(rest.as_millis(), expected, "{spare} of {cores} cores, {task:?}");
        }
    }

    #[test]
    fn a_stint_that_was_not_broken_off_is_paid_for() {
        let (crowd, runs) = (Crowd::new(2), 8);
        let rest_after = |worked| crowd.rest_after(worked, 0.0, Task::Reads { runs });
        let cores = f64::from(runs) * HEAVY.div_duration_f64(HEAVY + rest_after(HEAVY));
        assert!(cores < 1.5 * crowd.part(), "{cores}");
        assert_eq!(rest_after(100 * HEAVY), REST_MOST);
    }

    #[test]
    fn all_share_what_is_spare_and_those_that_are_not_heavy_half_of_the_cores() {
        for (spare, all, heavy, is_heavy, expected) in [
            (1.0, 4, 0, false, 0.25),
            (1.0, 4, 3, false, 0.25),
            (f64::INFINITY, 4, 0, false, f64::INFINITY),
            (f64::INFINITY, 4, 2, true, f64::INFINITY),
            (f64::INFINITY, 4, 2, false, 0.5),
            (f64::INFINITY, 9, 8, false, 1.0),
        ] {
            let crowd = Crowd::new(2);
            crowd.stay_crowded(false);
            crowd.last.lock().found.spare = spare;
            crowd.aside.store(all, Relaxed);
            crowd.heavy.store(heavy, Relaxed);
            let case = format!("{spare} for {all}, {heavy} of them heavy");
            assert_eq!(crowd.spare_for_each(is_heavy), expected, "{case}");
        }
    }

    #[test]
    fn bytes_of_several_databases_share_what_is_spare() {
        let crowd = Crowd::new(8);
        let Look { at, used, .. } = *crowd.last.lock();
        // Far ahead, so that nobody else looks.
        let at = at + Duration::from_secs(3600);
        let look = |after: Duration| {
            crowd.note_served(|| true);
            crowd.look(at + after, || used).spare
        };
        assert_eq!(look(Duration::ZERO), 6.0);
        for _ in 0..3 {
            assert_eq!(crowd.spacing(AVERAGED * 6), AVERAGED);
        }
        assert_eq!(look(AVERAGED), 6.0);
        assert_eq!(crowd.spacing(AVERAGED * 2), AVERAGED);
    }

    #[test]
    fn the_end_of_a_task_counts_only_if_it_is_set_aside() {
        let (crowd, standing) = (Crowd::new(2), Arc::<Standing>::default());
        enlist(Arc::clone(&standing));
        let end_of_task = || {
            begin_stints();
            end_stint(true)
        };
        assert!(end_of_task().is_none_or(|worked| worked >= STINT));
        crowd.set_aside(&standing);
        assert!(end_of_task().is_some());
    }

    #[test]
    fn only_the_work_of_a_task_is_counted() {
        enlist(Arc::default());
        work_for(STINT * 4);
        assert_eq!(end_stint(false), None, "there is no task");
        let before = thread_time();
        begin_stints();
        let mut stints = Duration::ZERO;
        for _ in 0..3 {
            work_for(STINT * 2);
            stints += end_stint(false).expect("it has worked");
        }
        assert_eq!(end_stints(), stints);
        assert!(
            (STINT * 5..=thread_time() - before).contains(&stints),
            "{stints:?}"
        );
    }
}
