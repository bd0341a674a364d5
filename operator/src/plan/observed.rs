//! [`Observed`] is the input of a group's plan: its Kubernetes objects, and the Raft state that its nodes
//! report.

use super::action::Action;
use super::drain::DrainSeen;
use super::failover::FailoverSeen;
use super::keys::KeysSeen;
use crate::names::MemberName;
use orion_api::NodeId;
use orion_api::admin::{DiskSpace, Problem, Topology};
use orion_crds::ReplicationGroup;
use orion_crds::group::Role;
use orion_plan::Seen;
use std::collections::BTreeMap;

/// All that a group's plan is made from.
#[derive(Clone, Debug)]
pub struct Observed {
    /// The object, with its spec and the status that was written last.
    pub group: ReplicationGroup,
    /// Members that have a StatefulSet of the group's own, a pod, or a disk.
    pub members: BTreeMap<MemberName, MemberSeen>,
    /// What Raft's leader, or else the newest answer, says.
    pub membership: Seen<Membership>,
    /// What each node that answers says to be wrong with it; nothing where all is well.
    pub answers: BTreeMap<MemberName, Vec<Problem>>,
    /// Whether the Secrets that the spec names hold what they must.
    pub credentials: Credentials,
    /// The peers' certificates.
    pub certificates: Certificates,
    /// The token keys. None if the group requires no tokens, or has no keys yet.
    pub keys: Option<KeysSeen>,
    /// The pod that recovers the group, where the spec asks for that.
    pub recovery: Option<HelperSeen>,
    /// The pod that checks new settings.
    pub check: Option<HelperSeen>,
    /// Databases of the group.
    pub databases: Seen<DatabasesSeen>,
    /// Its placement settings, and during a drain its databases and their possible targets.
    pub drain: DrainSeen,
    /// Its standby groups, and the groups that it is a standby of.
    pub failover: FailoverSeen,
    /// When the last database moved away, in Unix seconds. Observed only while the group is being deleted and
    /// has a leader.
    pub last_departure: Seen<Option<i64>>,
    /// Names of Database objects that refer to the group, as `namespace/name`.
    pub referring: Vec<String>,
    /// Whether it is being deleted, and its namespace too: then nothing new can be made there.
    pub namespace_goes: bool,
    /// The names of conflicting objects that have another owner.
    pub foreign: Vec<String>,
    /// Why the objects beside its members cannot be as the spec says, as a sentence.
    pub refused: Option<String>,
    /// Whether members need a refused or conflicting object. If so, no member is created or changed.
    pub is_held: bool,
    /// The actions that the API server refused in the last reconcile.
    pub refusals: Vec<Refusal>,
}

/// An action that the API server refused. It is tried again, and nothing else waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What was to be done.
    pub action: Action,
    /// In the server's words.
    pub why: String,
}

impl Observed {
    /// Whether the API server refused it last time: it may do so for ever.
    pub fn was_refused(&self, action: &Action) -> bool {
        self.refusals.iter().any(|refusal| refusal.action == *action)
    }

    /// Members that it refused to make: nothing of them was ever there, so their numbers are as good as new.
    pub(super) fn refused_members(&self) -> impl Iterator<Item = &MemberName> {
        self.refusals.iter().filter_map(|refusal| match &refusal.action {
            Action::CreateMember { member, .. } => Some(member),
            _ => None,
        })
    }
}

/// What there is of a member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberSeen {
    /// Whether it has a StatefulSet.
    pub has_statefulset: bool,
    /// Whether the StatefulSet is being deleted.
    pub is_terminating: bool,
    /// Whether the StatefulSet wants a pod.
    pub runs: bool,
    /// Whether its node asks to vote by itself when it comes first.
    pub joins_as_voter: bool,
    /// Whether it was chosen to leave.
    pub is_leaving: bool,
    /// Hash of the StatefulSet's template.
    pub template: Option<String>,
    /// Whether another writer changed the StatefulSet after the operator wrote it.
    pub is_changed: bool,
    /// Size that the StatefulSet asks for new disks.
    pub claim_template_size: Option<String>,
    /// The pod.
    pub pod: Option<PodSeen>,
    /// The disk.
    pub claim: Option<ClaimSeen>,
    /// Whether its machine is gone for good: its Node is deleted, or tainted as out of service. Only of a
    /// member that does not run elsewhere by now.
    pub machine_is_gone: bool,
    /// Whether its Node has been unreachable for longer than `spec.replaceUnreachableAfter`.
    pub machine_is_overdue: bool,
    /// What its node says of its file system.
    pub disk: Option<DiskSpace>,
}

