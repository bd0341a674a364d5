//! Admission cases for ReplicationGroup.

use super::{Case, Kind};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

const SETS: &str = "memberSets: replicas of all Voter sets together must be 1, 3, 5 or 7";
const REGIONS: &str =
    "mode: needs home.region and a location.region in every member set; without regions use Manual";
const HOME: &str = "mode: with this mode every Voter set must have location.region equal to home.region";
const CLOUDS: &str = "mode DualCloudQuorum: no cloud may hold half of the voters, so a third cloud needs at least a small Voter set";
const CLOUD: &str = "mode DualCloudQuorum: needs location.cloud in every member set";
const NAME: &str = "name: must have at most 30 characters and not end in -rw, -ro or -peers, because Pod and Service names are derived from it";
const LABEL: &str =
    "name: must begin with a letter and contain no dots, because the group's Service has the same name";
const STORE: &str =
    "objectStore: set exactly one of credentialsSecret and workloadIdentity (neither for file://)";
const TLS_STAYS: &str = "tls: peers, issuer and issuerRef cannot change, because nodes would not trust each other during the change; create a new group";
const TLS: &str =
    "tls: set issuerRef if and only if issuer is CertManager, and secret if and only if issuer is Secret";

fn set(name: &str, replicas: u32) -> Value {
    json!({"name": name, "replicas": replicas, "storage": {"size": "10Gi"}})
}

fn voters(name: &str, replicas: u32, cloud: &str, region: &str) -> Value {
    let location = json!({"cloud": cloud, "region": region});
    json!({"name": name, "replicas": replicas, "storage": {"size": "10Gi"}, "location": location})
}

async fn kind() -> Kind {
    let spec = json!({
        "memberSets": [set("a", 3)],
        "objectStore": {"url": "s3://bucket/prefix", "credentialsSecret": {"name": "s3"}}
    });
    Kind::installed("ReplicationGroup", "replicationgroups", spec).await
}

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

