//! A fleet of the groups `main` and `eu`: its shared objects, and the Databases that name it.

use crate::node_fleet::Member;
use crate::node_moves::{Moves, attach};
use crate::nodes::Cluster;
use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use orion_api::admin::{Fleet, PlacementCause, TokenKeys};
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

fn report(name: &str, databases: u64) -> Value {
    json!({
        "name": name, "incarnation": 1, "url": "", "reported_at_ms": 1, "rebalance": "operator", "format_level": 6,
        "requires_tokens": true, "uses_tls": false, "databases": databases, "databases_max": 100, "size_bytes": 0,
        "requests_per_second": 0, "load": 0, "cores": 1, "moving": 0, "moved_at_ms": 0
    })
}

/// Returns the nodes of `eu`, and the fleet's reports, by which `main` is the emptier group.
fn nodes(stage: &Stage) -> (Cluster, Arc<Mutex<Fleet>>) {
    let fleet = json!({"name": "all", "groups": [report("eu", 50), report("main", 0)], "plan": []});
    let fleet = Arc::new(Mutex::new(
        serde_json::from_value::<Fleet>(fleet).expect("a fleet"),
    ));
    let eu = Cluster::default();
    for (name, cluster) in [("main", &stage.cluster), ("eu", &eu)] {
        let (mut cluster, fleet, pinned) = (
            cluster.lock().expect("no panic"),
            Arc::clone(&fleet),
            BTreeSet::new(),
        );
        (cluster.fleet, cluster.moves) = (Some(Member { name, fleet, pinned }), Some(Moves::default()));
    }
    stage
        .cluster
        .lock()
        .expect("no panic")
        .neighbours
        .insert("eu".into(), Arc::clone(&eu));
    (eu, fleet)
}

