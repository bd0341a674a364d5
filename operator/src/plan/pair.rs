//! Pairs a group with its `failover.remoteStandby`, and reports on that standby.
//!
//! CRASH: `status.remoteStandby` names the standby before the groups are paired, and until they are not. A
//! pairing is therefore never left behind, and one that the CLI made is never removed. Tested by
//! `a_pairing_is_recorded_before_it_is_made_and_until_it_is_removed`.

use crate::names;
use kube::ResourceExt;
use orion_api::admin::{Durability, FollowedGroup, Group, OperationStatus, RemoteStandby};
use orion_crds::ReplicationGroup;
use orion_crds::group::reason;
use orion_crds::placement_move::reason::GROUP_MISSING;
use orion_plan::{Follower, Obstacle, seeding};

/// What the two groups of a pair report.
#[derive(Clone, Debug)]
pub struct PairSeen<'a> {
    /// The answer of the source's leader.
    pub source: Option<&'a Group>,
    /// The object of the [standby](remote_standby_of) and its leader's answer, or why they are missing.
    pub standby: Result<(&'a ReplicationGroup, &'a Group), Obstacle>,
    /// Why the standby may not have the source's databases.
    pub obstacle: Option<Obstacle>,
    /// Why either group refused the last step.
    pub refusal: Option<String>,
}

/// A request that brings a pair closer to the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PairStep {
    /// Name the standby at the source, and pass the pairing to the standby.
    Pair {
        /// Whether a replaced standby may give up its own databases.
        discard: bool,
    },
    /// Repeat the pairing if either group has another CA certificate.
    Refresh,
    /// Make the standby delete its copies.
    RemoveSource,
    /// Revoke the pairing at the source.
    RemoveStandby,
}

/// The plan for a group as the source of a pair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PairPlan {
    /// The next value of `status.remoteStandby`.
    pub recorded: Option<String>,
    /// The next request about that standby.
    pub step: Option<PairStep>,
    /// Whether the group keeps a standby in another root, by its spec or by the CLI.
    pub has_standby: bool,
    /// That standby, for the condition FailoverReady.
    pub follower: Option<Follower>,
    /// The message of the condition TakenOver, if that standby has taken over.
    pub replaced: Option<String>,
}

/// The name of the standby that the operator looks after. An earlier one is removed before the next is paired.
pub fn remote_standby_of(group: &ReplicationGroup) -> Option<&str> {
    let recorded = group.status.as_ref().and_then(|it| it.remote_standby.as_deref());
    recorded.or(wanted(group))
}

fn wanted(group: &ReplicationGroup) -> Option<&str> {
    Some(&group.spec.failover.remote_standby.as_ref()?.name)
}

/// Plans the next step of the pair whose source is `group`.
pub fn plan_pair(group: &ReplicationGroup, seen: &PairSeen<'_>) -> PairPlan {
    let name = remote_standby_of(group);
    let mut plan = PairPlan {
        recorded: name.map(str::to_owned),
        has_standby: name.map_or(seen.paired().is_some(), |_| name == wanted(group)),
        replaced: seen.replaced(group),
        ..PairPlan::default()
    };
    let Some(name) = name.filter(|_| plan.replaced.is_none()) else {
        return plan;
    };
    let state = if plan.has_standby {
        plan.step = seen.pairing_step();
        seen.state(group, name)
    } else if seen.source.is_some() && seen.paired().is_none_or(|it| it.group.as_str() != name) {
        return PairPlan {
            recorded: None,
            ..plan
        };
    } else {
        let step = seen.removal_step(group);
        plan.step = step.ok();
        let why = step
            .err()
            .or(seen.refusal.as_deref())
            .unwrap_or("its copies are deleted");
        Err(Obstacle::passing(
            reason::STANDBY_FAILED,
            format!("the standby in {name} is being removed: {why}"),
        ))
    };
    plan.follower = Some(Follower {
        name: name.to_owned(),
        seen: state,
    });
    plan
}

