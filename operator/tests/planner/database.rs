//! Tests the plans of Databases.

use orion_api::admin::{
    ChangeDatabase, Database as DatabaseInfo, DatabaseState, Limits, LimitsChange, TokenKeys,
};
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseId, Epoch, Version};
use orion_crds::Database;
use orion_crds::condition::{Status, find};
use orion_crds::database::{DatabaseStatus, Phase, condition, reason};
use orion_operator::names;
use orion_operator::plan::{
    DatabaseAction, DatabaseObserved, DatabasePlan, GroupSeen, Notice, ObjectsSeen, Rotation, Seen,
    SourceSeen, database_notices, is_adopted, name_in_group, note_limits, plan_database,
};
use serde_json::{Value, json};

pub const ID: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";
const OTHER: &str = "67e55044-10b1-426f-9247-bb680e5fe0c9";

pub fn database(spec: Value) -> Database {
    let mut desired = json!({"groupRef": {"name": "main"}});
    for (key, value) in spec.as_object().expect("a map") {
        desired[key] = value.clone();
    }
    serde_json::from_value(json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
        "metadata": {"name": "app", "namespace": "prod", "uid": "uid-1", "finalizers": [names::FINALIZER]},
        "spec": desired
    }))
    .expect("a database")
}

pub fn actual(id: &str) -> DatabaseInfo {
    DatabaseInfo {
        controls: Default::default(),
        id: id.parse::<DatabaseId>().expect("an id"),
        name: "app".parse().expect("a name"),
        state: DatabaseState::Active,
        group: "main".parse().expect("a name"),
        epoch: Epoch(1),
        version: Version(7),
        size_bytes: 8192,
        created_at_ms: 5,
        deleted_at_ms: None,
        purged_at_ms: None,
        not_durable: None,
        former_ids: Vec::new(),
        effective_durability: None,
        limits: Limits::default(),
        token_keys: TokenKeys::default(),
        read_policy: ReadPolicy::Strong,
        dropped_retention_ms: Some(7 * 24 * 3_600_000),
        statement_time_max_ms: None,
        durability: None,
        endpoint: None,
        operation: None,
        parent: None,
        expires_at_ms: None,
    }
}

pub fn observed(database: Database, actual: Seen<Option<DatabaseInfo>>) -> DatabaseObserved {
    DatabaseObserved {
        database,
        group: GroupSeen::There {
            is_ready: true,
            is_schedulable: true,
            is_deleting: false,
        },
        actual,
        objects: Some(ObjectsSeen {
            foreign: Vec::new(),
            are_right: true,
            ..ObjectsSeen::default()
        }),
        source: SourceSeen::Untried,
        sql: Default::default(),
        restore: Default::default(),
        earliest_ms: Seen::Unknown,
        token_keys: None,
        rotation: Rotation::Done,
        endpoint: "http://main.prod.svc:8091/app/".into(),
        namespace_goes: false,
        refused: None,
        is_adopted: false,
        placement: Default::default(),
        standbys: Vec::new(),
    }
}

fn plan(observed: &DatabaseObserved) -> DatabasePlan {
    plan_database(observed, "2026-01-01T00:00:00Z")
}

pub fn with_id(mut database: Database, id: &str) -> Database {
    database.status.get_or_insert_default().database_id = Some(id.into());
    database
}

pub fn deleting(mut database: Database) -> Database {
    let text = json!("2026-01-01T00:00:00Z");
    database.metadata.deletion_timestamp = serde_json::from_value(text).expect("a time");
    database
}

fn drops(plan: &DatabasePlan) -> bool {
    plan.actions
        .iter()
        .any(|action| matches!(action, DatabaseAction::Drop(..)))
}

fn goes(plan: &DatabasePlan) -> bool {
    plan.actions.contains(&DatabaseAction::RemoveFinalizer)
}

fn ready_reason(plan: &DatabasePlan) -> &str {
    &plan.status.conditions[0].reason
}

#[test]
fn a_database_is_made_once_and_then_kept() {
    let first = plan(&observed(database(json!({})), Seen::Known(None)));
    let [DatabaseAction::Create(desired)] = first.actions.as_slice() else {
        panic!("{:?}", first.actions)
    };
    assert_eq!(desired.idempotency_key.as_deref(), Some("uid-1"));
    assert_eq!(first.status.phase, Some(Phase::Creating));
    let kept = plan(&observed(
        with_id(database(json!({})), ID),
        Seen::Known(Some(actual(ID))),
    ));
    assert!(kept.actions.is_empty(), "{:?}", kept.actions);
    assert_eq!(kept.status.phase, Some(Phase::Ready));
    assert_eq!(
        kept.status.endpoint.as_deref(),
        Some("http://main.prod.svc:8091/app/")
    );
    assert_eq!(kept.status.size.as_deref(), Some("8.0 KiB"));
}

