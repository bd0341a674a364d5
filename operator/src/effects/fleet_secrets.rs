//! The Secrets that the groups of a fleet share: the token key, the key with which nodes sign tokens, and
//! with client TLS the CA.
//!
//! The key Secret holds the key that all groups are to sign with. Each group takes it over by an ordinary
//! rotation of its own Secret. All groups also trust the fleet's previous key and the keys that groups had
//! when they joined. They therefore trust the same keys, so a move adds none to a database and its Secret
//! stays the same.

use super::group::Reconciler;
use super::key_ring::KeyRing;
use super::objects::Objects;
use super::rotation::rotation_request;
use super::secrets::{SecretSeen, ask, key_of_user, named, read};
use super::{Error, Shared, unix_now};
use crate::cache::ObjectKey;
use crate::names;
use crate::plan::{KeyStep, OldKey, shares_authority};
use crate::render::fleet_secret;
use kube::ResourceExt;
use orion_crds::ReplicationGroup;
use serde_json::Value;
use std::sync::Arc;

/// The entry of the CA's Secret that names the group for which the CA was created.
pub(super) const FOUNDER: &str = "founder";

/// One of the Secrets, as one of the fleet's groups sees it.
pub(super) struct FleetSecret<'a> {
    shared: &'a Shared,
    group: &'a ReplicationGroup,
    fleet: ObjectKey,
    key: ObjectKey,
}

impl<'a> FleetSecret<'a> {
    /// None if the group is in no fleet.
    fn of(shared: &'a Shared, group: &'a ReplicationGroup, what: &str) -> Option<FleetSecret<'a>> {
        let fleet = super::fleet::key_of(group)?;
        let name = format!("{}-{what}", names::fleet_service(&fleet.name));
        Some(FleetSecret {
            key: ObjectKey::new(&fleet.namespace, &name),
            shared,
            group,
            fleet,
        })
    }

    /// None if the group has a CA of its own.
    pub(super) fn authority(shared: &'a Shared, group: &'a ReplicationGroup) -> Option<FleetSecret<'a>> {
        FleetSecret::of(shared, group, "authority").filter(|_| shares_authority(group))
    }

    pub(super) fn render(&self, files: &[(&str, String)]) -> Value {
        let owners = super::fleet::members_with(self.shared, &self.fleet, self.group);
        fleet_secret(&self.fleet, &owners, &self.key.name, files)
    }

    /// Reads the Secret, and makes the group one of its owners. Kubernetes deletes it with the last of them.
    pub(super) async fn read(&self) -> Result<Option<Arc<SecretSeen>>, Error> {
        let Some(seen) = read(self.shared, &self.key).await? else {
            return Ok(None);
        };
        if seen.owner != names::owner_id(None, Some(&self.fleet.name)) {
            return Err(Error::Keys(format!(
                "the Secret {} has another owner",
                self.key.name
            )));
        }
        if seen.owners.contains(&self.group.uid().unwrap_or_default()) {
            return Ok(Some(seen));
        }
        let wanted = self.render(&files_of(&seen));
        Objects::of(self.shared).replace(&wanted, seen.version).await?;
        ask(self.shared, &self.key).await
    }

    /// Creates the Secret unless another group was first, and returns it.
    async fn create(&self, files: &[(&str, String)]) -> Result<Option<Arc<SecretSeen>>, Error> {
        Objects::of(self.shared).create(&self.render(files)).await?;
        self.read().await
    }
}

fn files_of(seen: &SecretSeen) -> Vec<(&str, String)> {
    let files = seen.data.iter();
    Vec::from_iter(files.map(|(name, bytes)| (name.as_str(), String::from_utf8_lossy(bytes).into_owned())))
}

/// One of the group's own Secrets, unless it has another owner.
async fn own(
    shared: &Shared,
    group: &ReplicationGroup,
    what: &str,
) -> Result<Option<Arc<SecretSeen>>, Error> {
    let seen = read(shared, &named(group, what)).await?;
    Ok(seen.filter(|seen| seen.owner == group.metadata.uid))
}

