//! Plans of groups with standby groups: their settings, their planned stops, and their takeovers.

use crate::drain::object;
use crate::moves::{NOW, group};
use crate::scenarios::settled;
use crate::world::{World, member, voters};
use orion_api::admin::{
    FailoverSettings, FollowedGroup, GroupPlacement, PlacementMode, Problem, ProblemKind, StandbyState,
};
use orion_crds::condition::{Status, find};
use orion_crds::group::{OnScaleDown, Phase, Takeover, condition, reason};
use orion_operator::names;
use orion_operator::plan::{Action, Follower, Observed, Plan, Seen, Surroundings, group_notices};
use orion_plan::plan_settings;
use serde_json::{Value, json};

fn automatic(more: Value) -> Value {
    let mut failover = json!({"automatic": true, "standbyGroups": [{"name": "eu"}]});
    for (key, value) in more.as_object().expect("a map") {
        failover[key] = value.clone();
    }
    failover
}

fn reported<'a>(plan: &'a Plan, type_: &str) -> (Status, &'a str, &'a str) {
    let found = find(&plan.status.conditions, type_).expect("the condition is set");
    (found.status, &found.reason, &found.message)
}

fn problem(kind: ProblemKind) -> Vec<Problem> {
    let message = "the node's words".to_owned();
    vec![Problem { kind, message }]
}

/// A settled group of three that reports automatic failover.
fn protected() -> (World, Observed) {
    let world = settled(3);
    let mut observed = world.observed();
    observed.group.spec.failover = serde_json::from_value(automatic(json!({}))).expect("settings");
    observed.drain.settings.get_or_insert_default().failover.automatic = true;
    (world, observed)
}

fn takeover() -> Takeover {
    Takeover {
        group: group("eu"),
        incarnation: 1,
        time: NOW.to_owned(),
        complete_until: Some("2025-12-31T23:59:30.000Z".to_owned()),
    }
}

#[test]
fn the_spec_and_the_other_groups_decide_the_settings() {
    let failover = automatic(json!({"promoteAfter": "5s", "maxStaleness": "1m"}));
    let spec = object(json!({"failover": failover, "mode": "FollowTheTenant", "home": {"region": "us-1"}}));
    let around = Surroundings {
        standby_for: Some(vec!["asia".parse().expect("a name")]),
        heartbeats: Some(true),
        ..Surroundings::default()
    };
    let plan = plan_settings(&spec, Some(&GroupPlacement::default()), &around);
    let change = plan.change.expect("a change");
    let expected = FailoverSettings {
        between_roots: false,
        automatic: true,
        promote_after_ms: 5000,
        max_staleness_ms: Some(60_000),
    };
    assert_eq!((change.failover, plan.unsupported), (Some(expected), Vec::new()));
    assert_eq!(
        (change.standby_for, change.heartbeats),
        (around.standby_for.clone(), Some(true))
    );
    assert_eq!(
        (change.mode, change.home_region.as_deref()),
        (Some(PlacementMode::FollowTheTenant), Some("us-1"))
    );
    assert_eq!(
        plan_settings(&spec, None, &around).change,
        None,
        "an older release gets no settings"
    );
}

#[test]
fn automatic_failover_stays_off_if_it_cannot_work_and_the_remedy_is_named() {
    let plain = Surroundings::default;
    let other_root = Surroundings {
        other_roots: vec!["eu".to_owned()],
        ..plain()
    };
    let no_archive = Surroundings {
        lacks_archive: true,
        ..plain()
    };
    for (more, around, remedy) in [
        (json!({"standbyGroups": []}), plain(), "failover.standbyGroups"),
        (json!({"promoteAfter": "500ms"}), plain(), "promoteAfter to 1s"),
        (json!({"maxStaleness": "0s"}), plain(), "maxStaleness to 1s"),
        (json!({}), other_root, "objectStore.url"),
        (json!({}), no_archive, "log archive"),
    ] {
        let spec = object(json!({"failover": automatic(more)}));
        let plan = plan_settings(&spec, Some(&GroupPlacement::default()), &around);
        let failover = plan
            .change
            .and_then(|change| change.failover)
            .expect("the times are sent");
        assert!(!failover.automatic, "{remedy}");
        assert!(plan.unsupported[0].contains(remedy), "{:?}", plan.unsupported);
    }
}

