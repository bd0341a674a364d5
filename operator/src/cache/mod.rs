//! Watch caches for Orion's resources and the objects that they own.
//!
//! A reconcile reads from [`Caches`] instead of querying the API server. For most kinds the cache holds only
//! the owner and the resource version. `effects/objects.rs` compares the content once per version.
//!
//! LIMIT: the caches lag by some milliseconds. This is safe because the process always sees its own writes
//! (`store`), a change by another writer triggers another reconcile, deletions and evictions name the uid
//! that was observed, and the Raft membership is queried every time.

mod lenient;
mod store;
mod watches;

pub use store::{Content, Entry, ObjectKey, Store, owner_of, version};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Client;
use orion_api::admin::Topology;
use orion_crds::reference::GroupRef;
use orion_crds::{Database, Fleet, MigrationRollout, PlacementMove, ReplicationGroup};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The namespaces that the operator watches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// All.
    #[default]
    Cluster,
    /// These only: a Role in each is enough.
    Namespaces(Vec<String>),
}

/// What to reconcile after a change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// A Fleet.
    Fleet(ObjectKey),
    /// A group.
    Group(ObjectKey),
    /// A database.
    Database(ObjectKey),
    /// A PlacementMove.
    Move(ObjectKey),
    /// A MigrationRollout.
    Rollout(ObjectKey),
    /// The databases of a namespace.
    Namespace(String),
    /// The objects whose migrations are in a ConfigMap, and the group that the ConfigMap's label names.
    ConfigMap(ObjectKey, Option<String>),
}

/// Told of each change.
pub type Wake = Arc<dyn Fn(Target) + Send + Sync>;

/// What is kept of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceSeen {
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Whether it is being deleted.
    pub is_terminating: bool,
}

/// What is kept of a Node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineSeen {
    /// By its labels.
    pub location: Topology,
    /// Whether the Node is tainted as out of service.
    pub is_out_of_service: bool,
    /// Since when the Node is tainted as unreachable, in Unix seconds.
    pub unreachable_since: Option<i64>,
}

impl MachineSeen {
    /// Of a Node, by the taint that Kubernetes has for it.
    pub fn of(node: &Node) -> MachineSeen {
        let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref());
        let mut taints = taints.into_iter().flatten();
        let unreachable = taints.clone().filter(|taint| taint.key == UNREACHABLE);
        let label = |name: &str| node.metadata.labels.as_ref()?.get(name).cloned();
        MachineSeen {
            location: Topology {
                cloud: label(CLOUD),
                region: label(REGION),
                zone: label(ZONE),
            },
            is_out_of_service: taints.any(|taint| taint.key == OUT_OF_SERVICE),
            unreachable_since: unreachable
                .filter_map(|taint| Some(taint.time_added.as_ref()?.0.as_second()))
                .min(),
        }
    }
}

/// Label of machines. Not every cluster copies it to their pods.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// The label of a Node that names its region.
pub(crate) const REGION: &str = "topology.kubernetes.io/region";

/// The label of a Node that names its cloud.
pub(crate) const CLOUD: &str = "orion-db.dev/cloud";

/// Taint of a machine that does not come back.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

/// Taint of a machine whose kubelet has stopped reporting.
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// All that is watched.
#[derive(Default)]
pub struct Caches {
    /// Which namespaces.
    pub scope: Scope,
    /// Fleets.
    pub fleets: Store<Fleet>,
    /// Groups.
    pub groups: Store<ReplicationGroup>,
    /// Databases.
    pub databases: Store<Database>,
    /// PlacementMoves.
    pub moves: Store<PlacementMove>,
    /// MigrationRollouts.
    pub rollouts: Store<MigrationRollout>,
    /// StatefulSets of members, without their templates.
    pub sets: Store<StatefulSet>,
    /// Pods of members, without their specs but for the machine.
    pub pods: Store<Pod>,
    /// Disks of members.
    pub claims: Store<PersistentVolumeClaim>,
    /// The metadata of the operator's Services.
    pub services: Store<()>,
    /// The metadata of all ConfigMaps, because a changed one may hold new migrations.
    pub config_maps: Store<()>,
    /// The metadata of the operator's ServiceAccounts.
    pub accounts: Store<()>,
    /// The metadata of the operator's PodDisruptionBudgets.
    pub budgets: Store<()>,
    /// The metadata of the operator's NetworkPolicies.
    pub policies: Store<()>,
    /// The metadata of all Secrets, because specs refer to Secrets that users create.
    pub secrets: Store<()>,
    /// Kubernetes Nodes. Empty if only some namespaces are watched.
    pub machines: Store<MachineSeen>,
    /// Namespaces. Empty if only some are watched.
    pub namespaces: Store<NamespaceSeen>,
    /// Objects of kinds that are not watched, and when they were found to be right.
    unwatched: Mutex<HashMap<Content, Instant>>,
    /// Objects of kinds that are not watched, and that need not be removed again; kept until their owner
    /// goes.
    removed: Mutex<HashSet<Identity>>,
}

