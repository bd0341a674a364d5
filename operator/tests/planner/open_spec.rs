//! The fields of a group that pass through to its pods, Services and configuration.

use crate::golden::{compare, context, small, template};
use crate::scenarios::{reason_of, recovers, settled};
use crate::world::{World, member, voters};
use orion_crds::ReplicationGroup;
use orion_crds::group::{BootstrapPolicy, CheckedConfig, ClientTls, condition, reason};
use orion_operator::plan::Action;
use orion_operator::render::{
    NodeConfig, check_pod, config_text, fleet_service, group_objects, recovery_pod, refused_key,
    restart_hash, statefulset,
};
use serde_json::{Value, json};
use std::sync::Arc;

fn with(fields: Value) -> ReplicationGroup {
    let mut group = serde_json::to_value(small()).expect("JSON");
    for (field, value) in fields.as_object().expect("a map") {
        group["spec"][field] = value.clone();
    }
    serde_json::from_value(group).expect("a group")
}

fn file_of(group: &ReplicationGroup) -> String {
    let node = NodeConfig {
        member: &member("a", 0),
        joins_as_voter: true,
    };
    config_text(&context(group), node, &[])
}

fn run(world: &mut World, steps: usize) {
    for _ in 0..steps {
        world.step();
        world.reconcile(usize::MAX);
    }
}

fn pod_uids(world: &World) -> Vec<u64> {
    world.pods.values().map(|pod| pod.uid).collect()
}

#[test]
fn a_configuration_reaches_no_member_before_it_has_passed_its_check() {
    let mut world = settled(3);
    let before = pod_uids(&world);
    world.group.spec.config = Some(json!({"log": {"filter": "wrong"}}));
    world.group.spec.image = Some("orion:2".into());
    run(&mut world, 10);
    assert_eq!(reason_of(&world, condition::READY), reason::CHECKING_CONFIG);
    world.check.as_mut().expect("it runs").failure = Some("log.filter is invalid".into());
    run(&mut world, 10);
    assert_eq!(reason_of(&world, "Stalled"), reason::CONFIG_REFUSED);
    assert_eq!(pod_uids(&world), before);
    assert!(
        world.sets.values().all(|set| set.image == "orion:1"),
        "an evicted pod gets the old template"
    );
    assert!(!file_of(&world.group).contains("wrong"));

    world.group.spec.config = Some(json!({"log": {"filter": "debug"}}));
    run(&mut world, 10);
    let check = world.check.as_mut().expect("another one runs");
    assert_eq!(check.failure, None);
    check.is_done = true;
    run(&mut world, 40);
    assert_eq!(reason_of(&world, condition::READY), reason::AS_WISHED);
    assert!(file_of(&world.group).contains("filter: debug"));
    assert!(pod_uids(&world).iter().all(|uid| !before.contains(uid)) && world.check.is_none());

    world.group.spec.config = None;
    run(&mut world, 40);
    assert!(!file_of(&world.group).contains("debug") && world.matches_spec());
}

#[test]
fn the_first_members_wait_for_the_check() {
    let mut world = World::new(json!([voters("a", 3)]));
    world.group.spec.config = Some(json!({"log": {"filter": "debug"}}));
    run(&mut world, 5);
    assert_eq!(world.done, [Action::StartCheck]);
    world.check.as_mut().expect("it runs").is_done = true;
    run(&mut world, 40);
    assert!(world.matches_spec());
    assert!(
        !world
            .done
            .iter()
            .any(|action| matches!(action, Action::RestartPod { .. }))
    );
}

#[test]
fn keys_of_the_operator_are_refused_by_name() {
    for (config, expected) in [
        (json!({"data_dir": "/x"}), Some("spec.config.data_dir ")),
        (
            json!({"cluster": {"listen": ":1"}}),
            Some("spec.config.cluster.listen "),
        ),
        (json!({"cluster": null}), Some("spec.config.cluster ")),
        (
            json!({"encryption": {"key_file": "/k"}}),
            Some("use spec.encryption"),
        ),
        (json!({"auth": {"tokens": []}}), Some("use spec.tokens")),
        (json!({"log": {"filter": "debug"}}), None),
    ] {
        let refusal = refused_key(&context(&with(json!({ "config": config }))));
        let is_right = refusal
            .as_ref()
            .zip(expected)
            .is_some_and(|(found, words)| found.contains(words));
        assert!(
            is_right || (refusal.is_none() && expected.is_none()),
            "{config}: {refusal:?}"
        );
    }
}

#[test]
fn nodes_get_a_public_url_and_its_default_restarts_nothing() {
    let (mut group, first) = (small(), member("a", 0));
    let node = NodeConfig {
        member: &first,
        joins_as_voter: true,
    };
    assert!(file_of(&group).contains("http://main.prod.svc:8091"));
    let hash = restart_hash(&context(&group), node);
    group.spec.public_url = Some("https://db.example.com".into());
    assert!(file_of(&group).contains("https://db.example.com"));
    assert_ne!(restart_hash(&context(&group), node), hash);
}