#[test]
fn failover_is_ready_while_a_standby_is_fresh_and_the_lease_holds() {
    let (world, mut observed) = protected();
    let mut plan_with = |state, error: &str| {
        let followed = FollowedGroup {
            pair: None,
            source_group: "g".parse().expect("a name"),
            state,
            databases: 1,
            complete_until_ms: None,
            lag_ms: None,
            error: Some(error.to_owned()),
        };
        observed.failover.followers = vec![Follower {
            name: "eu".to_owned(),
            seen: Ok(followed),
        }];
        let plan = world.plan_of(&observed);
        observed.group.status = Some(plan.status.clone());
        plan
    };
    let seeding = plan_with(StandbyState::Seeding, "loading");
    assert_eq!(reported(&seeding, condition::FAILOVER_READY).0, Status::Unknown);
    let stale = plan_with(StandbyState::Stale, "it lags by 12 s");
    let expected = (
        Status::False,
        reason::STANDBY_STALE,
        "the standby in eu is stale: it lags by 12 s",
    );
    assert_eq!(reported(&stale, condition::FAILOVER_READY), expected);
    assert_eq!(
        plan_with(StandbyState::Stale, "it lags by 13 s").status,
        stale.status
    );
    let fresh = plan_with(StandbyState::Fresh, "");
    let (status, _, message) = reported(&fresh, condition::FAILOVER_READY);
    assert!(
        status == Status::True && message.contains("outage of the object store"),
        "{message}"
    );

    observed
        .answers
        .insert(member("a", 0), problem(ProblemKind::LeaseExpired));
    let expired = world.plan_of(&observed);
    for type_ in [condition::READY, condition::FAILOVER_READY] {
        let (status, reason, _) = reported(&expired, type_);
        assert_eq!((status, reason), (Status::False, reason::LEASE_EXPIRED));
    }
}

#[test]
fn a_group_turns_automatic_failover_off_before_it_stops() {
    let stops = |plan: &Plan| {
        let is_stop = |action: &Action| matches!(action, Action::UpdateMember { runs: false, .. });
        plan.may_go || plan.actions.iter().any(is_stop)
    };
    for (is_deleted, answers) in [(false, true), (true, true), (false, false), (true, false)] {
        let (world, mut observed) = protected();
        observed.group.spec.hibernated = !is_deleted;
        let deleted = serde_json::from_value(json!(is_deleted.then_some(NOW))).expect("a time");
        observed.group.metadata.deletion_timestamp = deleted;
        if !answers {
            (observed.membership, observed.drain.settings) = (Seen::Unknown, None);
        }
        let first = world.plan_of(&observed);
        let sent = first
            .drain
            .settings
            .change
            .as_ref()
            .and_then(|change| change.failover);
        assert_eq!(sent.map(|failover| failover.automatic), answers.then_some(false));
        assert!(!stops(&first));

        observed.group.status = Some(first.status);
        observed.drain.settings = answers.then(GroupPlacement::default);
        assert!(!stops(&world.plan_of(&observed)), "the change must be archived");
        observed.group.status.get_or_insert_default().stops_after = Some(NOW.to_owned());
        assert!(stops(&world.plan_of(&observed)));
    }
}

#[test]
fn a_group_whose_deletion_is_blocked_keeps_automatic_failover() {
    let (world, mut observed) = protected();
    observed.group.metadata.deletion_timestamp = serde_json::from_value(json!(NOW)).expect("a time");
    observed.referring = vec!["ns/app".to_owned()];
    let change = world.plan_of(&observed).drain.settings.change;
    assert!(
        change
            .and_then(|change| change.failover)
            .expect("the times are sent")
            .automatic
    );
}

