//! Hostile SQL ends in a typed error and leaves the connection usable.

use super::fixture::{
    assert_sound, budget, error, integer, open_reader, rows, run, script, writer, writer_with,
};
use crate::sql::budget::GRACE;
use crate::sql::{Args, Budget, Code, Connection, Error, Kind, Value, compile_options};
use orion_core::clock::{thread_time, work_for};
use rusqlite::ffi;
use std::time::{Duration, Instant};

const ENDLESS: &str =
    "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n";

/// Texts for a full-text index, each with a term of its own.
const WORDS: &str = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n LIMIT 4000)
    SELECT 'a ' || hex(randomblob(20)) FROM n";

#[test]
fn an_endless_statement_ends_at_its_deadline() {
    let (_, mut connection) = writer();
    let mut short = Budget::lasting(Duration::from_millis(50), 1000);
    let began = Instant::now();
    let error = connection
        .execute(ENDLESS, &Args::NONE, true, &mut short)
        .expect_err("ends");
    assert_eq!(
        (error.code(), error.kind()),
        (Code::Sqlite(ffi::SQLITE_INTERRUPT), Kind::Deadline)
    );
    assert!(began.elapsed() < Duration::from_secs(5));
    assert_eq!(integer(&mut connection, "SELECT 1"), 1);
}

#[test]
fn short_statements_do_not_begin_after_their_time() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (v); PRAGMA foreign_keys = OFF");
    let mut late = |sql: &str| {
        let over = &mut Budget::lasting(Duration::ZERO, 1000);
        let ran = connection.execute(sql, &Args::NONE, true, over);
        ran.err().map(|error| error.kind())
    };
    for sql in ["SELECT 1", "INSERT INTO t VALUES (1)", "PRAGMA user_version = 1"] {
        assert_eq!(late(sql), Some(Kind::Deadline), "{sql}");
    }
    let pragmas = ["PRAGMA foreign_keys = ON", "PRAGMA busy_timeout = 5"];
    for sql in ["BEGIN", "COMMIT", "BEGIN", "ROLLBACK"]
        .into_iter()
        .chain(pragmas)
    {
        assert_eq!(late(sql), None, "{sql}");
    }
    let over = &mut Budget::lasting(Duration::ZERO, 1000);
    let ended = connection.sequence("SELECT 1; SELECT 2", over);
    assert_eq!(ended.expect_err("its time is over").kind(), Kind::Deadline);
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
    assert_eq!(integer(&mut connection, "PRAGMA user_version"), 0);
    assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1);
}

#[test]
fn no_text_is_parsed_after_the_grace_period() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (v); BEGIN; INSERT INTO t VALUES (1)",
    );
    let now = Instant::now();
    let over = &mut Budget::new(now - 60 * GRACE, 1000);
    assert!(
        !over.is_past_grace(now - GRACE),
        "it counts from the first that is late"
    );
    for sql in ["SELEC", "SAVEPOINT s", "COMMIT"] {
        let errors = [
            connection.classify(sql, over).err(),
            connection.execute(sql, &Args::NONE, true, over).err(),
            connection.sequence(sql, over).err(),
        ];
        let kinds = errors.map(|error| error.map(|error| error.kind()));
        assert_eq!(kinds, [Some(Kind::Deadline); 3], "{sql}");
    }
    error(&mut connection, "INSERT INTO t VALUES (2)");
    error(&mut connection, "COMMIT");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
}

#[test]
fn a_script_that_passes_the_grace_says_what_it_did() {
    for (rest, expected) in [
        ("-- no more", None),
        ("PRAGMA foreign_keys = OFF", Some(Kind::Deadline)),
    ] {
        let (memory, mut connection) = writer();
        script(
            &mut connection,
            "CREATE TABLE t (v); BEGIN; INSERT INTO t VALUES (1)",
        );
        memory.before_next_commit(|| work_for(GRACE));
        let over = &mut Budget::lasting(Duration::ZERO, 1000);
        let ran = connection.sequence(&format!("COMMIT; {rest}"), over);
        assert_eq!(ran.err().map(|error| error.kind()), expected, "{rest}");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1, "{rest}");
        assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1, "{rest}");
    }
}

#[test]
fn a_statement_has_a_time_of_its_own() {
    let (_, mut connection) = writer_with(|limits| limits.statement_time = Duration::from_millis(50));
    assert_eq!(error(&mut connection, ENDLESS).kind(), Kind::Deadline);
}

#[test]
fn an_interrupt_from_another_thread_ends_the_statement() {
    let (_, mut connection) = writer();
    let handle = connection.interrupt_handle();
    let other = std::thread::spawn(move || handle.interrupt());
    // Whenever it comes: what has not begun does not begin.
    for sql in [ENDLESS, "SELECT 1"] {
        let error = error(&mut connection, sql);
        assert_eq!(
            (error.code().name(), error.kind()),
            ("SQLITE_INTERRUPT", Kind::Interrupted)
        );
    }
    other.join().expect("joins");
    connection.clear_interrupt();
    assert_eq!(integer(&mut connection, "SELECT 1"), 1);
}

#[test]
fn a_result_larger_than_its_budget_is_refused() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let mut small = Budget::lasting(Duration::from_secs(5), 10_000);
    for sql in [
        "SELECT zeroblob(20000)",
        "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n) SELECT i FROM n",
    ] {
        let error = connection
            .execute(sql, &Args::NONE, true, &mut small)
            .expect_err(sql);
        assert_eq!(
            (error.code().name(), error.kind()),
            ("RESPONSE_TOO_LARGE", Kind::TooLarge)
        );
    }
}

