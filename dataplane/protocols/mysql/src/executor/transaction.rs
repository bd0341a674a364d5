//! Runs a plan, and keeps the state of the connection's transaction.
//!
//! As in MySQL, an error undoes only its statement, and a change of the schema commits.
//!
//! INVARIANT: if a transaction is lost, the client gets error 1213, which is how MySQL says that it has
//! rolled back a whole transaction. Tested by `a_lost_transaction_is_reported_as_a_deadlock`.

use super::steps::Steps;
use super::{Database, Executor, selected};
use crate::counts::{Done, integer};
use crate::rows::{Columns, Reply, Rows};
use crate::variables::{Typed, size};
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_sql_compiler::mysql::{DEFINITION, TEMPORARY_DEFINITION};
use orion_sql_compiler::{Counting, Effect, Invocation, Plan};
use orion_sql_executor::{Begin, Error, Options, Savepoint, Translation, state};
use std::sync::Arc;
use std::time::Duration;

/// SQLite heeds these only outside a transaction. The setting ends with the stream, so only a pinned stream
/// needs the second.
const IGNORE_REFERENCES: &str = "PRAGMA foreign_keys = OFF";
const CHECK_REFERENCES: &str = "PRAGMA foreign_keys = ON";

/// LIMIT: the savepoints of a transaction, and the name of each.
const SAVEPOINTS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 256;

#[derive(Clone, Default)]
pub(super) struct Transaction {
    sqlite: orion_sql_executor::Transaction,
    /// Whether SQLite's has begun without foreign keys.
    ignores_references: bool,
    /// Whether it has written or locked. A concurrent transaction may not have the write lock yet.
    has_write_lock: bool,
    /// The names of the savepoints, each with its number. A name that is used again moves to the new one,
    /// which it would not do in SQLite.
    savepoints: Vec<(String, u64)>,
}

