//! Compares the rendered objects with golden YAML files, and checks their invariants.
//!
//! A change of a golden file changes what runs in clusters. The StatefulSet of a released revision must never
//! change. `ORION_BLESS=1` rewrites the files.

use crate::world::member;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion_crds::group::{ClientTls, Protocols, TlsPolicy};
use orion_crds::schema::yaml;
use orion_crds::{Database, ReplicationGroup};
use orion_operator::names;
use orion_operator::render::{
    Context, Home, MemberTemplate, NodeConfig, TEMPLATE_REVISION, TokenSecret, certificate_names,
    config_text, database_objects, group_objects, recovery_pod, restart_hash, statefulset, template_hash,
};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::LazyLock;

fn group(spec: Value) -> ReplicationGroup {
    serde_json::from_value(json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup",
        "metadata": {"name": "main", "namespace": "prod", "uid": "5d0f5b6e-0000-4000-8000-000000000001"},
        "spec": spec
    }))
    .expect("a group")
}

pub fn small() -> ReplicationGroup {
    group(json!({
        "memberSets": [{"name": "a", "replicas": 3, "storage": {"size": "10Gi"}}],
        "objectStore": {"url": "s3://bucket/orion", "region": "eu-central-1", "credentialsSecret": {"name": "s3"}}
    }))
}

/// With nearly everything that a spec can say of pods and Services.
fn full() -> ReplicationGroup {
    group(json!({
        "image": "example.com/orion:7", "imagePullSecrets": [{"name": "registry"}],
        "memberSets": [{
            "name": "a", "replicas": 3, "storage": {"size": "10Gi", "storageClassName": "fast"},
            "location": {"cloud": "x", "region": "eu", "zones": ["eu-1", "eu-2"]},
            "resources": {"requests": {"cpu": 1, "memory": "1Gi"}},
            "antiAffinity": "Required",
            "pod": {
                "labels": {"team": "data"}, "annotations": {"note": "yes"}, "nodeSelector": {"disk": "nvme"},
                "tolerations": [{"key": "db", "operator": "Exists"}], "priorityClassName": "high",
                "terminationGracePeriodSeconds": 90
            }
        }, {"name": "r", "role": "ReadReplica", "replicas": 1, "storage": {"size": "1Gi"}}],
        "objectStore": {
            "url": "s3://bucket", "endpoint": "http://minio:9000", "pathStyle": true,
            "caBundleSecret": {"name": "ca"}, "workloadIdentity": {"serviceAccountName": "cloud"}
        },
        "tls": {"peers": "Disabled"}, "auth": {"mode": "None"}, "limits": {"databaseSize": "1Gi", "databases": 500},
        "services": {"type": "LoadBalancer", "annotations": {"internal": "true"}},
        "serviceMonitor": true, "networkPolicy": false, "update": {"finalize": "Manual"}
    }))
}

static KEYS: LazyLock<[String; 1]> = LazyLock::new(|| ["cHVibGljIGtleQ".to_owned()]);

pub fn context(group: &ReplicationGroup) -> Context<'_> {
    let image = group.spec.image.as_deref().unwrap_or("orion:1");
    Context {
        group,
        image,
        public_keys: &*KEYS,
        domain: "cluster.local",
        revision: 1,
    }
}

pub fn template<'a>(group: &'a ReplicationGroup, member: &'a names::MemberName) -> MemberTemplate<'a> {
    MemberTemplate {
        set: &group.spec.member_sets[0],
        member,
        joins_as_voter: true,
        runs: true,
        is_leaving: false,
    }
}

pub fn compare(name: &str, objects: &[Value]) {
    let documents: Vec<String> = objects.iter().map(yaml::to_text).collect();
    compare_text(name, &documents.join("---\n"));
}

pub fn compare_text(name: &str, text: &str) {
    let path = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden")).join(name);
    if std::env::var_os("ORION_BLESS").is_some() {
        std::fs::write(&path, text).expect("the file can be written");
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        found, text,
        "{name} differs: if it is meant, run the test with ORION_BLESS=1"
    );
}

