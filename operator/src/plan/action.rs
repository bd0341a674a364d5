//! The [`Action`]s that a group's plan can contain.

use crate::names::MemberName;
use orion_api::NodeId;
use orion_crds::group::Role;
use std::collections::BTreeMap;

/// One thing to do. All can be done again without harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Make a member's StatefulSet.
    CreateMember {
        /// Which.
        member: MemberName,
        /// Whether its node asks to vote by itself.
        joins_as_voter: bool,
    },
    /// Apply a member's StatefulSet: its template, whether it runs, whether it leaves.
    UpdateMember {
        /// Which.
        member: MemberName,
        /// Whether its pod is to run.
        runs: bool,
        /// Whether it is marked as leaving.
        is_leaving: bool,
    },
    /// Delete a member's StatefulSet with its pod; the disk stays.
    DeleteMember {
        /// Which.
        member: MemberName,
    },
    /// Delete a StatefulSet and leave its pod: it comes back with another claim template.
    OrphanMember {
        /// Which.
        member: MemberName,
    },
    /// Mark a disk that is to go after its member.
    MarkClaim {
        /// Whose.
        member: MemberName,
    },
    /// Delete a member's disk, which is marked.
    DeleteClaim {
        /// Whose.
        member: MemberName,
    },
    /// Let a disk go with the group, which is being deleted.
    BindClaim {
        /// Whose.
        member: MemberName,
    },
    /// End the group, and delete what it has in the object store: a part at a time.
    EndGroup,
    /// Let a disk grow.
    GrowClaim {
        /// Whose.
        member: MemberName,
        /// To this size.
        size: String,
    },
    /// Recover the group from its object store, before its members begin.
    StartRecovery,
    /// Give up a recovery that did not get to its end, for another one.
    StopRecovery {
        /// That pod only, not its successor.
        uid: String,
    },
    /// Start the pod that checks new settings.
    StartCheck,
    /// Delete the pod of a check that is over or outdated.
    StopCheck {
        /// That pod only, not its successor.
        uid: String,
    },
    /// Restart a member's pod.
    RestartPod {
        /// Whose.
        member: MemberName,
        /// That pod only, not its successor.
        uid: String,
        /// How.
        how: Restart,
    },
    /// Say what members are, by one joint change.
    ChangeRoles {
        /// Roles by node; those that are not named stay what they are.
        roles: BTreeMap<NodeId, Role>,
    },
    /// Take a node that does not vote out of Raft, for good.
    RemoveNode {
        /// Which.
        node: NodeId,
    },
    /// Let a node lead.
    ChangeLeader {
        /// Which.
        node: NodeId,
    },
    /// Set the labels of a pod that follow Raft.
    LabelPod {
        /// Whose.
        member: MemberName,
        /// Role.
        role: Role,
        /// Whether it leads.
        leads: bool,
    },
}

impl Action {
    /// In one word, for people and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Action::CreateMember { .. } => "CreateMember",
            Action::UpdateMember { .. } => "UpdateMember",
            Action::DeleteMember { .. } => "DeleteMember",
            Action::OrphanMember { .. } => "OrphanMember",
            Action::MarkClaim { .. } => "MarkClaim",
            Action::DeleteClaim { .. } => "DeleteClaim",
            Action::BindClaim { .. } => "BindClaim",
            Action::EndGroup => "EndGroup",
            Action::GrowClaim { .. } => "GrowClaim",
            Action::StartRecovery => "StartRecovery",
            Action::StopRecovery { .. } => "StopRecovery",
            Action::StartCheck => "StartCheck",
            Action::StopCheck { .. } => "StopCheck",
            Action::RestartPod { .. } => "RestartPod",
            Action::ChangeRoles { .. } => "ChangeRoles",
            Action::RemoveNode { .. } => "RemoveNode",
            Action::ChangeLeader { .. } => "ChangeLeader",
            Action::LabelPod { .. } => "LabelPod",
        }
    }
}

/// How a pod is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// By an eviction, which the disruption budget may refuse: then it waits.
    Evict,
    /// At once: it does not run, so nothing is taken away.
    Delete,
}
