//! Tests of the other routes, of database name resolution and of authorization.

use super::fixture::{Server, closed, plain, serve, serve_these, value};
use crate::auth::{Auth, Claims, Grant, SigningKey, StaticToken, Verifier};
use crate::hrana::Databases;
use crate::hrana::fake::Fake;
use crate::http::HttpSettings;
use orion_api::Code;
use orion_engine::database::{self, Access};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

#[tokio::test]
async fn probes_answer() {
    let server = plain().await;
    for path in [
        "/v1",
        "/v2",
        "/v3",
        "/app/v2",
        "/app/v3",
        "/v3-protobuf",
        "/app/v3-protobuf",
        "/health",
        "/livez",
        "/version",
        "/app/health",
        "/none/version",
    ] {
        let reply = server.send("GET", path, &[], "").await;
        assert_eq!(reply.status, 200, "{path}");
    }
    for path in ["/app/v4", "/nothing/like/this"] {
        let reply = server.send("GET", path, &[], "").await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (404, "NOT_FOUND"),
            "{path}"
        );
    }
    let reply = server.send("GET", "/readyz", &[], "").await;
    assert_eq!((reply.status, reply.code().as_str()), (503, "ORION_UNAVAILABLE"));
    let reply = server.send("GET", "/v2/pipeline", &[], "").await;
    assert_eq!((reply.status, reply.code().as_str()), (405, "METHOD_NOT_ALLOWED"));
}

#[tokio::test]
async fn the_request_names_its_database() {
    let server = plain().await;
    let create = closed(&["CREATE TABLE here AS SELECT 1"]).to_string();
    server.send("POST", "/app/v2/pipeline", &[], create).await;
    let create = closed(&["CREATE TABLE a AS SELECT 1", "CREATE TABLE b AS SELECT 1"]).to_string();
    server.send("POST", "/team.app/v2/pipeline", &[], create).await;
    let ask = closed(&["SELECT count(*) FROM sqlite_schema"]).to_string();
    for (path, headers, expected) in [
        ("/v2/pipeline", &[][..], "0"),
        ("/v2/pipeline", &[("host", "app.db.example:8091")], "1"),
        ("/v2/pipeline", &[("host", "app.team.svc:8080")], "2"),
        ("/v2/pipeline", &[("host", "nobody.db.example")], "0"),
        (
            "/v2/pipeline",
            &[("x-namespace", "app"), ("host", "other.example")],
            "1",
        ),
        (
            "/v2/pipeline",
            &[("x-namespace-bin", "YXBw"), ("x-namespace", "other")],
            "1",
        ),
        ("/other/v2/pipeline", &[("host", "app.example")], "0"),
        ("/app//v3/pipeline", &[], "1"),
    ] {
        let reply = server.send("POST", path, headers, &ask).await;
        assert_eq!(value(&reply, 0)["value"], expected, "{path} {headers:?}");
    }
    let reply = server.send("POST", "/missing/v2/pipeline", &[], &ask).await;
    assert_eq!((reply.status, reply.code().as_str()), (404, "DATABASE_NOT_FOUND"));
}

#[tokio::test]
async fn without_default_a_request_must_name_its_database() {
    let server = serve(HttpSettings::default(), Auth::Disabled).await;
    let ask = closed(&["SELECT 1"]).to_string();
    let reply = server
        .send("POST", "/v2/pipeline", &[("host", "nobody")], ask)
        .await;
    assert_eq!(
        (reply.status, reply.code().as_str()),
        (404, "NAMESPACE_NOT_FOUND")
    );
}

