//! The writer's end of a database: what is committed in SQLite but not yet applied by the group.
//!
//! ```text
//! published snapshot  ←  flights (proposed, oldest first)  ←  fresh (not yet proposed)
//! ```
//! Each SQLite commit is a *step* and goes into `pending`; per page the last image wins. Proposing turns
//! `pending` into a *flight*: one entry, one version. When the group applied it, it is part of the published
//! snapshot and the flight is let go. Whoever holds the writer's turn reads all three layers; everybody
//! else reads the published snapshot.
//!
//! INVARIANT: whatever ran on top of a step is answered only when that step is applied: an [`Answer`] is
//! kept with the newest layer that its request could see.
//! INVARIANT: after a proposal that was not applied nothing is proposed until every flight has its outcome;
//! then all layers above the published snapshot are dropped, and `generation` tells connections to forget
//! what they cached.
//! Both are tested by `a_failing_disk_answers_everybody_and_loses_nothing_that_was_acknowledged`.

use super::Error;
use super::answer::Answers;
use super::unpublished::Charge;
use bytes::Bytes;
use imbl::OrdMap;
use orion_api::Version;
use orion_core::entry::Record;
use orion_core::page::{Chain, Extent, Image, PageNo, PageSize, zeros};
use orion_sqlite::vfs::{Batch, ReadError, View};
use orion_storage::overlay::{Pages, Prior, ReadMode, Snapshot, remove_above};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// What an entry says of a page besides its content takes at most so many bytes.
pub(super) const PAGE_HEAD: u64 = 32;

/// Pages of one layer.
#[derive(Clone, Debug)]
pub(super) struct Layer {
    pub(super) images: OrdMap<PageNo, Image>,
    /// Fewest pages of any step in it: what is below shines through only up to here.
    limit: u32,
    /// A step in it made the database shorter.
    has_cut: bool,
    extent: Extent,
}

impl Layer {
    pub(super) fn page_count(&self) -> u32 {
        self.extent.page_count
    }

    /// Writes zeros for pages that one step cut off and a later one brought back unwritten. The entry tells
    /// nothing of the size in between: without them the members would keep what the pages were before, and the
    /// next difference, which is against zeros here, would not lead to its checksum there.
    pub(super) fn fill_gap(&mut self, before: Extent) {
        let Some(size) = self.extent.page_size else {
            return;
        };
        let gap = self.limit.saturating_add(1)..=before.page_count.min(self.extent.page_count);
        for no in gap.filter_map(PageNo::new) {
            if !self.images.contains_key(&no) {
                self.images.insert(no, zeros(size.len()));
            }
        }
    }

    /// What its pages take at most in an entry.
    pub(super) fn bytes_max(&self) -> u64 {
        self.images.len() as u64 * (u64::from(self.page_size()) + PAGE_HEAD)
    }

    pub(super) fn page_size(&self) -> u32 {
        self.extent.page_size.map_or(0, PageSize::bytes)
    }
}

/// One entry on its way through Raft.
#[derive(Debug)]
pub(super) struct InFlightProposal {
    /// The version that it makes.
    pub(super) version: Version,
    pub(super) layer: Layer,
    pub(super) records: Vec<Record>,
    entry: OnceLock<Written>,
}

/// What the next entry needs to know of the one before.
#[derive(Debug)]
struct Written {
    /// How long the chain of differences of each page is.
    depths: BTreeMap<u32, u8>,
    chain: Chain,
}

impl InFlightProposal {
    /// Its entry is made.
    ///
    /// INVARIANT: before another flight takes off: both are up to whoever drives the queue.
    pub(super) fn set_entry(&self, depths: BTreeMap<u32, u8>, chain: Chain) {
        let is_first = self.entry.set(Written { depths, chain }).is_ok();
        debug_assert!(is_first, "an entry is made once");
    }
}

