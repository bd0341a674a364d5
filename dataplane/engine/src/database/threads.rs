//! The node's SQL threads: SQLite runs here, and where connections are served as long as that is brief (`brief`).
//!
//! Work is queued by *lane* (`lane.rs`). A lane may use only so many threads at once, and lanes with work take turns, so
//! that a database with a thousand slow queries leaves threads for the others.
//!
//! # Waking
//! There are more threads than cores, because a thread that waits for the object store, or runs a long
//! query, must not hold up the others. But waking one costs about as much as a short query. So a task that
//! finds as many threads awake as there are cores wakes no other one: those come to it in microseconds. If
//! they do not, because they run something *long*, the relief thread notices within [`WATCHDOG_DELAY`] and wakes others:
//! a thread with a long task counts as asleep until the task is over, so that tasks that come later do not wait.
//!
//! A thread that waits for the object store uses no core, and the first use of a database there is ten requests in a row. Where all are taken, one more
//! is started for each that waits: else a node that begins to lead could warm 27 databases a second, and refused the writes of the others.
//!
//! # Giving way
//! A task that has used [`HEAVY`] of CPU is a query that nobody expects an answer from at once, or a hostile one.
//! From then on its thread is nicer by [`NICER`] (setpriority(2)), so that on a full machine it has a tenth of what another thread has.
//! It is *set aside*: another one takes its place at once. Without privileges there is no way back, so it ends with its task.
//! A thread also steps aside before it sleeps for its database's CPU quota (`throttle.rs`). It keeps its priority
//! and returns to the pool afterwards, because starting a thread costs as much as a short task.
//!
//! A thread whose statement is stuck (`overrun.rs`) is *written off*: it is none of these any more.
//!
//! LIMIT: threads that are set aside, beyond which a task goes on as any other; and so all threads, at those that were started, [`DETACHED_MAX`],
//! [`WAITING_MAX`] and [`WRITTEN_OFF_MAX`].

use super::lane::{Awaited, Dismissal, Lane, Task};
use super::overrun::Stopwatch;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::process::{Pid, getpriority_process, setpriority_process};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long a task may wait while threads sleep.
const WATCHDOG_DELAY: Duration = Duration::from_millis(1);

/// CPU time after which a task gives way to all others.
pub(super) const HEAVY: Duration = Duration::from_millis(20);

/// How often it is looked for heavy tasks.
const HEAVY_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long the relief thread stays up after the last task: waking it costs more than a look.
const WATCHDOG_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Of threads with a heavy task. Not SCHED_IDLE: beside short requests that fill all cores such a task would never end.
const NICER: i32 = 10;

/// Threads that are set aside at a time.
const DETACHED_MAX: usize = 64;

/// Threads that are started in the place of those that wait for the object store. They stay, asleep. More than can wait for long, so that
/// some are left for databases in memory.
const WAITING_MAX: usize = orion_storage::overlay::LONG_WAITS_MAX + 16;

/// Threads that are written off at a time: all that 30 databases may have. Further ones stay set aside.
const WRITTEN_OFF_MAX: usize = 512;

/// Their nice value, the largest.
const NICEST: i32 = 19;

/// How long the stop waits for what runs.
const STOP: Duration = Duration::from_secs(5);

/// A bounded set of named threads.
pub struct SqlThreads {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for SqlThreads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SqlThreads")
            .field("busy", &self.busy())
            .finish_non_exhaustive()
    }
}

struct Shared {
    state: Mutex<State>,
    /// Calls the relief thread where it is to [watch](Watch) more closely.
    watchdog: Condvar,
    /// [`HEAVY_CHECK_INTERVAL`].
    check: Duration,
    busy: AtomicUsize,
    /// Tasks that were heavy, so far.
    throttled_tasks: AtomicU64,
    /// Threads that are not set aside, at least.
    count: usize,
    cores: usize,
    /// Says how many wait for the object store.
    waiting: Box<dyn Fn() -> usize + Send + Sync>,
}

#[derive(Default)]
struct State {
    /// Each entry allows one task of its lane to run.
    ready: VecDeque<Arc<Lane>>,
    /// Where threads sleep, the last to lie down last: it is called first, because what it used is still in the caches.
    asleep: Vec<Arc<Condvar>>,
    /// Threads that are not asleep, those that were called and are not up yet included. Without those set aside.
    awake: usize,
    watch: Watch,
    /// Every thread, by number.
    workers: BTreeMap<usize, Worker>,
    /// Those that were in the crew, and are left to their statements.
    written_off: BTreeMap<usize, Pid>,
    /// How many threads of the crew are set aside.
    detached: usize,
    /// Number of the next thread.
    next: usize,
    /// Threads with a long task, without those set aside.
    long: usize,
    joins: HashMap<usize, JoinHandle<()>>,
    stopped: bool,
}

