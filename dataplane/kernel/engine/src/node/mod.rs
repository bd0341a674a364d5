//! [`Node`], an `orion server` process without its transports: the data directory, log, groups, databases and
//! background tasks.
//!
//! Startup: lock the directory and open the log → object store → groups (install the local snapshot, replay
//! the log) → leadership → tasks. Shutdown runs in reverse, after requests in flight have their replies.

mod clock;
mod cluster;
mod copies;
mod created;
mod duplicate_id;
mod encryption;
mod error;
mod first_entries;
mod group_deletion;
mod history;
mod hosted;
mod identity;
mod incarnation;
mod lifecycle;
mod lineage;
mod listing;
mod options;
mod page_store;
mod placement;
mod problems;
#[cfg(test)]
mod scenes;
mod standby_checks;
mod standbys;
mod superseded;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
pub(crate) mod tests;
mod threads;
mod tombstones;

use crate::database::{Databases, SqlThreads};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, future, stream};
use hosted::Shared;
use orion_api::{GroupName, NodeId};
use orion_core::thread_safe::{apply, thread_safe};
use orion_group::group::{Group, Groups};
use orion_raft::log::{self, Disk};
use orion_raft::peer::{self, Peers};
use orion_storage::base::{self, Bases};
use orion_storage::keys::Keys;
use orion_storage::overlay::{PageCache, Pages};
use orion_storage::owner::Chains;
use orion_storage::store::Store;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use threads::Threads;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use copies::IDLE_REFRESH_MS;
pub use error::Error;
pub use hosted::Hosted;
pub use lifecycle::{DatabaseInfo, LifecycleError, Meant};
pub use lifecycle::{FileImport, ImportError, NewDatabase};
pub use options::{Cluster, Options};

/// A running node.
#[apply(thread_safe!)]
pub struct Node {
    /// The group that its configuration names `group`.
    pub home: Arc<Hosted>,
    /// All groups that it is a member of, its home first.
    pub groups: Arc<Groups>,
    hosted: watch::Sender<Vec<Arc<Hosted>>>,
    shared: Shared,
    /// The databases that it serves.
    pub databases: Arc<Databases>,
    /// The threads that run SQLite.
    pub threads: Arc<SqlThreads>,
    /// Stops the peer server, after everything else.
    stop_peers: CancellationToken,
    /// The task that listens on the peer port.
    answers_peers: TaskTracker,
    /// The runtimes for Raft and for maintenance.
    own_threads: Mutex<Vec<Threads>>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("home", &self.home.group.name)
            .finish_non_exhaustive()
    }
}

