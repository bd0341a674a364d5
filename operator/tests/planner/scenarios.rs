//! Tests the plans of groups. Each test causes one event and checks the outcome.

use crate::world::{BROKEN, Disk, Node, STRANGE, World, member, voters};
use orion_api::NodeId;
use orion_api::admin::{Problem, ProblemKind};
use orion_crds::group::{AntiAffinity, DeletionPolicy, MemberState, Phase, Role, reason};
use orion_operator::names::{self, MemberName};
use orion_operator::plan::{
    Action, MemberSeen, Observed, PodProblem, PodProblemKind, Restart, Seen, configured, voters_now,
};
use serde_json::{Value, json};

pub fn settled(replicas: u32) -> World {
    let mut world = World::new(json!([voters("a", replicas)]));
    world.settle(40);
    world
}

fn phase(world: &World) -> Option<Phase> {
    world.plan().status.phase
}

pub fn reason_of(world: &World, type_: &str) -> String {
    let status = world.plan().status;
    let condition = status
        .conditions
        .into_iter()
        .find(|condition| condition.type_ == type_);
    condition.expect("the condition is there").reason
}

#[test]
fn a_group_begins_once_and_becomes_ready() {
    let world = settled(3);
    assert_eq!(phase(&world), Some(Phase::Ready));
    let status = world.plan().status;
    assert_eq!(status.ready.as_deref(), Some("3/3"));
    assert_eq!(status.group_id, world.group.metadata.uid);
    assert_eq!(status.next_member, Some(3));
    assert_eq!(status.members.len(), 3);
    assert!(world.plan().actions.is_empty(), "nothing is to be done any more");
}

#[test]
fn a_member_of_an_unreachable_machine_is_replaced_only_while_there_is_a_leader() {
    let world = settled(3);
    let adds_member = |mut observed: Observed| {
        let members = observed.members.values_mut();
        for seen in members.filter(|seen| seen.pod.as_ref().is_some_and(|pod| !pod.is_ready)) {
            seen.machine_is_overdue = true;
        }
        let actions = world.plan_of(&observed).actions;
        actions
            .iter()
            .any(|action| matches!(action, Action::CreateMember { .. }))
    };
    assert!(adds_member(with_followers(&world, 1, false, false)));
    assert!(
        !adds_member(with_followers(&world, 1, false, true)),
        "only its kubelet is silent"
    );
    let mut leaderless = with_followers(&world, 2, false, false);
    leaderless.membership = Seen::Unknown;
    assert!(!adds_member(leaderless));
}

#[test]
fn a_disk_that_fills_up_grows_by_half_up_to_its_limit() {
    let mut world = settled(1);
    world.change(
        serde_json::json!([{"name": "a", "replicas": 1, "storage": {"size": "1Gi", "maxSize": "20Gi"}}]),
    );
    // The claim's size, that of the file system and the used part of it, in GiB.
    for (claimed, size, used, expected) in [
        (10, 10, 7, None),
        (10, 10, 9, Some("15Gi")),
        (15, 10, 9, None),
        (15, 15, 14, Some("20Gi")),
        (20, 20, 19, None),
        (10, 500, 490, None),
    ] {
        let mut observed = world.observed();
        let seen = observed.members.values_mut().next().expect("a member");
        seen.claim.as_mut().expect("a claim").size = Some(format!("{claimed}Gi"));
        seen.disk = Some(orion_api::admin::DiskSpace {
            size_bytes: size << 30,
            available_bytes: (size - used) << 30,
        });
        let grown = world
            .plan_of(&observed)
            .actions
            .into_iter()
            .find_map(|action| match action {
                Action::GrowClaim { size, .. } => Some(size),
                _ => None,
            });
        assert_eq!(grown.as_deref(), expected, "{claimed} {size} {used}");
    }
}

/// What kubelets and the leader say of so many followers.
fn with_followers(world: &World, many: usize, is_ready: bool, is_reachable: bool) -> Observed {
    let mut observed = world.observed();
    let Seen::Known(membership) = &mut observed.membership else {
        panic!("nobody answers")
    };
    let followers = membership
        .members
        .iter_mut()
        .filter(|(id, _)| Some(**id) != membership.leader);
    for (_, node) in followers.take(many) {
        node.is_reachable = Some(is_reachable);
        let seen = observed
            .members
            .get_mut(node.member.as_ref().expect("a known member"));
        seen.and_then(|seen| seen.pod.as_mut()).expect("a pod").is_ready = is_ready;
    }
    observed
}

#[test]
fn a_quorum_counts_the_members_that_the_leader_reaches() {
    let mut world = settled(3);
    world.group.status.as_mut().expect("a status").phase = Some(Phase::Scaling);
    for (many, is_ready, is_reachable, phase, reported) in [
        (2, true, true, Phase::Ready, "all members are ready"),
        (2, false, true, Phase::Scaling, "1 of 3 members are ready"),
        (1, true, false, Phase::Degraded, "the leader gets no answer"),
        (2, true, false, Phase::Failed, "writes are unavailable"),
    ] {
        let status = world
            .plan_of(&with_followers(&world, many, is_ready, is_reachable))
            .status;
        assert_eq!(status.phase, Some(phase), "{reported}");
        assert!(status.conditions[0].message.contains(reported), "{status:?}");
    }
}

#[test]
fn a_roll_waits_for_a_ready_pod_that_the_leader_does_not_reach() {
    let world = settled(3);
    for is_reachable in [true, false] {
        let mut observed = with_followers(&world, 1, true, is_reachable);
        let nodes = observed.membership.known().expect("known").members.values();
        for node in nodes.filter(|node| node.is_reachable.is_none()) {
            let seen = observed
                .members
                .get_mut(node.member.as_ref().expect("a known member"));
            seen.and_then(|seen| seen.pod.as_mut()).expect("a pod").template = Some("older".into());
        }
        let actions = world.plan_of(&observed).actions;
        let restarts = actions
            .iter()
            .any(|action| matches!(action, Action::RestartPod { .. }));
        assert_eq!(restarts, is_reachable, "{actions:?}");
    }
}

