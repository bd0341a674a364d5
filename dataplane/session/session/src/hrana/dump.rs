//! [`Dump`] runs `sql::dump_tables` as one unit of work, and so in one read transaction.
//!
//! LIMIT: the text is held in memory until it is sent, because a slow client must not block an SQL thread.

use super::unit::pool_exhausted;
use orion_api::Code;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{Progress, Work};
use orion_sqlite::sql::{self, Budget, Connection, DumpError};
use std::io::{self, Write};
use std::time::Duration;

/// The largest text.
const BYTES_MAX: usize = 128 << 20;
/// The time limit. A dump reads everything, so it gets more time than a statement.
const TIME: Duration = Duration::from_secs(300);

/// A dump and its result.
#[derive(Debug)]
pub struct Dump {
    text: Text,
    patterns: Vec<String>,
    error: Option<DumpError>,
}

#[derive(Debug)]
struct Text {
    bytes: Vec<u8>,
    reservation: Reservation,
}

impl Text {
    fn new(reservation: Reservation) -> Text {
        Text {
            bytes: Vec::new(),
            reservation,
        }
    }
}

impl Write for Text {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        if !self.reservation.try_take(bytes.len() as u64) {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Dump {
    /// Creates a dump whose text is counted in `reservation`.
    pub fn new(reservation: Reservation) -> Dump {
        Dump {
            text: Text::new(reservation),
            patterns: Vec::new(),
            error: None,
        }
    }

    /// Limits the dump to the tables whose names match one of these LIKE patterns.
    pub fn of_tables(self, patterns: Vec<String>) -> Dump {
        Dump { patterns, ..self }
    }

    /// Returns the text and its reservation, or the error.
    pub fn into_text(self) -> Result<(Vec<u8>, Reservation), (Code, String)> {
        match self.error {
            None => Ok((self.text.bytes, self.text.reservation)),
            Some(DumpError::Write(error)) if error.kind() == io::ErrorKind::OutOfMemory => {
                Err((Code::Overloaded, pool_exhausted(self.text.reservation.pool())))
            }
            Some(DumpError::Write(_)) => Err((
                Code::ResponseTooLarge,
                format!("the dump would be larger than {BYTES_MAX} bytes: use `orion db export`"),
            )),
            Some(DumpError::Sql(error)) if error.code() == sql::Code::ResponseTooLarge => Err((
                Code::ResponseTooLarge,
                "a row exceeds the database's result size limit; raise the limit, or use `orion db export`"
                    .to_owned(),
            )),
            Some(DumpError::Sql(error)) => {
                let code = match error.kind() {
                    sql::Kind::Gone => Code::DatabaseNotFound,
                    sql::Kind::Corrupt => Code::Corrupt,
                    // A retry would fail in the same way.
                    sql::Kind::Invalid => Code::InvalidRequest,
                    sql::Kind::Denied => Code::AuthForbidden,
                    _ => Code::Unavailable,
                };
                Err((code, error.to_string()))
            }
        }
    }
}

impl Work for Dump {
    fn statements(&self, _visit: &mut dyn FnMut(&str)) {}

    fn time(&self) -> Option<Duration> {
        Some(TIME)
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        // Rows are not charged to the database's half of the pool, which the largest dump fills. Each row is
        // held only while it is written.
        let rows = Reservation::of(self.text.reservation.pool());
        let budget = Budget::lasting(TIME, connection.options().limits.result_bytes).out_of(rows);
        self.error = sql::dump_tables(connection, &self.patterns, &budget, &mut self.text).err();
        if connection.take_needs_blocking() {
            // The dump only read, and its transaction has ended, so it can restart on a thread that may
            // block.
            self.restart();
            return Progress::MustBlock;
        }
        Progress::Done
    }

    fn restart(&mut self) {
        *self = Dump::new(self.text.reservation.another()).of_tables(std::mem::take(&mut self.patterns));
    }
}