#[test]
fn a_limit_that_older_nodes_do_not_know_waits_for_the_format() {
    let mut group = full();
    let first = member("a", 0);
    let node = NodeConfig {
        member: &first,
        joins_as_voter: true,
    };
    let hash = restart_hash(&context(&group), node);
    for (level, is_there) in [(None, false), (Some(2), false), (Some(3), true)] {
        group.status.get_or_insert_default().format_version = level;
        let text = config_text(&context(&group), node, &[]);
        assert_eq!(text.contains("databases: 500"), is_there, "{text}");
        assert!(text.contains("size_bytes"), "what all know is there: {text}");
        assert_eq!(restart_hash(&context(&group), node), hash, "it costs no restart");
    }
}

#[test]
fn a_node_requires_a_scope_only_if_its_group_asks_for_it() {
    let mut group = small();
    let first = member("a", 0);
    let node = NodeConfig {
        member: &first,
        joins_as_voter: true,
    };
    let hash = restart_hash(&context(&group), node);
    for setting in [None, Some(false), Some(true)] {
        group.spec.auth.require_scope = setting;
        let text = config_text(&context(&group), node, &[]);
        assert_eq!(text.contains("require_scope"), setting == Some(true), "{text}");
        assert_eq!(restart_hash(&context(&group), node), hash, "it costs no restart");
    }
}

#[test]
fn optional_features_change_a_node_only_when_they_are_on() {
    let first = member("a", 0);
    let node = NodeConfig {
        member: &first,
        joins_as_voter: true,
    };
    let render = |features: Value| {
        let mut group = small();
        let mut spec = json!(group.spec);
        for (key, value) in features.as_object().expect("fields") {
            spec[key] = value.clone();
        }
        group.spec = serde_json::from_value(spec).expect("a spec");
        let context = context(&group);
        let set = statefulset(&context, template(&group, &first));
        (
            config_text(&context, node, &[]),
            restart_hash(&context, node),
            set,
        )
    };
    let plain = render(json!({}));
    let off =
        json!({"insights": {"sampleRate": 0}, "mcp": {"allowWrites": false}, "audit": {"enabled": false}});
    assert_eq!(render(off), plain);
    let off = json!({"protocols": {"postgres": false}, "buckets": {"peerUrls": []}});
    assert_eq!(render(off), plain);

    let (config, hash, set) = render(json!({
        "insights": {"sampleRate": 0.5}, "mcp": {"allowWrites": true}, "audit": {"enabled": true},
        "protocols": {"postgres": true, "redis": true}, "buckets": {"peerUrls": ["http://eu:8091/"]},
        "webhooks": {"urls": ["http://app/hooks"]},
        "traces": {
            "endpoint": "http://otel:4318", "sampleRate": 0.25, "headersSecret": {"name": "s", "key": "k"}
        }
    }));
    for text in [
        "insights:\n  sample_rate: 0.5",
        "mcp:\n  allow_writes: true",
        "audit:\n  output: stdout",
        "http://otel:4318",
        "sample_rate: 0.25",
        "postgres:\n  listen: \"0.0.0.0:5432\"",
        "redis:\n  listen: \"0.0.0.0:6379\"",
        "webhooks:\n  urls:\n  - \"http://app/hooks\"",
        "buckets:\n  peer_urls:\n  - \"http://eu:8091/\"",
    ] {
        assert!(config.contains(text), "{text} is not in {config}");
    }
    assert_ne!(hash, plain.1);
    let headers = &set["spec"]["template"]["spec"]["containers"][0]["env"][1];
    assert_eq!(headers["name"], "OTEL_EXPORTER_OTLP_HEADERS");
    assert_eq!(
        headers["valueFrom"]["secretKeyRef"],
        json!({"name": "s", "key": "k", "optional": true})
    );
}

#[test]
fn groups_are_rendered_as_before() {
    let first = member("a", 0);
    for (name, group) in [("small", small()), ("full", full())] {
        let context = context(&group);
        compare(
            &format!("{name}-statefulset.yaml"),
            &[statefulset(&context, template(&group, &first))],
        );
        let members = [(first.clone(), true), (member("a", 1), false)];
        let objects = group_objects(&context, &members, 3);
        compare(&format!("{name}-group.yaml"), &objects.wanted);
    }
}