#[test]
fn a_roll_waits_if_only_the_new_template_cannot_reach_the_store() {
    let world = settled(3);
    for (without_store, goes_on) in [(0, true), (1, false), (3, true)] {
        let mut observed = world.observed();
        for seen in observed.members.values_mut().skip(1) {
            seen.pod.as_mut().expect("a pod").template = Some("older".into());
        }
        for problems in observed.answers.values_mut().take(without_store) {
            problems.push(Problem {
                kind: ProblemKind::ObjectStoreUnavailable,
                message: "no answer".into(),
            });
        }
        let plan = world.plan_of(&observed);
        assert_eq!(!plan.actions.is_empty(), goes_on, "{:?}", plan.actions);
        let message = plan.status.message.expect("the group is not ready during a roll");
        assert_eq!(message.contains("no answer"), without_store > 0, "{message}");
    }
}

#[test]
fn a_pod_outside_of_raft_loses_its_voters_label_and_gets_the_new_template() {
    let world = settled(3);
    let (mut observed, outside) = (world.observed(), member("a", 2));
    let Seen::Known(membership) = &mut observed.membership else {
        panic!("it is settled");
    };
    membership
        .members
        .retain(|_, node| node.member.as_ref() != Some(&outside));
    let seen = observed.members.get_mut(&outside).expect("it is there");
    seen.pod.as_mut().expect("a pod").template = Some("older".into());
    let actions = world.plan_of(&observed).actions;
    let [Action::LabelPod { role, .. }, Action::RestartPod { member, .. }] = &actions[..] else {
        panic!("{actions:?}");
    };
    assert_eq!((*role, member), (Role::Learner, &outside));
}

#[test]
fn a_roll_hands_over_to_the_voter_without_problems() {
    let world = settled(3);
    for (full, well) in [(1, 2), (2, 1)] {
        let mut observed = world.observed();
        let leader = observed.members.get_mut(&member("a", 0)).expect("it is there");
        leader.pod.as_mut().expect("a pod").template = Some("older".into());
        let problem = Problem {
            kind: ProblemKind::DiskFull,
            message: "no room".into(),
        };
        observed.answers.insert(member("a", full), vec![problem]);
        let membership = observed.membership.known().expect("it is settled");
        let (node, _) = membership.node_of(&member("a", well)).expect("a voter");
        assert_eq!(world.plan_of(&observed).actions, [Action::ChangeLeader { node }]);
    }
}

#[test]
fn an_image_that_never_ran_is_not_fallen_back_to() {
    let mut world = settled(3);
    let good = world.plan().status.image;
    world.group.spec.image = Some(BROKEN.into());
    for _ in 0..20 {
        world.reconcile(usize::MAX);
        world.step();
        assert_eq!(world.plan().status.image, good);
    }
    world.group.spec.image = Some("orion:2".into());
    world.settle(80);
    assert_eq!(world.plan().status.image.as_deref(), Some("orion:2"));
}

#[test]
fn a_healthy_group_is_ready_while_it_is_paused_and_never_degraded_by_a_roll() {
    let mut world = settled(3);
    world.annotate(names::PAUSED, "true");
    assert_eq!(phase(&world), Some(Phase::Ready));
    world.annotate(names::PAUSED, "false");
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..40 {
        world.reconcile(usize::MAX);
        world.step();
        assert_ne!(phase(&world), Some(Phase::Degraded));
    }
    assert_eq!(phase(&world), Some(Phase::Ready));
}

pub fn recovers(world: &mut World, policy: &str) {
    let policy = serde_json::from_value(json!({ "policy": policy }));
    world.group.spec.bootstrap = policy.expect("a policy");
}

#[test]
fn a_group_is_recovered_before_its_members_run() {
    let mut world = World::new(json!([voters("a", 3)]));
    // Its nodes find another group of its name in the object store, and say so.
    world.group.spec.image = Some(STRANGE.into());
    for _ in 0..10 {
        world.reconcile(usize::MAX);
        world.step();
    }
    assert_eq!(world.pods.len(), 3);
    recovers(&mut world, "Recover");
    world.group.spec.image = Some("orion:1".into());
    for most in [1, 1, 1, 1, 1, usize::MAX, usize::MAX] {
        world.reconcile(most);
        world.step();
    }
    assert!(world.pods.is_empty(), "{:?}", world.pods);
    assert_eq!(phase(&world), Some(Phase::Recovering));
    assert_eq!(reason_of(&world, "Ready"), reason::RECOVERING);
    let began = world
        .done
        .iter()
        .filter(|action| **action == Action::StartRecovery);
    assert_eq!(began.count(), 1);
    // It does not get to its end, and another image may help.
    let pod = world.recovery.as_mut().expect("it runs");
    pod.problem = Some("it ended with 1: no".into());
    assert_eq!(reason_of(&world, "Bootstrapped"), reason::RECOVERY_FAILED);
    assert!(world.plan().actions.is_empty(), "the kubelet tries it again");
    world.group.spec.image = Some("orion:2".into());
    world.reconcile(usize::MAX);
    assert_eq!(world.recovery, None);
    world.reconcile(usize::MAX);
    world.recovery.as_mut().expect("another one").is_done = true;
    world.settle(40);
    assert_eq!(phase(&world), Some(Phase::Ready));
    // Whatever becomes of the pod then, it happens once.
    world.recovery = None;
    assert!(world.plan().actions.is_empty());
}

#[test]
fn a_recovery_removed_from_the_spec_stops_before_members_start() {
    let mut world = World::new(json!([voters("a", 3)]));
    recovers(&mut world, "Recover");
    world.reconcile(usize::MAX);
    assert!(world.recovery.is_some());
    for is_hibernated in [true, false] {
        recovers(&mut world, if is_hibernated { "Recover" } else { "New" });
        world.group.spec.hibernated = is_hibernated;
        world.recovery.get_or_insert_default().uid = "7".into();
        world.reconcile(usize::MAX);
        assert_eq!(world.recovery, None);
        assert!(world.sets.is_empty(), "members wait until it is gone");
    }
    world.settle(40);
    assert_eq!(phase(&world), Some(Phase::Ready));
}

