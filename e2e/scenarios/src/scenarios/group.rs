//! Scenarios with a group, a database and an application that uses it.

use crate::stage::{DATA, Stage, until};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::time::{Duration, Instant};

/// From `kubectl apply` to Ready with three members, images present.
pub async fn a_group_is_ready_in_time(stage: &Stage) -> Result<String> {
    stage.start_store()?;
    stage.apply("group")?;
    let group = stage.group_is_ready(3, Duration::from_secs(15)).await?;
    let database = stage
        .database_is_ready(DATA, "ledger", Duration::from_secs(5))
        .await?;
    let (group, database) = (group.as_secs_f32(), database.as_secs_f32());
    Ok(format!(
        "group after {group:.1} s, its database {database:.1} s later"
    ))
}

/// What people see first.
pub async fn columns_tell_what_there_is(stage: &Stage) -> Result<String> {
    let groups = stage.kubectl("-n data get rg")?;
    let databases = stage.kubectl("-n data get db")?;
    let row = |table: &str, name: &str| -> Result<Vec<String>> {
        let line = table
            .lines()
            .find(|line| line.starts_with(name))
            .context("no row")?;
        Ok(line.split_whitespace().map(str::to_owned).collect())
    };
    let group = row(&groups, "main")?;
    ensure!(group[1] == "Ready" && group[2] == "3/3", "{groups}");
    ensure!(group[3].starts_with("main-a-"), "{groups}");
    let leads = stage.pods(DATA, "orion-db.dev/leader=true").await?;
    ensure!(
        leads.len() == 1 && leads[0].metadata.name.as_ref() == Some(&group[3]),
        "{groups}"
    );
    let database = row(&databases, "ledger")?;
    let expected = ["ledger", "Ready", "main", "http://ledger.data.svc:8091/ledger/"];
    ensure!(database[..4] == expected, "{databases}");
    Ok(format!("{} · {}", group[..4].join(" "), database[..4].join(" ")))
}

/// What is written through `-rw` is read through `-ro`. Any node would answer either, so the pods behind them
/// are checked too.
pub async fn rw_leads_to_the_leader_and_ro_to_the_others(stage: &Stage) -> Result<String> {
    // Labels, endpoints and kube-proxy each follow with a delay.
    const ROUTED: Duration = Duration::from_secs(60);
    let behind = |service: &str| -> Result<Vec<String>> {
        let names = stage.kubectl(&format!(
            "-n data get endpointslices -l kubernetes.io/service-name={service} -o jsonpath={{..targetRef.name}}"
        ))?;
        Ok(names.split_whitespace().map(str::to_owned).collect())
    };
    until("each Service has its pods", ROUTED, || async {
        let (leader, rw, ro) = (stage.leader().await?, behind("main-rw")?, behind("main-ro")?);
        let are_right = rw == [leader.as_str()] && ro.len() == 2 && !ro.contains(&leader);
        ensure!(are_right, "{leader} leads; -rw has {rw:?}, -ro has {ro:?}");
        Ok(())
    })
    .await?;
    let run = async |service: &str, sql: &str| {
        let (url, token) = stage.access_through(service, "ledger").await?;
        let client = Client::new(&url, Some(&token))?;
        anyhow::Ok(
            client
                .execute(Statement::new(sql), &SqlOptions::default())
                .await?
                .rows,
        )
    };
    for service in ["main-rw", "main-ro"] {
        until(service, ROUTED, || run(service, "SELECT 1")).await?;
    }
    run("main-rw", "CREATE TABLE IF NOT EXISTS routed AS SELECT 42 AS v").await?;
    let rows = run("main-ro", "SELECT v FROM routed").await?;
    ensure!(rows == [[Value::Integer(42)]], "{rows:?}");
    Ok("written through -rw, read through -ro".into())
}

/// A pod in another namespace has its database by the Secret and the Service that came with it, and nothing
/// else.
pub async fn an_application_elsewhere_uses_secret_and_service(stage: &Stage) -> Result<String> {
    let began = Instant::now();
    stage.apply("application")?;
    let database = stage
        .database_is_ready("application", "notes", Duration::from_secs(15))
        .await?;
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), "application");
    until(
        "the application has ended well",
        Duration::from_secs(60),
        || async {
            let status = pods.get("writer").await?.status.unwrap_or_default();
            match status.phase.as_deref() {
                Some("Succeeded") => Ok(()),
                _ => bail!(
                    "{:?} {}",
                    status.phase,
                    stage.kubectl("-n application logs writer")?
                ),
            }
        },
    )
    .await?;
    let reported = stage.kubectl("-n application logs writer")?;
    // One is from the dump that the database began with.
    ensure!(reported.trim() == "11 notes", "{reported}");
    let (all, database) = (began.elapsed().as_secs_f32(), database.as_secs_f32());
    Ok(format!("database after {database:.1} s, all after {all:.1} s"))
}

/// The commands of the README, as they stand there, from `kubectl apply` to a group of three with another
/// image.
pub async fn the_readme_holds(stage: &Stage) -> Result<String> {
    let began = Instant::now();
    stage.kubectl("apply -k e2e/scenarios/manifests/readme")?;
    let readme = include_str!("../../../../README.md");
    let commands = readme
        .lines()
        .filter(|line| line.starts_with("kubectl -n demo") && !line.contains("port-forward"));
    let mut count = 0;
    for command in commands {
        // The second tag that images have here.
        let command = command.replace("orion:0.3.1", "orion:next");
        stage.run("bash", &["-c", &command])?;
        count += 1;
    }
    ensure!(count >= 4, "the README has other commands by now");
    let reconcile =
        "-n demo get pods -l orion-db.dev/group=main -o jsonpath={.items[*].spec.containers[0].image}";
    until(
        "three pods have the other image",
        Duration::from_secs(120),
        || async {
            let images = stage.kubectl(reconcile)?;
            ensure!(images == "orion:next orion:next orion:next", "{images}");
            Ok(())
        },
    )
    .await?;
    stage.kubectl("-n demo wait --for=jsonpath={.status.ready}=3/3 rg/main --timeout=120s")?;
    stage.delete_namespace("demo", "--wait=false").await?;
    Ok(format!(
        "{count} commands and what they ask for in {:.1} s",
        began.elapsed().as_secs_f32()
    ))
}
