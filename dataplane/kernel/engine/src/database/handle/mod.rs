//! [`Database`], the handle through which the transports use one database. A unit of work first waits for the
//! `freshness` that it requested. It is then tried as a `read`, and becomes a `write` if SQLite asks for the
//! write lock.

mod controls;
mod durability;
mod fence;
mod freshness;
mod maintenance;
mod prepared;
mod read;
mod readers;
mod replicas;
mod restore;
mod sandbox;
mod standby;
mod watchers;
mod write;

use super::backend::Sees;
use super::counters::Counters;
use super::hints::Hints;
use super::lane::Lane;
use super::queue::Queue;
use super::session::IdleSessions;
use super::stream::Stream;
use super::threads::SqlThreads;
use super::view_scope::{DatabaseViews, NodeViews, Scoped};
use super::{Access, Error, Finished, ForwardTo, Options, Position, RequestOptions, Work, WorkResult};
use crate::standby::Readable;
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use orion_api::admin::RunningWrite;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, Version};
use orion_core::entry::TokenKeys;
use orion_core::secret::Secret;
use orion_core::thread_safe::{apply, thread_safe};
use orion_group::group::{self, Group, Groups, State};
use orion_sqlite::sql::Allowance;
use orion_sqlite::vfs::Table;
use orion_storage::base::Checkpoint;
use parking_lot::Mutex;
use read::Read;
use readers::Readers;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio_util::task::TaskTracker;

pub(super) use readers::connect;
pub use replicas::{PagePrefix, Pull, Revision, Transfer};
pub use restore::Content;
pub use sandbox::Sandbox;
pub use watchers::ReadSet;
pub(super) use write::deadline_passed;

/// A database that is in use: its queue, its readers, its streams.
#[apply(thread_safe!)]
pub struct Database {
    pub(super) entry: Arc<group::Database>,
    pub(super) group: Arc<Group>,
    groups: Arc<Groups>,
    pub(super) queue: Arc<Queue>,
    pub(super) threads: Arc<SqlThreads>,
    pub(super) options: Arc<Options>,
    pub(super) stream_lane: Arc<Lane>,
    /// The lane of the stream that holds the write lock.
    pub(super) write_lock_lane: Arc<Lane>,
    pub(super) streams: AtomicUsize,
    pub(super) tasks: TaskTracker,
    hints: Arc<Hints>,
    pub(super) read_lane: Arc<Lane>,
    readers: Arc<Readers>,
    pub(super) sessions: IdleSessions,
    used: Mutex<Instant>,
    users: maintenance::Users,
    pub(super) counters: Arc<Counters>,
    /// The virtual tables of the system views. Only `_orion` has them.
    tables: OnceLock<Arc<[Table]>>,
    pub(super) views: DatabaseViews,
    /// Set if the entry belongs to another group, which `group` follows as a standby.
    standby: OnceLock<Readable>,
    /// Set if this is a view of the past.
    past: OnceLock<Past>,
    landings: replicas::Landings,
    offers: replicas::Offers,
    watchers: Arc<watchers::Watchers>,
}

/// What a view of the past has besides its own entry.
struct Past {
    present: Arc<group::Database>,
    _held: Option<Arc<Checkpoint>>,
}

impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Database")
            .field("id", &self.entry.id)
            .finish_non_exhaustive()
    }
}

impl Database {
    pub(super) fn new(
        entry: Arc<group::Database>,
        (group, groups): (Arc<Group>, Arc<Groups>),
        threads: Arc<SqlThreads>,
        hints: Arc<Hints>,
        options: Arc<Options>,
        tasks: TaskTracker,
        (counters, views): (Arc<Counters>, &NodeViews),
    ) -> Arc<Database> {
        let queue = Queue::new(
            Arc::clone(&entry),
            (Arc::clone(&group), Arc::clone(&groups)),
            Arc::clone(&threads),
            Arc::clone(&options),
            Arc::clone(&counters),
        );
        Arc::new(Database {
            readers: Readers::new(&queue, &options, &counters),
            views: views.of(entry.id),
            entry,
            group,
            groups,
            queue,
            threads,
            stream_lane: Lane::new(options.read_threads_max, options.waiting_max),
            write_lock_lane: Lane::new(1, options.waiting_max),
            streams: AtomicUsize::new(0),
            tasks,
            hints,
            read_lane: Lane::new(options.read_threads_max, options.waiting_max),
            sessions: IdleSessions::default(),
            used: Mutex::new(Instant::now()),
            users: Default::default(),
            counters,
            tables: OnceLock::new(),
            standby: OnceLock::new(),
            past: OnceLock::new(),
            landings: Default::default(),
            offers: Default::default(),
            watchers: Arc::default(),
            options,
        })
    }

