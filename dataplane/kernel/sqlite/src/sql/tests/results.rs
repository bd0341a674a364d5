//! Tests of argument binding, result rows and error codes.

use super::fixture::{
    budget, error, integer, open_reader, open_writer, rows, run, script, text, writer, writer_with,
};
use crate::sql::{Args, Budget, Code, Kind, TransactionControl, Value};
use bytes::Bytes;
use rusqlite::ffi;
use std::time::Duration;

#[test]
fn every_storage_class_comes_back_as_it_went_in() {
    let (_, mut connection) = writer();
    let values = vec![
        Value::Null,
        Value::Integer(i64::MIN),
        Value::Real(1.5),
        text("zoë \u{1F980}"),
        Value::Blob(Bytes::from_static(b"\0\xff")),
        text(""),
        Value::Blob(Bytes::new()),
    ];
    let result = connection
        .execute(
            "SELECT ?, ?, ?, ?, ?, ?, ?",
            &Args::positional(values.clone()),
            true,
            &mut budget(),
        )
        .expect("runs");
    assert_eq!(result.rows, [values]);
}

#[test]
fn columns_have_names_and_declared_types() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a INTEGER PRIMARY KEY, b VARCHAR(10))",
    );
    let result = run(&mut connection, "SELECT a, b AS c, a+1 FROM t").expect("runs");
    let seen: Vec<_> = result
        .cols
        .iter()
        .map(|col| (col.name.as_str(), col.decltype.as_deref()))
        .collect();
    assert_eq!(
        seen,
        [("a", Some("INTEGER")), ("c", Some("VARCHAR(10)")), ("a+1", None)]
    );
}

#[test]
fn the_columns_of_a_write_are_counted_by_its_newest_schema() {
    let (_, mut connection) = writer();
    let insert = format!("INSERT INTO t VALUES (1) RETURNING a{}", ", a".repeat(99));
    let mut with_type_of = |bytes: usize| {
        let made = format!("DROP TABLE IF EXISTS t; CREATE TABLE t(a {})", "x".repeat(bytes));
        script(&mut connection, &made);
        let mut budget = Budget::lasting(Duration::from_secs(60), 100_000);
        let result = connection
            .execute(&insert, &Args::NONE, true, &mut budget)
            .expect("done");
        assert_eq!((result.cols.len(), result.rows.len()), (100, 1));
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
        let types = result.cols.iter().flat_map(|col| &col.decltype);
        (types.map(String::len).sum::<usize>(), budget.result_bytes_left())
    };
    let (_, left) = with_type_of(1);
    assert_eq!(with_type_of(501), (50_100, left - 50_000));
    assert_eq!(with_type_of(5000), (0, 0));
}

#[test]
fn counts_are_of_this_statement_only() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a INTEGER PRIMARY KEY)");
    let insert = run(&mut connection, "INSERT INTO t VALUES (5),(6),(7)").expect("runs");
    assert_eq!(
        (
            insert.affected_row_count,
            insert.last_insert_rowid,
            insert.rows_written
        ),
        (3, Some(7), 3)
    );
    let ddl = run(&mut connection, "CREATE TABLE u(a)").expect("runs");
    assert_eq!((ddl.affected_row_count, ddl.last_insert_rowid), (0, None));
    let update = run(&mut connection, "UPDATE t SET a=a+10 WHERE a>5").expect("runs");
    assert_eq!((update.affected_row_count, update.last_insert_rowid), (2, None));
    let select = run(&mut connection, "SELECT * FROM t").expect("runs");
    assert_eq!((select.affected_row_count, select.rows.len()), (0, 3));
    assert!(select.rows_read >= 3);
}

#[test]
fn rows_that_a_failed_run_has_read_count_for_no_other() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a); INSERT INTO t VALUES (1), (2), ('{')",
    );
    let sql = "SELECT json(a) FROM t";
    run(&mut connection, sql).expect_err("the last is no JSON");
    script(&mut connection, "DELETE FROM t");
    // As in libSQL, the look at an empty table counts as one row.
    assert_eq!(run(&mut connection, sql).expect("runs").rows_read, 1);
}

