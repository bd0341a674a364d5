//! What tokens may do through MCP, the change feed and query insights. tests/clients covers MCP's tools with
//! the official client.

use super::running::{Running, TIMEOUT, config};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioExecutor;
use orion::auth::{Claims, SigningKey};
use orion_api::admin::{ChangeDatabase, TokenKeys};
use orion_api::client::Client;
use orion_testkit::event_stream::EventStream;
use serde_json::{Value, json};
use tempfile::TempDir;

const ADMIN: &str = "the-token-of-an-admin";
const READER: &str = "the-token-of-a-reader";

/// Starts a server with the databases `app` and `other`. Also returns a token for `app`.
async fn start(settings: &str) -> (TempDir, Running, String) {
    let (dir, key) = (
        tempfile::tempdir().expect("a folder"),
        SigningKey::generate().expect("a key"),
    );
    let tokens = format!("[{{token: {ADMIN}, admin: true}}, {{token: {READER}, access: ro}}]");
    let settings = format!(
        "auth: {{public_keys: [{}], tokens: {tokens}}}\n{settings}",
        key.public().to_base64()
    );
    let mut running = Running::start(config(dir.path(), &settings))
        .await
        .expect("starts");
    running.client = Client::new(&running.url(), Some(ADMIN)).expect("a client");
    for name in ["app", "other"] {
        running.create(name).await;
        for sql in [
            "CREATE TABLE t (v)",
            "PRAGMA change_feed = on",
            &format!("SELECT v AS of_{name} FROM t"),
        ] {
            running.run(name, sql).await.expect(sql);
        }
    }
    let claims = Claims {
        id: Some("app".to_owned()),
        ..Claims::default()
    };
    (dir, running, claims.sign(&key).expect("a token"))
}

/// Returns the status and the body of the reply.
async fn call(url: &str, header: (&str, &str), tool: &str, sql: &str) -> (u16, Value) {
    let params = json!({"name": tool, "arguments": {"sql": sql}});
    send(url, header, "tools/call", params).await
}

