//! An upgrade from the last release, which `e2e/previous` builds, with its own chart.

use super::install::is_rolled_out;
use crate::load::Load;
use crate::outcome::MissingCapability;
use crate::sample::{Sample, WITHIN};
use crate::stage::{OPERATOR, Stage, until};
use anyhow::{Result, ensure};

const NAMESPACE: &str = "upgrade";
const CRDS: &str = "replicationgroups.orion-db.dev databases.orion-db.dev placementmoves.orion-db.dev \
                    fleets.orion-db.dev migrationrollouts.orion-db.dev";

/// The group is encrypted, so a pod that either operator rendered without its key would not start.
pub async fn the_last_release_is_upgraded_and_rolled_back_under_load(stage: &Stage) -> Result<String> {
    let source = std::env::var("ORION_E2E_PREVIOUS").map_err(|_| MissingCapability("the last release"))?;
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    remove_remains(stage)?;
    helm(
        stage,
        &format!("install orion {source}/charts/orion --set image.tag=previous,nodeImage.tag=previous"),
    )
    .await?;
    stage.start_store()?;
    let key = "A".repeat(43) + "=";
    let manifest = include_str!("../../manifests/group.yaml")
        .replace(": data\n", &format!(": {NAMESPACE}\n"))
        .replace("ledger", "appdb")
        .replace("bucket/main", "bucket/upgrade")
        .replace("stringData:\n", &format!("stringData:\n  key: {key}\n"))
        .replace(
            "  allowedNamespaces:",
            "  encryption: {keySecret: {name: bucket, key: key}}\n  allowedNamespaces:",
        );
    stage.apply_text(&manifest)?;
    sample.kubectl("wait --for=condition=Ready rg/main db/appdb --timeout=120s")?;
    sample.has("rg main", ".status.formatVersion", "7").await?;
    sample.is_reachable("main").await?;
    let load = Load::start(sample.client("main").await?).await?;

    let upgrade = "upgrade orion charts/orion --reuse-values --set image.tag=0.3.0,nodeImage.tag=0.3.0";
    change_operator(sample, upgrade).await?;
    // In one step, because the old nodes are at their highest level already.
    sample.roll(
        "main",
        r#"{"image":"orion:0.3.0","update":{"finalize":"Manual"}}"#,
    )?;
    sample.has("rg main", ".status.formatVersion", "7").await?;
    sample.roll("main", r#"{"image":"orion:previous"}"#)?;
    change_operator(sample, "rollback orion 1").await?;
    // The older operator renders a pod again.
    let pods = sample.pod_uids("main")?;
    sample.kubectl("annotate rg main orion-db.dev/restart=once")?;
    until("all pods are new", WITHIN, || async {
        let now = sample.pod_uids("main")?;
        ensure!(
            now.len() == 3 && now.iter().all(|uid| !pods.contains(uid)),
            "{now:?}"
        );
        Ok(())
    })
    .await?;
    sample.has("rg main", ".status.phase", "Ready").await?;

    change_operator(sample, upgrade).await?;
    sample.roll(
        "main",
        r#"{"image":"orion:0.3.0","update":{"finalize":"Automatic"}}"#,
    )?;
    sample.has("rg main", ".status.formatVersion", "8").await?;
    let seen = load.end().await?;
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());
    Ok(format!("three changes of the operator and four rolls; {seen}"))
}

/// Removes the CRDs that a release has left, and the group that no operator looks after.
fn remove_remains(stage: &Stage) -> Result<()> {
    stage.kubectl("apply -f config/default/namespace.yaml")?;
    if stage.kubectl(&format!("-n {OPERATOR} get rg main")).is_ok() {
        stage.kubectl(&format!(
            r#"-n {OPERATOR} patch rg main --type=merge -p {{"metadata":{{"finalizers":null}}}}"#
        ))?;
    }
    stage
        .kubectl(&format!("delete crd {CRDS} --ignore-not-found --timeout=60s"))
        .map(drop)
}

async fn helm(stage: &Stage, line: &str) -> Result<()> {
    stage.run(
        "helm",
        &Vec::from_iter(line.split(' ').chain(["--namespace", OPERATOR])),
    )?;
    is_rolled_out(stage).await.map(drop)
}

/// Checks that the other operator reconciles the group and restarts no pod.
async fn change_operator(sample: &Sample<'_>, line: &str) -> Result<()> {
    let templates = "get statefulsets -o jsonpath={.items[*].metadata.annotations.orion-db\\.dev/template}";
    let before = (sample.pod_uids("main")?, sample.kubectl(templates)?);
    helm(sample.stage, line).await?;
    // A reconcile repairs Services first, so a second repair shows that the first reconcile has ended.
    for _ in 0..2 {
        sample.kubectl("label service main-rw orion-db.dev/group-")?;
        sample
            .has("service main-rw", ".metadata.labels.orion-db\\.dev/group", "main")
            .await?;
    }
    let after = (sample.pod_uids("main")?, sample.kubectl(templates)?);
    ensure!(
        !before.1.is_empty() && after == before,
        "helm {line}: {before:?} became {after:?}"
    );
    Ok(())
}
