//! Plans one step of a ReplicationGroup. [`plan_group`] adds and removes members, manages disks, restarts
//! pods and sets their labels.
//!
//! Objects that do not depend on the members, such as Services, are rendered and applied outside the plan.

use super::action::{Action, Restart};
use super::check::Check;
use super::disks;
use super::drain::{DrainPlan, plan_drain};
use super::failover::Stop;
use super::forwarding::Forwarding;
use super::membership;
use super::observed::{Observed, PodSeen};
use super::roll::{self, Roll};
use super::status::{self, Report};
use super::store;
use super::takeover;
use super::view::is_of_store;
use super::view::{Entry, Fate, entries, listed};
use crate::names::{self, MemberName};
use crate::render::{Context, MemberTemplate, template_hash};
use orion_api::NodeId;
use orion_crds::condition::find;
use orion_crds::group::{Automation, ReplicationGroupStatus, Role, condition, reason};
use orion_plan::{Seen, Surroundings};
use std::collections::BTreeSet;

/// What is to be done now, and what is said of the group.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// In this order; each may be the last that happens.
    pub actions: Vec<Action>,
    /// Written before anything is done: numbers of members that are made now are in it.
    pub status: ReplicationGroupStatus,
    /// Whether the finalizer may go: nothing keeps the group.
    pub may_go: bool,
    /// Changes of its placement settings, and moves that its drain starts. They follow the actions.
    pub drain: DrainPlan,
}

/// Plans one step of a group. `context` renders its pods; `now` is the time that changed conditions get.
pub fn plan_group(observed: &Observed, context: &Context<'_>, now: &str) -> Plan {
    let entries = entries(observed);
    let membership = observed.membership.known();
    let mut planner = Planner {
        observed,
        context,
        next_member: next_member(observed),
        actions: Vec::new(),
        roll: Roll::Done,
        is_settled: membership.is_some_and(|known| membership::is_settled(&entries, known)),
        templates_change: false,
        choice_is_new: false,
        check: Check::of(observed, context),
        awaits_person: false,
    };
    let is_deleting = observed.group.metadata.deletion_timestamp.is_some();
    let is_paused = annotation(observed, names::PAUSED) == Some("true");
    let forwarding = Forwarding::of(observed, now);
    let end = is_deleting.then(|| planner.end(is_paused, forwarding));
    let around = Surroundings {
        is_stopping: observed.group.spec.hibernated || matches!(end, Some(End::Now | End::Later)),
        ..observed.failover.around.clone()
    };
    let drain = plan_drain(&observed.group, &observed.drain, &around);
    let stop = Stop::of(observed, &around, now);
    let mut may_go = false;
    match (end, is_paused) {
        _ if stop.must_wait => planner.actions.clear(),
        (Some(End::Now), _) => may_go = true,
        (Some(End::Later), _) | (_, true) => {}
        // Also while it cannot go: it serves, and may have to for long.
        (Some(End::Blocked) | None, false) => planner.reconcile(&entries),
    }
    let report = Report {
        observed,
        entries: &entries,
        roll: &planner.roll,
        awaits_person: planner.awaits_person,
        check: &planner.check,
        is_settled: planner.is_settled && !entries.iter().any(Entry::awaits_take_down),
        is_paused,
        recovers: planner.must_recover(),
        is_busy: planner.under_way().next().is_some(),
        refused: planner.refused(),
        next_member: planner.next_member,
        drain: &drain,
        forwarding,
        stop,
        now,
    };
    Plan {
        status: status::of(&report, context),
        actions: planner.actions,
        may_go,
        drain,
    }
}

/// How far a group is that is being deleted.
enum End {
    /// Nothing keeps it.
    Now,
    /// Its data goes before.
    Later,
    /// Something is in the way.
    Blocked,
}

pub(super) fn annotation<'a>(observed: &'a Observed, name: &str) -> Option<&'a str> {
    observed
        .group
        .metadata
        .annotations
        .as_ref()?
        .get(name)
        .map(String::as_str)
}

