//! Limits the concurrent uploads to a remote store.
//!
//! The timeout of an attempt covers all of its bytes. Uploads that share a slow link would all time out and
//! all restart, so one burst of writes could leave a database permanently unwritable. [`Uploads`] therefore
//! has a byte semaphore for each [`Lane`], and an upload waits for its permit.
//!
//! Longer timeouts are no alternative: they would also delay the detection of a store that has stopped
//! responding.
//!
//! INVARIANT: the timeout of an attempt starts when it gets its permit, and no lane waits for another. Tested
//! by `large_uploads_wait_for_a_permit`.
//!
//! LIMIT: table uploads that hang delay those of other databases until they fail.

use super::Area;
use object_store::path::Path;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Large enough for manifests, chain entries, and a typical second of archived log.
const SMALL_BYTES: u64 = 1 << 20;

/// A class of uploads that share one limit.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lane {
    /// The archive's newest entries. A delay here widens the window of possible data loss.
    Log,
    /// The archive's snapshots and bundles. After a gap, archiving continues only once a snapshot is stored.
    Snapshots,
    Tables,
    /// Dozens of databases are stored at once.
    SmallTables,
}

impl Lane {
    const ALL: [Lane; 4] = [Lane::Log, Lane::Snapshots, Lane::Tables, Lane::SmallTables];

    /// Returns `None` for an upload that needs no permit.
    pub(super) fn of(path: &Path, bytes: u64) -> Option<Lane> {
        // Entries are archived as `archive/<group>/<incarnation>/<first index>`.
        let is_index = |part: &str| part.parse::<u64>().is_ok();
        let is_entries = || path.as_ref().splitn(4, '/').nth(3).is_some_and(is_index);
        match (Area::of(path), bytes <= SMALL_BYTES) {
            (Area::Compacted, true) => Some(Lane::SmallTables),
            (_, true) => None,
            (Area::Archive, false) if is_entries() => Some(Lane::Log),
            (Area::Archive, false) => Some(Lane::Snapshots),
            (_, false) => Some(Lane::Tables),
        }
    }

    fn semaphore(self) -> Arc<Semaphore> {
        Arc::new(Semaphore::new(self.bytes() as usize))
    }

    /// The bytes that may be in flight in this lane.
    fn bytes(self) -> u32 {
        match self {
            // One object of a busy archive, or one part.
            Lane::Log | Lane::Snapshots => 8 << 20,
            // Two parts.
            Lane::Tables => 20 << 20,
            Lane::SmallTables => 4 << 20,
        }
    }
}

/// The uploads to one store.
#[derive(Clone, Debug)]
pub(super) struct Uploads {
    lanes: Option<[Arc<Semaphore>; Lane::ALL.len()]>,
    /// An extra semaphore that throttled uploads pass before [`Lane::Tables`].
    gate: Option<Arc<Semaphore>>,
}

impl Uploads {
    /// For a local store, which has no limit.
    pub(super) fn local() -> Uploads {
        Uploads {
            lanes: None,
            gate: None,
        }
    }

    /// For a remote store.
    pub(super) fn remote() -> Uploads {
        Uploads {
            lanes: Some(Lane::ALL.map(Lane::semaphore)),
            gate: None,
        }
    }

    /// Returns a handle to the same lanes that queues at most one lane's worth of bytes in [`Lane::Tables`].
    ///
    /// INVARIANT: merges, which upload dozens of parts at a time, do not delay a materialization for minutes.
    /// Tested by `merge_uploads_are_throttled`.
    pub(super) fn throttled(&self) -> Uploads {
        Uploads {
            lanes: self.lanes.clone(),
            gate: Some(Lane::Tables.semaphore()),
        }
    }

    /// Waits for a permit to send `bytes`. The caller keeps it until the upload ends.
    pub(super) async fn acquire(self, lane: Option<Lane>, bytes: u64) -> Option<impl Sized> {
        let (lanes, lane) = self.lanes.zip(lane)?;
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(lane.bytes());
        // The semaphores are never closed.
        let passed = match (self.gate, lane) {
            (Some(gate), Lane::Tables) => gate.acquire_many_owned(bytes).await.ok(),
            _ => None,
        };
        let room = Arc::clone(&lanes[lane as usize]);
        Some((room.acquire_many_owned(bytes).await.ok(), passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use std::time::Duration;
    use tokio::time::Instant;

    /// Each upload takes a second.
    fn slow() -> Store {
        let slow = ThrottleConfig {
            wait_put_per_call: Duration::from_secs(1),
            ..ThrottleConfig::default()
        };
        Store::over(
            Arc::new(ThrottledStore::new(InMemory::new(), slow)),
            Uploads::remote(),
            None,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn merge_uploads_are_throttled() {
        let (store, began) = (slow(), Instant::now());
        let put = async |objects: Arc<dyn object_store::ObjectStore>| {
            let part = vec![0; 10 << 20].into();
            objects.put(&"table".into(), part).await.expect("put");
            began.elapsed().as_secs()
        };
        let merged = futures::future::join_all((0..7).map(|_| put(store.throttled_objects())));
        assert_eq!(
            futures::join!(merged, put(store.objects())),
            (vec![1, 1, 2, 3, 3, 4, 4], 2)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn large_uploads_wait_for_a_permit() {
        let (objects, began) = (slow().objects(), Instant::now());
        let put = async |path: &str, mib: usize| {
            objects
                .put(&path.into(), vec![0; mib << 20].into())
                .await
                .expect("put");
            began.elapsed().as_secs()
        };
        let mut upload = objects.put_multipart(&"in parts".into()).await.expect("begun");
        let part = async {
            upload.put_part(vec![0; 10 << 20].into()).await.expect("put");
            began.elapsed().as_secs()
        };
        let entries = format!("archive/default/{:020}/{:020}", 1, 7);
        let snapshot = format!("archive/default/{:020}/snapshots/7-8-9/0", 1);
        let table = format!("db/{}/1/compacted/a.sst", orion_api::DatabaseId::random());
        let (table, archived) = (|mib| put(&table, mib), || put(&entries, 8));
        let ends = futures::join!(
            table(10),
            table(10),
            part,
            table(50),
            table(1),
            put(&snapshot, 8),
            archived(),
            archived()
        );
        assert_eq!(ends, (1, 1, 2, 3, 1, 1, 1, 2));
        let small = futures::future::join_all((0..5).map(|_| table(1)));
        assert_eq!(futures::join!(small, put("other", 1)), (vec![4, 4, 4, 4, 5], 4));
    }
}
