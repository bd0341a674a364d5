//! Plans of drains, and the deletion of a group that databases have left.

use crate::database::{ID, actual};
use crate::moves::group;
use crate::scenarios::settled;
use orion_api::DatabaseId;
use orion_api::admin::{
    ChangePlacement, Database as DatabaseInfo, FailoverSettings, GroupPlacement, OperationId, RemoteTenant,
};
use orion_crds::ReplicationGroup;
use orion_crds::condition::{Status, find};
use orion_crds::group::{Phase, condition, reason};
use orion_operator::names;
use orion_operator::plan::{
    DrainPlan, DrainRefusal, DrainSeen, Resident, Seen, Surroundings, TargetSeen, group_notices,
};
use serde_json::{Value, json};
use std::sync::Arc;

pub fn object(more: Value) -> ReplicationGroup {
    let mut spec = json!({"memberSets": [], "objectStore": {"url": "s3://bucket"}});
    for (key, value) in more.as_object().expect("a map") {
        spec[key] = value.clone();
    }
    serde_json::from_value(json!({"metadata": {"name": "main", "namespace": "prod"}, "spec": spec}))
        .expect("a group")
}

fn plan_drain(group: &ReplicationGroup, seen: &DrainSeen) -> DrainPlan {
    orion_operator::plan::plan_drain(group, seen, &Surroundings::default())
}

/// The failover settings of a spec that names none.
fn default_failover() -> FailoverSettings {
    FailoverSettings {
        max_staleness_ms: Some(10_000),
        ..FailoverSettings::default()
    }
}

fn draining() -> ReplicationGroup {
    let standbys = json!({"standbyGroups": [{"name": "eu"}, {"name": "us"}]});
    object(json!({"drain": true, "failover": standbys, "limits": {"concurrentMoves": 3}}))
}

fn id(number: u8) -> DatabaseId {
    DatabaseId::from_bytes([number; 16])
}

/// Databases `db0`, `db1` and so on. The first `moving` of them are moving.
fn seen(count: u8, moving: u8, standbys: &[(&str, TargetSeen)]) -> DrainSeen {
    let resident = |number| Resident {
        actual: Arc::new(DatabaseInfo {
            id: id(number),
            name: format!("db{number}").parse().expect("a name"),
            operation: (number < moving).then(OperationId::nil),
            ..actual(ID)
        }),
        namespace: "prod".to_owned(),
        is_being_dropped: false,
        is_pinned: false,
    };
    let standbys = standbys.iter().map(|(name, state)| (group(name), *state));
    DrainSeen {
        settings: Some(GroupPlacement::default()),
        residents: Some((0..count).map(resident).collect()),
        standbys: [("prod".to_owned(), standbys.collect())].into(),
        ..DrainSeen::default()
    }
}

fn departures(plan: &DrainPlan) -> Vec<String> {
    let all = plan.departures.iter();
    all.map(|one| format!("{} {}", one.actual.name, one.target.name))
        .collect()
}

fn refusal(target: &str, database: Option<DatabaseId>, is_due: bool) -> DrainRefusal {
    DrainRefusal {
        target: group(target),
        database,
        message: format!("{target} says no"),
        is_due,
    }
}

#[test]
fn a_drain_starts_a_few_moves_to_the_first_standby_that_takes_them() {
    let both = [("eu", TargetSeen::Open), ("us", TargetSeen::Open)];
    let planned = |seen: &DrainSeen| departures(&plan_drain(&draining(), seen));
    assert_eq!(planned(&seen(9, 1, &both)), ["db1 eu", "db2 eu"]);
    assert!(planned(&seen(9, 3, &both)).is_empty());
    for closed in [TargetSeen::Missing, TargetSeen::Refuses, TargetSeen::Draining] {
        assert_eq!(planned(&seen(1, 0, &[("eu", closed), both[1]])), ["db0 us"]);
    }
    let mut refused = seen(5, 0, &both);
    refused.refusals = vec![
        refusal("eu", Some(id(0)), false),
        refusal("us", Some(id(0)), false),
        refusal("eu", Some(id(1)), false),
    ];
    refused.residents.as_mut().expect("known")[2].is_being_dropped = true;
    assert_eq!(planned(&refused), ["db1 us", "db3 eu", "db4 eu"]);
}

#[test]
fn a_remote_tenant_moves_to_the_standby_group_in_its_region() {
    let mut following = draining();
    following.spec.drain = false;
    let mut seen = seen(5, 1, &[("eu", TargetSeen::Open), ("us", TargetSeen::Open)]);
    seen.regions = [(group("eu"), "eu-1".to_owned()), (group("us"), "us-1".to_owned())].into();
    let tenant = |(number, region): (u8, &str)| RemoteTenant {
        database_id: id(number),
        database: format!("db{number}").parse().expect("a name"),
        region: region.to_owned(),
    };
    seen.remote_tenants = [(0, "us-1"), (1, "us-1"), (2, "asia-1"), (3, "eu-1")]
        .map(tenant)
        .into();
    assert_eq!(departures(&plan_drain(&following, &seen)), ["db1 us", "db3 eu"]);
    seen.residents.as_mut().expect("known")[1].is_pinned = true;
    let plan = plan_drain(&following, &seen);
    assert_eq!(
        (departures(&plan), plan.finding),
        (vec!["db3 eu".to_owned()], None)
    );
}

