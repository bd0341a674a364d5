//! The routes of buckets in a single database.

use super::sites;
use crate::bucket_client::Buckets;
use orion_api::Value;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn the_three_types_are_written_read_and_deleted() {
    let [site] = sites("").await;
    let app = &site.app;
    assert_eq!(app.send("GET /kv/k", "").await.status(), 404);
    assert_eq!(app.ok("GET /buckets", "").await["buckets"][2]["type"], "orswot");
    assert!(site.sql("SELECT * FROM sqlite_schema").await.is_empty());

    for value in [
        "null",
        "123456789012345678901234567890.10",
        r#"{"b": "'é\u0000", "a": []}"#,
    ] {
        app.ok(
            "PUT /kv/a%2Fb%20%C3%A9",
            format!("\u{feff}{{\"value\": {value}}}\r\n"),
        )
        .await;
        let read = app.send("GET /bucket/kv/a%2Fb%20%C3%A9", "").await;
        assert_eq!(
            *read.body(),
            format!(r#"{{"key":"a/b é","value":{value},"expires_at_ms":null}}"#)
        );
    }
    for element in [
        r#"{"a":1,"b":"é"}"#,
        r#"{ "b": "\u00e9", "a": 1 }"#,
        "1",
        r#""1""#,
    ] {
        app.ok("POST /set/k/add", format!(r#"{{"element":{element}}}"#))
            .await;
    }
    app.ok("POST /set/k/remove", r#"{"element":1}"#).await;
    assert_eq!(app.value("/set/k").await, json!(["1", {"a": 1, "b": "é"}]));

    futures::future::join_all((0..50).map(|_| app.ok("POST /counter/k/increment", ""))).await;
    let once = app.with("x-orion-idempotency-key", "once");
    for _ in 0..2 {
        assert_eq!(
            once.ok("POST /counter/k/decrement", r#"{"amount":8}"#).await["value"],
            42
        );
    }
    assert_eq!(once.send("POST /counter/k/increment", "").await.status(), 409);
    let sql = "SELECT value ->> '$' FROM orion_bucket_values WHERE bucket = 'counter'";
    assert_eq!(site.sql(sql).await, [[Value::Integer(42)]]);

    for path in ["/kv/a%2Fb%20%C3%A9", "/set/k", "/counter/k"] {
        for existed in [true, false] {
            assert_eq!(app.ok(&format!("DELETE {path}"), "").await["deleted"], existed);
        }
    }
    assert!(site.sql("SELECT * FROM orion_bucket_keys").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_keys_are_removed_even_after_a_restart() {
    let [site] = sites("").await;
    let created = site
        .app
        .send(
            "POST /buckets",
            r#"{"name":"b","type":"pn_counter","ttl_seconds":1}"#,
        )
        .await;
    assert_eq!(created.status(), 201);
    for key in ["renewed", "short"] {
        let written = site.app.ok(&format!("POST /bucket/b/{key}/increment"), "").await;
        assert!(written["expires_at_ms"].is_i64());
    }
    site.app.ok("PATCH /buckets/b", r#"{"ttl_seconds":null}"#).await;
    let renewed = site.app.ok("POST /bucket/b/renewed/increment", "").await;
    let site = site.restart().await;
    site.wait_for_count("orion_bucket_keys", 1).await;
    assert_eq!(site.app.send("GET /bucket/b/short", "").await.status(), 404);
    assert_eq!(site.app.ok("GET /bucket/b/renewed", "").await, renewed);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_named_and_changes_nothing() {
    let [site] = sites("").await;
    site.app
        .ok("POST /counter/k/increment", json!({"amount": i64::MAX}))
        .await;
    let everything = "SELECT * FROM orion_buckets, orion_bucket_keys LEFT JOIN orion_bucket_peers";
    let (before, url) = (site.sql(everything).await, site.peer_url());
    let refuses = async |route: &str, body: &str, status: u16, words: &str| {
        let reply = site.app.send(route, body).await;
        assert!(
            reply.status() == status && reply.body().contains(words),
            "{route}, {words}: {reply:?}"
        );
    };
    let deep = format!(r#"{{"element":{}{}}}"#, "[".repeat(9999), "]".repeat(9999));
    let large = json!({"value": "x".repeat(256 << 10)}).to_string();
    let long_key = format!("GET /kv/{}", "k".repeat(1025));
    for (route, body, status, words) in [
        ("PUT /kv/k", "", 400, "missing field `value`"),
        ("PUT /kv/k", "[1]", 400, "JSON object"),
        ("PUT /kv/k", r#"{"value":"#, 400, "EOF"),
        ("PUT /kv/k", r#"{"value":1,"ttl":1}"#, 400, "`ttl`"),
        ("PUT /kv/k", &large, 413, "262144"),
        ("PUT /set/k", r#"{"value":1}"#, 400, "add and remove"),
        ("PUT /bucket/b/k", r#"{"value":1}"#, 404, "no bucket"),
        ("POST /kv/k", "", 405, "METHOD_NOT_ALLOWED"),
        ("GET /kv/%ff", "", 400, "UTF-8"),
        ("GET /kv/a%00", "", 400, "NUL"),
        (&long_key, "", 400, "1024"),
        ("POST /set/k/add", &deep, 400, "nested"),
        ("POST /counter/k/increment", "", 400, "64-bit"),
        ("POST /buckets", r#"{"name":"b"}"#, 400, "needs a type"),
        ("POST /buckets", r#"{"name":"a/b"}"#, 400, "name must"),
        ("POST /buckets", r#"{"name":"kv","type":"lww"}"#, 409, "exists"),
        ("PATCH /buckets/kv", r#"{"type":"orswot"}"#, 400, "type cannot"),
        ("PATCH /buckets/kv", r#"{"ttl_seconds":0}"#, 400, "ttl_seconds"),
        ("DELETE /buckets/kv", "", 400, "built in"),
        ("POST /buckets/kv/merge", r#"{"format":2}"#, 400, "format 2"),
    ] {
        refuses(route, body, status, words).await;
    }
    for amount in ["null", "-1", "1.5", "\"1\"", "9223372036854775808"] {
        refuses(
            "POST /counter/k/decrement",
            &format!(r#"{{"amount":{amount}}}"#),
            400,
            "amount must",
        )
        .await;
    }
    for (peers, words) in [
        (json!([site.running.url() + "/app"]), "buckets.peer_urls"),
        (json!([url, url]), "twice"),
        (json!([{"url": url, "tokn": "t"}]), "a peer must be"),
        (json!([{"url": url, "token": "a\nb"}]), "printable"),
        (json!([{"url": url, "ca": "none"}]), "PEM"),
        ((0..70).map(|n| format!("{url}{n}")).collect(), "at most 64"),
    ] {
        refuses(
            "PATCH /buckets/kv",
            &json!({"peers": peers}).to_string(),
            400,
            words,
        )
        .await;
    }
    assert_eq!(site.sql(everything).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_that_are_named_like_routes_keep_working() {
    let [site] = sites("").await;
    let root = Buckets::at(&site.running.url());
    for name in [
        "kv", "set", "counter", "bucket", "buckets", "info", "export", "sync",
    ] {
        site.running.create(name).await;
        root.ok(
            &format!("POST /{name}"),
            r#"{"statements":["CREATE TABLE own (v)"]}"#,
        )
        .await;
        root.shows(&format!("/{name}/dump"), "CREATE TABLE own").await;
        site.database(name)
            .ok("PUT /kv/dump", json!({"value": name}))
            .await;
        assert_eq!(site.database(name).value("/kv/dump").await, name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_404_names_what_is_missing_and_has_a_session_token() {
    const TOKEN: &str = "x-orion-session-token";
    let [site] = sites("").await;
    let written = site.app.send("PUT /kv/k", r#"{"value":1}"#).await;
    let deleted = site.app.send("DELETE /kv/k", "").await;
    assert_ne!(written.headers()[TOKEN], deleted.headers()[TOKEN]);
    for (route, words) in [("GET /kv/k", "has no key"), ("GET /bucket/b/k", "no bucket")] {
        let reply = site.app.send(route, "").await;
        assert!(reply.status() == 404 && reply.body().contains(words), "{reply:?}");
        assert_eq!(reply.headers()[TOKEN], deleted.headers()[TOKEN]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_increment_by_zero_creates_the_key() {
    let [site] = sites("").await;
    for (amount, value) in [(0, 0), (i64::MAX, i64::MAX), (0, i64::MAX)] {
        site.app
            .ok("POST /counter/k/increment", json!({"amount": amount}))
            .await;
        assert_eq!(site.app.value("/counter/k").await, value);
    }
}
