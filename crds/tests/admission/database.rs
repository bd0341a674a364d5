//! Admission cases for Database.

use super::{Case, Kind};
use serde_json::{Value, json};

const SOURCE: &str =
    "source: set exactly one of sqlDump, branchOf, restore and template; omit source for an empty database";
const PLACE: &str = "set exactly one of groupRef and fleet";
const DUMP: &str = "sqlDump: set exactly one of url, secret and configMap";
const PLAIN: &str = "sqlDump: an http:// URL requires sha256; set it, or use https://";
const NAME: &str = "name: must be a DNS label, because its Service has this name";
const SECRETS: &str = "tokens: each token needs its own secretName, different from <name>-db, <name>-db-keys and connection.secretName";

async fn kind() -> Kind {
    Kind::installed("Database", "databases", json!({"groupRef": {"name": "main"}})).await
}

fn branch_at(time: &str) -> Value {
    spec(json!({"source": {"branchOf": {"database": "y", "time": time}}}))
}

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

#[tokio::test]
async fn databases_are_accepted_or_refused_with_a_message() {
    let dump = |dump: Value| spec(json!({"source": {"sqlDump": dump}}));
    let token = |name: &str| json!({"name": name, "secretName": name});
    let cases: Vec<Case> = vec![
        (json!({}), None),
        (json!({"metadata": {"name": "1st"}}), Some(NAME)),
        (json!({"metadata": {"name": "a.b"}}), Some(NAME)),
        (spec(json!({"groupRef": null})), Some(PLACE)),
        (spec(json!({"fleet": {"name": "all"}})), Some(PLACE)),
        (
            spec(json!({"groupRef": null, "fleet": {"name": "all", "region": "eu"}})),
            None,
        ),
        (spec(json!({"groupRef": {"name": ""}})), Some("groupRef.name")),
        (spec(json!({"name": "app.v2_x"})), None),
        (
            spec(json!({"name": "App"})),
            Some("a to z, 0 to 9, '-', '_' and '.'"),
        ),
        (
            spec(json!({"deletionPolicy": "Archive"})),
            Some("Unsupported value: \"Archive\""),
        ),
        (
            spec(json!({"tombstoneRetention": "7d"})),
            Some("must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h"),
        ),
        (
            spec(json!({"limits": {"size": "1Gi", "connections": 10, "statementTimeout": "5s"}})),
            None,
        ),
        (
            spec(json!({"limits": {"connections": 0}})),
            Some("limits.connections"),
        ),
        (
            spec(json!({"limits": {"size": 0}})),
            Some("limits.size: must be at least one byte"),
        ),
        (
            spec(json!({"limits": {"size": "500m"}})),
            Some("limits.size: must be at least one byte"),
        ),
        (
            spec(json!({"limits": {"statementTimeout": "0s"}})),
            Some("more than 0"),
        ),
        (spec(json!({"adopt": "Existing"})), None),
        (
            spec(json!({"adopt": "app"})),
            Some("adopt: must be the id of a database (see orion db list), or Existing"),
        ),
        (spec(json!({"source": {}})), Some(SOURCE)),
        (
            spec(json!({"source": {"restore": {"databaseId": "x"}, "branchOf": {"database": "y"}}})),
            Some(SOURCE),
        ),
        (branch_at("2027-01-31T09:30:00+02:00"), None),
        (
            branch_at("2027-01-31T09:30:00"),
            Some("must be of type date-time"),
        ),
        (branch_at("-10m"), Some("must be of type date-time")),
        (dump(json!({"url": "https://example.com/dump.sql"})), None),
        (dump(json!({"secret": {"name": "s", "key": "k"}})), None),
        (dump(json!({})), Some(DUMP)),
        (
            dump(json!({"url": "https://h/", "configMap": {"name": "c", "key": "k"}})),
            Some(DUMP),
        ),
        (dump(json!({"url": "ftp://h/"})), Some("begin with https://")),
        (dump(json!({"url": "http://h/"})), Some(PLAIN)),
        (dump(json!({"url": "http://h/", "sha256": "00"})), None),
        (spec(json!({"tokens": [token("a"), token("b")]})), None),
        (
            spec(json!({"tokens": [token("a"), token("a")]})),
            Some("Duplicate value"),
        ),
        (
            spec(json!({"tokens": [token("a"), {"name": "b", "secretName": "a"}]})),
            Some(SECRETS),
        ),
        (spec(json!({"tokens": [token("one-db")]})), Some(SECRETS)),
        (spec(json!({"tokens": [token("one-db-keys")]})), Some(SECRETS)),
        (
            spec(json!({"tokens": [token("a")], "connection": {"secretName": "a"}})),
            Some(SECRETS),
        ),
        (
            spec(json!({"tokens": [token("a")], "connection": {"secretName": "b"}})),
            None,
        ),
        (
            spec(json!({"standbys": [{"groupRef": {"name": "a"}}, {"groupRef": {"name": "b"}}]})),
            None,
        ),
        (
            spec(json!({"connection": {"serviceName": "App.db"}})),
            Some("a Service's name must contain only"),
        ),
        (
            spec(json!({"connection": {"secretName": "app_db"}})),
            Some("a Secret's name must contain only"),
        ),
        (
            spec(json!({"connection": {"secretName": "app..db"}})),
            Some("a Secret's name must contain only"),
        ),
        (spec(json!({"connection": {"secretName": "app.db-1"}})), None),
        (
            spec(json!({"limits": {"size": "1GB"}})),
            Some("must be a quantity such as 10Gi"),
        ),
        (
            spec(json!({"connection": {"service": "Headless"}})),
            Some("Unsupported value: \"Headless\""),
        ),
    ];
    kind().await.check_creation(&cases).await;
}

#[tokio::test]
async fn immutable_fields_cannot_change() {
    let kind = kind().await;
    kind.create(&json!({})).await;
    let cases: Vec<Case> = vec![
        (spec(json!({"name": "other"})), Some("name: cannot change")),
        (
            spec(json!({"source": {"restore": {"databaseId": "x"}}})),
            Some(
                "source: cannot change; to start from another source, delete the Database and create it again",
            ),
        ),
        (
            spec(json!({"tokens": [{"name": "a", "secretName": "one-db"}]})),
            Some(SECRETS),
        ),
        (spec(json!({"groupRef": {"name": "other"}})), None),
        (spec(json!({"deletionPolicy": "Delete"})), None),
    ];
    kind.check_change("one", &cases).await;
    let named = json!({"metadata": {"name": "two"}, "spec": {"name": "two"}});
    kind.create(&named).await;
    kind.check_change(
        "two",
        &[(spec(json!({"name": null})), Some("name: cannot change"))],
    )
    .await;
}

#[tokio::test]
async fn defaults_are_filled_in_by_the_server() {
    let made = kind().await.create(&json!({})).await;
    let spec = &made["spec"];
    assert_eq!(spec["deletionPolicy"], "Retain");
    assert_eq!(spec["readPolicy"], "Strong");
    assert_eq!(spec["connection"], json!({"service": "ExternalName"}));
    let typed: orion_crds::Database = serde_json::from_value(made.clone()).expect("the type reads it");
    assert_eq!(serde_json::to_value(&typed.spec).expect("a spec is JSON"), *spec);
}
