//! Observes a group's standby in another root, and sends the requests of its [`PairPlan`].

use super::external::{self, External};
use super::failover::check_admitted;
use super::group::Reconciler;
use super::moves::{check_protocols, copy_options, serving};
use super::{Error, Shared, secrets};
use crate::cache::{ObjectKey, Target, group_ref, key_of_group};
use crate::metrics::Kind;
use crate::plan::{Obstacle, PairPlan, PairSeen, PairStep, plan_pair, remote_standby_of};
use kube::ResourceExt;
use orion_api::GroupName;
use orion_api::admin::{ChangePlacement, CopyOptions, FollowSource, Group, RemoteSource};
use orion_api::client::{Client, Error as NodeError};
use orion_crds::ReplicationGroup;
use orion_crds::group::DeletionPolicy;
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The pause between two requests about one pair.
const AGAIN: Duration = Duration::from_secs(2);

/// What the operator last did for one source.
#[derive(Clone, Default)]
struct Attempt {
    at: Option<Instant>,
    refusal: Option<String>,
    /// The addresses of the source and of the standby that the standby has accepted.
    addresses: Option<[CopyOptions; 2]>,
}

/// The attempts, by source.
#[derive(Default)]
pub(super) struct Attempts(Mutex<HashMap<ObjectKey, Attempt>>);

impl Attempts {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, Attempt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn of(&self, group: &ObjectKey) -> Attempt {
        self.lock().get(group).cloned().unwrap_or_default()
    }

    pub(super) fn forget(&self, group: &ObjectKey) {
        self.lock().remove(group);
    }
}

/// The group's standby in another root, if the operator looks after one in this cluster.
pub(super) fn remote_standby(group: &ReplicationGroup) -> Option<GroupRef> {
    let name = remote_standby_of(group).filter(|_| external::standby_of(group).is_none())?;
    Some(GroupRef {
        name: name.to_owned(),
        namespace: group.namespace(),
    })
}

/// `source` is what the group's leader has just answered. The standby's answer comes from its own reconcile.
pub(super) async fn observe(
    shared: &Shared,
    group: &ReplicationGroup,
    source: Option<&Group>,
) -> Result<PairPlan, Error> {
    let key = ObjectKey::of(&group.metadata);
    let mut seen = PairSeen {
        source,
        standby: Err(Obstacle::passing(
            reason::GROUP_MISSING,
            "the standby does not exist",
        )),
        obstacle: None,
        refusal: shared.kept.pairs.of(&key).refusal,
    };
    if let Some(standby) = external::standby_of(group) {
        let answer = match External::connect(shared, group, standby).await? {
            Ok(external) => external.ask(&standby.name).await,
            Err(obstacle) => Err(obstacle),
        };
        // The standby has no object here, so the source's object carries the consent to discard.
        seen.standby = answer
            .as_ref()
            .map(|answer| (group, answer))
            .map_err(Obstacle::clone);
        return Ok(plan_pair(group, &seen));
    }
    let Some(standby) = remote_standby(group) else {
        return Ok(plan_pair(group, &seen));
    };
    let (own, standby_key) = (group_ref(&key), key_of_group(&standby));
    let admitted = check_admitted(shared, &own, &standby).await?;
    seen.obstacle = admitted
        .and_then(|()| check_protocols(shared, &own, &standby))
        .err();
    let (object, report) = (
        shared.caches.groups.get(&standby_key),
        shared.kept.following.of(&standby_key),
    );
    if let Some(object) = object.as_deref() {
        let answer = report.as_ref().and_then(|it| it.answer.as_ref());
        seen.standby = answer
            .map(|answer| (object, answer))
            .ok_or_else(|| Obstacle::unanswered(&standby.name));
        if object.metadata.deletion_timestamp.is_some() {
            seen.obstacle = Some(Obstacle::passing(
                reason::GROUP_CLOSED,
                format!("{} is being deleted", standby.name),
            ));
        }
    }
    Ok(plan_pair(group, &seen))
}

