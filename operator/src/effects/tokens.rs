//! The lifetime of the operator's tokens, and the Secrets of those that a group declares in `spec.tokens`.

use super::clients::Transport;
use super::group::Reconciler;
use super::home::has_quorum;
use super::{Error, fleet, secrets, unix_now};
use crate::cache::ObjectKey;
use crate::names;
use crate::render::{fleet_token_secret, token_secret};
use kube::ResourceExt;
use orion_crds::ReplicationGroup;
use orion_crds::database::Access;
use orion_crds::group::{AuthMode, GroupToken, TokenRole};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// LIMIT: at least ten minutes. Each Secret is rewritten every half lifetime, and a kubelet takes a minute or
/// two to deliver it to a pod.
pub(super) fn token_lifetime(group: &ReplicationGroup) -> Option<Duration> {
    let desired = group.spec.auth.token_lifetime.as_ref()?.std()?;
    Some(desired.max(Duration::from_secs(600)))
}

/// The expiry is constant for half a lifetime, so that a Secret is not rewritten in each reconcile.
pub(super) fn token_expiry(group: &ReplicationGroup) -> Option<i64> {
    let half = i64::try_from(token_lifetime(group)?.as_secs() / 2).unwrap_or(i64::MAX / 4);
    Some((unix_now() / half + 2).saturating_mul(half))
}

pub(super) fn access_claim(access: Access) -> &'static str {
    match access {
        Access::ReadOnly => "ro",
        Access::ReadWrite => "rw",
    }
}

fn claims(group: &ReplicationGroup, declared: &GroupToken) -> Value {
    let mut claims = match declared.role {
        TokenRole::Admin => json!({ "admin": true }),
        TokenRole::Provisioner => json!({ "provision": true, "db_prefix": declared.prefix, "p": {} }),
    };
    claims["a"] = json!(access_claim(declared.access));
    claims["sub"] = json!(declared.name);
    if let Some(expiry) = token_expiry(group) {
        claims["exp"] = json!(expiry);
    }
    claims
}

/// Who owns the Secrets of a group's tokens.
enum Keeper {
    /// The group itself.
    Group,
    /// All groups of its Fleet, because they declare the same tokens. This one writes them.
    Fleet(ObjectKey, Vec<Arc<ReplicationGroup>>),
    /// The same, but another group writes them.
    Other,
}

impl Reconciler<'_> {
    fn token_keeper(&self) -> Keeper {
        let is_managed = |group: &ReplicationGroup| group.labels().contains_key(names::MANAGED_BY_FLEET);
        if !is_managed(self.group) {
            return Keeper::Group;
        }
        let Some(fleet) = fleet::key_of(self.group) else {
            return Keeper::Other;
        };
        let mut groups = self.shared.caches.groups_in(&fleet);
        groups.retain(|group| is_managed(group) && group.metadata.deletion_timestamp.is_none());
        // Only a group that serves takes part in a rotation of the key.
        let writer = groups.iter().find(|group| has_quorum(group)).or(groups.first());
        match writer.is_some_and(|writer| writer.uid() == self.group.uid()) {
            true => Keeper::Fleet(fleet, groups),
            false => Keeper::Other,
        }
    }

    /// The Secrets of the declared tokens. While the CA is unknown, they stay as they are.
    pub(super) fn token_secrets(&self) -> Vec<Value> {
        let (group, context) = (self.group, self.context());
        let ring = self
            .ring
            .as_ref()
            .filter(|_| group.spec.auth.mode == AuthMode::Token);
        let declared = group
            .spec
            .tokens
            .iter()
            .filter(|_| !matches!(self.transport, Transport::Unknown));
        let secret = |declared| {
            let token = ring.map(|(ring, _)| ring.key.sign(&claims(group, declared)));
            token_secret(
                &context,
                declared,
                &token.unwrap_or_default(),
                self.transport.authority(),
            )
        };
        let own = declared.map(secret);
        match self.token_keeper() {
            Keeper::Group => own.collect(),
            Keeper::Fleet(fleet, groups) => {
                Vec::from_iter(own.map(|own| fleet_token_secret(&fleet, &groups, &own)))
            }
            Keeper::Other => Vec::new(),
        }
    }

    /// The Secrets of tokens that the spec no longer declares.
    pub(super) async fn undeclared_token_secrets(&self) -> Result<Vec<Value>, Error> {
        let mut unwanted = Vec::new();
        let keeper = self.token_keeper();
        let owner = match &keeper {
            Keeper::Group => self.group.uid(),
            Keeper::Fleet(fleet, _) => names::owner_id(None, Some(&fleet.name)),
            Keeper::Other => None,
        };
        let mut owned = owner.map_or_else(Vec::new, |owner| self.shared.caches.secrets.owned_by(&owner));
        owned.retain(|(key, _)| key.namespace == self.context().namespace());
        for (key, _) in owned {
            let is_declared = self
                .group
                .spec
                .tokens
                .iter()
                .any(|token| token.secret_name == key.name);
            let seen = secrets::read(self.shared, &key).await?;
            if !is_declared && seen.is_some_and(|seen| seen.metadata.labels.contains_key(names::TOKEN)) {
                let own = self.context().object("v1", "Secret", &key.name, json!({}));
                unwanted.push(match &keeper {
                    Keeper::Fleet(fleet, groups) => fleet_token_secret(fleet, groups, &own),
                    Keeper::Group | Keeper::Other => own,
                });
            }
        }
        Ok(unwanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_live_ten_minutes_at_least() {
        let seconds = |auth: serde_json::Value| {
            let spec = json!({"auth": auth, "memberSets": [], "objectStore": {"url": "s3://bucket"}});
            let group = ReplicationGroup::new("group", serde_json::from_value(spec).expect("a spec"));
            token_lifetime(&group).map(|lifetime| lifetime.as_secs())
        };
        assert_eq!(seconds(json!({})), None);
        assert_eq!(seconds(json!({"tokenLifetime": "0s"})), Some(600));
        assert_eq!(seconds(json!({"tokenLifetime": "1h"})), Some(3600));
    }
}
