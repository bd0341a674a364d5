//! Moves between the group `main` and a group `eu` in another namespace.

use crate::kubelet::{self, Machine};
use crate::node_moves::{Moves, attach};
use crate::nodes::Cluster;
use crate::stage::{Operator, Stage, until};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::events::v1::Event;
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use orion_api::DatabaseId;
use orion_api::admin::{
    CreateDatabase, Database as DatabaseInfo, DatabaseState, OperationId, Refusal, RefusalReason,
};
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
use orion_crds::{ReplicationGroup, group};
use orion_operator::effects::Writes;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

pub struct Two {
    pub stage: Stage,
    operator: Operator,
    /// The nodes of `eu`.
    pub eu: Cluster,
    /// A reference to `eu`.
    pub target: Value,
    /// The public key of `main`.
    pub key: String,
}

impl Two {
    /// Both groups, and a Ready Database `app` in `main`.
    pub async fn new() -> Two {
        Two::with_root(None).await
    }

    /// The same, with `eu` at this `objectStore.url`.
    pub async fn with_root(url: Option<&str>) -> Two {
        let stage = Stage::isolated().await;
        let operator = stage.operator(Writes::limited(0));
        stage.cluster.lock().expect("no panic").moves = Some(Moves::default());
        stage.make_group(1).await;
        let (eu, target) = group_in_root(&stage, "eu", url).await;
        stage
            .make_database("app", json!({"deletionPolicy": "Delete"}))
            .await;
        let mut two = Two {
            stage,
            operator,
            eu,
            target,
            key: String::new(),
        };
        let status = two
            .status("Database", "app", |status| status["phase"] == "Ready")
            .await;
        two.key = status["tokenKeyId"].as_str().expect("a key").to_owned();
        two
    }

    pub async fn status(&self, kind: &str, name: &str, is_so: impl Fn(&Value) -> bool) -> Value {
        until(&format!("the status of {kind} {name}"), || async {
            let status = self.stage.get(kind, name).await.expect("it exists").data["status"].take();
            if is_so(&status) { Ok(status) } else { Err(status) }
        })
        .await
    }

    pub async fn app_is_in(&self, group: &str) -> Value {
        let is_there = |status: &Value| status["group"]["name"] == group && status["phase"] == "Ready";
        self.status("Database", "app", is_there).await
    }

    pub async fn change(&self, kind: &str, name: &str, spec: Value) {
        let change = Patch::Merge(json!({ "spec": spec }));
        let changed = self
            .stage
            .api(kind)
            .patch(name, &PatchParams::default(), &change)
            .await;
        changed.expect("it is taken");
    }

    async fn make_move(&self, name: &str) {
        let object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove", "metadata": {"name": name},
            "spec": {"databaseRef": {"name": "app"}, "target": self.target}
        });
        let object = serde_json::from_value(object).expect("an object");
        let made = self
            .stage
            .api("PlacementMove")
            .create(&PostParams::default(), &object)
            .await;
        made.expect("it is taken");
    }

    /// Waits until exactly so many moves are running at `source`.
    async fn running(source: &Cluster, count: usize) -> Vec<OperationId> {
        until("moves are running", || async {
            let running = source.lock().expect("no panic").running();
            if running.len() == count {
                Ok(running)
            } else {
                Err(running)
            }
        })
        .await
    }

    /// Completes the one running move at `source`.
    pub async fn release(&self, source: &Cluster) -> DatabaseInfo {
        let id = Two::running(source, 1).await[0];
        source.lock().expect("no panic").release(id, &self.key)
    }

    /// The group that the Database's Service leads to.
    pub async fn served_by(&self) -> String {
        let service = self.stage.get("Service", "app").await.expect("it exists");
        let host = service.data["spec"]["externalName"].as_str().expect("an alias");
        host.split('.').next().expect("a label").to_owned()
    }

    pub async fn has_events(&self, object: &str, reasons: &[&str]) {
        let events: Api<Event> = Api::namespaced(self.stage.client.clone(), &self.stage.namespace);
        until("the Events are there", || async {
            let mut all = events.list(&ListParams::default()).await.expect("a list").items;
            all.retain(|event| {
                event
                    .regarding
                    .as_ref()
                    .is_some_and(|it| it.name.as_deref() == Some(object))
            });
            let published: Vec<String> = all.into_iter().filter_map(|event| event.reason).collect();
            let are_published = reasons
                .iter()
                .all(|reason| published.iter().any(|published| published == reason));
            if are_published { Ok(()) } else { Err(published) }
        })
        .await;
    }
}

