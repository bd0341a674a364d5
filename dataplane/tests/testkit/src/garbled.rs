//! An object store for tests that corrupts, delays or refuses its responses.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// What it gives is what `inner` has, but for a flipped bit in the next answer for each of `next`.
#[derive(Debug)]
pub struct Garbled {
    pub inner: Arc<dyn ObjectStore>,
    pub next: Mutex<Vec<Path>>,
    /// Conditions of writes get lost.
    pub overwrites: bool,
    /// Writes of objects with this name or this extension fail.
    pub refuses: Option<String>,
    /// Listings lack the objects and folders whose paths have this text.
    pub unlisted: Mutex<Option<String>>,
    /// Tables are acknowledged, but stored with a flipped bit.
    pub damages_tables: bool,
    /// Reads of these wait, each with a receiver.
    pub held: watch::Sender<Vec<Path>>,
}

impl Garbled {
    /// With no fault yet.
    pub fn new(inner: Arc<dyn ObjectStore>) -> Garbled {
        Garbled {
            inner,
            next: Mutex::default(),
            overwrites: false,
            refuses: None,
            unlisted: Mutex::default(),
            damages_tables: false,
            held: watch::Sender::default(),
        }
    }

    fn lists(&self) -> impl Fn(&Path) -> bool + use<> {
        let unlisted = self.unlisted.lock().clone();
        move |path| unlisted.as_ref().is_none_or(|text| !path.as_ref().contains(text))
    }

    fn is_next(&self, path: &Path) -> bool {
        let mut next = self.next.lock();
        let found = next.iter().position(|one| one == path);
        found.map(|at| next.swap_remove(at)).is_some()
    }
}

impl fmt::Display for Garbled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Garbled {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        if self.refuses.is_some() && [path.filename(), path.extension()].contains(&self.refuses.as_deref()) {
            let (path, source) = (path.to_string(), "refused".into());
            return Err(object_store::Error::PermissionDenied { path, source });
        }
        let options = if self.overwrites {
            PutOptions::default()
        } else {
            options
        };
        if self.damages_tables && path.extension() == Some("sst") {
            let mut content = Bytes::from(payload).to_vec();
            content[0] ^= 1;
            return self.inner.put_opts(path, content.into(), options).await;
        }
        self.inner.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        drop(self.held.subscribe().wait_for(|held| !held.contains(path)).await);
        let found = self.inner.get_opts(path, options).await?;
        if !self.is_next(path) {
            return Ok(found);
        }
        let (meta, range) = (found.meta.clone(), found.range.clone());
        let (attributes, extensions) = (found.attributes.clone(), found.extensions.clone());
        let mut content = found.bytes().await?.to_vec();
        let middle = content.len() / 2;
        content[middle] ^= 1;
        Ok(GetResult {
            payload: GetResultPayload::Stream(futures::stream::iter([Ok(Bytes::from(content))]).boxed()),
            meta,
            range,
            attributes,
            extensions,
        })
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let lists = self.lists();
        let is_listed = move |meta: &ObjectMeta| std::future::ready(lists(&meta.location));
        self.inner.list(prefix).try_filter(is_listed).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let (mut listed, lists) = (self.inner.list_with_delimiter(prefix).await?, self.lists());
        listed.objects.retain(|meta| lists(&meta.location));
        listed.common_prefixes.retain(lists);
        Ok(listed)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
