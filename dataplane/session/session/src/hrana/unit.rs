//! A [`Unit`] is one pipeline or cursor, packaged as [`Work`] for the database layer.
//!
//! A unit runs its plan, and pauses before a statement that the current connection cannot run:
//!
//! - `NeedsWriteLock`: the statement writes, and the connection does not hold the write lock. The database
//!   acquires the lock and resumes the unit, or restarts it on the writer.
//! - `MustBlock`: the statement cannot finish inline, and needs a thread that may block.
//! - `NeedsOwnConnection`: the unit runs on a shared connection, its stream stays open, and the statement
//!   would leave state that later requests could see: an open transaction, `changes()`,
//!   `last_insert_rowid()`, a pragma or a TEMP table. Until then a stream is only a number. Earlier
//!   statements do not run again, because connections that have only read are interchangeable outside a
//!   transaction.
//!
//! INVARIANT: a statement runs at most once, unless `restart` is called in between.
//!
//! One budget covers the whole reply: rows, column names, long SQL error messages, and a fixed amount for
//! each result. The fixed amounts are reserved before anything runs, so that a successful COMMIT can always
//! be reported.

use super::plan::{BatchStep, BlobIo, Call, Plan, Task};
use super::result;
use bytes::Bytes;
use orion_api::hrana::{
    BatchResult, Condition, DescribeResult, Error, Outcome, Response, StatementResult, write_outcomes,
};
use orion_api::{Code, Value};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{self, Access, Progress, Work};
use orion_sqlite::sql::blob::Location;
use orion_sqlite::sql::{Allowance, Budget, Connection, Role, Spool, reply_bytes};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The fixed cost of a result: about its size as JSON, with a short error message.
pub(super) const RESULT_BYTES: u64 = 256;
/// This many results are free. The request limit bounds their memory, and even the lowest limit on result
/// size must allow transactions.
const RESULTS_FREE: u64 = 64;
/// Longer error messages quote names or values of the statement, and are charged to the budget.
pub const ERROR_TEXT_BYTES: u64 = 100;

/// Whose connection a unit runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// One that other clients' units use too.
    Shared,
    /// The stream's.
    Own,
}

/// The work of one pipeline.
pub struct Unit {
    plan: Plan,
    access: Access,
    placement: Placement,
    budget: Option<Budget>,
    /// When the unit paused, if it is paused.
    stopped_at: Option<Instant>,
    /// The outcomes of the finished tasks.
    outcomes: Vec<Outcome>,
    /// The results so far, if the current task is a batch.
    batch: BatchResult,
    /// The bytes that have run, if the current task is a script.
    ran: usize,
    moves: bool,
    /// The error for statements that need the write lock, once the unit cannot have it.
    without_write_lock: Option<Error>,
    /// The template for the reservation of the results.
    reservation: Reservation,
    /// Memory that was reserved in advance. `given_bytes` is its size.
    given: Option<Reservation>,
    given_bytes: u64,
    /// The most bytes that the unit may need, if it only read and the memory pool was exhausted.
    starved: Option<u64>,
    /// Why nothing ran, if there are too many requests to give each its own error.
    refusal: Option<database::Error>,
    /// If set, the rows of a large read go to a file, and the unit may then take this long.
    spool_time: Option<Duration>,
    /// One for each result that has `more_rows`, in order.
    spools: Vec<Spool>,
}

/// The reason why the unit pauses before the current statement.
struct Stop(Progress);

impl Unit {
    /// Creates a unit for a shared connection. Its results are charged like `reservation`.
    pub fn new(plan: Plan, access: Access, reservation: Reservation) -> Unit {
        let outcomes = Vec::with_capacity(plan.tasks.len());
        Unit {
            plan,
            access,
            placement: Placement::Shared,
            budget: None,
            stopped_at: None,
            outcomes,
            batch: BatchResult::default(),
            ran: 0,
            moves: false,
            without_write_lock: None,
            reservation,
            given: None,
            given_bytes: 0,
            starved: None,
            refusal: None,
            spool_time: None,
            spools: Vec::new(),
        }
    }

