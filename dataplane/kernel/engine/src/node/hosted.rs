//! [`Hosted`], one group on this node: its replica, and the background tasks that truncate its log,
//! materialize its databases and maintain its membership.

use super::cluster::Companion;
use super::group_deletion::{Archivers, Keeping};
use super::lineage::LineageCheck;
use super::problems::Unsettled;
use super::{
    Cluster, Error, Options, created, duplicate_id, encryption, first_entries, incarnation, superseded,
};
use futures::FutureExt;
use orion_api::admin::{CreateGroup, GroupPlacement, Role};
use orion_api::{DatabaseId, DatabaseName, GroupName, NodeId, Version};
use orion_core::background_io::Urgent;
use orion_core::clock::Clock;
use orion_core::thread_safe::{apply, thread_safe};
use orion_group::archive::{self, Archiver};
use orion_group::group::{self, ChangeLock, Group, Groups};
use orion_group::materialize::{self, Scheduler};
use orion_raft::log::{Disk, GroupLog};
use orion_raft::peer::wire::KnownMember;
use orion_raft::peer::{Member, Peers};
use orion_storage::base::Bases;
use orion_storage::overlay::Pages;
use orion_storage::owner::{Chains, Founded, Founding, Incarnation};
use orion_storage::store::Store;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A group of this node.
#[apply(thread_safe!)]
pub struct Hosted {
    /// This node's replica of the group.
    pub group: Arc<Group>,
    /// What was archived of its log.
    pub archived: Arc<archive::Counters>,
    /// The owner and name chains in the object store.
    pub chains: Chains,
    /// Its placement settings until they are first changed.
    pub(super) initial_placement: GroupPlacement,
    /// Whether an archiver runs for it.
    pub is_archived: bool,
    /// Why this node is not settled in it.
    pub(super) unsettled: Arc<Unsettled>,
    /// How long a dropped database's objects stay.
    pub(super) drop_retention: Duration,
    /// The database that the home group creates by itself.
    pub default_database: Option<DatabaseName>,
    /// See [`materialize::Options::pack_bytes`].
    pub(super) pack_bytes: u64,
    /// See [`Options::log_kept_for`].
    pub(super) log_kept_for: Duration,
    /// Whether the leader raises the format level by itself.
    pub(super) raises_format: bool,
    /// LIMIT: databases that are served.
    pub databases_max: AtomicUsize,
    /// Held while a database's limits, policies or keys are read and changed.
    pub(super) changing_settings: ChangeLock,
    /// Held while an object of a manifest is read and changed.
    pub changing_objects: ChangeLock,
    /// The imports that this node is storing.
    pub(super) running_imports: Mutex<HashSet<DatabaseId>>,
    pub(super) store: Store,
    /// Set when the store has shown that it is this group's.
    pub trusted: Arc<SetOnce<()>>,
    pub(super) archivers: Archivers,
    /// The task that copies the archive after the group has ended.
    pub(super) keeping: Mutex<Option<Keeping>>,
    /// The group has ended, and this node has deleted the last of it.
    pub(super) is_empty: AtomicBool,
}

/// What all groups of a node share.
pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) node: NodeId,
    /// The data directory was never started on before.
    pub(super) is_new: bool,
    pub(super) disk: Disk,
    /// The log of each group whose start was attempted, until its Raft has taken it. The disk hands a log out
    /// only once, and a group that was created at run time may need several attempts.
    pub(super) logs: Mutex<HashMap<GroupName, Option<GroupLog>>>,
    pub(super) store: Store,
    pub(super) chains: Chains,
    pub(super) witness: Option<Store>,
    pub(super) pages: Arc<Pages>,
    pub(super) peers: Option<Arc<Peers>>,
    /// Where Raft's tasks run.
    pub(super) raft: Handle,
    /// Where pages and log are brought into the object store.
    pub(super) maintenance: Handle,
    pub(super) groups: Arc<Groups>,
    pub(super) tasks: TaskTracker,
    pub(super) stop: CancellationToken,
}