#[tokio::test]
async fn a_cursor_sends_lines() {
    let server = plain().await;
    let batch = json!({"batch": {"steps": [
        {"stmt": {"sql": "CREATE TABLE t(a INTEGER PRIMARY KEY)"}},
        {"stmt": {"sql": "INSERT INTO t VALUES (3) RETURNING a"}},
        {"stmt": {"sql": "nonsense"}},
        {"condition": {"type": "ok", "step": 2}, "stmt": {"sql": "SELECT 1"}},
    ]}});
    let reply = server
        .send("POST", "/app/v3/cursor", &[], batch.to_string())
        .await;
    let lines: Vec<serde_json::Value> = reply
        .body
        .lines()
        .map(|line| serde_json::from_str(line).expect(line))
        .collect();
    assert!(lines[0]["baton"].is_string() && lines[0]["base_url"].is_null());
    let types: Vec<_> = lines[1..]
        .iter()
        .filter_map(|line| line["type"].as_str())
        .collect();
    let expected = [
        "step_begin",
        "step_end",
        "step_begin",
        "row",
        "step_end",
        "step_error",
        "replication_index",
    ];
    assert_eq!(types, expected);
    assert_eq!(lines[3]["cols"][0]["name"], "a");
    assert_eq!(lines[4]["row"], json!([{"type": "integer", "value": "3"}]));
    assert_eq!(lines[5]["last_insert_rowid"], "3");
    assert_eq!(lines[6]["step"], 2);
    assert!(reply.body.ends_with('\n'));
}

#[tokio::test]
async fn the_oldest_clients_are_served() {
    let server = plain().await;
    let batch = json!({"statements": [
        "CREATE TABLE t(a, b)",
        {"q": "INSERT INTO t VALUES (?, ?)", "params": [1.5, {"base64": "AAE="}]},
        {"q": "INSERT INTO t VALUES (:a, :b)", "params": {":a": null, "b": "x"}},
        "SELECT a, b FROM t",
    ]});
    // With the slash that printed URLs have.
    let reply = server.send("POST", "/app/", &[], batch.to_string()).await;
    let results = reply.json();
    assert_eq!(results[3]["results"]["columns"], json!(["a", "b"]));
    let rows = json!([[1.5, {"base64": "AAE="}], [null, "x"]]);
    assert_eq!(results[3]["results"]["rows"], rows);
    let broken = json!({"statements": ["DELETE FROM t", "nonsense", "SELECT 1"]});
    let reply = server.send("POST", "/app", &[], broken.to_string()).await;
    assert!(reply.json()[1]["error"]["message"].is_string());
    assert!(reply.json()[2]["error"]["message"].is_string());
    let count = server.pipeline(&closed(&["SELECT count(*) FROM t"])).await;
    assert_eq!(value(&count, 0)["value"], "2");
}

#[tokio::test]
async fn a_dump_is_sql() {
    let server = plain().await;
    server
        .pipeline(&closed(&["CREATE TABLE t(a)", "INSERT INTO t VALUES ('it''s')"]))
        .await;
    let reply = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!(reply.status, 200);
    assert!(
        reply
            .body
            .contains("INSERT INTO \"t\"(rowid,\"a\") VALUES(1,'it''s');"),
        "{}",
        reply.body
    );
}

#[tokio::test]
async fn base_url_pins_an_open_stream_to_its_database() {
    let settings = HttpSettings {
        base_url: Some("http://node-1:8091".into()),
        ..HttpSettings::default()
    };
    let server = serve(settings, Auth::Disabled).await;
    let open = json!({"requests": []});
    let reply = server.pipeline(&open).await;
    assert_eq!(reply.json()["base_url"], "http://node-1:8091/app/");
    let reply = server.pipeline(&closed(&[])).await;
    assert_eq!(reply.json()["base_url"], json!(null));
}