impl Node {
    /// Starts the node. A single node leads its groups when this returns, unless the object store is slow to
    /// answer. A cluster node continues to search for its peers in the background.
    pub fn start(mut options: Options) -> BoxFuture<'static, Result<Arc<Node>, Error>> {
        Box::pin(async move {
            orion_sqlite::sql::compile_options::check()?;
            options.database.encrypts_temp_files = !options.root_keys.is_empty();
            encryption::check_data_dir(&options)?;
            let dir = &options.data_dir;
            let io = |what, path: &std::path::Path| {
                let path = path.to_owned();
                move |source| Error::Io { what, path, source }
            };
            orion_core::durable::make_folder(dir).map_err(io("create", dir))?;
            // Opening the log locks the directory; nothing else is touched before.
            let id_path = dir.join("node-id");
            // INVARIANT: a node that lost its log must not keep its id, because it has forgotten votes and
            // entries that it promised to keep. The log is created before the id. Tested by
            // `a_node_whose_log_is_gone_does_not_start`.
            let is_new = !id_path.exists();
            let log = log::Options {
                must_exist: !is_new,
                ..options.log.clone()
            };
            let saved_time = clock::load(&options);
            let disk = Disk::open(&dir.join("log"), log)?;
            check_groups(&disk, &options)?;
            // Alone, another id would never lead what the log has.
            if is_new && options.cluster.is_none() && !disk.unclaimed().is_empty() {
                return Err(Error::Identity(id_path));
            }
            let id = identity::load_or_make(&id_path)?;
            let temp_dir = options.database.temp_dir.clone();
            std::fs::create_dir_all(&temp_dir).map_err(io("create", &temp_dir))?;
            // INVARIANT: only a new node creates a `file://` store. Otherwise an empty directory would take
            // the place of one that is not mounted. Tested by
            // `a_missing_store_directory_is_not_created_again`.
            if let Some(folder) = options.store.folder()
                && disk.has_unclaimed_entries()
                && matches!(folder.try_exists(), Ok(false))
            {
                return Err(Error::StoreMissing(folder));
            }
            let store = Store::open(&options.store)?;
            clock::resume(&options, store.clock(), saved_time);
            let witness = options.witness.as_ref().map(Store::open).transpose()?;
            let base = base::Options {
                retention: options.archive.as_ref().map(|it| base::Retention(it.retention)),
                // Their manifests then take at most about a quarter as much memory as the page cache.
                open_max: options
                    .base
                    .open_max
                    .max((options.page_cache_bytes >> 17) as usize),
                ..options.base.clone()
            };
            let keys = Keys::new(store.clone(), options.root_keys.clone());
            if keys.has_root_key() || !disk.has_unclaimed_entries() {
                encryption::check_store(&keys, &options.group).await?;
            }
            let cache = PageCache::over(options.page_cache_bytes, page_store::start(&options, &keys));
            let bases = Arc::new(Bases::with_keys(store.clone(), base, keys));
            let pages = Pages::new(cache, bases, Handle::current(), options.base_timeout);
            let pages =
                Arc::new(pages.with_warming(options.warms_disk_cache || options.base.waking_bytes > 0));
            let (stop_peers, answers_peers) = (CancellationToken::new(), TaskTracker::new());
            let for_maintenance =
                Threads::for_maintenance().map_err(io("start the maintenance threads for", dir))?;
            let maintenance = for_maintenance.handle();
            let of_raft = Threads::of_raft().map_err(io("start Raft's threads for", dir))?;
            let raft = of_raft.handle();
            let mut own_threads = vec![for_maintenance, of_raft];
            let peers = match &options.cluster {
                None => None,
                Some(cluster) => {
                    let of_handshakes =
                        Threads::of_handshakes().map_err(io("start the TLS handshake thread for", dir))?;
                    let threads = peer::Threads {
                        raft: raft.clone(),
                        requests: Handle::current(),
                        handshakes: of_handshakes.handle(),
                    };
                    own_threads.push(of_handshakes);
                    Some(listen(&options, cluster, id, threads, &stop_peers, &answers_peers).await?)
                }
            };
            let of_threads = Arc::clone(&pages);
            let threads = SqlThreads::start(options.sql_threads, options.cores, move || of_threads.waiting())
                .map_err(io("start SQL threads for", dir))?;
            let (groups, tasks, stop) = (
                Arc::<Groups>::default(),
                TaskTracker::new(),
                CancellationToken::new(),
            );
            let databases = Databases::new(
                Arc::clone(&groups),
                Arc::clone(&threads),
                options.database.clone(),
                tasks.clone(),
            );
            let shared = Shared {
                options,
                node: id,
                is_new,
                disk,
                logs: Mutex::default(),
                chains: Chains::new(store.clone()),
                witness,
                store,
                pages,
                peers,
                raft,
                maintenance,
                groups: Arc::clone(&groups),
                tasks,
                stop,
            };
            // What was begun ends if not all of it begins.
            let starting = shared.stop.clone().drop_guard();
            let home = shared.host(&shared.options.group, None).await?;
            let mut hosted = vec![Arc::clone(&home)];
            for name in &shared.options.more_groups {
                hosted.push(shared.host(name, None).await?);
            }
            shared
                .tasks
                .spawn(Arc::clone(&databases).close_idle(shared.stop.clone()));
            let watches = shared.stop.clone().run_until_cancelled_owned(shared.disk.watch());
            shared.tasks.spawn(watches);
            let watches = clock::watch(&shared.options, shared.store.clone(), shared.stop.clone());
            shared.tasks.spawn(watches);
            let node = Arc::new(Node {
                home,
                groups,
                hosted: watch::Sender::new(hosted),
                shared,
                databases,
                threads,
                stop_peers,
                answers_peers,
                own_threads: Mutex::new(own_threads),
            });
            node.start_created_groups().await;
            if let Some(ending) = superseded::Ending::of(&node.first_live().group) {
                // Every group of the node has ended.
                node.stop().await;
                return Err(ending.error());
            }
            warn_of_unclaimed(node.disk());
            let Shared { tasks, stop, .. } = &node.shared;
            tasks.spawn(created::follow(Arc::downgrade(&node), stop.clone()));
            tasks.spawn(
                stop.clone()
                    .run_until_cancelled_owned(standbys::supervise(Arc::downgrade(&node))),
            );
            node.spawn_maintenance(standby_checks::run(Arc::downgrade(&node)));
            starting.disarm();
            Ok(node)
        })
    }

    /// Its id.
    pub fn id(&self) -> NodeId {
        self.shared.node
    }

    /// Runs work for the object store on the maintenance threads, until the node stops.
    pub fn spawn_maintenance(&self, work: impl Future<Output = ()> + Send + 'static) {
        let Shared {
            tasks,
            stop,
            maintenance,
            ..
        } = &self.shared;
        tasks.spawn_on(stop.clone().run_until_cancelled_owned(work), maintenance);
    }

    /// What it was started with.
    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The object store, for its metrics.
    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// The other nodes, if there can be any.
    pub fn peers(&self) -> Option<&Arc<Peers>> {
        self.shared.peers.as_ref()
    }

    /// The page reader and cache that all groups share.
    pub fn pages(&self) -> &Pages {
        &self.shared.pages
    }

    /// The disk space that the page store gives up if other files need it.
    pub fn reclaimable_disk_bytes(&self) -> u64 {
        self.pages().cache.disk().map_or(0, |store| store.counts().bytes)
    }

    /// The disk that holds the logs of all groups.
    pub fn disk(&self) -> &Disk {
        &self.shared.disk
    }

    /// The [live](Groups::live) groups that it is a member of, its home first.
    pub fn hosted(&self) -> Vec<Arc<Hosted>> {
        let mut all = self.all_hosted();
        if all.iter().any(|hosted| hosted.group.superseded().is_none()) {
            all.retain(|hosted| hosted.group.superseded().is_none());
        }
        all
    }

    /// All groups that it is a member of, including superseded ones.
    pub fn all_hosted(&self) -> Vec<Arc<Hosted>> {
        self.hosted.borrow().clone()
    }

    /// The home group, or the first live group if the home is superseded.
    fn first_live(&self) -> Arc<Hosted> {
        let first = self.hosted().into_iter().next();
        first.unwrap_or_else(|| Arc::clone(&self.home))
    }

    /// Each of its groups once: those that run now, and then each one that is created later.
    pub fn each_hosted(&self) -> BoxStream<'static, Arc<Hosted>> {
        async fn next(mut all: watch::Receiver<Vec<Arc<Hosted>>>, seen: usize) -> Option<Arc<Hosted>> {
            while all.borrow_and_update().len() <= seen {
                all.changed().await.ok()?;
            }
            all.borrow().get(seen).cloned()
        }
        let (all, indexes) = (self.hosted.subscribe(), stream::iter(0..));
        let each = indexes.then(move |seen| next(all.clone(), seen));
        each.scan((), |(), hosted| future::ready(hosted)).boxed()
    }

    /// The work of running `duty` for each of its groups, [while it leads that group](Group::while_leading).
    pub fn while_leading(
        &self,
        duty: impl Fn(Arc<Group>) -> future::BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> future::BoxFuture<'static, ()> {
        let groups = self.each_hosted();
        Box::pin(async move {
            let duty = &duty;
            let lead = |hosted: Arc<Hosted>| async move {
                let group = &hosted.group;
                group.while_leading(|| duty(Arc::clone(group))).await;
            };
            groups.for_each_concurrent(None, lead).await;
        })
    }

    /// Each of its groups takes so many databases from now on.
    pub fn set_databases_max(&self, most: usize) {
        for hosted in self.hosted() {
            hosted.databases_max.store(most, Ordering::Relaxed);
        }
    }

    /// Replaces the configured peers, of which a new group awaits a majority.
    pub fn set_listed_peers(&self, peers: &[String]) {
        let options = self.options();
        let Some(cluster) = &options.cluster else {
            return;
        };
        let configured = options.more_groups.iter().chain([&options.group]);
        for group in configured.filter_map(|name| self.groups.get(name)) {
            group.list_peers(cluster.with_own_address(peers));
        }
    }

    /// A group by name.
    pub fn hosted_named(&self, name: &GroupName) -> Option<Arc<Hosted>> {
        let all = self.hosted.borrow();
        all.iter().find(|hosted| hosted.group.name == *name).cloned()
    }

    /// Waits until a group cannot go on in this process, and says why: the process can only end.
    pub async fn failed(&self) -> Error {
        let failures = self
            .each_hosted()
            .map(|hosted| async move { hosted.group.failed().await });
        let mut failures = std::pin::pin!(failures.buffer_unordered(usize::MAX));
        match failures.next().await {
            Some(error) => Error::Group(error),
            None => future::pending().await,
        }
    }

    /// Whether every group serves strong reads and writes, locally or by forwarding, and this node is a
    /// healthy member of each.
    pub fn is_ready(&self) -> bool {
        // A group that is added to `more_groups` gets its voters by a rolling restart, which waits for this
        // node.
        let awaits_others = |group: &Group| {
            !self.shared.is_new && group.name != self.home.group.name && group.check_founded().is_err()
        };
        let is_ready = |group: &Arc<Group>| self.is_ready_for(group) || awaits_others(group);
        self.groups.live().iter().all(is_ready) && !self.groups.lacks_created()
    }

    /// Like [`Self::is_ready`], for one group.
    pub fn is_ready_for(&self, group: &Group) -> bool {
        // A node that cannot persist a vote does not learn of a new leader, and would forward requests to the
        // old one. A leader with a hanging disk has found no better successor, and must keep serving reads.
        let hangs = self.disk().hangs() && !self.groups.all().iter().any(|group| group.serves());
        let follows = self.peers().is_some() && !self.disk().waits_for_space() && !hangs;
        let serves = group.serves() || (follows && group.leader().is_some() && group.retired().is_none());
        // INVARIANT: once this member is ready, a rolling restart can rely on its log and its vote. Tested by
        // `a_node_with_a_new_disk_is_ready_only_when_it_votes` and
        // `a_member_is_ready_only_after_it_has_caught_up`.
        let is_up = group.is_in_touch() && group.keeps_up() && !group.is_behind() && group.has_its_role();
        let is_open = group.check_founded().is_ok() && !group.awaits_store();
        serves && is_up && is_open && group.catalog.secret().is_stored() && !self.disk().is_poisoned()
    }

    /// Waits until its groups have the secrets that sign batons and session tokens, except for those that
    /// await the object store.
    pub async fn wait_for_secrets(&self) {
        for group in self.groups.live().iter().filter(|group| !group.awaits_store()) {
            group.wait_applied(|| group.catalog.secret().is_stored()).await;
        }
    }

    /// Hands leadership to other nodes where possible. This is the first step of shutdown: the node stops
    /// standing for election.
    pub fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.peers().is_some() {
                future::join_all(self.hosted().iter().map(|hosted| hosted.hand_over())).await;
            }
        })
    }

    /// Stops: no new work, what is in flight is answered, then the log is closed.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let tasks = &self.shared.tasks;
            self.shared.stop.cancel();
            tasks.close();
            if tokio::time::timeout(Duration::from_secs(10), tasks.wait())
                .await
                .is_err()
            {
                tracing::warn!("some tasks did not stop in time");
            }
            for hosted in self.all_hosted() {
                hosted.tell_what_is_not_archived();
                // Where there are others, they wait for this leader to go.
                if self.peers().is_none() {
                    hosted.last_snapshot().await;
                }
                if !hosted.group.has_disk_space() {
                    self.disk().stop_waiting();
                }
                hosted.group.stop().await;
            }
            for group in self.groups.all().iter() {
                // Its start was cut short.
                if self.hosted_named(&group.name).is_none() {
                    group.stop().await;
                }
            }
            self.stop_peers.cancel();
            // The threads exit later, so wait for the port here. Otherwise the next node to start would find it
            // in use.
            self.answers_peers.close();
            self.answers_peers.wait().await;
            self.own_threads.lock().clear();
            let (threads, disk) = (Arc::clone(&self.threads), self.disk());
            tokio::task::block_in_place(|| {
                threads.stop();
                if let Some(store) = self.pages().cache.disk() {
                    store.close(page_store::CLOSE_TIMEOUT);
                }
                disk.close();
            });
        })
    }
}

