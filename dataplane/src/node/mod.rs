//! One `orion server` process below the transports: its data directory, log, group, databases and the tasks
//! that keep them.
//!
//! Start: lock the directory and open the log → object store → group (installs the local snapshot, replays
//! the log) → lead → tasks. Stop: the other way round, with what is in flight answered first.

mod cluster;
mod ending;
mod first_entries;
mod forgetting;
mod hosted;
mod identity;
mod incarnation;
mod lifecycle;
mod options;
#[cfg(test)]
mod simulation;
#[cfg(test)]
pub(crate) mod tests;
mod threads;
mod troubles;
mod twin;
mod witness;

use crate::base::Bases;
use crate::database::{Databases, SqlThreads};
use crate::entry::{Limits, Policy, TokenKeys};
use crate::group::{self, Group, Groups};
use crate::log::{self, Disk};
use crate::overlay::{DiskCache, PageCache, Pages, Walk, WalkError};
use crate::owner::Chains;
use crate::peer::{self, Peers};
use crate::store::Store;
use futures::future;
use hosted::Shared;
use lifecycle::Summed;
use orion_api::{DatabaseId, DatabaseName, GroupName, NodeId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use threads::Threads;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

pub(crate) use hosted::Hosted;
pub use lifecycle::{DatabaseInfo, LifecycleError, Meant};
pub use options::{Cluster, Options};

/// A running node.
pub struct Node {
    /// The group that its configuration names `group`.
    pub(crate) home: Arc<Hosted>,
    /// All groups that it is a member of, its home first.
    pub(crate) groups: Arc<Groups>,
    hosted: Vec<Arc<Hosted>>,
    shared: Shared,
    /// The databases that it serves.
    pub databases: Arc<Databases>,
    pub(crate) threads: Arc<SqlThreads>,
    /// Ends what peers are answered with, after everything else.
    stop_peers: CancellationToken,
    /// The task that has their port.
    answers_peers: TaskTracker,
    /// Those of Raft and of upkeep.
    own_threads: Mutex<Vec<Threads>>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("home", &self.home.group.name)
            .finish_non_exhaustive()
    }
}

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or folder of the data directory.
    #[error("{what} {path}")]
    Io {
        /// What was tried.
        what: &'static str,
        /// On which file.
        path: std::path::PathBuf,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// The node's identity file is damaged.
    #[error(
        "{0} is missing or damaged, and does not say which node this is; restore the file from a copy, or start as a new node with an empty data directory, in which `objects` stays if that is the object store: what only the log holds is lost then, and a group that has no other member comes back by `orion recover`"
    )]
    Identity(std::path::PathBuf),
    /// SQLite was built without what the service needs.
    #[error(transparent)]
    CompileOptions(#[from] crate::sql::compile_options::CompileOptionsError),
    /// The log.
    #[error(transparent)]
    Log(#[from] crate::log::Error),
    /// The group.
    #[error(transparent)]
    Group(#[from] group::Error),
    /// The object store.
    #[error("the object store's settings")]
    Store(#[from] crate::store::ConfigError),
    /// The data directory was used with another object store.
    #[error(
        "this data directory is of a group {0} that was not begun in this object store; go back to the object_store.url of before, or copy all its objects to this one first"
    )]
    OtherStore(GroupName),
    /// The object store is an older copy of the one that was used.
    #[error(
        "this object store lacks what the database {0} has stored, and the end of the log archive: it is an older copy; go back to the object_store.url that was used last, or copy all its objects to this one first; if that one is lost, see `orion recover`"
    )]
    OlderStore(DatabaseName),
    /// The data directory was used under another name.
    #[error(
        "this data directory is of the group {found}, and `group` says {group}; correct that, or start with an empty data directory"
    )]
    OtherGroup {
        /// What is configured.
        group: GroupName,
        /// Whose logs it has.
        found: String,
    },
    /// The first request of a new node got no answer.
    #[error(
        "the object store gave no answer within {0:?}; check its endpoint, and that no firewall drops what is sent there"
    )]
    StoreSilent(Duration),
    /// The beginning of the group could not be claimed.
    #[error("the object store did not say who began the group")]
    Owner(#[from] crate::owner::Error),
    /// The object store belongs to a group of this name that another disk has the log of.
    #[error(
        "the group {group} was begun by node {founder}, and its log is not in this data directory; start with the directory of that node. If it is lost, `orion recover` brings the group back from the object store; a new group needs another name or object store"
    )]
    OtherFounder {
        /// The group.
        group: orion_api::GroupName,
        /// Whose log it is.
        founder: NodeId,
    },
    /// The group was recovered without this disk.
    #[error(
        "the group {group} was recovered, and this data directory is of its incarnation {incarnation}, which is over; start with an empty data directory, in which `objects` stays if that is the object store. What was acknowledged and is not in the archive is in this one alone: keep it as long as anybody may miss it"
    )]
    Over {
        /// The group.
        group: orion_api::GroupName,
        /// Its incarnation here.
        incarnation: u64,
    },
    /// Another process is this node already.
    #[error(
        "node {node} runs at {address}, and this data directory is a copy of its own; start with an empty one to be another member"
    )]
    Twin {
        /// The id that both have.
        node: NodeId,
        /// Where the other one answers.
        address: String,
    },
    /// A recovery did not get to its end.
    #[error("a recovery of the group {0} was begun and has not ended; run `orion recover` again")]
    BeingRecovered(orion_api::GroupName),
    /// What a recovered group begins with.
    #[error("what was recovered cannot be fetched")]
    Seed(#[from] crate::archive::Error),
    /// The other nodes.
    #[error(transparent)]
    Peers(#[from] peer::Error),
}

impl Node {
    /// Starts. A node that is alone in its groups leads them when this returns; one of several goes on to find the others.
    pub async fn start(options: Options) -> Result<Arc<Node>, Error> {
        crate::sql::compile_options::check()?;
        let dir = &options.data_dir;
        let io = |what, path: &std::path::Path| {
            let path = path.to_owned();
            move |source| Error::Io { what, path, source }
        };
        crate::durable::make_folder(dir).map_err(io("create", dir))?;
        // Opening the log locks the directory; nothing else is touched before.
        let id_path = dir.join("node-id");
        // INVARIANT: a node that lost its log is another node, as one that lost its disk is: it forgot votes and entries that it
        // promised to keep. The log is made before the id. Tested by `a_node_whose_log_is_gone_does_not_start`.
        let is_new = !id_path.exists();
        let log = log::Options {
            must_exist: !is_new,
            ..options.log.clone()
        };
        let disk = Disk::open(&dir.join("log"), log)?;
        check_groups(&disk, &options)?;
        // Alone, another id would never lead what the log has.
        if is_new && options.cluster.is_none() && !disk.unclaimed().is_empty() {
            return Err(Error::Identity(id_path));
        }
        let id = identity::load_or_make(&id_path)?;
        let temp_dir = options.database.temp_dir.clone();
        std::fs::create_dir_all(&temp_dir).map_err(io("create", &temp_dir))?;
        let store = Store::open(&options.store)?;
        let bases = Arc::new(Bases::new(store.clone(), options.base.clone()));
        let on_disk = (options.disk_cache_bytes > 0).then(|| DiskCache::start(dir, options.disk_cache_bytes));
        // A disk without room for one more file must keep no node from starting.
        let on_disk = on_disk.and_then(|started| {
            started
                .inspect_err(
                    |error| tracing::warn!(%error, "no page is cached on the disk until the next start"),
                )
                .ok()
        });
        let cache = PageCache::over(options.page_cache_bytes, on_disk);
        let pages = Pages::new(cache, bases, Handle::current(), options.base_timeout);
        let pages = Arc::new(pages.with_warming(options.base.waking_bytes > 0));
        let (stop_peers, answers_peers) = (CancellationToken::new(), TaskTracker::new());
        let of_upkeep = Threads::of_upkeep().map_err(io("start the threads of upkeep for", dir))?;
        let upkeep = of_upkeep.handle();
        let of_raft = Threads::of_raft().map_err(io("start Raft's threads for", dir))?;
        let raft = of_raft.handle();
        let mut own_threads = vec![of_upkeep, of_raft];
        let peers = match &options.cluster {
            None => None,
            Some(cluster) => {
                let of_handshakes =
                    Threads::of_handshakes().map_err(io("start the thread of handshakes for", dir))?;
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
            chains: Chains::new(store.clone()),
            store,
            pages,
            peers,
            raft,
            upkeep,
            groups: Arc::clone(&groups),
            tasks,
            stop,
        };
        // What was begun ends if not all of it begins.
        let starting = shared.stop.clone().drop_guard();
        let home = shared.host(&shared.options.group).await?;
        let mut hosted = vec![Arc::clone(&home)];
        for name in &shared.options.more_groups {
            hosted.push(shared.host(name).await?);
        }
        shared
            .tasks
            .spawn(Arc::clone(&databases).close_idle(shared.stop.clone()));
        let watches = shared.stop.clone().run_until_cancelled_owned(shared.disk.watch());
        shared.tasks.spawn(watches);
        starting.disarm();
        Ok(Arc::new(Node {
            home,
            groups,
            hosted,
            shared,
            databases,
            threads,
            stop_peers,
            answers_peers,
            own_threads: Mutex::new(own_threads),
        }))
    }

    /// Its id.
    pub fn id(&self) -> NodeId {
        self.shared.node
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
    pub(crate) fn peers(&self) -> Option<&Arc<Peers>> {
        self.shared.peers.as_ref()
    }

    pub(crate) fn pages(&self) -> &Pages {
        &self.shared.pages
    }

    pub(crate) fn disk(&self) -> &Disk {
        &self.shared.disk
    }

    /// All groups that it is a member of, its home first.
    pub(crate) fn hosted(&self) -> &[Arc<Hosted>] {
        &self.hosted
    }

    /// Each of its groups takes so many databases from now on.
    pub(crate) fn set_databases_max(&self, most: usize) {
        for hosted in &self.hosted {
            hosted.databases_max.store(most, Ordering::Relaxed);
        }
    }

    /// A group by name.
    pub(crate) fn hosted_named(&self, name: &GroupName) -> Option<Arc<Hosted>> {
        self.hosted
            .iter()
            .find(|hosted| hosted.group.name == *name)
            .cloned()
    }

    /// Waits until a group cannot go on in this process, and says why: the process can only end.
    pub async fn failed(&self) -> Error {
        let waits = self.hosted.iter().map(|hosted| Box::pin(hosted.group.failed()));
        Error::Group(future::select_all(waits).await.0)
    }

    /// True while strong reads and writes of all groups are served, here or by passing them on, and this node does its part in each.
    pub fn is_ready(&self) -> bool {
        self.groups.all().iter().all(|group| self.is_ready_for(group))
    }

    /// The same of one group.
    pub(crate) fn is_ready_for(&self, group: &Group) -> bool {
        // Who cannot write down a vote does not learn of a new leader, and would pass requests on to the old one.
        // One that leads on with a disk that hangs has found no better ones: somebody is to answer reads.
        let hangs = self.disk().hangs() && !self.groups.all().iter().any(|group| group.serves());
        let follows = self.peers().is_some() && !self.disk().waits_for_room() && !hangs;
        let serves = group.serves() || (follows && group.leader().is_some() && group.retired().is_none());
        // INVARIANT: who restarts or replaces the next member when this one is ready can count on its log and its vote. Tested by
        // `a_node_with_a_new_disk_is_ready_only_when_it_votes` and `a_member_is_ready_only_with_what_it_has_missed`.
        let is_up = group.is_in_touch() && group.keeps_up() && !group.is_behind() && group.has_its_role();
        serves && is_up && group.catalog.secret().is_known() && !self.disk().is_poisoned()
    }

    /// Waits until its groups have the secrets that sign batons and session tokens.
    pub async fn wait_for_secrets(&self) {
        for group in self.groups.all().iter() {
            group.wait_applied(|| group.catalog.secret().is_known()).await;
        }
    }

    /// Lets other nodes lead, where this one does and there is another that can. The first step to the end: it does not ask to
    /// lead any more.
    pub async fn hand_over(&self) {
        if self.peers().is_some() {
            future::join_all(self.hosted.iter().map(|hosted| hosted.hand_over())).await;
        }
    }

    /// Stops: no new work, what is in flight is answered, then the log is closed.
    pub async fn stop(&self) {
        let tasks = &self.shared.tasks;
        self.shared.stop.cancel();
        tasks.close();
        if tokio::time::timeout(Duration::from_secs(10), tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!("some tasks did not stop in time");
        }
        for hosted in &self.hosted {
            hosted.tell_what_is_not_archived();
            // Where there are others, they wait for this leader to go.
            if self.peers().is_none() {
                hosted.last_snapshot().await;
            }
            if !hosted.group.has_disk_room() {
                self.disk().stop_waiting();
            }
            hosted.group.stop().await;
        }
        self.stop_peers.cancel();
        // Threads end by themselves, later: who starts a node next would find the port taken.
        self.answers_peers.close();
        self.answers_peers.wait().await;
        self.own_threads.lock().clear();
        let (threads, disk) = (Arc::clone(&self.threads), self.disk());
        tokio::task::block_in_place(|| {
            threads.stop();
            disk.close();
        });
    }
}

/// Databases of all groups.
impl Node {
    /// All databases, tombstones included where asked for, by name.
    pub fn list(&self, with_dropped: bool) -> Vec<DatabaseInfo> {
        let mut infos: Vec<DatabaseInfo> = self
            .hosted
            .iter()
            .flat_map(|hosted| hosted.list(with_dropped))
            .collect();
        infos.sort_by(|a, b| (&a.name, a.created_at_ms).cmp(&(&b.name, b.created_at_ms)));
        infos
    }

    /// The first `most` whose [place](group::place) is after this one, in that order.
    pub(crate) fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<DatabaseInfo> {
        let groups = self.hosted.iter();
        let mut infos: Vec<DatabaseInfo> = groups
            .flat_map(|hosted| hosted.after(place, with_dropped, most))
            .collect();
        infos.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
        infos.truncate(most);
        infos
    }

    /// The database that has this name, and those that had it.
    pub(crate) fn named(&self, name: &str) -> Vec<DatabaseInfo> {
        self.hosted.iter().flat_map(|hosted| hosted.named(name)).collect()
    }

    /// How many databases are served.
    pub(crate) fn served(&self) -> usize {
        self.hosted
            .iter()
            .map(|hosted| hosted.group.catalog.served())
            .sum()
    }

    /// A served database by name.
    pub fn get(&self, name: &str) -> Result<DatabaseInfo, LifecycleError> {
        self.of(name).get(name)
    }

    /// Creates a database in a group; none: in the home. With the same `operation` it may be repeated until its outcome is known.
    pub async fn create(
        &self,
        group: Option<&GroupName>,
        name: &str,
        limits: Limits,
        operation: Option<Uuid>,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let hosted = match group {
            None => Arc::clone(&self.home),
            Some(group) => self
                .hosted_named(group)
                .ok_or_else(|| LifecycleError::NoGroup(group.clone()))?,
        };
        // Tokens name databases by either.
        let has = |id| {
            self.hosted
                .iter()
                .any(|hosted| hosted.group.catalog.get(id).is_some())
        };
        if name
            .parse()
            .is_ok_and(|id| id == group::Database::VIEWS || has(id))
        {
            return Err(LifecycleError::Name(format!(
                "\"{name}\" is the id of another database; choose another name"
            )));
        }
        hosted.create(name, limits, operation, &self.hosted).await
    }

    /// The checksum of a database's pages as this node has them, at the newest version that is applied here. `None` if
    /// there is no such database.
    pub(crate) async fn checksum(&self, name: &str) -> Result<Option<Summed>, WalkError> {
        self.of(name).checksum(name).await
    }

    /// All pages of a database at one version that holds everything acknowledged by now, and its size. Only where its group is led.
    pub(crate) async fn copy(&self, name: &str) -> Result<(Walk, u64), LifecycleError> {
        self.of(name).copy(name).await
    }

    /// Changes a database's limits. Whoever uses it is held to them from its next statement on; a stream to
    /// the bytes of a transaction once it is opened anew.
    pub async fn change_limits(
        &self,
        database: impl Into<Meant<'_>>,
        change: impl FnOnce(&Limits) -> Limits,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let meant = database.into();
        self.of(meant.name).change_limits(meant, change).await
    }

    /// Says whose signature counts under a database's tokens.
    pub async fn set_token_keys(
        &self,
        database: impl Into<Meant<'_>>,
        keys: TokenKeys,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let meant = database.into();
        self.of(meant.name).set_token_keys(meant, keys).await
    }

    /// Changes a database's policies. A database that is dropped keeps those that it had.
    pub async fn change_policy(
        &self,
        database: impl Into<Meant<'_>>,
        change: impl FnOnce(Policy) -> Policy,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let meant = database.into();
        self.of(meant.name).change_policy(meant, change).await
    }

    /// Drops a database: it is not served any more, and its objects go when retention is over.
    pub async fn drop_database(
        &self,
        database: impl Into<Meant<'_>>,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let meant = database.into();
        self.of(meant.name).drop_database(meant).await
    }

    /// Frees the name of a dropped database whose drop was interrupted.
    pub(crate) async fn finish_drop(&self, id: DatabaseId) -> Result<(), LifecycleError> {
        for hosted in &self.hosted {
            // One that is served was made meanwhile.
            if let Some(database) = hosted.group.catalog.get(id).filter(|it| !it.is_active()) {
                hosted.finish_drop(&database).await?;
            }
        }
        Ok(())
    }

    /// The database that a name means, by the object store.
    pub(crate) async fn holder(
        &self,
        name: &DatabaseName,
    ) -> Result<Option<DatabaseId>, crate::owner::Error> {
        self.shared.chains.resolve(name).await
    }

    /// The group that has a database of this name; if there is none, the home, which says so.
    pub(crate) fn of(&self, name: &str) -> Arc<Hosted> {
        let its = self
            .hosted
            .iter()
            .find(|hosted| hosted.group.catalog.find(name).is_some());
        Arc::clone(its.unwrap_or(&self.home))
    }
}

/// A log that no group of the node goes on with is never purged, and keeps all that the others write behind it.
///
/// INVARIANT: a slip in `group` makes no such log. Tested by `a_data_directory_of_another_group_is_refused`.
fn check_groups(disk: &Disk, options: &Options) -> Result<(), Error> {
    let configured = || options.more_groups.iter().chain([&options.group]);
    let mut left = disk.unclaimed();
    let is_new = !left.iter().any(|found| found == options.group.as_str());
    left.retain(|found| configured().all(|name| name.as_str() != found));
    match left.join(", ") {
        found if found.is_empty() => Ok(()),
        found if is_new => Err(Error::OtherGroup {
            group: options.group.clone(),
            found,
        }),
        found => {
            tracing::warn!(
                groups = found,
                "the log cannot get shorter: it has groups that are not in `more_groups`"
            );
            Ok(())
        }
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
    // Calls come from the address that is listened on, where that is one: firewalls may know this node by it.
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