async fn make(stage: &Stage, kind: &str, name: &str, spec: Value) {
    let object = json!({"apiVersion": "orion-db.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let object = serde_json::from_value(object).expect("an object");
    stage
        .api(kind)
        .create(&PostParams::default(), &object)
        .await
        .expect("it is accepted");
}

async fn make_eu(stage: &Stage, more: Value) {
    let mut spec = json!({
        "memberSets": [{"name": "a", "replicas": 1, "storage": {"size": "1Gi"}}],
        "objectStore": {"url": "s3://bucket", "workloadIdentity": {"serviceAccountName": "cloud"}}
    });
    for (key, value) in more.as_object().expect("fields") {
        spec[key] = value.clone();
    }
    make(stage, "ReplicationGroup", "eu", spec).await;
}

async fn change(stage: &Stage, kind: &str, name: &str, patch: Value) -> kube::Result<()> {
    stage
        .api(kind)
        .patch(name, &PatchParams::default(), &Patch::Merge(patch))
        .await
        .map(drop)
}

async fn status(stage: &Stage, kind: &str, name: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    until(&format!("the status of {kind} {name}"), || async {
        let status = stage
            .get(kind, name)
            .await
            .map(|mut it| it.data["status"].take())
            .unwrap_or_default();
        if is_so(&status) { Ok(status) } else { Err(status) }
    })
    .await
}

async fn secret(stage: &Stage, name: &str) -> BTreeMap<String, String> {
    let found = Api::<Secret>::namespaced(stage.client.clone(), &stage.namespace)
        .get(name)
        .await;
    let data = found.expect("it exists").data.unwrap_or_default().into_iter();
    data.map(|(key, value)| (key, String::from_utf8(value.0).expect("text")))
        .collect()
}

/// The keys in the configuration of a group's first member.
async fn trusted(stage: &Stage, group: &str) -> BTreeSet<String> {
    let map = stage.get("ConfigMap", group).await.expect("it exists").data;
    let text = map["data"]
        .as_object()
        .and_then(|files| files.values().next()?.as_str());
    let lines = text
        .expect("a file")
        .lines()
        .skip_while(|line| line.trim() != "public_keys:")
        .skip(1);
    lines
        .map_while(|line| {
            Some(
                line.trim()
                    .strip_prefix("- ")?
                    .trim_matches(['"', '\''])
                    .to_owned(),
            )
        })
        .collect()
}

/// Waits until both groups sign with the fleet's key and trust so many keys, the same ones. Meanwhile the
/// nodes reload their configuration.
async fn share_keys(stage: &Stage, eu: &Cluster, count: usize) -> BTreeSet<String> {
    until("the groups share their keys", || async {
        let mut seen = BTreeSet::new();
        for (group, cluster) in [("main", &stage.cluster), ("eu", eu)] {
            let keys = trusted(stage, group).await;
            let signer = secret(stage, &format!("{group}-keys")).await.remove("token.pub");
            let mut cluster = cluster.lock().expect("no panic");
            cluster.token_keys = cluster
                .up
                .iter()
                .map(|node| (*node, Vec::from_iter(keys.clone())))
                .collect();
            seen.insert((signer, keys));
        }
        let of_fleet = secret(stage, "all-fleet-keys").await.remove("token.pub");
        match Vec::from_iter(&seen)[..] {
            [(signer, keys)] if *signer == of_fleet && keys.len() == count => Ok(keys.clone()),
            _ => Err(seen),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_keeps_its_secret_through_a_move_of_the_rebalancer() {
    let stage = Stage::new().await;
    let ((eu, fleet), _operator) = (nodes(&stage), stage.operator(Writes::limited(0)));
    make(&stage, "Database", "app", json!({"fleet": {"name": "all"}})).await;
    stage
        .database_has(
            "app",
            condition::GROUP_ACCEPTED,
            Status::False,
            reason::GROUP_MISSING,
        )
        .await;
    let spec = json!({"fleet": {"name": "all", "rebalance": "Auto"}});
    stage.make_group_with(1, spec.clone()).await;
    make_eu(&stage, spec).await;
    stage.make_database("named", json!({})).await;
    let placed = status(&stage, "Database", "app", |it| {
        it["phase"] == "Ready" && it["placement"].is_object()
    })
    .await;
    assert_eq!(
        (&placed["group"]["name"], &placed["placement"]["cause"]),
        (&json!("main"), &json!("placed"))
    );
    let before = secret(&stage, "app-db").await;
    assert_eq!(
        before["LIBSQL_URL"],
        format!("http://all-fleet.{}.svc:8091/app/", stage.namespace)
    );
    let named = status(&stage, "Database", "named", |it| it["placement"].is_object()).await;
    let pinned = || {
        stage
            .cluster
            .lock()
            .expect("no panic")
            .fleet
            .as_ref()
            .expect("a fleet")
            .pinned
            .clone()
    };
    assert_eq!(pinned(), ["named".to_owned()].into());
    status(&stage, "ReplicationGroup", "eu", |it| it["phase"] == "Ready").await;
    share_keys(&stage, &eu, 1).await;

    let planned = |name: &str, status: &Value| {
        json!({
            "database_id": status["databaseId"], "database": name, "source_group": "main", "target_group": "eu",
            "cause": "load", "reason": "main is busy"
        })
    };
    let plan = json!([planned("named", &named), planned("app", &placed)]);
    fleet.lock().expect("no panic").plan = serde_json::from_value(plan).expect("a plan");
    let (record, request) = until("a move starts", || async {
        stage
            .cluster
            .lock()
            .expect("no panic")
            .moves()
            .started
            .first()
            .cloned()
            .ok_or(())
    })
    .await;
    assert_eq!(
        (record.database.as_str(), request.cause),
        ("app", Some(PlacementCause::Load))
    );
    fleet.lock().expect("no panic").plan.clear();
    let mut moved = stage.cluster.lock().expect("no panic").release(record.id, "");
    // A move adds no key that the target trusts itself.
    moved.token_keys = TokenKeys::default();
    attach(&eu, moved);
    let name = format!("rebalance-{}", record.database_id);
    status(&stage, "PlacementMove", &name, |it| it["phase"] == "Completed").await;
    let is_there = |it: &Value| {
        it["group"]["name"] == "eu" && it["phase"] == "Ready" && it["placement"]["cause"] == "load"
    };
    status(&stage, "Database", "app", is_there).await;
    stage
        .database_has(
            "app",
            condition::PLACEMENT_MATCHES_SPEC,
            Status::True,
            reason::AS_WISHED,
        )
        .await;
    assert_eq!(secret(&stage, "app-db").await, before);
    assert_eq!(
        stage
            .api("PlacementMove")
            .list(&Default::default())
            .await
            .expect("a list")
            .items
            .len(),
        1
    );

    let to_fleet = json!({"spec": {"groupRef": null, "fleet": {"name": "all"}}});
    change(&stage, "Database", "named", to_fleet)
        .await
        .expect("it is accepted");
    status(&stage, "Database", "named", |it| {
        it["placement"]["byFleet"] == true
    })
    .await;
    assert_eq!(pinned(), BTreeSet::new());
    let leaving = change(&stage, "ReplicationGroup", "eu", json!({"spec": {"fleet": null}})).await;
    assert!(leaving.is_err_and(|error| error.to_string().contains("cannot leave its fleet")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn groups_that_join_keep_their_tokens_valid_until_a_rotation() {
    let stage = Stage::new().await;
    let ((eu, _), _operator) = (nodes(&stage), stage.operator(Writes::limited(0)));
    let auth = json!({"auth": {"rotationOverlap": "1s"}});
    stage.make_group_with(1, auth.clone()).await;
    make_eu(&stage, auth).await;
    let mut own = BTreeSet::new();
    for group in ["main", "eu"] {
        status(&stage, "ReplicationGroup", group, |it| it["phase"] == "Ready").await;
        own.extend(trusted(&stage, group).await);
        let join = json!({"spec": {"fleet": {"name": "all"}}});
        change(&stage, "ReplicationGroup", group, join)
            .await
            .expect("it is accepted");
        status(&stage, "ReplicationGroup", group, |it| it["fleet"] == "all").await;
    }
    assert_eq!(share_keys(&stage, &eu, 2).await, own);
    for kind_and_name in [("Service", "all-fleet"), ("Secret", "all-fleet-keys")] {
        until("both groups own it", || async {
            let object = stage.get(kind_and_name.0, kind_and_name.1).await;
            let owners = object
                .and_then(|it| it.metadata.owner_references)
                .unwrap_or_default();
            if owners.len() == 2 { Ok(()) } else { Err(owners) }
        })
        .await;
    }

    let rotate = json!({"metadata": {"annotations": {"orion-db.dev/rotate-token": "1"}}});
    change(&stage, "ReplicationGroup", "eu", rotate)
        .await
        .expect("it is accepted");
    assert!(share_keys(&stage, &eu, 1).await.is_disjoint(&own));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_another_root_stays_outside_and_says_why() {
    let stage = Stage::new().await;
    let (_nodes, _operator) = (nodes(&stage), stage.operator(Writes::limited(0)));
    stage.make_group_with(1, json!({"fleet": {"name": "all"}})).await;
    status(&stage, "ReplicationGroup", "main", |it| it["fleet"] == "all").await;
    let store = json!({"url": "s3://other", "workloadIdentity": {"serviceAccountName": "cloud"}});
    make_eu(&stage, json!({"fleet": {"name": "all"}, "objectStore": store})).await;
    let says_why = |it: &Value| {
        it.to_string()
            .contains("needs the same objectStore.url as the group main")
    };
    assert_eq!(
        status(&stage, "ReplicationGroup", "eu", says_why).await["fleet"],
        Value::Null
    );
}