/// How often the relief thread looks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Watch {
    /// Not before it is called.
    Asleep,
    /// For heavy tasks.
    Seldom,
    /// Every [`WATCHDOG_DELAY`]: a task waits.
    #[default]
    Closely,
}

/// One thread.
#[derive(Debug, Default)]
struct Worker {
    runs: Running,
    /// Once it is up.
    id: Option<Pid>,
    standing: WorkerState,
    stopwatch: Arc<Stopwatch>,
    /// It does not give way for now, whatever it uses.
    is_urgent: bool,
}

/// Whether a thread occupies a place in the pool during its current task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum WorkerState {
    #[default]
    InPool,
    /// Another thread has taken its place, so it may sleep.
    Detached,
    /// It is aside and has a low priority. It ends with its task.
    Demoted,
}

/// What a thread is at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Running {
    /// Nothing.
    #[default]
    Nothing,
    /// A task, since then.
    Since(Instant),
    /// A task that takes longer than [`WATCHDOG_DELAY`]; CPU time that the thread had used when this was seen.
    Long(Duration),
}

impl SqlThreads {
    /// Starts `count` threads, for a process that has so many `cores`. `waiting` says how many wait for the object store.
    pub fn start(
        count: usize,
        cores: usize,
        waiting: impl Fn() -> usize + Send + Sync + 'static,
    ) -> std::io::Result<Arc<SqlThreads>> {
        SqlThreads::start_looking(HEAVY_CHECK_INTERVAL, count, cores, waiting)
    }

    fn start_looking(
        check: Duration,
        count: usize,
        cores: usize,
        waiting: impl Fn() -> usize + Send + Sync + 'static,
    ) -> std::io::Result<Arc<SqlThreads>> {
        let shared = Arc::new(Shared {
            state: Mutex::default(),
            watchdog: Condvar::new(),
            check,
            busy: AtomicUsize::new(0),
            throttled_tasks: AtomicU64::new(0),
            count,
            cores: cores.min(count),
            waiting: Box::new(waiting),
        });
        {
            let state = &mut *shared.state.lock();
            for _ in 0..count {
                Shared::spawn_worker(&shared, state)?;
            }
            let watchdog = Arc::clone(&shared);
            let thread = std::thread::Builder::new()
                .name("orion-sql-relief".to_owned())
                .spawn(move || watchdog.run_watchdog())?;
            state.joins.insert(usize::MAX, thread);
        }
        Ok(Arc::new(SqlThreads { shared }))
    }

    /// Queues a task.
    pub(crate) fn submit(
        &self,
        lane: &Arc<Lane>,
        task: impl FnOnce() + Send + 'static,
    ) -> Result<(), Dismissal> {
        let (run, waiter) = (Box::new(task), None);
        self.enqueue(lane, Task { run, waiter })?;
        Ok(())
    }

    /// Queues a task that is dropped with what this answers, unless it was begun.
    pub(crate) fn submit_awaited(
        &self,
        lane: &Arc<Lane>,
        task: impl FnOnce() + Send + 'static,
    ) -> Result<Awaited, Dismissal> {
        let (waiter, dismissal) = oneshot::channel();
        let (run, waiter) = (Box::new(task), Some(waiter));
        Ok(Awaited {
            place: self.enqueue(lane, Task { run, waiter })?,
            lane: Arc::clone(lane),
            dismissal,
        })
    }

    fn enqueue(&self, lane: &Arc<Lane>, task: Task) -> Result<u64, Dismissal> {
        let joined = lane.join(task)?;
        if joined.needs_thread {
            self.shared.make_ready(Arc::clone(lane));
        }
        Ok(joined.place)
    }

    /// Does work that others wait for against a deadline: if this is one of the threads, it does not begin to give way meanwhile.
    pub(crate) fn urgently<T>(&self, work: impl FnOnce() -> T) -> T {
        let own = rustix::thread::gettid();
        let set = |is_urgent| {
            let state = &mut *self.shared.state.lock();
            if let Some((_, worker)) = state.worker(own) {
                worker.is_urgent = is_urgent;
                // What it used is not held against it afterwards.
                if let Running::Long(before) = &mut worker.runs {
                    *before = cpu_time(own).unwrap_or_default();
                }
            }
        };
        set(true);
        let done = work();
        set(false);
        done
    }

