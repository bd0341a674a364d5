//! Decides when a Fleet adds a group, and takes a group through the steps of its removal.
//!
//! A group is *retired* first, so that other groups replace it as a standby. It is then drained. When nothing
//! needs it any more, it is deleted with `deletionPolicy: Delete`. Its nodes then leave a copy of its log
//! archive in the store, for restores of the databases that have moved away.

use super::capacity::{Capacity, STANDBY_SHARE};
use super::member::Member;
use super::rollout::{Rollout, START_WITHIN_MS};
use super::template::Templates;
use super::{FleetStep, Planner};
use crate::names;
use kube::ResourceExt;
use orion_api::admin::SCALING_FORMAT;
use orion_crds::condition::Status;
use orion_crds::fleet::{condition, reason};
use orion_crds::group::{self, DeletionPolicy};
use orion_plan::{Finding, unix_ms};
use std::sync::Arc;

/// A group is to spare if the others would stay below this share of their targets and limits.
const SPARE_SHARE: f64 = 0.8;

/// A lost group whose disks are gone restarts empty by itself. The Fleet waits for that for so long.
const RESTART_WITHIN_MS: u64 = 600_000;

/// What the Fleet does about its size.
pub(super) struct Scale {
    /// The condition CapacitySufficient.
    pub(super) finding: Finding,
    /// How far the removal of a group is, or why none is removed.
    pub(super) shrinking: Option<String>,
}