/// Checks the logs on disk against the configured groups. An unused log is never purged, so it also retains
/// everything that other groups write after it.
///
/// INVARIANT: a typo in `group` creates no such log. Tested by
/// `a_data_directory_of_another_group_is_refused`.
fn check_groups(disk: &Disk, options: &Options) -> Result<(), Error> {
    let configured = || options.more_groups.iter().chain([&options.group]);
    let mut left = disk.unclaimed();
    let is_new = !left.iter().any(|found| found == options.group.as_str());
    left.retain(|found| configured().all(|name| name.as_str() != found));
    match left.join(", ") {
        found if is_new && !found.is_empty() => Err(Error::OtherGroup {
            group: options.group.clone(),
            found,
        }),
        _ => Ok(()),
    }
}

fn warn_of_unclaimed(disk: &Disk) {
    let groups = disk.unclaimed().join(", ");
    if !groups.is_empty() {
        tracing::warn!(
            groups,
            "the log cannot be truncated until these groups start; add those that were not created at run time to `more_groups`"
        );
    }
}

async fn listen(
    options: &Options,
    cluster: &Cluster,
    id: NodeId,
    threads: peer::Threads,
    stop: &CancellationToken,
    tasks: &TaskTracker,
) -> Result<Arc<Peers>, Error> {
    let (address, runtime) = (cluster.listen, threads.raft.clone());
    let listening = runtime.spawn(TcpListener::bind(address)).await;
    let listener = listening
        .unwrap_or_else(|_| Err(std::io::ErrorKind::Interrupted.into()))
        .map_err(|source| peer::Error::Listen { address, source })?;
    // What arrived before a restart was not installed.
    let incoming = options.data_dir.join("incoming");
    let _ = std::fs::remove_dir_all(&incoming);
    // Connect from the listening address if it is specific, because firewalls may identify the node by it.
    let source = Some(address.ip()).filter(|ip| !ip.is_unspecified());
    let own = peer::own(id, cluster.advertise.clone(), options.format_level);
    let caller = peer::Caller {
        source,
        ..cluster.caller()
    };
    let peers = Peers::new(own, caller, incoming, threads)?;
    tasks.spawn_on(Arc::clone(&peers).serve(listener, stop.clone()), &runtime);
    Ok(peers)
}
