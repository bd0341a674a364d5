//! Tests of vector indexes and `vector_top_k`, and of their way through dumps and imports.

use super::fixture::{assert_refused, assert_sound, budget, error, open_reader, script, shown, writer};
use crate::sql::{
    Args, Budget, Connection, Kind, ScriptRunner, Splitter, check_file, check_integrity,
    convert_vector_indexes, dump, dump_file, open_file,
};
use crate::vfs;
use std::path::Path;
use std::time::{Duration, Instant};

const TABLE: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(2));
    INSERT INTO t VALUES (1, vector('[1,0]')), (2, vector('[0,9]')), (3, NULL), (4, vector('[1,1]'))";

const INDEX: &str = "CREATE INDEX near ON t (libsql_vector_idx(e))";

fn indexed() -> Connection {
    let (_, mut connection) = writer();
    script(&mut connection, &format!("{TABLE}; {INDEX}"));
    connection
}

fn nearest(connection: &mut Connection, index: &str) -> String {
    shown(
        connection,
        &format!("SELECT id FROM vector_top_k('{index}', '[0,1]', 9)"),
    )
}

#[test]
fn vector_top_k_returns_the_nearest_rows_first() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        &format!(
            "{TABLE}; {INDEX};
             CREATE INDEX l2 ON t (libsql_vector_idx(e, 'metric=l2', 'compress_neighbors=float8'));
             CREATE INDEX IF NOT EXISTS l2 ON t (libsql_vector_idx(e));
             CREATE INDEX part ON t (libsql_vector_idx(\"e\")) WHERE id = 1 OR id = 4;
             CREATE TABLE named (name TEXT PRIMARY KEY, e FLOAT32(2)) WITHOUT ROWID;
             CREATE INDEX by_name ON named (libsql_vector_idx(e));
             INSERT INTO named VALUES ('a', '[0,0]'), ('b', '[1,0]'), ('c', '[0,1]')"
        ),
    );
    let mut reader = open_reader(&memory);
    for (index, expected) in [
        ("near", "2;4;1"),
        ("main.NEAR", "2;4;1"),
        ("l2", "4;1;2"),
        ("part", "4;1"),
        ("by_name", "'c';'b';'a'"),
    ] {
        assert_eq!(nearest(&mut reader, index), expected, "{index}");
    }
    let joined = "SELECT vector_extract(e) FROM vector_top_k('near', vector('[1,0]'), 2.0) AS k
                  JOIN t ON t.rowid = k.rowid";
    assert_eq!(shown(&mut reader, joined), "'[1,0]';'[1,1]'");
    let correlated = "SELECT k.id FROM t, vector_top_k('near', t.e, 1) AS k WHERE t.e NOT NULL";
    assert_eq!(shown(&mut reader, correlated), "1;2;4");
    assert!(reader.is_shareable());
    script(&mut connection, "BEGIN; DELETE FROM t WHERE id = 2");
    assert_eq!(nearest(&mut connection, "near"), "4;1");
    assert_eq!(nearest(&mut reader, "near"), "2;4;1");
}

