//! A database moves between two groups while an application writes to it. The application is a pod with a
//! libSQL client, which reads its Secret once and never retries a request.

use crate::stage::{Stage, until};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::PostParams;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_crds::PlacementMove;
use std::time::Duration;

const NAMESPACE: &str = "moves";

const WITHIN: Duration = Duration::from_secs(120);

/// The sample `two-groups`, and its PlacementMove.
pub async fn a_database_moves_and_no_request_fails(stage: &Stage) -> Result<String> {
    stage.kubectl("apply -k e2e/scenarios/manifests/moves")?;
    kubectl(
        stage,
        "wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=120s",
    )?;
    for group in ["main", "eu"] {
        is_reachable(stage, group).await?;
    }
    let url = secret(stage, "LIBSQL_URL").await?;
    start_writer(stage, "main").await?;
    let pause = apply_move(stage, "appdb-to-eu", "eu").await?;
    writes_in(stage, "eu").await?;
    let summary = stop_writer(stage, "eu").await?;

    ensure!(
        secret(stage, "LIBSQL_URL").await? == url,
        "the URL in the Secret has changed"
    );
    until("the Events tell the story", WITHIN, || async {
        let events = kubectl(stage, "events --for placementmove/appdb-to-eu")?;
        let reasons = ["MovePlanned", "MoveFenced", "MoveSwitching", "MoveCompleted"];
        ensure!(reasons.iter().all(|reason| events.contains(reason)), "{events}");
        Ok(())
    })
    .await?;
    Ok(format!("pause {pause}; {summary}"))
}