#[test]
fn a_write_whose_result_is_too_large_changes_nothing() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let mut small = Budget::lasting(Duration::from_secs(5), 100);
    let sql = "INSERT INTO t VALUES (zeroblob(90)),(2),(3) RETURNING a";
    let error = connection
        .execute(sql, &Args::NONE, true, &mut small)
        .expect_err(sql);
    assert_eq!(error.code(), Code::ResponseTooLarge);
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
    assert_eq!(integer(&mut connection, "SELECT 1"), 1);
}

#[test]
fn names_and_types_of_columns_are_part_of_a_result() {
    let (_, mut connection) = writer();
    let long = "x".repeat(200);
    script(&mut connection, &format!("CREATE TABLE t(a {long})"));
    for sql in [
        format!("SELECT 1 AS {long}"),
        "SELECT a FROM t".to_owned(),
        format!("INSERT INTO t VALUES (1) RETURNING a AS {long}"),
    ] {
        for want_rows in [true, false] {
            let mut small = Budget::lasting(Duration::from_secs(5), 100);
            let error = connection
                .execute(&sql, &Args::NONE, want_rows, &mut small)
                .expect_err(&sql);
            assert_eq!(error.code(), Code::ResponseTooLarge, "{sql}");
        }
        let mut small = Budget::lasting(Duration::from_secs(5), 100);
        let described = connection.describe(&sql, &mut small).expect_err(&sql);
        assert_eq!(described.code(), Code::ResponseTooLarge, "{sql}");
    }
    assert_eq!(
        integer(&mut connection, "SELECT count(*) FROM t"),
        0,
        "what was refused was not done"
    );
}

#[test]
fn a_script_gives_no_columns_and_pays_for_none() {
    let (_, mut connection) = writer();
    let mut small = Budget::lasting(Duration::from_secs(5), 100);
    let many = "SELECT 1 AS one;".repeat(100);
    connection.sequence(&many, &mut small).expect("it runs");
}

#[test]
fn descriptions_have_limits_too() {
    let (_, mut connection) = writer();
    let mut small = Budget::lasting(Duration::from_secs(5), 10_000);
    let error = connection
        .describe("SELECT ?1000", &mut small)
        .expect_err("a thousand parameters");
    assert_eq!(error.code(), Code::ResponseTooLarge);
    let error = connection
        .describe("SELECT 1", &mut Budget::lasting(Duration::ZERO, 10_000))
        .expect_err("too late");
    assert_eq!(error.kind(), Kind::Deadline);
    connection.describe("SELECT 1", &mut budget()).expect("in time");
}

#[test]
fn values_have_a_largest_size() {
    let (_, mut connection) = writer_with(|limits| limits.value_bytes = 1 << 20);
    for sql in [
        "SELECT length(randomblob(4000000000))",
        "SELECT hex(zeroblob(4000000000))",
        "SELECT zeroblob(4000000000)",
        "SELECT printf('%.*c', 2000000000, 'x')",
        "SELECT replace(hex(zeroblob(1000)), '0', hex(zeroblob(10000)))",
        "SELECT group_concat(hex(zeroblob(1000))) FROM
            (WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<10000) SELECT i FROM n)",
        "SELECT json_group_array(hex(zeroblob(1000))) FROM
            (WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<10000) SELECT i FROM n)",
    ] {
        let error = error(&mut connection, sql);
        assert_eq!(
            (error.code().name(), error.kind()),
            ("SQLITE_TOOBIG", Kind::TooLarge),
            "{sql}"
        );
    }
    let blob = Value::Blob(vec![0; 2 << 20].into());
    let error = connection
        .execute("SELECT ?", &Args::positional(vec![blob]), true, &mut budget())
        .expect_err("too large");
    assert_eq!(error.code().name(), "SQLITE_TOOBIG");
}

#[test]
fn limits_lie_above_the_patterns_and_argument_lists_that_applications_send() {
    let (_, mut connection) = writer();
    let text = "日本語".repeat(1000);
    assert_eq!(
        integer(&mut connection, &format!("SELECT 'a{text}b' LIKE '%{text}%'")),
        1
    );
    let arguments = vec!["1"; 1000].join(",");
    assert_eq!(
        integer(
            &mut connection,
            &format!("SELECT json_array_length(json_array({arguments}))")
        ),
        1000
    );
}

#[test]
fn deep_and_long_sql_is_refused() {
    let (_, mut connection) = writer();
    let deep = format!("SELECT {}1{}", "(1+".repeat(5000), ")".repeat(5000));
    let nested = format!("{}SELECT 1{}", "SELECT * FROM (".repeat(3000), ")".repeat(3000));
    let wide = format!("SELECT 1{}", ",1".repeat(3000));
    let union = format!("SELECT 1{}", " UNION ALL SELECT 1".repeat(1000));
    for sql in [deep, nested, wide, union] {
        assert_eq!(
            error(&mut connection, &sql).kind(),
            Kind::Invalid,
            "{}",
            &sql[..40]
        );
    }
    let long = format!("SELECT '{}'", "x".repeat(33 << 20));
    let refused = run(&mut connection, &long).map(drop);
    assert!(refused.is_err_and(|error| error.code().name() == "SQLITE_TOOBIG"));
    script(
        &mut connection,
        "PRAGMA recursive_triggers=on; CREATE TABLE t(a);
         CREATE TRIGGER tr AFTER INSERT ON t BEGIN INSERT INTO t VALUES (new.a + 1); END",
    );
    error(&mut connection, "INSERT INTO t VALUES (1)");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
}