#[test]
fn a_drain_without_a_target_says_so_and_waits() {
    let blocked = |seen: &DrainSeen, words: &str| {
        let plan = plan_drain(&draining(), seen);
        let finding = plan.finding.as_ref().expect("the condition is set");
        assert_eq!(
            (finding.status, finding.reason),
            (Status::False, reason::DRAIN_BLOCKED)
        );
        assert!(finding.message.contains(words), "{}", finding.message);
        departures(&plan)
    };
    assert!(blocked(&seen(2, 0, &[]), "standbyGroups").is_empty());
    let mut full = seen(1, 0, &[("eu", TargetSeen::Open)]);
    full.refusals = vec![refusal("eu", None, false)];
    assert!(blocked(&full, "eu says no").is_empty());
    full.refusals = vec![refusal("eu", None, true)];
    assert_eq!(blocked(&full, "eu says no"), ["db0 eu"], "it is tried again");
    full.settings = None;
    assert!(blocked(&full, "format level").is_empty());
}

#[test]
fn the_spec_starts_and_stops_its_own_drain() {
    let mut seen = seen(0, 0, &[]);
    let started = plan_drain(&draining(), &seen).settings;
    let expected = ChangePlacement {
        accepts_moves: None,
        drain: Some(true),
        standby_targets: Some(["eu", "us"].map(|name| name.parse().expect("a name")).into()),
        concurrent_moves: Some(3),
        failover: Some(default_failover()),
        ..ChangePlacement::default()
    };
    assert_eq!(
        (started.change, started.handled_drain),
        (Some(expected), Some(true))
    );
    let mut stopped = object(json!({}));
    stopped.status.get_or_insert_default().handled_drain = Some(true);
    seen.settings.as_mut().expect("known").drain = true;
    let stops = plan_drain(&stopped, &seen).settings;
    assert_eq!(
        (stops.change.expect("a change").drain, stops.handled_drain),
        (Some(false), Some(true))
    );
    assert_eq!(
        plan_drain(&stopped, &DrainSeen::default()).settings.handled_drain,
        Some(true)
    );
    seen.settings.as_mut().expect("known").drain = false;
    assert_eq!(plan_drain(&stopped, &seen).settings.handled_drain, None);
}

#[test]
fn a_drain_that_the_cli_started_is_left_alone() {
    let mut seen = seen(1, 0, &[]);
    seen.settings = Some(GroupPlacement {
        drain: true,
        failover: default_failover(),
        standby_targets: vec!["eu".parse().expect("a name")],
        ..GroupPlacement::default()
    });
    let plan = plan_drain(&object(json!({})), &seen).settings;
    assert_eq!(
        (plan.change, plan.handled_drain, plan.is_draining),
        (None, None, true)
    );
}

#[test]
fn a_group_is_draining_until_it_is_empty() {
    let mut world = settled(1);
    (world.group.spec.drain, world.group.spec.failover) = (true, draining().spec.failover);
    world.group.spec.limits.concurrent_moves = 9;
    let mut before = world.group.status.clone().expect("a status");
    for (count, phase, event) in [(2, Phase::Draining, "Draining"), (0, Phase::Ready, "Drained")] {
        let mut observed = world.observed();
        observed.drain = seen(count, 0, &[("eu", TargetSeen::Open)]);
        let status = world.plan_of(&observed).status;
        assert_eq!(status.phase, Some(phase));
        assert_eq!(find(&status.conditions, condition::SPEC_SUPPORTED), None);
        let published = group_notices(&before, &status);
        assert!(
            matches!(&published[..], [only] if only.reason == event),
            "{published:?}"
        );
        before = status;
    }
}

#[test]
fn a_former_source_is_deleted_after_the_overlap() {
    let world = settled(1);
    let mut observed = world.observed();
    observed.group.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-01-01T00:00:00Z")).expect("a time");
    // The overlap is a day, and the plans are made on 2026-01-01 at midnight.
    let a_day_ago = 1_767_225_600 - 86_400;
    observed.last_departure = Seen::Known(Some(a_day_ago));
    assert!(world.plan_of(&observed).may_go);
    observed.last_departure = Seen::Unknown;
    assert!(!world.plan_of(&observed).may_go);
    observed.last_departure = Seen::Known(Some(a_day_ago + 1));
    let stays = world.plan_of(&observed);
    let blocked = find(&stays.status.conditions, condition::DELETION_BLOCKED).expect("it is set");
    assert_eq!(
        (stays.may_go, blocked.reason.as_str()),
        (false, reason::FORWARDING)
    );
    assert_eq!(
        stays.status.forwards_until.as_deref(),
        Some("2026-01-01T00:00:01Z")
    );
    // Without a leader the status decides.
    (observed.group.status, observed.last_departure) = (Some(stays.status), Seen::Known(None));
    assert!(!world.plan_of(&observed).may_go);
    observed.group.metadata.annotations = Some([(names::ABANDON.to_owned(), "true".to_owned())].into());
    assert!(world.plan_of(&observed).may_go);
}
