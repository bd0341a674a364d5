//! One version of one database.

use super::Expiries;
use super::cache::Key;
use super::slot::{Content, Prior, Slot};
use crate::base::{Checkpoint, Header};
use bytes::Bytes;
use imbl::OrdMap;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::CommitBody;
use orion_core::page::{Chain, Extent, Image, PageNo, PageSize};
use std::sync::Arc;
use std::time::Instant;

/// Differences in a row after which the leader writes a full image.
///
/// With 16, as designed, the images were two thirds of the log: 776 bytes an inserted row of 100 bytes. With 64 they are
/// a third, and resolving a whole chain costs some 60 µs where nothing of it is cached.
pub const CHAIN_MAX: u8 = 64;

/// A record that is not in the base yet. An empty value says that it was deleted.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredRecord {
    pub version: Version,
    pub value: Bytes,
    pub expires_at_ms: u64,
}

/// An immutable version of a database. Cloning shares the pages.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub database: DatabaseId,
    pub epoch: Epoch,
    pub version: Version,
    pub chain: Chain,
    pub extent: Extent,
    /// The newest checkpoint of the base; `None` while nothing was materialized.
    pub checkpoint: Option<Arc<Checkpoint>>,
    /// Pages without a slot or a note are as of this version: the checkpoint's when the database was loaded.
    pub origin: Version,
    /// Pages above this, without a slot, are zeros.
    pub base_limit: u32,
    /// Pages in the checkpoint.
    pub base_page_count: u32,
    /// Versions since the checkpoint that had fewer pages than the one before, with their page counts.
    shrinks: Arc<[(Version, u32)]>,
    /// Pages with the versions that the checkpoint before had: readers of earlier snapshots may still want them.
    pub(super) replaced: Arc<[(PageNo, Version)]>,
    /// Pages that changed since the checkpoint.
    slots: OrdMap<PageNo, Arc<Slot>>,
    /// Pages that went into the base since the database was loaded, with the version that wrote each: its key in the page cache.
    ///
    /// INVARIANT: a materialization touches the notes of its own pages only, because entries wait while it is applied. Tested by
    /// `a_materialization_leaves_the_notes_of_other_pages_alone`.
    pub version_index: OrdMap<PageNo, Version>,
    records: OrdMap<Bytes, StoredRecord>,
    /// Of all its records, in the overlay and in the base.
    pub expiries: Expiries,
    /// Bytes of memory of the changes and records that are not in the base.
    pub overlay_bytes: u64,
    /// Bytes that have left the overlay, on this node.
    left_bytes: u64,
    /// When the oldest change that is not in the base was applied here.
    pub changed_since: Option<Instant>,
}

/// What a version keeps in memory. Those of one database are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Footprint {
    /// What had left the overlay until then.
    left_bytes: u64,
    overlay_bytes: u64,
}

impl Footprint {
    /// Bytes that it has and a later one has not, at most.
    pub fn beside(self, later: Footprint) -> u64 {
        // One that came in a snapshot from the leader counts anew, and shares nothing.
        let left = later.left_bytes.checked_sub(self.left_bytes);
        left.map_or(self.overlay_bytes, |left| left.min(self.overlay_bytes))
    }
}

/// About a millisecond's work to go through.
const LARGE_SLOTS: usize = 2000;

impl Snapshot {
    /// A database that nothing was written to.
    pub fn empty(database: DatabaseId, epoch: Epoch) -> Snapshot {
        Snapshot {
            database,
            epoch,
            version: Version(0),
            chain: Chain::START,
            extent: Extent::EMPTY,
            checkpoint: None,
            origin: Version(0),
            base_limit: 0,
            base_page_count: 0,
            shrinks: Arc::new([]),
            replaced: Arc::new([]),
            slots: OrdMap::new(),
            version_index: OrdMap::new(),
            records: OrdMap::new(),
            expiries: Expiries::default(),
            overlay_bytes: 0,
            left_bytes: 0,
            changed_since: None,
        }
    }

    /// What a checkpoint holds, and nothing else, for the owner of `epoch`. After a move that is later than
    /// the checkpoint's own epoch, which only names the base.
    pub fn at_checkpoint(
        epoch: Epoch,
        checkpoint: Arc<Checkpoint>,
        header: &Header,
        expiries: Expiries,
    ) -> Snapshot {
        Snapshot {
            version: header.version,
            chain: header.chain,
            extent: header.extent,
            origin: header.version,
            base_limit: header.extent.page_count,
            base_page_count: header.extent.page_count,
            expiries,
            checkpoint: Some(Arc::clone(&checkpoint)),
            ..Snapshot::empty(checkpoint.database, epoch)
        }
    }

    /// The slot of a page, if it changed since the checkpoint.
    pub fn slot(&self, no: PageNo) -> Option<&Arc<Slot>> {
        self.slots.get(&no)
    }