/// The keys of the group's fleet, with the version of their Secret. A missing Secret is created with the
/// group's own key, so the tokens of a fleet's first group do not change.
pub(super) async fn keys(shared: &Shared, group: &ReplicationGroup) -> Result<Option<(KeyRing, u64)>, Error> {
    let Some(secret) = FleetSecret::of(shared, group, "keys") else {
        return Ok(None);
    };
    let seen = match secret.read().await? {
        Some(seen) => seen,
        None if group.metadata.deletion_timestamp.is_some() => return Ok(None),
        None => {
            let mut ring = KeyRing::first(rotation_request(group), unix_now())?;
            if let Some(own) = own(shared, group, "keys").await? {
                ring.key = KeyRing::of_data(&own.data)?.key;
            } else if group.spec.auth.key_secret.is_some() {
                let Some(key) = key_of_user(shared, group).await? else {
                    return Ok(None);
                };
                ring.key = key;
            }
            let created = secret.create(&ring.to_data()).await?;
            created.ok_or_else(|| Error::Keys(format!("the Secret {} is being created", secret.key.name)))?
        }
    };
    Ok(Some((KeyRing::of_data(&seen.data)?, seen.version)))
}

/// Creates the key with which the fleet's nodes sign tokens, unless it exists. Returns false outside a fleet.
pub(super) async fn ensure_signer(shared: &Shared, group: &ReplicationGroup) -> Result<bool, Error> {
    let Some(secret) = FleetSecret::of(shared, group, "signer") else {
        return Ok(false);
    };
    if secret.read().await?.is_none() && group.metadata.deletion_timestamp.is_none() {
        secret
            .create(&[(names::SIGNER_KEY, super::keys::Key::generate()?.to_pem())])
            .await?;
    }
    Ok(true)
}

/// Makes the CA of a fleet's first group the fleet's CA, so that its applications go on trusting it.
pub(super) async fn adopt_authority(shared: &Shared, group: &ReplicationGroup) -> Result<(), Error> {
    if let Some(secret) = FleetSecret::authority(shared, group)
        && secret.read().await?.is_none()
        && let Some(own) = own(shared, group, "authority").await?
    {
        let files = [files_of(&own), vec![(FOUNDER, group.name_any())]].concat();
        secret.create(&files).await?;
    }
    Ok(())
}

impl Reconciler<'_> {
    /// Updates the fleet's keys. `begins` says that the group is about to begin a rotation. Returns whether
    /// the Secret was due to be written.
    pub(super) async fn update_fleet_keys(&mut self, begins: bool) -> Result<bool, Error> {
        let Some(secret) = FleetSecret::of(self.shared, self.group, "keys") else {
            return Ok(false);
        };
        let (Some((fleet, version)), Some((own, _))) = (&mut self.fleet_ring, &self.ring) else {
            return Ok(false);
        };
        let (current, signer, request) = (fleet.key.public(), own.key.public(), rotation_request(self.group));
        let is_requested = request.is_some() && request != own.asked && request != fleet.asked;
        // Only the oldest group's key counts, or groups with different keys would replace it in turn.
        let oldest = self
            .shared
            .caches
            .groups_in(&secret.fleet)
            .first()
            .map(|group| group.uid());
        let of_user = match oldest == Some(self.group.uid()) {
            true => key_of_user(self.shared, self.group).await?,
            false => None,
        };
        let of_user = of_user.filter(|key| key.public() != current);
        if of_user.is_some() || (begins && (signer == current || is_requested)) {
            fleet.take(KeyStep::Replace, request, unix_now())?;
            fleet.key = of_user.unwrap_or_else(|| fleet.key.clone());
            fleet.old = Some((current, OldKey::default()));
        } else if !fleet.public().contains(&signer) && !fleet.inherited.contains(&signer) {
            fleet.inherited.push(signer);
        } else if fleet.old.is_some() && have_all_rotated(&secret, &current).await? {
            fleet.take(KeyStep::Forget, None, unix_now())?;
        } else {
            return Ok(false);
        }
        // If another group was first, the next reconcile sees its version.
        Objects::of(self.shared)
            .replace(&secret.render(&fleet.to_data()), *version)
            .await?;
        super::fleet::wake_groups(self.shared, &secret.fleet);
        Ok(true)
    }
}

/// Whether every group signs with this key, and has ended the overlap with its previous one.
async fn have_all_rotated(secret: &FleetSecret<'_>, key: &str) -> Result<bool, Error> {
    for group in secret.shared.caches.groups_in(&secret.fleet) {
        let seen = own(secret.shared, &group, "keys").await?;
        let ring = seen.and_then(|seen| KeyRing::of_data(&seen.data).ok());
        if ring.is_some_and(|ring| ring.public() != [key]) {
            return Ok(false);
        }
    }
    Ok(true)
}