#[test]
fn a_takeover_is_reported_until_the_group_restarts_and_is_then_remembered() {
    let (world, mut observed) = protected();
    let before = observed.group.status.clone().expect("a status");
    let mut membership = std::mem::replace(&mut observed.membership, Seen::Unknown);
    observed.failover.takeover = Some(takeover());
    for problems in observed.answers.values_mut() {
        *problems = problem(ProblemKind::TakenOver);
    }
    let taken = world.plan_of(&observed);
    let (status, reason, message) = reported(&taken, condition::READY);
    assert_eq!((status, reason), (Status::False, reason::TAKEN_OVER));
    assert!(
        message.starts_with("eu has") && message.contains("23:59:30"),
        "{message}"
    );
    assert_eq!(
        (taken.status.phase, &taken.actions[..]),
        (Some(Phase::Failed), &[][..])
    );
    let has_event = |before, plan: &Plan, reason| {
        group_notices(before, &plan.status)
            .iter()
            .any(|notice| notice.reason == reason)
    };
    assert!(has_event(&before, &taken, reason::TAKEN_OVER));

    if let Seen::Known(membership) = &mut membership {
        membership.incarnation = 2;
    }
    (observed.membership, observed.failover.takeover) = (membership, None);
    observed.answers.values_mut().for_each(Vec::clear);
    observed.group.status = Some(taken.status.clone());
    let back = world.plan_of(&observed);
    assert_eq!(
        (back.status.phase, &back.status.takeover),
        (Some(Phase::Ready), &Some(takeover()))
    );
    assert_eq!(reported(&back, condition::TAKEN_OVER).1, reason::RESTARTED);
    assert!(has_event(&taken.status, &back, reason::RESTARTED));
}

#[test]
fn a_group_with_empty_disks_gets_a_voter_that_can_restart_it() {
    let (world, mut observed) = protected();
    (observed.membership, observed.failover.takeover) = (Seen::Unknown, Some(takeover()));
    let created = |observed: &Observed| {
        let mut actions = world.plan_of(observed).actions;
        actions.retain(|action| matches!(action, Action::CreateMember { .. }));
        actions
    };
    assert_eq!(
        created(&observed),
        [],
        "the first members are configured as voters"
    );
    for seen in observed.members.values_mut() {
        seen.joins_as_voter = false;
    }
    let voter = Action::CreateMember {
        member: member("a", 3),
        joins_as_voter: true,
    };
    assert_eq!(created(&observed), [voter]);
    for problems in observed.answers.values_mut() {
        *problems = problem(ProblemKind::TakenOver);
    }
    assert_eq!(
        created(&observed),
        [],
        "a member with an old disk is not replaced"
    );
}

#[test]
fn the_disks_of_a_group_that_was_taken_over_are_kept() {
    let deletes_disks = |takeover: Option<Takeover>| {
        let mut world = settled(3);
        world.group.status.get_or_insert_default().takeover = takeover;
        world.change(json!([voters("a", 1)]));
        world.group.spec.member_sets[0].storage.on_scale_down = OnScaleDown::Delete;
        for _ in 0..40 {
            world.reconcile(usize::MAX);
            world.step();
        }
        assert_eq!(world.sets.len(), 1);
        world.disks.len() < 3
    };
    assert!(deletes_disks(None));
    assert!(!deletes_disks(Some(takeover())));
}

#[test]
fn members_that_were_being_replaced_free_their_machines_for_the_restart_after_a_takeover() {
    let mut world = settled(3);
    world.annotate(names::REPLACE, "g-a-0-0,g-a-1-0,g-a-2-0");
    world.reconcile(usize::MAX);
    world.annotate(names::REPLACE, "");
    let mut observed = world.observed();
    observed.membership = Seen::Unknown;
    let deleted = |observed: &Observed| {
        let actions = world.plan_of(observed).actions.into_iter();
        Vec::from_iter(actions.filter_map(|action| match action {
            Action::DeleteMember { member } => Some(member.number),
            _ => None,
        }))
    };
    assert!(deleted(&observed).is_empty(), "they may have the only copy");
    observed.failover.takeover = Some(takeover());
    assert_eq!(deleted(&observed), [0, 1, 2]);

    observed.group.status = Some(world.plan_of(&observed).status);
    for number in 0..3 {
        let seen = observed
            .members
            .get_mut(&member("a", number))
            .expect("it has a disk");
        (seen.has_statefulset, seen.is_leaving, seen.pod) = (false, false, None);
    }
    let plan = world.plan_of(&observed);
    let pods = Vec::from_iter(plan.status.members.iter().map(|member| member.pod.as_str()));
    assert_eq!(pods, ["g-a-3-0", "g-a-4-0", "g-a-5-0"]);
}
