//! Tests that the operator renews peer certificates without restarting a pod.

use crate::stage::Stage;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, PostParams};
use kube::{Api, ResourceExt};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use orion_operator::plan::Lifetimes;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

const DAY: i64 = 86_400;

/// Long enough for the test to see each step by itself.
const OVERLAP: Lifetimes = Lifetimes {
    authority: 3650 * DAY,
    certificate: 90 * DAY,
    overlap: 2,
    early: 0,
};

/// What nodes have at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Version {
    roots: Vec<CertificateDer<'static>>,
    certificate: CertificateDer<'static>,
}

impl Version {
    fn of(secret: &Secret) -> Version {
        let data = secret.data.clone().unwrap_or_default();
        let all = |name: &str| -> Vec<CertificateDer<'static>> {
            let pem = CertificateDer::pem_slice_iter(&data[name].0);
            pem.collect::<Result<_, _>>().expect("certificates")
        };
        let key = rustls::pki_types::PrivateKeyDer::from_pem_slice(&data["tls.key"].0).expect("a key");
        let certificate = all("tls.crt").remove(0);
        // Both belong together, or no node takes them.
        rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![certificate.clone()], key)
            .expect("the key of this certificate");
        Version {
            roots: all("ca.crt"),
            certificate,
        }
    }

    /// Whether a node with this version trusts a node with the other.
    fn trusts(&self, other: &Version) -> bool {
        let mut roots = RootCertStore::empty();
        for root in &self.roots {
            roots.add(root.clone()).expect("an authority");
        }
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider)
            .build()
            .expect("roots");
        let name = "orion-peer".try_into().expect("a name");
        verifier
            .verify_server_cert(&other.certificate, &[], &name, &[], UnixTime::now())
            .is_ok()
    }
}

/// Remembers each version of the Secret that nodes mount.
fn watch(stage: &Stage) -> JoinHandle<Vec<Version>> {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    tokio::spawn(async move {
        let mut versions: Vec<Version> = Vec::new();
        let end = tokio::time::Instant::now() + Duration::from_secs(90);
        // The last one has one root again, another than at first.
        loop {
            if let Some(secret) = secrets.get_opt("main-peers").await.expect("the server answers") {
                let version = Version::of(&secret);
                if versions.last() != Some(&version) {
                    versions.push(version);
                }
            }
            if let [first, .., last] = versions.as_slice()
                && last.roots.len() == 1
                && last.roots != first.roots
            {
                return versions;
            }
            assert!(
                tokio::time::Instant::now() < end,
                "seen: {} versions",
                versions.len()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
}

/// An authority as the operator makes one, from so many days ago until in so many days.
pub fn authority(from: i64, until: i64) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params
        .distinguished_name
        .push(DnType::CommonName, "orion peers of main");
    live(&mut params, from, until);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    CertifiedIssuer::self_signed(params, key).expect("an authority")
}

fn live(params: &mut CertificateParams, from: i64, until: i64) {
    let day = |day: i64| {
        let second = Timestamp::now().as_second() + day * DAY;
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(u64::try_from(second).expect("after 1970"))
    };
    (params.not_before, params.not_after) = (day(from), day(until));
}

/// A certificate with its key, as PEM.
pub fn certificate(authority: &CertifiedIssuer<'static, KeyPair>, from: i64, until: i64) -> [String; 2] {
    let mut params = CertificateParams::new(vec!["orion-peer".to_owned()]).expect("a name");
    live(&mut params, from, until);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, authority).expect("signed");
    [certificate.pem(), key.serialize_pem()]
}

/// A Secret of the group's, as if the operator had made it.
async fn put(stage: &Stage, name: &str, data: serde_json::Value) {
    let group = stage.groups().get("main").await.expect("it is there");
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "stringData": data,
        "metadata": {"name": name, "ownerReferences": [{
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "name": "main",
            "uid": group.uid(), "controller": true, "blockOwnerDeletion": true
        }]}
    });
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let secret = serde_json::from_value(secret).expect("a Secret");
    secrets
        .create(&PostParams::default(), &secret)
        .await
        .expect("it is taken");
}

async fn secret(stage: &Stage, name: &str) -> Secret {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), &stage.namespace);
    secrets.get(name).await.expect("it is there")
}

