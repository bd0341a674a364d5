//! An application uses a fleet over TLS while the rebalancer moves its database, and while its group is lost.

use crate::sample::{Sample, WITHIN};
use crate::stage::{Stage, until};
use anyhow::{Result, bail, ensure};
use orion_api::Value;
use orion_api::admin::{CreateDatabase, CreateToken};
use orion_api::client::{Client, SqlOptions, Trust};
use orion_api::hrana::Statement;
use std::time::{Duration, Instant};

const NAMESPACE: &str = "fleet";

/// A leader measures the load for a minute before the rebalancer acts.
const REBALANCED_WITHIN: Duration = Duration::from_secs(240);

/// The sample `fleet`. It needs only the operator.
pub async fn an_application_keeps_its_secret_and_its_pod_in_a_fleet(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    stage.start_store()?;
    stage.kubectl("apply -k e2e/scenarios/manifests/fleet")?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=120s")?;
    sample
        .has("db appdb", ".status.placement.cause", "placed")
        .await?;
    let url = sample.secret("LIBSQL_URL").await?;
    ensure!(url == "https://shop-fleet.fleet.svc:8091/appdb/", "{url}");
    let version = sample.field("secret appdb-db", ".metadata.resourceVersion")?;
    let address = sample.field("service shop-fleet", ".spec.clusterIP")?;
    let trust = Trust::only(sample.secret("ca.crt").await?.as_bytes(), "shop-fleet.fleet.svc")?;
    let token = sample.secret("token").await?;
    let client = &Client::trusting(&format!("https://{address}:8091/appdb/"), Some(&token), &trust)?;
    for sql in ["written (number INTEGER PRIMARY KEY)", "stop (now)"] {
        let create = format!("CREATE TABLE IF NOT EXISTS {sql}");
        until("the Service leads to the database", WITHIN, || {
            run(client, &create)
        })
        .await?;
    }
    // These name their group, so only appdb may move.
    stage.apply("fleet/neighbours")?;
    stage.apply("fleet/writer")?;
    writes(sample, client).await?;

    sample.patch("rg eu", r#"{"schedulable":true}"#)?;
    let moves = "get pm -l orion-db.dev/rebalance=count -o jsonpath={.items[*].status.phase}";
    let moved = until(
        "the rebalancer has moved the database",
        REBALANCED_WITHIN,
        || async {
            let phases = sample.kubectl(moves)?;
            ensure!(phases == "Completed", "the PlacementMoves are {phases:?}");
            Ok(())
        },
    )
    .await?;
    sample.has("db appdb", ".status.placement.cause", "count").await?;
    sample.has("db appdb", ".status.group.name", "eu").await?;
    writes(sample, client).await?;
    let log = sample.kubectl("logs writer")?;
    ensure!(log.is_empty(), "requests have failed during the move: {log}");

    a_provisioner_creates_a_tenant(sample, &format!("https://{address}:8091"), &trust).await?;

    sample.kubectl("wait --for=condition=FailoverReady rg/eu --timeout=60s")?;
    sample.kubectl("wait --for=condition=StandbysFresh db/appdb --timeout=60s")?;
    let lost = Instant::now();
    sample.kubectl("delete pvc,pod -l orion-db.dev/group=eu --wait=false --grace-period=0 --force")?;
    sample
        .has("db appdb", ".status.placement.cause", "failover")
        .await?;
    writes(sample, client).await?;
    let resumed = lost.elapsed().as_secs_f32();
    sample.has("db appdb", ".status.group.name", "main").await?;
    sample.has("rg eu", ".status.takeover.group.name", "main").await?;
    sample.has("rg eu", ".status.phase", "Ready").await?;
    writes(sample, client).await?;

    let now = sample.field("secret appdb-db", ".metadata.resourceVersion")?;
    ensure!(now == version, "the Secret has changed");
    run(client, "INSERT INTO stop VALUES (1)").await?;
    sample.has("pod writer", ".status.phase", "Succeeded").await?;
    stage.delete_namespace(NAMESPACE, "--timeout=120s").await?;
    Ok(format!(
        "the rebalancer moved the database after {:.0} s; writes went on {resumed:.1} s after the loss of its group",
        moved.as_secs_f32()
    ))
}

/// The nodes of both groups sign with the key that the operator has given them.
async fn a_provisioner_creates_a_tenant(sample: &Sample<'_>, url: &str, trust: &Trust) -> Result<()> {
    let token = sample.sign("--provisioner=tenant-").await?;
    let provisioner = Client::trusting(url, Some(&token), trust)?;
    for group in ["main", "eu"] {
        let request = CreateDatabase {
            template: Some("appdb".parse()?),
            group: Some(group.parse()?),
            ..CreateDatabase::named(format!("tenant-{group}").parse()?)
        };
        provisioner.create_database(&request).await?;
        let token = provisioner
            .create_token(Some(&request.name), &CreateToken::default())
            .await?;
        let tenant = Client::trusting(url, Some(&token.token), trust)?.with_database(request.name.as_str());
        run(&tenant, "DELETE FROM written").await?;
        provisioner.drop_database(&request.name).await?;
    }
    Ok(())
}

async fn run(client: &Client, sql: &str) -> Result<Option<Value>> {
    let result = client
        .execute(Statement::new(sql), &SqlOptions::default())
        .await?;
    Ok(result.rows.into_iter().flatten().next())
}

/// Waits until the application has written 40 more rows.
async fn writes(sample: &Sample<'_>, client: &Client) -> Result<Duration> {
    let count = || async {
        match run(client, "SELECT count(*) FROM written").await? {
            Some(Value::Integer(count)) => Ok(count),
            other => bail!("{other:?} is not a count"),
        }
    };
    until("the database answers", WITHIN, count).await?;
    let before = count().await?;
    until("the application writes", WITHIN, || async {
        ensure!(
            count().await? >= before + 40,
            "it has not written 40 rows: {}",
            sample.kubectl("logs writer --tail=5")?
        );
        Ok(())
    })
    .await
}