#[test]
fn the_version_in_a_status_is_a_sample() {
    let mut database = with_id(database(json!({})), ID);
    let at = |minute: u32| format!("2026-01-01T00:{minute:02}:00Z");
    for (minute, version, size_bytes, (shown, since), why) in [
        (0, 7, 8192, (7, 0), "the first"),
        (9, 8, 8192, (7, 0), "too early"),
        (10, 9, 8192, (9, 10), "due"),
        (11, 10, 16384, (10, 11), "with another size"),
        (59, 10, 16384, (10, 11), "idle"),
    ] {
        let actual = DatabaseInfo {
            version: Version(version),
            size_bytes,
            ..actual(ID)
        };
        let status = plan_database(
            &observed(database.clone(), Seen::Known(Some(actual))),
            &at(minute),
        )
        .status;
        assert_eq!(
            (status.version, &status.version_time),
            (Some(shown), &Some(at(since))),
            "{why}"
        );
        database.status = Some(status);
    }
}

#[test]
fn the_finalizer_comes_before_the_database() {
    let mut database = database(json!({"deletionPolicy": "Delete"}));
    database.metadata.finalizers = None;
    let plan = plan(&observed(database, Seen::Known(None)));
    assert_eq!(plan.actions[0], DatabaseAction::AddFinalizer);
}

#[test]
fn a_database_that_stays_when_its_object_goes_needs_no_finalizer() {
    let mut database = database(json!({"deletionPolicy": "Retain"}));
    database.metadata.finalizers = None;
    let actual = plan(&observed(database.clone(), Seen::Known(None)));
    assert!(
        matches!(actual.actions[..], [DatabaseAction::Create(_)]),
        "{:?}",
        actual.actions
    );
    database.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-01-01T00:00:00Z")).expect("a time");
    let gone = plan(&observed(database, Seen::Known(None)));
    assert!(gone.actions.is_empty(), "{:?}", gone.actions);
}

#[test]
fn a_database_that_has_vanished_is_not_recreated() {
    for found in [Seen::Known(None), Seen::Known(Some(actual(OTHER)))] {
        let plan = plan(&observed(with_id(database(json!({})), ID), found));
        assert!(plan.actions.is_empty(), "{:?}", plan.actions);
        assert_eq!(plan.status.phase, Some(Phase::Failed));
        assert_eq!(plan.status.database_id.as_deref(), Some(ID));
    }
}

#[test]
fn adoption_takes_only_the_named_one() {
    let adopts = || database(json!({"adopt": ID}));
    let taken = plan(&observed(adopts(), Seen::Known(Some(actual(ID)))));
    assert_eq!(taken.status.database_id.as_deref(), Some(ID));
    for found in [None, Some(actual(OTHER))] {
        let refused = plan(&observed(adopts(), Seen::Known(found)));
        assert!(refused.actions.is_empty());
        assert_eq!(ready_reason(&refused), reason::ADOPTION_REFUSED);
    }
}

#[test]
fn an_existing_database_is_adopted_unless_another_object_owns_it() {
    let adopts = || database(json!({"adopt": "Existing", "deletionPolicy": "Delete"}));
    let taken = plan(&observed(adopts(), Seen::Known(Some(actual(OTHER)))));
    assert_eq!(taken.status.database_id.as_deref(), Some(OTHER));
    let fresh = plan(&observed(adopts(), Seen::Known(None)));
    let makes = |action: &DatabaseAction| matches!(action, DatabaseAction::Create(_));
    assert!(fresh.actions.iter().any(makes), "{:?}", fresh.actions);
    let mut anothers = observed(adopts(), Seen::Known(Some(actual(OTHER))));
    anothers.is_adopted = true;
    let refused = plan(&anothers);
    assert_eq!(refused.status.database_id, None);
    assert!(!refused.actions.iter().any(makes), "{:?}", refused.actions);
    assert_eq!(ready_reason(&refused), reason::NAME_TAKEN);
    anothers.database.spec.adopt = Some(OTHER.into());
    let refused = plan(&anothers);
    assert_eq!(refused.status.database_id, None);
    assert_eq!(ready_reason(&refused), reason::NAME_TAKEN);
    // Once it had one it never takes another.
    let had = with_id(adopts(), ID);
    for found in [None, Some(actual(OTHER))] {
        let lost = plan(&observed(had.clone(), Seen::Known(found)));
        assert_eq!(lost.status.database_id.as_deref(), Some(ID));
        assert!(!lost.actions.iter().any(makes), "{:?}", lost.actions);
    }
}

/// An object of the namespace `prod` whose group is in another one.
fn tenant(mut spec: Value) -> Database {
    spec["groupRef"] = json!({"name": "main", "namespace": "shared"});
    database(spec)
}

fn with_uid(mut database: Database, uid: &str) -> Database {
    database.metadata.uid = Some(uid.into());
    database
}

/// What a node creates for this object.
pub fn made_for(database: Database) -> DatabaseInfo {
    let actions = plan(&observed(database, Seen::Known(None))).actions;
    let [DatabaseAction::Create(desired)] = &actions[..] else {
        panic!("{actions:?}")
    };
    DatabaseInfo {
        id: DatabaseId::of_key(&desired.name, desired.idempotency_key.as_ref().expect("a key")),
        name: desired.name.clone(),
        ..actual(ID)
    }
}

