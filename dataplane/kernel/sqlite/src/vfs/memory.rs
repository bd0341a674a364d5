//! An in-memory backend for tests. [`Memory`] holds the versions of a database, including pending ones that
//! only writers see. A test can inject refusals and read faults.

use super::{Backend, Batch, ReadError, Refusal, View};
use orion_core::page::{Extent, Image, PageNo};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// One version, immutable.
pub(crate) struct Version {
    number: u64,
    extent: Extent,
    pages: BTreeMap<PageNo, Image>,
    unreadable: Option<PageNo>,
}

/// A database with all its versions; clones share it.
#[derive(Clone)]
pub struct Memory {
    state: Arc<Mutex<State>>,
}

struct State {
    /// Ascending; `durable` is an index into it, those above are pending.
    versions: Vec<Arc<Version>>,
    durable: usize,
    reserved: bool,
    keep_pending: bool,
    refuse_commit: Option<Refusal>,
    before_commit: Option<fn()>,
    refuse_reserve: Option<Refusal>,
    fail_begin: Option<ReadError>,
    batches: Vec<Batch>,
}

/// One connection's end. A writer sees pending versions, a reader does not.
pub(crate) struct MemoryBackend {
    state: Arc<Mutex<State>>,
    writer: Arc<AtomicBool>,
}

impl Default for Memory {
    fn default() -> Memory {
        Memory::new()
    }
}

impl Memory {
    /// An empty database.
    pub fn new() -> Memory {
        let empty = Version {
            number: 0,
            extent: Extent::EMPTY,
            pages: BTreeMap::new(),
            unreadable: None,
        };
        Memory {
            state: Arc::new(Mutex::new(State {
                versions: vec![Arc::new(empty)],
                durable: 0,
                reserved: false,
                keep_pending: false,
                refuse_commit: None,
                before_commit: None,
                refuse_reserve: None,
                fail_begin: None,
                batches: Vec::new(),
            })),
        }
    }

    /// A backend that reads the newest version, pending or not, and writes.
    pub fn writer(&self) -> Arc<dyn Backend> {
        self.stream(&Arc::new(true.into()))
    }

    /// A backend that reads the newest durable version and never gets the write lock.
    pub fn reader(&self) -> Arc<dyn Backend> {
        self.stream(&Arc::default())
    }

    /// A backend that is a writer while the flag is set, and otherwise a reader.
    pub fn stream(&self, has_write_lock: &Arc<AtomicBool>) -> Arc<dyn Backend> {
        Arc::new(MemoryBackend {
            state: Arc::clone(&self.state),
            writer: Arc::clone(has_write_lock),
        })
    }

    /// Commits stay pending until [`Memory::publish`] from now on.
    pub fn keep_pending(&self) {
        self.state.lock().keep_pending = true;
    }

    /// Everything that is pending becomes durable.
    pub fn publish(&self) {
        self.state.lock().publish();
    }

    /// Everything that is pending is gone.
    pub fn discard_pending(&self) {
        let mut state = self.state.lock();
        let keep = state.durable + 1;
        state.versions.truncate(keep);
    }

    /// The next commit is refused.
    pub fn refuse_next_commit(&self, refusal: Refusal) {
        self.state.lock().refuse_commit = Some(refusal);
    }

    /// Takes back what [`Memory::refuse_next_commit`] asked for; true if it had not happened yet.
    pub fn allow_next_commit(&self) -> bool {
        self.state.lock().refuse_commit.take().is_some()
    }

    /// The next commit does `work` first, holding no lock.
    pub fn before_next_commit(&self, work: fn()) {
        self.state.lock().before_commit = Some(work);
    }

    /// The next reservation is refused.
    pub fn refuse_next_reserve(&self, refusal: Refusal) {
        self.state.lock().refuse_reserve = Some(refusal);
    }

    /// The next transaction cannot begin.
    pub fn fail_next_begin(&self, error: ReadError) {
        self.state.lock().fail_begin = Some(error);
    }

    /// Reading this page of the newest version fails from now on.
    pub fn make_unreadable(&self, no: PageNo) {
        let mut state = self.state.lock();
        if let Some(last) = state.versions.pop() {
            state.versions.push(Arc::new(Version {
                number: last.number,
                extent: last.extent,
                pages: last.pages.clone(),
                unreadable: Some(no),
            }));
        }
    }