#[test]
fn rows_not_wanted_are_dropped_but_the_statement_runs() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let result = connection
        .execute(
            "INSERT INTO t VALUES (1),(2) RETURNING a",
            &Args::NONE,
            false,
            &mut budget(),
        )
        .expect("runs");
    assert!(result.rows.is_empty());
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 2);
}

#[test]
fn arguments_must_fit_the_parameters() {
    let (_, mut connection) = writer();
    let one = || vec![Value::Integer(1)];
    let named = |name: &str| vec![(name.to_owned(), Value::Integer(1))];
    let cases = [
        ("SELECT ?", Args::NONE, Code::ArgsInvalid),
        ("SELECT 1", Args::positional(one()), Code::ArgsInvalid),
        (
            "SELECT :a",
            Args {
                positional: vec![],
                named: named("b"),
            },
            Code::ArgsInvalid,
        ),
        (
            "SELECT ?",
            Args {
                positional: vec![],
                named: named("a"),
            },
            Code::ArgsInvalid,
        ),
        (
            "SELECT 1",
            Args {
                positional: vec![],
                named: named("a"),
            },
            Code::ArgsInvalid,
        ),
        (
            "SELECT :a",
            Args {
                positional: one(),
                named: named("a"),
            },
            Code::ArgsBothPositionalAndNamed,
        ),
    ];
    for (sql, args, code) in cases {
        let error = connection
            .execute(sql, &args, true, &mut budget())
            .expect_err(sql);
        assert_eq!(error.code(), code, "{sql} {args:?}");
    }
}

#[test]
fn named_arguments_are_found_with_and_without_prefix() {
    let (_, mut connection) = writer();
    for (sql, name) in [
        ("SELECT :a", "a"),
        ("SELECT :a", ":a"),
        ("SELECT @a", "a"),
        ("SELECT $a", "$a"),
    ] {
        let args = Args {
            positional: vec![],
            named: vec![(name.to_owned(), Value::Integer(3))],
        };
        let result = connection.execute(sql, &args, true, &mut budget()).expect(sql);
        assert_eq!(result.rows, [[Value::Integer(3)]]);
    }
}

#[test]
fn exactly_one_statement_is_executed() {
    let (_, mut connection) = writer();
    for sql in ["", "  ", "-- nothing", "/* nothing */ ;"] {
        assert_eq!(
            error(&mut connection, sql).code(),
            Code::SqlNoStatement,
            "{sql:?}"
        );
    }
    for sql in [
        "SELECT 1; SELECT 2",
        "SELECT 1; garbage",
        "SELECT 1; SELECT * FROM missing",
    ] {
        assert_eq!(
            error(&mut connection, sql).code(),
            Code::SqlManyStatements,
            "{sql:?}"
        );
    }
    assert_eq!(integer(&mut connection, "SELECT 1; -- and a comment"), 1);
}

#[test]
fn a_syntax_error_says_where_it_is() {
    let (_, mut connection) = writer();
    let error = error(&mut connection, "SELECT 1 FRM t");
    assert_eq!(
        (error.code(), error.code().name()),
        (Code::SqlParseError, "SQL_PARSE_ERROR")
    );
    assert_eq!(error.offset(), Some(13));
}

#[test]
fn a_prepare_error_has_one_code_wherever_it_occurs() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    for sql in [
        "SELECT",
        "SELECT 1 FROM",
        "INSERT INTO t VALUES (1",
        "SELECT 'open",
        "SELEC 1",
        "SELECT missing FROM t",
        "SELECT * FROM missing",
        "SELECT missing()",
        "INSERT INTO t VALUES (1, 2)",
        "CREATE TABLE t(a)",
    ] {
        let executed = error(&mut connection, sql);
        let described = connection.describe(sql, &mut budget()).expect_err(sql);
        let scripted = connection.sequence(sql, &mut budget()).expect_err(sql);
        for error in [executed, described, scripted] {
            assert_eq!(error.code(), Code::SqlParseError, "{sql}: {error}");
            assert_eq!(error.extended_name(), Some("SQLITE_ERROR"), "{sql}");
        }
    }
    let when_it_runs = error(&mut connection, "SELECT json('{')");
    assert_eq!(when_it_runs.code(), Code::Sqlite(ffi::SQLITE_ERROR));
}

