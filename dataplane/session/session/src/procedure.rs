//! A [`Procedure`] is Rust code that runs its statements as one transaction on a shared connection.
//!
//! It can read a value, compute and write the result without a stream. So it holds the write lock only while
//! it runs, and concurrent procedures share a log entry like any other writes. For a client's own transaction,
//! it can also run as one [`Part`] of a stream's.

use crate::hrana::{pool_exhausted, rolled_back};
use bytes::Bytes;
use orion_api::{Code, DatabaseId, Value, Version};
use orion_core::checked_clock::CheckedClock;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{
    Access, Database, Error, Finished, Position, Progress, Recorded, RequestOptions, Rights, Work,
};
use orion_sqlite::sql::{self, Args, Budget, Connection, StatementResult};
use std::sync::Arc;
use uuid::Uuid;

/// Code that runs as one transaction.
pub trait Procedure: Send + Sync + 'static {
    /// Its result.
    type Output: Send + 'static;

    /// The idempotent statements that create its tables. They run when a procedure that writes finds a
    /// table missing. In a procedure that only reads, a query of a missing table returns no rows.
    const SCHEMA: &'static [&'static str];

    /// Names the kind of work. The database remembers by this name whether it is short enough to run inline.
    fn name(&self) -> &str;

    /// Whether the procedure writes. If so, it runs on the leader and needs a token that may write.
    fn access(&self) -> Access;

    /// Whether the procedure may start on an event loop. One that computes for long between its statements,
    /// or needs a deep stack, must not.
    fn may_run_inline(&self) -> bool {
        true
    }

    /// Its [`Procedure::SCHEMA`], if that depends on the value.
    fn schema(&self) -> &'static [&'static str] {
        Self::SCHEMA
    }

    /// Whether it reaches the application's tables only by [`Transaction::run_for_client`], and shows nothing secret
    /// of its own tables. Otherwise a token with rights by table needs them for all tables.
    fn keeps_to_rights(&self) -> bool {
        false
    }

    /// The transaction across databases for which its changes are only prepared.
    fn prepares(&self) -> Option<Uuid> {
        None
    }

    /// Runs the statements. An error rolls all of them back. The database may undo a run and start another,
    /// so this must have no effect outside the transaction, and must pass on every [`Abort`].
    fn run(&self, transaction: &mut Transaction<'_>) -> Result<Self::Output, Abort>;

    /// Encodes the result that is stored under an idempotency key.
    fn record(_output: &Self::Output) -> Option<Bytes> {
        None
    }

    /// Decodes what [`Procedure::record`] returned.
    fn replay(_record: Bytes) -> Option<Self::Output> {
        None
    }
}

/// The place of a procedure in a longer transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The transaction stays open.
    Inner,
    /// The transaction commits after it.
    Last,
}

/// Why a procedure's transaction is rolled back.
#[derive(Debug)]
pub struct Abort(Error);

impl Abort {
    /// Ends the procedure with this error for its caller.
    pub fn new(code: Code, message: impl Into<String>) -> Abort {
        Abort(Error::new(code, message))
    }

    /// Its code.
    pub fn code(&self) -> Code {
        self.0.code
    }

    /// Its message.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Puts the place where it happened before its message.
    pub fn within(self, place: impl std::fmt::Display) -> Abort {
        Abort::new(self.0.code, format!("{place}: {}", self.0.message))
    }
}

/// The transaction of a procedure. Its statements share the time limit and the result limit of one request.
pub struct Transaction<'a> {
    connection: &'a mut Connection,
    budget: Budget,
    schema: &'static [&'static str],
    access: Access,
    rights: Option<Arc<Rights>>,
    /// Whether the errors of the client's statements have only their code, unless `RAISE` has caused them.
    /// SQLite's messages can quote rows that the statement does not return.
    pub hides_messages: bool,
    /// The id by which the rows of its database name that database. An undrop keeps it, and a copy has
    /// another.
    pub database: DatabaseId,
    /// The id that the database has in the catalog.
    pub catalog_id: DatabaseId,
    /// The format level of that database's group. A procedure must store nothing that needs a higher one.
    pub format_level: u32,
    /// The version that the database's last restore in place has created, or 0. Counters in its tables may
    /// have gone back then.
    pub restored_version: Version,
}

