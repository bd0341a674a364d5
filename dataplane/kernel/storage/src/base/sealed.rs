//! Adds a checksum to the objects that SlateDB stores without one: manifests and compaction states.
//!
//! SlateDB verifies table blocks, and pages have their own checksum, but a manifest has neither. A flipped
//! bit in it can drop a table from the list, and a reader would then get an *older* page image with a valid
//! checksum. So [`Sealed`] appends a trailer to these objects on write, and verifies and strips it on read.
//!
//! Format: content, XXH3-64 of path and content (8 bytes, big-endian), `orion-1\n` (8 bytes). The checksum
//! covers the path, so that a manifest that was copied to another number fails verification.
//!
//! LIMIT: other SlateDB tools cannot read these manifests. Sizes in listings include the trailer, but are
//! unused.

use super::evidence;
use super::uploads::Uploads;
use crate::store::Corruption;
use async_trait::async_trait;
use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, Result,
};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use xxhash_rust::xxh3::Xxh3;

const MARK: &[u8; 8] = b"orion-1\n";
const TRAILER: usize = 8 + MARK.len();

#[derive(Debug)]
pub(super) struct Sealed {
    objects: Arc<dyn ObjectStore>,
    is_closed: AtomicBool,
    /// Whether listings of manifests are [completed](evidence::completed).
    completes: bool,
    /// The tables that were uploaded, if this handle is a writer's.
    uploads: Option<Uploads>,
}

impl Sealed {
    pub(super) fn new(objects: Arc<dyn ObjectStore>) -> Arc<Sealed> {
        Arc::new(Sealed::over(objects))
    }

    /// Like [`Sealed::new`], for deletions. Finding the newest manifest takes two more requests.
    pub(super) fn for_deletions(objects: Arc<dyn ObjectStore>) -> Arc<Sealed> {
        Arc::new(Sealed {
            completes: true,
            ..Sealed::over(objects)
        })
    }

    /// Like [`Sealed::new`], for a writer, whose tables are noted in `uploads`.
    pub(super) fn for_writer(objects: Arc<dyn ObjectStore>, uploads: Uploads) -> Arc<Sealed> {
        Arc::new(Sealed {
            uploads: Some(uploads),
            ..Sealed::over(objects)
        })
    }

    fn over(objects: Arc<dyn ObjectStore>) -> Sealed {
        Sealed {
            objects,
            is_closed: AtomicBool::new(false),
            completes: false,
            uploads: None,
        }
    }

    /// Discards all later manifest writes, as if the process had died. A closing SlateDB writer would write
    /// one more manifest, which holds no checkpoint in use, and logs an error if that fails.
    ///
    /// INVARIANT: closing a writer creates no object, because its database may have been purged meanwhile.
    /// Tested by `a_writer_that_is_closed_writes_nothing`.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Returns the content of a sealed object, given the bytes of a first read.
    ///
    /// INVARIANT: an object counts as damaged only if a second read returns the same bytes. Otherwise one
    /// corrupted response would mark an intact database as corrupt, and stop its writes. Tested by
    /// `only_damage_that_repeats_is_corruption`.
    async fn verified(&self, path: &Path, first: Bytes) -> Result<Bytes> {
        if let Ok(content) = unseal(path, first.clone()) {
            return Ok(content);
        }
        let second = self.objects.get_opts(path, GetOptions::default()).await?;
        let second = second.bytes().await?;
        let is_repeated = second == first;
        unseal(path, second).map_err(|damage| match is_repeated {
            true => damage.into_object_store(),
            false => object_store::Error::Generic {
                store: "object store",
                source: format!("{path} was corrupted in transit; check the network and any proxies").into(),
            },
        })
    }

    /// INVARIANT: a closed writer uploads no table. Without a WAL, SlateDB retries a failed upload forever
    /// and keeps its memtables, unless the error is of this kind. Tested by
    /// `a_writer_that_was_given_up_stops_uploading`.
    fn check_open(&self) -> Result<()> {
        match self.is_closed() {
            true => Err(object_store::Error::NotSupported {
                source: "the writer is closed".into(),
            }),
            false => Ok(()),
        }
    }
}

fn is_sealed(path: &Path) -> bool {
    matches!(path.extension(), Some("manifest" | "compactions"))
}

