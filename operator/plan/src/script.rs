//! Turns a SQL script into one transaction, so that it is applied completely or not at all.
//!
//! INVARIANT: only the script's last statement ends the transaction. Anything that was committed before an
//! error would remain. Tested by `only_a_script_that_is_one_transaction_is_taken`.
//!
//! INVARIANT: the script runs only in an empty database, whenever and however often it is sent. Tested by
//! `a_script_runs_in_an_empty_database_only`.

use crate::{DumpOpening, DumpShape, DumpTranslator, escape_bytes, is_dump_of_sqlite3};
use orion_api::text;
use orion_migrate::lexer::{statements, words};

/// An error where there is anything: no text but the empty one is taken for JSON that is malformed.
const IS_EMPTY: &str = "SELECT json('') FROM sqlite_schema LIMIT 1";

/// What SQLite says of that.
pub(crate) const NOT_EMPTY: &str = "malformed JSON";

/// The text of a script file, or why it has none.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    let mut bytes = text::transcode(bytes).map_err(|error| error.to_string())?;
    if is_dump_of_sqlite3(&bytes) {
        return Ok(escape_bytes(&bytes));
    }
    if bytes.contains(&0) {
        return Err("it has a zero byte, where SQLite stops reading".to_owned());
    }
    if !text::has_cr_line_ends(&bytes) {
        // A CR before an LF may be part of a string, and must stay.
        match String::from_utf8(bytes) {
            Ok(script) => return Ok(script),
            Err(error) => bytes = error.into_bytes(),
        }
    }
    text::decode(&bytes).map_err(|error| error.to_string())
}

/// The statements of `script` in one transaction, or why they cannot be.
///
/// A dump of `sqlite3` has one around all, and switches foreign keys off before it, because a row may come
/// before the one that it refers to. The dumps of Python and D1 get that pragma here.
pub(crate) fn as_one_transaction(script: &str) -> Result<String, &'static str> {
    let mut body = statements(script).ok_or("it has more than a million statements")?;
    // Behind all else it is for the next use of a connection that has none.
    while body.last().is_some_and(|sql| is_pragma(sql, "FOREIGN_KEYS")) {
        body.pop();
    }
    let is_dump = body.split_first().is_some_and(|(first, rest)| {
        let mut shape = DumpShape::default();
        let belongs = |sql: &&str| shape.admits(sql) || first_word(sql) == "COMMIT";
        DumpOpening::of(first).is_some() && rest.iter().all(belongs)
    });
    if is_dump {
        body.insert(0, "PRAGMA foreign_keys=OFF");
    }
    let many = body.iter().take_while(|sql| first_word(sql) == "PRAGMA").count();
    let pragmas = body.drain(..many);
    let (before, inside): (Vec<&str>, Vec<&str>) = pragmas.partition(|sql| is_pragma(sql, "FOREIGN_KEYS"));
    if body.first().is_some_and(|first| first_word(first) == "BEGIN") {
        body.remove(0);
        match body.pop().map(first_word).as_deref() {
            Some("COMMIT" | "END") => {}
            Some("ROLLBACK") => {
                return Err(
                    "it ends in ROLLBACK, which means that the dump tool found an error in the database",
                );
            }
            _ => return Err("it begins a transaction that its last statement does not commit"),
        }
    }
    let (mut needed, mut translator) = (Vec::new(), DumpTranslator::default());
    for sql in inside.into_iter().chain(body) {
        if is_pragma(sql, "FOREIGN_KEYS") {
            return Err(
                "PRAGMA foreign_keys has no effect within a transaction; put it before all other statements",
            );
        }
        let ends = match first_word(sql).as_str() {
            "BEGIN" | "COMMIT" | "END" => true,
            "ROLLBACK" => !words(sql).any(|word| word == "TO"),
            _ => false,
        };
        if ends {
            return Err(
                "it has more than one transaction; remove BEGIN and COMMIT, or put one pair around the whole script",
            );
        }
        needed.extend(translator.translate(sql.to_owned())?);
    }
    needed.extend(translator.finish());
    let begin = before.into_iter().chain(["BEGIN", IS_EMPTY]);
    let all = begin.chain(needed.iter().map(String::as_str)).chain(["COMMIT"]);
    Ok(all.map(|sql| format!("{sql}\n;\n")).collect())
}

fn is_pragma(sql: &str, name: &str) -> bool {
    words(sql).take(2).eq(["PRAGMA", name])
}

