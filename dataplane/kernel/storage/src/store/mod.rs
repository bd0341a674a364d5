//! A [`Store`] wraps an object store that is opened by URL. It adds metrics, classified errors, and a
//! put-if-absent that survives lost replies.
//!
//! This module knows nothing of the object layout except the area names for metrics and upload lanes. `base`
//! stores pages here, `owner` stores its chains, and the log archive stores its entries.
//!
//! INVARIANT: no decision here or in higher layers depends on the text of an error. Errors are mapped to a
//! [`Kind`] only by their types and protocol codes. Anything else counts as unavailable, because every
//! operation of this module is safe to retry, whereas wrong data is not safe.

mod config;
mod credentials;
mod deprecated;
mod directory;
mod error;
mod health;
mod listing;
mod metered;
mod metrics;
mod pieces;
mod put_if_absent;
mod redact;
mod response_check;
mod rewrites;
mod signing;
mod uploads;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ListResult, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use orion_core::checked_clock::CheckedClock;
use std::sync::Arc;
use std::time::Duration;

pub use config::{Config, ConfigError, Credentials, Retry, Secret, Sse};
pub use credentials::CredentialsError;
pub use error::{Corruption, Error, Kind};
pub use health::{Probe, SILENCE};
pub use metrics::{Area, Count, Metrics, Operation};
pub use pieces::InPieces;
pub use put_if_absent::PutOutcome;

use listing::Listing;
use metered::Metered;
use response_check::Checking;
use uploads::Uploads;

/// A handle to one root in one object store. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    throttled: Arc<dyn ObjectStore>,
    metrics: Arc<Metrics>,
    timeout: Duration,
    clock: CheckedClock,
    /// The directory of a `file://` store.
    folder: Option<Arc<std::path::Path>>,
}

impl Store {
    /// Opens the store that `config` names, without sending a request. For `file://`, this creates the
    /// directory and starts to delete abandoned uploads.
    pub fn open(config: &Config) -> Result<Store, ConfigError> {
        let uploads = match config.is_remote() {
            true => Uploads::remote(),
            false => Uploads::local(),
        };
        let clock = CheckedClock::default();
        let objects = config::open(config, Checking(clock.clone()))?;
        Ok(Store {
            timeout: config.retry.total,
            clock,
            folder: config.folder().map(Arc::from),
            ..Store::over(objects, uploads, config.is_remote().then(Arc::default))
        })
    }

    /// A new, empty store in memory: for tests and for servers whose data may vanish.
    pub fn memory() -> Store {
        Store::wrap(Arc::new(object_store::memory::InMemory::new()))
    }

    /// Counts what goes to `objects`, which must be able to put if absent and to put if matching.
    pub fn wrap(objects: Arc<dyn ObjectStore>) -> Store {
        Store::over(objects, Uploads::local(), None)
    }

    fn over(
        objects: Arc<dyn ObjectStore>,
        uploads: Uploads,
        rewrites: Option<Arc<rewrites::Rewrites>>,
    ) -> Store {
        let metrics = Arc::new(Metrics::default());
        Store {
            throttled: Arc::new(Metered::new(
                objects.clone(),
                metrics.clone(),
                uploads.throttled(),
                rewrites.clone(),
            )),
            objects: Arc::new(Metered::new(objects, metrics.clone(), uploads, rewrites)),
            metrics,
            timeout: Retry::default().total,
            clock: CheckedClock::default(),
            folder: None,
        }
    }

    /// The part of this store below `prefix`, with paths that are relative to it.
    pub fn below(&self, prefix: &Path) -> Store {
        let below = |objects: &Arc<dyn ObjectStore>| -> Arc<dyn ObjectStore> {
            Arc::new(PrefixStore::new(Arc::clone(objects), prefix.clone()))
        };
        Store {
            objects: below(&self.objects),
            throttled: below(&self.throttled),
            folder: self.folder_of(prefix).map(Arc::from),
            ..self.clone()
        }
    }

    /// The counted object store itself.
    pub fn objects(&self) -> Arc<dyn ObjectStore> {
        self.objects.clone()
    }

    /// Like [`Store::objects`], but for merges, whose uploads leave most of a slow link to other uploads.
    pub(crate) fn throttled_objects(&self) -> Arc<dyn ObjectStore> {
        self.throttled.clone()
    }

