//! Queries the admin API of a group's nodes. [`Nodes`] asks every running node and collects the responses in
//! [`NodeReports`]. The membership comes from the newest leader.

use super::carry_out::Outcome;
use super::clients::Transport;
use super::health_poll::HealthSnapshot;
use super::keys::Key;
use super::{Error, Shared};
use crate::names::MemberName;
use crate::plan::{Membership, RaftMember, Seen, authoritative_answer};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use orion_api::admin::{DiskSpace, Group, MOVE_FORMAT, Problem, RaftState, Role as WireRole};
use orion_api::client::Client;
use orion_api::{DatabaseName, GroupName, Kind, NodeId};
use orion_crds::ReplicationGroup;
use orion_crds::group::Role;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The timeout for a query of one node.
pub(super) const ANSWER: Duration = Duration::from_secs(3);

/// The timeout for a request that changes something. The machine of a silent node may be gone, and without a
/// timeout the reconcile would hang for minutes while the status reports no problem.
pub(super) const REPLY: Duration = Duration::from_secs(10);

/// What a node says of a group or a database has some KiB. Its pod runs whatever image the group names.
pub(super) const REPLY_BYTES_MAX: usize = 1024 * 1024;

/// The same for all databases of a group, of which there may be 100,000, and for what a script returns.
pub(super) const LIST_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A member that lags by at most this many entries has caught up.
const CAUGHT_UP: u64 = 1000;

/// The nodes of a group that can be asked.
pub(super) struct Nodes {
    name: GroupName,
    clients: Vec<(MemberName, Client)>,
    /// Whose pods end: their addresses may be others' already.
    ending: BTreeSet<MemberName>,
}

/// What the nodes of a group say.
pub(super) struct NodeReports {
    pub(super) membership: Seen<Membership>,
    /// A client of the node that leads.
    pub(super) leader: Option<Client>,
    /// Of those that answer.
    pub(super) problems: BTreeMap<MemberName, Vec<Problem>>,
    /// Keys that they check tokens with; not of those that do not say it.
    pub(super) keys: BTreeMap<MemberName, Vec<String>>,
    /// Releases that they run.
    pub(super) versions: BTreeMap<MemberName, String>,
    /// Their file systems.
    pub(super) disks: BTreeMap<MemberName, DiskSpace>,
    /// The leader's answer. It has placement settings only if the group writes a format level with moves.
    pub(super) of_leader: Option<Group>,
    pub(super) snapshot: HealthSnapshot,
}

impl NodeReports {
    pub(super) fn nothing() -> NodeReports {
        NodeReports {
            membership: Seen::Unknown,
            leader: None,
            problems: BTreeMap::new(),
            keys: BTreeMap::new(),
            versions: BTreeMap::new(),
            disks: BTreeMap::new(),
            of_leader: None,
            snapshot: HealthSnapshot::default(),
        }
    }
}

impl Nodes {
    /// Of pods that have an address. `access` is the key that signs, where nodes want a token, and how they
    /// are spoken with.
    pub(super) fn new(
        name: GroupName,
        pods: &BTreeMap<MemberName, Arc<Pod>>,
        shared: &Shared,
        access: (Option<&Key>, &Transport),
    ) -> Nodes {
        let client = |(member, pod): (&MemberName, &Arc<Pod>)| {
            let client = shared.kept.clients.of(pod, &shared.endpoint, access).ok()??;
            Some((member.clone(), client))
        };
        Nodes {
            name,
            clients: pods.iter().filter_map(client).collect(),
            ending: pods
                .iter()
                .filter(|(_, pod)| pod.metadata.deletion_timestamp.is_some())
                .map(|(member, _)| member.clone())
                .collect(),
        }
    }

