//! Per-database signing keys, which allow the tokens of one Database to be revoked.
//!
//! The private keys are in a Secret next to the token Secret, and `plan::plan_keys` changes them step by
//! step. The public keys are in the group's catalog, from which all nodes read them, so no pod restarts.
//!
//! The Secret is deleted with its Database. If the data is retained, so are the public keys, and revoked
//! tokens stay invalid. An object that adopts the database gets a new key
//! ([`KeyStep::Replace`](crate::plan::KeyStep)).
//!
//! A Database that has moved gets its own key in the same way, because the private key of its former group
//! does not move with it.

use super::database::Reconciler;
use super::key_ring::KeyRing;
use super::nodes::Nodes;
use super::objects::Objects;
use super::rotation::{rotation_request, serves, times, unaware};
use super::{Error, observe, secrets, unix_now};
use crate::cache::ObjectKey;
use crate::metrics::Kind;
use crate::plan::{
    Behind, KeyStep, KeyTimes, KeysSeen, NextKey, Rotation, key_notice, keys_secret_name, moved_key_notice,
    plan_keys, recorded_id,
};
use crate::render::database_keys_secret;
use kube::{Resource, ResourceExt};
use orion_api::admin::{Database as DatabaseInfo, DatabaseState, TOKEN_KEYS_FORMAT, TokenKeys};
use orion_crds::ReplicationGroup;
use orion_crds::group::AuthMode;
use std::collections::BTreeMap;
use std::time::Duration;

/// While others are waited for.
const AGAIN: Duration = Duration::from_secs(1);

/// While a person is waited for, and within an overlap, whose length may be changed.
const AGAIN_LATER: Duration = Duration::from_secs(10);

/// What signs a Database's tokens, and how far another key is.
pub(super) struct OwnKeys {
    pub(super) ring: KeyRing,
    /// Version of their Secret; None: there is none yet.
    version: Option<u64>,
    /// The name of the key Secret, if a Secret with another owner has it.
    pub(super) foreign: Option<String>,
    seen: KeysSeen,
    times: KeyTimes,
}

impl OwnKeys {
    fn again(&self, now: i64) -> Option<Duration> {
        if self.foreign.is_some() {
            return Some(AGAIN_LATER);
        }
        let overlap_ends = match (&self.seen.next, self.seen.old) {
            (None, None) => return None,
            (None, Some(old)) => old.replaced_since?.saturating_add(self.times.overlap),
            (Some(_), _) => return Some(AGAIN),
        };
        let left = u64::try_from(overlap_ends.saturating_sub(now)).unwrap_or(0);
        Some(Duration::from_secs(left).clamp(AGAIN, AGAIN_LATER))
    }
}

/// Whether the group writes a format that has keys of databases.
fn knows_keys(group: &ReplicationGroup) -> bool {
    let level = group.status.as_ref().and_then(|status| status.format_version);
    level.is_some_and(|level| level >= TOKEN_KEYS_FORMAT)
}