/// The uid of an object's owner, and its own kind and name.
pub(crate) type Identity = (Option<String>, String);

/// For so long an object that is not watched is taken to be as it was found.
const UNWATCHED: Duration = Duration::from_secs(300);

/// What is kept of an object of which only the version matters.
pub enum Owned {
    /// It is not watched.
    Unwatched,
    /// There is none.
    Missing,
    /// It is there.
    There(Arc<Entry<()>>),
}

impl Caches {
    /// For these namespaces; empty until [`Caches::run`] has filled them.
    pub fn of(scope: Scope) -> Caches {
        Caches {
            scope,
            ..Caches::default()
        }
    }

    /// Watches for ever. `synced` becomes true when every first list has ended.
    pub async fn run(self: Arc<Self>, client: Client, wake: Wake, synced: watch::Sender<bool>) {
        watches::run(self, client, wake, synced).await;
    }

    fn owned(&self, kind: &str) -> Option<&Store<()>> {
        match kind {
            "Service" => Some(&self.services),
            "ConfigMap" => Some(&self.config_maps),
            "ServiceAccount" => Some(&self.accounts),
            "PodDisruptionBudget" => Some(&self.budgets),
            "NetworkPolicy" => Some(&self.policies),
            "Secret" => Some(&self.secrets),
            _ => None,
        }
    }

    /// What is known of an object of a kind of which only the version matters.
    pub(crate) fn lookup(&self, kind: &str, key: &ObjectKey) -> Owned {
        match self.owned(kind).map(|store| store.entry(key)) {
            None => Owned::Unwatched,
            Some(None) => Owned::Missing,
            Some(Some(entry)) => Owned::There(entry),
        }
    }

    /// An object as the server answered to a write of it, which holds that content. False: its kind is not
    /// watched.
    pub(crate) fn wrote(&self, kind: &str, metadata: &ObjectMeta, content: Content) -> bool {
        let Some(store) = self.owned(kind) else {
            return false;
        };
        let key = ObjectKey::of(metadata);
        store.put(key.clone(), Entry::new(metadata, ()));
        store.verified(&key, version(metadata), content);
        true
    }

    /// A StatefulSet as the server answered to a write of it.
    pub(crate) fn wrote_set(&self, written: serde_json::Value) -> serde_json::Result<()> {
        let mut set: StatefulSet = serde_json::from_value(written)?;
        watches::strip_set(&mut set);
        self.sets.put(
            ObjectKey::of(&set.metadata),
            Entry::new(&set.metadata.clone(), set),
        );
        Ok(())
    }

    /// A Fleet as the server answered to a write of it.
    pub(crate) fn wrote_fleet(&self, mut fleet: Fleet) {
        watches::strip(&mut fleet);
        let metadata = fleet.metadata.clone();
        self.fleets
            .put(ObjectKey::of(&metadata), Entry::new(&metadata, fleet));
    }

    /// A group as the server answered to a write of it.
    pub(crate) fn wrote_group(&self, mut group: ReplicationGroup) {
        watches::strip_group(&mut group);
        self.groups.put(
            ObjectKey::of(&group.metadata),
            Entry::new(&group.metadata.clone(), group),
        );
    }

    /// A Database as the server answered to a write of it.
    pub(crate) fn wrote_database(&self, mut database: Database) {
        watches::strip_database(&mut database);
        let metadata = database.metadata.clone();
        self.databases
            .put(ObjectKey::of(&metadata), Entry::new(&metadata, database));
    }

