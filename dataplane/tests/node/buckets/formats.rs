//! The formats that later releases must keep reading. Do not edit `format-1.sql`: add a new format instead.

use super::sites;
use serde_json::{Value, json};

const ROWS: &str = "SELECT name, format, type, ttl_seconds, consistency, shared, b.sequence, key, \
                    k.sequence, expires_at_ms, deleted_at_ms, value, state \
                    FROM orion_buckets b JOIN orion_bucket_keys k ON bucket = name ORDER BY name";

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_and_messages_keep_their_format() {
    let [site] = sites("").await;
    site.running.create("old").await;
    let old = async |sql: &str| site.running.run("old", sql).await.expect(sql);
    for statement in include_str!("format-1.sql").lines() {
        old(statement).await;
    }
    for (bucket, kind) in [("kv", "lww"), ("set", "orswot"), ("counter", "pn_counter")] {
        let rows = old(&format!(
            "SELECT state FROM orion_bucket_keys WHERE bucket = '{bucket}'"
        ))
        .await;
        let orion_api::Value::Text(state) = &rows[0][0] else {
            panic!("{rows:?}")
        };
        let message = format!(r#"{{"format":1,"type":"{kind}","ttl_seconds":null,"keys":{{"k":{state}}}}}"#);
        let reply = site
            .app
            .ok(&format!("POST /buckets/{bucket}/merge"), message)
            .await;
        assert_eq!(
            reply.get("replica").and_then(Value::as_str).map(str::len),
            Some(16)
        );
    }
    for sql in [ROWS, "SELECT sql FROM sqlite_schema ORDER BY name"] {
        assert_eq!(site.sql(sql).await, old(sql).await);
    }

    let buckets = site.database("old");
    assert_eq!(buckets.ok("POST /counter/k/increment", "").await["value"], 7);
    assert_eq!(
        buckets.ok("POST /set/k/add", r#"{"element":2}"#).await["value"],
        json!(["x", 2])
    );
    old("UPDATE orion_buckets SET format = 2").await;
    buckets.shows("/kv/k", "has format 2").await;
}
