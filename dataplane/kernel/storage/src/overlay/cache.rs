//! The [`PageCache`] holds page images of all databases of the node, up to a limit in bytes.
//!
//! The key holds the version that wrote the page, not the checkpoint's version, which would empty the cache
//! of a busy database at every materialization. The member that proposes a change drops the page's previous
//! image, because versions that no reader asks for would fill the cache.

use crate::base::Checkpoint;
use crate::page_store::PageStore;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::page::{Image, PageNo};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The fraction of a full cache for pages that were used more than once. The rest holds read-ahead pages
/// until they are read. With the library's default of 3 % for those, concurrent scans evict each other's
/// pages.
const HOT: f64 = 0.8;

/// Identifies a page as one version wrote it. The content for a key never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Key {
    pub(super) database: DatabaseId,
    epoch: Epoch,
    pub(super) no: PageNo,
    pub(super) version: Version,
}

impl Key {
    pub(super) fn new((database, epoch): (DatabaseId, Epoch), no: PageNo, version: Version) -> Key {
        Key {
            database,
            epoch,
            version,
            no,
        }
    }
}

#[derive(Clone, Debug)]
struct Bytes;

impl Weighter<Key, Image> for Bytes {
    fn weight(&self, _key: &Key, image: &Image) -> u64 {
        // What the entry itself takes, so that tiny pages do not outgrow the limit.
        image.len() as u64 + 128
    }
}

/// The node's page cache.
#[derive(Debug)]
pub struct PageCache {
    images: Cache<Key, Image, Bytes>,
    disk: Option<Arc<PageStore>>,
    hits: AtomicU64,
    misses: AtomicU64,
}

impl PageCache {
    /// A cache of at most `bytes_max`.
    pub fn new(bytes_max: u64) -> PageCache {
        PageCache::over(bytes_max, None)
    }

    /// A cache of at most `bytes_max` in front of the page store `disk`.
    pub fn over(bytes_max: u64, disk: Option<Arc<PageStore>>) -> PageCache {
        let expected = (bytes_max / 4224).clamp(16, 1 << 20) as usize;
        let options = OptionsBuilder::new()
            .estimated_items_capacity(expected)
            .weight_capacity(bytes_max)
            .hot_allocation(HOT)
            .build();
        let options = options.expect("both capacities are given");
        PageCache {
            images: Cache::with_options(options, Bytes, Default::default(), Default::default()),
            disk,
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    /// The image of a page as `version` left it.
    pub fn get(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) -> Option<Image> {
        let found = self.images.get(&Key::new(of, no, version));
        let counter = if found.is_some() { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
        found
    }

    /// Whether the image is in memory. This does not count as a use.
    pub(super) fn has(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) -> bool {
        self.images.contains_key(&Key::new(of, no, version))
    }

    /// The image, if it is in memory. This does not count as a use.
    pub(super) fn peek(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) -> Option<Image> {
        self.images.peek(&Key::new(of, no, version))
    }

    /// Whether a page of the checkpoint `at` is in memory or in the page store.
    pub(super) fn has_anywhere(&self, at: &Checkpoint, key: Key) -> bool {
        self.images.contains_key(&key) || self.disk().is_some_and(|disk| disk.has(at, key.no))
    }

    /// The local page store, if there is one.
    pub fn disk(&self) -> Option<&Arc<PageStore>> {
        self.disk.as_ref()
    }

    /// Keeps an image whose checksum was verified.
    pub fn put(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version, image: Image) {
        self.images.insert(Key::new(of, no, version), image);
    }

    /// Removes an image, if it is cached.
    pub fn remove(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) {
        self.images.remove(&Key::new(of, no, version));
    }

    /// The capacity in bytes.
    pub(super) fn capacity(&self) -> u64 {
        self.images.capacity()
    }

    /// Bytes in it.
    pub fn bytes(&self) -> u64 {
        self.images.weight()
    }

    /// Look-ups that found the image, and that did not.
    pub fn counts(&self) -> (u64, u64) {
        (
            self.hits.load(Ordering::Relaxed),
            self.misses.load(Ordering::Relaxed),
        )
    }
}
