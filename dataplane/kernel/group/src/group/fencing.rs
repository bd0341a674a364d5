//! The [`FencingCheck`] keeps a forked copy of a group from writing to its bases.
//!
//! Two copies of a data directory each have a quorum and share the same bases. Only the archive decides whose
//! history counts. Pages that the losing copy writes to a base would become part of the next checkpoint, so a
//! materialization first waits for the archiver. Archiving every version first would cost one object per
//! materialization. Instead, a member that has just archived an object of its own is trusted for a short
//! time.
//!
//! LIMIT: if archiving fails or takes longer than [`WAIT`], materializations proceed without the check.

use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// How long an archived object vouches for this member's history. Two intervals, so that a busy group never
/// waits.
const MOMENT: Duration = Duration::from_secs(2);

/// How long a materialization waits for the archiver.
const WAIT: Duration = Duration::from_secs(5);

/// Permits materializations. All are permitted until an archiver starts.
#[derive(Debug)]
pub struct FencingCheck {
    given: watch::Sender<Given>,
    wanted: Notify,
}

#[derive(Debug)]
struct Given {
    /// Changes from entries before this index may be materialized.
    below: u64,
    /// Until this time, all changes may be materialized.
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

    /// Waits, if necessary, until the archiver has checked the log up to `index`. By then the archiver has
    /// retired a member that has forked.
    pub async fn wait(&self, index: u64) {
        let is_given = |given: &Given| index < given.below || Instant::now() < given.until;
        if !is_given(&self.given.borrow()) {
            self.wanted.notify_one();
            let mut given = self.given.subscribe();
            let _ = tokio::time::timeout(WAIT, given.wait_for(is_given)).await;
        }
    }

    /// Makes the archiver poll the log now instead of at its next interval.
    pub fn wake_archiver(&self) {
        self.wanted.notify_one();
    }

    /// Completes when the archiver is asked to poll.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Permits materializing the changes from entries before `below`.
    pub(crate) fn give_below(&self, below: u64) {
        self.given.send_modify(|given| given.below = below);
    }

    /// Permits all materializations for one [`MOMENT`].
    pub(crate) fn give_for_a_moment(&self) {
        self.given
            .send_modify(|given| given.until = Instant::now() + MOMENT);
    }
}