#[test]
fn a_group_whose_recovery_fails_can_be_deleted() {
    let mut world = World::new(json!([voters("a", 3)]));
    recovers(&mut world, "Recover");
    world.group.spec.deletion_policy = DeletionPolicy::Delete;
    world.reconcile(usize::MAX);
    world.recovery.as_mut().expect("it runs").problem = Some("no".into());
    world.group.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-01-01T00:00:00Z")).expect("a time");
    let plan = world.plan();
    assert!(plan.may_go && plan.actions.is_empty(), "{:?}", plan.actions);
}

/// Otherwise each reconcile would write a new status, which triggers the next reconcile.
#[test]
fn a_group_that_is_refused_gives_out_no_numbers() {
    let mut world = World::new(json!([voters("a", 3)]));
    (world.refused, world.is_held) = (Some("ConfigMap main: no".into()), true);
    let first = world.plan();
    world.group.status = Some(first.status.clone());
    assert_eq!(world.plan().status.next_member, first.status.next_member);
    (world.refused, world.is_held) = (None, false);
    world.settle(40);
    assert_eq!(phase(&world), Some(Phase::Ready));
}

#[test]
fn a_group_whose_store_is_a_folder_is_not_started_and_can_be_deleted() {
    let mut world = World::new(json!([voters("a", 1)]));
    world.group.spec.object_store.url = "file:///tmp/objects".into();
    let plan = world.plan();
    assert_eq!(plan.actions, []);
    assert_eq!(plan.status.phase, Some(Phase::Failed));
    assert_eq!(reason_of(&world, "Ready"), reason::NOT_SUPPORTED);
    assert!(plan.status.message.is_some_and(|it| it.contains("s3://")));
    world.group.spec.deletion_policy = DeletionPolicy::Delete;
    world.group.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-01-01T00:00:00Z")).expect("a time");
    assert!(world.plan().may_go);
}

#[test]
fn a_group_that_began_with_a_folder_serves_and_gets_no_more_members() {
    let mut world = settled(1);
    world.group.spec.object_store.url = "file:///var/lib/orion/objects".into();
    world.settle(40);
    assert_eq!(phase(&world), Some(Phase::Ready));
    assert_eq!(reason_of(&world, "SpecSupported"), reason::NOT_SUPPORTED);
    world.change(json!([voters("a", 3)]));
    assert_eq!(world.plan().actions, []);
}

#[test]
fn an_unsupported_setting_is_reported_and_the_group_serves() {
    let mut world = settled(1);
    assert!(!reported_unsupported(&world).0);
    for (name, desired) in [
        ("mode", json!("FollowTheTenant")),
        ("failover", json!({"automatic": true})),
    ] {
        let mut group = serde_json::to_value(&world.group).expect("JSON");
        let before = group["spec"][name].take();
        group["spec"][name] = desired;
        world.group = serde_json::from_value(group.clone()).expect("a group");
        let (is_reported, message) = reported_unsupported(&world);
        assert!(is_reported && message.contains(name), "{message}");
        assert_eq!(phase(&world), Some(Phase::Ready));
        group["spec"][name] = before;
        world.group = serde_json::from_value(group).expect("a group");
    }
}

/// The message about unsupported settings in the status, if any.
fn reported_unsupported(world: &World) -> (bool, String) {
    let conditions = world.plan().status.conditions;
    let reported = conditions.into_iter().find(|it| it.type_ == "SpecSupported");
    (
        reported.is_some(),
        reported.map(|reported| reported.message).unwrap_or_default(),
    )
}

#[test]
fn the_data_of_a_group_goes_with_it_only_where_delete_says_so() {
    for (policy, deletes) in [(DeletionPolicy::Retain, false), (DeletionPolicy::Delete, true)] {
        let mut world = settled(5);
        world.change(json!([voters("a", 3)]));
        world.settle(40);
        let kept = world.disks.keys().find(|name| !world.sets.contains_key(*name));
        let kept = kept.cloned().expect("a disk without a member");
        world.group.spec.deletion_policy = policy;
        let time = json!("2026-01-01T00:00:00Z");
        world.group.metadata.deletion_timestamp = serde_json::from_value(time).expect("a time");
        world.done.clear();
        for _ in 0..10 {
            if !world.plan().may_go {
                world.reconcile(1);
            }
        }
        assert!(world.plan().may_go);
        let ends = world
            .done
            .iter()
            .filter(|action| **action == Action::EndGroup)
            .count();
        assert_eq!((ends, world.has_ended), (usize::from(deletes), deletes));
        let is_bound = |name: &MemberName| world.disks[name].is_bound;
        assert!(world.sets.keys().all(|name| is_bound(name) == deletes));
        assert!(!is_bound(&kept), "it was kept for a person");
        assert_eq!(world.sets.len(), 3, "the nodes do it, and go with the group");
    }
}

#[test]
fn objects_that_members_do_not_need_do_not_block_them() {
    let mut world = settled(3);
    world.refused = Some("ServiceMonitor is not installed".into());
    assert_eq!(reason_of(&world, "Ready"), reason::REFUSED);
    world.change(json!([voters("a", 5)]));
    for _ in 0..40 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert_eq!(world.voter_ids().len(), 5);
    assert_eq!(reason_of(&world, "Ready"), reason::REFUSED);
}

/// A group that is being deleted with its data.
pub fn ending() -> World {
    let mut world = settled(3);
    world.group.spec.deletion_policy = DeletionPolicy::Delete;
    let time = json!("2026-01-01T00:00:00Z");
    world.group.metadata.deletion_timestamp = serde_json::from_value(time).expect("a time");
    world
}

#[test]
fn an_obstacle_to_a_groups_deletion_can_be_fixed() {
    let mut world = ending();
    world.refuses = vec!["EndGroup"];
    world.reconcile(usize::MAX);
    assert_eq!(reason_of(&world, "DeletionBlocked"), reason::REFUSED);
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..40 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(world.pods.values().all(|pod| pod.image == "orion:2"));
    assert!(!world.has_ended && !world.plan().may_go);
    world.refuses.clear();
    world.reconcile(usize::MAX);
    assert!(world.has_ended);
}

