//! Inline execution of one group's openraft tasks by the thread that is waiting for them.
//!
//! An entry passes through three tasks in sequence: Raft's core, which makes it durable, the state machine,
//! and the core again. tokio wakes another CPU whenever two tasks are ready. On an idle machine, each wake-up
//! costs as much as all the work of a short insert except its fdatasync. The proposer of an uncontended entry
//! therefore runs the tasks itself ([`Tasks::run_inline`]) and wakes no other thread. This is flat combining
//! applied to tasks (Hendler, Incze, Shavit, Tzafrir: "Flat combining and the synchronization-parallelism
//! tradeoff", 2010).
//!
//! Each task remains a tokio task, which openraft joins and tokio runs at all other times. Its future is in a
//! [`Shared`] that both sides can poll:
//!
//! - A wake-up marks the task as ready, and reaches tokio only if no inline run is active.
//! - An inline run polls ready tasks for up to [`INLINE_ROUNDS_MAX`] rounds and leaves the rest to tokio.
//!
//! INVARIANT: no wake-up is lost. A waker sets the ready flag before it checks for an inline run, and an
//! inline run clears its own flag before it checks for ready tasks. Tested by
//! `every_task_ends_whichever_thread_runs_it`.

use arc_swap::ArcSwap;
use futures::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Maximum polling rounds of an inline run. An entry needs three or four, but other proposers can keep adding
/// work. The limit is a count and not a time, so that simulations are deterministic.
const INLINE_ROUNDS_MAX: usize = 16;

thread_local! {
    /// The group whose task is running on this thread.
    static CURRENT: RefCell<Option<Tasks>> = const { RefCell::new(None) };
    /// The group that this thread is running inline.
    static RUNNING_INLINE: RefCell<Option<Tasks>> = const { RefCell::new(None) };
}

/// The tasks of one group.
#[derive(Clone)]
pub struct Tasks(Arc<Group>);

struct Group {
    /// A thread is running the ready tasks inline.
    is_running_inline: AtomicBool,
    tasks: ArcSwap<Vec<Arc<dyn Task>>>,
    /// The runtime that the tasks belong to.
    runtime: Handle,
}

/// A task with its output type erased.
trait Task: Send + Sync {
    fn is_ready(&self) -> bool;
    /// Runs it once if it is ready.
    fn run(self: Arc<Self>) -> bool;
    /// Lets tokio run it.
    fn hand_back(&self);
}

/// A future that both its tokio task and an inline run can poll.
struct Shared<F: Future> {
    group: Tasks,
    is_ready: AtomicBool,
    stage: Mutex<Stage<F>>,
    /// The waker of the tokio task.
    waker: AtomicWaker,
}

enum Stage<F: Future> {
    Running(Pin<Box<F>>),
    Ended(std::thread::Result<F::Output>),
    /// The output has been taken.
    Over,
}

impl std::fmt::Debug for Tasks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tasks").finish_non_exhaustive()
    }
}

impl Default for Tasks {
    fn default() -> Tasks {
        Tasks::new()
    }
}

impl Tasks {
    /// Creates an empty set of tasks on the current runtime.
    pub fn new() -> Tasks {
        Tasks(Arc::new(Group {
            is_running_inline: AtomicBool::new(false),
            tasks: ArcSwap::default(),
            runtime: Handle::current(),
        }))
    }

    /// Runs `future`; what it spawns by [`spawn`] belongs to these tasks, and so does what those spawn.
    pub async fn scope<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|context| self.enter(|| future.as_mut().poll(context))).await
    }

    fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _left = Left(CURRENT.replace(Some(self.clone())));
        work()
    }

    /// Calls `begin`, then runs the tasks that become ready on this thread.
    pub fn run_inline<T>(&self, begin: impl FnOnce() -> T) -> T {
        // Raft's own callbacks also propose, and must not start a nested run. Only one thread runs inline at
        // a time.
        let is_inside = CURRENT.with_borrow(Option::is_some);
        if is_inside || self.0.is_running_inline.swap(true, SeqCst) {
            return begin();
        }
        let _runtime = self.0.runtime.enter();
        RUNNING_INLINE.set(Some(self.clone()));
        let _inline_run = InlineRun;
        let begun = begin();
        let _ =
            (0..INLINE_ROUNDS_MAX).all(|_| RUNNING_INLINE.with_borrow(Option::is_some) && self.run_ready());
        begun
    }

    /// False if nothing was ready.
    fn run_ready(&self) -> bool {
        let tasks = self.0.tasks.load();
        // Visit every task, because running one may make the next ready.
        let ran = tasks.iter().filter(|task| Arc::clone(task).run());
        ran.count() > 0
    }

    fn add(&self, task: Arc<dyn Task>) {
        self.0.tasks.rcu(|tasks| {
            let mut tasks = Vec::clone(tasks);
            tasks.push(Arc::clone(&task));
            tasks
        });
    }

    fn remove(&self, task: &Arc<dyn Task>) {
        self.0.tasks.rcu(|tasks| {
            let mut tasks = Vec::clone(tasks);
            tasks.retain(|other| !Arc::ptr_eq(other, task));
            tasks
        });
    }
}

