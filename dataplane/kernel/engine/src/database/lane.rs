//! A [`Lane`] is a queue of tasks that share a limit on SQL threads, such as the reads of one database. It
//! keeps them from occupying the whole pool in `threads.rs`.
//!
//! LIMIT: the number of running tasks and the number of waiting tasks.

use super::Error;
use super::wait_queue::WaitQueue;
use orion_api::Code;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Tasks that share a limit.
pub(crate) struct Lane {
    running_max: usize,
    waiting_max: usize,
    state: Mutex<State>,
}

impl std::fmt::Debug for Lane {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lane")
            .field("running_max", &self.running_max)
            .finish_non_exhaustive()
    }
}

#[derive(Default)]
struct State {
    tasks: WaitQueue<Task>,
    /// Running tasks, plus the lane's entries in the pool's ready queue.
    running: usize,
    /// Those of them that are stuck (`overrun.rs`).
    stuck: usize,
}

/// Work for a thread.
pub(super) struct Task {
    pub(super) run: Box<dyn FnOnce() + Send>,
    /// The channel to its [`Awaited`], if it has one.
    pub(super) waiter: Option<oneshot::Sender<Dismissal>>,
}

/// A task's place in its lane.
pub(super) struct Joined {
    pub(super) place: u64,
    /// One more of the lane's tasks may run: the caller is to ask for a thread.
    pub(super) needs_thread: bool,
}

/// Why a task returns no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Dismissal {
    #[error("too many requests are waiting for this database")]
    Full,
    #[error(
        "nothing was done: all of this database's threads on this node are running statements that are far past their time limit and that SQLite cannot interrupt; wait for them to finish, or restart the node"
    )]
    Blocked,
    #[error(
        "a statement ran far past its time limit (limits.statement_time_ms) and SQLite cannot interrupt it; nothing was applied, and its transaction has ended"
    )]
    Stuck,
    #[error(
        "a statement ran far past its time limit (limits.statement_time_ms) and SQLite cannot interrupt it; earlier commits of the request may or may not be applied"
    )]
    StuckAfterCommit,
}

impl From<Dismissal> for Error {
    fn from(why: Dismissal) -> Error {
        let code = match why {
            Dismissal::Full | Dismissal::Blocked => Code::Overloaded,
            Dismissal::Stuck => Code::TransactionTimeout,
            Dismissal::StuckAfterCommit => Code::CommitUnknown,
        };
        Error::new(code, why.to_string())
    }
}

/// Held by the client of a task. Dropping it removes the task from the lane if it has not started.
#[must_use = "the task is dropped with it"]
pub(crate) struct Awaited {
    pub(super) lane: Arc<Lane>,
    pub(super) place: u64,
    pub(super) dismissal: oneshot::Receiver<Dismissal>,
}

impl Awaited {
    /// Waits for the task's result. Returns `None` if the task was dropped silently, as at shutdown.
    pub(super) async fn answer<T>(mut self, answer: oneshot::Receiver<T>) -> Result<Option<T>, Dismissal> {
        let answered = tokio::select! {
            answered = answer => answered.ok(),
            Ok(why) = &mut self.dismissal => return Err(why),
        };
        // A dismissal is sent first, but both may have arrived by now.
        self.dismissal.try_recv().map_or(Ok(answered), Err)
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        // Drop the task outside the lock.
        let task = self.lane.state.lock().tasks.leave(self.place);
        drop(task);
    }
}

/// As long as this lives, one of the lane's tasks is stuck.
#[derive(Debug)]
pub(super) struct Blockage(Arc<Lane>);

impl Drop for Blockage {
    fn drop(&mut self) {
        self.0.state.lock().stuck -= 1;
    }
}

impl Lane {
    /// A lane that may use `running_max` threads at once.
    pub(crate) fn new(running_max: usize, waiting_max: usize) -> Arc<Lane> {
        Arc::new(Lane {
            running_max,
            waiting_max,
            state: Mutex::default(),
        })
    }

    pub(super) fn join(&self, task: Task) -> Result<Joined, Dismissal> {
        let state = &mut *self.state.lock();
        if state.stuck >= self.running_max {
            return Err(Dismissal::Blocked);
        }
        if state.tasks.len() >= self.waiting_max {
            return Err(Dismissal::Full);
        }
        let needs_thread = state.running < self.running_max;
        state.running += usize::from(needs_thread);
        Ok(Joined {
            place: state.tasks.join(task),
            needs_thread,
        })
    }

    /// Takes the next task, for a thread that was assigned to the lane. Returns `None` if its client has
    /// left.
    pub(super) fn pop(&self) -> Option<Task> {
        self.state.lock().tasks.pop()
    }

    /// Called when that thread has finished. Returns true if the caller must request another thread.
    pub(super) fn goes_on(&self) -> bool {
        let state = &mut *self.state.lock();
        let goes_on = !state.tasks.is_empty();
        state.running -= usize::from(!goes_on);
        goes_on
    }

    /// One of its tasks is stuck. [`Lane::dismiss_if_blocked`] must follow.
    pub(super) fn block(self: &Arc<Self>) -> Blockage {
        self.state.lock().stuck += 1;
        Blockage(Arc::clone(self))
    }

    /// Drops the waiting tasks if all running ones are stuck. The caller must hold no lock, because dropping
    /// a task may queue others.
    ///
    /// INVARIANT: no request waits for a thread that may be stuck for days. Tested by
    /// `a_request_that_would_wait_behind_stuck_statements_is_refused`.
    pub(super) fn dismiss_if_blocked(&self) {
        let mut state = self.state.lock();
        if state.stuck < self.running_max {
            return;
        }
        let dismissed: Vec<Task> = std::iter::from_fn(|| state.tasks.pop()).collect();
        drop(state);
        for Task { run, waiter } in dismissed {
            if let Some(waiter) = waiter {
                // Send this before dropping the task closes its result channel.
                let _ = waiter.send(Dismissal::Blocked);
            }
            drop(run);
        }
    }

    /// True if no task runs or waits.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().running == 0
    }

    /// Tasks that wait.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.state.lock().tasks.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiters_are_dismissed_only_when_all_running_tasks_are_stuck() {
        let lane = Lane::new(2, 10);
        let join = || {
            let (waiter, dismissal) = oneshot::channel();
            let (run, waiter) = (Box::new(|| ()), Some(waiter));
            lane.join(Task { run, waiter }).map(|_| dismissal)
        };
        let [_, _, mut third] = [(); 3].map(|()| join().expect("there is room"));
        let _running = [lane.pop(), lane.pop()];
        let _first = lane.block();
        lane.dismiss_if_blocked();
        assert_eq!(lane.waiting(), 1);
        let second = lane.block();
        lane.dismiss_if_blocked();
        assert_eq!((third.try_recv(), lane.waiting()), (Ok(Dismissal::Blocked), 0));
        assert_eq!(join().err(), Some(Dismissal::Blocked));
        drop(second);
        assert!(join().is_ok());
    }
}
