//! Tests of the routes against a mock server. `tests/console` covers real servers in a browser.

use crate::session::{self, Scope, Session};
use crate::{Host, ROOT, sampler};
use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use orion_api::NodeId;
use orion_api::admin::{Job, JobPhase, Status};
use orion_api::client::{Client, Handler, PendingReply};
use orion_api::insights::{Insights, StatementInsight};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use tower::ServiceExt;

/// Accepts only the token `good`, and records the paths of all requests.
#[derive(Debug, Default)]
struct Mock {
    paths: Mutex<Vec<String>>,
}

impl Handler for Mock {
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply {
        self.paths.lock().push(request.uri().path().to_owned());
        let (status, body) = match request.headers()["authorization"] == "Bearer good" {
            true => (200, reply_to(request.uri().path())),
            false => (
                401,
                json!({"error": "the token has expired", "code": "AUTH_INVALID"}),
            ),
        };
        let body = Full::from(body.to_string())
            .map_err(std::io::Error::other)
            .boxed_unsync();
        Box::pin(async move { Response::builder().status(status).body(body).unwrap() })
    }
}

fn reply_to(path: &str) -> Value {
    match path {
        "/metrics" => json!(""),
        "/_orion/v1/nodes" => json!({"nodes": []}),
        "/_orion/v1/status" => json!(Status::default()),
        "/_orion/v1/groups" => json!({"groups": []}),
        "/_orion/v1/databases/shop" => json!({
            "id": "67e55044-10b1-426f-9247-bb680e5fe0c8", "name": "shop", "state": "active", "group": "eu",
            "epoch": 1, "version": 7, "size_bytes": 8192, "created_at_ms": 5, "limits": {},
        }),
        "/_orion/v1/restores" => json!(Job {
            phase: JobPhase::Reading,
            done_bytes: 3,
            total_bytes: 8,
            ..Job::default()
        }),
        "/shop/insights" => json!(Insights {
            sample_rate: 0.25,
            unreachable_nodes: vec!["00000000000000ab".into()],
            statements: vec![StatementInsight {
                fingerprint: "0123456789abcdef".into(),
                statement: "SELECT [<b>] FROM orders WHERE total > ?".into(),
                calls: 12_000,
                errors: 3,
                conflicts: 0,
                rows: 48_000,
                full_scans: 11_997,
                total_ms: 9500.0,
                p50_ms: 0.5,
                p99_ms: 12.0,
            }],
        }),
        other => panic!("unexpected request for {other}"),
    }
}

impl Host for Mock {
    fn needs_tokens(&self) -> bool {
        true
    }

    fn url(&self) -> &str {
        "http://orion.example"
    }

    fn is_in_fleet(&self) -> bool {
        false
    }

    fn peers(&self) -> BTreeMap<NodeId, Client> {
        BTreeMap::new()
    }

    fn ports(&self) -> crate::Ports {
        crate::Ports::default()
    }

    fn split(&self, script: &str) -> Vec<String> {
        vec![script.to_owned()]
    }
}

/// A browser with a session that claims to be an administrator's.
struct Browser {
    server: Arc<Mock>,
    routes: Router,
    headers: HeaderMap,
}

impl Browser {
    fn with_token(token: &str) -> Browser {
        let mut headers = HeaderMap::new();
        let session = Session {
            token: Some(token.into()),
            scope: Scope::Admin,
        };
        let sealed = session.seal(&headers).unwrap();
        let cookies = format!("other=ü; {}", sealed.set_cookie.split(';').next().unwrap());
        headers.insert("cookie", cookies.into_bytes().try_into().unwrap());
        headers.insert(session::HEADER, sealed.header.parse().unwrap());
        let server = Arc::new(Mock::default());
        let routes = crate::router(Client::in_process(server.clone()), server.clone());
        Browser {
            server,
            routes,
            headers,
        }
    }

