//! The writer's view of a database, including commits that SQLite has made and the group has not applied.
//!
//! A writer must not wait for Raft between transactions, so the [`Head`] stacks those commits in layers:
//!
//! ```text
//! published snapshot  ←  in-flight proposals (oldest first)  ←  pending batch (not yet proposed)
//! ```
//! Each SQLite commit is merged into `pending`, where the last image of a page wins. Proposing turns
//! `pending` into an [`InFlightProposal`], which is one entry and one version. Once the group has applied it,
//! it is part of the published snapshot and its layer is released. The holder of the write lock reads all
//! layers. All other connections read the published snapshot.
//!
//! The pages of a large transaction stay in their file, so they cannot be merged. They form a layer of their
//! own within `pending`, which then becomes a [large commit](orion_group::materialize::large_commit).
//!
//! INVARIANT: a request that ran on top of a commit gets its reply only after that commit is applied. Its
//! [`Answer`] is stored with the newest layer that it could see.
//! INVARIANT: after a proposal fails, nothing is proposed until all proposals in flight have completed. Then
//! all layers above the published snapshot are dropped, and `generation` tells connections to clear their
//! caches.
//! Both are tested by `a_failing_disk_answers_all_requests_and_loses_no_acknowledged_write`.

use super::Error;
use super::answer::Answers;
use super::unpublished::Charge;
use bytes::Bytes;
use imbl::OrdMap;
use orion_api::Version;
use orion_core::entry::Record;
use orion_core::page::{Chain, Extent, Image, PageNo, PageSize, zeros};
use orion_group::materialize::large_commit::Changes;
use orion_sqlite::vfs::{Batch, ReadError, SpilledPages, View};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Pages, Prior, ReadMode, Snapshot, remove_above};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// The maximum overhead of one page in an entry, in bytes.
pub(super) const PAGE_HEAD: u64 = 32;

/// The changed pages of one or more commits.
#[derive(Clone, Debug)]
pub(super) struct Layer {
    pub(super) images: OrdMap<PageNo, Image>,
    /// The smallest page count after any of its commits. Lower layers are visible only up to this page.
    limit: u32,
    /// One of its commits truncated the database.
    has_cut: bool,
    extent: Extent,
    /// The pages of one large transaction, in place of `images`.
    spilled: Option<Arc<dyn SpilledPages>>,
    /// The earlier commits of the same entry, if this layer or one of theirs has spilled pages.
    under: Option<Arc<Layer>>,
}

/// Where a layer has a page.
enum Place<'a> {
    Memory(&'a Image),
    File(&'a dyn SpilledPages),
    Zeros,
    Below,
}

impl Changes for Layer {
    fn extent(&self) -> Extent {
        self.extent
    }

    fn kept_pages(&self) -> u32 {
        (self.under.as_ref()).map_or(self.limit, |under| under.kept_pages().min(self.limit))
    }

    fn has(&self, no: PageNo) -> bool {
        matches!(self.place(no), Place::Memory(_) | Place::File(_))
    }

    fn read(&self, no: PageNo) -> Result<Image, ReadError> {
        match self.place(no) {
            Place::Memory(image) => Ok(image.clone()),
            Place::File(file) => file.read(no),
            Place::Zeros | Place::Below => Ok(zeros(self.page_size() as usize)),
        }
    }
}

impl Layer {
    /// Whether it must be proposed as a large commit.
    pub(super) fn is_large(&self) -> bool {
        self.spilled.is_some() || self.under.is_some()
    }

    fn place(&self, no: PageNo) -> Place<'_> {
        match (self.images.get(&no), &self.spilled, &self.under) {
            (Some(image), ..) => Place::Memory(image),
            (_, Some(file), _) if no.get() <= self.extent.page_count && file.has(no) => Place::File(&**file),
            _ if no.get() > self.limit => Place::Zeros,
            (.., Some(under)) => under.place(no),
            (.., None) => Place::Below,
        }
    }

    pub(super) fn page_count(&self) -> u32 {
        self.extent.page_count
    }

    /// Adds zero pages where one commit truncated the database and a later one extended it without writing
    /// them. An entry does not record the size in between, so the members would keep the old contents. The
    /// next delta, computed against zeros here, would then fail its checksum there.
    pub(super) fn fill_gap(&mut self, before: Extent) {
        let Some(size) = self.extent.page_size.filter(|_| !self.is_large()) else {
            return;
        };
        let gap = self.limit.saturating_add(1)..=before.page_count.min(self.extent.page_count);
        for no in gap.filter_map(PageNo::new) {
            if !self.images.contains_key(&no) {
                self.images.insert(no, zeros(size.len()));
            }
        }
    }

    /// The maximum size of its pages in an entry.
    pub(super) fn bytes_max(&self) -> u64 {
        if self.is_large() {
            return u64::MAX;
        }
        self.images.len() as u64 * (u64::from(self.page_size()) + PAGE_HEAD)
    }

    pub(super) fn page_size(&self) -> u32 {
        self.extent.page_size.map_or(0, PageSize::bytes)
    }
}