    /// As of which version the base has a page that has no slot. None: it is zeros.
    pub(super) fn stored_version(&self, no: PageNo) -> Option<Version> {
        (no.get() <= self.base_limit).then(|| self.version_index.get(&no).map_or(self.origin, |noted| *noted))
    }

    /// Under which a read would look for what the checkpoint has of a page. None where it would not: that was overwritten or cut off since.
    pub(super) fn stored_key(&self, no: PageNo) -> Option<Key> {
        let version = match self.slot(no) {
            Some(slot) => slot.stored_version(),
            None => self.stored_version(no),
        };
        Some(Key::new((self.database, self.epoch), no, version?))
    }

    /// It has so many slots and notes that going through all of them takes a millisecond or more.
    pub fn is_large(&self) -> bool {
        self.slots.len() + self.version_index.len() >= LARGE_SLOTS
    }

    /// What whoever reads it keeps in memory.
    pub fn footprint(&self) -> Footprint {
        Footprint {
            left_bytes: self.left_bytes,
            overlay_bytes: self.overlay_bytes,
        }
    }

    /// How many notes it has.
    pub fn version_index_len(&self) -> u64 {
        self.version_index.len() as u64
    }

    /// The same version without its notes. What the page cache has of its base is not found any more.
    pub fn without_version_index(&self) -> Snapshot {
        Snapshot {
            origin: self
                .checkpoint
                .as_ref()
                .map_or(self.origin, |stored| stored.version),
            version_index: OrdMap::new(),
            replaced: Arc::new([]),
            ..self.clone()
        }
    }

    /// Pages that are not in the base, by number.
    pub fn slots(&self) -> impl ExactSizeIterator<Item = (PageNo, &Arc<Slot>)> {
        self.slots.iter().map(|(no, slot)| (*no, slot))
    }

    /// Records that are not in the base, by key.
    pub fn records(&self) -> impl Iterator<Item = (&Bytes, &StoredRecord)> {
        self.records.iter()
    }

    /// A record that is not in the base yet.
    pub fn record(&self, key: &[u8]) -> Option<&StoredRecord> {
        self.records.get(key)
    }

    /// What a page is before the next change: what a difference would be against.
    pub fn prior(&self, no: PageNo) -> Prior {
        if no.get() > self.extent.page_count {
            return Prior::Zeros;
        }
        match self.slot(no) {
            Some(slot) => Prior::Slot(Arc::clone(slot)),
            None => self
                .stored_version(no)
                .map_or(Prior::Zeros, |version| Prior::Stored { version }),
        }
    }

    /// The next version. `None` if the commit makes no sense for this database, which its checks rule out. Who proposed it
    /// has the `images` of its pages, in the order of their numbers.
    pub fn apply(
        &self,
        body: &CommitBody,
        parts: &[orion_core::entry::PageChange],
        chain: Chain,
        images: &[(PageNo, Image)],
    ) -> Option<Snapshot> {
        let version = self.version.next();
        let page_size = PageSize::new(body.page_size);
        if self.extent.page_size.is_some() && page_size != self.extent.page_size {
            return None;
        }
        let mut next = self.clone();
        next.version = version;
        next.chain = chain;
        next.extent = Extent {
            page_count: body.page_count,
            page_size: page_size.or(self.extent.page_size),
        };
        for change in parts.iter().chain(&body.pages) {
            let no = change.number()?;
            if no.get() > body.page_count {
                return None;
            }
            // The prior is that of the version before, whatever this commit does to the size.
            let (prior, of) = (self.prior(no), (self.database, next.extent.page_size?));
            let at_hand = images.binary_search_by_key(&no, |(no, _)| *no).ok();
            let slot = Slot::condensed(change, version, prior, of, at_hand.map(|at| &images[at].1))?;
            next.overlay_bytes += slot.bytes();
            // An image ends the chain of what was before.
            let is_image = matches!(slot.content, Content::Image(_));
            let ended = next.slots.insert(no, Arc::new(slot)).filter(|_| is_image);
            let gone = ended.map_or(0, |before| before.chain_bytes());
            next.let_go(gone);
        }
        if body.page_count < self.extent.page_count {
            next.cut(body.page_count);
        }
        for record in &body.records {
            next.expiries.add(record.expires_at_ms, 1);
            next.overlay_bytes += (record.key.len() + record.value.len()) as u64;
            let stored = StoredRecord {
                version,
                // Copied, as pages are, so that it does not hold its whole entry.
                value: Bytes::copy_from_slice(&record.value),
                expires_at_ms: record.expires_at_ms,
            };
            let replaced = next.records.insert(Bytes::copy_from_slice(&record.key), stored);
            let gone = replaced.map_or(0, |before| record.key.len() + before.value.len());
            next.let_go(gone as u64);
        }
        next.changed_since.get_or_insert_with(Instant::now);
        Some(next)
    }

