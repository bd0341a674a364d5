//! The node's pool of SQL threads, [`SqlThreads`]. It runs all SQLite work that does not run inline
//! (`inline.rs`).
//!
//! Tasks are queued by [`Lane`]. Each lane may use a limited number of threads, and lanes are served round
//! robin, so a database with a thousand slow queries leaves threads for the others.
//!
//! # Waking threads
//! There are more threads than cores, because a long query or a wait for the object store must not block
//! other tasks. But waking a thread costs about as much as a short query. So a new task wakes no thread if as
//! many are awake as there are cores: one of them normally takes it within microseconds. If they all run
//! *long* tasks, the watchdog thread notices within [`WATCHDOG_DELAY`] and wakes more. A thread with a long
//! task does not count as awake, so later tasks do not wait.
//!
//! A thread that waits for the object store uses no core, and opening a cold database takes ten sequential
//! requests. If all threads are busy, one more is started for each waiting thread. Otherwise a new leader
//! would warm its databases slowly and reject writes meanwhile.
//!
//! # Heavy tasks
//! A task that has used [`HEAVY`] of CPU time is not latency-sensitive, or is hostile. The watchdog raises
//! its thread's nice value by [`NICER`] (setpriority(2)), which leaves it a tenth of a normal share on a busy
//! machine. The thread is *detached*: another one takes its place in the pool. An unprivileged thread cannot
//! regain its priority, so it exits after the task.
//!
//! A thread is also detached before it sleeps for its database's CPU quota (`throttle.rs`). It keeps its
//! priority and returns to the pool afterwards, because starting a thread costs as much as a short task.
//!
//! A thread whose statement is stuck (`overrun.rs`) is *written off*: it no longer counts as a pool thread or
//! as a detached one.
//!
//! LIMIT: beyond [`DETACHED_MAX`] detached threads, a heavy task continues like any other. The total is
//! bounded by the initial threads plus [`DETACHED_MAX`], [`WAITING_MAX`] and [`WRITTEN_OFF_MAX`].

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

/// How long a task may wait while threads are asleep.
const WATCHDOG_DELAY: Duration = Duration::from_millis(1);

/// The CPU time after which a task's priority is lowered.
pub(super) const HEAVY: Duration = Duration::from_millis(20);

/// How often the watchdog checks for heavy tasks.
const HEAVY_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long the watchdog keeps polling after the last task. Waking it costs more than a poll.
const WATCHDOG_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The nice increment for heavy tasks. Under SCHED_IDLE they would never finish while short requests fill all
/// cores.
const NICER: i32 = 10;

/// The maximum number of detached threads.
const DETACHED_MAX: usize = 64;

/// The maximum number of extra threads that replace those waiting for the object store. They stay in the
/// pool. The number exceeds the limit on long waits, so some threads remain for databases that are in memory.
const WAITING_MAX: usize = orion_storage::overlay::LONG_WAITS_MAX + 16;

/// The maximum number of written-off threads, enough for all threads of 30 databases. Further stuck threads
/// stay detached.
const WRITTEN_OFF_MAX: usize = 512;

/// The nice value of written-off threads, which is the lowest priority.
const NICEST: i32 = 19;

/// How long shutdown waits for running tasks.
const STOP: Duration = Duration::from_secs(5);

/// A bounded pool of named threads that run SQLite.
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
    /// Wakes the watchdog when it must poll more often (see [`Watch`]).
    watchdog: Condvar,
    /// [`HEAVY_CHECK_INTERVAL`].
    check: Duration,
    busy: AtomicUsize,
    /// The number of heavy tasks so far.
    throttled_tasks: AtomicU64,
    /// The minimum number of threads that are not detached.
    count: usize,
    cores: usize,
    /// Returns the number of threads that wait for the object store.
    waiting: Box<dyn Fn() -> usize + Send + Sync>,
}

#[derive(Default)]
struct State {
    /// Each entry allows one task of its lane to run.
    ready: VecDeque<Arc<Lane>>,
    /// A stack of sleeping threads. The most recent one is woken first, because its CPU caches are still
    /// warm.
    asleep: Vec<Arc<Condvar>>,
    /// The number of threads that are awake or have been notified, excluding detached ones.
    awake: usize,
    watch: Watch,
    /// All threads that are not written off, by number.
    workers: BTreeMap<usize, Worker>,
    /// The threads that were written off because their statements are stuck.
    written_off: BTreeMap<usize, Pid>,
    /// The number of detached workers.
    detached: usize,
    /// The number that the next thread gets.
    next: usize,
    /// The number of threads with a long task, excluding detached ones.
    long: usize,
    joins: HashMap<usize, JoinHandle<()>>,
    stopped: bool,
}

