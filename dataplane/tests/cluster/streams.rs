//! Transactions whose node fails. An interactive transaction returns an error, applies nothing, and can be
//! started again. A read-only request is retried.

use crate::checkers::{integer, surely};
use crate::environment::Environment;
use crate::nodes::{Cluster, TIMEOUT};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use orion_api::Kind;
use orion_api::client::{Error, SqlOptions};
use orion_api::hrana::{Batch, Condition, Statement, Step};
use serde_json::{Value, json};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

fn insert() -> Statement {
    Statement::new("INSERT INTO t DEFAULT VALUES")
}

/// Returns whether the error is valid for a statement on a lost stream. Only a COMMIT or a broken connection
/// may have an unknown outcome.
fn is_gone(error: &Error) -> bool {
    match error.code() {
        Some(code) => matches!(
            code,
            orion_api::Code::StreamExpired | orion_api::Code::NotLeader | orion_api::Code::Unavailable
        ),
        None => matches!(error, Error::Connect { .. } | Error::Lost { .. }),
    }
}

/// The lines of a reply that must be a good one.
async fn post(url: &str, path: &str, body: &Value) -> Vec<Value> {
    let client = Client::builder(TokioExecutor::new()).build_http::<Full<Bytes>>();
    let request = Request::post(format!("{url}{path}")).body(Full::from(body.to_string()));
    let reply = client
        .request(request.expect("a request"))
        .await
        .expect("an answer");
    let status = reply.status();
    let text = reply.into_body().collect().await.expect("all of it").to_bytes();
    let text = String::from_utf8_lossy(&text);
    assert_eq!(status, 200, "{path}: {text}");
    text.lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

/// libSQL's Rust client leaves its stream open after a query, and sends the next statement with that baton.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_goes_on_where_a_follower_has_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let leader = cluster.wait_for_leader().await;
    let follower = &urls[(leader + 1) % 3];
    let one = |sql: &str| json!({"steps": [{"stmt": {"sql": sql}}]});
    let read = async || {
        let lines = post(follower, "/v3/cursor", &json!({"batch": one("SELECT * FROM t")})).await;
        lines[0]["baton"].as_str().expect("it is open").to_owned()
    };
    // As `execute` sends it, which closes the stream, and as `query` does.
    let insert = one("INSERT INTO t DEFAULT VALUES RETURNING id");
    let requests = json!([
        {"type": "batch", "batch": insert},
        {"type": "get_autocommit"},
        {"type": "close"},
    ]);
    let executed = json!({"baton": read().await, "requests": requests});
    let reply = post(follower, "/v3/pipeline", &executed).await;
    let result = &reply[0]["results"][0]["response"]["result"];
    assert_eq!(result["step_results"][0]["rows"][0][0]["value"], "1", "{reply:?}");
    let queried = json!({"baton": read().await, "batch": insert});
    let lines = post(follower, "/v3/cursor", &queried).await;
    assert_eq!(lines[2]["row"][0]["value"], "2", "{lines:?}");
    // The stream is the leader's by now, and the same client goes on with it.
    let baton = lines[0]["baton"].as_str().expect("it is open");
    let more = json!({"baton": baton, "batch": insert});
    let lines = post(follower, "/v3/cursor", &more).await;
    assert_eq!(lines[2]["row"][0]["value"], "3", "{lines:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_stores_texts_at_a_follower_can_write() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let follower = &cluster.nodes[(cluster.wait_for_leader().await + 1) % 3].url;
    surely(
        std::slice::from_ref(follower),
        "CREATE TABLE t (id INTEGER PRIMARY KEY)",
    )
    .await;
    let store = json!({"type": "store_sql", "sql_id": 1, "sql": "INSERT INTO t DEFAULT VALUES"});
    let stored = post(follower, "/v3/pipeline", &json!({"requests": [store]})).await;
    let execute = json!({"type": "execute", "stmt": {"sql_id": 1}});
    let body = json!({"baton": stored[0]["baton"], "requests": [execute]});
    let reply = post(follower, "/v3/pipeline", &body).await;
    assert_eq!(
        reply[0]["results"][0]["response"]["result"]["affected_row_count"], 1,
        "{reply:?}"
    );
}

/// With no baton, or with that of a stream which only read.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_hand_over_fails_no_write_that_opens_its_stream() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let (written, _) = tokio::sync::watch::channel(0);
    let is_over = AtomicBool::new(false);
    let writers = (0..6).map(async |number| {
        while !is_over.load(Relaxed) {
            let mut stream = cluster.nodes[number % 3].client().stream();
            if number % 2 == 0 {
                stream.execute(Statement::new("SELECT 1")).await.expect("read");
            }
            stream.execute(insert()).await.expect("written");
            written.send_modify(|count| *count += 1);
        }
    });
    let handing = async {
        let (name, client) = ("default".parse().expect("a name"), cluster.nodes[0].client());
        let members = cluster.nodes[0].group().await.expect("the group").members;
        for member in members.iter().cycle().take(12) {
            let (mut counts, before) = (written.subscribe(), *written.borrow());
            counts
                .wait_for(|count| *count > before + 12)
                .await
                .expect("they write");
            client.change_leader(&name, member.node).await.expect("it leads");
        }
        is_over.store(true, Relaxed);
    };
    tokio::join!(futures::future::join_all(writers), handing);
    let rows = surely(&urls, "SELECT count(*) FROM t").await;
    assert_eq!(integer(&rows.rows[0], 0), *written.borrow(), "each once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_reply_stays_with_the_leader_until_it_is_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let follower = &cluster.nodes[(leader + 1) % 3].url;
    // More than sockets hold.
    let requests =
        ["BEGIN", "SELECT zeroblob(24000000)"].map(|sql| json!({"type": "execute", "stmt": {"sql": sql}}));
    let request = Request::post(format!("{follower}/v3/pipeline"));
    let request = request.body(Full::<Bytes>::from(json!({"requests": requests}).to_string()));
    let client = Client::builder(TokioExecutor::new()).build_http();
    let mut reply = client
        .request(request.expect("a request"))
        .await
        .expect("an answer");
    let first = reply.frame().await.expect("a beginning").expect("it arrives");
    let metrics = cluster.nodes[leader]
        .client()
        .text("/metrics")
        .await
        .expect("metrics");
    let held = metrics
        .lines()
        .find_map(|line| line.strip_prefix("orion_http_reply_bytes ")?.parse::<u64>().ok());
    assert!(held > Some(30_000_000), "{held:?}");
    let rest = reply.collect().await.expect("the rest").to_bytes();
    let whole = [first.into_data().expect("bytes"), rest].concat();
    serde_json::from_slice::<Value>(&whole).expect("all of it");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_does_not_autocommit_the_rest_of_a_lost_transaction() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 1).await;
    surely(
        &[cluster.nodes[0].url.clone()],
        "CREATE TABLE t (id INTEGER PRIMARY KEY)",
    )
    .await;
    let mut stream = cluster.nodes[0].client().stream();
    stream.execute(Statement::new("BEGIN")).await.expect("begun");
    let too_many = vec![orion_api::hrana::Request::GetAutocommit; orion_api::hrana::REQUESTS_MAX + 1];
    stream.requests(too_many).await.expect_err("it is refused");
    let refused = stream.execute(insert()).await;
    assert!(matches!(refused, Err(Error::StreamLost)), "{refused:?}");
    stream.close().await.expect("nothing is sent");
    stream.execute(insert()).await.expect("on a new stream");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_whose_node_is_gone_says_so_and_left_nothing_behind() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let leader = cluster.wait_for_leader().await;
    let follower = (leader + 1) % 3;
    // One stream is on the leader, and a follower forwards the other. One writes, and one only reads.
    let mut there = cluster.nodes[leader].client().stream();
    let mut passed_on = cluster.nodes[follower].client().stream();
    there.execute(Statement::new("BEGIN")).await.expect("begun");
    there
        .execute(Statement::new("SELECT * FROM t"))
        .await
        .expect("read");
    passed_on
        .execute(Statement::new("BEGIN IMMEDIATE"))
        .await
        .expect("begun");
    passed_on
        .execute(insert())
        .await
        .expect("inserted, not committed");
    cluster.nodes[leader].kill();
    for stream in [&mut there, &mut passed_on] {
        let error = stream.execute(insert()).await.expect_err("its node is gone");
        let is_unknown = error.kind() == Kind::CommitUnknown;
        assert!(is_gone(&error) || is_unknown, "{error:?}");
        // And with the baton that it has, or without one, it cannot commit what is gone.
        stream.forget();
    }
    // The same client starts again as soon as there is a leader.
    let until = Instant::now() + TIMEOUT;
    loop {
        let mut stream = cluster.nodes[follower].client().stream();
        let begun = stream.execute(Statement::new("BEGIN IMMEDIATE")).await;
        if begun.is_ok() && stream.execute(insert()).await.is_ok() {
            stream
                .execute(Statement::new("COMMIT"))
                .await
                .expect("nothing strikes any more");
            stream.close().await.expect("closed");
            break;
        }
        assert!(Instant::now() < until, "nobody takes a transaction: {begun:?}");
    }
    let rows = surely(&[urls[follower].clone()], "SELECT count(*) FROM t").await;
    assert_eq!(integer(&rows.rows[0], 0), 1, "only what was committed");
}