#[test]
fn a_transaction_has_a_largest_size() {
    let (memory, mut connection) = writer_with(|limits| limits.transaction_bytes = 1 << 20);
    script(&mut connection, "CREATE TABLE t(a); INSERT INTO t VALUES (1)");
    let endless = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n) INSERT INTO t SELECT randomblob(2000) FROM n";
    for begin in ["SELECT 1", "BEGIN"] {
        script(&mut connection, begin);
        let error = error(&mut connection, endless);
        assert_eq!(
            (error.code().name(), error.kind()),
            ("SQLITE_FULL", Kind::TooLarge),
            "{error:?}"
        );
        assert!(connection.is_autocommit());
        connection.rollback();
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
    }
    assert!(connection.memory_used() < 8 << 20);
    // In few steps of the virtual machine: only the commit can see it.
    let error = error(&mut connection, "INSERT INTO t VALUES (randomblob(2000000))");
    assert_eq!(
        (error.code().name(), error.kind()),
        ("SQLITE_FULL", Kind::TooLarge)
    );
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
    assert!(memory.extent().page_count < 10);
    assert_sound(&mut connection);
}

#[test]
fn temporary_files_have_a_quota_that_is_given_back() {
    let (_, mut connection) = writer_with(|limits| limits.temp_bytes = 1 << 30);
    let quota = connection.options().temp.quota.clone();
    let sort = "SELECT count(*) FROM (SELECT DISTINCT randomblob(1000) FROM
        (WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<20000) SELECT i FROM n))";
    assert_eq!(integer(&mut connection, sort), 20_000);
    assert_eq!(quota.used(), 0);
    script(&mut connection, "CREATE TEMP TABLE t(a)");
    let fill = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<20000) INSERT INTO t SELECT randomblob(1000) FROM n";
    run(&mut connection, fill).expect("fits");
    assert!(quota.used() > 0);
    drop(connection);
    assert_eq!(quota.used(), 0);
}

#[test]
fn a_temporary_file_over_its_quota_is_refused() {
    let memory = crate::vfs::memory::Memory::new();
    let mut options = crate::sql::Options::new(crate::sql::Role::Writer);
    let parent = crate::vfs::Quota::new(1 << 20, None);
    options = options.with_temp_parent(&parent);
    let mut connection = crate::sql::Connection::open(memory.writer(), options).expect("opens");
    script(&mut connection, "CREATE TEMP TABLE t(a)");
    let fill = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<20000) INSERT INTO t SELECT randomblob(1000) FROM n";
    let error = error(&mut connection, fill);
    assert_eq!(
        (error.code().name(), error.kind()),
        ("SQLITE_FULL", Kind::TooLarge)
    );
    assert_eq!(rows(&mut connection, "SELECT 1").len(), 1);
    drop(connection);
    assert_eq!(parent.used(), 0);
}

/// The heap is limited only if nothing used SQLite before, and other tests of this process do: so this runs
/// in a process of its own, which `the_heap_of_a_connection_is_limited` starts.
#[test]
#[ignore = "started by the_heap_of_a_connection_is_limited"]
fn heap_limit_in_a_child_process() {
    compile_options::check().expect("nothing used SQLite before");
    let (_, mut connection) = writer_with(|limits| limits.heap_bytes = 20 << 20);
    script(&mut connection, "CREATE TABLE t(a); INSERT INTO t VALUES (1)");
    let values = vec!["randomblob(1000000)"; 200].join(",");
    let many = &format!(
        "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<50) \
         INSERT INTO t SELECT iif(i < 50, i, max({})) FROM n",
        ["randomblob(1000000)"; 50].join(",")
    );
    for sql in [format!("SELECT {values}"), many.to_owned()] {
        let error = error(&mut connection, &sql);
        assert_eq!(
            (error.code().name(), error.kind()),
            ("SQLITE_NOMEM", Kind::TooLarge),
            "{error:?}"
        );
        assert!(connection.is_autocommit());
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
        assert!(
            connection.memory_used() < 10 << 20,
            "{}",
            connection.memory_used()
        );
    }
    script(&mut connection, "BEGIN; INSERT INTO t VALUES (2)");
    error(&mut connection, many);
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 2);
    connection.rollback();
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
    assert_sound(&mut connection);
}

