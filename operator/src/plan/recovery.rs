//! Plans the recovery of a group from its object store. A recovery pod runs before the first member starts.
//!
//! The group's uid is the operation id (`orion recover --operation`). If the outcome is unknown, the recovery
//! can be repeated without ending the group that it has already recovered.

use super::action::Action;
use super::group::Planner;
use super::observed::HelperSeen;
use super::view::Entry;
use crate::render::recovery_hash;
use orion_crds::group::BootstrapPolicy;

impl Planner<'_> {
    /// Whether members have to wait for a recovery.
    pub(super) fn must_recover(&self) -> bool {
        let spec = &self.observed.group.spec;
        let is_unconditional = spec.bootstrap.policy == BootstrapPolicy::Recover;
        let is_done =
            |recovery: &HelperSeen| recovery.is_done && !(is_unconditional && recovery.is_conditional);
        spec.bootstrap.policy != BootstrapPolicy::New
            && !spec.hibernated
            && !self.has_begun()
            && !self.observed.recovery.as_ref().is_some_and(is_done)
    }

    /// Stops a recovery that the spec no longer requests, so that it cannot end the old group while members
    /// start without it, and one that a sidecar keeps running when it is no longer needed. Returns whether the members must wait.
    pub(super) fn gives_up_recovery(&mut self) -> bool {
        let pod = self.observed.recovery.as_ref();
        let Some(pod) = pod.filter(|pod| !pod.is_done || (pod.lingers && self.observed.group.has_begun()))
        else {
            return false;
        };
        if !pod.is_terminating {
            let uid = pod.uid.clone();
            self.actions.push(Action::StopRecovery { uid });
        }
        !self.has_begun()
    }

    /// Stops running members first. They found the old group in the object store before the spec said
    /// Recover, and would keep searching for it.
    ///
    /// INVARIANT: no recovery runs while a member runs. Tested by
    /// `a_group_is_recovered_before_its_members_run`.
    pub(super) fn recover(&mut self, entries: &[Entry<'_>]) {
        for entry in entries.iter().filter(|entry| entry.seen.has_statefulset) {
            if entry.seen.runs && !entry.seen.is_terminating {
                self.actions.push(Action::UpdateMember {
                    member: entry.name.clone(),
                    runs: false,
                    is_leaving: entry.seen.is_leaving,
                });
            }
        }
        if self.observed.members.values().any(|seen| seen.pod.is_some()) {
            return;
        }
        match &self.observed.recovery {
            None => self.actions.push(Action::StartRecovery),
            Some(pod) if pod.is_terminating => {}
            Some(pod) if pod.is_over || pod.template.as_deref() != Some(&recovery_hash(self.context)) => {
                let uid = pod.uid.clone();
                self.actions.push(Action::StopRecovery { uid });
            }
            Some(_) => {}
        }
    }
}
