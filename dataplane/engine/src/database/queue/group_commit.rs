//! An entry waits for the end of its event loop's round.
//!
//! A busy loop has many requests ready at once, and comes to their answers only when it has run them all. Writes that are proposed one by one
//! meanwhile are hardly answered sooner, and each pays for an entry, which on three nodes costs ten times its SQL. So the first write of an entry
//! keeps it open until the loop has run what else is ready. There is no timer: on a loop with nothing else to do that is at once.
//!
//! INVARIANT: an entry is held only by a task that lets it go, also if it never runs. Tested by `a_loop_that_ends_leaves_no_entry_waiting`.
//! LIMIT: a round that lasts longer than `merge_time` holds it only until the next write comes, or an entry lands.

use super::propose::LIGHT;
use super::{Queue, State};
use orion_core::contention;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// So many share the cost of an entry well enough; its disk may as well work while the loop does.
const REQUESTS_ENOUGH: usize = 32;

/// While there is one, the queue's next entry waits for more.
struct GroupCommitWindow(Arc<Queue>);

impl State {
    /// Whether what is merged waits for the end of a round. Not what is large: the loop would have to make its entry.
    pub(super) fn is_held(&self) -> bool {
        self.is_window_open
            && self.head.pending_requests < REQUESTS_ENOUGH
            && self.head.pending_bytes <= LIGHT
    }

    /// A request of this loop joins the line. True if an entry waits from now on: [`Queue::close_window_after_round`] must follow.
    pub(super) fn open_group_commit_window(&mut self, merge_time: Duration) -> bool {
        if contention::is_uncontended() {
            return false;
        }
        let now = Instant::now();
        // Where writes are rare no other will come, and waiting costs a task and a system call.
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
    /// Not under the lock: a loop that has ended drops the task at once.
    pub(super) fn close_window_after_round(self: &Arc<Self>) {
        let window = GroupCommitWindow(Arc::clone(self));
        tokio::spawn(async move {
            // Goes on when the runtime has run what was ready.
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
