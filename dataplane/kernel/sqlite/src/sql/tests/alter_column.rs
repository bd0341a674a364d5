//! Tests of libSQL's `ALTER TABLE … ALTER COLUMN … TO`.

use super::fixture::{
    assert_refused, assert_sound, budget, error, integer, open_reader, open_writer, run, script, shown,
    writer, writer_with,
};
use crate::sql::{Access, Args, Budget, Code, Connection, Kind};
use std::time::{Duration, Instant};

const SCHEMA: &str = "SELECT sql FROM sqlite_schema";

fn alter(connection: &mut Connection, definition: &str) {
    let sql = statement(definition);
    if let Err(error) = run(connection, &sql) {
        panic!("{sql}: {error:?}");
    }
}

/// The statement that gives a column of the table `t` this definition.
fn statement(definition: &str) -> String {
    let column = definition.split(' ').next().expect("a name");
    format!("ALTER TABLE t ALTER COLUMN {column} TO {definition}")
}

#[test]
fn only_the_definition_of_the_column_changes() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a DECIMAL(5, 2) DEFAULT ',', /* kept, */ \"b,)\" text CHECK (1 IN (1, 2)) -- too\n, c)",
    );
    let mut other = open_writer(&memory);
    script(&mut other, "INSERT INTO t VALUES (1, 'x', 3)");
    script(
        &mut connection,
        "alter table `T` alter column \"b,)\" to [b,)] text NOT NULL DEFAULT 'it''s;' /* end */;
         ALTER TABLE main.t ALTER COLUMN c TO c REFERENCES parent(id) ON DELETE no action;
         CREATE TABLE parent (id INTEGER PRIMARY KEY)",
    );
    assert_eq!(
        shown(&mut connection, "SELECT sql FROM sqlite_schema WHERE name = 't'"),
        "'CREATE TABLE t (a DECIMAL(5, 2) DEFAULT ',', /* kept, */ [b,)] text NOT NULL DEFAULT 'it''s;' -- too\n\
         , c REFERENCES parent(id) ON DELETE no action)'"
    );
    for connection in [&mut connection, &mut other] {
        assert_refused(connection, "INSERT INTO t VALUES (1, NULL, NULL)", "NOT NULL");
        assert_refused(connection, "INSERT INTO t VALUES (1, 'x', 3)", "FOREIGN KEY");
    }
    assert_eq!(shown(&mut other, "SELECT * FROM t"), "1|'x'|3");
}

#[test]
fn a_new_default_does_not_change_rows_from_before_the_column() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id); INSERT INTO t VALUES (1);
         ALTER TABLE t ADD COLUMN a DEFAULT 'old'; ALTER TABLE t ADD COLUMN b",
    );
    alter(&mut connection, "a DEFAULT 'new'");
    script(&mut connection, "ALTER TABLE t ADD COLUMN c");
    alter(&mut connection, "c DEFAULT 7");
    script(&mut connection, "INSERT INTO t (id) VALUES (2)");
    assert_eq!(
        shown(&mut connection, "SELECT * FROM t"),
        "1|'old'|NULL|NULL;2|'new'|NULL|7"
    );
}

#[test]
fn a_new_type_converts_values_without_triggers_and_cascades() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a TEXT UNIQUE); CREATE TABLE log (v);
         CREATE TABLE child (a TEXT REFERENCES t(a) ON UPDATE SET NULL ON DELETE CASCADE);
         CREATE TRIGGER logs AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (new.a); END;
         INSERT INTO t VALUES ('10'), ('9'), ('x'); INSERT INTO child VALUES ('9')",
    );
    alter(&mut connection, "a INTEGER UNIQUE");
    assert_eq!(shown(&mut connection, "SELECT a FROM t ORDER BY a"), "9;10;'x'");
    assert_eq!(shown(&mut connection, "SELECT * FROM child"), "'9'");
    assert_eq!(shown(&mut connection, "SELECT * FROM log"), "");
    assert_sound(&mut connection);
    // Triggers and foreign keys are on again, and the schema is protected again.
    script(&mut connection, "UPDATE t SET a = 8 WHERE a = 9");
    assert_eq!(shown(&mut connection, "SELECT * FROM child, log"), "NULL|8");
    assert_refused(
        &mut connection,
        "DELETE FROM sqlite_schema",
        "may not be modified",
    );
}

