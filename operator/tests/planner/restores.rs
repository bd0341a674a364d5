//! Plans of Databases with `source.restore` or `source.branchOf`.

use crate::database::{ID, actual, database, deleting, observed, with_id};
use crate::moves::{NOW, NOW_MS};
use orion_api::admin::{Job, JobPhase, RestoreSource, StartRestore};
use orion_api::{Code, DatabaseId, Version};
use orion_crds::Database;
use orion_crds::condition::{Status, find};
use orion_crds::database::{Phase, condition, reason};
use orion_operator::plan::{
    DatabaseAction, DatabaseObserved, DatabasePlan, Origin, OriginSeen, RemoteVersion, RestoreAttempts,
    RestoreOutcome, Seen, origin_id, plan_database, text_of,
};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const HOUR_MS: u64 = 3_600_000;

fn origin() -> Origin {
    Origin {
        id: ID.parse().expect("an id"),
        name: None,
        remote: None,
    }
}

/// A Database that restores this point of [`ID`], and does not exist yet.
fn restoring(mut point: Value, origin: Origin) -> DatabaseObserved {
    point["databaseId"] = json!(ID);
    let spec = json!({"deletionPolicy": "Delete", "source": {"restore": point}});
    let mut seen = observed(database(spec), Seen::Known(None));
    seen.restore.origin = OriginSeen::Found(origin);
    seen
}

fn request(seen: &DatabaseObserved) -> Option<StartRestore> {
    match &plan_database(seen, NOW).actions[..] {
        [] => None,
        [DatabaseAction::Restore(request)] => Some(request.clone()),
        other => panic!("{other:?}"),
    }
}

fn loaded(plan: &DatabasePlan) -> (Status, &str, &str) {
    let found = find(&plan.status.conditions, condition::SOURCE_LOADED).expect("it is set");
    (found.status, &found.reason, &found.message)
}

fn reading(done_bytes: u64) -> Option<RestoreOutcome> {
    Some(RestoreOutcome::of_job(Job {
        phase: JobPhase::Reading,
        done_bytes,
        total_bytes: 100 << 20,
        ..Job::default()
    }))
}

/// The id of the database that the object's restore creates.
fn restored_id() -> String {
    DatabaseId::random_of_key(&"app".parse().expect("a name"), "uid-1").to_string()
}

#[test]
fn a_database_is_ready_only_when_its_restore_has_completed() {
    let mut seen = restoring(json!({"time": text_of(NOW_MS - HOUR_MS)}), origin());
    let first = request(&seen).expect("the restore starts");
    assert_eq!(first.source, RestoreSource::Id(origin().id));
    assert_eq!((first.time_ms, first.version), (Some(NOW_MS - HOUR_MS), None));
    assert_eq!(first.database.idempotency_key.as_deref(), Some("uid-1"));

    seen.restore.outcome = reading(47 << 20);
    let running = plan_database(&seen, NOW);
    let progress = "the restore is reading: 40% of 100 MiB";
    assert_eq!(loaded(&running), (Status::False, reason::RESTORING, progress));
    assert_eq!(running.status.phase, Some(Phase::Importing));
    assert_eq!(request(&seen), Some(first), "it is polled");

    // The reconciler has crashed, and knows the database only by its id.
    let id = restored_id();
    let mut seen = observed(seen.database, Seen::Known(Some(actual(&id))));
    for _ in 0..2 {
        let done = plan_database(&seen, NOW);
        assert_eq!(done.actions, []);
        assert_eq!(
            (done.status.phase, loaded(&done).0),
            (Some(Phase::Ready), Status::True)
        );
        assert_eq!(done.status.database_id.as_ref(), Some(&id));
        seen.database.status = Some(done.status);
    }
}

#[test]
fn a_failed_restore_is_reported_and_creates_nothing() {
    let mut refused = restoring(json!({}), origin());
    refused.restore.outcome = Some(RestoreOutcome::of_error(
        Some(Code::InvalidRequest),
        "choose a time",
    ));
    let mut interrupted = restoring(json!({}), origin());
    interrupted.restore.outcome = Some(RestoreOutcome::of_error(Some(Code::Unavailable), "no store"));
    let mut unasked = restoring(json!({}), origin());
    unasked.restore.origin = OriginSeen::Unasked;
    let both = restoring(json!({"time": NOW, "version": 1}), origin());
    let negative = restoring(json!({"version": -1}), origin());
    for (seen, expected, words) in [
        (refused, reason::RESTORE_FAILED, "choose a time"),
        (interrupted, reason::RESTORING, "no store"),
        (unasked, reason::RESTORING, "not started"),
        (both, reason::RESTORE_FAILED, "either time or version"),
        (negative, reason::RESTORE_FAILED, "negative"),
    ] {
        let plan = plan_database(&seen, NOW);
        let (status, reason, message) = loaded(&plan);
        assert_eq!((status, reason), (Status::False, expected));
        assert!(plan.actions.is_empty() && message.contains(words), "{plan:?}");
    }

    let mut taken = restoring(json!({}), origin());
    taken.actual = Seen::Known(Some(actual(ID)));
    let plan = plan_database(&taken, NOW);
    assert_eq!(plan.actions, []);
    assert_eq!(plan.status.conditions[0].reason, reason::NAME_TAKEN);
}