#[test]
fn a_tenant_adopts_only_what_was_made_for_its_namespace() {
    let retained = made_for(with_uid(tenant(json!({})), "earlier"));
    let of_the_groups_namespace = made_for(with_uid(database(json!({"name": "prod.app"})), "neighbor"));
    let of_the_api = DatabaseInfo {
        id: DatabaseId::random(),
        ..retained.clone()
    };
    for (there, is_its_own) in [
        (retained, true),
        (of_the_groups_namespace, false),
        (of_the_api, false),
    ] {
        let id = there.id.to_string();
        let planned = |object| plan(&observed(object, Seen::Known(Some(there.clone()))));
        for adopt in ["Existing", &id] {
            let at_home = planned(database(json!({"adopt": adopt, "name": "prod.app"})));
            assert_eq!(at_home.status.database_id.as_ref(), Some(&id));
            let object = tenant(json!({"adopt": adopt, "deletionPolicy": "Delete"}));
            let plan = planned(object.clone());
            assert_eq!(plan.status.database_id, is_its_own.then(|| id.clone()));
            if !is_its_own {
                assert_eq!(plan.actions, []);
                assert_eq!(ready_reason(&plan), reason::ADOPTION_REFUSED);
                assert!(!drops(&planned(deleting(object))));
            }
        }
    }
}

#[test]
fn an_object_that_cannot_adopt_a_database_does_not_keep_it() {
    let leaves = deleting(with_id(database(json!({"name": "prod.app"})), ID));
    let keeps = |other| is_adopted(&leaves, &Seen::Unknown, || [with_uid(other, "uid-2")]);
    for adopt in [ID, "Existing"] {
        let heir = || database(json!({"adopt": adopt, "name": "prod.app"}));
        assert!(keeps(heir()));
        assert!(!keeps(with_id(heir(), OTHER)), "it has another one");
        assert!(!keeps(database(json!({"adopt": adopt, "name": "other"}))));
        assert!(!keeps(tenant(json!({"adopt": adopt}))));
        let source = json!({"sqlDump": {"url": "https://a/b.sql"}});
        assert!(!keeps(database(
            json!({"adopt": adopt, "name": "prod.app", "source": source})
        )));
    }
}

#[test]
fn a_database_whose_creation_was_not_recorded_is_dropped_with_its_object() {
    let spec = json!({"deletionPolicy": "Delete"});
    let adopts = database(json!({"deletionPolicy": "Delete", "adopt": "Existing"}));
    for object in [database(spec.clone()), tenant(spec), adopts] {
        let planned = |found| plan(&observed(deleting(object.clone()), found));
        let own = planned(Seen::Known(Some(made_for(object.clone()))));
        assert!(drops(&own) && !goes(&own), "{:?}", own.actions);
        assert_eq!(planned(Seen::Unknown).actions, [], "it waits for the group");
        for found in [None, Some(made_for(with_uid(object.clone(), "uid-2")))] {
            assert_eq!(
                planned(Seen::Known(found)).actions,
                [DatabaseAction::RemoveFinalizer]
            );
        }
    }
}

#[test]
fn a_taken_name_is_reported_with_how_to_adopt_it() {
    let mut found = observed(database(json!({})), Seen::Known(Some(actual(OTHER))));
    let first = plan(&found);
    let tries = |action: &DatabaseAction| matches!(action, DatabaseAction::Create(_));
    assert!(first.actions.iter().any(tries), "it may be its own");
    found.refused = Some("it exists".into());
    let refused = plan(&found);
    assert_eq!(ready_reason(&refused), reason::NAME_TAKEN);
    let message = refused.status.message.expect("it says why");
    assert!(message.contains(OTHER) && message.contains("adopt"), "{message}");
}

#[test]
fn limits_are_changed_where_the_spec_names_them() {
    let database = with_id(database(json!({"limits": {"size": "1Mi", "connections": 5}})), ID);
    let mut there = actual(ID);
    there.limits = Limits {
        streams: Some(5),
        result_bytes: Some(9),
        ..Limits::default()
    };
    let plan = plan(&observed(database, Seen::Known(Some(there))));
    let [DatabaseAction::Change(_, change)] = plan.actions.as_slice() else {
        panic!("{:?}", plan.actions)
    };
    assert_eq!(change.limits.size_bytes, Some(Some(1 << 20)));
    assert_eq!(change.limits.streams, None);
    assert_eq!(change.limits.result_bytes, None);
}

#[test]
fn controls_removed_from_the_spec_are_lifted_and_foreign_ones_stay() {
    let spec =
        json!({"labels": {"plan": "pro"}, "quotas": {"requestsPerSecond": 5}, "block": {"scope": "All"}});
    let (mut database, mut there) = (with_id(database(spec), ID), actual(ID));
    there.controls.labels.insert("owner".into(), "ada".into());
    there.controls.delete_protection = true;
    let foreign = there.controls.clone();
    let mut settle = |database: &mut Database| {
        for changes in [1, 0] {
            let plan = plan(&observed(database.clone(), Seen::Known(Some(there.clone()))));
            assert_eq!(plan.actions.len(), changes, "{:?}", plan.actions);
            if let [DatabaseAction::Change(_, change)] = &plan.actions[..] {
                there.controls = there.controls.clone().changed(change);
            }
            database.status = Some(plan.status);
        }
        there.controls.clone()
    };
    let set = settle(&mut database);
    assert_eq!(
        (
            set.labels.len(),
            set.quotas.requests_per_second,
            set.block.is_some()
        ),
        (2, Some(5), true)
    );
    (database.spec.labels, database.spec.quotas, database.spec.block) = Default::default();
    assert_eq!(settle(&mut database), foreign);
}

