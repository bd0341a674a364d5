//! A time to live follows its table through the statements of PostgreSQL's and MySQL's dialects.

use crate::mysql::client::Mysql;
use crate::port::free_port;
use crate::postgres::client::Postgres;
use crate::running::{Running, config};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use orion_api::client::{Relay, Trust};
use serde_json::{Value, json};

async fn call(server: &Running, method: &str, path: &str, body: &Value) -> Value {
    let relay = Relay::<Full<Bytes>>::new(&server.url(), &Trust::default()).expect("a URL");
    let request = Request::builder().method(method).uri(path);
    let request = request.body(body.to_string().into()).expect("a request");
    let (head, body) = relay.send(request).await.expect("a reply").into_parts();
    let body = body.collect().await.expect("a body").to_bytes();
    assert!(head.status.is_success(), "{path}: {body:?}");
    serde_json::from_slice(&body).expect("JSON")
}

/// Runs each statement by `run`, and compares the table and the column that have a time to live after it.
async fn assert_follows(server: &Running, database: &str, rebuild: &str, mut run: impl AsyncFnMut(&str)) {
    let create = "CREATE TABLE log (id INT NOT NULL, message VARCHAR(9), made VARCHAR(30))";
    let replace = format!("DROP TABLE log; {create}");
    let steps = [
        ("ALTER TABLE log RENAME TO notes", "notes.made"),
        ("ALTER TABLE notes RENAME COLUMN made TO seen", "notes.seen"),
        ("ALTER TABLE notes ADD PRIMARY KEY (id)", "notes.seen"),
        ("INSERT INTO notes VALUES (1, '7', '2999-01-01')", "notes.seen"),
        (rebuild, "notes.seen"),
        (
            "ALTER TABLE notes DROP COLUMN seen, ADD COLUMN seen VARCHAR(30)",
            "",
        ),
    ];
    for steps in [&[(replace.as_str(), "")][..], &steps] {
        run(&format!("DROP TABLE IF EXISTS log; {create}")).await;
        let definition = json!({"column": "made", "seconds": 60});
        call(server, "PUT", &format!("/{database}/ttl/log"), &definition).await;
        for (sql, expected) in steps {
            run(sql).await;
            let listed = call(server, "GET", &format!("/{database}/ttl"), &Value::Null).await;
            let place = |ttl: &Value| format!("{}.{}", ttl["name"], ttl["definition"]["column"]);
            let places = String::from_iter(listed.as_array().expect("a list").iter().map(place));
            assert_eq!(places.replace('"', ""), *expected, "{database}: {sql}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_to_live_follows_the_changes_of_both_dialects() {
    let dir = tempfile::tempdir().expect("a folder");
    let [postgres_port, mysql_port] = [(); 2].map(|()| free_port([127, 0, 0, 1].into()));
    let ports = format!(
        "postgres: {{listen: '127.0.0.1:{postgres_port}', dialect: postgres}}\nmysql: {{listen: '127.0.0.1:{mysql_port}'}}"
    );
    let server = Running::start(config(dir.path(), &ports)).await.expect("starts");

    server.create("pg").await;
    let mut postgres = Postgres::connect(postgres_port, "pg").await;
    let rebuild = "ALTER TABLE notes ALTER COLUMN message TYPE INT USING message::INT + 1";
    let run = async |sql: &str| {
        postgres.run(sql).await;
        assert_eq!(postgres.error, "", "{sql}");
    };
    assert_follows(&server, "pg", rebuild, run).await;

    server.create("my").await;
    let mut mysql = Mysql::log_in(mysql_port, "my", "").await.expect("logged in");
    let rebuild = "ALTER TABLE notes MODIFY message INT FIRST";
    let run = async |sql: &str| {
        mysql.run(sql).await;
        assert_eq!(mysql.error, "", "{sql}");
    };
    assert_follows(&server, "my", rebuild, run).await;
    server.stop().await;
}
