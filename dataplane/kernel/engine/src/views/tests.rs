//! Tests of the system views on a running node.

use crate::database::{Access, IdempotencyKey, RequestOptions, ViewScope};
use crate::node::Node;
use crate::node::tests::{Script, options, run};
use orion_api::Value;
use orion_core::entry::Limits;
use orion_sqlite::sql::{Args, Budget, Error, StatementResult};
use std::time::Duration;

fn values(results: &[Result<StatementResult, Error>]) -> Vec<Vec<Value>> {
    results[0].as_ref().expect("it works").rows.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_are_counted_by_shape_and_errors_by_code_without_their_texts() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    node.wait_for_secrets().await;
    super::install(&node, "http://here");
    for name in ["app", "other"] {
        node.create(None, name, Limits::default(), None)
            .await
            .expect("created");
        run(&node, name, &["CREATE TABLE t (id INTEGER PRIMARY KEY, v)"]).await;
    }
    let (insert, select) = ("INSERT INTO t (v) VALUES ('secret'), (2)", "SELECT v FROM t");
    for _ in 0..5 {
        // Use separate units: one that restarts on an SQL thread runs again from its beginning, which is
        // counted.
        run(&node, "app", &[insert]).await;
        run(&node, "app", &[&format!("  {select} ")]).await;
    }
    run(&node, "other", &[select]).await;
    let twice = "INSERT INTO t (id) VALUES (1)";
    for _ in 0..2 {
        run(&node, "other", &[twice]).await;
    }
    run(&node, "other", &["SELEC"]).await;
    // What went on elsewhere, on a connection that may write, is counted only there.
    let asked = "SELECT database_name, calls, errors, rows, max_ms <= total_ms, p50_ms <= p99_ms, \
                 length(fingerprint) FROM query_stats WHERE calls > 1 ORDER BY database_name, rows";
    let rows = values(&run(&node, "_orion", &[asked]).await);
    let row = |name: &str, numbers: [i64; 6]| {
        let mut row = vec![Value::Text(name.to_owned())];
        row.extend(numbers.map(Value::Integer));
        row
    };
    let expected = [
        row("app", [5, 0, 0, 1, 1, 16]),
        row("app", [5, 0, 30, 1, 1, 16]),
        row("other", [2, 1, 0, 1, 1, 16]),
    ];
    assert_eq!(rows, expected);
    let everything = format!(
        "{:?}",
        values(&run(&node, "_orion", &["SELECT * FROM query_stats"]).await)
    );
    assert!(
        !everything.contains("secret") && !everything.contains("FROM t"),
        "{everything}"
    );
    let errors = node.databases.counters().statements.errors();
    let errors: Vec<_> = errors.into_iter().collect();
    assert_eq!(errors, [("SQLITE_CONSTRAINT", 1), ("SQL_PARSE_ERROR", 1)]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_metrics_count_stored_and_replayed_replies() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    node.wait_for_secrets().await;
    super::install(&node, "http://here");
    node.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let database = node.databases.find("app").expect("there");
    for (key, hash) in [("a", 1), ("b", 1), ("a", 1), ("a", 2)] {
        let options = RequestOptions {
            idempotency: Some(IdempotencyKey {
                key: key.to_owned(),
                request_hash: [hash; 32],
            }),
            ..RequestOptions::default()
        };
        let script = Script::new(&[&format!("CREATE TABLE {key} (a)")]);
        let finished = database.run(script, &options).await;
        assert_eq!(finished.is_err(), hash == 2);
    }
    let asked = "SELECT live_keys, over_keys, keys_max, node_reused_total, node_conflicts_total \
                 FROM idempotency_metrics WHERE database_name = 'app'";
    let rows = values(&run(&node, "_orion", &[asked]).await);
    assert_eq!(rows, [[2, 0, 100_000, 1, 1].map(Value::Integer)]);
    node.stop().await;
}

/// A node with the views and the databases `app` and `other`, which have each run a statement.
async fn node_with_two_databases(dir: &std::path::Path) -> std::sync::Arc<Node> {
    let node = Node::start(options(dir)).await.expect("starts");
    node.wait_for_secrets().await;
    for name in ["app", "other"] {
        node.create(None, name, Limits::default(), None)
            .await
            .expect("created");
        run(&node, name, &["CREATE TABLE t (v)"]).await;
    }
    // Both databases are open by now.
    super::install(&node, "http://here");
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_sees_only_its_own_rows_of_the_views() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node_with_two_databases(dir.path()).await;
    let mut filled = Vec::new();
    for view in super::names() {
        let rows = values(&run(&node, "app", &[&format!("SELECT * FROM _orion.{view}")]).await);
        assert!(
            rows.iter().all(|row| row[1] == Value::Text("app".into())),
            "{view}: {rows:?}"
        );
        filled.extend((!rows.is_empty()).then_some(view));
    }
    assert_eq!(
        filled,
        [
            "database_catalog",
            "database_placement",
            "database_usage",
            "idempotency_metrics",
            "query_stats",
            "server_usage"
        ]
    );
    let counters =
        "SELECT live_keys, node_reused_total, node_conflicts_total FROM _orion.idempotency_metrics";
    let rows = values(&run(&node, "app", &[counters]).await);
    assert_eq!(rows, [[Value::Integer(0), Value::Null, Value::Null]]);
    let in_own_database = "SELECT libsql_http_addr FROM _orion.placement_nodes";
    let rows = values(&run(&node, "_orion", &[in_own_database]).await);
    assert_eq!(rows, [[Value::Text("http://here".into())]]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scope_of_the_views_belongs_to_each_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node_with_two_databases(dir.path()).await;
    let database = node.databases.find("app").expect("there");
    let stream = database.open_stream(Access::Write).expect("opens");
    let count = "SELECT count(*) FROM _orion.database_catalog WHERE name IN ('app', 'other')";
    let insert = format!("INSERT INTO t {count} RETURNING v");
    for (view_scope, expected) in [
        (ViewScope::Node, 2),
        (ViewScope::Database, 1),
        (ViewScope::Node, 2),
    ] {
        let options = RequestOptions {
            view_scope,
            ..RequestOptions::default()
        };
        for sql in [count, &insert] {
            let shared = database.run(Script::new(&[sql]), &options).await;
            let own = stream.run(Script::new(&[sql]), &options).await;
            for finished in [shared, own] {
                let results = finished.expect("it runs").work.results;
                assert_eq!(
                    values(&results),
                    [[Value::Integer(expected)]],
                    "{view_scope:?}: {sql}"
                );
            }
        }
    }
    stream.close();
    node.stop().await;
}

/// A measurement, not a check: `cargo test --release -- --ignored cost_of_statement_statistics --nocapture`.
#[test]
#[ignore = "a measurement"]
#[allow(clippy::print_stdout, reason = "it is what the measurement is for")]
fn cost_of_statement_statistics() {
    use orion_sqlite::sql::{Connection, Observer, Options, Role, Statistics};
    let memory = orion_sqlite::vfs::memory::Memory::new();
    for counts in [false, true, false, true] {
        let mut options = Options::new(Role::Writer);
        let statistics = std::sync::Arc::new(Statistics::default());
        options.observer = counts.then(|| Observer::new(statistics, orion_api::DatabaseId::random()));
        let mut connection = Connection::open(memory.writer(), options).expect("opens");
        let began = std::time::Instant::now();
        let mut budget = Budget::lasting(Duration::from_secs(60), u64::MAX);
        for _ in 0..300_000 {
            connection
                .execute("SELECT 1", &Args::NONE, true, &mut budget)
                .expect("it runs");
        }
        println!("counts: {counts}: {:?} a statement", began.elapsed() / 300_000);
    }
}