#[test]
fn the_heap_of_a_connection_is_limited() {
    let program = std::env::current_exe().expect("the test's own program");
    let output = std::process::Command::new(program)
        .args([
            "--exact",
            "sql::tests::limits::heap_limit_in_a_child_process",
            "--ignored",
        ])
        .output()
        .expect("runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
}

#[test]
fn a_statement_that_may_take_long_in_one_call_does_not_run_inline() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (v CHECK (v NOT LIKE '%x%')); CREATE TABLE n (v);
         CREATE TABLE g (v, p, m AS (v GLOB p)); INSERT INTO g VALUES ('aaaa', '*aaaaaaaaaaaaaaaab')",
    );
    let far = || Some(Instant::now() + Duration::from_secs(60));
    for sql in [
        "SELECT json_patch('{}', '{\"a\":1}')",
        "SELECT 'aaa' LIKE '%a%b'",
        "SELECT length(zeroblob(20000))",
        "INSERT INTO t VALUES (zeroblob(20000))",
        "INSERT INTO n VALUES (zeroblob(20000))",
        "SELECT m FROM g",
    ] {
        connection.set_inline(far());
        error(&mut connection, sql);
        assert!(connection.take_needs_blocking(), "{sql}");
        connection.set_inline(None);
        connection.rollback();
        run(&mut connection, sql).expect("with patience it runs");
    }
    let long = format!("VALUES (1){}", ",(1)".repeat(5000));
    connection.set_inline(far());
    error(&mut connection, &long);
    assert!(connection.take_needs_blocking(), "to run");
    let budget = &mut Budget::lasting(Duration::from_secs(60), u64::MAX);
    assert!(connection.sequence(&long, budget).is_err());
    assert!(connection.take_needs_blocking(), "as a script");
    assert!(connection.classify(&long, budget).is_err() && connection.take_needs_blocking());
    assert!(connection.describe(&long, budget).is_err() && connection.take_needs_blocking());
    connection.set_inline(None);
    run(&mut connection, &long).expect("with patience it runs");
    connection.set_inline(far());
    for sql in [
        "SELECT length(v) FROM n WHERE length(v) < 100",
        "SELECT instr(zeroblob(40), x'01'), replace('aaa', 'ab', 'c')",
        "SELECT json_extract('{\"a\":1}', '$.a')",
        "INSERT INTO n VALUES (zeroblob(2000))",
    ] {
        run(&mut connection, sql).expect("it is brief");
    }
}

#[test]
fn a_statement_that_fails_before_it_runs_has_a_time_limit_too() {
    let (_, mut connection) = writer();
    let padded = format!("{} SELECT ?", " ".repeat(20_000));
    for (sql, left) in [("SELECT ?", 0), ("SELEC", 0), (&padded, 60)] {
        connection.set_inline(Some(Instant::now() + Duration::from_secs(left)));
        error(&mut connection, sql);
        assert!(connection.take_needs_blocking(), "{sql:.20}");
    }
    connection.set_inline(None);
    let over = &mut Budget::lasting(Duration::ZERO, u64::MAX);
    let late = connection.execute(&padded, &Args::NONE, true, over);
    assert_eq!(late.expect_err("its time is over").kind(), Kind::Deadline);
}

#[test]
fn a_write_that_times_out_rolls_back_its_transaction() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (v)");
    let padded = format!("{} INSERT INTO t VALUES (2)", " ".repeat(20_000));
    let short = padded.trim();
    let behind_a_read = format!("SELECT 1; {short}");
    for (sql, is_script) in [
        (&*padded, false),
        (&*padded, true),
        (short, false),
        (short, true),
        (&*behind_a_read, true),
    ] {
        script(&mut connection, "BEGIN; INSERT INTO t VALUES (1)");
        let over = &mut Budget::lasting(Duration::ZERO, u64::MAX);
        let late = match is_script {
            true => connection.sequence(sql, over),
            false => connection.execute(sql, &Args::NONE, true, over).map(drop),
        };
        assert_eq!(late.expect_err("its time is over").kind(), Kind::Deadline);
        error(&mut connection, "INSERT INTO t VALUES (3)");
        error(&mut connection, "COMMIT");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
    }
}

/// So many common table expressions, each `step` of the one before (`@`).
fn nested(levels: usize, step: &str) -> String {
    let level = |level: usize| {
        format!(
            ", a{} AS ({})",
            level + 1,
            step.replace('@', &format!("a{level}"))
        )
    };
    let all: String = (0..levels).map(level).collect();
    format!("WITH a0 AS (SELECT key x FROM json_each(1)){all} SELECT x FROM a{levels}")
}

#[test]
fn too_deep_nesting_is_an_error() {
    let sum = format!("SELECT x{} x FROM @", "+1".repeat(900));
    let union = format!("SELECT x FROM @{}", " UNION ALL SELECT 1".repeat(450));
    // On this thread, whose stack is that of an event loop.
    let (memory, _) = writer();
    let mut reader = open_reader(&memory);
    reader.set_inline(Some(Instant::now() + Duration::from_secs(60)));
    error(&mut reader, &nested(8, &sum));
    assert!(reader.take_needs_blocking());

    let patient = move || {
        let (_, mut connection) = writer();
        for sql in [nested(100, &sum), nested(100, &union)] {
            assert_eq!(error(&mut connection, &sql).kind(), Kind::TooLarge);
        }
        assert_eq!(rows(&mut connection, &nested(1, &sum)).len(), 1);
    };
    let thread = std::thread::Builder::new().stack_size(crate::vfs::STACK_BYTES);
    thread.spawn(patient).expect("a thread").join().expect("no panic");
}

/// Each level doubles what SQLite makes of it.
const DOUBLE: &str = "SELECT x + x x FROM @";

#[test]
fn a_short_statement_that_is_slow_to_prepare_does_not_run_inline() {
    let (memory, _) = writer();
    let mut reader = open_reader(&memory);
    let sql = nested(16, DOUBLE);
    reader.set_inline(Some(Instant::now() + Duration::from_millis(1)));
    assert!(reader.classify(&sql, &budget()).is_err() && reader.take_needs_blocking());
    reader.set_inline(None);
    reader.classify(&sql, &budget()).expect("it compiles");
}

