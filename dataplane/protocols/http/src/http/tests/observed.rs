//! The audit log of requests that go through the loopback, and of requests that are dropped.

use super::fixture::{only, serve};
use crate::http::connections::Routes;
use crate::http::{Dispatcher, HttpSettings, Loopback, Observer, router};
use axum::Router;
use axum::body::Body;
use axum::routing::{get, post};
use futures::FutureExt;
use http::{HeaderMap, Request, StatusCode, header};
use orion_telemetry::Telemetry;
use orion_telemetry::audit::{AuditLog, Output};
use serde_json::Value;
use std::sync::Arc;

#[tokio::test]
async fn inner_and_dropped_requests_are_audited_once_with_the_address_of_the_client() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let audit = AuditLog::open(&Output::File(file.path().into())).ok();
    let telemetry = Arc::new(Telemetry {
        audit,
        audits_writes: false,
        tracer: None,
    });
    let observer = Observer::new(&telemetry, "node".to_owned()).expect("enabled");
    let (server, loopback) = (
        serve(HttpSettings::default(), only("good")).await,
        Loopback::new(),
    );
    let client = loopback.client();
    let anonymous = loopback.client();
    let probe = async move || anonymous.text("/admin/file").await.unwrap_or_default();
    let page = async move |headers: HeaderMap| {
        let client = client.with_authorization(headers.get(header::AUTHORIZATION).cloned());
        client
            .text("/admin/file")
            .await
            .map_err(|_| StatusCode::UNAUTHORIZED)
    };
    let admin = Router::new()
        .route("/admin/file", get(async || "done"))
        .route("/admin/slow", post(std::future::pending::<()>));
    let routes = server
        .http
        .guard_admin(admin)
        .route("/page", post(page))
        .route("/probe", post(probe));
    let routes = observer.instrument(router(Arc::clone(&server.http), routes));
    let dispatcher = Dispatcher::observed(Arc::clone(&server.http), routes, None, Some(observer));
    loopback.connect(&dispatcher);
    let send = |path: &str, token: &str| {
        let request = Request::post(path).header(header::AUTHORIZATION, format!("Bearer {token}"));
        dispatcher.answer_from(
            request.body(Body::empty()).expect("a request"),
            Some([127, 0, 0, 7].into()),
        )
    };

    assert_eq!(send("/page", "good").await.status(), 200);
    assert_eq!(send("/page", "bad").await.status(), 401);
    assert_eq!(send("/probe", "").await.status(), 200);
    assert!(send("/admin/slow", "good").now_or_never().is_none());
    telemetry.close();
    let text = std::fs::read_to_string(file).expect("the log");
    let lines = text.lines().map(|line| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        ["event", "client", "action", "outcome"]
            .map(|field| line[field].as_str().unwrap_or("-"))
            .join(" ")
    });
    let expected = [
        "admin_action 127.0.0.7 GET /admin/file success",
        "token_refused 127.0.0.7 GET /admin/file failure",
        "admin_action 127.0.0.7 POST /admin/slow unknown",
    ];
    assert_eq!(Vec::from_iter(lines), expected);
}
