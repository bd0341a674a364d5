//! The overlay holds the versions of a database that are committed but not yet in the object store, and finds
//! the pages of a version.
//!
//! A [`Snapshot`] is one immutable version. Applying a commit creates the next snapshot, which shares all
//! unchanged data with the previous one. Readers keep the snapshot that they hold. Snapshots need no locks
//! and never block. [`Pages::page`] may block on the object store, and is called on SQL threads.
//!
//! # How a page is found
//! 1. A page above the version's page count does not exist.
//! 2. If the page changed since the checkpoint, the snapshot has a [`Slot`] for it, with an image or a delta.
//! 3. A page without a slot is read from the base at the checkpoint, unless it is above `base_limit`, the
//!    lowest page count since the checkpoint. Such a page was truncated, and reads as zeros.
//!
//! The node caches images under the key (database, epoch, page, version that wrote it). The content for a key
//! never changes, so the cache needs no invalidation. Pages of checkpoints are also kept in the
//! [local page store](crate::page_store).
//!
//! INVARIANT: applying a commit never reads the base and never waits for the object store. Deltas against the
//! base are kept as they are, and resolved by a read or a materialization.
//!
//! INVARIANT: an image is returned only if its checksum matches the one in the log.

mod cache;
mod changes;
mod checksum;
mod cold;
mod expiries;
mod pages;
mod pass;
mod preload;
mod read_ahead;
mod scans;
mod slot;
mod snapshot;
mod stored_keys;
mod waits;
mod walk;
mod warming;

pub use cache::PageCache;
pub use changes::Changes;
pub use checksum::sum;
pub use expiries::Expiries;
pub use pages::{Pages, ReadMode, SnapshotView};
pub use pass::{Cursor, Pull};
pub use read_ahead::ReadAhead;
pub use slot::{Content, Prior, Slot};
pub use snapshot::{CHAIN_MAX, Footprint, Snapshot, StoredRecord, remove_above};
pub use waits::LONG_MAX as LONG_WAITS_MAX;
pub use walk::{Walk, WalkError};
