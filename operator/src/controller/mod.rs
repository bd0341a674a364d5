//! The control loops. [`Controller`] queues each changed resource, and one [`Worker`] per kind reconciles it.
//!
//! Every replica runs the watches from its start, so a replica that takes over has full caches. Only the
//! leader reconciles.

mod queue;

use crate::cache::{Caches, Entry, ObjectKey, Scope, Target, Wake, home_of};
use crate::effects::{
    Endpoint, Error, Events, Shared, Writes, reconcile_database, reconcile_fleet, reconcile_group,
    reconcile_move, reconcile_rollout,
};
use crate::metrics::{Kind, Metrics};
use crate::names;
use crate::plan::Lifetimes;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use orion_api::client::Downloads;
use orion_crds::Database;
use orion_crds::database::Phase;
use orion_crds::group::{AllowedNamespaces, Auth, Protocols, ReplicationGroup};
use orion_plan::migrations_config_map;
use queue::{Outcome, Queue};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use url::Url;

/// Concurrent reconciles per kind. It exceeds one lane's limit, so one group's Databases cannot take all
/// slots.
const CONCURRENCY: usize = queue::LANE_MAX + 8;

/// What is under way when a stop is asked for has so long to end.
const END_TIME_MAX: Duration = Duration::from_secs(20);

/// What the operator is started with.
pub struct Settings {
    /// The image of groups that name none.
    pub image: String,
    /// The namespaces to watch.
    pub scope: Scope,
    /// Where nodes are asked.
    pub endpoint: Endpoint,
    /// Counts what is written; tests limit it.
    pub writes: Arc<Writes>,
    /// Counts what is done.
    pub metrics: Arc<Metrics>,
    /// The way for Events: with a pace of its own, so that they take nothing from the writes that make
    /// objects.
    pub events: Client,
    /// The name of this replica in Events.
    pub identity: String,
    /// How long certificates of peers are good; tests shorten it.
    pub lifetimes: Lifetimes,
    /// URLs below which scripts of databases may lie.
    pub source_urls: Vec<Url>,
    /// The cluster's domain in DNS.
    pub domain: String,
}

/// The URL of a pod's admin API.
///
/// INVARIANT: a terminated pod has none. Its status still shows an address, and the new holder of that
/// address would receive the group's admin token. Tested by `a_pod_that_has_ended_is_not_asked`.
pub fn endpoint_by_address(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let mut containers = status.container_statuses.iter().flatten();
    let runs = containers.any(|container| {
        container
            .state
            .as_ref()
            .is_some_and(|state| state.running.is_some())
    });
    let is_over = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
    if is_over || (pod.metadata.deletion_timestamp.is_some() && !runs) {
        return None;
    }
    let address = status.pod_ip.as_ref()?;
    let host = if address.contains(':') {
        format!("[{address}]")
    } else {
        address.clone()
    };
    Some(format!("http://{host}:{}", names::HTTP_PORT))
}

/// The objects that wait for a reconcile.
#[derive(Default)]
pub struct Queues {
    groups: Queue<ObjectKey>,
    databases: Queue<ObjectKey>,
    moves: Queue<ObjectKey>,
    fleets: Queue<ObjectKey>,
    rollouts: Queue<ObjectKey>,
    /// INVARIANT: nothing is queued before this replica leads. A long-running standby would otherwise
    /// accumulate the names of all objects that ever existed. Tested by
    /// `of_two_replicas_one_acts_and_the_other_takes_over`.
    are_open: AtomicBool,
}

impl Queues {
    /// How many objects of a kind are due.
    pub fn depth(&self, kind: Kind) -> usize {
        match kind {
            Kind::Group => self.groups.depth(),
            Kind::Database => self.databases.depth(),
            Kind::Move => self.moves.depth(),
            Kind::Fleet => self.fleets.depth(),
            Kind::Rollout => self.rollouts.depth(),
        }
    }
}

