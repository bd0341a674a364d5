//! Fetches the base images that an overlay's deltas apply to, when no cache has them. This happens after a
//! restart or on a new leader.
//!
//! INVARIANT: the images are requested concurrently. Sequential requests for a thousand changed rows could
//! delay a materialization for minutes, while the overlay fills up. Tested by
//! `base_pages_of_cold_deltas_are_read_together`.

use super::{Pages, Snapshot};
use crate::base::Checkpoint;
use futures::{StreamExt, stream};
use orion_core::page::{Image, PageNo};
use std::collections::HashMap;

/// LIMIT: concurrent requests of this kind per node.
pub(super) const AT_ONCE: usize = 64;

/// A request takes one permit per this many bytes. On a slow link, 64 whole spans would all time out, and so
/// would clients' reads.
const REQUEST_BYTES: u64 = 64 << 10;

impl Pages {
    /// Returns the images of those `changed` pages that need the object store. `changed` must be sorted. This
    /// stops at the first failure, which the caller sees when it reads the remaining pages one by one.
    pub async fn cold(
        &self,
        snapshot: &Snapshot,
        changed: impl Iterator<Item = PageNo>,
    ) -> HashMap<PageNo, Image> {
        let mut images = HashMap::new();
        let (Some(checkpoint), Some(size)) = (&snapshot.checkpoint, snapshot.extent.page_size) else {
            return images;
        };
        let is_near = |no| {
            snapshot
                .stored_key(no)
                .is_some_and(|key| self.cache.has_anywhere(checkpoint, key))
        };
        let cold = Vec::from_iter(changed.filter(|no| self.is_cold(snapshot, *no) && !is_near(*no)));
        let requests = self.read_ahead.together(&cold, size).into_iter();
        let requests: Vec<_> = requests
            .map(|wanted| self.read_cold(snapshot, checkpoint, wanted))
            .collect();
        let mut answers = stream::iter(requests).buffer_unordered(AT_ONCE);
        while let Some(Some(some)) = answers.next().await {
            images.extend(some);
        }
        images
    }

    /// Whether a changed page needs more than what is in memory.
    pub(super) fn is_cold(&self, snapshot: &Snapshot, no: PageNo) -> bool {
        let lacks = |version| !self.cache.has((snapshot.database, snapshot.epoch), no, version);
        let slot = snapshot.slot(no);
        slot.is_some_and(|slot| {
            slot.stored_version().is_some_and(lacks) && slot.chain().all(|change| lacks(change.version))
        })
    }

    /// Reads the `wanted` pages with one request.
    async fn read_cold(
        &self,
        snapshot: &Snapshot,
        at: &Checkpoint,
        wanted: &[PageNo],
    ) -> Option<Vec<(PageNo, Image)>> {
        let (first, last) = (*wanted.first()?, *wanted.last()?);
        let bytes = u64::from(last.get() - first.get() + 1) * u64::from(snapshot.extent.page_size?.bytes());
        let weight = bytes.div_ceil(REQUEST_BYTES).min(AT_ONCE as u64);
        let _guard = self.cold_reads.acquire_many(weight as u32).await.ok()?;
        let read = async {
            match first == last {
                true => Ok(Vec::from_iter(
                    self.bases.page(at, first).await?.map(|page| (first, page)),
                )),
                false => self.bases.pages(at, first..=last).await,
            }
        };
        let stored = self.waits.bounded_without_thread(read).await.ok()?.ok()?;
        // Resolve each page right away, because a full cache soon evicts new entries.
        let resolved = stored.iter().filter(|(no, _)| wanted.binary_search(no).is_ok());
        let resolved = resolved.filter_map(|page| {
            self.keep_stored(snapshot, std::slice::from_ref(page));
            Some((page.0, self.in_memory(snapshot, page.0)?))
        });
        Some(resolved.collect())
    }
}
