//! Scenarios that check what a deletion removes and what it retains.

use crate::load::Load;
use crate::stage::{DATA, Stage, until};
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::Api;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_crds::Database;
use std::time::{Duration, Instant};

const GONE: Duration = Duration::from_secs(60);
/// Kubernetes revisits a namespace after half of its pods' grace period, and only then deletes objects other
/// than pods.
const NAMESPACE_GONE: Duration = Duration::from_secs(120);

async fn unmanaged(stage: &Stage) -> Result<u32> {
    let status = stage.group().await?.status.unwrap_or_default();
    Ok(status
        .databases
        .map_or(0, |databases| databases.unmanaged.unwrap_or(0)))
}

/// Delete drops the database; Retain leaves it in the group, where the status counts it. A group with
/// databases stays.
pub async fn databases_go_or_stay_as_they_say(stage: &Stage) -> Result<String> {
    stage.kubectl("-n application delete db notes --timeout=60s")?;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), "application");
    until("its Secret goes", GONE, || async {
        ensure!(secrets.get_opt("notes-db").await?.is_none(), "it is there");
        Ok(())
    })
    .await?;
    ensure!(unmanaged(stage).await? == 0, "the dropped database is counted");

    let foreground =
        stage.kubectl("-n data delete rg main --wait=false --cascade=foreground --dry-run=server");
    let refusal = foreground.err().map(|error| format!("{error:#}"));
    ensure!(
        refusal
            .as_ref()
            .is_some_and(|why| why.contains("use --cascade=background")),
        "deletion in the foreground: {refusal:?}"
    );
    stage.kubectl("-n data delete rg main --wait=false")?;
    until("the deletion is blocked", GONE, || async {
        let status = stage.group().await?.status.unwrap_or_default();
        let blocked = status.conditions.iter().any(|condition| {
            condition.type_ == "DeletionBlocked" && condition.status == orion_crds::condition::Status::True
        });
        ensure!(blocked, "{:?}", status.conditions);
        Ok(())
    })
    .await?;
    ensure!(
        stage.identities().await?.len() == 3,
        "pods went before the databases"
    );
    let ledger = stage.database("ledger").await?;
    for sql in ["CREATE TABLE kept (v)", "INSERT INTO kept VALUES (42)"] {
        ledger
            .execute(Statement::new(sql), &SqlOptions::default())
            .await?;
    }
    stage.kubectl("-n data delete db ledger --timeout=60s")?;
    let groups: Api<orion_crds::ReplicationGroup> = Api::namespaced(stage.client.clone(), DATA);
    let took = until("the group is gone", GONE, || async {
        ensure!(groups.get_opt("main").await?.is_none(), "it is there");
        Ok(())
    })
    .await?;
    let claims = stage.kubectl("-n data get pvc -o name")?;
    ensure!(claims.lines().count() >= 3, "disks went with the group: {claims}");
    Ok(format!(
        "the group went {:.1} s after its last database, its disks stay",
        took.as_secs_f32()
    ))
}

