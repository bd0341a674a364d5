//! Finds the pages of a version that differ from an earlier version, so that a copy can be brought up to
//! date.
//!
//! The overlay and the page version index name those pages without a request. If the index is younger than
//! the earlier version, the base is scanned instead, because each stored page records its version.

use super::walk::{Images, WalkError, image};
use super::{Pages, Snapshot};
use crate::base::{self, Checkpoint, StoredPage};
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::Version;
use orion_core::backend::ReadError;
use orion_core::page::{Image, PageNo};
use std::collections::{BTreeSet, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

/// Ranges of the base that are read concurrently.
const RANGES_AT_ONCE: usize = 8;

/// The pages that [`Changes`] examines in one step.
const PAGES_AT_ONCE: usize = 512;

/// Reads, in order, the pages of a snapshot that may differ from an earlier version.
pub struct Changes {
    pages: Arc<Pages>,
    snapshot: Arc<Snapshot>,
    since: Since,
    next: Option<PageNo>,
    /// The pages that are left, if it reads certain ones.
    chosen: Option<std::vec::IntoIter<PageNo>>,
    _held: Option<Arc<Checkpoint>>,
}

impl Changes {
    /// Compares `snapshot` with `version`, which had `page_count` pages. The snapshot's checkpoint is in use
    /// until the result is dropped.
    pub fn new(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>, version: Version, page_count: u32) -> Changes {
        Changes {
            pages: Arc::clone(pages),
            snapshot: Arc::clone(snapshot),
            since: Since { version, page_count },
            next: Some(PageNo::FIRST),
            chosen: None,
            _held: snapshot.checkpoint.as_deref().map(|at| pages.walked.hold(*at)),
        }
    }

    /// Reads these pages instead, whether they have changed or not.
    pub fn of_pages(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>, numbers: Vec<PageNo>) -> Changes {
        Changes {
            chosen: Some(numbers.into_iter()),
            ..Changes::new(pages, snapshot, Version(0), 0)
        }
    }

    /// Whether all pages have been examined.
    pub fn is_done(&self) -> bool {
        self.next.is_none()
    }

    /// Examines the next pages, and returns those that have changed. There may be none.
    pub async fn advance(&mut self) -> Result<Vec<(PageNo, Image)>, WalkError> {
        let Some(from) = self.next else {
            return Ok(Vec::new());
        };
        let (pages, snapshot, since) = (Arc::clone(&self.pages), Arc::clone(&self.snapshot), self.since);
        let chosen = self.chosen.as_mut().map(|rest| {
            let numbers = Vec::from_iter(rest.take(PAGES_AT_ONCE));
            (numbers, rest.as_slice().first().copied())
        });
        let find = async move {
            let Some((numbers, next)) = chosen else {
                return changed(&pages, &snapshot, since, (from, PAGES_AT_ONCE)).await;
            };
            let pages = images_of(&pages, &snapshot, numbers, None).await?;
            Ok(Changed { pages, next })
        };
        // The caller may be on an event loop, which must neither scan the index nor own a store connection.
        let found = AbortOnDropHandle::new(self.pages.runtime.spawn(find)).await;
        let found = found.map_err(|_| WalkError::Stopped)??;
        self.next = found.next;
        Ok(found.pages)
    }
}

/// The earlier version. The default is an empty database, from which every page differs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Since {
    /// The version that the copy has.
    pub(super) version: Version,
    /// The page count at that version. A copy may have outdated content above it.
    pub(super) page_count: u32,
}

/// One batch of changed pages.
#[derive(Debug)]
pub(super) struct Changed {
    /// The pages, in order.
    pub(super) pages: Vec<(PageNo, Image)>,
    /// Where the next batch starts. `None` after the last.
    pub(super) next: Option<PageNo>,
}

/// Examines up to `most` pages of `snapshot` from `from` on, and returns those that may differ from `since`.
pub(super) async fn changed(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    since: Since,
    (from, most): (PageNo, usize),
) -> Result<Changed, WalkError> {
    let mut numbers = candidates(snapshot, since, from, most + 1);
    let next = (numbers.len() > most).then(|| numbers.pop()).flatten();
    let pages = images_of(pages, snapshot, numbers, Some(since)).await?;
    Ok(Changed { pages, next })
}