    /// Makes this the read-only database of the system views, with these tables.
    pub(super) fn set_tables(&self, tables: Arc<[Table]>) {
        // Once, before anybody uses it.
        let _ = self.tables.set(tables);
    }

    /// The tables of the views, if it is the database of the views.
    pub(super) fn tables(&self) -> Option<&Arc<[Table]>> {
        self.tables.get()
    }

    /// Its id.
    pub fn id(&self) -> DatabaseId {
        self.entry.id
    }

    /// Makes this a view of the past of `present`, and keeps its checkpoint.
    pub(super) fn set_past(&self, present: Arc<group::Database>) {
        let checkpoint = self.entry.published.load().checkpoint.as_deref().copied();
        let _held = checkpoint.map(|at| self.group.pages.walked.hold(at));
        self.past.get_or_init(|| Past { present, _held });
    }

    /// The entry of the database itself, also for a view of its past.
    fn present(&self) -> &group::Database {
        self.past.get().map_or(&self.entry, |past| &past.present)
    }

    /// The id by which tokens name it. A view of the past has that of its database.
    pub fn present_id(&self) -> DatabaseId {
        self.present().id
    }

    /// The ids that it had before its undrops, by which tokens name it too.
    pub fn former_ids(&self) -> Vec<DatabaseId> {
        self.present().former_ids().collect()
    }

    /// The id with which it was created. Its rows, and the keys that are derived for them, depend on that.
    pub fn first_id(&self) -> DatabaseId {
        self.entry.first_id()
    }

    /// The version that the last restore in place has created, or 0. The function stays current.
    pub fn restored_version(&self) -> impl Fn() -> Version + Send + Sync + use<> {
        let entry = Arc::clone(&self.entry);
        move || entry.policy().restored()
    }

    /// The error for a write without the right to write.
    pub fn read_only(&self) -> Error {
        let message = match self.past.get() {
            Some(_) => "a view of the past is read-only; connect to the database itself, or to a branch",
            None => "this token may only read; use one that may write",
        };
        Error::new(Code::AuthForbidden, message)
    }

    /// What signs its batons and session tokens.
    pub fn secret(&self) -> &Secret {
        let replayed = self.standby.get().and_then(|it| it.replayed.as_ref());
        let catalog = replayed.map_or(&self.group.catalog, |(source, _)| source);
        let secret = self.entry.secret.as_ref().unwrap_or(catalog.secret());
        secret.opened(self.group.keys().cached_master())
    }

    /// The id and the secret of each other database that has had its name in one of this node's groups.
    pub fn predecessors(&self) -> Vec<(DatabaseId, Secret)> {
        let mut found = Vec::new();
        for group in self.groups.all().iter() {
            for other in group.catalog.named(self.name()) {
                let secret = other.secret.as_ref().unwrap_or(group.catalog.secret());
                let secret = secret.opened(group.keys().cached_master());
                found.extend((other.id != self.entry.id).then(|| (other.id, secret.clone())));
            }
        }
        found
    }

    /// The database's own keys for verifying tokens. With `None`, the group's keys apply.
    pub fn token_keys(&self) -> Option<Arc<TokenKeys>> {
        match self.standby.get() {
            Some(standby) => standby.token_keys(),
            None => self.present().token_keys.load_full(),
        }
    }

    /// The default read policy.
    pub fn read_policy(&self) -> ReadPolicy {
        match self.standby.get() {
            Some(_) => ReadPolicy::Local,
            None => self.entry.policy().reads(),
        }
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.entry.name.as_str()
    }

    /// Where the newest published version is.
    pub fn position(&self) -> Position {
        let snapshot = self.entry.published.load();
        Position {
            database: self.entry.id,
            epoch: self.entry.epoch,
            version: snapshot.version,
        }
    }