/// Restores the previous group when [`Tasks::enter`] returns.
struct Left(Option<Tasks>);

impl Drop for Left {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Ends this thread's inline run, if any, and returns the ready tasks to tokio. A task calls it before slow
/// work, so that the other tasks are not delayed. Returns whether a run was active.
pub fn end_inline_run() -> bool {
    let Some(inline_tasks) = RUNNING_INLINE.take() else {
        return false;
    };
    inline_tasks.0.is_running_inline.store(false, SeqCst);
    let tasks = inline_tasks.0.tasks.load();
    let ready = tasks.iter().filter(|task| task.is_ready());
    ready.for_each(|task| task.hand_back());
    true
}

struct InlineRun;

impl Drop for InlineRun {
    fn drop(&mut self) {
        end_inline_run();
    }
}

/// Spawns a task for openraft. It joins the group of the spawning task, if there is one.
pub(super) fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let Some(group) = CURRENT.with_borrow(Clone::clone) else {
        return tokio::spawn(future);
    };
    let task = Arc::new(Shared {
        group: group.clone(),
        is_ready: AtomicBool::new(true),
        stage: Mutex::new(Stage::Running(Box::pin(future))),
        waker: AtomicWaker::new(),
    });
    group.add(Arc::clone(&task) as _);
    let own = Own(task);
    tokio::spawn(own)
}

impl<F> Shared<F>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    /// Polls the future if it is ready. Returns false if it was not ready or another thread is polling it.
    fn poll(self: &Arc<Self>, poll: impl FnOnce(Pin<&mut F>, &mut Context<'_>) -> Poll<F::Output>) -> bool {
        let Some(mut stage) = self.stage.try_lock() else {
            return false;
        };
        let Stage::Running(future) = &mut *stage else {
            return false;
        };
        if !self.is_ready.swap(false, SeqCst) {
            self.let_go(stage);
            return false;
        }
        let waker = Waker::from(Arc::clone(self));
        let future = future.as_mut();
        let polled = self.group.enter(|| {
            catch_unwind(AssertUnwindSafe(|| {
                poll(future, &mut Context::from_waker(&waker))
            }))
        });
        let ended = match polled {
            Ok(Poll::Pending) => {
                self.let_go(stage);
                return true;
            }
            Ok(Poll::Ready(output)) => Ok(output),
            Err(panic) => Err(panic),
        };
        let future = std::mem::replace(&mut *stage, Stage::Ended(ended));
        drop(stage);
        // Dropping the future may spawn or wake tasks.
        self.group.enter(|| drop(future));
        self.waker.wake();
        true
    }

    /// Unlocks the task and wakes it if it is ready. Another thread may have skipped it while it was locked,
    /// or an inline run may have ended meanwhile.
    fn let_go(&self, stage: MutexGuard<'_, Stage<F>>) {
        drop(stage);
        if self.is_ready() && !self.group.0.is_running_inline.load(SeqCst) {
            self.waker.wake();
        }
    }
}

impl<F> Task for Shared<F>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn is_ready(&self) -> bool {
        self.is_ready.load(SeqCst)
    }

    fn run(self: Arc<Self>) -> bool {
        // Bypass the calling task's tokio budget. Once that is used up, channels would appear empty.
        self.is_ready() && self.poll(|future, context| pin!(tokio::task::unconstrained(future)).poll(context))
    }

    fn hand_back(&self) {
        self.waker.wake();
    }
}

impl<F> Wake for Shared<F>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_ready.store(true, SeqCst);
        if !self.group.0.is_running_inline.load(SeqCst) {
            self.waker.wake();
        }
    }
}

/// tokio's task.
struct Own<F>(Arc<Shared<F>>)
where
    F: Future + Send + 'static,
    F::Output: Send + 'static;

impl<F> Future for Own<F>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let task = &self.0;
        task.waker.register(context.waker());
        task.poll(|future, context| future.poll(context));
        // If another thread holds the lock, it checks again when it is done and wakes this task.
        let stage = task.stage.try_lock();
        let ended = stage.filter(|stage| matches!(**stage, Stage::Ended(_)));
        match ended.map(|mut stage| std::mem::replace(&mut *stage, Stage::Over)) {
            Some(Stage::Ended(Ok(output))) => Poll::Ready(output),
            Some(Stage::Ended(Err(panic))) => resume_unwind(panic),
            _ => Poll::Pending,
        }
    }
}

/// Drops the future even if the runtime shuts down first, because the future may keep the group alive.
impl<F> Drop for Own<F>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn drop(&mut self) {
        let task: Arc<dyn Task> = Arc::clone(&self.0) as _;
        self.0.group.remove(&task);
        let stage = std::mem::replace(&mut *self.0.stage.lock(), Stage::Over);
        drop(stage);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::sync::mpsc;

