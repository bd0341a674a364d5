//! A [`Snapshot`] is one immutable version of a database: a checkpoint in the base, plus the pages and
//! records that changed since.

use super::Expiries;
use super::cache::Key;
use super::slot::{Prior, Slot};
use crate::base::{Checkpoint, Header};
use bytes::Bytes;
use imbl::OrdMap;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{CommitBody, Record};
use orion_core::page::{Chain, Extent, Image, PageNo, PageSize};
use orion_core::thread_safe::{apply, thread_safe};
use std::sync::Arc;
use std::time::Instant;

/// The number of consecutive deltas after which the leader logs a full image.
///
/// A lower limit makes the log larger. With 64, images are a third of the log for inserts of 100-byte rows,
/// and resolving a whole uncached chain takes about 60 µs.
pub const CHAIN_MAX: u8 = 64;

/// A record that is not in the base yet. An empty value says that it was deleted.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredRecord {
    /// The version that wrote the record.
    pub version: Version,
    /// The content, or empty after a deletion.
    pub value: Bytes,
    /// The expiry time in milliseconds since 1970, or 0 for never.
    pub expires_at_ms: u64,
}

/// An immutable version of a database. Cloning shares the pages.
#[derive(Clone, Debug)]
#[apply(thread_safe!)]
pub struct Snapshot {
    /// The database.
    pub database: DatabaseId,
    /// The epoch of the database's current owner.
    pub epoch: Epoch,
    /// The last commit that this snapshot includes.
    pub version: Version,
    /// The chain hash at `version`.
    pub chain: Chain,
    /// The page size and page count.
    pub extent: Extent,
    /// The newest checkpoint of the base; `None` while nothing was materialized.
    pub checkpoint: Option<Arc<Checkpoint>>,
    /// The version of pages that have neither a slot nor an entry in `version_index`. It starts as the
    /// checkpoint's version when the database is loaded.
    pub origin: Version,
    /// Pages above this, without a slot, are zeros.
    pub base_limit: u32,
    /// Pages in the checkpoint.
    pub base_page_count: u32,
    /// Versions since the checkpoint that had fewer pages than the one before, with their page counts.
    shrinks: Arc<[(Version, u32)]>,
    /// Page versions of the previous checkpoint that the current one replaced. Readers of earlier snapshots
    /// may still need them.
    pub(super) replaced: Arc<[(PageNo, Version)]>,
    /// Pages that changed since the checkpoint.
    slots: OrdMap<PageNo, Arc<Slot>>,
    /// The page version index. For each page that was materialized since the database was loaded, it has the
    /// version that wrote the page, which is part of its cache key.
    ///
    /// INVARIANT: a materialization updates only the index entries of its own pages, because log entries wait
    /// while it is applied. Tested by `a_materialization_keeps_the_version_index_of_other_pages`.
    pub version_index: OrdMap<PageNo, Version>,
    records: OrdMap<Bytes, StoredRecord>,
    /// The expiry times of all records, in the overlay and in the base.
    pub expiries: Expiries,
    /// Bytes of memory of the changes and records that are not in the base.
    pub overlay_bytes: u64,
    /// Bytes that have left the overlay, on this node.
    left_bytes: u64,
    /// When the oldest change that is not in the base was applied here.
    pub changed_since: Option<Instant>,
}

/// The memory that a version keeps alive. Footprints of one database are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Footprint {
    /// What had left the overlay until then.
    left_bytes: u64,
    overlay_bytes: u64,
}

