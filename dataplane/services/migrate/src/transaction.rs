//! Applies one file. Its [`Transaction`] is a single request, so it never holds the write lock while it waits
//! for the client.
//!
//! INVARIANT: a file commits together with its row in the history, and only if the history has not grown
//! since the runner read it. A repeated or concurrent request therefore fails before the file's first
//! statement. Tested by `lost_and_repeated_requests_apply_each_file_once` and
//! `concurrent_runners_apply_each_file_once`.

use crate::Executor;
use crate::migration::{FOREIGN_KEYS_OFF, Migration};
use crate::{Error, history, is_transient};
use orion_api::Kind;
use orion_api::Value::{self, Integer, Text};
use orion_api::client;
use orion_api::hrana::{self, Batch, BatchResult, Condition, Statement, Step};

/// Violates NOT NULL unless `?1` is still the end of the history. A repeatable file that runs again moves its
/// row to the end.
const RECORD: &str = "INSERT INTO _orion_migrations (applied_order, file, checksum, applied_at, owned_tables) \
    VALUES (?1 + 1, (SELECT iif(coalesce(max(applied_order), 0) = ?1, ?2, NULL) FROM _orion_migrations), ?3, \
    strftime('%Y-%m-%dT%H:%M:%SZ', 'now'), ?4) ON CONFLICT (file) DO UPDATE SET \
    applied_order = excluded.applied_order, checksum = excluded.checksum, applied_at = excluded.applied_at, \
    owned_tables = excluded.owned_tables";

/// Violates NOT NULL if a row has no parent. The conditions of a batch can test errors, but not rows.
const CHECK_FOREIGN_KEYS: &str =
    "UPDATE _orion_migrations SET file = NULL WHERE EXISTS (SELECT 1 FROM pragma_foreign_key_check)";

const FIND_ORPHAN: &str = "SELECT \"table\", parent FROM pragma_foreign_key_check LIMIT 1";

/// The request that applies a file.
pub(crate) struct Transaction<'a> {
    migration: &'a Migration,
    chain: Chain,
    /// The step that adds the file to the history. The file's statements follow it.
    record: u32,
    commit: u32,
    /// The step that names the tables of a violated foreign key.
    find_orphan: Option<u32>,
}

impl<'a> Transaction<'a> {
    /// `last` is the end of the history that the file was checked against.
    pub(crate) fn new(migration: &'a Migration, last: i64, owned_tables: Vec<String>) -> Transaction<'a> {
        let mut chain = Chain::default();
        if migration.disables_foreign_keys {
            chain.then(Statement::new(FOREIGN_KEYS_OFF));
        }
        chain.then(Statement::new("BEGIN IMMEDIATE"));
        chain.then(Statement::new(history::CREATE));
        let record = chain.then(Statement::new(RECORD).with_args(vec![
            Integer(last),
            Text(migration.name.to_string()),
            Text(migration.checksum.clone()),
            Text(serde_json::Value::from(owned_tables).to_string()),
        ]));
        for statement in &migration.statements {
            chain.then(Statement {
                want_rows: Some(false),
                ..Statement::new(&statement.sql)
            });
        }
        let check = migration
            .disables_foreign_keys
            .then(|| chain.then(Statement::new(CHECK_FOREIGN_KEYS)));
        let commit = chain.then(Statement::new("COMMIT"));
        if migration.vacuums {
            chain.then(Statement::new("VACUUM"));
        }
        let find_orphan = check.map(|check| chain.if_failed(check, Statement::new(FIND_ORPHAN)));
        Transaction {
            migration,
            chain,
            record,
            commit,
            find_orphan,
        }
    }

    pub(crate) async fn commit(mut self, client: &dyn Executor) -> Result<(), Error> {
        let file = self.migration.name.clone();
        let error = match std::mem::take(&mut self.chain).send(client).await {
            Ok(result) if matches!(result.step_results.get(self.commit as usize), Some(Some(_))) => {
                let failure = first_error(&result).map(|(_, error)| error.clone());
                return failure.map_or(Ok(()), |error| Err(Error::Vacuum { file, error }));
            }
            Ok(result) => self.explain(&result),
            Err(error) => Error::Transaction { file, error },
        };
        Err(error)
    }

    fn explain(&self, result: &BatchResult) -> Error {
        let file = self.migration.name.clone();
        let orphan = self.find_orphan.and_then(|step| rows(result, step).first());
        if let Some([Text(child), Text(parent)]) = orphan.map(Vec::as_slice) {
            return Error::ForeignKey {
                file,
                child: child.clone(),
                parent: parent.clone(),
            };
        }
        let Some((step, cause)) = first_error(result) else {
            let error = client::Error::Protocol("the reply has neither a commit nor an error".into());
            return Error::Transaction { file, error };
        };
        let error = client::Error::from(cause.clone());
        let index = step.checked_sub(self.record + 1);
        match index.and_then(|index| self.migration.statements.get(index as usize)) {
            Some(statement) if !is_transient(&error) => Error::Statement {
                file,
                line: statement.line,
                error: cause.clone(),
            },
            _ if step == self.record && error.kind() == Kind::Conflict => Error::Overtaken(file),
            _ => Error::Transaction { file, error },
        }
    }
}

/// A batch that stops at its first error. The end of the request rolls back a transaction that is left open.
#[derive(Default)]
pub(crate) struct Chain(Batch);

impl Chain {
    /// Adds a step that runs if the previous one has succeeded, and returns its index.
    pub(crate) fn then(&mut self, statement: Statement) -> u32 {
        let previous = (self.0.steps.len() as u32).checked_sub(1);
        self.add(previous.map(Condition::Ok), statement)
    }

    /// Adds a step that runs if `step` was the one that failed, and returns its index.
    fn if_failed(&mut self, step: u32, statement: Statement) -> u32 {
        let condition = Condition::And(vec![Condition::Ok(step - 1), Condition::Error(step)]);
        self.add(Some(condition), statement)
    }

    fn add(&mut self, condition: Option<Condition>, stmt: Statement) -> u32 {
        self.0.steps.push(Step { condition, stmt });
        self.0.steps.len() as u32 - 1
    }

    pub(crate) async fn send(self, client: &dyn Executor) -> Result<BatchResult, client::Error> {
        client.batch(self.0).await
    }
}

/// The step that stopped a chain, and its error.
pub(crate) fn first_error(result: &BatchResult) -> Option<(u32, &hrana::Error)> {
    (0..)
        .zip(&result.step_errors)
        .find_map(|(step, error)| Some((step, error.as_ref()?)))
}

/// The rows of a step. A step that failed or was skipped has none.
pub(crate) fn rows(result: &BatchResult, step: u32) -> &[Vec<Value>] {
    let step = result.step_results.get(step as usize).and_then(Option::as_ref);
    step.map_or(&[], |step| &step.rows)
}
