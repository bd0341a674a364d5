//! A model of a cluster that advances in steps. StatefulSets create pods and disks, pods become ready, nodes
//! join Raft and catch up, and a running majority elects a leader.
//!
//! Every plan is linted before it is applied, and each action's effect on the majority is checked.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use orion_api::NodeId;
use orion_api::admin::Problem;
use orion_crds::group::{OnScaleDown, ReplicationGroupSpec, Role};
use orion_crds::{Quantity, ReplicationGroup};
use orion_operator::names::{self, MemberName};
use orion_operator::plan::{
    Action, Certificates, ClaimSeen, Credentials, DatabasesSeen, HelperSeen, MemberSeen, Membership, Notice,
    Observed, Plan, PodProblem, PodProblemKind, PodSeen, RaftMember, Refusal, Seen, action_notice,
    group_notices, is_to_run, lint, plan_group,
};
use orion_operator::render::{
    Context, MemberTemplate, TEMPLATE_REVISION, check_hash, recovery_hash, template_hash,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

/// An image that does not start.
pub const BROKEN: &str = "orion:broken";

/// An image that runs, and is not taken in by the others.
pub const STRANGE: &str = "orion:strange";

static KEYS: LazyLock<[String; 1]> = LazyLock::new(|| ["key".to_owned()]);

#[derive(Clone, Debug, Default)]
pub struct StatefulSet {
    pub template: String,
    pub image: String,
    pub runs: bool,
    pub joins_as_voter: bool,
    pub is_leaving: bool,
    pub claim_size: String,
    /// Whether somebody else changed it.
    pub is_changed: bool,
    /// Steps until it is gone, and its pod left behind; 0: it stays.
    pub goes: u8,
}

#[derive(Clone, Debug)]
pub struct Pod {
    pub uid: u64,
    pub template: String,
    pub image: String,
    pub joins_as_voter: bool,
    /// Steps since it began; it is ready at two.
    pub age: u32,
    pub labels: (Option<String>, Option<String>),
}

#[derive(Clone, Debug)]
pub struct Disk {
    pub node: NodeId,
    pub size: String,
    /// Whether its node was ever in Raft: then it does not come in again.
    pub was_member: bool,
    /// The group whose mark it has.
    pub removed_from: Option<String>,
    /// Somebody deleted it: it goes with its pod.
    pub goes: bool,
    /// It goes with the group.
    pub is_bound: bool,
}

#[derive(Clone, Debug)]
pub struct Node {
    pub member: MemberName,
    pub role: Role,
    pub votes: bool,
    pub missing: u32,
}

pub struct World {
    pub group: ReplicationGroup,
    pub sets: BTreeMap<MemberName, StatefulSet>,
    pub pods: BTreeMap<MemberName, Pod>,
    pub disks: BTreeMap<MemberName, Disk>,
    pub raft: BTreeMap<NodeId, Node>,
    pub leader: Option<NodeId>,
    /// The pod that recovers the group.
    pub recovery: Option<HelperSeen>,
    /// The pod that checks new settings.
    pub check: Option<HelperSeen>,
    pub term: u64,
    /// A change of who votes is half-way.
    pub is_changing: bool,
    /// Members whose machines are gone for good.
    pub gone: BTreeSet<MemberName>,
    /// The group was ended.
    pub has_ended: bool,
    /// Its namespace is being deleted.
    pub namespace_goes: bool,
    pub referring: Vec<String>,
    /// Whether nodes can be asked.
    pub is_blind: bool,
    /// What the API server refuses of the objects beside the members.
    pub refused: Option<String>,
    /// Whether members need that.
    pub is_held: bool,
    /// Actions that the API server refuses, by name.
    pub refuses: Vec<&'static str>,
    refusals: Vec<Refusal>,
    pub done: Vec<Action>,
    /// What people were told.
    pub published: Vec<Notice>,
    /// Numbers of members that ever had a disk.
    numbers_used: BTreeSet<u32>,
    next_uid: u64,
}

pub fn member(set: &str, number: u32) -> MemberName {
    MemberName {
        set: set.into(),
        number,
    }
}

pub fn voters(name: &str, replicas: u32) -> Value {
    json!({"name": name, "replicas": replicas, "storage": {"size": "1Gi"}})
}

impl World {
    pub fn new(sets: Value) -> World {
        let spec: ReplicationGroupSpec = serde_json::from_value(json!({
            "image": "orion:1", "memberSets": sets,
            "objectStore": {"url": "s3://bucket", "workloadIdentity": {"serviceAccountName": "cloud"}}
        }))
        .expect("a spec");
        let mut group = ReplicationGroup::new("g", spec);
        group.metadata = ObjectMeta {
            name: Some("g".into()),
            namespace: Some("ns".into()),
            uid: Some("5d0f5b6e-0000-4000-8000-000000000001".into()),
            generation: Some(1),
            ..ObjectMeta::default()
        };
        World {
            group,
            sets: BTreeMap::new(),
            pods: BTreeMap::new(),
            disks: BTreeMap::new(),
            raft: BTreeMap::new(),
            leader: None,
            recovery: None,
            check: None,
            term: 0,
            is_changing: false,
            gone: BTreeSet::new(),
            has_ended: false,
            namespace_goes: false,
            referring: Vec::new(),
            is_blind: false,
            refused: None,
            is_held: false,
            refuses: Vec::new(),
            refusals: Vec::new(),
            done: Vec::new(),
            published: Vec::new(),
            numbers_used: BTreeSet::new(),
            next_uid: 1,
        }
    }

    /// All members of which there is anything.
    pub fn members(&self) -> BTreeSet<MemberName> {
        let all = self.sets.keys().chain(self.disks.keys()).chain(self.pods.keys());
        all.chain(self.raft.values().map(|node| &node.member))
            .cloned()
            .collect()
    }

    pub fn change(&mut self, sets: Value) {
        self.group.spec.member_sets = serde_json::from_value(sets).expect("member sets");
    }

    pub fn annotate(&mut self, name: &str, value: &str) {
        let annotations = self.group.metadata.annotations.get_or_insert_default();
        annotations.insert(name.into(), value.into());
    }

    fn image(&self) -> String {
        self.group.spec.image.clone().unwrap_or_default()
    }

    pub fn is_ready(&self, member: &MemberName) -> bool {
        self.pods.get(member).is_some_and(|pod| {
            pod.age >= 2 && ![BROKEN, STRANGE].contains(&pod.image.as_str()) && self.leader.is_some()
        })
    }

    fn is_running(&self, member: &MemberName) -> bool {
        self.pods
            .get(member)
            .is_some_and(|pod| pod.age >= 1 && pod.image != BROKEN)
    }

    /// The node of a member's disk, where it is in Raft.
    fn node_up(&self, id: &NodeId) -> bool {
        self.raft.get(id).is_some_and(|node| {
            let disk = self.disks.get(&node.member);
            disk.is_some_and(|disk| disk.node == *id) && self.is_running(&node.member)
        })
    }

    pub fn voter_ids(&self) -> BTreeSet<NodeId> {
        self.raft
            .iter()
            .filter(|(_, node)| node.votes)
            .map(|(id, _)| *id)
            .collect()
    }

    pub fn has_majority(&self) -> bool {
        let voters = self.voter_ids();
        2 * voters.iter().filter(|id| self.node_up(id)).count() > voters.len()
    }

    pub fn observed(&self) -> Observed {
        let mut members: BTreeMap<MemberName, MemberSeen> = BTreeMap::new();
        for (name, set) in &self.sets {
            let seen = members.entry(name.clone()).or_default();
            seen.has_statefulset = true;
            seen.is_terminating = set.goes > 0;
            seen.is_changed = set.is_changed;
            seen.runs = set.runs;
            seen.joins_as_voter = set.joins_as_voter;
            seen.is_leaving = set.is_leaving;
            seen.template = Some(set.template.clone());
            seen.claim_template_size = Some(set.claim_size.clone());
        }
        for (name, pod) in &self.pods {
            let seen = members.entry(name.clone()).or_default();
            if !seen.has_statefulset {
                seen.joins_as_voter = pod.joins_as_voter;
            }
            seen.pod = Some(PodSeen {
                uid: pod.uid.to_string(),
                is_ready: self.is_ready(name),
                is_running: self.is_running(name),
                template: Some(pod.template.clone()),
                role: pod.labels.0.clone(),
                leader: pod.labels.1.clone(),
                problem: (pod.image == BROKEN).then(|| PodProblem {
                    kind: PodProblemKind::Image,
                    message: "ErrImagePull".into(),
                }),
                ..PodSeen::default()
            });
        }
        for (name, disk) in &self.disks {
            let seen = members.entry(name.clone()).or_default();
            seen.claim = Some(ClaimSeen {
                size: Some(disk.size.clone()),
                is_terminating: disk.goes,
                is_bound: disk.is_bound,
                is_to_go: disk.removed_from.is_some() && disk.removed_from == self.group.metadata.uid,
                ..ClaimSeen::default()
            });
        }
        for (name, seen) in &mut members {
            seen.machine_is_gone = self.gone.contains(name) && !self.is_ready(name);
        }
        let can_ask = !self.is_blind && self.pods.keys().any(|member| self.is_running(member));
        let raft = self.raft.iter().map(|(id, node)| {
            let seen = RaftMember {
                member: Some(node.member.clone()),
                role: node.role,
                votes: node.votes,
                is_caught_up: self.leader.map(|_| node.missing == 0),
                is_reachable: None,
                is_gone: self.is_running(&node.member)
                    && self.disks.get(&node.member).is_some_and(|disk| disk.node != *id),
            };
            (*id, seen)
        });
        Observed {
            group: self.group.clone(),
            members,
            membership: match can_ask && !self.raft.is_empty() {
                false => Seen::Unknown,
                true => Seen::Known(Membership {
                    incarnation: 1,
                    term: self.term,
                    leader: self.leader,
                    members: raft.collect(),
                    is_changing: self.is_changing,
                    format_level: 1,
                    reads_level: 1,
                    has_ended: self.has_ended,
                }),
            },
            answers: self.answers(),
            credentials: Credentials::Valid,
            certificates: Certificates::Unwanted,
            databases: Seen::Known(DatabasesSeen::default()),
            keys: None,
            drain: Default::default(),
            failover: Default::default(),
            last_departure: Seen::Known(None),
            recovery: self.recovery.clone(),
            check: self.check.clone(),
            referring: self.referring.clone(),
            namespace_goes: self.namespace_goes,
            foreign: Vec::new(),
            refused: self.refused.clone(),
            is_held: self.is_held,
            refusals: self.refusals.clone(),
        }
    }

    /// Who answers, and has nothing to complain of.
    fn answers(&self) -> BTreeMap<MemberName, Vec<Problem>> {
        let runs = self
            .pods
            .keys()
            .filter(|member| !self.is_blind && self.is_running(member));
        runs.map(|member| (member.clone(), Vec::new())).collect()
    }

    pub fn plan(&self) -> Plan {
        self.plan_of(&self.observed())
    }

    pub fn plan_of(&self, observed: &Observed) -> Plan {
        let image = self.image();
        let context = self.context(&image);
        let plan = plan_group(observed, &context, "2026-01-01T00:00:00Z");
        let objections = lint(observed, &plan.actions);
        assert!(
            objections.is_empty(),
            "{objections:?} in {:?} for {observed:#?}",
            plan.actions
        );
        plan
    }

    /// A machine is gone: its pod is made anew, and finds no place.
    pub fn lose_machine(&mut self, member: &MemberName) {
        self.gone.insert(member.clone());
        self.pods.remove(member);
        self.elect();
    }

    /// Plans and does the first `most` actions: the operator is killed after them.
    pub fn reconcile(&mut self, most: usize) -> usize {
        let (observed, plan) = (self.observed(), self.plan());
        let before = self.group.status.clone().unwrap_or_default();
        self.published.extend(group_notices(&before, &plan.status));
        self.group.status = Some(plan.status);
        let count = plan.actions.len();
        self.refusals.clear();
        for action in plan.actions.into_iter().take(most) {
            if self.refuses.contains(&action.name()) {
                let why = format!("{} is forbidden", action.name());
                self.refusals.push(Refusal { action, why });
                continue;
            }
            let had_majority = self.has_majority();
            let is_of_a_person = matches!(&action, Action::UpdateMember { runs: false, .. });
            let is_alone = self.voter_ids().len() == 1;
            if let Action::RestartPod { member, .. } = &action {
                self.assert_may_restart(member);
            }
            if let Action::ChangeLeader { .. } = &action {
                self.assert_leader_is_last();
            }
            self.apply(&action);
            if had_majority && !is_of_a_person && !is_alone {
                assert!(self.has_majority(), "{action:?} took the majority away");
            }
            self.published.extend(action_notice(&observed, &action));
            self.done.push(action);
        }
        count
    }

    fn apply(&mut self, action: &Action) {
        let image = self.image();
        match action {
            Action::CreateMember {
                member,
                joins_as_voter,
            } => {
                match self.disks.get(member) {
                    None => assert!(
                        !self.numbers_used.contains(&member.number),
                        "{member} is used again"
                    ),
                    Some(disk) => {
                        let was_removed = disk.was_member && !self.raft.contains_key(&disk.node);
                        assert!(!was_removed, "{member} comes back and was removed from Raft");
                    }
                }
                let runs = is_to_run(&self.observed(), member);
                self.put_set(member, *joins_as_voter, runs, false, &image);
            }
            Action::UpdateMember {
                member,
                runs,
                is_leaving,
            } => {
                let Some(set) = self.sets.get(member).cloned() else {
                    return;
                };
                self.put_set(member, set.joins_as_voter, *runs, *is_leaving, &image);
                if !*runs {
                    self.pods.remove(member);
                }
            }
            Action::DeleteMember { member } => {
                self.assert_out_of_raft(member);
                self.sets.remove(member);
                self.pods.remove(member);
            }
            Action::OrphanMember { member } => {
                if let Some(set) = self.sets.get_mut(member) {
                    set.goes = 2;
                }
            }
            Action::MarkClaim { member } => {
                self.assert_out_of_raft(member);
                let sets = &self.group.spec.member_sets;
                let set = sets.iter().find(|set| set.name == member.set);
                let policy = set.map(|set| set.storage.on_scale_down);
                assert_eq!(policy, Some(OnScaleDown::Delete), "{member}");
                if let Some(disk) = self.disks.get_mut(member) {
                    disk.removed_from.clone_from(&self.group.metadata.uid);
                }
            }
            Action::DeleteClaim { member } => {
                self.assert_out_of_raft(member);
                self.disks.remove(member);
            }
            Action::EndGroup => self.has_ended = true,
            Action::BindClaim { member } => {
                if let Some(disk) = self.disks.get_mut(member) {
                    disk.is_bound = true;
                }
            }
            Action::GrowClaim { member, size } => {
                if let Some(disk) = self.disks.get_mut(member) {
                    disk.size = size.clone();
                }
            }
            Action::StartRecovery => {
                assert!(self.pods.is_empty(), "members run while their group is recovered");
                self.recovery = Some(HelperSeen {
                    uid: self.done.len().to_string(),
                    template: Some(recovery_hash(&self.context(&image))),
                    ..HelperSeen::default()
                });
            }
            Action::StartCheck => {
                self.check = Some(HelperSeen {
                    uid: self.done.len().to_string(),
                    template: Some(check_hash(&self.context(&image))),
                    ..HelperSeen::default()
                });
            }
            Action::StopCheck { uid } => drop(self.check.take_if(|pod| pod.uid == *uid)),
            Action::StopRecovery { uid } => {
                if self.recovery.as_ref().is_some_and(|pod| pod.uid == *uid) {
                    self.recovery = None;
                }
            }
            Action::RestartPod { member, uid, .. } => {
                if self
                    .pods
                    .get(member)
                    .is_some_and(|pod| pod.uid.to_string() == *uid)
                {
                    self.pods.remove(member);
                }
            }
            Action::ChangeRoles { roles } => self.change_roles(roles),
            Action::RemoveNode { node } => {
                let gone = self.raft.remove(node);
                assert!(gone.is_none_or(|node| !node.votes), "a voter was removed");
            }
            Action::ChangeLeader { node } => {
                if self.node_up(node) && self.raft[node].votes {
                    self.leader = Some(*node);
                    self.term += 1;
                }
            }
            Action::LabelPod { member, role, leads } => {
                if let Some(pod) = self.pods.get_mut(member) {
                    pod.labels = (Some(names::role_label(*role).into()), Some(leads.to_string()));
                }
            }
        }
    }

    /// Members in Raft that are to run, and to stay.
    fn serving(&self) -> impl Iterator<Item = &MemberName> {
        let members = self.raft.values().map(|node| &node.member);
        members.filter(|member| {
            self.sets
                .get(member)
                .is_some_and(|set| set.runs && !set.is_leaving)
        })
    }

    /// One at a time, and never the leader.
    fn assert_may_restart(&self, member: &MemberName) {
        if !self.is_ready(member) || !self.serving().any(|serves| serves == member) {
            return;
        }
        let away = self.serving().find(|other| !self.is_ready(other));
        assert_eq!(away, None, "{member} is restarted while another is away");
        let leads = self.leader.is_some_and(|id| self.raft[&id].member == *member);
        assert!(
            !leads || self.voter_ids().len() == 1,
            "{member} is restarted while it leads"
        );
    }

    /// A leader that is well and stays a voter hands over only when all others run their newest template.
    fn assert_leader_is_last(&self) {
        let Some(leader) = self.leader.map(|id| &self.raft[&id].member) else {
            return;
        };
        let mut sets = self.group.spec.member_sets.iter();
        let votes_on = sets.any(|set| set.name == leader.set && set.role == Role::Voter);
        if !votes_on || !self.is_ready(leader) || !self.serving().any(|serves| serves == leader) {
            return;
        }
        let is_old = |member| {
            self.pods
                .get(member)
                .is_some_and(|pod| pod.template != self.sets[member].template)
        };
        let old = self.serving().find(|other| *other != leader && is_old(*other));
        assert_eq!(old, None, "{leader} hands over before a follower is restarted");
    }

    fn assert_out_of_raft(&self, member: &MemberName) {
        let is_in = self.raft.values().any(|node| node.member == *member);
        assert!(!is_in, "{member} is deleted and still in Raft");
    }

    pub fn context<'a>(&'a self, image: &'a str) -> Context<'a> {
        Context {
            group: &self.group,
            image,
            public_keys: &*KEYS,
            domain: "cluster.local",
            revision: TEMPLATE_REVISION,
        }
    }

    fn put_set(
        &mut self,
        member: &MemberName,
        joins_as_voter: bool,
        runs: bool,
        is_leaving: bool,
        image: &str,
    ) {
        let before = self.sets.get(member).cloned();
        let Some(set) = self
            .group
            .spec
            .member_sets
            .iter()
            .find(|set| set.name == member.set)
        else {
            // Of a set that is gone: only the mark and whether it runs change.
            if let Some(set) = self.sets.get_mut(member) {
                (set.runs, set.is_leaving) = (runs, is_leaving);
            }
            return;
        };
        let context = self.context(image);
        let template = MemberTemplate {
            set,
            member,
            joins_as_voter,
            runs,
            is_leaving,
        };
        let set = StatefulSet {
            template: template_hash(&context, template),
            image: image.into(),
            runs,
            joins_as_voter,
            is_leaving,
            claim_size: before.map_or_else(|| set.storage.size.0.clone(), |set| set.claim_size),
            is_changed: false,
            goes: 0,
        };
        self.sets.insert(member.clone(), set);
    }

    fn change_roles(&mut self, roles: &BTreeMap<NodeId, Role>) {
        // As the data plane: who is to vote must have caught up, and a majority must carry it.
        let may = roles.iter().all(|(id, role)| {
            self.raft
                .get(id)
                .is_some_and(|node| *role != Role::Voter || node.votes || node.missing == 0)
        });
        if !may || self.leader.is_none() || !self.has_majority() {
            return;
        }
        for (id, _) in roles.iter().filter(|(_, role)| **role == Role::Voter) {
            let stays = |(other, node): (&NodeId, &Node)| node.votes && !roles.contains_key(other);
            let mut same = self
                .raft
                .iter()
                .filter(|(_, node)| node.member == self.raft[id].member);
            assert!(!same.any(stays), "{id} is to vote beside a voter of its address");
        }
        for (id, role) in roles {
            if let Some(node) = self.raft.get_mut(id) {
                node.role = *role;
                node.votes = *role == Role::Voter;
            }
        }
        assert!(!self.voter_ids().is_empty(), "nobody votes");
        self.elect();
    }

    /// One step of everybody but the operator.
    pub fn step(&mut self) {
        let pods = &self.pods;
        self.disks
            .retain(|member, disk| !disk.goes || pods.contains_key(member));
        self.sets.retain(|_, set| {
            let goes = set.goes;
            set.goes = goes.saturating_sub(1);
            goes != 1
        });
        for (member, set) in &self.sets {
            if !set.runs || set.goes > 0 {
                continue;
            }
            self.numbers_used.insert(member.number);
            let node = NodeId(1000 + u64::from(member.number) * 10 + self.next_uid % 10);
            self.disks.entry(member.clone()).or_insert_with(|| Disk {
                node,
                size: set.claim_size.clone(),
                was_member: false,
                removed_from: None,
                goes: false,
                is_bound: false,
            });
            if !self.pods.contains_key(member) {
                self.next_uid += 1;
                let pod = Pod {
                    uid: self.next_uid,
                    template: set.template.clone(),
                    image: set.image.clone(),
                    joins_as_voter: set.joins_as_voter,
                    age: 0,
                    labels: (None, None),
                };
                self.pods.insert(member.clone(), pod);
            }
        }
        let gone = &self.gone;
        let running = self.pods.iter_mut().filter(|(member, _)| !gone.contains(member));
        running.for_each(|(_, pod)| pod.age += 1);
        self.elect();
        self.join();
    }

    pub fn elect(&mut self) {
        let is_good = self
            .leader
            .is_some_and(|leader| self.node_up(&leader) && self.raft[&leader].votes);
        if is_good && self.has_majority() {
            return;
        }
        let up = self.voter_ids().into_iter().find(|id| self.node_up(id));
        self.leader = up.filter(|_| self.has_majority());
        self.term += u64::from(self.leader.is_some());
    }

    fn join(&mut self) {
        let running: Vec<MemberName> = self
            .pods
            .keys()
            .filter(|member| self.is_running(member))
            .cloned()
            .collect();
        for member in running {
            let joins_as_voter = self.pods[&member].joins_as_voter;
            if self.pods[&member].image == STRANGE {
                continue;
            }
            let Some(disk) = self.disks.get_mut(&member) else {
                continue;
            };
            let id = disk.node;
            if let Some(node) = self.raft.get_mut(&id) {
                if self.leader.is_some() {
                    node.missing = node.missing.saturating_sub(1);
                    // As the data plane does by itself.
                    node.votes |= node.role == Role::Voter && node.missing == 0;
                }
            } else if self.raft.is_empty()
                && joins_as_voter
                && self.group.status.as_ref().is_none_or(|s| s.group_id.is_none())
            {
                disk.was_member = true;
                let node = Node {
                    member: member.clone(),
                    role: Role::Voter,
                    votes: true,
                    missing: 0,
                };
                self.raft.insert(id, node);
                self.elect();
            } else if self.leader.is_some() && !disk.was_member {
                disk.was_member = true;
                let role = if joins_as_voter {
                    Role::Voter
                } else {
                    Role::ReadReplica
                };
                // Whoever has its address is replaced once this one votes, or at once if it does not.
                let node = Node {
                    member: member.clone(),
                    role,
                    votes: false,
                    missing: 2,
                };
                self.raft.insert(id, node);
            }
        }
    }

    /// Until nothing is to be done, at most so many steps.
    pub fn settle(&mut self, steps_max: usize) {
        for _ in 0..steps_max {
            self.step();
            if self.reconcile(usize::MAX) == 0 && self.matches_spec() {
                return;
            }
        }
        panic!(
            "not settled: {:#?}\n{:#?}\n{:#?}\n{:#?}\nlast actions: {:?}",
            self.group.status,
            self.sets,
            self.pods,
            self.raft,
            self.done.iter().rev().take(10).collect::<Vec<_>>()
        );
    }

    /// Whether the members, votes, templates and disks match the spec.
    pub fn matches_spec(&self) -> bool {
        let spec = &self.group.spec;
        let counts = spec.member_sets.iter().all(|set| {
            let of_set = self.sets.keys().filter(|member| member.set == set.name).count();
            let nodes = self.raft.values().filter(|node| {
                node.member.set == set.name
                    && node.role == set.role
                    && node.votes == (set.role == Role::Voter)
            });
            of_set == set.replicas as usize && nodes.count() == of_set
        });
        let wanted: u32 = spec.member_sets.iter().map(|set| set.replicas).sum();
        counts
            && self.sets.len() == wanted as usize
            && self.raft.len() == wanted as usize
            && self.sets.iter().all(|(member, set)| {
                set.goes == 0
                    && self.is_ready(member)
                    && self
                        .pods
                        .get(member)
                        .is_some_and(|pod| pod.template == set.template)
            })
    }

    pub fn disk_size_units(&self, member: &MemberName) -> Option<u64> {
        Quantity::from(self.disks.get(member)?.size.as_str()).units()
    }
}
