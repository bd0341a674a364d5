//! `PRAGMA foreign_keys=OFF` within a transaction.
//!
//! SQLite ignores it there. Migration tools send it all the same before they rebuild a table, and get away with that on a file, where foreign keys
//! are off to begin with. Here they are on, and DROP TABLE would delete the rows that refer to the old table (sqlite.org/foreignkeys.html,
//! section 5). So, unlike in SQLite, the pragma counts for DROP TABLE, until the transaction ends or sets it again.
//!
//! INVARIANT: for nothing else: SQLite only counts violations of deferred keys, and writes that it did not see would make the count wrong. Tested by
//! `a_table_is_rebuilt_within_a_transaction_and_no_row_goes` and `foreign_keys_hold_for_all_else`.
//! LIMIT: such a DROP is missing from that count too. A transaction that also violates a deferred key may fail though the DROP has mended that,
//! or commit though nothing has.

use super::connection::Connection;
use super::facts::Facts;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;

impl Connection {
    /// Runs a statement by `step`; without foreign keys where it drops a table and its transaction has asked for that.
    pub(super) fn sparing_references<T>(
        &self,
        facts: Facts,
        step: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        if !(self.wants_no_foreign_keys.get()
            && facts.may_drop_table()
            && self.inner.db_config(FOREIGN_KEYS)?)
        {
            return step();
        }
        // Each change makes SQLite prepare its statements anew, this one too.
        self.inner.set_db_config(FOREIGN_KEYS, false)?;
        let stepped = step();
        self.inner.set_db_config(FOREIGN_KEYS, true)?;
        stepped
    }
}