/// One application outlasts a PlacementMove, a change of `groupRef`, a drain, and the deletion of the drained
/// group. It follows the scenario above, which leaves the database in `eu`.
pub async fn an_application_outlasts_moves_a_drain_and_its_group(stage: &Stage) -> Result<String> {
    start_writer(stage, "eu").await?;
    apply_move(stage, "appdb-to-main", "main").await?;
    writes_in(stage, "main").await?;

    patch(
        stage,
        "db appdb",
        r#"{"groupRef":{"name":"eu"},"placement":"Enforce"}"#,
    )?;
    writes_in(stage, "eu").await?;

    stage.apply("moves/second")?;
    kubectl(stage, "wait --for=condition=Ready db/second --timeout=60s")?;
    kubectl(stage, "delete db second")?;
    patch(stage, "rg eu", r#"{"drain":true}"#)?;
    kubectl(stage, "wait --for=condition=Drained rg/eu --timeout=120s")?;
    writes_in(stage, "main").await?;
    has(stage, "rg main", ".status.databases.unmanagedSample[0]", "second").await?;
    has(
        stage,
        "db appdb",
        &reason_of("PlacementMatchesSpec"),
        "GroupClosed",
    )
    .await?;

    // Enforce brings the database back when the drain is over.
    patch(stage, "rg eu", r#"{"drain":false}"#)?;
    writes_in(stage, "eu").await?;
    patch(stage, "db appdb", r#"{"groupRef":{"name":"main"}}"#)?;
    writes_in(stage, "main").await?;

    kubectl(stage, "delete rg eu --wait=false")?;
    has(stage, "rg eu", &reason_of("DeletionBlocked"), "Forwarding").await?;
    patch(stage, "rg eu", r#"{"auth":{"rotationOverlap":"10s"}}"#)?;
    kubectl(stage, "wait --for=delete rg/eu --timeout=120s")?;
    kubectl(
        stage,
        "wait --for=delete pod -l orion-db.dev/group=eu --timeout=120s",
    )?;
    writes_in(stage, "main").await?;
    let summary = stop_writer(stage, "main").await?;
    stage.kubectl(&format!("delete namespace {NAMESPACE} --wait=false"))?;
    Ok(format!("five moves; {summary}"))
}

fn kubectl(stage: &Stage, line: &str) -> Result<String> {
    stage.kubectl(&format!("-n {NAMESPACE} {line}"))
}

fn patch(stage: &Stage, object: &str, spec: &str) -> Result<()> {
    kubectl(
        stage,
        &format!(r#"patch {object} --type=merge -p {{"spec":{spec}}}"#),
    )
    .map(drop)
}

fn field(stage: &Stage, object: &str, path: &str) -> Result<String> {
    kubectl(stage, &format!("get {object} -o jsonpath={{{path}}}"))
}

fn reason_of(condition: &str) -> String {
    format!(r#".status.conditions[?(@.type=="{condition}")].reason"#)
}

async fn has(stage: &Stage, object: &str, path: &str, expected: &str) -> Result<Duration> {
    until(&format!("{object} has {expected} at {path}"), WITHIN, || async {
        let found = field(stage, object, path)?;
        ensure!(
            found == expected,
            "it has {found:?}: {}",
            field(stage, object, ".status")?
        );
        Ok(())
    })
    .await
}

/// Applies the sample's move under this name and with this target. Returns its pause.
async fn apply_move(stage: &Stage, name: &str, target: &str) -> Result<String> {
    let sample = stage.kubectl("create --dry-run=client -o json -f config/samples/two-groups/move.yaml")?;
    let mut object = PlacementMove::new(name, serde_json::from_str::<PlacementMove>(&sample)?.spec);
    target.clone_into(&mut object.spec.target.name);
    let moves: Api<PlacementMove> = Api::namespaced(stage.client.clone(), NAMESPACE);
    moves.create(&PostParams::default(), &object).await?;
    let object = format!("pm {name}");
    has(stage, &object, ".status.phase", "Completed").await?;
    field(stage, &object, ".status.pause")
}

async fn secret(stage: &Stage, key: &str) -> Result<String> {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), NAMESPACE);
    let mut data = secrets.get("appdb-db").await?.data.unwrap_or_default();
    let value = data
        .remove(key)
        .with_context(|| format!("the Secret has no {key}"))?;
    Ok(String::from_utf8(value.0)?)
}

fn url_of(stage: &Stage, group: &str) -> Result<String> {
    let address = field(stage, &format!("service {group}"), ".spec.clusterIP")?;
    Ok(format!("http://{address}:8091"))
}

/// A group is Ready a moment before its Service leads to it.
async fn is_reachable(stage: &Stage, group: &str) -> Result<Duration> {
    let client = Client::new(&url_of(stage, group)?, None)?.within(Duration::from_secs(2));
    until("the Service leads to the group", WITHIN, || async {
        Ok(client.text("/readyz").await?)
    })
    .await
}

/// Runs a statement at a group, with the token that the Secret has now.
async fn run(stage: &Stage, group: &str, sql: &str) -> Result<Option<Value>> {
    let url = format!("{}/appdb/", url_of(stage, group)?);
    let client = Client::new(&url, Some(&secret(stage, "token").await?))?;
    let rows = client
        .execute(Statement::new(sql), &SqlOptions::default())
        .await?
        .rows;
    Ok(rows.into_iter().flatten().next())
}

async fn start_writer(stage: &Stage, group: &str) -> Result<()> {
    for sql in [
        "DROP TABLE IF EXISTS written",
        "CREATE TABLE written (number INTEGER)",
        "DROP TABLE IF EXISTS stop",
        "CREATE TABLE stop (now)",
    ] {
        run(stage, group, sql).await?;
    }
    stage.apply("moves/writer")?;
    writes_in(stage, group).await
}

/// Waits until the Database and its Service name the group, and the application has written 40 more rows.
async fn writes_in(stage: &Stage, group: &str) -> Result<()> {
    has(stage, "db appdb", ".status.group.name", group).await?;
    let alias = format!("{group}.{NAMESPACE}.svc.cluster.local");
    has(stage, "service appdb", ".spec.externalName", &alias).await?;
    let count = async || match run(stage, group, "SELECT count(*) FROM written").await? {
        Some(Value::Integer(count)) => Ok(count),
        other => bail!("{other:?} is not a count"),
    };
    let before = count().await?;
    until("the application writes", WITHIN, || async {
        let has_failed = field(stage, "pod writer", ".status.phase")? == "Failed";
        ensure!(
            has_failed || count().await? >= before + 40,
            "it has not written 40 rows"
        );
        Ok(())
    })
    .await?;
    let phase = field(stage, "pod writer", ".status.phase")?;
    ensure!(
        phase != "Failed",
        "the application failed: {}",
        kubectl(stage, "logs writer")?
    );
    Ok(())
}

/// Returns what the application has measured.
async fn stop_writer(stage: &Stage, group: &str) -> Result<String> {
    run(stage, group, "INSERT INTO stop VALUES (1)").await?;
    let ended = has(stage, "pod writer", ".status.phase", "Succeeded").await;
    let output = kubectl(stage, "logs writer")?;
    ended.with_context(|| output.clone())?;
    kubectl(stage, "delete pod writer")?;
    Ok(output.trim().to_owned())
}
