//! Starts the node's local page store in its data directory.

use super::Options;
use orion_storage::keys::Keys;
use orion_storage::page_store::{self, PageStore};
use std::sync::Arc;
use std::time::Duration;

/// How long a shutdown waits for queued pages to reach the disk.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns `None` if the store is disabled or cannot start. A full disk must not keep the node from starting.
pub(super) fn start(node: &Options, keys: &Keys) -> Option<Arc<PageStore>> {
    let mut options = page_store::Options::new(node.data_dir.join("pages"), node.disk_cache_bytes);
    if options.bytes_max == 0 {
        // The directory exists only if the store was enabled before.
        let _ = std::fs::remove_dir_all(&options.directory);
        return None;
    }
    options.keys = Some(keys.clone());
    // Read-ahead can outrun the disk. The queue shares most of its images with the page cache.
    options.queue_bytes = options.queue_bytes.max(node.page_cache_bytes / 4);
    #[cfg(feature = "testing")]
    if let Some(bytes) = orion_core::failpoints::disk_reserve() {
        options.reserve_bytes = bytes;
    }
    PageStore::start(options)
        .inspect_err(|error| tracing::warn!(%error, "the disk cache is disabled until the next start"))
        .ok()
}
