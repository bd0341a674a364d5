//! Builds a Fleet's conditions, phase and message, and the Events of their changes.

use super::rollout::Rollout;
use super::scaling::Scale;
use super::{Decision, FleetObserved, FleetPlan, Planner};
use crate::plan::notices::{Notice, normal, warning};
use orion_crds::condition::{STALLED, Status, find};
use orion_crds::fleet::{Mode, Phase, PlannedStep, condition, reason};
use orion_plan::{Finding, shortened, timed};

/// LIMIT: the entries of `status.plan`.
const PLANNED_MAX: usize = 32;

/// The reasons that need a person, unless they pass by themselves.
const PROBLEMS: [&str; 6] = [
    reason::REFUSED,
    reason::ROLL_HALTED,
    reason::GROUP_NOT_READY,
    reason::MAXIMUM_REACHED,
    reason::REPORT_MISSING,
    reason::STANDBY_MISSING,
];

impl Planner<'_> {
    pub(super) fn describe(&mut self, protection: Option<Finding>, rollout: Rollout, scale: Scale) {
        let planned = |decision: &Decision| PlannedStep {
            action: decision.action.to_owned(),
            group: decision.group.clone(),
            message: shortened(&decision.why, 512),
        };
        self.status.plan = match self.spec.mode {
            Mode::Plan => self.decisions.iter().take(PLANNED_MAX).map(planned).collect(),
            Mode::Auto => Vec::new(),
        };
        let ready = self.readiness(&rollout, &scale);
        let progress = (ready.status != Status::True).then(|| match ready.reason {
            reason::ROLL_HALTED => ready.as_stalled(),
            _ => ready.as_reconciling(),
        });
        let is_retiring = self.own().any(|member| member.is_retiring());
        let mut findings = vec![ready.clone(), scale.finding.clone(), rollout.finding.clone()];
        findings.extend(protection);
        let problem = findings.iter().find(|finding| PROBLEMS.contains(&finding.reason));
        let (phase, message) = match (problem, scale.shrinking) {
            (Some(problem), _) => (Phase::Degraded, problem.message.clone()),
            _ if ready.reason == reason::PLAN_ONLY => (Phase::Planning, ready.message),
            _ if scale.finding.reason == reason::GROWING => (Phase::Scaling, scale.finding.message),
            _ if rollout.is_under_way() => (Phase::Updating, rollout.finding.message),
            _ if ready.status != Status::True => (Phase::Scaling, ready.message),
            (None, Some(shrinking)) if is_retiring => (Phase::Scaling, shrinking),
            (None, Some(shrinking)) => (Phase::Ready, format!("{}; {shrinking}", scale.finding.message)),
            (None, None) => (Phase::Ready, scale.finding.message),
        };
        findings.extend(progress);
        let generation = self.observed.fleet.metadata.generation;
        let ready_groups = self.own().filter(|member| member.holds(condition::READY)).count();
        self.status.groups = Some(format!("{ready_groups}/{}", self.own().count()));
        self.status.conditions = timed(findings, &self.status.conditions, generation, self.now);
        self.status.observed_generation = generation;
        self.status.phase = Some(phase);
        self.status.message = Some(shortened(&message, 256));
    }

    fn readiness(&self, rollout: &Rollout, scale: &Scale) -> Finding {
        let no = |reason, message: &str| Finding::new(condition::READY, Status::False, reason, message);
        if let Some(next) = self.status.plan.first() {
            let message = format!(
                "the mode is Plan; next would be {} {}: {}",
                next.action, next.group, next.message
            );
            return no(reason::PLAN_ONLY, &message);
        }
        let unready = self.own().find(|member| !member.is_ready());
        let is_updating =
            rollout.finding.reason == reason::ROLLING && (rollout.has_outdated || unready.is_some());
        if is_updating || rollout.finding.reason == reason::ROLL_HALTED {
            return no(rollout.finding.reason, &rollout.finding.message);
        }
        if let Some(failing) = self.own().find(|member| member.is_failing()) {
            return no(reason::GROUP_NOT_READY, &failing.problem());
        }
        // A change of a group's standbys makes its status outdated for a moment.
        let serving = self.own().filter(|member| member.holds(condition::READY)).count();
        match serving < self.spec.groups.min as usize {
            true if scale.finding.status != Status::True => no(scale.finding.reason, &scale.finding.message),
            true => no(
                reason::GROWING,
                &unready.map(|member| member.problem()).unwrap_or_default(),
            ),
            false => {
                let message = format!("{serving} groups are Ready with the present template");
                Finding::new(condition::READY, Status::True, reason::AS_WISHED, message)
            }
        }
    }
}

impl FleetPlan {
    /// Makes the status say that a decision was refused.
    pub fn refuse(&mut self, observed: &FleetObserved, decision: &Decision, why: &str, now: &str) {
        let message = format!("{} {} was refused: {why}", decision.action, decision.group);
        let ready = Finding::new(condition::READY, Status::False, reason::REFUSED, &message);
        let findings = vec![ready.clone(), ready.as_stalled()];
        let before = observed
            .fleet
            .status
            .as_ref()
            .map_or(&[][..], |status| &status.conditions);
        let mut conditions = timed(findings, before, observed.fleet.metadata.generation, now);
        let replaced = [condition::READY, STALLED, orion_crds::condition::RECONCILING];
        let others = self.status.conditions.drain(..);
        conditions.extend(others.filter(|other| !replaced.contains(&other.type_.as_str())));
        self.status.conditions = conditions;
        self.status.phase = Some(Phase::Degraded);
        self.status.message = Some(shortened(&message, 256));
    }

    /// The Events for what the status says that it did not say before.
    pub fn notices(&self, observed: &FleetObserved) -> Vec<Notice> {
        let before = observed.fleet.status.clone().unwrap_or_default();
        let mut notices = Vec::new();
        for now in &self.status.conditions {
            let was_known = before.conditions.iter().any(|then| then.reason == now.reason);
            let is_told = notices.iter().any(|told: &Notice| told.reason == now.reason);
            if PROBLEMS.contains(&now.reason.as_str()) && !was_known && !is_told {
                notices.push(warning(&now.reason, "Reconcile", &now.message));
            }
        }
        let was_updating = find(&before.conditions, condition::UPDATE_FINALIZED)
            .is_some_and(|then| then.status != Status::True);
        let finalized = find(&self.status.conditions, condition::UPDATE_FINALIZED);
        if let Some(done) = finalized.filter(|now| was_updating && now.status == Status::True) {
            notices.push(normal(condition::UPDATE_FINALIZED, "UpdateGroup", &done.message));
        }
        let is_new = |step: &&PlannedStep| {
            !(before.plan.iter()).any(|known| known.action == step.action && known.group == step.group)
        };
        for step in self.status.plan.iter().filter(is_new) {
            notices.push(normal(
                "Planned",
                "Plan",
                format!("{} {}: {}", step.action, step.group, step.message),
            ));
        }
        notices
    }
}
