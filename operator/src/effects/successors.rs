//! Tests that a write never hits a new object that has taken the name of a deleted one. They use a real API
//! server, because it ignores some preconditions.

use super::objects::Objects;
use super::{Shared, carry_out, status};
use crate::cache::version;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PostParams};
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Resource, ResourceExt};
use orion_apiserver::{ApiServer, Controllers};
use orion_crds::Database;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fmt::Debug;
use std::time::Duration;

/// One that is gone, and the next of its name.
async fn twice<K>(api: &Api<K>, object: Value) -> (K, K)
where
    K: Resource + Clone + Debug + Serialize + DeserializeOwned,
{
    let (object, parameters) = (
        serde_json::from_value(object).expect("an object"),
        PostParams::default(),
    );
    let first = api.create(&parameters, &object).await.expect("it is taken");
    api.delete(&first.name_any(), &DeleteParams::default())
        .await
        .expect("it is there");
    (
        first,
        api.create(&parameters, &object).await.expect("the name is free"),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn no_write_hits_the_next_object_of_the_name() {
    let server = ApiServer::start(Controllers::Off).expect("the API server starts");
    let shared = Shared::of_tests(server.client().await.expect("it answers"));
    an_eviction_spares_it(&shared).await;
    a_status_stays_off_it(&shared).await;
    a_deleted_secret_is_not_made_again(&shared).await;
}

async fn an_eviction_spares_it(shared: &Shared) {
    let pods: Api<Pod> = Api::default_namespaced(shared.client.clone());
    let pod = json!({"metadata": {"name": "x"}, "spec": {"containers": [{"name": "x", "image": "x"}]}});
    let (first, next) = twice(&pods, pod).await;
    let evict = async |pod: &Pod| carry_out::evict(&pods, "x", &pod.uid().expect("it has one")).await;
    let late = evict(&first).await;
    assert!(
        matches!(&late, Err(kube::Error::Api(status)) if status.is_conflict()),
        "{late:?}"
    );
    let budgets = two_budgets_hold(shared, &pods).await;
    let held = evict(&next).await;
    assert!(
        matches!(&held, Err(kube::Error::Api(status)) if carry_out::is_of_budgets(status)),
        "{held:?}"
    );
    budgets
        .delete_collection(&DeleteParams::default(), &Default::default())
        .await
        .expect("deleted");
    evict(&next).await.expect("it is evicted");
    assert_eq!(pods.get_opt("x").await.expect("it answers"), None);
}

/// Budgets count only for a pod that runs.
async fn two_budgets_hold(shared: &Shared, pods: &Api<Pod>) -> Api<PodDisruptionBudget> {
    let runs = Patch::Merge(json!({"status": {"phase": "Running"}}));
    pods.patch_status("x", &Default::default(), &runs)
        .await
        .expect("it is there");
    let budgets: Api<PodDisruptionBudget> = Api::default_namespaced(shared.client.clone());
    for name in ["one", "two"] {
        let budget = json!({"metadata": {"name": name}, "spec": {"minAvailable": 1, "selector": {}}});
        let budget = serde_json::from_value(budget).expect("a budget");
        budgets
            .create(&PostParams::default(), &budget)
            .await
            .expect("it is taken");
    }
    budgets
}

async fn a_status_stays_off_it(shared: &Shared) {
    crate::schema::apply(&shared.client)
        .await
        .expect("they are taken");
    let kinds: Api<CustomResourceDefinition> = Api::all(shared.client.clone());
    let served = await_condition(kinds, "databases.orion-db.dev", conditions::is_crd_established());
    let served = tokio::time::timeout(Duration::from_secs(60), served).await;
    served.expect("in time").expect("it answers");
    let databases: Api<Database> = Api::default_namespaced(shared.client.clone());
    let database = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
        "metadata": {"name": "x"}, "spec": {"groupRef": {"name": "main"}}
    });
    let (first, next) = twice(&databases, database).await;
    let reported = json!({"phase": "Ready"});
    let write = async |of| status::write(&databases, &shared.writes, of, None, &reported).await;
    write(&first).await.expect_err("it is gone");
    let unobserved = orion_crds::DatabaseStatus {
        observed_generation: Some(orion_crds::NOT_OBSERVED),
        ..Default::default()
    };
    assert_eq!(
        databases.get("x").await.expect("it is there").status,
        Some(unobserved)
    );
    let written = write(&next).await.expect("it is there");
    assert!(written.and_then(|written| written.status?.phase).is_some());
}

async fn a_deleted_secret_is_not_made_again(shared: &Shared) {
    let secrets: Api<Secret> = Api::default_namespaced(shared.client.clone());
    let wanted =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x", "namespace": "default"}});
    let objects = Objects::of(shared);
    objects.create(&wanted).await.expect("it is taken");
    let replace = async |read: &Secret| {
        objects
            .replace(&wanted, version(&read.metadata))
            .await
            .expect("it answers")
    };
    assert!(replace(&secrets.get("x").await.expect("it is there")).await);
    let read = secrets.get("x").await.expect("it is there");
    secrets
        .delete("x", &DeleteParams::default())
        .await
        .expect("it is there");
    assert!(!replace(&read).await);
    assert_eq!(secrets.get_opt("x").await.expect("it answers"), None);
}
