//! [`Opening`] wraps the object store for one checkpoint reader, to save requests on a cold read.
//!
//! When SlateDB opens a checkpoint, it twice finds the newest manifest and reads the checkpoint's manifest,
//! which is usually the same object. That makes seven sequential requests before the first page. A checkpoint
//! is immutable, so the second round is served from the responses of the first. While a database is
//! prefetched (`prefetch.rs`), the wrapper also serves table ranges from memory.
//!
//! INVARIANT: a caller that polls for a change sees it. A list clears the cached responses, and only
//! [`ANSWERS_MAX`] reads are served from them. Tested by
//! `changes_are_seen_after_a_list_or_repeated_reads`.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetRange, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use slatedb::object_store_tag::ObjectStoreCallTag;
use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// Enough for the checkpoint's manifest (twice), the manifest after the newest, and the garbage boundary.
const ANSWERS_MAX: usize = 4;

/// None: there is no such object.
type Answer = Option<(ObjectMeta, Bytes)>;

#[derive(Debug)]
pub(super) struct Opening {
    objects: Arc<dyn ObjectStore>,
    /// None once the checkpoint is open.
    seen: Mutex<Option<Seen>>,
    tables: Mutex<HashMap<Path, (ObjectMeta, Bytes)>>,
}

/// Holds whole tables until it is dropped.
pub(super) struct Awake<'a>(&'a Opening);

impl Awake<'_> {
    /// Fetches a whole table. If that fails, the table is read by ranges as usual.
    pub(super) async fn hold(&self, table: Path) {
        if let Ok(Some(whole)) = self.0.whole(&table).await {
            self.0.tables.lock().insert(table, whole);
        }
    }
}

impl Drop for Awake<'_> {
    fn drop(&mut self) {
        *self.0.tables.lock() = HashMap::new();
    }
}

#[derive(Debug, Default)]
struct Seen {
    since_list: HashMap<Path, Answer>,
    answered: usize,
}

impl Seen {
    fn recall(&mut self, path: &Path) -> Option<Answer> {
        // The first manifest that is read after a list is the newest. Their names sort as their numbers do.
        let newest = self.since_list.keys().filter(|seen| is_manifest(seen)).max();
        let is_beyond = is_manifest(path) && newest.is_some_and(|newest| path > newest);
        let answer = self.since_list.get(path).cloned();
        let answer = answer.or(is_beyond.then_some(None))?;
        self.answered += 1;
        (self.answered <= ANSWERS_MAX).then_some(answer)
    }
}

fn is_manifest(path: &Path) -> bool {
    path.extension() == Some("manifest")
}

impl Opening {
    pub(super) fn new(objects: Arc<dyn ObjectStore>) -> Opening {
        Opening {
            objects,
            seen: Mutex::new(Some(Seen::default())),
            tables: Mutex::default(),
        }
    }

    /// Stops caching responses, because the checkpoint is open.
    pub(super) fn end(&self) {
        *self.seen.lock() = None;
    }

    pub(super) fn wake(&self) -> Awake<'_> {
        Awake(self)
    }

    fn held(&self, path: &Path, wanted: &GetRange) -> Option<GetResult> {
        let (meta, whole) = self.tables.lock().get(path)?.clone();
        let range = wanted.as_range(whole.len() as u64).ok()?;
        // Copy the range, so that SlateDB's cache does not keep the whole table alive.
        let part = Bytes::copy_from_slice(&whole[range.start as usize..range.end as usize]);
        Some(found(meta, range, part))
    }

    async fn whole(&self, path: &Path) -> Result<Answer> {
        match self.objects.get_opts(path, GetOptions::default()).await {
            Ok(found) => Ok(Some((found.meta.clone(), found.bytes().await?))),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn answer(&self, path: &Path) -> Result<Answer> {
        if let Some(answer) = self.seen.lock().as_mut().and_then(|seen| seen.recall(path)) {
            return Ok(answer);
        }
        let answer = self.whole(path).await?;
        if let Some(seen) = self.seen.lock().as_mut() {
            seen.since_list.insert(path.clone(), answer.clone());
        }
        Ok(answer)
    }
}

impl fmt::Display for Opening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.objects.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Opening {
    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        // INVARIANT: a retry after a checksum failure goes to the store, because the copy in memory may have
        // been corrupted in transit. Tested by `a_table_that_was_garbled_during_prefetch_is_read_again`.
        if ObjectStoreCallTag::from_extensions(&options.extensions).is_some_and(|tag| tag.retry.is_some()) {
            self.tables.lock().remove(path);
        }
        if let Some(held) = options.range.as_ref().and_then(|range| self.held(path, range)) {
            return Ok(held);
        }
        if options.head || options.range.is_some() || self.seen.lock().is_none() {
            return self.objects.get_opts(path, options).await;
        }
        let (meta, content) = self.answer(path).await?.ok_or_else(|| Error::NotFound {
            path: path.to_string(),
            source: "there is no such object".into(),
        })?;
        options.check_preconditions(&meta)?;
        Ok(found(meta, 0..content.len() as u64, content))
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        if let Some(seen) = self.seen.lock().as_mut() {
            seen.since_list.clear();
        }
        self.objects.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        Err(read_only())
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(read_only())
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(read_only())
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        paths.map(|_| Err(read_only())).boxed()
    }
}

fn found(meta: ObjectMeta, range: Range<u64>, content: Bytes) -> GetResult {
    GetResult {
        meta,
        range,
        attributes: Default::default(),
        extensions: Default::default(),
        payload: GetResultPayload::Stream(stream::iter([Ok(content)]).boxed()),
    }
}

fn read_only() -> Error {
    Error::NotSupported {
        source: "a checkpoint is read-only".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;

    #[tokio::test]
    async fn changes_are_seen_after_a_list_or_repeated_reads() {
        let objects = Arc::new(InMemory::new());
        let opening = Opening::new(objects.clone());
        let path = |number: u32| Path::from(format!("manifest/{number:020}.manifest"));
        let has = async |number| opening.get(&path(number)).await.is_ok();
        for number in 1..=4 {
            objects.put(&path(number), "".into()).await.expect("put");
        }
        assert!(has(2).await && has(1).await && !has(3).await);
        drop(opening.list(None));
        assert!(has(3).await);
        for _ in 1..ANSWERS_MAX {
            assert!(!has(4).await);
        }
        assert!(has(4).await);
    }
}