#[test]
fn a_failed_alter_column_changes_nothing() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT UNIQUE ON CONFLICT REPLACE, b, g AS (id + 1));
         INSERT INTO t VALUES (1, '1', NULL), (2, '01', 5), (3, 'x', 6), (4, 'X', 7);
         CREATE VIEW v AS SELECT 1 AS a; CREATE VIRTUAL TABLE f USING fts5(a); CREATE TABLE log (v)",
    );
    let state = |connection: &mut Connection| [SCHEMA, "SELECT * FROM t"].map(|sql| shown(connection, sql));
    let before = state(&mut connection);
    let of_t = [
        ("b NOT NULL", "NOT NULL constraint failed: t.b"),
        (
            "b NOT NULL ON CONFLICT IGNORE DEFAULT 1",
            "NOT NULL constraint failed: t.b",
        ),
        ("b TEXT CHECK (b > '5')", "CHECK constraint failed"),
        ("b CHECK (b > 5)", "CHECK constraint failed: t.b"),
        ("a INTEGER UNIQUE ON CONFLICT REPLACE", "UNIQUE constraint failed"),
        ("a TEXT UNIQUE COLLATE NOCASE", "UNIQUE constraint failed"),
        ("a TEXT", "UNIQUE constraint cannot be altered"),
        ("b UNIQUE", "UNIQUE constraint cannot be altered"),
        ("id INTEGER", "PRIMARY KEY constraint cannot be altered"),
        ("id TEXT PRIMARY KEY", "PRIMARY KEY constraint cannot be altered"),
        (
            "id INTEGER PRIMARY KEY AUTOINCREMENT",
            "PRIMARY KEY constraint cannot be altered",
        ),
        ("b AS (1)", "GENERATED constraint cannot be altered"),
        ("g AS (id + 2)", "GENERATED constraint cannot be altered"),
        ("g AS (id + 1) STORED", "GENERATED constraint cannot be altered"),
        ("b CHECK (absent > 1)", "no such column"),
        ("b COLLATE absent", "no such collation"),
        ("b DEFAULT (id)", "not constant"),
        ("b CHECK (sqlite_log(1, 'x') IS NULL)", "unsafe use of sqlite_log"),
        ("b, extra", "syntax error"),
        ("absent TEXT", "no such column: absent"),
    ];
    let others = [
        ("ALTER TABLE t ALTER COLUMN b TO c", "cannot rename"),
        ("ALTER TABLE absent ALTER COLUMN a TO a", "no such table"),
        ("ALTER TABLE v ALTER COLUMN a TO a", "not an ordinary table"),
        ("ALTER TABLE f ALTER COLUMN a TO a", "not an ordinary table"),
        (
            "ALTER TABLE f_content ALTER COLUMN c0 TO c0 INT",
            "not an ordinary table",
        ),
        (
            "ALTER TABLE sqlite_schema ALTER COLUMN sql TO sql INT",
            "no such table",
        ),
        (
            "ALTER TABLE t ALTER COLUMN b TO b; SELECT 1",
            "more than one statement",
        ),
    ];
    let of_t = of_t.map(|(definition, message)| (statement(definition), message));
    let cases = of_t
        .into_iter()
        .chain(others.map(|(sql, message)| (sql.to_owned(), message)));
    for (sql, message) in cases {
        assert_refused(&mut connection, &sql, message);
        assert!(connection.is_autocommit(), "{sql}");
        script(&mut connection, "BEGIN; INSERT INTO log VALUES (1)");
        assert_refused(&mut connection, &sql, message);
        script(&mut connection, "COMMIT");
        assert_eq!(
            shown(&mut connection, "DELETE FROM log RETURNING v"),
            "1",
            "{sql}"
        );
        assert_eq!(state(&mut connection), before, "{sql}");
    }
    assert_sound(&mut connection);
}

