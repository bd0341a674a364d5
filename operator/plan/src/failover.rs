//! The condition FailoverReady of a group: whether one of its standby groups could take over now.

use crate::finding::Finding;
use crate::obstacle::Obstacle;
use orion_api::admin::{FollowedGroup, GroupPlacement, Problem, ProblemKind, StandbyState};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_crds::{Condition, ReplicationGroup};

/// One of a group's standby groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Follower {
    /// The name of the standby group.
    pub name: String,
    /// What that group reports about this one, or why it does not follow this one.
    pub seen: Result<FollowedGroup, Obstacle>,
}

impl Follower {
    fn obstacle(&self) -> Option<Obstacle> {
        match &self.seen {
            Ok(followed) => why_not_fresh(&self.name, followed.state, followed.error.as_deref()),
            Err(obstacle) => Some(obstacle.clone()),
        }
    }
}

/// The obstacle for a standby in `group` that has not loaded its source's archive yet.
pub fn seeding(group: &str) -> Obstacle {
    Obstacle::passing(
        reason::STANDBY_SEEDING,
        format!("the standby in {group} is starting"),
    )
}

/// Why the standby in `group` could not be promoted.
pub(crate) fn why_not_fresh(group: &str, state: StandbyState, error: Option<&str>) -> Option<Obstacle> {
    let (reason, words) = match state {
        StandbyState::Fresh => return None,
        StandbyState::Seeding => (reason::STANDBY_SEEDING, "is starting"),
        StandbyState::Stale => (reason::STANDBY_STALE, "is stale"),
        StandbyState::Failed => (reason::STANDBY_FAILED, "has failed"),
    };
    let error = error.map(|error| format!(": {error}")).unwrap_or_default();
    Some(Obstacle::passing(
        reason,
        format!("the standby in {group} {words}{error}"),
    ))
}

/// The condition that reports these obstacles. It is Unknown if none of them needs attention.
pub(crate) fn unready(type_: &'static str, obstacles: &[Obstacle], before: &[Condition]) -> Option<Finding> {
    let needs_attention =
        |obstacle: &&Obstacle| ![reason::STANDBY_SEEDING, reason::UNKNOWN].contains(&obstacle.reason);
    let (status, first) = match obstacles.iter().find(needs_attention) {
        Some(obstacle) => (Status::False, obstacle),
        None => (Status::Unknown, obstacles.first()?),
    };
    let messages: Vec<&str> = obstacles
        .iter()
        .map(|obstacle| obstacle.message.as_str())
        .collect();
    Some(Finding::new(type_, status, first.reason, messages.join("; ")).steady(before))
}

/// The condition FailoverReady. `settings` and `problems` are what the group's own nodes report. None if the
/// group has no standby groups.
pub fn failover_finding(
    group: &ReplicationGroup,
    settings: Option<&GroupPlacement>,
    problems: &[Problem],
    followers: &[Follower],
) -> Option<Finding> {
    let finding = |status, reason, message| Finding::new(condition::FAILOVER_READY, status, reason, message);
    let before = group.status.as_ref().map_or(&[][..], |status| &status.conditions);
    if let Some(expired) = problems.iter().find(|it| it.kind == ProblemKind::LeaseExpired) {
        let message = format!(
            "the group refuses writes and strong reads until it has renewed its lease: {}",
            expired.message
        );
        return Some(finding(Status::False, reason::LEASE_EXPIRED, message).steady(before));
    }
    let Some(fresh) = followers.iter().find(|follower| follower.obstacle().is_none()) else {
        let obstacles: Vec<Obstacle> = followers.iter().filter_map(Follower::obstacle).collect();
        return unready(condition::FAILOVER_READY, &obstacles, before);
    };
    let (name, failover) = (&fresh.name, &group.spec.failover);
    let message = match settings.map_or(failover.automatic, |settings| settings.failover.automatic) {
        true if settings.is_some_and(|it| it.failover.between_roots) => format!(
            "the standby in {name} is fresh, and takes over after {} of silence",
            failover.promote_after.0
        ),
        true => format!(
            "the standby in {name} is fresh, and takes over after {} of silence; in return, this group refuses writes and strong reads during an outage of the object store",
            failover.promote_after.0
        ),
        false => {
            format!("the standby in {name} is fresh; a PlacementMove of type Promote makes it take over")
        }
    };
    Some(finding(Status::True, reason::AS_WISHED, message))
}
