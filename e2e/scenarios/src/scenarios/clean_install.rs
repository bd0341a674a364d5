//! Scenarios that install Orion into a cluster without any of its objects or CRDs.

use crate::stage::{OPERATOR, Stage};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;

/// Removes what kustomize installed. Groups go first: their finalizers need the operator.
fn uninstall(stage: &Stage) -> Result<()> {
    stage.unprotect("demo")?;
    stage.kubectl("delete db --all -A --timeout=120s")?;
    stage.kubectl("delete rg --all -A --timeout=120s")?;
    stage.kubectl("delete -k config/default --timeout=120s")?;
    let left = stage.kubectl("get crd,clusterroles,clusterrolebindings -o name")?;
    let left: Vec<&str> = left.lines().filter(|name| name.contains("orion")).collect();
    ensure!(left.is_empty(), "left behind: {left:?}");
    Ok(())
}

fn give_bucket(stage: &Stage, namespace: &str) -> Result<()> {
    let keys = "--from-literal=AWS_ACCESS_KEY_ID=key-id --from-literal=AWS_SECRET_ACCESS_KEY=secret";
    stage
        .kubectl(&format!("-n {namespace} create secret generic bucket {keys}"))
        .map(drop)
}

/// `config/default`, and the sample `three-zones` with the bucket that there is here.
pub async fn kustomize_alone_runs_a_group_in_three_zones(stage: &Stage) -> Result<String> {
    uninstall(stage)?;
    stage.kubectl("apply --server-side -k config/default")?;
    stage.kubectl("wait --for=condition=Established crd --all --timeout=60s")?;
    stage.kubectl("apply -k e2e/scenarios/manifests/zones")?;
    give_bucket(stage, "demo")?;
    stage.kubectl("-n demo wait --for=condition=Ready rg/main db/appdb --timeout=120s")?;
    let machines = stage.kubectl("-n demo get pods -o jsonpath={.items[*].spec.nodeName}")?;
    let zone = r"jsonpath={..labels.topology\.kubernetes\.io/zone}";
    let zones = stage.kubectl(&format!("get nodes {machines} -o {zone}"))?;
    let different: BTreeSet<&str> = zones.split_whitespace().collect();
    ensure!(different.len() == 3, "members are in {zones:?}");
    Ok(format!("members in {zones}"))
}

/// Kinds, operator and a group by one `helm install`; the group outlives the release.
pub async fn the_chart_brings_a_group_along(stage: &Stage) -> Result<String> {
    uninstall(stage)?;
    stage.kubectl("apply -f config/default/namespace.yaml")?;
    give_bucket(stage, OPERATOR)?;
    let values = "e2e/scenarios/manifests/values.yaml";
    stage.run(
        "helm",
        &["install", "orion", "charts/orion", "-n", OPERATOR, "-f", values],
    )?;
    stage.kubectl(&format!(
        "-n {OPERATOR} wait --for=condition=Ready rg/main --timeout=120s"
    ))?;
    stage.run("helm", &["uninstall", "orion", "-n", OPERATOR, "--wait"])?;
    let reconcile = format!("-n {OPERATOR} get rg/main pod/main-a-0-0 -o jsonpath={{..deletionTimestamp}}");
    ensure!(
        stage.kubectl(&reconcile)?.is_empty(),
        "the group goes with the release"
    );
    Ok("ready, and still there after `helm uninstall`".into())
}