    /// Lets reads have results of any size. The unit may take `time` once it has such a result.
    pub fn allow_spools(&mut self, time: Duration) {
        self.spool_time = Some(Allowance::Time(time).time());
    }

    /// Takes the rows of the results whose `more_rows` is set, in order.
    pub fn take_spools(&mut self) -> Vec<Spool> {
        std::mem::take(&mut self.spools)
    }

    /// Returns the most bytes that the unit may need, if it only read on a shared connection and the memory
    /// pool was exhausted. Such a unit can be run again.
    pub fn starved(&self) -> Option<u64> {
        self.starved
    }

    /// Returns the error for the whole pipeline, if there was no memory for an outcome of each request. In
    /// that case nothing ran.
    pub fn refusal(&self) -> Option<database::Error> {
        self.refusal.clone()
    }

    /// Gives the unit `bytes` of reserved memory before it starts.
    pub fn feed(&mut self, reservation: Reservation, bytes: u64) {
        (self.given, self.given_bytes) = (Some(reservation), bytes);
    }

    /// Where it runs from now on.
    pub fn place(&mut self, placement: Placement) {
        self.placement = placement;
        self.moves = false;
    }

    /// Whether it stopped because it must go on on a connection of its own.
    pub fn needs_own_connection(&self) -> bool {
        self.moves
    }

    /// Returns the outcomes so far, one for each request.
    pub fn outcomes(&self) -> &[Outcome] {
        &self.outcomes
    }

    /// Returns the approximate size of the outcomes.
    pub fn result_bytes(&self) -> u64 {
        self.budget.as_ref().map_or(0, Budget::taken)
    }

    /// Returns the outcomes and their reservation.
    pub fn into_outcomes(self) -> (Vec<Outcome>, Option<Reservation>) {
        (self.outcomes, self.budget.and_then(Budget::into_reservation))
    }

    fn task(&mut self, connection: &mut Connection) -> Result<Outcome, Stop> {
        // The task is taken out for the time that it runs, so that its texts need no copies.
        let index = self.outcomes.len();
        let task = std::mem::replace(&mut self.plan.tasks[index], Task::GetAutocommit);
        let outcome = self.run(&task, connection);
        self.plan.tasks[index] = task;
        outcome
    }

    fn run(&mut self, task: &Task, connection: &mut Connection) -> Result<Outcome, Stop> {
        Ok(match task {
            Task::Answered(outcome) => outcome.clone(),
            Task::Execute(call) => match self.call(call, connection)? {
                Ok(result) => Outcome::Ok(Response::Execute(result)),
                Err(error) => Outcome::Error(error),
            },
            Task::Batch(steps) => {
                self.batch(steps, connection)?;
                Outcome::Ok(Response::Batch(std::mem::take(&mut self.batch)))
            }
            Task::Sequence(sql) => match self.sequence(sql, connection)? {
                Ok(()) => Outcome::Ok(Response::Sequence),
                Err(error) => Outcome::Error(error),
            },
            Task::Describe(sql) => match self.describe(sql, connection)? {
                Ok(description) => Outcome::Ok(Response::Describe(description)),
                Err(error) => Outcome::Error(error),
            },
            Task::Blob(location, io) => match self.blob(location, io, connection)? {
                Ok(result) => Outcome::Ok(Response::Execute(result)),
                Err(error) => Outcome::Error(error),
            },
            Task::GetAutocommit => Outcome::Ok(Response::GetAutocommit {
                is_autocommit: is_autocommit(connection),
            }),
            Task::Close => {
                connection.rollback();
                Outcome::Ok(Response::Close)
            }
        })
    }

