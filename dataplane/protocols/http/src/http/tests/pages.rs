//! Tests of which web pages may send requests, and of the CORS headers.

use super::fixture::{closed, plain, serve, value};
use crate::auth::{Auth, Grant, StaticToken, Verifier};
use crate::http::HttpSettings;
use orion_engine::database::Access;

#[tokio::test]
async fn foreign_origins_are_refused_where_no_token_is_needed() {
    let server = plain().await;
    let body = closed(&["CREATE TABLE evil(a)"]).to_string();
    // A page can send this to any address without a preflight.
    let blindly = [("origin", "http://evil.example"), ("content-type", "text/plain")];
    // A page sends this after DNS rebinding has pointed its own host name at the server.
    let rebound = [("host", "app.evil.example:8091"), ("accept-language", "en")];
    for (method, path, headers) in [
        ("POST", "/app/v2/pipeline", &blindly),
        ("POST", "/app/v3/cursor", &blindly),
        ("POST", "/app", &blindly),
        ("OPTIONS", "/app/v2/pipeline", &blindly),
        ("GET", "/app/dump", &rebound),
    ] {
        let reply = server.send(method, path, headers, &body).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (403, "AUTH_FORBIDDEN"),
            "{method} {path}"
        );
        assert!(reply.body.contains("`auth`"), "{}", reply.body);
        assert!(!reply.head.contains("access-control"), "{}", reply.head);
    }
    let count = server
        .pipeline(&closed(&["SELECT count(*) FROM sqlite_schema"]))
        .await;
    assert_eq!(value(&count, 0)["value"], "0");
}

#[tokio::test]
async fn an_allowed_origin_gets_the_answer() {
    let tokens = Auth::Enabled(Verifier {
        keys: Vec::new(),
        tokens: vec![StaticToken::new("static", Grant::everywhere(Access::Write))],
        ..Verifier::default()
    });
    let (open, guarded) = (plain().await, serve(HttpSettings::default(), tokens).await);
    for (server, origin) in [
        (&open, "http://localhost:3000"),
        (&guarded, "https://shop.example"),
    ] {
        let allowed = format!("access-control-allow-origin: {origin}");
        let asked = [
            ("origin", origin),
            ("access-control-request-method", "POST"),
            ("access-control-request-headers", "authorization,content-type"),
        ];
        let preflight = server.send("OPTIONS", "/app/v2/pipeline", &asked, "").await;
        assert_eq!(preflight.status, 204);
        let headers = "access-control-allow-headers: authorization,content-type";
        assert!(
            preflight.head.contains(&allowed) && preflight.head.contains(headers),
            "{}",
            preflight.head
        );
        let headers = [("origin", origin), ("authorization", "Bearer static")];
        let ask = closed(&["SELECT 7"]).to_string();
        let reply = server.send("POST", "/app/v2/pipeline", &headers, &ask).await;
        assert_eq!(value(&reply, 0)["value"], "7");
        assert!(reply.head.contains(&allowed), "{}", reply.head);
        let missing = server.send("POST", "/nothing/v2/pipeline", &headers, &ask).await;
        assert_eq!(missing.status, 404);
        assert!(missing.head.contains(&allowed), "it may read errors too");
    }
}
