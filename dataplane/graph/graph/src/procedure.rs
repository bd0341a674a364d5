//! The [`Host`] of a query that runs as a procedure, within the limits of a request.

use crate::{Error, Host, Kind, Result};
use orion_api::{Code, Value as Cell, hrana};
use orion_heap::Growth;
use orion_session::{Abort, Transaction};
use std::time::{Duration, Instant};

/// Runs a query in a procedure's transaction. `time` is what its client allows, if that has a limit of its
/// own.
pub fn within<T>(
    transaction: &mut Transaction<'_>,
    time: Option<Duration>,
    query: impl FnOnce(&mut dyn Host) -> Result<T>,
) -> std::result::Result<T, Abort> {
    let deadline = time.and_then(|time| Instant::now().checked_add(time));
    let mut host = Tables {
        growth: transaction.growth(),
        transaction,
        deadline,
        abort: None,
    };
    let result = query(&mut host);
    host.abort.map_or_else(
        || result.map_err(|error| Abort::new(Code::InvalidRequest, error.carry().message)),
        Err,
    )
}

impl Error {
    /// On its way to the client's node, an error has one of Orion's codes. Its kind then starts its message.
    pub fn carry(self) -> orion_session::Error {
        orion_session::Error::new(
            Code::InvalidRequest,
            format!(
                "{}\t{}",
                serde_json::to_string(&self.kind).unwrap_or_default(),
                self.message
            ),
        )
    }

    /// The error that [`Error::carry`] has wrapped, if it is such.
    pub fn carried_by(error: &hrana::Error) -> Option<Error> {
        let (kind, message) = error
            .message
            .split_once('\t')
            .filter(|_| error.known_code() == Some(Code::InvalidRequest))?;
        Some(serde_json::from_str::<Kind>(kind).ok()?.error(message))
    }
}

struct Tables<'a, 't> {
    transaction: &'a mut Transaction<'t>,
    growth: Growth,
    deadline: Option<Instant>,
    /// The cause of a [`Kind::Host`].
    abort: Option<Abort>,
}

impl Tables<'_, '_> {
    fn fail(&mut self, abort: Abort) -> Error {
        if matches!(abort.code(), Code::Sqlite(code) if code.kind() == orion_api::Kind::Conflict) {
            return Kind::Constraint.error(abort.message());
        }
        self.abort.get_or_insert(abort);
        Kind::Host.error("")
    }
}

impl Host for Tables<'_, '_> {
    fn run(&mut self, sql: &str, args: &[Cell], each: &mut dyn FnMut(&[Cell])) -> Result<()> {
        let charged = self.transaction.charged();
        let rows = self
            .growth
            .excluding(|| self.transaction.query(sql, args))
            .map_err(|abort| self.fail(abort))?;
        rows.iter().for_each(|row| each(row));
        self.growth.excluding(|| drop(rows));
        self.transaction.release_to(charged);
        Ok(())
    }

    fn check(&mut self, bytes: usize) -> Result<()> {
        let checked = match self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            true => Err(Abort::new(
                Code::TransactionTimeout,
                "the query took longer than its client allows",
            )),
            false => self.transaction.check_progress(),
        };
        checked.map_err(|abort| self.fail(abort))?;
        match self.growth.has_room_for(bytes) {
            true => Ok(()),
            false => Kind::Memory
                .fail("the query needs more memory than its database may use (limits.heap_bytes_total)"),
        }
    }

    fn emit(&mut self, bytes: usize) -> Result<()> {
        self.transaction
            .charge(bytes as u64)
            .map_err(|abort| self.fail(abort))
    }
}
