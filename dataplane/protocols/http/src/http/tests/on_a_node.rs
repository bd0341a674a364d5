//! Tests of the routes on a complete node, with its commit queue, Raft and streams.

use super::fixture::{Server, baton, closed, execute, only, open, serve_these, value};
use crate::auth::{Auth, Grant, StaticToken, Verifier};
use crate::http::body::Arrival;
use crate::http::{HttpSettings, pipeline};
use axum::body::Body;
use futures::future::join_all;
use orion_api::{Code, Version};
use orion_core::entry::Limits;
use orion_engine::database::{Access, Databases};
use orion_engine::node::testing::options;
use orion_engine::node::{self, Node};
use serde_json::json;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

pub(super) struct Running {
    pub(super) server: Server<Arc<Databases>>,
    pub(super) node: Arc<Node>,
    dir: TempDir,
}

/// A node with the database "app" and in it an empty table t(a).
pub(super) async fn start() -> Running {
    start_with(|_| {}).await
}

pub(super) async fn start_with(change: impl FnOnce(&mut node::Options)) -> Running {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    change(&mut options);
    let node = Node::start(options).await.expect("starts");
    node.wait_for_secrets().await;
    node.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let databases = Arc::clone(&node.databases);
    let server = serve_these(databases, HttpSettings::default(), Auth::Disabled).await;
    let reply = server.pipeline(&closed(&["CREATE TABLE t(a)"])).await;
    assert_eq!(reply.json()["results"][0]["type"], "ok", "{}", reply.body);
    Running { server, node, dir }
}

