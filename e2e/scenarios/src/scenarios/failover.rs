//! A group with automatic failover loses all its pods and volumes while an application writes to it.

use crate::sample::{Sample, WITHIN, reason_of};
use crate::stage::{Stage, until};
use anyhow::{Result, ensure};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::time::{Duration, Instant};

const NAMESPACE: &str = "failover";

/// The sample `failover`. It needs only the operator.
pub async fn an_application_outlasts_the_loss_of_its_group(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    stage.start_store()?;
    stage.kubectl("apply -k e2e/scenarios/manifests/failover")?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=120s")?;
    for group in ["main", "eu"] {
        sample.is_reachable(group).await?;
    }
    sample.create_tables("main").await?;
    stage.apply("failover/writer")?;
    writes_in(sample, "main").await?;
    sample.kubectl("wait --for=condition=FailoverReady rg/main --timeout=60s")?;
    sample.kubectl("wait --for=condition=StandbysFresh db/appdb --timeout=60s")?;
    let (url, token) = (sample.secret("LIBSQL_URL").await?, sample.secret("token").await?);
    let acknowledged = sample.count("main", "true").await?;

    let lost = Instant::now();
    sample.kubectl("delete pvc,pod -l orion-db.dev/group=main --wait=false --grace-period=0 --force")?;
    sample.is_served_by("eu").await?;
    let followed = lost.elapsed().as_secs_f32();
    // An application that does not reload its Secret still has this token.
    let client = Client::new(&format!("{}/appdb/", sample.url_of("eu")?), Some(&token))?;
    client
        .execute(Statement::new("DELETE FROM stop"), &SqlOptions::default())
        .await?;
    let kept = sample
        .count("eu", &format!("rowid <= {acknowledged} AND number = rowid - 1"))
        .await?;
    ensure!(kept == acknowledged, "{kept} of {acknowledged} rows are left");
    writes_in(sample, "eu").await?;
    ensure!(
        sample.secret("LIBSQL_URL").await? == url,
        "the URL in the Secret has changed"
    );

    sample
        .has("rg main", &reason_of("TakenOver"), "Restarted")
        .await?;
    sample.has("rg main", ".status.phase", "Ready").await?;
    let back = lost.elapsed().as_secs_f32();
    sample.has("rg main", ".status.databases.total", "0").await?;
    sample.has("db appdb", ".status.phase", "Ready").await?;
    writes_in(sample, "eu").await?;
    let until = sample.field("rg main", ".status.takeover.completeUntil")?;
    stage.delete_namespace(NAMESPACE, "--timeout=120s").await?;
    Ok(format!(
        "the Service led to eu after {followed:.1} s, with all writes before {until}; main was Ready again after {back:.1} s"
    ))
}

/// Waits until the application has written 40 more rows in this group.
pub(super) async fn writes_in(sample: &Sample<'_>, group: &str) -> Result<Duration> {
    sample.is_served_by(group).await?;
    let before = sample.count(group, "true").await?;
    until("the application writes", WITHIN, || async {
        let has_written = sample.count(group, "true").await? >= before + 40;
        ensure!(
            has_written,
            "it has not written 40 rows: {}",
            sample.kubectl("logs writer --tail=5")?
        );
        Ok(())
    })
    .await
}