#[test]
fn no_alter_column_damages_a_database() {
    const DEFINITIONS: [&str; 8] = [
        "a",
        "a TEXT",
        "a INTEGER",
        "a REAL DEFAULT 3",
        "a TEXT COLLATE NOCASE DEFAULT '04'",
        "a NUMERIC NOT NULL",
        "a BLOB CHECK (a <> 'none')",
        "a ANY",
    ];
    const TABLES: [&str; 5] = [
        "CREATE TABLE t (id, $)",
        "CREATE TABLE t (id, $, s AS (a || 'x') STORED, v AS (a = 'b'), UNIQUE (a, id)); CREATE INDEX g ON t (s, v)",
        "CREATE TABLE t (id, $, PRIMARY KEY (a, id)) WITHOUT ROWID",
        "CREATE TABLE t (id INT, $) STRICT",
        "CREATE TABLE t (id); INSERT INTO t VALUES (0); ALTER TABLE t ADD COLUMN $",
    ];
    const CONTENT: &str = "CREATE INDEX plain ON t (a DESC); CREATE INDEX part ON t (typeof(a)) WHERE a > 5;
        INSERT INTO t (id, a) VALUES (1, '10'), (2, 9), (3, 'B'), (4, 'a'), (5, 2.0), (6, '1e1'), (7, 'b')";
    const ROWS: &str = "SELECT count(*), sum(id) FROM t";
    let mut altered = 0;
    for (table, old) in TABLES.into_iter().flat_map(|it| DEFINITIONS.map(|old| (it, old))) {
        let (_, mut connection) = writer();
        let setup = format!("{}; {CONTENT}", table.replace('$', old));
        if connection.sequence(&setup, &mut budget()).is_err() {
            continue;
        }
        let before = shown(&mut connection, ROWS);
        for new in DEFINITIONS {
            script(&mut connection, "BEGIN");
            match run(&mut connection, &statement(new)) {
                Ok(_) => altered += 1,
                Err(error) => assert!(
                    matches!(error.kind(), Kind::Invalid | Kind::Constraint),
                    "{table}: {old} to {new}: {error:?}"
                ),
            }
            let after = ["PRAGMA integrity_check", ROWS].map(|sql| shown(&mut connection, sql));
            assert_eq!(after, ["'ok'", &before], "{table}: {old} to {new}");
            script(&mut connection, "ROLLBACK");
        }
    }
    assert!(altered > 180, "{altered}");
}

#[test]
fn a_rolled_back_alter_column_leaves_no_cached_schema() {
    let not_null = statement("a NOT NULL");
    for undone in [
        format!("BEGIN; {not_null}; ROLLBACK"),
        format!("BEGIN; SAVEPOINT s; {not_null}; SELECT * FROM t; ROLLBACK TO s; COMMIT"),
    ] {
        let (memory, mut connection) = writer();
        script(&mut connection, &format!("CREATE TABLE t (a); {undone}"));
        // The schema now has the version number that the undone change had.
        script(&mut open_writer(&memory), "CREATE TABLE other (a)");
        script(&mut connection, "INSERT INTO t VALUES (NULL)");
    }
}

#[test]
fn an_alter_column_that_runs_out_of_time_changes_nothing() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a TEXT); INSERT INTO t SELECT value FROM generate_series(1, 20000)",
    );
    let slow = statement("a INTEGER CHECK (length(randomblob(1000000 + a)) > 0)");
    for begin in ["", "BEGIN"] {
        script(&mut connection, begin);
        let short = &mut Budget::lasting(Duration::from_millis(30), 1 << 20);
        let error = connection
            .execute(&slow, &Args::NONE, true, short)
            .expect_err("late");
        assert_eq!(error.kind(), Kind::Deadline, "{error:?}");
        assert!(connection.is_autocommit());
        connection.rollback();
        assert_eq!(shown(&mut connection, SCHEMA), "'CREATE TABLE t (a TEXT)'");
        assert_eq!(
            shown(&mut connection, "SELECT DISTINCT typeof(a) FROM t"),
            "'text'"
        );
        assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1);
    }
}

