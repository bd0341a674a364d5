//! Records the statements that write, for the audit log. A record has no value and no text of a statement.

use super::connection::Connection;
use super::facts::TransactionControl;
use super::schema_change::SchemaChange;
use super::statement::Source;
use super::{Code, Error, Kind, StatementResult, insights};
use rusqlite::{Statement, ffi};
use std::sync::atomic::{AtomicU64, Ordering};

static NEXT_TRANSACTION: AtomicU64 = AtomicU64::new(1);

/// A statement that wrote or tried to, or that ended a transaction which had.
#[derive(Debug)]
pub struct Write {
    /// A hash of the statement without its values.
    pub fingerprint: u64,
    /// The tables that it names for writing, also in its triggers.
    pub tables: Vec<String>,
    /// Whether it also writes tables whose names the connection has not kept.
    pub has_more_tables: bool,
    /// The rows that it changed, or why it failed.
    pub outcome: Result<u64, Error>,
    /// Set for COMMIT, ROLLBACK and their kin.
    pub control: Option<TransactionControl>,
    /// Whether a transaction is open after it.
    pub in_transaction: bool,
    /// A number that the statements of one explicit transaction share.
    pub transaction: Option<u64>,
}

impl Connection {
    /// Runs `work`, and adds the writes of its statements to `writes`.
    pub fn auditing<T>(&mut self, writes: &mut Vec<Write>, work: impl FnOnce(&mut Connection) -> T) -> T {
        self.writes.replace(Some(std::mem::take(writes)));
        let done = work(self);
        *writes = self.writes.take().unwrap_or_default();
        done
    }

    pub(super) fn audit(
        &self,
        statement: &Statement<'_>,
        source: Source<'_>,
        result: &Result<StatementResult, Error>,
    ) {
        let mut writes = self.writes.borrow_mut();
        let Some(writes) = &mut *writes else { return };
        let is_write = match source.facts.transaction {
            None => !statement.readonly() || source.change.is_some(),
            Some(TransactionControl::Begin | TransactionControl::Savepoint) => {
                // The transaction before may have been rolled back without a statement.
                if !self.has_written() {
                    self.audited_transaction.take();
                }
                false
            }
            Some(_) => self.is_to_write.get(),
        };
        // A guarded statement is translated and run again after this error.
        let is_outdated = result
            .as_ref()
            .is_err_and(|it| it.code() == Code::Sqlite(ffi::SQLITE_SCHEMA));
        if !is_write || is_outdated || statement.is_explain() != 0 {
            return;
        }
        let (mut tables, has_more_tables) = self.policy.names_of(source.facts);
        if let Some(table) = source.change.and_then(SchemaChange::table) {
            tables = vec![table.to_owned()];
        }
        let in_transaction = !self.is_autocommit();
        let earlier = self
            .audited_transaction
            .take()
            .filter(|_| in_transaction || source.facts.transaction.is_some());
        let transaction =
            earlier.or_else(|| in_transaction.then(|| NEXT_TRANSACTION.fetch_add(1, Ordering::Relaxed)));
        self.audited_transaction
            .set(transaction.filter(|_| in_transaction));
        writes.push(Write {
            fingerprint: insights::fingerprint_of(source.sql),
            tables,
            has_more_tables,
            outcome: result.as_ref().map(|it| it.rows_written).map_err(Error::clone),
            control: source.facts.transaction,
            in_transaction,
            transaction,
        });
    }

    /// Records a statement that may write, and that the token's rights by table do not allow.
    pub(super) fn audit_refusal(&self, sql: &str, error: &Error) {
        let is_query = || {
            super::words(sql)
                .next()
                .is_some_and(|it| it.eq_ignore_ascii_case("SELECT"))
        };
        if let Some(writes) = &mut *self.writes.borrow_mut()
            && self.rights.is_some()
            && error.kind() == Kind::Denied
            && !is_query()
        {
            writes.push(Write {
                fingerprint: insights::fingerprint_of(sql),
                tables: Vec::new(),
                has_more_tables: true,
                outcome: Err(error.clone()),
                control: None,
                in_transaction: !self.is_autocommit(),
                transaction: None,
            });
        }
    }
}
