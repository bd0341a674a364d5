//! [`Metered`] wraps an object store and records metrics and health for each request. An upload first waits
//! for its permit (`uploads.rs`), and is measured from then on. A remote store also gets its rewrites
//! spaced (`rewrites.rs`), and errors lose its address (`redact.rs`).

use super::Kind;
use super::metrics::{Area, Metrics, Operation};
use super::redact::redact;
use super::rewrites::Rewrites;
use super::uploads::{Lane, Uploads};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, Result, UploadPart,
};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

type Listing = BoxStream<'static, Result<ObjectMeta>>;

#[derive(Debug)]
pub(super) struct Metered {
    inner: Arc<dyn ObjectStore>,
    metrics: Arc<Metrics>,
    uploads: Uploads,
    rewrites: Option<Arc<Rewrites>>,
}

impl Metered {
    pub(super) fn new(
        inner: Arc<dyn ObjectStore>,
        metrics: Arc<Metrics>,
        uploads: Uploads,
        rewrites: Option<Arc<Rewrites>>,
    ) -> Metered {
        Metered {
            inner,
            metrics,
            uploads,
            rewrites,
        }
    }

    async fn count<T>(
        &self,
        operation: Operation,
        path: &Path,
        request: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        count(&self.metrics, operation, Area::of(path), request).await
    }

    /// A list counts as one request, which ends with its first page.
    fn count_list(&self, prefix: Option<&Path>, mut list: Listing) -> Listing {
        let (metrics, area) = (Arc::clone(&self.metrics), prefix_area(prefix));
        let counted = async move {
            let first = count(&metrics, Operation::List, area, list.try_next()).await?;
            Result::<_>::Ok(match first {
                Some(first) => stream::iter([Ok(first)]).chain(list.map_err(redact)).boxed(),
                None => stream::empty().boxed(),
            })
        };
        stream::once(counted).try_flatten().boxed()
    }
}

async fn count<T>(
    metrics: &Metrics,
    operation: Operation,
    area: Area,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    let start = Instant::now();
    metrics.begin(operation, area);
    let waiting = metrics.health.asked();
    let outcome = request.await;
    metrics.answered(operation, area, start.elapsed());
    let failure = outcome.as_ref().err().and_then(|error| failure(operation, error));
    if failure.is_some() {
        metrics.failed(operation, area);
    }
    // The clients report a denied list as a generic failure, so keep the kind that is already known.
    let known = failure
        .filter(|_| operation == Operation::List)
        .and_then(|_| metrics.problem());
    metrics.health.answered(operation, known.or(failure));
    drop(waiting);
    outcome.map_err(redact)
}

/// "Not found" and "already exists" are not failures of the store. Neither is an unsupported put: SlateDB
/// first tries each put with attributes.
fn failure(operation: Operation, error: &object_store::Error) -> Option<Kind> {
    match (operation, Kind::of(error)) {
        (_, Kind::NotFound | Kind::Conflict) | (Operation::Put, Kind::Unsupported) => None,
        (_, kind) => Some(kind),
    }
}

impl fmt::Display for Metered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Metered {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let (bytes, creates) = (payload.content_length() as u64, options.mode == PutMode::Create);
        let write = async {
            let _permit = self.uploads.clone().acquire(Lane::of(path, bytes), bytes).await;
            self.metrics.moved(Operation::Put, Area::of(path), bytes);
            let put = self.inner.put_opts(path, payload, options);
            self.count(Operation::Put, path, put).await
        };
        match &self.rewrites {
            Some(rewrites) => rewrites.pace(path, creates, write).await,
            None => write.await,
        }
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let begin = self.inner.put_multipart_opts(path, options);
        Ok(Box::new(MeteredUpload {
            inner: self.count(Operation::Put, path, begin).await?,
            area: Area::of(path),
            metrics: self.metrics.clone(),
            uploads: self.uploads.clone(),
        }))
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let operation = if options.head {
            Operation::Head
        } else {
            Operation::Get
        };
        let get = self.inner.get_opts(path, options);
        let result = self.count(operation, path, get).await?;
        if operation == Operation::Get {
            let bytes = result.range.end - result.range.start;
            self.metrics.moved(operation, Area::of(path), bytes);
        }
        Ok(result)
    }

    async fn get_ranges(&self, path: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let get = self.inner.get_ranges(path, ranges);
        let parts = self.count(Operation::Get, path, get).await?;
        let bytes = parts.iter().map(|part| part.len() as u64).sum();
        self.metrics.moved(Operation::Get, Area::of(path), bytes);
        Ok(parts)
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let metrics = self.metrics.clone();
        let counted = paths.inspect(move |path| {
            if let Ok(path) = path {
                metrics.begin(Operation::Delete, Area::of(path));
            }
        });
        let metrics = self.metrics.clone();
        let deleted = self.inner.delete_stream(Box::pin(counted));
        // An error does not say of which object it is.
        Box::pin(deleted.map_err(redact).inspect_err(move |error| {
            if failure(Operation::Delete, error).is_some() {
                metrics.failed(Operation::Delete, Area::Other);
            }
        }))
    }

    fn list(&self, prefix: Option<&Path>) -> Listing {
        self.count_list(prefix, self.inner.list(prefix))
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> Listing {
        self.count_list(prefix, self.inner.list_with_offset(prefix, offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let list = self.inner.list_with_delimiter(prefix);
        count(&self.metrics, Operation::List, prefix_area(prefix), list).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let copy = self.inner.copy_opts(from, to, options);
        self.count(Operation::Copy, from, copy).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let rename = self.inner.rename_opts(from, to, options);
        self.count(Operation::Copy, from, rename).await
    }
}

fn prefix_area(prefix: Option<&Path>) -> Area {
    prefix.map_or(Area::Other, Area::of)
}

/// Parts and the completion of a large object each count as one put.
#[derive(Debug)]
struct MeteredUpload {
    inner: Box<dyn MultipartUpload>,
    area: Area,
    metrics: Arc<Metrics>,
    uploads: Uploads,
}

#[async_trait]
impl MultipartUpload for MeteredUpload {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        let bytes = payload.content_length() as u64;
        self.metrics.moved(Operation::Put, self.area, bytes);
        let (metrics, area) = (self.metrics.clone(), self.area);
        let (permit, part) = (
            self.uploads.clone().acquire(Some(Lane::Tables), bytes),
            self.inner.put_part(payload),
        );
        Box::pin(async move {
            let _permit = permit.await;
            count(&metrics, Operation::Put, area, part).await
        })
    }

    async fn complete(&mut self) -> Result<PutResult> {
        count(&self.metrics, Operation::Put, self.area, self.inner.complete()).await
    }

    async fn abort(&mut self) -> Result<()> {
        self.inner.abort().await
    }
}