#[test]
fn a_full_text_index_is_not_called_damaged_when_time_is_over() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE f USING fts4(x); CREATE VIRTUAL TABLE terms USING fts4aux(f)",
    );

    for _ in 0..8 {
        script(&mut connection, &format!("INSERT INTO f {WORDS}"));
    }
    for sql in [
        "INSERT INTO f (f) VALUES ('integrity-check')",
        "INSERT INTO f (f) VALUES ('merge=1000,2')",
        "INSERT INTO f (f) VALUES ('optimize')",
        "SELECT count(*) FROM terms",
    ] {
        // Ever more time, so that it ends at many places and at last at none.
        for micros in (1..).map(|step| step * step * 20) {
            let mut short = Budget::lasting(Duration::from_micros(micros), 1000);
            match connection.execute(sql, &Args::NONE, true, &mut short) {
                Ok(_) => break,
                Err(error) => assert_eq!(error.kind(), Kind::Deadline, "{sql}: {error}"),
            }
            assert!(micros < 20_000_000, "{sql} does not end");
        }
    }
    assert_sound(&mut connection);
}

#[test]
fn a_slow_prepare_ends_at_its_deadline() {
    // Without an end of its time it would have that of its heap, which is another error.
    let endless = nested(40, DOUBLE);
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (x); CREATE VIEW v AS SELECT 1 x");
    let cached = "INSERT INTO t SELECT x FROM v";
    run(&mut connection, cached).expect("inserted");
    script(
        &mut connection,
        &format!("DROP VIEW v; CREATE VIEW v AS {endless}"),
    );
    let new = format!("INSERT INTO t {endless}");
    for (sql, is_script) in [(cached, false), (&new, false), (&new, true)] {
        script(&mut connection, "BEGIN; INSERT INTO t VALUES (2)");
        let mut short = Budget::lasting(Duration::from_millis(5), 1000);
        let ended = match is_script {
            true => connection.sequence(sql, &mut short),
            false => connection.execute(sql, &Args::NONE, true, &mut short).map(drop),
        };
        assert_eq!(ended.expect_err("it ends").kind(), Kind::Deadline, "{sql}");
        error(&mut connection, "COMMIT");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
    }
}

#[test]
fn a_text_that_finds_no_memory_on_its_way_out_is_an_error() {
    let (_, mut connection) = writer_with(|limits| limits.heap_bytes = 20 << 20);
    // There is memory for only one copy.
    let text = "CAST(randomblob(12000000) AS TEXT)";
    assert_eq!(integer(&mut connection, &format!("SELECT {text} NOT NULL")), 1);
    let error = error(&mut connection, &format!("SELECT {text}"));
    assert_eq!(
        (error.code().name(), error.kind()),
        ("SQLITE_NOMEM", Kind::TooLarge)
    );
    assert_eq!(integer(&mut connection, "SELECT 1"), 1);
}

