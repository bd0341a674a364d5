//! A paused group. Its Services and certificates are written outside the plan, so tests of the planner do not
//! cover them.

use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::Api;
use kube::api::DeleteParams;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use orion_operator::names;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_a_paused_group_is_repaired_until_the_pause_ends() {
    let stage = Stage::new().await;
    let first = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    first.stop.cancel();
    first.task.await.expect("it ends by itself");

    let paused = |value: Value| json!({"metadata": {"annotations": {(names::PAUSED): value}}});
    stage.change_group(paused(json!("true"))).await;
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let at_once = DeleteParams::default();
    services.delete("main-rw", &at_once).await.expect("it goes");
    secrets.delete("main-peers", &at_once).await.expect("it goes");
    let missing = [("Service", "main-rw"), ("Secret", "main-peers")];

    // A new operator sees both deletions in its first reconcile, and repairs before it writes the status.
    let _second = stage.operator(Writes::limited(0));
    stage
        .group_has(condition::PROGRESSING, Status::False, reason::PAUSED)
        .await;
    for (kind, name) in missing {
        assert!(stage.get(kind, name).await.is_none(), "{kind} {name} was written");
    }

    stage.change_group(paused(Value::Null)).await;
    for (kind, name) in missing {
        until(name, || async { stage.get(kind, name).await.ok_or(kind) }).await;
    }
}