#[tokio::test]
async fn groups_are_accepted_or_refused_with_a_message() {
    let with_sets = |sets: Value| spec(json!({ "memberSets": sets }));
    let store = |store: Value| spec(json!({ "objectStore": store }));
    let of_mode =
        |mode: &str, sets: Value| spec(json!({"mode": mode, "home": {"region": "eu"}, "memberSets": sets}));
    let cache = |cache: Value| spec(json!({ "cache": cache }));
    let peers = |timeout: &str| spec(json!({"peers": {"timeout": timeout}}));
    let reader = json!({"name": "r", "role": "ReadReplica", "replicas": 2, "storage": {"size": 1073741824}});
    let witness = |mut store: Value| {
        store["credentialsSecret"] = json!({"name": "witness"});
        spec(
            json!({"durability": "Standby", "timings": "World", "failover": {"remoteStandby": {"name": "dr"}, "witness": store}}),
        )
    };
    let cases: Vec<Case> = vec![
        (json!({}), None),
        (witness(json!({"url": "s3://third"})), None),
        (witness(json!({"url": "gs://bucket/prefix"})), None),
        (
            witness(json!({"url": "s3://bucket/prefix", "endpoint": "https://other.example"})),
            None,
        ),
        (
            witness(json!({"url": "s3://bucket/other"})),
            Some("shares a bucket"),
        ),
        (
            spec(json!({"insights": {"sampleRate": 0.25}, "mcp": {"allowWrites": true}})),
            None,
        ),
        (
            spec(json!({"protocols": {"postgres": true}, "buckets": {}})),
            None,
        ),
        (spec(json!({"protocols": {"redis": "yes"}})), Some("boolean")),
        (
            spec(json!({"buckets": {"peerUrls": ["http://eu.prod.svc:8091/", "https://db.example.com"]}})),
            None,
        ),
        (
            spec(json!({"buckets": {"peerUrls": ["eu.prod.svc:8091"]}})),
            Some("peerUrls: each must be"),
        ),
        (spec(json!({"insights": {"sampleRate": 1.5}})), Some("sampleRate")),
        (
            spec(json!({"traces": {"endpoint": "https://otel.monitoring:4318/otlp", "sampleRate": 1}})),
            None,
        ),
        (spec(json!({"traces": {"endpoint": "http://[::1]:4318"}})), None),
        (
            spec(json!({"traces": {"endpoint": "otel:4318"}})),
            Some("must be an http:// or https:// URL"),
        ),
        (
            spec(
                json!({"overlay": {"databaseBytes": "8Mi", "nodeBytes": 8388608}, "limits": {"databaseSize": "64Ki"}}),
            ),
            None,
        ),
        (
            spec(json!({"overlay": {"databaseBytes": "4Mi"}})),
            Some("at least 8Mi"),
        ),
        (
            spec(json!({"overlay": {"databaseBytes": "1Gi"}})),
            Some("at least overlay.databaseBytes"),
        ),
        (
            spec(json!({"limits": {"databaseSize": "500m"}})),
            Some("at least 64Ki"),
        ),
        (store(json!({"endpoint": "http://minio:9000"})), None),
        (store(json!({"endpoint": "http://[fd00::1]:65535/s3"})), None),
        (
            store(json!({"endpoint": "https://minio:port"})),
            Some("write https://host"),
        ),
        (
            store(json!({"endpoint": "https://minio:65536"})),
            Some("write https://host"),
        ),
        (
            store(json!({"url": "s3://bucket/a#b"})),
            Some("must not contain a password"),
        ),
        (
            store(json!({"url": "s3://key:secret@bucket/a"})),
            Some("must not contain a password"),
        ),
        (
            store(json!({"endpoint": "minio:9000"})),
            Some("write https://host"),
        ),
        (store(json!({"url": "s3://bucket/a.b/"})), None),
        (
            store(json!({"url": "s3://bucket/a//b"})),
            Some("no part of the prefix may be empty"),
        ),
        (
            store(json!({"url": "s3://bucket/a/../b"})),
            Some("no part of the prefix may be empty"),
        ),
        (with_sets(json!([set("a", 1)])), None),
        (with_sets(json!([set("a", 2), set("b", 1), reader])), None),
        (with_sets(json!([set("a", 2)])), Some(SETS)),
        (with_sets(json!([set("a", 0)])), Some(SETS)),
        (with_sets(json!([set("a", 9)])), Some(SETS)),
        (with_sets(json!([set("a", 16)])), Some("less than or equal to 15")),
        (with_sets(json!([])), Some("at least 1 items")),
        (
            with_sets(json!([set("a", 3), set("a", 0)])),
            Some("Duplicate value"),
        ),
        (
            with_sets(json!([set("A", 3)])),
            Some("must begin with a letter and contain only a to z and 0 to 9 (no dash)"),
        ),
        (
            with_sets(json!([{"name": "a", "replicas": 3, "storage": {"size": "big"}}])),
            Some("must be a quantity such as 10Gi"),
        ),
        (
            with_sets(json!([{
                "name": "a", "replicas": 3, "storage": {"size": "1Gi"}, "resources": {"limits": {"cpu": "two"}}
            }])),
            Some("should match"),
        ),
        (
            with_sets(json!([{"name": "a", "replicas": 3, "role": "Leader", "storage": {"size": "1Gi"}}])),
            Some("Unsupported value: \"Leader\""),
        ),
        (
            with_sets(json!([{"name": "a", "replicas": 3}])),
            Some("storage: Required value"),
        ),
        (of_mode("SingleRegion", json!([voters("a", 3, "x", "eu")])), None),
        (
            of_mode("SingleRegion", json!([voters("a", 3, "x", "us")])),
            Some(HOME),
        ),
        (
            of_mode(
                "RegionalPrimary",
                json!([voters("a", 1, "x", "eu"), voters("b", 2, "x", "us")]),
            ),
            Some(HOME),
        ),
        (
            of_mode("ReadGlobalWriteHome", json!([set("a", 3)])),
            Some(REGIONS),
        ),
        (spec(json!({"mode": "FollowTheTenant"})), Some(REGIONS)),
        (
            of_mode(
                "DualCloudQuorum",
                json!([
                    voters("a", 2, "x", "eu"),
                    voters("b", 2, "y", "eu"),
                    voters("c", 1, "z", "eu")
                ]),
            ),
            None,
        ),
        (
            of_mode(
                "DualCloudQuorum",
                json!([voters("a", 2, "x", "eu"), voters("b", 1, "y", "eu")]),
            ),
            Some(CLOUDS),
        ),
        (
            of_mode(
                "DualCloudQuorum",
                json!([{"name": "a", "replicas": 3, "storage": {"size": "1Gi"}, "location": {"region": "eu"}}]),
            ),
            Some(CLOUD),
        ),
        (
            spec(json!({"mode": "Anywhere"})),
            Some("Unsupported value: \"Anywhere\""),
        ),
        (
            store(
                json!({"url": "gs://bucket", "credentialsSecret": null, "workloadIdentity": {"serviceAccountName": "x"}}),
            ),
            None,
        ),
        (
            store(json!({"url": "file:///shared", "credentialsSecret": null})),
            None,
        ),
        (store(json!({"credentialsSecret": null})), Some(STORE)),
        (
            store(json!({"workloadIdentity": {"serviceAccountName": "x"}})),
            Some(STORE),
        ),
        (store(json!({"url": "file:///shared"})), Some(STORE)),
        (
            store(json!({"url": "http://bucket"})),
            Some("write s3://bucket/prefix"),
        ),
        (
            json!({"metadata": {"name": "a-name-of-thirty-one-characters"}}),
            Some(NAME),
        ),
        (json!({"metadata": {"name": "my.group"}}), Some(LABEL)),
        (json!({"metadata": {"name": "1st"}}), Some(LABEL)),
        (json!({"metadata": {"name": "one-rw"}}), Some(NAME)),
        (json!({"metadata": {"name": "one-peers"}}), Some(NAME)),
        (spec(json!({"tls": {}})), None),
        (spec(json!({"tls": {"clients": "Required"}})), None),
        (
            spec(json!({"tls": {"peers": "Disabled", "clients": "Required"}})),
            Some("tls: clients: Required needs peers: Required"),
        ),
        (spec(json!({"tls": {"issuer": "CertManager"}})), Some(TLS)),
        (spec(json!({"tls": {"issuerRef": {"name": "x"}}})), Some(TLS)),
        (
            spec(json!({"tls": {"issuer": "CertManager", "issuerRef": {"name": "x"}}})),
            None,
        ),
        (
            spec(json!({"tls": {"issuer": "Secret", "secret": {"name": "x"}}})),
            None,
        ),
        (
            spec(json!({"tls": {"issuer": "Secret", "issuerRef": {"name": "x"}}})),
            Some(TLS),
        ),
        (
            spec(json!({"failover": {"promoteAfter": "half an hour"}})),
            Some("failover.promoteAfter"),
        ),
        (
            spec(json!({"limits": {"databases": 0}})),
            Some("limits.databases"),
        ),
        (
            spec(json!({"overlay": {"nodeBytes": "lots"}})),
            Some("overlay.nodeBytes"),
        ),
        (
            store(
                json!({"url": "az://container", "credentialsSecret": null, "workloadIdentity": {"serviceAccountName": "x"}}),
            ),
            Some("to name the account"),
        ),
        (
            store(json!({
                "url": "az://container", "endpoint": "https://a.blob.core.windows.net",
                "credentialsSecret": null, "workloadIdentity": {"serviceAccountName": "x"}
            })),
            None,
        ),
        (
            cache(json!({"pageBytes": 1048576, "diskBytes": 0, "wakingBytes": 0})),
            None,
        ),
        (cache(json!({"pageBytes": "64Gi", "wakingBytes": "2Gi"})), None),
        (cache(json!({"pageBytes": "500m"})), Some("at least 1Mi")),
        (cache(json!({"wakingBytes": "4Gi"})), Some("at most 2Gi")),
        (peers("100ms"), None),
        (peers("5s"), None),
        (peers("99ms"), Some("from 100ms to 5s")),
        (peers("5.1s"), Some("from 100ms to 5s")),
        (peers("soon"), Some("peers.timeout")),
    ];
    kind().await.check_creation(&cases).await;
}