#[test]
fn a_protected_database_keeps_its_object_and_says_why() {
    let object = deleting(with_id(database(json!({"deletionPolicy": "Delete"})), ID));
    let mut there = actual(ID);
    for is_protected in [true, false] {
        there.controls.delete_protection = is_protected;
        let plan = plan(&observed(object.clone(), Seen::Known(Some(there.clone()))));
        let says_why = plan
            .status
            .conditions
            .iter()
            .any(|it| it.message.contains("orion db unprotect app"));
        assert_eq!(
            (drops(&plan), goes(&plan), says_why),
            (!is_protected, false, is_protected)
        );
    }
}

#[test]
fn a_limit_removed_from_the_spec_is_cleared_and_a_foreign_one_stays() {
    let mut named = with_id(database(json!({"limits": {"size": "1Mi"}})), ID);
    let mut there = actual(ID);
    there.limits = Limits {
        size_bytes: Some(1 << 20),
        streams: Some(7),
        ..Limits::default()
    };
    let changes = |database: &Database, there: &DatabaseInfo| {
        let plan = plan(&observed(database.clone(), Seen::Known(Some(there.clone()))));
        let limits = plan.actions.into_iter().filter_map(|action| match action {
            DatabaseAction::Change(_, change) => Some(change.limits),
            _ => None,
        });
        (limits.collect::<Vec<_>>(), plan.status)
    };
    let (none, status) = changes(&named, &there);
    assert_eq!(none, []);
    named.status = Some(status);
    named.spec.limits = Default::default();
    let (gone, status) = changes(&named, &there);
    let wanted = LimitsChange {
        size_bytes: Some(None),
        ..LimitsChange::default()
    };
    assert_eq!(gone, [wanted]);
    assert!(status.limits.is_some(), "it is not done yet");
    // What a group shows when there is none may be the same number: its default.
    let mut done = named.clone();
    let change = ChangeDatabase {
        limits: gone[0],
        ..ChangeDatabase::default()
    };
    note_limits(&mut done, &change);
    let (none, status) = changes(&done, &there);
    assert_eq!((none, status.limits), (vec![], None));
    // Somebody else gave it another one meanwhile.
    there.limits.size_bytes = Some(5);
    assert_eq!(changes(&named, &there).0, []);
    there.limits.size_bytes = None;
    let (none, status) = changes(&named, &there);
    assert_eq!((none, status.limits), (vec![], None));
}

#[test]
fn only_the_own_database_is_dropped_and_only_on_request() {
    let delete = || deleting(with_id(database(json!({"deletionPolicy": "Delete"})), ID));
    assert!(drops(&plan(&observed(delete(), Seen::Known(Some(actual(ID)))))));
    let others = plan(&observed(delete(), Seen::Known(Some(actual(OTHER)))));
    assert!(
        !drops(&others) && goes(&others),
        "another database of this name is not ours"
    );
    let retained = plan(&observed(
        deleting(with_id(database(json!({})), ID)),
        Seen::Known(Some(actual(ID))),
    ));
    assert!(!drops(&retained) && goes(&retained));
    let mut adopted = observed(delete(), Seen::Known(Some(actual(ID))));
    adopted.is_adopted = true;
    let adopted = plan(&adopted);
    assert!(!drops(&adopted) && goes(&adopted), "another object keeps it");
    let unknown = plan(&observed(delete(), Seen::Unknown));
    assert!(unknown.actions.is_empty(), "it waits for the group");
    let never_made = deleting(database(json!({"deletionPolicy": "Delete"})));
    let never_made = plan(&observed(never_made, Seen::Known(Some(actual(OTHER)))));
    assert!(!drops(&never_made) && goes(&never_made));
}

#[test]
fn nothing_holds_an_object_whose_group_or_namespace_is_gone() {
    let delete = || deleting(with_id(database(json!({"deletionPolicy": "Delete"})), ID));
    let mut gone = observed(delete(), Seen::Unknown);
    gone.group = GroupSeen::Missing;
    assert!(goes(&plan(&gone)));
    let mut namespace = observed(delete(), Seen::Unknown);
    namespace.namespace_goes = true;
    assert!(goes(&plan(&namespace)));
    let mut abandoned = observed(delete(), Seen::Unknown);
    abandoned.database.metadata.annotations = Some([(names::ABANDON.to_owned(), "true".to_owned())].into());
    assert!(goes(&plan(&abandoned)));
}

