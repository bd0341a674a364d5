//! Statements that are bound to one schema.

use super::fixture::{assert_refused, error, integer, open_writer, rows, script, writer};
use crate::sql::{Code, Connection, Value};
use orion_extension::Fingerprint;

/// The comment that binds a statement to the schema that the connection sees now.
fn guard(connection: &mut Connection) -> String {
    let definitions = rows(
        connection,
        "SELECT sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY rowid",
    );
    let texts = definitions.iter().map(|row| match &row[0] {
        Value::Text(sql) => sql.as_str(),
        other => panic!("{other:?}"),
    });
    Fingerprint::of(texts).guard().to_string()
}

#[test]
fn a_guarded_statement_runs_only_on_its_schema() {
    let (memory, mut connection) = writer();
    let mut other = open_writer(&memory);
    let outdated = Code::Sqlite(rusqlite::ffi::SQLITE_SCHEMA);
    script(&mut connection, "CREATE TABLE t (n)");
    let first = guard(&mut connection);
    let (insert, count) = (
        format!("{first}INSERT INTO t (n) VALUES (1)"),
        format!("{first}SELECT count(*) FROM t"),
    );
    rows(&mut connection, &insert);
    assert_eq!(integer(&mut connection, &count), 1);

    // Both statements are in the connection's cache.
    for (change, undo) in [
        ("CREATE TABLE u (n)", "DROP TABLE u"),
        ("ALTER TABLE t ADD m", "ALTER TABLE t DROP m"),
    ] {
        script(&mut other, change);
        assert_eq!(error(&mut connection, &insert).code(), outdated);
        assert_eq!(error(&mut connection, &count).code(), outdated);
        script(&mut other, undo);
        assert_eq!(integer(&mut connection, &count), 1);
    }

    // The two schemas have the same number in SQLite's header.
    script(&mut connection, "BEGIN; CREATE TABLE u (n INTEGER)");
    let undone = guard(&mut connection) + "SELECT 1";
    assert_eq!(integer(&mut connection, &undone), 1);
    script(&mut connection, "ROLLBACK");
    script(&mut other, "CREATE TABLE u (n TEXT)");
    assert_eq!(error(&mut connection, &undone).code(), outdated);

    script(&mut other, "DROP TABLE u");
    assert_eq!(integer(&mut connection, &count), 1);
    script(&mut connection, "CREATE TEMP TABLE t (n)");
    assert_eq!(error(&mut connection, &insert).code(), outdated);
}

#[test]
fn a_call_of_pg_that_no_translation_makes_is_an_error() {
    let (_memory, mut connection) = writer();
    assert_eq!(integer(&mut connection, "SELECT pg('+ int4 int4 int4', 1, 2)"), 3);
    for call in [
        "pg()",
        "pg(1)",
        "pg('+')",
        "pg('+ int4 int4 int4', 1)",
        "pg('+ int4 int4 int4', 'a', 1)",
        "pg_fold('x', 1)",
    ] {
        assert_refused(&mut connection, &format!("SELECT {call}"), "SQLSTATE");
    }
}
