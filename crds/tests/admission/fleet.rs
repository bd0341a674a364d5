//! Admission cases for Fleet.

use super::{Case, Kind};
use serde_json::{Value, json};

async fn kind() -> Kind {
    let group = json!({
        "memberSets": [{"name": "a", "replicas": 3, "storage": {"size": "10Gi"}}],
        "objectStore": {"url": "s3://bucket/orion", "credentialsSecret": {"name": "bucket"}}
    });
    Kind::installed("Fleet", "fleets", json!({"template": {"spec": group}})).await
}

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

fn template(group: Value) -> Value {
    spec(json!({"template": {"spec": group}}))
}

#[tokio::test]
async fn fleets_are_accepted_or_refused_with_a_message() {
    let whole = json!({
        "groups": {"min": 3, "max": 40}, "target": {"databases": 50000, "bytes": "500Gi", "cpuPercent": 60},
        "scaleDown": {"after": "24h"}, "standbys": 1, "rollout": {"soak": "30m", "finalizeAfter": "24h"}
    });
    let two_voters = json!({"memberSets": [{"name": "a", "replicas": 2, "storage": {"size": "1Gi"}}]});
    let mut never_protected = template(json!({"failover": {"automatic": true}}));
    never_protected["spec"]["standbys"] = json!(0);
    let mut never_grows = template(json!({"limits": {"databases": 10}}));
    never_grows["spec"]["target"] = json!({"databases": 11});
    let cases: Vec<Case> = vec![
        (json!({}), None),
        (spec(whole), None),
        (spec(json!({"groups": {"min": 1}, "standbys": 0})), None),
        (
            json!({"metadata": {"name": "a".repeat(25)}}),
            Some("at most 24 characters"),
        ),
        (
            spec(json!({"groups": {"min": 5, "max": 4}})),
            Some("must not exceed groups.max"),
        ),
        (spec(json!({"standbys": 2})), Some("must be more than standbys")),
        (
            spec(json!({"target": {"bytes": "500m"}})),
            Some("500m is half a byte"),
        ),
        (
            spec(json!({"scaleDown": {"after": "1d"}})),
            Some("write a day as 24h"),
        ),
        (spec(json!({"scaleDown": {}})), Some("after: Required value")),
        (never_grows, Some("no group would ever pass it")),
        (never_protected, Some("needs standbys of 1 or more")),
        (template(two_voters), Some("must be 1, 3, 5 or 7")),
        (
            template(json!({"fleet": {"name": "one"}})),
            Some("the Fleet sets it"),
        ),
        (
            template(json!({"failover": {"standbyGroups": [{"name": "b"}]}})),
            Some("the Fleet chooses them"),
        ),
        (
            template(json!({"failover": {"remoteStandby": {"name": "b"}}})),
            Some("write such groups yourself"),
        ),
        (template(json!({"drain": true})), Some("would close every group")),
        (
            template(json!({"bootstrap": {"policy": "Recover"}})),
            Some("nothing to recover"),
        ),
        (
            template(json!({"update": {"strategy": "Manual"}})),
            Some("must be Automatic"),
        ),
        (
            template(json!({"tls": {"clients": "Optional"}})),
            Some("Required or Disabled"),
        ),
    ];
    kind().await.check_creation(&cases).await;
}

#[tokio::test]
async fn a_template_changes_only_in_ways_that_its_groups_can_follow() {
    let kind = kind().await;
    let created = kind.create(&json!({})).await;
    assert_eq!(created["spec"]["groups"], json!({"min": 2, "max": 40}));
    let smaller = json!({"memberSets": [{"name": "a", "replicas": 3, "storage": {"size": "1Gi"}}]});
    let cases: Vec<Case> = vec![
        (template(json!({"image": "orion:next"})), None),
        (template(smaller), Some("may only grow")),
        (
            template(json!({"objectStore": {"url": "s3://other"}})),
            Some("objectStore.url: cannot change"),
        ),
        (
            template(json!({"auth": {"mode": "None"}})),
            Some("mode cannot change"),
        ),
        (
            template(json!({"tls": {"clients": "Required"}})),
            Some("the running groups could not follow"),
        ),
    ];
    kind.check_change("one", &cases).await;
}