    /// Far longer than anything here takes.
    const TIMEOUT: Duration = Duration::from_secs(30);

    type Asked = (u64, mpsc::UnboundedSender<u64>);

    /// A chain of tasks in which each forwards a message and the last one replies.
    async fn chain(tasks: &Tasks, length: usize) -> mpsc::UnboundedSender<Asked> {
        tasks
            .scope(async {
                let (mut first, mut receiver) = mpsc::unbounded_channel::<Asked>();
                spawn(async move {
                    while let Some((number, reply)) = receiver.recv().await {
                        let _ = reply.send(number + 1);
                    }
                });
                for _ in 1..length {
                    let (sender, mut receiver) = mpsc::unbounded_channel::<Asked>();
                    let next = std::mem::replace(&mut first, sender);
                    spawn(async move {
                        while let Some((number, reply)) = receiver.recv().await {
                            let _ = next.send((number + 1, reply));
                        }
                    });
                }
                first
            })
            .await
    }

    /// Runs on one thread, because another thread that is polling a task would deliver the reply later.
    #[tokio::test]
    async fn an_inline_run_has_the_answer_when_it_returns() {
        let tasks = Tasks::new();
        let first = chain(&tasks, 5).await;
        let (reply, mut answers) = mpsc::unbounded_channel();
        // Until each has run once.
        first.send((0, reply.clone())).expect("the chain is there");
        assert_eq!(answers.recv().await, Some(5));
        for number in 0..1000 {
            tasks
                .run_inline(|| first.send((number, reply.clone())))
                .expect("sent");
            assert_eq!(answers.try_recv(), Ok(number + 5));
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn every_task_ends_whichever_thread_runs_it() {
        let tasks = Tasks::new();
        let first = chain(&tasks, 7).await;
        let askers = (0..8).map(|asker| {
            let (tasks, first) = (tasks.clone(), first.clone());
            tokio::spawn(async move {
                let (reply, mut answers) = mpsc::unbounded_channel();
                for number in 0..5000 {
                    let asked = (number, reply.clone());
                    let sent = match (asker + number) % 3 {
                        0 => first.send(asked),
                        _ => tasks.run_inline(|| first.send(asked)),
                    };
                    sent.expect("the chain is there");
                    let answer = tokio::time::timeout(TIMEOUT, answers.recv()).await;
                    assert_eq!(answer.expect("no wake-up is lost"), Some(number + 7));
                }
            })
        });
        for asked in futures::future::join_all(askers).await {
            asked.expect("no panic");
        }
        drop(first);
        let all_over = async {
            while !tasks.0.tasks.load().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        let in_time = tokio::time::timeout(TIMEOUT, all_over).await;
        in_time.expect("tasks that ended are forgotten");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_task_that_is_woken_while_it_takes_long_runs_again() {
        let tasks = Tasks::new();
        let (sender, mut receiver) = mpsc::unbounded_channel::<std::sync::mpsc::Receiver<()>>();
        let (reply, mut answers) = mpsc::unbounded_channel();
        let spawning = async {
            spawn(async move {
                while let Some(until) = receiver.recv().await {
                    end_inline_run();
                    // Like a large commit during an inline run.
                    let _ = reply.send("begun");
                    let _ = until.recv();
                    let _ = reply.send("over");
                    // Waits for what came meanwhile, whose wake-up was for the poll that goes on.
                    tokio::task::yield_now().await;
                }
            });
        };
        tasks.scope(spawning).await;
        tokio::task::yield_now().await;
        let (first, until_first) = std::sync::mpsc::channel();
        let (second, until_second) = std::sync::mpsc::channel();
        let (inline_runner, asks) = (tasks.clone(), sender.clone());
        let running_inline = std::thread::spawn(move || inline_runner.run_inline(|| asks.send(until_first)));
        assert_eq!(answers.recv().await, Some("begun"));
        sender.send(until_second).expect("the task is there");
        drop((first, second));
        for expected in ["over", "begun", "over"] {
            let answer = tokio::time::timeout(TIMEOUT, answers.recv()).await;
            assert_eq!(answer.expect("no wake-up is lost"), Some(expected));
        }
        assert!(running_inline.join().expect("no panic").is_ok());
    }

    #[tokio::test]
    async fn a_panic_belongs_to_its_task_whichever_thread_ran_it() {
        let tasks = Tasks::new();
        let (sender, mut receiver) = mpsc::unbounded_channel::<()>();
        let mut task = None;
        let spawning = async {
            task = Some(spawn(async move {
                receiver.recv().await;
                panic!("as it should be");
            }));
        };
        tasks.scope(spawning).await;
        tokio::task::yield_now().await;
        tasks.run_inline(|| sender.send(())).expect("the task is there");
        let ended = task.expect("it was spawned").await;
        assert!(ended.expect_err("it panicked").is_panic());
    }
}
