//! Turns the requests of a pipeline into a [`Plan`]. Planning resolves the stored SQL texts and reports every
//! error that needs no database. It does no I/O.
//!
//! Stored texts change during planning, never during execution. So a unit can restart without undoing
//! anything.

use super::{Texts, fault};
use bytes::Bytes;
use orion_api::Code;
use orion_api::hrana::{Batch, Condition, Error, Outcome, Request, Response, Statement, StatementResult};
use orion_sqlite::sql::blob::{Location, Range};
use orion_sqlite::sql::{Args, words};
use std::sync::Arc;

/// The first keywords of statements that are not meant to write (sqlite.org/lang.html). Any other statement
/// may be a write.
const READING: [&str; 11] = [
    "BEGIN",
    "COMMIT",
    "END",
    "EXPLAIN",
    "PRAGMA",
    "RELEASE",
    "ROLLBACK",
    "SAVEPOINT",
    "SELECT",
    "VALUES",
    "WITH",
];

/// LIMIT: the first keyword is searched for only in this many bytes. A small body can refer to a stored text
/// of 1 MiB a hundred thousand times.
const BEGINNING_BYTES: usize = 1 << 10;

/// The tasks of a pipeline.
#[derive(Debug)]
pub struct Plan {
    /// One for each request.
    pub tasks: Vec<Task>,
    /// Whether the stream is closed at the end.
    pub closes: bool,
}

/// One request, ready to run.
#[derive(Debug)]
pub enum Task {
    /// The outcome is known without the database.
    Answered(Outcome),
    /// Run one statement.
    Execute(Call),
    /// Run statements by conditions.
    Batch(Vec<BatchStep>),
    /// Run a script.
    Sequence(Arc<str>),
    /// Describe a statement.
    Describe(Arc<str>),
    /// Read or write a part of a value. The result is one row: the value's size, and the bytes that were
    /// read.
    Blob(Arc<Location>, BlobIo),
    /// Is a transaction open?
    GetAutocommit,
    /// Close the stream: what is open is rolled back.
    Close,
}

/// An access to a part of a value.
#[derive(Debug)]
pub enum BlobIo {
    /// Read this range.
    Read(Range),
    /// Write these bytes at this offset.
    Write(u64, Bytes),
}

/// A statement with its arguments.
#[derive(Clone, Debug)]
pub struct Call {
    /// The text.
    pub sql: Arc<str>,
    /// Its arguments.
    pub args: Args,
    /// Whether rows are to be sent.
    pub want_rows: bool,
}

/// A step of a batch. Its statement may already have failed during planning.
#[derive(Debug)]
pub struct BatchStep {
    /// Skipped unless this holds.
    pub condition: Option<Condition>,
    /// What to run.
    pub call: Result<Call, Error>,
    /// The result of a query of the past, which has run before the batch.
    pub answer: Option<Box<StatementResult>>,
}

impl Plan {
    /// Makes a plan; `texts` are the stream's and change with `store_sql` and `close_sql`.
    pub fn new(requests: Vec<Request>, texts: &mut Texts) -> Plan {
        let mut closes = false;
        let tasks = requests
            .into_iter()
            .map(|request| {
                if closes {
                    let error =
                        Error::new(Code::StreamExpired, "the stream was closed by an earlier request");
                    return Task::Answered(Outcome::Error(error));
                }
                closes = matches!(request, Request::Close);
                task(request, texts).unwrap_or_else(|error| Task::Answered(Outcome::Error(error)))
            })
            .collect();
        Plan { tasks, closes }
    }

    /// A plan of one batch, as a cursor runs it.
    pub fn of_batch(batch: Batch, texts: &Texts) -> Plan {
        let task = steps(batch, texts)
            .map(Task::Batch)
            .unwrap_or_else(|error| Task::Answered(Outcome::Error(error)));
        Plan {
            tasks: vec![task],
            closes: false,
        }
    }

    /// How many results it has: of requests, and of steps.
    pub fn results(&self) -> usize {
        let of = |task: &Task| match task {
            Task::Batch(steps) => steps.len().max(1),
            _ => 1,
        };
        self.tasks.iter().map(of).sum()
    }

