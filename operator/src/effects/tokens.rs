//! The lifetime of the operator's tokens, and the Secrets of those that a group declares in `spec.tokens`.

use super::clients::Transport;
use super::group::Reconciler;
use super::{Error, secrets, unix_now};
use crate::names;
use crate::render::token_secret;
use orion_crds::ReplicationGroup;
use orion_crds::database::Access;
use orion_crds::group::{AuthMode, GroupToken, TokenRole};
use serde_json::{Value, json};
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

impl Reconciler<'_> {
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
        declared.map(secret).collect()
    }

    /// The Secrets of tokens that the spec no longer declares.
    pub(super) async fn undeclared_token_secrets(&self) -> Result<Vec<Value>, Error> {
        let mut unwanted = Vec::new();
        for (key, _) in self
            .group
            .metadata
            .uid
            .iter()
            .flat_map(|uid| self.shared.caches.secrets.owned_by(uid))
            .collect::<Vec<_>>()
        {
            let is_declared = self
                .group
                .spec
                .tokens
                .iter()
                .any(|token| token.secret_name == key.name);
            let seen = secrets::read(self.shared, &key).await?;
            if !is_declared && seen.is_some_and(|seen| seen.metadata.labels.contains_key(names::TOKEN)) {
                unwanted.push(self.context().object("v1", "Secret", &key.name, json!({})));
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
