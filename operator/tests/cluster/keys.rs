//! Tests the rotation of token signing keys. Nodes reload their configuration at arbitrary times, and no pod
//! restarts.

use crate::events::are_published;
use crate::nodes::Cluster;
use crate::stage::{Operator, Stage, until, until_within};
use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use orion_api::PublicKey;
use orion_api::admin::TokenKeys;
use orion_crds::condition::{Status, find};
use orion_crds::database::{Phase, condition as of_database, reason as of_databases};
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Members whose nodes do not read their configuration.
type Held = Arc<Mutex<BTreeSet<String>>>;

/// The keys that a node's configuration lists.
fn listed(text: &str) -> Vec<String> {
    let lines = text.lines().map(str::trim);
    let after = lines.skip_while(|line| *line != "public_keys:").skip(1);
    let keys = after.map_while(|line| line.strip_prefix("- "));
    keys.map(|key| key.trim_matches('"').to_owned()).collect()
}

/// What kubelets and nodes do: each node has the keys of its file in the ConfigMap, except those that are
/// held.
fn nodes_read(stage: &Stage, held: &Held) -> JoinHandle<()> {
    let maps: Api<ConfigMap> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let (cluster, held): (Cluster, Held) = (Arc::clone(&stage.cluster), Arc::clone(held));
    tokio::spawn(async move {
        // Answers of a server that ends with the test are of no use.
        while let Ok(found) = maps.get_opt("main").await {
            let files = found.and_then(|map| map.data).unwrap_or_default();
            {
                let mut cluster = cluster.lock().expect("no panic");
                let held = held.lock().expect("no panic").clone();
                let addresses = cluster.members.values().filter_map(|member| {
                    let pod = member.address.as_ref()?.split_once('.')?.0.strip_suffix("-0")?;
                    Some((member.node, pod.to_owned()))
                });
                let addresses: Vec<_> = addresses.filter(|(_, name)| !held.contains(name)).collect();
                for (node, name) in addresses {
                    if let Some(text) = files.get(&format!("{name}.yaml")) {
                        cluster.token_keys.insert(node, listed(text));
                    }
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
}

pub async fn secret(stage: &Stage, name: &str) -> BTreeMap<String, String> {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let data = secrets.get(name).await.expect("it is there").data;
    let text = |value: Vec<u8>| String::from_utf8(value).expect("text");
    let data = data.unwrap_or_default().into_iter();
    data.map(|(name, value)| (name, text(value.0))).collect()
}

/// Waits until the Secret of the keys is so.
async fn keys(
    stage: &Stage,
    what: &str,
    is_so: impl Fn(&BTreeMap<String, String>) -> bool,
) -> BTreeMap<String, String> {
    until(what, || async {
        let found = secret(stage, "main-keys").await;
        // A failure must not show the keys.
        let names: Vec<String> = found.keys().cloned().collect();
        if is_so(&found) { Ok(found) } else { Err(names) }
    })
    .await
}

/// Whether a key signed the token.
pub fn signed(key: &str, token: &str) -> bool {
    let decode = |text: &str| URL_SAFE_NO_PAD.decode(text).expect("base 64");
    let (message, signature) = token.rsplit_once('.').expect("a JWT");
    UnparsedPublicKey::new(&ED25519, decode(key))
        .verify(message.as_bytes(), &decode(signature))
        .is_ok()
}

/// Waits until a database is ready and its status names this key; then its Secrets hold what the key signed.
async fn is_signed(stage: &Stage, name: &str, key: &str) {
    until("the database has tokens of this key", || async {
        let status = stage.databases().get(name).await.expect("it is there").status;
        let status = status.unwrap_or_default();
        let is_so = status.phase == Some(Phase::Ready) && status.token_key_id.as_deref() == Some(key);
        if is_so { Ok(()) } else { Err(status) }
    })
    .await;
    for name in [format!("{name}-db"), format!("{name}-ro")] {
        let data = secret(stage, &name).await;
        assert_eq!(data["token"], data["LIBSQL_AUTH_TOKEN"]);
        assert!(signed(key, &data["token"]), "{name}");
    }
}

async fn make_databases(stage: &Stage, names: &[&str]) {
    for name in names {
        let tokens = json!([{"name": "ro", "secretName": format!("{name}-ro")}]);
        stage.make_database(name, json!({ "tokens": tokens })).await;
    }
}

/// Waits until the operator has reconciled the group this many times.
async fn reconciles(operator: &Operator, more: u64) {
    let before = operator.reconciles();
    until_within(Duration::from_secs(90), "it reconciles again", || async {
        let reconciles = operator.reconciles();
        if reconciles >= before + more {
            Ok(())
        } else {
            Err(reconciles)
        }
    })
    .await;
}

async fn pods(stage: &Stage) -> BTreeMap<String, Option<String>> {
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let found = pods
        .list(&ListParams::default())
        .await
        .expect("the server answers");
    found.iter().map(|pod| (pod.name_any(), pod.uid())).collect()
}

async fn ask(stage: &Stage, desired: &str) {
    let annotations = json!({ "orion-db.dev/rotate-token": desired });
    stage
        .change_group(json!({ "metadata": { "annotations": annotations } }))
        .await;
}

async fn overlap(stage: &Stage, time: &str) {
    stage
        .change_group(json!({"spec": {"auth": {"rotationOverlap": time}}}))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_new_key_signs_once_all_nodes_trust_it_and_the_old_one_expires_after_the_overlap() {
    let stage = Stage::new().await;
    let held = Held::default();
    let _nodes = nodes_read(&stage, &held);
    let operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    make_databases(&stage, &["app", "other"]).await;
    stage.group_is_ready(3).await;
    let old = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &old).await;
    is_signed(&stage, "other", &old).await;
    let before = pods(&stage).await;

    held.lock().expect("no panic").insert("main-a-1".into());
    ask(&stage, "1").await;
    let new = keys(&stage, "a key is announced", |keys| keys.contains_key("next.pub")).await;
    let new = new["next.pub"].clone();
    let (progressing, yes) = (condition::PROGRESSING, Status::True);
    let who = || stage.group_has(progressing, yes, reason::ROTATING_KEYS);
    until("it waits for one node", || async {
        let reported = who().await;
        if reported.contains(": 1, such as a-1") {
            Ok(())
        } else {
            Err(reported)
        }
    })
    .await;
    reconciles(&operator, 3).await;
    assert_eq!(
        secret(&stage, "main-keys").await["token.pub"],
        old,
        "a node does not have the key"
    );

    held.lock().expect("no panic").clear();
    let changed = keys(&stage, "it signs", |keys| keys["token.pub"] == new).await;
    assert_eq!(changed["old.pub"], old);
    is_signed(&stage, "app", &new).await;
    is_signed(&stage, "other", &new).await;
    // Created while two keys are trusted.
    make_databases(&stage, &["late"]).await;
    is_signed(&stage, "late", &new).await;
    keys(&stage, "the overlap is counted", |keys| {
        keys.contains_key("old.replaced-since")
    })
    .await;
    stage.group_is_ready(3).await;
    reconciles(&operator, 2).await;
    assert!(
        secret(&stage, "main-keys").await.contains_key("old.pub"),
        "a day is not over"
    );

    overlap(&stage, "1s").await;
    keys(&stage, "the old key is over", |keys| {
        !keys.contains_key("old.pub")
    })
    .await;
    until("the nodes trust one key", || async {
        let trusted = stage.cluster.lock().expect("no panic").token_keys.clone();
        let are_so = trusted.len() == 3 && trusted.values().all(|keys| *keys == [new.clone()]);
        if are_so { Ok(()) } else { Err(trusted) }
    })
    .await;
    let left = secret(&stage, "main-keys").await;
    let names: Vec<&str> = left.keys().map(String::as_str).collect();
    assert_eq!(names, ["asked", "token.key", "token.pub", "token.since"]);
    reconciles(&operator, 3).await;
    assert_eq!(secret(&stage, "main-keys").await, left, "a request rotates once");
    assert_eq!(pods(&stage).await, before, "no pod was restarted");
    stage.group_is_ready(3).await;
    let once = ["Announced", "Changed", "Forgotten"].map(|what| format!("ReplicationGroup/TokenKey{what}"));
    are_published(&stage, &once.each_ref().map(|of| (of.as_str(), 1))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_reconciles_fail_keeps_no_key_alive() {
    let stage = Stage::new().await;
    let _nodes = nodes_read(&stage, &Held::default());
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    make_databases(&stage, &["app", "deep"]).await;
    stage.group_is_ready(1).await;
    let old = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &old).await;
    is_signed(&stage, "deep", &old).await;
    // The API server takes it, and no answer with this object can be read.
    let deep = (0..200).fold(json!({}), |inner, _| json!({"f:a": inner}));
    let managed = json!({"metadata": {"managedFields": [{
        "manager": "tenant", "operation": "Update", "apiVersion": "orion-db.dev/v1alpha1", "fieldsType": "FieldsV1", "fieldsV1": deep
    }]}});
    let databases = stage.databases();
    let patched = databases
        .patch("deep", &PatchParams::default(), &Patch::Merge(managed))
        .await;
    assert!(matches!(patched, Err(kube::Error::SerdeError(_))), "{patched:?}");

    overlap(&stage, "0s").await;
    ask(&stage, "1").await;
    let new = keys(&stage, "another one signs", |keys| keys["token.pub"] != old).await;
    is_signed(&stage, "app", &new["token.pub"]).await;
    // As after the ten minutes that who is broken is waited for.
    let long_ago = Patch::Merge(json!({"stringData": {"token.since": "2026-01-01T00:00:00Z"}}));
    let secrets = stage.api("Secret");
    let patched = secrets
        .patch("main-keys", &PatchParams::default(), &long_ago)
        .await;
    patched.expect("it is taken");
    keys(&stage, "the old key is over", |keys| {
        !keys.contains_key("old.pub")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_that_dies_at_each_step_changes_the_key_once() {
    let stage = Stage::new().await;
    let _nodes = nodes_read(&stage, &Held::default());
    stage.make_group(3).await;
    overlap(&stage, "1s").await;
    make_databases(&stage, &["app", "other"]).await;
    let operator = stage.operator(Writes::limited(0));
    stage.group_is_ready(3).await;
    let old = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &old).await;
    is_signed(&stage, "other", &old).await;
    operator.stop.cancel();
    operator.task.await.expect("it ends by itself");
    ask(&stage, "1").await;
    let signs = Mutex::new(vec![old.clone()]);
    stage
        .until_done_with_crashes(async || {
            let now = secret(&stage, "main-keys").await;
            let mut signs = signs.lock().expect("no panic");
            if signs.last() != Some(&now["token.pub"]) {
                signs.push(now["token.pub"].clone());
            }
            now["token.pub"] != old && !now.contains_key("old.pub")
        })
        .await;
    let signs = signs.into_inner().expect("no panic");
    assert_eq!(signs.len(), 2, "one key after the other: {signs:?}");
    let _operator = stage.operator(Writes::limited(0));
    stage.group_is_ready(3).await;
    is_signed(&stage, "app", &signs[1]).await;
    is_signed(&stage, "other", &signs[1]).await;
    let left = secret(&stage, "main-keys").await;
    assert_eq!((&left["token.pub"], left.get("next.pub")), (&signs[1], None));
}

/// Waits until a Database's own keys are so; until it has any there are none.
async fn own_keys(
    stage: &Stage,
    what: &str,
    is_so: impl Fn(&BTreeMap<String, String>) -> bool,
) -> BTreeMap<String, String> {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    until(what, || async {
        if secrets
            .get_opt("app-db-keys")
            .await
            .expect("it answers")
            .is_none()
        {
            return Err(Vec::new());
        }
        let found = secret(stage, "app-db-keys").await;
        let names: Vec<String> = found.keys().cloned().collect();
        if is_so(&found) { Ok(found) } else { Err(names) }
    })
    .await
}

async fn ask_one(stage: &Stage, desired: &str) {
    let desired = json!({"metadata": {"annotations": {"orion-db.dev/rotate-token": desired}}});
    let patched = stage
        .databases()
        .patch("app", &Default::default(), &kube::api::Patch::Merge(desired))
        .await;
    patched.expect("it is taken");
}

/// Waits until the condition TokensRotated of "app" has this status, reason and message fragment.
async fn rotation_is(stage: &Stage, wanted: Status, reason: &str, words: &str) {
    until(words, || async {
        let status = stage.databases().get("app").await.expect("it is there").status;
        let status = status.unwrap_or_default();
        let found = find(&status.conditions, of_database::TOKENS_ROTATED);
        let is_so = found.is_some_and(|found| {
            found.status == wanted && found.reason == reason && found.message.contains(words)
        });
        if is_so { Ok(()) } else { Err(status) }
    })
    .await;
}

/// Whose signature the nodes count under the tokens of a database.
fn counted(stage: &Stage, name: &str) -> TokenKeys {
    let cluster = stage.cluster.lock().expect("no panic");
    cluster.databases[name].token_keys.clone()
}

fn only(key: &str) -> TokenKeys {
    TokenKeys {
        own: vec![key.to_owned()],
        with_group: false,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tokens_of_one_database_are_revoked_and_no_others() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    make_databases(&stage, &["app", "other"]).await;
    stage.group_is_ready(3).await;
    let group = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &group).await;
    is_signed(&stage, "other", &group).await;
    let (pods_before, other_before) = (pods(&stage).await, secret(&stage, "other-db").await);

    // The rotation waits for a node that does not have the key, and the group's key keeps signing.
    {
        let mut cluster = stage.cluster.lock().expect("no panic");
        let of_a1 = |address: &Option<String>| address.as_ref().is_some_and(|it| it.starts_with("main-a-1-"));
        let late = cluster.members.values().find(|member| of_a1(&member.address));
        let late = late.expect("it is a member").node;
        cluster.lag.insert(late);
    }
    ask_one(&stage, "1").await;
    rotation_is(
        &stage,
        Status::False,
        of_databases::ROTATING_KEYS,
        ": 1, such as a-1",
    )
    .await;
    is_signed(&stage, "app", &group).await;
    let first = own_keys(&stage, "a key is announced", |keys| keys.contains_key("next.pub")).await;
    let first = first["next.pub"].clone();
    assert_eq!(
        counted(&stage, "app"),
        TokenKeys {
            with_group: true,
            ..only(&first)
        }
    );

    stage.cluster.lock().expect("no panic").lag.clear();
    is_signed(&stage, "app", &first).await;
    rotation_is(
        &stage,
        Status::False,
        of_databases::ROTATING_KEYS,
        "are valid until",
    )
    .await;
    assert!(counted(&stage, "app").with_group, "a day is not over");
    overlap(&stage, "1s").await;
    rotation_is(&stage, Status::True, of_databases::AS_WISHED, "rejected").await;
    assert_eq!(counted(&stage, "app"), only(&first));
    let once = ["Announced", "Changed", "Forgotten"].map(|what| format!("Database/TokenKey{what}"));
    are_published(&stage, &once.each_ref().map(|of| (of.as_str(), 1))).await;

    // A second rotation, from one own key to the next.
    ask_one(&stage, "2").await;
    let left = own_keys(&stage, "another key is alone", |keys| {
        keys["token.pub"] != first && !keys.contains_key("old.pub")
    })
    .await;
    let second = left["token.pub"].clone();
    rotation_is(&stage, Status::True, of_databases::AS_WISHED, "rejected").await;
    is_signed(&stage, "app", &second).await;
    assert_eq!(counted(&stage, "app"), only(&second));
    let names: Vec<&str> = left.keys().map(String::as_str).collect();
    assert_eq!(names, ["asked", "token.key", "token.pub", "token.since"]);

    // Another key of the group is none of its business, and it holds up no other one.
    ask(&stage, "1").await;
    let keys = keys(&stage, "the group has another key", |keys| {
        keys["token.pub"] != group && !keys.contains_key("old.pub")
    });
    let _nodes = nodes_read(&stage, &Held::default());
    let keys = keys.await;
    is_signed(&stage, "other", &keys["token.pub"]).await;
    is_signed(&stage, "app", &second).await;

    assert_eq!(counted(&stage, "other"), TokenKeys::default());
    assert_ne!(
        secret(&stage, "other-db").await,
        other_before,
        "by the group's rotation"
    );
    assert_eq!(pods(&stage).await, pods_before, "no pod was restarted");
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_tokens_stay_revoked_when_another_object_adopts_the_database() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    overlap(&stage, "1s").await;
    make_databases(&stage, &["app"]).await;
    stage.group_is_ready(1).await;
    ask_one(&stage, "1").await;
    rotation_is(&stage, Status::True, of_databases::AS_WISHED, "rejected").await;
    let first = counted(&stage, "app");
    assert!(first.own.len() == 1 && !first.with_group);
    let id = stage.databases().get("app").await.expect("there").status;
    let id = id.and_then(|status| status.database_id).expect("it has one");

    stage.delete_database("app").await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    until("its keys are gone", || async {
        let found = secrets.get_opt("app-db-keys").await.expect("it answers");
        found.map_or(Ok(()), |found| Err(found.name_any()))
    })
    .await;
    assert_eq!(
        counted(&stage, "app"),
        first,
        "the database exists and trusts no additional key"
    );

    let tokens = json!([{"name": "ro", "secretName": "app-ro"}]);
    stage
        .make_database("app", json!({"adopt": id, "tokens": tokens}))
        .await;
    let keys = own_keys(&stage, "it has another key", |keys| {
        keys.contains_key("token.pub") && !keys.contains_key("old.pub")
    })
    .await;
    assert_ne!(keys["token.pub"], first.own[0]);
    is_signed(&stage, "app", &keys["token.pub"]).await;
    until("its key is the only one", || async {
        let now = counted(&stage, "app");
        if now == only(&keys["token.pub"]) {
            Ok(())
        } else {
            Err(now)
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_secret_blocks_only_the_rotation() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let theirs = json!({"metadata": {"name": "app-db-keys"}, "stringData": {"mine": "yes"}});
    let theirs = serde_json::from_value(theirs).expect("a Secret");
    let made = secrets.create(&Default::default(), &theirs).await;
    made.expect("it is made");
    make_databases(&stage, &["app"]).await;
    stage.group_is_ready(1).await;
    let group = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &group).await;
    ask_one(&stage, "1").await;
    rotation_is(&stage, Status::False, of_databases::NAME_TAKEN, "app-db-keys").await;
    let another = json!({"spec": {"tokens": [{"name": "ro", "secretName": "app-ro"}]}});
    let changed = stage
        .databases()
        .patch("app", &Default::default(), &kube::api::Patch::Merge(another))
        .await;
    changed.expect("it is taken");
    is_signed(&stage, "app", &group).await;
    until("its other Secrets are written all the same", || async {
        let found = secrets.get_opt("app-ro").await.expect("it answers");
        found.map(drop).ok_or("no Secret")
    })
    .await;
    assert_eq!(secret(&stage, "app-db-keys").await["mine"], "yes");
    let gone = secrets.delete("app-db-keys", &Default::default()).await;
    gone.expect("it can be deleted");
    let keys = own_keys(&stage, "it has its own", |keys| keys.contains_key("token.pub")).await;
    is_signed(&stage, "app", &keys["token.pub"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_that_dies_at_each_step_gives_one_database_one_key() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    overlap(&stage, "1s").await;
    make_databases(&stage, &["app", "other"]).await;
    let operator = stage.operator(Writes::limited(0));
    stage.group_is_ready(3).await;
    let group = secret(&stage, "main-keys").await["token.pub"].clone();
    is_signed(&stage, "app", &group).await;
    is_signed(&stage, "other", &group).await;
    operator.stop.cancel();
    operator.task.await.expect("it ends by itself");
    ask_one(&stage, "1").await;
    let mut lifetimes = 0;
    while !is_alone(&counted(&stage, "app")) {
        lifetimes += 1;
        assert!(lifetimes < 60, "{:?}", counted(&stage, "app"));
        let operator = stage.operator(Writes::limited(1 + lifetimes % 3));
        until("a life is over", || async {
            let now = counted(&stage, "app");
            assert!(now.own.len() < 2, "one key and no other: {now:?}");
            let is_over = operator.writes.is_over() || is_alone(&now);
            if is_over { Ok(()) } else { Err(now) }
        })
        .await;
        operator.stop.cancel();
        operator.task.await.expect("it ends by itself");
    }
    assert!(lifetimes > 2, "it died on its way");
    let _operator = stage.operator(Writes::limited(0));
    rotation_is(&stage, Status::True, of_databases::AS_WISHED, "rejected").await;
    is_signed(&stage, "app", &counted(&stage, "app").own[0]).await;
    is_signed(&stage, "other", &group).await;
}

/// Whether a database counts one key of its own and not its group's.
fn is_alone(keys: &TokenKeys) -> bool {
    keys.own.len() == 1 && !keys.with_group
}

/// The keys that the first member's configuration lists.
async fn configured(stage: &Stage) -> Vec<String> {
    let maps: Api<ConfigMap> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let found = maps.get("main").await.expect("it is there");
    listed(&found.data.unwrap_or_default()["main-a-0.yaml"])
}

#[tokio::test(flavor = "multi_thread")]
async fn external_keys_are_trusted_while_their_secrets_exist() {
    let stage = Stage::new().await;
    let operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let own = secret(&stage, "main-keys").await["token.pub"].clone();
    let only_own = std::slice::from_ref(&own);
    assert_eq!(configured(&stage).await, *only_own);
    let before = pods(&stage).await;
    let names = json!({"spec": {"auth": {"trustedKeys": [{"name": "partner"}]}}});
    stage.change_group(names).await;
    let reported = |reason| stage.group_has(condition::CREDENTIALS_VALID, Status::False, reason);
    assert!(reported(reason::SECRET_MISSING).await.contains("partner"));
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let put = async |text: &str| {
        let partner = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "partner"}, "stringData": {"token.pub": text}
        });
        let all = PatchParams::apply("a person").force();
        secrets
            .patch("partner", &all, &Patch::Apply(&partner))
            .await
            .expect("it is taken");
    };
    put("no key").await;
    assert!(reported(reason::SECRET_INVALID).await.contains("token.pub"));
    // As `orion token keys` writes it.
    let theirs = PublicKey::from_bytes(&[7; 32]).expect("32 bytes");
    put(&theirs.to_pem()).await;
    until("both are trusted", || async {
        let keys = configured(&stage).await;
        let expected = [own.clone(), theirs.to_base64()];
        if keys == expected { Ok(()) } else { Err(keys) }
    })
    .await;
    stage.group_is_ready(1).await;
    let gone = secrets.delete("partner", &DeleteParams::default()).await;
    gone.expect("it is there");
    until("who deletes the Secret revokes the key", || async {
        let keys = configured(&stage).await;
        if keys == *only_own { Ok(()) } else { Err(keys) }
    })
    .await;
    assert_eq!(pods(&stage).await, before, "no pod was restarted");
    drop(operator);
}