impl Reconciler<'_> {
    /// Takes the next step of the group's pair, and starts automatic failover once there is none left. Returns
    /// when the pair needs the next reconcile, if it needs one.
    pub(super) async fn keep_pair(
        &self,
        start_witnessed: Option<&ChangePlacement>,
    ) -> Result<Option<Duration>, Error> {
        let (shared, key) = (self.shared, ObjectKey::of(&self.group.metadata));
        let (Some(leader), Ok(name)) = (
            self.leader.as_ref().filter(|_| self.may_write()),
            key.name.parse(),
        ) else {
            return Ok(None);
        };
        self.leave_empty_source(leader, &name).await?;
        let mut attempt = shared.kept.pairs.of(&key);
        if attempt.at.is_some_and(|at| at.elapsed() < AGAIN) {
            return Ok(Some(AGAIN));
        }
        let mut outcome = self.pair_step((leader, &name), &mut attempt).await?;
        if let (None, Some(change)) = (&outcome, start_witnessed) {
            shared.writes.next()?;
            outcome = Some(leader.change_placement(&name, change).await.map(drop));
        }
        attempt.at = outcome.is_some().then(Instant::now);
        attempt.refusal = outcome.and_then(Result::err).map(|error| {
            tracing::info!(%error, group = %name, "a request about a standby in another root failed");
            error.to_string()
        });
        let again = attempt.at.map(|_| AGAIN);
        shared.kept.pairs.lock().insert(key, attempt);
        Ok(again)
    }

    /// Returns the groups' answer, or `None` if there is nothing to send.
    async fn pair_step(
        &self,
        (source, name): (&Client, &GroupName),
        attempt: &mut Attempt,
    ) -> Result<Option<Result<(), NodeError>>, Error> {
        let (shared, own) = (self.shared, group_ref(&ObjectKey::of(&self.group.metadata)));
        let Some((step, standby_name)) = self
            .observed
            .failover
            .pair
            .step
            .zip(remote_standby_of(self.group))
        else {
            return Ok(None);
        };
        let mut from = copy_options(shared, &own).await?;
        let local = remote_standby(self.group);
        let (standby, to) = match (&local, external::standby_of(self.group)) {
            (Some(group), _) => (serving(shared, group).await?, copy_options(shared, group).await?),
            (None, Some(standby))
                if let Ok(external) = External::connect(shared, self.group, standby).await? =>
            {
                from.source_url.clone_from(&self.group.spec.public_url);
                from.source_ca = secrets::public_authority(shared, self.group).await?;
                (Some(external.client), external.address)
            }
            (None, _) => return Ok(None),
        };
        let addresses = [from, to];
        if step == PairStep::Refresh && attempt.addresses.as_ref() == Some(&addresses) {
            return Ok(None);
        }
        shared.metrics.acts(Kind::Group, "ChangePair");
        shared.writes.next()?;
        let outcome = match (step, standby.zip(standby_name.parse().ok())) {
            (PairStep::RemoveStandby, _) => source.remove_remote_standby(name, false).await.map(drop),
            (_, None) => Ok(()),
            (PairStep::RemoveSource, Some((standby, target))) => {
                standby.remove_source(&target).await.map(drop)
            }
            (PairStep::Pair { .. } | PairStep::Refresh, Some((standby, target))) => {
                let [from, to] = addresses.clone();
                let paired = async {
                    let pairing = source.name_remote_standby(name, &target).await?;
                    let request = FollowSource {
                        pair: pairing.pair,
                        source: RemoteSource {
                            url: from.source_url.unwrap_or_default(),
                            ca: from.source_ca,
                            token: pairing.token,
                            bandwidth: None,
                        },
                        other_source_urls: Vec::new(),
                        url: to.source_url,
                        ca: to.source_ca,
                        discard: step == PairStep::Pair { discard: true },
                    };
                    standby.follow_source(&target, &request).await
                };
                paired.await.map(|_| attempt.addresses = Some(addresses))
            }
        };
        if let Some(group) = &local {
            (shared.wake)(Target::Group(key_of_group(group)));
        }
        Ok(Some(outcome))
    }

    /// A group cannot delete its data while it follows a source, even one without databases.
    async fn leave_empty_source(&self, leader: &Client, name: &GroupName) -> Result<(), Error> {
        let is_ending = self.group.metadata.deletion_timestamp.is_some()
            && self.group.spec.deletion_policy == DeletionPolicy::Delete;
        let report = self
            .shared
            .kept
            .following
            .of(&ObjectKey::of(&self.group.metadata))
            .unwrap_or_default();
        if is_ending
            && report
                .following()
                .any(|it| it.pair.is_some() && it.databases == 0)
        {
            self.shared.writes.next()?;
            leader.remove_source(name).await?;
        }
        Ok(())
    }
}
