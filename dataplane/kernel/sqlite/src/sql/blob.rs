//! Incremental blob I/O: reads and overwrites a part of a value without loading the rest.
//!
//! A [`Location`] names the value. Each operation opens SQLite's handle and closes it again, because an open
//! handle is a running statement: it would keep its snapshot and prevent a commit.
//!
//! `sqlite3_blob_open` asks neither the authorizer nor the defensive mode, so it would write to the schema
//! table and to shadow tables. Each operation therefore first runs a statement on the same column that
//! matches no row. That statement applies the policy, requests the write lock, loads a changed schema, and
//! fails in a transaction that was lost or is read-only.
//!
//! INVARIANT: a write applies completely or not at all, and only where an UPDATE is allowed. Tested by
//! `a_blob_write_obeys_the_policy` and `a_blob_write_is_part_of_the_open_transaction` in `orion-http`.
//!
//! LIMIT: as in SQLite, a write fires no trigger and evaluates no CHECK constraint.

use super::change_feed::Overwrite;
use super::statement::too_large;
use super::{Args, Budget, Code, Connection, Error, Kind};
use rusqlite::blob::Blob;
use rusqlite::{MAIN_DB, ffi};
use std::time::Instant;

/// A BLOB or TEXT value in a table of the main database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The table, which must have rowids.
    pub table: String,
    /// The column.
    pub column: String,
    /// The row.
    pub rowid: i64,
}

/// A range of a value's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Range {
    /// Exactly `length` bytes.
    Exact {
        /// The first byte.
        offset: u64,
        /// The number of bytes.
        length: u64,
    },
    /// At most `length` bytes, and fewer if the value ends earlier.
    UpTo {
        /// The first byte.
        offset: u64,
        /// The largest number of bytes.
        length: u64,
    },
}

impl Range {
    /// Returns the offset and the length within a value of `size` bytes.
    pub fn within(self, size: u64) -> Result<(u64, u64), Error> {
        let (offset, length) = match self {
            Range::Exact { offset, length } => (offset, length),
            Range::UpTo { offset, length } => (offset, length.min(size.saturating_sub(offset))),
        };
        match offset.checked_add(length).is_some_and(|end| end <= size) {
            true => Ok((offset, length)),
            false => Err(Error::new(
                Code::Sqlite(ffi::SQLITE_RANGE),
                Kind::Invalid,
                format!("{length} bytes at offset {offset} are outside the blob, which has {size} bytes"),
            )),
        }
    }
}

impl Location {
    /// The table and the column as SQL identifiers.
    fn identifiers(&self) -> Result<[String; 2], Error> {
        let names = [&self.table, &self.column];
        match names.iter().any(|name| name.contains('\0')) {
            true => Err(Error::arguments(
                "the name of a table or column cannot contain a NUL",
            )),
            false => Ok(names.map(|name| super::quoted(name))),
        }
    }
}

impl Connection {
    /// Reads a range of a value. Returns its bytes, which are charged to `budget`, and the value's size.
    pub fn read_blob(
        &mut self,
        location: &Location,
        range: Range,
        budget: &mut Budget,
    ) -> Result<(Vec<u8>, u64), Error> {
        self.refuse_inline()?;
        self.enter(Connection::stop_logging)?;
        let [table, column] = location.identifiers()?;
        self.run_for_blob(
            &format!("SELECT t.{column} FROM main.{table} AS t WHERE 0"),
            budget,
        )?;
        self.enter(|connection| {
            let blob = connection.open_blob(location, Mode::Read, budget)?;
            let size = blob.len() as u64;
            let (offset, length) = range.within(size)?;
            if !budget.take(length) {
                return Err(too_large());
            }
            let mut bytes = vec![0; length as usize];
            let read = blob.read_at_exact(&mut bytes, offset as usize);
            read.and_then(|()| blob.close())
                .map_err(|error| connection.failed(error))?;
            connection.check_reads()?;
            Ok((bytes, size))
        })
    }

    /// Overwrites a range of a value, and returns the value's size. Outside a transaction, this commits.
    pub fn write_blob(
        &mut self,
        location: &Location,
        offset: u64,
        bytes: &[u8],
        budget: &mut Budget,
    ) -> Result<u64, Error> {
        self.refuse_inline()?;
        if self.link.is_private() {
            return self.enter(|connection| Err(connection.needs_write_lock()));
        }
        if !self.is_autocommit() || self.has_lost_transaction() {
            return self.write_in_transaction(location, offset, bytes, budget);
        }
        // Without an explicit transaction, closing the handle would commit a write that failed halfway.
        let written = self.run_for_blob("BEGIN IMMEDIATE", budget).and_then(|()| {
            let size = self.write_in_transaction(location, offset, bytes, budget)?;
            self.run_for_blob("COMMIT", budget).map(|()| size)
        });
        if written.is_err() {
            self.rollback();
        }
        written
    }

    fn write_in_transaction(
        &mut self,
        location: &Location,
        offset: u64,
        bytes: &[u8],
        budget: &mut Budget,
    ) -> Result<u64, Error> {
        let [table, column] = location.identifiers()?;
        self.run_for_blob(
            &format!("UPDATE main.{table} SET {column} = NULL WHERE 0"),
            budget,
        )?;
        self.enter(|connection| {
            let size = connection.open_blob(location, Mode::Write, budget)?.len() as u64;
            let length = bytes.len() as u64;
            Range::Exact { offset, length }.within(size)?;
            let overwrite = Overwrite {
                column: &location.column,
                offset: offset as usize,
                bytes,
            };
            // The feed's savepoint can be neither opened nor released while the handle is open.
            let written = connection.recording_overwrite(overwrite, || {
                let mut blob = connection.blob_at(location, Mode::Write)?;
                blob.write_at(bytes, overwrite.offset)?;
                blob.close()
            });
            // A handle has no statement journal, so only a rollback undoes a part of a write.
            written
                .map_err(|error| connection.failed(error))
                .and_then(|()| connection.check_reads())
                .inspect_err(|_| connection.undo_transaction())?;
            Ok(size)
        })
    }

    /// SQLite checks no deadline while it copies a value, so blobs are never read or written inline.
    fn refuse_inline(&self) -> Result<(), Error> {
        if !self.watch.is_inline() {
            return Ok(());
        }
        self.link.set_needs_blocking();
        Err(Error::interrupted())
    }

    fn run_for_blob(&mut self, sql: &str, budget: &Budget) -> Result<(), Error> {
        let mut unreported = Budget::new(budget.deadline(), u64::MAX);
        self.execute(sql, &Args::default(), false, &mut unreported)
            .map(drop)
    }

    fn open_blob(&self, location: &Location, mode: Mode, budget: &Budget) -> Result<Blob<'_>, Error> {
        self.arm(budget, Instant::now());
        self.watch.include_reads();
        self.blob_at(location, mode).map_err(|error| self.failed(error))
    }

    fn blob_at(&self, location: &Location, mode: Mode) -> rusqlite::Result<Blob<'_>> {
        let Location { table, column, rowid } = location;
        self.internally(|sqlite| {
            sqlite.blob_open(
                MAIN_DB,
                table.as_str(),
                column.as_str(),
                *rowid,
                mode == Mode::Read,
            )
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Read,
    Write,
}
