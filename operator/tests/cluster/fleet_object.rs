//! A Fleet against a real API server. Its one group has the stage's fake nodes.

use crate::node_fleet::Member;
use crate::node_moves::Moves;
use crate::stage::{Stage, until};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use orion_crds::condition::{Status, find};
use orion_crds::fleet::reason;
use orion_crds::{Fleet, ReplicationGroup};
use orion_operator::effects::Writes;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

async fn groups(stage: &Stage) -> Vec<ReplicationGroup> {
    stage
        .groups()
        .list(&ListParams::default())
        .await
        .expect("listed")
        .items
}

async fn change(fleets: &Api<Fleet>, spec: Value) {
    let patch = Patch::Merge(json!({ "spec": spec }));
    fleets
        .patch("shop", &PatchParams::default(), &patch)
        .await
        .expect("it is taken");
}

async fn has_reason(fleets: &Api<Fleet>, reason: &str) -> String {
    until(reason, || async {
        let fleet = fleets.get("shop").await.expect("it is there");
        let status = fleet.status.unwrap_or_default();
        let ready = find(&status.conditions, "Ready").filter(|ready| ready.reason == reason);
        let current = ready.filter(|_| status.observed_generation == fleet.metadata.generation);
        current.map(|ready| ready.message.clone()).ok_or(status)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_plans_adds_and_updates_its_group_and_leaves_it_when_it_is_deleted() {
    let stage = Stage::new().await;
    let described = serde_json::from_value(json!({"name": "shop", "groups": [], "plan": []}));
    let described = Arc::new(Mutex::new(described.expect("a fleet")));
    {
        let mut cluster = stage.cluster.lock().expect("no panic");
        cluster.moves = Some(Moves::default());
        cluster.fleet = Some(Member {
            name: "",
            fleet: Arc::clone(&described),
            pinned: Default::default(),
        });
    }
    let template = json!({
        "memberSets": [{"name": "a", "replicas": 1, "storage": {"size": "1Gi"}}],
        "objectStore": {"url": "s3://bucket", "workloadIdentity": {"serviceAccountName": "cloud"}},
        "tokens": [{"name": "ops", "role": "Admin", "secretName": "ops"}]
    });
    let spec = json!({
        "template": {"spec": template}, "groups": {"min": 1}, "standbys": 0, "rollout": {"soak": "0s"}, "mode": "Plan"
    });
    let fleets: Api<Fleet> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let fleet = Fleet::new("shop", serde_json::from_value(spec).expect("a spec"));
    fleets
        .create(&PostParams::default(), &fleet)
        .await
        .expect("it is taken");
    let operator = stage.operator(Writes::limited(0));
    let planned = has_reason(&fleets, reason::PLAN_ONLY).await;
    assert!(
        planned.contains("AddGroup shop-") && groups(&stage).await.is_empty(),
        "{planned}"
    );
    operator.stop.cancel();
    operator.task.await.expect("it ends");

    change(&fleets, json!({"mode": "Auto"})).await;
    let has_joined = async || groups(&stage).await.iter().any(|group| group.fleet().is_some());
    stage.until_done_with_crashes(has_joined).await;
    let _operator = stage.operator(Writes::limited(0));
    has_reason(&fleets, reason::AS_WISHED).await;
    let [group] = &groups(&stage).await[..] else {
        panic!("a crash has made a second group")
    };
    let name = group.name_any();
    assert!(planned.contains(&name) && group.owner_references().is_empty());
    let secret = stage.get("Secret", "ops").await.expect("the token's Secret");
    assert!(
        secret
            .owner_references()
            .iter()
            .all(|owner| owner.controller == Some(false))
    );

    let report = json!({
        "name": name, "incarnation": 1, "url": "", "reported_at_ms": orion_plan::unix_ms(&orion_plan::now()),
        "rebalance": "auto", "format_level": 7, "requires_tokens": true, "uses_tls": false, "databases": 4000,
        "databases_max": 100_000, "size_bytes": 0, "requests_per_second": 0, "load": 0, "cores": 1, "moving": 0,
        "moved_at_ms": 0
    });
    let reported = json!({"name": "shop", "groups": [report], "plan": [], "interval_ms": 600_000});
    *described.lock().expect("no panic") = serde_json::from_value(reported).expect("a fleet");
    change(
        &fleets,
        json!({"template": {"spec": {"image": "orion:2", "tokens": null}}}),
    )
    .await;
    until("the group has the template", || async {
        let status = fleets
            .get("shop")
            .await
            .expect("it is there")
            .status
            .unwrap_or_default();
        let is_final =
            find(&status.conditions, "UpdateFinalized").is_some_and(|found| found.status == Status::True);
        let image = status.stable.as_ref().map(|stable| stable.spec["image"].clone());
        (is_final && image == Some(json!("orion:2")) && status.headroom_percent == Some(90))
            .then_some(())
            .ok_or(status)
    })
    .await;
    let pod = stage.get("Pod", &format!("{name}-a-0-0")).await.expect("its pod");
    assert_eq!(pod.data["spec"]["containers"][0]["image"], "orion:2");
    stage.is_gone("Secret", "ops").await;

    fleets
        .delete("shop", &DeleteParams::foreground())
        .await
        .expect("deleted");
    stage.is_gone("Fleet", "shop").await;
    assert_eq!(groups(&stage).await[0].metadata.deletion_timestamp, None);
    assert!(stage.get("Secret", "shop-fleet-keys").await.is_some());
}