/// A follower that knows no leader has certainly applied nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_follower_without_a_leader_never_says_that_an_outcome_is_unknown() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        without_links: true,
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let leader = cluster.wait_for_leader().await;
    let alone = (leader + 1) % 3;
    for node in (0..3).filter(|node| *node != alone) {
        cluster.nodes[node].kill();
    }
    let client = cluster.nodes[alone].client();
    let options = SqlOptions::default();
    // The first may be sent into a connection that nobody holds at the other end any more.
    let refused = client.execute(insert(), &options).await;
    refused.expect_err("nobody leads");
    for _ in 0..3 {
        let refused = client
            .execute(insert(), &options)
            .await
            .expect_err("nobody leads");
        let allowed = [Kind::NotLeader, Kind::Unavailable];
        assert!(allowed.contains(&refused.kind()), "{refused:?}");
    }
    let metrics = client.text("/metrics").await.expect("metrics");
    let counted = metrics
        .lines()
        .find_map(|line| line.strip_prefix("orion_forwarding_errors_total "));
    assert!(
        counted.and_then(|count| count.parse().ok()) >= Some(3),
        "{counted:?}"
    );
    for node in (0..3).filter(|node| *node != alone) {
        cluster.nodes[node].start();
    }
    cluster.wait_until_ready().await;
    let rows = surely(&[urls[alone].clone()], "SELECT count(*) FROM t").await;
    assert_eq!(integer(&rows.rows[0], 0), 0, "nothing was done");
}

