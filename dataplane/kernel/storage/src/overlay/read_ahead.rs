//! Decides when a cache miss also reads neighbouring pages. A request to the object store takes about as long
//! for a megabyte as for a few pages, so a scan that requests single pages reads only a few hundred KB/s.
//!
//! [`ReadAhead`] divides a database into *spans* of equal size. It reads a whole span when several of the
//! node's recent misses fell into it, or when an adjacent span was just read. This detects scans in both
//! directions, even of tables whose pages are interleaved with others. Random misses in a database that is
//! larger than the cache rarely share a span, and cost one page each. If a database fits into the cache and
//! causes half of the recent misses, all its spans are read whole.
//!
//! INVARIANT: the recent misses of the calling thread can also reveal a scan. With many concurrent scans, the
//! node's list reveals none. Tested by `many_scans_at_once_cost_what_each_does_alone`.
//!
//! LIMIT: random access to a larger database takes one round trip per page, until the disk cache has the
//! pages (`warming.rs`).
//!
//! This module only decides. `pages.rs`, `scans.rs` and `cold.rs` do the reading.

use crate::base;
use orion_api::DatabaseId;
use orion_core::page::{Extent, PageNo, PageSize};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Misses of the node that are remembered.
const RECENT: usize = 64;

/// Misses that are remembered per thread: enough for a join of a few scans.
const RECENT_OWN: usize = 16;

/// LIMIT: spans that threads read concurrently. Their memory is not part of any cache yet.
pub(super) const SPANS_AT_ONCE: usize = 32;

/// Misses in a span that are read one by one: a point query has about as many.
pub(super) const SINGLE_MAX: usize = 4;

/// More misses of one thread in one database than a point query has, even with an empty cache.
const COLD_MISSES: usize = 6;

/// The page cache holds at least this many spans: twice as many as the recent misses can touch.
const SPANS_MIN: u64 = 2 * RECENT as u64;

/// The most page bytes that one request reads.
pub(super) const REQUEST_BYTES: u32 = 1 << 20;

/// The number of pages to request at once: the base's limit, or fewer if pages are large.
pub(super) fn request_pages(size: PageSize) -> u32 {
    (REQUEST_BYTES / size.bytes()).min(base::READ_AHEAD_MAX)
}

/// The latest misses of a node.
#[derive(Debug)]
pub struct ReadAhead {
    cache_bytes: u64,
    recent: Mutex<Misses>,
}

thread_local! {
    static OWN: RefCell<Misses> = RefCell::default();
}

/// The newest first.
#[derive(Debug, Default)]
struct Misses(VecDeque<Miss>);

#[derive(Clone, Copy, Debug)]
struct Miss {
    database: DatabaseId,
    span: u32,
    was_read_whole: bool,
}

impl Misses {
    fn of(&self, database: DatabaseId) -> impl Iterator<Item = &Miss> {
        self.0.iter().filter(move |miss| miss.database == database)
    }

    /// Whether a span was read whole that is `distance` away from that of `miss`.
    fn was_read(&self, miss: Miss, distance: u32) -> bool {
        let mut all = self.of(miss.database);
        all.any(|other| other.was_read_whole && other.span.abs_diff(miss.span) == distance)
    }

    /// Whether `miss` continues a scan, given these earlier misses.
    fn show_scan(&self, miss: Miss) -> bool {
        let in_span = self.of(miss.database).filter(|other| other.span == miss.span);
        self.was_read(miss, 1) || in_span.count() >= SINGLE_MAX
    }

    /// Only meaningful for the node's list. Each of many databases may cause all misses of its own thread.
    fn are_mostly_of(&self, database: DatabaseId) -> bool {
        self.of(database).count() >= RECENT / 2
    }

    fn note(&mut self, miss: Miss, most: usize) {
        self.0.truncate(most - 1);
        self.0.push_front(miss);
    }
}

/// Whether the database fits into half of the cache.
fn fits(extent: Extent, cache_bytes: u64) -> bool {
    extent.bytes() <= cache_bytes / 2
}

impl ReadAhead {
    /// For a page cache of this size.
    pub fn new(cache_bytes: u64) -> ReadAhead {
        ReadAhead {
            cache_bytes,
            recent: Mutex::default(),
        }
    }

    fn span_pages(&self, size: PageSize) -> u32 {
        let fitting = self.cache_bytes / SPANS_MIN / u64::from(size.bytes());
        fitting.min(request_pages(size).into()) as u32
    }