impl Transaction<'_> {
    /// The clock that decides what has expired.
    pub fn clock(&self) -> &CheckedClock {
        &self.connection.options().clock
    }

    /// The time before which a row has been kept for `kept_ms`, and may be deleted. While the clocks
    /// disagree, it precedes all rows.
    pub fn expired_before_ms(&self, kept_ms: i64) -> i64 {
        let agreed_ms = self.clock().agreed_ms();
        agreed_ms.map_or(i64::MIN, |now_ms| now_ms.cast_signed() - kept_ms)
    }

    /// Runs a statement, and returns its rows.
    pub fn query(&mut self, sql: &str, args: impl Into<Vec<Value>>) -> Result<Vec<Vec<Value>>, Abort> {
        Ok(self.run(sql, args.into())?.rows)
    }

    /// Runs a statement, and returns the number of rows that it changed.
    pub fn execute(&mut self, sql: &str, args: impl Into<Vec<Value>>) -> Result<u64, Abort> {
        Ok(self.run(sql, args.into())?.affected_row_count)
    }

    /// Runs a client's statement with the rights of its token. Named arguments for which it has no parameter are
    /// left out.
    pub fn run_for_client(&mut self, sql: &str, mut args: Args) -> Result<StatementResult, Abort> {
        if !args.named.is_empty() {
            let parameters = self.describe_for_client(sql)?.params;
            let names = Vec::from_iter(parameters.iter().filter_map(|it| it.name.as_deref()));
            let is_used = |given: &str| {
                names
                    .iter()
                    .any(|name| *name == given || name.get(1..) == Some(given))
            };
            args.named.retain(|(given, _)| is_used(given));
            if let Some(name) = names.first().filter(|_| args.named.is_empty()) {
                return Err(Abort::new(
                    Code::ArgsInvalid,
                    format!("no argument for parameter {name}"),
                ));
            }
        }
        self.as_client(|connection, budget| connection.execute(sql, &args, true, budget))
    }

    /// Prepares a client's statement with the rights of its token.
    pub fn describe_for_client(&mut self, sql: &str) -> Result<sql::Description, Abort> {
        self.as_client(|connection, budget| connection.describe(sql, budget))
    }

    fn as_client<T>(
        &mut self,
        work: impl FnOnce(&mut Connection, &mut Budget) -> Result<T, sql::Error>,
    ) -> Result<T, Abort> {
        self.connection.set_rights(self.rights.clone());
        let result = work(self.connection, &mut self.budget);
        self.connection.set_rights(None);
        result.map_err(|error| match self.hides_messages && may_quote_data(&error) {
            true => {
                let name = error.extended_name().unwrap_or(error.code().name());
                Abort::new(
                    abort(&error).0.code,
                    format!("it failed with {name}; this token is not told more"),
                )
            }
            false => abort(&error),
        })
    }

    /// Runs the transaction's first reads, and also returns the pages that they read. `None` stands for all pages.
    pub fn tracking_reads<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> (T, Option<Vec<u32>>) {
        self.connection.track_reads();
        (read(self), self.connection.take_tracked_reads())
    }

    /// Counts result bytes that come from no statement. Call this before allocating them.
    pub fn charge(&mut self, bytes: u64) -> Result<(), Abort> {
        if self.budget.take(bytes) {
            return Ok(());
        }
        let limit = self.connection.options().limits.result_bytes;
        let message = format!("the result would be larger than {limit} bytes, the limit for one request");
        Err(Abort::new(Code::ResponseTooLarge, message))
    }

    /// Begins to charge what this thread allocates outside of SQLite to the database's heap.
    pub fn growth(&self) -> orion_heap::Growth {
        let options = self.connection.options();
        let heap = options
            .heap
            .clone()
            .unwrap_or_else(|| orion_heap::Quota::new(u64::MAX, None));
        orion_heap::Limits {
            heap,
            time: options.limits.statement_time,
        }
        .growth()
    }

    /// The result bytes that were counted so far.
    pub fn charged(&self) -> u64 {
        self.budget.taken()
    }

    /// Stops counting what was added since [`Transaction::charged`] returned `charged`. The caller has freed
    /// those results.
    pub fn release_to(&mut self, charged: u64) {
        self.budget.give_back(self.budget.taken().saturating_sub(charged));
    }

    /// Fails if the time is over or the request was cancelled. Call this often during a long computation.
    pub fn check_progress(&mut self) -> Result<(), Abort> {
        self.connection
            .check_progress(&self.budget)
            .map_err(|error| abort(&error))
    }

    fn run(&mut self, sql: &str, args: Vec<Value>) -> Result<StatementResult, Abort> {
        let args = Args::positional(args);
        let mut execute = |sql, args| self.connection.execute(sql, args, true, &mut self.budget);
        let no_args = Args::NONE;
        let result = match execute(sql, &args) {
            Err(error) if error.is_missing_table() => match self.access {
                Access::Read => Ok(StatementResult::default()),
                Access::Write => (self.schema.iter())
                    .try_for_each(|create| execute(create, &no_args).map(drop))
                    .and_then(|()| execute(sql, &args)),
            },
            result => result,
        };
        result.map_err(|error| abort(&error))
    }

    fn complete<P: Procedure>(&mut self, procedure: &P, part: Option<Part>) -> Result<P::Output, Abort> {
        match part {
            None => drop(self.execute(begin(self.access), [])?),
            Some(_) if self.connection.is_autocommit() => return Err(Abort(rolled_back())),
            Some(_) => {}
        }
        let output = procedure.run(self)?;
        if part != Some(Part::Inner) {
            self.execute("COMMIT", [])?;
        }
        Ok(output)
    }
}

