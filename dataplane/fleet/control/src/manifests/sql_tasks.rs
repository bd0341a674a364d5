//! Observes and runs a Database's [`SqlTask`]s: its change feed and its migrations.
//!
//! A task runs in the background, so that the reconciles of other objects do not wait for it.

use super::{Manifests, Reconciler};
use crate::executors::Local;
use orion_api::admin::Database as DatabaseInfo;
use orion_api::hrana::{Request, Statement};
use orion_crds::Database;
use orion_migrate::Runner;
use orion_plan::{SqlChange, SqlOutcome, SqlSeen, SqlTask, migrations_config_map, read_migrations};
use orion_session::Sessions;
use std::sync::Arc;
use std::time::Instant;

/// LIMIT: the number of tasks that a node runs at a time.
pub(super) const RUNNING_MAX: usize = 8;

impl Reconciler {
    pub(super) fn see_sql(&self, database: &Database) -> SqlSeen {
        SqlSeen {
            migrations: migrations_config_map(database).map(|name| self.manifests.migration_summary(name)),
            attempt: self.manifests.sql_attempts.seen(database, Instant::now()),
        }
    }

    /// Starts the task if there is a free slot. The end of any task wakes the Databases that wait for one.
    pub(super) fn start_sql(&self, database: &Database, actual: &DatabaseInfo, task: SqlTask) {
        let Ok(slot) = Arc::clone(&self.manifests.sql_slots).try_acquire_owned() else {
            return;
        };
        if !self.manifests.sql_attempts.begin(database, &task, Instant::now()) {
            return;
        }
        let (manifests, scripts) = (Arc::clone(&self.manifests), Arc::clone(&self.scripts));
        let (database, actual, sessions) = (database.clone(), actual.clone(), Arc::clone(&self.sessions));
        self.scripts.tasks.spawn(async move {
            let result = manifests
                .make_change(&sessions, &database, &actual, &task.change)
                .await;
            manifests.sql_attempts.end(
                &database,
                result.err().unwrap_or(SqlOutcome::Done),
                Instant::now(),
            );
            drop(slot);
            scripts.ended.notify_waiters();
        });
    }
}

impl Manifests {
    async fn make_change(
        &self,
        sessions: &Sessions,
        database: &Database,
        actual: &DatabaseInfo,
        change: &SqlChange,
    ) -> Result<(), SqlOutcome> {
        let target = self
            .node
            .databases
            .find(actual.name.as_str())
            .map_err(SqlOutcome::interrupted)?;
        if target.id() != actual.id {
            return Err(SqlOutcome::interrupted(
                "the name now belongs to another database",
            ));
        }
        let local = Local { sessions, target };
        match change {
            SqlChange::Feed(feed) => Ok(local
                .run(Request::Execute(Statement::new(feed.pragma())))
                .await
                .map(drop)?),
            SqlChange::Migrations(checksum) => {
                let config_map = self
                    .config_map(migrations_config_map(database).unwrap_or_default())
                    .await;
                let migrations = read_migrations(config_map.map_err(SqlOutcome::interrupted)?, checksum)?;
                Ok(Runner::new(&local, &migrations).run().await?)
            }
        }
    }
}
