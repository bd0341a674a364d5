//! The base holds a database's materialized pages in the object store, in one SlateDB per epoch.
//!
//! This module makes no decisions. The group and its state machine decide when to materialize, at which
//! version, whether this node may do so, and which checkpoints are still needed.
//!
//! ## Layout
//! ```text
//! db/<database id>/<epoch>/manifest/<n>.manifest      which tables there are; named checkpoints; sealed
//! db/<database id>/<epoch>/compacted/<ulid>.sst       tables: pages, records, header
//! db/<database id>/<epoch>/compactions/<n>.compactions  state of compactions; sealed
//! db/<database id>/<epoch>/gc/…                       how far manifests were deleted
//! db/<database id>/<epoch>/committed                  empty; only in the base of a large commit
//! db/<database id>/branched                           the bases that branches use; see [`shared`]
//! pinned/<database id>.<epoch>                        empty; see [`deletion`]
//! db/<database id>/owner/<epoch>                      see [`crate::owner`]
//! ```
//! `<epoch>` has 20 digits; [`numbers`] lists its exceptions. There is no `wal/`: see [`no_wal`]. [`format`]
//! describes keys and values.
//!
//! A small database has an image in a [`pack`] instead. [`Bases`] reads and clones both alike.
//!
//! ## Rules
//! - INVARIANT: readers never read SlateDB's latest state, only a [`Checkpoint`]. [`Writer::checkpoint`]
//!   creates it once. Until it is deleted, no write, compaction or collection changes its content.
//! - INVARIANT: every returned page has passed its checksum over database, page number and bytes. The
//!   manifest that led to it has passed its own checksum. Anything else is [`Error::Corrupt`].
//! - A base has one writer at a time. Opening a writer fences the previous one, which finds out at its next
//!   [`Writer::checkpoint`].
//! - Nothing runs in the background: no polling, compaction, collection or reader task. An idle database
//!   costs no request, and a closed one costs nothing.
//!
//! ## Crashes
//! CRASH: until a checkpoint's manifest is written, its tables are garbage that a later collection removes.
//! After that, and until the log records it, the checkpoint is an orphan. [`Bases::checkpoints`] lists all
//! checkpoints, so the caller can delete those that it does not need.

mod bases;
mod blocks;
mod checkpoint;
mod clock;
mod clone;
mod compaction;
mod deletion;
mod error;
mod evidence;
mod format;
mod garbage;
mod merge;
mod no_wal;
mod numbers;
mod opening;
mod pack;
mod prefetch;
mod reader;
mod retention;
mod sealed;
mod shared;
mod sharing;
mod survey;
mod uploads;
mod writer;

pub(crate) use bases::READ_AHEAD_MAX;
pub use bases::{Bases, Options};
pub use checkpoint::Checkpoint;
pub use clone::Depth;
pub use compaction::Tables;
pub use error::{Error, Kind};
pub use format::{Header, StoredPage};
#[cfg(any(test, feature = "testing"))]
pub use garbage::tables;
pub use pack::{DatabaseImage, NewPack};
pub use retention::Retention;
pub use sharing::{DEPTH_MAX, StoredBytes};
pub use survey::{Remedies, Survey};
pub use writer::Writer;

#[cfg(test)]
mod tests;
