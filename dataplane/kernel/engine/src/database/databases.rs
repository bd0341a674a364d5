//! [`Databases`], the table of databases that are open on this node.
//!
//! A database that has been idle for a while is closed, together with its connections. Only its entry in the
//! group's catalog remains.

use super::RequestOptions;
use super::counters::Counters;
use super::handle::Database;
use super::hints::Hints;
use super::past::PastViews;
use super::threads::SqlThreads;
use super::view_scope::{MakeViews, NodeViews};
use super::{Error, ForwardTo, Options, Redirect};
use crate::standby::{Readable, Standbys};
use dashmap::DashMap;
use futures::future::try_join_all;
use orion_api::admin::Successor;
use orion_api::{Code, DatabaseId, Epoch};
use orion_core::durable;
use orion_core::thread_safe::{apply, thread_safe};
use orion_group::group::{self, Group, Groups};
use orion_sqlite::vfs::Table;
use orion_sqlite::vfs::TempSpace;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Finds databases by name and keeps those that are in use.
#[derive(Debug)]
#[apply(thread_safe!)]
pub struct Databases {
    groups: Arc<Groups>,
    threads: Arc<SqlThreads>,
    hints: Arc<Hints>,
    options: Arc<Options>,
    tasks: TaskTracker,
    counters: Arc<Counters>,
    /// Every request reads this, so it is sharded.
    open: DashMap<Key, Arc<Database>, foldhash::fast::RandomState>,
    /// Whether [`Databases::take_usage`] is in use, so that a database should stay open for its next call.
    is_metered: AtomicBool,
    views: OnceLock<Arc<Database>>,
    /// The quotas of the requests for databases on other nodes.
    relayed: super::settings::Quotas,
    scoped_views: NodeViews,
    pub(super) past: PastViews,
    /// The groups that this node follows as a standby.
    pub standbys: Standbys,
}

/// Identifies an open database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Key {
    Owned(DatabaseId, Epoch),
    Standby(DatabaseId),
}

/// The idle time after which a database's readers or writer are closed while the node is near its limit on
/// them.
const IDLE_WHERE_SCARCE: Duration = Duration::from_secs(5);

/// The idle time after which a database is closed that only maintenance has used.
const IDLE_AFTER_MAINTENANCE: Duration = Duration::from_millis(500);

/// Above this many open databases, of about 6 KiB each, that idle time also closes a database.
const OPEN_MANY: usize = 10_000;

/// Open checkpoints stay this many times longer than connections, because reopening one takes several
/// requests.
const IDLE_BASES_TIMES: u32 = 10;

/// The error that sends a request to a group on other servers.
fn forward(id: DatabaseId, name: &str, Successor { group, url, ca }: Successor) -> Error {
    let name = name.to_owned();
    Error {
        elsewhere: Some(ForwardTo::Moved(Arc::new(Redirect {
            id,
            name,
            group,
            url,
            ca,
        }))),
        ..Error::moving()
    }
}

impl Databases {
    /// Creates an empty table.
    pub fn new(
        groups: Arc<Groups>,
        threads: Arc<SqlThreads>,
        options: Options,
        tasks: TaskTracker,
    ) -> Arc<Databases> {
        let counters = Counters::default();
        Arc::new(Databases {
            groups,
            threads,
            hints: Arc::new(Hints::new()),
            relayed: super::settings::Quotas::new(&options),
            options: Arc::new(options),
            tasks,
            counters: Arc::new(counters),
            open: DashMap::default(),
            is_metered: AtomicBool::new(false),
            views: OnceLock::new(),
            scoped_views: NodeViews::default(),
            past: PastViews::new(),
            standbys: Standbys::default(),
        })
    }

    /// The limits for a request's work outside of SQLite, if its database is on other nodes.
    pub fn work_limits(&self) -> orion_heap::Limits {
        orion_heap::Limits {
            heap: Arc::clone(&self.relayed.heap),
            time: self.options.sql.statement_time,
        }
    }

    /// Room on the disk for a large request. All databases on other nodes share one quota.
    pub fn temp_space(&self, database: Option<&Database>) -> TempSpace {
        match database {
            Some(database) => self
                .options
                .temp_space(&database.entry().limits.load(), database.quotas()),
            None => self.options.temp_space(&Default::default(), &self.relayed),
        }
    }

    /// The database with this name.
    pub fn find(&self, name: &str) -> Result<Arc<Database>, Error> {
        if let Some(views) = self.views.get().filter(|views| views.name() == name) {
            return Ok(Arc::clone(views));
        }
        if let Some((group, entry)) = self.groups.find(name) {
            if let Some(successor) = group.catalog.replaced_by() {
                return Err(forward(entry.id, name, successor));
            }
            return Ok(self.open(group, &entry));
        }
        if self.groups.is_claiming(name) {
            return Err(Error::moving());
        }
        let taken = self.check_is_not_being_taken(name);
        // A group may have attached it between the lookups above.
        if let Some((group, entry)) = self.groups.find(name) {
            return Ok(self.open(group, &entry));
        }
        // The clients of a database that has moved away expect to write, so forwarding comes first.
        let missing = self.missing(name);
        let standby = (missing.elsewhere.is_none()).then(|| self.standbys.readable(&self.groups, name));
        match standby.flatten() {
            Some(standby) => Ok(self.open_standby(standby)),
            None => taken.and(Err(missing)),
        }
    }