#[test]
fn sqlite_codes_have_names() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a UNIQUE NOT NULL, b CHECK (b > 0)); INSERT INTO t VALUES (1, 1)",
    );
    for (sql, extended) in [
        ("INSERT INTO t VALUES (1, 1)", "SQLITE_CONSTRAINT_UNIQUE"),
        ("INSERT INTO t VALUES (NULL, 1)", "SQLITE_CONSTRAINT_NOTNULL"),
        ("INSERT INTO t VALUES (2, 0)", "SQLITE_CONSTRAINT_CHECK"),
    ] {
        let error = error(&mut connection, sql);
        assert_eq!(
            (error.code().name(), error.extended_name()),
            ("SQLITE_CONSTRAINT", Some(extended))
        );
        assert_eq!(error.kind(), Kind::Constraint);
    }
}

#[test]
fn describe_runs_nothing() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a INT)");
    let description = connection
        .describe("INSERT INTO t VALUES (:x) RETURNING a", &mut budget())
        .expect("describes");
    assert!(!description.is_readonly && !description.is_explain);
    assert_eq!(description.params[0].name.as_deref(), Some(":x"));
    assert_eq!(description.cols[0].decltype.as_deref(), Some("INT"));
    assert!(
        connection
            .describe("EXPLAIN SELECT 1", &mut budget())
            .expect("describes")
            .is_explain
    );
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
}

#[test]
fn classify_says_what_sqlite_says() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    for (sql, writes, transaction, touches) in [
        ("SELECT * FROM t", false, None, false),
        (
            "WITH x AS (SELECT 1) INSERT INTO t SELECT * FROM x",
            true,
            None,
            false,
        ),
        ("BEGIN", false, Some(TransactionControl::Begin), false),
        ("BEGIN IMMEDIATE", true, Some(TransactionControl::Begin), false),
        ("END", false, Some(TransactionControl::Commit), false),
        ("ROLLBACK", false, Some(TransactionControl::Rollback), false),
        ("SAVEPOINT a", false, Some(TransactionControl::Savepoint), false),
        ("VACUUM", true, None, false),
        ("SELECT last_insert_rowid()", false, None, true),
        ("PRAGMA foreign_keys", false, None, false),
        ("PRAGMA foreign_keys=on", false, None, true),
        ("PRAGMA table_info(t)", false, None, false),
        ("CREATE TEMP TABLE x(a)", true, None, true),
    ] {
        // Twice: the second comes from the cache of statements.
        for _ in 0..2 {
            let seen = connection.classify(sql, &budget()).expect(sql);
            assert_eq!(
                (seen.writes, seen.transaction, seen.touches_connection),
                (writes, transaction, touches),
                "{sql}"
            );
        }
    }
    assert!(!connection.is_marked());
}

#[test]
fn a_statement_that_changes_connection_state_marks_it() {
    for sql in [
        "PRAGMA foreign_keys=on",
        "PRAGMA recursive_triggers=1",
        "PRAGMA data_version",
        "SELECT * FROM pragma_data_version",
        "CREATE TEMP TABLE x(a)",
        "CREATE VIRTUAL TABLE temp.x USING fts5vocab(main, docs, row)",
    ] {
        let (_, mut connection) = writer();
        rows(&mut connection, "SELECT 1");
        rows(&mut connection, "PRAGMA busy_timeout=5000");
        assert!(!connection.is_marked());
        rows(&mut connection, sql);
        assert!(connection.is_marked(), "{sql}");
    }
}

