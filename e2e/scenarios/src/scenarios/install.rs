//! Scenarios that install and replace the operator, with Helm and with kustomize.

use crate::outcome::MissingCapability;
use crate::stage::{OPERATOR, Stage, until};
use anyhow::{Result, bail, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use std::time::{Duration, Instant};

const DEPLOYMENT: &str = "orion-operator";

pub async fn is_rolled_out(stage: &Stage) -> Result<Duration> {
    let deployments: Api<Deployment> = Api::namespaced(stage.client.clone(), OPERATOR);
    until("the operator runs", Duration::from_secs(60), || async {
        let deployment = deployments.get(DEPLOYMENT).await?;
        let wanted = deployment.spec.as_ref().and_then(|spec| spec.replicas);
        let status = deployment.status.clone().unwrap_or_default();
        let is_done = status.observed_generation == deployment.metadata.generation
            && status.updated_replicas == wanted
            && status.available_replicas == wanted
            && status.replicas == wanted;
        match is_done {
            true => Ok(()),
            false => bail!("{status:?}"),
        }
    })
    .await
}

/// `helm install` and `helm test`, in a namespace with the restricted rules.
pub async fn the_chart_installs(stage: &Stage) -> Result<String> {
    stage.kubectl("apply -f config/default/namespace.yaml")?;
    stage.run(
        "helm",
        &["install", "orion", "charts/orion", "--namespace", OPERATOR],
    )?;
    let took = is_rolled_out(stage).await?;
    stage.run(
        "helm",
        &["test", "orion", "--namespace", OPERATOR, "--timeout", "60s"],
    )?;
    Ok(format!("the operator is there after {:.1} s", took.as_secs_f32()))
}

/// A field of this release, in the definition of the groups: as JSON Pointers have it.
const FIELD: &str =
    "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/auth/properties/keyLifetime";
const DEFINITION: &str = "replicationgroups.orion-db.dev";

async fn has_field(stage: &Stage) -> Result<bool> {
    let definitions: Api<CustomResourceDefinition> = Api::all(stage.client.clone());
    let definition = serde_json::to_value(definitions.get(DEFINITION).await?)?;
    Ok(definition.pointer(FIELD).is_some())
}

/// The group's image and the generations of its StatefulSets, which change well before a pod does.
async fn templates(stage: &Stage) -> Result<String> {
    let image = stage.group().await?.status.and_then(|status| status.image);
    let sets = stage.kubectl(
        "-n data get statefulsets -l orion-db.dev/group=main --no-headers -o custom-columns=N:.metadata.name,G:.metadata.generation",
    )?;
    ensure!(image.is_some() && !sets.is_empty(), "no image or no StatefulSets");
    Ok(format!("{image:?}\n{sets}"))
}

async fn a_label_is_put_back(stage: &Stage) -> Result<()> {
    stage.kubectl("-n data label service main-rw orion-db.dev/group-")?;
    let services: Api<k8s_openapi::api::core::v1::Service> = Api::namespaced(stage.client.clone(), "data");
    until("the new operator works", Duration::from_secs(60), || async {
        let labels = services.get("main-rw").await?.metadata.labels.unwrap_or_default();
        ensure!(labels.contains_key("orion-db.dev/group"), "the label is not back");
        Ok(())
    })
    .await?;
    Ok(())
}

/// Checks, after a new operator has restored a label, that its first reconcile changed no template and no
/// pod.
async fn nothing_changed(stage: &Stage, before: &str, pods: &[(String, String)]) -> Result<()> {
    // A reconcile repairs Services before it writes the status and StatefulSets, so a second repair shows
    // that the first reconcile has ended.
    a_label_is_put_back(stage).await?;
    let templates = templates(stage).await?;
    ensure!(templates == before, "{before} became {templates}");
    ensure!(stage.identities().await? == pods, "pods were made anew");
    Ok(())
}

/// A new release of the operator brings the kinds up to itself, which Helm does not, and has a new default
/// image; groups that are there keep theirs.
pub async fn another_operator_restarts_nothing(stage: &Stage) -> Result<String> {
    let before = stage.identities().await?;
    // Only a group that names no image could be given the new default.
    stage.kubectl(r#"-n data patch rg main --type=merge -p {"spec":{"image":null}}"#)?;
    stage
        .group_is_ready(before.len(), Duration::from_secs(60))
        .await?;
    let templates_before = templates(stage).await?;
    // As a chart of before had installed them.
    let older = format!(r#"[{{"op":"remove","path":"{FIELD}"}}]"#);
    stage.run(
        "kubectl",
        &["patch", "crd", DEFINITION, "--type=json", "-p", &older],
    )?;
    ensure!(!has_field(stage).await?, "the kinds are not older");
    let arguments =
        "upgrade orion charts/orion --reuse-values --set image.tag=next,nodeImage.tag=later --namespace";
    let arguments: Vec<&str> = arguments.split(' ').chain([OPERATOR]).collect();
    let began = Instant::now();
    stage.run("helm", &arguments)?;
    ensure!(has_field(stage).await?, "the kinds are still those of before");
    let left = stage.kubectl("-n orion-system get jobs,serviceaccounts -o name")?;
    ensure!(!left.contains("-crds"), "the upgrade's Job left {left}");
    is_rolled_out(stage).await?;
    // A change that only the new one can have carried out.
    a_label_is_put_back(stage).await?;
    let took = began.elapsed().as_secs_f32();
    nothing_changed(stage, &templates_before, &before).await?;
    Ok(format!(
        "the new operator put a label back {took:.1} s after it was asked for, and no pod changed"
    ))
}

/// Helm's objects go, kustomize's come; groups and their nodes stay as they are.
pub async fn kustomize_takes_over_from_the_chart(stage: &Stage) -> Result<String> {
    let (before, templates_before) = (stage.identities().await?, templates(stage).await?);
    // Its pods may outlive their role by a moment.
    if stage.machines.is_some() {
        the_operator_was_refused_nothing(stage).await?;
    }
    stage.run("helm", &["uninstall", "orion", "--namespace", OPERATOR, "--wait"])?;
    stage.kubectl("apply --server-side --force-conflicts -k config/default")?;
    is_rolled_out(stage).await?;
    if let Some(machines) = &stage.machines {
        machines.expect_refusals()?;
    }
    a_label_is_put_back(stage).await?;
    nothing_changed(stage, &templates_before, &before).await?;
    stage
        .group_is_ready(before.len(), Duration::from_secs(60))
        .await?;
    Ok("no pod changed".into())
}

/// Checks after all scenarios that the operator's role allowed every request.
pub async fn the_operator_was_refused_nothing(stage: &Stage) -> Result<String> {
    let machines = stage
        .machines
        .as_ref()
        .ok_or(MissingCapability("an audit log to read"))?;
    let refused = machines.refused()?;
    ensure!(
        refused.is_empty(),
        "the operator's role denied these requests: {refused:?}"
    );
    Ok("no request was Forbidden".into())
}