/// Pods restart when their hash changes. These are not in a golden file, which `ORION_BLESS` would write
/// over.
#[test]
fn the_template_of_a_released_revision_never_changes() {
    const RELEASED: [[&str; 2]; TEMPLATE_REVISION as usize] = [[
        "ec29b6a1bc0ee9f137b174ebf4d79018",
        "6f80c73cb4c53f46faea87b5b110191d",
    ]];
    let first = member("a", 0);
    for (revision, released) in (1..).zip(RELEASED) {
        let hashes = [small(), full()].map(|group| {
            let context = Context {
                revision,
                ..context(&group)
            };
            template_hash(&context, template(&group, &first))
        });
        assert_eq!(hashes, released, "add a revision instead of changing {revision}");
    }
}

/// Nothing may choose it that chooses members: a Service would send it requests, a StatefulSet would take it
/// for its own.
#[test]
fn a_recovery_pod_is_not_selected_as_a_member() {
    let mut group = small();
    group.spec.bootstrap =
        serde_json::from_value(json!({"policy": "Recover", "dropLost": ["old"]})).expect("a policy");
    let pod = recovery_pod(&context(&group));
    let labels = &pod["metadata"]["labels"];
    assert_ne!(labels["app.kubernetes.io/name"], "orion");
    assert!(labels[names::MEMBER].is_null() && labels[names::ROLE].is_null());
    compare("recovery.yaml", &[pod]);
    let config = |group: &ReplicationGroup| -> Value {
        let objects = group_objects(&context(group), &[], 3).wanted;
        let config = objects.into_iter().find(|object| object["kind"] == "ConfigMap");
        config.expect("it is there")["data"]["recovery.yaml"].clone()
    };
    assert!(config(&group).is_string());
    group.status.get_or_insert_default().group_id = Some("x".into());
    assert!(config(&group).is_null(), "it has begun");
}

#[test]
fn a_budget_keeps_all_voters_but_one_and_lets_small_groups_be_drained() {
    let budget = |replicas: u32, voters: u32| {
        let mut group = small();
        group.spec.member_sets[0].replicas = replicas;
        let wanted = group_objects(&context(&group), &[], voters).wanted.into_iter();
        let mut budgets = wanted.filter(|object| object["kind"] == "PodDisruptionBudget");
        let spec = budgets.next()?["spec"].clone();
        Some((spec["minAvailable"].as_u64(), spec["maxUnavailable"].as_u64()))
    };
    assert_eq!(budget(3, 3), Some((Some(2), None)));
    assert_eq!(budget(5, 5), Some((Some(4), None)));
    assert_eq!(budget(3, 5), Some((Some(4), None)), "two of them still vote");
    assert_eq!(budget(1, 3), Some((Some(2), None)));
    for voters in 0..=2 {
        assert_eq!(budget(3, voters), Some((None, Some(1))), "{voters}");
    }
    assert_eq!(budget(1, 1), None);
}

#[test]
fn archive_settings_reach_the_nodes_and_defaults_change_nothing() {
    let member = member("a", 0);
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    let mut group = small();
    let before = restart_hash(&context(&group), node);
    group.spec.log = serde_json::from_value(json!({"archiveRetention": "10080m"})).expect("a valid setting");
    assert_eq!(restart_hash(&context(&group), node), before, "a week, as ever");
    group.spec.log = serde_json::from_value(json!({"archiveInterval": "2s", "archiveRetention": "90m"}))
        .expect("a valid setting");
    let text = config_text(&context(&group), node, &[]);
    let wanted = "archive:\n  interval_ms: 2000\n  retention_hours: 2\n";
    assert!(text.starts_with(wanted), "{text}");
}