fn seal(path: &Path, payload: PutPayload) -> PutPayload {
    let content = Bytes::from(payload);
    let mut sealed = BytesMut::with_capacity(content.len() + TRAILER);
    sealed.put_slice(&content);
    sealed.put_u64(sum(path, &content));
    sealed.put_slice(MARK);
    sealed.freeze().into()
}

fn unseal(path: &Path, mut sealed: Bytes) -> Result<Bytes, Corruption> {
    let damaged = |what| Corruption {
        path: path.clone(),
        what,
    };
    let end = sealed
        .len()
        .checked_sub(TRAILER)
        .ok_or_else(|| damaged("too short"))?;
    let trailer = sealed.split_off(end);
    if &trailer[8..] != MARK {
        return Err(damaged("the checksum trailer is missing"));
    }
    if trailer[..8] != sum(path, &sealed).to_be_bytes() {
        return Err(damaged("checksum mismatch"));
    }
    Ok(sealed)
}

fn sum(path: &Path, content: &[u8]) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(path.as_ref().as_bytes());
    hash.update(content);
    hash.digest()
}

impl fmt::Display for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.objects.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Sealed {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let payload = match is_sealed(path) {
            true if self.is_closed() => {
                return Ok(PutResult {
                    e_tag: None,
                    version: None,
                    extensions: Default::default(),
                });
            }
            true => seal(path, payload),
            false => {
                self.check_open()?;
                self.uploads
                    .iter()
                    .for_each(|uploads| uploads.note(path, &payload));
                payload
            }
        };
        self.objects.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check_open()?;
        let upload = self.objects.put_multipart_opts(path, options).await?;
        Ok(match &self.uploads {
            Some(uploads) => uploads.note_parts(path, upload),
            None => upload,
        })
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let found = self.objects.get_opts(path, options.clone()).await?;
        if !is_sealed(path) || options.head {
            return Ok(found);
        }
        if options.range.is_some() {
            let damage = Corruption {
                path: path.clone(),
                what: "a partial read cannot be verified",
            };
            return Err(damage.into_object_store());
        }
        let mut meta = found.meta.clone();
        let (attributes, extensions) = (found.attributes.clone(), found.extensions.clone());
        let content = self.verified(path, found.bytes().await?).await?;
        meta.size = content.len() as u64;
        Ok(GetResult {
            range: 0..meta.size,
            meta,
            attributes,
            extensions,
            payload: GetResultPayload::Stream(futures::stream::iter([Ok(content)]).boxed()),
        })
    }

    async fn get_ranges(&self, path: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.objects.get_ranges(path, ranges).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.objects.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        match prefix.filter(|_| self.completes) {
            Some(folder) => evidence::completed(self.objects.clone(), folder.clone()),
            None => self.objects.list(prefix),
        }
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.objects.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.objects.copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.objects.rename_opts(from, to, options).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(number: u32) -> Path {
        Path::from(format!("db/x/1/manifest/{number:020}.manifest"))
    }

    #[test]
    fn sealed_content_comes_back_and_any_flipped_bit_is_found() {
        let sealed = Bytes::from(seal(&path(1), PutPayload::from_static(b"content")));
        assert_eq!(unseal(&path(1), sealed.clone()).expect("intact"), "content");
        for bit in 0..sealed.len() * 8 {
            let mut damaged = sealed.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(unseal(&path(1), damaged.into()).is_err(), "bit {bit}");
        }
    }

    #[tokio::test]
    async fn only_damage_that_repeats_is_corruption() {
        use object_store::ObjectStoreExt;
        let objects = Arc::new(object_store::memory::InMemory::new());
        let (sealed, path) = (Sealed::new(objects.clone()), path(1));
        sealed.put(&path, "content".into()).await.expect("written");
        let second_read = sealed.verified(&path, "garbled".into()).await;
        assert_eq!(second_read.expect("intact"), "content");
        objects.put(&path, "damaged".into()).await.expect("written");
        for (first, is_corrupt) in [("garbled", false), ("damaged", true)] {
            let error = sealed
                .verified(&path, first.into())
                .await
                .expect_err("no valid copy");
            assert_eq!(Corruption::find(&error).is_some(), is_corrupt, "{error}");
        }
    }

    #[test]
    fn a_manifest_under_another_number_is_refused() {
        let sealed = Bytes::from(seal(&path(1), PutPayload::from_static(b"content")));
        assert!(unseal(&path(2), sealed).is_err());
    }
}