#[test]
fn a_full_text_search_marks_nothing() {
    let (memory, mut writer) = writer();
    script(
        &mut writer,
        "CREATE VIRTUAL TABLE f USING fts5 (x); INSERT INTO f VALUES ('a')",
    );
    // Not the one that made the table: it has prepared what changes FTS5's settings, and would do so unseen.
    for mut connection in [open_reader(&memory), super::fixture::open_writer(&memory)] {
        assert_eq!(integer(&mut connection, "SELECT rowid FROM f ('a')"), 1);
        assert!(!connection.is_marked());
    }
}

#[test]
fn a_statement_kept_in_the_cache_still_marks() {
    let (_, mut connection) = writer();
    let sql = "CREATE TEMP TABLE IF NOT EXISTS x(a)";
    connection.describe(sql, &mut budget()).expect("describes");
    assert!(!connection.is_marked());
    rows(&mut connection, sql);
    assert!(connection.is_marked());
}

#[test]
fn the_counters_begin_anew_with_each_user_and_asking_leaves_no_mark() {
    const ASKED: &str = "SELECT last_insert_rowid(), changes(), total_changes()";
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a); INSERT INTO t VALUES (1), (2)",
    );
    assert_eq!(
        rows(&mut connection, ASKED),
        [[Value::Integer(2), Value::Integer(2), Value::Integer(2)]]
    );
    connection.begin_unit();
    assert_eq!(
        rows(&mut connection, ASKED),
        [[Value::Integer(0), Value::Integer(0), Value::Integer(0)]]
    );
    script(&mut connection, "INSERT INTO t VALUES (3)");
    assert_eq!(
        rows(&mut connection, ASKED),
        [[Value::Integer(3), Value::Integer(1), Value::Integer(1)]]
    );
    assert!(!connection.is_marked());
}

#[test]
fn results_follow_a_change_of_the_schema() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a); INSERT INTO t VALUES (1)");
    rows(&mut connection, "SELECT * FROM t");
    script(&mut connection, "ALTER TABLE t ADD COLUMN b DEFAULT 2");
    let result = run(&mut connection, "SELECT * FROM t").expect("runs");
    assert_eq!(result.cols.len(), 2);
    assert_eq!(result.rows, [[Value::Integer(1), Value::Integer(2)]]);
}

#[test]
fn facts_of_more_statements_than_the_cache_holds_stay_right() {
    let (_, mut connection) = writer_with(|limits| limits.cached_statements = 2);
    for round in 0..3 {
        for n in 0..20 {
            let touches = n % 2 == 0;
            let function = if touches { "changes()" } else { "abs(1)" };
            let seen = connection
                .classify(&format!("SELECT {n}, {function}"), &budget())
                .expect("classifies");
            assert_eq!(seen.touches_connection, touches, "round {round}, {n}");
        }
    }
}

#[test]
fn a_reader_may_not_write() {
    let (memory, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let mut reader = open_reader(&memory);
    let error = error(&mut reader, "INSERT INTO t VALUES (1)");
    assert_eq!(
        (error.code(), error.kind()),
        (Code::Sqlite(ffi::SQLITE_READONLY), Kind::ReadOnly)
    );
}

#[test]
fn describing_a_pragma_does_not_set_it() {
    let (_, mut connection) = writer();
    for _ in 0..2 {
        connection
            .classify("PRAGMA foreign_keys=off", &budget())
            .expect("classifies");
        connection
            .describe("PRAGMA synchronous=EXTRA", &mut budget())
            .expect("describes");
        connection
            .describe("PRAGMA page_size=512", &mut budget())
            .expect("describes");
        assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1);
        assert_eq!(integer(&mut connection, "PRAGMA synchronous"), 2);
        assert_eq!(integer(&mut connection, "PRAGMA page_size"), 4096);
    }
    assert!(!connection.is_marked());
}

