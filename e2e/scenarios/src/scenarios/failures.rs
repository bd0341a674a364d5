//! Failure scenarios: processes are killed, machines are partitioned or drained, and dependencies are
//! temporarily unavailable.

use crate::load::Load;
use crate::outcome::MissingCapability;
use crate::stage::{OPERATOR, Stage, until};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::EvictParams;
use kube::{Api, ResourceExt};
use orion_api::Value;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const MENDED: Duration = Duration::from_secs(120);
const NOT_OURS: MissingCapability =
    MissingCapability("machines that scenarios may cut off, or kill processes on");

fn node_of(pod: &Pod) -> Result<String> {
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    node.context("the pod has no node")
}

/// The leader's process ends without a word.
pub async fn a_killed_node_comes_back(stage: &Stage) -> Result<String> {
    let machines = stage.machines.as_ref().ok_or(NOT_OURS)?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let leads = stage.pods("data", "orion-db.dev/leader=true").await?;
    let leader = leads.first().context("nobody leads")?;
    let restarts = |pod: &Pod| {
        let status = pod
            .status
            .iter()
            .flat_map(|status| status.container_statuses.iter().flatten());
        status.map(|container| container.restart_count).sum::<i32>()
    };
    machines.kill(leader)?;
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), "data");
    until("its container is restarted", MENDED, || async {
        ensure!(
            restarts(&pods.get(&leader.name_any()).await?) > restarts(leader),
            "not yet"
        );
        Ok(())
    })
    .await?;
    let took = stage.group_is_ready(3, MENDED).await?;
    let seen = load.end().await?;
    Ok(format!("ready again after {:.1} s; {seen}", took.as_secs_f32()))
}

/// All replicas of the operator at once; afterwards it does what it is asked.
pub async fn a_killed_operator_comes_back(stage: &Stage) -> Result<String> {
    let machines = stage.machines.as_ref().ok_or(NOT_OURS)?;
    let before = stage.identities().await?;
    for pod in stage
        .pods(OPERATOR, "app.kubernetes.io/name=orion-operator")
        .await?
    {
        machines.kill(&pod)?;
    }
    let began = Instant::now();
    super::members::scale(stage, 5).await?;
    stage.group_is_ready(5, MENDED).await?;
    let took = began.elapsed();
    let five = stage.identities().await?;
    ensure!(before.iter().all(|pod| five.contains(pod)), "pods were made anew");
    super::members::scale(stage, 3).await?;
    stage.group_is_ready(3, MENDED).await?;
    let kept = stage.identities().await?;
    // A new member that leads by now stays.
    ensure!(kept.iter().all(|pod| five.contains(pod)), "pods were made anew");
    Ok(format!(
        "five members {:.1} s after all its replicas were killed",
        took.as_secs_f32()
    ))
}

/// Makes a pod the leader, and leaves the group free to choose the next one.
async fn hand_over(stage: &Stage, pod: &str) -> Result<()> {
    stage.kubectl(&format!(
        "-n data annotate rg main orion-db.dev/leader={pod} --overwrite"
    ))?;
    let handed = until("the chosen pod leads", MENDED, || async {
        let leader = stage.leader().await?;
        ensure!(leader == pod, "{leader} leads");
        Ok(())
    })
    .await;
    stage.kubectl("-n data annotate rg main orion-db.dev/leader-")?;
    handed.map(drop)
}

/// One short attempt on a new connection: the Service may still lead to a member that is cut off.
async fn attempt(stage: &Stage, sql: &str) -> Result<()> {
    let client = stage.database("ledger").await?.within(Duration::from_secs(3));
    client
        .execute(Statement::new(sql), &SqlOptions::default())
        .await?;
    Ok(())
}