#[test]
fn a_paused_group_keeps_its_data() {
    let mut world = ending();
    world.annotate(names::PAUSED, "true");
    let plan = world.plan();
    assert!(plan.actions.is_empty() && !plan.may_go, "{:?}", plan.actions);
    assert_eq!(reason_of(&world, "DeletionBlocked"), reason::PAUSED);
}

/// Nobody is left there who could delete its data.
#[test]
fn a_group_goes_at_once_with_its_namespace() {
    let mut world = ending();
    world.referring.push("tenant/app".into());
    assert!(!world.plan().may_go);
    world.namespace_goes = true;
    let plan = world.plan();
    assert!(plan.actions.is_empty() && plan.may_go, "{:?}", plan.actions);
}

#[test]
fn a_group_scales_from_three_to_five_three_one_and_three_voters() {
    let mut world = settled(3);
    for replicas in [5, 3, 1, 3] {
        world.change(json!([voters("a", replicas)]));
        world.settle(60);
        assert_eq!(world.voter_ids().len(), replicas as usize);
    }
    assert_eq!(
        world.plan().status.next_member,
        Some(7),
        "no number was used again"
    );
}

#[test]
fn from_one_to_three_goes_by_one_change() {
    let mut world = settled(1);
    world.change(json!([voters("a", 3)]));
    world.done.clear();
    world.settle(40);
    let changes: Vec<&Action> = world
        .done
        .iter()
        .filter(|action| matches!(action, Action::ChangeRoles { .. }))
        .collect();
    assert_eq!(changes.len(), 1, "{changes:?}");
}

#[test]
fn the_leader_is_the_last_to_go() {
    let mut world = settled(3);
    let leader = world.leader.expect("somebody leads");
    world.change(json!([voters("a", 1)]));
    world.settle(40);
    assert_eq!(world.leader, Some(leader), "it never had to hand over");
    assert!(
        !world
            .done
            .iter()
            .any(|action| matches!(action, Action::ChangeLeader { .. }))
    );
}

#[test]
fn an_unreachable_member_is_removed_first() {
    let mut world = settled(5);
    let broken = world
        .raft
        .iter()
        .find(|(id, _)| Some(**id) != world.leader)
        .expect("a follower")
        .1
        .member
        .clone();
    if let Some(pod) = world.pods.get_mut(&broken) {
        pod.image = BROKEN.into();
    }
    world.change(json!([voters("a", 3)]));
    for _ in 0..30 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(
        !world.sets.contains_key(&broken),
        "the unreachable one is among those that went"
    );
    assert_eq!(world.voter_ids().len(), 3);
}

#[test]
fn a_roll_restarts_one_at_a_time_and_the_leader_last() {
    let mut world = settled(3);
    let leader = world
        .leader
        .map(|id| world.raft[&id].member.clone())
        .expect("somebody leads");
    world.group.spec.image = Some("orion:2".into());
    world.done.clear();
    world.settle(60);
    let restarts: Vec<_> = world
        .done
        .iter()
        .filter_map(|action| match action {
            Action::RestartPod { member, how, .. } => Some((member.clone(), *how)),
            _ => None,
        })
        .collect();
    assert_eq!(restarts.len(), 3, "{restarts:?}");
    assert_eq!(restarts[2].0, leader);
    assert!(restarts.iter().all(|(_, how)| *how == Restart::Evict));
    let handed_over = world
        .done
        .iter()
        .position(|action| matches!(action, Action::ChangeLeader { .. }));
    let last = world
        .done
        .iter()
        .rposition(|action| matches!(action, Action::RestartPod { .. }));
    assert!(handed_over.expect("it handed over") < last.expect("it restarted"));
}

#[test]
fn a_bad_image_halts_the_roll_and_can_be_taken_back() {
    let mut world = settled(3);
    world.group.spec.image = Some(BROKEN.into());
    for _ in 0..20 {
        world.step();
        world.reconcile(usize::MAX);
    }
    let broken = world.pods.values().filter(|pod| pod.image == BROKEN).count();
    assert_eq!(broken, 1, "only the first one was touched");
    assert_eq!(reason_of(&world, "Ready"), reason::ROLL_HALTED);
    assert!(world.has_majority());
    world.group.spec.image = Some("orion:1".into());
    world.settle(40);
}

#[test]
fn a_halted_roll_leaves_a_pod_that_restarts_alone() {
    let mut world = settled(3);
    world.group.spec.image = Some(BROKEN.into());
    for step in 0..30 {
        world.step();
        if step == 20 {
            let good = world.pods.values_mut().find(|pod| pod.image != BROKEN);
            good.expect("there are two").age = 0;
        }
        world.reconcile(usize::MAX);
    }
    assert_eq!(world.pods.values().filter(|pod| pod.image == BROKEN).count(), 1);
    assert!(world.has_majority());
}

#[test]
fn no_voter_restarts_half_way_through_a_change_of_voters() {
    let mut world = settled(3);
    world.is_changing = true;
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(world.pods.values().all(|pod| pod.image == "orion:1"));
    world.is_changing = false;
    world.settle(60);
    assert!(world.pods.values().all(|pod| pod.image == "orion:2"));
}

#[test]
fn a_new_image_is_not_called_ready_before_pods_run_it() {
    let mut world = settled(3);
    world.group.spec.image = Some("orion:2".into());
    // In the first reconcile no StatefulSet has the new template yet.
    world.reconcile(usize::MAX);
    assert_eq!(phase(&world), Some(Phase::Updating));
    assert_eq!(reason_of(&world, "Progressing"), reason::ROLLING);
    world.settle(60);
    assert_eq!(phase(&world), Some(Phase::Ready));
}

#[test]
fn a_bad_first_image_can_be_mended() {
    let mut world = World::new(json!([voters("a", 3)]));
    world.group.spec.image = Some(BROKEN.into());
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert_eq!(phase(&world), Some(Phase::Bootstrapping));
    world.group.spec.image = Some("orion:1".into());
    world.settle(40);
}