/// A pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodSeen {
    /// Identity: another pod of the same name has another one.
    pub uid: String,
    /// Whether it is ready.
    pub is_ready: bool,
    /// Whether its container runs. If not, deleting the pod takes nothing away.
    pub is_running: bool,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// Hash of the template that it was made from.
    pub template: Option<String>,
    /// The group's annotation `restart` when it was made.
    pub restart: Option<String>,
    /// Role by its label.
    pub role: Option<String>,
    /// Leader by its label.
    pub leader: Option<String>,
    /// Zone of its machine.
    pub zone: Option<String>,
    /// The location of its Node by the Node's labels. None if the operator cannot read that Node.
    pub location: Option<Topology>,
    /// Why it does not run or is not ready.
    pub problem: Option<PodProblem>,
    /// Its machine, once it has one.
    pub machine: Option<String>,
    /// What it runs.
    pub version: Option<String>,
}

/// A pod that runs one command: the recovery, or the check of the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HelperSeen {
    /// Identity: another pod of the same name has another one.
    pub uid: String,
    /// Whether it did its work.
    pub is_done: bool,
    /// Whether a sidecar keeps it running afterwards.
    pub lingers: bool,
    /// Whether it is a recovery that also succeeds if it leaves the group alone.
    pub is_conditional: bool,
    /// Whether it never will: it was evicted.
    pub is_over: bool,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// Hash of what it was made from.
    pub template: Option<String>,
    /// Why it is not done yet, where something is wrong.
    pub problem: Option<String>,
    /// The same, if one of its containers has failed.
    pub failure: Option<String>,
}

/// Why a pod does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProblem {
    /// For programs.
    pub kind: PodProblemKind,
    /// In the kubelet's, the scheduler's or the node's own words.
    pub message: String,
}

/// What keeps a pod from running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodProblemKind {
    /// No machine takes it.
    Unschedulable,
    /// Its image cannot be had.
    Image,
    /// Its node ended because the object store did not answer.
    ObjectStoreUnavailable,
    /// Its node ended because the object store refused the credentials.
    ObjectStoreDenied,
    /// Its node ended because another group has the name in the object store.
    GroupElsewhere,
    /// Its node ended otherwise.
    Crash,
    /// Anything else that the kubelet waits for.
    Other,
}

/// A disk.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClaimSeen {
    /// Whether its volume is gone for ever.
    pub is_lost: bool,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// When it was created, in Unix seconds.
    pub created_at: Option<i64>,
    /// The size that it asks for.
    pub size: Option<String>,
    /// The machine that it was made for.
    pub machine: Option<String>,
    /// Its volume, once it has one.
    pub volume: Option<String>,
    /// Whether this group removed the disk's member while the set said Delete.
    pub is_to_go: bool,
    /// Whether this group owns the disk, so that it is deleted with the group.
    pub is_bound: bool,
}

/// Raft's membership, as the newest answer of a node has it.
#[derive(Clone, Debug, PartialEq)]
pub struct Membership {
    /// The generation of the group's log.
    pub incarnation: u64,
    /// Raft's term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// All members.
    pub members: BTreeMap<NodeId, RaftMember>,
    /// A joint-consensus change is in progress, so the old voters must agree too.
    pub is_changing: bool,
    /// The format that is written.
    pub format_level: u32,
    /// The newest format that all members read.
    pub reads_level: u32,
    /// The group was ended, and nothing of it is left in the object store.
    pub has_ended: bool,
}

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMember {
    /// The member with this node's address. None for an unknown node.
    pub member: Option<MemberName>,
    /// What it is there for.
    pub role: Role,
    /// Whether it votes.
    pub votes: bool,
    /// Whether it has nearly all committed entries. None if unknown.
    pub is_caught_up: Option<bool>,
    /// Whether it answers the leader. None if unknown.
    pub is_reachable: Option<bool>,
    /// Its member says that it is another node by now: the disk of this one is lost, and its vote with it.
    pub is_gone: bool,
}

impl Membership {
    /// The node of a member.
    pub fn node_of(&self, member: &MemberName) -> Option<(NodeId, &RaftMember)> {
        let mut nodes = self
            .members
            .iter()
            .filter(|(_, node)| node.member.as_ref() == Some(member) && !node.is_gone);
        // Two have one address only while the one replaces the other: the newer one learns first.
        let first = nodes.next()?;
        let chosen = nodes.find(|(_, node)| node.votes).unwrap_or(first);
        Some((*chosen.0, chosen.1))
    }
}

/// Whether the Secrets that a spec names hold what they must.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// They do, or none is named.
    Valid,
    /// One is not there.
    Missing(String),
    /// A Secret is incomplete or invalid.
    Invalid(String),
    /// They could not be read.
    Unknown,
}

/// The peers' certificates, as the nodes find them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificates {
    /// The group does not use TLS between peers.
    Unwanted,
    /// There are none yet.
    Missing(String),
    /// They cannot be read.
    Invalid(String),
    /// They are good until then, by the clock; in seconds of Unix.
    Until(i64),
    /// The certificates could not be read.
    Unknown,
}

/// Databases of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabasesSeen {
    /// All that are not dropped.
    pub total: u32,
    /// Those without a Database object, by name.
    pub unmanaged: Vec<String>,
}
