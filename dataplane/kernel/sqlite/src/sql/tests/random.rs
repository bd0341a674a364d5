//! Tests that the replacements for `random` and `randomblob` behave like SQLite's.

use super::fixture::{error, integer, script, writer};
use super::functions::{Any, both_with_values_of, outcome};
use crate::sql::Kind;
use crate::vfs;
use rusqlite::types::Value;
use std::sync::mpsc;
use std::time::Duration;

#[test]
fn random_functions_need_no_global_lock() {
    let (_, mut connection) = writer();
    let (answers, answer) = mpsc::channel();
    let length = vfs::without_sqlites_chance(|| {
        let sql = "SELECT length(randomblob(1000)) WHERE random() IS NOT NULL";
        std::thread::spawn(move || answers.send(integer(&mut connection, sql)));
        answer.recv_timeout(Duration::from_secs(10))
    });
    assert_eq!(length, Ok(1000));
}

#[test]
fn a_random_blob_is_as_long_as_sqlites() {
    let (stock, ours) = both_with_values_of(1200);
    let integers = [
        i64::MIN,
        -1,
        0,
        1,
        16,
        255,
        256,
        257,
        1200,
        1201,
        1 << 32,
        i64::MAX,
    ];
    let others = [
        Value::Null,
        Value::Real(2.9),
        Value::Real(1e300),
        Value::Text(" 12 bytes".into()),
        Value::Text("none".into()),
        Value::Blob(b"34".to_vec()),
    ];
    for value in integers.map(Value::Integer).into_iter().chain(others) {
        let values = [value, Value::Null, Value::Null].map(Any::Other);
        let call = "typeof(randomblob(?1)) || length(randomblob(?1))";
        let found = ours.link.run(|| outcome(&ours.inner, call, &values));
        assert_eq!(found, outcome(&stock, call, &values), "{:?}", values[0]);
    }
}

#[test]
fn each_row_gets_its_own_random_value_also_from_a_schema() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (i, number DEFAULT (random()), blob DEFAULT (randomblob(600)));
         CREATE VIEW drawn AS SELECT random() AS number FROM t;
         INSERT INTO t (i) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200) SELECT i FROM n;",
    );
    for (sql, expected) in [
        ("SELECT count(DISTINCT number) FROM t", 200),
        ("SELECT count(DISTINCT number) FROM drawn", 200),
        ("SELECT count(DISTINCT sign(number)) FROM t", 2),
        ("SELECT count(DISTINCT substr(blob, -16)) FROM t", 200),
        (
            "SELECT sum(substr(blob, 1, 16) = substr(blob, 257, 16)) FROM t",
            0,
        ),
    ] {
        assert_eq!(integer(&mut connection, sql), expected, "{sql}");
    }
    for sql in [
        "CREATE INDEX by_chance ON t (random())",
        "CREATE TABLE u (i, made AS (randomblob(4)))",
    ] {
        let refusal = error(&mut connection, sql);
        assert_eq!(refusal.kind(), Kind::Invalid, "{sql}");
        assert!(refusal.message().contains("non-deterministic"), "{refusal}");
    }
}