/// One entry that has been proposed to Raft.
#[derive(Debug)]
pub(super) struct InFlightProposal {
    /// The version that the entry creates.
    pub(super) version: Version,
    pub(super) layer: Layer,
    pub(super) records: Vec<Record>,
    entry: OnceLock<Written>,
}

/// The properties of an entry that the next entry builds on.
#[derive(Debug)]
struct Written {
    /// The length of each page's delta chain.
    depths: BTreeMap<u32, u8>,
    chain: Chain,
}

impl InFlightProposal {
    /// Records that the entry has been built.
    ///
    /// INVARIANT: this happens before the next proposal is drafted, because the queue's driver does both.
    pub(super) fn set_entry(&self, depths: BTreeMap<u32, u8>, chain: Chain) {
        let is_first = self.entry.set(Written { depths, chain }).is_ok();
        debug_assert!(is_first, "an entry is made once");
    }
}

/// The layers below a proposal at the time when it was drafted.
pub(super) struct Below {
    /// Oldest first.
    in_flight: Vec<Arc<InFlightProposal>>,
    base: Arc<Snapshot>,
}

impl Below {
    pub(super) fn version(&self) -> Version {
        self.in_flight
            .last()
            .map_or(self.base.version, |proposed| proposed.version)
    }

    pub(super) fn chain(&self) -> Chain {
        let newest = self.in_flight.last().and_then(|proposed| proposed.entry.get());
        newest.map_or(self.base.chain, |entry| entry.chain)
    }

    /// Returns the previous image of a page and the length of its delta chain, if the image is in memory.
    pub(super) fn prior(&self, no: PageNo, size: usize, pages: &Pages) -> Option<(Image, u8)> {
        let zeros = || Some((zeros(size), 0));
        for proposed in self.in_flight.iter().rev() {
            let layer = Some(&proposed.layer).filter(|layer| !layer.is_large())?;
            if no.get() > layer.extent.page_count {
                return zeros();
            }
            if let Some(image) = layer.images.get(&no) {
                let depth = proposed.entry.get().and_then(|entry| entry.depths.get(&no.get()));
                return Some((image.clone(), depth.copied().unwrap_or(0)));
            }
            if no.get() > layer.limit {
                return zeros();
            }
        }
        match self.base.prior(no) {
            Prior::Zeros => zeros(),
            prior => Some((pages.in_memory(&self.base, no)?, prior.depth())),
        }
    }
}

/// A proposal and the clients that wait for it.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) proposed: Arc<InFlightProposal>,
    pub(super) answers: Answers,
    /// Raft has reported the outcome.
    pub(super) completed: bool,
    /// The memory charge of a large proposal, held until it completes.
    pub(super) charge: Option<Charge>,
}

/// All layers of a database. The queue's lock protects it.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) base: Arc<Snapshot>,
    pub(super) in_flight: VecDeque<Waiting>,
    pub(super) pending: Option<Layer>,
    pub(super) pending_bytes: u64,
    /// The memory charge of `pending`, once the batch is large.
    pub(super) pending_charge: Option<Charge>,
    pub(super) pending_records: Vec<Record>,
    pub(super) pending_answers: Answers,
    /// The number of requests in `pending`.
    pub(super) pending_requests: usize,
    /// The number of commits so far.
    pub(super) commit_count: u64,
    /// Incremented when the layers are discarded or another leader has written. Cached pages are then
    /// invalid.
    pub(super) generation: u64,
    /// Set when a proposal was not applied. The queue stops until all proposals in flight have completed.
    pub(super) failed: Option<Error>,
}