    /// Groups the sorted `wanted` pages into requests. The pages of a span share a request if there are many.
    pub(super) fn together<'a>(&self, wanted: &'a [PageNo], size: PageSize) -> Vec<&'a [PageNo]> {
        let span = |no: &PageNo| (no.get() - 1) / self.span_pages(size).max(1);
        let spans = wanted.chunk_by(|a, b| span(a) == span(b));
        let requests = |of_span: &'a [PageNo]| match of_span.len() {
            ..=SINGLE_MAX => of_span.chunks(1),
            many => of_span.chunks(many),
        };
        spans.flat_map(requests).collect()
    }

    /// Whether a miss, before it is recorded, shows that the whole database is cold. That is so for page 1,
    /// which every connection reads first, and after many other misses.
    pub(super) fn is_cold_start(database: DatabaseId, no: PageNo) -> bool {
        no == PageNo::FIRST || OWN.with_borrow(|own| own.of(database).count() >= COLD_MISSES)
    }

    /// Whether a database causes most of the node's misses and is too large for the page cache.
    pub(super) fn is_busy_and_large(&self, database: DatabaseId, extent: Extent) -> bool {
        !fits(extent, self.cache_bytes) && self.recent.lock().are_mostly_of(database)
    }

    /// The pages of the span of `no`.
    pub(super) fn span_of(&self, extent: Extent, no: PageNo) -> Option<RangeInclusive<PageNo>> {
        let pages = self.span_pages(extent.page_size?).max(1);
        let before = (no.get() - 1) / pages * pages;
        Some(PageNo::new(before + 1)?..=PageNo::new(before.saturating_add(pages))?)
    }

    /// Whether this thread has just read the two spans on one side of that of `no`, and if so, whether they
    /// come after it.
    pub(super) fn scans_backward(&self, database: DatabaseId, extent: Extent, no: PageNo) -> Option<bool> {
        let span = i64::from((no.get() - 1) / self.span_pages(extent.page_size?).max(1));
        OWN.with_borrow(|own| {
            let was_read = |at| {
                own.of(database)
                    .any(|it| it.was_read_whole && i64::from(it.span) == at)
            };
            let comes_from = |side: &i64| was_read(span + side) && was_read(span + 2 * side);
            [-1, 1].into_iter().find(comes_from).map(|side| side > 0)
        })
    }

    /// Records a miss. Returns the range to read, if it is more than the missed page.
    pub(super) fn missed(
        &self,
        database: DatabaseId,
        extent: Extent,
        no: PageNo,
    ) -> Option<RangeInclusive<PageNo>> {
        let size = extent.page_size?;
        let pages = self.span_pages(size).max(1);
        let span = (no.get() - 1) / pages;
        let mut miss = Miss {
            database,
            span,
            was_read_whole: false,
        };
        OWN.with_borrow_mut(|own| {
            let all = &mut *self.recent.lock();
            // Do not read a span twice: another reader is fetching it, or it cannot be read as a whole.
            let is_new = !all.was_read(miss, 0) && !own.was_read(miss, 0);
            let is_busy = fits(extent, self.cache_bytes) && all.are_mostly_of(database);
            miss.was_read_whole =
                pages > 1 && is_new && (is_busy || all.show_scan(miss) || own.show_scan(miss));
            all.note(miss, RECENT);
            own.note(miss, RECENT_OWN);
        });
        self.span_of(extent, no).filter(|_| miss.was_read_whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::collections::HashSet;

    /// Requests and pages that it takes to read these.
    fn cost(numbers: impl Iterator<Item = u32>) -> (usize, usize) {
        let numbers = Vec::from_iter(numbers);
        let (ahead, database) = (ReadAhead::new(128 << 20), DatabaseId::random());
        let extent = Extent {
            page_size: PageSize::new(4096),
            page_count: numbers.iter().copied().max().unwrap_or(0),
        };
        let (mut requests, mut read) = (0, HashSet::new());
        for no in numbers.into_iter().filter_map(PageNo::new) {
            if !read.contains(&no.get()) {
                let range = ahead.missed(database, extent, no).unwrap_or(no..=no);
                assert!(range.contains(&no));
                read.extend(range.start().get()..=range.end().get());
                requests += 1;
            }
        }
        (requests, read.len())
    }

    #[test]
    fn a_scan_costs_a_request_a_span() {
        let expected = (100 + SINGLE_MAX, 25_600);
        assert_eq!(cost(1..=25_600), expected);
        assert_eq!(cost((1..=25_600).rev()), expected);
        assert_eq!(cost((1..=25_600).step_by(7)), expected);
    }

    #[test]
    fn many_scans_at_once_cost_what_each_does_alone() {
        let (ahead, size) = (ReadAhead::new(128 << 20), PageSize::new(4096));
        let extent = Extent {
            page_size: size,
            page_count: 25_600,
        };
        // Between any two misses of the scan, other threads have more than the node remembers.
        let others =
            || (0..RECENT).for_each(|_| _ = ahead.missed(DatabaseId::random(), extent, PageNo::FIRST));
        let (database, mut next, mut requests) = (DatabaseId::random(), 1, 0);
        while let Some(no) = PageNo::new(next).filter(|_| next <= 1024) {
            next = ahead
                .missed(database, extent, no)
                .map_or(no, |span| *span.end())
                .get()
                + 1;
            requests += 1;
            std::thread::scope(|scope| drop(scope.spawn(others)));
        }
        assert_eq!(requests, 4 + SINGLE_MAX);
    }

    #[test]
    fn many_pages_of_a_span_are_asked_for_together() {
        let wanted = [1, 9, 256, 257, 258, 300, 400, 512, 513].map(|no| PageNo::new(no).expect("a page"));
        let requests = ReadAhead::new(128 << 20).together(&wanted, PageSize::new(4096).expect("a size"));
        assert_eq!(
            Vec::from_iter(requests.iter().map(|some| some.len())),
            [1, 1, 1, 5, 1]
        );
    }

    #[test]
    fn a_database_that_fits_into_the_cache_is_soon_read_by_spans() {
        let (mut random, spans) = (StdRng::seed_from_u64(1), 60);
        let (requests, _) = cost((0..5000).map(|_| random.random_range(1..=spans * 256)));
        assert!(requests <= RECENT / 2 + spans as usize, "{requests}");
    }

    #[test]
    fn scattered_misses_cost_a_page_each() {
        let mut random = StdRng::seed_from_u64(1);
        let (requests, pages) = cost((0..5000).map(|_| random.random_range(1..1_000_000)));
        assert_eq!(requests, pages);
    }
}