#[test]
fn invalid_indexes_vectors_and_searches_are_refused() {
    let mut connection = indexed();
    script(
        &mut connection,
        "CREATE TABLE u (plain BLOB, e F32_BLOB(3), bits F1BIT_BLOB(8)); INSERT INTO u (e) VALUES ('[1]');
         CREATE TABLE pair (a, b, e F32_BLOB(2), PRIMARY KEY (a, b)) WITHOUT ROWID",
    );
    for (sql, message) in [
        (
            "INSERT INTO t (e) VALUES (vector('[1,2,3]'))",
            "expected F32_BLOB(2), got F32_BLOB(3)",
        ),
        ("UPDATE t SET e = vector64('[1,2]')", "got F64_BLOB(2)"),
        ("INSERT INTO t (e) VALUES (5)", "must be a blob"),
        (
            "CREATE INDEX i ON u (libsql_vector_idx(e))",
            "expected F32_BLOB(3)",
        ),
        ("CREATE INDEX i ON u (libsql_vector_idx(plain))", "a type such as"),
        (
            "CREATE INDEX i ON u (libsql_vector_idx(bits, 'metric=l2'))",
            "1-bit",
        ),
        ("CREATE INDEX i ON pair (libsql_vector_idx(e))", "needs a rowid"),
        ("CREATE INDEX i ON t (libsql_vector_idx(e), id)", "one key"),
        (
            "CREATE INDEX i ON t (libsql_vector_idx(e, 'metric=taxi'))",
            "invalid option",
        ),
        (
            "CREATE INDEX i ON t (libsql_vector_idx(e, 'metric=dot'))",
            "needs 'type=ivf'",
        ),
        (INDEX, "already exists"),
        (
            "SELECT * FROM vector_top_k('i', '[1,2]', 1)",
            "no such vector index: i",
        ),
        ("SELECT * FROM vector_top_k('near', '[1]', 1)", "got F32_BLOB(1)"),
        ("SELECT * FROM vector_top_k('near', '[1,2]', -1)", "non-negative"),
        (
            "SELECT * FROM vector_top_k('near', '[1,2]')",
            "needs the argument k",
        ),
    ] {
        assert_refused(&mut connection, sql, message);
    }
    assert_eq!(nearest(&mut connection, "near"), "2;4;1");
    assert_sound(&mut connection);
}

#[test]
fn a_vector_index_follows_its_table() {
    let mut connection = indexed();
    script(
        &mut connection,
        "ALTER TABLE t RENAME COLUMN e TO \"the vector\"; ALTER TABLE t RENAME TO u; VACUUM; ANALYZE",
    );
    assert_eq!(nearest(&mut connection, "near"), "2;4;1");
    let widen = "ALTER TABLE u ALTER COLUMN \"the vector\" TO \"the vector\" F32_BLOB(3)";
    assert_refused(&mut connection, widen, "expected F32_BLOB(3)");
    assert_eq!(nearest(&mut connection, "near"), "2;4;1");
    script(
        &mut connection,
        &format!("DELETE FROM u; {widen}; INSERT INTO u VALUES (7, vector('[1,2,3]'))"),
    );
    assert_refused(
        &mut connection,
        "INSERT INTO u VALUES (8, '[1,2]')",
        "expected F32_BLOB(3)",
    );
    assert_eq!(
        shown(
            &mut connection,
            "SELECT id FROM vector_top_k('near', '[1,1,1]', 1)"
        ),
        "7"
    );
    assert_sound(&mut connection);
    script(&mut connection, "DROP TABLE u");
    assert_refused(
        &mut connection,
        "SELECT * FROM vector_top_k('near', '[1]', 1)",
        "no such vector index",
    );
}

#[test]
fn vector_top_k_has_the_limits_of_its_statement() {
    let mut connection = indexed();
    script(
        &mut connection,
        "INSERT INTO t (e) SELECT '[1,' || value || ']' FROM generate_series(1, 5000)",
    );
    let slow = "SELECT count(*) FROM t, vector_top_k('near', t.e, 1) WHERE t.e NOT NULL";
    let short = &mut Budget::lasting(Duration::from_millis(30), 1 << 20);
    let late = connection
        .execute(slow, &Args::NONE, true, short)
        .expect_err("late");
    assert_eq!(late.kind(), Kind::Deadline, "{late:?}");
    connection.set_inline(Some(Instant::now() + Duration::from_millis(5)));
    error(&mut connection, slow);
    assert!(connection.take_needs_blocking());
}

/// The copy has the rows, a working index, and nothing else.
fn assert_is_copy(sql: &str) {
    let (_, mut copy) = writer();
    script(&mut copy, sql);
    assert_eq!(shown(&mut copy, "SELECT name FROM sqlite_schema"), "'t';'near'");
    assert_eq!(
        shown(&mut copy, "SELECT * FROM t"),
        shown(&mut indexed(), "SELECT * FROM t")
    );
    assert_eq!(nearest(&mut copy, "near"), "2;4;1");
    assert_refused(
        &mut copy,
        "INSERT INTO t (e) VALUES ('[1]')",
        "expected F32_BLOB(2)",
    );
}

