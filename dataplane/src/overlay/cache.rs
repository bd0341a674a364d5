//! Page images of all databases of the node, up to a limit in bytes.

use crate::page::{Image, PageNo};
use orion_api::{DatabaseId, Epoch, Version};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::sync::atomic::{AtomicU64, Ordering};

/// The part of a full cache for pages that were used again. The rest holds what was read ahead until its reader comes to it: in the
/// library's 3 % six scans at once pushed out each other's pages, and took six times the requests.
const HOT: f64 = 0.8;

/// One content for ever: the page as the version left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Key {
    database: DatabaseId,
    epoch: Epoch,
    version: Version,
    no: PageNo,
}

impl Key {
    fn new((database, epoch): (DatabaseId, Epoch), no: PageNo, version: Version) -> Key {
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
pub(crate) struct PageCache {
    images: Cache<Key, Image, Bytes>,
    hits: AtomicU64,
    misses: AtomicU64,
}

impl PageCache {
    /// A cache of at most `bytes_max`.
    pub(crate) fn new(bytes_max: u64) -> PageCache {
        let expected = (bytes_max / 4224).clamp(16, 1 << 20) as usize;
        let options = OptionsBuilder::new()
            .estimated_items_capacity(expected)
            .weight_capacity(bytes_max)
            .hot_allocation(HOT)
            .build();
        let options = options.expect("both capacities are given");
        PageCache {
            images: Cache::with_options(options, Bytes, Default::default(), Default::default()),
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    /// The image of a page as `version` left it.
    pub(crate) fn get(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) -> Option<Image> {
        let found = self.images.get(&Key::new(of, no, version));
        let counter = if found.is_some() { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
        found
    }

    /// Whether that is there. It counts as no use of it.
    pub(super) fn has(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) -> bool {
        self.images.contains_key(&Key::new(of, no, version))
    }

    /// Keeps an image whose checksum was verified.
    pub(crate) fn put(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version, image: Image) {
        self.images.insert(Key::new(of, no, version), image);
    }

    /// Lets go of an image, if it is there.
    pub(crate) fn remove(&self, of: (DatabaseId, Epoch), no: PageNo, version: Version) {
        self.images.remove(&Key::new(of, no, version));
    }

    /// Bytes that it has room for.
    pub(super) fn capacity(&self) -> u64 {
        self.images.capacity()
    }

    /// Bytes in it.
    pub(crate) fn bytes(&self) -> u64 {
        self.images.weight()
    }

    /// Look-ups that found the image, and that did not.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (
            self.hits.load(Ordering::Relaxed),
            self.misses.load(Ordering::Relaxed),
        )
    }
}
