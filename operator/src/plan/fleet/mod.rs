//! Plans one step of a Fleet, from the objects of its groups and their reports.
//!
//! A Fleet only writes ReplicationGroups, whose own reconciles do the rest. A plan has at most one
//! [`Decision`] for each group, and each is safe without the others. What the Fleet must remember about a
//! group is in that group's annotations.

mod capacity;
mod member;
mod rollout;
mod scaling;
mod standbys;
mod status;
mod template;

use super::notices::{Notice, normal};
use member::Member;
use orion_api::admin;
use orion_crds::fleet::Mode;
use orion_crds::{Fleet, FleetSpec, FleetStatus, ReplicationGroup};
use orion_plan::unix_ms;
use std::sync::Arc;

/// All that a Fleet's plan is made from.
#[derive(Clone, Debug)]
pub struct FleetObserved {
    /// The object, with the status that was written last.
    pub fleet: Fleet,
    /// The groups that name the fleet, oldest first, including those that people have written.
    pub groups: Vec<GroupOfFleet>,
    /// The groups' reports. None if no node answers.
    pub described: Option<admin::Fleet>,
    /// The image for a template that has never named one.
    pub default_image: String,
}

/// A group that names the fleet.
#[derive(Clone, Debug)]
pub struct GroupOfFleet {
    /// Its object.
    pub object: Arc<ReplicationGroup>,
    /// The groups that could take it over now.
    pub fresh_standbys: Vec<String>,
    /// Something outside the Fleet that depends on it, such as "the Database shop/app".
    pub needed_by: Option<String>,
}

/// What is to be done now, and what is said of the Fleet.
#[derive(Clone, Debug, PartialEq)]
pub struct FleetPlan {
    /// In this order. Empty in the mode Plan.
    pub decisions: Vec<Decision>,
    /// The next status.
    pub status: FleetStatus,
}

/// One step, and why it is taken.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// Its kind, in one word. This is the reason of its Event too.
    pub action: &'static str,
    /// The name of the group.
    pub group: String,
    /// The figures that call for it.
    pub why: String,
    /// The write.
    pub step: FleetStep,
}

/// A write to one group.
#[derive(Clone, Debug, PartialEq)]
pub enum FleetStep {
    /// Creates its object.
    Create(Box<ReplicationGroup>),
    /// Changes its spec and its annotations.
    Change {
        /// The object as it was observed.
        before: Arc<ReplicationGroup>,
        /// The object as it is to be.
        after: Box<ReplicationGroup>,
    },
    /// Raises its format level.
    RaiseFormat(Arc<ReplicationGroup>),
    /// Deletes its object.
    Delete(Arc<ReplicationGroup>),
}

impl Decision {
    /// Its Event.
    pub fn notice(&self) -> Notice {
        normal(self.action, self.action, format!("{}: {}", self.group, self.why))
    }
}

/// Plans one step of a Fleet at the time `now`.
pub fn plan_fleet(observed: &FleetObserved, now: &str) -> FleetPlan {
    let now_ms = unix_ms(now);
    let members = Member::all(observed, now_ms);
    let mut planner = Planner {
        observed,
        spec: &observed.fleet.spec,
        members: &members,
        now,
        now_ms,
        decisions: Vec::new(),
        status: observed.fleet.status.clone().unwrap_or_default(),
    };
    let templates = template::Templates::of(&planner);
    // The protection comes first, because a group gets one decision at a time.
    let protection = planner.choose_standbys();
    let rollout = planner.roll_out(&templates);
    let scale = planner.scale(&templates, &rollout);
    planner.align_fleet_settings();
    planner.describe(protection, rollout, scale);
    if observed.fleet.spec.mode == Mode::Plan {
        planner.decisions.clear();
    }
    FleetPlan {
        decisions: planner.decisions,
        status: planner.status,
    }
}

/// A plan in the making.
struct Planner<'a> {
    observed: &'a FleetObserved,
    spec: &'a FleetSpec,
    members: &'a [Member<'a>],
    now: &'a str,
    now_ms: u64,
    decisions: Vec<Decision>,
    status: FleetStatus,
}

impl<'a> Planner<'a> {
    /// The Fleet's own groups, apart from those that are lost or being deleted.
    fn own(&self) -> impl Iterator<Item = &'a Member<'a>> + Clone + use<'a> {
        self.members
            .iter()
            .filter(|member| member.is_own && member.is_alive())
    }

    /// Whether `time` has passed since `since_ms`.
    fn has_passed(&self, time: &orion_crds::Duration, since_ms: u64) -> bool {
        let elapsed = u128::from(self.now_ms.saturating_sub(since_ms));
        time.std().is_some_and(|time| elapsed >= time.as_millis())
    }

    fn decide(&mut self, action: &'static str, group: &str, why: String, step: FleetStep) {
        if !self.decisions.iter().any(|decision| decision.group == group) {
            let group = group.to_owned();
            self.decisions.push(Decision {
                action,
                group,
                why,
                step,
            });
        }
    }

    /// Decides to edit a group, unless the edit changes nothing.
    fn change(
        &mut self,
        action: &'static str,
        member: &Member<'_>,
        why: String,
        edit: impl FnOnce(&mut ReplicationGroup),
    ) {
        let before = Arc::clone(member.object);
        let mut after = Box::new(ReplicationGroup::clone(&before));
        edit(&mut after);
        if *after != *before {
            self.decide(action, member.name, why, FleetStep::Change { before, after });
        }
    }
}