/// Whether a member's StatefulSet is to have a pod.
pub fn is_to_run(observed: &Observed, member: &MemberName) -> bool {
    let group = observed.group.metadata.name.as_deref().unwrap_or_default();
    !observed.group.spec.hibernated && !listed(observed, names::FENCE).contains(&member.pod(group))
}

/// INVARIANT: the result exceeds every number that a member has or had. It comes from the status or, if that
/// was lost, from all objects and Raft nodes that carry a number. Tested by `numbers_are_never_used_again`.
fn next_member(observed: &Observed) -> u32 {
    let written = observed
        .group
        .status
        .as_ref()
        .and_then(|status| status.next_member);
    let of_objects = observed.members.keys().map(|member| member.number + 1);
    let membership = observed.membership.known().into_iter();
    let of_raft = membership.flat_map(|known| known.members.values().filter_map(|node| node.member.as_ref()));
    written
        .into_iter()
        .chain(of_objects)
        .chain(of_raft.map(|member| member.number + 1))
        .max()
        .unwrap_or(0)
}

/// A plan in the making.
pub(super) struct Planner<'a> {
    pub(super) observed: &'a Observed,
    pub(super) context: &'a Context<'a>,
    next_member: u32,
    pub(super) actions: Vec<Action>,
    roll: Roll,
    is_settled: bool,
    /// Whether a StatefulSet gets a new template now. Its pod counts as outdated from the next reconcile on.
    templates_change: bool,
    /// Whether a member is to leave whose StatefulSet does not say so yet, or is remade first.
    choice_is_new: bool,
    check: Check,
    /// Whether outdated pods wait for the annotation that requests their restart.
    awaits_person: bool,
}