/// See [`Head::mark`].
pub(super) struct Mark {
    pub(super) commit_count: u64,
    version: Version,
    pending: Option<Layer>,
    pending_bytes: u64,
}

impl Head {
    pub(super) fn new(base: Arc<Snapshot>) -> Head {
        Head {
            base,
            in_flight: VecDeque::new(),
            pending: None,
            pending_bytes: 0,
            pending_charge: None,
            pending_records: Vec::new(),
            pending_answers: Answers::default(),
            pending_requests: 0,
            commit_count: 0,
            generation: 0,
            failed: None,
        }
    }

    /// The number of requests and streams that have run and wait for their reply.
    pub(super) fn answers(&self) -> usize {
        let of_in_flight = self.in_flight.iter().map(|waiting| waiting.answers.len());
        self.pending_answers.len() + of_in_flight.sum::<usize>()
    }

    /// Whether a large commit is pending or has not completed.
    pub(super) fn has_large(&self) -> bool {
        let newest = self.in_flight.back().filter(|waiting| !waiting.completed);
        let flying = newest.map(|waiting| &waiting.proposed.layer);
        flying.into_iter().chain(&self.pending).any(Layer::is_large)
    }

    /// Whether there is nothing above the published snapshot.
    pub(super) fn is_clean(&self) -> bool {
        self.pending.is_none() && self.in_flight.is_empty() && self.pending_records.is_empty()
    }

    /// Whether it is cheap to build the pending batch's entry and to free what `published` supersedes. That
    /// requires that no layer exceeds `bytes` or truncates, nothing must be discarded, and no overlay was
    /// materialized meanwhile.
    ///
    /// INVARIANT: only cheap work runs on Raft's thread, which also sends the heartbeats. Tested by
    /// `only_little_work_is_light`.
    pub(super) fn is_light(&self, bytes: u64, published: &Snapshot) -> bool {
        let flying = self.in_flight.iter().map(|waiting| &waiting.proposed.layer);
        let is_small = |layer: &Layer| layer.bytes_max() <= bytes && !layer.has_cut;
        self.failed.is_none()
            && self.pending_bytes <= bytes
            && self.base.checkpoint == published.checkpoint
            && flying.chain(&self.pending).all(is_small)
    }

    /// The page count and page size after the newest commit.
    pub(super) fn extent(&self) -> Extent {
        let flying = self.in_flight.back().map(|waiting| waiting.proposed.layer.extent);
        self.pending
            .as_ref()
            .map(|layer| layer.extent)
            .or(flying)
            .unwrap_or(self.base.extent)
    }

    /// The version that the newest proposal creates, or the base's version if there is none.
    pub(super) fn version(&self) -> Version {
        self.in_flight
            .back()
            .map_or(self.base.version, |waiting| waiting.proposed.version)
    }

    /// Returns a view of all layers, for the holder of the write lock.
    pub(super) fn view(&self, pages: &Arc<Pages>, read_mode: ReadMode) -> HeadView {
        HeadView {
            pending: self.pending.clone(),
            in_flight: self.shared_in_flight(),
            base: Arc::clone(&self.base),
            extent: self.extent(),
            pages: Arc::clone(pages),
            read_mode,
        }
    }

    /// The size that `pending` would have after [`Head::add_commit`] of `batch`.
    pub(super) fn bytes_with(&self, batch: &Batch) -> u64 {
        let known = self.pending.as_ref().map(|layer| &layer.images);
        let is_new = |no: &PageNo| known.is_none_or(|images| !images.contains_key(no));
        let added = batch.pages.iter().filter(|(no, _)| is_new(no)).count() as u64;
        self.pending_bytes + added * u64::from(batch.page_size.bytes())
    }

    /// Merges the changes of one SQLite transaction into `pending`.
    pub(super) fn add_commit(&mut self, batch: Batch) {
        let extent = Extent {
            page_count: batch.page_count,
            page_size: Some(batch.page_size),
        };
        let before = self.extent();
        let under = (self.pending).take_if(|layer| batch.spilled.is_some() || layer.spilled.is_some());
        let layer = self.pending.get_or_insert_with(|| Layer {
            images: OrdMap::new(),
            limit: before.page_count,
            has_cut: false,
            extent,
            spilled: batch.spilled,
            under: under.map(Arc::new),
        });
        if batch.page_count < layer.extent.page_count.max(before.page_count) {
            let removed = remove_above(&mut layer.images, batch.page_count);
            let cut = removed.len() as u64 * u64::from(batch.page_size.bytes());
            self.pending_bytes = self.pending_bytes.saturating_sub(cut);
            layer.has_cut = true;
        }
        layer.limit = layer.limit.min(batch.page_count);
        layer.extent = extent;
        for (no, image) in batch.pages {
            let before = layer.images.insert(no, image);
            self.pending_bytes += if before.is_some() {
                0
            } else {
                u64::from(batch.page_size.bytes())
            };
        }
        self.commit_count += 1;
    }