/// The operator, which watches from its start.
pub struct Controller {
    shared: Arc<Shared>,
    queues: Arc<Queues>,
    synced: watch::Receiver<bool>,
    watching: JoinHandle<()>,
}

impl Drop for Controller {
    fn drop(&mut self) {
        self.watching.abort();
    }
}

impl Controller {
    /// Begins to watch.
    pub fn start(client: Client, settings: Settings) -> Controller {
        let caches = Arc::new(Caches::of(settings.scope));
        let queues = Arc::new(Queues::default());
        let wake = wake(&caches, &queues);
        let (sender, synced) = watch::channel(false);
        let filling = Arc::clone(&caches).run(client.clone(), Arc::clone(&wake), sender);
        let (events, publishing) = Events::new(settings.events, &settings.identity);
        let watching = tokio::spawn(async move {
            tokio::join!(filling, publishing);
        });
        let shared = Shared {
            client,
            image: settings.image,
            endpoint: settings.endpoint,
            caches,
            wake,
            writes: settings.writes,
            metrics: settings.metrics,
            events,
            lifetimes: settings.lifetimes,
            downloads: Downloads::from(settings.source_urls),
            domain: settings.domain,
            kept: Default::default(),
        };
        Controller {
            shared: Arc::new(shared),
            queues,
            synced,
            watching,
        }
    }

    /// What the watches have.
    pub fn caches(&self) -> &Arc<Caches> {
        &self.shared.caches
    }

    /// What waits.
    pub fn queues(&self) -> &Arc<Queues> {
        &self.queues
    }

    /// Waits until everything was listed once.
    pub async fn synced(&self) {
        // The sender lives as long as the watches.
        let _ = self.synced.clone().wait_for(|is_synced| *is_synced).await;
    }

    /// Queues all that is there, and from now on what changes.
    fn open_queues(&self) {
        self.queues.are_open.store(true, Ordering::SeqCst);
        let caches = &self.shared.caches;
        let groups = caches.groups.names(|_, _| true).into_iter().map(Target::Group);
        let databases = caches
            .databases
            .names(|_, _| true)
            .into_iter()
            .map(Target::Database);
        let moves = caches.moves.names(|_, _| true).into_iter().map(Target::Move);
        let fleets = caches.fleets.names(|_, _| true).into_iter().map(Target::Fleet);
        groups
            .chain(databases)
            .chain(moves)
            .chain(fleets)
            .chain(
                caches
                    .rollouts
                    .names(|_, _| true)
                    .into_iter()
                    .map(Target::Rollout),
            )
            .for_each(&*self.shared.wake);
    }

    /// Reconciles objects until `stop`. Running reconciles end first, at the latest between two actions.
    pub async fn work(&self, stop: &CancellationToken) {
        self.synced().await;
        self.open_queues();
        let (queues, shared) = (&self.queues, || Arc::clone(&self.shared));
        let worker = |kind, queue| Worker {
            kind,
            queue,
            metrics: &self.shared.metrics,
        };
        tokio::join!(
            worker(Kind::Group, &queues.groups).run(stop, |key| group(shared(), key)),
            worker(Kind::Database, &queues.databases).run(stop, |key| database(shared(), key)),
            worker(Kind::Move, &queues.moves).run(stop, |key| placement_move(shared(), key)),
            worker(Kind::Fleet, &queues.fleets).run(stop, |key| fleet(shared(), key)),
            worker(Kind::Rollout, &queues.rollouts).run(stop, |key| migration_rollout(shared(), key)),
        );
    }
}

/// What each group asked of its databases when it was last seen.
#[derive(Default)]
struct Terms(Mutex<BTreeMap<ObjectKey, GroupTerms>>);

type GroupTerms = (AllowedNamespaces, Auth, Option<Protocols>, Option<String>, bool);

