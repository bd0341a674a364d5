//! A group stops together with its object store while an application writes to it, and returns later.

use super::failover::writes_in;
use super::moves::apply_move;
use crate::sample::{Sample, reason_of};
use crate::stage::Stage;
use anyhow::{Context, Result, ensure};
use std::time::Instant;

const NAMESPACE: &str = "two-clouds";

/// The sample `two-clouds`. It needs only the operator.
pub async fn an_application_outlasts_the_loss_of_its_cloud_and_fails_back(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    start(sample).await?;
    let members = sample.kubectl("get statefulset -l orion-db.dev/group=main -o name")?;
    // The operator must not start the pods again.
    sample.kubectl("annotate rg main orion-db.dev/paused=true")?;
    sample
        .run("main", "CREATE TABLE last AS SELECT count(*) FROM written")
        .await?;
    let lost = Instant::now();
    sample.kubectl(&format!("scale --replicas=0 {members}"))?;
    sample.kubectl("delete pod -l orion-db.dev/group=main --wait=false --grace-period=0 --force")?;
    stage.kubectl("-n store-main scale --replicas=0 statefulset/s3")?;
    sample.is_served_by("dr").await?;
    let followed = lost.elapsed().as_secs_f32();
    writes_in(sample, "dr").await?;
    ensure!(
        sample.count("dr", "rowid = (SELECT * FROM last)").await? == 1,
        "rows are lost"
    );
    sample.has("rg main", &reason_of("TakenOver"), "Replaced").await?;

    stage.kubectl("-n store-main scale --replicas=1 statefulset/s3")?;
    sample.kubectl("annotate rg main orion-db.dev/paused-")?;
    let pause = fail_back(sample).await?;

    sample.patch("rg dr", r#"{"failover":{"remoteStandby":null}}"#)?;
    sample.has("rg dr", ".status.remoteStandby", "").await?;
    stage
        .delete_namespace(NAMESPACE, "store-main store-dr --timeout=120s")
        .await?;
    Ok(format!(
        "the Service led to dr after {followed:.1} s; the move back paused writes for {pause}"
    ))
}

async fn start(sample: &Sample<'_>) -> Result<()> {
    let stage = sample.stage;
    for namespace in ["store", "store-main", "store-dr"] {
        apply_in(
            stage,
            include_str!("../../manifests/store.yaml"),
            ["store", namespace],
        )?;
        stage.kubectl(&format!(
            "-n {namespace} rollout status statefulset/s3 --timeout=60s"
        ))?;
    }
    stage.kubectl("apply -k e2e/scenarios/manifests/two-clouds")?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/dr db/appdb --timeout=120s")?;
    for group in ["main", "dr"] {
        sample.is_reachable(group).await?;
    }
    is_protected(sample).await?;
    sample.create_tables("main").await?;
    apply_in(
        stage,
        include_str!("../../manifests/failover/writer.yaml"),
        ["failover", NAMESPACE],
    )?;
    writes_in(sample, "main").await.map(drop)
}

/// Follows the manual's steps. Returns the pause of the move.
async fn fail_back(sample: &Sample<'_>) -> Result<String> {
    sample.patch("rg dr", r#"{"failover":{"remoteStandby":{"name":"main"}}}"#)?;
    sample
        .has("rg dr", &reason_of("FailoverReady"), "Replaced")
        .await?;
    let advice = sample.field("rg main", r#".status.conditions[?(@.type=="TakenOver")].message"#)?;
    let annotation = advice
        .split(' ')
        .find(|word| word.starts_with("orion-db.dev/discard="));
    sample.kubectl(&format!(
        "annotate rg main {}",
        annotation.context(advice.clone())?
    ))?;
    sample
        .has("rg dr", &reason_of("FailoverReady"), "AsWished")
        .await?;
    is_protected(sample).await?;
    let rows = sample.count("dr", "true").await?;
    let pause = apply_move(sample, "back", "main").await?;
    writes_in(sample, "main").await?;
    ensure!(
        sample.count("main", &format!("rowid <= {rows}")).await? == rows,
        "rows are lost"
    );
    is_protected(sample).await?;
    Ok(pause)
}

async fn is_protected(sample: &Sample<'_>) -> Result<()> {
    sample
        .has("rg main", &reason_of("FailoverReady"), "AsWished")
        .await?;
    sample
        .has("db appdb", &reason_of("StandbysFresh"), "AsWished")
        .await
        .map(drop)
}

/// Applies a manifest in another namespace than its own.
fn apply_in(stage: &Stage, manifest: &str, [own, other]: [&str; 2]) -> Result<()> {
    stage.apply_text(&manifest.replace(&format!(": {own}\n"), &format!(": {other}\n")))
}