#[tokio::test]
async fn tokens_are_required_and_enforced() {
    let key = SigningKey::generate().expect("randomness");
    let read = Claims {
        id: Some("app".into()),
        a: Some(crate::auth::Right::Ro),
        ..Claims::default()
    };
    let signed = format!("Bearer {}", read.sign(&key).expect("JSON"));
    let auth = Auth::Enabled(Verifier {
        keys: vec![key.public()],
        tokens: vec![StaticToken::new("static", Grant::everywhere(Access::Write))],
        ..Verifier::default()
    });
    let server = serve(HttpSettings::default(), auth).await;
    let create = closed(&["CREATE TABLE t(a)"]).to_string();
    let ask = |token: &str, path: &'static str| {
        let headers = [("authorization".to_owned(), token.to_owned())];
        let (create, server) = (create.clone(), &server);
        async move {
            let headers: Vec<_> = headers.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
            server.send("POST", path, &headers, create).await
        }
    };
    let missing = server.send("POST", "/app/v2/pipeline", &[], &create).await;
    assert_eq!((missing.status, missing.code().as_str()), (401, "AUTH_MISSING"));
    assert!(missing.head.contains("www-authenticate: bearer"));
    let wrong = ask("Bearer x", "/app/v2/pipeline").await;
    assert_eq!((wrong.status, wrong.code().as_str()), (401, "AUTH_INVALID"));
    let elsewhere = ask(&signed, "/other/v2/pipeline").await;
    assert_eq!(
        (elsewhere.status, elsewhere.code().as_str()),
        (403, "AUTH_FORBIDDEN")
    );
    let reading = ask(&signed, "/app/v2/pipeline").await;
    assert_eq!(reading.status, 200);
    assert_eq!(reading.json()["results"][0]["error"]["code"], "AUTH_FORBIDDEN");
    let writing = ask("bearer static", "/app/v2/pipeline").await;
    assert_eq!(writing.json()["results"][0]["type"], "ok");
}

/// The databases of a node that has not joined its group yet.
struct Unknown;

impl Databases for Unknown {
    type Database = Fake;

    async fn find(&self, _: &str) -> Result<Option<Fake>, database::Error> {
        self.check_joined().map(|()| None)
    }

    fn check_joined(&self) -> Result<(), database::Error> {
        Err(database::Error::new(Code::Unavailable, "later"))
    }
}

#[tokio::test]
async fn a_node_that_does_not_know_a_databases_keys_yet_refuses_no_token() {
    let auth = Auth::Enabled(Verifier::default());
    let server = serve_these(Unknown, HttpSettings::default(), auth).await;
    let token = Claims::default().sign(&SigningKey::generate().expect("randomness"));
    let token = format!("Bearer {}", token.expect("JSON"));
    let reply = server
        .send("GET", "/app/dump", &[("authorization", &token)], "")
        .await;
    assert_eq!((reply.status, reply.code().as_str()), (503, "ORION_UNAVAILABLE"));
}

#[tokio::test]
async fn without_a_good_token_no_database_is_there() {
    let key = SigningKey::generate().expect("randomness");
    let auth = Auth::Enabled(Verifier {
        keys: vec![key.public()],
        tokens: Vec::new(),
        ..Verifier::default()
    });
    let server = serve(HttpSettings::default(), auth).await;
    let stranger = SigningKey::generate().expect("randomness");
    let ask = async |signer: &SigningKey, path: &str| {
        let token = Claims::default().sign(signer).expect("JSON");
        let headers = [("authorization", format!("Bearer {token}"))];
        let headers = headers.each_ref().map(|(name, value)| (*name, value.as_str()));
        let reply = server.send("POST", path, &headers, closed(&[]).to_string()).await;
        (reply.status, reply.code())
    };
    for path in ["/app/v2/pipeline", "/nothing/v2/pipeline", "/v2/pipeline"] {
        assert_eq!(ask(&stranger, path).await, (401, "AUTH_INVALID".into()), "{path}");
    }
    let missing = ask(&key, "/nothing/v2/pipeline").await;
    assert_eq!(missing, (404, "DATABASE_NOT_FOUND".into()));
}

