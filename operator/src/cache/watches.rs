//! The watches that fill the caches, one per kind and namespace. Each event queues a reconcile of the
//! resource that the changed object belongs to, according to its labels.

use super::lenient::{self, Lenient};
use super::store::{Entry, Listing, ObjectKey, Store};
use super::{Caches, MachineSeen, NamespaceSeen, Scope, Target, Wake};
use crate::names;
use futures::StreamExt;
use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    ConfigMap, Namespace, Node, PersistentVolumeClaim, Pod, PodSpec, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource};
use orion_crds::{
    Database, DatabaseStatus, Fleet, NOT_OBSERVED, PlacementMove, PlacementMoveStatus, ReplicationGroup,
    ReplicationGroupStatus,
};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::watch;

/// Objects in one answer of a list.
const PAGE: u32 = 500;

/// Annotation of kubectl: the whole object once more.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

struct Watches {
    caches: Arc<Caches>,
    client: Client,
    wake: Wake,
    /// Watches whose first list has not ended.
    missing: Arc<AtomicUsize>,
    synced: Arc<watch::Sender<bool>>,
    running: Vec<BoxFuture<'static, ()>>,
}

pub(super) async fn run(caches: Arc<Caches>, client: Client, wake: Wake, synced: watch::Sender<bool>) {
    let mut watches = Watches {
        caches: Arc::clone(&caches),
        client,
        wake,
        missing: Arc::default(),
        synced: Arc::new(synced),
        running: Vec::new(),
    };
    let members = watcher::Config::default().labels(names::GROUP).page_size(PAGE);
    let ours = format!("app.kubernetes.io/managed-by={}", names::MANAGER);
    let ours = watcher::Config::default().labels(&ours).page_size(PAGE);
    let all = watcher::Config::default().page_size(PAGE);
    watches.full(&all, |caches| &caches.fleets, strip::<Fleet>);
    watches.full(&all, |caches| &caches.groups, strip_group);
    watches.full(&all, |caches| &caches.databases, strip_database);
    watches.full(&all, |caches| &caches.moves, strip_move);
    watches.full(&all, |caches| &caches.rollouts, strip);
    watches.full(&members, |caches| &caches.sets, strip_set);
    watches.full(&members, |caches| &caches.pods, strip_pod);
    watches.full(&members, |caches| &caches.claims, strip::<PersistentVolumeClaim>);
    watches.metadata::<Service>(&ours, |caches| &caches.services);
    watches.metadata::<ConfigMap>(&all, |caches| &caches.config_maps);
    watches.metadata::<ServiceAccount>(&ours, |caches| &caches.accounts);
    watches.metadata::<PodDisruptionBudget>(&ours, |caches| &caches.budgets);
    watches.metadata::<NetworkPolicy>(&ours, |caches| &caches.policies);
    watches.metadata::<Secret>(&all, |caches| &caches.secrets);
    if caches.scope == Scope::Cluster {
        watches.namespaces(&all);
        watches.machines(&all);
    }
    futures::future::join_all(watches.running).await;
}

impl Watches {
    fn scopes(&self) -> Vec<Option<String>> {
        match &self.caches.scope {
            Scope::Cluster => vec![None],
            Scope::Namespaces(names) => names.iter().cloned().map(Some).collect(),
        }
    }