fn begin(access: Access) -> &'static str {
    match access {
        Access::Read => "BEGIN",
        Access::Write => "BEGIN IMMEDIATE",
    }
}

fn may_quote_data(error: &sql::Error) -> bool {
    matches!(
        error.kind(),
        sql::Kind::Invalid | sql::Kind::Constraint | sql::Kind::Corrupt
    ) && error.code() != sql::Code::ArgsInvalid
        && error.extended_name() != Some("SQLITE_CONSTRAINT_TRIGGER")
}

fn abort(error: &sql::Error) -> Abort {
    let code = Code::from_name(error.code().name()).unwrap_or(Code::Internal);
    Abort::new(code, error.message())
}

/// The result of a procedure whose transaction is durable.
#[derive(Debug)]
pub struct Called<T> {
    /// What the procedure returned.
    pub output: T,
    /// The newest state that it read or wrote.
    pub seen: Position,
    /// Covers the rows that it read. Keep this until the reply is sent.
    pub reservation: Reservation,
}

/// Runs a procedure on this node, without checking a token. Its rows are charged like `reservation`.
pub async fn call<P: Procedure>(
    database: &Database,
    procedure: P,
    options: &RequestOptions,
    reservation: Reservation,
) -> Result<Called<P::Output>, Error> {
    database.pay_for(options.body_bytes).await;
    let unit = Unit::new(database, procedure, None, options, reservation);
    let finished = database.run(unit, options).await?;
    database.pay_for(finished.work.result_bytes).await;
    Unit::outcome(finished)
}

fn not_stored() -> Error {
    let message =
        "this request was already committed with the same idempotency key; its reply was not stored";
    Error::new(Code::ResponseTooLarge, message)
}

