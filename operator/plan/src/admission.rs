//! Checks that a Database's group exists, admits its namespace and is ready. Sets the condition
//! GroupAccepted.

use crate::GroupSeen;
use crate::place::present_group;
use crate::planner::Planner;
use orion_crds::database::{Phase, condition, reason};

impl Planner<'_> {
    /// Whether anything can be done in the group; what is in the way is said.
    pub(super) fn group_accepts(&mut self) -> bool {
        match self.blocker() {
            Some((phase, reason, message)) => {
                self.stop(phase, condition::GROUP_ACCEPTED, reason, message);
                false
            }
            None => {
                let message = "the group accepts the database";
                self.set_condition(condition::GROUP_ACCEPTED, true, reason::AS_WISHED, message);
                true
            }
        }
    }

    fn blocker(&self) -> Option<(Phase, &'static str, String)> {
        let name = present_group(&self.observed.database).name;
        let is_new = self.known_id().is_none();
        let pending = |reason, message| Some((Phase::Pending, reason, message));
        if let Some(obstacle) = &self.observed.placement.fleet.unplaced {
            return pending(obstacle.reason, obstacle.message.clone());
        }
        let (is_ready, is_schedulable, is_deleting) = match self.observed.group {
            GroupSeen::Missing => {
                return pending(
                    reason::GROUP_MISSING,
                    format!("ReplicationGroup {name} does not exist"),
                );
            }
            GroupSeen::Refuses => {
                let message = format!("allowedNamespaces of {name} does not admit this namespace");
                return pending(reason::NAMESPACE_REFUSED, message);
            }
            GroupSeen::There {
                is_ready,
                is_schedulable,
                is_deleting,
            } => (is_ready, is_schedulable, is_deleting),
        };
        if is_new && is_deleting {
            return pending(reason::GROUP_CLOSED, format!("{name} is being deleted"));
        }
        if is_new && !is_schedulable {
            let message = format!(
                "{name} accepts no new databases: spec.schedulable is false, or the group is being drained"
            );
            return pending(reason::GROUP_CLOSED, message);
        }
        if is_ready {
            return None;
        }
        let phase = if is_new {
            Phase::Pending
        } else {
            Phase::Unavailable
        };
        Some((
            phase,
            reason::GROUP_NOT_READY,
            format!("group {name} is not ready"),
        ))
    }
}