#[test]
fn a_source_on_other_servers_is_copied_at_a_version_from_after_the_time() {
    let remote = Origin {
        remote: Some(RemoteVersion {
            version: Version(9),
            asked_at_ms: NOW_MS,
        }),
        ..origin()
    };
    let version = |point| request(&restoring(point, remote.clone())).map(|request| request.version);
    assert_eq!(version(json!({})), Some(Some(Version(9))));
    assert_eq!(version(json!({"version": 3})), Some(Some(Version(3))));
    assert_eq!(
        version(json!({"time": text_of(NOW_MS - HOUR_MS)})),
        Some(Some(Version(9)))
    );
    assert_eq!(version(json!({"time": NOW})), None);
}

#[test]
fn a_tenant_restores_only_what_was_made_for_its_namespace() {
    let tenant_key = format!("{}uid-2", DatabaseId::TENANT_KEY_PREFIX);
    for (name, key, is_allowed) in [
        (Some("prod.orders"), tenant_key.as_str(), true),
        (Some("other.orders"), tenant_key.as_str(), false),
        (Some("production.orders"), tenant_key.as_str(), false),
        (Some("prod.orders"), "created in the group's namespace", false),
        (None, tenant_key.as_str(), false),
    ] {
        let origin = Origin {
            id: DatabaseId::of_key(&"orders".parse().expect("a name"), key),
            name: name.map(|name| name.parse().expect("a name")),
            remote: None,
        };
        let mut seen = restoring(json!({}), origin);
        assert!(
            request(&seen).is_some(),
            "the group's namespace may restore {name:?}"
        );
        seen.database
            .spec
            .group_ref
            .as_mut()
            .expect("it names a group")
            .namespace = Some("data".to_owned());
        assert_eq!(request(&seen).is_some(), is_allowed, "{name:?} {key}");
    }
}

#[test]
fn a_branch_waits_until_its_parent_has_its_contents() {
    let branch = |parent: &str| database(json!({"source": {"branchOf": {"database": parent}}}));
    let with_parent = |parent: Option<Database>| origin_id(&branch("parent"), |_| parent);
    let scripted = database(json!({"source": {"sqlDump": {"url": "https://example.com/a.sql"}}}));
    for parent in [None, Some(database(json!({}))), Some(with_id(scripted, ID))] {
        assert!(matches!(with_parent(parent), Err(OriginSeen::Pending(_))));
    }
    assert_eq!(
        with_parent(Some(with_id(database(json!({})), ID))),
        Ok(origin().id)
    );
    assert!(matches!(
        origin_id(&branch("app"), |_| None),
        Err(OriginSeen::Invalid(_))
    ));
}

#[test]
fn a_deleted_object_waits_for_its_restore_and_drops_the_result() {
    let mut seen = restoring(json!({}), origin());
    seen.database = deleting(seen.database);
    assert_eq!(
        plan_database(&seen, NOW).actions,
        [DatabaseAction::RemoveFinalizer]
    );
    seen.restore.outcome = reading(0);
    assert!(request(&seen).is_some());
    seen.actual = Seen::Known(Some(actual(&restored_id())));
    assert!(matches!(
        plan_database(&seen, NOW).actions[..],
        [DatabaseAction::Drop(..)]
    ));
}

#[test]
fn an_attempt_is_recalled_only_for_its_group_and_until_a_retry() {
    let (attempts, start) = (RestoreAttempts::default(), Instant::now());
    let mut seen = restoring(json!({}), origin());
    let (mut changed, mut moved) = (seen.database.clone(), seen.database.clone());
    changed.metadata.generation = Some(2);
    moved.spec.group_ref.as_mut().expect("it names a group").name = "eu".to_owned();
    seen.database.metadata.generation = Some(1);
    let is_recalled = |object: &Database, seconds| {
        attempts
            .recall(object, start + Duration::from_secs(seconds))
            .is_some()
    };

    seen.restore.outcome = reading(0);
    attempts.note(&seen.database, &seen.restore, start);
    assert!(is_recalled(&changed, 1) && !is_recalled(&moved, 1));
    seen.restore.outcome = Some(RestoreOutcome::of_error(Some(Code::Quota), "too large"));
    attempts.note(&seen.database, &seen.restore, start);
    assert!(is_recalled(&seen.database, 59) && !is_recalled(&seen.database, 60));
    assert!(!is_recalled(&changed, 1), "a changed spec is tried at once");
}