/// Identities of all pods, none of which mounts the authority's key.
async fn pods(stage: &Stage) -> BTreeMap<String, String> {
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let found = pods
        .list(&ListParams::default())
        .await
        .expect("the server answers");
    for pod in &found {
        let volumes = serde_json::to_string(&pod.spec).expect("JSON");
        assert!(volumes.contains("main-peers"), "{volumes}");
        assert!(!volumes.contains("main-authority"), "{volumes}");
    }
    found
        .iter()
        .map(|pod| (pod.name_any(), pod.uid().unwrap_or_default()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_is_renewed_in_time_by_the_same_authority() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    let ours = authority(-100, 3000);
    let [old, key] = certificate(&ours, -61, 29);
    let made = json!({"ca.crt": ours.pem(), "ca.key": ours.key().serialize_pem()});
    put(&stage, "main-authority", made.clone()).await;
    put(
        &stage,
        "main-peers",
        json!({"ca.crt": ours.pem(), "tls.crt": old, "tls.key": key}),
    )
    .await;
    let before = Version::of(&secret(&stage, "main-peers").await);
    let _operator = stage.operator(Writes::limited(0));
    stage.group_is_ready(3).await;
    let after = Version::of(&secret(&stage, "main-peers").await);
    assert_ne!(after.certificate, before.certificate, "it was due");
    assert_eq!(after.roots, before.roots);
    assert!(before.trusts(&after) && after.trusts(&before));
    let kept = secret(&stage, "main-authority").await.data.unwrap_or_default();
    assert_eq!(
        kept["ca.key"].0,
        made["ca.key"].as_str().expect("text").as_bytes()
    );
    let (type_, yes) = (condition::CERTIFICATES_VALID, Status::True);
    let message = stage.group_has(type_, yes, reason::AS_WISHED).await;
    let status = stage.groups().get("main").await.expect("it is there").status;
    let until = status
        .and_then(|status| status.certificate_expires)
        .expect("it is reported");
    assert!(message.contains(&until), "{message}");
    let until: Timestamp = until.parse().expect("a time");
    let days = (until.as_second() - Timestamp::now().as_second()) / DAY;
    assert!((89..=90).contains(&days), "{days}");
}

/// From what is there before the operator comes to another authority.
async fn changes_the_authority(stage: &Stage) {
    let watching = watch(stage);
    let _operator = stage.operator_with(Writes::limited(0), OVERLAP);
    stage.group_is_ready(3).await;
    let before = pods(stage).await;
    let versions = watching.await.expect("no panic");
    let [first, trusted, signed, last] = versions.as_slice() else {
        panic!("{} versions", versions.len());
    };
    assert_eq!(trusted.certificate, first.certificate);
    assert_eq!(trusted.roots, signed.roots, "both are trusted");
    assert_eq!(trusted.roots.len(), 2);
    assert_ne!(signed.certificate, first.certificate);
    assert_eq!(last.certificate, signed.certificate);
    for pair in versions.windows(2) {
        assert!(pair[0].trusts(&pair[1]), "a late node trusts the others");
        assert!(pair[1].trusts(&pair[0]), "the others trust a late node");
    }
    assert!(!last.trusts(first), "the old authority is over");
    assert_eq!(pods(stage).await, before, "no pod was restarted");
    let (type_, yes) = (condition::CERTIFICATES_VALID, Status::True);
    stage.group_has(type_, yes, reason::AS_WISHED).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_is_renewed_by_overlap_and_no_pod_restarts() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    let old = authority(-70, 30);
    let [shown, key] = certificate(&old, -10, 29);
    let made = json!({"ca.crt": old.pem(), "ca.key": old.key().serialize_pem()});
    put(&stage, "main-authority", made).await;
    put(
        &stage,
        "main-peers",
        json!({"ca.crt": old.pem(), "tls.crt": shown, "tls.key": key}),
    )
    .await;
    changes_the_authority(&stage).await;
}

/// Operators before this one kept no key of an authority.
#[tokio::test(flavor = "multi_thread")]
async fn a_group_without_an_authority_gets_one_and_no_pod_restarts() {
    let stage = Stage::new().await;
    stage.make_group(3).await;
    let old = authority(-100, 700_000);
    let [shown, key] = certificate(&old, -100, 700_000);
    put(
        &stage,
        "main-peers",
        json!({"ca.crt": old.pem(), "tls.crt": shown, "tls.key": key}),
    )
    .await;
    changes_the_authority(&stage).await;
}