impl PairSeen<'_> {
    fn paired(&self) -> Option<&RemoteStandby> {
        self.source?.remote_standby.as_ref()
    }

    /// What the standby reports about this source, and not about an earlier group of its name.
    fn followed(&self, group: &str) -> Option<&FollowedGroup> {
        let (_, standby) = self.standby.as_ref().ok()?;
        let followed = standby
            .following
            .iter()
            .find(|it| it.pair.is_some() && it.source_group.as_str() == group)?;
        (self.source.is_none() || followed.pair == self.paired().map(|it| it.pair)).then_some(followed)
    }

    /// Whether the standby was itself replaced, and if so, whether a person lets it give up its databases.
    ///
    /// INVARIANT: the annotation names the pair that has ended, so it never applies to a later takeover.
    /// Tested by `a_replaced_group_gives_up_its_databases_only_with_the_annotation`.
    fn may_discard(&self) -> Option<bool> {
        let (object, answer) = self.standby.as_ref().ok()?;
        let ended = answer.replaced_by.as_ref().and(answer.remote_standby.as_ref())?;
        Some(object.annotations().get(names::DISCARD) == Some(&ended.pair.to_string()))
    }

    fn pairing_step(&self) -> Option<PairStep> {
        let source = self
            .source
            .filter(|_| self.standby.is_ok() && self.obstacle.is_none())?;
        match (self.may_discard(), self.followed(source.name.as_str())) {
            (Some(discard), _) => discard.then_some(PairStep::Pair { discard }),
            (None, None) => Some(PairStep::Pair { discard: false }),
            (None, Some(_)) => Some(PairStep::Refresh),
        }
    }

    /// INVARIANT: copies are deleted only while their source answers, because they may be the only ones.
    /// Tested by `a_pairing_is_recorded_before_it_is_made_and_until_it_is_removed`.
    fn removal_step(&self, group: &ReplicationGroup) -> Result<PairStep, &'static str> {
        let (source, paired) = self
            .source
            .zip(self.paired())
            .ok_or("this group must answer first")?;
        if source
            .placement
            .as_ref()
            .is_some_and(|it| it.durability == Durability::Standby)
        {
            return Err("set spec.durability to a lower level first");
        }
        if paired.witnessed {
            return Err("the witness or the standby must confirm the end of automatic failover first");
        }
        match (&self.standby, self.followed(&group.name_any())) {
            (Err(obstacle), _) if obstacle.reason != GROUP_MISSING => {
                Err("it must answer or be deleted first")
            }
            (_, Some(_)) => Ok(PairStep::RemoveSource),
            (_, None) => Ok(PairStep::RemoveStandby),
        }
    }

    fn state(&self, group: &ReplicationGroup, name: &str) -> Result<FollowedGroup, Obstacle> {
        self.obstacle.clone().map_or(Ok(()), Err)?;
        self.standby.as_ref().map_err(Obstacle::clone)?;
        if self.may_discard() == Some(false) {
            let message = format!(
                "{name} still has the databases from before it was replaced; see its condition TakenOver"
            );
            return Err(Obstacle::passing(reason::REPLACED, message));
        }
        if let Some(why) = &self.refusal {
            return Err(Obstacle::passing(reason::REFUSED, why));
        }
        let failover = &group.spec.failover;
        let awaits_lease =
            failover.automatic && failover.witness.is_some() && self.paired().is_some_and(|it| !it.witnessed);
        let followed = self.followed(&group.name_any()).filter(|_| !awaits_lease);
        followed.cloned().ok_or_else(|| seeding(name))
    }

    fn replaced(&self, group: &ReplicationGroup) -> Option<String> {
        if let Some(source) = self.source {
            let (successor, pair) = (&source.replaced_by.as_ref()?.group, self.paired()?.pair);
            return Some(format!(
                "{successor} has taken over; export the writes that it may lack, then name this group in its \
                 failover.remoteStandby, and annotate this group with {}={pair}",
                names::DISCARD
            ));
        }
        let ((_, standby), name) = (self.standby.as_ref().ok()?, group.name_any());
        let created_ms = group
            .metadata
            .creation_timestamp
            .as_ref()?
            .0
            .as_millisecond()
            .unsigned_abs();
        let has_taken = standby.takeovers.iter().any(|it| {
            it.source_group.as_str() == name
                && it.status == OperationStatus::Completed
                && it.created_at_ms >= created_ms
        });
        (has_taken && self.followed(&name).is_none())
            .then(|| format!("{} has taken over all databases", standby.name))
    }
}
