//! A [`Member`] is the Fleet planner's view of one group: its object, joined with its report.

use super::{FleetObserved, GroupOfFleet};
use crate::names;
use kube::ResourceExt;
use orion_api::admin::{self, FleetGroup};
use orion_crds::condition::{STALLED, Status, find};
use orion_crds::group::{Automation, Phase, condition, reason};
use orion_crds::{Condition, ReplicationGroup};
use orion_plan::unix_ms;
use std::sync::Arc;

const FAILING_AFTER_MS: u64 = 120_000;

/// Whether a report is recent enough to act on. The operator's own copy of it adds some seconds.
pub(super) fn is_fresh(report: &FleetGroup, described: &admin::Fleet, now_ms: u64) -> bool {
    let interval_ms = described.interval_ms.unwrap_or(10_000);
    now_ms.abs_diff(report.reported_at_ms) <= interval_ms.saturating_mul(3).saturating_add(15_000)
}

/// A group that names the fleet.
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    pub(super) object: &'a Arc<ReplicationGroup>,
    pub(super) seen: &'a GroupOfFleet,
    /// Whether the Fleet has created it. It changes no other group.
    pub(super) is_own: bool,
    /// Its report, if that is fresh.
    pub(super) report: Option<&'a FleetGroup>,
    now_ms: u64,
}

impl<'a> Member<'a> {
    pub(super) fn all(observed: &'a FleetObserved, now_ms: u64) -> Vec<Member<'a>> {
        let member = |seen: &'a GroupOfFleet| {
            let name = seen.object.metadata.name.as_deref().unwrap_or_default();
            let report = observed.described.as_ref().and_then(|described| {
                let report = described
                    .groups
                    .iter()
                    .find(|report| report.name.as_str() == name);
                report.filter(|report| is_fresh(report, described, now_ms))
            });
            Member {
                name,
                object: &seen.object,
                seen,
                is_own: seen.object.labels().get(names::MANAGED_BY_FLEET)
                    == observed.fleet.metadata.name.as_ref(),
                report,
                now_ms,
            }
        };
        observed.groups.iter().map(member).collect()
    }

    pub(super) fn condition(&self, type_: &str) -> Option<&'a Condition> {
        find(&self.object.status.as_ref()?.conditions, type_)
    }

    pub(super) fn holds(&self, type_: &str) -> bool {
        self.condition(type_)
            .is_some_and(|found| found.status == Status::True)
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&'a str> {
        self.object.annotations().get(name).map(String::as_str)
    }

    /// Whether another group has taken it over, and it has not restarted.
    pub(super) fn is_lost(&self) -> bool {
        self.holds(condition::TAKEN_OVER)
    }

    /// Whether it was taken over after it had got its present template.
    pub(super) fn was_lost_since_update(&self) -> bool {
        let takeover = self
            .object
            .status
            .as_ref()
            .and_then(|status| status.takeover.as_ref());
        let updated_ms = self.annotation(names::UPDATED_AT).map_or(0, unix_ms);
        takeover.map_or(self.is_lost(), |takeover| unix_ms(&takeover.time) >= updated_ms)
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.object.metadata.deletion_timestamp.is_some()
    }

    pub(super) fn is_alive(&self) -> bool {
        !self.is_lost() && !self.is_deleting()
    }

    /// Whether the Fleet has chosen to remove it.
    pub(super) fn is_retiring(&self) -> bool {
        self.is_own && self.annotation(names::RETIRED_AT).is_some()
    }

    /// Whether its databases are about to move to the other groups, by the Fleet's choice or by a person's.
    pub(super) fn is_emptying(&self) -> bool {
        // The condition outlasts a drain of the spec by a moment.
        let is_handled = self
            .object
            .status
            .as_ref()
            .is_some_and(|status| status.handled_drain == Some(true));
        self.is_retiring()
            || self.object.spec.drain
            || (self.condition(condition::DRAINED).is_some() && !is_handled)
    }

    /// Whether it is meant to take databases.
    pub(super) fn is_open(&self) -> bool {
        self.object.spec.schedulable && !self.is_emptying()
    }

    /// Whether its status is about its present spec.
    pub(super) fn is_observed(&self) -> bool {
        let status = self.object.status.as_ref();
        status.is_some_and(|status| status.observed_generation == self.object.metadata.generation)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_observed() && self.holds(condition::READY)
    }

    /// Whether it is not Ready for another reason than a change that is under way.
    pub(super) fn is_failing(&self) -> bool {
        let phase = self.object.status.as_ref().and_then(|status| status.phase);
        let is_down = matches!(
            phase,
            Some(Phase::Degraded | Phase::Failed | Phase::Pending | Phase::Hibernated)
        );
        let is_stuck = self.condition(condition::READY).is_some_and(|ready| {
            [reason::IMAGE_UNAVAILABLE, reason::UNSCHEDULABLE, reason::CRASHING]
                .contains(&ready.reason.as_str())
        });
        !self.holds(condition::READY)
            && (((is_down || is_stuck) && self.has_lasted(condition::READY)) || self.holds(STALLED))
    }

    /// Whether a condition has stayed as it is for longer than a restart or an election takes.
    pub(super) fn has_lasted(&self, type_: &str) -> bool {
        self.now_ms.saturating_sub(self.changed_ms(type_)) >= FAILING_AFTER_MS
    }

    /// Why it is not Ready, as a sentence.
    pub(super) fn problem(&self) -> String {
        match self
            .condition(condition::READY)
            .filter(|ready| ready.status != Status::True)
        {
            Some(ready) => format!("{} is not Ready: {}", self.name, ready.message),
            None => format!("{} has not reported on its present spec yet", self.name),
        }
    }

    /// Whether all its members support a higher format level than it writes, and it waits for the Fleet.
    pub(super) fn awaits_format(&self) -> bool {
        let finalized = self.condition(condition::UPDATE_FINALIZED);
        self.object.spec.update.finalize == Automation::Manual
            && finalized.is_some_and(|finalized| finalized.reason == reason::FORMAT_PENDING)
    }

    pub(super) fn created_ms(&self) -> u64 {
        let created = self.object.metadata.creation_timestamp.as_ref();
        created.map_or(0, |time| time.0.as_millisecond().unsigned_abs())
    }

    /// When a condition last changed.
    pub(super) fn changed_ms(&self, type_: &str) -> u64 {
        self.condition(type_)
            .map_or(0, |found| unix_ms(&found.last_transition_time))
    }

    pub(super) fn databases(&self) -> u64 {
        self.report.map_or(0, |report| report.databases)
    }

    /// Its limit on databases. A new group reports the default until it has reloaded its configuration.
    pub(super) fn limit(&self) -> u64 {
        let specified = u64::from(self.object.spec.limits.databases);
        self.report
            .map_or(specified, |report| report.databases_max.min(specified))
    }

    /// The names of its standby groups.
    pub(super) fn standbys(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let named = self.object.spec.failover.standby_groups.iter();
        named.map(|standby| standby.name.as_str())
    }
}