    /// Adds an idempotency record to the pending batch. It counts toward the entry's size, because 256 merged
    /// requests may record 64 MiB of replies.
    pub(super) fn remember(&mut self, record: Record) {
        self.pending_bytes += (record.key.len() + record.value.len()) as u64;
        self.pending_records.push(record);
    }

    /// Saves the state of the pending batch, so that the holder of the write lock can undo its own commits.
    pub(super) fn mark(&self) -> Mark {
        Mark {
            commit_count: self.commit_count,
            version: self.version(),
            pending: self.pending.clone(),
            pending_bytes: self.pending_bytes,
        }
    }

    /// The pages that the commits since `mark` have changed, unless some of them are in a file.
    pub(super) fn changed_since(&self, mark: &Mark) -> Option<BTreeMap<u32, Image>> {
        let Some(layer) = &self.pending else {
            return Some(BTreeMap::new());
        };
        let before = |no| mark.pending.as_ref()?.images.get(no);
        let changed = layer
            .images
            .iter()
            .filter(|(no, image)| before(*no) != Some(*image));
        (!layer.is_large()).then(|| changed.map(|(no, image)| (no.get(), image.clone())).collect())
    }

    /// Drops the commits made since `mark`, which must not have been proposed. A connection that saw them
    /// must clear its cache. Commit numbers are never reused.
    pub(super) fn undo(&mut self, mark: Mark) {
        // The commits before the mark may have been proposed meanwhile.
        let is_there = mark.version == self.version();
        self.pending = mark.pending.filter(|_| is_there);
        self.pending_bytes = if is_there { mark.pending_bytes } else { 0 };
        if let Some(charge) = &mut self.pending_charge {
            charge.shrink_to(self.pending_bytes);
        }
    }

    /// Returns the newest pending or in-flight record for `key`.
    pub(super) fn record(&self, key: &[u8]) -> Option<Bytes> {
        let flying = self
            .in_flight
            .iter()
            .rev()
            .flat_map(|waiting| waiting.proposed.records.iter().rev());
        let mut newest = self.pending_records.iter().rev().chain(flying);
        newest
            .find(|record| record.key == key)
            .map(|record| record.value.clone())
    }

    /// The number of pending or in-flight records that the version `published` does not contain.
    pub(super) fn records_above(&self, published: Version) -> u64 {
        let flying = self
            .in_flight
            .iter()
            .filter(|waiting| waiting.proposed.version > published)
            .map(|waiting| waiting.proposed.records.len());
        (flying.sum::<usize>() + self.pending_records.len()) as u64
    }

    /// Turns `layer`, which the caller took from `pending`, into an in-flight proposal.
    pub(super) fn propose_pending(&mut self, layer: Layer) -> (Arc<InFlightProposal>, Below) {
        let below = Below {
            in_flight: self.shared_in_flight(),
            base: Arc::clone(&self.base),
        };
        let proposed = Arc::new(InFlightProposal {
            version: self.version().next(),
            layer,
            records: std::mem::take(&mut self.pending_records),
            entry: OnceLock::new(),
        });
        let answers = std::mem::take(&mut self.pending_answers);
        self.pending_bytes = 0;
        self.pending_requests = 0;
        self.in_flight.push_back(Waiting {
            proposed: Arc::clone(&proposed),
            answers,
            completed: false,
            charge: self.pending_charge.take(),
        });
        (proposed, below)
    }

    /// The proposals between the base and `pending`, including completed ones that are not released yet.
    pub(super) fn shared_in_flight(&self) -> Vec<Arc<InFlightProposal>> {
        let in_flight = self.in_flight.iter();
        in_flight.map(|waiting| Arc::clone(&waiting.proposed)).collect()
    }

