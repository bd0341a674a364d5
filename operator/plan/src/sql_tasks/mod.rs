//! Plans `spec.changeFeed` and `spec.migrations`, the parts of a spec that are applied with SQL.
//!
//! The status records what has been applied, so a Database whose spec and ConfigMap are unchanged needs no
//! SQL request. A new epoch voids the records, because a promoted standby may lack the last writes.
//!
//! INVARIANT: a [`SqlTask`] starts only after the status has given up its old record. Otherwise a crash and a
//! reverted spec would leave a record that is no longer true. Tested by
//! `the_feed_is_set_before_migrations_and_each_after_its_record_is_cleared`.

mod attempts;
mod config_map;

pub use attempts::{SqlAttempt, SqlAttempts, SqlOutcome};
pub use config_map::{MigrationSummaries, config_map_entries, migrations_config_map, read_migrations};

use crate::planner::Planner;
use crate::{DatabaseAction, Finding, is_loaded};
use orion_api::Epoch;
use orion_api::admin::{Database as DatabaseInfo, DatabaseState};
use orion_api::client::ChangeFeed;
use orion_crds::condition::Status;
use orion_crds::database::{DatabaseStatus, MigrationSummary, Phase, condition, reason};

/// A change to make with SQL. The outcome of a task counts only for an equal task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlTask {
    /// What to change.
    pub change: SqlChange,
    generation: Option<i64>,
    epoch: Epoch,
}

/// What a [`SqlTask`] changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SqlChange {
    /// Turns the change feed on or off.
    Feed(ChangeFeed),
    /// Applies the ConfigMap's migrations, if they still have this checksum.
    Migrations(String),
}

/// The observed inputs of these plans.
#[derive(Clone, Debug, Default)]
pub struct SqlSeen {
    /// The migrations in the ConfigMap that the spec names, or why they cannot be read.
    pub migrations: Option<Result<MigrationSummary, String>>,
    /// The Database's last task.
    pub attempt: Option<SqlAttempt>,
}

/// The condition that reports a kind of task.
struct Report {
    type_: &'static str,
    pending: &'static str,
    failed: &'static str,
    activity: &'static str,
}

const FEED: Report = Report {
    type_: condition::CHANGE_FEED_APPLIED,
    pending: reason::CHANGE_FEED_PENDING,
    failed: reason::CHANGE_FEED_FAILED,
    activity: "spec.changeFeed is being applied",
};

const MIGRATIONS: Report = Report {
    type_: condition::MIGRATED,
    pending: reason::MIGRATING,
    failed: reason::MIGRATION_FAILED,
    activity: "the migrations are being applied",
};

/// Whether a task is running or about to run, so that the Database needs another reconcile soon.
pub fn awaits_sql(status: &DatabaseStatus) -> bool {
    let has = |reason| {
        status
            .conditions
            .iter()
            .any(|condition| condition.reason == reason)
    };
    has(FEED.pending) || (has(MIGRATIONS.pending) && !has(FEED.failed))
}

impl Planner<'_> {
    pub(super) fn apply_sql(&mut self, actual: &DatabaseInfo) {
        if !is_loaded(self.observed) {
            return;
        }
        let status = self.observed.database.status.as_ref();
        if status.and_then(|status| status.epoch) != i64::try_from(actual.epoch.0).ok() {
            (self.change_feed, self.migrations) = (None, None);
        }
        self.set_change_feed(actual);
        self.migrate(actual);
    }

    fn set_change_feed(&mut self, actual: &DatabaseInfo) {
        let recorded = self.change_feed.take();
        let wanted = self.observed.database.spec.change_feed;
        let (feed, message) = match wanted {
            None => return,
            Some(true) => (ChangeFeed::On, "the change feed is on"),
            Some(false) => (ChangeFeed::Off, "the change feed is off"),
        };
        if recorded == wanted || self.pursue(SqlChange::Feed(feed), &FEED, actual) {
            self.change_feed = wanted;
            self.set_condition(FEED.type_, true, reason::AS_WISHED, message);
        }
    }

    fn migrate(&mut self, actual: &DatabaseInfo) {
        let wanted = match &self.observed.sql.migrations {
            None => {
                self.migrations = None;
                return;
            }
            Some(Err(why)) => return self.report_failed(&MIGRATIONS, why),
            Some(Ok(wanted)) => wanted,
        };
        if self.migrations.take().as_ref() != Some(wanted) {
            if self.change_feed != self.observed.database.spec.change_feed {
                return self.report_pending(&MIGRATIONS, "the migrations wait for spec.changeFeed");
            }
            if !self.pursue(
                SqlChange::Migrations(wanted.checksum.clone()),
                &MIGRATIONS,
                actual,
            ) {
                return;
            }
        }
        self.migrations = Some(wanted.clone());
        let message = format!("all migrations up to {} are applied", wanted.last);
        self.set_condition(MIGRATIONS.type_, true, reason::AS_WISHED, message);
    }

    /// Returns whether the change has been made. If not, reports its state, and starts it when it is due.
    fn pursue(&mut self, change: SqlChange, report: &Report, actual: &DatabaseInfo) -> bool {
        let database = &self.observed.database;
        let task = SqlTask {
            change,
            generation: database.metadata.generation,
            epoch: actual.epoch,
        };
        let attempt = self
            .observed
            .sql
            .attempt
            .as_ref()
            .filter(|attempt| attempt.task == task);
        match attempt.and_then(|attempt| attempt.outcome.as_ref()) {
            Some(SqlOutcome::Done) => return true,
            Some(SqlOutcome::Failed(why)) => {
                self.report_failed(report, &format!("database \"{}\": {why}", actual.name))
            }
            Some(SqlOutcome::Interrupted(why)) => self.report_pending(
                report,
                &format!("{}; the last attempt was interrupted: {why}", report.activity),
            ),
            None => self.report_pending(report, report.activity),
        }
        let is_cleared = database.status.as_ref().is_some_and(|status| match task.change {
            SqlChange::Feed(_) => status.change_feed.is_none(),
            SqlChange::Migrations(_) => status.migrations.is_none() && status.change_feed == self.change_feed,
        });
        if is_cleared && actual.state == DatabaseState::Active && attempt.is_none_or(|attempt| attempt.is_due)
        {
            self.actions.push(DatabaseAction::RunSql(task));
        }
        false
    }

    fn report_failed(&mut self, report: &Report, why: &str) {
        self.hold_back(Phase::Degraded);
        self.set_condition(report.type_, false, report.failed, why);
    }

    /// A Ready database stays Ready while a task runs. Any other becomes Ready only afterwards.
    fn report_pending(&mut self, report: &Report, message: &str) {
        let previous = self
            .observed
            .database
            .status
            .as_ref()
            .and_then(|status| status.phase);
        let (status, phase) = match previous {
            Some(Phase::Ready | Phase::Moving) => (Status::Unknown, Phase::Ready),
            Some(Phase::Degraded | Phase::Unavailable) => (Status::False, Phase::Degraded),
            _ => (Status::False, Phase::Creating),
        };
        self.hold_back(phase);
        self.findings
            .push(Finding::new(report.type_, status, report.pending, message));
    }

    fn hold_back(&mut self, phase: Phase) {
        if self.phase == Phase::Ready {
            self.phase = phase;
        }
    }
}
