//! The [`Log`] of a concurrent transaction: its statements, and a digest of what its client saw of each.

use crate::sql::dialect::tokens;
use crate::sql::statement::{Source, Wanted, row_bytes, value_of};
use crate::sql::{Args, Error, Kind, Rights, StatementResult};
use crate::vfs::{Held, Tape};
use rusqlite::Row;
use rusqlite::types::ValueRef;
use std::sync::Arc;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// LIMIT: the memory of a log. It also counts as its connection's heap, which the database and the node
/// limit.
const BYTES_MAX: usize = 1 << 20;

/// LIMIT: the CPU time of the logged statements, which the replay spends again while other writers wait.
const CPU_MAX: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Log {
    pub(super) entries: Vec<Entry>,
    bytes: usize,
    cpu: Duration,
    held: Held,
}

/// A statement that has run.
pub(super) struct Entry {
    pub(super) sql: String,
    pub(super) args: Args,
    pub(super) wanted: Wanted,
    pub(super) rights: Option<Arc<Rights>>,
    pub(super) tape: Tape,
    pub(super) digest: u64,
}

impl Log {
    /// Returns false if the entry does not fit.
    pub(super) fn push(&mut self, entry: Entry, cpu: Duration) -> bool {
        let bytes = entry.bytes();
        self.bytes += bytes;
        self.cpu += cpu;
        let fits = self.bytes <= BYTES_MAX && self.cpu <= CPU_MAX && self.held.add(bytes);
        self.entries.extend(fits.then_some(entry));
        fits
    }
}

impl Entry {
    pub(super) fn new(
        source: Source<'_>,
        wanted: Wanted,
        rights: Option<Arc<Rights>>,
        tape: Tape,
        digest: u64,
    ) -> Entry {
        Entry {
            sql: source.sql.to_owned(),
            args: source.args.clone(),
            // The replay needs only the digest of the rows.
            wanted: if wanted == Wanted::Rows {
                Wanted::Columns
            } else {
                wanted
            },
            rights,
            tape,
            digest,
        }
    }

    fn bytes(&self) -> usize {
        let named = self.args.named.iter();
        let named = named.map(|(name, value)| name.len() as u64 + row_bytes(std::slice::from_ref(value)));
        let arguments = row_bytes(&self.args.positional) + named.sum::<u64>();
        size_of::<Entry>() + self.sql.len() + self.tape.bytes() + arguments as usize
    }
}

/// Adds a value of one kind to a digest.
fn with(digest: u64, kind: u64, bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, digest.wrapping_add(kind))
}

pub(super) fn with_row(digest: u64, row: &Row<'_>) -> rusqlite::Result<u64> {
    (0..row.as_ref().column_count()).try_fold(digest, |digest, index| {
        Ok(match value_of(row, index)? {
            ValueRef::Null => with(digest, 1, &[]),
            ValueRef::Integer(integer) => with(digest, 2, &integer.to_le_bytes()),
            ValueRef::Real(real) => with(digest, 3, &real.to_le_bytes()),
            ValueRef::Text(text) => with(digest, 4, text),
            ValueRef::Blob(blob) => with(digest, 5, blob),
        })
    })
}

/// The digest of all that a client learns from a statement whose rows have the digest `rows`. There is none
/// for a statement that a limit or a fault has ended, because it has changed nothing and tells nothing about
/// the data.
pub(super) fn digest(sql: &str, result: &Result<StatementResult, Error>, rows: u64) -> Option<u64> {
    match result {
        Ok(result) => {
            // A function such as `nextval` may write in one run only. The ports do not report that for a
            // SELECT.
            let is_select = tokens::of_statement(sql)
                .next()
                .is_some_and(|verb| verb.is("SELECT"));
            let changed = if is_select { 0 } else { result.affected_row_count };
            let digest = with(rows, 6, &changed.to_le_bytes());
            let rowid = result.last_insert_rowid.map(i64::to_le_bytes);
            let digest = with(digest, 7, rowid.as_ref().map_or(&[], |bytes| bytes));
            let notes = result.notes.iter();
            Some(notes.fold(digest, |digest, note| with(digest, 8, note.as_bytes())))
        }
        Err(error) if matches!(error.kind(), Kind::Invalid | Kind::Constraint | Kind::Denied) => {
            Some(with(0, 9, error.message().as_bytes()))
        }
        Err(_) => None,
    }
}
