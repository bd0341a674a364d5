//! Unauthenticated clients try to exhaust the file descriptors of a process that has few.

use super::running::{Running, TIMEOUT, config};
use futures::future::select_all;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The process, killed at the end.
struct Server {
    child: Child,
    address: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Server {
    fn start(dir: &Path, descriptors: u32) -> Server {
        let line = format!("ulimit -n {descriptors} && ulimit -Sn 64 && exec \"$0\" \"$@\"");
        let mut child = Command::new("sh")
            .args(["-c", &line, env!("CARGO_BIN_EXE_orion"), "server"])
            .args(["--listen", "127.0.0.1:0", "--data-dir"])
            .arg(dir)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the server starts");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let address = lines
            .by_ref()
            .map(|line| line.expect("UTF-8"))
            .find_map(|line| {
                Some(
                    line.split_once("endpoint")?
                        .1
                        .trim()
                        .strip_prefix("http://")?
                        .to_owned(),
                )
            })
            .expect("it says where it listens");
        // What else it says must not block it.
        std::thread::spawn(move || lines.for_each(drop));
        Server { child, address }
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).expect("listening");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a time-out");
        stream
    }
}

fn pipeline(statements: &[&str]) -> String {
    let requests: Vec<_> = statements
        .iter()
        .map(|sql| serde_json::json!({"type": "execute", "stmt": {"sql": sql}}))
        .chain([serde_json::json!({"type": "close"})])
        .collect();
    let body = serde_json::json!({"requests": requests}).to_string();
    format!(
        "POST /v2/pipeline HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// The text that arrives until the other side closes.
fn rest(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("a reply in time");
    text
}

#[test]
fn connections_leave_descriptors_to_the_log() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), 256);
    // More than the segment that is there and the one that is made ahead: the log needs new files.
    let mut statements = vec!["CREATE TABLE t(a)"];
    statements.extend(["INSERT INTO t VALUES (randomblob(8000000))"; 6]);
    statements.push("SELECT count(*) FROM t");
    let text = pipeline(&statements);
    let (first, last) = text.split_at(text.len() - 10);
    let mut client = server.connect();
    client.write_all(first.as_bytes()).expect("sent");
    let strangers: Vec<TcpStream> = (0..300)
        .map(|_| {
            let mut stranger = server.connect();
            // It may have been closed already.
            let _ = stranger.write_all(b"POST /v2/pipe");
            stranger
        })
        .collect();
    client.write_all(last.as_bytes()).expect("sent");
    let reply = rest(client);
    assert!(reply.starts_with("HTTP/1.1 200 OK"), "{reply}");
    assert!(!reply.contains("\"error\""), "{reply}");
    assert!(reply.contains(r#"[{"type":"integer","value":"6"}]"#), "{reply}");
    drop(strangers);
}

#[test]
fn temporary_files_leave_descriptors_to_the_log() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), 256);
    let ask = |statements: &[&str]| {
        let mut client = server.connect();
        client.write_all(pipeline(statements).as_bytes()).expect("sent");
        rest(client)
    };
    let rows = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 70) INSERT INTO t SELECT zeroblob(1000) FROM n";
    ask(&["PRAGMA page_size = 512", "CREATE TABLE t(a)", rows]);
    // Each sorter spills, and keeps its file until the statement ends.
    let sort = |many| {
        let sorters = vec!["SELECT count(*) FROM t GROUP BY hex(a)"; many];
        ask(&["PRAGMA cache_size = 1", &sorters.join(" UNION ALL ")])
    };
    let refused = sort(100);
    assert!(refused.contains("temporary files would exceed"), "{refused}");
    for _ in 0..2 {
        let reply = sort(30);
        assert!(reply.contains(r#""value":"70""#), "{reply}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_wait_leave_connections_to_other_databases() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Running::start(config(dir.path(), "limits: {connections_max: 16}"))
        .await
        .expect("starts");
    for name in ["greedy", "other"] {
        node.create(name).await;
    }
    let over_quota = node.client.with_database("greedy");
    let on_stream = async |baton: Option<String>, sql: &str| {
        let request =
            serde_json::json!({"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]});
        let request = serde_json::from_value(request).expect("a pipeline");
        over_quota
            .pipeline(&request, &Default::default())
            .await
            .map(|reply| reply.baton)
    };
    let baton = on_stream(None, "BEGIN").await.expect("begun");
    let waits =
        "/greedy/v2/pipeline HTTP/1.1\r\nx-orion-min-applied-index: 999999\r\nx-orion-read-timeout-ms: 60000";
    let request = pipeline(&["SELECT 1"]).replace("/v2/pipeline HTTP/1.1", waits);
    let ask = async || {
        let mut stream = tokio::net::TcpStream::connect(node.url().replace("http://", "")).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply).await.map(|_| reply)
    };
    let (first, _, waiting) = select_all((0..13).map(|_| Box::pin(ask()))).await;
    let first = first.expect("a reply");
    assert!(first.contains("too many requests in progress"), "{first}");
    node.run("other", "SELECT 1").await.expect("there is room");
    on_stream(baton, "COMMIT")
        .await
        .expect("an open transaction goes on");
    drop(waiting);
    node.stop().await;
}