#[test]
fn every_obstacle_has_its_reason() {
    let there = |is_ready, is_schedulable, is_deleting| GroupSeen::There {
        is_ready,
        is_schedulable,
        is_deleting,
    };
    let cases = [
        (GroupSeen::Missing, reason::GROUP_MISSING),
        (GroupSeen::Refuses, reason::NAMESPACE_REFUSED),
        (there(true, false, false), reason::GROUP_CLOSED),
        (there(true, true, true), reason::GROUP_CLOSED),
        (there(false, true, false), reason::GROUP_NOT_READY),
    ];
    for (group, reason) in cases {
        let mut observed = observed(database(json!({})), Seen::Known(None));
        observed.group = group;
        let plan = plan(&observed);
        assert!(plan.actions.is_empty());
        assert_eq!(ready_reason(&plan), reason);
        assert_eq!(plan.status.phase, Some(Phase::Pending));
    }
    let mut foreign = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
    foreign.objects = Some(ObjectsSeen {
        foreign: vec!["Secret app-db".into()],
        ..ObjectsSeen::default()
    });
    let plan = plan(&foreign);
    assert!(plan.actions.is_empty(), "a foreign object is never written");
    assert_eq!(ready_reason(&plan), reason::NAME_TAKEN);
}

#[test]
fn the_key_in_the_status_is_the_one_that_signed_the_secrets() {
    let key = |key: &str| Some(key.to_owned());
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
    seen.database.status.get_or_insert_default().token_key_id = key("old");
    let mut with = |are_right, must_wait, foreign: &[&str]| {
        seen.objects = Some(ObjectsSeen {
            foreign: foreign.iter().map(ToString::to_string).collect(),
            refused: None,
            is_service_at_fault: false,
            are_right,
            is_secret_missing: false,
            must_wait,
            are_keys_lost: false,
            token_key: key("new"),
        });
        plan(&seen)
    };
    let written = with(true, false, &[]);
    assert_eq!(written.status.token_key_id, key("new"));
    let due = with(false, false, &[]);
    assert_eq!(due.actions, [DatabaseAction::ApplyObjects]);
    assert_eq!(due.status.token_key_id, key("old"), "not yet");
    let waits = with(false, true, &[]);
    assert!(waits.actions.is_empty(), "others are before it");
    assert_eq!(waits.status.token_key_id, key("old"));
    assert_eq!(
        waits.status.phase,
        Some(Phase::Ready),
        "the token of before is good"
    );
    let taken = with(true, false, &["Secret app-ro"]);
    assert_eq!(taken.status.token_key_id, key("old"));
    seen.objects = Some(ObjectsSeen {
        are_right: true,
        ..ObjectsSeen::default()
    });
    assert_eq!(plan(&seen).status.token_key_id, None, "nobody needs a token");
}

#[test]
fn an_obstacle_stays_reported_until_the_next_attempt() {
    let foreign = ObjectsSeen {
        foreign: vec!["Service app".into()],
        is_service_at_fault: true,
        ..ObjectsSeen::default()
    };
    let refused = ObjectsSeen {
        refused: Some("it is immutable".into()),
        ..ObjectsSeen::default()
    };
    for tried in [foreign, refused] {
        let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
        seen.database.status.get_or_insert_default().token_key_id = Some("old".into());
        seen.objects = Some(tried);
        let reported = plan(&seen).status;
        assert_eq!(reported.phase, Some(Phase::Degraded));
        seen.database.status = Some(reported.clone());
        seen.objects = Some(ObjectsSeen {
            must_wait: true,
            ..ObjectsSeen::default()
        });
        assert_eq!(plan(&seen).status, reported);
        seen.objects.get_or_insert_default().are_right = true;
        assert_eq!(plan(&seen).status.phase, Some(Phase::Ready));
    }
}

#[test]
fn the_loser_of_a_concurrent_adoption_gives_up_the_database() {
    let spec = json!({"adopt": "Existing", "limits": {"connections": 3}});
    let mut seen = observed(with_id(database(spec), ID), Seen::Known(Some(actual(ID))));
    assert!(!plan(&seen).actions.is_empty());
    seen.is_adopted = true;
    let yields = plan(&seen);
    assert!(yields.actions.is_empty(), "{:?}", yields.actions);
    assert_eq!(ready_reason(&yields), reason::NAME_TAKEN);
    assert_eq!(yields.status.database_id, None);
}

#[test]
fn a_secret_that_cannot_be_made_yet_is_not_reported_as_present() {
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
    seen.database.status.get_or_insert_default().token_key_id = Some("lost".into());
    seen.objects = Some(ObjectsSeen {
        is_secret_missing: true,
        must_wait: true,
        ..ObjectsSeen::default()
    });
    let waits = plan(&seen);
    assert_eq!(waits.status.phase, Some(Phase::Degraded));
    assert_eq!(ready_reason(&waits), reason::ROTATING_KEYS);
}

#[test]
fn a_database_whose_tokens_cannot_be_renewed_is_not_ready() {
    for (are_keys_lost, expected) in [(false, Phase::Ready), (true, Phase::Degraded)] {
        let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
        seen.database.status.get_or_insert_default().token_key_id = Some("old".into());
        seen.objects = Some(ObjectsSeen {
            must_wait: true,
            are_keys_lost,
            ..ObjectsSeen::default()
        });
        assert_eq!(plan(&seen).status.phase, Some(expected));
    }
}

