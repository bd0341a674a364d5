//! The test fixture. A [`Stage`] is a namespace with its own operator and fake nodes.

use crate::kubelet::{self, Machine, Urls};
use crate::nodes::Cluster;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use orion_api::admin::{Problem, ProblemKind};
use orion_apiserver::{ApiServer, Controllers};
use orion_crds::condition::{Status, find};
use orion_crds::group::{ReplicationGroupStatus, condition};
use orion_crds::{Database, ReplicationGroup};
use orion_operator::api;
use orion_operator::cache::Scope;
use orion_operator::controller::{Controller, Settings};
use orion_operator::effects::Writes;
use orion_operator::metrics::{Kind, Metrics, Reconciles};
use orion_operator::plan::Lifetimes;
use serde_json::{Value, json};
use std::fmt::Debug;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

/// Far longer than anything takes here: a test that comes so far has failed.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A running operator.
pub struct Operator {
    pub stop: CancellationToken,
    pub task: tokio::task::JoinHandle<()>,
    pub writes: Arc<Writes>,
    metrics: Arc<Metrics>,
}

impl Operator {
    /// The number of successful group reconciles.
    pub fn reconciles(&self) -> u64 {
        self.ended("ok")
    }

    /// The number of group reconciles with this result: `ok` or `error`.
    pub fn ended(&self, result: &'static str) -> u64 {
        let kind = Kind::Group;
        self.metrics
            .reconciles
            .get_or_create(&Reconciles { kind, result })
            .get()
    }
}

/// One test's namespace, with its fake nodes and its API server.
pub struct Stage {
    pub client: Client,
    pub namespace: String,
    pub cluster: Cluster,
    pub urls: Urls,
    /// URLs below which operators read scripts.
    pub source_urls: Vec<url::Url>,
    /// `None` if the test uses the shared server.
    own_server: Option<ApiServer>,
}

fn shared_server() -> &'static ApiServer {
    orion_apiserver::shared(Controllers::On)
}

impl Stage {
    /// A namespace on the API server that all tests share. The operator watches only this namespace.
    ///
    /// The long tier uses [`Stage::isolated`] instead, so the same tests also cover a cluster-wide operator.
    pub async fn new() -> Stage {
        match crate::tier::is_long() {
            true => Stage::isolated().await,
            false => Stage::on(None).await,
        }
    }

    /// Starts an API server for this test alone, which takes several seconds. The operator watches all
    /// namespaces. Use this to stop the server, to change cluster-wide objects, or for a second namespace.
    pub async fn isolated() -> Stage {
        let server = ApiServer::start(Controllers::On).expect("the API server starts");
        Stage::on(Some(server)).await
    }

    async fn on(own_server: Option<ApiServer>) -> Stage {
        static SHARED_CRDS: OnceCell<()> = OnceCell::const_new();
        // Shown where a test fails.
        let _ = tracing_subscriber::fmt()
            .with_test_writer()
            .with_max_level(tracing::Level::INFO)
            .try_init();
        let server = own_server.as_ref().unwrap_or_else(|| shared_server());
        let client = server.client().await.expect("it answers");
        match own_server {
            Some(_) => install(&client).await,
            None => *SHARED_CRDS.get_or_init(|| install(&client)).await,
        }
        let namespace = server.namespace(&client).await.expect("a namespace can be made");
        let (cluster, urls) = (Cluster::default(), Urls::default());
        let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
        tokio::spawn(kubelet::run(Machine {
            pods,
            namespace: namespace.clone(),
            cluster: Arc::clone(&cluster),
            urls: Arc::clone(&urls),
            network: None,
            pause: Duration::from_millis(50),
        }));
        Stage {
            client,
            namespace,
            cluster,
            urls,
            source_urls: Vec::new(),
            own_server,
        }
    }

    /// The API server of a stage made by [`Stage::isolated`].
    pub fn own_server(&self) -> &ApiServer {
        self.own_server.as_ref().expect("the test uses Stage::isolated")
    }

    /// Starts an operator that writes at most so often.
    pub fn operator(&self, writes: Writes) -> Operator {
        self.operator_with(writes, Lifetimes::default())
    }