    /// Bound on one operation with all its attempts.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The wall clock, checked against this store's time.
    pub fn clock(&self) -> &CheckedClock {
        &self.clock
    }

    /// The request metrics of this store.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// The whole object, or `None` if there is none. One request.
    pub async fn get(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        let read = async {
            match self.objects.get(path).await {
                Ok(found) => found.bytes().await.map(Some),
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        self.bounded(path, read).await
    }

    /// When a small object was written, in Unix milliseconds by the store's clock. One request.
    pub(crate) async fn written_at_ms(&self, path: &Path) -> Result<Option<u64>, Error> {
        let read = async {
            match self.objects.get(path).await {
                Ok(found) => Ok(u64::try_from(found.meta.last_modified.timestamp_millis()).ok()),
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        self.bounded(path, read).await
    }

    /// A part of an object, or `None` if there is no such object. It is short if the object ends early.
    pub async fn get_range(&self, path: &Path, range: std::ops::Range<u64>) -> Result<Option<Bytes>, Error> {
        let read = async {
            match self.objects.get_range(path, range.clone()).await {
                Ok(part) => Ok(Some(part)),
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                // Stores have no common error for a range beyond the end.
                Err(error) => match self.objects.head(path).await {
                    Ok(found) if found.size < range.end => Ok(Some(Bytes::new())),
                    _ => Err(error),
                },
            }
        };
        self.bounded(path, read).await
    }

    /// Paths of the objects directly or indirectly below `prefix`, ordered. One request per 1,000 objects.
    pub async fn list(&self, prefix: &Path) -> Result<Vec<Path>, Error> {
        let mut listing = Listing::new(self, prefix, self.objects.list(Some(prefix)));
        let mut paths = Vec::new();
        while let Some(page) = listing.next_page().await? {
            paths.extend(page.into_iter().map(|meta| meta.location));
        }
        paths.sort();
        Ok(paths)
    }

    /// The folders and objects directly below `prefix`. One request.
    pub(crate) async fn children(&self, prefix: &Path) -> Result<ListResult, Error> {
        let listed = self.objects.list_with_delimiter(Some(prefix));
        self.bounded(prefix, listed).await
    }

    /// Lists up to 1,000 objects below `prefix` in any order with one request. Also returns whether that is
    /// all.
    pub(crate) async fn list_some(&self, prefix: &Path) -> Result<(Vec<Path>, bool), Error> {
        let mut listing = Listing::new(self, prefix, self.objects.list(Some(prefix)));
        let page = listing.next_page().await?.unwrap_or_default();
        Ok((
            page.into_iter().map(|meta| meta.location).collect(),
            listing.is_over(),
        ))
    }

    /// Maps the paths and sizes of the objects below `prefix` that sort after `after` with `take`, in any
    /// order. This takes one request per 1,000 such objects. A local directory is walked as a whole.
    ///
    /// INVARIANT: `after` is below `prefix`. Otherwise SeaweedFS returns none of the prefix's objects. The S3
    /// server of the tests refuses such a request.
    pub async fn list_after<T>(
        &self,
        prefix: &Path,
        after: Option<&Path>,
        take: impl Fn(&Path, u64) -> Option<T> + Send,
    ) -> Result<Vec<T>, Error> {
        let objects = match after {
            Some(after) => self.objects.list_with_offset(Some(prefix), after),
            None => self.objects.list(Some(prefix)),
        };
        let mut listing = Listing::new(self, prefix, objects);
        let mut taken = Vec::new();
        while let Some(page) = listing.next_page().await? {
            taken.extend(page.iter().filter_map(|meta| take(&meta.location, meta.size)));
        }
        Ok(taken)
    }

    /// Writes `content` unless the object exists; see [`PutOutcome`]. Safe to repeat with the same content.
    pub async fn put_if_absent(&self, path: &Path, content: Bytes) -> Result<PutOutcome, Error> {
        put_if_absent::put_if_absent(self, path, content).await
    }

    /// Reads an object with the version that [`Store::replace`] needs.
    pub(crate) async fn get_versioned(&self, path: &Path) -> Result<Option<(Bytes, UpdateVersion)>, Error> {
        let read = async {
            let found = match self.objects.get(path).await {
                Err(object_store::Error::NotFound { .. }) => return Ok(None),
                found => found?,
            };
            let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
            Ok(Some((found.bytes().await?, UpdateVersion { e_tag, version })))
        };
        self.bounded(path, read).await
    }

    /// Replaces an object that has the `expected` version, and returns the new one. `None` means that the
    /// object has changed, possibly by an earlier attempt of this call.
    pub(crate) async fn replace(
        &self,
        path: &Path,
        content: Bytes,
        expected: UpdateVersion,
    ) -> Result<Option<UpdateVersion>, Error> {
        let write = async {
            match self
                .objects
                .put_opts(path, content.into(), PutMode::Update(expected).into())
                .await
            {
                Err(object_store::Error::Precondition { .. } | object_store::Error::NotFound { .. }) => {
                    Ok(None)
                }
                written => Ok(Some(written?.into())),
            }
        };
        self.bounded(path, write).await
    }

    /// Writes or replaces an object. One request.
    pub(crate) async fn put(&self, path: &Path, content: Bytes) -> Result<(), Error> {
        let put = || self.bounded(path, self.objects.put(path, content.clone().into()));
        let free_at = tokio::time::Instant::now() + rewrites::REWRITE_INTERVAL;
        match put().await {
            // Another process may just have written the name, and the client's retries can all be too early.
            Err(error) if error.kind() == Kind::Unavailable && tokio::time::Instant::now() < free_at => {
                tokio::time::sleep_until(free_at).await;
                put().await.map(drop)
            }
            written => written.map(drop),
        }
    }

    /// Deletes these objects, and ignores missing ones. S3 deletes 1,000 per request, other stores ten at a
    /// time.
    pub async fn delete_all(&self, paths: Vec<Path>) -> Result<(), Error> {
        let Some(first) = paths.first().cloned() else {
            return Ok(());
        };
        let paths = futures::stream::iter(paths.into_iter().map(Ok));
        let mut deleted = self.objects.delete_stream(Box::pin(paths));
        loop {
            match deleted.try_next().await {
                Ok(Some(_)) | Err(object_store::Error::NotFound { .. }) => {}
                Ok(None) => return Ok(()),
                Err(error) => return Err(Error::new(&first, error)),
            }
        }
    }

    /// Deletes the objects below `prefix` for which `goes` is true, and returns their number.
    ///
    /// INVARIANT: it deletes while it lists, so that interrupted attempts make progress. Tested by
    /// `an_interrupted_deletion_has_deleted_the_objects_it_listed`.
    pub async fn delete_below(
        &self,
        prefix: &Path,
        goes: impl Fn(&Path) -> bool + Send + Sync,
    ) -> Result<usize, Error> {
        let mut listing = Listing::new(self, prefix, self.objects.list(Some(prefix)));
        let mut deleted = 0;
        while let Some(page) = listing.next_page().await? {
            let paths: Vec<Path> = page.into_iter().map(|meta| meta.location).filter(&goes).collect();
            deleted += paths.len();
            self.delete_all(paths).await?;
        }
        Ok(deleted)
    }

    /// Deletes what interrupted uploads have left below `prefix` in a local directory, except in the folders
    /// that are named `spared`. No listing shows those files. An upload that is under way there may fail.
    pub(crate) async fn delete_unfinished(
        &self,
        prefix: &Path,
        spared: Option<&'static str>,
    ) -> Result<(), Error> {
        let Some(folder) = self.folder_of(prefix) else {
            return Ok(());
        };
        let stays = move |folder: &std::path::Path| spared.is_some_and(|name| folder.ends_with(name));
        let deleted = pieces::run_blocking(move || pieces::delete_unnamed(folder, stays));
        self.bounded(prefix, deleted).await
    }

    fn folder_of(&self, prefix: &Path) -> Option<std::path::PathBuf> {
        self.folder.as_ref().map(|folder| folder.join(prefix.as_ref()))
    }

    /// LIMIT: a local directory and the memory store have no time-out of their own, and a remote one has only
    /// that of single attempts; this bounds the whole operation with its retries.
    async fn bounded<T>(
        &self,
        path: &Path,
        operation: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Error> {
        match tokio::time::timeout(self.timeout, operation).await {
            Ok(outcome) => outcome.map_err(|error| Error::new(path, error)),
            Err(_) => Err(Error::timed_out(path, self.timeout)),
        }
    }
}

#[cfg(test)]
mod tests;