#[test]
fn a_pragma_is_set_each_time_it_runs() {
    let (_, mut connection) = writer();
    for _ in 0..3 {
        for on in [1, 0] {
            connection
                .classify("PRAGMA foreign_keys=1", &budget())
                .expect("classifies");
            rows(&mut connection, &format!("PRAGMA foreign_keys={on}"));
            assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), on);
            rows(&mut connection, &format!("PRAGMA cache_size=-{}", 100 + on));
            assert_eq!(integer(&mut connection, "PRAGMA cache_size"), -100 - on);
        }
    }
}

#[test]
fn a_pragma_before_a_refused_statement_marks_the_connection() {
    let (_, mut connection) = writer();
    assert_eq!(
        error(&mut connection, "PRAGMA foreign_keys=off; SELECT 1").code(),
        Code::SqlManyStatements
    );
    assert!(connection.is_marked() || integer(&mut connection, "PRAGMA foreign_keys") == 1);
}

/// What applications bring along that were written for libSQL's server.
#[test]
fn foreign_keys_hold_and_texts_may_have_double_quotes() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        r#"CREATE TABLE author (id INTEGER PRIMARY KEY, role TEXT CHECK (role IN ("admin", "guest")));
           CREATE TABLE post (id INTEGER PRIMARY KEY, author REFERENCES author ON DELETE CASCADE);
           INSERT INTO author VALUES (1, "admin"); INSERT INTO post VALUES (1, 1)"#,
    );
    let orphan = error(&mut connection, "INSERT INTO post VALUES (2, 9)");
    assert_eq!(orphan.kind(), Kind::Constraint);
    assert_eq!(
        integer(
            &mut connection,
            r#"SELECT count(*) FROM author WHERE role = "admin""#
        ),
        1
    );
    rows(&mut connection, "DELETE FROM author");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM post"), 0);
}

#[test]
fn a_plan_can_be_asked_for_without_arguments() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (v)");
    for sql in [
        "EXPLAIN QUERY PLAN SELECT * FROM t WHERE v = ?",
        "EXPLAIN INSERT INTO t VALUES (:v)",
    ] {
        assert!(!rows(&mut connection, sql).is_empty(), "{sql}");
    }
    assert_eq!(
        error(&mut connection, "SELECT * FROM t WHERE v = ?").code(),
        Code::ArgsInvalid
    );
}

#[test]
fn a_declared_type_that_sqlite_has_broken_is_left_out() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (a [x] é)");
    for sql in ["INSERT INTO t VALUES (1) RETURNING a", "SELECT a FROM t"] {
        let result = run(&mut connection, sql).expect("it runs");
        assert_eq!((result.cols[0].name.as_str(), result.rows.len()), ("a", 1));
    }
}

#[test]
fn a_modules_internal_writes_are_not_affected_rows() {
    let (_, mut connection) = writer();
    for (sql, affected) in [
        ("CREATE VIRTUAL TABLE f USING fts5(x)", 0),
        ("BEGIN", 0),
        ("INSERT INTO f VALUES ('a'), ('b')", 2),
        ("SAVEPOINT s", 0),
        ("INSERT INTO f VALUES ('c')", 1),
        ("SELECT * FROM f WHERE f MATCH 'c'", 0),
        ("DELETE FROM f WHERE rowid < 3", 2),
        ("COMMIT", 0),
        ("ALTER TABLE f RENAME TO g", 0),
        ("DROP TABLE g", 0),
    ] {
        let result = run(&mut connection, sql).expect("it runs");
        assert_eq!(result.affected_row_count, affected, "{sql}");
        assert_eq!(
            result.last_insert_rowid.is_some(),
            sql.starts_with("INSERT"),
            "{sql}"
        );
    }
}

