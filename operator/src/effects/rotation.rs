//! Rotates a group's token signing keys by writing the steps of `plan::plan_keys` to the key Secret. Nodes
//! reload the public keys from their configuration while they run, so no pod restarts.

use super::group::Reconciler;
use super::key_ring::KeyRing;
use super::nodes::NodeReports;
use super::{Error, Shared, secrets, unix_now};
use crate::cache::{ObjectKey, Target};
use crate::metrics::Kind;
use crate::names::{MemberName, ROTATE_TOKEN};
use crate::plan::{Behind, KeyStep, KeyTimes, KeysSeen, MemberSeen, NextKey, OldKey, key_notice, plan_keys};
use crate::render::keys_secret;
use kube::ResourceExt;
use orion_crds::condition::find;
use orion_crds::database::{Phase, condition, reason};
use orion_crds::group::AuthMode;
use orion_crds::{Database, Duration, ReplicationGroup};
use std::collections::BTreeMap;
use std::time::Instant;

/// How many Databases one reconcile queues for new tokens. They are rate-limited, and the next reconcile
/// queues more.
const WOKEN_MAX: usize = 200;

/// The shortest life of a key, in seconds: all Secrets are written at its end.
const LIFETIME_MIN: i64 = 3600;

/// The rotation annotation of a group or a Database. Any new value requests a rotation.
pub(super) fn rotation_request(object: &impl ResourceExt) -> Option<String> {
    object.annotations().get(ROTATE_TOKEN).cloned()
}

/// The state of the keys, and of the nodes and Databases that need them. None if the group requires no
/// tokens.
pub(super) fn observe(
    shared: &Shared,
    group: &ReplicationGroup,
    ring: Option<&KeyRing>,
    members: &BTreeMap<MemberName, MemberSeen>,
    reported: &NodeReports,
) -> Option<KeysSeen> {
    let ring = ring.filter(|_| group.spec.auth.mode == AuthMode::Token)?;
    let (mut databases, old) = (Behind::default(), ring.old.as_ref().map(|(_, old)| *old));
    for (key, database) in unsigned(shared, group, ring) {
        databases.add(is_waited_for(shared, &key, &database, old), key);
    }
    let next = ring.next.as_ref().map(|(next, since)| NextKey {
        since: *since,
        nodes: unaware(&next.public(), members, &reported.keys),
    });
    let asked = rotation_request(group);
    Some(KeysSeen {
        since: ring.since,
        next,
        old,
        databases,
        is_asked: asked.is_some() && asked != ring.asked && group.spec.auth.key_secret.is_none(),
        is_lost: false,
    })
}

/// The members that do not report that they trust a key. A pod that is not running gets its files updated
/// before it starts, and a future pod gets the current ones.
pub(super) fn unaware(
    key: &str,
    members: &BTreeMap<MemberName, MemberSeen>,
    reported: &BTreeMap<MemberName, Vec<String>>,
) -> Behind {
    let mut behind = Behind::default();
    for (name, member) in members {
        let Some(pod) = &member.pod else { continue };
        let trusted = reported.get(name);
        if !trusted.is_some_and(|trusted| trusted.iter().any(|trusted| trusted == key)) {
            behind.add(pod.is_running, name);
        }
    }
    behind
}

/// The existing Databases whose status shows tokens of the old key. This excludes those with an own key.
fn unsigned(
    shared: &Shared,
    group: &ReplicationGroup,
    ring: &KeyRing,
) -> Vec<(ObjectKey, std::sync::Arc<Database>)> {
    let old = ring.old.as_ref().map(|(public, _)| public.as_str());
    let mut databases = shared.caches.databases_of(&ObjectKey::of(&group.metadata));
    databases.retain(|(_, database)| {
        let status = database.status.as_ref();
        let is_made = status.is_some_and(|status| status.database_id.is_some());
        let signed_by = status.and_then(|status| status.token_key_id.as_deref());
        let is_old = signed_by.is_none() || signed_by == old;
        is_made && database.metadata.deletion_timestamp.is_none() && is_old
    });
    databases
}

/// INVARIANT: no tenant can keep the group's old key valid. A tenant can make every reconcile of its Database
/// fail, so that its status stays Ready forever. Tested by
/// `a_database_whose_reconciles_fail_keeps_no_key_alive`.
fn is_waited_for(shared: &Shared, key: &ObjectKey, database: &Database, old: Option<OldKey>) -> bool {
    serves(database, old) && !shared.kept.failing.has(&key.to_string(), Instant::now())
}

/// Whether a rotation waits for the Database: it serves, or only its group keeps it from serving. In that
/// case it gets its token as soon as the group recovers.
///
/// INVARIANT: the second case does not apply once the overlap runs. A Database that still has an old token is
/// then broken, and would restart the overlap with each election. Tested by
/// `a_database_that_its_group_keeps_from_serving_is_waited_for`.
pub(super) fn serves(database: &Database, old: Option<OldKey>) -> bool {
    let Some(status) = &database.status else {
        return false;
    };
    let accepted = find(&status.conditions, condition::GROUP_ACCEPTED);
    let is_the_groups = accepted.is_some_and(|accepted| accepted.reason == reason::GROUP_NOT_READY);
    matches!(status.serving_phase(), Some(Phase::Ready | Phase::Moving))
        || (is_the_groups && old.is_none_or(|old| old.replaced_since.is_none()))
}

