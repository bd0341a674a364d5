//! Large uploads to a remote store take turns.
//!
//! An attempt has its time for all of its bytes. Uploads that share a slow link would all run out of it, and all begin again: at 5 MB/s one
//! burst of writes left a database unwritable for good.
//!
//! INVARIANT: an attempt's time begins with its turn; small uploads wait for nobody, and the log's archive for no table or snapshot. Tested by `large_uploads_take_turns`.
//! LIMIT: tables whose uploads hang hold up those of other databases until they fail.

use super::Area;
use object_store::path::Path;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Of tables, snapshots and bundles: two parts.
const BULK_BYTES: u32 = 20 << 20;

/// Of the log's newest entries: one object, where it is busy.
const LOG_BYTES: u32 = 8 << 20;

/// Manifests, links of chains, and what the archive has of an ordinary second.
const SMALL_BYTES: u64 = 1 << 20;

/// The uploads to one store.
#[derive(Clone, Debug)]
pub(super) struct Uploads(Option<Lanes>);

#[derive(Clone, Debug)]
struct Lanes {
    bulk: Arc<Semaphore>,
    log: Arc<Semaphore>,
}

/// Whom an upload takes turns with.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lane {
    /// What is late here widens the window of a loss.
    Log,
    Bulk,
}

impl Lane {
    /// Entries are archived as `archive/<group>/<incarnation>/<first index>`.
    pub(super) fn of(path: &Path) -> Lane {
        let is_index = |part: &str| part.parse::<u64>().is_ok();
        match Area::of(path) == Area::Archive && path.as_ref().splitn(4, '/').nth(3).is_some_and(is_index) {
            true => Lane::Log,
            false => Lane::Bulk,
        }
    }
}

impl Uploads {
    /// Of a store on this machine: all at once.
    pub(super) fn local() -> Uploads {
        Uploads(None)
    }

    /// Of one behind a network.
    pub(super) fn remote() -> Uploads {
        let lane = |bytes: u32| Arc::new(Semaphore::new(bytes as usize));
        Uploads(Some(Lanes {
            bulk: lane(BULK_BYTES),
            log: lane(LOG_BYTES),
        }))
    }

    /// Waits until so many bytes may be sent; to be kept until they are.
    pub(super) async fn turn(self, lane: Lane, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let lanes = self.0.filter(|_| bytes > SMALL_BYTES)?;
        let (lane, most) = match lane {
            Lane::Log => (lanes.log, LOG_BYTES),
            Lane::Bulk => (lanes.bulk, BULK_BYTES),
        };
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(most);
        // It is never closed.
        lane.acquire_many_owned(bytes).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::Life;
    use crate::owner::Incarnation;
    use crate::store::Store;
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use std::time::Duration;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn large_uploads_take_turns() {
        let slow = ThrottleConfig {
            wait_put_per_call: Duration::from_secs(1),
            ..ThrottleConfig::default()
        };
        let slow = Arc::new(ThrottledStore::new(InMemory::new(), slow));
        let (objects, began) = (Store::over(slow, Uploads::remote()).objects(), Instant::now());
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
        let life = Life {
            group: "default".parse().expect("a name"),
            incarnation: Incarnation(1),
        };
        let (entries, snapshot) = (life.object(7), format!("{}/snapshots/7-8-9/0", life.path()));
        let (table, archived) = (|mib| put("table", mib), || put(entries.as_ref(), 8));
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
        assert_eq!(ends, (1, 1, 2, 3, 1, 4, 1, 2));
    }
}
