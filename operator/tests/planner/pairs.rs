//! Plans of a group with a standby in another root.

use crate::drain::object;
use orion_api::admin::{Durability, Group, GroupPlacement, Timings};
use orion_crds::ReplicationGroup;
use orion_operator::plan::{Obstacle, PairPlan, PairSeen, PairStep, Surroundings, plan_pair};
use orion_plan::plan_settings;
use serde_json::{Value, json};

const PAIR: &str = "0d0c1b9e-0000-4000-8000-000000000001";
const OTHER_PAIR: &str = "0d0c1b9e-0000-4000-8000-000000000002";

fn answer(name: &str, more: Value) -> Group {
    let mut group = json!({
        "name": name, "incarnation": 1, "state": "leader", "term": 1, "members": [], "format_level": 6,
        "databases": 0, "last_log_index": 9, "committed_index": 9, "applied_index": 9, "snapshot_index": 0,
        "purged_index": 0,
    });
    for (key, value) in more.as_object().expect("a map") {
        group[key] = value.clone();
    }
    serde_json::from_value(group).expect("a group")
}

fn paired(witnessed: bool) -> Group {
    answer(
        "main",
        json!({"remote_standby": {"group": "dr", "pair": PAIR, "witnessed": witnessed}}),
    )
}

fn following(pair: &str) -> Group {
    answer(
        "dr",
        json!({"following": [{"source_group": "main", "state": "fresh", "databases": 1, "pair": pair}]}),
    )
}

fn with_standby() -> ReplicationGroup {
    object(json!({"failover": {"remoteStandby": {"name": "dr"}}}))
}

fn plan(
    group: &ReplicationGroup,
    source: Option<&Group>,
    standby: Option<(&ReplicationGroup, &Group)>,
) -> PairPlan {
    let standby = standby.ok_or(Obstacle::unanswered("dr"));
    plan_pair(
        group,
        &PairSeen {
            source,
            standby,
            obstacle: None,
            refusal: None,
        },
    )
}

#[test]
fn a_pairing_is_recorded_before_it_is_made_and_until_it_is_removed() {
    let (wants, plain, mut removed) = (with_standby(), object(json!({})), object(json!({})));
    removed.status.get_or_insert_default().remote_standby = Some("dr".to_owned());
    let [alone, idle] = ["main", "dr"].map(|name| Some(answer(name, json!({}))));
    let (pairs, leased, follows) = (Some(paired(false)), Some(paired(true)), Some(following(PAIR)));
    let (first, of_another) = (
        Some(PairStep::Pair { discard: false }),
        Some(following(OTHER_PAIR)),
    );
    let cases = [
        (&wants, &alone, &None, None, true),
        (&wants, &alone, &idle, first, true),
        (&wants, &pairs, &idle, first, true),
        (&wants, &pairs, &follows, Some(PairStep::Refresh), true),
        (&plain, &pairs, &follows, None, false),
        (&removed, &None, &follows, None, true),
        (&removed, &leased, &follows, None, true),
        (&removed, &pairs, &None, None, true),
        (&removed, &pairs, &follows, Some(PairStep::RemoveSource), true),
        (&removed, &pairs, &idle, Some(PairStep::RemoveStandby), true),
        // The copies are those of a lost group with the same name.
        (&removed, &pairs, &of_another, Some(PairStep::RemoveStandby), true),
        (&removed, &alone, &follows, None, false),
    ];
    for (number, (group, source, standby, step, is_recorded)) in cases.into_iter().enumerate() {
        let plan = plan(group, source.as_ref(), standby.as_ref().map(|it| (&plain, it)));
        assert_eq!(
            (plan.step, plan.recorded.is_some()),
            (step, is_recorded),
            "case {number}"
        );
    }
    assert!(
        plan(&plain, pairs.as_ref(), None).has_standby,
        "the CLI's pairing counts"
    );
}

#[test]
fn a_replaced_group_gives_up_its_databases_only_with_the_annotation() {
    let replaced = answer(
        "dr",
        json!({
            "remote_standby": {"group": "main", "pair": PAIR, "witnessed": true},
            "replaced_by": {"group": "main", "url": "http://main"},
        }),
    );
    let mut standby = object(json!({}));
    let advice = plan(&standby, Some(&replaced), None)
        .replaced
        .expect("it is reported");
    assert!(
        advice.ends_with(&format!("orion-db.dev/discard={PAIR}")),
        "{advice}"
    );
    for (value, step) in [
        ("true", None),
        (OTHER_PAIR, None),
        (PAIR, Some(PairStep::Pair { discard: true })),
    ] {
        standby.metadata.annotations = Some([("orion-db.dev/discard".to_owned(), value.to_owned())].into());
        let plan = plan(
            &with_standby(),
            Some(&answer("main", json!({}))),
            Some((&standby, &replaced)),
        );
        assert_eq!(plan.step, step, "{value}");
    }
}

#[test]
fn a_level_in_the_spec_replaces_the_default_of_automatic_failover() {
    let mut settings = GroupPlacement::default();
    settings.failover.automatic = true;
    let settings = settings.with_default_durability();
    let sent = |spec: Value, settings: &GroupPlacement| {
        let planned = plan_settings(&object(spec), Some(settings), &Surroundings::default());
        planned.change.and_then(|change| change.durability)
    };
    assert_eq!(sent(json!({}), &settings), None);
    for (word, level) in [("Quorum", Durability::Quorum), ("Archive", Durability::Archive)] {
        assert_eq!(sent(json!({"durability": word}), &settings), Some(level));
        let mut named = settings.clone();
        named.set_durability(Some(level));
        assert_eq!(sent(json!({"durability": word}), &named), None);
    }
}

#[test]
fn the_durability_applies_at_once_and_the_witness_holds_up_no_other_setting() {
    let spec = |promote_after: &str| {
        object(
            json!({"durability": "Standby", "timings": "World", "failover": {"automatic": true, "promoteAfter": promote_after}}),
        )
    };
    let plan = |group: &ReplicationGroup, has_witness| {
        let around = Surroundings {
            has_remote_standby: true,
            has_witness,
            ..Surroundings::default()
        };
        plan_settings(group, Some(&GroupPlacement::default()), &around)
    };
    let planned = plan(&spec("6s"), true);
    let change = planned.change.expect("a change");
    assert_eq!(
        (change.durability, change.force_durability, change.timings),
        (Some(Durability::Standby), true, Some(Timings::WORLD))
    );
    assert!(change.failover.is_some_and(|it| !it.automatic));
    let start = planned.start_witnessed.and_then(|it| it.failover);
    assert!(start.is_some_and(|it| it.automatic && it.between_roots));
    for (planned, remedy) in [
        (plan(&spec("5s"), true), "twice the election timeout"),
        (plan(&spec("6s"), false), "the same witness"),
    ] {
        assert_eq!(planned.start_witnessed, None);
        assert!(planned.unsupported[0].contains(remedy), "{planned:?}");
    }
}
