//! Tests of the blob API on a complete node.

use super::client::until;
use super::fixture::{Reply, Server, baton, closed, open, value};
use super::on_a_node::{Running, start};
use orion_engine::database::Databases;
use serde_json::{Value, json};
use std::sync::Arc;

/// A client that keeps the baton of its stream.
struct Blobs<'a> {
    server: &'a Server<Arc<Databases>>,
    baton: Option<String>,
}

fn header<'a>(reply: &'a Reply, name: &str) -> Option<&'a str> {
    let lines = reply.raw_head.lines();
    lines
        .filter_map(|line| line.split_once(": "))
        .find(|(it, _)| *it == name)
        .map(|(_, value)| value)
}

impl Blobs<'_> {
    /// Stores these values in rows 1, 2, … of `t`, and opens the first as blob 1.
    async fn with<'a>(running: &'a Running, values: &str, read_only: bool) -> Blobs<'a> {
        let server = &running.server;
        server
            .pipeline(&closed(&[&format!("INSERT INTO t VALUES {values}")]))
            .await;
        let mut blobs = Blobs { server, baton: None };
        let opened = json!({"table": "t", "column": "a", "rowid": 1, "read_only": read_only});
        let opened = blobs.json("open", opened).await;
        assert_eq!(opened.json()["blob_id"], 1, "{}", opened.body);
        blobs
    }

    async fn send(&mut self, method: &str, route: &str, body: &[u8]) -> Reply {
        let reply = self
            .server
            .send(method, &format!("/app/v2/blob/{route}"), &[], body)
            .await;
        self.baton = header(&reply, "x-orion-baton")
            .map(str::to_owned)
            .or(self.baton.take());
        reply
    }

    async fn json(&mut self, route: &str, mut body: Value) -> Reply {
        body["baton"] = json!(self.baton);
        self.send("POST", route, body.to_string().as_bytes()).await
    }

    async fn raw(&mut self, route: &str, query: &str, body: &str) -> Reply {
        let method = if route.starts_with("read") { "GET" } else { "POST" };
        let baton = self.baton.clone().unwrap_or_default();
        self.send(
            method,
            &format!("{route}?baton={baton}&blob_id=1&{query}"),
            body.as_bytes(),
        )
        .await
    }

    async fn sql(&mut self, sql: &str) {
        let reply = self.server.pipeline(&open(self.baton.as_deref(), &[sql])).await;
        assert_eq!(reply.json()["results"][0]["type"], "ok", "{}", reply.body);
        self.baton = Some(baton(&reply));
    }

    /// What another client sees.
    async fn seen(&self, expression: &str) -> Value {
        let sql = format!("SELECT {expression} FROM t WHERE rowid = 1");
        value(&self.server.pipeline(&closed(&[&sql])).await, 0)["value"].clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handle_reads_writes_moves_and_closes() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(CAST('hello' AS BLOB)), (x'00ff')", false).await;
    let written = blobs
        .json("write", json!({"blob_id": 1, "offset": 1, "base64": "RUw="}))
        .await;
    assert_eq!(written.json()["size"], 5, "{}", written.body);
    assert_eq!(blobs.seen("CAST(a AS TEXT)").await, "hELlo");
    let written = blobs.raw("write-bytes", "offset=4", "!").await;
    assert_eq!(header(&written, "x-orion-blob-bytes-written"), Some("1"));
    let read = blobs.raw("read-bytes", "offset=2", "").await;
    assert_eq!(read.body, "Ll!");
    let told =
        ["id", "offset", "size", "bytes-read"].map(|name| header(&read, &format!("x-orion-blob-{name}")));
    assert_eq!(told, ["1", "2", "5", "3"].map(Some));
    assert_eq!(
        blobs
            .json("reopen", json!({"blob_id": 1, "rowid": "2"}))
            .await
            .json()["size"],
        2
    );
    assert_eq!(
        blobs.json("read", json!({"blob_id": 1})).await.json()["base64"],
        "AP8="
    );
    assert_eq!(blobs.json("close", json!({"blob_id": 1})).await.status, 200);
    assert!(
        blobs
            .json("read", json!({"blob_id": 1}))
            .await
            .body
            .contains("blob 1 is not open")
    );
    let counts = running.server.http.service.blob_counts();
    assert_eq!(
        (
            counts.bytes_read_total,
            counts.bytes_written_total,
            counts.errors_total
        ),
        (5, 3, 1)
    );
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_range_fails_before_the_first_byte_and_keeps_the_stream() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(CAST('hello' AS BLOB))", false).await;
    for (route, query, body) in [
        ("read-bytes", "offset=3&length=3", ""),
        ("read-stream", "offset=6", ""),
        ("read-stream", "offset=18446744073709551615&length=2", ""),
        ("write-bytes", "offset=4", "ab"),
        ("write-stream", "length=6", "abcdef"),
    ] {
        let reply = blobs.raw(route, query, body).await;
        assert_eq!(reply.status, 400, "{route}?{query}: {}", reply.body);
        assert!(
            reply.body.contains("outside the blob, which has 5 bytes"),
            "{}",
            reply.body
        );
    }
    assert_eq!(blobs.raw("read-bytes", "length=524289", "").await.status, 413);
    assert_eq!(blobs.raw("read-bytes", "offset=-1", "").await.status, 400);
    assert_eq!(
        blobs
            .json("reopen", json!({"blob_id": 1, "rowid": 9}))
            .await
            .status,
        400
    );
    assert_eq!(blobs.raw("read-stream", "", "").await.body, "hello");
    blobs.sql("BEGIN").await;
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_value_is_streamed_in_both_directions() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(zeroblob(3000001))", false).await;
    let text = String::from_iter((0..500_000).map(|number| format!("{number:06}")));
    let written = blobs.raw("write-stream", "offset=1&length=3000000", &text).await;
    assert_eq!(written.status, 200, "{}", written.body);
    assert_eq!(blobs.seen("CAST(substr(a, -12) AS TEXT)").await, "499998499999");
    assert!(blobs.raw("read-stream", "offset=1", "").await.body == text);
    assert_eq!(
        blobs.raw("read-bytes", "offset=1", "").await.body.len(),
        512 << 10
    );
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_streamed_write_that_is_cut_short_changes_nothing() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(zeroblob(2000000))", false).await;
    let reply = blobs
        .raw("write-stream", "length=2000000", &"a".repeat(1_500_000))
        .await;
    assert!(
        reply.body.contains("announced length of 2000000 bytes"),
        "{}",
        reply.body
    );
    until("the stream ends", || {
        running.server.http.service.connected_count() == 0
    })
    .await;
    assert_eq!(blobs.seen("a = zeroblob(2000000)").await, "1");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_write_is_part_of_the_open_transaction() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(CAST('hello' AS BLOB))", false).await;
    for (end, expected) in [("ROLLBACK", "hello"), ("COMMIT", "JEllo")] {
        blobs.sql("BEGIN").await;
        assert_eq!(blobs.raw("write-bytes", "", "J").await.status, 200);
        assert_eq!(
            blobs.raw("write-stream", "offset=1&length=1", "E").await.status,
            200
        );
        assert_eq!(blobs.raw("read-stream", "", "").await.body, "JEllo");
        assert_eq!(blobs.seen("CAST(a AS TEXT)").await, "hello");
        blobs.sql(end).await;
        assert_eq!(blobs.seen("CAST(a AS TEXT)").await, expected);
    }
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_write_obeys_the_policy() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(CAST('hello' AS BLOB))", true).await;
    assert!(
        blobs
            .raw("write-bytes", "", "J")
            .await
            .body
            .contains("blob 1 is read-only")
    );
    blobs.sql("CREATE VIRTUAL TABLE search USING fts5(a)").await;
    for (table, column) in [("sqlite_master", "sql"), ("search_data", "block")] {
        let open =
            |read_only: bool| json!({"table": table, "column": column, "rowid": 1, "read_only": read_only});
        assert_eq!(blobs.json("open", open(true)).await.status, 200, "{table}");
        let refused = blobs.json("open", open(false)).await;
        assert!(refused.body.contains("may not be modified"), "{}", refused.body);
    }
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_has_a_limited_number_of_handles() {
    let running = start().await;
    let mut blobs = Blobs::with(&running, "(x'00')", true).await;
    let open = json!({"table": "t", "column": "a", "rowid": 1});
    for id in 2..=1024 {
        assert_eq!(blobs.json("open", open.clone()).await.json()["blob_id"], id);
    }
    assert_eq!(blobs.json("open", open.clone()).await.status, 429);
    blobs.json("close", json!({"blob_id": 1})).await;
    assert_eq!(blobs.json("open", open).await.json()["blob_id"], 1025);
    running.node.stop().await;
}
