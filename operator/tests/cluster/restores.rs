//! Restores and branches in the group `main`, and in a group `eu` of another namespace.

use crate::moves::Two;
use crate::nodes::Cluster;
use crate::stage::until;
use kube::Api;
use kube::api::PostParams;
use orion_api::admin::{CreateDatabase, RestoreSource, StartRestore};
use orion_api::{DatabaseId, Version};
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
use orion_crds::{ReplicationGroup, group};
use serde_json::{Value, json};

fn requests(cluster: &Cluster) -> Vec<StartRestore> {
    cluster.lock().expect("no panic").restores.requests.clone()
}

/// Puts a database that was created for a tenant into a group.
fn tenant_database(cluster: &Cluster, name: &str) -> DatabaseId {
    let mut cluster = cluster.lock().expect("no panic");
    let mut request = CreateDatabase::named(name.parse().expect("a name"));
    let key = format!("{}{name}", DatabaseId::TENANT_KEY_PREFIX);
    let id = DatabaseId::of_key(&request.name, &key);
    request.idempotency_key = Some(key);
    cluster.make(request).expect("the name is free");
    cluster.databases.get_mut(name).expect("it exists").id = id;
    id
}

impl Two {
    async fn eu_is_ready(&self) {
        let namespace = self.target["namespace"].as_str().expect("text");
        let groups: Api<ReplicationGroup> = Api::namespaced(self.stage.client.clone(), namespace);
        until("eu is ready", || async {
            let status = groups.get("eu").await.expect("it exists").status;
            let phase = status.and_then(|status| status.phase);
            (phase == Some(group::Phase::Ready)).then_some(()).ok_or(phase)
        })
        .await;
    }

    /// Creates a Database in `eu`, where the test's namespace is a tenant.
    async fn restore_in_eu(&self, name: &str, id: DatabaseId) {
        let object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": name},
            "spec": {"groupRef": self.target, "source": {"restore": {"databaseId": id.to_string()}}}
        });
        let object = serde_json::from_value(object).expect("a database");
        let created = self
            .stage
            .databases()
            .create(&PostParams::default(), &object)
            .await;
        created.expect("it is taken");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_shows_its_progress_and_gets_its_secret_when_it_is_whole() {
    let two = Two::new().await;
    let (stage, main) = (&two.stage, &two.stage.cluster);
    stage
        .make_database("copy", json!({"source": {"branchOf": {"database": "app"}}}))
        .await;
    let is_half_done = |status: &Value| status["message"] == "the restore is reading: 50% of 4.0 KiB";
    two.status("Database", "copy", is_half_done).await;
    assert!(stage.get("Secret", "copy-db").await.is_none());
    let parent = {
        let mut main = main.lock().expect("no panic");
        assert!(!main.databases.contains_key("copy"));
        (main.restores.completes, main.restores.earliest_ms) = (true, Some(1_767_225_600_000));
        main.databases["app"].id
    };
    stage
        .database_has("copy", condition::READY, Status::True, reason::AS_WISHED)
        .await;
    assert!(stage.get("Secret", "copy-db").await.is_some());
    let request = requests(main).remove(0);
    assert_eq!(
        (request.source, request.version),
        (RestoreSource::Id(parent), None)
    );

    two.change("Database", "copy", json!({"deletionPolicy": "Delete"}))
        .await;
    let has_time = |status: &Value| status["earliestRestorableTime"] == "2026-01-01T00:00:00.000Z";
    two.status("Database", "copy", has_time).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_of_another_group_is_restored_at_the_version_that_its_group_reports() {
    let two = Two::new().await;
    let id = tenant_database(&two.eu, "shop.orders");
    two.eu
        .lock()
        .expect("no panic")
        .databases
        .get_mut("shop.orders")
        .expect("it exists")
        .version = Version(9);
    two.eu_is_ready().await;
    let source = json!({"source": {"restore": {"databaseId": id.to_string()}}});
    two.stage.make_database("copy", source).await;
    let request = until("main gets the request", || async {
        requests(&two.stage.cluster).pop().ok_or(())
    })
    .await;
    assert_eq!(
        (request.source, request.version),
        (RestoreSource::Id(id), Some(Version(9)))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_cannot_restore_the_database_of_another_namespace() {
    let two = Two::new().await;
    let namespace = &two.stage.namespace;
    let foreign = tenant_database(&two.eu, "shop.orders");
    // `main` is the tenant's own group, so its report proves nothing.
    let claimed = tenant_database(&two.stage.cluster, &format!("{namespace}.claimed"));
    for (name, id) in [("foreign", foreign), ("claimed", claimed)] {
        two.restore_in_eu(name, id).await;
        let refused = two.stage.database_has(
            name,
            condition::SOURCE_LOADED,
            Status::False,
            reason::RESTORE_FAILED,
        );
        let message = refused.await;
        assert!(message.contains("created for this namespace"), "{message}");
    }
    assert_eq!(requests(&two.eu), []);

    let own = tenant_database(&two.eu, &format!("{namespace}.orders"));
    two.restore_in_eu("own", own).await;
    let request = until("eu gets the request", || async {
        requests(&two.eu).pop().ok_or(())
    })
    .await;
    assert_eq!(request.source, RestoreSource::Id(own));
}
