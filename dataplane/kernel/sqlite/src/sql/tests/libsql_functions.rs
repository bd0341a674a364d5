//! Tests of `REGEXP`, `generate_series` and the UUID functions.

use super::fixture::{CpuTime, assert_refused, error, integer, script, shown, writer, writer_with};
use crate::sql::{Args, Budget, Kind};
use orion_core::clock::now_ms;
use std::time::Duration;

/// The expected values are those of libSQL's embedded engine.
#[test]
fn regexp_matches_as_in_libsql() {
    let (_, mut connection) = writer();
    for (expression, expected) in [
        ("'abc' REGEXP '^a'", "1"),
        ("'abc' REGEXP '^b'", "0"),
        ("'ab' REGEXP 'b$'", "1"),
        ("'a' REGEXP 'A'", "0"),
        ("regexpi('A', 'a')", "1"),
        ("'a' REGEXP NULL", "NULL"),
        ("NULL REGEXP 'a'", "NULL"),
        ("('a' || char(10) || 'b') REGEXP 'a.b'", "1"),
        ("'é' REGEXP '^.$'", "1"),
        (r"'é' REGEXP '^\w$'", "0"),
        (r"12 REGEXP '^\d+$'", "1"),
        (r"'a cat' REGEXP '\bcat\b'", "1"),
        (r"'scat' REGEXP '\bcat'", "0"),
        ("'aa' REGEXP '^a{,2}$'", "1"),
        ("'aaa' REGEXP '^a{,2}$'", "0"),
    ] {
        assert_eq!(
            shown(&mut connection, &format!("SELECT {expression}")),
            expected,
            "{expression}"
        );
    }
    let pattern_of_each_row = "SELECT 'b' REGEXP column1 FROM (VALUES ('a'), ('b'), ('c'))";
    assert_eq!(shown(&mut connection, pattern_of_each_row), "0;1;0");
    assert_refused(
        &mut connection,
        "SELECT 'a' REGEXP '('",
        "invalid regular expression: unclosed group",
    );
}

#[test]
fn regexp_is_bounded_in_time_and_memory() {
    let (_, mut connection) = writer_with(|limits| limits.heap_bytes = 16 << 20);
    for pattern in ["'((a{100}){100}){100}'", "hex(zeroblob(5000))"] {
        let sql = format!("SELECT 'a' REGEXP {pattern}");
        assert_refused(&mut connection, &sql, "invalid regular expression");
    }
    // Nearly each byte needs a new state of the DFA.
    let slow = "SELECT hex(randomblob(1000000)) REGEXP '[0-7].{900}x'";
    let (began, short) = (
        CpuTime::now(),
        &mut Budget::lasting(Duration::from_millis(100), 1 << 20),
    );
    let late = connection
        .execute(slow, &Args::NONE, true, short)
        .expect_err("late");
    assert_eq!(late.kind(), Kind::Deadline, "{late:?}");
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
    let patterns = Vec::from_iter((0..200).map(|number| format!("column1 REGEXP 'x{number}'")));
    let many = format!("SELECT {} FROM (VALUES ('a'), ('b'))", patterns.join(", "));
    assert_eq!(error(&mut connection, &many).kind(), Kind::TooLarge);
    let one_at_a_time = "SELECT sum('x7' REGEXP ('^x' || value || '$')) FROM generate_series(1, 200)";
    assert_eq!(integer(&mut connection, one_at_a_time), 1);
}

#[test]
fn generate_series_counts_in_both_directions_without_overflow() {
    let (_, mut connection) = writer();
    for (arguments, expected) in [
        ("1, 3", "1;2;3"),
        ("1, 10, 4", "1;5;9"),
        ("5, 1, -2", "5;3;1"),
        ("1, 5, -2", ""),
        ("1, 3, 0", "1;2;3"),
        ("1, NULL", ""),
        ("1.0, '2'", "1;2"),
        ("7", "7;8;9;10"),
        (
            "9223372036854775806, 9223372036854775807, 5",
            "9223372036854775806",
        ),
    ] {
        let sql = format!("SELECT value FROM generate_series({arguments}) LIMIT 4");
        assert_eq!(shown(&mut connection, &sql), expected, "{arguments}");
    }
    let joined = "SELECT a.value, b.value FROM generate_series(1, 2) a, generate_series(a.value, 2) b";
    assert_eq!(shown(&mut connection, joined), "1|1;1|2;2|2");
    assert_refused(
        &mut connection,
        "SELECT * FROM generate_series",
        "needs the argument start",
    );
    // A table function borrows the connection, which keeps its authorizer and its deadline.
    assert_eq!(error(&mut connection, "ATTACH '' AS other").kind(), Kind::Denied);
    let short = &mut Budget::lasting(Duration::from_millis(20), 1 << 20);
    let endless = connection.execute(
        "SELECT count(*) FROM generate_series(1)",
        &Args::NONE,
        true,
        short,
    );
    assert_eq!(endless.expect_err("late").kind(), Kind::Deadline);
}

#[test]
fn uuids_are_generated_and_converted() {
    let (_, mut connection) = writer();
    for (function, version) in [("uuid", 4), ("uuid4", 4), ("gen_random_uuid", 4), ("uuid7", 7)] {
        script(
            &mut connection,
            &format!(
                "CREATE TABLE t (n, id UNIQUE DEFAULT ({function}())
                     CHECK (id REGEXP '^[0-9a-f]{{8}}-[0-9a-f]{{4}}-{version}...-[89ab]...-[0-9a-f]{{12}}$'));
                 INSERT INTO t (n) SELECT value FROM generate_series(1, 100); DROP TABLE t"
            ),
        );
    }
    let before = now_ms();
    let time = integer(&mut connection, "SELECT uuid7_timestamp_ms(uuid7())");
    assert!((before..=now_ms()).contains(&time.cast_unsigned()));
    for (expression, expected) in [
        (
            "uuid_str('{A0EEBC999C0B4EF8BB6D6BB9BD380A11}')",
            "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'",
        ),
        (
            "uuid_str(x'A0EEBC999C0B4EF8BB6D6BB9BD380A11')",
            "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'",
        ),
        (
            "uuid_blob('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11')",
            "A0EEBC999C0B4EF8BB6D6BB9BD380A11",
        ),
        (
            "uuid_str('a0eebc99'), uuid_blob(NULL), uuid7_timestamp_ms(uuid4())",
            "NULL|NULL|NULL",
        ),
    ] {
        assert_eq!(shown(&mut connection, &format!("SELECT {expression}")), expected);
    }
}
