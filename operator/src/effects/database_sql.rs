//! Observes and runs a Database's [`SqlTask`]s: its change feed and its migrations.

use super::Error;
use super::database::Reconciler;
use crate::cache::{ObjectKey, version};
use http::HeaderValue;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt};
use orion_api::client::Client;
use orion_crds::database::{Access, MigrationSummary};
use orion_migrate::Runner;
use orion_plan::{SqlChange, SqlOutcome, SqlTask, migrations_config_map, read_migrations};
use std::time::{Duration, Instant};

/// LIMIT: how long a task may occupy a reconcile. The next attempt continues with the remaining files.
const RUN: Duration = Duration::from_secs(120);

/// A reply has a result for each statement of a file.
const REPLY_BYTES_MAX: usize = 16 << 20;

impl Reconciler<'_> {
    pub(super) async fn see_sql(&mut self) -> Result<(), Error> {
        self.observed.sql.attempt = self.shared.kept.sql_attempts.seen(self.database, Instant::now());
        if let Some(name) = migrations_config_map(self.database) {
            let missing = || Err(format!("ConfigMap {name} does not exist"));
            self.observed.sql.migrations = Some(self.summary().await?.unwrap_or_else(missing));
        }
        Ok(())
    }

    /// Only a name that the watch has seen is requested, so an invalid one never goes into a URL.
    async fn summary(&self) -> Result<Option<Result<MigrationSummary, String>>, Error> {
        let (key, summaries) = (self.config_map_key(), &self.shared.kept.migration_summaries);
        let Some(entry) = self.shared.caches.config_maps.entry(&key) else {
            return Ok(None);
        };
        if let Some(known) = summaries.get(&key.to_string(), entry.version) {
            return Ok(Some(known));
        }
        let found = self.config_map().await?;
        Ok(found.map(|found| summaries.insert(key.to_string(), version(&found.metadata), found)))
    }

    fn config_map_key(&self) -> ObjectKey {
        let name = migrations_config_map(self.database).unwrap_or_default();
        ObjectKey::new(&self.database.namespace().unwrap_or_default(), name)
    }

    async fn config_map(&self) -> Result<Option<ConfigMap>, Error> {
        let key = self.config_map_key();
        Ok(Api::namespaced(self.shared.client.clone(), &key.namespace)
            .get_opt(&key.name)
            .await?)
    }

    /// Runs the task, unless too many tasks and initial scripts are running.
    pub(super) async fn run_sql(&mut self, task: &SqlTask) -> Result<(), Error> {
        let kept = &self.shared.kept;
        let Some(_place) = kept.scripts.enter(self.database.namespace().unwrap_or_default()) else {
            return Ok(());
        };
        self.shared.writes.next()?;
        if kept.sql_attempts.begin(self.database, task, Instant::now()) {
            let outcome = self
                .make_change(&task.change)
                .await
                .err()
                .unwrap_or(SqlOutcome::Done);
            kept.sql_attempts.end(self.database, outcome, Instant::now());
        }
        self.observed.sql.attempt = kept.sql_attempts.seen(self.database, Instant::now());
        Ok(())
    }

    async fn make_change(&self, change: &SqlChange) -> Result<(), SqlOutcome> {
        let client = self.sql_client().await?;
        match change {
            SqlChange::Feed(feed) => Ok(client.set_change_feed(*feed).await?),
            SqlChange::Migrations(checksum) => {
                let migrations = read_migrations(
                    self.config_map().await.map_err(SqlOutcome::interrupted)?,
                    checksum,
                )?;
                let mut runner = Runner::new(&client, &migrations);
                let result = tokio::time::timeout(RUN, runner.run()).await;
                let limit = RUN.as_secs();
                match result {
                    Ok(result) => Ok(result?),
                    // Prompt retries of such a file would hold the write lock most of the time.
                    Err(_) if runner.applied().is_empty() => Err(SqlOutcome::Failed(format!(
                        "no file was completed within {limit} s; apply a longer one with `orion db migrate`"
                    ))),
                    Err(_) => Err(SqlOutcome::interrupted(format!("it took more than {limit} s"))),
                }
            }
        }
    }

    /// INVARIANT: a tenant's SQL runs with the token of its own database, not with the operator's admin
    /// token. Tested by `the_feed_and_the_migrations_follow_the_spec_and_the_config_map`.
    async fn sql_client(&self) -> Result<Client, SqlOutcome> {
        let (Some(node), Some(group), Some(actual)) = (&self.node, &self.group, self.actual()) else {
            return Err(SqlOutcome::interrupted("the group has no ready node"));
        };
        // The token names the id too, but a group may require no tokens.
        if node.get_database(&actual.name).await?.id != actual.id {
            return Err(SqlOutcome::interrupted(
                "the name now belongs to another database",
            ));
        }
        let token = self.token(group, actual, Access::ReadWrite);
        let header = HeaderValue::try_from(format!("Bearer {token}")).map_err(SqlOutcome::interrupted)?;
        let client = node.with_authorization((!token.is_empty()).then_some(header));
        Ok(client
            .with_database(actual.name.as_str())
            .within(RUN)
            .taking(REPLY_BYTES_MAX))
    }
}
