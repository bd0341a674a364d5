//! A group's readiness for failover, and the delay that keeps a planned stop from causing one.

use super::group::annotation;
use super::observed::Observed;
use super::status::Report;
use super::takeover;
use crate::names;
use k8s_openapi::jiff::Timestamp;
use orion_api::admin::Problem;
use orion_crds::group::Takeover;
use orion_plan::{Finding, Follower, Surroundings, failover_finding};

/// Seconds from the last report of automatic failover to the stop. The change counts once it is archived,
/// which takes about a second.
const ARCHIVED_WITHIN: i64 = 5;

/// Seconds that a group without a leader has to elect one before it is stopped all the same.
const ELECTED_WITHIN: i64 = 15;

/// What other groups and Databases mean for a group.
#[derive(Clone, Debug, Default)]
pub struct FailoverSeen {
    /// What they need of its placement settings.
    pub around: Surroundings,
    /// Its standby groups, in order.
    pub followers: Vec<Follower>,
    /// The latest completed takeover of it that another group reports.
    pub takeover: Option<Takeover>,
    /// The plan for its standby in another root.
    pub pair: super::PairPlan,
}

/// When the pods of a hibernated or deleted group may stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stop {
    /// The next value of `status.stopsAfter`, in Unix seconds.
    pub(super) after: Option<i64>,
    /// Whether that time has yet to come.
    pub(super) must_wait: bool,
}

impl Stop {
    /// INVARIANT: a group that answers is stopped only after it has turned automatic failover off, and one
    /// that does not answer is stopped after a bounded time. Tested by
    /// `a_group_turns_automatic_failover_off_before_it_stops`.
    pub(super) fn of(observed: &Observed, around: &Surroundings, now: &str) -> Stop {
        let is_exempt = annotation(observed, names::PAUSED) == Some("true")
            || annotation(observed, names::ABANDON).is_some();
        if !around.is_stopping || is_exempt {
            return Stop::default();
        }
        let seconds = |text: &str| text.parse().ok().map(Timestamp::as_second);
        let (group, now) = (&observed.group, seconds(now).unwrap_or_default());
        let recorded = group
            .status
            .as_ref()
            .and_then(|status| seconds(status.stops_after.as_deref()?));
        let has_leader = observed
            .membership
            .known()
            .is_some_and(|known| known.leader.is_some());
        let runs = observed.members.values().any(|member| member.runs);
        let may_be_automatic = group.spec.failover.automatic && group.has_begun() && runs && !has_leader;
        let after = match &observed.drain.settings {
            Some(settings) if settings.failover.automatic => Some(now + ARCHIVED_WITHIN),
            _ => recorded.or(may_be_automatic.then_some(now + ELECTED_WITHIN)),
        };
        Stop {
            after,
            must_wait: after.is_some_and(|after| now < after),
        }
    }
}

/// The condition FailoverReady. A group that is hibernated or was taken over has nothing to fail over.
pub(super) fn finding(report: &Report<'_>) -> Option<Finding> {
    let observed = report.observed;
    if observed.group.spec.hibernated
        || takeover::has_ended(observed)
        || observed.failover.pair.replaced.is_some()
    {
        return None;
    }
    let problems: Vec<Problem> = observed.answers.values().flatten().cloned().collect();
    let settings = observed.drain.settings.as_ref();
    failover_finding(&observed.group, settings, &problems, &observed.failover.followers)
}
