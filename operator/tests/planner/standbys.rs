//! Plans of Databases with standbys.

use crate::database::{ID, actual, database, observed, with_id};
use crate::moves::{NOW, group};
use orion_api::admin::{Standby, StandbyState};
use orion_crds::condition::{Status, find};
use orion_crds::database::{Phase, condition, reason};
use orion_operator::plan::{
    DatabaseObserved, DatabasePlan, Obstacle, Seen, StandbySeen, plan_database, standby_groups,
};
use serde_json::{Value, json};

fn standby(declared: bool, state: StandbyState, lag_seconds: u64) -> Standby {
    let actual = actual(ID);
    Standby {
        database_id: actual.id,
        database: actual.name,
        source_group: actual.group,
        target_group: "eu".parse().expect("a name"),
        state,
        declared,
        read_service: false,
        source_version: None,
        target_version: None,
        complete_until_ms: None,
        lag_ms: Some(lag_seconds * 1000),
        checked_at_ms: None,
        error: None,
        copies: false,
    }
}

fn naming(standbys: Value) -> DatabaseObserved {
    let object = with_id(database(json!({"standbys": standbys})), ID);
    observed(object, Seen::Known(Some(actual(ID))))
}

/// Plans with this answer of every standby group, and stores the status.
fn step(
    seen: &mut DatabaseObserved,
    inherited: &[&str],
    found: Result<Option<Standby>, Obstacle>,
) -> DatabasePlan {
    let inherited: Vec<_> = inherited.iter().map(|name| group(name)).collect();
    let groups = standby_groups(&seen.database, &inherited).into_iter();
    let standbys = groups.map(|group| StandbySeen {
        is_inherited: inherited.contains(&group),
        is_other_root: matches!(&found, Ok(Some(standby)) if standby.copies),
        group,
        found: found.clone(),
        read_endpoint: None,
    });
    seen.standbys = standbys.collect();
    let plan = plan_database(seen, NOW);
    seen.database.status = Some(plan.status.clone());
    plan
}

fn actions(plan: &DatabasePlan) -> Vec<&str> {
    plan.actions.iter().map(|action| action.name()).collect()
}

#[test]
fn a_standby_is_recorded_before_it_is_declared_and_until_it_is_removed() {
    let mut seen = naming(json!([{"groupRef": {"name": "eu"}}]));
    let declared = || Ok(Some(standby(true, StandbyState::Fresh, 1)));
    let first = step(&mut seen, &[], Ok(None));
    assert!(first.actions.is_empty() && first.status.standbys[0].declared);
    assert_eq!(actions(&step(&mut seen, &[], Ok(None))), ["DeclareStandby"]);
    assert_eq!(step(&mut seen, &[], declared()).actions, []);
    seen.database.spec.standbys[0].read_service = true;
    assert_eq!(actions(&step(&mut seen, &[], declared())), ["DeclareStandby"]);

    seen.database.spec.standbys.clear();
    let silent = step(&mut seen, &[], Err(Obstacle::unanswered("eu")));
    assert!(silent.actions.is_empty() && silent.status.standbys[0].declared);
    assert_eq!(actions(&step(&mut seen, &[], declared())), ["RemoveStandby"]);
    assert_eq!(step(&mut seen, &[], Ok(None)).status.standbys, []);
    for _ in 0..2 {
        assert_eq!(
            step(&mut seen, &["eu"], declared()).actions,
            [],
            "the CLI has declared this one"
        );
    }
}

#[test]
fn the_status_samples_the_lag_and_a_stale_standby_leaves_the_database_ready() {
    let mut seen = naming(json!([]));
    let mut status = |state, lag| step(&mut seen, &["eu"], Ok(Some(standby(false, state, lag)))).status;
    let fresh = status(StandbyState::Fresh, 1);
    assert_eq!(
        (fresh.standbys[0].group.as_str(), fresh.standbys[0].behind_seconds),
        ("prod/eu", Some(1))
    );
    assert_eq!(status(StandbyState::Fresh, 4), fresh);
    let stale = status(StandbyState::Stale, 11);
    let reported = find(&stale.conditions, condition::STANDBYS_FRESH).expect("it is set");
    assert_eq!(
        (reported.status, reported.reason.as_str()),
        (Status::False, "StandbyStale")
    );
    assert_eq!(
        (stale.phase, stale.conditions[0].status),
        (Some(Phase::Ready), Status::True)
    );
    assert_eq!(status(StandbyState::Stale, 15), stale);
    assert_eq!(
        status(StandbyState::Stale, 60).standbys[0].behind_seconds,
        Some(60)
    );
}

#[test]
fn a_database_in_its_only_standby_group_says_that_it_has_no_standby() {
    let mut seen = naming(json!([{"groupRef": {"name": "main"}}]));
    step(&mut seen, &[], Ok(None));
    let plan = step(&mut seen, &[], Ok(None));
    let reported = find(&plan.status.conditions, condition::STANDBYS_FRESH).expect("it is set");
    assert_eq!(
        (&plan.actions[..], reported.reason.as_str()),
        (&[][..], reason::NO_STANDBY)
    );
}

#[test]
fn a_standby_in_another_root_is_declared_again_only_if_it_has_lost_its_source() {
    let copy = |source: &str, state| {
        Ok(Some(Standby {
            copies: true,
            source_group: source.parse().expect("a name"),
            ..standby(true, state, 1)
        }))
    };
    let mut seen = naming(json!([{"groupRef": {"name": "eu"}, "readService": true}]));
    step(&mut seen, &[], Ok(None));
    let settled = step(&mut seen, &[], copy("main", StandbyState::Fresh));
    assert_eq!(settled.actions, []);
    let reported = find(&settled.status.conditions, condition::STANDBYS_FRESH).expect("it is set");
    assert_eq!(reported.reason, reason::NOT_SUPPORTED);
    assert!(reported.message.contains("remove readService"), "{reported:?}");
    for lost in [
        copy("former", StandbyState::Fresh),
        copy("main", StandbyState::Stale),
    ] {
        assert_eq!(actions(&step(&mut seen, &[], lost)), ["DeclareStandby"]);
    }
}
