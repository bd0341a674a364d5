//! Tests peer certificates from cert-manager. cert-manager is not installed: the test defines its CRD and
//! writes the Secret in its place.

use crate::certificates::{authority, certificate};
use crate::stage::{Stage, define, until};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ListParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, ResourceExt};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};

fn kind() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "certificates.cert-manager.io"},
        "spec": {
            "group": "cert-manager.io", "scope": "Namespaced",
            "names": {"kind": "Certificate", "plural": "certificates", "singular": "certificate"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}
            }]
        }
    })
}

async fn make_group(stage: &Stage) {
    let tls = json!({"issuer": "CertManager", "issuerRef": {"name": "ours", "kind": "ClusterIssuer"}});
    stage.make_group_with(3, json!({ "tls": tls })).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn cert_manager_makes_the_certificate_and_the_operator_leaves_it_alone() {
    let stage = Stage::isolated().await;
    make_group(&stage).await;
    let _operator = stage.operator(Writes::limited(0));
    let message = until("what is not installed", || async {
        let status = stage.groups().get("main").await.expect("it is there").status;
        let conditions = status.clone().unwrap_or_default().conditions;
        let says = |text: &&str| text.contains("cert-manager.io/v1 is not installed");
        let found = conditions
            .iter()
            .map(|condition| condition.message.as_str())
            .find(says);
        found.map(str::to_owned).ok_or(status)
    })
    .await;
    assert!(message.contains("Certificate main-peers"), "{message}");

    define(&stage.client, &[kind()]).await;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
    let certificates: Api<DynamicObject> =
        Api::namespaced_with(stage.client.clone(), &stage.namespace, &resource);
    let made = until("the Certificate", || async {
        let found = certificates
            .get_opt("main-peers")
            .await
            .expect("the server answers");
        found.ok_or(())
    })
    .await;
    let spec = &made.data["spec"];
    assert_eq!(spec["secretName"], "main-peers");
    assert_eq!(spec["dnsNames"], json!(["orion-peer"]));
    assert_eq!(
        spec["issuerRef"],
        json!({"group": "cert-manager.io", "kind": "ClusterIssuer", "name": "ours"})
    );
    assert_eq!(made.owner_references()[0].name, "main", "it goes with the group");
    let (type_, not) = (condition::CERTIFICATES_VALID, Status::False);
    let message = stage.group_has(type_, not, reason::SECRET_MISSING).await;
    assert_eq!(message, "cert-manager has not created the Secret main-peers yet");

    let theirs = authority(-1, 3000);
    let [shown, key] = certificate(&theirs, -1, 2);
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {
            "name": "main-peers", "annotations": {"cert-manager.io/certificate-name": "main-peers"}
        },
        "stringData": {"ca.crt": theirs.pem(), "tls.crt": shown, "tls.key": key}
    });
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secret = serde_json::from_value(secret).expect("a Secret");
    let put = secrets.create(&PostParams::default(), &secret).await;
    let put = put.expect("it is taken");
    stage.group_is_ready(3).await;
    stage.group_has(type_, Status::True, reason::AS_WISHED).await;
    // It ends in two days: an operator that renewed it would have, by now.
    let now = secrets.get("main-peers").await.expect("it is there");
    assert_eq!(now.resource_version(), put.resource_version());
    let all = secrets
        .list(&ListParams::default())
        .await
        .expect("the server answers");
    assert!(all.iter().all(|secret| secret.name_any() != "main-authority"));
}

/// The key of tokens is one, where nodes without it would let everybody in; cert-manager's Secret another.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn nothing_is_made_beside_a_foreign_secret() {
    for name in ["main-keys", "main-peers"] {
        let stage = Stage::new().await;
        define(&stage.client, &[kind()]).await;
        let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
        let theirs = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
            "stringData": {"tls.key": "of somebody else"}
        });
        let theirs = serde_json::from_value(theirs).expect("a Secret");
        let put = secrets.create(&PostParams::default(), &theirs).await;
        put.expect("it is taken");
        make_group(&stage).await;
        let operator = stage.operator(Writes::limited(0));
        stage.group_reports(reason::NAME_TAKEN).await;
        let reconciles = operator.reconciles();
        until("another reconcile", || async {
            if operator.reconciles() > reconciles {
                Ok(())
            } else {
                Err(())
            }
        })
        .await;
        assert!(stage.get("ConfigMap", "main").await.is_none(), "{name}");
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
        let certificates: Api<DynamicObject> =
            Api::namespaced_with(stage.client.clone(), &stage.namespace, &resource);
        let made = certificates
            .list(&ListParams::default())
            .await
            .expect("the server answers");
        assert!(made.items.is_empty(), "{name}");
    }
}
