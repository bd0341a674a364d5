//! Tests of `BEGIN CONCURRENT`, and of the errors for the features of libSQL that Orion lacks.

use super::fixture::{assert_refused, budget, error, integer, open_writer, run, script, writer};
use super::properties::stock;
use crate::sql::{Code, ScriptRunner, TransactionControl, check_file, fuzzing, open_file};
use crate::vfs;

#[test]
fn begin_concurrent_is_a_deferred_transaction() {
    let (memory, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (a)");
    for begin in ["BEGIN CONCURRENT", " /* x */ begin concurrent transaction;"] {
        let class = connection.classify(begin, &budget()).expect("classifies");
        assert_eq!(
            (class.transaction, class.writes),
            (Some(TransactionControl::Begin), false)
        );
        run(&mut connection, begin).expect("begins");
        script(&mut open_writer(&memory), "INSERT INTO t VALUES (1)");
        script(&mut connection, "INSERT INTO t VALUES (2); ROLLBACK");
    }
    script(
        &mut connection,
        "BEGIN CONCURRENT; INSERT INTO t VALUES (10); COMMIT",
    );
    assert_eq!(integer(&mut connection, "SELECT sum(a) FROM t"), 12);
    assert_eq!(
        error(&mut connection, "BEGIN CONCURRENT x").code(),
        Code::SqlParseError
    );
    assert_eq!(
        error(&mut connection, "BEGIN CONCURRENT; END").code(),
        Code::SqlManyStatements
    );
}

#[test]
fn an_unsupported_feature_is_named() {
    let (_, mut connection) = writer();
    let file = stock();
    let runner = ScriptRunner::on(&file).expect("has the functions");
    for (sql, feature) in [
        ("CREATE TABLE t (a) RANDOM ROWID", "RANDOM ROWID is not supported"),
        (
            "create table t (a INT) strict, random rowid",
            "RANDOM ROWID is not supported",
        ),
        (
            "CREATE FUNCTION f LANGUAGE wasm AS x'00'",
            "WebAssembly functions",
        ),
        ("DROP FUNCTION f", "WebAssembly functions"),
        ("CREATE INDEX i USING diskann ON t (a)", "USING is not supported"),
    ] {
        assert_refused(&mut connection, sql, feature);
        let in_script = connection.sequence(&format!("SELECT 1; {sql}; SELECT 2"), &mut budget());
        let in_file = runner.run(sql).expect_err("refused").to_string();
        for message in [in_script.expect_err("refused").message(), &in_file] {
            assert!(message.contains(feature), "{sql}: {message}");
        }
    }
    assert_refused(
        &mut connection,
        "ATTACH other AS o",
        "attached databases are not supported",
    );
    assert_refused(&mut connection, "CREATE TABLE t (random rowid,)", "syntax error");
}

#[test]
fn a_file_with_a_random_rowid_is_refused_by_name() {
    vfs::start().expect("SQLite starts");
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("libsql.db");
    let made = rusqlite::Connection::open(&path).expect("opens").execute_batch(
        "CREATE TABLE t (a); PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = sql || ' RANDOM ROWID'",
    );
    made.expect("is written");
    let opened = open_file(&path).expect_err("refused").to_string();
    let checked = check_file(&path, || false).expect_err("refused").to_string();
    for message in [opened, checked] {
        assert!(message.contains("RANDOM ROWID is not supported"), "{message}");
    }
}

#[test]
fn the_alter_statements_of_sqlite_are_not_translated() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a); ALTER TABLE t RENAME COLUMN a TO \"alter\"; ALTER TABLE t RENAME \"alter\" TO b;
         ALTER TABLE t ALTER COLUMN b SET NOT NULL; ALTER TABLE t RENAME TO u",
    );
    assert_refused(&mut connection, "INSERT INTO u (b) VALUES (NULL)", "NOT NULL");
}

#[test]
fn no_truncated_statement_causes_a_panic() {
    for sql in [
        "ALTER TABLE \"t\" ALTER COLUMN b TO b TEXT DEFAULT 'é' /* c */ CHECK (b REGEXP '[a-z]{,2}');",
        "CREATE UNIQUE INDEX IF NOT EXISTS main.j ON t (libsql_vector_idx(e, 'metric=l2')) WHERE b > 0",
    ] {
        for (end, _) in sql.char_indices() {
            fuzzing::statement(&sql[..end]);
            fuzzing::script(&sql[..end]);
        }
    }
}