#[test]
fn the_page_cache_of_a_pod_without_a_memory_limit_follows_its_request() {
    let mut group = small();
    let member = member(&group.spec.member_sets[0].name, 0);
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    for (limits, expected) in [(json!({}), Some("536870912")), (json!({"memory": "8Gi"}), None)] {
        let resources = json!({"requests": {"memory": "4Gi"}, "limits": limits});
        group.spec.member_sets[0].resources = serde_json::from_value(resources).expect("valid resources");
        let text = config_text(&context(&group), node, &[]);
        let size = text
            .lines()
            .find_map(|line| line.strip_prefix("page_cache_bytes: "));
        assert_eq!(size, expected);
    }
}

#[test]
fn cache_and_peer_settings_reach_the_nodes_by_a_restart() {
    let member = member("a", 0);
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    let mut group = small();
    let before = restart_hash(&context(&group), node);
    (group.spec.cache, group.spec.peers) = (Some(Default::default()), Some(Default::default()));
    assert_eq!(
        restart_hash(&context(&group), node),
        before,
        "nothing is requested"
    );
    group.spec.cache =
        serde_json::from_value(json!({"pageBytes": "1Gi", "diskBytes": "16Gi", "wakingBytes": 0}))
            .expect("a valid setting");
    group.spec.peers = serde_json::from_value(json!({"timeout": "3s"})).expect("a valid setting");
    let limits = json!({"cpuPercent": 0, "backgroundIoBytesPerSecond": "1Gi", "stuckThreads": 2});
    group.spec.limits = serde_json::from_value(limits).expect("a valid setting");
    assert_ne!(restart_hash(&context(&group), node), before);
    let text = config_text(&context(&group), node, &[]);
    for wanted in [
        "\n  cpu_percent: 0\n",
        "\n  background_io_bytes_per_second: 1073741824\n",
        "\n  stuck_threads: 2\n",
        "\npage_cache_bytes: 1073741824\n",
        "\ndisk_cache_bytes: 17179869184\n",
        "\nwaking_bytes: 0\n",
        "\n  peer_timeout_ms: 3000\n",
    ] {
        assert!(text.contains(wanted), "{text}");
    }
}

#[test]
fn certificates_of_cert_manager_are_rendered_as_before() {
    let mut group = small();
    group.spec.tls = serde_json::from_value(json!({
        "peers": "Required", "issuer": "CertManager", "issuerRef": {"name": "ours"}
    }))
    .expect("a valid setting");
    let wanted = |group: &ReplicationGroup| -> Vec<Value> {
        let wanted = group_objects(&context(group), &[], 3).wanted.into_iter();
        wanted.filter(|object| object["kind"] == "Certificate").collect()
    };
    compare("certificate.yaml", &wanted(&group));
    group.spec.tls.peers = TlsPolicy::Disabled;
    assert!(wanted(&group).is_empty(), "nobody needs one");
}

fn database() -> Database {
    serde_json::from_value(json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
        "metadata": {"name": "app", "namespace": "web", "uid": "5d0f5b6e-0000-4000-8000-000000000002"},
        "spec": {"groupRef": {"name": "main", "namespace": "prod"}}
    }))
    .expect("a database")
}

#[test]
fn a_protocol_opens_its_port_in_the_pods_the_client_services_and_the_policy() {
    let first = member("a", 0);
    let numbers = |ports: &Value, key: &str| {
        Value::from_iter(
            ports
                .as_array()
                .expect("ports")
                .iter()
                .map(|port| port[key].clone()),
        )
    };
    for (name, port) in [
        ("postgres", 5432),
        ("redis", 6379),
        ("mysql", 3306),
        ("grpc", 50051),
    ] {
        let mut group = small();
        group.spec.protocols = serde_json::from_value(json!({ name: true })).expect("protocols");
        let set = statefulset(&context(&group), template(&group, &first));
        let ports = &set["spec"]["template"]["spec"]["containers"][0]["ports"];
        assert_eq!(numbers(ports, "containerPort"), json!([8091, port, 8191]));
        assert_eq!(ports[1]["name"], name);
        let objects = group_objects(&context(&group), &[], 3).wanted;
        let spec = |kind: &str, name: &str| {
            let found = objects
                .iter()
                .find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
            &found.expect("it is rendered")["spec"]
        };
        for service in ["main", "main-rw", "main-ro"] {
            let ports = &spec("Service", service)["ports"];
            assert_eq!(numbers(ports, "port"), json!([8091, port]));
            assert_eq!(ports[1]["targetPort"], name);
        }
        let open = &spec("NetworkPolicy", "main")["ingress"][0]["ports"];
        assert_eq!(numbers(open, "port"), json!([8091, port]));
    }
}

