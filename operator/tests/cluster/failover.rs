//! Standbys of the group `main` in a group `eu` of another namespace, and takeovers by `eu`.

use crate::moves::{Two, secret};
use crate::nodes::Cluster;
use crate::stage::until;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use orion_api::admin::{DatabaseState, GroupPlacement, OperationId, TokenKeys};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_crds::{ReplicationGroup, database};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Both groups, with the database of `main` in the archive that `eu` can read.
async fn two_groups() -> Two {
    let two = Two::new().await;
    let mut archived = two.stage.cluster.lock().expect("no panic").databases["app"].clone();
    archived.token_keys = TokenKeys {
        own: vec![two.key.clone()],
        with_group: true,
    };
    two.eu.lock().expect("no panic").standbys.archived = Some((archived, "eu".parse().expect("a name")));
    two
}

async fn has_settings(cluster: &Cluster, are_so: impl Fn(&GroupPlacement) -> bool) {
    until("the group has its settings", || async {
        let settings = cluster.lock().expect("no panic").moves().placement.clone();
        if are_so(&settings) { Ok(()) } else { Err(settings) }
    })
    .await;
}

impl Two {
    async fn protect(&self) {
        let failover = json!({"automatic": true, "standbyGroups": [self.target]});
        self.stage
            .change_group(json!({"spec": {"failover": failover}}))
            .await;
        self.stage
            .group_has(condition::FAILOVER_READY, Status::True, reason::AS_WISHED)
            .await;
        has_settings(&self.stage.cluster, |settings| settings.failover.automatic).await;
    }

    /// Gives the pods of `main` this URL, as if their machine were cut off. Returns their real URLs.
    async fn cut_off_main(&self, url: &str) -> BTreeMap<String, String> {
        let pod = self.stage.get("Pod", "main-a-0-0").await.expect("it exists");
        let uid = pod.metadata.uid.expect("a uid");
        let real = self
            .stage
            .urls
            .lock()
            .expect("no panic")
            .insert(uid.clone(), url.to_owned());
        [(uid, real.expect("it runs"))].into()
    }

    pub async fn promote(&self, name: &str, force: bool, phase: &str) -> Value {
        let object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove", "metadata": {"name": name},
            "spec": {"databaseRef": {"name": "app"}, "target": self.target, "type": "Promote", "force": force}
        });
        let object = serde_json::from_value(object).expect("an object");
        let created = self
            .stage
            .api("PlacementMove")
            .create(&PostParams::default(), &object)
            .await;
        created.expect("it is taken");
        self.status("PlacementMove", name, |status| status["phase"] == phase)
            .await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_follows_a_takeover_while_its_former_group_hangs() {
    let two = two_groups().await;
    two.protect().await;
    let is_fresh = |status: &Value| status["standbys"][0]["state"] == "Fresh";
    two.status("Database", "app", is_fresh).await;
    let url = secret(&two.stage, "uri").await;

    let silent = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let real = two
        .cut_off_main(&format!("http://{}", silent.local_addr().expect("an address")))
        .await;
    two.eu.lock().expect("no panic").take_over(OperationId::nil());
    let began = Instant::now();
    two.app_is_in("eu").await;
    assert!(
        began.elapsed() < Duration::from_secs(10),
        "it waited for a request to main"
    );
    assert_eq!(
        (two.served_by().await, secret(&two.stage, "uri").await),
        ("eu".to_owned(), url)
    );
    assert!(
        two.eu.lock().expect("no panic").databases["app"]
            .token_keys
            .own
            .contains(&two.key)
    );
    let message = two
        .stage
        .group_has(condition::TAKEN_OVER, Status::True, reason::TAKEN_OVER)
        .await;
    assert!(message.starts_with("eu has taken over"), "{message}");

    {
        let mut main = two.stage.cluster.lock().expect("no panic");
        main.restarts = 1;
        let released = main.databases.get_mut("app").expect("it is listed");
        (released.state, released.group) = (DatabaseState::Released, "eu".parse().expect("a name"));
    }
    two.stage.urls.lock().expect("no panic").extend(real);
    two.stage.group_is_ready(1).await;
    two.has_events("main", &[reason::TAKEN_OVER, reason::RESTARTED])
        .await;
    two.app_is_in("eu").await;
    assert!(
        two.eu.lock().expect("no panic").running().is_empty(),
        "it does not move back"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_standby_gets_a_read_service_and_is_promoted_only_by_force() {
    let two = two_groups().await;
    let standbys = |reads: bool| json!({"standbys": [{"groupRef": two.target, "readService": reads}]});
    two.change("Database", "app", standbys(true)).await;
    let fresh = database::condition::STANDBYS_FRESH;
    two.stage
        .database_has("app", fresh, Status::True, reason::AS_WISHED)
        .await;
    let endpoint = format!("http://app-read-eu.{}.svc:8091/app/", two.stage.namespace);
    two.status("Database", "app", |status| {
        status["standbys"][0]["readEndpoint"] == endpoint
    })
    .await;
    let service = two.stage.get("Service", "app-read-eu").await.expect("it exists");
    assert!(
        service.data["spec"]["externalName"]
            .as_str()
            .expect("an alias")
            .starts_with("eu.")
    );
    has_settings(&two.stage.cluster, |settings| settings.heartbeats).await;

    two.change("Database", "app", json!({"standbys": []})).await;
    two.stage.is_gone("Service", "app-read-eu").await;
    two.status("Database", "app", |status| status["standbys"].is_null())
        .await;
    assert_eq!(two.eu.lock().expect("no panic").standbys.declared, None);

    two.stage
        .change_group(json!({"spec": {"hibernated": true}}))
        .await;
    two.stage
        .group_has(condition::QUORUM_HEALTHY, Status::Unknown, reason::UNKNOWN)
        .await;
    two.promote("careful", false, "Failed").await;
    let status = two.promote("forced", true, "Completed").await;
    assert!(
        status["fencedVersion"] == 7 && status["completeUntil"].is_string(),
        "{status:#}"
    );
    two.app_is_in("eu").await;
    assert_eq!(two.served_by().await, "eu");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_standby_group_follows_only_namespaces_that_it_admits() {
    let two = two_groups().await;
    two.protect().await;
    let namespace = two.target["namespace"].as_str().expect("text");
    let groups: Api<ReplicationGroup> = Api::namespaced(two.stage.client.clone(), namespace);
    let closed = Patch::Merge(json!({"spec": {"allowedNamespaces": {"from": "Same"}}}));
    groups
        .patch("eu", &PatchParams::default(), &closed)
        .await
        .expect("it is taken");
    has_settings(&two.eu, |settings| settings.standby_for.is_empty()).await;
    let refused = database::reason::NAMESPACE_REFUSED;
    two.stage
        .group_has(condition::FAILOVER_READY, Status::False, refused)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_hibernated_group_has_turned_automatic_failover_off() {
    let two = two_groups().await;
    two.protect().await;
    two.stage
        .change_group(json!({"spec": {"hibernated": true}}))
        .await;
    has_settings(&two.stage.cluster, |settings| !settings.failover.automatic).await;
    assert!(
        two.stage.get("Pod", "main-a-0-0").await.is_some(),
        "the change is not archived yet"
    );
    two.stage.is_gone("Pod", "main-a-0-0").await;
    two.stage
        .change_group(json!({"spec": {"hibernated": false}}))
        .await;
    has_settings(&two.stage.cluster, |settings| settings.failover.automatic).await;
}