/// Reads pages, and leaves out those that the base shows to be the same as at `since`.
async fn images_of(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    mut numbers: Vec<PageNo>,
    since: Option<Since>,
) -> Result<Vec<(PageNo, Image)>, WalkError> {
    let is_in_base = |no: &PageNo| snapshot.slot(*no).is_none() && snapshot.stored_version(*no).is_some();
    // A copy of everything would only evict the cache's pages one by one.
    let is_scan = |no: PageNo| {
        since.is_some_and(|since| snapshot.origin > since.version || no.get() > since.page_count)
    };
    let (mut images, mut to_read) = (Images::new(), Vec::new());
    for no in numbers.iter().copied().filter(is_in_base) {
        match (!is_scan(no)).then(|| pages.in_memory(snapshot, no)).flatten() {
            Some(image) => drop(images.insert(no, image)),
            None => to_read.push(no),
        }
    }
    let mut unchanged = HashSet::new();
    for (no, page) in read(pages, snapshot, &to_read).await? {
        if since.is_some_and(|since| page.version <= since.version && no.get() <= since.page_count) {
            unchanged.insert(no);
        }
        images.insert(no, page.image);
    }
    numbers.retain(|no| !unchanged.contains(no));
    let (pages, snapshot) = (Arc::clone(pages), Arc::clone(snapshot));
    // Resolving deltas may read the base, so it runs on the blocking pool.
    let resolved = tokio::task::spawn_blocking(move || {
        let one = |no| Ok((no, image(&pages, &snapshot, &images, no)?));
        numbers
            .into_iter()
            .map(one)
            .collect::<Result<Vec<_>, ReadError>>()
    });
    Ok(resolved.await.map_err(|_| WalkError::Stopped)??)
}

/// The first `most` pages from `from` on that may have changed.
///
/// INVARIANT: these include the pages that were cut off and have become zeros, because later deltas build on
/// those zeros. Tested by `a_copy_that_follows_the_changes_equals_its_source`.
fn candidates(snapshot: &Snapshot, since: Since, from: PageNo, most: usize) -> Vec<PageNo> {
    let known_below = match snapshot.origin > since.version {
        true => 0,
        false => snapshot.base_limit.min(since.page_count),
    };
    let is_old_slot = |no: &PageNo| {
        let slot = snapshot.slot(*no).filter(|_| no.get() <= since.page_count);
        slot.is_some_and(|slot| slot.version <= since.version)
    };
    let unknown = from.get().max(known_below.saturating_add(1))..=snapshot.extent.page_count;
    let unknown = unknown.filter_map(PageNo::new).filter(|no| !is_old_slot(no));
    let slots = snapshot.slots().map(|(no, _)| no);
    let slots = slots.filter(|no| *no >= from && !is_old_slot(no));
    let indexed = snapshot.version_index.range(from..);
    let indexed = indexed.filter(|(_, version)| **version > since.version);
    let mut all = BTreeSet::from_iter(unknown.take(most));
    all.extend(slots.take(most));
    all.extend(indexed.map(|(no, _)| *no).take(most));
    all.into_iter().take(most).collect()
}

/// Reads these pages from the snapshot's checkpoint, with one scan for each run of neighbours.
async fn read(
    pages: &Pages,
    snapshot: &Snapshot,
    numbers: &[PageNo],
) -> Result<Vec<(PageNo, StoredPage)>, base::Error> {
    let Some(checkpoint) = snapshot.checkpoint.as_deref() else {
        return Ok(Vec::new());
    };
    let runs = numbers.chunk_by(|a, b| a.get() + 1 == b.get());
    let runs = runs.flat_map(|run| run.chunks(base::READ_AHEAD_MAX as usize));
    let ranges = Vec::from_iter(runs.map(|run| run[0]..=run[run.len() - 1]));
    let scan = |range: RangeInclusive<PageNo>| async move {
        let mut found: Vec<(PageNo, StoredPage)> = Vec::new();
        let mut first = Some(*range.start());
        // The base may return fewer pages than were requested.
        while let Some(from) = first.filter(|first| first <= range.end()) {
            let some = pages.bases.pages(checkpoint, from..=*range.end()).await?;
            first = some
                .last()
                .and_then(|(no, _)| PageNo::new(no.get().checked_add(1)?));
            found.extend(some);
        }
        Ok(found)
    };
    stream::iter(ranges)
        .map(scan)
        .buffered(RANGES_AT_ONCE)
        .try_concat()
        .await
}