/// A machine is off the network, with the leader on it, and comes back.
pub async fn a_cut_off_node_is_done_without(stage: &Stage) -> Result<String> {
    let machines = stage.machines.as_ref().ok_or(NOT_OURS)?;
    let before = stage.identities().await?;
    // Not the first: the way of these scenarios to Services leads through it. Nor the object store's.
    let store = stage.pods("store", "app.kubernetes.io/name=s3").await?;
    let taken = node_of(store.first().context("no object store")?)?;
    let members = stage.members().await?;
    // Nor one with two members, which are the majority.
    let nodes = members.iter().map(node_of).collect::<Result<Vec<_>>>()?;
    let has_one = |node: &String| nodes.iter().filter(|other| *other == node).count() == 1;
    let mut placed = members.iter().zip(nodes.clone());
    let chosen = placed.find(|(_, node)| node != "node1" && *node != taken && has_one(node));
    let (pod, node) = chosen.with_context(|| format!("no member is alone on another node: {nodes:?}"))?;
    hand_over(stage, &pod.name_any()).await?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let mark = format!("cut_{}", uuid::Uuid::new_v4().simple());
    let write = format!("CREATE TABLE IF NOT EXISTS {mark} AS SELECT 42 AS v");
    machines.link(&node, "down")?;
    let written = until("a write is acknowledged during the cut", MENDED, || {
        attempt(stage, &write)
    });
    let noticed = until("the group reports a missing member", MENDED, || async {
        let status = stage.group().await?.status.unwrap_or_default();
        ensure!(status.ready.as_deref() != Some("3/3"), "all are ready");
        Ok(())
    });
    let (written, noticed) = tokio::join!(written, noticed);
    machines.link(&node, "up")?;
    let (written, noticed) = (written?.as_secs_f32(), noticed?);
    let mended = stage.group_is_ready(3, MENDED).await?;
    let seen = load.end().await?;
    ensure!(stage.identities().await? == before, "pods were made anew");
    let (ledger, read) = (stage.database("ledger").await?, format!("SELECT v FROM {mark}"));
    let kept = ledger
        .execute(Statement::new(read), &SqlOptions::default())
        .await?
        .rows;
    ensure!(kept == [[Value::Integer(42)]], "{kept:?}");
    let (noticed, mended) = (noticed.as_secs_f32(), mended.as_secs_f32());
    Ok(format!(
        "written after {written:.1} s, noticed after {noticed:.1} s, mended {mended:.1} s after it was back; {seen}"
    ))
}

/// A member's disk is given up, as the runbook says; another member takes its place.
pub async fn a_lost_disk_is_replaced(stage: &Stage) -> Result<String> {
    let before = stage.identities().await?;
    let lost = before.last().context("no pods")?.0.clone();
    let load = Load::start(stage.database("ledger").await?).await?;
    let began = Instant::now();
    stage.kubectl(&format!(
        "-n data annotate rg main orion-db.dev/replace={lost} --overwrite"
    ))?;
    until("another member is there instead", MENDED, || async {
        let names = stage.identities().await?;
        ensure!(names.iter().all(|(name, _)| *name != lost), "{names:?}");
        Ok(())
    })
    .await?;
    stage.group_is_ready(3, MENDED).await?;
    let took = began.elapsed();
    stage.kubectl("-n data annotate rg main orion-db.dev/replace-")?;
    let seen = load.end().await?;
    Ok(format!("replaced in {:.1} s; {seen}", took.as_secs_f32()))
}

/// A disk is destroyed with all that was on it, and nobody says anything: its member begins with nothing, and
/// is made up for.
pub async fn a_destroyed_disk_is_made_up_for(stage: &Stage) -> Result<String> {
    let leads = stage.pods("data", "orion-db.dev/leader=true").await?;
    let lost = leads.first().context("nobody leads")?.name_any();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(stage.client.clone(), "data");
    let claim = format!("data-{lost}");
    let old = claims.get(&claim).await?.uid();
    let load = Load::start(stage.database("ledger").await?).await?;
    let began = Instant::now();
    stage.kubectl(&format!("-n data delete pvc {claim} --wait=false"))?;
    stage.kubectl(&format!("-n data delete pod {lost} --wait=false"))?;
    until("the disk is gone", MENDED, || async {
        let found = claims.get_opt(&claim).await?;
        ensure!(found.is_none_or(|found| found.uid() != old), "it is there");
        Ok(())
    })
    .await?;
    stage.group_is_ready(3, MENDED).await?;
    let took = began.elapsed();
    let seen = load.end().await?;
    Ok(format!(
        "the leader's, made up for in {:.1} s; {seen}",
        took.as_secs_f32()
    ))
}