impl Shared {
    /// Starts this node's member of a group. Without a cluster, it is the leader when this returns, unless
    /// it [awaits the store](Group::awaits_store). `created` is the record of a group that was created at run
    /// time.
    pub(super) async fn host(
        &self,
        name: &GroupName,
        created: Option<&CreateGroup>,
    ) -> Result<Arc<Hosted>, Error> {
        let options = &self.options;
        let (group, lineage) = self.start_group(name).await?;
        let (stop, tasks) = (&self.stop, &self.tasks);
        group.list_peers(self.listed_peers(created));
        self.groups.add(Arc::clone(&group));
        let unsettled = Arc::<Unsettled>::default();
        match (&options.cluster, &self.peers) {
            _ if group.superseded().is_some() => {}
            (Some(cluster), Some(peers)) => {
                if let Some(address) = duplicate_id::find(&group, &peers.links, cluster).await {
                    group.stop().await;
                    let node = self.node;
                    return Err(Error::Twin { node, address });
                }
                let companion = Companion {
                    group: Arc::clone(&group),
                    peers: Arc::clone(peers),
                    chains: self.chains.clone(),
                    cluster: self.cluster_with_home_members(cluster),
                    role: self.role_in(cluster, created),
                    topology: options.topology.clone(),
                    is_further: group.name != options.group,
                    unsettled: Arc::clone(&unsettled),
                };
                tasks.spawn(companion.run(stop.clone()));
                let hand_over_task = Arc::clone(&group).hand_over_if_store_unreachable();
                tasks.spawn(stop.clone().run_until_cancelled_owned(hand_over_task));
                let hand_over_task = Arc::clone(&group).hand_over_if_disk_hangs();
                tasks.spawn(stop.clone().run_until_cancelled_owned(hand_over_task));
            }
            _ if group.awaits_store() => {}
            _ => group.wait_until_serving().await?,
        }
        let trusted = self.check_lineage(&group, lineage).await?;
        if group.superseded().is_none() {
            let watches = superseded::watch(Arc::clone(&group), self.chains.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(watches));
        }
        if self.peers.is_none() && trusted.initialized() && group.keys().has_root_key() {
            // The first write is encrypted already. After a failure, the task below tries again.
            drop(first_entries::keep(&group, options.raise_format).await);
        }
        let watches = encryption::watch(Arc::clone(&group), options.data_dir.clone());
        tasks.spawn(once(
            &trusted,
            stop,
            stop.clone().run_until_cancelled_owned(watches).map(drop),
        ));
        tasks.spawn(first_entries::keep_secret(
            Arc::clone(&group),
            options.raise_format,
            stop.clone(),
        ));
        tasks.spawn(
            stop.clone()
                .run_until_cancelled_owned(first_entries::load_master_key(Arc::clone(&group)))
                .map(drop),
        );
        tasks.spawn(first_entries::end_changes(Arc::clone(&group), stop.clone()));
        tasks.spawn(first_entries::keep_format_level(
            Arc::clone(&group),
            options.raise_format,
            stop.clone(),
        ));
        tasks.spawn(Arc::clone(&group).keep_log_short(stop.clone()));
        let archived = Arc::<archive::Counters>::default();
        let scheduler = Scheduler::new(
            Arc::clone(&group),
            Arc::clone(&self.groups),
            options.materialize(),
            Arc::clone(&archived),
        );
        let materializes = vital(&group, "the materializer", scheduler.run(stop.clone()));
        tasks.spawn_on(once(&trusted, stop, materializes), &self.maintenance);
        let sweeps = materialize::keep_sweeping(Arc::clone(&group), self.chains.clone());
        tasks.spawn_on(stop.clone().run_until_cancelled_owned(sweeps), &self.maintenance);
        let archivers = Archivers {
            stop: stop.child_token(),
            ..Archivers::default()
        };
        if let Some(options) = options.archive.clone().filter(|_| options.runs_archiver) {
            let store = self.store.clone();
            let archiver = Archiver::new(Arc::clone(&group), store, options, Arc::clone(&archived));
            let (stop, own) = (&archivers.stop, &archivers.tasks);
            let snapshots = archiver.snapshotter.clone().run(stop.clone());
            let maintenance = archiver.maintenance.clone().run(stop.clone());
            let archives = archiver.run_when(Arc::clone(&trusted), stop.clone());
            for work in [snapshots.boxed(), maintenance.boxed(), archives.boxed()] {
                let work = vital(&group, "the log archive", work);
                tasks.spawn_on(own.track_future(work), &self.maintenance);
            }
        }
        let hosted = Arc::new(Hosted {
            group,
            archived,
            chains: self.chains.clone(),
            initial_placement: created.map(created::initial_placement).unwrap_or_default(),
            is_archived: options.archive.is_some() && options.runs_archiver,
            unsettled,
            drop_retention: options.drop_retention,
            default_database: options.default_database.clone(),
            pack_bytes: options.materialize().pack_bytes,
            log_kept_for: options.log_kept_for(),
            raises_format: options.raise_format,
            databases_max: options.databases_max.into(),
            changing_settings: ChangeLock::default(),
            changing_objects: ChangeLock::default(),
            running_imports: Mutex::default(),
            store: self.store.clone(),
            trusted: Arc::clone(&trusted),
            archivers,
            keeping: Mutex::default(),
            is_empty: AtomicBool::new(false),
        });
        tasks.spawn(once(
            &trusted,
            stop,
            Arc::clone(&hosted).purge_dropped(stop.clone()),
        ));
        if self.peers.is_some() {
            let follows = Arc::clone(&hosted).follow_priorities();
            tasks.spawn(stop.clone().run_until_cancelled_owned(follows));
        }
        Ok(hosted)
    }