/// How often the watchdog polls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Watch {
    /// Not until it is notified.
    Asleep,
    /// Every [`HEAVY_CHECK_INTERVAL`], for heavy tasks.
    Seldom,
    /// Every [`WATCHDOG_DELAY`], because a task is waiting.
    #[default]
    Closely,
}

/// The state of one thread.
#[derive(Debug, Default)]
struct Worker {
    runs: Running,
    /// The thread id, once the thread has started.
    id: Option<Pid>,
    standing: WorkerState,
    stopwatch: Arc<Stopwatch>,
    /// The thread's priority must not be lowered now, however much CPU time it uses.
    is_urgent: bool,
}

/// Whether a thread occupies a place in the pool during its current task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum WorkerState {
    #[default]
    InPool,
    /// Another thread has taken its place, so it may sleep.
    Detached,
    /// The thread is detached and has a low priority. It exits after its task.
    Demoted,
}

/// The current activity of a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Running {
    /// The thread has no task.
    #[default]
    Nothing,
    /// The thread runs a task that started at this instant.
    Since(Instant),
    /// The task has run for longer than [`WATCHDOG_DELAY`]. Holds the thread's CPU time when that was
    /// noticed.
    Long(Duration),
}

impl SqlThreads {
    /// Starts `count` threads for a process with `cores` cores. `waiting` returns the number of threads that
    /// wait for the object store.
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

    /// Queues a task. Dropping the returned handle cancels the task if it has not started.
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

    /// Runs `work` that other requests wait for under a deadline. The watchdog does not lower the current
    /// thread's priority meanwhile.
    pub(crate) fn urgently<T>(&self, work: impl FnOnce() -> T) -> T {
        let own = thread_id();
        let set = |is_urgent| {
            let state = &mut *self.shared.state.lock();
            if let Some((_, worker)) = state.worker(own) {
                worker.is_urgent = is_urgent;
                // The CPU time of urgent work does not count toward `HEAVY`.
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

    /// Detaches the current SQL thread for the rest of its task, without changing its priority. Returns
    /// whether it is detached.
    pub(super) fn detach_current_thread(&self) -> bool {
        let state = &mut *self.shared.state.lock();
        let number = state.worker(thread_id()).map(|(number, _)| number);
        number.is_some_and(|number| self.shared.detach(state, number).is_some())
    }

    /// The number of threads that are running a task.
    pub fn busy(&self) -> usize {
        self.shared.busy.load(Ordering::Relaxed)
    }

    /// The number of tasks so far whose priority was lowered for their CPU use.
    pub fn throttled_tasks(&self) -> u64 {
        self.shared.throttled_tasks.load(Ordering::Relaxed)
    }

    /// The number of detached threads.
    #[cfg(test)]
    pub(super) fn detached(&self) -> usize {
        self.shared.state.lock().detached
    }

    /// The number of threads that were written off because their statements are stuck.
    pub fn written_off(&self) -> usize {
        self.shared.state.lock().written_off.len()
    }

    /// Stops the threads after their current tasks. Queued tasks are dropped, which closes their reply
    /// channels. Some SQLite calls cannot be interrupted, so a thread that still runs after `STOP` is left
    /// running.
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
                "some statements did not stop in time; shutting down without them"
            );
        }
    }
}