    /// Completes once this node has a newer version or a newer durable version than at this call, or the
    /// database is dropped or starts to leave. It may also complete without such a change.
    pub fn changed(&self) -> tokio::sync::futures::Notified<'_> {
        self.entry.changed.notified()
    }

    /// Its entry in the catalog.
    pub fn entry(&self) -> &Arc<group::Database> {
        &self.entry
    }

    /// Its group.
    pub fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// Whether a client has a connection of its own, and so perhaps an open transaction.
    pub fn has_streams(&self) -> bool {
        self.streams.load(Ordering::Acquire) > 0
    }

    /// The format level of its group.
    pub fn format_level(&self) -> u32 {
        self.group.catalog.format_level()
    }

    /// Runs a whole unit on shared connections, and returns when everything that it saw is applied.
    pub async fn run<W: Work>(&self, work: W, options: &RequestOptions) -> WorkResult<W> {
        self.run_erased(Box::new(work), options)
            .await
            .map(Scoped::into_inner)
    }

    fn run_erased<'a>(
        &'a self,
        work: Box<dyn Work>,
        options: &'a RequestOptions,
    ) -> BoxFuture<'a, WorkResult<Scoped>> {
        let work = self.scoped(work, options);
        let running = self.run_uncounted(work, options);
        running
            .inspect_err(|error| self.counters.count_error(error))
            .boxed()
    }

    /// Wraps a unit with what its request may see and use.
    pub(super) fn scoped(&self, work: Box<dyn Work>, options: &RequestOptions) -> Scoped {
        self.note_user(options);
        let allowance = options.allowance.and_then(|asked| match asked {
            Allowance::Time(time) if time <= self.queue.statement_time() => None,
            Allowance::Time(time) => Some(Allowance::Time(time.min(self.statement_time_max()))),
            Allowance::Unlimited => Some(asked),
        });
        let meter = (options.is_metered() && !work.is_idle()).then(|| Arc::clone(self.present().meter()));
        self.views.scoped(work, options, allowance, meter)
    }

    /// The longest time that a request can ask for.
    pub fn statement_time_max(&self) -> Duration {
        self.queue.statement_time_max()
    }

    /// The limits for a request's work outside of SQLite.
    pub fn work_limits(&self) -> orion_heap::Limits {
        orion_heap::Limits {
            heap: Arc::clone(&self.queue.quotas.heap),
            time: self.queue.statement_time(),
        }
    }

    pub(super) fn quotas(&self) -> &super::settings::Quotas {
        &self.queue.quotas
    }

    /// The write that holds the write lock or is being stored. This node must lead.
    pub fn running_write(&self) -> Result<Option<RunningWrite>, Error> {
        self.check_leads()?;
        Ok(self.queue.running_write())
    }

    /// Cancels that write, unless its commit has been proposed.
    pub fn cancel_write(&self) {
        self.queue.cancel_write();
    }

    async fn run_uncounted(&self, mut work: Scoped, options: &RequestOptions) -> WorkResult<Scoped> {
        self.queue.throttle.note_activity(self.touch());
        self.check_served()?;
        let unit = self.hints.unit(self.entry.id, &work);
        // Ignore the hint for a read-only token. Each statement is checked separately, so another client's
        // use of the same text must not reject the whole unit.
        let reads = options.access == Access::Read || self.tables.get().is_some() || !self.hints.writes(unit);
        if options.access == Access::Write && (options.idempotency.is_some() || !reads) {
            // A follower need not catch up for a request that it forwards.
            self.check_leads()?;
        }
        let staleness = self.wait_for_policy(options).await?;
        if !work.is_idle() {
            self.check_reads(options)?;
            self.check_rate(options, false)?;
        }
        // The database may have been dropped or moved during the wait.
        self.check_served()?;
        if self.tables.get().is_some() && options.idempotency.is_some() {
            return Err(Error::new(
                Code::InvalidRequest,
                "the system views are read-only; omit the idempotency key",
            ));
        }
        if options.idempotency.is_none() && reads {
            match self.read(work, unit, Sees::of(options)).await? {
                Read::Done(finished, version) => {
                    if let Some(version) = version.filter(|_| self.entry.awaits_level()) {
                        self.wait_to_show(version, options).await?;
                    }
                    let version = version.unwrap_or_else(|| self.position().version);
                    let seen = Position {
                        version,
                        ..self.position()
                    };
                    return Ok(Finished {
                        work: finished,
                        seen,
                        staleness,
                        idempotency: None,
                    });
                }
                Read::Writes(unfinished) => work = unfinished,
            }
            if options.access == Access::Read {
                return Err(self.read_only());
            }
            self.hints.note_write(unit);
            work.restart();
        }
        if options.access == Access::Read {
            return Err(self.read_only());
        }
        let finished = self.write(work, unit, options).await?;
        self.acknowledge_write(options, finished.seen.version).await?;
        Ok(finished)
    }

    /// A stream of its own: a connection whose state lasts between units.
    pub fn open_stream(self: &Arc<Self>, access: Access) -> Result<Stream, Error> {
        self.touch();
        self.check_served()?;
        self.check_leads()?;
        Stream::open(self, access)
    }

    /// INVARIANT: nothing new is read after the release, because the target may have committed since. Tested
    /// by `a_released_database_answers_no_read`.
    fn check_served(&self) -> Result<(), Error> {
        self.check_not_superseded()?;
        match self.present().state() {
            State::Active | State::Fenced | State::Standby { .. } => Ok(()),
            State::Released | State::Moved { .. } => Err(Error::moving()),
            State::Dropped { .. } | State::Purged { .. } => {
                Err(Error::new(Code::DatabaseNotFound, "the database was dropped"))
            }
        }
    }

    /// INVARIANT: a member that knows that its incarnation has ended answers no read, whatever its policy.
    /// Tested by `an_old_group_serves_nothing_and_lets_the_other_groups_of_its_server_start`.
    fn check_not_superseded(&self) -> Result<(), Error> {
        match self.group.superseded().filter(|_| self.tables.get().is_none()) {
            Some(superseded) => Err(Error::new(Code::Unavailable, superseded.message.clone())),
            None if self.tables.get().is_none() && self.group.catalog.replaced_by().is_some() => {
                Err(Error::moving())
            }
            None => Ok(()),
        }
    }

    /// What the database has recently used of the node's cores.
    pub fn account(&self) -> &Arc<super::Account> {
        &self.queue.throttle.account
    }

    /// Charges the CPU quota for a request body or a result, and waits if the database is over its quota.
    ///
    /// LIMIT: the wait is at most a fifth of a transaction's idle timeout, which runs while a reply and the
    /// next body wait. Beyond that, only the memory pools for bodies and replies bound their rate.
    pub async fn pay_for(&self, bytes: u64) {
        let debt = self.queue.throttle.charge_transfer(bytes);
        let wait = debt.min(self.options.transaction_idle / 5);
        if !wait.is_zero() {
            self.counters.count_throttled(wait);
            tokio::time::sleep(wait).await;
        }
    }

    /// The group's leader, which has the newest token keys, unless that is this node.
    pub fn remote_leader(&self) -> Option<ForwardTo> {
        (!self.is_led_here()).then(|| ForwardTo::Leader(self.group.name.clone()))
    }

    /// Whether a node is a member of its group.
    pub fn is_in_group(&self, node: orion_api::NodeId) -> bool {
        self.group.is_member(node)
    }

    /// The members of its group.
    pub fn members(&self) -> Vec<orion_api::NodeId> {
        let metrics = self.group.metrics();
        let nodes = metrics.membership_config.membership().nodes();
        nodes.map(|(id, _)| orion_api::NodeId(*id)).collect()
    }

    fn is_led_here(&self) -> bool {
        self.group.serves() || self.tables.get().is_some()
    }

    /// Fails unless this node is the leader, which runs all writes and all streams that may write.
    pub fn check_leads(&self) -> Result<(), Error> {
        if let Some(standby) = self.standby.get() {
            return Err(standby.refusal());
        }
        if self.present().is_leaving() {
            return Err(Error::moving());
        }
        if self.is_led_here() {
            return Ok(());
        }
        Err(Error::not_leader(
            &self.group,
            "this node does not lead the database's group; nothing was done",
        ))
    }

    /// Records a use of the database, and returns its time.
    fn touch(&self) -> Instant {
        let now = Instant::now();
        *self.used.lock() = now;
        now
    }

    /// Whether the database has been unused for `time` and nothing is running.
    ///
    /// INVARIANT: a read whose client has left counts as running. Otherwise the database would be reopened
    /// with new lanes, and could collect ever more stuck threads. Tested by
    /// `a_stuck_read_keeps_its_database_open`.
    pub(super) fn is_idle(&self, time: Duration) -> bool {
        self.is_unused(time)
            && self.read_lane.is_idle()
            && self.streams.load(Ordering::Acquire) == 0
            && self.queue.is_idle()
    }

    pub(super) fn used_at(&self) -> Instant {
        *self.used.lock()
    }

    /// True if nobody asked for anything for `time`.
    pub(super) fn is_unused(&self, time: Duration) -> bool {
        self.used.lock().elapsed() >= time
    }

    /// Closes the idle readers and sessions.
    pub(super) fn close_readers(&self) {
        self.readers.close_idle();
        self.sessions.close();
    }

    /// Closes the connections of an idle database.
    pub(crate) fn close_connections(&self) {
        self.close_readers();
        self.queue.close_writer(Duration::ZERO);
    }
}

pub(super) fn stopped() -> Error {
    Error::new(
        Code::CommitUnknown,
        "the node stopped while it ran the request; the outcome is not known",
    )
}