    /// Checks a started member against the store, in the background if the store does not answer at once.
    /// Returns what is set when the check has passed.
    async fn check_lineage(
        &self,
        group: &Arc<Group>,
        mut lineage: LineageCheck,
    ) -> Result<Arc<SetOnce<()>>, Error> {
        let trusted = Arc::<SetOnce<()>>::default();
        let chains = self.chains.clone();
        let rest = if group.awaits_store() {
            let store = self.store.clone();
            (lineage.await_store(Arc::clone(group), store, chains, Arc::clone(&trusted))).boxed()
        } else {
            if let Err(error) = lineage.verify(group, &chains).await {
                group.stop().await;
                return Err(error);
            }
            if lineage.has_answered() {
                return Ok(Arc::new(SetOnce::new_with(Some(()))));
            }
            (lineage.verify_until_answered(Arc::clone(group), chains, Arc::clone(&trusted))).boxed()
        };
        self.tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(rest));
        Ok(trusted)
    }

    /// The addresses of the nodes of which a majority must vote before a new group serves. For a group that
    /// was created at run time, those are the voters that its record names, or else those of the home group.
    fn listed_peers(&self, created: Option<&CreateGroup>) -> BTreeSet<String> {
        let Some(cluster) = &self.options.cluster else {
            return BTreeSet::new();
        };
        let Some((created, home)) = created.zip(self.groups.get(&self.options.group)) else {
            return cluster.with_own_address(&cluster.seeds);
        };
        let is_to_vote = |member: &KnownMember| match created.members.get(&NodeId(member.node)) {
            Some(named) => named.role == Role::Voter,
            None => created.members.is_empty() && member.votes,
        };
        let voters = home.known().members.into_iter().filter(is_to_vote);
        voters.map(|member| member.address).collect()
    }

    /// The role that this node asks for when it first joins a group.
    fn role_in(&self, cluster: &Cluster, created: Option<&CreateGroup>) -> Role {
        match created.filter(|created| !created.members.is_empty()) {
            Some(created) => (created.members.get(&self.node)).map_or(Role::ReadReplica, |it| it.role),
            None if cluster.votes => Role::Voter,
            None => Role::ReadReplica,
        }
    }

    /// The configuration need not name every node, so a further group also looks among the home's members.
    fn cluster_with_home_members(&self, cluster: &Cluster) -> Cluster {
        let home = self.groups.get(&self.options.group);
        let members = home.map(|home| home.known().members).unwrap_or_default();
        match self.groups.all().len() {
            0 | 1 => cluster.clone(),
            _ => Cluster {
                seeds: cluster.peers_of(&members).into_iter().collect(),
                ..cluster.clone()
            },
        }
    }

    async fn start_group(&self, name: &GroupName) -> Result<(Arc<Group>, LineageCheck), Error> {
        let open = || Some(self.disk.group(name.as_str()));
        let log = self.logs.lock().entry(name.clone()).or_insert_with(open).clone();
        let log =
            log.ok_or_else(|| group::Error::Stopped("its first start failed; restart the node".into()))?;
        let start = incarnation::Start {
            options: &self.options,
            group: name,
            node: self.node,
            chains: &self.chains,
            store: &self.store,
            is_new: self.is_new,
            is_begun: log.is_begun(),
        };
        let (incarnation, lineage, ending) = start.incarnation().await?;
        // An ended group starts only for the sake of the node's other groups: they share its log files, and
        // the home group's catalog lists them.
        let is_alone = *name == self.options.group
            && self.options.more_groups.is_empty()
            && self.disk.unclaimed().is_empty();
        if let Some(ending) = ending.as_ref().filter(|_| is_alone) {
            return Err(ending.error());
        }
        if self.peers.is_none() && incarnation == Incarnation(1) && !log.is_begun() {
            let founding = Founding::first(name.clone(), self.node);
            if let Founded::By(founder) = self.chains.begin(&founding).await? {
                let group = name.clone();
                return Err(Error::OtherFounder { group, founder });
            }
        }
        self.logs.lock().insert(name.clone(), None);
        let start = group::Start {
            name: name.clone(),
            incarnation,
            node: self.node,
            format_level: self.options.format_level,
            log,
            committed_below: lineage.committed_below(),
            store_check: lineage.store_check(&self.options),
            clock: Clock::default(),
            dir: self.options.group_dir(name),
            pages: Arc::clone(&self.pages),
            peers: self.peers.clone(),
            options: self.options.snapshots(),
        };
        // Where Raft's tasks are to run.
        let started = self.raft.spawn(Group::start(start)).await;
        let group = started.unwrap_or_else(|error| Err(group::Error::Stopped(error.to_string())))?;
        if let Some(ending) = ending {
            ending.apply(&group);
        }
        Ok((group, lineage))
    }
}

