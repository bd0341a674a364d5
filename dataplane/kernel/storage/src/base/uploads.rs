//! [`Uploads`] remembers the checksums of the tables that a writer uploads, and reads the tables back.
//!
//! The log has no copy of the pages of a large commit or an import. If the store acknowledged such an upload
//! and lost or damaged it, those pages would be gone.

use super::Error;
use crate::store::Store;
use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{MultipartUpload, PutPayload, PutResult, UploadPart};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// LIMIT: the tables that are read back at once. Each takes about 16 MiB of memory.
const READS_AT_ONCE: usize = 3;

/// The checksum of each table since the last checkpoint. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads(Arc<Mutex<HashMap<Path, u64>>>);

impl Uploads {
    /// Notes a table that is uploaded in one request.
    pub(super) fn note(&self, path: &Path, payload: &PutPayload) {
        let mut sum = Xxh3::new();
        payload.iter().for_each(|part| sum.update(part));
        self.0.lock().insert(path.clone(), sum.digest());
    }

    /// Notes a table that is uploaded in parts.
    pub(super) fn note_parts(
        &self,
        path: &Path,
        inner: Box<dyn MultipartUpload>,
    ) -> Box<dyn MultipartUpload> {
        Box::new(Parts {
            inner,
            path: path.clone(),
            sum: Xxh3::new(),
            uploads: self.clone(),
        })
    }

    /// Removes and returns what has been noted.
    pub(super) fn take(&self) -> Uploads {
        Uploads(Arc::new(Mutex::new(std::mem::take(&mut self.0.lock()))))
    }

    /// Fails unless the store returns each noted table as it was sent. `used` has the ids that matter.
    pub(super) async fn verify(self, store: &Store, used: &HashSet<String>) -> Result<(), Error> {
        let mut tables = std::mem::take(&mut *self.0.lock());
        let id = |path: &Path| Some(path.filename()?.strip_suffix(".sst")?.to_owned());
        tables.retain(|path, _| id(path).is_some_and(|id| used.contains(&id)));
        let verify = |(path, sum): (Path, u64)| async move {
            // The first response may have been damaged in transit.
            for _ in 0..2 {
                if store
                    .get(&path)
                    .await?
                    .is_some_and(|found| xxh3_64(&found) == sum)
                {
                    return Ok(());
                }
            }
            Err(Error::NotStored(path))
        };
        let tables = stream::iter(tables).map(Ok);
        tables.try_for_each_concurrent(READS_AT_ONCE, verify).await
    }
}

struct Parts {
    inner: Box<dyn MultipartUpload>,
    path: Path,
    sum: Xxh3,
    uploads: Uploads,
}

impl fmt::Debug for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl MultipartUpload for Parts {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        payload.iter().for_each(|part| self.sum.update(part));
        self.inner.put_part(payload)
    }

    async fn complete(&mut self) -> object_store::Result<PutResult> {
        self.uploads.0.lock().insert(self.path.clone(), self.sum.digest());
        self.inner.complete().await
    }

    async fn abort(&mut self) -> object_store::Result<()> {
        self.inner.abort().await
    }
}