    /// If this is one of the threads, it is set aside for the rest of its task, with its priority as it is. Answers whether it is.
    pub(super) fn detach_current_thread(&self) -> bool {
        let state = &mut *self.shared.state.lock();
        let number = state.worker(rustix::thread::gettid()).map(|(number, _)| number);
        number.is_some_and(|number| self.shared.detach(state, number).is_some())
    }

    /// Threads that run something.
    pub fn busy(&self) -> usize {
        self.shared.busy.load(Ordering::Relaxed)
    }

    /// Tasks that used so much CPU that they had to give way, so far.
    pub fn throttled_tasks(&self) -> u64 {
        self.shared.throttled_tasks.load(Ordering::Relaxed)
    }

    /// Threads that are set aside.
    #[cfg(test)]
    pub(super) fn detached(&self) -> usize {
        self.shared.state.lock().detached
    }

    /// Threads that are left to a stuck statement.
    pub fn written_off(&self) -> usize {
        self.shared.state.lock().written_off.len()
    }

    /// Ends the threads after what they run now; what waits is dropped, and its requests learn that their
    /// channels closed. Nothing ends a call of SQLite's that takes days: what runs past `STOP` goes on alone.
    pub fn stop(&self) {
        self.stop_within(STOP);
    }

    fn stop_within(&self, time: Duration) {
        let until = Instant::now() + time;
        {
            let state = &mut *self.shared.state.lock();
            state.stopped = true;
            for bed in &state.asleep {
                bed.notify_one();
            }
        }
        self.shared.watchdog.notify_all();
        let threads = std::mem::take(&mut self.shared.state.lock().joins);
        let mut unthrottled = 0;
        for thread in threads.into_values() {
            while !thread.is_finished() && Instant::now() < until {
                std::thread::sleep(Duration::from_millis(1));
            }
            if !thread.is_finished() {
                unthrottled += 1;
            } else if thread.join().is_err() {
                tracing::error!("an SQL thread panicked");
            }
        }
        if unthrottled > 0 {
            tracing::warn!(
                left_alone = unthrottled,
                "statements did not end; they are left alone"
            );
        }
    }
}

impl Shared {
    /// INVARIANT: a task behind long ones waits for [`WATCHDOG_DELAY`], not for the next look for heavy ones. Tested by
    /// `a_task_behind_long_ones_does_not_wait_for_the_next_look` and `a_task_that_needs_a_new_thread_does_not_wait_for_the_next_look`.
    fn make_ready(&self, lane: Arc<Lane>) {
        let state = &mut *self.state.lock();
        state.ready.push_back(lane);
        let needed = if self.may_wake(state) && !state.asleep.is_empty() {
            Shared::call_one(state);
            // It may turn out to be heavy.
            Watch::Seldom
        } else {
            Watch::Closely
        };
        if state.watch < needed {
            state.watch = needed;
            self.watchdog.notify_one();
        }
    }

    /// Starts one more thread.
    fn spawn_worker(shared: &Arc<Shared>, state: &mut State) -> std::io::Result<()> {
        let number = state.next;
        let runs = Arc::clone(shared);
        let thread = std::thread::Builder::new()
            .name(format!("orion-sql-{number}"))
            .stack_size(orion_sqlite::vfs::STACK_BYTES)
            .spawn(move || runs.run(number))?;
        state.joins.insert(number, thread);
        state.workers.insert(number, Worker::default());
        state.next += 1;
        state.awake += 1;
        Ok(())
    }

    fn may_wake(&self, state: &State) -> bool {
        state.awake - state.long < self.cores
    }

    fn call_one(state: &mut State) {
        if let Some(bed) = state.asleep.pop() {
            state.awake += 1;
            bed.notify_one();
        }
    }