    fn batch(&mut self, steps: &[BatchStep], connection: &mut Connection) -> Result<(), Stop> {
        let left = &steps[self.batch.step_results.len()..];
        self.batch.step_results.reserve_exact(left.len());
        self.batch.step_errors.reserve_exact(left.len());
        for step in left {
            let runs = step
                .condition
                .as_ref()
                .is_none_or(|condition| holds(condition, &self.batch, connection));
            let (result, error) = match (&step.call, runs) {
                (_, false) => (None, None),
                (Err(error), true) => (None, Some(error.clone())),
                _ if let Some(answer) = &step.answer => (Some(StatementResult::clone(answer)), None),
                (Ok(call), true) => match self.call(call, connection)? {
                    Ok(result) => (Some(result), None),
                    Err(error) => (None, Some(error)),
                },
            };
            self.batch.step_results.push(result);
            self.batch.step_errors.push(error);
        }
        Ok(())
    }

    fn call(
        &mut self,
        call: &Call,
        connection: &mut Connection,
    ) -> Result<Result<StatementResult, Error>, Stop> {
        if let Err(error) = self.admit(&call.sql, connection)? {
            return Ok(Err(error));
        }
        let budget = self.budget(connection);
        match connection.execute(&call.sql, &call.args, call.want_rows, budget) {
            Ok(mut result) => {
                let more_rows = result.spool.is_some().then(String::new);
                self.spools.extend(result.spool.take());
                Ok(Ok(StatementResult {
                    more_rows,
                    ..result::statement(result)
                }))
            }
            Err(_) if budget.take_pool_exhausted() => Ok(Err(for_client(self.starve(connection)))),
            Err(error) => self.write_lock_or(&error, connection).map(Err),
        }
    }

    fn describe(
        &mut self,
        sql: &str,
        connection: &mut Connection,
    ) -> Result<Result<DescribeResult, Error>, Stop> {
        let budget = self.budget(connection);
        match connection.describe(sql, budget) {
            Ok(description) => Ok(Ok(result::description(description))),
            Err(_) if budget.take_pool_exhausted() => Ok(Err(for_client(self.starve(connection)))),
            Err(error) => self.write_lock_or(&error, connection).map(Err),
        }
    }

    fn blob(
        &mut self,
        location: &Location,
        io: &BlobIo,
        connection: &mut Connection,
    ) -> Result<Result<StatementResult, Error>, Stop> {
        if self.access == Access::Read && matches!(io, BlobIo::Write(..)) {
            return Ok(Err(read_only()));
        }
        // The stream's handles live with its connection.
        if self.placement == Placement::Shared {
            return Err(Stop(Progress::NeedsOwnConnection));
        }
        let budget = self.budget(connection);
        let result = match io {
            BlobIo::Read(range) => connection.read_blob(location, *range, budget),
            BlobIo::Write(offset, bytes) => {
                let size = connection.write_blob(location, *offset, bytes, budget);
                size.map(|size| (Vec::new(), size))
            }
        };
        match result {
            Ok((bytes, size)) => Ok(Ok(StatementResult {
                rows: vec![vec![
                    Value::Integer(size.cast_signed()),
                    Value::Blob(bytes.into()),
                ]],
                ..StatementResult::default()
            })),
            Err(_) if budget.take_pool_exhausted() => Ok(Err(for_client(self.starve(connection)))),
            Err(error) => self.write_lock_or(&error, connection).map(Err),
        }
    }

    /// Takes these bytes of the budget, or says why there are not so many.
    fn take(&mut self, bytes: u64, connection: &Connection) -> Result<(), database::Error> {
        let budget = self.budget(connection);
        if budget.take(bytes) {
            return Ok(());
        }
        if budget.take_pool_exhausted() {
            return Err(self.starve(connection));
        }
        let most = connection.options().limits.result_bytes;
        let message = format!(
            "the results would be larger than {most} bytes, the limit for one request (limits.result_bytes); fetch less data at a time"
        );
        Err(database::Error::new(Code::ResponseTooLarge, message))
    }