/// What a flight is on top of, as it was when it took off.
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

    /// What a page was before, if it is in memory, and how long its chain of differences is then.
    pub(super) fn prior(&self, no: PageNo, size: usize, pages: &Pages) -> Option<(Image, u8)> {
        let zeros = || Some((zeros(size), 0));
        for proposed in self.in_flight.iter().rev() {
            let layer = &proposed.layer;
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

/// A flight and those who wait for it.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) proposed: Arc<InFlightProposal>,
    pub(super) answers: Answers,
    /// Set when Raft answered.
    pub(super) completed: bool,
    /// Of a large one, until then.
    pub(super) charge: Option<Charge>,
}

/// All layers. Behind the lock of the queue.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) base: Arc<Snapshot>,
    pub(super) in_flight: VecDeque<Waiting>,
    pub(super) pending: Option<Layer>,
    pub(super) pending_bytes: u64,
    /// Once they were many.
    pub(super) pending_charge: Option<Charge>,
    pub(super) pending_records: Vec<Record>,
    pub(super) pending_answers: Answers,
    /// Requests in `pending`.
    pub(super) pending_requests: usize,
    /// Steps so far.
    pub(super) commit_count: u64,
    /// Discards so far, and times that another leader wrote.
    pub(super) generation: u64,
    /// A proposal was not applied: nothing goes on until all flights have landed.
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

    /// Requests and streams that have run, and are not answered yet.
    pub(super) fn answers(&self) -> usize {
        let of_in_flight = self.in_flight.iter().map(|waiting| waiting.answers.len());
        self.pending_answers.len() + of_in_flight.sum::<usize>()
    }

    /// True when the published snapshot is all there is.
    pub(super) fn is_clean(&self) -> bool {
        self.pending.is_none() && self.in_flight.is_empty() && self.pending_records.is_empty()
    }

    /// True if it takes little time to make an entry of what is fresh and to let go of what `published` has replaced: no layer has
    /// more than `bytes` or cut pages off, nothing is to be discarded, and no overlay went meanwhile.
    ///
    /// INVARIANT: only then is that done on Raft's thread, which sends the heartbeats. Tested by `only_little_work_is_light`.
    pub(super) fn is_light(&self, bytes: u64, published: &Snapshot) -> bool {
        let flying = self.in_flight.iter().map(|waiting| &waiting.proposed.layer);
        let is_small = |layer: &Layer| layer.bytes_max() <= bytes && !layer.has_cut;
        self.failed.is_none()
            && self.pending_bytes <= bytes
            && self.base.checkpoint == published.checkpoint
            && flying.chain(&self.pending).all(is_small)
    }

    /// Size and shape after the newest step.
    pub(super) fn extent(&self) -> Extent {
        let flying = self.in_flight.back().map(|waiting| waiting.proposed.layer.extent);
        self.pending
            .as_ref()
            .map(|layer| layer.extent)
            .or(flying)
            .unwrap_or(self.base.extent)
    }

    /// The version that the newest flight makes.
    pub(super) fn version(&self) -> Version {
        self.in_flight
            .back()
            .map_or(self.base.version, |waiting| waiting.proposed.version)
    }

    /// Everything that is there now, as the holder of the turn sees it.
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

    /// Bytes of `pending` after [`Head::commit_count`].
    pub(super) fn bytes_with(&self, batch: &Batch) -> u64 {
        let known = self.pending.as_ref().map(|layer| &layer.images);
        let is_new = |no: &PageNo| known.is_none_or(|images| !images.contains_key(no));
        let added = batch.pages.iter().filter(|(no, _)| is_new(no)).count() as u64;
        self.pending_bytes + added * u64::from(batch.page_size.bytes())
    }

    /// Adds what one SQLite transaction changed.
    pub(super) fn add_commit(&mut self, batch: Batch) {
        let extent = Extent {
            page_count: batch.page_count,
            page_size: Some(batch.page_size),
        };
        let before = self.extent();
        let layer = self.pending.get_or_insert_with(|| Layer {
            images: OrdMap::new(),
            limit: before.page_count,
            has_cut: false,
            extent,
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

    /// Adds a record that goes with the steps. It counts for the size of the entry: 256 merged requests may have 64 MiB
    /// of replies to keep.
    pub(super) fn remember(&mut self, record: Record) {
        self.pending_bytes += (record.key.len() + record.value.len()) as u64;
        self.pending_records.push(record);
    }

    /// Where the steps are now, so that the holder of the turn can undo its own.
    pub(super) fn mark(&self) -> Mark {
        Mark {
            commit_count: self.commit_count,
            version: self.version(),
            pending: self.pending.clone(),
            pending_bytes: self.pending_bytes,
        }
    }

    /// Drops the steps since `mark`. Only before they are proposed; whoever saw them must forget them. Numbers
    /// of steps are never used again.
    pub(super) fn undo(&mut self, mark: Mark) {
        // What was there before them may have taken off since.
        let is_there = mark.version == self.version();
        self.pending = mark.pending.filter(|_| is_there);
        self.pending_bytes = if is_there { mark.pending_bytes } else { 0 };
        if let Some(charge) = &mut self.pending_charge {
            charge.shrink_to(self.pending_bytes);
        }
    }

    /// A record that is on its way, if there is one.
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

    /// Records that are on their way to a version above `published`.
    pub(super) fn records_above(&self, published: Version) -> u64 {
        let flying = self
            .in_flight
            .iter()
            .filter(|waiting| waiting.proposed.version > published)
            .map(|waiting| waiting.proposed.records.len());
        (flying.sum::<usize>() + self.pending_records.len()) as u64
    }

    /// `layer`, which was `pending`, becomes a flight.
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

    /// What lies between the base and `pending`: in the air, or landed and not let go yet.
    pub(super) fn shared_in_flight(&self) -> Vec<Arc<InFlightProposal>> {
        let in_flight = self.in_flight.iter();
        in_flight.map(|waiting| Arc::clone(&waiting.proposed)).collect()
    }

    /// Layers that the published snapshot has reached are let go. True if it holds what another leader wrote meanwhile: whatever
    /// began here before is not on top of that.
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
        // While a flight is in the air the base must be the version that it is on top of, or a later one
        // that holds it.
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

/// The layers as they were when a transaction began.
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
            if let Some(image) = layer.images.get(&no) {
                return Ok(image.clone());
            }
            if no.get() > layer.limit {
                return Ok(self.zeros());
            }
        }
        if no.get() > self.base.extent.page_count {
            return Ok(self.zeros());
        }
        self.pages.read(&self.base, no, self.read_mode)
    }
}

impl HeadView {
    fn zeros(&self) -> Image {
        zeros(self.extent.page_size.map_or(0, |size| size.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::{Code, DatabaseId, Epoch};
    use orion_storage::base::Checkpoint;

    const LIGHT: u64 = 16 << 10;

    /// A step that writes the first pages of so many.
    fn add_commit(head: &mut Head, written: u32, page_count: u32) {
        let page_size = PageSize::new(4096).expect("a size");
        let pages = (1..=written).filter_map(PageNo::new);
        head.add_commit(Batch {
            pages: pages.map(|no| (no, zeros(page_size.len()))).collect(),
            page_count,
            page_size,
        });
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
