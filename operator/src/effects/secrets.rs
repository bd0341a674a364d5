//! Reads the data of Secrets. Only their metadata is listed and watched. [`Secrets`] fetches the data by
//! name, once per resource version.

use super::clients::Transport;
use super::key_ring::{KeyRing, PUBLIC};
use super::objects::{Objects, owner};
use super::rotation::rotation_request;
use super::{Error, Shared, fleet_secrets, keys, renewal, unix_now, validity};
use crate::cache::{Caches, ObjectKey, owner_of, version};
use crate::names;
use crate::plan::{Certificates, Credentials};
use crate::render::{Context, TEMPLATE_REVISION, keys_secret, signer_secret};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use orion_api::PublicKey;
use orion_crds::ReplicationGroup;
use orion_crds::group::{AuthMode, Issuer, TlsPolicy};
use orion_crds::metadata::Metadata;
use orion_crds::reference::LocalRef;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

/// A Secret as it was read.
#[derive(Debug)]
pub(super) struct SecretSeen {
    pub(super) version: u64,
    /// Identity of its controller.
    pub(super) owner: Option<String>,
    /// The uids of all its owners.
    pub(super) owners: Vec<String>,
    /// The Certificate of cert-manager that it was made for.
    pub(super) certificate: Option<String>,
    /// Its labels and annotations.
    pub(super) metadata: Metadata,
    /// Its data, decoded.
    pub(super) data: BTreeMap<String, Vec<u8>>,
}

/// Secrets that were read.
#[derive(Default)]
pub(super) struct Secrets {
    read: Mutex<HashMap<ObjectKey, Arc<SecretSeen>>>,
}

impl Secrets {
    fn known(&self, key: &ObjectKey, version: u64) -> Option<Arc<SecretSeen>> {
        let read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        read.get(key).filter(|seen| seen.version == version).cloned()
    }

    /// Of Secrets that are gone nothing is kept.
    fn keep(&self, caches: &Caches, key: ObjectKey, seen: Arc<SecretSeen>) {
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        read.retain(|key, _| caches.secrets.entry(key).is_some());
        read.insert(key, seen);
    }

    fn forget(&self, key: &ObjectKey) {
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        read.remove(key);
    }
}

/// A Secret by its name; None where there is none.
pub(super) async fn read(shared: &Shared, key: &ObjectKey) -> Result<Option<Arc<SecretSeen>>, Error> {
    let Some(entry) = shared.caches.secrets.entry(key) else {
        shared.kept.secrets.forget(key);
        return Ok(None);
    };
    match shared.kept.secrets.known(key, entry.version) {
        Some(known) => Ok(Some(known)),
        None => ask(shared, key).await,
    }
}

pub(super) async fn ask(shared: &Shared, key: &ObjectKey) -> Result<Option<Arc<SecretSeen>>, Error> {
    let api = Api::<Secret>::namespaced(shared.client.clone(), &key.namespace);
    let Some(found) = api.get_opt(&key.name).await? else {
        return Ok(None);
    };
    let seen = Arc::new(SecretSeen {
        version: version(&found.metadata),
        owner: owner_of(&found.metadata),
        owners: Vec::from_iter(found.owner_references().iter().map(|owner| owner.uid.clone())),
        certificate: found.annotations().get(names::CERTIFICATE).cloned(),
        metadata: Metadata {
            labels: found.labels().clone(),
            annotations: found.annotations().clone(),
        },
        data: found
            .data
            .unwrap_or_default()
            .into_iter()
            .map(|(name, value)| (name, value.0))
            .collect(),
    });
    let kept = &shared.kept.secrets;
    kept.keep(&shared.caches, key.clone(), Arc::clone(&seen));
    Ok(Some(seen))
}

/// What came of a Secret that is made once.
enum Once {
    There(Arc<SecretSeen>),
    Missing,
    Foreign(String),
}

