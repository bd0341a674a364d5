//! A database moves between two groups while an application writes to it. The application is a pod with a
//! libSQL client, which reads its Secret once and never retries a request.

use crate::sample::{Sample, WITHIN, reason_of};
use crate::stage::{Stage, until};
use anyhow::{Context, Result, ensure};
use kube::Api;
use kube::api::PostParams;
use orion_crds::PlacementMove;

pub(super) const NAMESPACE: &str = "moves";

/// The sample `two-groups`, and its PlacementMove.
pub async fn a_database_moves_and_no_request_fails(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    stage.kubectl("apply -k e2e/scenarios/manifests/moves")?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=120s")?;
    for group in ["main", "eu"] {
        sample.is_reachable(group).await?;
    }
    let url = sample.secret("LIBSQL_URL").await?;
    start_writer(sample, "main").await?;
    let pause = apply_move(sample, "appdb-to-eu", "eu").await?;
    writes_in(sample, "eu").await?;
    let summary = stop_writer(sample, "eu").await?;

    ensure!(
        sample.secret("LIBSQL_URL").await? == url,
        "the URL in the Secret has changed"
    );
    until("the Events tell the story", WITHIN, || async {
        let events = sample.kubectl("events --for placementmove/appdb-to-eu")?;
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
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    start_writer(sample, "eu").await?;
    apply_move(sample, "appdb-to-main", "main").await?;
    writes_in(sample, "main").await?;

    sample.patch("db appdb", r#"{"groupRef":{"name":"eu"},"placement":"Enforce"}"#)?;
    writes_in(sample, "eu").await?;

    stage.apply("moves/second")?;
    sample.kubectl("wait --for=condition=Ready db/second --timeout=60s")?;
    sample.kubectl("delete db second")?;
    sample.patch("rg eu", r#"{"drain":true}"#)?;
    sample.kubectl("wait --for=condition=Drained rg/eu --timeout=120s")?;
    writes_in(sample, "main").await?;
    sample
        .has("rg main", ".status.databases.unmanagedSample[0]", "second")
        .await?;
    sample
        .has("db appdb", &reason_of("PlacementMatchesSpec"), "GroupClosed")
        .await?;

    // Enforce brings the database back when the drain is over.
    sample.patch("rg eu", r#"{"drain":false}"#)?;
    writes_in(sample, "eu").await?;
    sample.patch("db appdb", r#"{"groupRef":{"name":"main"}}"#)?;
    writes_in(sample, "main").await?;

    stage.unprotect(NAMESPACE)?;
    sample.kubectl("delete rg eu --wait=false")?;
    sample
        .has("rg eu", &reason_of("DeletionBlocked"), "Forwarding")
        .await?;
    sample.patch("rg eu", r#"{"auth":{"rotationOverlap":"10s"}}"#)?;
    sample.kubectl("wait --for=delete rg/eu --timeout=120s")?;
    sample.kubectl("wait --for=delete pod -l orion-db.dev/group=eu --timeout=120s")?;
    writes_in(sample, "main").await?;
    let summary = stop_writer(sample, "main").await?;
    stage.delete_namespace(NAMESPACE, "--wait=false").await?;
    Ok(format!("five moves; {summary}"))
}

/// Applies the sample's move under this name and with this target. Returns its pause.
pub(super) async fn apply_move(sample: &Sample<'_>, name: &str, target: &str) -> Result<String> {
    let manifest = sample
        .stage
        .kubectl("create --dry-run=client -o json -f config/samples/two-groups/move.yaml")?;
    let mut object = PlacementMove::new(name, serde_json::from_str::<PlacementMove>(&manifest)?.spec);
    target.clone_into(&mut object.spec.target.name);
    let moves: Api<PlacementMove> = Api::namespaced(sample.stage.client.clone(), sample.namespace);
    moves.create(&PostParams::default(), &object).await?;
    let object = format!("pm {name}");
    sample.has(&object, ".status.phase", "Completed").await?;
    sample.field(&object, ".status.pause")
}

async fn start_writer(sample: &Sample<'_>, group: &str) -> Result<()> {
    sample.create_tables(group).await?;
    sample.stage.apply("moves/writer")?;
    writes_in(sample, group).await
}

/// Waits until the Database and its Service name the group, and the application has written 40 more rows.
async fn writes_in(sample: &Sample<'_>, group: &str) -> Result<()> {
    sample.is_served_by(group).await?;
    let count = || sample.count(group, "true");
    let before = count().await?;
    until("the application writes", WITHIN, || async {
        let has_failed = sample.field("pod writer", ".status.phase")? == "Failed";
        ensure!(
            has_failed || count().await? >= before + 40,
            "it has not written 40 rows"
        );
        Ok(())
    })
    .await?;
    let phase = sample.field("pod writer", ".status.phase")?;
    ensure!(
        phase != "Failed",
        "the application failed: {}",
        sample.kubectl("logs writer")?
    );
    Ok(())
}

/// Returns what the application has measured.
async fn stop_writer(sample: &Sample<'_>, group: &str) -> Result<String> {
    sample.run(group, "INSERT INTO stop VALUES (1)").await?;
    let ended = sample.has("pod writer", ".status.phase", "Succeeded").await;
    let output = sample.kubectl("logs writer")?;
    ended.with_context(|| output.clone())?;
    sample.kubectl("delete pod writer")?;
    Ok(output.trim().to_owned())
}
