//! Scenarios that add, remove and restart members under load.

use crate::load::Load;
use crate::outcome::MissingCapability;
use crate::stage::{DATA, Stage, until};
use anyhow::{Result, ensure};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use std::time::{Duration, Instant};

/// A change of the members, or a roll of three.
const CHANGE: Duration = Duration::from_secs(120);

pub(super) async fn scale(stage: &Stage, replicas: u32) -> Result<()> {
    let change = format!(r#"[{{"op":"replace","path":"/spec/memberSets/0/replicas","value":{replicas}}}]"#);
    let arguments = ["-n", DATA, "patch", "rg", "main", "--type=json", "-p", &change];
    stage.run("kubectl", &arguments).map(drop)
}

/// 3 → 5 → 3 → 1 → 3, under load.
pub async fn the_group_scales_up_and_down(stage: &Stage) -> Result<String> {
    let load = Load::start(stage.database("ledger").await?).await?;
    let mut took = Vec::new();
    for replicas in [5, 3, 1, 3] {
        scale(stage, replicas).await?;
        let time = stage.group_is_ready(replicas as usize, CHANGE).await?;
        took.push(format!("{replicas} after {:.1} s", time.as_secs_f32()));
    }
    let seen = load.end().await?;
    Ok(format!("{}; {seen}", took.join(", ")))
}

/// Larger disks, while the same pods use them.
pub async fn disks_grow_while_they_are_used(stage: &Stage) -> Result<String> {
    let grows = stage.kubectl("get storageclass -o jsonpath={.items[*].allowVolumeExpansion}")?;
    if !grows.contains("true") {
        return Err(MissingCapability("a storage class that lets disks grow").into());
    }
    let before = stage.identities().await?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let change = r#"[{"op":"replace","path":"/spec/memberSets/0/storage/size","value":"2Gi"}]"#;
    let arguments = ["-n", DATA, "patch", "rg", "main", "--type=json", "-p", change];
    stage.run("kubectl", &arguments)?;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(stage.client.clone(), DATA);
    let took = until("all disks have grown", CHANGE, || async {
        for (pod, _) in &before {
            let status = claims
                .get(&format!("data-{pod}"))
                .await?
                .status
                .unwrap_or_default();
            let size = status
                .capacity
                .as_ref()
                .and_then(|capacity| capacity.get("storage"));
            ensure!(size.is_some_and(|size| size.0 == "2Gi"), "{pod}: {size:?}");
        }
        Ok(())
    })
    .await?;
    let sets: Api<StatefulSet> = Api::namespaced(stage.client.clone(), DATA);
    until("the StatefulSets have come anew", CHANGE, || async {
        for (pod, _) in &before {
            let set = sets.get(pod.strip_suffix("-0").unwrap_or(pod)).await?;
            let set = serde_json::to_value(set)?;
            let size = &set["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"];
            ensure!(size == "2Gi", "{pod}: {size}");
        }
        Ok(())
    })
    .await?;
    stage.group_is_ready(before.len(), CHANGE).await?;
    let seen = load.end().await?;
    ensure!(seen.is_smooth(), "{seen}");
    ensure!(stage.identities().await? == before, "pods were made anew");
    Ok(format!("grown after {:.1} s; {seen}", took.as_secs_f32()))
}

/// Another image, one pod after the other, under load.
pub async fn a_roll_fails_no_request(stage: &Stage) -> Result<String> {
    let before = stage.identities().await?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let began = Instant::now();
    stage.kubectl(r#"-n data patch rg main --type=merge -p {"spec":{"image":"orion:next"}}"#)?;
    stage.group_is_ready(before.len(), CHANGE).await?;
    let took = began.elapsed();
    let seen = load.end().await?;
    let after = stage.identities().await?;
    let is_new = |(old, new): (&(String, String), &(String, String))| old.0 == new.0 && old.1 != new.1;
    ensure!(
        before.iter().zip(&after).all(is_new),
        "not all pods are new: {before:?} {after:?}"
    );
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());
    // How long writes waited is a figure (docs/operate/benchmarks.md), and differs between machines.
    Ok(format!(
        "{} pods in {:.1} s; {seen}",
        after.len(),
        took.as_secs_f32()
    ))
}
