//! A unit: one pipeline (or cursor) as work for the database layer.
//!
//! It walks its plan and stops at a statement where the connection is not the right one:
//!
//! - `NeedsTurn`: the statement writes and this connection has no turn. The database gives it one and
//!   resumes, or restarts the unit on the writer.
//! - `NeedsOwnConnection`: the unit belongs to a stream that the client did not close, runs on a shared
//!   connection, and the next statement would leave something behind that the stream's later requests may
//!   see: an open transaction, `changes()`, `last_insert_rowid()`, a pragma, a TEMP table. Until then a
//!   stream is only a number. What ran before stays done: between two statements, outside a transaction, a
//!   connection that only read is like any other.
//!
//! INVARIANT: a statement is run at most once, unless `restart` was called in between.
//!
//! All that is answered is taken from one budget: rows, names of columns, long texts of errors as SQL gives them, and a fixed amount for
//! each result, however little it says. The latter before anything runs: a COMMIT that worked must have room to say so.

use super::plan::{BatchStep, Call, Plan, Task};
use super::result;
use bytes::Bytes;
use orion_api::Code;
use orion_api::hrana::{
    BatchResult, Condition, DescribeResult, Error, Outcome, Response, StatementResult, write_outcomes,
};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{self, Access, Progress, Work};
use orion_sqlite::sql::{Budget, Connection, Role, reply_bytes};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a result costs besides what its statement gives: about its length as JSON, with a short error's text.
pub(super) const RESULT_BYTES: u64 = 256;
/// So many cost nothing: the number of requests bounds them, and the smallest limit of results must not forbid transactions.
const RESULTS_FREE: u64 = 64;
/// Longer texts of errors have names or values of the statement in them.
pub(crate) const ERROR_TEXT_BYTES: u64 = 100;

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
    /// While it waits to go on.
    stopped_at: Option<Instant>,
    /// Of the tasks before the present one.
    outcomes: Vec<Outcome>,
    /// Of the present task, if it is a batch.
    batch: BatchResult,
    /// Bytes of the present task that ran, if it is a script.
    ran: usize,
    moves: bool,
    /// What statements get that need the writer's turn.
    without_write_lock: Option<Error>,
    /// The bytes of its results are taken by one like this.
    reservation: Reservation,
    /// Bytes that it was given in advance, and how many those are.
    given: Option<Reservation>,
    given_bytes: u64,
    /// A reader found no room for a result; so many bytes it may have at most.
    starved: Option<u64>,
    /// Why nothing of it ran, where it has too many requests for each to be told.
    refusal: Option<database::Error>,
}

/// Why the walk stops before the statement at hand.
struct Stop(Progress);

impl Unit {
    /// A unit that has not begun, on a shared connection. Its results take their bytes where `share` does.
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
        }
    }

    /// If all that it did was to read on a shared connection, and a result found no room: how many bytes it could
    /// need. It may be run again then.
    pub fn starved(&self) -> Option<u64> {
        self.starved
    }

    /// The error of the whole, if there was no room for an outcome of each request. Nothing ran.
    pub fn refusal(&self) -> Option<database::Error> {
        self.refusal.clone()
    }

    /// Gives one that has not begun bytes that are its own already.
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

    /// What came of it so far, one for each request.
    pub fn outcomes(&self) -> &[Outcome] {
        &self.outcomes
    }

    /// About how many bytes that is.
    pub fn result_bytes(&self) -> u64 {
        self.budget.as_ref().map_or(0, Budget::taken)
    }

    /// What came of it, and what holds its bytes.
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
            Ok(result) => Ok(Ok(result::statement(result))),
            Err(_) if budget.take_pool_exhausted() => Ok(Err(told(self.starve(connection)))),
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
            Err(_) if budget.take_pool_exhausted() => Ok(Err(told(self.starve(connection)))),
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
            "the results would be larger than {most} bytes, the most that those of one request may have: ask for less at a time"
        );
        Err(database::Error::new(Code::ResponseTooLarge, message))
    }

    /// The statement was undone, because the node has no room for its result.
    fn starve(&mut self, connection: &Connection) -> database::Error {
        let options = connection.options();
        // A shared connection that is not the writer has no turn, so nothing was written.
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
            Budget::lasting(limits.statement_time, limits.result_bytes).out_of(reservation)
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
            // Where it stops it goes on.
            Err(error) => Err(self.write_lock_or(&error, connection)?),
        };
        self.ran = 0;
        Ok(outcome)
    }

    /// Whether a statement may run here. SQLite says what it is; nothing is asked for the common case of a
    /// unit that closes its stream and may write.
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
            return Err(Stop(Progress::NeedsPatience));
        }
        if !connection.take_needs_write_lock() {
            let bytes = reply_bytes(error.message());
            let taken = match bytes > ERROR_TEXT_BYTES {
                true => self.take(bytes, connection),
                false => Ok(()),
            };
            return Ok(taken.map_or_else(told, |()| result::error(error)));
        }
        match (self.access, &self.without_write_lock) {
            (Access::Read, _) => Ok(read_only()),
            (Access::Write, Some(error)) => Ok(error.clone()),
            (Access::Write, None) => Err(Stop(Progress::NeedsTurn)),
        }
    }
}

impl Work for Unit {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.plan.texts(visit);
    }

    /// INVARIANT: a wait for the writer's turn, or for a thread, is not of its statements' time. Tested by `a_wait_for_the_turn_takes_none_of_its_time`.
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
                    few => self.outcomes = vec![Outcome::Error(told(error)); few],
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
            // Nobody can end what is still open.
            connection.rollback();
        }
        Progress::Done
    }

    fn restart(&mut self) {
        self.outcomes.clear();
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
        self.without_write_lock = Some(told(why.clone()));
        true
    }

    fn record(&self) -> Option<Bytes> {
        let mut reply = Vec::new();
        write_outcomes(&mut reply, &self.outcomes);
        Some(Bytes::from(reply))
    }
}

/// What to tell whom the node has no room for.
pub(super) fn pool_exhausted(pool: &MemoryPool) -> String {
    format!(
        "this was not done: replies that clients have not read yet fill the {} bytes that this node has for them (limits.reply_bytes_total), or this database's half; ask for fewer rows at a time, or again later",
        pool.limit()
    )
}

/// As the outcome of one request.
fn told(error: database::Error) -> Error {
    Error::new(error.code, error.message)
}

fn read_only() -> Error {
    Error::new(
        Code::AuthForbidden,
        "the token allows reading only, and this statement writes",
    )
}

/// As clients have it: one whose transaction was lost goes on within it until it hears so at its end. Told that it is over, libSQL's
/// would send what follows by itself.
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
