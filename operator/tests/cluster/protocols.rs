//! `spec.protocols` of a group, and the URLs that it adds to the Secrets of Databases.

use crate::moves::{Two, secret};
use crate::node_moves::attach;
use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use orion_crds::condition::Status;
use orion_crds::placement_move::reason::PROTOCOL_MISSING;
use orion_crds::{ReplicationGroup, database, group};
use serde_json::{Value, json};

const BOTH: [&str; 2] = ["DATABASE_URL", "REDIS_URL"];

/// Waits until a Secret has exactly these URLs, each with the Secret's own token. Returns that token.
async fn has_urls(stage: &Stage, name: &str, keys: &[&str]) -> String {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let data = until(&format!("{name} has {keys:?}"), || async {
        let secret = secrets.get_opt(name).await.expect("the server answers");
        let data = secret.and_then(|it| it.data).unwrap_or_default();
        let found = Vec::from_iter(BOTH.into_iter().filter(|key| data.contains_key(*key)));
        if found == keys { Ok(data) } else { Err(found) }
    })
    .await;
    let text = |key: &str| String::from_utf8(data[key].0.clone()).expect("text");
    let login = format!(":{}@app.{}.svc:", text("token"), stage.namespace);
    for key in keys {
        assert!(text(key).contains(&login), "{}", text(key));
    }
    text("token")
}

async fn has_ports(stage: &Stage, expected: Value) {
    for (kind, path) in [
        ("Service", "/spec/ports"),
        ("NetworkPolicy", "/spec/ingress/0/ports"),
    ] {
        until(&format!("the {kind} has the ports {expected}"), || async {
            let object = stage.get(kind, "main").await.expect("it exists").data;
            let ports = object.pointer(path).and_then(Value::as_array).expect("ports");
            let found = Value::from_iter(ports.iter().map(|port| port["port"].clone()));
            if found == expected { Ok(()) } else { Err(found) }
        })
        .await;
    }
}

async fn set_protocols_of_target(two: &Two, protocols: Value) {
    let namespace = two.target["namespace"].as_str().expect("text");
    let groups: Api<ReplicationGroup> = Api::namespaced(two.stage.client.clone(), namespace);
    let patch = Patch::Merge(json!({"spec": {"protocols": protocols}}));
    let patched = groups.patch("eu", &PatchParams::default(), &patch).await;
    patched.expect("it is accepted");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn ports_and_urls_follow_the_protocols_and_a_move() {
    let two = Two::new().await;
    let (stage, secrets) = (&two.stage, two.stage.api("Secret"));
    let both = json!({"postgres": true, "redis": true});

    let token = has_urls(stage, "app-db", &[]).await;
    let spec = json!({"protocols": both, "failover": {"standbyGroups": [two.target]}});
    two.change("ReplicationGroup", "main", spec).await;
    assert_eq!(has_urls(stage, "app-db", &BOTH).await, token);
    has_ports(stage, json!([8091, 5432, 6379])).await;
    stage
        .group_has(group::condition::FAILOVER_READY, Status::False, PROTOCOL_MISSING)
        .await;
    stage.group_is_ready(1).await;
    let foreign = Patch::Merge(json!({"stringData": {"note": "mine"}}));
    let patched = secrets.patch("app-db", &PatchParams::default(), &foreign).await;
    patched.expect("it is accepted");

    two.change("Database", "app", json!({"groupRef": two.target}))
        .await;
    let placed = database::condition::PLACEMENT_MATCHES_SPEC;
    let message = stage
        .database_has("app", placed, Status::False, PROTOCOL_MISSING)
        .await;
    assert!(message.contains("turn on postgres and redis"), "{message}");
    set_protocols_of_target(
        &two,
        json!({"postgres": true, "redis": true, "postgresDialect": "postgres"}),
    )
    .await;
    until("the move waits for the same dialect", || async {
        let message = stage
            .database_has("app", placed, Status::False, PROTOCOL_MISSING)
            .await;
        if message.contains("postgresDialect") {
            Ok(())
        } else {
            Err(message)
        }
    })
    .await;
    set_protocols_of_target(&two, json!({"postgresDialect": null})).await;
    attach(&two.eu, two.release(&stage.cluster).await);
    two.app_is_in("eu").await;
    assert_eq!(two.served_by().await, "eu");
    let new_token = has_urls(stage, "app-db", &BOTH).await;
    assert_ne!(new_token, token, "a first move changes the signing key");

    // This Secret is created with its URLs, so an apply alone would not remove them.
    let tokens = json!([{"name": "reports", "access": "ReadOnly", "secretName": "reports"}]);
    two.change("Database", "app", json!({"tokens": tokens})).await;
    assert_ne!(has_urls(stage, "reports", &BOTH).await, new_token);
    two.change("ReplicationGroup", "main", json!({"protocols": null}))
        .await;
    has_ports(stage, json!([8091])).await;
    set_protocols_of_target(&two, json!({"redis": false})).await;
    assert_eq!(has_urls(stage, "app-db", &["DATABASE_URL"]).await, new_token);
    has_urls(stage, "reports", &["DATABASE_URL"]).await;
    assert_eq!(secret(stage, "note").await, "mine");
}