    /// Releases the layers that `published` contains. Returns true if it contains writes of another leader,
    /// which makes all transactions that started earlier stale.
    pub(super) fn rebase(&mut self, published: Arc<Snapshot>) -> bool {
        let is_overtaken = published.version > self.version();
        self.generation += u64::from(is_overtaken);
        while self
            .in_flight
            .front()
            .is_some_and(|waiting| waiting.completed && waiting.proposed.version <= published.version)
        {
            self.in_flight.pop_front();
        }
        // The base must be the version that the oldest proposal builds on, or a later one that contains it.
        self.base = published;
        is_overtaken
    }

    /// Drops everything above the published snapshot.
    pub(super) fn discard(&mut self, published: Arc<Snapshot>) {
        self.in_flight.clear();
        self.pending = None;
        self.pending_bytes = 0;
        self.pending_charge = None;
        self.pending_requests = 0;
        self.pending_records.clear();
        self.base = published;
        self.generation += 1;
        self.failed = None;
    }
}

/// The layers at the start of a transaction.
#[derive(Debug)]
pub(super) struct HeadView {
    pending: Option<Layer>,
    in_flight: Vec<Arc<InFlightProposal>>,
    base: Arc<Snapshot>,
    extent: Extent,
    pages: Arc<Pages>,
    read_mode: ReadMode,
}

impl View for HeadView {
    fn extent(&self) -> Extent {
        self.extent
    }

    fn page(&self, no: PageNo) -> Result<Image, ReadError> {
        let flying = self.in_flight.iter().rev().map(|proposed| &proposed.layer);
        for layer in self.pending.iter().chain(flying) {
            match layer.place(no) {
                Place::Memory(image) => return Ok(image.clone()),
                Place::File(_) if self.read_mode != ReadMode::Blocking => {
                    return Err(ReadError::WouldWait { page: no });
                }
                Place::File(file) => return file.read(no),
                Place::Zeros => return Ok(self.zeros()),
                Place::Below => {}
            }
        }
        if no.get() > self.base.extent.page_count {
            return Ok(self.zeros());
        }
        self.pages.read(&self.base, no, self.read_mode)
    }
}

impl HeadView {
    /// The checkpoint that it reads.
    pub(super) fn checkpoint(&self) -> Option<Checkpoint> {
        self.base.checkpoint.as_deref().copied()
    }

    fn zeros(&self) -> Image {
        zeros(self.extent.page_size.map_or(0, |size| size.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::{Code, DatabaseId, Epoch};

    const LIGHT: u64 = 16 << 10;

    /// Adds a commit that writes the first `written` of `page_count` pages.
    fn add_commit(head: &mut Head, written: u32, page_count: u32) {
        let page_size = PageSize::new(4096).expect("a size");
        let pages = (1..=written).filter_map(PageNo::new);
        let pages = pages.map(|no| (no, zeros(page_size.len())));
        head.add_commit(Batch::new(page_count, page_size, pages.collect()));
    }

    #[test]
    fn only_little_work_is_light() {
        let base = Arc::new(Snapshot::empty(DatabaseId::random(), Epoch(1)));
        let after = |steps: &[(u32, u32)]| {
            let mut head = Head::new(Arc::clone(&base));
            steps
                .iter()
                .for_each(|(written, count)| add_commit(&mut head, *written, *count));
            head
        };
        assert!(after(&[(2, 100), (3, 100)]).is_light(LIGHT, &base));
        assert!(!after(&[(5, 100)]).is_light(LIGHT, &base), "many pages");
        assert!(
            !after(&[(1, 100), (1, 1), (1, 100)]).is_light(LIGHT, &base),
            "a gap to fill"
        );

        let mut head = after(&[(100, 100)]);
        let large = head.pending.take().expect("a layer");
        head.propose_pending(large);
        add_commit(&mut head, 1, 100);
        assert!(!head.is_light(LIGHT, &base), "a large flight to let go");

        let mut head = after(&[(1, 1)]);
        head.failed = Some(Error::new(Code::DatabaseNotFound, "dropped"));
        assert!(!head.is_light(LIGHT, &base), "all to let go");

        let mut materialized = Snapshot::clone(&base);
        materialized.checkpoint = Some(Arc::new(Checkpoint {
            database: base.database,
            epoch: base.epoch,
            id: uuid::Uuid::nil(),
            version: Version(1),
        }));
        assert!(
            !after(&[(1, 1)]).is_light(LIGHT, &materialized),
            "an overlay to let go"
        );
    }
}