/// Creates a Secret unless it exists.
///
/// INVARIANT: an existing Secret is never overwritten here, even if the cache is stale. A different key would
/// invalidate all tokens. Tested by `a_key_is_made_once_whatever_the_cache_says`.
async fn once(
    shared: &Shared,
    group: &ReplicationGroup,
    key: &ObjectKey,
    make: impl FnOnce() -> Result<Value, Error>,
) -> Result<Once, Error> {
    let seen = match read(shared, key).await? {
        Some(seen) => Some(seen),
        // Nothing is made for what goes.
        None if group.metadata.deletion_timestamp.is_some() => None,
        None => {
            let wanted = make()?;
            debug_assert_eq!(owner(&wanted), group.metadata.uid);
            Objects::of(shared).create(&wanted).await?;
            ask(shared, key).await?
        }
    };
    Ok(match seen {
        None => Once::Missing,
        Some(seen) if seen.owner == group.metadata.uid => Once::There(seen),
        Some(_) => Once::Foreign(format!("Secret {}", key.name)),
    })
}

/// The group's signing key. None if the group requires no tokens, or has no key yet.
pub(super) async fn key_of(shared: &Shared, group: &ReplicationGroup) -> Result<Option<keys::Key>, Error> {
    if group.spec.auth.mode == AuthMode::None {
        return Ok(None);
    }
    let seen = read(shared, &named(group, "keys")).await?;
    let ring = seen.map(|seen| KeyRing::of_data(&seen.data)).transpose()?;
    Ok(ring.map(|ring| ring.key))
}

/// The key in `auth.keySecret`. None without that field, and while its Secret has no usable key, which
/// [`credentials`] reports.
pub(super) async fn key_of_user(
    shared: &Shared,
    group: &ReplicationGroup,
) -> Result<Option<keys::Key>, Error> {
    let Some(entry) = &group.spec.auth.key_secret else {
        return Ok(None);
    };
    let seen = read(
        shared,
        &ObjectKey::new(&group.namespace().unwrap_or_default(), &entry.name),
    )
    .await?;
    Ok(seen.and_then(|seen| keys::Key::of_data(&seen.data, &entry.key).ok()))
}

/// A Secret of the group's own.
pub(super) fn named(group: &ReplicationGroup, what: &str) -> ObjectKey {
    let name = format!("{}-{what}", group.name_any());
    ObjectKey::new(&group.namespace().unwrap_or_default(), &name)
}

/// What came of a group's own Secrets.
#[derive(Default)]
pub(super) struct Own {
    /// The keys, with the version of their Secret.
    pub(super) ring: Option<(KeyRing, u64)>,
    /// The same of its fleet.
    pub(super) fleet_ring: Option<(KeyRing, u64)>,
    /// The Secrets that have another owner.
    pub(super) foreign: Vec<String>,
    /// Why one cannot be made or used.
    pub(super) refused: Option<String>,
}

/// Creates the group's own Secrets in the first reconcile, and renews its certificates. A CA change pauses
/// unless all running nodes are ready (`all_ready`).
pub(super) async fn of_group(
    shared: &Shared,
    group: &ReplicationGroup,
    image: &str,
    all_ready: bool,
) -> Result<Own, Error> {
    let context = Context {
        group,
        image,
        public_keys: &[],
        domain: &shared.domain,
        revision: TEMPLATE_REVISION,
    };
    let mut foreign = Vec::new();
    let fleet_ring = fleet_secrets::keys(shared, group).await?;
    let of_user = key_of_user(shared, group).await?;
    let awaits_key = group.spec.auth.key_secret.is_some() && of_user.is_none();
    if awaits_key && read(shared, &named(group, "keys")).await?.is_none() {
        return Ok(Own::default());
    }
    let make_key = || {
        let mut ring = KeyRing::first(rotation_request(group), unix_now())?;
        if let Some(key) = fleet_ring
            .as_ref()
            .map(|(fleet, _)| fleet.key.clone())
            .or(of_user)
        {
            ring.key = key;
        }
        Ok(keys_secret(&context, &ring.to_data()))
    };
    let key = match once(shared, group, &named(group, "keys"), make_key).await? {
        Once::There(seen) => Some((KeyRing::of_data(&seen.data)?, seen.version)),
        Once::Missing => None,
        Once::Foreign(title) => {
            foreign.push(title);
            None
        }
    };
    if let Some(name) = context.signer_secret()
        && group.spec.auth.signing_key_secret.is_none()
        && !fleet_secrets::ensure_signer(shared, group).await?
    {
        let make = || Ok(signer_secret(&context, &name, &keys::Key::generate()?.to_pem()));
        if let Once::Foreign(title) = once(shared, group, &named(group, "signer"), make).await? {
            foreign.push(title);
        }
    }
    let mut own = Own {
        ring: key,
        fleet_ring,
        foreign,
        refused: None,
    };
    match renewal::certificates(shared, &context, all_ready).await {
        Ok(taken) => own.foreign.extend(taken),
        // Nodes are asked all the same.
        Err(error) => match error.of_secrets() {
            Some(why) => own.refused = Some(why),
            None => return Err(error),
        },
    }
    Ok(own)
}