    /// While tasks wait: notices which threads are at something long, and wakes others in their place. While
    /// tasks run: notices which are heavy, and makes them give way; and which are stuck.
    fn run_watchdog(self: Arc<Self>) {
        let mut state = self.state.lock();
        let (mut last_busy, mut looked) = (Instant::now(), Instant::now());
        let mut was_called = false;
        while !state.stopped {
            let now = Instant::now();
            // A thread that has just taken a task is awake, and not yet busy. Nobody would call for that task again.
            let is_busy = !state.ready.is_empty() || state.awake > 0 || self.busy.load(Ordering::Relaxed) > 0;
            if is_busy {
                last_busy = now;
            } else if now - last_busy >= WATCHDOG_IDLE_TIMEOUT {
                state.watch = Watch::Asleep;
                self.watchdog.wait(&mut state);
                last_busy = Instant::now();
                continue;
            }
            // Also after a call for a task that has begun by now: else each short one might call again.
            let (watch, pause) = match was_called || !state.ready.is_empty() {
                true => (Watch::Closely, WATCHDOG_DELAY),
                false => (Watch::Seldom, self.check),
            };
            state.watch = watch;
            was_called = !self.watchdog.wait_for(&mut state, pause).timed_out();
            state.note_long();
            if looked.elapsed() >= self.check {
                looked = Instant::now();
                self.throttle_heavy_tasks(&mut state);
                self.give_up_on_stuck(&mut state, looked);
            }
            let state = &mut *state;
            for _ in 0..state.ready.len() {
                if self.may_wake(state) {
                    Shared::call_one(state);
                }
            }
            self.make_up_for_waits(state);
        }
    }

    /// Starts a thread if a task finds none, though some only wait.
    fn make_up_for_waits(self: &Arc<Self>, state: &mut State) {
        let is_wanted = !state.ready.is_empty() && state.asleep.is_empty() && self.may_wake(state);
        if is_wanted
            && !state.stopped
            && state.workers.len() - state.detached < self.count + (self.waiting)().min(WAITING_MAX)
            && let Err(error) = Shared::spawn_worker(self, state)
        {
            tracing::debug!(%error, "cannot start a thread in place of one that waits for the object store");
        }
    }

    /// Lowers the priority of threads with heavy tasks, and puts others in their place.
    fn throttle_heavy_tasks(self: &Arc<Self>, state: &mut State) {
        let used_much = |(number, worker): (&usize, &Worker)| match (worker.runs, worker.id) {
            (Running::Long(before), Some(tid))
                if worker.standing != WorkerState::Demoted && !worker.is_urgent =>
            {
                let used = cpu_time(tid)?.saturating_sub(before);
                (used >= HEAVY).then_some((*number, tid))
            }
            _ => None,
        };
        let heavy: Vec<(usize, Pid)> = state.workers.iter().filter_map(used_much).collect();
        for (number, thread) in heavy {
            let Some(worker) = self.detach(state, number) else {
                continue;
            };
            worker.standing = WorkerState::Demoted;
            if let Err(error) = be_nicer(thread) {
                tracing::warn!(%error, "cannot lower the priority of a heavy query");
            }
            self.throttled_tasks.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Tells those who wait for what is stuck, or behind it, and writes its threads off.
    fn give_up_on_stuck(&self, state: &mut MutexGuard<'_, State>, now: Instant) {
        let check = |(number, worker): (&usize, &Worker)| {
            let lane = worker.stopwatch.check(now, || cpu_time(worker.id?))?;
            Some((*number, lane))
        };
        let stuck: Vec<(usize, Arc<Lane>)> = state.workers.iter().filter_map(check).collect();
        for (number, lane) in stuck {
            state.write_off(number);
            MutexGuard::unlocked(state, || lane.dismiss_if_blocked());
        }
    }

    /// Puts another thread in the place of this one, unless that was done. None if it cannot be.
    fn detach<'s>(self: &Arc<Self>, state: &'s mut State, number: usize) -> Option<&'s mut Worker> {
        let worker = state.workers.get(&number)?;
        let runs = worker.runs;
        if worker.standing == WorkerState::InPool {
            if state.detached >= DETACHED_MAX {
                return None;
            }
            if state.workers.len() - state.detached <= self.count
                && let Err(error) = Shared::spawn_worker(self, state)
            {
                tracing::warn!(%error, "cannot start a thread in place of one with a long query");
                return None;
            }
            state.workers.get_mut(&number)?.standing = WorkerState::Detached;
            state.detached += 1;
            state.awake -= 1;
            state.long -= usize::from(matches!(runs, Running::Long(_)));
            if !state.ready.is_empty() && self.may_wake(state) {
                Shared::call_one(state);
            }
        }
        state.workers.get_mut(&number)
    }