impl Shared {
    /// INVARIANT: a task that is queued behind long ones waits for [`WATCHDOG_DELAY`], not for the next check
    /// for heavy tasks. Tested by `a_task_behind_long_ones_does_not_wait_for_the_next_watchdog_check` and
    /// `a_task_that_needs_a_new_thread_does_not_wait_for_the_next_watchdog_check`.
    fn make_ready(&self, lane: Arc<Lane>) {
        let state = &mut *self.state.lock();
        state.ready.push_back(lane);
        let needed = if self.may_wake(state) && !state.asleep.is_empty() {
            Shared::call_one(state);
            // The task may turn out to be heavy.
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

    /// The watchdog's loop. While tasks wait, it wakes threads to replace those with long tasks. While tasks
    /// run, it lowers the priority of heavy ones and detects stuck ones.
    fn run_watchdog(self: Arc<Self>) {
        let mut state = self.state.lock();
        let (mut last_busy, mut looked) = (Instant::now(), Instant::now());
        let mut was_called = false;
        while !state.stopped {
            let now = Instant::now();
            // A thread that has just taken a task is awake but not yet busy. Nothing would wake the watchdog
            // for that task again.
            let is_busy = !state.ready.is_empty() || state.awake > 0 || self.busy.load(Ordering::Relaxed) > 0;
            if is_busy {
                last_busy = now;
            } else if now - last_busy >= WATCHDOG_IDLE_TIMEOUT {
                state.watch = Watch::Asleep;
                self.watchdog.wait(&mut state);
                last_busy = Instant::now();
                continue;
            }
            // Also poll often after a notification whose task has already started. Otherwise every short task
            // might notify the watchdog again.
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

    /// Starts a thread if a task finds none free and some threads are only waiting for the object store.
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

    /// Lowers the priority of threads with heavy tasks, and detaches them.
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

    /// Fails the requests that wait for a stuck task or behind it, and writes its thread off.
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

    /// Replaces a thread in the pool, unless it is already detached. Returns `None` if that is not possible.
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
            worker.id = Some(thread_id());
            worker.stopwatch = Arc::clone(&stopwatch);
        }
        let bed = Arc::new(Condvar::new());
        while let Some(lane) = self.next(thread, &bed) {
            if let Some(Task { run, waiter }) = lane.pop() {
                self.busy.fetch_add(1, Ordering::Relaxed);
                stopwatch.during(&lane, waiter, || {
                    // A panic in one request must not remove the thread from the pool.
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

    /// Waits for the next lane with a task. Returns `None` if the thread must exit.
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
            // `call_one` pops this entry and counts the thread as awake. This condvar has no spurious
            // wakeups.
            bed.wait(&mut state);
        }
    }
}

impl State {
    /// Finds the worker with this thread id, and its number.
    fn worker(&mut self, id: Pid) -> Option<(usize, &mut Worker)> {
        let mut workers = self.workers.iter_mut().map(|(number, worker)| (*number, worker));
        workers.find(|(_, worker)| worker.id == Some(id))
    }

    /// Records the end of a thread's task. Returns `Break` if the thread was demoted or written off, and must
    /// exit.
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
            // The thread exits by itself and is not joined.
            self.joins.remove(&thread);
            self.workers.remove(&thread);
            return ControlFlow::Break(());
        }
        self.awake += 1;
        ControlFlow::Continue(())
    }

    /// Writes a thread off if it is demoted, and so already has a replacement. This frees a place among the
    /// detached threads.
    ///
    /// INVARIANT: a stuck statement takes neither a thread from other databases nor a place among the
    /// detached threads. Tested by `a_stuck_statement_leaves_other_databases_their_threads`.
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
        // For the pool's accounting, the task has ended.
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

#[cfg(target_os = "linux")]
fn thread_id() -> Pid {
    rustix::thread::gettid()
}

/// A number that is unique to the current thread, and too large to name a process.
///
/// LIMIT: only Linux has [`cpu_time`], so on other systems the watchdog finds no heavy or stuck tasks.
#[cfg(not(target_os = "linux"))]
fn thread_id() -> Pid {
    use std::sync::atomic::AtomicI32;
    static NEXT: AtomicI32 = AtomicI32::new(1 << 30);
    thread_local! {
        static OWN: i32 = NEXT.fetch_add(1, Ordering::Relaxed);
    }
    Pid::from_raw(OWN.with(|own| *own)).expect("the number is positive")
}

/// Lowers one thread's priority. On Linux the nice value is per thread, and the kernel clamps it to the
/// maximum.
fn be_nicer(thread: Pid) -> rustix::io::Result<()> {
    setpriority_process(Some(thread), getpriority_process(Some(thread))? + NICER)
}

/// The CPU time that a thread of this process has used, according to the scheduler.
fn cpu_time(thread: Pid) -> Option<Duration> {
    // The fields of schedstat are run time (ns), time waiting for a core (ns) and time slices. See proc(5).
    let path = format!("/proc/self/task/{}/schedstat", thread.as_raw_nonzero());
    let text = std::fs::read_to_string(path).ok()?;
    let nanoseconds = text.split_ascii_whitespace().next()?.parse().ok()?;
    Some(Duration::from_nanos(nanoseconds))
}

#[cfg(test)]
mod tests;