    /// A PlacementMove as the server answered to a write of it.
    pub(crate) fn wrote_move(&self, mut object: PlacementMove) {
        watches::strip_move(&mut object);
        let metadata = object.metadata.clone();
        self.moves
            .put(ObjectKey::of(&metadata), Entry::new(&metadata, object));
    }

    /// Stores the API server's answer to a write of a MigrationRollout.
    pub(crate) fn wrote_rollout(&self, mut object: MigrationRollout) {
        watches::strip(&mut object);
        let metadata = object.metadata.clone();
        self.rollouts
            .put(ObjectKey::of(&metadata), Entry::new(&metadata, object));
    }

    /// Notes that an object that is not watched holds what it is to hold. The content has its name in it.
    pub(crate) fn is_right(&self, content: Content) {
        let mut unwatched = self.unwatched.lock().unwrap_or_else(PoisonError::into_inner);
        unwatched.retain(|_, time| time.elapsed() < UNWATCHED);
        unwatched.insert(content, Instant::now());
    }

    /// Whether that was noted not long ago.
    pub(crate) fn was_right(&self, content: Content) -> bool {
        let unwatched = self.unwatched.lock().unwrap_or_else(PoisonError::into_inner);
        let time = unwatched.get(&content);
        time.is_some_and(|time| time.elapsed() < UNWATCHED)
    }

    /// Unwatched objects that were removed or found absent, and not written since.
    pub(crate) fn removed(&self) -> MutexGuard<'_, HashSet<Identity>> {
        self.removed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The groups of a namespace that name a fleet, oldest first. Not all of them may have joined it.
    pub fn groups_naming(&self, fleet: &ObjectKey) -> Vec<Arc<ReplicationGroup>> {
        let named = self.groups.all(|key, group| {
            key.namespace == fleet.namespace
                && group.spec.fleet.as_ref().is_some_and(|it| it.name == fleet.name)
        });
        let mut groups = Vec::from_iter(named.into_iter().map(|(_, group)| group));
        groups.sort_by_key(|it| (it.metadata.creation_timestamp.clone(), it.metadata.name.clone()));
        groups
    }

    /// The groups that have joined a fleet, oldest first.
    pub fn groups_in(&self, fleet: &ObjectKey) -> Vec<Arc<ReplicationGroup>> {
        let mut groups = self.groups_naming(fleet);
        groups.retain(|group| group.fleet().is_some());
        groups
    }

    /// Databases that are in a group, or are to be.
    pub fn databases_of(&self, group: &ObjectKey) -> Vec<(ObjectKey, Arc<Database>)> {
        let group = (group.namespace.as_str(), group.name.as_str());
        self.databases.all(|_, database| home(database) == group)
    }
}

/// The key of a group, from a reference whose namespace is filled in.
pub(crate) fn key_of_group(group: &GroupRef) -> ObjectKey {
    ObjectKey::new(group.namespace.as_deref().unwrap_or_default(), &group.name)
}

/// The inverse of [`key_of_group`].
pub(crate) fn group_ref(key: &ObjectKey) -> GroupRef {
    GroupRef {
        name: key.name.clone(),
        namespace: Some(key.namespace.clone()),
    }
}

/// The group that a Database is in as far as is known: see `plan::present_group`.
pub(crate) fn home_of(database: &Database) -> ObjectKey {
    let (namespace, name) = home(database);
    ObjectKey::new(namespace, name)
}

/// The namespace and name of a Database's group. They are borrowed, because each group reconcile calls this
/// for all Databases.
fn home(database: &Database) -> (&str, &str) {
    let status = database.status.as_ref();
    let handled = status.and_then(|status| status.handled_group_ref.as_ref());
    let recorded = status.and_then(|status| status.group.as_ref());
    let located = handled.map(|handled| recorded.unwrap_or(handled));
    let Some(present) = located.or(database.spec.group_ref.as_ref()).or(recorded) else {
        return ("", "");
    };
    let namespace = present
        .namespace
        .as_ref()
        .or(database.metadata.namespace.as_ref());
    (namespace.map_or("", String::as_str), &present.name)
}
