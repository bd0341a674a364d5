//! Applies a push of Turso Sync as the list of changed rows that it is.
//!
//! The client sends one statement for each row that has changed, including the rows that its triggers and foreign
//! keys have changed, and an `INSERT OR REPLACE` becomes a `DELETE` and an `INSERT`. As ordinary SQL, that would run
//! each trigger twice and delete the children of a replaced row. Four rules therefore hold until the push ends:
//!
//! 1. Triggers and the actions of foreign keys change no row. A trigger can still raise an error.
//! 2. Foreign keys are checked at the commit, because a child's change may precede its parent's.
//! 3. A statement that finds its row by an implicit rowid is refused. Inserts arrive without their rowids, so the
//!    same number may mean another row here.
//! 4. A statement that fails rolls the whole push back. Some clients would go on, and commit the rest.
//!
//! A push is a transaction that begins as the client's do: `BEGIN IMMEDIATE`, and then the `CREATE` of the client's
//! table. A token with rights by table gets these rules only if it may create that table.

use super::connection::Connection;
use super::dialect::tokens::{self, Token};
use super::error::refusal;
use super::table_info::TableInfo;
use super::{Code, Error};
use crate::vfs::{self, Triggers};

const BEGIN: &str = "BEGIN IMMEDIATE";
const CREATE: &str = "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id ";

/// Whether the open transaction is a push.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Push {
    #[default]
    No,
    /// Its next statement tells.
    Possible,
    Yes,
}

impl Connection {
    /// Runs the statement `sql` by `run`, under the rules of a push if it belongs to one.
    pub(super) fn following_push<T>(
        &self,
        sql: &str,
        run: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let result = match self.push.get() {
            Push::Yes => self.check_row_key(sql).and_then(|()| run()),
            Push::Possible if sql.starts_with(CREATE) => {
                run().and_then(|done| self.begin_push().map(|()| done))
            }
            Push::No | Push::Possible => {
                let result = run();
                let has_begun = sql == BEGIN && result.is_ok();
                self.push.set(if has_begun { Push::Possible } else { Push::No });
                return result;
            }
        };
        result.map_err(|error| self.refuse_push(sql, error))
    }

    fn begin_push(&self) -> Result<(), Error> {
        self.push.set(Push::Yes);
        vfs::set_triggers(&self.inner, Triggers::CheckOnly);
        let deferred = self.internally(|sqlite| sqlite.execute_batch("PRAGMA defer_foreign_keys = ON"));
        deferred.map_err(|error| self.failed(error))
    }

    /// Called whenever no transaction is open.
    pub(super) fn end_push(&self) {
        if self.push.take() == Push::Yes {
            vfs::set_triggers(&self.inner, Triggers::Whole);
            // What is known about the cached statements lacks the writes of their triggers.
            self.inner.flush_prepared_statement_cache();
        }
    }

    /// Rule 3.
    fn check_row_key(&self, sql: &str) -> Result<(), Error> {
        let Some((table, key)) = rowid_target(sql) else {
            return Ok(());
        };
        let table = self.internally(|sqlite| TableInfo::find(sqlite, None, &table));
        let table = table.map_err(|error| self.failed(error))?;
        if table.column(&key).is_ok() {
            return Ok(());
        }
        Err(self.failed(refusal(format!(
            "the client names a row of {} by its rowid, which may mean another row here; a synced table needs a \
             primary key for updates and deletes",
            table.name
        ))))
    }

    /// Rule 4.
    fn refuse_push(&self, sql: &str, error: Error) -> Error {
        let verb = tokens::of_statement(sql).next();
        let is = |verbs: &[&str]| verb.is_some_and(|verb| verbs.iter().any(|word| verb.is(word)));
        // Another client may have pushed the same change of the schema. Some clients find that out by a query.
        let is_repeated = error.code() == Code::SqlParseError && is(&["ALTER", "DROP", "SELECT"]);
        let is_commit = is(&["COMMIT"]);
        if self.will_retry(&error) || is_repeated || (is_commit && self.is_autocommit()) {
            return error;
        }
        self.undo_transaction();
        self.was_open.set(false);
        if !is_commit {
            self.lost_transaction.replace(Some(Error::transaction_lost()));
        }
        error.with("; nothing of the push was applied")
    }
}

/// The table and the key of an UPDATE or a DELETE that ends with `WHERE rowid = ?`, under any name of the rowid.
fn rowid_target(sql: &str) -> Option<(String, String)> {
    let name = |token: &Token<'_>| tokens::unquoted(token.text).into_owned();
    let first = tokens::of_statement(sql).next()?;
    let (_, table_at) = [("UPDATE", 1), ("DELETE", 2)]
        .into_iter()
        .find(|(verb, _)| first.is(verb))?;
    let all = Vec::from_iter(tokens::of_statement(sql));
    let [.., keyword, key, equals, _] = &all[..] else {
        return None;
    };
    let key = name(key);
    let is_rowid = ["rowid", "_rowid_", "oid"]
        .iter()
        .any(|alias| key.eq_ignore_ascii_case(alias));
    (keyword.is("WHERE") && equals.is("=") && is_rowid).then_some((name(all.get(table_at)?), key))
}