impl Footprint {
    /// An upper bound on the bytes that this version holds and `later` does not share.
    pub fn beside(self, later: Footprint) -> u64 {
        // A version from the leader's snapshot restarts the count, and shares nothing.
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

    /// Whether a page may differ from what it was at an earlier version.
    pub fn may_differ(&self, no: PageNo, since: Version) -> bool {
        self.known_change(no).is_none_or(|written| written > since)
    }

    /// A version that is no older than the last change of a page.
    pub fn last_change(&self, no: PageNo) -> Version {
        self.known_change(no).unwrap_or(self.version)
    }

    fn known_change(&self, no: PageNo) -> Option<Version> {
        self.slot(no)
            .map(|slot| slot.version)
            .or_else(|| self.stored_version(no))
    }

    /// The cache key of the checkpoint's image of a page. `None` if the page was overwritten or truncated
    /// since.
    pub(super) fn stored_key(&self, no: PageNo) -> Option<Key> {
        let version = match self.slot(no) {
            Some(slot) => slot.stored_version(),
            None => self.stored_version(no),
        };
        Some(Key::new((self.database, self.epoch), no, version?))
    }

    /// Whether iterating over all slots and index entries takes a millisecond or more.
    pub fn is_large(&self) -> bool {
        self.slots.len() + self.version_index.len() >= LARGE_SLOTS
    }

    /// The memory that a reader of this snapshot keeps alive.
    pub fn footprint(&self) -> Footprint {
        Footprint {
            left_bytes: self.left_bytes,
            overlay_bytes: self.overlay_bytes,
        }
    }

    /// The number of entries in the page version index.
    pub fn version_index_len(&self) -> u64 {
        self.version_index.len() as u64
    }

    /// Returns the same version without its page version index. Cached base pages are no longer found.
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

    /// Returns the next version, or `None` if the commit does not fit this database, which earlier checks
    /// rule out. The proposer passes the `images` of the commit's pages, sorted by page number.
    pub fn apply(
        &self,
        body: &CommitBody,
        parts: &[orion_core::entry::PageChange],
        chain: Chain,
        images: &[(PageNo, Image)],
    ) -> Option<Snapshot> {
        self.apply_as(self.version.next(), body, parts, chain, images)
    }

    /// Like [`Snapshot::apply`], for the combined changes of all commits up to `version`.
    pub fn apply_as(
        &self,
        version: Version,
        body: &CommitBody,
        parts: &[orion_core::entry::PageChange],
        chain: Chain,
        images: &[(PageNo, Image)],
    ) -> Option<Snapshot> {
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
            let is_image = slot.prior().is_none();
            let ended = next.slots.insert(no, Arc::new(slot)).filter(|_| is_image);
            let gone = ended.map_or(0, |before| before.chain_bytes());
            next.let_go(gone);
        }
        if body.page_count < self.extent.page_count {
            next.cut(body.page_count);
        }
        for record in &body.records {
            next.expiries.count(record);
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
            // This shrink supersedes earlier ones that left more pages. So the list is never longer than the
            // database.
            .filter(|(_, count)| *count < page_count)
            .chain([(self.version, page_count)])
            .collect();
    }

    /// Returns the same version on top of a newer checkpoint. The checkpoint lacks the records that had
    /// expired at `records_expired_ms`.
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
            // Otherwise the page is an image or builds on zeros, and its index entry is unused until the next
            // materialization writes one.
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

    /// Returns the version that a large commit creates. Its checkpoint has all pages and records.
    pub fn replaced_by(&self, checkpoint: Checkpoint, header: &Header, records: &[Record]) -> Snapshot {
        let mut expiries = self.expiries.clone();
        (records.iter()).for_each(|record| expiries.count(record));
        Snapshot {
            left_bytes: self.left_bytes + self.overlay_bytes,
            ..Snapshot::at_checkpoint(self.epoch, Arc::new(checkpoint), header, expiries)
        }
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
        // Compare versions, not bytes: a version that changed nothing must reach the base too.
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

/// Removes and returns the entries above `page_count`. The map's own split visits every entry, which is too
/// slow when auto-vacuum truncates the database in each commit.
pub fn remove_above<T: Clone>(pages: &mut OrdMap<PageNo, T>, page_count: u32) -> Vec<T> {
    let above = pages.keys().rev().take_while(|no| no.get() > page_count);
    let above: Vec<PageNo> = above.copied().collect();
    above.iter().filter_map(|no| pages.remove(no)).collect()
}
