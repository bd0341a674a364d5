//! Large uploads to a remote store take turns.
//!
//! An attempt has its time for all of its bytes. Uploads that share a slow link would all run out of it, and all begin again: at 5 MB/s one
//! burst of writes left a database unwritable for good.
//!
//! INVARIANT: an upload's time begins with its turn, and small ones wait for nobody. Tested by `large_uploads_take_turns`.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Two parts of a table. LIMIT: by the default time of an attempt, a store must take 2 MiB a second.
const BYTES_MAX: u32 = 20 << 20;

/// Manifests, links of chains, and what the archive has of an ordinary second.
const SMALL_BYTES: u64 = 1 << 20;

/// The uploads to one store.
#[derive(Clone, Debug)]
pub(super) struct Uploads(Option<Arc<Semaphore>>);

impl Uploads {
    /// Of a store on this machine: all at once.
    pub(super) fn local() -> Uploads {
        Uploads(None)
    }

    /// Of one behind a network.
    pub(super) fn remote() -> Uploads {
        Uploads(Some(Arc::new(Semaphore::new(BYTES_MAX as usize))))
    }

    /// Waits until so many bytes may be sent; to be kept until they are.
    pub(super) async fn turn(self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let all = self.0.filter(|_| bytes > SMALL_BYTES)?;
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(BYTES_MAX);
        // It is never closed.
        all.acquire_many_owned(bytes).await.ok()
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

    #[tokio::test(start_paused = true)]
    async fn large_uploads_take_turns() {
        let slow = ThrottleConfig {
            wait_put_per_call: Duration::from_secs(1),
            ..ThrottleConfig::default()
        };
        let slow = Arc::new(ThrottledStore::new(InMemory::new(), slow));
        let (objects, began) = (Store::over(slow, Uploads::remote()).objects(), Instant::now());
        let put = async |mib: usize| {
            objects
                .put(&"whole".into(), vec![0; mib << 20].into())
                .await
                .expect("put");
            began.elapsed().as_secs()
        };
        let mut upload = objects.put_multipart(&"in parts".into()).await.expect("begun");
        let part = async {
            upload.put_part(vec![0; 10 << 20].into()).await.expect("put");
            began.elapsed().as_secs()
        };
        let ends = futures::join!(put(10), put(10), part, put(50), put(1));
        assert_eq!(ends, (1, 1, 2, 3, 1));
    }
}