pub(crate) struct Unit<P: Procedure> {
    procedure: P,
    /// `None` if it is a whole transaction.
    part: Option<Part>,
    rights: Option<Arc<Rights>>,
    database: DatabaseId,
    catalog_id: DatabaseId,
    format_level: u32,
    restored_version: Box<dyn Fn() -> Version + Send + Sync>,
    reservation: Reservation,
    result: Option<Result<P::Output, Error>>,
    result_bytes: u64,
}

impl<P: Procedure> Unit<P> {
    pub(crate) fn new(
        database: &Database,
        procedure: P,
        part: Option<Part>,
        options: &RequestOptions,
        reservation: Reservation,
    ) -> Box<Unit<P>> {
        Box::new(Unit {
            procedure,
            part,
            rights: options.rights.clone(),
            database: database.first_id(),
            catalog_id: database.id(),
            format_level: database.format_level(),
            restored_version: Box::new(database.restored_version()),
            reservation,
            result: None,
            result_bytes: 0,
        })
    }

    pub(crate) fn outcome(finished: Finished<Box<Unit<P>>>) -> Result<Called<P::Output>, Error> {
        let unit = *finished.work;
        let output = match finished.idempotency {
            Some(Recorded::Replayed(record)) => P::replay(record).ok_or_else(not_stored),
            Some(Recorded::ReplayedWithoutReply) => Err(not_stored()),
            _ => (unit.result).unwrap_or_else(|| Err(Error::new(Code::Internal, "the request did not run"))),
        };
        Ok(Called {
            output: output?,
            seen: finished.seen,
            reservation: unit.reservation,
        })
    }
}

impl<P: Procedure> Work for Unit<P> {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit(begin(self.procedure.access()));
        visit(self.procedure.name());
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        // A part cannot start again on another thread, because a rollback would undo the earlier parts.
        if (self.part.is_some() || !self.procedure.may_run_inline()) && connection.is_inline() {
            return Progress::MustBlock;
        }
        // A procedure creates and reads its own tables.
        connection.set_rights(None);
        let limits = &connection.options().limits;
        let budget = Budget::lasting(limits.statement_time, limits.result_bytes);
        let mut transaction = Transaction {
            connection,
            budget: budget.out_of(self.reservation.another()),
            schema: self.procedure.schema(),
            rights: self.rights.clone(),
            hides_messages: false,
            access: self.procedure.access(),
            database: self.database,
            catalog_id: self.catalog_id,
            format_level: self.format_level,
            restored_version: (self.restored_version)(),
        };
        let mut result = transaction
            .complete(&self.procedure, self.part)
            .map_err(|abort| abort.0);
        let mut budget = transaction.budget;
        if result.is_err() {
            let needs = (
                connection.take_needs_blocking(),
                connection.take_needs_write_lock(),
            );
            connection.rollback();
            if needs != (false, false) {
                // The next run begins again, and must not count these rows a second time.
                connection.take_effort();
            }
            match needs {
                (true, _) => return Progress::MustBlock,
                (_, true) => return Progress::NeedsWriteLock,
                _ if budget.take_pool_exhausted() => {
                    result = Err(Error::new(
                        Code::Overloaded,
                        pool_exhausted(self.reservation.pool()),
                    ));
                }
                _ => {}
            }
        }
        (self.result, self.result_bytes) = (Some(result), budget.taken());
        if let Some(reservation) = budget.into_reservation() {
            self.reservation = reservation;
        }
        Progress::Done
    }

    fn restart(&mut self) {
        (self.result, self.reservation) = (None, self.reservation.another());
    }

    fn record(&self) -> Option<Bytes> {
        P::record(self.result.as_ref()?.as_ref().ok()?)
    }

    fn prepares(&self) -> Option<Uuid> {
        self.procedure
            .prepares()
            .filter(|_| matches!(self.result, Some(Ok(_))))
    }
}
