//! The Raft logs of all groups of a node, stored in one sequence of preallocated segment files.
//!
//! # Terms
//! A *record* is one item that a group writes: an entry, its metadata or a truncation. A *frame* holds the
//! records of one flush, from all groups. A *segment* is a file of frames. The *tail* is the newest entries,
//! kept in memory.
//!
//! # Format
//! ```text
//! segment  <sequence as 16 hex digits>.seg, zero-filled to its full length when it is made
//!   header   "ORIONLOG" · format u32 · length u32 or 0 · sequence u64 · salt u64 · XXH3-64 of these 32 bytes
//!   frame*   8-byte aligned: magic u32 · length u32 · number u64 · XXH3-64(salt, number, payload) · payload
//!   mark?    salt XOR "CONTINUE", where there is a next segment
//!   zeros, or old frames with another salt (segments are used again)
//! payload  record*: kind u8 · group u32 · index u64 · length u32 · bytes      (all little-endian)
//! ```
//! Frame numbers are consecutive across segments. The first frame of a segment repeats the metadata (name,
//! vote, committed, purged) of all groups, so older segments are never needed to recover it.
//!
//! # Flow
//! `append` queues its entries and returns. An uncontended entry is written inline instead
//! (`SubmissionQueue::append_here`). The flusher thread writes all queued jobs as one frame, makes it durable
//! (by direct I/O or fdatasync) and completes the callbacks. Order is preserved, so an append never overtakes
//! a vote. The preallocator thread keeps a blank segment ready, because overwriting preallocated blocks costs
//! half as much as growing a file.
//!
//! # Guarantees
//! INVARIANT: a callback reports success only when its frame and all earlier frames are durable, that is,
//! after fdatasync or an `O_DSYNC` write has returned. Tested by
//! `a_failed_fsync_is_reported_and_nothing_is_accepted_after_it`.
//!
//! The log does not use Fjall, whose journal reader silently truncates the file at some damaged records. One
//! flipped bit would then lose the acknowledged entries behind it.
//!
//! INVARIANT: an invalid frame followed by a valid one is corruption, and the log refuses to open. A crash
//! can tear only the last frame, because each frame is synced before the next is written. When idle, the
//! flusher seals the log with an empty frame, so that damage to the last real frame is detected too.
//! Tested by `a_flipped_bit_anywhere_before_the_seal_is_corruption_and_names_the_file`.
//!
//! INVARIANT: the purge position is stored explicitly, never inferred from the entries.
//!
//! INVARIANT: a frame is never larger than its segment. Queued jobs are split into frames between entries,
//! and an entry larger than a segment gets a segment of its own size. Tested by
//! `entries_of_any_size_fit_into_their_segments`.
//!
//! CRASH: a frame whose fdatasync had not returned is recovered completely or not at all. It was never
//! acknowledged.
//!
//! LIMIT: a tail holds at most `tail_bytes_max` of entries that are already on disk. Disk usage is the
//! unpurged entries, the current segment and a few preallocated ones.
//!
//! # Full disk
//! If a full segment does not fit, the preallocator makes smaller ones, down to 4 MiB. If none fits,
//! [`Disk::is_writable`] turns false while a reserve for in-flight writes remains, and true again when space
//! is available. In-flight writes beyond the reserve wait in the flusher. Their frame is not on disk yet, so
//! the state of the disk stays known. A full disk never poisons the log, and a failed fdatasync always does.

mod deprecated;
mod direct;
mod disk;
mod flusher;
mod frame;
mod group_log;
mod hang;
mod preallocate;
mod read;
mod recovery;
mod segment;
mod stored;
mod tail;
#[cfg(test)]
mod tests;
mod timing;

use std::path::PathBuf;

pub use disk::{Disk, Options};
pub use group_log::{GroupLog, LocalLog};
pub use hang::HANG;
pub(crate) use stored::VoteMessage;
pub use stored::{
    LogIdMessage, decode as decode_entry, encode as encode_entry, log_id, membership_from_bytes,
    membership_to_bytes, size as entry_size,
};

/// Why a log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file system failed.
    #[error("cannot {what} {path}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The affected file.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: std::io::Error,
    },
    /// Another process holds the directory.
    #[error("{0} is in use by another process: each server needs its own data directory")]
    Locked(PathBuf),
    /// A segment is damaged or missing.
    #[error(
        "the log is corrupt in {path} at byte {offset}: {detail}; restore this member from another one or from object storage"
    )]
    CorruptSegment {
        /// The segment.
        path: PathBuf,
        /// Where in it.
        offset: u64,
        /// What is wrong.
        detail: String,
    },
    /// An entry is damaged.
    #[error("the log of group {group} is corrupt at index {index}: {detail}")]
    CorruptEntry {
        /// Number of the group on this node.
        group: u32,
        /// Index of the entry.
        index: u64,
        /// What is wrong with it.
        detail: String,
    },
    /// The segment was written by a newer release.
    #[error("{path} has log format {format}, which this release does not support")]
    UnknownFormat {
        /// The segment.
        path: PathBuf,
        /// Its format.
        format: u32,
    },
    /// A log that must exist is missing. Starting with an empty one would forget votes and acknowledged
    /// entries.
    #[error(
        "the log in {0} is missing: restore it (check that its file system is mounted), or start with an empty data directory, keeping only `objects` if that is the object store; if the group has no other member, restore it with `orion recover`"
    )]
    Missing(PathBuf),
    /// The disk is full. No acknowledged data is affected.
    #[error("the disk is full: {0}")]
    Full(PathBuf),
    /// The segment size is out of range. Offsets have 32 bits, and a segment must fit a frame.
    #[error("invalid log segment size of {0} bytes: it must be at least 4 KiB and at most 1 GiB")]
    SegmentBytes(u64),
    /// A write failed before: nothing more is accepted until the node is started again.
    #[error("the log is closed after a failed write")]
    Poisoned,
}

impl Error {
    fn io(what: &'static str, path: &std::path::Path) -> impl FnOnce(std::io::Error) -> Error {
        move |source| Error::Io {
            what,
            path: path.to_owned(),
            source,
        }
    }

    /// Like [`Error::io`], but maps a lack of space to the retryable [`Error::Full`].
    fn io_or_full(what: &'static str, path: &std::path::Path) -> impl FnOnce(std::io::Error) -> Error {
        move |source| match source.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
                Error::Full(path.to_owned())
            }
            _ => Error::io(what, path)(source),
        }
    }
}

impl From<Error> for std::io::Error {
    fn from(error: Error) -> std::io::Error {
        std::io::Error::other(error)
    }
}