    /// Fails if a takeover has yet to bring the database of this name. It then brings that one first.
    pub fn check_is_not_being_taken(&self, name: &str) -> Result<(), Error> {
        match self.standbys.ask_for(&self.groups, name) {
            Some(taker) if taker.serves() => Err(Error::moving()),
            // Only the leader can take it ahead of the others.
            Some(taker) => Err(Error::not_leader(
                &taker,
                "the database is being taken over; nothing was done",
            )),
            None => Ok(()),
        }
    }

    /// The read-only handle of a standby. A follower that reloads its source's archive has new entries.
    fn open_standby(&self, standby: Readable) -> Arc<Database> {
        let mut replaced = None;
        let open = || {
            let database = self.database(Arc::clone(&standby.group), &standby.entry);
            database.set_standby(standby.clone());
            database
        };
        let mut place = self
            .open
            .entry(Key::Standby(standby.entry.id))
            .or_insert_with(open);
        if !Arc::ptr_eq(&place.entry, &standby.entry) {
            replaced = Some(std::mem::replace(&mut *place, open()));
        }
        let database = Arc::clone(&place);
        drop(place);
        if let Some(replaced) = replaced {
            replaced.close_connections();
        }
        database
    }

    /// The handle of a catalog entry. Each epoch has its own, because a move changes the group.
    pub fn open(&self, group: Arc<Group>, entry: &Arc<group::Database>) -> Arc<Database> {
        let key = Key::Owned(entry.id, entry.epoch);
        if let Some(database) = self.open.get(&key) {
            return Arc::clone(&database);
        }
        Arc::clone(
            &self
                .open
                .entry(key)
                .or_insert_with(|| self.database(group, entry)),
        )
    }

    fn all_open(&self) -> Vec<Arc<Database>> {
        self.open.iter().map(|database| Arc::clone(&database)).collect()
    }

    /// Why no group of this node serves the name.
    fn missing(&self, name: &str) -> Error {
        if let Some((id, destination)) = self.groups.departed(name)
            && let Some(endpoint) = &destination.endpoint
        {
            let (group, url, ca) = (
                destination.group.clone(),
                endpoint.url.clone(),
                endpoint.ca.clone(),
            );
            return forward(id, name, Successor { group, url, ca });
        }
        // Not `Unavailable`, after which a request by host name would go on to the default database.
        if self.groups.lacks_created() {
            let message = "this node is still starting a group that may have the database; nothing was done";
            return Error {
                message: message.to_owned(),
                ..Error::moving()
            };
        }
        if let Err(error) = self.check_joined() {
            return error;
        }
        let message = match self.groups.destination(name) {
            Some(to) => format!(
                "database {name:?} is now in group \"{}\"; connect to a server of that group",
                to.group
            ),
            None => format!("there is no database {name:?}; create it with `orion db create {name}`"),
        };
        Error::new(Code::DatabaseNotFound, message)
    }

    /// Waits for the next step of any move that this node takes part in.
    pub fn placement_changed(&self) -> impl Future<Output = ()> + Send + use<> {
        self.groups.placement_changed()
    }

    /// Fails until the node has joined all of its groups. Before that, it may lack databases and token keys.
    pub fn check_joined(&self) -> Result<(), Error> {
        let groups = self.groups.live();
        if groups.iter().all(|group| group.catalog.secret().is_stored()) {
            return Ok(());
        }
        let message = "this node has not joined its group yet; try another node";
        Err(Error::new(Code::Unavailable, message))
    }

    /// Whether this node knows every database whose creation was acknowledged.
    pub fn is_current(&self) -> bool {
        self.groups.are_current() && self.check_home_founded().is_ok()
    }

    /// A new home group has yet to create its default database, so its list of databases is no answer.
    fn check_home_founded(&self) -> Result<(), Error> {
        let founded = self.groups.check_home_founded();
        founded.map_err(|why| Error::not_serving(&why.into()))
    }

    /// Waits until this node knows all catalog changes, in all groups, that were acknowledged before the
    /// call.
    pub async fn catch_up(&self) -> Result<(), Error> {
        self.check_home_founded()?;
        try_join_all(self.groups.live().iter().map(Databases::catch_up_with))
            .await
            .map(drop)
    }

    /// Like [`Self::catch_up`], for one group.
    pub async fn catch_up_with(group: &Arc<Group>) -> Result<(), Error> {
        match tokio::time::timeout(RequestOptions::READ_TIMEOUT, group.catch_up(false)).await {
            Ok(Ok(())) => Ok(()),
            _ if group.serves() && !group.has_lease() => Err(Error::no_lease()),
            Ok(Err(_)) | Err(_) => {
                let name = &group.name;
                let message =
                    format!("no leader of group {name} confirmed the list of databases; nothing was done");
                Err(Error::not_leader(group, message))
            }
        }
    }