/// Creates a group like `main` in a new namespace. Returns its nodes and a reference to it.
async fn other_group(stage: &Stage, name: &str) -> (Cluster, Value) {
    group_in_root(stage, name, None).await
}

/// The same, at this `objectStore.url` instead of that of `main`.
async fn group_in_root(stage: &Stage, name: &str, url: Option<&str>) -> (Cluster, Value) {
    let namespace = stage.own_server().namespace(&stage.client).await;
    let (cluster, namespace) = (Cluster::default(), namespace.expect("a namespace"));
    cluster.lock().expect("no panic").moves = Some(Moves::default());
    tokio::spawn(kubelet::run(Machine {
        pods: Api::namespaced(stage.client.clone(), &namespace),
        namespace: namespace.clone(),
        cluster: Arc::clone(&cluster),
        urls: Arc::clone(&stage.urls),
        network: None,
        pause: Duration::from_millis(50),
    }));
    let mut group = ReplicationGroup::new(name, stage.group_is_ready(1).await.spec);
    group.spec.allowed_namespaces.from = group::From::All;
    if let Some(url) = url {
        url.clone_into(&mut group.spec.object_store.url);
        cluster.lock().expect("no panic").moves().copies = true;
    }
    let groups: Api<ReplicationGroup> = Api::namespaced(stage.client.clone(), &namespace);
    groups
        .create(&PostParams::default(), &group)
        .await
        .expect("it is taken");
    (cluster, json!({"name": name, "namespace": namespace}))
}

