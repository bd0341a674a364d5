//! Tests that specs result in the right objects and members, and that these are removed again.

use crate::nodes::VERSION;
use crate::stage::{Stage, until};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use orion_api::admin::CreateDatabase;
use orion_crds::condition::Status;
use orion_crds::database::Phase as DatabasePhase;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub fn assert_no_violations(stage: &Stage) {
    let cluster = stage.cluster.lock().expect("no panic");
    assert!(cluster.violations.is_empty(), "{:?}", cluster.violations);
    assert_eq!(cluster.begun, 1, "a group is begun once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_begins_scales_and_serves_databases() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    let group = stage.group_is_ready(3).await;
    let status = group.status.expect("it has one");
    assert_eq!(status.ready.as_deref(), Some("3/3"));
    assert_eq!(status.group_id, group.metadata.uid);
    assert_eq!(status.version.as_deref(), Some(VERSION));
    for name in ["main", "main-rw", "main-ro", "main-peers"] {
        assert!(
            stage.get("Service", name).await.is_some(),
            "there is no Service {name}"
        );
    }

    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    let database = until("the database is ready", || async {
        let database = stage.databases().get("app").await.expect("it is there");
        let is_ready = database.status.as_ref().is_some_and(|status| {
            status.phase == Some(orion_crds::database::Phase::Ready) && status.endpoint.is_some()
        });
        if is_ready {
            Ok(database)
        } else {
            Err(database.status)
        }
    })
    .await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secret = secrets
        .get("app-db")
        .await
        .expect("the Secret is there")
        .data
        .unwrap_or_default();
    let url = String::from_utf8(secret["LIBSQL_URL"].0.clone()).expect("text");
    assert_eq!(Some(&url), database.status.expect("it has one").endpoint.as_ref());
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let alias = services
        .get("app")
        .await
        .expect("the Service is there")
        .spec
        .unwrap_or_default();
    assert_eq!(alias.type_.as_deref(), Some("ExternalName"));

    for replicas in [5, 3, 1, 3] {
        stage.scale(replicas).await;
        stage.group_is_ready(replicas as usize).await;
    }

    stage.delete_database("app").await;
    until("the database is gone", || async {
        let found = stage
            .databases()
            .get_opt("app")
            .await
            .expect("the server answers");
        if found.is_none() { Ok(()) } else { Err(found) }
    })
    .await;
    let state = stage.cluster.lock().expect("no panic").databases["app"].state;
    assert_eq!(state, orion_api::admin::DatabaseState::Dropped);
    assert_no_violations(&stage);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_roll_changes_all_pods_and_a_bad_image_only_one() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    stage.group_is_ready(3).await;
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    stage.group_is_ready(3).await;
    let images = || async {
        let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
        let mut images: BTreeMap<String, u32> = BTreeMap::new();
        for pod in pods
            .list(&ListParams::default())
            .await
            .expect("the server answers")
        {
            let image = pod.spec.and_then(|spec| spec.containers.first()?.image.clone());
            *images.entry(image.unwrap_or_default()).or_default() += 1;
        }
        images
    };
    assert_eq!(images().await, BTreeMap::from([("orion:2".to_owned(), 3)]));
    stage
        .change_group(json!({"spec": {"image": "orion:broken"}}))
        .await;
    stage.group_reports(reason::MEMBERS_NOT_READY).await;
    // That is said also while the pod is missing.
    let seen = until("a pod has the bad image", || async {
        let seen = images().await;
        if seen.contains_key("orion:broken") {
            Ok(seen)
        } else {
            Err(seen)
        }
    })
    .await;
    assert_eq!(seen.get("orion:broken"), Some(&1), "{seen:?}");
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    stage.group_is_ready(3).await;
    assert_no_violations(&stage);
}

/// Waits until a field of the pod's template is so.
async fn template_has(stage: &Stage, pointer: &str, wanted: &Value) {
    until(pointer, || async {
        let set = stage.get("StatefulSet", "main-a-0").await.expect("it is there");
        let found = set.data.pointer(&format!("/spec/template/spec{pointer}"));
        let found = found.cloned().unwrap_or_default();
        if found == *wanted { Ok(()) } else { Err(found) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statefulset_holds_what_the_spec_says_and_nothing_else() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    // With what no StatefulSet can change: it is for disks to come.
    let storage = json!({"size": "1Gi", "onScaleDown": "Delete"});
    let (selector, none) = (json!({"disk": "nvme"}), Value::Null);
    for (pod, wanted) in [
        (json!({ "nodeSelector": selector }), &selector),
        (json!({}), &none),
    ] {
        let set = json!({"name": "a", "replicas": 1, "storage": storage, "pod": pod});
        stage.change_group(json!({"spec": {"memberSets": [set]}})).await;
        template_has(&stage, "/nodeSelector", wanted).await;
        stage.group_is_ready(1).await;
    }
    let pod = || async { stage.get("Pod", "main-a-0-0").await.and_then(|pod| pod.uid()) };
    let before = pod().await;
    let sets: Api<StatefulSet> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let theirs =
        json!({"spec": {"template": {"spec": {"containers": [{"name": "orion", "image": "theirs"}]}}}});
    let changed = sets
        .patch("main-a-0", &PatchParams::default(), &Patch::Strategic(theirs))
        .await;
    changed.expect("it is taken");
    template_has(&stage, "/containers/0/image", &json!("orion:1")).await;
    stage.group_is_ready(1).await;
    assert_eq!(pod().await, before, "its pod had nothing of it");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_objects_that_a_database_no_longer_names_are_deleted() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    stage.make_database("other", json!({})).await;
    let token = json!({"name": "reports", "secretName": "reports"});
    stage.make_database("app", json!({ "tokens": [token] })).await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let there_are = async |wanted: &[&str]| {
        until("the Secrets and Services of databases", || async {
            let all = ListParams::default();
            let secrets = secrets.list(&all).await.expect("the server answers");
            let services = services.list(&all).await.expect("the server answers");
            let names = secrets.iter().map(ResourceExt::name_any);
            let names = names.chain(services.iter().map(ResourceExt::name_any));
            let found: BTreeSet<String> = names.filter(|name| !name.starts_with("main")).collect();
            let wanted: BTreeSet<String> = wanted.iter().map(ToString::to_string).collect();
            if found == wanted { Ok(()) } else { Err(found) }
        })
        .await;
    };
    there_are(&["app", "app-db", "reports", "other", "other-db"]).await;
    let change = json!({"spec": {
        "tokens": null, "connection": {"secretName": "fresh", "service": "None"}
    }});
    let changed = stage
        .databases()
        .patch("app", &PatchParams::default(), &Patch::Merge(change))
        .await;
    changed.expect("it is taken");
    there_are(&["fresh", "other", "other-db"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_annotation_removed_from_the_spec_is_deleted_and_foreign_ones_stay() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let has = async |wanted: &[&str]| {
        until("the Service's annotations", || async {
            let found = services.get_opt("main").await.expect("the server answers");
            let found = found
                .map(|service| service.annotations().clone())
                .unwrap_or_default();
            let names: Vec<&str> = found.keys().map(String::as_str).collect();
            if names == wanted { Ok(()) } else { Err(found) }
        })
        .await;
    };
    let desired = |annotations: Value| json!({"spec": {"services": {"annotations": annotations}}});
    has(&[]).await;
    stage
        .change_group(desired(json!({"internal": "true", "kept": "1"})))
        .await;
    has(&["internal", "kept"]).await;
    let theirs = Patch::Merge(json!({"metadata": {"annotations": {"theirs": "1"}}}));
    let changed = services.patch("main", &PatchParams::default(), &theirs).await;
    changed.expect("it is taken");
    stage.change_group(desired(json!({"internal": null}))).await;
    has(&["kept", "theirs"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_script_fills_a_database_before_any_token_is_issued() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let source = json!({"sqlDump": {"configMap": {"name": "seed", "key": "schema.sql"}}});
    stage.make_database("app", json!({ "source": source })).await;
    let says = async |words: &str| {
        until(words, || async {
            let status = stage.databases().get("app").await.expect("it is there").status;
            let message = status.as_ref().and_then(|status| status.message.as_deref());
            match message.is_some_and(|message| message.contains(words)) {
                true => Ok(()),
                false => Err(status),
            }
        })
        .await;
    };
    says("ConfigMap seed does not exist").await;
    let maps: Api<ConfigMap> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let with = |script: &str| {
        let map = json!({"metadata": {"name": "seed"}, "data": {"schema.sql": script}});
        serde_json::from_value::<ConfigMap>(map).expect("a ConfigMap")
    };
    let made = maps.create(&PostParams::default(), &with("x")).await;
    made.expect("it is taken");
    says("syntax error").await;
    assert!(
        stage.get("Secret", "app-db").await.is_none(),
        "nobody writes to it yet"
    );
    let script = "CREATE TABLE t(v)";
    let mended = maps.replace("seed", &PostParams::default(), &with(script)).await;
    mended.expect("it is taken");
    until("it serves", || async {
        let status = stage.databases().get("app").await.expect("it is there").status;
        let phase = status.as_ref().and_then(|status| status.phase);
        if phase == Some(DatabasePhase::Ready) {
            Ok(())
        } else {
            Err(status)
        }
    })
    .await;
    assert!(stage.get("Secret", "app-db").await.is_some());
    let scripts = stage.cluster.lock().expect("no panic").scripts.clone();
    let scripts: Vec<String> = scripts.into_values().collect();
    assert_eq!(scripts.len(), 1);
    assert!(
        scripts[0].starts_with("BEGIN\n;\n") && scripts[0].contains(script),
        "{scripts:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_that_was_refused_is_not_tried_again_at_once() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let map = json!({"metadata": {"name": "seed"}, "data": {"schema.sql": "x"}});
    let map: ConfigMap = serde_json::from_value(map).expect("a ConfigMap");
    let maps: Api<ConfigMap> = Api::namespaced(stage.client.clone(), &stage.namespace);
    maps.create(&PostParams::default(), &map)
        .await
        .expect("it is taken");
    let source = json!({"sqlDump": {"configMap": {"name": "seed", "key": "schema.sql"}}});
    stage.make_database("app", json!({ "source": source })).await;
    let tries = until("it is tried again", || async {
        let tries = stage.cluster.lock().expect("no panic").refused_scripts.clone();
        if tries.len() > 1 { Ok(tries) } else { Err(tries) }
    })
    .await;
    assert!(
        tries[1] - tries[0] >= std::time::Duration::from_secs(5),
        "{tries:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_member_is_not_started_by_a_new_statefulset() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    stage.group_is_ready(3).await;
    let fence = json!({"metadata": {"annotations": {"orion-db.dev/fence": "main-a-2-0"}}});
    stage.change_group(fence).await;
    stage.is_gone("Pod", "main-a-2-0").await;
    let gone = stage
        .api("StatefulSet")
        .delete("main-a-2", &Default::default())
        .await;
    gone.expect("it is there");
    let set = until("it is made anew", || async {
        stage.get("StatefulSet", "main-a-2").await.ok_or(())
    })
    .await;
    let first = (set.metadata.generation, &set.data["spec"]["replicas"]);
    assert_eq!(first, (Some(1), &json!(0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_behind_a_url_is_read_where_that_is_allowed() {
    let routes = axum::Router::new().route("/far.sql", axum::routing::get(async || "CREATE TABLE far(v)"));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let root = format!("http://{}", listener.local_addr().expect("its address"));
    tokio::spawn(axum::serve(listener, routes).into_future());
    let mut stage = Stage::new().await;
    stage.source_urls = vec![root.parse().expect("a URL")];
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let sha256 = "53f936a49183a088fd8f09fbe6ea8aeef76463768a23c7d8d0af5b8c6446e6a7";
    let source = |url: String| json!({"source": {"sqlDump": {"url": url, "sha256": sha256}}});
    stage
        .make_database("far", source(format!("{root}/far.sql")))
        .await;
    stage
        .make_database("elsewhere", source("https://example.com/far.sql".into()))
        .await;
    let message_or_phase = async |name: &str, wanted: &str| {
        until(wanted, || async {
            let status = stage.databases().get(name).await.expect("it is there").status;
            let reported = format!("{status:?}");
            if reported.contains(wanted) {
                Ok(())
            } else {
                Err(status)
            }
        })
        .await;
    };
    message_or_phase("far", "phase: Some(Ready)").await;
    message_or_phase("elsewhere", "the operator may not read scripts from this URL").await;
    let scripts = stage.cluster.lock().expect("no panic").scripts.clone();
    assert_eq!(scripts.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_object_is_reported_and_not_written() {
    let stage = Stage::new().await;
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let theirs = json!({"metadata": {"name": "main-rw"}, "spec": {"ports": [{"port": 1}]}});
    let theirs = serde_json::from_value(theirs).expect("a Service");
    let before = services
        .create(&PostParams::default(), &theirs)
        .await
        .expect("it is taken");
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_reports(reason::NAME_TAKEN).await;
    let after = services.get("main-rw").await.expect("it is there");
    assert_eq!(after.resource_version(), before.resource_version());
    assert!(
        stage.get("StatefulSet", "main-a-0").await.is_none(),
        "nothing is made beside it"
    );
    services
        .delete("main-rw", &DeleteParams::default())
        .await
        .expect("it can be deleted");
    stage.group_is_ready(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_secret_is_reported_and_recovers() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let store = json!({"url": "s3://bucket", "credentialsSecret": {"name": "s3"}});
    stage.make_group_with(1, json!({ "objectStore": store })).await;
    stage.group_reports(reason::SECRET_MISSING).await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secret = json!({"metadata": {"name": "s3"}, "stringData": {"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "y"}});
    let secret = serde_json::from_value(secret).expect("a Secret");
    secrets
        .create(&PostParams::default(), &secret)
        .await
        .expect("it is taken");
    stage.group_is_ready(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_with_databases_is_not_deleted() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    stage.make_database("app", json!({})).await;
    until("the database is made", || async {
        let made = stage.cluster.lock().expect("no panic").databases.len();
        if made == 1 { Ok(()) } else { Err(made) }
    })
    .await;
    stage.delete_group().await;
    let blocked = condition::DELETION_BLOCKED;
    stage
        .group_has(blocked, Status::True, reason::DATABASES_REFER)
        .await;
    stage.delete_database("app").await;
    group_is_gone(&stage).await;
    let state = stage.cluster.lock().expect("no panic").databases["app"].state;
    assert_eq!(
        state,
        orion_api::admin::DatabaseState::Active,
        "Retain keeps the data"
    );
}

async fn group_is_gone(stage: &Stage) {
    until("the group is gone", || async {
        let found = stage.groups().get_opt("main").await.expect("the server answers");
        match found {
            None => Ok(()),
            Some(group) => Err(group.status),
        }
    })
    .await;
}

/// Names of the members' disks.
async fn disks(stage: &Stage) -> Vec<String> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let found = claims.list(&ListParams::default()).await;
    found
        .expect("the server answers")
        .iter()
        .map(ResourceExt::name_any)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_delete_policy_removes_a_groups_data_whenever_the_operator_dies() {
    for (policy, left) in [("Retain", 3), ("Delete", 0)] {
        let stage = Stage::new().await;
        let operator = stage.operator(Writes::limited(0));
        stage.make_group(3).await;
        stage
            .change_group(json!({"spec": {"deletionPolicy": policy}}))
            .await;
        stage
            .make_database("app", json!({"deletionPolicy": "Delete"}))
            .await;
        stage.group_is_ready(3).await;
        until("the database is made", || async {
            let made = stage.databases().get("app").await.expect("it is there").status;
            let is_ready = made
                .as_ref()
                .is_some_and(|status| status.phase == Some(DatabasePhase::Ready));
            if is_ready { Ok(()) } else { Err(made) }
        })
        .await;
        operator.stop.cancel();
        operator.task.await.expect("it ends by itself");
        stage.delete_group().await;
        stage.delete_database("app").await;
        let is_gone = async || {
            let found = stage.groups().get_opt("main").await;
            found.expect("the server answers").is_none()
        };
        stage.until_done_with_crashes(is_gone).await;
        let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
        until("its pods go, and what was bound to it", || async {
            let running = pods
                .list(&ListParams::default())
                .await
                .expect("the server answers")
                .items
                .len();
            let disks = disks(&stage).await;
            if (running, disks.len()) == (0, left) {
                Ok(())
            } else {
                Err((running, disks))
            }
        })
        .await;
        let cluster = stage.cluster.lock().expect("no panic");
        assert!(cluster.violations.is_empty(), "{:?}", cluster.violations);
        assert_eq!(cluster.has_ended, policy == "Delete");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_that_dies_after_each_write_converges() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    stage.make_database("app", json!({})).await;
    stage
        .until_done_with_crashes(async || stage.ready_group(3).await.is_ok())
        .await;
    let _operator = stage.operator(Writes::limited(0));
    stage.group_is_ready(3).await;
    let sets: Api<StatefulSet> = Api::namespaced(stage.client.clone(), &stage.namespace);
    assert_eq!(
        sets.list(&ListParams::default())
            .await
            .expect("the server answers")
            .items
            .len(),
        3
    );
    assert_no_violations(&stage);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn operators_that_die_after_each_write_scale_roll_and_drop() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    let desired = json!({"deletionPolicy": "Delete"});
    stage.make_database("app", desired).await;
    for replicas in [3, 1, 3] {
        stage.scale(replicas).await;
        stage
            .until_done_with_crashes(async || stage.ready_group(replicas as usize).await.is_ok())
            .await;
    }
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let are_new = async || {
        let all = pods
            .list(&ListParams::default())
            .await
            .expect("the server answers");
        let is_new = |pod: &Pod| {
            let spec = pod.spec.as_ref();
            spec.is_some_and(|spec| spec.containers[0].image.as_deref() == Some("orion:2"))
        };
        all.items.len() == 3 && all.iter().all(is_new) && stage.ready_group(3).await.is_ok()
    };
    stage.until_done_with_crashes(are_new).await;
    let state = || {
        stage
            .cluster
            .lock()
            .expect("no panic")
            .databases
            .get("app")
            .map(|made| made.state)
    };
    stage.until_done_with_crashes(async || state().is_some()).await;
    stage.delete_database("app").await;
    let is_gone = async || {
        let found = stage.databases().get_opt("app").await;
        found.expect("the server answers").is_none()
    };
    stage.until_done_with_crashes(is_gone).await;
    assert_eq!(state(), Some(orion_api::admin::DatabaseState::Dropped));
    assert_no_violations(&stage);
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_without_an_object_are_reported_and_left_alone() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let name = "free".parse().expect("a name");
    stage
        .cluster
        .lock()
        .expect("no panic")
        .make(CreateDatabase::named(name));
    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    let published = async |total, names: &[&str]| {
        until("the status tells of them", || async {
            let group = stage.groups().get("main").await.expect("it is there");
            let databases = group.status.unwrap_or_default().databases.unwrap_or_default();
            let is_so = databases.total == Some(total) && databases.unmanaged_sample == names;
            if is_so { Ok(()) } else { Err(databases) }
        })
        .await;
    };
    published(2, &["free"]).await;
    stage.delete_database("app").await;
    published(1, &["free"]).await;
}

/// No node can say that it was never created, and the group's own deletion waits for the object.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_of_a_group_that_never_began_can_be_deleted() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.cluster.lock().expect("no panic").mishap = Some(crate::nodes::Mishap::Image);
    stage.make_group(1).await;
    stage.group_reports(reason::IMAGE_UNAVAILABLE).await;
    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    let found = async || {
        stage
            .databases()
            .get_opt("app")
            .await
            .expect("the server answers")
    };
    until("it has its finalizer", || async {
        found().await.and_then(|it| it.metadata.finalizers).ok_or(())
    })
    .await;
    stage.delete_database("app").await;
    until("it is gone", || async { found().await.map_or(Ok(()), Err) }).await;
}