#[test]
fn one_long_operation_ends_at_its_deadline() {
    let (_, mut connection) = writer();
    let keys = |prefix| Vec::from_iter((0..60_000).map(|n| format!(r#""{prefix}{n}":1"#))).join(",");
    let (words, query) = ("a ".repeat(100_000), "a ".repeat(200));
    for sql in [
        "CREATE TABLE t (a, b); CREATE TABLE objects (a, b); CREATE TABLE done (v)",
        "INSERT INTO t VALUES (printf('%.*c', 8000000, 'g'), printf('%.*c', 1000000, 'h') || 'g')",
        &format!("INSERT INTO objects VALUES ('{{{}}}', NULL)", keys("a")),
        &format!("UPDATE objects SET b = '{{{}}}'", keys("b")),
        &format!("CREATE VIRTUAL TABLE f4 USING fts4; INSERT INTO f4 VALUES ('{words}')"),
        &format!("CREATE VIRTUAL TABLE f5 USING fts5(v); INSERT INTO f5 VALUES ('{words}')"),
    ] {
        script(&mut connection, sql);
    }
    let almost = "g".repeat(250);
    let in_a_row = |condition: &str| format!("CASE {} END", format!("WHEN {condition} THEN 1 ").repeat(2000));
    let once = "FROM (SELECT a FROM t LIMIT 1 OFFSET 0)";
    for select in [
        format!("a LIKE '%{almost}x' FROM t"),
        format!("a GLOB '*[g]{almost}x' FROM t"),
        "ltrim(a, b) FROM t".to_owned(),
        "rtrim(a, b) FROM t".to_owned(),
        "unhex(a, b) FROM t".to_owned(),
        "json_patch(a, b) FROM objects".to_owned(),
        format!("length(matchinfo(f4, 's')) FROM f4 WHERE f4 MATCH '{query}'"),
        format!("bm25(f5) FROM f5('{query}')"),
        format!("rank FROM f5('{query}')"),
        "snippet(f5, 0, '', '', '', 9) FROM f5('a')".to_owned(),
        format!("{} {once}", in_a_row("a < a COLLATE NOCASE")),
        format!("{} {once}", in_a_row("length(a) = 0")),
    ] {
        let (mut short, began) = (Budget::lasting(Duration::from_millis(100), 1000), thread_time());
        let insert = format!("INSERT INTO done SELECT {select}");
        let ended = connection.execute(&insert, &Args::NONE, true, &mut short);
        let (took, select) = (thread_time() - began, &select[..select.len().min(50)]);
        assert_eq!(ended.expect_err(select).kind(), Kind::Deadline, "{select}");
        assert!(took < Duration::from_secs(1), "{select}: {took:?}");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM done"), 0);
    }
    // The checks change no result.
    let long = "SELECT (a LIKE '%gg') + (a GLOB '*[g]') + length(trim(a || 'x', 'hg')) FROM t";
    assert_eq!(integer(&mut connection, long), 3);
}

#[test]
fn slow_calls_in_a_row_end_with_their_time() {
    let (_, mut connection) = writer();
    let (text, query) = ("a ".repeat(20_000), "a ".repeat(40));
    script(
        &mut connection,
        &format!("CREATE VIRTUAL TABLE f USING fts4; INSERT INTO f VALUES ('{text}')"),
    );
    // Each `s` allocates once and takes 32 million steps. SQLite itself would run them all.
    let calls = |count| {
        format!(
            "SELECT length(matchinfo(f, '{}')) FROM f WHERE f MATCH '{query}'",
            "s".repeat(count)
        )
    };
    script(&mut connection, "BEGIN; INSERT INTO f VALUES ('b')");
    let mut short = Budget::lasting(Duration::from_millis(500), 1000);
    let ended = connection.execute(&calls(1000), &Args::NONE, true, &mut short);
    assert_eq!(ended.expect_err("it ends").kind(), Kind::Deadline);
    // Whether that took the transaction along or not, its COMMIT says so.
    let is_committed = run(&mut connection, "COMMIT").is_ok();
    assert_eq!(
        integer(&mut connection, "SELECT count(*) FROM f"),
        1 + i64::from(is_committed)
    );
    assert_eq!(integer(&mut connection, &calls(1)), 4);
}

#[test]
fn a_transaction_that_preparing_ends_is_lost() {
    let (_, mut connection) = writer();
    let long = vec!["SELECT x * 1 + x * 2 + x * 3 + x * 4 FROM t"; 400].join(" UNION ALL ");
    script(
        &mut connection,
        &format!("CREATE TABLE t (x); CREATE VIEW v AS {long}"),
    );
    let insert = "INSERT INTO t VALUES (2)";
    type Variant = fn(&mut Connection, &str, &mut Budget) -> Result<(), Error>;
    let ways: [Variant; 3] = [
        |connection, sql, late| connection.execute(sql, &Args::NONE, true, late).map(drop),
        |connection, sql, late| connection.sequence(sql, late),
        |connection, sql, late| connection.classify(sql, late).map(drop),
    ];
    for (number, way) in ways.into_iter().enumerate() {
        // After this SQLite reads the schema anew.
        let begin = "BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; CREATE TABLE q (a); ROLLBACK TO s";
        script(&mut connection, begin);
        let mut late = Budget::lasting(Duration::ZERO, 1000);
        let ended = way(&mut connection, &format!("{insert} -- {number}"), &mut late).expect_err("it ends");
        assert!(ended.message().ends_with("rolled back"), "{number}: {ended}");
        assert_eq!(error(&mut connection, insert).kind(), Kind::Conflict);
        error(&mut connection, "COMMIT");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
    }
}

#[test]
fn a_transaction_end_that_times_out_rolls_back_the_transaction() {
    // Whether the client meant its transaction to end there.
    for (begin, end, ends) in [
        ("BEGIN", "COMMIT", true),
        ("SAVEPOINT s", "RELEASE s", true),
        ("BEGIN; SAVEPOINT s", "RELEASE s", false),
        ("SAVEPOINT r; SAVEPOINT s", "RELEASE s", false),
    ] {
        // The terms are written at the end. With small pages that takes long enough to reach a deadline
        // check.
        let (_, mut connection) = writer();
        script(
            &mut connection,
            "CREATE TABLE t (x); CREATE VIRTUAL TABLE f USING fts5(x); INSERT INTO f (f, rank) VALUES ('pgsz', 64)",
        );
        script(
            &mut connection,
            &format!("{begin}; INSERT INTO t VALUES (1); INSERT INTO f {WORDS}"),
        );
        let mut late = Budget::lasting(Duration::ZERO, 1000);
        let ended = connection.execute(end, &Args::NONE, true, &mut late);
        let ended = ended.expect_err("it ends");
        assert!(ended.message().ends_with("rolled back"), "{begin}: {ended:?}");
        assert!(connection.is_autocommit(), "{begin}");
        if !ends {
            assert_eq!(
                error(&mut connection, "INSERT INTO t VALUES (2)").kind(),
                Kind::Conflict
            );
        }
        error(&mut connection, "RELEASE s");
        error(&mut connection, "COMMIT");
        assert_eq!(
            integer(
                &mut connection,
                "SELECT (SELECT count(*) FROM t) + count(*) FROM f"
            ),
            0
        );
        assert_sound(&mut connection);
    }
}

#[test]
fn a_read_whose_time_is_over_leaves_its_transaction_open() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (x); BEGIN; INSERT INTO t VALUES (1)",
    );
    let allocates = ENDLESS.replace("count(*)", "max(length(upper(printf('%2000d', i))))");
    let mut short = Budget::lasting(Duration::from_millis(5), 1000);
    let ended = connection.execute(&allocates, &Args::NONE, true, &mut short);
    assert_eq!(ended.expect_err("it ends").kind(), Kind::Deadline);
    script(&mut connection, "COMMIT");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 1);
}

/// The memory of an active database, of which a node has many: lookaside, cached pages, statements and
/// schema.
#[test]
fn an_idle_connection_holds_little_memory() {
    let (memory, mut writer) = writer();
    script(
        &mut writer,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, payload TEXT NOT NULL)",
    );
    for _ in 0..20 {
        run(
            &mut writer,
            "INSERT INTO t (payload) VALUES (hex(randomblob(50)))",
        )
        .expect("inserted");
    }
    let mut reader = open_reader(&memory);
    run(&mut reader, "SELECT payload FROM t WHERE id = 5").expect("read");
    for connection in [writer, reader] {
        let bytes = connection.memory_used();
        println!("{:?}: {bytes} bytes", connection.options().role);
        assert!(bytes <= 50 << 10, "{bytes} bytes");
    }
}

