//! Traces and the audit log of whole servers.

mod alerts;
mod collector;

use crate::port::free_address;
use crate::running::{Running, TIMEOUT, config};
use bytes::Bytes;
use collector::{Collector, attribute};
use futures::{SinkExt, StreamExt};
use http_body_util::Full;
use orion::auth::{Claims, SigningKey};
use orion_api::client::{Client, Relay, Trust};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};

const CREATE: &str = "POST /_orion/v1/databases";
const SAMPLED: (&str, &str) = (
    "traceparent",
    "00-11111111111111111111111111111111-2222222222222222-01",
);
const UNSAMPLED: (&str, &str) = (
    "traceparent",
    "00-33333333333333333333333333333333-2222222222222222-00",
);

/// Sends a request such as `GET /path`, and returns the status.
async fn send(url: &str, line: &str, headers: &[(&str, &str)], body: Value) -> u16 {
    let (method, path) = line.split_once(' ').expect("a method and a path");
    let mut request = http::Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request
        .body(Full::<Bytes>::from(body.to_string()))
        .expect("a request");
    let relay = Relay::new(url, &Trust::default()).expect("a URL");
    relay.send(request).await.expect("a reply").status().as_u16()
}

fn pipeline(statement: Value) -> Value {
    json!({"requests": [{"type": "execute", "stmt": statement}, {"type": "close"}]})
}

/// Runs a statement over a WebSocket to `shop`. Returns the type of the last message.
async fn over_socket(url: &str, token: &str, sql: &str) -> Value {
    let address = url.trim_start_matches("http://");
    let tcp = TcpStream::connect(address).await.expect("it listens");
    let (mut socket, _) = tokio_tungstenite::client_async(format!("ws://{address}/shop"), tcp)
        .await
        .expect("upgraded");
    let request = |id, request| json!({"type": "request", "request_id": id, "request": request});
    let mut kind = Value::Null;
    for message in [
        json!({"type": "hello", "jwt": token}),
        request(1, json!({"type": "open_stream", "stream_id": 1})),
        request(
            2,
            json!({"type": "execute", "stream_id": 1, "stmt": {"sql": sql}}),
        ),
    ] {
        socket.send(message.to_string().into()).await.expect("sent");
        let reply = socket.next().await.expect("a reply").expect("a message");
        kind = serde_json::from_slice::<Value>(&reply.into_data()).expect("JSON")["type"].take();
        if kind == "hello_error" {
            break;
        }
    }
    kind
}