#[test]
fn an_unsupported_setting_is_reported_and_the_database_serves() {
    let reported = |spec: Value| {
        let database = with_id(database(spec), ID);
        let plan = plan(&observed(database, Seen::Known(Some(actual(ID)))));
        assert_eq!(plan.status.phase, Some(Phase::Ready));
        let published = database_notices(&DatabaseStatus::default(), &plan.status);
        let condition = find(&plan.status.conditions, condition::SPEC_SUPPORTED).cloned();
        assert_eq!(
            published.iter().any(|notice| notice.is_warning),
            condition.is_some()
        );
        condition.map(|condition| (condition.status, condition.reason, condition.message))
    };
    for default in [
        json!({}),
        json!({"placement": "Sticky", "standbys": []}),
        json!({"placement": "Enforce"}),
        json!({"failover": {"automatic": false, "maxStaleness": "1s"}}),
        json!({"standbys": [{"groupRef": {"name": "b"}}]}),
    ] {
        assert_eq!(reported(default.clone()), None, "{default}");
    }
    let (status, reason, message) =
        reported(json!({"failover": {"automatic": true}})).expect("it is reported");
    assert_eq!((status, reason.as_str()), (Status::False, reason::NOT_SUPPORTED));
    assert!(message.contains("in the ReplicationGroup instead"), "{message}");
}

#[test]
fn policies_are_changed_where_they_differ_and_apart_from_limits() {
    let desired =
        json!({"tombstoneRetention": "1h", "readPolicy": "BoundedStaleness", "limits": {"connections": 5}});
    let mut seen = observed(with_id(database(desired), ID), Seen::Known(Some(actual(ID))));
    let first = plan(&seen);
    let [
        DatabaseAction::Change(_, limits),
        DatabaseAction::Change(_, policies),
    ] = &first.actions[..]
    else {
        panic!("{:?}", first.actions)
    };
    assert_eq!(limits.limits.streams, Some(Some(5)));
    assert_eq!(limits.read_policy, None);
    let expected = ChangeDatabase {
        read_policy: Some(ReadPolicy::BoundedStaleness),
        dropped_retention_ms: Some(Some(3_600_000)),
        ..ChangeDatabase::default()
    };
    assert_eq!(*policies, expected);
    // The group writes an older format.
    seen.refused = Some("later".into());
    let refused = plan(&seen).status;
    assert_eq!(refused.phase, Some(Phase::Ready));
    let reported = find(&refused.conditions, condition::SPEC_SUPPORTED).expect("it is reported");
    assert!(reported.message.contains("later"), "{}", reported.message);
    let mut there = actual(ID);
    (there.read_policy, there.dropped_retention_ms) = (ReadPolicy::BoundedStaleness, Some(3_600_000));
    there.limits.streams = Some(5);
    (seen.actual, seen.refused) = (Seen::Known(Some(there)), None);
    assert!(plan(&seen).actions.is_empty());
    // Back to the default.
    let default = with_id(database(json!({"limits": {"connections": 5}})), ID);
    seen.database = default;
    let [DatabaseAction::Change(_, back)] = &plan(&seen).actions[..] else {
        panic!("{:?}", plan(&seen).actions)
    };
    assert_eq!(back.read_policy, Some(ReadPolicy::Strong));
    assert_eq!(back.dropped_retention_ms, Some(Some(7 * 24 * 3_600_000)));
}

#[test]
fn a_database_is_dropped_when_its_retention_is_known() {
    let desired = json!({"tombstoneRetention": "720h", "deletionPolicy": "Delete"});
    let mut seen = observed(
        deleting(with_id(database(desired), ID)),
        Seen::Known(Some(actual(ID))),
    );
    let first = plan(&seen);
    assert!(!drops(&first), "{:?}", first.actions);
    let [DatabaseAction::Change(_, change)] = &first.actions[..] else {
        panic!("{:?}", first.actions)
    };
    let month = Some(720 * 3_600_000);
    assert_eq!(change.dropped_retention_ms, Some(month));
    seen.refused = Some("later".into());
    let refused = plan(&seen);
    assert!(!drops(&refused) && !goes(&refused));
    let message = refused.status.message.unwrap_or_default();
    assert!(message.contains("tombstoneRetention"), "{message}");
    let mut there = actual(ID);
    there.dropped_retention_ms = month;
    (seen.actual, seen.refused) = (Seen::Known(Some(there)), None);
    assert!(drops(&plan(&seen)));
}

#[test]
fn an_object_that_names_another_id_drops_nothing() {
    for (named, is_its_own) in [(ID, true), (OTHER, false)] {
        let object = with_id(database(json!({"adopt": named, "deletionPolicy": "Delete"})), ID);
        let kept = plan(&observed(object.clone(), Seen::Known(Some(actual(ID)))));
        assert_eq!(ready_reason(&kept) == reason::ADOPTION_REFUSED, !is_its_own);
        let ended = plan(&observed(deleting(object), Seen::Known(Some(actual(ID)))));
        assert_eq!((drops(&ended), goes(&ended)), (is_its_own, !is_its_own));
    }
}

