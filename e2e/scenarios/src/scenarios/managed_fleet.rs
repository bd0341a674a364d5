//! A Fleet runs itself while tenants come and go, a group is destroyed, and the image changes.

use crate::load::Load;
use crate::sample::{Sample, WITHIN, reason_of};
use crate::stage::{Stage, until};
use anyhow::{Context, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const NAMESPACE: &str = "managed";

/// Three groups hold 12 databases within their target, and two only 8.
const TENANTS: usize = 10;

/// How long the Fleet may take for one of its tasks.
const TASK_WITHIN: Duration = Duration::from_secs(420);

/// The sample `production`. It needs only the operator.
pub async fn a_fleet_grows_heals_upgrades_and_shrinks_by_itself(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    stage.start_store()?;
    stage.kubectl("apply -k e2e/scenarios/manifests/managed-fleet")?;
    let started = settles(sample, "2/2").await?;
    let names = Vec::from_iter((0..TENANTS).map(|number| format!("tenant-{number}")));
    for name in &names {
        create(sample, name, &json!(null))?;
    }
    sample.kubectl("wait --for=condition=Ready db --all --timeout=120s")?;
    let mut tenants = BTreeMap::new();
    for name in &names {
        let client = client_of(sample, name).await?;
        let create = format!("CREATE TABLE IF NOT EXISTS tenant AS SELECT '{name}' AS name");
        until("the Service leads to the tenant", WITHIN, || {
            run(&client, &create)
        })
        .await?;
        tenants.insert(name.as_str(), client);
    }
    let credentials = || sample.kubectl("get secret shop-admin tenant-0-db -o jsonpath={.items[*].data}");
    let first_credentials = credentials()?;
    let load = Load::start(tenants["tenant-0"].clone()).await?;
    let grown = settles(sample, "3/3").await?;

    let lost = sample.field("db tenant-0", ".status.group.name")?;
    sample.kubectl(&format!(
        "delete pvc,pod -l orion-db.dev/group={lost} --wait=false --grace-period=0 --force"
    ))?;
    let taken = sample
        .has("db tenant-0", ".status.placement.cause", "failover")
        .await?;
    sample
        .has(&format!("rg {lost}"), &reason_of("TakenOver"), "Restarted")
        .await?;
    let healed = taken + settles(sample, "").await?;

    sample.patch("fleet shop", r#"{"template":{"spec":{"image":"orion:next"}}}"#)?;
    let upgraded = settles(sample, "").await?;
    let images = sample.kubectl("get pods -o jsonpath={.items[*].spec.containers[0].image}")?;
    ensure!(images.split(' ').all(|image| image == "orion:next"), "{images}");

    // One tenant of each group stays, so the Fleet must drain a group that has one.
    let mut kept = BTreeMap::new();
    for name in &names {
        let group = sample.field(&format!("db {name}"), ".status.group.name")?;
        if kept.entry(group).or_insert(name) != &name {
            sample.kubectl(&format!("delete db {name} --wait=false"))?;
        }
    }
    let before_drain = Timestamp::now().to_string();
    let shrunk = settles(sample, "2/2").await?;
    until("the emptied groups are gone", TASK_WITHIN, || async {
        let groups = sample.kubectl("get rg -o name")?;
        ensure!(groups.lines().count() == 2, "{groups}");
        Ok(())
    })
    .await?;
    let requests = load.end().await?;
    ensure!(
        credentials()? == first_credentials,
        "a URL or a token has changed"
    );

    for name in kept.values() {
        let id = sample.field(&format!("db {name}"), ".status.databaseId")?;
        let copy = format!("{name}-then");
        create(
            sample,
            &copy,
            &json!({"restore": {"databaseId": id, "time": before_drain}}),
        )?;
        sample
            .has(&format!("db {copy}"), ".status.phase", "Ready")
            .await?;
        for client in [&tenants[name.as_str()], &client_of(sample, &copy).await?] {
            let found = run(client, "SELECT name FROM tenant").await?;
            ensure!(
                found == Some(Value::Text(name.as_str().into())),
                "{name} has {found:?}"
            );
        }
    }
    let events = sample
        .kubectl("get events --field-selector involvedObject.kind=Fleet -o jsonpath={.items[*].reason}")?;
    for reason in [
        "AddGroup",
        "ChangeStandbys",
        "UpdateGroup",
        "DrainGroup",
        "DeleteGroup",
    ] {
        ensure!(events.contains(reason), "no Event says {reason}: {events}");
    }
    sample.kubectl("delete fleet shop --cascade=foreground")?;
    let left = sample.kubectl("get rg -o jsonpath={.items[*].status.phase}")?;
    ensure!(left == "Ready Ready", "without their Fleet the groups are {left}");
    stage.delete_namespace(NAMESPACE, "--timeout=180s").await?;
    let [started, grown, healed, upgraded, shrunk] =
        [started, grown, healed, upgraded, shrunk].map(|time| time.as_secs());
    Ok(format!(
        "it started in {started} s, grew in {grown} s, healed in {healed} s, upgraded in {upgraded} s and shrank in {shrunk} s; {requests}"
    ))
}

/// Waits until all conditions of the Fleet hold for its present spec, and `status.groups` begins with `groups`.
async fn settles(sample: &Sample<'_>, groups: &str) -> Result<Duration> {
    until(
        &format!("the Fleet is settled with {groups:?} groups"),
        TASK_WITHIN,
        || async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let fleet: serde_json::Value = serde_json::from_str(&sample.kubectl("get fleet shop -o json")?)?;
            let status = &fleet["status"];
            let conditions = status["conditions"].as_array().context("it has no status")?;
            let is_settled = status["observedGeneration"] == fleet["metadata"]["generation"]
                && conditions.iter().all(|condition| condition["status"] == "True")
                && status["groups"]
                    .as_str()
                    .is_some_and(|count| count.starts_with(groups));
            ensure!(is_settled, "{} {}", status["groups"], status["conditions"]);
            Ok(())
        },
    )
    .await
}

fn create(sample: &Sample<'_>, name: &str, source: &serde_json::Value) -> Result<()> {
    let spec = json!({"fleet": {"name": "shop"}, "source": source, "deletionPolicy": "Delete", "tombstoneRetention": "1s"});
    let object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
        "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec
    });
    sample.stage.apply_text(&object.to_string())
}

/// A client with the token that the tenant's Secret has now, at the fleet's Service.
async fn client_of(sample: &Sample<'_>, name: &str) -> Result<Client> {
    let token = sample.secret_of(&format!("{name}-db"), "token").await?;
    let url = format!("{}/{name}/", sample.url_of("shop-fleet")?);
    Ok(Client::new(&url, Some(&token))?.within(Duration::from_secs(5)))
}

async fn run(client: &Client, sql: &str) -> Result<Option<Value>> {
    let result = client
        .execute(Statement::new(sql), &SqlOptions::default())
        .await?;
    Ok(result.rows.into_iter().flatten().next())
}