async fn wait_until_ready(url: &str) {
    let (client, start) = (Client::new(url, None).expect("a client"), Instant::now());
    while let Err(error) = client.text("/readyz").await {
        assert!(start.elapsed() < TIMEOUT, "{error}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Starts a server whose audit log is in `dir`.
async fn start(dir: &Path, more: &str) -> Running {
    let more = format!("audit: {{output: {}/audit}}\n{more}", dir.display());
    let running = Running::start(config(dir, &more)).await.expect("it starts");
    wait_until_ready(&running.url()).await;
    running
}

/// Starts a leader and a read replica. `more` directly follows the keys of their `cluster` section.
async fn start_with_replica(dirs: &[tempfile::TempDir; 2], more: &str) -> (Running, Running) {
    let objects = dirs.each_ref().map(|dir| dir.path().join("objects"));
    std::os::unix::fs::symlink(&objects[0], &objects[1]).expect("a shared store");
    let (first, second) = (free_address(), free_address());
    let leader = format!("cluster:\n  listen: {first}\n{more}");
    let replica = format!("cluster:\n  listen: {second}\n  peers: ['{first}']\n  role: read_replica\n{more}");
    (
        start(dirs[0].path(), &leader).await,
        start(dirs[1].path(), &replica).await,
    )
}

fn audit_lines(dir: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(dir.join("audit")).expect("the log");
    text.lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

fn summary(line: &Value) -> String {
    let fields = ["event", "action", "target", "outcome", "code", "subject"];
    fields.map(|field| line[field].as_str().unwrap_or("-")).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_has_admin_actions_and_refused_tokens() {
    let dir = tempfile::tempdir().expect("a folder");
    let keys = [(); 2].map(|()| SigningKey::generate().expect("a key"));
    let running = start(
        dir.path(),
        &format!("auth: {{public_keys: ['{}']}}", keys[0].public().to_base64()),
    )
    .await;
    let claims = Claims {
        admin: true,
        ..Claims::default()
    };
    let [admin, foreign] = keys
        .each_ref()
        .map(|key| claims.sign_for("ada", key).expect("a token"));
    let user = Claims::default().sign(&keys[0]).expect("a token");
    let (url, query) = (running.url(), pipeline(json!({"sql": "SELECT 1"})));
    for (token, line, body, status) in [
        (&admin, CREATE, json!({"name": "shop", "group": "default"}), 201),
        (&admin, "GET /_orion/v1/databases", json!({}), 200),
        (&user, "POST /shop/v2/pipeline", query.clone(), 200),
        (&admin, "GET /_orion/v1/databases/shop/file", json!({}), 200),
        (&admin, "DELETE /v1/namespaces/typo", json!({}), 404),
        (&user, "DELETE /_orion/v1/databases/shop", json!({}), 403),
        (&foreign, "POST /shop/v2/pipeline", query, 401),
    ] {
        let bearer = format!("Bearer {token}");
        assert_eq!(
            send(&url, line, &[("authorization", &bearer)], body).await,
            status,
            "{line}"
        );
    }
    assert_eq!(over_socket(&url, &foreign, "SELECT 1").await, "hello_error");
    running.stop().await;

    let lines = audit_lines(dir.path());
    let expected = [
        "admin_action POST /_orion/v1/databases shop success - ada",
        "admin_action GET /_orion/v1/databases/{name}/file shop success - ada",
        "admin_action DELETE /v1/namespaces/{name} typo failure DATABASE_NOT_FOUND ada",
        "token_refused DELETE /_orion/v1/databases/{name} shop failure AUTH_FORBIDDEN -",
        "token_refused POST /{database}/v2/pipeline shop failure AUTH_INVALID -",
        "token_refused WebSocket hello shop failure AUTH_INVALID -",
    ];
    assert_eq!(Vec::from_iter(lines.iter().map(summary)), expected);
    let hash = String::from_iter(Sha256::digest(&admin).iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(lines[0]["token_id"], hash[..12]);
    assert_eq!(lines[0]["details"], json!({"group": "default"}));
    for line in &lines {
        assert_eq!(line["client"], "127.0.0.1", "{line}");
        assert!(
            [&admin, &user, &foreign]
                .iter()
                .all(|token| !line.to_string().contains(*token))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_describe_requests_without_their_secrets() {
    let (dir, collector) = (tempfile::tempdir().expect("a folder"), Collector::start().await);
    let running = start(dir.path(), &format!("traces: {{endpoint: '{}'}}", collector.url)).await;
    let (url, token) = (running.url(), ("authorization", "Bearer secret"));
    assert_eq!(
        send(&url, CREATE, &[UNSAMPLED], json!({"name": "shop"})).await,
        201
    );
    let query = pipeline(json!({"sql": "SELECT 'secret', ?", "args": [{"type": "text", "value": "secret"}]}));
    send(
        &url,
        "POST /shop/v2/pipeline?key=secret",
        &[SAMPLED, token],
        query,
    )
    .await;
    let wrong = pipeline(json!({"sql": "SELECT * FROM secret"}));
    send(
        &url,
        "POST /shop/v3/pipeline",
        &[("traceparent", "invalid")],
        wrong,
    )
    .await;
    assert_eq!(
        over_socket(&url, "secret", "VALUES ('secret'), (2)").await,
        "response_ok"
    );
    running.stop().await;

    let spans = collector.spans();
    assert!(!format!("{spans:?}").contains("secret"), "{spans:?}");
    let keys = [
        "db.namespace",
        "http.response.status_code",
        "db.response.returned_rows",
        "db.response.status_code",
    ];
    let described = spans.iter().map(|span| {
        format!(
            "{}: {}",
            span.name,
            keys.map(|key| attribute(&span.attributes, key)).join(",")
        )
    });
    let expected = [
        "POST /{database}/v2/pipeline: shop,200,1,",
        "POST /{database}/v3/pipeline: shop,200,0,SQL_PARSE_ERROR",
        "GET: ,101,,",
        "WebSocket hello: shop,,,",
        "WebSocket request: shop,,2,",
    ];
    assert_eq!(Vec::from_iter(described), expected);
    assert_eq!(spans[0].trace_id, [0x11; 16]);
    assert_eq!(spans[0].parent_span_id, [0x22; 8]);
    assert!(spans[1].parent_span_id.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_is_one_trace_and_one_audit_line() {
    let (dirs, collector) = (
        [(); 2].map(|()| tempfile::tempdir().expect("a folder")),
        Collector::start().await,
    );
    let (leader, replica) =
        start_with_replica(&dirs, &format!("traces: {{endpoint: '{}'}}", collector.url)).await;
    let (url, write) = (replica.url(), pipeline(json!({"sql": "CREATE TABLE t (a)"})));
    assert_eq!(send(&url, CREATE, &[SAMPLED], json!({"name": "shop"})).await, 201);
    assert_eq!(send(&url, "POST /shop/v2/pipeline", &[], write).await, 200);
    assert_eq!(
        over_socket(&url, "", "INSERT INTO t VALUES (1)").await,
        "response_ok"
    );
    replica.stop().await;
    leader.stop().await;

    let lines = dirs
        .each_ref()
        .map(|dir| Vec::from_iter(audit_lines(dir.path()).iter().map(summary)));
    assert_eq!(
        lines,
        [
            vec![],
            vec!["admin_action POST /_orion/v1/databases shop success - -"]
        ]
    );
    let spans = collector.spans();
    for name in [CREATE, "POST /{database}/v2/pipeline", "WebSocket request"] {
        let entry = spans.iter().find(|span| span.name == name).expect(name);
        let child = spans
            .iter()
            .find(|span| span.parent_span_id == entry.span_id)
            .expect(name);
        assert_eq!(child.trace_id, entry.trace_id);
        let node = attribute(&entry.attributes, "orion.node");
        assert_eq!(attribute(&child.attributes, "orion.forwarded_from"), node);
        assert_ne!(attribute(&child.attributes, "orion.node"), node);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_that_never_answers_holds_up_no_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let traces = format!(
        "traces: {{endpoint: 'http://{}'}}",
        silent.local_addr().expect("bound")
    );
    let running = start(dir.path(), &traces).await;
    // An export times out after 10 s. The requests overflow the queue of 2,048 spans meanwhile.
    let client = running.client.clone().within(Duration::from_secs(5));
    for _ in 0..3000 {
        client.text("/version").await.expect("a prompt reply");
    }
    let export = tokio::time::timeout(TIMEOUT, silent.accept()).await;
    export.expect("an export was under way").expect("a connection");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_program_reads_the_otel_variables_and_flushes_when_it_stops() {
    let (dir, collector) = (tempfile::tempdir().expect("a folder"), Collector::start().await);
    let (address, endpoint) = (free_address(), format!("{}/v1/traces", collector.url));
    let config = json!({
        "listen": address, "audit": {"output": "stdout"}, "traces": {"endpoint": endpoint, "sample_rate": 0}
    });
    std::fs::write(dir.path().join("orion.yaml"), config.to_string()).expect("written");
    let server = Command::new(env!("CARGO_BIN_EXE_orion"))
        .args(["server", "--config", "orion.yaml"])
        .env("OTEL_EXPORTER_OTLP_HEADERS", "x-api-key=a%20b")
        .env("OTEL_RESOURCE_ATTRIBUTES", "team=data")
        .env("OTEL_BSP_SCHEDULE_DELAY", "600000")
        .current_dir(&dir)
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let url = format!("http://{address}");
    wait_until_ready(&url).await;
    send(&url, "GET /version", &[], json!({})).await;
    send(&url, CREATE, &[SAMPLED], json!({"name": "shop"})).await;
    kill_process(Pid::from_child(&server), Signal::TERM).expect("it runs");
    let output = server.wait_with_output().expect("it ends");

    let line: Value = serde_json::from_slice(&output.stdout).expect("one JSON line and nothing else");
    assert_eq!(line["target"], "shop");
    assert_eq!(
        Vec::from_iter(collector.spans().into_iter().map(|span| span.name)),
        [CREATE]
    );
    let (headers, spans) = collector.exports.lock().remove(0);
    assert_eq!(headers["x-api-key"], "a b");
    let resource = spans.resource.expect("a resource").attributes;
    assert_eq!(
        ["service.name", "team"].map(|key| attribute(&resource, key)),
        ["orion", "data"]
    );
}