#[tokio::test]
async fn defaults_are_filled_in_by_the_server() {
    let made = kind().await.create(&json!({})).await;
    let spec = &made["spec"];
    assert_eq!(spec["mode"], "Manual");
    assert_eq!(
        spec["tls"],
        json!({"issuer": "Operator", "peers": "Required", "clients": "Disabled"})
    );
    assert_eq!(spec["auth"], json!({"mode": "Token", "rotationOverlap": "24h"}));
    assert_eq!(
        spec["overlay"],
        json!({"databaseBytes": "64Mi", "nodeBytes": "512Mi"})
    );
    assert_eq!(spec["memberSets"][0]["pod"]["terminationGracePeriodSeconds"], 60);
    assert_eq!(spec["podDisruptionBudget"], true);
    assert_eq!(spec["deletionPolicy"], "Retain");
    let typed: orion_crds::ReplicationGroup =
        serde_json::from_value(made.clone()).expect("the type reads it");
    assert_eq!(
        serde_json::to_value(&typed.spec).expect("a spec is JSON"),
        *spec,
        "the types know no other defaults than the server"
    );
}

#[tokio::test]
async fn immutable_fields_cannot_change() {
    let kind = kind().await;
    kind.create(&json!({"metadata": {"name": "plain"}})).await;
    let of_a = |change: Value| {
        let mut set = set("a", 3);
        for (key, value) in change.as_object().expect("a map") {
            set[key] = value.clone();
        }
        spec(json!({ "memberSets": [set] }))
    };
    let cases: Vec<Case> = vec![
        (of_a(json!({"replicas": 5})), None),
        (of_a(json!({"storage": {"size": "20Gi"}})), None),
        (of_a(json!({"storage": {"size": "10240Mi"}})), None),
        (of_a(json!({"storage": {"size": 20_000_000_000u64}})), None),
        (
            of_a(json!({"storage": {"size": 1024}})),
            Some("storage.size: may only grow"),
        ),
        (
            of_a(json!({"storage": {"size": "9Gi"}})),
            Some("storage.size: may only grow"),
        ),
        (
            of_a(json!({"storage": {"size": "big"}})),
            Some("must be a quantity such as 10Gi"),
        ),
        (
            of_a(json!({"storage": {"size": "10Gi", "storageClassName": "fast"}})),
            Some("storageClassName: cannot change; add a set with the new class, then remove this one"),
        ),
        (
            spec(
                json!({"memberSets": [{"name": "a", "replicas": 0, "role": "Learner", "storage": {"size": "10Gi"}}, set("b", 3)]}),
            ),
            Some("role: cannot change; add a set with the new role, then remove this one"),
        ),
        (spec(json!({"memberSets": [set("b", 3)]})), None),
        (
            spec(json!({"objectStore": {"url": "s3://other"}})),
            Some("objectStore.url: cannot change; create a group at the new URL and move the databases"),
        ),
        (
            spec(json!({"bootstrap": {"policy": "Recover", "dropLost": ["app"]}})),
            None,
        ),
        (
            spec(json!({"bootstrap": {"dropLost": ["app"]}})),
            Some("bootstrap: dropLost needs policy Recover"),
        ),
        (
            spec(json!({"tls": {"issuer": "CertManager", "issuerRef": {"name": "x"}}})),
            Some(TLS_STAYS),
        ),
        (
            spec(json!({"tls": {"issuer": "Secret", "secret": {"name": "x"}}})),
            Some(TLS_STAYS),
        ),
        (spec(json!({"tls": {"peers": "Disabled"}})), Some(TLS_STAYS)),
        (
            spec(json!({"tls": {"clients": "Required"}})),
            Some("tls: clients cannot change"),
        ),
        (
            spec(json!({"auth": {"mode": "None"}})),
            Some("auth: mode cannot change"),
        ),
        (spec(json!({"auth": {"tokenLifetime": "1h"}})), None),
    ];
    kind.check_change("plain", &cases).await;
}