    /// Whether the plan has a script or a statement that is meant to write. This goes by the first keyword,
    /// because SQLite cannot classify a statement that does not compile.
    ///
    /// LIMIT: statements such as `WITH … INSERT` count as queries until they request the write lock. So they
    /// may not find a new table.
    pub fn means_to_write(&self) -> bool {
        self.tasks.iter().any(|task| match task {
            Task::Execute(call) => call.means_to_write(),
            Task::Batch(steps) => steps
                .iter()
                .any(|step| step.call.as_ref().is_ok_and(Call::means_to_write)),
            Task::Sequence(_) => true,
            Task::Blob(_, io) => matches!(io, BlobIo::Write(..)),
            Task::Answered(_) | Task::Describe(_) | Task::GetAutocommit | Task::Close => false,
        })
    }

    /// Makes each deferred transaction that begins, writes and commits within one batch an immediate one.
    ///
    /// A stream's own connection cannot restart such a batch, as a shared one does. If it read before its
    /// first write, it would fail with `SQLITE_BUSY_SNAPSHOT` whenever another client commits in between.
    pub(super) fn lock_whole_transactions(&mut self) {
        for task in &mut self.tasks {
            let Task::Batch(steps) = task else { continue };
            let (mut deferred, mut writes) = (None, false);
            for call in steps.iter_mut().filter_map(|step| step.call.as_mut().ok()) {
                if call.begins_deferred() {
                    (deferred, writes) = (Some(call), false);
                } else if call.starts_with(&["COMMIT", "END"]) {
                    if let Some(begin) = deferred.take().filter(|_| writes) {
                        begin.sql = "BEGIN IMMEDIATE".into();
                    }
                } else {
                    writes |= call.means_to_write();
                }
            }
        }
    }

    /// Shows every text that the plan runs.
    pub fn texts(&self, visit: &mut dyn FnMut(&str)) {
        for task in &self.tasks {
            match task {
                Task::Execute(call) => visit(&call.sql),
                Task::Batch(steps) => steps
                    .iter()
                    .filter_map(|step| step.call.as_ref().ok())
                    .for_each(|call| visit(&call.sql)),
                Task::Sequence(sql) => visit(sql),
                Task::Answered(_)
                | Task::Describe(_)
                | Task::Blob(..)
                | Task::GetAutocommit
                | Task::Close => {}
            }
        }
    }
}

impl Call {
    fn means_to_write(&self) -> bool {
        !self.starts_with(&READING)
    }

    fn starts_with(&self, keywords: &[&str]) -> bool {
        let beginning = &self.sql[..self.sql.floor_char_boundary(BEGINNING_BYTES)];
        let first = words(beginning).next().unwrap_or_default();
        keywords.iter().any(|word| first.eq_ignore_ascii_case(word))
    }

    /// Recognizes the forms that clients generate.
    fn begins_deferred(&self) -> bool {
        let forms = ["BEGIN", "BEGIN CONCURRENT", "BEGIN DEFERRED", "BEGIN TRANSACTION"];
        forms.iter().any(|form| self.sql.eq_ignore_ascii_case(form))
    }
}

fn task(request: Request, texts: &mut Texts) -> Result<Task, Error> {
    Ok(match request {
        Request::Close => Task::Close,
        Request::Execute(statement) => Task::Execute(call(statement, texts)?),
        Request::Batch(batch) => Task::Batch(steps(batch, texts)?),
        Request::Sequence { sql, sql_id } => Task::Sequence(texts.resolve(sql, sql_id)?),
        Request::Describe { sql, sql_id } => Task::Describe(texts.resolve(sql, sql_id)?),
        Request::StoreSql { sql_id, sql } => {
            texts.store(sql_id, sql)?;
            Task::Answered(Outcome::Ok(Response::StoreSql))
        }
        Request::CloseSql { sql_id } => {
            texts.close(sql_id);
            Task::Answered(Outcome::Ok(Response::CloseSql))
        }
        Request::GetAutocommit => Task::GetAutocommit,
        Request::FetchRows => return Err(fault("fetch_rows must be the only request of its pipeline")),
    })
}

