//! Live queries and webhooks. `tests/functions/test_actions.py` has them under faults.

use super::Api;
use crate::site::{Root, eventually};
use axum::Router;
use axum::routing::post;
use http::StatusCode;
use orion_api::Code;
use orion_testkit::event_stream::EventStream;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

#[tokio::test(flavor = "multi_thread")]
async fn a_live_query_sees_changes_of_pages_that_were_cached() {
    let root = Root::new().await;
    let site = root.site("a").await;
    site.create("app", 1).await;
    let sql = "SELECT count(*) FROM t";
    site.sql("app", sql).await.expect("read");
    let url = format!("{}/app/live?sql={}", site.url(), sql.replace(' ', "+"));
    let mut streams = Vec::new();
    for _ in 0..3 {
        streams.push(EventStream::open(&url, &[]).await.expect("a stream"));
    }
    site.insert("app", 1).await;
    for mut stream in streams {
        stream.next_event().await.expect("an event").expect("the rows");
        let change = tokio::time::timeout(std::time::Duration::from_secs(30), stream.next_event()).await;
        let change = change
            .expect("it is reported")
            .expect("an event")
            .expect("a change");
        assert!(change.contains("[2]"), "{change}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_query_reports_only_what_changes_its_result() {
    let root = Root::new().await;
    let site = root.site("a").await;
    site.create("app", 3).await;
    site.db("groups create b").await.expect("a group");
    let url = |sql: &str| format!("{}/app/live?sql={}", site.url(), sql.replace(' ', "+"));
    let (status, error) = EventStream::open(&url("DELETE FROM t"), &[])
        .await
        .expect_err("it writes");
    assert!(status == 400 && error.contains("must not write"), "{error}");

    let query = url("SELECT id FROM t WHERE id IN (1, 3, 9) ORDER BY id DESC");
    let mut stream = EventStream::open(&query, &[]).await.expect("a stream");
    let mut after = async |statements: &[&str]| {
        for sql in statements {
            site.sql("app", sql).await.expect(sql);
        }
        let event = stream.next_event().await.expect("an event");
        event.map(|data| serde_json::from_str::<Json>(&data).expect("JSON"))
    };
    assert_eq!(
        after(&[]).await,
        Ok(json!({"columns": ["id"], "rows": [[3], [1]]}))
    );
    assert_eq!(
        after(&["DELETE FROM t WHERE id = 2", "UPDATE t SET id = 9 WHERE id = 1"]).await,
        Ok(json!({"removed": [{"index": 1, "row": [1]}], "added": [{"index": 0, "row": [9]}]}))
    );
    site.db("move app --target-group b").await.expect("moved");
    assert_eq!(
        after(&["DELETE FROM t WHERE id = 3"]).await,
        Ok(json!({"removed": [{"index": 1, "row": [3]}], "added": []}))
    );
    let error = after(&["DROP TABLE t"]).await.expect_err("the query fails");
    assert!(error.contains("no such table"), "{error}");
}

/// The status that a receiver returns, and the ids of the rows that it has accepted.
struct Receiver {
    status: StatusCode,
    accepted: Vec<i64>,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_retries_in_order_and_follows_no_redirect() {
    let receiver = Arc::new(Mutex::new(Receiver {
        status: StatusCode::TEMPORARY_REDIRECT,
        accepted: Vec::new(),
    }));
    let shared = Arc::clone(&receiver);
    let receive = async move |body: String| {
        let (body, mut receiver) = (serde_json::from_str::<Json>(&body).expect("JSON"), shared.lock());
        let events = body["data"]["events"].as_array().expect("events");
        if receiver.status.is_success() {
            let ids = events.iter().filter_map(|it| it["new"]["id"].as_i64());
            receiver.accepted.extend(ids);
        }
        (receiver.status, [("location", "/hooks/elsewhere")])
    };
    let router = (Router::new().route("/hooks/app", post(receive))).fallback(async || StatusCode::OK);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let origin = format!("http://{}", listener.local_addr().expect("an address"));
    let _server = AbortOnDropHandle::new(tokio::spawn(axum::serve(listener, router).into_future()));

    let (root, settings) = (
        Root::new().await,
        format!("webhooks: {{urls: ['{origin}/hooks']}}\n"),
    );
    let site = root.site_with("a", 1, &settings, None).await;
    site.create("app", 1).await;
    let (api, define) = (Api::at(site.url(), None), "PUT /app/webhooks/w");
    let target = |path: &str| json!({"url": format!("{origin}{path}")});
    api.refused(define, target("/hooks/app"), Code::ChangeFeedOff)
        .await;
    site.db("set-changes app on").await.expect("a feed");
    for path in ["/hooksapp", "/hooks/../admin"] {
        api.refused(define, target(path), Code::InvalidRequest).await;
    }
    api.ok(define, target("/hooks/app")).await;
    site.insert("app", 250).await;
    let failing = api.until("/app/webhooks/w", |it| it["error"].is_string()).await;
    assert!(failing["error"].to_string().contains("307"), "{failing}");
    assert!(failing["backlog"]["entries"].as_i64() > Some(0), "{failing}");

    site.db("branch app copy").await.expect("a branch");
    site.insert("copy", 5).await;
    receiver.lock().status = StatusCode::NO_CONTENT;
    let is_current = |it: &Json| it["backlog"]["entries"] == 0 && it["error"].is_null();
    api.until("/app/webhooks/w", is_current).await;
    assert_eq!(receiver.lock().accepted, Vec::from_iter(2..=251));
    assert_eq!(api.ok("GET /copy/webhooks/w", "").await["state"], "paused");

    // A gap in the feed stops it, until it is resumed.
    api.ok("POST /app/webhooks/w/pause", "").await;
    site.insert("app", 1).await;
    for state in ["off", "on"] {
        site.db(&format!("set-changes app {state}"))
            .await
            .expect("switched");
    }
    api.ok("POST /app/webhooks/w/resume", "").await;
    let stopped = api.until("/app/webhooks/w", |it| it["state"] == "stopped").await;
    assert!(
        stopped["error"].to_string().contains("no longer has"),
        "{stopped}"
    );
    api.ok("POST /app/webhooks/w/resume", "").await;
    site.insert("app", 1).await;
    eventually("the new row arrives", async || {
        let last = receiver.lock().accepted.last().copied();
        last.filter(|it| *it == 253).ok_or(last)
    })
    .await;

    let version = site.database("app").await.version;
    site.insert("app", 1).await;
    site.db(&format!("restore app --in-place --at v{version}"))
        .await
        .expect("restored");
    let stopped = api.until("/app/webhooks/w", |it| it["state"] == "stopped").await;
    assert!(
        stopped["error"].to_string().contains("restored in place"),
        "{stopped}"
    );
    api.ok("POST /app/webhooks/w/resume", "").await;
    site.insert("app", 1).await;
    api.until("/app/webhooks/w", is_current).await;
}