#[test]
fn no_secret_is_to_hold_two_things() {
    let token = |name: &str| json!({"name": "t", "secretName": name});
    for (spec, shared) in [
        (json!({"tokens": [token("app-ro")]}), None),
        (json!({"tokens": [token("app-db")]}), Some("app-db")),
        (json!({"tokens": [token("app-db-keys")]}), Some("app-db-keys")),
        (json!({"tokens": [token("a"), token("a")]}), Some("a")),
        (
            json!({"connection": {"secretName": "a"}, "tokens": [token("a")]}),
            Some("a"),
        ),
        (
            json!({"connection": {"secretName": "app-db-keys"}}),
            Some("app-db-keys"),
        ),
    ] {
        let mut seen = observed(with_id(database(spec.clone()), ID), Seen::Known(Some(actual(ID))));
        seen.objects.get_or_insert_default().are_right = shared.is_none();
        let plan = plan(&seen);
        assert!(plan.actions.is_empty(), "{spec}: {:?}", plan.actions);
        let Some(shared) = shared else {
            assert_eq!(plan.status.phase, Some(Phase::Ready), "{spec}");
            continue;
        };
        assert_eq!(ready_reason(&plan), reason::REFUSED, "{spec}");
        let message = &plan.status.conditions[0].message;
        assert!(message.contains(shared), "{message}");
    }
}

#[test]
fn a_rotation_request_is_reported_on_its_database() {
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
    let reported = |plan: &DatabasePlan| find(&plan.status.conditions, condition::TOKENS_ROTATED).cloned();
    assert_eq!(reported(&plan(&seen)), None);
    let annotations = seen.database.metadata.annotations.get_or_insert_default();
    annotations.insert("orion-db.dev/rotate-token".into(), "1".into());
    let (yes, no) = (Status::True, Status::False);
    for (rotation, status, reason, is_refused) in [
        (Rotation::NoSecrets, no, reason::NOT_SUPPORTED, true),
        (Rotation::NoTokens, no, reason::NOT_SUPPORTED, true),
        (Rotation::OldFormat, no, reason::FORMAT_PENDING, false),
        (
            Rotation::UnderWay("nodes".into()),
            no,
            reason::ROTATING_KEYS,
            false,
        ),
        (
            Rotation::NameTaken("app-db-keys".into()),
            no,
            reason::NAME_TAKEN,
            true,
        ),
        (Rotation::Done, yes, reason::AS_WISHED, false),
    ] {
        seen.rotation = rotation.clone();
        let plan = plan(&seen);
        let condition = reported(&plan).expect("it is reported");
        assert_eq!((condition.status, condition.reason.as_str()), (status, reason));
        assert_eq!(plan.status.phase, Some(Phase::Ready), "it serves as before");
        let published = database_notices(&DatabaseStatus::default(), &plan.status);
        let warned = |notice: &Notice| notice.is_warning && notice.action == "RotateTokens";
        assert_eq!(
            published.iter().any(warned),
            is_refused,
            "{rotation:?}: {published:?}"
        );
        assert!(database_notices(&plan.status, &plan.status).is_empty(), "once");
    }
    seen.database.metadata.annotations = None;
    seen.rotation = Rotation::NameTaken("app-db-keys".into());
    let lost = reported(&plan(&seen)).expect("a lost key cannot be replaced");
    assert!(lost.message.contains("app-db-keys"), "{}", lost.message);
}

#[test]
fn token_keys_change_only_when_other_keys_are_requested() {
    let keys = |own: &[&str]| TokenKeys {
        own: own.iter().map(ToString::to_string).collect(),
        with_group: false,
    };
    let mut there = actual(ID);
    there.token_keys = keys(&["before"]);
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(there)));
    assert!(plan(&seen).actions.is_empty(), "nothing is requested");
    seen.token_keys = Some(keys(&["before"]));
    assert!(plan(&seen).actions.is_empty(), "it is so");
    seen.token_keys = Some(keys(&["now", "before"]));
    // Nodes count the key before a token of it is in a Secret.
    seen.objects.get_or_insert_default().are_right = false;
    let change = ChangeDatabase {
        token_keys: seen.token_keys.clone(),
        ..ChangeDatabase::default()
    };
    assert_eq!(
        plan(&seen).actions,
        [
            DatabaseAction::Change("app".parse().expect("a name"), change),
            DatabaseAction::ApplyObjects
        ]
    );
}

#[test]
fn token_keys_change_first_and_in_a_request_of_their_own() {
    let limited = with_id(database(json!({"limits": {"connections": 5}})), ID);
    let mut seen = observed(limited, Seen::Known(Some(actual(ID))));
    seen.token_keys = Some(TokenKeys {
        own: vec!["now".to_owned()],
        with_group: false,
    });
    let alone = ChangeDatabase {
        token_keys: seen.token_keys.clone(),
        ..ChangeDatabase::default()
    };
    let first = DatabaseAction::Change("app".parse().expect("a name"), alone);
    assert_eq!(plan(&seen).actions.first(), Some(&first));
}

#[test]
fn names_from_other_namespaces_carry_their_namespace() {
    let own = database(json!({"groupRef": {"name": "main", "namespace": "prod"}}));
    assert_eq!(name_in_group(&own), "app");
    let elsewhere = database(json!({"groupRef": {"name": "main", "namespace": "shared"}, "name": "x"}));
    assert_eq!(name_in_group(&elsewhere), "prod.x");
}

