//! Makes sure that the object store has the last state of a dropped database until its purge.
//!
//! The log archive has that state, and the tombstone holds the archive for as long as no base has it too. A
//! database that is kept for longer than the archive gets such a base, so that the archive can shrink. The
//! drop tries a flush, which is cheap. If that fails, or if a retention changes afterwards, the leader
//! reconstructs the state from the archive.

use super::LifecycleError;
use crate::database;
use crate::node::Hosted;
use orion_group::group::Database;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a drop waits for the last changes to reach the base.
const FLUSH_MAX: Duration = Duration::from_secs(20);

impl Hosted {
    /// Brings the last changes of a database that is about to be dropped into the archive or into its base.
    /// After a flush, the result stops further writes.
    ///
    /// INVARIANT: a drop fails if neither has them, unless the base is damaged anyway. Tested by
    /// `a_drop_is_refused_while_the_object_store_takes_nothing`.
    pub(super) async fn secure_last_state(
        &self,
        database: &Arc<Database>,
        handle: &Arc<database::Database>,
    ) -> Result<Option<impl Sized + use<>>, LifecycleError> {
        let outlasts_archive = self.outlasts_archive(database);
        if !outlasts_archive && self.try_to_archive().await {
            return Ok(None);
        }
        let flush = async {
            let write_lock = handle.lock_writes(Duration::ZERO).await.ok()?;
            // Packs are kept only as long as the archive.
            drop(self.unpack(database).await);
            self.flush(database).await.then_some(write_lock)
        };
        let flushed = tokio::time::timeout(FLUSH_MAX, flush).await.ok().flatten();
        let bases = &self.group.pages.bases;
        if flushed.is_some() && bases.confirm(database.id, database.base_epoch()).await.is_ok() {
            return Ok(flushed);
        }
        let is_archived = bases.retention().is_some() && self.try_to_archive().await;
        if is_archived || database.is_corrupt.load(Ordering::Relaxed) || !database.is_active() {
            return Ok(None);
        }
        self.group.check_leads()?;
        Err(LifecycleError::NotStored(database.name.clone()))
    }

    /// The dropped databases that would hold the archive beyond its retention, oldest first.
    pub(super) fn in_need_of_base(&self) -> Vec<Arc<Database>> {
        let now_ms = self.store.clock().earliest_ms();
        let mut due = self.group.catalog.holding_tombstones();
        // A drop under a clock that was ahead is kept for longer, and its time holds the wrong snapshots.
        due.retain(|database| self.outlasts_archive(database) || database.unpurged_since_ms() > Some(now_ms));
        due
    }

    fn outlasts_archive(&self, database: &Database) -> bool {
        let archived_for = self.group.pages.bases.retention().map(|retention| retention.0);
        self.retention_of(database) > archived_for.unwrap_or_default()
    }
}