impl Executor<'_> {
    pub(super) fn has_begun(&self) -> bool {
        self.transaction.as_ref().is_some_and(|it| it.sqlite.has_begun())
    }

    /// Whether the connection has temporary tables.
    pub(super) fn is_pinned(&self) -> bool {
        self.keep_alive_interval().is_some()
    }

    /// How often an idle connection must call [`Executor::keep_alive`], if at all.
    pub fn keep_alive_interval(&self) -> Option<Duration> {
        self.database.as_ref()?.stream.keep_alive_interval()
    }

    /// Keeps the temporary tables from expiring.
    pub async fn keep_alive(&mut self) -> Result<(), Error> {
        selected(&mut self.database)?.stream.keep_alive().await
    }

    pub(super) fn has_write_lock(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.has_write_lock)
    }

    /// Whether a transaction that begins now is concurrent.
    fn is_concurrent(&self) -> bool {
        let schema = || self.database.as_ref()?.belief.schema();
        (self.variables.is_concurrent())
            .unwrap_or_else(|| schema().is_some_and(|schema| schema.is_concurrent))
    }

    fn check_allowed(&self, plan: &Plan) -> Result<(), Error> {
        if plan.effect == Effect::Writes && self.variables.is_read_only() {
            return Err(Error::new(
                state::READ_ONLY_SQL_TRANSACTION,
                "Cannot execute statement in a READ ONLY transaction.",
            ));
        }
        // The rows of a dump do not depend on the locks around them.
        match self.has_locked_tables && plan.tag != "INSERT" && plan.tag != DEFINITION {
            true => Err(Error::unsupported(
                "Orion locks no tables, so only INSERT may follow LOCK TABLES; use a transaction",
            )),
            false => Ok(()),
        }
    }

    /// The statements that must run before those of a plan.
    fn begin(&mut self, plan: &Plan) -> Result<Vec<String>, Error> {
        let (ignores_references, writes) = (
            self.variables.modes().ignores_references,
            plan.effect == Effect::Writes,
        );
        let had_begun = self.has_begun();
        let is_concurrent = self.is_concurrent();
        let mut begin = match &mut self.transaction {
            None if plan.steps.len() > 1 && plan.effect > Effect::Reads => {
                vec![Begin::Immediate.sql().to_owned()]
            }
            None if writes && ignores_references => return Ok(vec![IGNORE_REFERENCES.to_owned()]),
            None => Vec::new(),
            Some(it) if it.sqlite.has_begun() && writes && it.ignores_references != ignores_references => {
                return Err(Error::unsupported(
                    "foreign_key_checks has changed within the transaction; commit first",
                ));
            }
            Some(it) if plan.effect > Effect::Reads => {
                it.has_write_lock = true;
                it.sqlite.begin(if is_concurrent && writes {
                    Begin::Concurrent
                } else {
                    Begin::Immediate
                })
            }
            Some(it) if is_concurrent && plan.reads_tables => it.sqlite.begin(Begin::Concurrent),
            Some(it) if self.variables.needs_snapshot() && plan.reads_tables => {
                it.sqlite.begin(Begin::Deferred)
            }
            Some(_) => Vec::new(),
        };
        if !begin.is_empty() && ignores_references {
            begin.insert(0, IGNORE_REFERENCES.to_owned());
            self.transaction
                .iter_mut()
                .for_each(|it| it.ignores_references = true);
        }
        if plan.steps.len() > 1 && begin.is_empty() && !self.has_begun() {
            begin.push(Begin::Deferred.sql().to_owned());
        }
        if self.is_pinned() && !had_begun && !ignores_references && (writes || !begin.is_empty()) {
            begin.insert(0, CHECK_REFERENCES.to_owned());
        }
        Ok(begin)
    }

    pub(super) async fn perform(
        &mut self,
        translation: &Arc<Translation<()>>,
        values: &[Typed],
    ) -> Result<Reply, Error> {
        let plan = &translation.plan;
        self.check_allowed(plan)?;
        if plan.tag == DEFINITION {
            Box::pin(self.commit()).await?;
        } else if !self.variables.autocommits() {
            self.transaction.get_or_insert_default();
        }
        let before = self
            .transaction
            .as_ref()
            .filter(|it| !it.sqlite.has_begun())
            .cloned();
        let (mut begin, is_alone) = (self.begin(plan)?, self.transaction.is_none());
        let begins = !begin.is_empty();
        if let Some(transaction) = self.transaction.as_ref().filter(|_| plan.effect == Effect::Locks) {
            begin.extend(transaction.sqlite.lock());
        }
        // An error must undo the earlier steps too.
        let has_savepoint =
            (plan.counting == Counting::Steps || plan.tag == TEMPORARY_DEFINITION) && self.has_begun();
        begin.extend(has_savepoint.then(|| "SAVEPOINT steps".to_owned()));
        let end = match has_savepoint {
            true => Some("RELEASE steps"),
            false => (plan.steps.len() > 1 && !self.has_begun()).then_some("COMMIT"),
        };
        let options = Options {
            stays_open: self.has_begun(),
            pins: plan.pins,
            may_commit: is_alone && plan.effect == Effect::Writes,
            timeout: self
                .variables
                .read_timeout()
                .filter(|_| plan.effect == Effect::Reads),
            fetches_rows: !plan.columns.is_empty(),
            bytes: plan
                .steps
                .iter()
                .map(|it| it.sql.len())
                .chain(values.iter().map(|it| size(&it.value)))
                .sum(),
            ..Options::default()
        };
        let Database { stream, name, .. } = selected(&mut self.database)?;
        let steps = Steps {
            plan,
            database: name,
            values,
            begin,
            end,
        };
        let (mut results, reservation) = match steps.run(stream, options).await {
            Ok(done) => done,
            // SQLite's transaction has nothing yet, so the client's can go on without it.
            Err(error) if begins => {
                Box::pin(stream.roll_back()).await?;
                self.transaction = before;
                return Err(error);
            }
            Err(error) if has_savepoint && stream.is_open() => {
                let undo = vec!["ROLLBACK TO steps".to_owned()];
                if Box::pin(stream.execute(undo, Statement::new("RELEASE steps"), options))
                    .await
                    .is_err()
                {
                    Box::pin(stream.close()).await;
                }
                return Err(error);
            }
            Err(error) => return Err(error),
        };
        // The last temporary table is gone, unless a rollback to a savepoint can bring it back.
        if stream.is_pinned() && !plan.pins && plan.defines {
            match &self.transaction {
                None => Box::pin(stream.close()).await,
                Some(transaction) if transaction.savepoints.is_empty() => stream.unpin(),
                Some(_) => {}
            }
        }
        if is_alone {
            self.variables.end_transaction();
        }
        if self.variables.shows_notes() {
            self.warnings.clone_from(&plan.notices);
        }
        let Some(mut result) = results.pop_if(|_| !plan.columns.is_empty()) else {
            let is_zero = |it: &Typed| {
                matches!(&it.value, Value::Integer(0) | Value::Real(0.0))
                    || matches!(&it.value, Value::Text(it) if it == "0")
            };
            return Ok(Reply::Done(Done::of(
                plan,
                &results,
                &Vec::from_iter(values.iter().map(is_zero)),
                self.affected(),
            )));
        };
        let more = stream.more_rows(&mut result);
        for row in result.rows.iter_mut().filter(|_| !plan.calls.is_empty()) {
            Box::pin(self.make_calls(plan, row)).await?;
        }
        let count = results
            .first()
            .filter(|_| plan.counts_found)
            .and_then(|count| count.rows.first());
        Ok(Reply::Rows(Rows {
            more,
            found: count.and_then(|row| integer(row)),
            columns: Columns::Translated(Arc::clone(translation)),
            rows: result.rows,
            reservation: Some(reservation),
        }))
    }

    /// Puts the result of each call into the row that has its arguments.
    async fn make_calls(&mut self, plan: &Plan, row: &mut [Value]) -> Result<(), Error> {
        let (mut hidden, shown) = row.split_at_mut(plan.hidden_columns);
        for call in &plan.calls {
            let Invocation::BuiltIn(function) = &call.function else {
                return Err(Error::unsupported("a call of a stored function is not supported"));
            };
            let (arguments, rest) = hidden.split_at_mut(call.arguments);
            shown[call.column] = self.call(function, arguments).await?;
            hidden = rest;
        }
        Ok(())
    }

    /// Ends the transaction if the error has cost it, or says so to MySQL's clients.
    pub(super) async fn after_error(&mut self, error: Error) -> Error {
        let says_so = crate::error::number(error.state) == crate::error::number(state::SERIALIZATION_FAILURE);
        let is_lost = match (self.has_begun(), &mut self.database) {
            (true, Some(database)) if !says_so => !database.stream.has_transaction().await,
            _ => says_so,
        };
        if !is_lost || self.transaction.is_none() {
            return error;
        }
        self.roll_back().await;
        Error {
            state: if error.is_fatal {
                error.state
            } else {
                state::SERIALIZATION_FAILURE
            },
            message: format!(
                "{}; nothing of the transaction remains, so run it again",
                error.message
            ),
            ..error
        }
    }

    pub(super) async fn savepoint(&mut self, command: Savepoint, name: &str) -> Result<(), Error> {
        if !self.variables.autocommits() {
            self.transaction.get_or_insert_default();
        }
        // Outside a transaction a savepoint is forgotten at once.
        if self.transaction.is_none() && command == Savepoint::Create {
            return Ok(());
        }
        let begin = if self.is_concurrent() {
            Begin::Concurrent
        } else {
            Begin::Deferred
        };
        let (mut none, stream) = (Transaction::default(), &mut selected(&mut self.database)?.stream);
        let Transaction {
            sqlite, savepoints, ..
        } = self.transaction.as_mut().unwrap_or(&mut none);
        let found = savepoints.iter().position(|it| it.0.eq_ignore_ascii_case(name));
        let number = match (command, found) {
            (Savepoint::Create, _) if savepoints.len() < SAVEPOINTS_MAX && name.len() <= NAME_BYTES_MAX => {
                let number = savepoints.last().map_or(0, |it| it.1 + 1);
                found.map(|at| savepoints.remove(at));
                savepoints.push((name.to_owned(), number));
                number
            }
            (Savepoint::Create, _) => {
                return Err(Error::new(
                    state::PROGRAM_LIMIT_EXCEEDED,
                    "too many savepoints, or too long a name",
                ));
            }
            (_, None) => {
                return Err(Error::new(
                    state::INVALID_SAVEPOINT_SPECIFICATION,
                    format!("SAVEPOINT {name} does not exist"),
                ));
            }
            (_, Some(at)) => {
                let number = savepoints[at].1;
                savepoints.truncate(at + usize::from(command == Savepoint::RollBack));
                number
            }
        };
        match sqlite
            .savepoint(stream, command, &format!("s{number}"), begin, None)
            .await
        {
            Err(error) => Err(self.after_error(error).await),
            Ok(()) => Ok(()),
        }
    }

    pub(super) async fn commit(&mut self) -> Result<(), Error> {
        let has_begun = self.has_begun();
        self.transaction = None;
        self.variables.end_transaction();
        if has_begun {
            let options = Options {
                may_commit: true,
                ..Options::default()
            };
            let stream = &mut selected(&mut self.database)?.stream;
            if let Err(error) = stream
                .execute(Vec::new(), Statement::new("COMMIT"), options)
                .await
            {
                // A pinned stream would keep the transaction.
                Box::pin(self.roll_back()).await;
                return Err(error);
            }
        }
        Ok(())
    }

    pub async fn roll_back(&mut self) {
        self.transaction = None;
        self.variables.end_transaction();
        if let Some(database) = &mut self.database
            && database.stream.roll_back().await.is_err()
        {
            database.stream.close().await;
        }
    }
}