/// While the drained machine is cordoned its member cannot run, and no second one may be evicted. A dry run,
/// which is refused in the same way and does no harm where it is not.
async fn the_budget_keeps(pod: &str) -> Result<()> {
    let mut config = kube::Config::infer().await?;
    // The expected answer is one that clients retry.
    config.default_retry = false;
    let pods: Api<Pod> = Api::namespaced(config.try_into()?, "data");
    let mut eviction = EvictParams::default();
    eviction.post_options.dry_run = true;
    match pods.evict(pod, &eviction).await {
        Err(kube::Error::Api(status)) if status.code == 429 => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => bail!("{pod} may be evicted while another member is away"),
    }
}

/// `kubectl drain` of a machine after the other goes on only when the group can do without. Of machines with
/// one member: where two are, the budget keeps the second one while the first one's disk, which is local,
/// keeps it from running elsewhere.
pub async fn a_drain_waits_for_the_group(stage: &Stage) -> Result<String> {
    let mut members: BTreeMap<String, u32> = BTreeMap::new();
    let pods = stage.named_members().await?;
    for pod in &pods {
        *members.entry(node_of(pod)?).or_default() += 1;
    }
    members.retain(|_, count| *count == 1);
    ensure!(!members.is_empty(), "no machine has just one member");
    let load = Load::start(stage.database("ledger").await?).await?;
    let began = Instant::now();
    for node in members.keys() {
        let drain = format!("drain {node} --ignore-daemonsets --delete-emptydir-data --timeout=90s");
        let other = pods.iter().find(|pod| node_of(pod).is_ok_and(|its| its != *node));
        let other = other.context("no member is on another machine")?.name_any();
        let drained = match stage.kubectl(&drain) {
            Ok(_) => the_budget_keeps(&other).await,
            Err(error) => Err(error),
        };
        stage.kubectl(&format!("uncordon {node}"))?;
        drained?;
        // It may have been on this machine, and a group is ready without it.
        store_is_back(stage).await?;
        stage.group_is_ready(3, MENDED).await?;
    }
    let took = began.elapsed();
    let seen = load.end().await?;
    Ok(format!(
        "{} machines in {:.1} s; {seen}",
        members.len(),
        took.as_secs_f32()
    ))
}

/// Waits until the object store's pod is ready. Returns how long that took.
async fn store_is_back(stage: &Stage) -> Result<Duration> {
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), "store");
    until("the object store is back", MENDED, || async {
        let status = pods.get("s3-0").await?.status.unwrap_or_default();
        let mut conditions = status.conditions.iter().flatten();
        let is_ready = conditions.any(|found| found.type_ == "Ready" && found.status == "True");
        ensure!(is_ready, "not yet");
        Ok(())
    })
    .await
}

/// Writes go on while the object store is away, because they are durable by the log.
pub async fn the_object_store_may_be_away(stage: &Stage) -> Result<String> {
    let load = Load::start(stage.database("ledger").await?).await?;
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), "store");
    // Its pages are on the nodes then: one that only the object store has could not be read.
    attempt(stage, "CREATE TABLE IF NOT EXISTS outage (at)").await?;
    stage.kubectl("-n store scale statefulset s3 --replicas=0")?;
    until("the object store is gone", MENDED, || async {
        ensure!(pods.get_opt("s3-0").await?.is_none(), "not yet");
        Ok(())
    })
    .await?;
    let written = attempt(stage, "INSERT INTO outage VALUES (unixepoch())").await;
    stage.kubectl("-n store scale statefulset s3 --replicas=1")?;
    written.context("no write while the object store is away")?;
    let away = store_is_back(stage).await?;
    stage.group_is_ready(3, MENDED).await?;
    let seen = load.end().await?;
    Ok(format!("back after {:.1} s; {seen}", away.as_secs_f32()))
}
