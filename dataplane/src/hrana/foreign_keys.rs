//! `PRAGMA foreign_keys=OFF` alone on a stream that its request closes.
//!
//! Tools that were written for a file send it so before they rebuild a table, and each further statement on another stream. There
//! DROP TABLE deletes the rows that refer to the old one (sqlite.org/foreignkeys.html, section 5), and the tool reports success.
//!
//! INVARIANT: it is refused where the schema has an action ON DELETE. Only there: elsewhere no row changes unasked, and applications that
//! send it out of habit go on working. Tested by `foreign_keys_are_not_turned_off_in_vain_where_rows_would_go`.
//! What it does within a transaction is in `sql/rebuild.rs`.

use super::plan::Plan;
use crate::sql::{is_off, words};
use orion_api::Code;
use orion_api::error::SqliteCode;
use orion_api::hrana::Error;

/// A row if the schema has such an action.
pub(super) const ACTION: &str = "SELECT 1 FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT') LIMIT 1";

/// LIMIT: a longer text is not looked at.
const SQL_BYTES_MAX: usize = 1 << 10;

/// Whether that is all that a plan does.
pub(super) fn are_turned_off_in_vain(plan: &Plan) -> bool {
    let (mut texts, mut turns_off) = (0, false);
    plan.texts(&mut |sql| {
        texts += 1;
        turns_off = texts == 1 && sql.len() <= SQL_BYTES_MAX && is_turning_off(sql);
    });
    plan.closes && turns_off
}

fn is_turning_off(sql: &str) -> bool {
    let is_sign = |word: &&str| ["=", "(", ")"].contains(word);
    let mut words = words(sql).filter(|word| !is_sign(word));
    let mut is_next = |wanted| words.next().is_some_and(|word| word.eq_ignore_ascii_case(wanted));
    is_next("PRAGMA")
        && is_next("foreign_keys")
        && words
            .next()
            .is_some_and(|word| is_off(word.trim_matches(['\'', '"'])))
        && words.next().is_none()
}

pub(super) fn refusal() -> Error {
    Error::new(
        Code::Sqlite(SqliteCode(rusqlite::ffi::SQLITE_AUTH)),
        "PRAGMA foreign_keys=OFF ends with its stream, which this request closes: later requests would still run this database's actions ON DELETE, \
         and DROP TABLE delete rows of other tables. Send it in one request with the statements that need it, as client.migrate() and `drizzle-kit migrate` do",
    )
}
