//! Fills the page cache of a standby, and keeps those pages usable when its database is promoted.

use super::read_ahead::request_pages;
use super::{Pages, Snapshot};
use crate::base;
use orion_core::page::PageNo;

impl Pages {
    /// Caches the stored pages of `snapshot`, from the first one on.
    ///
    /// LIMIT: it stops when the cache is half full, so that it evicts nothing that clients are using.
    pub async fn preload(&self, snapshot: &Snapshot) -> Result<(), base::Error> {
        let (Some(checkpoint), Some(size)) = (&snapshot.checkpoint, snapshot.extent.page_size) else {
            return Ok(());
        };
        let mut next = 1;
        while self.cache.bytes() < self.cache.capacity() / 2 && next <= snapshot.extent.page_count {
            let last = next.saturating_add(request_pages(size) - 1);
            let Some((first, last)) = PageNo::new(next).zip(PageNo::new(last)) else {
                break;
            };
            let pages = self.bases.pages(checkpoint, first..=last).await?;
            self.keep_stored(snapshot, &pages);
            let read = pages.last().map_or(last, |(no, _)| *no);
            let Some(after) = read.get().checked_add(1) else {
                break;
            };
            next = after;
        }
        Ok(())
    }

    /// Makes the cached pages of `before` available to `after`, which is the same version in a later epoch.
    /// Cache keys include the epoch, so a promoted database would otherwise start cold.
    ///
    /// LIMIT: only as many pages are examined as the cache can hold.
    pub fn carry_over(&self, before: &Snapshot, after: &Snapshot) {
        let is_same = (before.version, before.chain) == (after.version, after.chain);
        let Some(size) = before.extent.page_size.filter(|_| is_same) else {
            return;
        };
        let most = u32::try_from(self.cache.capacity() / u64::from(size.bytes())).unwrap_or(u32::MAX);
        for no in (1..=before.extent.page_count.min(most)).filter_map(PageNo::new) {
            if let (Some(image), Some(key)) = (self.in_memory(before, no), after.stored_key(no)) {
                if let Some(old) = before.stored_key(no) {
                    self.cache
                        .remove((before.database, before.epoch), no, old.version);
                }
                self.cache
                    .put((after.database, after.epoch), no, key.version, image);
            }
        }
    }
}
