//! Observes and runs a Database's [`SqlTask`]s: its change feed and its migrations.

use super::database::Reconciler;
use super::{Error, Shared};
use crate::cache::{ObjectKey, version};
use futures::future::BoxFuture;
use http::HeaderValue;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt};
use orion_api::client::Client;
use orion_crds::Database;
use orion_crds::database::{Access, MigrationSummary};
use orion_migrate::Runner;
use orion_plan::{SqlAttempts, SqlChange, SqlOutcome, SqlTask, migrations_config_map, read_migrations};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// LIMIT: how long a task may occupy a reconcile. It then goes on in the background.
const AWAITED: Duration = Duration::from_secs(10);

/// A reply has a result for each statement of a file.
const REPLY_BYTES_MAX: usize = 16 << 20;

/// Records the outcome of an attempt when it is dropped.
struct End(Arc<SqlAttempts>, Database, SqlOutcome);

impl End {
    fn set(&mut self, outcome: SqlOutcome) {
        self.2 = outcome;
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.0.end(&self.1, self.2.clone(), Instant::now());
    }
}

/// The migrations of a ConfigMap. Only a name that the watch has seen is requested, so an invalid one never
/// goes into a URL.
pub(super) async fn summary(
    shared: &Shared,
    key: &ObjectKey,
) -> Result<Result<MigrationSummary, String>, Error> {
    let missing = || Err(format!("ConfigMap {} does not exist", key.name));
    let summaries = &shared.kept.migration_summaries;
    let Some(entry) = shared.caches.config_maps.entry(key) else {
        return Ok(missing());
    };
    if let Some(known) = summaries.get(&key.to_string(), entry.version) {
        return Ok(known);
    }
    let found = config_map(shared, key).await?;
    Ok(found.map_or_else(missing, |found| {
        summaries.insert(key.to_string(), version(&found.metadata), found)
    }))
}

pub(super) async fn config_map(shared: &Shared, key: &ObjectKey) -> Result<Option<ConfigMap>, Error> {
    Ok(Api::namespaced(shared.client.clone(), &key.namespace)
        .get_opt(&key.name)
        .await?)
}

impl Reconciler<'_> {
    pub(super) async fn see_sql(&mut self) -> Result<(), Error> {
        self.observed.sql.attempt = self.shared.kept.sql_attempts.seen(self.database, Instant::now());
        if migrations_config_map(self.database).is_some() {
            self.observed.sql.migrations = Some(summary(self.shared, &self.config_map_key()).await?);
        }
        Ok(())
    }

    fn config_map_key(&self) -> ObjectKey {
        let name = migrations_config_map(self.database).unwrap_or_default();
        ObjectKey::new(&self.database.namespace().unwrap_or_default(), name)
    }

    /// Runs the task, unless too many tasks and initial scripts are running.
    pub(super) async fn run_sql(&mut self, task: &SqlTask) -> Result<(), Error> {
        let kept = &self.shared.kept;
        let Some(place) = kept.scripts.enter(self.database.namespace().unwrap_or_default()) else {
            return Ok(());
        };
        self.shared.writes.next()?;
        if kept.sql_attempts.begin(self.database, task, Instant::now()) {
            let (attempts, database) = (Arc::clone(&kept.sql_attempts), self.database.clone());
            // The record ends with the task, also if this reconcile is dropped before the task starts.
            let mut end = End(
                attempts,
                database,
                SqlOutcome::interrupted("the attempt was abandoned"),
            );
            let change = self.prepare_change(&task.change).await;
            let running = tokio::spawn(async move {
                let _place = place;
                let made = async { change?.await };
                end.set(made.await.err().unwrap_or(SqlOutcome::Done));
            });
            drop(tokio::time::timeout(AWAITED, running).await);
        }
        self.observed.sql.attempt = kept.sql_attempts.seen(self.database, Instant::now());
        Ok(())
    }

    /// Returns the work of a change, which needs nothing of this reconcile.
    async fn prepare_change(
        &self,
        change: &SqlChange,
    ) -> Result<BoxFuture<'static, Result<(), SqlOutcome>>, SqlOutcome> {
        let client = self.sql_client().await?;
        Ok(match change {
            &SqlChange::Feed(feed) => Box::pin(async move { Ok(client.set_change_feed(feed).await?) }),
            SqlChange::Migrations(checksum) => {
                let config_map = config_map(self.shared, &self.config_map_key())
                    .await
                    .map_err(SqlOutcome::interrupted)?;
                let (migrations, client) = (read_migrations(config_map, checksum)?, client.without_timeout());
                Box::pin(async move { Ok(Runner::new(&client, &migrations).run().await?) })
            }
        })
    }

    /// INVARIANT: a tenant's SQL runs with the token of its own database, not with the operator's admin
    /// token, which only lifts its limits. Tested by
    /// `the_feed_and_the_migrations_follow_the_spec_and_the_config_map`.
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
        let token = self.token(group, actual, Access::ReadWrite, &[]);
        let header = HeaderValue::try_from(format!("Bearer {token}")).map_err(SqlOutcome::interrupted)?;
        let client = node.with_authorization((!token.is_empty()).then_some(header));
        Ok(client
            .with_database(actual.name.as_str())
            .within(Duration::from_secs(120))
            .vouched_for_by(node)
            .taking(REPLY_BYTES_MAX))
    }
}