impl Terms {
    /// Notes them; true if they are not what they were, or the group is gone.
    fn are_other(&self, key: &ObjectKey, group: Option<&ReplicationGroup>) -> bool {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(group) = group else {
            known.remove(key);
            return true;
        };
        let now = (
            group.spec.allowed_namespaces.clone(),
            group.spec.auth.clone(),
            group.spec.protocols,
            group.fleet().map(str::to_owned),
            group.serves_tls(),
        );
        known.insert(key.clone(), now.clone()) != Some(now)
    }
}

/// Returns the callback that queues changed objects. A changed group also queues its Databases that are not
/// Ready, or all of them if it was deleted or its [`Terms`] changed, its Fleet, and its standby groups, which
/// must follow it. A changed namespace queues its Databases, because its labels decide whether they are
/// admitted.
fn wake(caches: &Arc<Caches>, queues: &Arc<Queues>) -> Wake {
    let (caches, queues) = (Arc::downgrade(caches), Arc::clone(queues));
    let terms = Terms::default();
    Arc::new(move |target| {
        if !queues.are_open.load(Ordering::SeqCst) {
            return;
        }
        let add_database = |key: ObjectKey| {
            let database = caches.upgrade().and_then(|caches| caches.databases.get(&key));
            queues.databases.add(key, database.as_deref().map(home_of));
        };
        match target {
            Target::Database(key) => add_database(key),
            Target::Fleet(key) => queues.fleets.add(key, None),
            Target::Rollout(key) => queues.rollouts.add(key, None),
            Target::Move(key) => {
                // One lane for each namespace, so that a tenant's moves do not hold up those of others.
                let lane = ObjectKey::new(&key.namespace, "");
                queues.moves.add(key, Some(lane));
            }
            Target::Namespace(name) => {
                let its = caches
                    .upgrade()
                    .map(|caches| caches.databases.names(|key, _| key.namespace == name));
                its.into_iter().flatten().for_each(add_database);
            }
            Target::ConfigMap(key, group) => {
                let names_it = |own: &ObjectKey, entry: &Entry<Database>| {
                    own.namespace == key.namespace && migrations_config_map(&entry.value) == Some(&key.name)
                };
                let users = caches.upgrade().map(|caches| caches.databases.names(names_it));
                users.into_iter().flatten().for_each(add_database);
                let rollouts = caches.upgrade().map(|caches| {
                    caches.rollouts.names(|own, entry| {
                        own.namespace == key.namespace
                            && entry.value.spec.migrations.config_map.name == key.name
                    })
                });
                rollouts
                    .into_iter()
                    .flatten()
                    .for_each(|rollout| queues.rollouts.add(rollout, None));
                if let Some(group) = group {
                    queues.groups.add(ObjectKey::new(&key.namespace, &group), None);
                }
            }
            Target::Group(key) => {
                let caches = caches.upgrade();
                let group = caches.as_ref().and_then(|caches| caches.groups.get(&key));
                let concerns_all = terms.are_other(&key, group.as_deref());
                for (database, object) in caches.iter().flat_map(|caches| caches.databases_of(&key)) {
                    let phase = object.status.as_ref().and_then(|status| status.phase);
                    if phase != Some(Phase::Ready) || concerns_all {
                        queues.databases.add(database, Some(key.clone()));
                    }
                }
                for standby in group.iter().flat_map(|group| &group.spec.failover.standby_groups) {
                    let namespace = standby.namespace.as_ref().unwrap_or(&key.namespace);
                    queues.groups.add(ObjectKey::new(namespace, &standby.name), None);
                }
                if let Some(fleet) = group.as_ref().and_then(|group| group.spec.fleet.as_ref()) {
                    queues
                        .fleets
                        .add(ObjectKey::new(&key.namespace, &fleet.name), None);
                }
                queues.groups.add(key, None);
            }
        }
    })
}

async fn group(shared: Arc<Shared>, key: ObjectKey) -> Result<Option<Duration>, Error> {
    let group = shared.caches.groups.get(&key);
    shared.note_group(&key, group.as_deref());
    match group {
        Some(group) => reconcile_group(&shared, &group).await.map(Some),
        None => Ok(None),
    }
}