fn call(statement: Statement, texts: &Texts) -> Result<Call, Error> {
    let named = |arg: orion_api::hrana::NamedArg| (arg.name, arg.value);
    Ok(Call {
        sql: texts.resolve(statement.sql, statement.sql_id)?,
        args: Args {
            positional: statement.args,
            named: statement.named_args.into_iter().map(named).collect(),
        },
        want_rows: statement.want_rows.unwrap_or(true),
    })
}

fn steps(batch: Batch, texts: &Texts) -> Result<Vec<BatchStep>, Error> {
    let steps = batch.steps.into_iter().enumerate().map(|(index, step)| {
        if let Some(condition) = &step.condition {
            check(condition, index)?;
        }
        Ok(BatchStep {
            answer: None,
            condition: step.condition,
            call: call(step.stmt, texts),
        })
    });
    steps.collect()
}

/// A condition may only ask about steps before its own.
fn check(condition: &Condition, index: usize) -> Result<(), Error> {
    match condition {
        Condition::Ok(step) | Condition::Error(step) if *step as usize >= index => Err(fault(format!(
            "the condition of step {index} refers to step {step}, which is not an earlier step"
        ))),
        Condition::Ok(_) | Condition::Error(_) | Condition::IsAutocommit => Ok(()),
        Condition::Not(condition) => check(condition, index),
        Condition::And(conditions) | Condition::Or(conditions) => conditions
            .iter()
            .try_for_each(|condition| check(condition, index)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::hrana::Step;

    #[test]
    fn only_a_whole_transaction_that_writes_is_locked_from_its_start() {
        for (batch, expected) in [
            (
                "begin deferred;SELECT a FROM t;DELETE FROM t;COMMIT;ROLLBACK",
                "BEGIN IMMEDIATE",
            ),
            ("BEGIN;SELECT a FROM t;COMMIT;DELETE FROM t", "BEGIN"),
            ("BEGIN;DELETE FROM t", "BEGIN"),
            (
                "BEGIN TRANSACTION READONLY;DELETE FROM t;COMMIT",
                "BEGIN TRANSACTION READONLY",
            ),
        ] {
            let step = |sql| Step {
                condition: None,
                stmt: Statement::new(sql),
            };
            let steps = batch.split(';').map(step).collect();
            let mut plan = Plan::of_batch(Batch { steps }, &Texts::default());
            plan.lock_whole_transactions();
            let mut texts = Vec::new();
            plan.texts(&mut |sql| texts.push(sql.to_owned()));
            assert_eq!(texts[0], expected, "{batch}");
        }
    }

    #[test]
    fn the_first_word_says_whether_a_statement_is_meant_to_write() {
        let means = |request| Plan::new(vec![request], &mut Texts::default()).means_to_write();
        let after = |blanks: usize, sql: &str| " ".repeat(blanks) + sql;
        for (sql, expected) in [
            ("SELECT 'insert'", false),
            ("-- update\n/* drop */ BEGIN", false),
            (&format!("SELECT 'a{}'", "é".repeat(BEGINNING_BYTES)), false),
            ("; /* select */ create table if not exists t (a)", true),
            ("VACUUM", true),
            ("\u{feff} \x0bSELECT 1", false),
            ("\u{feff} \x0bDROP TABLE IF EXISTS t", true),
            ("\u{a0}DROP TABLE IF EXISTS t", true),
            (
                &format!("SELECT{}", after(BEGINNING_BYTES - 13, "(SELECT 1)")),
                false,
            ),
            (&after(BEGINNING_BYTES - 2, "DROP TABLE t"), true),
            (&after(BEGINNING_BYTES, "DROP TABLE t"), true),
        ] {
            assert_eq!(means(Request::Execute(Statement::new(sql))), expected, "{sql}");
        }
        let (sql, sql_id) = (Some("SELECT 1; DROP TABLE t".into()), None);
        assert!(means(Request::Sequence { sql, sql_id }));
    }
}
