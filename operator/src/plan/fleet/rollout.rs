//! Takes a changed template through a Fleet's groups, one at a time, and raises their format level at the end.

use super::member::Member;
use super::template::{Revision, Templates};
use super::{FleetStep, Planner};
use crate::names;
use orion_crds::condition::Status;
use orion_crds::fleet::{condition, reason};
use orion_crds::group::{self, Automation};
use orion_plan::{Finding, unix_ms};
use std::sync::Arc;

/// A group that has not started after so long gets the present template, which may be the remedy.
pub(super) const START_WITHIN_MS: u64 = 600_000;

/// How far a change of the template is.
pub(super) struct Rollout {
    /// The condition UpdateFinalized.
    pub(super) finding: Finding,
    /// Whether a group still has another template.
    pub(super) has_outdated: bool,
}

impl Rollout {
    pub(super) fn is_under_way(&self) -> bool {
        self.finding.status != Status::True
    }
}

fn unfinished(reason: &'static str, message: String) -> Finding {
    Finding::new(condition::UPDATE_FINALIZED, Status::False, reason, message)
}

impl Planner<'_> {
    pub(super) fn roll_out(&mut self, templates: &Templates) -> Rollout {
        let Templates { current, stable } = templates;
        let has_outdated = self.own().any(|member| !current.is_in(member));
        if has_outdated || self.status.revision.as_ref() != Some(&current.hash) {
            self.status.rolled_out_at = None;
        }
        if self.status.revision.replace(current.hash.clone()).as_ref() != Some(&current.hash) {
            self.status.halted_by = None;
        }
        // INVARIANT: a template that has cost a group reaches no other, least of all the one that now has that
        // group's databases. Tested by `a_group_that_is_lost_with_a_new_template_halts_the_rollout`.
        let mut tried = self
            .members
            .iter()
            .filter(|member| member.is_own && current.is_in(member));
        if let Some(lost) = tried.find(|member| current.hash != stable.hash && member.was_lost_since_update())
        {
            self.status.halted_by.get_or_insert_with(|| lost.name.to_owned());
        }
        let finding = match (&self.status.halted_by, has_outdated) {
            (Some(lost), _) => unfinished(
                reason::ROLL_HALTED,
                format!(
                    "{lost} was taken over after it got the template {}; restore the earlier template, or change it",
                    current.hash
                ),
            ),
            (None, true) => self.update_next(templates),
            (None, false) => self.finalize(templates),
        };
        let proven = if finding.status == Status::True {
            current
        } else {
            stable
        };
        self.status.stable = Some(proven.recorded());
        Rollout {
            finding,
            has_outdated,
        }
    }

    fn update_next(&mut self, Templates { current, stable }: &Templates) -> Finding {
        let outdated = self.own().filter(|member| !current.is_in(member));
        let all = self.own().count();
        let progress = format!(
            "{} of {all} groups have the template {}",
            all - outdated.clone().count(),
            current.hash
        );
        // INVARIANT: a group that fails with an unproven template gets the next one at once, so a rollback is
        // always possible. Tested by `a_halted_roll_stops_the_rollout_and_can_be_taken_back`.
        let never_starts = |member: &Member<'_>| {
            !member.object.has_begun() && self.now_ms.saturating_sub(member.created_ms()) >= START_WITHIN_MS
        };
        let mut unready = outdated.clone().filter(|member| !member.is_ready());
        if let Some(member) = unready.find(|member| !stable.is_in(member) || never_starts(member)) {
            self.update(member, current, member.problem());
            return unfinished(reason::ROLLING, progress);
        }
        let is_rollback = current.hash == stable.hash;
        let soaking = || self.soaking(current).filter(|_| !is_rollback);
        if let Some((reason, why)) = self.unready().or_else(soaking) {
            return unfinished(reason, format!("{progress}; {why}"));
        }
        // The fewest tenants meet a bad template first. An empty group would not show that it is bad.
        let next =
            outdated.min_by_key(|member| (stable.is_in(member), member.databases() == 0, member.databases()));
        let lacks_standby =
            |member: &&Member<'_>| self.spec.standbys > 0 && member.seen.fresh_standbys.is_empty();
        if let Some(member) = next
            .filter(lacks_standby)
            .filter(|member| !is_rollback && member.databases() > 0)
        {
            return unfinished(
                reason::ROLLING,
                format!("{progress}; waiting for a standby of {}", member.name),
            );
        }
        if let Some(member) = next {
            self.update(member, current, format!("{progress}, and all groups are Ready"));
        }
        unfinished(reason::ROLLING, progress)
    }

    fn update(&mut self, member: &Member<'_>, template: &Revision, why: String) {
        let now = self.now;
        self.change("UpdateGroup", member, why, |group| template.apply(group, now));
    }

    /// The group that the rollout waits for, or that has stopped it.
    fn unready(&self) -> Option<(&'static str, String)> {
        let failing = self
            .own()
            .find(|member| member.is_observed() && member.is_failing());
        let halted = failing.map(|member| (reason::ROLL_HALTED, member.problem()));
        let waiting = || {
            self.own()
                .find(|member| !member.is_ready() || member.report.is_none())
        };
        halted.or_else(|| Some((reason::ROLLING, format!("waiting for {}", waiting()?.name))))
    }

    /// The soak time starts again whenever an updated group was not Ready.
    fn soaking(&self, template: &Revision) -> Option<(&'static str, String)> {
        let ready_since_ms = |member: &Member<'_>| {
            let updated_ms = member.annotation(names::UPDATED_AT).map_or(0, unix_ms);
            updated_ms.max(member.changed_ms(group::condition::READY))
        };
        let updated = self.own().filter(|member| template.is_in(member));
        let last = updated.max_by_key(|member| ready_since_ms(member))?;
        let soak = &self.spec.rollout.soak;
        let why = format!("{} must be Ready for {}", last.name, soak.0);
        (!self.has_passed(soak, ready_since_ms(last))).then_some((reason::ROLLING, why))
    }

    /// All groups have the template.
    fn finalize(&mut self, Templates { current, stable }: &Templates) -> Finding {
        let pending = self.own().filter(|member| member.awaits_format());
        let has_pending = pending.clone().next().is_some();
        let done = format!("all groups have the template {}", current.hash);
        if current.hash != stable.hash || has_pending {
            // Databases cannot move to a lower level, so a raise that has begun is completed.
            let level = |member: &Member<'_>| member.object.status.as_ref()?.format_version;
            let has_begun =
                has_pending && self.own().filter_map(level).min() != self.own().filter_map(level).max();
            let has_soaked = self.status.rolled_out_at.is_some();
            let wait = self.unready().filter(|_| !(has_begun && has_soaked));
            if let Some((reason, why)) = wait.or_else(|| self.soaking(current).filter(|_| !has_soaked)) {
                return unfinished(reason, format!("{done}; {why}"));
            }
        }
        if !has_pending {
            self.status.rolled_out_at = None;
            return Finding::new(condition::UPDATE_FINALIZED, Status::True, reason::AS_WISHED, done);
        }
        let since = self
            .status
            .rolled_out_at
            .get_or_insert_with(|| self.now.to_owned())
            .clone();
        let after = &self.spec.rollout.finalize_after;
        if self.spec.template.spec.update.finalize == Automation::Manual {
            let message =
                format!("{done}; the format level stays while template.spec.update.finalize is Manual");
            return unfinished(reason::FORMAT_PENDING, message);
        }
        if self.has_passed(after, unix_ms(&since)) {
            for member in pending {
                let step = FleetStep::RaiseFormat(Arc::clone(member.object));
                self.decide("RaiseFormat", member.name, format!("{done} since {since}"), step);
            }
        }
        let message = format!(
            "{done}; the earlier image can be restored until {} after {since}",
            after.0
        );
        unfinished(reason::FORMAT_PENDING, message)
    }
}
