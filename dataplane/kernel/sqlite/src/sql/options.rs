//! A connection's role and limits ([`Options`]), with all defaults of the SQL layer.

use super::{Insights, Observer};
use crate::vfs::{Numbers, Quota, TempSpace};
use orion_api::DatabaseId;
use orion_core::checked_clock::CheckedClock;
use std::sync::Arc;
use std::time::Duration;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Read-only: a write fails with `SQLITE_READONLY`.
    Reader,
    /// The shared writer of a database.
    Writer,
    /// A stream's own connection. It reads, and writes while it holds the write lock.
    Stream,
    /// The service's own work.
    Internal,
}

/// What a token allows on a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Access {
    /// Only statements that do not write.
    Read,
    /// Everything that the SQL policy allows.
    Write,
}

/// How a connection is opened.
#[derive(Clone, Debug)]
pub struct Options {
    /// What it is for.
    pub role: Role,
    /// What it may use.
    pub limits: Limits,
    /// Where its temporary files go. The quota's parents are those of the database and the node.
    pub temp: TempSpace,
    /// The heap quota that this connection shares with others.
    pub heap: Option<Arc<Quota>>,
    /// Collects statistics about its statements.
    pub observer: Option<Observer>,
    /// Where its statements are recorded for query insights, and under which database.
    pub insights: Option<(Arc<Insights>, DatabaseId)>,
    /// Decides which of the rows that Orion keeps have expired.
    pub clock: CheckedClock,
    /// The counters for generated ids. All connections of a database must have the same.
    pub numbers: Arc<Numbers>,
}

impl Options {
    /// Default limits, temporary files in the system's directory with a quota of its own.
    pub fn new(role: Role) -> Options {
        let limits = Limits::default();
        let temp = TempSpace {
            directory: std::env::temp_dir(),
            quota: Quota::new(limits.temp_bytes, None),
            files: Quota::new(u64::MAX, None),
            is_encrypted: false,
        };
        Options {
            role,
            limits,
            temp,
            heap: None,
            observer: None,
            insights: None,
            clock: CheckedClock::default(),
            numbers: Arc::default(),
        }
    }
}

/// What one connection may use; every one of them ends in a typed error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How long one statement may run if its budget says nothing shorter.
    pub statement_time: Duration,
    /// Bytes of values in one result.
    pub result_bytes: u64,
    /// Bytes of changed pages in one transaction.
    pub transaction_bytes: u64,
    /// A transaction with more bytes of changed pages goes straight to the object store, and not to the log.
    pub large_transaction_bytes: u64,
    /// Bytes of heap that SQLite may hold for this connection.
    pub heap_bytes: u64,
    /// Bytes of pages kept by the connection between statements.
    pub cache_bytes: u64,
    /// Bytes of temporary files, if `Options::new` makes the quota.
    pub temp_bytes: u64,
    /// Bytes of one SQL text.
    pub sql_bytes: u32,
    /// Bytes of one value and of one row.
    pub value_bytes: u32,
    /// Columns of a table, index or result.
    pub columns: u32,
    /// Depth of an expression.
    pub expression_depth: u32,
    /// Terms of a compound SELECT.
    pub compound_terms: u32,
    /// Instructions of one prepared statement.
    pub vdbe_operations: u32,
    /// Parameters of a statement.
    pub variables: u32,
    /// Arguments of a function.
    pub arguments: u32,
    /// Depth of triggers that fire triggers.
    pub trigger_depth: u32,
    /// Bytes of a LIKE or GLOB pattern.
    pub like_pattern_bytes: u32,
    /// Prepared statements kept.
    pub cached_statements: usize,
    /// How long the change feed keeps an event.
    pub change_retention: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            // Long enough for a CREATE INDEX on a small database, short enough that a thread comes back.
            statement_time: Duration::from_secs(30),
            // What a client can be expected to take in one JSON reply.
            result_bytes: 32 * MIB,
            // A whole database of the default size.
            transaction_bytes: 10 * 1024 * MIB,
            // More would fill the database's overlay, so that the next write waits for the store anyway.
            large_transaction_bytes: 64 * MIB,
            // Some twenty values of the largest size.
            heap_bytes: 768 * MIB,
            // What stock SQLite keeps. The node's page cache is below.
            cache_bytes: 2 * MIB,
            // The free space of the disk decides.
            temp_bytes: u64::MAX,
            // As large as a request, because a row of a dump has its values in the SQL text.
            sql_bytes: (32 * MIB) as u32,
            value_bytes: (32 * MIB) as u32,
            // SQLite's defaults, which ORMs know.
            columns: 2000,
            expression_depth: 1000,
            compound_terms: 500,
            variables: 32_766,
            arguments: 1000,
            // A tenth of SQLite's, a MiB of SQL does not need more.
            vdbe_operations: 25_000_000,
            // SQLite's default. It also limits the chain of rows that a foreign key action follows. Each
            // level takes a few KiB of heap.
            trigger_depth: 1000,
            // SQLite's default. A match costs the pattern's length times the text's, in one call that nothing
            // can end, so a hostile statement becomes a stuck one (`database/overrun.rs`).
            like_pattern_bytes: 50_000,
            cached_statements: 128,
            change_retention: Duration::from_secs(24 * 3600),
        }
    }
}

impl Options {
    /// A quota for temporary files below `parent`, as large as the limits say.
    pub fn with_temp_parent(mut self, parent: &Arc<Quota>) -> Options {
        self.temp.quota = Quota::new(self.limits.temp_bytes, Some(Arc::clone(parent)));
        self
    }
}

/// What one request may use instead of its connection's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    /// Its statements may take this long.
    Time(Duration),
    /// It has no limit on its time or on the size of its transactions.
    Unlimited,
}

impl Allowance {
    /// The time limit. That of an unlimited request is a year, which clocks can still add.
    pub fn time(self) -> Duration {
        const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
        match self {
            Allowance::Time(time) => time.min(YEAR),
            Allowance::Unlimited => YEAR,
        }
    }
}
