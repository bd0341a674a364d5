//! WebSockets, blobs and the JSON metrics on real groups: at a follower, and across a change of leader and a
//! move.

use crate::promotion::protected;
use crate::replicas::get;
use crate::site::{Root, Site, eventually};
use futures::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use orion_api::NodeId;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::{WebSocketStream, client_async};

/// A socket on database `app`.
struct Socket(WebSocketStream<TcpStream>);

impl Socket {
    async fn connect(url: &str, headers: &[(&'static str, &str)]) -> Socket {
        let address = url.trim_start_matches("http://");
        let mut request = format!("ws://{address}/app")
            .into_client_request()
            .expect("a URL");
        for (name, value) in [("sec-websocket-protocol", "hrana3")].iter().chain(headers) {
            request
                .headers_mut()
                .insert(*name, value.parse().expect("a header value"));
        }
        let tcp = TcpStream::connect(address).await.expect("listening");
        let mut socket = Socket(client_async(request, tcp).await.expect("upgraded").0);
        assert_eq!(
            socket.exchange(json!({"type": "hello"})).await["type"],
            "hello_ok"
        );
        socket
    }

    async fn exchange(&mut self, message: Value) -> Value {
        self.0.send(message.to_string().into()).await.expect("sent");
        loop {
            match self.0.next().await.expect("open").expect("a message") {
                Message::Text(text) => return serde_json::from_str(&text).expect("JSON"),
                Message::Ping(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    async fn request(&mut self, kind: &str, stream_id: i32, sql: &str) -> Value {
        let request = json!({"type": kind, "stream_id": stream_id, "stmt": {"sql": sql}});
        self.exchange(json!({"type": "request", "request_id": 1, "request": request}))
            .await
    }

    /// Returns the statement's first value, or its error code.
    async fn run(&mut self, stream_id: i32, sql: &str) -> Value {
        let response = self.request("execute", stream_id, sql).await;
        match response["type"] == "response_ok" {
            true => response["response"]["result"]["rows"][0][0]["value"].clone(),
            false => response["error"]["code"].clone(),
        }
    }

    /// Runs the statements on a new stream, and returns the result of the last one.
    async fn script(&mut self, statements: &[&str]) -> Value {
        self.request("open_stream", 9, "").await;
        let mut last = Value::Null;
        for sql in statements {
            assert_eq!(last, Value::Null, "before {sql}");
            last = self.run(9, sql).await;
        }
        self.request("close_stream", 9, "").await;
        last
    }
}

/// Returns a node that does not lead, and its URL.
async fn follower(site: &Site) -> (NodeId, &str) {
    let group = site.until("a leader", |it| it.leader.is_some()).await;
    for node in &site.nodes {
        let (_, body) = get(&format!("{}/_orion/metrics/raft", node.url), None).await;
        let id = serde_json::from_slice::<Value>(&body).expect("JSON")["node"].clone();
        let member = group.members.iter().find(|member| id == member.node.to_string());
        let id = member.expect("a member").node;
        if Some(id) != group.leader {
            return (id, &node.url);
        }
    }
    panic!("every node leads");
}

const COUNT: &str = "SELECT count(*) FROM notes";
const INSERT: &str = "INSERT INTO notes VALUES (1)";

#[tokio::test(flavor = "multi_thread")]
async fn a_socket_stays_open_across_a_change_of_leader_and_a_move() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site_with("us", 3, "", None), root.site("eu"));
    us.create("app", 1).await;
    us.sql("app", "CREATE TABLE notes (a)").await.expect("created");
    let (node, url) = follower(&us).await;
    let mut socket = Socket::connect(url, &[]).await;
    assert_eq!(socket.script(&["BEGIN", INSERT, "COMMIT", COUNT]).await, "1");
    for stream_id in [1, 2] {
        socket.request("open_stream", stream_id, "").await;
    }
    assert_eq!(socket.run(1, COUNT).await, "1");

    let group = us.until("a leader", |it| it.leader.is_some()).await;
    assert_eq!(socket.run(2, "BEGIN").await, Value::Null);
    assert_eq!(socket.run(2, INSERT).await, Value::Null);
    eventually("it leads", async || {
        us.admin().change_leader(&group.name, node).await
    })
    .await;
    assert_ne!(socket.run(2, "COMMIT").await, Value::Null);
    socket.request("close_stream", 2, "").await;
    assert_eq!(socket.run(1, COUNT).await, "1");
    assert_eq!(socket.script(&[INSERT, COUNT]).await, "2");

    let command = format!("move app --target-group eu --target-url {}", eu.url());
    us.db(&command).await.expect("moved");
    assert_eq!(socket.script(&["BEGIN", INSERT, "COMMIT", COUNT]).await, "3");
    assert_eq!(socket.run(1, COUNT).await, "3");
    assert_eq!(Socket::connect(url, &[]).await.script(&[COUNT]).await, "3");
    assert_eq!(
        eu.sql("app", COUNT).await.expect("read"),
        orion_api::Value::Integer(3)
    );
}

async fn post(url: &str, body: impl Into<bytes::Bytes>) -> (http::HeaderMap, bytes::Bytes) {
    let client = Client::builder(TokioExecutor::new()).build_http::<Full<bytes::Bytes>>();
    let request = http::Request::post(url).body(Full::new(body.into()));
    let reply = client.request(request.expect("a request")).await;
    let (head, body) = reply.expect("a reply").into_parts();
    let body = body.collect().await.expect("a whole body").to_bytes();
    assert_eq!(head.status, 200, "{body:?}");
    (head.headers, body)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_streams_blobs_and_lets_a_session_read_its_own_writes() {
    let root = Root::new().await;
    let us = root.site_with("us", 3, "", None).await;
    us.create("app", 1).await;
    us.sql("app", "CREATE TABLE notes AS SELECT zeroblob(3000000) AS a")
        .await
        .expect("created");
    let (_, url) = follower(&us).await;
    let open = json!({"table": "notes", "column": "a", "rowid": 1, "read_only": false});
    let at = |route: &str, headers: &http::HeaderMap| {
        let baton = headers["x-orion-baton"].to_str().expect("text");
        format!("{url}/app/v2/blob/{route}?baton={baton}&blob_id=1&length=3000000")
    };
    let (opened, _) = post(&format!("{url}/app/v2/blob/open"), open.to_string()).await;
    let bytes = Vec::from_iter((0..750_000_u32).flat_map(u32::to_be_bytes));
    let (written, _) = post(&at("write-stream", &opened), bytes.clone()).await;
    assert!(get(&at("read-stream", &written), None).await == (200, bytes.into()));

    let (_, reply) = post(
        &format!("{url}/app/v2/pipeline"),
        r#"{"requests": [{"type": "close"}]}"#,
    )
    .await;
    let token = serde_json::from_slice::<Value>(&reply).expect("JSON")["orion"]["session_token"].clone();
    let mut socket = Socket::connect(
        url,
        &[("x-orion-session-token", token.as_str().expect("a token"))],
    )
    .await;
    for rows in 2..30 {
        socket.script(&[INSERT]).await;
        assert_eq!(socket.script(&[COUNT]).await, rows.to_string());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_admin_sees_the_json_metrics_and_the_rows_of_other_databases() {
    let root = Root::new().await;
    let (us, of_app) = protected(&root, "us").await;
    us.create("app", 1).await;
    us.create("other", 1).await;
    for name in ["raft", "storage", "idempotency", "placement", "blob", "nodes"] {
        let area = if name == "nodes" { "placement" } else { "metrics" };
        let url = format!("{}/_orion/{area}/{name}", us.url());
        assert_eq!(get(&url, None).await.0, 401, "{name}");
        assert_eq!(get(&url, Some(&of_app)).await.0, 403, "{name}");
        let (status, body) = get(&url, Some(us.token())).await;
        let rows = serde_json::from_slice::<Value>(&body).expect("JSON")["rows"].clone();
        assert_eq!(status, 200, "{name}");
        assert!(
            rows[0].is_object() || (name == "placement" && rows == json!([])),
            "{name}: {rows}"
        );
    }
    let names =
        "SELECT group_concat(name ORDER BY name) FROM _orion.database_catalog WHERE name != 'default'";
    for (token, expected) in [(us.token(), "app,other"), (&of_app, "app")] {
        let bearer = format!("Bearer {token}");
        let mut socket = Socket::connect(us.url(), &[("authorization", &bearer)]).await;
        assert_eq!(socket.script(&[names]).await, expected);
    }
}