    /// What each says of the group; those that do not answer are left out.
    async fn answers(&self) -> Vec<(&MemberName, &Client, Group)> {
        let asked = self.clients.iter().map(|(member, client)| async move {
            let answer = tokio::time::timeout(ANSWER, client.get_group(&self.name)).await;
            Some((member, client, answer.ok()?.ok()?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// How they are, at the cost of one request each.
    pub(super) async fn snapshot(&self) -> HealthSnapshot {
        HealthSnapshot::of(self.answers().await.iter().map(|(_, _, group)| group))
    }

    /// The release that each runs.
    async fn versions(&self) -> BTreeMap<MemberName, String> {
        let asked = self.clients.iter().map(|(member, client)| async move {
            let page = tokio::time::timeout(ANSWER, client.text("/version")).await;
            let page: Value = serde_json::from_str(&page.ok()?.ok()?).ok()?;
            Some((member.clone(), page["version"].as_str()?.to_owned()))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The database's own keys, as each node knows them. A node that does not know the database forwards the
    /// query to the leader, as it does for clients. A node that knows it answers itself, even if it lags.
    pub(super) async fn keys_of(&self, database: &DatabaseName) -> BTreeMap<MemberName, Vec<String>> {
        let asked = self.clients.iter().map(|(member, client)| async move {
            let answer = tokio::time::timeout(ANSWER, client.get_database(database)).await;
            Some((member.clone(), answer.ok()?.ok()?.token_keys.own))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// What they say: the membership by the newest answer, and each what is wrong with it.
    pub(super) async fn ask(&self, object: &ReplicationGroup) -> NodeReports {
        let (answers, versions) = tokio::join!(self.answers(), self.versions());
        let (membership, leader) = self.membership(object, &answers);
        let mut reported = NodeReports {
            membership,
            leader,
            versions,
            snapshot: HealthSnapshot::of(answers.iter().map(|(_, _, group)| group)),
            ..NodeReports::nothing()
        };
        for (member, client, group) in answers {
            let leads = reported
                .leader
                .as_ref()
                .is_some_and(|leader| leader.root() == client.root());
            if leads {
                let mut answer = group.clone();
                answer.placement.take_if(|_| group.format_level < MOVE_FORMAT);
                reported.of_leader = Some(answer);
            }
            reported
                .disks
                .extend(group.disk.map(|disk| (member.clone(), disk)));
            reported.problems.insert(member.clone(), group.troubles);
            if let Some(keys) = group.token_keys {
                reported.keys.insert(member.clone(), keys);
            }
        }
        reported
    }

    fn membership(
        &self,
        object: &ReplicationGroup,
        answers: &[(&MemberName, &Client, Group)],
    ) -> (Seen<Membership>, Option<Client>) {
        let namespace = &object.namespace().unwrap_or_default();
        let written = object.status.iter().flat_map(|status| &status.members);
        let known: Vec<&str> = written.filter_map(|member| member.node_id.as_deref()).collect();
        let groups: Vec<&Group> = answers.iter().map(|(_, _, group)| group).collect();
        let Some((_, client, group)) = authoritative_answer(&groups, &known).map(|place| &answers[place])
        else {
            return (Seen::Unknown, None);
        };
        let leads = group.state == RaftState::Leader;
        let committed = group.committed_index.0;
        let applied: BTreeMap<&MemberName, u64> = answers
            .iter()
            .map(|(member, _, group)| (*member, group.applied_index.0))
            .collect();
        let own_ids: BTreeMap<&MemberName, NodeId> = answers
            .iter()
            .filter(|(member, ..)| !self.ending.contains(*member))
            .filter_map(|(member, _, group)| Some((*member, group.node?)))
            .collect();
        let members = group.members.iter().map(|member| {
            let address = member.address.as_deref().unwrap_or_default();
            let name = MemberName::of_address(self.name.as_str(), namespace, address);
            // The leader knows what others have; else each says it of itself.
            let own = name.as_ref().and_then(|name| applied.get(name)).copied();
            let has = member.matched_index.map(|index| index.0).or(own);
            let seen = RaftMember {
                role: role_of(member.role),
                votes: member.votes,
                is_caught_up: has.map(|has| has + CAUGHT_UP >= committed),
                is_reachable: member.reachable,
                is_gone: name
                    .as_ref()
                    .and_then(|name| own_ids.get(name))
                    .is_some_and(|own| *own != member.node),
                member: name,
            };
            (member.node, seen)
        });
        let reads = group.members.iter().map(|member| member.format_level).min();
        let membership = Membership {
            incarnation: group.incarnation,
            term: group.term,
            // Only the leader's own response is reliable here.
            leader: leads.then_some(group.leader).flatten(),
            members: members.collect(),
            is_changing: group.changes_voters,
            format_level: group.format_level,
            reads_level: reads.unwrap_or(group.format_level),
            has_ended: leads && group.ended,
        };
        (Seen::Known(membership), leads.then(|| Client::clone(client)))
    }
}

fn role_of(role: WireRole) -> Role {
    match role {
        WireRole::Voter => Role::Voter,
        WireRole::Learner => Role::Learner,
        WireRole::ReadReplica => Role::ReadReplica,
    }
}

/// The role as the admin API has it.
pub(crate) fn wire_role(role: Role) -> WireRole {
    match role {
        Role::Voter => WireRole::Voter,
        Role::Learner => WireRole::Learner,
        Role::ReadReplica => WireRole::ReadReplica,
    }
}

/// Interprets the response to a membership change. A temporary refusal is not an error, because the change is
/// planned again.
pub(super) fn settled<T>(answer: Result<T, orion_api::client::Error>) -> Result<Outcome, Error> {
    match answer {
        Err(error) if matches!(error.kind(), Kind::Conflict | Kind::NotLeader | Kind::Retry) => {
            tracing::info!(%error, "a membership change is not possible now");
            Ok(Outcome::Nothing)
        }
        other => Ok(other.map(|_| Outcome::Done)?),
    }
}
