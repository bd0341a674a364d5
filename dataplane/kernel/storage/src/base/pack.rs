//! A *pack* is one immutable object that holds the whole *images* of many small databases. Since level 7.
//!
//! ```text
//! packs/<number, 16 hexadecimal digits>    images, one after the other
//! image   database id (16 bytes) · length of the rest u32 · 1 if plain, 2 if sealed · LZ4 of `ImageMessage`
//! ```
//! A sealed image is encrypted after its compression, with the key of its database.
//!
//! The [`Checkpoint`] of an image says where it is, so one request reads it. Its base number is the number of
//! the pack. Its id consists of the image's offset (u32), its length (u32) and its XXH3-64. Integers are
//! big-endian.
//!
//! The group that writes a pack decides when it is deleted; see `materialize/packs` in `orion-group`.

use super::format::{self, Header, StoredPage};
use super::{Bases, Checkpoint, Error};
use crate::keys;
use bytes::{BufMut, Bytes};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::Record;
use orion_core::page::{Image, PageNo};
use prost::Message;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

const PLAIN: u8 = 1;
const SEALED: u8 = 2;

/// The bytes of an image before its content.
const PREFIX: usize = 16 + 4 + 1;

/// LIMIT: the memory of decoded images. It spares the later page misses of a cold database their requests.
const CACHE_BYTES: u64 = 32 << 20;

/// One version of a whole database.
pub struct DatabaseImage {
    /// The version and size.
    pub header: Header,
    /// Every page in order, with a version that is no older than its last change.
    pub pages: Vec<(Version, Image)>,
    /// The records, sorted by key.
    pub records: Vec<Record>,
}

#[derive(Message)]
struct ImageMessage {
    #[prost(bytes = "bytes", tag = "1")]
    header: Bytes,
    #[prost(uint64, repeated, tag = "2")]
    versions: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pages: Vec<Bytes>,
    #[prost(message, repeated, tag = "4")]
    records: Vec<Record>,
}

/// A pack that is being assembled in memory.
pub struct NewPack {
    number: Epoch,
    content: Vec<u8>,
}

#[derive(Clone)]
pub(super) struct ImageBytes;

impl Weighter<Checkpoint, Arc<DatabaseImage>> for ImageBytes {
    fn weight(&self, _: &Checkpoint, image: &Arc<DatabaseImage>) -> u64 {
        let records = image.records.iter().map(Message::encoded_len);
        image.header.extent.bytes() + records.sum::<usize>() as u64 + 256
    }
}

pub(super) type ImageCache = Cache<Checkpoint, Arc<DatabaseImage>, ImageBytes>;

pub(super) fn image_cache() -> ImageCache {
    // Few estimated entries give few shards, so that each has room for the largest image.
    Cache::with_weighter(64, CACHE_BYTES, ImageBytes)
}

impl Default for NewPack {
    fn default() -> NewPack {
        NewPack {
            number: Bases::number_for_pack(),
            content: Vec::new(),
        }
    }
}

impl NewPack {
    /// The pack's number, which is random.
    pub fn number(&self) -> Epoch {
        self.number
    }

    /// The size so far.
    pub fn bytes(&self) -> u64 {
        self.content.len() as u64
    }

    /// Appends an encoded image, and returns where it will be.
    pub fn add(&mut self, database: DatabaseId, version: Version, image: &[u8]) -> Checkpoint {
        let place = self.bytes() << 32 | image.len() as u64;
        self.content.extend_from_slice(image);
        Checkpoint {
            database,
            epoch: self.number,
            version,
            id: Uuid::from_u64_pair(place, xxh3_64(image)),
        }
    }

    /// Appends the image `at` from the content of its pack. This needs no key.
    pub fn copy(&mut self, at: &Checkpoint, pack: &[u8]) -> Result<Checkpoint, Error> {
        let Range { start, end } = at.range();
        let image = pack.get(start as usize..end as usize);
        Ok(self.add(at.database, at.version, at.verified(image)?))
    }
}

impl Checkpoint {
    /// Whether this is an image in a pack, and not a checkpoint of a base.
    pub fn is_packed(&self) -> bool {
        Bases::is_pack(self.epoch)
    }