    /// The same, with other lives of certificates.
    pub fn operator_with(&self, writes: Writes, lifetimes: Lifetimes) -> Operator {
        let server = self.own_server.as_ref().unwrap_or_else(|| shared_server());
        let config = server.config().expect("its address is a URL");
        self.operator_by(api::connect(config).expect("a client"), writes, lifetimes)
    }

    /// The same, with another way to the API server.
    pub fn operator_by(&self, client: Client, writes: Writes, lifetimes: Lifetimes) -> Operator {
        let stop = CancellationToken::new();
        let urls = Arc::clone(&self.urls);
        let endpoint = move |pod: &Pod| urls.lock().expect("no panic").get(&pod.uid()?).cloned();
        let writes = Arc::new(writes);
        let metrics = Arc::<Metrics>::default();
        let settings = Settings {
            image: "orion:1".into(),
            scope: match self.own_server {
                Some(_) => Scope::Cluster,
                None => Scope::Namespaces(vec![self.namespace.clone()]),
            },
            endpoint: Arc::new(endpoint),
            writes: Arc::clone(&writes),
            metrics: Arc::clone(&metrics),
            events: self.client.clone(),
            identity: "tests".into(),
            lifetimes,
            source_urls: self.source_urls.clone(),
            domain: "cluster.local".into(),
        };
        let controller = Controller::start(client, settings);
        let until = stop.clone();
        let task = tokio::spawn(async move { controller.work(&until).await });
        Operator {
            stop,
            task,
            writes,
            metrics,
        }
    }

    pub fn groups(&self) -> Api<ReplicationGroup> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn databases(&self) -> Api<Database> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub async fn make_group(&self, replicas: u32) {
        self.make_group_with(replicas, json!({})).await;
    }

