//! Tests that each failure is reported within ten seconds as a condition with a reason, and that the group
//! recovers once the cause is fixed.

use crate::nodes::Mishap;
use crate::stage::{Stage, until};
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::{Pod, ResourceQuota, Secret, Service};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use orion_api::admin::{DatabaseState, Problem, ProblemKind};
use orion_api::exit;
use orion_crds::condition::Status;
use orion_crds::database::Phase;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// What people wait for a reason.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// A condition that turns within ten seconds, with words in its message.
async fn is_reported(stage: &Stage, type_: &str, status: Status, reason: &str, words: &str) {
    let begun = Instant::now();
    let message = stage.group_has(type_, status, reason).await;
    let took = begun.elapsed();
    assert!(took <= REPORT_TIMEOUT, "{reason} was reported after {took:?}");
    assert!(message.contains(words), "{message}");
}

/// A group whose pods do not come to run, and what is said of it; then nothing hinders them any more.
async fn a_group_is_blocked(mishap: Mishap, type_: &str, reason: &str, words: &str) {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.cluster.lock().expect("no panic").mishap = Some(mishap);
    stage.make_group(1).await;
    is_reported(&stage, condition::READY, Status::False, reason, words).await;
    is_reported(&stage, type_, Status::False, reason, words).await;
    let status = stage.groups().get("main").await.expect("it is there").status;
    let message = status.and_then(|status| status.message).unwrap_or_default();
    assert!(message.contains(words), "the column WHY says: {message}");
    stage.cluster.lock().expect("no panic").mishap = None;
    stage.group_is_ready(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unschedulable_pods_are_reported_and_recover() {
    let (type_, reason) = (condition::PLACEMENT_SATISFIED, reason::UNSCHEDULABLE);
    a_group_is_blocked(Mishap::Unschedulable, type_, reason, "Insufficient cpu").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_image_is_reported_and_recovers() {
    let (type_, reason) = (condition::READY, reason::IMAGE_UNAVAILABLE);
    a_group_is_blocked(Mishap::Image, type_, reason, "ErrImagePull").await;
}

/// There is nothing here that lets disks grow.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_may_not_grow_is_reported_and_the_rest_goes_on() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let set = json!({"name": "a", "replicas": 1, "storage": {"size": "2Gi"}});
    stage.change_group(json!({"spec": {"memberSets": [set]}})).await;
    let (type_, no, reason) = (condition::READY, Status::False, reason::REFUSED);
    is_reported(&stage, type_, no, reason, "data-main-a-0-0").await;
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    until("the pod runs the new image", || async {
        let pod = stage.get("Pod", "main-a-0-0").await.map(|pod| pod.data);
        let image = pod
            .as_ref()
            .and_then(|pod| pod.pointer("/spec/containers/0/image"));
        if image == Some(&json!("orion:2")) {
            Ok(())
        } else {
            Err(pod)
        }
    })
    .await;
    is_reported(&stage, type_, no, reason, "data-main-a-0-0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_bucket_of_a_new_group_is_reported_and_recovers() {
    let ends = Mishap::Ends(
        exit::OBJECT_STORE_UNAVAILABLE,
        "orion: the object store does not answer\n",
    );
    let (type_, reason) = (
        condition::OBJECT_STORE_REACHABLE,
        reason::OBJECT_STORE_UNAVAILABLE,
    );
    a_group_is_blocked(ends, type_, reason, "does not answer").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_that_the_bucket_refuses_are_reported_and_recover() {
    let ends = Mishap::Ends(exit::OBJECT_STORE_DENIED, "orion: access denied\n");
    let (type_, reason) = (condition::CREDENTIALS_VALID, reason::OBJECT_STORE_DENIED);
    a_group_is_blocked(ends, type_, reason, "access denied").await;
}

fn problem(kind: ProblemKind, message: &str) -> Vec<Problem> {
    vec![Problem {
        kind,
        message: message.into(),
    }]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prefix_that_another_group_has_is_reported() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    {
        let mut cluster = stage.cluster.lock().expect("no panic");
        cluster.mishap = Some(Mishap::Stays);
        cluster.problems = problem(ProblemKind::GroupElsewhere, "begun by node 17");
    }
    stage.make_group(3).await;
    let reason = reason::GROUP_EXISTS;
    is_reported(
        &stage,
        condition::READY,
        Status::False,
        reason,
        "begun by node 17",
    )
    .await;
    is_reported(
        &stage,
        condition::BOOTSTRAPPED,
        Status::False,
        reason,
        "begun by node 17",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_problems_of_a_serving_group_are_reported_and_recover() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let say = |problems| stage.cluster.lock().expect("no panic").problems = problems;
    let cases = [
        (
            ProblemKind::ObjectStoreUnavailable,
            condition::OBJECT_STORE_REACHABLE,
            (Status::False, Status::True),
            reason::OBJECT_STORE_UNAVAILABLE,
        ),
        (
            ProblemKind::ObjectStoreDenied,
            condition::CREDENTIALS_VALID,
            (Status::False, Status::True),
            reason::OBJECT_STORE_DENIED,
        ),
        (
            ProblemKind::DiskFull,
            condition::DISK_PRESSURE,
            (Status::True, Status::False),
            reason::DISK_FULL,
        ),
        (
            ProblemKind::DiskHangs,
            condition::DISK_PRESSURE,
            (Status::True, Status::False),
            reason::DISK_HANGS,
        ),
    ];
    for (kind, type_, (bad, good), reason) in cases {
        say(problem(kind, "in its own words"));
        is_reported(&stage, type_, bad, reason, "in its own words").await;
        // It serves: that is another condition.
        stage.group_is_ready(1).await;
        say(Vec::new());
        is_reported(&stage, type_, good, reason::AS_WISHED, "").await;
    }
}

async fn put_secret(stage: &Stage, name: &str, data: Value) {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data
    });
    let parameters = PatchParams::apply("tests").force();
    let put = secrets.patch(name, &parameters, &Patch::Apply(&secret)).await;
    put.expect("it is taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_secret_is_reported_by_its_missing_key_and_recovers() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let store = json!({"url": "s3://bucket", "credentialsSecret": {"name": "s3"}});
    stage.make_group_with(1, json!({ "objectStore": store })).await;
    let (type_, no) = (condition::CREDENTIALS_VALID, Status::False);
    is_reported(&stage, type_, no, reason::SECRET_MISSING, "s3").await;
    put_secret(
        &stage,
        "s3",
        json!({"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": ""}),
    )
    .await;
    is_reported(&stage, type_, no, reason::SECRET_INVALID, "AWS_SECRET_ACCESS_KEY").await;
    is_reported(&stage, condition::READY, no, reason::SECRET_INVALID, "s3").await;
    put_secret(
        &stage,
        "s3",
        json!({"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "y"}),
    )
    .await;
    is_reported(&stage, type_, Status::True, reason::AS_WISHED, "").await;
    stage.group_is_ready(1).await;
}

fn certificate(year: i32) -> (String, String) {
    let mut parameters = rcgen::CertificateParams::new(vec!["orion-peer".to_owned()]).expect("a name");
    parameters.not_before = rcgen::date_time_ymd(2020, 1, 1);
    parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
    let key = rcgen::KeyPair::generate().expect("a key");
    let certificate = parameters.self_signed(&key).expect("a certificate");
    (certificate.pem(), key.serialize_pem())
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_certificates_are_reported_and_recover() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage
        .make_group_with(1, json!({"tls": {"issuer": "Secret", "secret": {"name": "tls"}}}))
        .await;
    let (type_, no) = (condition::CERTIFICATES_VALID, Status::False);
    is_reported(&stage, type_, no, reason::SECRET_MISSING, "tls").await;
    let put = async |certificate: &str, key: &str| {
        let data = json!({"ca.crt": certificate, "tls.crt": certificate, "tls.key": key});
        put_secret(&stage, "tls", data).await;
    };
    put("no certificate", "no key").await;
    is_reported(&stage, type_, no, reason::SECRET_INVALID, "ca.crt").await;
    let (old, key) = certificate(2021);
    put(&old, &key).await;
    is_reported(&stage, type_, no, reason::CERTIFICATE_EXPIRED, "2021-01-01").await;
    let (good, key) = certificate(2999);
    put(&good, &key).await;
    is_reported(&stage, type_, Status::True, reason::AS_WISHED, "2999-01-01").await;
    let group = stage.group_is_ready(1).await;
    let status = group.status.expect("it has one");
    assert_eq!(
        status.certificate_expires.as_deref(),
        Some("2999-01-01T00:00:00Z")
    );
}

/// Waits for the reason of a Database's condition Ready.
async fn database_reports(stage: &Stage, name: &str, reason: &str) {
    let begun = Instant::now();
    until(reason, || async {
        let database = stage.databases().get(name).await.expect("it is there");
        let conditions = database.status.clone().unwrap_or_default().conditions;
        let ready = orion_crds::condition::find(&conditions, "Ready");
        if ready.is_some_and(|ready| ready.reason == reason && !ready.message.is_empty()) {
            Ok(())
        } else {
            Err(database.status)
        }
    })
    .await;
    let took = begun.elapsed();
    assert!(took <= REPORT_TIMEOUT, "{reason} was reported after {took:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_is_taken_in_the_group_is_reported_and_recovers() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    stage.make_database("app", json!({"name": "shared"})).await;
    database_reports(&stage, "app", "AsWished").await;
    stage.make_database("other", json!({"name": "shared"})).await;
    database_reports(&stage, "other", "NameTaken").await;
    let greedy = json!({"name": "shared", "adopt": "Existing"});
    stage.make_database("greedy", greedy).await;
    database_reports(&stage, "greedy", "NameTaken").await;
    stage.delete_database("greedy").await;
    // Who has the name lets it go, in the group too.
    let gone = |database: &mut orion_api::admin::Database| {
        database.state = orion_api::admin::DatabaseState::Dropped;
    };
    stage.delete_database("app").await;
    stage
        .cluster
        .lock()
        .expect("no panic")
        .databases
        .get_mut("shared")
        .map(gone)
        .expect("it was made");
    until("the other one is ready", || async {
        let status = stage.databases().get("other").await.expect("it is there").status;
        let phase = status.as_ref().and_then(|status| status.phase);
        if phase == Some(orion_crds::database::Phase::Ready) {
            Ok(())
        } else {
            Err(status)
        }
    })
    .await;
}

/// An object that is called otherwise from now on: the new one is there before the old one goes.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_goes_over_to_the_object_that_waits_for_it() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let spec = |adopt: Option<&str>| json!({"name": "shared", "deletionPolicy": "Delete", "adopt": adopt});
    stage.make_database("old", spec(None)).await;
    database_reports(&stage, "old", "AsWished").await;
    let id = async |name: &str| {
        let database = stage.databases().get(name).await.expect("it is there");
        database.status.and_then(|status| status.database_id)
    };
    let before = id("old").await;
    stage.make_database("new", spec(Some("Existing"))).await;
    database_reports(&stage, "new", "NameTaken").await;
    stage.delete_database("old").await;
    database_reports(&stage, "new", "AsWished").await;
    assert_eq!(id("new").await, before);
    let cluster = stage.cluster.lock().expect("no panic");
    assert_eq!(cluster.databases["shared"].state, DatabaseState::Active);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_being_deleted_takes_no_database_and_says_so() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    stage.make_database("app", json!({})).await;
    database_reports(&stage, "app", "AsWished").await;
    stage.delete_group().await;
    is_reported(
        &stage,
        condition::DELETION_BLOCKED,
        Status::True,
        reason::DATABASES_REFER,
        "app",
    )
    .await;
    stage.make_database("late", json!({})).await;
    database_reports(&stage, "late", "GroupClosed").await;
}

/// Waits until the API server answers so to a new Service.
async fn until_services_get(stage: &Stage, code: u16) {
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let service = json!({"metadata": {"name": "x"}, "spec": {"type": "ExternalName", "externalName": "x"}});
    let service = serde_json::from_value(service).expect("a Service");
    let dry = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    until("it is in force", || async {
        match services.create(&dry, &service).await {
            Err(kube::Error::Api(status)) if status.code == code => Ok(()),
            other => Err(other.map(drop)),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_the_api_server_refuses_is_reported_and_recovers() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    // As many as may be are there; who counts them elsewhere does not run here.
    let quotas: Api<ResourceQuota> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let quota = json!({"metadata": {"name": "few"}, "spec": {"hard": {"count/services": "1"}}});
    let quota = serde_json::from_value(quota).expect("a quota");
    let put = quotas.create(&PostParams::default(), &quota).await;
    put.expect("it is taken");
    let counted = json!({"status": {"hard": {"count/services": "1"}, "used": {"count/services": "1"}}});
    let counted = quotas
        .patch_status("few", &PatchParams::default(), &Patch::Merge(&counted))
        .await;
    counted.expect("it is taken");
    until_services_get(&stage, 403).await;
    stage.make_database("app", json!({})).await;
    database_reports(&stage, "app", "Refused").await;
    let status = stage.databases().get("app").await.expect("it is there").status;
    let id = status.and_then(|status| status.database_id);
    assert!(id.is_some(), "it is known whose the database is");
    let gone = quotas.delete("few", &DeleteParams::default()).await;
    gone.expect("it is there");
    database_reports(&stage, "app", "AsWished").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_webhook_that_is_away_leaves_no_status_behind() {
    let stage = Stage::isolated().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    stage.group_is_ready(1).await;
    database_reports(&stage, "app", "AsWished").await;
    let hook = json!({"metadata": {"name": "away"}, "webhooks": [{
        "name": "away.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["services"]}]
    }]});
    let hooks: Api<ValidatingWebhookConfiguration> = Api::all(stage.client.clone());
    let hook = serde_json::from_value(hook).expect("a webhook");
    hooks
        .create(&PostParams::default(), &hook)
        .await
        .expect("it is taken");
    until_services_get(&stage, 500).await;
    for name in ["main-ro", "app"] {
        let gone = stage.api("Service").delete(name, &DeleteParams::default()).await;
        gone.expect("it is there");
    }

    database_reports(&stage, "app", "Refused").await;
    stage.scale(3).await;
    until("three match the spec except for the Service", || async {
        let status = stage.groups().get("main").await.expect("it is there").status;
        let status = status.unwrap_or_default();
        let is_reported = status.conditions[0]
            .message
            .contains("Service main-ro: the request fails");
        if is_reported && status.members.len() == 3 {
            Ok(())
        } else {
            Err(status)
        }
    })
    .await;
    stage.change_group(json!({"spec": {"hibernated": true}})).await;
    stage.group_reports(reason::HIBERNATED).await;
    let (ready, waits) = (condition::READY, orion_crds::database::reason::GROUP_NOT_READY);
    stage.database_has("app", ready, Status::False, waits).await;
    assert!(stage.get("Service", "main-ro").await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_key_secret_is_reported_and_recovers() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let key = secrets.get("main-keys").await.expect("it is there").data;
    let key = key.and_then(|mut data| data.remove("token.key")).expect("a key");
    let put = async |data: Value| {
        let patch = Patch::Merge(json!({ "data": { "token.key": data } }));
        let put = secrets.patch("main-keys", &PatchParams::default(), &patch).await;
        put.expect("it is taken");
    };
    put(json!("eA==")).await;
    let (type_, reason) = (condition::READY, reason::REFUSED);
    is_reported(&stage, type_, Status::False, reason, "damaged").await;
    put(json!(key)).await;
    stage.group_is_ready(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_api_server_that_is_away_costs_no_pod_and_its_watches_begin_anew() {
    let stage = Stage::isolated().await;
    let operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    stage.make_database("app", json!({})).await;
    stage.group_is_ready(3).await;
    let pods = async || {
        let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
        let found = pods
            .list(&ListParams::default())
            .await
            .expect("the server answers");
        let mut uids: Vec<_> = found.iter().filter_map(ResourceExt::uid).collect();
        uids.sort();
        uids
    };
    let before = pods().await;
    stage.own_server().interrupt();
    let failed = operator.ended("error");
    // It goes on looking, by what it knew, and finds nobody to write to.
    stage.cluster.lock().expect("no panic").problems =
        problem(ProblemKind::ObjectStoreUnavailable, "no answer");
    until("it notices that nobody answers", || async {
        let now = operator.ended("error");
        if now > failed + 1 { Ok(()) } else { Err(now) }
    })
    .await;
    stage.own_server().resume().expect("it starts again");
    let back = stage.own_server().client().await.expect("it answers");
    drop(back);
    stage.cluster.lock().expect("no panic").problems.clear();
    stage.group_is_ready(3).await;
    assert_eq!(pods().await, before, "no pod was made anew");
    // What only the new watches can tell.
    stage.scale(1).await;
    stage.group_is_ready(1).await;
    stage.make_database("late", json!({})).await;
    until("a new database is made", || async {
        let made = stage.databases().get("late").await.expect("it is there").status;
        let is_ready = made.as_ref().is_some_and(|made| made.phase == Some(Phase::Ready));
        if is_ready { Ok(()) } else { Err(made) }
    })
    .await;
    let cluster = stage.cluster.lock().expect("no panic");
    assert!(cluster.violations.is_empty(), "{:?}", cluster.violations);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_cannot_be_read_holds_up_no_other() {
    let stage = Stage::new().await;
    let deep = (0..200).fold(json!({}), |inner, _| json!({"a": inner}));
    let group = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "deep"},
        "spec": {
            "memberSets": [{"name": "a", "replicas": 1, "storage": {"size": "1Gi"}, "pod": {"affinity": deep}}],
            "objectStore": {"url": "s3://bucket/deep", "workloadIdentity": {"serviceAccountName": "cloud"}}
        }
    });
    let request = kube::core::Request::new(stage.groups().resource_url());
    let request = request.create(&PostParams::default(), group.to_string().into_bytes());
    stage
        .client
        .request_text(request.expect("a request"))
        .await
        .expect("it is taken");
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
}