    /// Every batch that was committed since the last call.
    pub fn take_batches(&self) -> Vec<Batch> {
        std::mem::take(&mut self.state.lock().batches)
    }

    /// Whether a connection holds the write lock.
    pub fn is_reserved(&self) -> bool {
        self.state.lock().reserved
    }

    /// Page count and size of the newest version.
    pub fn extent(&self) -> Extent {
        self.state.lock().newest().extent
    }
}

impl State {
    /// The newest version is durable; older ones live as long as a reader has them.
    fn publish(&mut self) {
        self.versions.drain(..self.versions.len() - 1);
        self.durable = 0;
    }

    fn newest(&self) -> Arc<Version> {
        Arc::clone(&self.versions[self.versions.len() - 1])
    }
}

impl View for Version {
    fn extent(&self) -> Extent {
        self.extent
    }

    fn page(&self, no: PageNo) -> Result<Image, ReadError> {
        assert!(
            no.get() <= self.extent.page_count,
            "page {no} of {:?}",
            self.extent
        );
        if self.unreadable == Some(no) {
            return Err(ReadError::Corrupt {
                page: no,
                detail: "the test says so".to_owned(),
            });
        }
        Ok(self
            .pages
            .get(&no)
            .cloned()
            .unwrap_or_else(|| Image::from(vec![0; self.extent.page_size.map_or(0, |size| size.len())])))
    }
}

impl Backend for MemoryBackend {
    fn begin(&self) -> Result<Arc<dyn View>, ReadError> {
        let mut state = self.state.lock();
        if let Some(error) = state.fail_begin.take() {
            return Err(error);
        }
        let at = if self.writer.load(Relaxed) {
            state.versions.len() - 1
        } else {
            state.durable
        };
        Ok(Arc::clone(&state.versions[at]) as Arc<dyn View>)
    }

    fn reserve(&self, view: &Arc<dyn View>) -> Result<(), Refusal> {
        let mut state = self.state.lock();
        if let Some(refusal) = state.refuse_reserve.take() {
            return Err(refusal);
        }
        if !self.writer.load(Relaxed) || state.reserved {
            return Err(Refusal::NoWriteLock);
        }
        let newest = state.newest() as Arc<dyn View>;
        if !std::ptr::addr_eq(Arc::as_ptr(&newest), Arc::as_ptr(view)) {
            return Err(Refusal::Stale);
        }
        state.reserved = true;
        Ok(())
    }

    fn lacks_turn(&self) -> bool {
        !self.writer.load(Relaxed)
    }

    fn is_settled(&self) -> bool {
        let state = self.state.lock();
        !state.reserved && state.durable == state.versions.len() - 1
    }

    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal> {
        let mut state = self.state.lock();
        assert!(state.reserved, "a commit without a reservation");
        if let Some(work) = state.before_commit.take() {
            MutexGuard::unlocked(&mut state, work);
        }
        if let Some(refusal) = state.refuse_commit.take() {
            return Err(refusal);
        }
        let before = state.newest();
        let mut pages = before.pages.clone();
        for (no, image) in &batch.pages {
            assert!(no.get() <= batch.page_count && image.len() == batch.page_size.len());
            pages.insert(*no, image.clone());
        }
        if let Some(spilled) = &batch.spilled {
            let numbers = (1..=batch.page_count).filter_map(PageNo::new);
            pages.extend(
                numbers
                    .filter(|no| spilled.has(*no))
                    .map(|no| (no, spilled.read(no).expect("read"))),
            );
        }
        pages.retain(|no, _| no.get() <= batch.page_count);
        let version = Arc::new(Version {
            number: before.number + 1,
            extent: Extent {
                page_count: batch.page_count,
                page_size: Some(batch.page_size),
            },
            pages,
            unreadable: None,
        });
        state.versions.push(Arc::clone(&version));
        // The file would count towards the connection's quota for as long as the batch is kept.
        state.batches.push(Batch {
            spilled: None,
            ..batch
        });
        if !state.keep_pending {
            state.publish();
        }
        Ok(version)
    }

    fn release(&self) {
        let mut state = self.state.lock();
        assert!(state.reserved, "a release without a reservation");
        state.reserved = false;
    }
}
