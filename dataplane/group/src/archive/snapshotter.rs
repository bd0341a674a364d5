//! Puts a snapshot of a group into its archive when the archiver finds that one is due.
//!
//! It has a task of its own, because a large snapshot is uploaded for minutes, and where the disk has no room for a local one it takes
//! a minute to find out: the archiver goes on meanwhile, and a second of the log is all that a loss of the disks would cost. Only behind
//! a gap, where the chain is of no use without a snapshot, the archiver makes one itself and waits for it.
//!
//! INVARIANT: nothing depends on when a snapshot arrives. The checkpoints that it names may be given up before: the chain
//! behind it names those that took their place. Nothing of the chain goes or is merged for a snapshot that is not there
//! ([`maintenance`](super::maintenance)), and a group's log is let go by what is in the chain alone.
//! CRASH: an order ends with its task; whoever leads next looks how old the newest snapshot is.

use super::chain::Chain;
use super::{Counters, Error, snapshots};
use crate::group::{self, Group};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Pause after a failure: each attempt may write as much as there is room for.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// The same where no majority answered: nothing was written.
const UNCONFIRMED_RETRY_AFTER: Duration = Duration::from_secs(5);

/// Makes the snapshots of one group that are ordered, one at a time.
#[derive(Clone)]
pub struct Snapshotter {
    pub(super) group: Arc<Group>,
    pub(super) chain: Chain,
    pub(super) counters: Arc<Counters>,
    pub(super) order: Arc<Order>,
    /// Whom to tell that there is another one.
    pub(super) made: Arc<Notify>,
}

/// What the archiver wants.
#[derive(Default)]
pub(super) struct Order {
    placed: Notify,
    is_open: AtomicBool,
}

impl Snapshotter {
    /// Makes what is ordered, until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        while stop
            .run_until_cancelled(self.order.placed.notified())
            .await
            .is_some()
        {
            while let Some(Err(error)) = stop.run_until_cancelled(self.once()).await {
                self.counters.failures.fetch_add(1, Relaxed);
                tracing::warn!(group = %self.group.name, "the log archive goes on without a new snapshot, which is tried again: {}", error_chain::text(&error));
                let pause = match error {
                    Error::Group(group::Error::NotLeader) => UNCONFIRMED_RETRY_AFTER,
                    _ => RETRY_AFTER,
                };
                stop.run_until_cancelled(tokio::time::sleep(pause)).await;
            }
        }
    }

    /// Wants a snapshot.
    pub(super) fn order(&self) {
        self.order.is_open.store(true, Relaxed);
        self.order.placed.notify_one();
    }

    /// One was ordered, and is not there yet.
    pub fn is_ordered(&self) -> bool {
        self.order.is_open.load(Relaxed)
    }

    /// Makes the one that is ordered now.
    pub async fn once(&self) -> Result<(), Error> {
        // Whoever leads by now orders its own.
        if self.group.serves() {
            let taken_at_ms = now_ms();
            // INVARIANT: all that was acknowledged before that time is in it, which a leader that is cut off cannot say. Tested by
            // `a_leader_that_nobody_confirms_opens_no_base_and_archives_no_snapshot`.
            self.group.catch_up(false).await?;
            self.make_as_of(taken_at_ms).await?;
            self.made.notify_one();
        }
        self.order.is_open.store(false, Relaxed);
        Ok(())
    }

    /// Makes a snapshot of what is applied; answers the index behind it.
    ///
    /// LIMIT: also without a quorum, because nothing behind a gap is archived without it. Its time may then be later than what a successor
    /// has acknowledged.
    pub(super) async fn make(&self) -> Result<u64, Error> {
        self.make_as_of(now_ms()).await
    }

    async fn make_as_of(&self, taken_at_ms: u64) -> Result<u64, Error> {
        self.group.snapshot().await?;
        let (file, index) = self.group.snapshot_file()?;
        snapshots::upload(
            &self.chain.store,
            &self.chain.archive_id,
            file,
            index,
            taken_at_ms,
        )
        .await?;
        self.counters.snapshots.fetch_add(1, Relaxed);
        Ok(index + 1)
    }
}
