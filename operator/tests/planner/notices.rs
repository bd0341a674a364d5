//! Tests that each change produces one Event, and that an idle reconcile produces none.

use crate::world::{BROKEN, World, voters};
use orion_crds::Condition;
use orion_crds::condition::Status;
use orion_crds::database::DatabaseStatus;
use orion_crds::group::condition;
use orion_operator::names;
use orion_operator::plan::{Notice, database_notices, group_notices};
use serde_json::json;
use std::collections::BTreeMap;

fn counted(published: &[Notice]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for notice in published {
        *counts.entry(notice.reason.clone()).or_default() += 1;
    }
    counts
}

fn counts(wanted: &[(&str, usize)]) -> BTreeMap<String, usize> {
    wanted
        .iter()
        .map(|(reason, count)| ((*reason).to_owned(), *count))
        .collect()
}

fn begun(replicas: u32) -> World {
    let mut world = World::new(json!([voters("a", replicas)]));
    world.settle(40);
    world
}

#[test]
fn a_bootstrap_is_reported_once() {
    let mut world = begun(3);
    let wanted = counts(&[("Bootstrapped", 1), ("MemberAdded", 3), ("Ready", 1)]);
    assert_eq!(counted(&world.published), wanted, "{:#?}", world.published);
    world.published.clear();
    for _ in 0..10 {
        world.step();
        world.reconcile(usize::MAX);
    }
    assert_eq!(world.published, [], "nothing happened");
}

#[test]
fn a_roll_is_reported_from_start_to_end() {
    let mut world = begun(3);
    world.published.clear();
    world.group.spec.image = Some("orion:2".into());
    world.settle(60);
    let wanted = counts(&[
        ("RollBegun", 1),
        ("PodRestarted", 3),
        ("HandOver", 1),
        ("LeaderChanged", 1),
        ("RollDone", 1),
    ]);
    assert_eq!(counted(&world.published), wanted, "{:#?}", world.published);
}

#[test]
fn a_bad_image_is_reported_as_a_halted_roll_that_ends_when_it_is_reverted() {
    let mut world = begun(3);
    world.published.clear();
    world.group.spec.image = Some(BROKEN.into());
    for _ in 0..20 {
        world.step();
        world.reconcile(usize::MAX);
    }
    let halted: Vec<&Notice> = world
        .published
        .iter()
        .filter(|notice| notice.is_warning)
        .collect();
    let [halted] = halted.as_slice() else {
        panic!("{:#?}", world.published)
    };
    assert_eq!(halted.reason, "RollHalted");
    assert!(halted.note.contains("ErrImagePull"), "{halted:?}");
    world.published.clear();
    world.group.spec.image = Some("orion:1".into());
    world.settle(40);
    let published = counted(&world.published);
    assert_eq!(published.get("RollDone"), Some(&1), "{published:?}");
    assert!(
        world.published.iter().all(|notice| !notice.is_warning),
        "{published:?}"
    );
}

#[test]
fn a_lost_member_is_reported_with_its_successor() {
    let mut world = begun(3);
    world.published.clear();
    world.annotate(names::REPLACE, "g-a-1-0");
    world.settle(60);
    let published = counted(&world.published);
    for reason in ["MemberLost", "MemberAdded", "MemberRemoved", "Ready"] {
        assert_eq!(published.get(reason), Some(&1), "{reason}: {published:?}");
    }
}

fn reported(type_: &str, status: Status, reason: &str) -> Condition {
    Condition {
        type_: type_.into(),
        status,
        reason: reason.into(),
        message: format!("because of {reason}"),
        last_transition_time: "2026-01-01T00:00:00Z".into(),
        observed_generation: None,
    }
}

#[test]
fn each_condition_is_reported_when_it_fails_and_when_it_recovers() {
    use condition as of;
    let (yes, no) = (Status::True, Status::False);
    for (type_, good, bad) in [
        (of::QUORUM_HEALTHY, yes, no),
        (of::OBJECT_STORE_REACHABLE, yes, no),
        (of::CREDENTIALS_VALID, yes, no),
        (of::CERTIFICATES_VALID, yes, no),
        (of::PLACEMENT_SATISFIED, yes, no),
        (of::DISK_PRESSURE, no, yes),
        (of::DELETION_BLOCKED, no, yes),
    ] {
        let mut world = begun(1);
        let mut status = world.group.status.take().expect("it was planned");
        let mut tell = |status_now: Status, reason: &str| {
            let before = status.clone();
            status.conditions.retain(|condition| condition.type_ != type_);
            status.conditions.push(reported(type_, status_now, reason));
            let published = group_notices(&before, &status);
            published
                .into_iter()
                .map(|notice| (notice.is_warning, notice.reason))
                .collect::<Vec<_>>()
        };
        tell(good, "AsWished");
        let worse = |reason: &str| vec![(true, reason.to_owned())];
        assert_eq!(tell(bad, "Bad"), worse("Bad"), "{type_}");
        assert_eq!(tell(bad, "Bad"), [], "{type_}: the same again");
        assert_eq!(tell(bad, "Worse"), worse("Worse"), "{type_}");
        let well = tell(good, "AsWished");
        assert!(matches!(well.as_slice(), [(false, _)]), "{type_}: {well:?}");
        assert_eq!(tell(Status::Unknown, "Unknown"), [], "{type_}: nobody knows");
        assert_eq!(tell(good, "AsWished"), [], "{type_}");
    }
}

#[test]
fn a_database_whose_group_does_not_serve_gets_no_event() {
    let status = |status, reason: &str, id: Option<&str>| DatabaseStatus {
        conditions: vec![reported(condition::READY, status, reason)],
        database_id: id.map(str::to_owned),
        ..DatabaseStatus::default()
    };
    let reasons = |before: &DatabaseStatus, now: &DatabaseStatus| counted(&database_notices(before, now));
    let (nothing, actual) = (
        DatabaseStatus::default(),
        status(Status::True, "AsWished", Some("x")),
    );
    assert_eq!(reasons(&nothing, &actual), counts(&[("DatabaseMade", 1)]));
    assert_eq!(reasons(&actual, &actual), counts(&[]));
    let waits = status(Status::False, "GroupNotReady", Some("x"));
    assert_eq!(reasons(&actual, &waits), counts(&[]));
    assert_eq!(reasons(&waits, &actual), counts(&[]));
    let taken = status(Status::False, "NameTaken", Some("x"));
    assert_eq!(reasons(&actual, &taken), counts(&[("NameTaken", 1)]));
    assert_eq!(reasons(&taken, &taken), counts(&[]));
    assert_eq!(reasons(&taken, &actual), counts(&[("Ready", 1)]));
}

/// Until then another default of the operator's still mends a wrong one.
#[test]
fn a_group_without_an_image_keeps_the_default_once_it_has_begun() {
    let mut world = World::new(json!([voters("a", 1)]));
    world.group.spec.image = None;
    let is_kept = |world: &World| world.group.status.as_ref().map(|status| status.image.is_some());
    world.reconcile(usize::MAX);
    assert_eq!(is_kept(&world), Some(false));
    world.settle(40);
    assert_eq!(is_kept(&world), Some(true));
}