/// One entry of the Secret of `app`.
pub async fn secret(stage: &Stage, key: &str) -> String {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let data = secrets
        .get("app-db")
        .await
        .expect("it exists")
        .data
        .expect("it has data");
    String::from_utf8(data[key].0.clone()).expect("text")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_followed_only_when_its_new_group_has_it() {
    let mut two = Two::new().await;
    let (url, token) = (secret(&two.stage, "uri").await, secret(&two.stage, "token").await);
    assert_eq!(url, format!("http://app.{}.svc:8091/app/", two.stage.namespace));
    two.make_move("to-eu").await;
    Two::running(&two.stage.cluster, 1).await;
    // The move ends while no operator runs.
    two.operator.stop.cancel();
    (&mut two.operator.task).await.expect("no panic");
    let arrives = two.release(&two.stage.cluster).await;
    two.operator = two.stage.operator(Writes::limited(0));

    let done = two
        .status("PlacementMove", "to-eu", |status| status["phase"] == "Completed")
        .await;
    assert_eq!((&done["pause"], &done["attempts"]), (&json!("12ms"), &json!(1)));
    two.has_events("to-eu", &["MoveFenced", "MoveSwitching", "MoveCompleted"])
        .await;
    let (record, request) = match &two.stage.cluster.lock().expect("no panic").moves().started[..] {
        [only] => only.clone(),
        other => panic!("{other:?}"),
    };
    let target_url = format!(
        "http://eu.{}.svc:8091",
        two.target["namespace"].as_str().expect("text")
    );
    assert_eq!(request.target_url, Some(target_url));
    assert_eq!(two.eu.lock().expect("no panic").moves().announced, [record.id]);
    two.stage
        .database_has("app", condition::READY, Status::False, reason::MOVED)
        .await;
    assert_eq!(
        (two.served_by().await, secret(&two.stage, "token").await),
        ("main".to_owned(), token.clone())
    );

    attach(&two.eu, arrives);
    let status = two.app_is_in("eu").await;
    assert_eq!(
        (&status["databaseName"], &status["handledGroupRef"]["name"]),
        (&json!("app"), &json!("main"))
    );
    assert_eq!(
        (two.served_by().await, secret(&two.stage, "uri").await),
        ("eu".to_owned(), url)
    );
    assert_ne!(secret(&two.stage, "token").await, token);
    let trusted = || {
        two.eu.lock().expect("no panic").databases["app"]
            .token_keys
            .own
            .clone()
    };
    let own_key = status["tokenKeyId"].as_str().expect("a key").to_owned();
    assert_eq!(
        trusted(),
        [own_key.clone(), two.key.clone()],
        "the old token stays valid"
    );
    two.has_events("app", &["DatabaseMoved", "TokenKeyChanged"]).await;

    let groups: Api<ReplicationGroup> = Api::namespaced(
        two.stage.client.clone(),
        two.target["namespace"].as_str().expect("text"),
    );
    let no_overlap = Patch::Merge(json!({"spec": {"auth": {"rotationOverlap": "0s"}}}));
    groups
        .patch("eu", &PatchParams::default(), &no_overlap)
        .await
        .expect("it is taken");
    until("the former group's key is dropped", || async {
        if trusted() == [own_key.clone()] {
            Ok(())
        } else {
            Err(trusted())
        }
    })
    .await;
    two.change("PlacementMove", "to-eu", json!({"ttlAfterFinished": "0s"}))
        .await;
    two.stage.is_gone("PlacementMove", "to-eu").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_refused_move_waits_and_a_cancel_or_a_deletion_ends_a_running_one() {
    let two = Two::new().await;
    two.eu.lock().expect("no panic").moves().refusals =
        vec![Refusal::new(RefusalReason::NoRoom, "eu is full")];
    two.make_move("first").await;
    two.has_events("first", &["NoRoom"]).await;
    two.eu.lock().expect("no panic").moves().refusals.clear();
    two.status("PlacementMove", "first", |status| status["phase"] == "Planned")
        .await;
    two.change("PlacementMove", "first", json!({"cancel": true}))
        .await;
    two.status("PlacementMove", "first", |status| status["phase"] == "Cancelled")
        .await;
    two.app_is_in("main").await;

    two.make_move("second").await;
    Two::running(&two.stage.cluster, 1).await;
    two.stage.delete_database("app").await;
    two.stage.is_gone("Database", "app").await;
    two.status("PlacementMove", "second", |status| status["phase"] == "Cancelled")
        .await;
    assert_eq!(
        two.stage.cluster.lock().expect("no panic").databases["app"].state,
        DatabaseState::Dropped
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_changed_group_ref_moves_a_database_that_is_found_again_without_its_status() {
    let two = Two::new().await;
    two.change("Database", "app", json!({"groupRef": two.target}))
        .await;
    let mut arrives = two.release(&two.stage.cluster).await;
    attach(&two.eu, arrives.clone());
    let status = two.app_is_in("eu").await;
    assert_eq!(
        (&status["handledGroupRef"], &status["movingTo"]),
        (&two.target, &Value::Null)
    );

    // A real node derives the id from the object's uid. In `eu` a new database would be `<namespace>.app`.
    let uid = two
        .stage
        .get("Database", "app")
        .await
        .expect("it exists")
        .metadata
        .uid
        .expect("a uid");
    arrives = two.eu.lock().expect("no panic").databases["app"].clone();
    arrives.id = DatabaseId::of_key(&arrives.name, &uid);
    two.operator.stop.cancel();
    attach(&two.eu, arrives.clone());
    let mut two = two;
    (&mut two.operator.task).await.expect("no panic");
    let lost = Patch::Merge(json!({"status": null}));
    let patched = two
        .stage
        .databases()
        .patch_status("app", &PatchParams::default(), &lost)
        .await;
    let unobserved = orion_crds::DatabaseStatus {
        observed_generation: Some(orion_crds::NOT_OBSERVED),
        ..Default::default()
    };
    assert_eq!(patched.expect("it is taken").status, Some(unobserved));
    two.operator = two.stage.operator(Writes::limited(0));
    let status = two.app_is_in("eu").await;
    assert_eq!(
        (&status["databaseId"], &status["databaseName"]),
        (&json!(arrives.id), &json!("app"))
    );
    assert_eq!(
        two.eu.lock().expect("no panic").databases.len(),
        1,
        "no other database was created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_empties_a_group_which_then_outlasts_its_deletion() {
    let two = Two::new().await;
    let (stage, drained) = (&two.stage, group::condition::DRAINED);
    for name in ["b", "c"] {
        let unmanaged = CreateDatabase {
            idempotency_key: Some(name.to_owned()),
            ..CreateDatabase::named(name.parse().expect("a name"))
        };
        stage
            .cluster
            .lock()
            .expect("no panic")
            .make(unmanaged)
            .expect("the name is free");
    }
    two.change("Database", "app", json!({"placement": "Enforce"}))
        .await;
    stage
        .change_group(json!({"spec": {"drain": true, "limits": {"concurrentMoves": 2}}}))
        .await;
    let why = stage
        .group_has(drained, Status::False, group::reason::DRAIN_BLOCKED)
        .await;
    assert!(why.contains("standbyGroups"), "{why}");
    stage.make_database("late", json!({})).await;
    stage
        .database_has("late", condition::READY, Status::False, reason::GROUP_CLOSED)
        .await;
    stage.delete_database("late").await;

    let standbys = json!([{"name": "absent"}, two.target]);
    stage
        .change_group(json!({"spec": {"failover": {"standbyGroups": standbys}}}))
        .await;
    for count in [2, 1] {
        for id in Two::running(&stage.cluster, count).await {
            let mut main = stage.cluster.lock().expect("no panic");
            attach(&two.eu, main.release(id, &two.key));
        }
    }
    stage
        .group_has(drained, Status::True, group::reason::AS_WISHED)
        .await;
    two.app_is_in("eu").await;
    let placed = condition::PLACEMENT_MATCHES_SPEC;
    stage
        .database_has("app", placed, Status::False, reason::GROUP_CLOSED)
        .await;
    assert!(stage.cluster.lock().expect("no panic").moves().placement.drain);
    assert!(
        two.eu.lock().expect("no panic").moves().started.is_empty(),
        "Enforce waits"
    );

    stage.delete_group().await;
    stage
        .group_has(
            group::condition::DELETION_BLOCKED,
            Status::True,
            group::reason::FORWARDING,
        )
        .await;
    stage
        .change_group(json!({"spec": {"auth": {"rotationOverlap": "0s"}}}))
        .await;
    stage.is_gone("ReplicationGroup", "main").await;
    stage
        .database_has("app", placed, Status::False, reason::GROUP_MISSING)
        .await;
    two.app_is_in("eu").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_names_the_own_service_only_if_that_belongs_to_the_database() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "app"}, "spec": {"ports": [{"port": 80}]}
    });
    let service = serde_json::from_value(service).expect("a Service");
    stage
        .api("Service")
        .create(&PostParams::default(), &service)
        .await
        .expect("it is taken");
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    stage
        .database_has("app", condition::SERVICE_READY, Status::False, reason::NAME_TAKEN)
        .await;
    assert_eq!(
        secret(&stage, "host").await,
        format!("main.{}.svc", stage.namespace)
    );
    stage
        .api("Service")
        .delete("app", &DeleteParams::default())
        .await
        .expect("it is deleted");
    stage
        .database_has("app", condition::READY, Status::True, reason::AS_WISHED)
        .await;
    assert_eq!(
        secret(&stage, "host").await,
        format!("app.{}.svc", stage.namespace)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_has_moved_twice_is_followed_to_its_owner() {
    let mut two = Two::new().await;
    let (far, standby) = other_group(&two.stage, "far").await;
    let groups: Api<ReplicationGroup> = Api::namespaced(
        two.stage.client.clone(),
        two.target["namespace"].as_str().expect("text"),
    );
    let change = Patch::Merge(json!({"spec": {"failover": {"standbyGroups": [standby]}}}));
    groups
        .patch("eu", &PatchParams::default(), &change)
        .await
        .expect("it is taken");
    two.make_move("to-eu").await;
    Two::running(&two.stage.cluster, 1).await;

    two.operator.stop.cancel();
    (&mut two.operator.task).await.expect("no panic");
    let mut arrives = two.release(&two.stage.cluster).await;
    arrives.group = "far".parse().expect("a name");
    let released = DatabaseInfo {
        state: DatabaseState::Released,
        ..arrives.clone()
    };
    attach(&two.eu, released);
    arrives.epoch.0 += 1;
    attach(&far, arrives);
    two.operator = two.stage.operator(Writes::limited(0));

    two.app_is_in("far").await;
    assert_eq!(two.served_by().await, "far");
}
