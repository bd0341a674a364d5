//! Tests that readers, the shared writer and streams all see schema changes consistently.

use super::{Setup, on};
use orion_sqlite::sql::{Error, StatementResult, Value};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::types::ValueRef;

/// `$` is for a table, `#` for a column.
const STATEMENTS: [&str; 16] = [
    "CREATE TABLE $ (a, b)",
    "DROP TABLE $",
    "ALTER TABLE $ ADD #",
    "ALTER TABLE $ DROP #",
    "ALTER TABLE $ RENAME # TO c",
    "CREATE UNIQUE INDEX i ON $ (#)",
    "DROP INDEX i",
    "REINDEX i",
    "INSERT INTO $ VALUES (1, 2)",
    "INSERT INTO $ VALUES (1, 2, 3) RETURNING *",
    "INSERT INTO $ (#) VALUES (1) ON CONFLICT (#) DO NOTHING",
    "SELECT * FROM $",
    "SELECT * FROM x UNION SELECT * FROM y",
    "SELECT # FROM x, y",
    "PRAGMA index_list($)",
    "PRAGMA index_info(i)",
];

fn values(row: &rusqlite::Row<'_>) -> rusqlite::Result<Vec<Value>> {
    let value = |column| {
        Ok(match row.get_ref(column)? {
            ValueRef::Null => Value::Null,
            ValueRef::Integer(integer) => Value::Integer(integer),
            _ => Value::Text(row.get(column)?),
        })
    };
    (0..row.as_ref().column_count()).map(value).collect()
}

async fn run(setup: &Setup, on_stream: bool, sql: &str) -> Result<StatementResult, Error> {
    if !on_stream {
        return setup.run(&[sql]).await.remove(0);
    }
    let results = on(&setup.stream(), &["BEGIN", sql, "COMMIT"]).await;
    results.expect("it runs").remove(1)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_connection_knows_of_a_migration() {
    let plan = "EXPLAIN QUERY PLAN SELECT id FROM t WHERE v = 1";
    let steps = [
        ("ALTER TABLE t ADD w", "INSERT INTO t VALUES (NULL, 1, 2)", "Ok"),
        ("CREATE INDEX by_v ON t (v)", plan, "by_v"),
        (
            "CREATE UNIQUE INDEX i ON t (w)",
            "INSERT INTO t (w) VALUES (2) ON CONFLICT (w) DO NOTHING",
            "Ok",
        ),
        ("DROP INDEX i", "CREATE INDEX i ON t (w)", "Ok"),
        ("ALTER TABLE t ADD z", "ALTER TABLE t DROP z", "Ok"),
        (
            "CREATE TABLE u (x UNIQUE)",
            "PRAGMA index_list(u)",
            "sqlite_autoindex_u_1",
        ),
    ];
    for migrates_on_stream in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let setup = Setup::start(dir.path(), |_| {}).await;
        let run = async |on_stream, sql| run(&setup, on_stream, sql).await;
        for (migration, sql, expected) in steps {
            run(!migrates_on_stream, plan)
                .await
                .expect("it has read the schema");
            run(migrates_on_stream, migration).await.expect(migration);
            let found = format!("{:?}", run(!migrates_on_stream, sql).await);
            assert!(
                found.starts_with("Ok") && found.contains(expected),
                "{sql}: {found}"
            );
        }
        setup.node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cached_statement_that_one_migration_broke_works_after_the_next() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let insert = "INSERT INTO t VALUES (NULL, 1)";
    for (on_stream, sql) in [
        (true, insert),
        (true, "ALTER TABLE t ADD w"),
        (false, "ALTER TABLE t DROP w"),
        (true, insert),
    ] {
        run(&setup, on_stream, sql).await.expect(sql);
    }
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_migrations_go_as_on_one_connection_of_plain_sqlite() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let plain = rusqlite::Connection::open_in_memory().expect("opens");
    let mut random = StdRng::seed_from_u64(1);
    for step in 0..orion_testkit::tier::pick(1000, 3000) {
        let mut any = |of: &[&'static str]| *of.choose(&mut random).expect("there are some");
        let sql = any(&STATEMENTS)
            .replace('$', any(&["x", "y"]))
            .replace('#', any(&["a", "b", "c"]));
        let expected = plain
            .prepare(&sql)
            .and_then(|mut it| it.raw_query().map(values).collect::<Vec<_>>());
        let found = run(&setup, random.random(), &sql).await;
        let rows = found.as_ref().ok().map(|result| result.rows.clone());
        assert_eq!(rows, expected.ok(), "step {step}, {sql}: {found:?}");
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_connection_plans_by_the_newest_statistics() {
    let fill = |rows, values| {
        format!(
            "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT {rows}) INSERT INTO u SELECT {values} FROM n"
        )
    };
    let plan = "EXPLAIN QUERY PLAN SELECT * FROM u WHERE a = (SELECT 1) AND b = (SELECT 1)";
    for analysis in ["ANALYZE", "PRAGMA optimize"] {
        for on_stream in [false, true] {
            let dir = tempfile::tempdir().expect("a folder");
            let setup = Setup::start(dir.path(), |_| {}).await;
            let schema = [
                "CREATE TABLE u (a, b)",
                "CREATE INDEX by_a ON u (a)",
                "CREATE INDEX by_b ON u (b)",
            ];
            setup.run(&schema).await;
            for (rows, values, index) in [(20, "i, 0", "by_a"), (1000, "0, i", "by_b")] {
                setup.run(&[&fill(rows, values)]).await;
                run(&setup, on_stream, analysis).await.expect(analysis);
                let found = format!("{:?}", run(&setup, !on_stream, plan).await);
                assert!(
                    found.contains(index),
                    "{analysis}, on a stream: {on_stream}: {found}"
                );
            }
            setup.node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statistics_in_the_middle_of_a_transaction_leave_a_full_text_index_whole() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let insert = "INSERT INTO f VALUES ('word')";
    let statements = [
        "CREATE VIRTUAL TABLE f USING fts5 (x)",
        "ANALYZE",
        "BEGIN",
        insert,
        "ANALYZE",
        insert,
        "COMMIT",
        "INSERT INTO f (f) VALUES ('integrity-check')",
    ];
    for (sql, result) in statements.iter().zip(setup.run(&statements).await) {
        result.expect(sql);
    }
    assert_eq!(setup.number("SELECT count(*) FROM f ('word')").await, 2);
    setup.node.stop().await;
}