#[test]
fn only_a_conversion_counts_towards_the_size_of_a_transaction() {
    let (_, mut connection) = writer_with(|limits| limits.transaction_bytes = 64 << 10);
    script(&mut connection, "CREATE TABLE t (a TEXT, b)");
    for _ in 0..10 {
        let insert = "INSERT INTO t SELECT value, zeroblob(300) FROM generate_series(1, 100)";
        script(&mut connection, insert);
    }
    alter(&mut connection, "a VARCHAR(9) NOT NULL DEFAULT ''");
    assert_eq!(
        error(&mut connection, &statement("a INTEGER")).kind(),
        Kind::TooLarge
    );
    assert_eq!(
        shown(&mut connection, "SELECT DISTINCT typeof(a) FROM t"),
        "'text'"
    );
    assert_sound(&mut connection);
}

#[test]
fn alter_column_is_a_write_that_never_runs_inline() {
    let (memory, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (a)");
    let sql = statement("a TEXT");
    assert!(connection.classify(&sql, &budget()).expect("classifies").writes);
    let description = connection.describe(&sql, &mut budget()).expect("describes");
    assert!(!description.is_readonly && description.cols.is_empty());
    assert_eq!(error(&mut open_reader(&memory), &sql).kind(), Kind::ReadOnly);
    let as_reader = connection.sequence_from(&mut 0, &sql, Access::Read, &mut budget());
    assert_eq!(as_reader.expect_err("refused").kind(), Kind::ReadOnly);
    connection.set_inline(Some(Instant::now() + Duration::from_secs(60)));
    error(&mut connection, &sql);
    assert!(connection.take_needs_blocking());
    connection.set_inline(None);
    assert_eq!(shown(&mut connection, SCHEMA), "'CREATE TABLE t (a)'");
    alter(&mut connection, "a TEXT");
    assert!(connection.has_written() && connection.is_shareable());
}

#[test]
fn a_temporary_table_hides_one_of_the_database() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a); CREATE TEMP TABLE t (a); INSERT INTO t VALUES (1)",
    );
    alter(&mut connection, "a TEXT");
    assert_eq!(shown(&mut connection, "SELECT a FROM temp.t"), "'1'");
    assert_eq!(shown(&mut connection, SCHEMA), "'CREATE TABLE t (a)'");
    script(
        &mut connection,
        "DROP TABLE temp.t; CREATE TEMP TRIGGER d AFTER UPDATE ON t BEGIN DELETE FROM t; END",
    );
    assert_refused(&mut connection, &statement("a TEXT"), "TEMP triggers");
}

#[test]
fn a_full_text_index_keeps_the_terms_of_the_same_transaction() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts5(v); CREATE VIRTUAL TABLE g USING fts4(v);
         BEGIN; INSERT INTO f VALUES ('word'); INSERT INTO g VALUES ('word');
         ALTER TABLE t ALTER COLUMN a TO a TEXT;
         INSERT INTO f VALUES ('word'); INSERT INTO g VALUES ('word'); COMMIT",
    );
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM f('word')"), 2);
    assert_eq!(
        integer(&mut connection, "SELECT count(*) FROM g WHERE g MATCH 'word'"),
        2
    );
    assert_sound(&mut connection);
}

#[test]
fn a_deep_definition_is_refused_before_it_is_parsed() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (a)");
    let nested = |depth: usize| statement(&format!("a CHECK ({}1)", "~".repeat(depth)));
    assert_refused(&mut connection, &nested(200_000), "more than 4096 tokens");
    assert_eq!(error(&mut connection, &nested(4000)).kind(), Kind::Invalid);
    let error = error(&mut connection, &statement("a CHECK (CAST(a AS))"));
    assert_eq!(error.code(), Code::SqlParseError);
}