fn dump_of_file(path: &Path) -> String {
    let mut out = Vec::new();
    dump_file(path, &mut out).expect("dumps");
    String::from_utf8(out).expect("is UTF-8")
}

/// A file that is ready to be imported page for page.
fn assert_is_converted(path: &Path) {
    convert_vector_indexes(path, || false).expect("converts");
    check_file(path, || false).expect("is accepted");
    assert_eq!(check_integrity(path, || false).expect("checks"), [""; 0]);
    let query = "SELECT (SELECT group_concat(name) FROM sqlite_schema), (SELECT count(*) FROM t),
                        (SELECT group_concat(id) FROM vector_top_k('near', '[0,1]', 9))";
    let file = open_file(path).expect("opens");
    let found = file.query_row(query, [], |row| <(String, i64, String)>::try_from(row));
    assert_eq!(found, Ok(("t,near".to_owned(), 4, "2,4,1".to_owned())));
}

/// Runs `sql` as `orion db import` runs a script.
fn load(path: &Path, sql: &str) -> rusqlite::Connection {
    vfs::start().expect("SQLite starts");
    let file = rusqlite::Connection::open(path).expect("opens");
    let runner = ScriptRunner::on(&file).expect("has the functions");
    for statement in Splitter::default().line(&format!("{sql};")) {
        runner.run(&statement).expect(&statement);
    }
    file
}

#[test]
fn a_dump_keeps_vectors_and_their_index() {
    let mut out = Vec::new();
    dump(&mut indexed(), &budget(), &mut out).expect("dumps");
    let sql = String::from_utf8(out).expect("is UTF-8");
    // libSQL would reject the option that records the column's type.
    assert!(
        sql.contains("CREATE INDEX \"near\" ON \"t\" (libsql_vector_idx(\"e\"));"),
        "{sql}"
    );
    assert_is_copy(&sql);
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("copy.db");
    drop(load(&path, &sql));
    assert_is_converted(&path);
    assert_is_copy(&dump_of_file(&path));
}

/// The tables that libSQL creates for the index `near`.
const GRAPH: &str =
    "CREATE TABLE libsql_vector_meta_shadow (name TEXT PRIMARY KEY, metadata BLOB) WITHOUT ROWID;
    INSERT INTO libsql_vector_meta_shadow VALUES ('near', x'00');
    CREATE TABLE near_shadow (index_key INTEGER, data BLOB, PRIMARY KEY (index_key));
    INSERT INTO near_shadow VALUES (1, zeroblob(9000));
    CREATE INDEX near_shadow_idx ON near_shadow (index_key)";

#[test]
fn a_dump_or_a_file_of_libsql_loses_only_its_graph() {
    assert_is_copy(&format!("BEGIN; {TABLE}; {GRAPH}; {INDEX}; COMMIT"));
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("libsql.db");
    // libSQL leaves the b-tree of the index empty.
    let empty_index = format!(
        "CREATE INDEX near ON t (e) WHERE 0; PRAGMA writable_schema=ON;
         UPDATE sqlite_schema SET sql = '{INDEX}' WHERE name = 'near'"
    );
    drop(load(
        &path,
        &format!("PRAGMA journal_mode=WAL; {TABLE}; {GRAPH}; {empty_index}"),
    ));
    assert_is_copy(&dump_of_file(&path));
    assert_is_converted(&path);
}

#[test]
fn a_table_with_the_name_of_a_graph_is_kept() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        &format!("{TABLE}; CREATE TABLE near_shadow AS SELECT 7; {INDEX}"),
    );
    assert_eq!(shown(&mut connection, "SELECT * FROM near_shadow"), "7");
}
