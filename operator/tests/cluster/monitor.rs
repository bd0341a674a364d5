//! Tests a group's ServiceMonitor. The Prometheus operator is not installed: the test defines its CRD.

use crate::stage::{Stage, define, until};
use kube::Api;
use kube::api::DynamicObject;
use kube::core::{ApiResource, GroupVersionKind};
use orion_operator::effects::Writes;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_service_monitor_comes_and_goes_with_the_spec() {
    let stage = Stage::isolated().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let kind = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
        "spec": {
            "group": "monitoring.coreos.com", "scope": "Namespaced",
            "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}
            }]
        }
    });
    define(&stage.client, &[kind]).await;
    let kind = GroupVersionKind::gvk("monitoring.coreos.com", "v1", "ServiceMonitor");
    let resource = ApiResource::from_gvk(&kind);
    let monitors: Api<DynamicObject> =
        Api::namespaced_with(stage.client.clone(), &stage.namespace, &resource);
    // Twice: the kind is not watched, and what the operator remembers of it must not outlast a change.
    for is_wanted in [true, false, true, false] {
        stage
            .change_group(json!({"spec": {"serviceMonitor": is_wanted}}))
            .await;
        until("the ServiceMonitor follows the spec", || async {
            match monitors.get_opt("main").await {
                Ok(found) if found.is_some() == is_wanted => Ok(()),
                other => Err(other),
            }
        })
        .await;
    }
}