/// What a Secret of the object store must hold, by the store's scheme.
fn store_keys(url: &str) -> &'static [&'static str] {
    match url.split_once(':').map(|(scheme, _)| scheme) {
        Some("s3") => &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        Some("gs") => &["GOOGLE_SERVICE_ACCOUNT_KEY"],
        Some("az") => &["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"],
        _ => &[],
    }
}

/// Whether the Secrets that the spec names are there and have what they must. Whether that is good the object
/// store says.
pub(super) async fn credentials(shared: &Shared, group: &ReplicationGroup) -> Credentials {
    let namespace = group.namespace().unwrap_or_default();
    let stores = [&group.spec.object_store]
        .into_iter()
        .chain(&group.spec.failover.witness);
    let spec = &group.spec;
    let root_key = spec.encryption.as_ref().map(|it| &it.key_secret);
    let entry = Vec::from_iter(root_key.map(|it| it.key.as_str()));
    let mut needed = Vec::new();
    for store in stores {
        needed.push((
            store.credentials_secret.as_ref().map(|it| &it.name),
            store_keys(&store.url),
        ));
        needed.push((
            store.ca_bundle_secret.as_ref().map(|it| &it.name),
            &["ca.crt"][..],
        ));
    }
    needed.push((root_key.map(|it| &it.name), &entry[..]));
    needed.push((
        spec.outbound.as_ref().map(|it| &it.ca_bundle_secret.name),
        &["ca.crt"],
    ));
    let certificate = spec.tls.client_certificate.as_ref();
    let issued = named(group, "clients").name;
    let certificate = certificate.map(|it| it.secret.as_ref().map_or(&issued, |secret| &secret.name));
    needed.push((certificate, &["tls.crt", "tls.key"]));
    for (name, keys) in needed {
        let Some(name) = name else { continue };
        if let Err(error) = holding(shared, &ObjectKey::new(&namespace, name), keys).await {
            return error.of_secret(name);
        }
    }
    for entry in [&spec.auth.key_secret, &spec.auth.signing_key_secret]
        .into_iter()
        .flatten()
    {
        match holding(shared, &ObjectKey::new(&namespace, &entry.name), &[&entry.key]).await {
            Err(error) => return error.of_secret(&entry.name),
            Ok(seen) if keys::Key::of_data(&seen.data, &entry.key).is_err() => {
                let why = format!(
                    "{} of the Secret {} is not a private key of `orion token keys`",
                    entry.key, entry.name
                );
                return Credentials::Invalid(why);
            }
            Ok(_) => {}
        }
    }
    Credentials::Valid
}

