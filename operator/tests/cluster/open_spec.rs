//! Declared tokens, keys of the user's, metadata, Service templates and the pods that run one command.

use crate::keys::{secret, signed};
use crate::stage::{Stage, until};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kube::api::{Patch, PatchParams};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};

/// Waits until a field of an object has this value.
async fn has(stage: &Stage, (kind, name): (&str, &str), pointer: &str, expected: Value) {
    until(&format!("{kind} {name} has {expected} at {pointer}"), || async {
        let object = stage.get(kind, name).await.map(|object| json!(object));
        let found = object.map(|object| object.pointer(pointer).cloned().unwrap_or_default());
        (found.as_ref() == Some(&expected)).then_some(()).ok_or(found)
    })
    .await;
}

/// Ends Orion's container in a pod whose sidecar goes on running.
async fn exit(stage: &Stage, pod: &str, code: i32, message: &str) {
    has(stage, ("Pod", pod), "/kind", json!("Pod")).await;
    let container = |name: &str, state: Value| json!({"name": name, "ready": false, "image": "x", "imageID": "", "restartCount": 0, "state": state});
    let status = json!({"status": {"phase": "Running", "containerStatuses": [
        container("mesh", json!({"running": {}})),
        container("orion", json!({"terminated": {"exitCode": code, "message": message}})),
    ]}});
    let patched = stage
        .api("Pod")
        .patch_status(pod, &PatchParams::default(), &Patch::Merge(status))
        .await;
    patched.expect("it is taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_that_never_exits_does_not_hang_a_recovery() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage
        .make_group_with(1, json!({"bootstrap": {"policy": "Recover"}}))
        .await;
    exit(&stage, "main-recovery", 0, "").await;
    stage.group_is_ready(1).await;
    stage.is_gone("Pod", "main-recovery").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_words_of_a_failed_check_are_in_the_status() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group_with(1, json!({"config": {"lgo": {}}})).await;
    exit(&stage, "main-check", 1, "unknown field `lgo`").await;
    let message = stage
        .group_has(condition::CONFIG_VALID, Status::False, reason::CONFIG_REFUSED)
        .await;
    assert!(message.contains("unknown field `lgo`"), "{message}");
    assert!(stage.get("StatefulSet", "main-a-0").await.is_none());

    // The API server checks what the schema of a group leaves open.
    stage
        .change_group(
            json!({"spec": {"config": null, "volumeMounts": [{"name": "absent", "mountPath": "/x"}]}}),
        )
        .await;
    until("the mount is refused", || async {
        let message = stage
            .group_has(condition::CONFIG_VALID, Status::False, reason::CONFIG_REFUSED)
            .await;
        message.contains("absent").then_some(()).ok_or(message)
    })
    .await;
    stage
        .change_group(json!({"spec": {"volumes": [{"name": "absent", "emptyDir": {}}]}}))
        .await;
    exit(&stage, "main-check", 0, "").await;
    stage.group_is_ready(1).await;
    stage.is_gone("Pod", "main-check").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn declared_tokens_are_signed_with_the_users_key_and_go_with_their_entries() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    // The key of another group has the format of `orion token keys`.
    let other = Stage::new().await;
    let _other_operator = other.operator(Writes::limited(0));
    other.make_group(1).await;
    other.group_is_ready(1).await;
    let own = secret(&other, "main-keys").await;

    let tokens = json!([
        {"name": "backup", "role": "Admin", "access": "ReadOnly", "secretName": "backup"},
        {"name": "sign-up", "role": "Provisioner", "prefix": "t-", "access": "ReadWrite", "secretName": "sign-up"},
    ]);
    let auth = json!({"keySecret": {"name": "own", "key": "key"}, "tokenLifetime": "1h"});
    stage
        .make_group_with(1, json!({"tokens": tokens, "auth": auth}))
        .await;
    stage.group_reports(reason::SECRET_MISSING).await;
    assert!(
        stage.get("Secret", "main-keys").await.is_none(),
        "it has made a key of its own"
    );
    let object = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "own"}, "stringData": {"key": own["token.key"]}});
    let created = stage
        .api("Secret")
        .patch("own", &PatchParams::apply("user"), &Patch::Apply(object))
        .await;
    created.expect("it is taken");
    stage.group_is_ready(1).await;

    for (name, expected) in [
        ("backup", json!({"admin": true, "a": "ro", "sub": "backup"})),
        (
            "sign-up",
            json!({"provision": true, "db_prefix": "t-", "p": {}, "a": "rw", "sub": "sign-up"}),
        ),
    ] {
        let data = secret(&stage, name).await;
        assert_eq!(
            data["ORION_URL"],
            format!("http://main.{}.svc:8091", stage.namespace)
        );
        let token = &data["ORION_AUTH_TOKEN"];
        assert!(signed(own["token.pub"].trim(), token));
        let claims = URL_SAFE_NO_PAD
            .decode(token.split('.').nth(1).expect("a JWT"))
            .expect("base 64");
        let mut claims: serde_json::Map<String, Value> = serde_json::from_slice(&claims).expect("JSON");
        assert!(claims.remove("exp").is_some());
        assert_eq!(json!(claims), expected);
    }
    stage.change_group(json!({"spec": {"tokens": [tokens[0]]}})).await;
    stage.is_gone("Secret", "sign-up").await;
    for kept in ["backup", "main-keys", "own"] {
        assert!(stage.get("Secret", kept).await.is_some(), "{kept}");
    }
    assert!(
        stage
            .get("Secret", "own")
            .await
            .expect("it exists")
            .metadata
            .owner_references
            .is_none()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_and_the_template_of_a_service_come_and_go() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let template = json!({"spec": {"type": "NodePort", "externalTrafficPolicy": "Local", "sessionAffinity": "ClientIP"}});
    let services = json!({"ipFamilyPolicy": "PreferDualStack", "templates": {"group": template}});
    stage
        .change_group(
            json!({"spec": {"services": services, "inheritedMetadata": {"labels": {"team": "data"}}}}),
        )
        .await;
    for object in [
        ("Service", "main-peers"),
        ("ConfigMap", "main"),
        ("Secret", "main-keys"),
        ("Secret", "main-peers"),
        ("StatefulSet", "main-a-0"),
        ("Pod", "main-a-0-0"),
        ("PersistentVolumeClaim", "data-main-a-0-0"),
    ] {
        has(&stage, object, "/metadata/labels/team", json!("data")).await;
    }
    let service = ("Service", "main");
    has(&stage, service, "/spec/externalTrafficPolicy", json!("Local")).await;
    stage.group_is_ready(1).await;

    stage
        .change_group(json!({"spec": {"services": null, "inheritedMetadata": null}}))
        .await;
    for (pointer, expected) in [
        ("/spec/type", json!("ClusterIP")),
        ("/spec/sessionAffinity", json!("None")),
        ("/spec/ipFamilyPolicy", json!("SingleStack")),
        ("/metadata/labels/team", Value::Null),
    ] {
        has(&stage, service, pointer, expected).await;
    }
    stage.group_is_ready(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misspelled_template_never_opens_a_load_balancer() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let ranges = json!(["203.0.113.0/24"]);
    let with = |field: &str| {
        let mut spec = json!({"type": "LoadBalancer", "loadBalancerSourceRanges": null, "loadBalancerSourceRange": null});
        spec[field] = ranges.clone();
        json!({"spec": {"services": {"templates": {"group": {"spec": spec}}}}})
    };
    let is_reported = async || {
        until("the status names the field", || async {
            let group = stage.groups().get("main").await.expect("it exists");
            let conditions = json!(group.status.unwrap_or_default().conditions).to_string();
            conditions
                .contains("loadBalancerSourceRange")
                .then_some(())
                .ok_or(conditions)
        })
        .await;
    };
    let typo = json!({"type": "LoadBalancer", "loadBalancerSourceRange": ranges});
    stage
        .make_group_with(1, json!({"services": {"templates": {"group": {"spec": typo}}}}))
        .await;
    is_reported().await;
    assert_eq!(stage.get("Service", "main").await, None);

    stage.change_group(with("loadBalancerSourceRanges")).await;
    stage.group_is_ready(1).await;
    stage.change_group(with("loadBalancerSourceRange")).await;
    is_reported().await;
    has(
        &stage,
        ("Service", "main"),
        "/spec/loadBalancerSourceRanges",
        ranges.clone(),
    )
    .await;
}
