//! A [`Walk`] reads all pages of one database version in order, to compare members or to export a copy.
//!
//! It resolves every page as a normal reader would, from the overlay or the base, and so verifies every
//! checksum. It reads the base in ranges and bypasses the page cache, so that it does not evict other
//! readers' pages.

use super::pages::zeros;
use super::read_ahead::request_pages;
use super::{Pages, Snapshot};
use crate::base::{self, Checkpoint};
use orion_core::backend::ReadError;
use orion_core::page::{Image, PageNo, PageSize};
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio_util::task::AbortOnDropHandle;

/// The bytes of ranges that are requested concurrently. Sequential requests to a store 60 ms away yield only
/// 8 MB/s. With more than the first number, all of them would time out on a slow link, so the second applies
/// only while each range arrives within [`FAST`].
const AHEAD_BYTES: [usize; 2] = [4 << 20, 16 << 20];
const FAST: Duration = Duration::from_millis(250);

pub(super) type Images = HashMap<PageNo, Image>;

/// Why not all pages were read.
#[derive(Debug, thiserror::Error)]
pub enum WalkError {
    /// The base.
    #[error("the base cannot be read")]
    Base(#[from] base::Error),
    /// A page that is not in the base.
    #[error("a page cannot be read")]
    Read(#[from] ReadError),
    /// The thread that resolved pages is gone.
    #[error("the node is stopping")]
    Stopped,
}

impl WalkError {
    /// True if a page is not what was written; else it may be tried again.
    pub fn is_damage(&self) -> bool {
        match self {
            WalkError::Base(error) => error.kind() == base::Kind::Corrupt,
            WalkError::Read(error) => matches!(error, ReadError::Corrupt { .. }),
            WalkError::Stopped => false,
        }
    }
}

/// The checkpoints that walks on this node are reading. With a large database and a slow client, a walk lasts
/// longer than an outdated checkpoint is kept.
#[derive(Default)]
pub struct Walked(Mutex<Vec<Weak<Checkpoint>>>);

impl Walked {
    /// Registers the checkpoint until the returned handle is dropped.
    pub fn hold(&self, checkpoint: Checkpoint) -> Arc<Checkpoint> {
        let held = Arc::new(checkpoint);
        let mut all = self.0.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&held));
        held
    }

    pub fn has(&self, checkpoint: &Checkpoint) -> bool {
        let all = self.0.lock();
        all.iter()
            .filter_map(Weak::upgrade)
            .any(|held| *held == *checkpoint)
    }
}

/// Goes through the pages of a snapshot.
pub struct Walk {
    pages: Arc<Pages>,
    snapshot: Arc<Snapshot>,
    /// The next page to return. `None` once the page number would overflow.
    next: Option<u32>,
    /// Running reads of the base for the next ranges.
    ahead: VecDeque<AbortOnDropHandle<Result<Images, base::Error>>>,
    /// The ranges in a row that have arrived fast.
    fast_ranges: usize,
    _held: Option<Arc<Checkpoint>>,
}

impl Walk {
    /// Starts a walk at page 1, and marks the snapshot's checkpoint as in use until the walk is dropped.
    pub fn new(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>) -> Walk {
        Walk {
            pages: Arc::clone(pages),
            snapshot: Arc::clone(snapshot),
            next: Some(1),
            ahead: VecDeque::new(),
            fast_ranges: 0,
            _held: snapshot.checkpoint.as_deref().map(|at| pages.walked.hold(*at)),
        }
    }

    /// Maps the next batch of pages with `of`. Returns an empty list after the last page.
    pub async fn next<T: Send + 'static>(
        &mut self,
        of: impl Fn(PageNo, Image) -> T + Send + 'static,
    ) -> Result<Vec<T>, WalkError> {
        let count = self.snapshot.extent.page_count;
        let Some(first) = self.next.filter(|first| *first <= count) else {
            return Ok(Vec::new());
        };
        let page_size = self.snapshot.extent.page_size.unwrap_or(PageSize::DEFAULT);
        let at_once = request_pages(page_size);
        let last_of = |first: u32| count.min(first.saturating_add(at_once - 1));
        let last = last_of(first);
        // After an error or a cancellation, the next call requests all ranges again.
        let mut ahead = std::mem::take(&mut self.ahead);
        let [few, many] = AHEAD_BYTES.map(|bytes| bytes / (at_once as usize * page_size.len()));
        let ranges = (self.fast_ranges.saturating_sub(few)).clamp(few, many);
        for first in (first..=count)
            .step_by(at_once as usize)
            .take(ranges)
            .skip(ahead.len())
        {
            let read = stored(
                Arc::clone(&self.pages),
                Arc::clone(&self.snapshot),
                first..=last_of(first),
            );
            ahead.push_back(AbortOnDropHandle::new(tokio::spawn(read)));
        }
        let began = Instant::now();
        let stored = ahead.pop_front().ok_or(WalkError::Stopped)?.await;
        self.fast_ranges = if began.elapsed() < FAST {
            self.fast_ranges + 1
        } else {
            0
        };
        let stored = stored.map_err(|_| WalkError::Stopped)??;
        let (pages, snapshot) = (Arc::clone(&self.pages), Arc::clone(&self.snapshot));
        // Resolving deltas may read the base, so it runs on the blocking pool.
        let given = tokio::task::spawn_blocking(move || {
            let numbers = (first..=last).filter_map(PageNo::new);
            let one = |no| Ok(of(no, image(&pages, &snapshot, &stored, no)?));
            numbers.map(one).collect::<Result<Vec<_>, ReadError>>()
        });
        let given = given.await.map_err(|_| WalkError::Stopped)??;
        (self.next, self.ahead) = (last.checked_add(1), ahead);
        Ok(given)
    }
}

/// What the checkpoint has of these pages.
pub(super) async fn stored(
    pages: Arc<Pages>,
    snapshot: Arc<Snapshot>,
    numbers: RangeInclusive<u32>,
) -> Result<Images, base::Error> {
    let mut found = HashMap::new();
    let (Some(checkpoint), Some(mut first), Some(last)) = (
        &snapshot.checkpoint,
        PageNo::new(*numbers.start()),
        PageNo::new(*numbers.end()),
    ) else {
        return Ok(found);
    };
    // The base may return fewer pages than were requested.
    loop {
        let some = pages.bases.pages(checkpoint, first..=last).await?;
        let Some((newest, _)) = some.last() else {
            return Ok(found);
        };
        let next = PageNo::new(newest.get().saturating_add(1)).filter(|next| *next <= last);
        found.extend(some.into_iter().map(|(no, page)| (no, page.image)));
        match next {
            Some(next) => first = next,
            None => return Ok(found),
        }
    }
}

pub(super) fn image(
    pages: &Pages,
    snapshot: &Snapshot,
    stored: &Images,
    no: PageNo,
) -> Result<Image, ReadError> {
    let is_in_base = snapshot.slot(no).is_none() && snapshot.stored_version(no).is_some();
    match stored.get(&no) {
        Some(image) if is_in_base => Ok(image.clone()),
        // The page was never stored, so it is zeros. Without a checkpoint, `page` finds that without a
        // request.
        None if is_in_base && snapshot.checkpoint.is_some() => Ok(zeros(snapshot)),
        _ => pages.page(snapshot, no),
    }
}