#[test]
fn a_lost_disk_is_replaced_by_another_member() {
    let mut world = settled(3);
    let lost = member("a", 1);
    world.annotate(names::REPLACE, "g-a-1-0");
    world.settle(60);
    assert!(!world.sets.contains_key(&lost));
    assert!(world.sets.contains_key(&member("a", 3)));
    assert!(world.disks.contains_key(&lost), "the old disk is kept");
    let exchanges = world
        .done
        .iter()
        .filter(|action| matches!(action, Action::ChangeRoles { .. }))
        .count();
    assert_eq!(exchanges, 1, "one votes for the other at once");
}

/// Who waits for Ready, and then drains a machine, must meet no pod that the old member's StatefulSet has
/// made meanwhile.
#[test]
fn a_group_is_ready_only_when_a_removed_member_can_get_no_pod() {
    let mut world = settled(3);
    let lost = member("a", 1);
    world.annotate(names::REPLACE, "g-a-1-0");
    let deletion = Action::DeleteMember { member: lost.clone() };
    for _ in 0..60 {
        if world.plan().actions.contains(&deletion) {
            break;
        }
        world.reconcile(usize::MAX);
        world.step();
    }
    assert!(world.plan().actions.contains(&deletion));
    assert_eq!(world.plan().status.ready.as_deref(), Some("3/3"));
    assert_eq!(phase(&world), Some(Phase::Scaling));
    world.reconcile(usize::MAX);
    assert_eq!(phase(&world), Some(Phase::Ready));
}