#[test]
fn a_script_runs_once_and_before_the_secret_is_there() {
    let script = json!({"source": {"sqlDump": {"configMap": {"name": "seed", "key": "schema.sql"}}}});
    let first = plan(&observed(database(script.clone()), Seen::Known(None)));
    assert!(matches!(first.actions[..], [DatabaseAction::Create(_)]));
    let mut seen = observed(with_id(database(script), ID), Seen::Known(Some(actual(ID))));
    seen.objects = Some(ObjectsSeen::default());
    let load = DatabaseAction::Load("app".parse().expect("a name"));
    let loads = plan(&seen);
    assert_eq!(loads.actions, std::slice::from_ref(&load), "no Secret yet");
    assert_eq!(loads.status.phase, Some(Phase::Importing));
    seen.source = SourceSeen::Refused("near \"x\": syntax error".into());
    let failed = plan(&seen);
    assert_eq!(failed.actions, std::slice::from_ref(&load), "it may be mended");
    assert_eq!(failed.status.phase, Some(Phase::Failed));
    assert_eq!(ready_reason(&failed), reason::SOURCE_NOT_LOADED);
    let mut waits = seen.clone();
    (waits.database.status, waits.source) = (Some(failed.status.clone()), SourceSeen::Untried);
    assert_eq!(plan(&waits), failed, "until it has its turn again");
    assert!(
        failed
            .status
            .message
            .is_some_and(|message| message.contains("syntax error"))
    );
    seen.source = SourceSeen::Loaded;
    let loaded = plan(&seen);
    assert_eq!(loaded.actions, [DatabaseAction::ApplyObjects]);
    // This is written down before the Secret is made.
    assert_eq!(loaded.status.phase, Some(Phase::Creating));
    assert_eq!(ready_reason(&loaded), reason::SECRET_PENDING);
    let mut applied = seen.clone();
    applied.objects.get_or_insert_default().are_right = true;
    let serves = plan(&applied).status;
    assert_eq!(serves.phase, Some(Phase::Ready));
    let published = database_notices(&loaded.status, &serves);
    assert!(
        matches!(&published[..], [only] if only.reason == "Ready"),
        "{published:?}"
    );
    // From the status alone, whatever was seen since.
    seen.source = SourceSeen::Untried;
    seen.database.status = Some(loaded.status);
    assert_eq!(plan(&seen).actions, [DatabaseAction::ApplyObjects]);
    seen.group = GroupSeen::Missing;
    seen.database.status = Some(plan(&seen).status);
    let known = |seen: &DatabaseObserved| {
        let status = seen.database.status.as_ref().expect("a status");
        find(&status.conditions, condition::SOURCE_LOADED).map(|found| found.status)
    };
    assert_eq!(known(&seen), Some(Status::True), "also while its group is away");
}

#[test]
fn an_unavailable_source_is_reported_and_nothing_is_created() {
    let script = json!({"configMap": {"name": "seed", "key": "schema.sql"}});
    for (source, seen) in [
        (
            json!({"sqlDump": {"url": "https://a/b.sql"}}),
            SourceSeen::Unreadable,
        ),
        (json!({ "sqlDump": script }), SourceSeen::Unreadable),
    ] {
        let mut observed = observed(database(json!({ "source": source })), Seen::Known(None));
        observed.source = seen;
        let plan = plan(&observed);
        assert!(plan.actions.is_empty(), "{source}");
        assert_eq!(ready_reason(&plan), reason::NOT_SUPPORTED);
    }
    // Its data would be written over.
    let adopts = database(json!({"adopt": ID, "source": {"sqlDump": script}}));
    let plan = plan(&observed(adopts, Seen::Known(Some(actual(ID)))));
    assert!(plan.actions.is_empty(), "{:?}", plan.actions);
}

#[test]
fn a_database_with_damaged_objects_says_so_and_keeps_its_secret() {
    let damaged = DatabaseInfo {
        state: DatabaseState::Corrupt,
        ..actual(ID)
    };
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(damaged)));
    let reported = plan(&seen);
    assert_eq!(
        (reported.status.phase, ready_reason(&reported)),
        (Some(Phase::Degraded), reason::CORRUPT)
    );
    seen.database.status = Some(reported.status);
    let healed = plan(&observed(seen.database.clone(), Seen::Known(Some(actual(ID)))));
    assert_eq!(ready_reason(&healed), reason::AS_WISHED);
    assert!(find(&healed.status.conditions, condition::STORED).is_none());
    seen.objects.as_mut().expect("seen").are_right = false;
    assert_eq!(plan(&seen).actions, [DatabaseAction::ApplyObjects]);
}

#[test]
fn an_adoption_without_a_time_to_live_lifts_the_earlier_one() {
    let expiring = DatabaseInfo {
        expires_at_ms: Some(4_000_000_000_000),
        ..actual(OTHER)
    };
    let mut seen = observed(
        database(json!({"adopt": "Existing"})),
        Seen::Known(Some(expiring)),
    );
    seen.database.status = Some(plan(&seen).status);
    let lifts = |seen: &DatabaseObserved| {
        plan(seen).actions.into_iter().find_map(|action| match action {
            DatabaseAction::Change(_, change) if change.ttl_ms == Some(None) => Some(change),
            _ => None,
        })
    };
    let change = lifts(&seen).expect("it is lifted");
    note_limits(&mut seen.database, &change);
    // One that is set by a command afterwards stays.
    seen.database.status = Some(plan(&seen).status);
    assert_eq!(lifts(&seen), None);
}