    fn api<K>(&self, namespace: Option<&str>) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        match namespace {
            None => Api::all(self.client.clone()),
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
        }
    }

    /// Keeps whole objects, but for what `strip` takes away.
    fn full<K>(&mut self, config: &watcher::Config, store: fn(&Caches) -> &Store<K>, strip: fn(&mut K))
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + Debug
            + Send
            + Sync
            + 'static,
    {
        for namespace in self.scopes() {
            let events = watcher(self.api::<Lenient<K>>(namespace.as_deref()), config.clone());
            let keep = move |mut object: K| {
                strip(&mut object);
                let key = ObjectKey::of(object.meta());
                (key, Entry::new(&object.meta().clone(), object))
            };
            self.follow(events, namespace, store, keep, target::<K, K>);
        }
    }

    /// Caches only the owner and the version of each object.
    fn metadata<K>(&mut self, config: &watcher::Config, store: fn(&Caches) -> &Store<()>)
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + Debug
            + Send
            + Sync
            + 'static,
    {
        for namespace in self.scopes() {
            let events = watcher(
                self.api::<Lenient<PartialObjectMeta<K>>>(namespace.as_deref()),
                config.clone(),
            );
            let keep = |object: PartialObjectMeta<K>| {
                let metadata = object.meta();
                (ObjectKey::of(metadata), Entry::new(metadata, ()))
            };
            self.follow(events, namespace, store, keep, target::<K, ()>);
        }
    }

    fn namespaces(&mut self, config: &watcher::Config) {
        let events = watcher(
            Api::<Lenient<PartialObjectMeta<Namespace>>>::all(self.client.clone()),
            config.clone(),
        );
        let keep = |object: PartialObjectMeta<Namespace>| {
            let metadata = object.meta();
            let seen = NamespaceSeen {
                labels: metadata.labels.clone().unwrap_or_default(),
                is_terminating: metadata.deletion_timestamp.is_some(),
            };
            (ObjectKey::of(metadata), Entry::new(metadata, seen))
        };
        let target = |key: &ObjectKey, _: &_| Some(Target::Namespace(key.name.clone()));
        self.follow(events, None, |caches| &caches.namespaces, keep, target);
    }

    /// Node events trigger no reconcile. The pods of a lost Node are not ready, so their group is reconciled
    /// soon anyway.
    fn machines(&mut self, config: &watcher::Config) {
        let events = watcher(Api::<Lenient<Node>>::all(self.client.clone()), config.clone());
        let keep = |node: Node| {
            let seen = MachineSeen::of(&node);
            (ObjectKey::of(&node.metadata), Entry::new(&node.metadata, seen))
        };
        self.follow(events, None, |caches| &caches.machines, keep, |_, _| None);
    }

    fn follow<K, T>(
        &mut self,
        events: impl futures::Stream<Item = watcher::Result<Event<Lenient<K>>>> + Send + 'static,
        namespace: Option<String>,
        store: fn(&Caches) -> &Store<T>,
        keep: impl Fn(K) -> (ObjectKey, Entry<T>) + Send + 'static,
        target: fn(&ObjectKey, &Entry<T>) -> Option<Target>,
    ) where
        K: Resource<DynamicType = ()> + Clone + Send + 'static,
        T: Send + Sync + 'static,
    {
        let (caches, wake) = (Arc::clone(&self.caches), Arc::clone(&self.wake));
        let (missing, synced) = (Arc::clone(&self.missing), Arc::clone(&self.synced));
        let client = self.client.clone();
        missing.fetch_add(1, Ordering::SeqCst);
        self.running.push(Box::pin(async move {
            let mut events = Box::pin(events.default_backoff());
            let (mut listing, mut is_first) = (Listing::default(), true);
            while let Some(event) = events.next().await {
                if let Some(gone) = event.as_ref().ok().and_then(lenient::gone) {
                    store(&caches).gone(&ObjectKey::of(gone), gone.uid.as_deref().unwrap_or_default());
                }
                let event = match event.map(lenient::event) {
                    Ok(Some(event)) => event,
                    Ok(None) => continue,
                    // INVARIANT: a namespace that was deleted, together with the operator's Role in it, does
                    // not block the other namespaces. Tested by
                    // `a_namespace_that_is_gone_keeps_the_operator_from_no_other`.
                    Err(watcher::Error::InitialListFailed(kube::Error::Api(refusal)))
                        if refusal.code == 403 && is_over(&client, namespace.as_deref()).await =>
                    {
                        Event::InitDone
                    }
                    Err(error) => {
                        tracing::warn!(%error, kind = %K::kind(&()), "a watch failed; restarting it");
                        continue;
                    }
                };
                let has_listed = matches!(event, Event::InitDone);
                let event = match event {
                    Event::Init => Event::Init,
                    Event::InitApply(object) => Event::InitApply(keep(object)),
                    Event::InitDone => Event::InitDone,
                    Event::Apply(object) => Event::Apply(keep(object)),
                    Event::Delete(object) => Event::Delete(keep(object)),
                };
                for target in listing.apply(store(&caches), namespace.as_deref(), event, target) {
                    wake(target);
                }
                if has_listed && std::mem::take(&mut is_first) && missing.fetch_sub(1, Ordering::SeqCst) == 1
                {
                    // The receiver may have been dropped.
                    let _ = synced.send(true);
                }
            }
        }));
    }
}

/// Whether a namespace is gone, or goes.
async fn is_over(client: &Client, namespace: Option<&str>) -> bool {
    let Some(namespace) = namespace else {
        return false;
    };
    let found = Api::<Namespace>::all(client.clone()).get_opt(namespace).await;
    found.is_ok_and(|found| found.is_none_or(|found| found.metadata.deletion_timestamp.is_some()))
}

/// The resource to reconcile when this object changes.
fn target<K: Resource<DynamicType = ()>, T>(key: &ObjectKey, entry: &Entry<T>) -> Option<Target> {
    match K::kind(&()).as_ref() {
        "Fleet" => Some(Target::Fleet(key.clone())),
        "ReplicationGroup" => Some(Target::Group(key.clone())),
        "Database" => Some(Target::Database(key.clone())),
        "PlacementMove" => Some(Target::Move(key.clone())),
        "MigrationRollout" => Some(Target::Rollout(key.clone())),
        "ConfigMap" => Some(Target::ConfigMap(key.clone(), entry.group.clone())),
        _ => labelled(key, entry),
    }
}

fn labelled<T>(key: &ObjectKey, entry: &Entry<T>) -> Option<Target> {
    let named = |name: &Option<String>| Some(ObjectKey::new(&key.namespace, name.as_ref()?));
    named(&entry.group)
        .map(Target::Group)
        .or_else(|| named(&entry.database).map(Target::Database))
}

pub(super) fn strip<K: Resource<DynamicType = ()>>(object: &mut K) {
    let metadata = object.meta_mut();
    metadata.managed_fields = None;
    if let Some(annotations) = &mut metadata.annotations {
        annotations.remove(LAST_APPLIED);
    }
}

/// Removes a status that has only the default of the schema, as the functions below do too.
pub(super) fn strip_group(group: &mut ReplicationGroup) {
    strip(group);
    let unseen = ReplicationGroupStatus {
        observed_generation: Some(NOT_OBSERVED),
        ..Default::default()
    };
    group.status.take_if(|status| *status == unseen);
}

pub(super) fn strip_database(database: &mut Database) {
    strip(database);
    let unseen = DatabaseStatus {
        observed_generation: Some(NOT_OBSERVED),
        ..Default::default()
    };
    database.status.take_if(|status| *status == unseen);
}

pub(super) fn strip_move(object: &mut PlacementMove) {
    strip(object);
    let unseen = PlacementMoveStatus {
        observed_generation: Some(NOT_OBSERVED),
        ..Default::default()
    };
    object.status.take_if(|status| *status == unseen);
}

pub(super) fn strip_set(set: &mut StatefulSet) {
    strip(set);
    if let Some(spec) = &mut set.spec {
        spec.template = Default::default();
    }
}

fn strip_pod(pod: &mut Pod) {
    strip(pod);
    let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    pod.spec = Some(PodSpec {
        node_name: machine,
        ..PodSpec::default()
    });
}