#[tokio::test]
async fn bootstrap_cannot_change_once_the_group_exists() {
    let kind = kind().await;
    kind.create(&json!({})).await;
    let status = json!({"status": {"groupId": "67e55044-10b1-426f-9247-bb680e5fe0c8"}});
    let written = kind
        .api
        .patch_status("one", &PatchParams::default(), &Patch::Merge(&status))
        .await;
    written.expect("the status is taken");
    let refusal = "bootstrap: cannot change once the group exists, except to RecoverOrCreate and from there to New; create a new group";
    let cases: Vec<Case> = vec![
        (spec(json!({"bootstrap": {"policy": "Recover"}})), Some(refusal)),
        (spec(json!({"bootstrap": {"policy": "RecoverOrCreate"}})), None),
        (spec(json!({"schedulable": false})), None),
    ];
    kind.check_change("one", &cases).await;
}

#[tokio::test]
async fn client_tls_is_turned_on_by_way_of_optional() {
    let kind = kind().await;
    let clients = |clients: &str| spec(json!({"tls": {"clients": clients}}));
    kind.create(&json!({})).await;
    kind.check_change("one", &[(clients("Optional"), None)]).await;
    let parameters = PatchParams::default();
    kind.api
        .patch("one", &parameters, &Patch::Merge(clients("Optional")))
        .await
        .expect("it is taken");
    let early = [
        (clients("Required"), Some("wait until the group is Ready")),
        (clients("Disabled"), None),
    ];
    kind.check_change("one", &early).await;
    let status = Patch::Merge(json!({"status": {"servesTls": true}}));
    kind.api
        .patch_status("one", &parameters, &status)
        .await
        .expect("the status is taken");
    kind.check_change("one", &[(clients("Required"), None)]).await;
}