async fn send(url: &str, header: (&str, &str), method: &str, params: Value) -> (u16, Value) {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let request = Request::post(url)
        .header(header.0, header.1)
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
        .body(Full::<Bytes>::from(body.to_string()));
    let http = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build_http();
    let reply = http.request(request.expect("a request")).await.expect("a reply");
    let status = reply.status().as_u16();
    let body = reply.collect().await.expect("a body").to_bytes();
    (status, serde_json::from_slice(&body).expect("JSON"))
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_writes_only_if_server_and_token_allow_it() {
    for (settings, rows) in [("", 0), ("mcp: {allow_writes: true}", 1)] {
        let (_dir, running, writer) = start(settings).await;
        let fails = async |token: &str, tool: &str, sql: &str| {
            let (url, bearer) = (format!("{}/app/mcp", running.url()), format!("Bearer {token}"));
            let (_, reply) = call(&url, ("authorization", &bearer), tool, sql).await;
            reply["result"]["isError"]
                .as_bool()
                .unwrap_or_else(|| panic!("{reply}"))
        };
        let insert = "INSERT INTO t VALUES (1) RETURNING v";
        for sql in [
            insert,
            "COMMIT; DROP TABLE t",
            "PRAGMA user_version = 1",
            "PRAGMA change_feed = off",
        ] {
            assert!(fails(&writer, "query", sql).await, "{sql}");
        }
        assert!(fails(&writer, "explain", "SELECT 1; DROP TABLE t").await);
        assert!(!fails(&writer, "explain", insert).await);
        assert!(!fails(READER, "query", "SELECT * FROM t").await);
        assert!(fails(READER, "execute", insert).await);
        assert!(fails(&writer, "execute", "BEGIN").await);
        assert_eq!(fails(&writer, "execute", insert).await, rows == 0);
        assert_eq!(
            running.run("app", "SELECT * FROM t").await.expect("rows").len(),
            rows
        );
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_schemas_suit_strict_hosts_and_null_is_no_argument() {
    let (_dir, running, token) = start("mcp: {allow_writes: true}").await;
    let (url, bearer) = (format!("{}/app/mcp", running.url()), format!("Bearer {token}"));
    let header = ("authorization", bearer.as_str());
    let (_, listed) = send(&url, header, "tools/list", json!({})).await;
    let tools = listed["result"]["tools"].as_array().expect("tools");
    assert_eq!(tools.len(), 10);
    for tool in tools {
        let (schema, mut arguments) = (&tool["inputSchema"], json!({}));
        for (name, property) in schema["properties"].as_object().expect("properties") {
            assert!(property["type"].is_string(), "{tool}");
            assert!(
                property["type"] != "array" || property["items"]["type"].is_string(),
                "{tool}"
            );
            arguments[name] = match (schema["required"][0] == **name, name.as_str()) {
                (false, _) => Value::Null,
                (true, "sql") => json!("SELECT 1"),
                (true, _) => json!("t"),
            };
        }
        // The others need more than a plain table, and have tests of their own.
        if schema["required"].get(1).is_none() && tool["name"] != "create_branch" {
            let params = json!({"name": tool["name"], "arguments": arguments});
            let (_, reply) = send(&url, header, "tools/call", params).await;
            assert_eq!(reply["result"]["isError"], false, "{reply}");
        }
    }
    let arguments = json!({"sql": "VALUES (?, ?), (3, 4)", "args": [1, null], "limit": 1.0});
    let (_, reply) = send(
        &url,
        header,
        "tools/call",
        json!({"name": "query", "arguments": arguments}),
    )
    .await;
    assert_eq!(
        reply["result"]["structuredContent"]["rows"],
        json!([[1, null]]),
        "{reply}"
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_for_one_database_sees_nothing_of_another() {
    let (_dir, running, token) = start("insights: {sample_rate: 1}").await;
    let (url, bearer) = (running.url(), format!("Bearer {token}"));
    for (name, authorization, status) in [
        ("other", &*bearer, 403),
        ("missing", &bearer, 403),
        ("app", "", 401),
    ] {
        let header = ("authorization", authorization);
        assert_eq!(
            call(&format!("{url}/{name}/mcp"), header, "list_tables", "")
                .await
                .0,
            status
        );
        for route in ["changes", "insights", "insights/node"] {
            let opened = EventStream::open(&format!("{url}/{name}/{route}"), &[header]).await;
            assert_eq!(opened.expect_err(route).0, status, "{name}/{route}");
        }
    }
    let own = Client::new(&format!("{url}/app/"), Some(&token)).expect("a client");
    let insights = format!("{:?}", own.insights().await.expect("insights"));
    assert!(
        insights.contains("of_app") && !insights.contains("of_other"),
        "{insights}"
    );

    // An open feed ends when its token is revoked.
    let mut feed = EventStream::open(&format!("{url}/app/changes"), &[("authorization", &bearer)])
        .await
        .expect("open");
    let change = ChangeDatabase {
        token_keys: Some(TokenKeys {
            own: vec![SigningKey::generate().expect("a key").public().to_base64()],
            with_group: false,
        }),
        ..ChangeDatabase::default()
    };
    running
        .client
        .change_database(&"app".parse().expect("a name"), &change)
        .await
        .expect("changed");
    running
        .run("app", "INSERT INTO t VALUES (1)")
        .await
        .expect("written");
    let last = tokio::time::timeout(TIMEOUT, feed.next_event())
        .await
        .expect("in time");
    assert!(
        matches!(&last, Some(Err(error)) if error.contains("AUTH_INVALID")),
        "{last:?}"
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_web_page_gets_nothing_from_a_server_without_tokens() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("app").await;
    let url = format!("{}/app", running.url());
    assert_eq!(
        call(
            &format!("{url}/mcp"),
            ("origin", "https://example.com"),
            "list_tables",
            ""
        )
        .await
        .0,
        403
    );
    let rebound = [("host", "example.com"), ("sec-fetch-site", "same-origin")];
    assert_eq!(
        EventStream::open(&format!("{url}/changes"), &rebound)
            .await
            .expect_err("refused")
            .0,
        403
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_branches_and_reads_the_past_only_with_the_right_to() {
    let (_dir, running, writer) = start("mcp: {allow_writes: true}").await;
    running
        .run("app", "INSERT INTO t VALUES ('old')")
        .await
        .expect("inserts");
    let name = "app".parse().expect("a name");
    let version = running.client.get_database(&name).await.expect("exists").version;
    running
        .run("app", "UPDATE t SET v = 'new'")
        .await
        .expect("updates");
    let call = async |token: &str, tool: &str, arguments: Value| {
        let url = format!("{}/app/mcp", running.url());
        let params = json!({"name": tool, "arguments": arguments});
        let (_, mut reply) = send(
            &url,
            ("authorization", &format!("Bearer {token}")),
            "tools/call",
            params,
        )
        .await;
        reply["result"].take()
    };
    let past = json!({"sql": "SELECT v FROM t", "at": format!("v{version}")});
    let branch = json!({"name": "trial", "at": format!("v{version}"), "hours": null});
    for token in [writer.as_str(), READER] {
        assert_eq!(call(token, "query_past", past.clone()).await["isError"], true);
        assert_eq!(
            call(token, "create_branch", branch.clone()).await["isError"],
            true
        );
    }
    let reply = call(ADMIN, "query_past", past).await;
    assert_eq!(reply["structuredContent"]["rows"], json!([["old"]]), "{reply}");
    let reply = call(ADMIN, "create_branch", branch).await;
    assert_eq!(reply["structuredContent"]["endpoint"], "/trial/mcp", "{reply}");
    let rows = running.run("trial", "SELECT * FROM t WHERE v = 'old'").await;
    assert_eq!(rows.expect("rows").len(), 1);
    running.stop().await;
}