    fn run(&self, thread: usize) {
        let stopwatch = Arc::<Stopwatch>::default();
        stopwatch.enlist();
        if let Some(worker) = self.state.lock().workers.get_mut(&thread) {
            worker.id = Some(rustix::thread::gettid());
            worker.stopwatch = Arc::clone(&stopwatch);
        }
        let bed = Arc::new(Condvar::new());
        while let Some(lane) = self.next(thread, &bed) {
            if let Some(Task { run, waiter }) = lane.pop() {
                self.busy.fetch_add(1, Ordering::Relaxed);
                stopwatch.during(&lane, waiter, || {
                    // A panic in one request must not take the thread from all others.
                    if std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).is_err() {
                        tracing::error!("a request panicked on an SQL thread");
                    }
                });
                self.busy.fetch_sub(1, Ordering::Relaxed);
            }
            if lane.goes_on() {
                self.make_ready(lane);
            }
        }
    }

    /// The next lane with a task; none if the thread is to end.
    fn next(&self, thread: usize, bed: &Arc<Condvar>) -> Option<Arc<Lane>> {
        let mut state = self.state.lock();
        if state.finish(thread).is_break() {
            return None;
        }
        loop {
            if state.stopped {
                return None;
            }
            if let Some(lane) = state.ready.pop_front() {
                if let Some(worker) = state.workers.get_mut(&thread) {
                    worker.runs = Running::Since(Instant::now());
                }
                return Some(lane);
            }
            state.awake -= 1;
            state.asleep.push(Arc::clone(bed));
            // `call_one` takes it out and counts the thread as awake; this condvar has no spurious wake-ups.
            bed.wait(&mut state);
        }
    }
}

impl State {
    /// The thread with this id, and its number.
    fn worker(&mut self, id: Pid) -> Option<(usize, &mut Worker)> {
        let mut workers = self.workers.iter_mut().map(|(number, worker)| (*number, worker));
        workers.find(|(_, worker)| worker.id == Some(id))
    }

    /// A thread's task is over. It is to end if it gave way, or was written off.
    fn finish(&mut self, thread: usize) -> ControlFlow<()> {
        let Some(worker) = self.workers.get_mut(&thread) else {
            self.written_off.remove(&thread);
            return ControlFlow::Break(());
        };
        let ran = std::mem::take(&mut worker.runs);
        worker.is_urgent = false;
        if worker.standing == WorkerState::InPool {
            self.long -= usize::from(matches!(ran, Running::Long(_)));
            return ControlFlow::Continue(());
        }
        self.detached -= 1;
        if std::mem::take(&mut worker.standing) == WorkerState::Demoted {
            // Nobody waits for it: it ends by itself.
            self.joins.remove(&thread);
            self.workers.remove(&thread);
            return ControlFlow::Break(());
        }
        self.awake += 1;
        ControlFlow::Continue(())
    }

    /// Only one that gives way, and so has a successor. Where none could be set aside any more, this makes room for that.
    ///
    /// INVARIANT: what is stuck takes no thread from other databases, nor a place of those that are set aside. Tested by
    /// `a_stuck_statement_leaves_other_databases_their_threads`.
    fn write_off(&mut self, thread: usize) {
        let is_throttled = |worker: &&Worker| worker.standing == WorkerState::Demoted;
        let id = self
            .workers
            .get(&thread)
            .filter(is_throttled)
            .and_then(|worker| worker.id);
        let Some(id) = id.filter(|_| self.written_off.len() < WRITTEN_OFF_MAX) else {
            return;
        };
        // To all others it is as if its task were over.
        let _ = self.finish(thread);
        self.written_off.insert(thread, id);
        if let Err(error) = setpriority_process(Some(id), NICEST) {
            tracing::warn!(%error, "cannot lower the priority of a stuck statement");
        }
    }

    fn note_long(&mut self) {
        for worker in self.workers.values_mut() {
            if let (Running::Since(at), Some(tid)) = (worker.runs, worker.id)
                && at.elapsed() >= WATCHDOG_DELAY
            {
                worker.runs = Running::Long(cpu_time(tid).unwrap_or_default());
                self.long += usize::from(worker.standing == WorkerState::InPool);
            }
        }
    }
}

/// On Linux the nice value is a thread's own. Beyond the largest one it is the largest.
fn be_nicer(thread: Pid) -> rustix::io::Result<()> {
    setpriority_process(Some(thread), getpriority_process(Some(thread))? + NICER)
}

/// CPU time that a thread of this process has used, as the scheduler counts it.
fn cpu_time(thread: Pid) -> Option<Duration> {
    // Fields of schedstat: nanoseconds on a core, nanoseconds in wait for one, number of turns (proc(5)).
    let path = format!("/proc/self/task/{}/schedstat", thread.as_raw_nonzero());
    let text = std::fs::read_to_string(path).ok()?;
    let nanoseconds = text.split_ascii_whitespace().next()?.parse().ok()?;
    Some(Duration::from_nanos(nanoseconds))
}

#[cfg(test)]
mod tests;