pub(super) fn times(group: &ReplicationGroup) -> KeyTimes {
    let auth = &group.spec.auth;
    let seconds = |time: &Duration| {
        let time = time.std()?;
        i64::try_from(time.as_secs()).ok()
    };
    KeyTimes {
        lifetime: auth
            .key_lifetime
            .as_ref()
            .and_then(seconds)
            .map(|lifetime| lifetime.max(LIFETIME_MIN)),
        overlap: seconds(&auth.rotation_overlap).unwrap_or(i64::MAX),
    }
}

impl Reconciler<'_> {
    /// Takes the next rotation step if one is due, and queues the Databases that need new tokens. Returns
    /// whether another step follows soon.
    ///
    /// INVARIANT: the Secret is replaced only at the version that was read, so only one of two operators
    /// changes the keys. Tested by `a_secret_is_replaced_only_as_it_was_read`.
    pub(super) async fn rotate(&mut self) -> Result<bool, Error> {
        let Some(mut seen) = self.observed.keys.clone().filter(|_| self.may_write()) else {
            return Ok(false);
        };
        let (shared, now) = (self.shared, unix_now());
        let mut times = times(self.group);
        if self.group.spec.auth.key_secret.is_some() {
            // Only a new key in the user's Secret starts a rotation.
            times.lifetime = None;
        }
        let begins = plan_keys(&seen, &times, now) == Some(KeyStep::Announce);
        if self.update_fleet_keys(begins).await? {
            return Ok(true);
        }
        let of_fleet = self.fleet_ring.as_ref().map(|(ring, _)| ring.key.clone());
        let wanted = of_fleet.or(secrets::key_of_user(shared, self.group).await?);
        if let Some((wanted, (ring, _))) = wanted.as_ref().zip(self.ring.as_ref()) {
            seen.is_asked |= wanted.public() != ring.key.public();
        }
        if let Some(step) = plan_keys(&seen, &times, now)
            && let Some((mut ring, version)) = self.ring.take()
        {
            tracing::info!(group = self.group.name_any(), ?step, "rotating token keys");
            shared.metrics.acts(Kind::Group, step.name());
            ring.take(step, rotation_request(self.group), now)?;
            if let Some(key) = wanted.filter(|_| step == KeyStep::Announce) {
                ring.next = Some((key, now));
            }
            let wanted = keys_secret(&self.context(), &ring.to_data());
            // If another writer was first, the next reconcile sees its version.
            if self.objects().replace(&wanted, version).await? {
                self.publish(key_notice(step));
            }
            return Ok(true);
        }
        // Those that are broken come again by themselves, and may be so for the whole overlap.
        let is_replacing = seen.old.is_some() && seen.databases.serving > 0;
        if is_replacing && let Some((ring, _)) = &self.ring {
            let mut waiting = unsigned(shared, self.group, ring);
            waiting.retain(|(key, database)| is_waited_for(shared, key, database, seen.old));
            for (key, _) in waiting.into_iter().take(WOKEN_MAX) {
                (shared.wake)(Target::Database(key));
            }
        }
        Ok(seen.next.is_some() || is_replacing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_database_that_its_group_keeps_from_serving_is_waited_for() {
        let database = |phase: &str, reason: &str| -> Database {
            let accepted = json!({
                "type": "GroupAccepted", "status": "False", "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z"
            });
            serde_json::from_value(json!({
                "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"},
                "spec": {"groupRef": {"name": "main"}}, "status": {"phase": phase, "conditions": [accepted]}
            }))
            .expect("a Database")
        };
        assert!(serves(&database("Ready", "AsWished"), None));
        assert!(serves(&database("Unavailable", "GroupNotReady"), None));
        assert!(!serves(&database("Unavailable", "GroupMissing"), None));
        assert!(!serves(&database("Degraded", "AsWished"), None));
        let overlaps = Some(OldKey {
            replaced_since: Some(1),
        });
        assert!(serves(&database("Ready", "AsWished"), overlaps));
        assert!(!serves(&database("Unavailable", "GroupNotReady"), overlaps));
    }

    #[test]
    fn a_key_lives_for_an_hour_at_least() {
        let life = |text: &str| {
            let group = serde_json::from_value(json!({
                "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "main"},
                "spec": {
                    "memberSets": [], "objectStore": {"url": "file:///x"},
                    "auth": {"keyLifetime": text, "rotationOverlap": "1m"}
                }
            }));
            times(&group.expect("a group")).lifetime
        };
        assert_eq!(life("0s"), Some(LIFETIME_MIN));
        assert_eq!(life("90m"), Some(5400));
    }
}