impl<'a> Planner<'a> {
    pub(super) fn scale(&mut self, templates: &Templates, rollout: &Rollout) -> Scale {
        let scale = |status, reason, message| Scale {
            finding: Finding::new(condition::CAPACITY_SUFFICIENT, status, reason, message),
            shrinking: None,
        };
        self.note_names();
        self.status.headroom_percent = None;
        self.restart_recovered();
        let capacity = match Capacity::of(self) {
            Ok(capacity) => capacity,
            Err(why) => {
                let is_starting = |member: &Member<'_>| {
                    let is_young = self.now_ms.saturating_sub(member.created_ms()) < START_WITHIN_MS;
                    member.report.is_none() && is_young && !member.is_failing()
                };
                let mut alive = self.members.iter().filter(|member| member.is_alive());
                return match alive.find(|member| is_starting(member)) {
                    Some(new) => scale(
                        Status::Unknown,
                        reason::GROWING,
                        format!("{} is starting; {why}", new.name),
                    ),
                    None => scale(
                        Status::Unknown,
                        reason::REPORT_MISSING,
                        format!("scaling waits: {why}"),
                    ),
                };
            }
        };
        let usage = capacity.usage();
        self.status.headroom_percent = Some((100.0 - usage.ratio.min(100.0) * 100.0).round() as i32);
        let reports = self
            .observed
            .described
            .iter()
            .flat_map(|described| &described.groups);
        self.status.databases = Some(reports.map(|report| report.databases).sum());
        self.remove_lost();
        let active = self.own().filter(|member| !member.is_retiring()).count();
        let least = self.spec.groups.min;
        let need =
            (active < least as usize).then(|| format!("the Fleet has {active} of at least {least} groups"));
        let need = need.or_else(|| (usage.ratio > 1.0).then(|| format!("the fleet has {}", usage.figures)));
        let Some(why) = need.or_else(|| capacity.shortage(STANDBY_SHARE)) else {
            return Scale {
                shrinking: self.shrink(&capacity, templates, rollout),
                ..scale(Status::True, reason::AS_WISHED, usage.figures)
            };
        };
        self.status.surplus_since = None;
        let retiring = self.own().filter(|member| member.is_retiring());
        match retiring.max_by_key(|member| member.databases()) {
            Some(member) => self.reopen(member, templates, why.clone()),
            None if self.own().count() >= self.spec.groups.max as usize => {
                let message = format!("{why}; raise groups.max, which is {}", self.spec.groups.max);
                return scale(Status::False, reason::MAXIMUM_REACHED, message);
            }
            // INVARIANT: a new group starts at the format level of the others. Tested by
            // `a_group_that_is_added_during_an_upgrade_starts_from_the_stable_template`.
            None => self.add_group(&templates.stable, why.clone()),
        }
        scale(
            Status::False,
            reason::GROWING,
            format!("adding a group, because {why}"),
        )
    }

    /// Deletes the objects of groups that were taken over and still have their old disks. The disks stay.
    ///
    /// INVARIANT: such a group is stopped first. Otherwise it might restart and take databases just before its
    /// deletion. Tested by `a_lost_group_is_replaced_and_stopped_and_its_disks_stay`.
    fn remove_lost(&mut self) {
        let members = self.members.iter();
        for member in members.filter(|member| member.is_own && member.is_lost() && !member.is_deleting()) {
            let lost_for_ms = self
                .now_ms
                .saturating_sub(member.changed_ms(group::condition::TAKEN_OVER));
            let mut reports = self
                .observed
                .described
                .iter()
                .flat_map(|described| &described.groups);
            let has_report = reports.any(|report| report.name.as_str() == member.name);
            if lost_for_ms < RESTART_WITHIN_MS || has_report || self.observed.described.is_none() {
                continue;
            }
            let why = "another group has taken its databases; its volumes stay, and may hold later writes";
            let now = self.now;
            self.change("StopGroup", member, why.into(), |group| {
                group.spec.hibernated = true;
                group.spec.deletion_policy = DeletionPolicy::Retain;
                group.spec.delete_protection = false;
                let annotation = group.annotations_mut().entry(names::RETIRED_AT.into());
                annotation.or_insert_with(|| now.into());
            });
            let stopped_ms = member.annotation(names::RETIRED_AT).map_or(self.now_ms, unix_ms);
            if member.is_observed() && self.now_ms.saturating_sub(stopped_ms) >= RESTART_WITHIN_MS {
                let step = FleetStep::Delete(Arc::clone(member.object));
                self.decide("DeleteGroup", member.name, why.into(), step);
            }
        }
    }

    /// Starts a group again that had restarted by the time that it was stopped as lost.
    fn restart_recovered(&mut self) {
        for member in self
            .own()
            .filter(|member| member.is_retiring() && member.object.spec.hibernated)
        {
            let why = "it has restarted after its takeover".to_owned();
            self.change("StartGroup", member, why, |group| group.spec.hibernated = false);
        }
    }

    fn reopen(&mut self, member: &Member<'_>, templates: &Templates, why: String) {
        let template = &templates.current.spec;
        self.change("KeepGroup", member, why, |group| {
            group.annotations_mut().remove(names::RETIRED_AT);
            group.spec.drain = false;
            group.spec.schedulable = true;
            group.spec.deletion_policy = template.deletion_policy;
            group.spec.purge_dropped = template.purge_dropped;
            group.spec.delete_protection = template.delete_protection;
        });
    }

    /// Returns what there is to say about the removal of a group.
    fn shrink(
        &mut self,
        capacity: &Capacity<'_>,
        templates: &Templates,
        rollout: &Rollout,
    ) -> Option<String> {
        let is_failing_over = self
            .members
            .iter()
            .any(|member| member.is_lost() && !member.is_deleting());
        let interruption = match rollout.is_under_way() {
            true => Some("an upgrade is under way"),
            false => is_failing_over.then_some("a group was lost"),
        };
        let mut said = None;
        let mut is_draining = false;
        for member in self.own().filter(|member| member.is_retiring()) {
            let has_databases = member.databases() > 0 || member.object.spec.schedulable;
            is_draining |= has_databases;
            let objection = match &self.spec.scale_down {
                None => Some("the Fleet has no scaleDown".to_owned()),
                Some(_) if has_databases => interruption.map(str::to_owned).or_else(|| obstacle(member)),
                Some(_) => None,
            };
            match objection {
                Some(why) => self.reopen(member, templates, why),
                None => said = Some(format!("{} {}", member.name, self.retire(member, interruption))),
            }
        }
        let scale_down = self.spec.scale_down.as_ref().filter(|_| !is_draining);
        let spare = scale_down.and_then(|scale_down| Some((&scale_down.after, self.spare(capacity)?)));
        let Some((after, (member, figures))) = spare else {
            self.status.surplus_since = None;
            return said.or_else(|| self.kept(capacity).filter(|_| scale_down.is_some()));
        };
        let since = self
            .status
            .surplus_since
            .get_or_insert_with(|| self.now.to_owned())
            .clone();
        let unsettled = self.unsettled();
        if let Some(why) = interruption.map(str::to_owned).or(unsettled) {
            return said.or(Some(format!("{} is to spare, but {why}", member.name)));
        }
        if !self.has_passed(after, unix_ms(&since).max(member.created_ms())) {
            return said.or(Some(format!("a group has been to spare since {since}")));
        }
        let why =
            format!("since {since} the Fleet has had a group to spare; without it, the fleet has {figures}");
        let now = self.now;
        self.change("RetireGroup", member, why, |group| {
            group
                .annotations_mut()
                .insert(names::RETIRED_AT.into(), now.into());
        });
        Some(format!("{} is being retired", member.name))
    }

    /// The emptiest group that may be removed, if the others have enough room, and their figures without it.
    fn spare(&self, capacity: &Capacity<'_>) -> Option<(&'a Member<'a>, String)> {
        self.spare_among(capacity, |member| obstacle(member).is_none())
    }

    /// Why a group stays that the Fleet could do without.
    fn kept(&self, capacity: &Capacity<'_>) -> Option<String> {
        let (member, _) = self.spare_among(capacity, |_| true)?;
        Some(format!("{} is to spare, but {}", member.name, obstacle(member)?))
    }

    fn spare_among(
        &self,
        capacity: &Capacity<'_>,
        may_go: fn(&Member<'_>) -> bool,
    ) -> Option<(&'a Member<'a>, String)> {
        let open = self.own().filter(|member| member.is_open());
        let is_above_minimum = open.clone().count() > self.spec.groups.min as usize;
        let removable = open.filter(|member| is_above_minimum && may_go(member));
        let emptiest = removable.min_by_key(|member| member.databases())?;
        let after = capacity.without(emptiest.name);
        let usage = after.usage();
        (usage.ratio <= SPARE_SHARE && after.shortage(SPARE_SHARE).is_none())
            .then_some((emptiest, usage.figures))
    }

    /// Why the figures may not show the fleet's usual state.
    fn unsettled(&self) -> Option<String> {
        let mut alive = self.members.iter().filter(|member| member.is_alive());
        alive.find_map(|member| match &member.report?.unsettled {
            Some(why) => Some(format!("{} {why}", member.name)),
            None => member.is_failing().then(|| member.problem()),
        })
    }

    /// Takes the next step with a retired group, and returns the end of a sentence about it.
    ///
    /// INVARIANT: a group is deleted only when its own fresh report shows no database, no move and no dropped
    /// database, and it is no standby. Tested by `a_drained_group_stays_until_nothing_needs_it`.
    fn retire(&mut self, member: &Member<'_>, interruption: Option<&str>) -> String {
        let names_it = |source: &&Member<'_>| source.standbys().any(|standby| standby == member.name);
        if let Some(source) = self.own().find(names_it) {
            return format!("is removed when {} has another standby", source.name);
        }
        let Some(report) = member.report else {
            return "has no recent report".into();
        };
        // An undrop goes to the group that has dropped the database, and a drain would refuse it.
        if report.is_emptied() && report.dropped > 0 {
            let why = format!(
                "it is empty, but its {} dropped databases can be undropped",
                report.dropped
            );
            self.change("EndDrain", member, why, |group| {
                group.spec.drain = false;
                group.spec.schedulable = false;
            });
            return format!(
                "is deleted when its {} dropped databases are purged",
                report.dropped
            );
        }
        let why = format!("its {} databases move to the other groups", report.databases);
        self.change("DrainGroup", member, why, |group| {
            group.spec.drain = true;
            group.spec.schedulable = false;
        });
        let drained = group::condition::DRAINED;
        let is_drained = member.holds(drained) && report.reported_at_ms >= member.changed_ms(drained);
        if !member.object.spec.drain || !is_drained || !report.is_emptied() {
            return format!("is being drained, and has {} databases left", report.databases);
        }
        let wait = interruption.map(str::to_owned).or_else(|| obstacle(member));
        if let Some(why) = wait.or_else(|| self.unsettled()) {
            return format!("is empty, and stays because {why}");
        }
        let why = "it has no database, no dropped database and no standby";
        self.change("ReleaseGroup", member, why.into(), |group| {
            group.spec.deletion_policy = DeletionPolicy::Delete;
            // The report may predate a drop.
            group.spec.purge_dropped = false;
            group.spec.delete_protection = false;
            group.spec.failover.standby_groups.clear();
        });
        let step = FleetStep::Delete(Arc::clone(member.object));
        self.decide("DeleteGroup", member.name, why.into(), step);
        "is being deleted".into()
    }
}

/// Why the Fleet must not remove this group.
fn obstacle(member: &Member<'_>) -> Option<String> {
    match member.report {
        _ if let Some(dependant) = &member.seen.needed_by => Some(format!("{dependant} needs it")),
        Some(report) if report.pinned > 0 => Some(format!("it has {} pinned databases", report.pinned)),
        Some(report) if report.format_level >= SCALING_FORMAT => None,
        _ => Some(format!("it does not write format level {SCALING_FORMAT}")),
    }
}
