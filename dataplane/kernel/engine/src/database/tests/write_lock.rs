//! Tests that a stream that waits for the write lock behaves like a connection that waits for SQLite's lock.

use super::{Setup, on};
use crate::database::Stream;

async fn all(stream: &Stream, statements: &[&str]) {
    let results = on(stream, statements).await.expect("it runs");
    for (sql, result) in statements.iter().zip(results) {
        result.expect(sql);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_the_write_lock_leaves_no_trace() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    for sql in [
        "CREATE TABLE child (parent REFERENCES t)",
        "INSERT INTO t (v) VALUES (0), (0), (0)",
        "INSERT INTO t (v) VALUES (changes())",
        "PRAGMA defer_foreign_keys = ON",
        "BEGIN IMMEDIATE",
        "INSERT INTO child VALUES (9)",
        "INSERT INTO t VALUES (9, 0)",
        "COMMIT",
    ] {
        all(&stream, &[sql]).await;
    }
    assert_eq!(setup.number("SELECT max(v) FROM t").await, 3);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_write_to_a_virtual_table_is_not_overtaken() {
    for (module, write) in [
        ("fts5", "INSERT INTO m VALUES (1, 2, 3)"),
        ("rtree", "INSERT INTO m VALUES (1, 2, 3)"),
        ("fts5", "INSERT INTO m SELECT 1, 2, 3 FROM pragma_quick_check"),
    ] {
        let dir = tempfile::tempdir().expect("a folder");
        let setup = Setup::start(dir.path(), |_| {}).await;
        let create = format!("CREATE VIRTUAL TABLE m USING {module} (a, b, c)");
        setup
            .run(&[&create, "CREATE TABLE child (parent REFERENCES t)"])
            .await;
        let (first, second) = (setup.stream(), setup.stream());
        all(&first, &["BEGIN", "INSERT INTO t VALUES (1, 0)"]).await;
        all(
            &second,
            &["BEGIN", "SAVEPOINT s", "PRAGMA defer_foreign_keys = ON"],
        )
        .await;
        let overtake = async {
            setup.until_waiting(1).await;
            all(&first, &["COMMIT"]).await;
        };
        tokio::join!(async { all(&second, &[write]).await }, overtake);
        // It still has its pragma and its savepoint.
        all(&second, &["INSERT INTO child VALUES (9)", "ROLLBACK TO s"]).await;
        all(&second, &["INSERT INTO m VALUES (4, 5, 6)", "COMMIT"]).await;
        assert_eq!(setup.number("SELECT sum(a) FROM m").await, 4);
        setup.node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_writes_no_database_page_needs_no_write_lock() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    setup.run(&["CREATE TABLE u (v)"]).await;
    let holder = setup.stream();
    all(&holder, &["BEGIN IMMEDIATE"]).await;
    let statements = [
        "CREATE TABLE IF NOT EXISTS t (v)",
        "EXPLAIN DELETE FROM t",
        "PRAGMA temp.optimize",
        "BEGIN",
        "CREATE TEMP TABLE own (v)",
        "INSERT INTO own SELECT v FROM t",
        "COMMIT",
    ];
    all(&setup.stream(), &statements).await;
    all(&holder, &["COMMIT"]).await;
    setup.node.stop().await;
}