impl Planner<'_> {
    fn reconcile(&mut self, entries: &[Entry<'_>]) {
        if store::is_refused(&self.observed.group) {
            return;
        }
        self.actions.extend(self.check.action.clone());
        // The first members start with the configuration that they are to keep.
        let has_members = entries.iter().any(|entry| entry.seen.has_statefulset);
        if self.check.obstacle().is_some() && !self.has_begun() && !has_members {
            return;
        }
        if self.must_recover() {
            return self.recover(entries);
        }
        if self.gives_up_recovery() {
            return;
        }
        self.make_members(entries);
        self.update_members(entries);
        let membership = self.observed.membership.known();
        if let Some(membership) = membership {
            let has_begun = !membership.members.is_empty();
            // Raft waits for the mark, which may be refused: a node that was removed without it would be
            // taken for one that stays.
            let may_step = !self.choice_is_new;
            let step = membership::step(entries, membership, self.voters_wanted()).filter(|_| may_step);
            let joining: BTreeSet<NodeId> = joining(step.as_slice()).collect();
            let joins = |entry: &&Entry<'_>| entry.node.is_some_and(|(id, _)| joining.contains(&id));
            // INVARIANT: pods are labelled as voters before they vote, because the disruption budget does not
            // protect other pods. Tested by `no_member_votes_unless_the_budget_counts_it`.
            self.label(entries.iter().filter(joins), true);
            match step {
                Some(step) => self.actions.push(step),
                None if has_begun && membership.leader.is_some() => self.take_down(entries),
                None => {}
            }
            // Afterwards: one that fails holds up no repair.
            self.label(entries.iter().filter(|entry| !joins(entry)), false);
        } else if takeover::awaits_restart(self.observed) {
            // Their replacements may need their machines, and the group has no leader before those run.
            self.take_down(entries);
        }
        self.grow_disks(entries);
        self.lead_as_asked(entries);
        self.restart(entries);
    }

    /// What is to be done but for what the API server refused last time, for which nothing waits.
    fn under_way(&self) -> impl Iterator<Item = &Action> {
        self.actions
            .iter()
            .filter(|action| !self.observed.was_refused(action))
    }

    /// Why the API server refused something that is still to be done.
    fn refused(&self) -> Option<&str> {
        let mut refusals = self.observed.refusals.iter();
        let refusal = refusals.find(|refusal| self.actions.contains(&refusal.action));
        refusal.map(|refusal| refusal.why.as_str())
    }

    fn voters_wanted(&self) -> u32 {
        let sets = self.observed.group.spec.member_sets.iter();
        sets.filter(|set| set.role == Role::Voter)
            .map(|set| set.replicas)
            .sum()
    }

    /// Whether the group ever had a leader. Members that are added afterwards do not join as voters.
    pub(super) fn has_begun(&self) -> bool {
        let is_known = |known: &super::Membership| known.leader.is_some();
        self.observed.group.has_begun() || self.observed.membership.known().is_some_and(is_known)
    }

    fn make_members(&mut self, entries: &[Entry<'_>]) {
        // After a takeover the old membership has ended, and the members form the group anew.
        let has_begun = self.has_begun() && !takeover::awaits_restart(self.observed);
        // While the Raft membership is unknown, a member that seems to be missing may exist. While nothing
        // can be created, allocating numbers would change the status in every reconcile.
        let is_held = self.observed.is_held || store::is_private(&self.observed.group);
        let may_make = !is_held && (!has_begun || self.observed.membership.known().is_some());
        for set in &self.observed.group.spec.member_sets {
            let staying: Vec<&Entry<'_>> = entries
                .iter()
                .filter(|entry| entry.name.set == set.name && entry.fate == Fate::Stays)
                .collect();
            // Recreate a deleted StatefulSet whose disk remains. This includes a leaving member that still
            // votes, since the majority may need it, or that has a pod, which only its StatefulSet can
            // remove.
            let comes_back = |entry: &&Entry<'_>| {
                let is_left = entry.node.is_some() && (entry.votes() || entry.has_pod());
                let is_needed = entry.fate == Fate::Stays || (entry.fate == Fate::Leaves && is_left);
                entry.name.set == set.name && !entry.seen.has_statefulset && is_needed
            };
            for entry in entries.iter().filter(comes_back) {
                self.choice_is_new |= entry.fate == Fate::Leaves;
                self.actions.push(Action::CreateMember {
                    member: entry.name.clone(),
                    joins_as_voter: entry.seen.joins_as_voter,
                });
            }
            let missing = if may_make {
                (set.replicas as usize).saturating_sub(staying.len())
            } else {
                0
            };
            let mut refused = self.refused_members(&set.name).into_iter();
            for _ in 0..missing {
                let member = refused.next().unwrap_or_else(|| self.new_member(&set.name));
                self.actions.push(Action::CreateMember {
                    member,
                    joins_as_voter: !has_begun && set.role == Role::Voter,
                });
            }
        }
    }

    fn new_member(&mut self, set: &str) -> MemberName {
        let number = self.next_member;
        self.next_member += 1;
        MemberName {
            set: set.to_owned(),
            number,
        }
    }

    /// The members whose creation the API server refused. They are retried under the same number, because a
    /// new number would change the status in every reconcile.
    fn refused_members(&self, set: &str) -> Vec<MemberName> {
        let membership = self.observed.membership.known();
        let is_there = |member: &MemberName| {
            self.observed.members.contains_key(member)
                || membership.is_some_and(|membership| membership.node_of(member).is_some())
        };
        let refused = self.observed.refused_members();
        refused
            .filter(|member| member.set == set && !is_there(member))
            .cloned()
            .collect()
    }

    /// Templates, whether a pod is to run, and the mark of those that leave: before anything is done to them.
    fn update_members(&mut self, entries: &[Entry<'_>]) {
        self.templates_change |= entries.iter().any(|entry| self.comes_back_changed(entry));
        for entry in entries.iter().filter(|entry| entry.seen.has_statefulset) {
            // One that is remade under its pod is marked when it is back.
            let can_be_marked = !entry.seen.is_terminating || entry.has_pod();
            self.choice_is_new |= entry.fate != Fate::Stays && !entry.seen.is_leaving && can_be_marked;
            if entry.seen.is_terminating {
                continue;
            }
            let runs = is_to_run(self.observed, entry.name);
            // The mark is removed only if there is a leader. Other nodes may not know yet that the member is
            // out of Raft.
            let leads = self.observed.membership.known().and_then(|known| known.leader);
            let is_leaving = entry.fate != Fate::Stays || (entry.seen.is_leaving && leads.is_none());
            // A pod that is evicted meanwhile must come back with a template that works.
            let wanted = self
                .wanted_template(entry)
                .filter(|_| self.check.obstacle().is_none());
            let is_template_right = wanted.is_none() || wanted == entry.seen.template;
            self.templates_change |= !is_template_right && !is_leaving;
            // Of a set that is gone nothing can be rendered, so nothing is put right.
            let is_changed = entry.seen.is_changed && entry.set.is_some();
            let is_marked_right = entry.seen.is_leaving == is_leaving;
            if entry.seen.runs != runs || !is_marked_right || !is_template_right || is_changed {
                self.actions.push(Action::UpdateMember {
                    member: entry.name.clone(),
                    runs,
                    is_leaving,
                });
            }
        }
    }

    /// The hash of the pod's template that the spec asks for. None: its set is gone.
    fn wanted_template(&self, entry: &Entry<'_>) -> Option<String> {
        let template = MemberTemplate {
            set: entry.set?,
            member: entry.name,
            joins_as_voter: entry.seen.joins_as_voter,
            // Neither is in a pod's template.
            runs: true,
            is_leaving: false,
        };
        Some(template_hash(self.context, template))
    }

    /// Its StatefulSet is remade under its pod, and will have another template than that.
    fn comes_back_changed(&self, entry: &Entry<'_>) -> bool {
        let is_remade = !entry.seen.has_statefulset || entry.seen.is_terminating;
        let differs = |pod: &PodSeen| pod.template != self.wanted_template(entry);
        entry.fate == Fate::Stays && is_remade && entry.seen.pod.as_ref().is_some_and(differs)
    }

    /// Deletes the objects of members that are out of Raft.
    ///
    /// INVARIANT: this affects only members that a leader's membership lacks, or whose membership a takeover has
    /// ended. Tested by `nothing_is_deleted_while_the_groups_state_is_unknown`.
    fn take_down(&mut self, entries: &[Entry<'_>]) {
        for entry in entries.iter().filter(|entry| entry.node.is_none()) {
            // A lost member goes once another has its place.
            if entry.awaits_take_down() && entry.seen.is_leaving {
                let member = entry.name.clone();
                // Without its StatefulSet nothing tells its disk from one that was kept.
                self.actions
                    .push(match disks::must_be_marked(self.observed, entry) {
                        true => Action::MarkClaim { member },
                        false => Action::DeleteMember { member },
                    });
            }
        }
        self.delete_disks();
    }

    fn label<'e>(&mut self, entries: impl Iterator<Item = &'e Entry<'e>>, are_to_vote: bool) {
        let Some(membership) = self.observed.membership.known() else {
            return;
        };
        for entry in entries {
            let Some(pod) = &entry.seen.pod else { continue };
            // The disruption budget counts votes, and a pod whose node is out of Raft has none.
            let role = match entry.node.map(|(_, node)| (node.votes || are_to_vote, node.role)) {
                None if membership.leader.is_none() || pod.role.is_none() => continue,
                Some((true, _)) => Role::Voter,
                Some((false, Role::ReadReplica)) => Role::ReadReplica,
                Some((false, _)) | None => Role::Learner,
            };
            let leads = entry.leads(membership);
            let is_right = pod.role.as_deref() == Some(names::role_label(role))
                && pod.leader.as_deref() == Some(if leads { "true" } else { "false" });
            if !is_right && !pod.is_terminating {
                self.actions.push(Action::LabelPod {
                    member: entry.name.clone(),
                    role,
                    leads,
                });
            }
        }
    }

    fn lead_as_asked(&mut self, entries: &[Entry<'_>]) {
        let Some(pod) = annotation(self.observed, names::LEAD) else {
            return;
        };
        let Some(membership) = self.observed.membership.known() else {
            return;
        };
        let asked = entries
            .iter()
            .find(|entry| entry.name.pod(self.context.name()) == pod);
        // One with a full disk, or without its object store, would hand over again at once.
        let Some(entry) =
            asked.filter(|entry| entry.is_ready() && entry.votes() && entry.problems.is_empty())
        else {
            return;
        };
        let is_quiet = self.is_settled && self.under_way().next().is_none() && membership.leader.is_some();
        if let Some((node, _)) = entry.node
            && is_quiet
            && !entry.leads(membership)
            && !entries.iter().any(roll::is_outdated)
        {
            self.actions.push(Action::ChangeLeader { node });
        }
    }

    fn restart(&mut self, entries: &[Entry<'_>]) {
        if self.observed.group.spec.hibernated {
            return;
        }
        let membership = self.observed.membership.known();
        self.roll = roll::step(entries, membership, self.is_settled);
        if self.roll == Roll::Done && self.templates_change {
            // No pod is outdated yet, but a client that waits for the new template must not see the roll as
            // done.
            self.roll = Roll::Waiting;
        }
        let is_manual = self.observed.group.spec.update.strategy == Automation::Manual;
        // Until all pods were made since then: what changes later waits for another word.
        let asked = annotation(self.observed, names::RESTART);
        let pods = || entries.iter().filter_map(|entry| entry.seen.pod.as_ref());
        let is_asked = asked.is_some() && pods().any(|pod| pod.restart.as_deref() != asked);
        self.awaits_person = is_manual && !is_asked;
        let is_broken = matches!(
            self.roll,
            Roll::Next(Action::RestartPod {
                how: Restart::Delete,
                ..
            })
        );
        if self.awaits_person || (self.check.obstacle().is_some() && !is_broken) {
            return;
        }
        // Only when nothing else moves; labels do not count.
        let is_quiet = self
            .under_way()
            .all(|action| matches!(action, Action::LabelPod { .. }));
        if let (Roll::Next(action), true) = (&self.roll, is_quiet) {
            self.actions.push(action.clone());
        }
    }

    /// Blocked while databases refer to it, or are in it and Delete would lose them. Objects go with their
    /// owner.
    fn end(&mut self, is_paused: bool, forwarding: Forwarding) -> End {
        let is_abandoned = annotation(self.observed, names::ABANDON).is_some();
        if is_abandoned {
            return End::Now;
        }
        if forwarding != Forwarding::Over || is_protected(self.observed) {
            return End::Blocked;
        }
        let is_empty = match &self.observed.databases {
            Seen::Known(databases) => databases.total == 0,
            Seen::Unknown => false,
        };
        let keeps = self.observed.group.spec.deletion_policy == orion_crds::group::DeletionPolicy::Retain;
        // If the namespace is being deleted, so are the pods that would delete the data. A group that never
        // started has no data.
        let has_no_data = self.must_recover() || store::is_refused(&self.observed.group);
        let keeps = keeps || self.observed.namespace_goes || has_no_data;
        // Without pods the databases of other namespaces cannot be dropped either. Their objects and the
        // group would wait for each other.
        let is_free = self.observed.referring.is_empty() || self.observed.namespace_goes;
        match is_free && (keeps || is_empty) {
            true if keeps && awaits_store(self.observed) => End::Blocked,
            true if keeps => End::Now,
            true if !is_paused => self.end_data(),
            _ => End::Blocked,
        }
    }

    /// What the group has in the object store first, because its nodes delete that; then its disks.
    fn end_data(&mut self) -> End {
        let membership = self.observed.membership.known();
        if !membership.is_some_and(|membership| membership.has_ended) {
            self.actions.push(Action::EndGroup);
            // What refuses it may be mended by another image.
            return match self.observed.was_refused(&Action::EndGroup) {
                true => End::Blocked,
                false => End::Later,
            };
        }
        for (member, seen) in &self.observed.members {
            // What is left of members that were removed was kept for a person.
            if seen.has_statefulset && seen.claim.as_ref().is_some_and(|claim| !claim.is_bound) {
                let member = member.clone();
                self.actions.push(Action::BindClaim { member });
            }
        }
        match self.actions.is_empty() {
            true => End::Now,
            false => End::Later,
        }
    }
}

/// Whether `spec.deleteProtection` keeps the group. Without its namespace it has no pods left to protect.
pub(super) fn is_protected(observed: &Observed) -> bool {
    observed.group.spec.delete_protection && !observed.namespace_goes
}

/// INVARIANT: a group with databases is not deleted while a node reports an object store outage. Its newest
/// commits would be left on disks that are never read again. Tested by
/// `a_group_that_keeps_its_data_waits_for_the_object_store`.
pub(super) fn awaits_store(observed: &Observed) -> bool {
    let is_away = observed.answers.values().flatten().any(is_of_store);
    let is_at_stake = match &observed.databases {
        Seen::Known(databases) => databases.total > 0 && is_away,
        // An election during the outage lets nothing go.
        Seen::Unknown => {
            let Some(before) = &observed.group.status else {
                return false;
            };
            let blocked = find(&before.conditions, condition::DELETION_BLOCKED);
            let was_away = blocked.is_some_and(|blocked| blocked.reason == reason::OBJECT_STORE_UNAVAILABLE);
            let total = before.databases.as_ref().and_then(|databases| databases.total);
            total > Some(0) && (is_away || was_away)
        }
    };
    is_at_stake && !observed.namespace_goes
}

/// Nodes that begin to vote by these actions.
fn joining(actions: &[Action]) -> impl Iterator<Item = NodeId> {
    let changes = actions.iter().filter_map(|action| match action {
        Action::ChangeRoles { roles } => Some(roles),
        _ => None,
    });
    let voting = changes.flatten().filter(|(_, role)| **role == Role::Voter);
    voting.map(|(node, _)| *node)
}

/// The number of voters now or after these actions, from which the disruption budget is computed. Pods
/// labelled as voters count too, because the budget selects by label and the labels lag behind Raft.
pub fn voters_now(observed: &Observed, actions: &[Action]) -> u32 {
    let in_raft = match &observed.membership {
        Seen::Known(membership) => {
            let voting = membership.members.iter().filter(|(_, node)| node.votes);
            BTreeSet::from_iter(voting.map(|(id, _)| *id).chain(joining(actions))).len()
        }
        Seen::Unknown => {
            let written = observed.group.status.iter().flat_map(|status| &status.members);
            written.filter(|member| member.role == Some(Role::Voter)).count()
        }
    };
    let pods = observed.members.values().filter_map(|member| member.pod.as_ref());
    let label = Some(names::role_label(Role::Voter));
    let is_labelled = |pod: &&PodSeen| pod.role.as_deref() == label && !pod.is_terminating;
    let labelled = pods.filter(is_labelled).count();
    u32::try_from(in_raft.max(labelled)).unwrap_or(u32::MAX)
}

/// The members that the ConfigMap covers: those with a StatefulSet after the plan, each with whether it joins
/// as a voter.
///
/// INVARIANT: a leaving member does not join as a voter. If its disk is lost, its pod starts once more as a
/// new node, which would become a surplus voter just as its StatefulSet is deleted. Tested by
/// `a_member_that_leaves_asks_for_no_vote`.
pub fn configured(observed: &Observed, actions: &[Action]) -> Vec<(MemberName, bool)> {
    let mut all: Vec<(MemberName, bool)> = observed
        .members
        .iter()
        .filter(|(_, seen)| seen.has_statefulset)
        .map(|(member, seen)| (member.clone(), seen.joins_as_voter && !seen.is_leaving))
        .collect();
    let known: BTreeSet<MemberName> = all.iter().map(|(member, _)| member.clone()).collect();
    for action in actions {
        if let Action::CreateMember {
            member,
            joins_as_voter,
        } = action
            && !known.contains(member)
        {
            all.push((member.clone(), *joins_as_voter));
        }
    }
    all.sort();
    all
}