    async fn send(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let request = Request::builder().method(method).uri(format!("{ROOT}{path}"));
        let mut request = request.body(Body::from(body.to_owned())).unwrap();
        *request.headers_mut() = self.headers.clone();
        let (parts, body) = self.routes.clone().oneshot(request).await.unwrap().into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (parts.status.as_u16(), String::from_utf8(body.into()).unwrap())
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.server.paths.lock())
    }
}

#[test]
fn a_session_needs_both_of_its_parts() {
    let [own, other] = ["good"; 2].map(|token| Browser::with_token(token).headers);
    assert_eq!(Session::open(&own).unwrap().token.unwrap(), "good");
    for part in ["cookie", session::HEADER] {
        let mut headers = own.clone();
        headers.remove(part);
        assert!(Session::open(&headers).is_none(), "without {part}");
        headers.insert(part, other[part].clone());
        assert!(Session::open(&headers).is_none(), "with another {part}");
    }
}

#[tokio::test]
async fn the_scope_of_a_session_authorizes_nothing() {
    let browser = Browser::with_token("expired");
    for path in [
        "",
        "/moves",
        "/groups",
        "/standbys",
        "/databases",
        "/databases/shop/sql",
    ] {
        let (status, page) = browser.send("GET", path, "").await;
        assert_eq!(status, 403, "{path}");
        assert!(
            page.contains("<h1>Sign in</h1>") && page.contains("the token has expired"),
            "{page}"
        );
    }
}

#[tokio::test]
async fn requests_of_other_origins_never_reach_the_server() {
    let [mut form, mut other_port] = ["good"; 2].map(Browser::with_token);
    form.headers.remove(session::HEADER);
    other_port
        .headers
        .insert("sec-fetch-site", "same-site".parse().unwrap());
    for browser in [form, other_port] {
        for path in ["/login", "/logout", "/databases/shop/sql", "/databases/shop/move"] {
            assert_eq!(
                browser.send("POST", path, "token=good&sql=1").await.0,
                403,
                "{path}"
            );
        }
        assert!(browser.take_requests().is_empty());
    }
}

#[tokio::test]
async fn an_invalid_name_never_becomes_a_path() {
    let browser = Browser::with_token("good");
    for name in ["_orion", "..%2Fshop", "shop%3Fx", "%3Cb%3E", "%ff"] {
        let (status, page) = browser
            .send("GET", &format!("/databases/{name}/insights"), "")
            .await;
        assert_eq!(status, 400, "{name}");
        assert!(!page.contains("<b>"), "{page}");
    }
    assert!(browser.take_requests().is_empty());
}

#[tokio::test]
async fn insights_show_every_figure_and_what_is_missing() {
    let (status, page) = Browser::with_token("good")
        .send("GET", "/databases/shop/insights?page=9", "")
        .await;
    assert_eq!(status, 200);
    let figures = ["12,000", "48,000", "11,997", "9.5 s", "0.5 ms", "12 ms", "25 %"];
    for text in figures
        .iter()
        .chain(&["SELECT [&lt;b&gt;]", "0123456789abcdef", "00000000000000ab"])
    {
        assert!(page.contains(text), "{text} is not in {page}");
    }
}

#[tokio::test]
async fn a_running_copy_shows_its_progress_and_is_polled_again() {
    let browser = Browser::with_token("good");
    let (_, page) = browser
        .send("POST", "/databases/shop/branch", "name=b&group=&key=k")
        .await;
    assert!(
        page.contains("data-repeat") && page.contains(r#"value="3" max="8""#),
        "{page}"
    );
}

#[tokio::test(start_paused = true)]
async fn metrics_are_sampled_only_while_the_console_is_in_use() {
    let browser = Browser::with_token("good");
    for _ in 0..2 {
        tokio::time::sleep(sampler::WINDOW).await;
        assert!(browser.take_requests().is_empty());
        assert!(browser.send("GET", "", "").await.1.contains("Collecting"));
        tokio::time::sleep(sampler::WINDOW / 10).await;
        assert!(browser.send("GET", "", "").await.1.contains("Measured on 1 node"));
        tokio::time::sleep(sampler::WINDOW).await;
        assert!(browser.take_requests().contains(&"/metrics".to_owned()));
    }
}