#[test]
fn the_first_write_of_a_connection_to_a_virtual_table_counts_its_rows() {
    for module in ["fts5", "fts4", "rtree"] {
        let (memory, mut first) = writer();
        script(
            &mut first,
            &format!("CREATE VIRTUAL TABLE v USING {module}(id, a, b); ANALYZE"),
        );
        for (sql, affected) in [
            ("INSERT INTO v VALUES (1, 2, 3), (4, 5, 6)", 2),
            ("UPDATE v SET b = 7 WHERE id = 4", 1),
            (
                "WITH RECURSIVE n(i) AS (VALUES (8) UNION SELECT 9 FROM n) INSERT INTO v SELECT i, i, i FROM n",
                2,
            ),
            ("DELETE FROM v", 4),
        ] {
            let result = run(&mut open_writer(&memory), sql).expect("it runs");
            assert_eq!(result.affected_row_count, affected, "{module}: {sql}");
        }
    }
}

#[test]
fn a_full_text_index_that_others_wrote_is_not_called_corrupt() {
    let (memory, mut writer) = writer();
    script(
        &mut writer,
        "CREATE VIRTUAL TABLE f USING fts5(x); INSERT INTO f VALUES ('a')",
    );
    let mut checker = open_reader(&memory);
    script(&mut checker, "CREATE TEMP TABLE said (x)");
    const IN_A_SCRIPT: &str = "INSERT INTO temp.said SELECT * FROM pragma_integrity_check";
    let checks = [
        "PRAGMA integrity_check",
        "PRAGMA Quick_Check(f)",
        "SELECT * FROM pragma_integrity_check",
        "SELECT * FROM Pragma_Quick_Check('f')",
        IN_A_SCRIPT,
    ];
    for (check, begin) in checks
        .into_iter()
        .flat_map(|check| ["", "BEGIN", ""].map(|begin| (check, begin)))
    {
        assert_eq!(
            integer(&mut checker, "SELECT count(*) FROM f WHERE f MATCH 'a'"),
            1
        );
        script(
            &mut writer,
            "INSERT INTO f VALUES ('b'); INSERT INTO f (f) VALUES ('optimize')",
        );
        script(&mut checker, begin);
        let said = match check {
            IN_A_SCRIPT => {
                script(&mut checker, check);
                rows(&mut checker, "DELETE FROM said RETURNING x")
            }
            _ => rows(&mut checker, check),
        };
        assert_eq!(said, [[text("ok")]], "{begin}: {check}");
        checker.rollback();
    }
}

#[test]
fn a_connection_keeps_few_long_texts() {
    let (_, mut connection) = writer();
    let comment = "x".repeat(16_000);
    for number in 0..100 {
        rows(&mut connection, &format!("SELECT /*{comment}*/ {number}"));
        let kept: usize = connection.facts.borrow().keys().map(|text| text.len()).sum();
        assert!(kept < 300_000, "{kept} bytes");
    }
}

#[test]
fn a_connection_keeps_few_large_programs() {
    let (_, mut connection) = writer();
    let ask_all = |connection: &mut crate::sql::Connection| {
        for number in 0..20 {
            rows(connection, &format!("SELECT {number}, x FROM v LIMIT 0"));
            let kept = connection.memory_used();
            assert!(kept < 3 << 20, "{kept} bytes");
        }
    };
    script(&mut connection, "CREATE VIEW v (x) AS SELECT 1");
    ask_all(&mut connection);
    // Each level has the one below twice.
    let mut large = format!(
        "c0 (x) AS NOT MATERIALIZED (SELECT 1 IN (random(){}))",
        ", 1".repeat(200)
    );
    for level in 1..=5 {
        let below = format!("(SELECT x FROM c{})", level - 1);
        large += &format!(", c{level} (x) AS NOT MATERIALIZED (SELECT {below} + {below})");
    }
    script(
        &mut connection,
        &format!("DROP VIEW v; CREATE VIEW v AS WITH {large} SELECT x FROM c5"),
    );
    ask_all(&mut connection);
}

#[test]
fn a_connection_keeps_no_long_message() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)",
    );
    for _ in 0..2 {
        error(
            &mut connection,
            "SELECT json_extract('{}', printf('%.*c', 3000000, 'x'))",
        );
        let kept = connection.memory_used();
        assert!(kept < 1 << 20, "{kept} bytes");
    }
    script(&mut connection, "COMMIT");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
}
