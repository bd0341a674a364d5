//! The archiver's assent to a materialization.
//!
//! Two copies of a data directory each have a quorum, and the same bases; only the archive tells whose history counts. The other's pages
//! in a base would become part of the next checkpoint. To archive every version before it is materialized would cost an object for each
//! materialization; so one that has just put an object of its own is believed for a moment.
//!
//! LIMIT: where the archive fails, or takes longer than [`WAIT`], materializations go on without it.

use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// How long an object says that the archive's history is this member's: two intervals, so that a busy group never waits.
const MOMENT: Duration = Duration::from_secs(2);

/// How long a materialization waits for the archiver.
const WAIT: Duration = Duration::from_secs(5);

/// Given to all, until an archiver withdraws it.
#[derive(Debug)]
pub struct FencingCheck {
    given: watch::Sender<Given>,
    wanted: Notify,
}

#[derive(Debug)]
struct Given {
    /// To what entries before this index have made.
    below: u64,
    /// To everything, until then.
    until: Instant,
}

impl FencingCheck {
    pub(super) fn new() -> FencingCheck {
        let (below, until) = (u64::MAX, Instant::now());
        FencingCheck {
            given: watch::Sender::new(Given { below, until }),
            wanted: Notify::new(),
        }
    }

    /// Waits until the archiver has looked at the log up to `index`, if that is needed. By then it has retired a group that has forked.
    pub async fn wait(&self, index: u64) {
        let is_given = |given: &Given| index < given.below || Instant::now() < given.until;
        if !is_given(&self.given.borrow()) {
            self.wanted.notify_one();
            let mut given = self.given.subscribe();
            let _ = tokio::time::timeout(WAIT, given.wait_for(is_given)).await;
        }
    }

    /// Makes the archiver look at the log now instead of at its next interval.
    pub fn wake_archiver(&self) {
        self.wanted.notify_one();
    }

    /// Ends when somebody waits.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// From now on it is given to what the entries before this index have made.
    pub(crate) fn give_below(&self, below: u64) {
        self.given.send_modify(|given| given.below = below);
    }

    /// And to everything, for a moment.
    pub(crate) fn give_for_a_moment(&self) {
        self.given
            .send_modify(|given| given.until = Instant::now() + MOMENT);
    }
}