    /// The stored size of an image.
    pub fn packed_bytes(&self) -> u64 {
        self.id.as_u64_pair().0 & u64::from(u32::MAX)
    }

    fn range(&self) -> Range<u64> {
        let offset = self.id.as_u64_pair().0 >> 32;
        offset..offset + self.packed_bytes()
    }

    fn verified<'a>(&self, image: Option<&'a [u8]>) -> Result<&'a [u8], Error> {
        let image = image.ok_or_else(|| self.damaged("is missing"))?;
        match xxh3_64(image) == self.id.as_u64_pair().1 {
            true => Ok(image),
            false => Err(self.damaged("fails its checksum")),
        }
    }

    fn damaged(&self, how: &'static str) -> Error {
        Error::Pack {
            database: self.database,
            path: Bases::pack_path(self.epoch),
            how,
        }
    }
}

impl DatabaseImage {
    /// Copies the page, which would otherwise keep the whole image in memory.
    pub(super) fn page(&self, no: PageNo) -> Option<StoredPage> {
        let (version, image) = self.pages.get(no.get() as usize - 1)?;
        Some(StoredPage {
            version: *version,
            image: Bytes::copy_from_slice(image),
        })
    }

    pub(super) fn range(&self, range: RangeInclusive<PageNo>) -> impl Iterator<Item = (PageNo, StoredPage)> {
        let numbers = (range.start().get()..=range.end().get()).filter_map(PageNo::new);
        numbers.map_while(|no| Some((no, self.page(no)?)))
    }

    pub(super) fn record(&self, key: &[u8]) -> Option<Bytes> {
        let found = self.records.binary_search_by(|record| record.key[..].cmp(key));
        Some(Bytes::copy_from_slice(&self.records[found.ok()?].value))
    }

    /// Like [`Bases::records`].
    pub(super) fn expiring(&self, after: (u64, &[u8]), max: usize) -> Vec<Record> {
        let follows =
            |record: &&Record| record.expires_at_ms > 0 && (record.expires_at_ms, &record.key[..]) > after;
        let mut found = Vec::from_iter(self.records.iter().filter(follows));
        found.sort_by_key(|record| (record.expires_at_ms, &record.key));
        let copy = |record: &Record| Record {
            key: Bytes::copy_from_slice(&record.key),
            value: Bytes::copy_from_slice(&record.value),
            expires_at_ms: record.expires_at_ms,
        };
        found.into_iter().take(max).map(copy).collect()
    }

    fn decode(content: &[u8]) -> Option<DatabaseImage> {
        let content = Bytes::from(lz4_flex::block::decompress_size_prepended(content).ok()?);
        let message = ImageMessage::decode(content).ok()?;
        let versions = message.versions.into_iter().map(Version);
        Some(DatabaseImage {
            header: format::decode_header(&message.header).ok()?,
            pages: versions.zip(message.pages).collect(),
            records: message.records,
        })
    }
}

impl Bases {
    /// Where a pack is, below the root.
    pub fn pack_path(number: Epoch) -> Path {
        Path::from(format!("packs/{:016x}", number.0))
    }

    /// Returns the stored form of an image. It is encrypted if the database has a key.
    pub async fn encode_image(&self, image: DatabaseImage) -> Result<Vec<u8>, Error> {
        let database = image.header.database;
        self.keys().find(database).await?;
        let (versions, pages) = image
            .pages
            .into_iter()
            .map(|(version, page)| (version.0, page))
            .unzip();
        let message = ImageMessage {
            header: format::encode_header(&image.header),
            versions,
            pages,
            records: image.records,
        };
        let plain = lz4_flex::block::compress_prepend_size(&message.encode_to_vec());
        let (form, content) = match self.keys().for_sealing(database) {
            Some(key) => (SEALED, key.seal(database.as_bytes(), &plain)),
            None => (PLAIN, plain),
        };
        let mut stored = database.as_bytes().to_vec();
        stored.put_u32(1 + content.len() as u32);
        stored.put_u8(form);
        stored.put_slice(&content);
        Ok(stored)
    }