pub(super) async fn count(server: &Server<Arc<Databases>>) -> serde_json::Value {
    let reply = server.pipeline(&closed(&["SELECT count(*) FROM t"])).await;
    value(&reply, 0)["value"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_holds_its_transaction() {
    let running = start().await;
    let server = &running.server;
    let begun = server
        .pipeline(&open(None, &["SELECT 1", "BEGIN", "INSERT INTO t VALUES (1)"]))
        .await;
    assert_eq!(begun.status, 200, "{}", begun.body);
    assert_eq!(count(server).await, "0");
    let commit = json!({"baton": baton(&begun), "requests": [execute("COMMIT"), {"type": "get_autocommit"}]});
    let ended = server.pipeline(&commit).await;
    assert_eq!(ended.json()["results"][0]["type"], "ok", "{}", ended.body);
    assert_eq!(ended.json()["results"][1]["response"]["is_autocommit"], true);
    assert_eq!(count(server).await, "1");
    running.node.stop().await;
}

/// libSQL's clients keep a stream after a statement error, but lose it when the HTTP request fails.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_was_rolled_back_leaves_its_stream() {
    let running = start_with(|options| options.database.transaction_idle = Duration::from_millis(50)).await;
    let server = &running.server;
    let begun = server
        .pipeline(&open(None, &["BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)"]))
        .await;
    // This gets the write lock only after the other stream has lost it.
    server.pipeline(&closed(&["INSERT INTO t VALUES (2)"])).await;
    // If it were told that the transaction has ended, a client would send the rest outside a transaction.
    let insert = "INSERT INTO t VALUES (3)";
    let insert = json!({"baton": baton(&begun), "requests": [execute(insert), {"type": "get_autocommit"}]});
    let goes_on = server.pipeline(&insert).await;
    assert_eq!(
        goes_on.json()["results"][0]["error"]["code"],
        "TRANSACTION_TIMEOUT"
    );
    assert_eq!(goes_on.json()["results"][1]["response"]["is_autocommit"], false);
    let commit =
        json!({"baton": baton(&goes_on), "requests": [execute("COMMIT"), {"type": "get_autocommit"}]});
    let lost = server.pipeline(&commit).await;
    assert_eq!(lost.status, 200, "{}", lost.body);
    assert_eq!(lost.json()["results"][0]["error"]["code"], "TRANSACTION_TIMEOUT");
    assert_eq!(lost.json()["results"][1]["response"]["is_autocommit"], true);
    let next = server
        .pipeline(&open(Some(&baton(&lost)), &["SELECT count(*) FROM t"]))
        .await;
    assert_eq!(value(&next, 0)["value"], "1", "{}", next.body);
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_that_waited_too_long_keeps_its_transaction() {
    let running = start_with(|options| options.database.commit_deadline = Duration::from_millis(300)).await;
    let server = &running.server;
    let holds = server.pipeline(&open(None, &["BEGIN IMMEDIATE"])).await;
    let statements = [
        "BEGIN",
        "SELECT count(*) FROM t",
        "INSERT INTO t VALUES (1)",
        "SELECT 7",
    ];
    let waits = server.pipeline(&open(None, &statements)).await;
    assert_eq!(waits.status, 200, "{}", waits.body);
    assert_eq!(waits.json()["results"][2]["error"]["code"], "TRANSACTION_BUSY");
    assert_eq!(value(&waits, 3)["value"], "7", "{}", waits.body);
    let end = json!({"baton": baton(&holds), "requests": [{"type": "close"}]});
    server.pipeline(&end).await;
    let again = open(Some(&baton(&waits)), &["INSERT INTO t VALUES (1)", "COMMIT"]);
    let done = server.pipeline(&again).await;
    assert_eq!(done.json()["results"][1]["type"], "ok", "{}", done.body);
    assert_eq!(count(server).await, "1");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_state_stays_with_the_stream() {
    let running = start().await;
    let server = &running.server;
    let statements = [
        "CREATE TEMP TABLE mine AS SELECT 7 AS a",
        "INSERT INTO t VALUES (1), (2)",
    ];
    let first = server.pipeline(&open(None, &statements)).await;
    let asked = [
        "SELECT a FROM mine",
        "SELECT changes()",
        "SELECT last_insert_rowid()",
    ];
    let second = server.pipeline(&open(Some(&baton(&first)), &asked)).await;
    assert_eq!(value(&second, 0)["value"], "7", "{}", second.body);
    assert_eq!(value(&second, 1)["value"], "2");
    assert_eq!(value(&second, 2)["value"], "2");
    let other = server.pipeline(&closed(&["SELECT a FROM mine"])).await;
    assert_eq!(other.json()["results"][0]["type"], "error");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_takes_the_time_that_it_needs() {
    let running = start().await;
    let server = &running.server;
    // Too much work to run inline.
    let fill = "INSERT INTO t WITH RECURSIVE n(a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n LIMIT 20000) SELECT a FROM n";
    let filled = server.pipeline(&closed(&[fill])).await;
    assert_eq!(filled.json()["results"][0]["type"], "ok", "{}", filled.body);
    let dump = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!(dump.status, 200, "{}", dump.body);
    assert_eq!(dump.body.matches("INSERT INTO").count(), 20_000);
    assert!(dump.body.ends_with("COMMIT;\n"));
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_of_a_row_beyond_the_limit_of_results_is_not_to_be_tried_again() {
    let running = start_with(|options| options.database.sql.result_bytes = 100_000).await;
    let server = &running.server;
    let fill = "INSERT INTO t VALUES (zeroblob(200000))";
    server.pipeline(&closed(&[fill])).await;
    let dump = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!(dump.code(), "RESPONSE_TOO_LARGE", "{}", dump.body);
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_legacy_batch_that_ends_its_transaction_is_told_what_was_done() {
    let running = start().await;
    let server = &running.server;
    let insert = "INSERT INTO t VALUES (1)";
    for (statements, ran, rows) in [
        (&[insert, "COMMIT"][..], 2, "1"),
        (&[insert, "COMMIT", insert], 2, "2"),
        (&[insert, "ROLLBACK", insert], 2, "2"),
        (&[insert, insert], 2, "4"),
    ] {
        let body = json!({"statements": statements}).to_string();
        let reply = server.send("POST", "/app", &[], body).await;
        for index in 0..statements.len() {
            let has_results = reply.json()[index].get("results").is_some();
            assert_eq!(has_results, index < ran, "{statements:?}: {}", reply.body);
        }
        assert_eq!(count(server).await, rows, "{statements:?}");
    }
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_keys_at_once_write_once() {
    let running = start().await;
    let server = &running.server;
    let key = [("x-orion-idempotency-key", "once")];
    let insert = closed(&["INSERT INTO t VALUES (1) RETURNING a"]).to_string();
    let sent = (0..16).map(|_| server.send("POST", "/app/v3/pipeline", &key, &insert));
    let replies = join_all(sent).await;
    assert_eq!(count(server).await, "1");
    let reused = replies
        .iter()
        .filter(|reply| reply.json()["orion"]["idempotency"]["reused"] == true)
        .count();
    assert_eq!(reused, 15);
    for reply in &replies {
        assert_eq!(reply.json()["results"], replies[0].json()["results"]);
    }
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_commits_or_rolls_back_as_a_whole() {
    let running = start().await;
    let server = &running.server;
    let batch = |third: &str| {
        let ok = |step: u32| json!({"type": "ok", "step": step});
        json!({"requests": [{"type": "batch", "batch": {"steps": [
            {"stmt": {"sql": "BEGIN IMMEDIATE"}},
            {"condition": ok(0), "stmt": {"sql": "INSERT INTO t VALUES (1)"}},
            {"condition": ok(1), "stmt": {"sql": third}},
            {"condition": ok(2), "stmt": {"sql": "COMMIT"}},
            {"condition": {"type": "error", "step": 3}, "stmt": {"sql": "ROLLBACK"}},
        ]}}, {"type": "close"}]})
    };
    server.pipeline(&batch("INSERT INTO nowhere VALUES (1)")).await;
    assert_eq!(count(server).await, "0");
    server.pipeline(&batch("INSERT INTO t VALUES (2)")).await;
    assert_eq!(count(server).await, "2");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_streams_are_evicted_where_the_database_has_its_own_limit() {
    let running = start().await;
    let three = |_: &Limits| Limits {
        streams: 3,
        ..Limits::default()
    };
    running.node.change_limits("app", three).await.expect("changed");
    let server = &running.server;
    for number in 1..=8 {
        let left = server.pipeline(&open(None, &["INSERT INTO t VALUES (1)"])).await;
        assert_eq!(left.status, 200, "{number}: {}", left.body);
    }
    assert_eq!(count(server).await, "8");
    let mut begun = Vec::new();
    for _ in 0..3 {
        let reply = server.pipeline(&open(None, &["BEGIN"])).await;
        assert_eq!(reply.status, 200, "{}", reply.body);
        begun.push(reply);
    }
    let refused = server.pipeline(&open(None, &["BEGIN"])).await;
    assert_eq!((refused.status, refused.code().as_str()), (429, "ORION_QUOTA"));
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn as_many_clients_at_once_as_there_may_be_streams_are_never_refused() {
    let running = start().await;
    let four = |_: &Limits| Limits {
        streams: 4,
        ..Limits::default()
    };
    running.node.change_limits("app", four).await.expect("changed");
    let server = Arc::new(running.server);
    let clients = (0..4).map(|_| {
        let server = Arc::clone(&server);
        tokio::spawn(async move {
            for _ in 0..100 {
                // None of them closes its stream.
                let reply = server
                    .pipeline(&open(None, &["CREATE TEMP TABLE mine AS SELECT 1"]))
                    .await;
                assert_eq!(reply.status, 200, "{}", reply.body);
            }
        })
    });
    for client in join_all(clients).await {
        client.expect("no client is refused");
    }
    running.node.stop().await;
}

/// The node remembers that a text writes, whichever client sent it first.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_tokens_error_does_not_depend_on_other_clients_statements() {
    let running = start().await;
    let insert = closed(&["INSERT INTO t VALUES (1)"]);
    let written = running.server.pipeline(&insert).await;
    assert_eq!(written.json()["results"][0]["type"], "ok", "{}", written.body);
    let auth = Auth::Enabled(Verifier {
        keys: Vec::new(),
        tokens: vec![StaticToken::new("reads", Grant::everywhere(Access::Read))],
        ..Verifier::default()
    });
    let databases = Arc::clone(&running.node.databases);
    let reading = serve_these(databases, HttpSettings::default(), auth).await;
    let token = [("authorization", "Bearer reads")];
    let reply = reading
        .send("POST", "/app/v2/pipeline", &token, insert.to_string())
        .await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    assert_eq!(reply.json()["results"][0]["error"]["code"], "AUTH_FORBIDDEN");
    assert_eq!(count(&running.server).await, "1");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_of_replies_are_taken_for_later_reads() {
    let running = start().await;
    let server = &running.server;
    let written = server.pipeline(&closed(&["INSERT INTO t VALUES (1)"])).await;
    let token = written.json()["orion"]["session_token"].clone();
    let headers = [("x-orion-session-token", token.as_str().expect("a token"))];
    let ask = closed(&["SELECT count(*) FROM t"]).to_string();
    let reply = server.send("POST", "/app/v2/pipeline", &headers, ask).await;
    assert_eq!(value(&reply, 0)["value"], "1");
    assert_eq!(reply.json()["orion"]["read_policy"], "session");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_stays_open_when_the_overlay_is_full() {
    let running = start_with(|options| {
        options.database.overlay_bytes = 64 << 10;
        options.database.overlay_wait = Duration::from_millis(100);
    })
    .await;
    let server = &running.server;
    orion_testkit::away::replace_by_file(&running.dir.path().join("objects"));
    server
        .pipeline(&closed(&["INSERT INTO t VALUES (randomblob(200000))"]))
        .await;
    let whole = ["BEGIN", "INSERT INTO t VALUES (1)", "COMMIT"];
    assert_eq!(
        server.pipeline(&open(None, &whole)).await.code(),
        "ORION_OVERLOADED"
    );
    let begun = server.pipeline(&open(None, &["BEGIN"])).await;
    let rest = ["INSERT INTO t VALUES (1)", "ROLLBACK"];
    let reply = server.pipeline(&open(Some(&baton(&begun)), &rest)).await;
    let results = &reply.json()["results"];
    assert_eq!(results[0]["error"]["code"], "ORION_OVERLOADED", "{}", reply.body);
    assert_eq!(results[1]["type"], "ok", "{}", reply.body);
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_gives_no_older_token_than_it_was_shown() {
    let running = start().await;
    let server = &running.server;
    let begun = server.pipeline(&open(None, &["BEGIN", "SELECT * FROM t"])).await;
    let written = server.pipeline(&closed(&["INSERT INTO t VALUES (1)"])).await;
    let token = written.json()["orion"]["session_token"].clone();
    let headers = [("x-orion-session-token", token.as_str().expect("a token"))];
    let end = open(Some(&baton(&begun)), &["COMMIT"]).to_string();
    let reply = server.send("POST", "/app/v2/pipeline", &headers, end).await;
    assert_eq!(reply.json()["orion"]["session_token"], token);
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_reads_cannot_go_on_with_a_transaction_that_writes() {
    let running = start().await;
    let auth = Auth::Enabled(Verifier {
        keys: Vec::new(),
        tokens: vec![
            StaticToken::new("reads", Grant::everywhere(Access::Read)),
            StaticToken::new("writes", Grant::everywhere(Access::Write)),
        ],
        ..Verifier::default()
    });
    let server = serve_these(Arc::clone(&running.node.databases), HttpSettings::default(), auth).await;
    let send = async |token, body: serde_json::Value| {
        server
            .send(
                "POST",
                "/app/v2/pipeline",
                &[("authorization", token)],
                body.to_string(),
            )
            .await
    };
    let begun = send(
        "Bearer writes",
        open(None, &["BEGIN", "INSERT INTO t VALUES (1)"]),
    )
    .await;
    let refused = send("Bearer reads", open(Some(&baton(&begun)), &["COMMIT"])).await;
    assert_eq!(refused.code(), "AUTH_FORBIDDEN", "{}", refused.body);
    let counted = send("Bearer reads", closed(&["SELECT count(*) FROM t"])).await;
    assert_eq!(value(&counted, 0)["value"], "0");
    running.node.stop().await;
}

/// Returns an index that the database does not reach by itself.
fn far_index(running: &Running) -> Version {
    Version(running.node.get("app").expect("there").version.0 + 20)
}

/// Runs a pipeline with the token "old" that waits for this index.
async fn at_index(
    server: &Server<Arc<Databases>>,
    index: Version,
    pipeline: serde_json::Value,
) -> Result<(), Code> {
    let request = http::Request::post("/app/v2/pipeline")
        .header("authorization", "Bearer old")
        .header("x-orion-min-applied-index", index.0)
        .header("x-orion-read-timeout-ms", 60_000)
        .body(Body::from(pipeline.to_string()));
    let (parts, body) = request.expect("a request").into_parts();
    let reply = pipeline::answer(&server.http, Some("app"), &parts, &mut Arrival::of(&parts, body)).await;
    reply.map(drop).map_err(|error| error.code)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_to_wait_for_is_the_one_that_replies_say() {
    let running = start().await;
    let insert = closed(&["INSERT INTO t VALUES (1)"]);
    let written = running.server.pipeline(&insert).await.json();
    let applied = written["orion"]["freshness"]["applied"]
        .as_u64()
        .expect("a number");
    let count = || closed(&["SELECT count(*) FROM t"]);
    assert_eq!(at_index(&running.server, Version(applied), count()).await, Ok(()));
    let next = at_index(&running.server, Version(applied + 1), count());
    let mut next = pin!(next);
    let early = tokio::time::timeout(Duration::from_millis(200), &mut next).await;
    assert!(
        early.is_err(),
        "it is answered before the write that it waits for"
    );
    running.server.pipeline(&insert).await;
    assert_eq!(next.await, Ok(()));
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_ends_while_its_request_waits_for_an_index_is_refused() {
    let running = start().await;
    let databases = Arc::clone(&running.node.databases);
    let server = serve_these(databases, HttpSettings::default(), only("old")).await;
    let other = closed(&["CREATE TABLE u(a)", "DROP TABLE u"]);
    for (then, outcome) in [("old", Ok(())), ("new", Err(Code::AuthInvalid))] {
        let index = far_index(&running);
        let mut waits = pin!(at_index(&server, index, closed(&["INSERT INTO t VALUES (1)"])));
        assert!(futures::poll!(&mut waits).is_pending());
        server.http.auth.replace(only(then)).expect("replaced");
        for _ in 0..20 {
            running.server.pipeline(&other).await;
        }
        assert_eq!(waits.await, outcome);
        assert_eq!(count(&running.server).await, "1");
    }
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_for_an_index_keeps_no_other_writer_out() {
    let running = start_with(|options| options.database.transaction_idle = Duration::from_millis(500)).await;
    let server = &running.server;
    let begun = server.pipeline(&open(None, &["BEGIN IMMEDIATE"])).await;
    let commit = at_index(
        server,
        far_index(&running),
        open(Some(&baton(&begun)), &["COMMIT"]),
    );
    let insert = closed(&["INSERT INTO t VALUES (1)"]);
    let (waited, other) = tokio::join!(commit, server.pipeline(&insert));
    assert_eq!(other.json()["results"][0]["type"], "ok", "{}", other.body);
    assert_eq!(waited, Ok(()), "a transaction that has begun goes on");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_for_an_index_keeps_no_old_version_for_long() {
    let running = start_with(|options| options.database.transaction_idle = Duration::from_millis(500)).await;
    let server = &running.server;
    let begun = server.pipeline(&open(None, &["BEGIN", "SELECT * FROM t"])).await;
    let next = open(Some(&baton(&begun)), &["SELECT * FROM t"]);
    let waited = tokio::time::timeout(
        Duration::from_secs(20),
        at_index(server, far_index(&running), next),
    )
    .await;
    assert_eq!(waited.expect("not for its read time-out"), Ok(()));
    running.node.stop().await;
}
