//! The scenarios' access to the cluster. [`Stage`] provides the API, `kubectl`, `helm` and, on the cluster of
//! `e2e/up`, the machines.

use crate::machines::Machines;
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use orion_crds::group::Phase;
use orion_crds::{Database, ReplicationGroup};
use std::future::Future;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

/// Namespace of the operator.
pub const OPERATOR: &str = "orion-system";
/// Namespace of the group `main`.
pub const DATA: &str = "data";
/// The group of most scenarios.
pub const GROUP: &str = "main";

/// A cluster, empty at first; scenarios run in it one after the other.
pub struct Stage {
    /// May do everything.
    pub client: Client,
    /// Nodes that can be cut off and processes that can be killed; none where the cluster is somebody else's.
    pub machines: Option<Machines>,
    root: PathBuf,
}

impl Stage {
    /// The cluster of KUBECONFIG.
    pub async fn new() -> Result<Stage> {
        let client = Client::try_default()
            .await
            .context("KUBECONFIG names no cluster")?;
        client
            .apiserver_version()
            .await
            .context("the cluster does not answer")?;
        Ok(Stage {
            client,
            machines: Machines::from_environment(),
            root: PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")),
        })
    }

    /// Runs a program in the checkout and returns what it printed.
    pub fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        let output = tokio::task::block_in_place(|| {
            Command::new(program)
                .args(arguments)
                .current_dir(&self.root)
                .output()
        });
        let output = output.with_context(|| format!("cannot run {program}"))?;
        let reported = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "{program} {}: {}",
            arguments.join(" "),
            reported.trim()
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// `kubectl`, with arguments between spaces.
    pub fn kubectl(&self, line: &str) -> Result<String> {
        let arguments: Vec<&str> = line.split_whitespace().collect();
        self.run("kubectl", &arguments)
    }

    /// Applies one of `manifests`.
    pub fn apply(&self, name: &str) -> Result<()> {
        self.kubectl(&format!("apply -f e2e/scenarios/manifests/{name}.yaml"))
            .map(drop)
    }

    /// Applies a manifest from memory.
    pub fn apply_text(&self, manifest: &str) -> Result<()> {
        let file = std::env::temp_dir().join(format!("orion-e2e-{}.yaml", uuid::Uuid::new_v4()));
        std::fs::write(&file, manifest)?;
        let applied = self.run("kubectl", &["apply", "-f", &file.to_string_lossy()]);
        std::fs::remove_file(&file)?;
        applied.map(drop)
    }

    /// Starts the object store, unless it runs.
    pub fn start_store(&self) -> Result<()> {
        self.apply("store")?;
        self.kubectl("-n store rollout status statefulset/s3 --timeout=60s")
            .map(drop)
    }

    /// Lifts `deleteProtection` from the groups of a namespace.
    pub fn unprotect(&self, namespace: &str) -> Result<()> {
        for group in self.kubectl(&format!("-n {namespace} get rg -o name"))?.lines() {
            let patch = r#"{"spec":{"deleteProtection":false}}"#;
            self.kubectl(&format!("-n {namespace} patch {group} --type=merge -p {patch}"))?;
        }
        Ok(())
    }

    /// Deletes a namespace, also one with protected groups. `more` has further arguments for kubectl.
    pub async fn delete_namespace(&self, namespace: &str, more: &str) -> Result<()> {
        self.unprotect(namespace)?;
        // The admission policy reads the groups from a cache.
        until(
            "the namespace may be deleted",
            Duration::from_secs(30),
            || async {
                self.kubectl(&format!(
                    "delete namespace {namespace} --dry-run=server --wait=false"
                ))
            },
        )
        .await?;
        self.kubectl(&format!("delete namespace {namespace} {more}"))
            .map(drop)
    }

    /// The group.
    pub async fn group(&self) -> Result<ReplicationGroup> {
        let groups: Api<ReplicationGroup> = Api::namespaced(self.client.clone(), DATA);
        Ok(groups.get(GROUP).await?)
    }