#[test]
fn an_open_spec_is_rendered() {
    let mut group = with(json!({
        "config": {"log": {"filter": "debug"}},
        "publicUrl": "https://db.example.com",
        "env": [{"name": "HTTPS_PROXY", "value": "http://proxy:3128"}],
        "envFrom": [{"secretRef": {"name": "more"}}],
        "volumes": [{"name": "extra", "emptyDir": {}}],
        "volumeMounts": [{"name": "extra", "mountPath": "/extra"}],
        "initContainers": [{"name": "prepare", "image": "prepare:1"}],
        "sidecars": [{"name": "proxy", "image": "proxy:1"}],
        "inheritedMetadata": {"labels": {"team": "data", "app.kubernetes.io/name": "ignored"}, "annotations": {"owner": "data"}},
        "outbound": {"caBundleSecret": {"name": "company-ca"}},
        "auth": {"signTokens": true, "signingKeySecret": {"name": "own-keys", "key": "server.key"}},
        "protocols": {"grpc": true},
        "tls": {"clients": "Optional", "clientCertificate": {"issuerRef": {"name": "acme", "kind": "ClusterIssuer"}, "dnsNames": ["db.example.com"]}},
        "services": {"ipFamilyPolicy": "PreferDualStack", "templates": {
            "group": {
                "metadata": {"annotations": {"external": "true"}},
                "spec": {"type": "NodePort", "selector": {"wrong": "pods"}, "ports": [{"name": "http", "port": 1, "nodePort": 30091}]}
            },
            "peers": {"spec": {"type": "LoadBalancer"}},
            "fleet": {"spec": {"type": "LoadBalancer"}}
        }}
    }));
    let check = check_pod(&context(&group));
    let checked = CheckedConfig {
        hash: String::new(),
        config: group.spec.config.clone(),
    };
    group.status.get_or_insert_default().checked = Some(checked);
    let mut objects = group_objects(&context(&group), &[], 3).wanted;
    objects.push(statefulset(&context(&group), template(&group, &member("a", 0))));
    objects.push(check);
    objects.push(fleet_service(
        &orion_operator::cache::ObjectKey::new("prod", "world"),
        &[Arc::new(group)],
    ));
    for object in &objects {
        let metadata = &object["metadata"];
        assert!(
            metadata["labels"]["team"] == "data" && metadata["annotations"]["owner"] == "data",
            "{metadata}"
        );
    }
    compare("open-spec.yaml", &objects);
}

#[test]
fn urls_name_tls_only_when_every_node_offers_it() {
    let mut world = settled(3);
    world.group.spec.tls.clients = ClientTls::Optional;
    let before = pod_uids(&world);
    while !world.group.serves_tls() {
        assert!(world.done.len() < 200, "it never serves TLS");
        run(&mut world, 1);
    }
    assert!(pod_uids(&world).iter().all(|uid| !before.contains(uid)) && world.matches_spec());
}

#[test]
fn a_conditional_recovery_does_not_stand_in_for_one_that_was_asked_for() {
    let mut group = small();
    group.spec.bootstrap.policy = BootstrapPolicy::RecoverOrCreate;
    assert!(
        recovery_pod(&context(&group))
            .to_string()
            .contains("--if-silent-for=60")
    );

    let mut world = World::new(json!([voters("a", 3)]));
    recovers(&mut world, "RecoverOrCreate");
    run(&mut world, 3);
    assert!(world.sets.is_empty());
    let pod = world.recovery.as_mut().expect("it runs");
    (pod.is_done, pod.is_conditional) = (true, true);
    assert!(
        world
            .plan()
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateMember { .. }))
    );
    recovers(&mut world, "Recover");
    run(&mut world, 3);
    assert!(world.sets.is_empty() && world.recovery.is_some_and(|pod| !pod.is_done));
}

#[test]
fn a_limit_of_an_earlier_release_and_one_that_is_nearly_reached_are_reported() {
    let mut world = settled(1);
    let reported = |world: &World| {
        let mut conditions = world.plan().status.conditions.into_iter();
        conditions
            .find(|it| it.type_ == condition::LIMITS_SUFFICIENT)
            .map(|it| it.reason)
    };
    world.group.status.get_or_insert_default().format_version = Some(6);
    assert_eq!(reported(&world), None);
    world.group.spec.limits.databases = 10_000;
    assert_eq!(reported(&world).as_deref(), Some(reason::EARLIER_LIMIT));
    world
        .group
        .status
        .get_or_insert_default()
        .databases
        .get_or_insert_default()
        .total = Some(9_000);
    assert_eq!(reported(&world).as_deref(), Some(reason::NEAR_LIMIT));
}