    /// Returns the error for a statement that was undone because the memory pool cannot hold its result.
    fn starve(&mut self, connection: &Connection) -> database::Error {
        let options = connection.options();
        // A shared connection other than the writer never holds the write lock, so nothing was written.
        if self.placement == Placement::Shared && options.role != Role::Writer {
            self.starved = Some(options.limits.result_bytes);
        }
        database::Error::new(Code::Overloaded, pool_exhausted(self.reservation.pool()))
    }

    /// One budget for all statements of a unit, counted from the first.
    fn budget(&mut self, connection: &Connection) -> &mut Budget {
        let limits = &connection.options().limits;
        self.budget.get_or_insert_with(|| {
            let reservation = self.given.take().unwrap_or_else(|| self.reservation.another());
            let budget = Budget::lasting(limits.statement_time, limits.result_bytes).out_of(reservation);
            match self.spool_time {
                Some(time) => budget.spooling(time),
                None => budget,
            }
        })
    }

    fn sequence(&mut self, sql: &Arc<str>, connection: &mut Connection) -> Result<Result<(), Error>, Stop> {
        if self.stays_open() {
            return Err(Stop(Progress::NeedsOwnConnection));
        }
        let (mut ran, access) = (self.ran, self.access);
        let budget = self.budget(connection);
        let result = connection.sequence_from(&mut ran, sql, access, budget);
        self.ran = ran;
        let outcome = match result {
            Ok(()) => Ok(()),
            Err(error) if access == Access::Read && error.kind() == orion_sqlite::sql::Kind::ReadOnly => {
                Err(read_only())
            }
            // After a pause, the script resumes at `ran`.
            Err(error) => Err(self.write_lock_or(&error, connection)?),
        };
        self.ran = 0;
        Ok(outcome)
    }

    /// Checks whether a statement may run on this connection, using SQLite's classification. The common case,
    /// a unit that closes its stream and may write, needs no classification.
    fn admit(&mut self, sql: &str, connection: &mut Connection) -> Result<Result<(), Error>, Stop> {
        if !self.stays_open() && self.access == Access::Write {
            return Ok(Ok(()));
        }
        let budget = self.budget(connection);
        let class = match connection.classify(sql, budget) {
            Ok(class) => class,
            Err(error) => {
                connection.ended(sql, Duration::ZERO, Err(&error));
                return self.write_lock_or(&error, connection).map(Err);
            }
        };
        if self.access == Access::Read && class.writes {
            return Ok(Err(read_only()));
        }
        if self.stays_open() && (class.writes || class.transaction.is_some() || class.touches_connection) {
            return Err(Stop(Progress::NeedsOwnConnection));
        }
        Ok(Ok(()))
    }

    fn stays_open(&self) -> bool {
        self.placement == Placement::Shared && !self.plan.closes
    }

    fn write_lock_or(
        &mut self,
        error: &orion_sqlite::sql::Error,
        connection: &mut Connection,
    ) -> Result<Error, Stop> {
        if connection.take_needs_blocking() {
            return Err(Stop(Progress::MustBlock));
        }
        if !connection.take_needs_write_lock() {
            let bytes = reply_bytes(error.message());
            let taken = match bytes > ERROR_TEXT_BYTES {
                true => self.take(bytes, connection),
                false => Ok(()),
            };
            return Ok(taken.map_or_else(for_client, |()| result::error(error)));
        }
        match (self.access, &self.without_write_lock) {
            (Access::Read, _) => Ok(read_only()),
            (Access::Write, Some(error)) => Ok(error.clone()),
            (Access::Write, None) => Err(Stop(Progress::NeedsWriteLock)),
        }
    }
}

