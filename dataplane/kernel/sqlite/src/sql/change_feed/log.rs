//! [`Log`] appends events to the feed's table, and deletes those that have expired.
//!
//! | column | content |
//! |---|---|
//! | `id` | counts up from 0 without gaps |
//! | `tag` | a random number. A restore or a promotion can reuse an id, and a reader then sees another tag |
//! | `txn` | the id of the transaction's first row |
//! | `time_ms` | when the statement ran, by the leader's clock |
//! | `events` | a piece of the statement's events, which are JSON lines. A line can span rows |
//!
//! Rows are small, so that no limit on values or results applies to an event, however large it is.
//!
//! INVARIANT: the newest expired row stays, because it is the position of a reader that has missed nothing.
//! Tested by `expired_events_are_deleted_by_later_writes`.

use crate::vfs::PrivateStatement;
use orion_core::checked_clock::CheckedClock;
use rusqlite::Connection;
use std::cell::Cell;
use std::time::Duration;

/// The largest piece that needs no overflow page at the default page size.
const PIECE_BYTES: usize = 4000;

/// A write deletes at most this many rows more than twice the number that it appends.
const TRIM_ROWS: i64 = 64;

/// The time between two searches for expired rows.
const TRIM_INTERVAL_MS: i64 = 1000;

pub(super) struct Log {
    last: PrivateStatement,
    insert: PrivateStatement,
    first: PrivateStatement,
    last_expired: PrivateStatement,
    delete: PrivateStatement,
    last_id: i64,
    retention_ms: i64,
    trimmed_at_ms: i64,
    clock: CheckedClock,
}

impl Log {
    pub(super) fn open(
        sqlite: &Connection,
        retention: Duration,
        clock: CheckedClock,
    ) -> rusqlite::Result<Log> {
        let prepare = |sql| PrivateStatement::prepare(sqlite, sql);
        Ok(Log {
            last: prepare(c"SELECT id FROM main._orion_changes ORDER BY id DESC LIMIT 1")?,
            insert: prepare(c"INSERT INTO main._orion_changes VALUES (?, ?, ?, ?, ?)")?,
            first: prepare(c"SELECT id FROM main._orion_changes ORDER BY id LIMIT 1")?,
            last_expired: prepare(
                c"SELECT id - 1 FROM main._orion_changes WHERE time_ms > ? OR id > ? ORDER BY id LIMIT 1",
            )?,
            delete: prepare(c"DELETE FROM main._orion_changes WHERE id < ?")?,
            last_id: 0,
            retention_ms: i64::try_from(retention.as_millis()).unwrap_or(i64::MAX),
            trimmed_at_ms: 0,
            clock,
        })
    }

    /// Finds the last row. It must be called before each statement, inside its transaction.
    pub(super) fn seek_end(&mut self) -> rusqlite::Result<()> {
        self.last_id = self.last.run(&[], None)?.unwrap_or(0);
        Ok(())
    }

    /// Whether [`Log::seek_end`] has met a changed schema since the last call.
    pub(super) fn take_schema_changed(&mut self) -> bool {
        self.last.take_reprepared()
    }

    /// Appends events of the current statement. `transaction` holds the id of its transaction's first row.
    pub(super) fn append(&mut self, events: &[u8], transaction: &Cell<Option<i64>>) -> rusqlite::Result<()> {
        if events.is_empty() {
            return Ok(());
        }
        let (now, pieces) = (self.clock.latest_ms() as i64, events.chunks(PIECE_BYTES));
        if let Some(agreed_ms) = self.clock.agreed_ms() {
            self.trim(agreed_ms as i64, TRIM_ROWS + 2 * pieces.len() as i64)?;
        }
        let next = self.last_id.saturating_add(1);
        let first = transaction.get().unwrap_or(next).min(next);
        transaction.set(Some(first));
        for (id, piece) in (next..=i64::MAX).zip(pieces) {
            self.insert.run(&[id, new_tag(), first, now], Some(piece))?;
            self.last_id = id;
        }
        Ok(())
    }

    fn trim(&mut self, now_ms: i64, rows_max: i64) -> rusqlite::Result<()> {
        if (0..TRIM_INTERVAL_MS).contains(&(now_ms - self.trimmed_at_ms)) {
            return Ok(());
        }
        let first = self.first.run(&[], None)?.unwrap_or(0);
        let (cutoff, limit) = (now_ms - self.retention_ms, first.saturating_add(rows_max));
        let kept = self
            .last_expired
            .run(&[cutoff, limit], None)?
            .unwrap_or(self.last_id);
        if kept > first {
            self.delete.run(&[kept], None)?;
        }
        // At the limit, the next write continues at once.
        if kept < limit {
            self.trimmed_at_ms = now_ms;
        }
        Ok(())
    }
}

/// A positive number that SQLite stores in six bytes.
pub(super) fn new_tag() -> i64 {
    rand::random_range(0..1 << 47)
}
