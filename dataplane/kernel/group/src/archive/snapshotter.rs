//! Uploads a snapshot of a group to its archive when the archiver requests one.
//!
//! The [`Snapshotter`] has its own task. A large upload takes minutes, and on a full disk the local snapshot
//! takes a minute to fail. The archiver continues meanwhile, so losing all disks still costs only about a
//! second of the log. The archiver waits for a snapshot only after a gap, where the chain is useless without
//! one.
//!
//! INVARIANT: nothing depends on when a snapshot arrives. The checkpoints that it names may already be
//! deleted, because the chain after it names their replacements. [`maintenance`](super::maintenance) deletes
//! and merges only on the basis of completed snapshots, and log purging depends on the chain alone.
//! CRASH: a pending request is lost with its task. The next leader checks the age of the newest snapshot.

use super::chain::Chain;
use super::{Counters, Error, snapshots};
use crate::group::{self, Group};
use orion_core::error_chain;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The delay after a failure. It is long because each attempt may fill the free disk space.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// The delay after a quorum did not confirm the leader. Such an attempt has written nothing.
const UNCONFIRMED_RETRY_AFTER: Duration = Duration::from_secs(5);

/// Takes and uploads the requested snapshots of one group, one at a time.
#[derive(Clone)]
pub struct Snapshotter {
    pub(super) group: Arc<Group>,
    pub(super) chain: Chain,
    pub(super) counters: Arc<Counters>,
    pub(super) order: Arc<Order>,
    /// Wakes maintenance after each snapshot.
    pub(super) made: Arc<Notify>,
}

/// The archiver's request for a snapshot.
#[derive(Default)]
pub(super) struct Order {
    placed: Notify,
    is_open: AtomicBool,
}

impl Snapshotter {
    /// Serves snapshot requests until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        while stop
            .run_until_cancelled(self.order.placed.notified())
            .await
            .is_some()
        {
            while let Some(Err(error)) = stop.run_until_cancelled(self.once()).await {
                self.counters.failures.fetch_add(1, Relaxed);
                tracing::warn!(group = %self.group.name, "could not archive a snapshot; log archiving continues and the snapshot will be retried: {}", error_chain::text(&error));
                let pause = match error {
                    Error::Group(group::Error::NotLeader) => UNCONFIRMED_RETRY_AFTER,
                    _ => RETRY_AFTER,
                };
                stop.run_until_cancelled(tokio::time::sleep(pause)).await;
            }
        }
    }

    /// Requests a snapshot.
    pub(super) fn order(&self) {
        self.order.is_open.store(true, Relaxed);
        self.order.placed.notify_one();
    }

    /// Whether a requested snapshot is still pending.
    pub fn is_ordered(&self) -> bool {
        self.order.is_open.load(Relaxed)
    }

    /// Takes and uploads the requested snapshot now.
    pub async fn once(&self) -> Result<(), Error> {
        // If this node is no longer the leader, the new leader requests its own snapshot.
        if self.group.serves() {
            let taken_at_ms = self.chain.store.clock().latest_ms();
            // INVARIANT: the snapshot has every write acknowledged before `taken_at_ms`. A partitioned leader
            // cannot guarantee that. Tested by
            // `an_unconfirmed_leader_opens_no_base_and_archives_no_snapshot`.
            self.group.catch_up(false).await?;
            self.make_as_of(taken_at_ms).await?;
            self.made.notify_one();
        }
        self.order.is_open.store(false, Relaxed);
        Ok(())
    }

    /// Archives a snapshot of the applied state, and returns the index after it.
    ///
    /// LIMIT: this does not check for a quorum, because nothing after a gap can be archived without the
    /// snapshot. Its timestamp may therefore be later than writes that a successor has acknowledged.
    pub(super) async fn make(&self) -> Result<u64, Error> {
        self.make_as_of(self.chain.store.clock().latest_ms()).await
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