    pub(super) fn database(&self, group: Arc<Group>, entry: &Arc<group::Database>) -> Arc<Database> {
        Database::new(
            Arc::clone(entry),
            (group, Arc::clone(&self.groups)),
            Arc::clone(&self.threads),
            Arc::clone(&self.hints),
            Arc::clone(&self.options),
            self.tasks.clone(),
            (Arc::clone(&self.counters), &self.scoped_views),
        )
    }

    /// Creates the database of the system views. It is in no catalog, so it is never proposed to,
    /// materialized or dropped. `scoped` gives the views to all other databases.
    pub(crate) fn set_views(&self, home: &Arc<Group>, tables: Arc<[Table]>, scoped: Box<MakeViews>) {
        self.scoped_views.install(scoped);
        let views = self.database(Arc::clone(home), &Arc::new(group::Database::of_views()));
        views.set_tables(tables);
        // Once, at the start of the node.
        let _ = self.views.set(views);
    }

    /// Whether there is a database with this name.
    pub fn exists(&self, name: &str) -> bool {
        self.views.get().is_some_and(|views| views.name() == name) || self.groups.find(name).is_some()
    }

    /// The name of the database that has this id or had it before an undrop, unless it was dropped.
    pub fn name_of(&self, id: DatabaseId) -> Option<String> {
        let groups = self.groups.all();
        let followed = self.standbys.all().into_iter();
        let followed = followed.filter_map(|it| it.progress().archive.as_ref()?.catalog.known_by(id));
        let mut found = groups
            .iter()
            .filter_map(|group| group.catalog.known_by(id))
            .chain(followed);
        Some(found.next()?.name.to_string())
    }

    /// Whether the node's groups have more than one database.
    pub fn has_several(&self) -> bool {
        self.groups
            .all()
            .iter()
            .map(|group| group.catalog.served())
            .sum::<usize>()
            > 1
    }

    /// What all databases count.
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// The requests and the CPU time of each database of a group since the last call, if it has had any.
    pub fn take_usage(&self, group: &Group) -> Vec<(DatabaseId, u64, Duration)> {
        self.is_metered.store(true, Ordering::Relaxed);
        let open = self.all_open();
        let is_its = |it: &&Arc<Database>| {
            group
                .catalog
                .get(it.id())
                .is_some_and(|own| Arc::ptr_eq(&own, &it.entry))
        };
        let usage = open.iter().filter(is_its).map(|database| {
            let (requests, cpu) = database.queue.throttle.take_usage();
            (database.id(), requests, cpu)
        });
        usage
            .filter(|(_, requests, cpu)| *requests > 0 || !cpu.is_zero())
            .collect()
    }

    /// Databases that are in use.
    pub fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Releases old versions. If connections are scarce, also closes those that have been idle for `time`.
    fn release_resources(&self, time: Duration) {
        let are_scarce = |count: &AtomicUsize, most: usize| count.load(Ordering::Relaxed) > most / 4 * 3;
        let readers = are_scarce(&self.counters.readers, self.options.readers_node_max);
        let writers = are_scarce(&self.counters.writers, self.options.writers_node_max);
        let open = self.all_open();
        for database in open {
            database.queue.catch_up();
            if readers && database.is_unused(time) {
                database.close_readers();
            }
            if writers {
                database.queue.close_writer(time);
            }
        }
    }

    /// Periodically closes idle databases and connections, until `stop`.
    pub(crate) async fn close_idle(self: Arc<Databases>, stop: CancellationToken) {
        let idle_after = self.options.idle_after;
        let short = IDLE_WHERE_SCARCE.min(idle_after);
        let mut ticks = orion_core::tasks::every(short);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let databases = Arc::clone(&self);
            if durable::run_blocking(move || databases.release_resources(short))
                .await
                .is_err()
            {
                tracing::warn!("failed to release idle connections and old versions; retrying later");
            }
            let are_many = self.open.len() > OPEN_MANY;
            let is_metered = self.is_metered.load(Ordering::Relaxed);
            let mut idle = Vec::new();
            // If the table holds the only reference, the database is unused, and the shard's lock keeps it
            // so.
            self.open.retain(|_, database| {
                let goes_early = are_many && !(is_metered && database.queue.throttle.has_usage());
                let time = match goes_early {
                    _ if database.is_only_maintained() => IDLE_AFTER_MAINTENANCE.min(short),
                    true => short,
                    false => idle_after,
                };
                let is_idle = Arc::strong_count(database) == 1 && database.is_idle(time);
                idle.extend(is_idle.then(|| Arc::clone(database)));
                !is_idle
            });
            if !idle.is_empty() {
                idle.iter().for_each(|database| database.close_connections());
                // This fails only while the node stops.
                let _ = durable::run_blocking(move || idle.iter().for_each(|it| it.release_pages())).await;
            }
            self.past.close_idle();
            // All groups of a node share them.
            if let Some(home) = self.groups.all().first() {
                home.pages.bases.close_idle(idle_after * IDLE_BASES_TIMES);
            }
        }
    }
}