#[test]
fn statements_with_long_texts_are_not_kept() {
    let (_, mut connection) = writer();
    for number in 0..100 {
        let long = format!("SELECT {number}, '{}'", "x".repeat(100_000));
        run(&mut connection, &long).expect("it runs");
    }
    assert!(connection.facts.borrow().is_empty());
    let bytes = connection.memory_used();
    assert!(bytes <= 100_000, "{bytes} bytes");
}

#[test]
fn a_full_text_index_is_never_written_inline() {
    let far = || Some(Instant::now() + Duration::from_secs(60));
    for module in ["fts4", "fts5"] {
        let (_, mut connection) = writer();
        let make = format!(
            "CREATE VIRTUAL TABLE f USING {module}(v); CREATE TABLE other (v); CREATE TABLE t (v);
             CREATE TRIGGER indexes AFTER INSERT ON t BEGIN INSERT INTO f VALUES (new.v); END"
        );
        script(&mut connection, &make);
        let many = "INSERT INTO f WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 2000) SELECT 'a a a a' FROM n";
        // Merging two segments produces one that exceeds the inline value limit.
        run(&mut connection, many).expect("it has time");
        run(&mut connection, many).expect("it has time");
        let direct = "INSERT INTO f(f) VALUES ('optimize')";
        for sql in [direct, "INSERT INTO t VALUES ('a')", direct] {
            connection.set_inline(far());
            error(&mut connection, sql);
            assert!(connection.take_needs_blocking(), "{module}: {sql}");
            run(&mut connection, "INSERT INTO other VALUES (1)").expect("no module writes here");
            connection.set_inline(None);
            run(&mut connection, sql).expect("it has time");
        }
        let found = "SELECT count(*) FROM f WHERE f MATCH 'a'";
        assert_eq!(integer(&mut connection, found), 4001, "{module}");
        // What is known of a statement holds as long as its table has no new trigger.
        let insert = |connection: &mut Connection| {
            let args = Args::positional(vec![Value::Integer(1)]);
            connection.execute("INSERT INTO other VALUES (?)", &args, true, &mut budget())
        };
        connection.set_inline(far());
        insert(&mut connection).expect("no module writes here");
        connection.set_inline(None);
        script(
            &mut connection,
            "CREATE TRIGGER too AFTER INSERT ON other BEGIN INSERT INTO f VALUES (new.v); END",
        );
        for _ in 0..2 {
            connection.set_inline(far());
            assert!(
                insert(&mut connection).is_err() && connection.take_needs_blocking(),
                "{module}"
            );
            connection.set_inline(None);
            insert(&mut connection).expect("it has time");
        }
    }
}

/// SQLite prepares a write again for each value if its plan depends on it. That is not a write by a module.
#[test]
fn a_write_that_is_prepared_for_each_value_stays_inline() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (k, v); CREATE INDEX i ON t (k); INSERT INTO t SELECT value, 1 FROM json_each('[1,1,1,2,3]'); ANALYZE",
    );
    let far = || Some(Instant::now() + Duration::from_secs(60));
    for key in 0..5 {
        let args = Args::positional(vec![Value::Integer(key)]);
        connection.set_inline(far());
        let updated = connection.execute(
            "UPDATE t SET v = 2 WHERE k = ? AND v < 9",
            &args,
            true,
            &mut budget(),
        );
        updated.expect("it is brief");
        connection.set_inline(None);
    }
}

#[test]
fn statements_after_a_lost_transaction_do_not_autocommit() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (v)");
    for end in ["COMMIT", "ROLLBACK", "BEGIN"] {
        script(&mut connection, "BEGIN; INSERT INTO t VALUES (1)");
        let mut small = Budget::lasting(Duration::from_secs(5), 10_000);
        let large = "INSERT INTO t VALUES (2) RETURNING zeroblob(20000)";
        let lost = connection.execute(large, &Args::NONE, true, &mut small);
        let lost = lost.expect_err("its result is too large").to_string();
        assert!(lost.contains("rolled back"), "{lost}");
        for sql in [
            "INSERT INTO t VALUES (3)",
            "SELECT 1",
            "SAVEPOINT s",
            "ROLLBACK TO s",
            "RELEASE s",
            "EXPLAIN ROLLBACK",
            "PRAGMA foreign_keys=OFF",
            "SELECT 1",
        ] {
            let refused = error(&mut connection, sql);
            assert_eq!(refused.code().name(), "SQLITE_ABORT", "{sql}");
        }
        let ended = run(&mut connection, end);
        assert_eq!(ended.is_err(), end == "COMMIT", "{end}");
        connection.rollback();
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0);
        assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1);
    }
    // One that SAVEPOINT began.
    script(&mut connection, "SAVEPOINT s");
    connection.take_away(crate::sql::Loss::TimedOut);
    assert_eq!(
        error(&mut connection, "INSERT INTO t VALUES (3)").code().name(),
        "TRANSACTION_TIMEOUT"
    );
    error(&mut connection, "RELEASE s");
    run(&mut connection, "INSERT INTO t VALUES (4)").expect("all is well again");
}

