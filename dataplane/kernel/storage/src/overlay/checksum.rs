//! A checksum of all pages of a database at one version, which members compare to detect divergence.
//!
//! XXH3-64 over the page size and page count (4 bytes each, big-endian) and, for each page in order, the
//! [`checksum`](orion_core::page::checksum) of its image (8 bytes, big-endian).

use super::walk::{Walk, WalkError};
use super::{Pages, Snapshot};
use orion_core::page::{Checksum, checksum};
use std::sync::Arc;
use xxhash_rust::xxh3::Xxh3;

/// Computes the checksum of `snapshot`.
pub async fn sum(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>) -> Result<Checksum, WalkError> {
    let (extent, database) = (snapshot.extent, snapshot.database);
    let mut sum = Xxh3::new();
    sum.update(&extent.page_size.map_or(0, |size| size.bytes()).to_be_bytes());
    sum.update(&extent.page_count.to_be_bytes());
    let mut walk = Walk::new(pages, snapshot);
    loop {
        let some = walk.next(move |no, image| checksum(database, no, &image)).await?;
        if some.is_empty() {
            return Ok(Checksum(sum.digest()));
        }
        for one in some {
            sum.update(&one.0.to_be_bytes());
        }
    }
}
