//! Tests the plans for `spec.changeFeed` and `spec.migrations`.

use crate::database::{ID, actual, database, observed};
use orion_api::Epoch;
use orion_api::client::ChangeFeed;
use orion_crds::database::{DatabaseStatus, MigrationSummary, Phase, reason};
use orion_plan::{DatabaseAction, DatabaseObserved, Seen, SqlAttempts, SqlChange, SqlOutcome, plan_database};
use serde_json::json;
use std::time::{Duration, Instant};

const ON: Option<SqlChange> = Some(SqlChange::Feed(ChangeFeed::On));

struct World {
    observed: DatabaseObserved,
    attempts: SqlAttempts,
    now: Instant,
    /// How tasks end.
    outcome: SqlOutcome,
}

impl World {
    fn new() -> World {
        let mut database =
            database(json!({"changeFeed": true, "migrations": {"configMap": {"name": "schema"}}}));
        database.status.get_or_insert_default().database_id = Some(ID.into());
        World {
            observed: observed(database, Seen::Known(Some(actual(ID)))),
            attempts: SqlAttempts::default(),
            now: Instant::now(),
            outcome: SqlOutcome::Done,
        }
    }

    /// Changes the ConfigMap, and returns the change that applies it.
    fn set_files(&mut self, checksum: &str) -> Option<SqlChange> {
        self.observed.sql.migrations = Some(Ok(MigrationSummary {
            files: 1,
            last: "1.sql".into(),
            checksum: checksum.into(),
        }));
        Some(SqlChange::Migrations(checksum.into()))
    }

    /// Reconciles once, and returns what was sent to the database.
    fn reconcile(&mut self) -> Option<SqlChange> {
        let mut sent = None;
        for action in self.plan().actions {
            if let DatabaseAction::RunSql(task) = action {
                assert!(self.attempts.begin(&self.observed.database, &task, self.now));
                self.attempts
                    .end(&self.observed.database, self.outcome.clone(), self.now);
                assert_eq!(sent.replace(task.change), None);
            }
        }
        self.observed.database.status = Some(self.plan().status);
        sent
    }

    fn plan(&mut self) -> orion_plan::DatabasePlan {
        self.observed.sql.attempt = self.attempts.seen(&self.observed.database, self.now);
        plan_database(&self.observed, "2026-01-01T00:00:00Z")
    }

    fn status(&self) -> &DatabaseStatus {
        self.observed.database.status.as_ref().expect("a status")
    }
}

#[test]
fn the_feed_is_set_before_migrations_and_each_after_its_record_is_cleared() {
    let mut world = World::new();
    let first = world.set_files("a");
    assert_eq!(
        (world.reconcile(), world.status().phase),
        (ON, Some(Phase::Creating))
    );
    assert_eq!(
        (world.reconcile(), world.status().phase),
        (first, Some(Phase::Ready))
    );
    assert_eq!(world.reconcile(), None);

    let second = world.set_files("b");
    assert_eq!(
        (world.reconcile(), world.status().phase),
        (None, Some(Phase::Ready))
    );
    assert_eq!(world.status().migrations, None);
    assert_eq!(world.reconcile(), second);

    let mut promoted = actual(ID);
    promoted.epoch = Epoch(2);
    world.observed.actual = Seen::Known(Some(promoted));
    assert_eq!([(); 4].map(|()| world.reconcile()), [None, ON, second, None]);
}

#[test]
fn a_refused_feed_holds_back_migrations_and_is_retried_less_and_less_often() {
    let mut world = World::new();
    world.set_files("a");
    world.outcome = SqlOutcome::Failed("format level 5 is needed".into());
    let sent = [(); 8].map(|()| {
        world.now += Duration::from_secs(60);
        world.reconcile()
    });
    assert_eq!(sent, [ON, ON, None, ON, None, None, None, ON]);
    let status = world.status();
    assert_eq!((status.phase, status.change_feed), (Some(Phase::Degraded), None));
    assert_eq!(status.serving_phase(), Some(Phase::Ready));
    assert_eq!(status.conditions[0].reason, reason::CHANGE_FEED_FAILED);
    assert_eq!(
        status.conditions[0].message,
        "database \"app\": format level 5 is needed"
    );
}