#[tokio::test]
async fn the_fields_for_outside_access_are_checked() {
    let standby =
        json!({"name": "dr", "url": "https://dr.example.com", "tokenSecret": {"name": "dr", "key": "token"}});
    let token = |role: &str, secret: &str| {
        spec(json!({"tokens": [{"name": "t", "role": role, "secretName": secret}]}))
    };
    let cases: Vec<Case> = vec![
        (
            spec(json!({"publicUrl": "db.example.com"})),
            Some("publicUrl: must be"),
        ),
        (
            spec(json!({"failover": {"remoteStandby": standby}})),
            Some("needs publicUrl"),
        ),
        (
            spec(json!({"failover": {"remoteStandby": standby}, "publicUrl": "https://db.example.com"})),
            None,
        ),
        (token("Admin", "backup"), None),
        (token("Admin", "main-keys"), Some("like the group's own Secrets")),
        (token("Provisioner", "sign-up"), Some("set prefix if and only if")),
        (
            spec(json!({"tls": {"clientCertificate": {"secret": {"name": "web"}}}})),
            Some("needs clients: Optional or Required"),
        ),
        (
            spec(json!({"inheritedMetadata": {"labels": {"orion-db.dev/group": "x"}}})),
            Some("reserved for the operator"),
        ),
        (
            spec(json!({"bootstrap": {"policy": "RecoverOrCreate", "force": true}})),
            Some("force needs policy Recover"),
        ),
        (
            spec(json!({"config": {"log": {"filter": "debug"}}, "env": [{"name": "A", "value": "b"}]})),
            None,
        ),
    ];
    kind().await.check_creation(&cases).await;
}
