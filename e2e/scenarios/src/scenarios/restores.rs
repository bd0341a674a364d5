//! A database is restored to the moment before a wrong `DELETE`, as a new one and in place. Its branch in
//! another group is reset.

use crate::sample::{Sample, WITHIN, reason_of};
use crate::stage::{Stage, until};
use anyhow::{Result, ensure};
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use orion_api::Value;
use orion_crds::Database;
use serde_json::json;
use std::time::{Duration, Instant};

const NAMESPACE: &str = "restores";

/// The sample `two-groups`, with Databases that have `source.restore` and `source.branchOf`. It needs only
/// the operator.
pub async fn a_database_is_restored_and_branched(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    stage.start_store()?;
    stage.kubectl("apply -k e2e/scenarios/manifests/restores")?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=120s")?;
    for group in ["main", "eu"] {
        sample.is_reachable(group).await?;
    }
    sample.create_tables("main").await?;
    sample
        .run("main", "INSERT INTO written VALUES (1), (2), (3)")
        .await?;
    let earliest = earliest_time(sample).await?;
    until("the earliest time has passed", WITHIN, || async {
        ensure!(Timestamp::now() > earliest, "it is {earliest}");
        Ok(())
    })
    .await?;
    let before_delete = Timestamp::now().to_string();
    // The time must lie clearly before the next write, whatever the clocks' resolution.
    tokio::time::sleep(Duration::from_secs(1)).await;
    sample.run("main", "DELETE FROM written WHERE number > 1").await?;

    let (id, began) = (sample.field("db appdb", ".status.databaseId")?, Instant::now());
    let restore = json!({"restore": {"databaseId": id, "time": before_delete}});
    create(sample, ("restored", "main"), restore).await?;
    create(
        sample,
        ("branch", "eu"),
        json!({"branchOf": {"database": "appdb"}}),
    )
    .await?;
    sample.kubectl("wait --for=condition=Ready db/restored db/branch --timeout=120s")?;
    let seconds = began.elapsed().as_secs_f32();
    sample
        .run_in("branch", "eu", "INSERT INTO written VALUES (4)")
        .await?;
    for (name, group, count) in [("appdb", "main", 1), ("branch", "eu", 2), ("restored", "main", 3)] {
        let found = sample.run_in(name, group, "SELECT count(*) FROM written").await?;
        ensure!(
            found == Some(Value::Integer(count)),
            "{name} has {found:?} rows, not {count}"
        );
    }

    let requests = [
        (
            "appdb",
            "main",
            json!({"id": "undo-delete", "time": before_delete}),
        ),
        ("branch", "eu", json!({"id": "refresh", "fromParent": true})),
    ];
    for (name, group, request) in requests {
        let databases: Api<Database> = Api::namespaced(stage.client.clone(), NAMESPACE);
        let patch = Patch::Merge(json!({"spec": {"restoreInPlace": request}}));
        databases.patch(name, &PatchParams::default(), &patch).await?;
        sample
            .has(&format!("db {name}"), &reason_of("Restored"), "AsWished")
            .await?;
        let found = sample
            .run_in(name, group, "SELECT sum(number) FROM written")
            .await?;
        ensure!(
            found == Some(Value::Integer(6)),
            "the rows of {name} add up to {found:?}"
        );
    }
    ensure!(
        sample.field("db appdb", ".status.databaseId")? == id,
        "the restore has changed the id"
    );

    let too_early = json!({"branchOf": {"database": "appdb", "time": "2020-01-01T00:00:00Z"}});
    create(sample, ("early", "main"), too_early).await?;
    sample
        .has("db early", &reason_of("SourceLoaded"), "RestoreFailed")
        .await?;
    let message = sample.field("db early", ".status.message")?;
    ensure!(message.contains("choose a time from"), "{message}");
    ensure!(
        sample.field("db early", ".status.databaseId")?.is_empty(),
        "a refused restore has a database"
    );
    stage.delete_namespace(NAMESPACE, "--wait=false").await?;
    Ok(format!("a restore and a branch were Ready in {seconds:.1} s"))
}

async fn earliest_time(sample: &Sample<'_>) -> Result<Timestamp> {
    let read = || -> Result<Timestamp> {
        Ok(sample
            .field("db appdb", ".status.earliestRestorableTime")?
            .parse()?)
    };
    until("the status has the earliest restorable time", WITHIN, || async {
        read()
    })
    .await?;
    read()
}

async fn create(sample: &Sample<'_>, (name, group): (&str, &str), source: serde_json::Value) -> Result<()> {
    let spec = serde_json::from_value(json!({"groupRef": {"name": group}, "source": source}))?;
    let databases: Api<Database> = Api::namespaced(sample.stage.client.clone(), NAMESPACE);
    databases
        .create(&PostParams::default(), &Database::new(name, spec))
        .await?;
    Ok(())
}