/// The keys of `auth.trustedKeys` for the nodes' configuration, and whether all their Secrets are valid.
///
/// INVARIANT: a key is dropped when its Secret is deleted or changed, but not when it is temporarily
/// unreadable. Tested by `external_keys_are_trusted_while_their_secrets_exist`.
pub(super) async fn trusted(
    shared: &Shared,
    group: &ReplicationGroup,
) -> Result<(Vec<String>, Credentials), Error> {
    let namespace = group.namespace().unwrap_or_default();
    let (mut keys, mut credentials) = (Vec::new(), Credentials::Valid);
    for LocalRef { name } in &group.spec.auth.trusted_keys {
        let Some(seen) = read(shared, &ObjectKey::new(&namespace, name)).await? else {
            credentials = Credentials::Missing(name.clone());
            continue;
        };
        let text = seen.data.get(PUBLIC).map(|text| String::from_utf8_lossy(text));
        match text.as_deref().map(PublicKey::parse) {
            Some(Ok(key)) => keys.push(key.to_base64()),
            Some(Err(why)) => {
                credentials = Credentials::Invalid(format!("{PUBLIC} of the Secret {name} is {why}"))
            }
            None => credentials = Credentials::Invalid(format!("the Secret {name} has no {PUBLIC}")),
        }
    }
    Ok((keys, credentials))
}

/// The Secret of the nodes' certificate: whose it is the spec says.
fn of_nodes(group: &ReplicationGroup) -> Option<ObjectKey> {
    match (&group.spec.tls.secret, group.spec.tls.issuer) {
        (Some(secret), Issuer::Secret) => {
            let namespace = group.namespace().unwrap_or_default();
            Some(ObjectKey::new(&namespace, &secret.name))
        }
        (_, Issuer::Operator | Issuer::CertManager) => Some(named(group, "peers")),
        _ => None,
    }
}

/// How the nodes of a group are spoken with.
pub(super) async fn transport(shared: &Shared, group: &ReplicationGroup) -> Result<Transport, Error> {
    if !group.serves_tls() {
        return Ok(Transport::Http);
    }
    let seen = match of_nodes(group) {
        Some(key) => read(shared, &key).await?,
        None => None,
    };
    let pem = seen.as_ref().and_then(|seen| seen.data.get("ca.crt"));
    Ok(pem.map_or(Transport::Unknown, |pem| Transport::https(pem)))
}

/// The private CAs that may have signed the certificate at `publicUrl`.
pub(super) async fn public_authority(
    shared: &Shared,
    group: &ReplicationGroup,
) -> Result<Option<String>, Error> {
    let mut all = Vec::from_iter(transport(shared, group).await?.authority().map(str::to_owned));
    let namespace = group.namespace().unwrap_or_default();
    let clients = group.spec.tls.client_certificate.as_ref().map(|certificate| {
        certificate
            .secret
            .as_ref()
            .map_or_else(|| named(group, "clients").name, |secret| secret.name.clone())
    });
    let outbound = group
        .spec
        .outbound
        .as_ref()
        .map(|outbound| outbound.ca_bundle_secret.name.clone());
    for name in clients.into_iter().chain(outbound) {
        let seen = read(shared, &ObjectKey::new(&namespace, &name)).await?;
        all.extend(seen.and_then(|seen| String::from_utf8(seen.data.get("ca.crt")?.clone()).ok()));
    }
    all.retain(|pem| !pem.trim().is_empty());
    Ok((!all.is_empty()).then(|| all.join("\n")))
}

/// The nodes' certificates.
pub(super) async fn certificates(shared: &Shared, group: &ReplicationGroup) -> Certificates {
    if group.spec.tls.peers == TlsPolicy::Disabled {
        return Certificates::Unwanted;
    }
    let Some(key) = of_nodes(group) else {
        return Certificates::Unknown;
    };
    let seen = match holding(shared, &key, &["ca.crt", "tls.crt", "tls.key"]).await {
        Ok(seen) => seen,
        Err(SecretError::Secret) => return Certificates::Missing(key.name),
        Err(SecretError::Key(why)) => return Certificates::Invalid(why),
        Err(SecretError::Answer) => return Certificates::Unknown,
    };
    let ends = ["ca.crt", "tls.crt"].map(|name| match validity::expires(&seen.data[name]) {
        Some(end) => Ok(end),
        None => Err(format!(
            "{name} of the Secret {} is not a valid certificate",
            key.name
        )),
    });
    match ends {
        [Ok(authority), Ok(certificate)] => Certificates::Until(authority.min(certificate)),
        [Err(why), _] | [_, Err(why)] => Certificates::Invalid(why),
    }
}