/// As the runbook advises where the new member needs the old one's machine or zone.
#[test]
fn a_member_that_is_fenced_first_is_replaced_without_its_pod() {
    let mut world = settled(3);
    let old = member("a", 1);
    world.annotate(names::FENCE, "g-a-1-0");
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    world.annotate(names::REPLACE, "g-a-1-0");
    for _ in 0..60 {
        assert!(!world.pods.contains_key(&old));
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(!world.sets.contains_key(&old) && world.sets.contains_key(&member("a", 3)));
    assert_eq!(world.voter_ids().len(), 3);
}

#[test]
fn of_two_lost_voters_a_new_disk_takes_the_place_of_its_own_member() {
    for (wiped, given_up) in [(3, 4), (4, 3)] {
        let mut world = settled(5);
        world.annotate(names::REPLACE, &member("a", given_up).pod("g"));
        let (wiped, new) = (member("a", wiped), NodeId(u64::MAX));
        let disk = world.disks.get_mut(&wiped).expect("its disk");
        let old = std::mem::replace(&mut disk.node, new);
        let node = Node {
            member: wiped,
            role: Role::ReadReplica,
            votes: false,
            missing: 0,
        };
        world.raft.insert(new, node);
        // The first reconcile marks the members that leave.
        world.reconcile(usize::MAX);
        world.reconcile(usize::MAX);
        assert!(world.raft[&new].votes && !world.raft[&old].votes);
        world.settle(60);
    }
}

#[test]
fn a_member_that_leaves_asks_for_no_vote() {
    let mut world = settled(3);
    world.annotate(names::REPLACE, "g-a-1-0");
    world.reconcile(usize::MAX);
    let expected = [(0, true), (1, false), (2, true), (3, false)];
    let expected = expected.map(|(number, votes)| (member("a", number), votes));
    assert_eq!(configured(&world.observed(), &[]), expected);
}

#[test]
fn a_learner_that_was_taken_down_does_not_displace_its_replacement() {
    let mut world = settled(3);
    world.annotate(names::REPLACE, "g-a-1-0");
    world.reconcile(usize::MAX);
    world.annotate(names::REPLACE, "");
    let mut observed = world.observed();
    let old = member("a", 1);
    let Seen::Known(membership) = &mut observed.membership else {
        panic!("the group has a leader");
    };
    let (node, _) = membership.node_of(&old).expect("it is in Raft");
    let learner = membership.members.get_mut(&node).expect("it is in Raft");
    (learner.votes, learner.role) = (false, Role::Learner);
    let seen = observed.members.get_mut(&old).expect("its disk is left");
    *seen = MemberSeen {
        claim: seen.claim.take(),
        ..MemberSeen::default()
    };
    assert_eq!(world.plan_of(&observed).actions, [Action::RemoveNode { node }]);
}

#[test]
fn a_voter_is_replaced_if_another_member_has_taken_the_machine_of_its_disk() {
    let world = settled(3);
    let shut_out = member("a", 1);
    let is_replaced = |machine: &str, is_reachable| {
        let mut observed = world.observed();
        observed.group.spec.member_sets[0].anti_affinity = AntiAffinity::Required;
        for (name, seen) in &mut observed.members {
            let pod = seen.pod.as_mut().expect("it runs");
            pod.machine = (*name != shut_out).then(|| format!("machine-{}", name.number));
            if *name == shut_out {
                seen.claim.as_mut().expect("it has a disk").machine = Some(machine.to_owned());
                pod.is_ready = false;
                pod.problem = Some(PodProblem {
                    kind: PodProblemKind::Unschedulable,
                    message: "no machine fits".to_owned(),
                });
            }
        }
        if let Seen::Known(membership) = &mut observed.membership {
            let nodes = membership.members.values_mut();
            nodes
                .filter(|node| node.member.as_ref() == Some(&shut_out))
                .for_each(|node| node.is_reachable = is_reachable);
        }
        let actions = world.plan_of(&observed).actions;
        actions
            .iter()
            .any(|action| matches!(action, Action::CreateMember { .. }))
    };
    assert!(is_replaced("machine-2", Some(false)));
    assert!(!is_replaced("machine-1", Some(false)), "its machine is free");
    assert!(!is_replaced("machine-2", None), "no leader misses it");
}

#[test]
fn a_machine_that_is_gone_takes_its_member_with_it() {
    let mut world = settled(3);
    let lost = member("a", 1);
    world.lose_machine(&lost);
    world.settle(60);
    assert!(!world.sets.contains_key(&lost));
    assert!(world.sets.contains_key(&member("a", 3)));
    assert!(world.disks.contains_key(&lost), "the old disk is kept");
    assert_eq!(world.voter_ids().len(), 3);
}

#[test]
fn a_member_that_is_only_not_ready_is_not_replaced() {
    let mut world = settled(3);
    for _ in 0..30 {
        world.pods.remove(&member("a", 1));
        world.elect();
        world.reconcile(usize::MAX);
    }
    assert_eq!(
        world.plan().status.next_member,
        Some(3),
        "no member was made for it"
    );
    world.settle(40);
    assert!(world.sets.contains_key(&member("a", 1)));
}

#[test]
fn no_member_is_replaced_without_a_majority() {
    let mut world = settled(3);
    world.done.clear();
    for lost in [0, 1] {
        world.lose_machine(&member("a", lost));
    }
    for _ in 0..30 {
        world.step();
        world.reconcile(usize::MAX);
    }
    let changes_raft = |action: &&Action| {
        matches!(
            action,
            Action::ChangeRoles { .. } | Action::RemoveNode { .. } | Action::DeleteMember { .. }
        )
    };
    let changes: Vec<&Action> = world.done.iter().filter(changes_raft).collect();
    assert!(changes.is_empty(), "{changes:?}");
    assert_eq!(phase(&world), Some(Phase::Failed));
}

#[test]
fn a_deleted_statefulset_comes_back_as_the_same_member() {
    let mut world = settled(3);
    let node = world.disks[&member("a", 2)].node;
    world.sets.remove(&member("a", 2));
    world.pods.remove(&member("a", 2));
    world.settle(40);
    assert_eq!(world.disks[&member("a", 2)].node, node);
    assert!(world.raft[&node].votes);
    assert_eq!(world.plan().status.next_member, Some(3));
}

#[test]
fn all_deleted_statefulsets_come_back() {
    let mut world = settled(3);
    world.sets.clear();
    world.pods.clear();
    world.elect();
    world.settle(40);
    assert_eq!(world.plan().status.next_member, Some(3));
}

#[test]
fn disks_are_deleted_only_where_the_spec_says_so() {
    for (policy, disks_left) in [("Retain", 3), ("Delete", 1)] {
        let mut world = settled(3);
        let set = |replicas: u32| json!([{"name": "a", "replicas": replicas, "storage": {"size": "1Gi", "onScaleDown": policy}}]);
        world.change(set(3));
        world.settle(40);
        world.change(set(1));
        world.settle(40);
        assert_eq!(world.disks.len(), disks_left, "{policy}");
    }
}

fn with_disks(replicas: u32, policy: &str) -> Value {
    json!([{"name": "a", "replicas": replicas, "storage": {"size": "1Gi", "onScaleDown": policy}}])
}

/// Two of three voters in one place would be a quorum that one failure takes.
#[test]
fn a_group_that_shrinks_keeps_members_that_are_apart() {
    let mut world = settled(5);
    world.change(json!([voters("a", 3)]));
    assert_eq!(world.plan().status.leader.unwrap().pod.unwrap(), "g-a-0-0");
    let leaving = |zones: [&str; 5], machines: [&str; 5]| {
        let mut observed = world.observed();
        for (name, seen) in &mut observed.members {
            let (pod, number) = (seen.pod.as_mut().unwrap(), name.number as usize);
            pod.zone = Some(zones[number].into());
            pod.machine = Some(machines[number].into());
        }
        let members = world.plan_of(&observed).status.members.into_iter();
        let leaving = members.filter(|member| member.state == Some(MemberState::Leaving));
        leaving.map(|member| member.pod).collect::<Vec<_>>()
    };
    let apart = ["1", "2", "3", "4", "5"];
    assert_eq!(leaving(["z"; 5], apart), ["g-a-3-0", "g-a-4-0"]);
    assert_eq!(
        leaving(["z"; 5], ["1", "1", "2", "2", "3"]),
        ["g-a-1-0", "g-a-3-0"]
    );
    assert_eq!(leaving(["x", "y", "x", "y", "z"], apart), ["g-a-2-0", "g-a-3-0"]);
}

#[test]
fn a_set_that_shrinks_keeps_apart_from_the_voters_of_others() {
    let mut world = World::new(json!([voters("a", 2), voters("b", 3)]));
    world.settle(40);
    world.change(json!([voters("a", 2), voters("b", 1)]));
    let mut observed = world.observed();
    for (seen, zone) in observed.members.values_mut().zip(["x", "y", "x", "y", "z"]) {
        seen.pod.as_mut().unwrap().zone = Some(zone.into());
    }
    let members = world.plan_of(&observed).status.members.into_iter();
    let staying = members.filter(|member| member.state != Some(MemberState::Leaving));
    let pods: Vec<String> = staying.map(|member| member.pod).collect();
    assert_eq!(pods, ["g-a-0-0", "g-a-1-0", "g-b-4-0"]);
}

#[test]
fn a_retained_disk_stays_despite_later_spec_changes() {
    let mut world = settled(3);
    world.change(with_disks(1, "Retain"));
    world.settle(40);
    world.change(with_disks(1, "Delete"));
    world.settle(40);
    assert_eq!(world.disks.len(), 3, "they were kept on purpose");
    // What is removed from now on goes.
    world.change(with_disks(3, "Delete"));
    world.settle(40);
    world.change(with_disks(1, "Delete"));
    world.settle(40);
    assert_eq!(world.disks.len(), 3);
}

#[test]
fn a_new_group_deletes_no_disk_of_one_that_had_its_name() {
    let mut world = settled(3);
    let theirs = Disk {
        node: NodeId(1),
        size: "1Gi".into(),
        was_member: true,
        removed_from: Some("another group".into()),
        goes: false,
        is_bound: false,
    };
    world.disks.insert(member("a", 9), theirs);
    world.change(with_disks(3, "Delete"));
    world.settle(40);
    assert!(world.disks.contains_key(&member("a", 9)));
}

#[test]
fn a_disk_goes_although_the_operator_dies_after_each_action() {
    let mut world = settled(3);
    world.change(with_disks(1, "Delete"));
    for _ in 0..60 {
        world.step();
        world.reconcile(1);
    }
    assert_eq!(world.disks.len(), 1);
    world.settle(1);
}

#[test]
fn a_disk_that_may_not_grow_holds_up_nothing_else() {
    let mut world = settled(3);
    world.refuses = vec!["GrowClaim"];
    world.change(json!([{"name": "a", "replicas": 3, "storage": {"size": "2Gi"}}]));
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..40 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(world.pods.values().all(|pod| pod.image == "orion:2"));
    assert_eq!(reason_of(&world, "Ready"), reason::REFUSED);
    assert_eq!(reason_of(&world, "Progressing"), reason::REFUSED);
    let message = world.plan().status.message.unwrap_or_default();
    assert!(message.contains("GrowClaim is forbidden"), "{message}");
    world.refuses.clear();
    world.settle(40);
    assert_eq!(phase(&world), Some(Phase::Ready));
}

#[test]
fn members_that_are_refused_use_up_no_numbers() {
    let mut world = World::new(json!([voters("a", 3)]));
    world.refuses = vec!["CreateMember"];
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert_eq!(reason_of(&world, "Ready"), reason::REFUSED);
    world.refuses.clear();
    world.settle(40);
    assert_eq!(world.plan().status.next_member, Some(3));
}

#[test]
fn no_member_stops_voting_before_the_leavers_are_recorded() {
    let mut world = settled(3);
    world.refuses = vec!["UpdateMember"];
    world.change(json!([voters("a", 1)]));
    world.done.clear();
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(world.done.is_empty(), "{:?}", world.done);
    world.refuses.clear();
    world.settle(40);
}

#[test]
fn a_budget_counts_actual_voters_and_not_pod_labels() {
    let mut world = World::new(json!([voters("a", 3)]));
    assert_eq!(voters_now(&world.observed(), &[]), 0, "nobody votes yet");
    world.settle(40);
    world.pods.remove(&member("a", 1));
    assert_eq!(voters_now(&world.observed(), &[]), 3);
    world.is_blind = true;
    assert_eq!(voters_now(&world.observed(), &[]), 3, "as far as is known");
}

#[test]
fn no_member_votes_unless_the_budget_counts_it() {
    for (sets, counted) in [(json!([voters("a", 5)]), 5), (json!([voters("b", 3)]), 6)] {
        let mut world = settled(3);
        world.change(sets);
        let mut changes = 0;
        for _ in 0..100 {
            world.step();
            let (observed, actions) = (world.observed(), world.plan().actions);
            let change = |action: &Action| matches!(action, Action::ChangeRoles { .. });
            let is_first = actions.iter().any(change) && changes == 0;
            // The operator dies when it has changed the roles.
            world.reconcile(actions.iter().position(change).map_or(usize::MAX, |at| at + 1));
            if is_first {
                changes += 1;
                assert_eq!(voters_now(&observed, &actions), counted);
                let labelled = world.pods.values().map(|pod| pod.labels.0.as_deref());
                let labelled = labelled.filter(|role| *role == Some("voter")).count();
                assert_eq!(labelled, counted as usize);
            }
        }
        assert_eq!(changes, 1);
    }
}

#[test]
fn foreign_changes_are_reverted_without_a_restart() {
    let mut world = settled(3);
    let changed = world.sets.get_mut(&member("a", 1)).expect("it is there");
    changed.is_changed = true;
    world.done.clear();
    world.settle(10);
    assert!(
        matches!(world.done.as_slice(), [Action::UpdateMember { .. }]),
        "{:?}",
        world.done
    );
}

#[test]
fn nothing_is_deleted_while_the_groups_state_is_unknown() {
    let mut world = settled(3);
    world.is_blind = true;
    world.change(json!([voters("a", 1)]));
    world.group.spec.image = Some("orion:2".into());
    world.done.clear();
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(
        world
            .done
            .iter()
            .all(|action| matches!(action, Action::UpdateMember { .. })),
        "{:?}",
        world.done
    );
    assert_eq!(reason_of(&world, "QuorumHealthy"), reason::UNKNOWN);
    world.is_blind = false;
    world.settle(60);
}

#[test]
fn a_disk_grows_and_its_statefulset_comes_anew_without_a_restart() {
    let mut world = settled(3);
    world.change(json!([{"name": "a", "replicas": 3, "storage": {"size": "2Gi"}}]));
    world.done.clear();
    world.settle(40);
    assert_eq!(world.disk_size_units(&member("a", 0)), Some(2 << 30));
    assert_eq!(world.plan().status.next_member, Some(3), "no spare member");
    assert!(
        !world
            .done
            .iter()
            .any(|action| matches!(action, Action::RestartPod { .. })),
        "{:?}",
        world.done
    );
}

#[test]
fn an_image_set_while_statefulsets_are_recreated_is_not_reported_as_running() {
    let mut world = settled(3);
    world.change(json!([{"name": "a", "replicas": 3, "storage": {"size": "2Gi"}}]));
    world.reconcile(usize::MAX);
    world.reconcile(usize::MAX);
    assert!(world.sets.values().all(|set| set.goes > 0));
    assert_eq!(phase(&world), Some(Phase::Ready));
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..60 {
        let status = world.plan().status;
        let runs = world.pods.values().all(|pod| pod.image == "orion:2");
        assert!(runs || status.phase != Some(Phase::Ready), "{status:?}");
        assert!(runs || status.image.as_deref() != Some("orion:2"), "{status:?}");
        world.reconcile(usize::MAX);
        world.step();
    }
    assert_eq!(phase(&world), Some(Phase::Ready));
}

#[test]
fn a_paused_group_is_left_alone() {
    let mut world = settled(3);
    world.annotate(names::PAUSED, "true");
    world.change(json!([voters("a", 5)]));
    world.group.spec.image = Some("orion:2".into());
    assert!(world.plan().actions.is_empty());
    assert_eq!(reason_of(&world, "Progressing"), reason::PAUSED);
}

#[test]
fn a_fenced_pod_is_stopped_and_no_roll_takes_another() {
    let mut world = settled(3);
    world.annotate(names::FENCE, "g-a-2-0");
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..20 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(!world.pods.contains_key(&member("a", 2)));
    assert!(world.has_majority());
    assert_eq!(reason_of(&world, "Ready"), reason::FENCED);
    world.annotate(names::FENCE, "");
    world.settle(60);
}

#[test]
fn the_requested_pod_leads() {
    let mut world = settled(3);
    world.annotate(names::LEAD, "g-a-2-0");
    world.settle(40);
    let leader = world.leader.map(|id| world.raft[&id].member.clone());
    assert_eq!(leader, Some(member("a", 2)));
}

#[test]
fn the_requested_pod_does_not_lead_while_it_has_a_problem() {
    let mut world = settled(3);
    world.annotate(names::LEAD, "g-a-2-0");
    let mut observed = world.observed();
    let leads = |action: &Action| matches!(action, Action::ChangeLeader { .. });
    assert!(world.plan_of(&observed).actions.iter().any(leads));
    let problem = Problem {
        kind: ProblemKind::ObjectStoreDenied,
        message: "refused".into(),
    };
    observed.answers.insert(member("a", 2), vec![problem]);
    assert!(!world.plan_of(&observed).actions.iter().any(leads));
}

#[test]
fn voters_move_to_another_set() {
    let mut world = settled(3);
    world.change(json!([voters("a", 0), voters("b", 3)]));
    world.settle(60);
    world.change(json!([voters("b", 3)]));
    world.settle(40);
    assert!(world.raft.values().all(|node| node.member.set == "b"));
}

#[test]
fn readers_and_learners_do_not_vote() {
    let reader = json!({"name": "r", "role": "ReadReplica", "replicas": 2, "storage": {"size": "1Gi"}});
    let learner = json!({"name": "l", "role": "Learner", "replicas": 1, "storage": {"size": "1Gi"}});
    let mut world = World::new(json!([voters("a", 3), reader, learner]));
    world.settle(60);
    assert_eq!(world.voter_ids().len(), 3);
}

#[test]
fn hibernation_stops_all_and_ends() {
    let mut world = settled(3);
    world.group.spec.hibernated = true;
    for _ in 0..5 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert!(world.pods.is_empty());
    assert_eq!(phase(&world), Some(Phase::Hibernated));
    assert_eq!(
        world.plan().status.members[0].state,
        Some(MemberState::Hibernated)
    );
    world.group.spec.hibernated = false;
    world.settle(40);
}

#[test]
fn numbers_are_never_used_again() {
    let mut world = settled(3);
    world.change(json!([voters("a", 1)]));
    world.settle(40);
    // The status is lost: disks, objects and Raft still say which numbers there were.
    if let Some(status) = &mut world.group.status {
        status.next_member = None;
    }
    world.change(json!([voters("a", 3)]));
    world.settle(40);
    assert_eq!(world.plan().status.next_member, Some(5));
}

/// Found by `convergence`.
#[test]
fn a_surplus_voter_comes_back_until_the_others_can_do_without_it() {
    let mut world = settled(3);
    world.change(json!([voters("a", 1)]));
    for lost in [1, 2] {
        world.sets.remove(&member("a", lost));
        world.pods.remove(&member("a", lost));
    }
    world.elect();
    assert!(!world.has_majority());
    world.settle(60);
}

/// Found by `convergence`.
#[test]
fn a_broken_surplus_voter_gets_the_fixed_template() {
    let mut world = settled(3);
    world.group.spec.image = Some(BROKEN.into());
    for lost in [1, 2] {
        world.sets.remove(&member("a", lost));
        world.pods.remove(&member("a", lost));
    }
    for _ in 0..5 {
        world.step();
        world.reconcile(usize::MAX);
    }
    world.group.spec.image = Some("orion:1".into());
    world.change(json!([voters("a", 1)]));
    world.settle(60);
}

#[test]
fn members_that_cannot_join_get_the_fixed_template() {
    let mut world = settled(3);
    world.group.spec.image = Some(STRANGE.into());
    world.change(json!([voters("a", 5)]));
    for _ in 0..20 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert_eq!(world.voter_ids().len(), 3, "two wait at the door");
    world.group.spec.image = Some("orion:1".into());
    world.settle(60);
    assert_eq!(world.voter_ids().len(), 5);
}

/// Its disk was deleted, and the StatefulSet controller recreated the pod and the disk before the next
/// reconcile.
#[test]
fn a_member_with_another_disk_is_another_voter() {
    let mut world = settled(1);
    world.change(json!([voters("a", 3)]));
    world.settle(60);
    let before = world.voter_ids();
    let remade = member("a", 2);
    world.disks.remove(&remade);
    world.pods.remove(&remade);
    world.settle(60);
    let now = world.voter_ids();
    assert_eq!((now.len(), now.intersection(&before).count()), (3, 2));
}

#[test]
fn disks_that_are_being_deleted_are_replaced_before_they_go() {
    for replicas in [1, 3] {
        let mut world = settled(replicas);
        let before = world.voter_ids();
        world.disks.values_mut().for_each(|disk| disk.goes = true);
        world.settle(100);
        assert!(world.voter_ids().is_disjoint(&before));
        assert!(world.disks.values().all(|disk| !disk.goes));
    }
}

/// It may be out of Raft, and those that answer do not know it yet.
#[test]
fn a_leaving_member_stays_marked_while_there_is_no_leader() {
    let mut world = settled(3);
    let marked = member("a", 1);
    world.sets.get_mut(&marked).expect("it is there").is_leaving = true;
    let is_wanted_again = |world: &World| {
        let unmarks = |action: &Action| matches!(action, Action::UpdateMember { member, is_leaving: false, .. } if *member == marked);
        world.plan().actions.iter().any(unmarks)
    };
    assert!(is_wanted_again(&world));
    world.leader = None;
    assert!(!is_wanted_again(&world));
}