#[test]
fn the_earliest_restorable_time_advances_in_steps() {
    let mut seen = observed(with_id(database(json!({})), ID), Seen::Known(Some(actual(ID))));
    let at = |hour: u64| NOW_MS - 168 * HOUR_MS + hour * HOUR_MS;
    for (earliest_ms, shown) in [
        (Seen::Known(Some(at(0))), Some(0)),
        (Seen::Known(Some(at(1))), Some(7)),
        (Seen::Known(Some(at(7))), Some(7)),
        (Seen::Unknown, Some(7)),
        (Seen::Known(None), None),
    ] {
        seen.earliest_ms = earliest_ms;
        let status = plan_database(&seen, NOW).status;
        assert_eq!(
            status.earliest_restorable_time,
            shown.map(|hour| text_of(at(hour)))
        );
        assert_eq!(status.phase, Some(Phase::Ready));
        seen.database.status = Some(status);
    }
}

#[test]
fn a_restore_in_place_runs_once_and_never_for_a_new_object() {
    let seen_with = |id: &str, status| {
        let mut object = database(json!({"adopt": ID, "restoreInPlace": {"id": id, "version": 3}}));
        object.status = status;
        observed(object, Seen::Known(Some(actual(ID))))
    };
    let job_of = |seen: &DatabaseObserved| {
        (plan_database(seen, NOW).actions.into_iter()).find_map(|action| match action {
            DatabaseAction::RestoreInPlace(_, id, request) => Some((id, request.version)),
            _ => None,
        })
    };
    let adopting = seen_with("old", None);
    let status = plan_database(&adopting, NOW).status;
    assert_eq!(
        (job_of(&adopting), status.database_id.as_deref()),
        (None, Some(ID))
    );
    assert_eq!(job_of(&seen_with("old", Some(status.clone()))), None);

    let mut seen = seen_with("new", Some(status));
    let job = job_of(&seen).expect("it starts");
    assert_eq!(job.1, Some(Version(3)));
    seen.restore.outcome = Some(RestoreOutcome::Interrupted("no leader".into()));
    assert_eq!(job_of(&seen), Some(job));
    let completed = RestoreOutcome::of_job(Job {
        phase: JobPhase::Completed,
        replaced_version: Some(Version(7)),
        ..Job::default()
    });
    for (outcome, reason, replaced) in [
        (completed, reason::AS_WISHED, Some(7)),
        (
            RestoreOutcome::Refused("too old".into()),
            reason::RESTORE_FAILED,
            None,
        ),
    ] {
        seen.restore.outcome = Some(outcome);
        let later = seen_with("new", Some(plan_database(&seen, NOW).status));
        let status = plan_database(&later, NOW).status;
        let restored = find(&status.conditions, condition::RESTORED).expect("it stays");
        assert_eq!(
            (job_of(&later), restored.reason.as_str(), status.replaced_version),
            (None, reason, replaced)
        );
    }
}

#[test]
fn an_earlier_restore_is_never_repeated() {
    let mut status = with_id(database(json!({})), ID).status;
    let mut restores = Vec::new();
    for id in ["first", "second", "first", "second", "third", "first"] {
        let mut object = database(json!({"restoreInPlace": {"id": id, "version": 3}}));
        object.status = status;
        let mut seen = observed(object, Seen::Known(Some(actual(ID))));
        let actions = plan_database(&seen, NOW).actions;
        if actions
            .iter()
            .any(|action| matches!(action, DatabaseAction::RestoreInPlace(..)))
        {
            restores.push(id);
            seen.restore.outcome = Some(RestoreOutcome::of_job(Job {
                phase: JobPhase::Completed,
                ..Job::default()
            }));
        }
        status = Some(plan_database(&seen, NOW).status);
    }
    assert_eq!(restores, ["first", "second", "third"]);
    let status = status.expect("it has one");
    let restored = find(&status.conditions, condition::RESTORED).expect("it says why");
    assert!(restored.message.contains("is not repeated"), "{restored:?}");
    assert_eq!(status.phase, Some(Phase::Ready));
}