impl Work for Unit {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.plan.texts(visit);
    }

    fn is_idle(&self) -> bool {
        let is_idle = |task: &Task| {
            matches!(
                task,
                Task::Answered(_) | Task::Describe(_) | Task::GetAutocommit | Task::Close
            )
        };
        self.plan.tasks.iter().all(is_idle)
    }

    /// INVARIANT: waiting for the write lock or for a thread does not count toward the statements' time
    /// limit. Tested by `waiting_for_the_write_lock_does_not_count_against_the_timeout`.
    fn resume(&mut self, connection: &mut Connection) -> Progress {
        if let (Some(stopped_at), Some(budget)) = (self.stopped_at.take(), &mut self.budget) {
            budget.postpone(stopped_at.elapsed());
        }
        if self.budget.is_none() {
            let results = self.plan.results() as u64;
            let bytes = results.saturating_sub(RESULTS_FREE) * RESULT_BYTES;
            if let Err(error) = self.take(bytes, connection) {
                // Nothing of it is run.
                match self.plan.tasks.len() {
                    many if many as u64 > RESULTS_FREE => self.refusal = Some(error),
                    few => self.outcomes = vec![Outcome::Error(for_client(error)); few],
                }
            }
        }
        while self.refusal.is_none() && self.outcomes.len() < self.plan.tasks.len() {
            match self.task(connection) {
                Ok(outcome) => self.outcomes.push(outcome),
                Err(Stop(progress)) => {
                    self.stopped_at = Some(Instant::now());
                    self.moves = progress == Progress::NeedsOwnConnection;
                    return progress;
                }
            }
        }
        if self.plan.closes {
            // The stream is closing, so no later request could end an open transaction.
            connection.rollback();
        }
        Progress::Done
    }

    fn restart(&mut self) {
        self.outcomes.clear();
        self.spools.clear();
        self.batch = BatchResult::default();
        self.ran = 0;
        if let Some(mut reservation) = self.budget.take().and_then(Budget::into_reservation)
            && self.given_bytes > 0
        {
            reservation.refill(self.given_bytes);
            self.given = Some(reservation);
        }
        self.moves = false;
        self.starved = None;
        self.refusal = None;
    }

    fn lose_turn(&mut self, why: &database::Error) -> bool {
        self.without_write_lock = Some(for_client(why.clone()));
        true
    }

    fn record(&self) -> Option<Bytes> {
        let mut reply = Vec::new();
        write_outcomes(&mut reply, &self.outcomes);
        Some(Bytes::from(reply))
    }
}

/// The error message for an exhausted memory pool for replies.
pub fn pool_exhausted(pool: &MemoryPool) -> String {
    format!(
        "this was not done: unread replies have used up this node's {} bytes (limits.reply_bytes_total) or this database's half of them; fetch fewer rows at a time, or retry later",
        pool.limit()
    )
}

/// Converts an error to the outcome of one request.
pub(super) fn for_client(error: database::Error) -> Error {
    Error::new(error.code, error.message)
}

fn read_only() -> Error {
    Error::new(
        Code::AuthForbidden,
        "this statement writes, but the token is read-only or the database is a view of the past",
    )
}

/// The autocommit state as reported to clients. A lost transaction appears open until the client tries to end
/// it. Otherwise libSQL's clients would send the remaining statements outside a transaction.
fn is_autocommit(connection: &Connection) -> bool {
    connection.is_autocommit() && !connection.has_lost_transaction()
}

/// Evaluates a condition; `plan` has made sure that it asks only about steps that are over.
fn holds(condition: &Condition, batch: &BatchResult, connection: &Connection) -> bool {
    match condition {
        Condition::Ok(step) => succeeded(batch, *step),
        Condition::Error(step) => !succeeded(batch, *step),
        Condition::Not(condition) => !holds(condition, batch, connection),
        Condition::And(all) => all.iter().all(|condition| holds(condition, batch, connection)),
        Condition::Or(any) => any.iter().any(|condition| holds(condition, batch, connection)),
        Condition::IsAutocommit => is_autocommit(connection),
    }
}

fn succeeded(batch: &BatchResult, step: u32) -> bool {
    batch.step_results.get(step as usize).is_some_and(Option::is_some)
}

#[cfg(test)]
mod tests;