fn first_word(sql: &str) -> String {
    words(sql).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_libsqlite as _;
    use orion_migrate::lexer::STATEMENTS_MAX;

    fn taken(script: &str) -> Vec<String> {
        let taken = as_one_transaction(script).unwrap_or_else(|why| panic!("{script}: {why}"));
        taken
            .split("\n;\n")
            .filter(|sql| !sql.is_empty())
            .map(|sql| sql.trim().to_owned())
            .collect()
    }

    #[test]
    fn a_dump_and_a_schema_become_one_transaction() {
        let dump = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(v);\nINSERT INTO t VALUES('a;b''c');\nCOMMIT;\n";
        let wanted = [
            "PRAGMA foreign_keys=OFF",
            "BEGIN",
            IS_EMPTY,
            "CREATE TABLE t(v)",
            "INSERT INTO t VALUES('a;b''c')",
            "COMMIT",
        ];
        assert_eq!(taken(dump), wanted);
        assert_eq!(
            taken("CREATE TABLE t(v)"),
            ["BEGIN", IS_EMPTY, "CREATE TABLE t(v)", "COMMIT"]
        );
        assert_eq!(taken(" ;; -- nothing; at all"), ["BEGIN", IS_EMPTY, "COMMIT"]);
        let settings =
            "PRAGMA user_version=3; PRAGMA foreign_keys=ON; BEGIN; SELECT 1; COMMIT; PRAGMA foreign_keys=ON";
        let wanted = [
            "PRAGMA foreign_keys=ON",
            "BEGIN",
            IS_EMPTY,
            "PRAGMA user_version=3",
            "SELECT 1",
            "COMMIT",
        ];
        assert_eq!(taken(settings), wanted);
    }

    #[test]
    fn statements_on_sqlites_own_tables_are_left_out_of_a_dump() {
        let table = "CREATE TABLE t(i INTEGER PRIMARY KEY AUTOINCREMENT)";
        let dump = format!(
            "BEGIN; {table}; PRAGMA writable_schema=ON; CREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq); \
             DELETE FROM sqlite_sequence; COMMIT;"
        );
        assert_eq!(
            taken(&dump),
            ["BEGIN", IS_EMPTY, table, "DELETE FROM sqlite_sequence", "COMMIT"]
        );
    }

    #[test]
    fn only_dumps_load_without_foreign_keys() {
        let tables = "CREATE TABLE c (p REFERENCES p); INSERT INTO c VALUES (1)";
        for (script, is_dump) in [
            (format!("BEGIN TRANSACTION; {tables}; COMMIT;"), true),
            (format!("PRAGMA defer_foreign_keys=TRUE; {tables}"), true),
            (
                format!("BEGIN TRANSACTION; {tables}; DELETE FROM p; COMMIT;"),
                false,
            ),
            (tables.to_owned(), false),
        ] {
            assert_eq!(
                taken(&script)[0] == "PRAGMA foreign_keys=OFF",
                is_dump,
                "{script}"
            );
        }
    }

    #[test]
    fn a_script_file_is_decoded_or_refused_with_the_cause() {
        let decoded = |bytes: &[u8]| decode(bytes).map(|script| taken(&script).join(";"));
        let plain = decoded(b"SELECT 1");
        assert_eq!(decoded(b"-- a comment\rSELECT 1;\r"), plain);
        assert_eq!(decoded(b"\xff\xfeS\0E\0L\0E\0C\0T\0 \x001\0"), plain);
        assert!(
            decoded(b"\nSELECT 'caf\xe9'")
                .expect_err("Latin-1")
                .contains("line 2 is not UTF-8")
        );
        let dump =
            b"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nINSERT INTO t VALUES('a','''\xe9');\nCOMMIT;";
        let loaded = decoded(dump).expect("a dump");
        assert!(loaded.contains("VALUES('a',CAST(X'27E9' AS TEXT))"), "{loaded}");
    }

    #[test]
    fn statements_end_where_they_end_for_sqlite() {
        let trigger =
            "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE WHEN 1 THEN 2 END; DELETE FROM t; END";
        let script =
            format!("{trigger}; SELECT \"a;\", [b;], `c;` /* ; */ -- ;\n; SELECT 1 -- without an end");
        let found = statements(&script).expect("few");
        assert_eq!(found.len(), 3, "{found:?}");
        assert_eq!(found[0], trigger);
        assert_eq!(found[2], "SELECT 1");
        assert_eq!(
            taken("SELECT 1 /* never closed").last().map(String::as_str),
            Some("COMMIT")
        );
        assert_eq!(
            statements("SELECT 'without an end; SELECT 2").map(|all| all.len()),
            Some(1)
        );
        for statement in ["1;", "(;"] {
            assert!(statements(&statement.repeat(STATEMENTS_MAX + 1)).is_none());
        }
    }

    #[test]
    fn only_a_script_that_is_one_transaction_is_taken() {
        for script in [
            "BEGIN; CREATE TABLE t(v)",
            "BEGIN; CREATE TABLE t(v); ROLLBACK; -- due to errors",
            "BEGIN; CREATE TABLE t(v); COMMIT; CREATE TABLE u(v);",
            "BEGIN; COMMIT; begin; end;",
            "CREATE TABLE t(v); COMMIT; nonsense",
            "CREATE TABLE t(v); PRAGMA foreign_keys=ON; DELETE FROM t",
            "BEGIN; PRAGMA writable_schema=ON; INSERT INTO sqlite_schema(type)VALUES(1); COMMIT",
            "CREATE TABLE t(v);\n\0\0",
            "/* */ ROLLBACK",
        ] {
            assert!(as_one_transaction(script).is_err(), "{script}");
        }
        taken("SAVEPOINT a; ROLLBACK TO a; RELEASE a; CREATE TABLE \"commit\"(\"end\");");
    }

    #[test]
    fn a_script_runs_in_an_empty_database_only() {
        let one = |script| as_one_transaction(script).expect("one transaction");
        let database = rusqlite::Connection::open_in_memory().expect("SQLite");
        let script = one("CREATE TABLE t(v); INSERT INTO t VALUES (1)");
        database.execute_batch(&script).expect("it is empty");
        for script in [script, one("CREATE TABLE u(v)")] {
            database.execute_batch(&script).expect_err("there is a table");
            database.execute_batch("ROLLBACK").expect("it was begun");
        }
        let count = "SELECT (SELECT count(*) FROM t) + (SELECT count(*) FROM sqlite_schema)";
        let rows: i64 = database.query_row(count, [], |row| row.get(0)).expect("a number");
        assert_eq!(rows, 2, "one row, and one table");
    }
}
