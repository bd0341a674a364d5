//! Warms the [disk cache](crate::page_store) for a database that is too large for the page cache.
//!
//! Random access takes one round trip per page, and would need hours to load 1 GiB. So a miss also starts a
//! background fetch of the surrounding *stretch* of 8 MiB. No read waits for that fetch.
//!
//! LIMIT: [`Warming`] allows [`AT_ONCE`] concurrent stretches, and per [`HOUR`] as many bytes as the disk
//! cache holds. Otherwise databases that evict each other would saturate the link forever. Tested by
//! `stretches_are_few_at_once_and_end_where_the_disk_cache_is_too_small`.

use super::cache::Key;
use super::read_ahead::{REQUEST_BYTES, SINGLE_MAX, request_pages};
use super::{Pages, Snapshot};
use crate::base::{Bases, Checkpoint};
use crate::page_store::{PageStore, stored_size_for};
use futures::future::join_all;
use orion_api::DatabaseId;
use orion_core::page::PageNo;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The requests of one stretch, which are sent concurrently.
const REQUESTS: u32 = 8;

/// They fill a link of 1 Gbit/s to a store that is 60 ms away.
const AT_ONCE: usize = 2;

/// The bytes that the disk cache must be able to accept before a stretch starts.
const IN_FLIGHT_BYTES: u64 = AT_ONCE as u64 * (REQUESTS * REQUEST_BYTES) as u64;

const HOUR: Duration = Duration::from_secs(3600);

/// A database's stretch by its number.
type Stretch = (DatabaseId, u32);

/// The stretches of a node.
#[derive(Debug, Default)]
pub struct Warming(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    in_flight: Vec<Stretch>,
    hour_began: Option<Instant>,
    /// The bytes requested since `hour_began`, measured as space in the disk cache.
    bytes: u64,
}

/// Marks a stretch as in flight until it is dropped.
struct FetchGuard(Arc<Warming>, Stretch);

impl Drop for FetchGuard {
    fn drop(&mut self) {
        self.0.0.lock().in_flight.retain(|stretch| *stretch != self.1);
    }
}

impl Warming {
    fn begin(self: &Arc<Self>, stretch: Stretch, capacity_bytes: u64, now: Instant) -> Option<FetchGuard> {
        let state = &mut *self.0.lock();
        if state.hour_began.is_none_or(|began| now >= began + HOUR) {
            (state.hour_began, state.bytes) = (Some(now), 0);
        }
        if state.bytes >= capacity_bytes
            || state.in_flight.len() >= AT_ONCE
            || state.in_flight.contains(&stretch)
        {
            return None;
        }
        state.in_flight.push(stretch);
        Some(FetchGuard(Arc::clone(self), stretch))
    }
}

impl FetchGuard {
    /// Sends one request. Errors are ignored here, and reported to the readers of the pages.
    async fn read(
        &self,
        bases: &Bases,
        at: &Checkpoint,
        wanted: &[Key],
        disk: &PageStore,
        page_bytes: usize,
    ) {
        let [first, .., last] = wanted else {
            return;
        };
        self.0.0.lock().bytes += u64::from(last.no.get() - first.no.get() + 1) * stored_size_for(page_bytes);
        for (no, page) in bases.pages(at, first.no..=last.no).await.unwrap_or_default() {
            let found = wanted.binary_search_by_key(&no, |key| key.no);
            if found.is_ok() && page.image.len() == page_bytes {
                disk.put(at, no, page.image);
            }
        }
    }
}

impl Pages {
    /// Returns a task that fetches the uncached pages in the stretch of a missed page, if that is worthwhile.
    pub fn warming(&self, snapshot: &Snapshot, no: PageNo) -> Option<impl Future<Output = ()> + use<>> {
        let warming = self.warming.as_ref()?;
        let (disk, at) = (Arc::clone(self.cache.disk()?), **snapshot.checkpoint.as_ref()?);
        let (size, capacity_bytes) = (snapshot.extent.page_size?, disk.counts().capacity_bytes);
        let fits = u64::from(snapshot.extent.page_count) * stored_size_for(size.len()) <= capacity_bytes / 2;
        let pays = fits
            && self
                .read_ahead
                .is_busy_and_large(snapshot.database, snapshot.extent);
        if !pays || disk.free_queue_bytes() < IN_FLIGHT_BYTES {
            return None;
        }
        let pages = request_pages(size);
        let stretch = (no.get() - 1) / (pages * REQUESTS);
        let guard = warming.begin((snapshot.database, stretch), capacity_bytes, Instant::now())?;
        let lacking = |request: u32| {
            let numbers =
                (1..=pages).filter_map(|within| PageNo::new((request * pages).checked_add(within)?));
            let keys = numbers.filter_map(|no| snapshot.stored_key(no));
            Vec::from_iter(keys.filter(|key| !self.cache.has_anywhere(&at, *key)))
        };
        let requests = (0..REQUESTS).map(|within| lacking(stretch * REQUESTS + within));
        let requests = Vec::from_iter(requests.filter(|wanted| wanted.len() > SINGLE_MAX));
        let bases = Arc::clone(&self.bases);
        Some(async move {
            let read = |wanted| guard.read(&bases, &at, wanted, &disk, size.len());
            join_all(requests.iter().map(Vec::as_slice).map(read)).await;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stretches_are_few_at_once_and_end_where_the_disk_cache_is_too_small() {
        let (warming, database, now) = (Arc::new(Warming::default()), DatabaseId::random(), Instant::now());
        let begin = |stretch, at| warming.begin((database, stretch), 100, at);
        let first = begin(1, now).expect("the first");
        assert!(begin(1, now).is_none(), "it is under way");
        let second = begin(2, now).expect("the second");
        assert!(begin(3, now).is_none());
        drop((first, second));
        assert!(begin(3, now).is_some());
        warming.0.lock().bytes = 100;
        assert!(begin(3, now + HOUR / 2).is_none());
        assert!(begin(3, now + HOUR).is_some());
    }
}
