//! Tests conflicts with other writers, who write the operator's objects before or after it does.

use crate::reconcile::assert_no_violations;
use crate::stage::{Stage, until};
use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::api::{Patch, PatchParams};
use kube::client::Body;
use orion_api::admin::DatabaseState;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use orion_operator::plan::Lifetimes;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

#[tokio::test(flavor = "multi_thread")]
async fn foreign_additions_to_ports_and_selectors_are_removed() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    stage
        .change_group(json!({"spec": {"services": {"type": "LoadBalancer"}}}))
        .await;
    stage.group_is_ready(3).await;
    let ports = json!([{"name": "http", "port": 9000}, {"name": "more", "port": 1}]);
    let nobody = json!({"matchLabels": {"nobody": "has-it"}});
    for (kind, name, change) in [
        ("Service", "main", json!({ "ports": ports })),
        ("Service", "main-peers", json!({ "ports": ports })),
        ("Service", "main-rw", json!({"selector": nobody["matchLabels"]})),
        ("NetworkPolicy", "main", json!({ "podSelector": nobody })),
        ("PodDisruptionBudget", "main", json!({ "selector": nobody })),
    ] {
        let spec = async || stage.get(kind, name).await.expect("it is there").data["spec"].take();
        let (before, patch) = (spec().await, Patch::Merge(json!({ "spec": change })));
        let changed = stage.api(kind).patch(name, &PatchParams::default(), &patch).await;
        assert_ne!(changed.expect("it is taken").data["spec"], before);
        until(&format!("{kind} {name} is as it was"), || async {
            let now = spec().await;
            if now == before { Ok(()) } else { Err(now) }
        })
        .await;
    }
    stage.group_is_ready(3).await;
}

/// Changes an object just before every other patch of it.
#[derive(Default)]
struct Rival {
    /// By path.
    patches: Mutex<BTreeMap<String, u32>>,
    /// Paths that the server answered with a conflict.
    conflicts: Mutex<BTreeSet<String>>,
}

impl Rival {
    async fn pass_on(
        self: Arc<Self>,
        client: Client,
        request: Request<Body>,
    ) -> kube::Result<http::Response<Body>> {
        let path = request.uri().path().to_owned();
        if request.method() == Method::PATCH {
            let count = *self
                .patches
                .lock()
                .expect("no panic")
                .entry(path.clone())
                .and_modify(|count| *count += 1)
                .or_default();
            if count.is_multiple_of(2) {
                let change = json!({"metadata": {"annotations": {"rival": format!("{path} {count}")}}});
                let first = Request::patch(path.trim_end_matches("/status"))
                    .header("content-type", "application/merge-patch+json")
                    .body(change.to_string().into_bytes().into());
                client.send(first.expect("a request")).await?;
            }
        }
        let response = client.send(request).await?;
        if response.status() == StatusCode::CONFLICT {
            self.conflicts.lock().expect("no panic").insert(path);
        }
        Ok(response)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_that_loses_every_other_race_converges() {
    let stage = Stage::new().await;
    let rival = Arc::<Rival>::default();
    let (between, client) = (Arc::clone(&rival), stage.client.clone());
    let proxy = tower::service_fn(move |request| Arc::clone(&between).pass_on(client.clone(), request));
    let _operator = stage.operator_by(
        Client::new(proxy, "default"),
        Writes::limited(0),
        Lifetimes::default(),
    );
    stage.make_group(3).await;
    stage.group_is_ready(3).await;
    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    until("its Secret is there", || async {
        stage.get("Secret", "app-db").await.map(drop).ok_or("none")
    })
    .await;
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    stage.group_is_ready(3).await;
    stage.scale(1).await;
    stage.group_is_ready(1).await;
    stage.delete_database("app").await;
    stage.is_gone("Database", "app").await;
    assert_no_violations(&stage);
    let state = stage.cluster.lock().expect("no panic").databases["app"].state;
    assert_eq!(state, DatabaseState::Dropped);
    let conflicts = rival.conflicts.lock().expect("no panic");
    for kind in ["/replicationgroups/", "/databases/", "/statefulsets/"] {
        assert!(
            conflicts.iter().any(|path| path.contains(kind)),
            "none of {kind}: {conflicts:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_budget_that_lets_no_pod_go_is_reported_and_waited_for() {
    let stage = Stage::new().await;
    let is_spent = Arc::new(AtomicBool::new(true));
    let (refuses, client) = (Arc::clone(&is_spent), stage.client.clone());
    let proxy = tower::service_fn(move |request: Request<Body>| {
        let is_refused = request.uri().path().ends_with("/eviction") && refuses.load(Ordering::SeqCst);
        let client = client.clone();
        async move {
            if !is_refused {
                return client.send(request).await;
            }
            let why = json!({"kind": "Status", "code": 429, "message": "it would violate the budget"});
            let answer = Response::builder()
                .status(429)
                .body(Body::from(why.to_string().into_bytes()));
            Ok(answer.expect("an answer"))
        }
    });
    let _operator = stage.operator_by(
        Client::new(proxy, "default"),
        Writes::limited(0),
        Lifetimes::default(),
    );
    stage.make_group(3).await;
    stage.group_is_ready(3).await;
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    let reported = stage
        .group_has(condition::READY, Status::False, reason::REFUSED)
        .await;
    assert!(reported.contains("violate the budget"), "{reported}");
    is_spent.store(false, Ordering::SeqCst);
    stage.group_is_ready(3).await;
    assert_no_violations(&stage);
}
