//! Decides from which time on a group keeps its past. Whatever deletes by age asks here.
//!
//! A group makes two promises, and each *holds* the objects that it needs:
//!
//! - **A restorable period** holds everything since the horizon of the [`Retention`].
//! - **A dropped database** that is not purged holds the archive and the packs since just before its drop,
//!   because only they have its last changes. The hold ends when a base of its own has its last state. The
//!   drop's flush or [`LastStates`](crate::materialize::LastStates) writes that base.
//!
//! For example, a database is dropped on day 0 and kept for 30 days, and the archive is kept for 7. If the
//! object store refuses tables until day 12, the archive keeps day 0 until then, and shrinks afterwards.
//!
//! A hold follows from the catalog alone, so it is right after any change of the retentions or of the leader.
//! The archive of a former group is held by the same promises: see [`retained`](crate::archive::retained).
//!
//! INVARIANT: a group records a horizon before it deletes a pack or a restore point by it, and no earlier
//! time is offered afterwards. Tested by `a_raised_retention_offers_no_time_that_has_expired`.

use super::{Catalog, Database, ErasureRecord, Group};
use orion_api::{DatabaseId, Epoch};
use orion_storage::base::{self, Bases, Retention};
use orion_storage::owner::Chains;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A dropped database holds this much time before its drop. A snapshot with a later timestamp may have been
/// captured after the drop, or by a leader whose clock was behind.
const BEFORE_DROP_MS: u64 = 300_000;

/// What this node has learned about the holds. Without it, a new leader keeps more, and never less.
#[derive(Debug, Default)]
pub(super) struct Holds {
    /// The dropped databases that need the archive no longer, although their tombstones do not show it.
    ended: Mutex<HashSet<DatabaseId>>,
    /// The horizon that this node has recorded last.
    recorded_ms: AtomicU64,
}

impl Catalog {
    /// The dropped databases that hold the archive and the packs, oldest first.
    pub fn holding_tombstones(&self) -> Vec<Arc<Database>> {
        let mut dropped = self.tombstones();
        dropped.retain(|database| database.unpurged_since_ms().is_some());
        let erasures = self.settings::<ErasureRecord>();
        let erased = HashSet::<_>::from_iter(erasures.iter().map(|erasure| erasure.database));
        let ids = HashSet::<_>::from_iter(dropped.iter().map(|database| database.id));
        let mut ended = self.holds.ended.lock();
        ended.retain(|id| ids.contains(id));
        dropped.retain(|database| {
            !ended.contains(&database.id) && !erased.contains(&database.id) && !database.was_dropped_stored()
        });
        dropped.sort_by_cached_key(|database| database.unpurged_since_ms());
        dropped
    }

    /// Notes that the archive and the packs are of no more use to a dropped database.
    pub(crate) fn end_hold(&self, id: DatabaseId) {
        self.holds.ended.lock().insert(id);
    }

    /// The earliest time whose state a promise needs. Without a `retention`, no period is restorable.
    pub(crate) fn held_from_ms(&self, retention: Option<Retention>, now_ms: u64) -> u64 {
        let horizon_ms = retention.map_or(now_ms, |retention| retention.horizon_ms(now_ms));
        let holding = self.holding_tombstones();
        let dropped_at_ms = holding.first().and_then(|oldest| oldest.unpurged_since_ms());
        dropped_at_ms.map_or(horizon_ms, |at_ms| {
            horizon_ms.min(at_ms.saturating_sub(BEFORE_DROP_MS))
        })
    }

    /// The archive must keep a snapshot whose timestamp is at least this old, and all entries after it.
    pub(crate) fn held_age(&self, retention: Retention, now_ms: u64) -> Duration {
        let held_for = Duration::from_millis(now_ms - self.held_from_ms(Some(retention), now_ms));
        held_for.max(retention.archive_age(now_ms))
    }
}

impl Database {
    /// Whether the tombstone shows that a base has the last state. The base of a large commit may still lack
    /// its confirmation.
    fn was_dropped_stored(&self) -> bool {
        self.last.load().as_ref().is_some_and(|last| {
            let base = Epoch(last.base);
            last.stored_version == last.version && !Bases::is_pack(base) && !Bases::is_of_commit(base)
        })
    }
}

impl Group {
    /// Records the present horizon, before something that has existed since `since_ms` is deleted by it. This
    /// costs two requests for each step of the horizon, and none while it precedes that time.
    pub(crate) async fn record_horizon(&self, since_ms: u64) -> Result<(), base::Error> {
        let bases = &self.pages.bases;
        let clock = bases.clock();
        let now_ms = clock.agreed_ms().unwrap_or_else(|| clock.earliest_ms());
        let horizon_ms = bases.retention().map_or(0, |period| period.horizon_ms(now_ms));
        let recorded_ms = &self.catalog.holds.recorded_ms;
        if horizon_ms > since_ms && horizon_ms != recorded_ms.load(Relaxed) {
            let chains = Chains::new(bases.store().clone());
            chains.record_horizon(&self.name, horizon_ms).await?;
            recorded_ms.store(horizon_ms, Relaxed);
        }
        Ok(())
    }

    /// The directory for the temporary files of the replay that ends a hold.
    pub(crate) fn replay_dir(&self) -> PathBuf {
        self.snapshot_path.with_file_name("replay")
    }
}