    /// `more` are fields of the spec, which are added or take the place of the usual ones.
    pub async fn make_group_with(&self, replicas: u32, more: Value) {
        let mut group = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "main"},
            "spec": {
                "memberSets": [{"name": "a", "replicas": replicas, "storage": {"size": "1Gi"}}],
                "objectStore": {"url": "s3://bucket", "workloadIdentity": {"serviceAccountName": "cloud"}}
            }
        });
        for (key, value) in more.as_object().expect("fields of the spec") {
            group["spec"][key] = value.clone();
        }
        let group = serde_json::from_value(group).expect("a group");
        self.groups()
            .create(&PostParams::default(), &group)
            .await
            .expect("it is taken");
    }

    pub async fn delete_group(&self) {
        let deleted = self.groups().delete("main", &DeleteParams::default()).await;
        deleted.expect("it can be deleted");
    }

    pub async fn delete_database(&self, name: &str) {
        let deleted = self.databases().delete(name, &DeleteParams::default()).await;
        deleted.expect("it can be deleted");
    }

    pub async fn make_database(&self, name: &str, spec: Value) {
        let mut object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": name}, "spec": spec
        });
        object["spec"]["groupRef"] = json!({"name": "main"});
        let database = serde_json::from_value(object).expect("a database");
        self.databases()
            .create(&PostParams::default(), &database)
            .await
            .expect("it is taken");
    }

    pub async fn change_group(&self, change: Value) {
        let patched = self
            .groups()
            .patch("main", &PatchParams::default(), &Patch::Merge(change))
            .await;
        patched.expect("it is taken");
    }

    pub async fn scale(&self, replicas: u32) {
        let sets = json!([{"name": "a", "replicas": replicas, "storage": {"size": "1Gi"}}]);
        self.change_group(json!({ "spec": { "memberSets": sets } })).await;
    }

    /// The group, if it is ready with so many voters, all of its last generation.
    #[expect(clippy::result_large_err, reason = "a test prints the status")]
    pub async fn ready_group(&self, voters: usize) -> Result<ReplicationGroup, ReplicationGroupStatus> {
        let group = self.groups().get("main").await.expect("it is there");
        let status = group.status.clone().unwrap_or_default();
        let is_new = status.observed_generation == group.metadata.generation;
        let settled =
            ["Ready", "Progressing"].map(|type_| find(&status.conditions, type_).map(|found| found.status));
        let votes = self.cluster.lock().expect("no panic").voters().len() == voters;
        let is_ready = is_new && votes && settled == [Some(Status::True), Some(Status::False)];
        if is_ready { Ok(group) } else { Err(status) }
    }

    /// Waits for it.
    pub async fn group_is_ready(&self, voters: usize) -> ReplicationGroup {
        until("the group is ready", || self.ready_group(voters)).await
    }

    /// Waits for a reason of the group's condition Ready, which is not so.
    pub async fn group_reports(&self, reason: &str) {
        self.group_has(condition::READY, Status::False, reason).await;
    }

    /// Waits until a condition of the group is so, for this reason. Returns the message.
    pub async fn group_has(&self, type_: &str, status: Status, reason: &str) -> String {
        until(reason, || async {
            let group = self.groups().get("main").await.expect("it is there");
            let found = find(&group.status.clone().unwrap_or_default().conditions, type_).cloned();
            let found = found.filter(|found| found.status == status && found.reason == reason);
            found.map(|found| found.message).ok_or(group.status)
        })
        .await
    }

    /// Waits until a condition of a Database is so, for this reason. Returns the message.
    pub async fn database_has(&self, name: &str, type_: &str, status: Status, reason: &str) -> String {
        until(reason, || async {
            let database = self.databases().get(name).await.expect("it is there");
            let found = find(&database.status.clone().unwrap_or_default().conditions, type_).cloned();
            let found = found.filter(|found| found.status == status && found.reason == reason);
            found.map(|found| found.message).ok_or(database.status)
        })
        .await
    }

    /// Waits until an object is not there.
    pub async fn is_gone(&self, kind: &str, name: &str) {
        until(&format!("{kind} {name} is gone"), || async {
            self.get(kind, name).await.map_or(Ok(()), Err)
        })
        .await;
    }

    /// From now on all nodes say that the object store is away, or nothing.
    pub fn set_store_away(&self, is_away: bool) {
        let problem = is_away.then(|| Problem {
            kind: ProblemKind::ObjectStoreUnavailable,
            message: "no answer".into(),
        });
        self.cluster.lock().expect("no panic").problems = problem.into_iter().collect();
    }

    pub fn api(&self, kind: &str) -> Api<DynamicObject> {
        let (group, version) = match kind {
            "StatefulSet" => ("apps", "v1"),
            "NetworkPolicy" => ("networking.k8s.io", "v1"),
            "PodDisruptionBudget" => ("policy", "v1"),
            "Fleet" | "ReplicationGroup" | "Database" | "PlacementMove" | "MigrationRollout" => {
                ("orion-db.dev", "v1alpha1")
            }
            _ => ("", "v1"),
        };
        let gvk = kube::core::GroupVersionKind::gvk(group, version, kind);
        let resource = kube::core::ApiResource::from_gvk(&gvk);
        Api::namespaced_with(self.client.clone(), &self.namespace, &resource)
    }

    pub async fn get(&self, kind: &str, name: &str) -> Option<DynamicObject> {
        self.api(kind).get_opt(name).await.expect("the server answers")
    }
}

/// Asks again and again; what it saw last is in the failure.
pub async fn until<T, E: Debug, F: Future<Output = Result<T, E>>>(what: &str, ask: impl FnMut() -> F) -> T {
    until_within(WAIT_MAX, what, ask).await
}

/// The same, for what may take longer.
pub async fn until_within<T, E: Debug, F: Future<Output = Result<T, E>>>(
    wait_limit: Duration,
    what: &str,
    mut ask: impl FnMut() -> F,
) -> T {
    let end = Instant::now() + wait_limit;
    loop {
        match ask().await {
            Ok(value) => return value,
            Err(seen) => assert!(Instant::now() < end, "not in time: {what}; seen: {seen:#?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub async fn install(client: &Client) {
    let ours = orion_crds::schema::crds().expect("the definitions are JSON");
    define(client, &ours).await;
}

/// Makes kinds, and waits until they are known.
pub async fn define(client: &Client, kinds: &[Value]) {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    for definition in kinds {
        let name = definition["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let applied = definitions
            .patch(&name, &PatchParams::apply("tests"), &Patch::Apply(definition))
            .await;
        applied.expect("it is taken");
        until(&name, || async {
            let found = definitions.get(&name).await.expect("it was just written");
            let conditions = found.status.and_then(|status| status.conditions).unwrap_or_default();
            let is_there = |condition: &&k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinitionCondition| {
                condition.type_ == "Established" && condition.status == "True"
            };
            if conditions.iter().find(is_there).is_some() { Ok(()) } else { Err(conditions) }
        })
        .await;
    }
}