#[test]
fn a_secret_has_a_url_for_each_protocol() {
    let urls = |authority, token| {
        let home = Home {
            group: "main",
            namespace: "prod",
            domain: "cluster.local",
            authority,
            own_service: Some("app"),
            protocols: Some(Protocols {
                postgres: true,
                postgres_dialect: None,
                redis: true,
                mysql: true,
                grpc: false,
                bolt: false,
                cql: false,
                aql: false,
            }),
        };
        let tokens = [TokenSecret {
            secret: "app-db",
            token,
        }];
        let objects = database_objects(&database(), home, "web.app", &tokens);
        ["DATABASE_URL", "MYSQL_URL", "REDIS_URL"].map(|key| {
            let data = objects.secrets[0]["data"][key].as_str().expect("it is there");
            String::from_utf8(STANDARD.decode(data).expect("base64")).expect("text")
        })
    };
    assert_eq!(
        urls(Some("PEM"), "a.b-_.c"),
        [
            "postgresql://orion:a.b-_.c@main.prod.svc:5432/web.app?sslmode=verify-full",
            "mysql://orion:a.b-_.c@main.prod.svc:3306/web.app",
            "rediss://web.app:a.b-_.c@main.prod.svc:6379"
        ]
    );
    for (token, password) in [("a.b.c", "a.b.c"), ("", "none"), ("@:/%+ ", "%40%3A%2F%25%2B%20")] {
        assert_eq!(
            urls(None, token),
            [
                format!("postgresql://orion:{password}@app.web.svc:5432/web.app?sslmode=disable"),
                format!("mysql://orion:{password}@app.web.svc:3306/web.app"),
                format!("redis://web.app:{password}@app.web.svc:6379")
            ]
        );
    }
}

#[test]
fn databases_are_rendered_as_before() {
    let database = database();
    let tokens = [TokenSecret {
        secret: "app-db",
        token: "a.b.c",
    }];
    let mut home = Home {
        group: "main",
        namespace: "prod",
        domain: "cluster.local",
        authority: None,
        own_service: Some("app"),
        protocols: None,
    };
    let objects = database_objects(&database, home, "web.app", &tokens);
    let all: Vec<Value> = objects.secrets.into_iter().chain(objects.service).collect();
    compare("database.yaml", &all);
    home.authority = Some("PEM");
    let secret = &database_objects(&database, home, "web.app", &tokens).secrets[0];
    let text = |key: &str| {
        let data = secret["data"][key].as_str().expect("it is there");
        String::from_utf8(STANDARD.decode(data).expect("base64")).expect("text")
    };
    assert_eq!(text("uri"), "https://main.prod.svc:8091/web.app/");
    assert_eq!((text("LIBSQL_URL"), text("ca.crt")), (text("uri"), "PEM".into()));
}

#[test]
fn nodes_that_speak_https_are_asked_so_and_have_the_names_of_their_services() {
    let mut group = small();
    let plain = statefulset(&context(&group), template(&group, &member("a", 0))).to_string();
    assert!(!plain.contains("HTTPS"));
    assert_eq!(certificate_names(&group, "cluster.local"), [names::PEER]);
    group.spec.tls.clients = ClientTls::Required;
    let set = statefulset(&context(&group), template(&group, &member("a", 0)));
    let container = &set["spec"]["template"]["spec"]["containers"][0];
    for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
        assert_eq!(container[probe]["httpGet"]["scheme"], "HTTPS", "{probe}");
    }
    let names = certificate_names(&group, "cluster.local");
    for name in [
        names::PEER,
        "main.prod.svc",
        "main-rw.prod.svc.cluster.local",
        "localhost",
    ] {
        assert!(names.iter().any(|known| known == name), "{name}: {names:?}");
    }
    let first = member("a", 0);
    let node = NodeConfig {
        member: &first,
        joins_as_voter: true,
    };
    let text = config_text(&context(&group), node, &[]);
    assert!(
        text.contains("http:\n  tls:\n    certificate: /var/run"),
        "{text}"
    );
}

