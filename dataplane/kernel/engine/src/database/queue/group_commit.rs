//! The group-commit window: a proposal waits until its event loop has run the other ready tasks.
//!
//! A busy event loop has many requests ready at once, and sends their replies only after it has run them all.
//! Proposing each write separately would hardly speed up its reply, and on three nodes an entry costs ten
//! times as much as the SQL. So the first write of an entry opens a [`GroupCommitWindow`], which closes when
//! the loop has finished its current round of tasks. There is no timer: on an idle loop it closes at once.
//!
//! INVARIANT: the task that owns a window always closes it, even if the task never runs. Tested by
//! `a_loop_that_ends_leaves_no_entry_waiting`.
//! LIMIT: if a round lasts longer than `merge_time`, the window holds the entry only until the next write
//! arrives or a proposal completes.

use super::propose::LIGHT;
use super::{Queue, State};
use orion_core::contention;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// This many requests amortize the cost of an entry. Beyond it, the disk should work in parallel with the
/// loop.
const REQUESTS_ENOUGH: usize = 32;

/// While this guard exists, the queue's next entry waits for more writes.
struct GroupCommitWindow(Arc<Queue>);

impl State {
    /// Whether the window holds back the pending batch. A large batch is not held, because the event loop
    /// would then have to build its entry.
    pub(super) fn is_held(&self) -> bool {
        self.is_window_open
            && self.head.pending_requests < REQUESTS_ENOUGH
            && self.head.pending_bytes <= LIGHT
    }

    /// Called when a request is queued. Returns true if a window was opened, in which case the caller must
    /// call [`Queue::close_window_after_round`].
    pub(super) fn open_group_commit_window(&mut self, merge_time: Duration) -> bool {
        if contention::is_uncontended() {
            return false;
        }
        let now = Instant::now();
        // If writes are rare, no second one will arrive, and a window costs a task and a system call.
        let is_busy = self
            .last_write
            .replace(now)
            .is_some_and(|at| now - at < merge_time);
        let begins = is_busy && !self.is_window_open && self.head.pending.is_none();
        self.is_window_open |= begins;
        begins
    }
}

impl Queue {
    /// Spawns the task that closes the window. The caller must not hold the queue's lock, because a runtime
    /// that has shut down drops the task immediately.
    pub(super) fn close_window_after_round(self: &Arc<Self>) {
        let window = GroupCommitWindow(Arc::clone(self));
        tokio::spawn(async move {
            // Resumes after the runtime has run the tasks that were ready.
            tokio::task::yield_now().await;
            drop(window);
        });
    }
}

impl Drop for GroupCommitWindow {
    fn drop(&mut self) {
        self.0.state.lock().is_window_open = false;
        self.0.drive_inline();
    }
}
