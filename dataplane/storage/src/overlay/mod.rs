//! Versions of a database that are committed but not yet in the object store, and how a page of a version
//! is found.
//!
//! A [`Snapshot`] is one immutable version. Applying a commit makes the next one, which shares everything
//! that did not change with the one before; readers that hold an old one keep exactly that. Nothing here
//! locks, and nothing waits, but for [`Pages::page`], which may read the object store and is called on SQL
//! threads.
//!
//! # How a page is found
//! 1. A page above the version's page count does not exist.
//! 2. The snapshot has a [`Slot`] for the page if it changed since the checkpoint: an image or a difference.
//! 3. Without a slot: above `base_limit` (the fewest pages that any version since the checkpoint had) it is
//!    zeros, because what the base holds there was cut off; else the base as of the checkpoint has it.
//!
//! Images are cached for the node under (database, epoch, page, version that wrote it). That key names
//! exactly one content for ever, so nothing in the cache is ever invalid. What memory has no room for goes to the local disk, where the
//! object store is a remote one.
//!
//! INVARIANT: applying a commit never reads the base and never waits for the object store: differences against
//! it are kept as they came, and resolved at a read or at materialization.
//! INVARIANT: an image is handed out only if its checksum is the one that was logged with it.

mod cache;
mod checksum;
mod cold;
mod disk_cache;
mod expiries;
mod pages;
mod read_ahead;
mod slot;
mod snapshot;
mod stored_keys;
mod waits;
mod walk;
mod warming;

pub use cache::PageCache;
pub use checksum::sum;
pub use disk_cache::DiskCache;
pub use disk_cache::Ring;
pub use expiries::Expiries;
pub use pages::{Pages, ReadMode, SnapshotView};
pub use read_ahead::ReadAhead;
pub use slot::{Content, Prior, Slot};
pub use snapshot::{CHAIN_MAX, Footprint, Snapshot, StoredRecord, remove_above};
pub use waits::LONG_MAX as LONG_WAITS_MAX;
pub use walk::{Walk, WalkError};