/// What is missing.
enum SecretError {
    Secret,
    /// And which, for people.
    Key(String),
    /// The Secret could not be read.
    Answer,
}

impl SecretError {
    fn of_secret(self, name: &str) -> Credentials {
        match self {
            SecretError::Secret => Credentials::Missing(name.to_owned()),
            SecretError::Key(why) => Credentials::Invalid(why),
            SecretError::Answer => Credentials::Unknown,
        }
    }
}

/// A Secret in which none of these keys is missing or empty.
async fn holding(shared: &Shared, key: &ObjectKey, wanted: &[&str]) -> Result<Arc<SecretSeen>, SecretError> {
    let seen = match read(shared, key).await {
        Ok(Some(seen)) => seen,
        Ok(None) => return Err(SecretError::Secret),
        Err(error) => {
            tracing::warn!(%error, secret = key.name, "a Secret could not be read");
            return Err(SecretError::Answer);
        }
    };
    let is_missing = |key: &&&str| seen.data.get(**key).is_none_or(Vec::is_empty);
    match wanted.iter().find(is_missing) {
        Some(missing) => Err(SecretError::Key(format!(
            "the Secret {} has no {missing}",
            key.name
        ))),
        None => Ok(seen),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Method, Request, Response};
    use kube::client::Body;
    use serde_json::json;

    /// Another key than any that is made.
    const THERE: &str = "of another replica";

    #[tokio::test]
    async fn a_key_is_made_once_whatever_the_cache_says() {
        let sent = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&sent);
        let server = tower::service_fn(move |request: Request<Body>| {
            log.lock().expect("no panic").push(request.method().clone());
            let (status, body) = match *request.method() {
                Method::POST => (
                    409,
                    json!({"kind": "Status", "code": 409, "reason": "AlreadyExists"}),
                ),
                _ => (
                    200,
                    json!({
                        "apiVersion": "v1", "kind": "Secret",
                        "metadata": {
                            "name": "main-keys", "namespace": "ns", "resourceVersion": "5",
                            "ownerReferences": [{"apiVersion": "v1", "kind": "x", "name": "x", "uid": "u", "controller": true}]
                        },
                        "data": {"token.key": k8s_openapi::ByteString(THERE.into())}
                    }),
                ),
            };
            let answer = Response::builder()
                .status(status)
                .body(Body::from(body.to_string().into_bytes()));
            futures::future::ready(Ok::<_, tower::BoxError>(answer.expect("an answer")))
        });
        // The caches have nothing of it yet.
        let shared = Shared::of_tests(kube::Client::new(server, "ns"));
        let group: ReplicationGroup = serde_json::from_value(json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup",
            "metadata": {"name": "main", "namespace": "ns", "uid": "u"},
            "spec": {"memberSets": [], "objectStore": {"url": "file:///x"}}
        }))
        .expect("a group");
        let context = Context {
            group: &group,
            image: "",
            public_keys: &[],
            domain: "cluster.local",
            revision: TEMPLATE_REVISION,
        };
        let make = || Ok(keys_secret(&context, &[("token.key", "fresh".to_owned())]));
        let actual = once(&shared, &group, &named(&group, "keys"), make)
            .await
            .expect("it is there");
        let Once::There(seen) = actual else {
            panic!("it is this group's")
        };
        assert_eq!(seen.data["token.key"], THERE.as_bytes());
        let sent = sent.lock().expect("no panic");
        let writes: Vec<&Method> = sent.iter().filter(|method| **method != Method::GET).collect();
        assert_eq!(writes, [Method::POST], "nothing is written over it");
    }
}