/// What Retain left in the object store is not written over by the next group of its name, and is back when
/// that says Recover: up to the last write, because the group was stopped in order.
pub async fn a_group_comes_back_from_its_object_store(stage: &Stage) -> Result<String> {
    stage.kubectl("-n data delete pvc --all --timeout=60s")?;
    stage.apply("group")?;
    until("it says which group is there", GONE, || async {
        let status = stage.group().await?.status.unwrap_or_default();
        let message = status.message.unwrap_or_default();
        ensure!(message.contains("policy: Recover"), "{message}");
        Ok(())
    })
    .await?;
    stage.kubectl(r#"-n data patch rg main --type=merge -p {"spec":{"bootstrap":{"policy":"Recover"}}}"#)?;
    let took = stage.group_is_ready(3, GONE).await?;
    // Its object is a new one, too.
    let databases: Api<Database> = Api::namespaced(stage.client.clone(), DATA);
    until("it says whose the name is", GONE, || async {
        let status = databases.get("ledger").await?.status.unwrap_or_default();
        let message = status.message.unwrap_or_default();
        ensure!(message.contains("Existing"), "{message}");
        Ok(())
    })
    .await?;
    stage.kubectl(r#"-n data patch db ledger --type=merge -p {"spec":{"adopt":"Existing"}}"#)?;
    let ledger = new_ledger(stage).await?;
    let kept = Statement::new("SELECT v FROM kept");
    let kept = ledger.execute(kept, &SqlOptions::default()).await?.rows;
    ensure!(kept == [[Value::Integer(42)]], "{kept:?}");
    let seen = Load::start(ledger).await?.end().await?;
    ensure!(seen.is_smooth(), "{seen}");
    stage.kubectl("-n data delete db ledger --timeout=60s")?;
    stage.kubectl("-n data delete rg main --timeout=60s")?;
    Ok(format!("all there {:.1} s after the word", took.as_secs_f32()))
}

/// The database of a group that is new, as soon as it answers: it is ready before its Service has spread.
async fn new_ledger(stage: &Stage) -> Result<Client> {
    stage.database_is_ready(DATA, "ledger", GONE).await?;
    let (ledger, options) = (stage.database("ledger").await?, SqlOptions::default());
    until("its Service leads to it", GONE, || async {
        Ok(ledger.execute(Statement::new("SELECT 1"), &options).await?)
    })
    .await?;
    Ok(ledger)
}

/// The group of the manifest, at another prefix, and with its data when it goes.
async fn another_group(stage: &Stage) -> Result<Duration> {
    let manifest = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/group.yaml"))?;
    let manifest = manifest
        .replace("s3://bucket/main", "s3://bucket/second")
        .replace(
            "  allowedNamespaces:",
            "  deletionPolicy: Delete\n  purgeDropped: true\n  allowedNamespaces:",
        )
        .replace("  groupRef:", "  deletionPolicy: Delete\n  groupRef:");
    stage.apply_text(&manifest)?;
    let took = stage.group_is_ready(3, GONE).await?;
    new_ledger(stage).await?;
    Ok(took)
}

/// Delete takes along what a group has in the object store, and its disks: another one of its name begins in
/// its place, which is refused where anything of the old one is left.
pub async fn a_group_takes_its_data_along(stage: &Stage) -> Result<String> {
    stage.kubectl("-n data delete pvc --all --timeout=60s")?;
    another_group(stage).await?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let seen = load.end().await?;
    ensure!(seen.is_smooth(), "{seen}");
    stage.kubectl("-n data delete db ledger --timeout=60s")?;
    let began = Instant::now();
    stage.kubectl("-n data delete rg main --timeout=60s")?;
    let took = began.elapsed().as_secs_f32();
    until("its disks are gone", GONE, || async {
        let claims = stage.kubectl("-n data get pvc -o name")?;
        ensure!(claims.trim().is_empty(), "{claims}");
        Ok(())
    })
    .await?;
    let next = another_group(stage).await?.as_secs_f32();
    Ok(format!(
        "gone after {took:.1} s, and another one there {next:.1} s later"
    ))
}

/// `kubectl delete namespace` with a group and a database in it ends.
pub async fn a_namespace_goes_with_all_that_is_in_it(stage: &Stage) -> Result<String> {
    stage.kubectl("delete namespace data application --wait=false --ignore-not-found")?;
    let namespaces: Api<Namespace> = Api::all(stage.client.clone());
    let took = until("the namespaces are gone", NAMESPACE_GONE, || async {
        for name in [DATA, "application"] {
            let found = namespaces.get_opt(name).await?;
            ensure!(found.is_none(), "{:?}", found.and_then(|found| found.status));
        }
        Ok(())
    })
    .await?;
    Ok(format!("gone after {:.1} s", took.as_secs_f32()))
}