#[test]
fn a_table_that_went_with_its_transaction_is_not_just_missing() {
    let (_, mut connection) = writer();
    script(&mut connection, "BEGIN; CREATE TABLE t (v)");
    connection.take_away(crate::sql::Loss::TimedOut);
    let insert = "INSERT INTO t VALUES (1)";
    let of_script = connection.sequence(insert, &mut Budget::lasting(Duration::from_secs(5), 10_000));
    for refused in [error(&mut connection, insert), of_script.expect_err("it is lost")] {
        assert_eq!(refused.code().name(), "TRANSACTION_TIMEOUT");
    }
    script(&mut connection, "ROLLBACK");
    assert_eq!(error(&mut connection, insert).code().name(), "SQL_PARSE_ERROR");
}

#[test]
fn a_script_may_be_longer_than_its_statements() {
    let (_, mut connection) = writer_with(|limits| limits.sql_bytes = 1000);
    let long = format!("CREATE TABLE t (v); {}", "INSERT INTO t VALUES (1); ".repeat(500));
    script(&mut connection, &long);
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 500);
    let long = format!("INSERT INTO t VALUES ('{}')", "a".repeat(1000));
    assert_eq!(
        error(&mut connection, &long).code(),
        Code::Sqlite(ffi::SQLITE_TOOBIG)
    );
}

#[test]
fn one_operation_that_reads_many_pages_has_the_time_limit_too() {
    let (_, mut connection) = writer();
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 200) SELECT zeroblob(3000) FROM n";
    script(&mut connection, fill);
    let count = "SELECT count(*) FROM t";
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE r USING rtree(id, x, y); BEGIN; INSERT INTO r VALUES (1, 2, 3)",
    );
    assert_eq!(integer(&mut connection, count), 200);
    connection.release_cached_pages();
    let late = connection.execute(
        count,
        &Args::NONE,
        true,
        &mut Budget::new(Instant::now(), 1 << 20),
    );
    assert_eq!(late.expect_err("its time is over").kind(), Kind::Deadline);
    // Its transaction goes on.
    script(&mut connection, "COMMIT");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM r"), 1);
}

#[test]
fn only_the_outermost_release_ends_a_lost_transaction() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t (v)");
    for (before, after) in [
        ("SAVEPOINT i", &["ROLLBACK TO i", "RELEASE i", "RELEASE i"][..]),
        ("SAVEPOINT h; SAVEPOINT i", &["RELEASE h"]),
        ("SAVEPOINT s", &["RELEASE s"]),
        (
            "SAVEPOINT s; RELEASE s",
            &["SAVEPOINT s", "RELEASE s", "SAVEPOINT j", "RELEASE j"],
        ),
        ("SAVEPOINT i; SAVEPOINT s; ROLLBACK TO i", &["RELEASE absent"]),
    ] {
        script(
            &mut connection,
            &format!("SAVEPOINT s; INSERT INTO t VALUES (1); {before}"),
        );
        let mut small = Budget::lasting(Duration::from_secs(5), 10_000);
        let large = "INSERT INTO t VALUES (2) RETURNING zeroblob(20000)";
        let lost = connection.execute(large, &Args::NONE, true, &mut small);
        lost.expect_err("its result is too large");
        for sql in after.iter().chain(&["INSERT INTO t VALUES (3)", "RELEASE S"]) {
            assert_eq!(
                error(&mut connection, sql).kind(),
                Kind::Conflict,
                "{before}: {sql}"
            );
        }
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t"), 0, "{before}");
    }
}

/// With STAT4, each connection would keep whole keys in memory. With enough of them, no connection could load
/// its schema.
#[test]
fn statistics_of_large_keys_cost_a_connection_no_memory() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a); CREATE INDEX i ON t(a);
         INSERT INTO t SELECT value || zeroblob(1000000) FROM json_each('[1, 2, 3, 4, 5, 6, 7, 8]'); ANALYZE",
    );
    let mut reader = open_reader(&memory);
    assert_eq!(integer(&mut reader, "SELECT max(rowid) FROM t"), 8);
    assert!(reader.memory_used() < 1 << 20, "{}", reader.memory_used());
}

#[test]
fn a_foreign_key_cascades_as_far_as_in_sqlite() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES t ON DELETE CASCADE);
         WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 990) INSERT INTO t SELECT i, nullif(i - 1, 0) FROM n;
         DELETE FROM t WHERE id = 1",
    );
    assert!(rows(&mut connection, "SELECT id FROM t").is_empty());
}

/// Each of them is compiled within the one before.
#[test]
fn a_long_chain_of_triggers_overflows_no_stack() {
    let link = |n: usize| {
        format!(
            "CREATE TABLE t{0} (a); CREATE TRIGGER r{0} AFTER INSERT ON t{n} BEGIN INSERT INTO t{0} VALUES (1); END;",
            n + 1
        )
    };
    let chain: String = (0..1100).map(link).collect();
    let patient = move || {
        let (_, mut connection) = writer();
        script(
            &mut connection,
            &format!("BEGIN; CREATE TABLE t0 (a); {chain} COMMIT"),
        );
        let refused = error(&mut connection, "INSERT INTO t0 VALUES (1)").to_string();
        assert!(refused.contains("nested too deep"), "{refused}");
        script(&mut connection, "INSERT INTO t110 VALUES (1)");
        assert_eq!(integer(&mut connection, "SELECT count(*) FROM t1100"), 1);
    };
    let thread = std::thread::Builder::new().stack_size(crate::vfs::STACK_BYTES);
    thread.spawn(patient).expect("a thread").join().expect("no panic");
}