    fn let_go(&mut self, bytes: u64) {
        self.overlay_bytes = self.overlay_bytes.saturating_sub(bytes);
        self.left_bytes += bytes;
    }

    /// The database becomes `page_count` pages long. What was above is gone for good: if such a page exists
    /// again without having been written, it is zeros.
    fn cut(&mut self, page_count: u32) {
        let removed = remove_above(&mut self.slots, page_count);
        let gone: u64 = removed.iter().map(|slot| slot.chain_bytes()).sum();
        remove_above(&mut self.version_index, page_count);
        self.let_go(gone);
        self.base_limit = self.base_limit.min(page_count);
        self.shrinks = self
            .shrinks
            .iter()
            .copied()
            // An earlier one that left more hides nothing that this one does not: the list is no longer than the database.
            .filter(|(_, count)| *count < page_count)
            .chain([(self.version, page_count)])
            .collect();
    }

    /// The same version when everything up to the checkpoint's is in the base, but for the records whose time
    /// was over at `records_expired_ms`.
    pub fn materialized(
        &self,
        checkpoint: Arc<Checkpoint>,
        page_count: u32,
        records_expired_ms: u64,
    ) -> Snapshot {
        let upto = checkpoint.version;
        let mut next = self.clone();
        next.expiries.forget(records_expired_ms);
        next.shrinks = self
            .shrinks
            .iter()
            .copied()
            .filter(|(version, _)| *version > upto)
            .collect();
        next.base_limit = next
            .shrinks
            .iter()
            .map(|(_, count)| *count)
            .fold(page_count, u32::min);
        next.base_page_count = page_count;
        if self.shrinks.len() > next.shrinks.len() {
            // Pages without a slot that were cut off and exist again are zeros in the base now. The images
            // that they had before are in the page cache under the old origin.
            next.origin = upto;
        }
        next.slots = OrdMap::new();
        let mut replaced = Vec::new();
        for (no, slot) in self.slots() {
            let stored = match slot.rebased(upto) {
                Prior::Stored { version } => Some(version),
                Prior::Zeros => None,
                Prior::Slot(slot) => next.slots.entry(no).or_insert(slot).stored_version(),
            };
            let before = self.stored_version(no).filter(|before| Some(*before) != stored);
            replaced.extend(before.map(|version| (no, version)));
            // Without one it is an image or made from zeros: nobody asks for its note until the next materialization has written one.
            next.version_index.extend(stored.map(|version| (no, version)));
        }
        next.replaced = replaced.into();
        next.records = self
            .records
            .iter()
            .filter(|(_, record)| record.version > upto)
            .map(|(k, r)| (k.clone(), r.clone()))
            .collect();
        next.checkpoint = Some(checkpoint);
        next.count_bytes();
        next.left_bytes += self.overlay_bytes.saturating_sub(next.overlay_bytes);
        next.changed_since = (next.version > upto).then_some(Instant::now());
        next
    }

    /// Puts back what a local snapshot held.
    pub fn restore(
        mut self,
        shrinks: Vec<(Version, u32)>,
        slots: impl Iterator<Item = (PageNo, Arc<Slot>)>,
        records: impl Iterator<Item = (Bytes, StoredRecord)>,
        expiries: impl Iterator<Item = (u64, u64)>,
    ) -> Snapshot {
        expiries.for_each(|(time, many)| self.expiries.add(time, many));
        self.shrinks = shrinks.into();
        self.slots = slots.collect();
        self.records = records.collect();
        self.count_bytes();
        // Not by the bytes: a version that changed nothing must reach the base too.
        let stored = self
            .checkpoint
            .as_ref()
            .map_or(Version(0), |stored| stored.version);
        self.changed_since = (self.version > stored).then(Instant::now);
        self
    }

    fn count_bytes(&mut self) {
        let slots = self.slots.values().map(|slot| slot.chain_bytes());
        let records = self.records.iter();
        let records = records.map(|(key, record)| (key.len() + record.value.len()) as u64);
        self.overlay_bytes = slots.chain(records).sum();
    }

    /// Versions since the checkpoint that cut pages off.
    pub fn shrinks(&self) -> &[(Version, u32)] {
        &self.shrinks
    }
}

/// Not by the map's own split, which goes through all of it: a database that vacuums itself is cut by each commit.
pub fn remove_above<T: Clone>(pages: &mut OrdMap<PageNo, T>, page_count: u32) -> Vec<T> {
    let above = pages.keys().rev().take_while(|no| no.get() > page_count);
    let above: Vec<PageNo> = above.copied().collect();
    above.iter().filter_map(|no| pages.remove(no)).collect()
}