#[test]
fn statefulsets_never_restart_or_delete_by_themselves() {
    for group in [small(), full()] {
        let name = member("a", 0);
        let object = statefulset(&context(&group), template(&group, &name));
        assert_eq!(object["spec"]["updateStrategy"]["type"], "OnDelete");
        let retention = &object["spec"]["persistentVolumeClaimRetentionPolicy"];
        assert_eq!(
            retention,
            &json!({"whenDeleted": "Retain", "whenScaled": "Retain"})
        );
    }
}

#[test]
fn pods_keep_to_the_restricted_profile() {
    for group in [small(), full()] {
        let name = member("a", 0);
        let object = statefulset(&context(&group), template(&group, &name));
        let pod = &object["spec"]["template"]["spec"];
        let container = &pod["containers"][0]["securityContext"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
        assert_eq!(container["allowPrivilegeEscalation"], false);
        assert_eq!(container["readOnlyRootFilesystem"], true);
        assert_eq!(container["capabilities"]["drop"], json!(["ALL"]));
    }
}

#[test]
fn a_set_can_leave_the_user_to_openshift() {
    let mut group = small();
    let own = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    group.spec.member_sets[0].pod.security_context = Some(own);
    let object = statefulset(&context(&group), template(&group, &member("a", 0))).to_string();
    assert!(object.contains("runAsNonRoot"), "{object}");
    for fixed in ["runAsUser", "runAsGroup", "fsGroup"] {
        assert!(!object.contains(fixed), "{fixed}");
    }
}

#[test]
fn each_load_balancer_is_asked_for_by_itself() {
    let balancers = |services: Value| {
        let mut group = small();
        group.spec.services = serde_json::from_value(services).expect("valid");
        let wanted = group_objects(&context(&group), &[], 3).wanted.into_iter();
        let chosen = wanted.filter(|object| object["spec"]["type"] == "LoadBalancer");
        json!(Vec::from_iter(chosen.map(|it| json!([
            it["metadata"]["name"],
            it["metadata"]["annotations"]
        ]))))
    };
    let mut services = json!({"type": "LoadBalancer", "annotations": {"host": "a"}});
    assert_eq!(balancers(services.clone()), json!([["main", {"host": "a"}]]));
    services["readOnly"] = json!({"type": "LoadBalancer", "annotations": {"host": "b"}});
    assert_eq!(
        balancers(services),
        json!([["main", {"host": "a"}], ["main-ro", {"host": "b"}]])
    );
}

#[test]
fn only_settings_that_need_a_restart_change_the_template() {
    let name = member("a", 0);
    let hash = |group: &ReplicationGroup| template_hash(&context(group), template(group, &name));
    let before = hash(&small());
    let harmless: [fn(&mut ReplicationGroup); 5] = [
        |group| group.spec.pod_disruption_budget = false,
        |group| group.spec.member_sets[0].replicas = 5,
        |group| group.spec.schedulable = false,
        |group| group.spec.member_sets[0].storage.size = "20Gi".into(),
        |group| group.spec.services.annotations = [("a".into(), "b".into())].into(),
    ];
    for change in harmless {
        let mut group = small();
        change(&mut group);
        assert_eq!(hash(&group), before);
    }
    let restarting: [fn(&mut ReplicationGroup); 3] = [
        |group| group.spec.image = Some("orion:2".into()),
        |group| group.spec.overlay.node_bytes = "1Gi".into(),
        |group| {
            group.metadata.annotations = Some([(names::RESTART.to_owned(), "now".to_owned())].into());
        },
    ];
    for change in restarting {
        let mut group = small();
        change(&mut group);
        assert_ne!(hash(&group), before);
    }
}