    /// Waits until the group reports that it matches its current spec. Returns how long that took.
    pub async fn group_is_ready(&self, members: usize, within: Duration) -> Result<Duration> {
        let wanted = format!("{members}/{members}");
        until("the group is ready", within, || async {
            let group = self.group().await?;
            let status = group.status.clone().unwrap_or_default();
            let is_current = status.observed_generation == group.metadata.generation;
            let pods = self.members().await?.len();
            match is_current
                && status.phase == Some(Phase::Ready)
                && status.ready.as_deref() == Some(&*wanted)
                && pods == members
            {
                true => Ok(()),
                false => bail!(
                    "{:?} {:?} {:?}, {pods} pods",
                    status.phase,
                    status.ready,
                    status.message
                ),
            }
        })
        .await
    }

    /// Waits until a database says that it is ready. Returns how long that took.
    pub async fn database_is_ready(&self, namespace: &str, name: &str, within: Duration) -> Result<Duration> {
        let databases: Api<Database> = Api::namespaced(self.client.clone(), namespace);
        until("the database is ready", within, || async {
            let status = databases.get(name).await?.status.unwrap_or_default();
            match status.phase == Some(orion_crds::database::Phase::Ready) {
                true => Ok(()),
                false => bail!("{:?} {:?}", status.phase, status.message),
            }
        })
        .await
    }

    /// The pod that leads, as the group's status says.
    pub async fn leader(&self) -> Result<String> {
        let leader = self.group().await?.status.and_then(|status| status.leader?.pod);
        leader.context("nobody leads")
    }

    /// The group's pods.
    pub async fn members(&self) -> Result<Vec<Pod>> {
        self.pods(DATA, "orion-db.dev/group=main,app.kubernetes.io/name=orion")
            .await
    }

    /// Those of them that the group's status names. A StatefulSet's controller may make one more pod just
    /// after the set was deleted.
    pub async fn named_members(&self) -> Result<Vec<Pod>> {
        let named = self.group().await?.status.unwrap_or_default().members;
        let mut pods = self.members().await?;
        pods.retain(|pod| named.iter().any(|member| member.pod == pod.name_any()));
        Ok(pods)
    }

    /// Pods by label.
    pub async fn pods(&self, namespace: &str, labels: &str) -> Result<Vec<Pod>> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        Ok(pods.list(&ListParams::default().labels(labels)).await?.items)
    }

    /// Name and identity of the group's pods: the same as long as none was made anew.
    pub async fn identities(&self) -> Result<Vec<(String, String)>> {
        let pods = self.members().await?;
        let mut identities: Vec<_> = pods
            .iter()
            .map(|pod| (pod.name_any(), pod.uid().unwrap_or_default()))
            .collect();
        identities.sort();
        Ok(identities)
    }

    /// A client of a database of the group, through the group's Service, with the token of its Secret.
    pub async fn database(&self, name: &str) -> Result<orion_api::client::Client> {
        let (url, token) = self.access(name).await?;
        Ok(orion_api::client::Client::new(&url, Some(&token))?)
    }

    /// Its URL, and the token that its Secret has now.
    pub async fn access(&self, name: &str) -> Result<(String, String)> {
        self.access_through(GROUP, name).await
    }

    /// The same, through any of the group's Services.
    pub async fn access_through(&self, service: &str, name: &str) -> Result<(String, String)> {
        let services: Api<Service> = Api::namespaced(self.client.clone(), DATA);
        let service = services.get(service).await?;
        let address = service
            .spec
            .and_then(|spec| spec.cluster_ip)
            .context("the Service has no address")?;
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), DATA);
        let data = secrets.get(&format!("{name}-db")).await?.data.unwrap_or_default();
        let token = data.get("token").context("the Secret has no token")?;
        let token = String::from_utf8(token.0.clone())?;
        Ok((format!("http://{address}:8091/{name}/"), token))
    }
}

/// Polls until the check succeeds. The error contains the last failure.
pub async fn until<T, F>(what: &str, within: Duration, mut reconcile: impl FnMut() -> F) -> Result<Duration>
where
    F: Future<Output = Result<T>>,
{
    let began = Instant::now();
    loop {
        match reconcile().await {
            Ok(_) => return Ok(began.elapsed()),
            Err(error) if began.elapsed() > within => {
                return Err(error.context(format!("not within {within:?}: {what}")));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