/// `work`, which ends by `stop` itself, from when the store is trusted.
fn once<W: Future<Output = ()>>(
    trusted: &Arc<SetOnce<()>>,
    stop: &CancellationToken,
    work: W,
) -> impl Future<Output = ()> + use<W> {
    let (trusted, stop) = (Arc::clone(trusted), stop.clone());
    async move {
        tokio::select! {
            biased;
            _ = trusted.wait() => work.await,
            () = stop.cancelled() => {}
        }
    }
}

/// Wraps `work` that is essential for writing to the object store.
///
/// INVARIANT: if the work panics, the node stops instead of appearing healthy. Tested by
/// `a_panic_in_maintenance_stops_the_node`.
pub(super) fn vital<W: Future<Output = ()>>(
    group: &Arc<Group>,
    what: &'static str,
    work: W,
) -> impl Future<Output = ()> + use<W> {
    let group = Arc::clone(group);
    async move {
        if AssertUnwindSafe(work).catch_unwind().await.is_err() {
            group.fail(&format!("{what} has panicked"));
        }
    }
}

impl Hosted {
    /// Waits until the base has every commit so far. False if the base is damaged.
    pub async fn flush(&self, database: &group::Database) -> bool {
        // The database's writes may be paused until this ends.
        let _urgent = Urgent::new();
        let wanted = database.published.load().version;
        let is_stored = || {
            database
                .published
                .load()
                .checkpoint
                .as_ref()
                .map_or(Version(0), |at| at.version)
                >= wanted
        };
        while !is_stored() {
            if database.is_corrupt.load(Ordering::Relaxed) {
                return false;
            }
            self.group.catalog.ask_for_materialization(database.id);
            let _ = tokio::time::timeout(ASK_AGAIN, self.group.wait_applied(is_stored)).await;
        }
        true
    }

    /// Gives a database a base of its own, unless it has one or was never written.
    pub async fn unpack(&self, database: &Arc<group::Database>) -> Result<(), materialize::Error> {
        if database.has_no_base() && self.uses_packs() && database.published.load().version > Version(0)
            || Bases::is_pack(database.base_epoch())
        {
            let group = Arc::clone(&self.group);
            let database = Arc::clone(database);
            let unpack = async move { materialize::materialize(&group, &database, &mut None).await };
            // The caller may be on an event loop, which must not own a connection to the store.
            let unpacked = self.group.pages.runtime().spawn(unpack).await;
            unpacked.map_err(|_| materialize::Error::Stopped)??;
        }
        Ok(())
    }

    /// Whether the group stores its small databases in packs.
    pub fn uses_packs(&self) -> bool {
        materialize::uses_packs(&self.group, self.pack_bytes)
    }

    /// How long the objects of a database stay after it was dropped or has left this root.
    pub fn retention_of(&self, database: &group::Database) -> Duration {
        database.policy().retention().unwrap_or(self.drop_retention)
    }

    /// Hands leadership to another node, if this one leads and another can. This node stops standing for
    /// election.
    pub(super) async fn hand_over(&self) {
        self.group.stop_campaigning();
        if self.group.serves() && self.group.hand_over().await {
            tracing::info!(group = %self.group.name, "handed over leadership");
        }
    }

    /// Logs the entries that the archive may lack. Called after the archiver's last pass. Tested by
    /// `a_stop_without_the_object_store_says_what_only_the_disks_have`.
    pub(super) fn tell_what_is_not_archived(&self) {
        let window = self.archived.loss_window();
        if !window.is_zero() && self.group.retired().is_none() {
            let (from, to) = (self.group.archived_below(), self.group.applied_index().0);
            tracing::error!(group = %self.group.name, from, to, ?window, "the log archive may lack the newest entries: keep the group's disks until a member has archived them");
        }
    }

    /// A last local snapshot, so that the next start has no log to replay.
    pub(super) async fn last_snapshot(&self) {
        if !self.group.has_disk_space() || self.group.awaits_store() {
            return;
        }
        let _urgent = Urgent::new();
        match tokio::time::timeout(LAST_SNAPSHOT, self.group.snapshot()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(group = %self.group.name, %error, "the local snapshot at shutdown failed; the next start replays the log");
            }
            Err(_) => {
                tracing::warn!(group = %self.group.name, "the local snapshot at shutdown timed out; the next start replays the log")
            }
        }
    }
}

/// The materializer forgets a request while it pauses after a failure, so the request is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// How long the local snapshot at the stop may take.
const LAST_SNAPSHOT: Duration = Duration::from_secs(10);