async fn fleet(shared: Arc<Shared>, key: ObjectKey) -> Result<Option<Duration>, Error> {
    match shared.caches.fleets.get(&key) {
        Some(fleet) => reconcile_fleet(&shared, &fleet).await.map(Some),
        None => Ok(None),
    }
}

async fn database(shared: Arc<Shared>, key: ObjectKey) -> Result<Option<Duration>, Error> {
    match shared.caches.databases.get(&key) {
        Some(database) => reconcile_database(&shared, &database).await.map(Some),
        None => Ok(None),
    }
}

async fn placement_move(shared: Arc<Shared>, key: ObjectKey) -> Result<Option<Duration>, Error> {
    match shared.caches.moves.get(&key) {
        Some(object) => reconcile_move(&shared, &object).await.map(Some),
        None => Ok(None),
    }
}

async fn migration_rollout(shared: Arc<Shared>, key: ObjectKey) -> Result<Option<Duration>, Error> {
    match shared.caches.rollouts.get(&key) {
        Some(object) => reconcile_rollout(&shared, &object).await.map(Some),
        None => Ok(None),
    }
}

/// Reconciles the objects of one kind.
struct Worker<'a> {
    kind: Kind,
    queue: &'a Queue<ObjectKey>,
    metrics: &'a Metrics,
}

type Reconciled = (ObjectKey, Duration, Result<Option<Duration>, Error>);

impl Worker<'_> {
    async fn run<F>(self, stop: &CancellationToken, reconcile: impl Fn(ObjectKey) -> F)
    where
        F: Future<Output = Result<Option<Duration>, Error>> + Send + 'static,
    {
        // Those that are under way end with this future.
        let mut under_way: JoinSet<Reconciled> = JoinSet::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                Some(reconciled) = under_way.join_next() => self.ended(reconciled),
                (key, waited) = self.queue.next(), if under_way.len() < CONCURRENCY => {
                    self.metrics.waited(self.kind, waited);
                    let (begun, reconciles) = (Instant::now(), reconcile(key.clone()));
                    under_way.spawn(async move {
                        let result = reconciles.await;
                        (key, begun.elapsed(), result)
                    });
                }
            }
        }
        let end = async {
            while let Some(reconciled) = under_way.join_next().await {
                self.ended(reconciled);
            }
        };
        if tokio::time::timeout(END_TIME_MAX, end).await.is_err() {
            tracing::warn!(kind = ?self.kind, "aborted reconciles that did not finish in time");
        }
    }

    fn ended(&self, reconciled: Result<Reconciled, tokio::task::JoinError>) {
        let (key, time, result) = match reconciled {
            Ok(reconciled) => reconciled,
            // Which object it was is lost with it. To go on would be to leave that one alone for ever,
            // without a word.
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => return,
            },
        };
        self.metrics.reconciled(self.kind, time, result.is_ok());
        let outcome = match result {
            Ok(Some(again)) => Outcome::Again(again),
            Ok(None) => Outcome::Gone,
            Err(error) => {
                tracing::warn!(%error, kind = ?self.kind, object = %key, "reconcile failed; retrying");
                Outcome::Failed
            }
        };
        self.queue.done(&key, outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pod_that_has_ended_is_not_asked() {
        for (phase, state, goes, is_asked) in [
            ("Running", "running", false, true),
            ("Running", "running", true, true),
            ("Running", "terminated", true, false),
            ("Failed", "terminated", false, false),
        ] {
            let container = json!({
                "name": "orion", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": {state: {"exitCode": 0}}
            });
            let pod = serde_json::from_value(json!({
                "metadata": {"deletionTimestamp": goes.then_some("2026-01-01T00:00:00Z")},
                "status": {"phase": phase, "podIP": "10.0.0.1", "containerStatuses": [container]}
            }));
            let endpoint = endpoint_by_address(&pod.expect("a pod"));
            assert_eq!(endpoint.is_some(), is_asked, "{phase} {state} {goes}");
        }
    }
}