/// A transaction that takes the write lock, so that only the leader can run it, and then reads for a while.
fn slow_read() -> Batch {
    let count = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT count(*) FROM n, t";
    let statements = ["BEGIN IMMEDIATE", count, "COMMIT"];
    let step = |(at, sql): (u32, &str)| Step {
        condition: at.checked_sub(1).map(Condition::Ok),
        stmt: Statement::new(sql),
    };
    Batch {
        steps: (0..).zip(statements).map(step).collect(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_outcome_of_a_read_is_never_unknown_when_its_leader_dies() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    surely(&urls, "INSERT INTO t VALUES (1)").await;
    let leader = cluster.wait_for_leader().await;
    let follower = cluster.nodes[(leader + 1) % 3].client();
    let (read, is_dead) = (AtomicUsize::new(0), AtomicBool::new(false));
    let until = Instant::now() + TIMEOUT;
    // Each until it has read at the next leader.
    let reader = async || {
        loop {
            let began_after = is_dead.load(Relaxed);
            match follower.batch(slow_read(), &SqlOptions::default()).await {
                Ok(result) => {
                    let rows = &result.step_results[1].as_ref().expect("it reads").rows;
                    assert_eq!(integer(&rows[0], 0), 200_000);
                    read.fetch_add(1, Relaxed);
                    if began_after {
                        return;
                    }
                }
                Err(error) => assert_ne!(error.kind(), Kind::CommitUnknown, "{error:?}"),
            }
            assert!(Instant::now() < until, "nobody reads");
        }
    };
    let kill = async {
        while read.load(Relaxed) < 8 {
            assert!(Instant::now() < until, "nobody reads");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        cluster.nodes[leader].kill();
        is_dead.store(true, Relaxed);
    };
    tokio::join!(reader(), reader(), reader(), reader(), kill);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_a_hand_over_ends_says_so_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let leader = &cluster.nodes[cluster.wait_for_leader().await];
    let mut stream = leader.client().stream();
    stream
        .execute(Statement::new("PRAGMA foreign_keys = OFF"))
        .await
        .expect("set");
    let group = leader.group().await.expect("the group");
    let mut members = group.members.iter().map(|member| member.node);
    let other = members.find(|node| Some(*node) != group.node).expect("another");
    leader
        .client()
        .change_leader(&group.name, other)
        .await
        .expect("it leads");
    let ended = stream
        .execute(insert())
        .await
        .expect_err("its connection is here");
    assert_eq!(ended.code(), Some(orion_api::Code::StreamExpired), "{ended}");
}

/// The clients of the libsql crate leave their stream open after such a write, and never drop its baton.
#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_has_only_written_follows_the_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let mut baton = Value::Null;
    let mut run = async |node: usize, sql: &str| {
        let body = json!({"baton": baton, "batch": {"steps": [{"stmt": {"sql": sql}}]}});
        let mut lines = post(&urls[node % 3], "/v3/cursor", &body).await;
        baton = lines[0]["baton"].take();
        lines[2]["row"][0]["value"].take()
    };
    let insert = "INSERT INTO t DEFAULT VALUES RETURNING id";
    let first = cluster.wait_for_leader().await;
    assert_eq!(run(first, insert).await, "1");
    assert_eq!(run(first + 1, "SELECT last_insert_rowid()").await, "1");

    let second = (first + 1) % 3;
    let group = cluster.nodes[second].group().await.expect("the group");
    let client = cluster.nodes[first].client();
    let node = group.node.expect("a member");
    client.change_leader(&group.name, node).await.expect("it leads");
    assert_eq!(run(first, insert).await, "2");

    cluster.nodes[second].kill();
    surely(&[urls[first].clone()], "INSERT INTO t DEFAULT VALUES").await;
    let next = run(first, insert).await;
    let newest = surely(&[urls[first].clone()], "SELECT max(id) FROM t").await;
    assert_eq!(next, integer(&newest.rows[0], 0).to_string());
}
