//! The interface between SQLite and the page store.
//!
//! Each connection reads pages from a [`View`] and commits a [`Batch`] through its [`Backend`].

use crate::page::{Extent, Image, PageNo, PageSize};
use std::sync::Arc;
use std::time::Duration;

/// One immutable version of a database, pinned by a read transaction for as long as it holds it.
pub trait View: Send + Sync {
    /// Page count and page size at this version.
    fn extent(&self) -> Extent;

    /// Returns the image of page `no`, which must not exceed `extent().page_count`. The call may block on the
    /// object store. A non-blocking view returns [`ReadError::WouldWait`] instead.
    fn page(&self, no: PageNo) -> Result<Image, ReadError>;
}

/// Where one connection's transactions begin and end. Each connection has a backend of its own.
pub trait Backend: Send + Sync {
    /// The version that a transaction which begins now reads (called when SQLite takes its SHARED lock).
    fn begin(&self) -> Result<Arc<dyn View>, ReadError>;

    /// SQLite wants to write on top of `view` (RESERVED lock).
    fn reserve(&self, view: &Arc<dyn View>) -> Result<(), Refusal>;

    /// Whether a write that began now would certainly be refused for lack of the write lock
    /// ([`Refusal::NoWriteLock`]).
    fn lacks_turn(&self) -> bool {
        false
    }

    /// Commits the transaction's changed pages and returns the new version. It is called at most once between
    /// `reserve` and `release`.
    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal>;

    /// The RESERVED lock is given back, committed or not.
    fn release(&self);

    /// Reports that statements are still running, so that the backend can throttle them. It is called
    /// periodically within and between statements, on their thread, and never during another backend call.
    fn goes_on(&self) {}

    /// Reports the start of a statement that writes, unless it runs inline. `kind` is such as "CREATE INDEX".
    fn begins_write(&self, _kind: &'static str) {}

    /// Reports that the running statement may now take this long, because its rows go to a file.
    fn prolong(&self, _time: Duration) {}

    /// Whether no write of the database is under way, and a transaction that begins now sees every commit.
    fn is_settled(&self) -> bool {
        true
    }

    /// A number that changes whenever another node may have written to the database.
    fn term(&self) -> u64 {
        0
    }

    /// Whether every node that may become the database's leader records the change feed.
    fn allows_change_feed(&self) -> bool {
        self.format_level() >= crate::entry::CHANGE_FEED_FORMAT
    }

    /// The format level that all members of the group can read.
    fn format_level(&self) -> u32 {
        crate::entry::FORMAT_LEVEL
    }
}

/// All pages that one SQLite transaction changed, as `COMMIT_ATOMIC_WRITE` hands them over.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Pages in the database after the transaction; from page 1, offset 28.
    pub page_count: u32,
    /// Bytes of each page.
    pub page_size: PageSize,
    /// Changed pages, each number once, none above `page_count`.
    pub pages: Vec<(PageNo, Image)>,
    /// The pages of a large transaction, in place of `pages`. Some may be above `page_count`.
    pub spilled: Option<Arc<dyn SpilledPages>>,
    /// The limit on the size of a transaction that applies to the connection.
    pub bytes_max: u64,
}

impl Batch {
    /// A batch in memory, to which no limit applies.
    pub fn new(page_count: u32, page_size: PageSize, pages: Vec<(PageNo, Image)>) -> Batch {
        Batch {
            page_count,
            page_size,
            pages,
            spilled: None,
            bytes_max: u64::MAX,
        }
    }
}

/// Changed pages in a local file.
pub trait SpilledPages: std::fmt::Debug + Send + Sync {
    /// Whether the page is among them.
    fn has(&self, no: PageNo) -> bool;

    /// Reads a page that is among them. The call may block on the disk.
    fn read(&self, no: PageNo) -> Result<Image, ReadError>;
}

/// Why a write is refused. Each variant maps to a code after which SQLite rolls back cleanly. An IOERR would
/// make SQLite write outside the batch, and a plain BUSY would leave the transaction open after a COMMIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The view is not the newest version any more: `SQLITE_BUSY_SNAPSHOT`.
    Stale,
    /// This connection does not hold the write lock: `SQLITE_BUSY_SNAPSHOT`. The connection records the
    /// reason (`Connection::take_needs_write_lock`), so that the caller can acquire the lock and retry.
    NoWriteLock,
    /// The database may not grow further: `SQLITE_FULL`.
    Full,
    /// Writes are off here: `SQLITE_READONLY`.
    ReadOnly,
    /// The transaction is too large: `SQLITE_FULL`, noted as too large.
    TooLarge,
    /// The transaction does not fit in memory beside other databases' in-flight commits: `SQLITE_FULL`.
    NoMemory,
    /// The transaction is too large for the log, and the group's format level has no other way:
    /// `SQLITE_FULL`.
    FormatLevel,
    /// The transactions of one request are too large together for the log: `SQLITE_FULL`.
    TooManyCommits,
}

#[allow(non_upper_case_globals, reason = "they were variants")]
impl Refusal {
    /// The former name of [`Self::NoWriteLock`].
    #[deprecated(note = "use `NoWriteLock`")]
    pub const NoTurn: Refusal = Refusal::NoWriteLock;

    /// The former name of [`Self::NoMemory`].
    #[deprecated(note = "use `NoMemory`")]
    pub const Crowded: Refusal = Refusal::NoMemory;
}

/// Why a page could not be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// Its checksum does not match.
    #[error("page {page} is corrupt: {detail}")]
    Corrupt {
        /// The page.
        page: PageNo,
        /// Where it was read from.
        detail: String,
    },
    /// The object store timed out or refused the request.
    #[error("page {page} cannot be read now: {detail}")]
    Unavailable {
        /// The page.
        page: PageNo,
        /// What the store said.
        detail: String,
    },
    /// The page is not in memory, and the view is non-blocking.
    #[error("page {page} is not in memory")]
    WouldWait {
        /// The page.
        page: PageNo,
    },
    /// No transaction may begin, because this replica is not known to be as fresh as the request demands.
    #[error("{0}; run the statement again on a new stream")]
    Unconfirmed(String),
    /// The database was dropped.
    #[error("the database was dropped")]
    Gone,
}