impl Reconciler<'_> {
    /// None if the group requires no tokens, or has no key yet.
    pub(super) async fn see_keys(&self) -> Result<Option<OwnKeys>, Error> {
        let (Some(group), Some(key)) = (&self.group, &self.key) else {
            return Ok(None);
        };
        let name = keys_secret_name(self.database);
        let namespace = self.database.namespace().unwrap_or_default();
        let secret = secrets::read(self.shared, &ObjectKey::new(&namespace, &name)).await?;
        let (secret, foreign) = match secret {
            Some(secret) if secret.owner != self.database.metadata.uid => (None, Some(name)),
            secret => (secret, None),
        };
        let data = secret.as_ref().map(|secret| &secret.data);
        let trusted = self
            .actual()
            .map_or_else(TokenKeys::default, |actual| actual.token_keys.clone());
        let status = self.database.status.as_ref();
        let signed = status.and_then(|status| status.token_key_id.as_deref());
        let ring = KeyRing::of_database(data, key, &trusted, signed)?;
        let seen = self.keys_seen(group, &ring).await;
        let begins = seen.is_asked || seen.is_lost;
        let mut times = times(group);
        // Only a key of its own gets old: the group's is the group's business.
        times.lifetime = times.lifetime.filter(|_| ring.is_own());
        Ok(Some(OwnKeys {
            ring,
            version: secret.map(|secret| secret.version),
            foreign: foreign.filter(|_| begins),
            seen,
            times,
        }))
    }

    async fn keys_seen(&self, group: &ReplicationGroup, ring: &KeyRing) -> KeysSeen {
        let status = self.database.status.as_ref();
        let mut databases = Behind::default();
        if status.and_then(|status| status.token_key_id.as_ref()) != Some(&ring.key.public()) {
            let old = ring.old.as_ref().map(|(_, old)| *old);
            databases.add(serves(self.database, old), self.database.name_any());
        }
        let next = match &ring.next {
            Some((next, since)) => Some(NextKey {
                since: *since,
                nodes: self.unaware(group, &next.public()).await,
            }),
            None => None,
        };
        let asked = rotation_request(self.database);
        KeysSeen {
            since: ring.since,
            next,
            old: ring.old.as_ref().map(|(_, old)| *old),
            databases,
            is_asked: asked.is_some() && asked != ring.asked,
            is_lost: ring.is_lost(),
        }
    }

    /// The members that do not report that they trust this key of the database.
    async fn unaware(&self, group: &ReplicationGroup, key: &str) -> Behind {
        let found = observe::members(self.shared, group);
        let reported = match (group.name_any().parse(), self.actual()) {
            (Ok(name), Some(actual)) => {
                let access = (self.key.as_ref(), &self.transport);
                let nodes = Nodes::new(name, &found.pods, self.shared, access);
                nodes.keys_of(&actual.name).await
            }
            _ => BTreeMap::new(),
        };
        unaware(key, &found.members, &reported)
    }

    /// The state of the key rotation, for the status.
    pub(super) fn rotation(&self) -> Rotation {
        match (&self.group, &self.keys) {
            (Some(group), _) if group.spec.auth.mode == AuthMode::None => Rotation::NoTokens,
            (Some(group), Some(_)) if !knows_keys(group) => Rotation::OldFormat,
            (_, Some(keys)) => match &keys.foreign {
                Some(name) => Rotation::NameTaken(name.clone()),
                None => match keys.seen.rotation(&keys.times) {
                    Rotation::Done if !self.are_trusted(&keys.ring) => {
                        Rotation::UnderWay("the group still trusts the previous key".to_owned())
                    }
                    rotation => rotation,
                },
            },
            (_, None) => Rotation::UnderWay("the group has no signing key yet".to_owned()),
        }
    }

    /// Whether the group has these keys of the database and no others, as far as it has said.
    fn are_trusted(&self, ring: &KeyRing) -> bool {
        let both = ring.token_keys().zip(self.actual());
        both.is_none_or(|(desired, actual)| desired == actual.token_keys)
    }

    /// After a move, stores the former group's public keys in the Database's Secret of keys, together with a
    /// new key if the Database has none. Returns whether the Secret was written, or has to be read again.
    ///
    /// CRASH: this happens before the status records the new epoch, and before the group is told any keys.
    pub(super) async fn inherit_keys(&mut self) -> Result<bool, Error> {
        let Some(trusted) = self.arrival().map(|actual| actual.token_keys.clone()) else {
            return Ok(false);
        };
        let Some(keys) = self.keys.as_mut().filter(|keys| keys.foreign.is_none()) else {
            return Ok(false);
        };
        let is_lost = keys.ring.is_lost() && trusted.with_group;
        if !keys.ring.inherit(&trusted) && !is_lost {
            return Ok(false);
        }
        let writer = Objects::of(self.shared);
        let Some(version) = keys.version else {
            writer.create(&database_keys_secret(self.database, &[])).await?;
            return Ok(true);
        };
        if is_lost {
            self.shared.metrics.acts(Kind::Database, KeyStep::Replace.name());
            keys.ring
                .take(KeyStep::Replace, rotation_request(self.database), unix_now())?;
        }
        let wanted = database_keys_secret(self.database, &keys.ring.to_data());
        if writer.replace(&wanted, version).await? && is_lost {
            self.shared
                .events
                .publish(&self.database.object_ref(&()), [moved_key_notice()]);
        }
        Ok(true)
    }

    /// The database, if it has changed its group since the status was written.
    pub(super) fn arrival(&self) -> Option<&DatabaseInfo> {
        let status = self.database.status.as_ref();
        let known_epoch = status.and_then(|status| u64::try_from(status.epoch?).ok());
        self.own()
            .filter(|actual| actual.epoch.0 > known_epoch.unwrap_or(1))
    }

    /// The database, if the object's status records it and the object is not being deleted.
    fn own(&self) -> Option<&DatabaseInfo> {
        let is_own = |actual: &&DatabaseInfo| {
            recorded_id(self.database) == Some(actual.id)
                && !matches!(actual.state, DatabaseState::Dropped | DatabaseState::Released)
        };
        self.actual()
            .filter(is_own)
            .filter(|_| self.database.metadata.deletion_timestamp.is_none())
    }

    /// Takes the next rotation step if one is due. Returns when to reconcile for the following one.
    ///
    /// INVARIANT: the Secret is created only if none exists, and is replaced only at the version that was
    /// read, so no key that nodes trust is lost. Tested by
    /// `an_operator_that_dies_at_each_step_gives_one_database_one_key`.
    pub(super) async fn rotate(&mut self) -> Result<Option<Duration>, Error> {
        let may_change = self.own().is_some() && self.group.as_deref().is_some_and(knows_keys);
        let Some(mut keys) = self.keys.take().filter(|_| may_change) else {
            return Ok(None);
        };
        let now = unix_now();
        let step = plan_keys(&keys.seen, &keys.times, now).filter(|_| keys.foreign.is_none());
        let Some(step) = step else {
            return Ok(keys.again(now));
        };
        let writer = Objects::of(self.shared);
        let Some(version) = keys.version else {
            // Empty: what an object is made with, later writes do not take away (server-side apply).
            let empty = database_keys_secret(self.database, &[]);
            writer.create(&empty).await?;
            return Ok(Some(AGAIN));
        };
        tracing::info!(database = self.database.name_any(), ?step, "rotating token keys");
        self.shared.metrics.acts(Kind::Database, step.name());
        keys.ring.take(step, rotation_request(self.database), now)?;
        let wanted = database_keys_secret(self.database, &keys.ring.to_data());
        // If another writer was first, the next reconcile sees its version.
        if writer.replace(&wanted, version).await? {
            let database = self.database.object_ref(&());
            self.shared.events.publish(&database, key_notice(step));
        }
        Ok(Some(AGAIN))
    }
}
