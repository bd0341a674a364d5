//! [`Directory`] is a store in a local directory. It adds conditional replacement (put-if-match), which
//! `LocalFileSystem` lacks.
//!
//! SlateDB's garbage collection uses put-if-match to advance a boundary, below which manifests were deleted.
//! Without the boundary, a writer with a stale view could write its next manifest under a number that was
//! used and deleted since. That write would succeed, and lose what others wrote meanwhile, including
//! checkpoints that the log refers to.
//!
//! Put-if-match takes an exclusive `flock` on the directory, compares the tag, replaces the object and
//! unlocks. The lock works between processes, and is released when a process ends. Other requests need no
//! lock, because an object that is replaced conditionally is never replaced in another way. All writes are
//! fsynced. Large objects are written in [`pieces`].

use super::pieces::{self, PIECE, Unnamed, Upload};
use async_trait::async_trait;
use bytes::Bytes;
use futures::TryFutureExt;
use futures::stream::BoxStream;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, Result, UpdateVersion,
};
use std::fmt;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A directory that exists from the founding of the first group on.
const LASTING: &str = "groups";

#[derive(Debug)]
pub(super) struct Directory {
    inner: LocalFileSystem,
    root: PathBuf,
    /// Whether [`LASTING`] has been seen.
    was_there: Arc<AtomicBool>,
}

impl Directory {
    /// `root` exists.
    pub(super) fn new(root: PathBuf) -> Result<Directory> {
        let inner = LocalFileSystem::new_with_prefix(&root)?.with_fsync(true);
        tidy(root.clone());
        Ok(Directory {
            inner,
            was_there: Arc::new(root.join(LASTING).exists().into()),
            root,
        })
    }

    /// INVARIANT: a directory that was unmounted or moved counts as unavailable, not as empty. Objects
    /// written in its place would count as stored, and be hidden when it returns. Tested by
    /// `a_missing_directory_is_unavailable_and_not_empty`.
    ///
    /// LIMIT: this misses a directory that disappears between the check and the start of the request.
    fn must_be_there(&self) -> impl Future<Output = Result<()>> + use<> {
        let (lasting, was_there) = (self.root.join(LASTING), Arc::clone(&self.was_there));
        pieces::run_blocking(move || {
            // In this order: another request may make it meanwhile.
            let (was, is) = (was_there.load(Relaxed), lasting.try_exists()?);
            was_there.fetch_or(is, Relaxed);
            match was && !is {
                true => Err(io::Error::other(format!(
                    "{} is gone: is its file system mounted?",
                    lasting.display()
                ))),
                false => Ok(()),
            }
        })
    }

    /// Returns `read`, unless the object was not found because the whole directory is missing.
    async fn unless_away<T>(&self, read: Result<T>) -> Result<T> {
        if matches!(read, Err(object_store::Error::NotFound { .. })) {
            self.must_be_there().await?;
        }
        read
    }

    /// A list that does not begin unless the store is there.
    fn listed(
        &self,
        list: impl FnOnce(&LocalFileSystem) -> BoxStream<'static, Result<ObjectMeta>> + Send + 'static,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let inner = self.inner.clone();
        Box::pin(
            self.must_be_there()
                .map_ok(move |()| list(&inner))
                .try_flatten_stream(),
        )
    }

    async fn replace(&self, path: &Path, payload: PutPayload, expected: UpdateVersion) -> Result<PutResult> {
        let lock = self.lock().await.map_err(pieces::failed)?;
        let found = self.inner.head(path).await;
        let found = match found {
            Ok(found) => found.e_tag,
            Err(object_store::Error::NotFound { .. }) => None,
            Err(error) => return Err(error),
        };
        if found.is_none() || found != expected.e_tag {
            return Err(object_store::Error::Precondition {
                path: path.to_string(),
                source: "the object has changed since it was read".into(),
            });
        }
        let replaced = self.inner.put(path, payload).await;
        drop(lock);
        replaced
    }

    async fn put_large(&self, path: &Path, payload: PutPayload, mode: PutMode) -> Result<PutResult> {
        let target = self.inner.path_to_filesystem(path)?;
        let is_new = mode == PutMode::Create;
        let written = pieces::run_blocking(move || {
            let file = Unnamed::new(target)?;
            file.write(&payload, 0)?;
            if !is_new {
                return file.replace().map(|()| true);
            }
            match file.create() {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
                created => created.map(|()| true),
            }
        });
        if !written.await? {
            return Err(object_store::Error::AlreadyExists {
                path: path.to_string(),
                source: "the object already exists".into(),
            });
        }
        let found = self.inner.head(path).await?;
        Ok(PutResult {
            e_tag: found.e_tag,
            version: None,
            extensions: Default::default(),
        })
    }

    /// Unlocked when the returned file is closed.
    async fn lock(&self) -> io::Result<File> {
        let root = self.root.clone();
        let locked = tokio::task::spawn_blocking(move || {
            let directory = File::open(root)?;
            rustix::fs::flock(&directory, rustix::fs::FlockOperation::LockExclusive)?;
            Ok(directory)
        });
        locked.await.map_err(io::Error::other)?
    }
}

/// Deletes abandoned uploads on a detached thread, so that opening does not wait for the scan of a large
/// store.
fn tidy(root: PathBuf) {
    let tidying = std::thread::Builder::new().name("orion-tidy".into());
    let tidied = tidying.spawn(|| match pieces::delete_abandoned(root) {
        0 => {}
        files => tracing::info!(files, "deleted the files of abandoned uploads"),
    });
    if let Err(error) = tidied {
        tracing::warn!(%error, "cannot start the cleanup of abandoned uploads; their files stay until the next start");
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Directory {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.must_be_there().await?;
        match options.mode {
            PutMode::Update(expected) => self.replace(path, payload, expected).await,
            // Attributes are refused there, as SlateDB expects of stores that keep none.
            mode if payload.content_length() > PIECE && options.attributes.is_empty() => {
                self.put_large(path, payload, mode).await
            }
            _ => self.inner.put_opts(path, payload, options).await,
        }
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.must_be_there().await?;
        if !options.attributes.is_empty() {
            return self.inner.put_multipart_opts(path, options).await;
        }
        let target = self.inner.path_to_filesystem(path)?;
        let file = pieces::run_blocking(|| Unnamed::new(target)).await?;
        Ok(Box::new(Upload::new(file)))
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.unless_away(self.inner.get_opts(path, options).await).await
    }

    async fn get_ranges(&self, path: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.unless_away(self.inner.get_ranges(path, ranges).await).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let prefix = prefix.cloned();
        self.listed(move |inner| inner.list(prefix.as_ref()))
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let (prefix, offset) = (prefix.cloned(), offset.clone());
        self.listed(move |inner| inner.list_with_offset(prefix.as_ref(), &offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.must_be_there().await?;
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.inner.rename_opts(from, to, options).await
    }
}