#[tokio::test]
async fn a_token_for_one_database_does_not_tell_which_others_there_are() {
    let key = SigningKey::generate().expect("randomness");
    let auth = Auth::Enabled(Verifier {
        keys: vec![key.public()],
        tokens: Vec::new(),
        ..Verifier::default()
    });
    let server = serve(HttpSettings::default(), auth).await;
    let token = |database: Option<&str>| {
        let claims = Claims {
            id: database.map(str::to_owned),
            ..Claims::default()
        };
        format!("Bearer {}", claims.sign(&key).expect("JSON"))
    };
    let ask = async |token: &str, path: &str, host: &str| {
        let headers = [("authorization", token), ("host", host)];
        let reply = server.send("POST", path, &headers, closed(&[]).to_string()).await;
        (reply.status, reply.body)
    };
    let limited = token(Some("app"));
    let there = ask(&limited, "/other/v2/pipeline", "127.0.0.1").await;
    assert_eq!(there.0, 403, "{}", there.1);
    for (path, host) in [
        ("/nothing/v2/pipeline", "127.0.0.1"),
        ("/v2/pipeline", "other.example"),
    ] {
        assert_eq!(ask(&limited, path, host).await, there, "{path} {host}");
    }
    // A host that names no database is the server's own name, so the request goes to the token's database.
    assert_eq!(ask(&limited, "/v2/pipeline", "nothing.example").await.0, 200);
    // A token may learn that its own database is missing. A token for all databases may learn it of any.
    for token in [token(Some("nothing")), token(None)] {
        let missing = ask(&token, "/nothing/v2/pipeline", "127.0.0.1").await;
        assert_eq!(missing.0, 404, "{}", missing.1);
    }
}

/// A node that knows "app" only when it has caught up.
struct Lagging {
    app: Fake,
    main: Fake,
    has_caught_up: AtomicBool,
}

impl Databases for Lagging {
    type Database = Fake;

    async fn find(&self, name: &str) -> Result<Option<Fake>, database::Error> {
        Ok(match name {
            "app" => self.has_caught_up.load(Relaxed).then(|| self.app.clone()),
            "main" => Some(self.main.clone()),
            _ => None,
        })
    }

    fn check_joined(&self) -> Result<(), database::Error> {
        Ok(())
    }

    fn is_current(&self) -> bool {
        false
    }

    async fn catch_up(&self) -> Result<(), database::Error> {
        self.has_caught_up.store(true, Relaxed);
        Ok(())
    }
}

async fn serve_lagging() -> Server<Lagging> {
    let databases = Lagging {
        app: Fake::new(),
        main: Fake::new(),
        has_caught_up: AtomicBool::new(false),
    };
    let settings = HttpSettings {
        default_database: Some("main".into()),
        ..HttpSettings::default()
    };
    serve_these(databases, settings, Auth::Disabled).await
}

#[tokio::test]
async fn a_node_catches_up_before_it_treats_a_name_as_missing() {
    let host = ("host", "app.db.example");
    for (path, headers, is_app) in [
        ("/v2/pipeline", &[host][..], true),
        ("/app/v2/pipeline", &[("x-orion-read-policy", "local")], true),
        ("/v2/pipeline", &[host, ("x-orion-read-policy", "local")], false),
        ("/v2/pipeline", &[host, ("x-orion-max-staleness-ms", "10")], false),
        ("/main/v2/pipeline", &[host], false),
        ("/v2/pipeline", &[], false),
    ] {
        let server = serve_lagging().await;
        let reply = server
            .send("POST", path, headers, closed(&["SELECT 1"]).to_string())
            .await;
        let databases = &server.http.databases;
        let found = (
            reply.status,
            databases.app.counts().0 > 0,
            databases.has_caught_up.load(Relaxed),
        );
        assert_eq!(found, (200, is_app, is_app), "{path} {headers:?}");
    }
}

#[tokio::test]
async fn a_dry_run_of_a_request_whose_reply_was_lost_needs_no_leader() {
    use tower::ServiceExt;
    let server = serve_lagging().await;
    let request = http::Request::post("/v2/pipeline").header("host", "app.db.example");
    let request = request.body(axum::body::Body::from(closed(&["SELECT 1"]).to_string()));
    let dry_runs = crate::http::dry_runs(Arc::clone(&server.http));
    let Ok(reply) = dry_runs.oneshot(request.expect("a request")).await;
    let has_caught_up = server.http.databases.has_caught_up.load(Relaxed);
    assert_eq!((reply.status().as_u16(), has_caught_up), (200, false));
}