    /// Uploads a pack. One request.
    pub async fn put_pack(&self, pack: NewPack) -> Result<(), Error> {
        let path = Bases::pack_path(pack.number);
        Ok(self.store().put(&path, pack.content.into()).await?)
    }

    /// Deletes packs, and ignores missing ones.
    pub async fn delete_packs(&self, numbers: impl IntoIterator<Item = Epoch>) -> Result<(), Error> {
        let paths = numbers.into_iter().map(Bases::pack_path);
        Ok(self.store().delete_all(paths.collect()).await?)
    }

    /// The image that `at` names. Concurrent callers share one read.
    pub(super) async fn image(&self, at: &Checkpoint) -> Result<Arc<DatabaseImage>, Error> {
        let read = async { self.read_image(at).await.map(Arc::new) };
        Box::pin(self.0.images.get_or_insert_async(at, read)).await
    }

    async fn read_image(&self, at: &Checkpoint) -> Result<DatabaseImage, Error> {
        let find_key = async { Ok(self.keys().find(at.database).await?) };
        let (stored, _) = tokio::try_join!(self.stored_image(at), find_key)?;
        let malformed = || at.damaged("is malformed");
        let (prefix, content) = stored.split_at_checked(PREFIX).ok_or_else(malformed)?;
        let image = match prefix[PREFIX - 1] {
            PLAIN if self.keys().covers_all(at.database) => return Err(at.damaged("is not encrypted")),
            PLAIN => DatabaseImage::decode(content),
            SEALED if !self.keys().has_root_key() => return Err(keys::Error::Missing(at.database).into()),
            SEALED => {
                let plain = self
                    .keys()
                    .load(at.database)
                    .await?
                    .open(at.database.as_bytes(), content);
                DatabaseImage::decode(&plain.ok_or_else(|| at.damaged("does not open with its key"))?)
            }
            form => {
                return Err(Error::Format {
                    database: at.database,
                    what: "packed image",
                    format: form.into(),
                });
            }
        };
        let is_meant = |image: &DatabaseImage| {
            let Header {
                database,
                version,
                extent,
                ..
            } = image.header;
            (database, version, extent.page_count as usize) == (at.database, at.version, image.pages.len())
        };
        let mut image = image.filter(is_meant).ok_or_else(malformed)?;
        image.header.epoch = at.epoch;
        Ok(image)
    }

    /// An image counts as damaged only after two reads, because a response may be corrupted in transit.
    async fn stored_image(&self, at: &Checkpoint) -> Result<Bytes, Error> {
        let path = Bases::pack_path(at.epoch);
        let read = async || {
            let stored = self.store().get_range(&path, at.range()).await?;
            at.verified(stored.as_deref())?;
            Ok(stored.unwrap_or_default())
        };
        match read().await {
            Err(Error::Pack { .. }) => read().await,
            stored => stored,
        }
    }

    /// Writes the pages of an image to a base, as a clone would have them. `version` replaces their own
    /// versions.
    pub(super) async fn unpack_pages(
        &self,
        at: &Checkpoint,
        writer: &mut super::Writer,
        version: Option<Version>,
    ) -> Result<Arc<DatabaseImage>, Error> {
        let image = self.image(at).await?;
        let numbered = (1..).filter_map(PageNo::new).zip(image.pages.clone());
        let pages = numbered.map(|(no, (own, page))| (no, version.unwrap_or(own), page));
        writer.put_pages(Vec::from_iter(pages)).await?;
        Ok(image)
    }

    /// Like [`Bases::clone_at`], for an image. The base gets no checkpoint.
    ///
    /// INVARIANT: a base that has a checkpoint may be in use, and is left as it is. Tested by
    /// `a_repeated_clone_of_an_image_changes_no_page`.
    pub(super) async fn unpack(&self, at: &Checkpoint, base: Epoch) -> Result<(), Error> {
        // An unreadable image must not leave a base behind.
        self.image(at).await?;
        let mut writer = self.writer(at.database, base).await?;
        if writer.checkpoints().is_empty() {
            let image = self.unpack_pages(at, &mut writer, None).await?;
            for record in &image.records {
                writer
                    .put_record(&record.key, record.expires_at_ms, &record.value)
                    .await?;
            }
            writer.flush().await?;
        }
        writer.close().await
    }
}
