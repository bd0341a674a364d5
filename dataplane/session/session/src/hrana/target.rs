//! The traits through which Hrana uses the database layer, so that tests can replace that layer.

use futures::future::BoxFuture;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, Moment, NodeId, Version};
use orion_core::entry::TokenKeys;
use orion_core::secret::Secret;
use orion_engine::database::{self, Access, Account, Error, ForwardTo, RequestOptions, Work, WorkResult};
use orion_sqlite::vfs::TempSpace;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// A database that runs requests.
pub trait Target: Clone + Send + Sync + 'static {
    /// Its streams.
    type Stream: StreamTarget;

    /// The database's id.
    fn id(&self) -> DatabaseId;

    /// The id by which tokens name it. A view of the past has that of its database.
    fn present_id(&self) -> DatabaseId {
        self.id()
    }

    /// The ids that it had before its undrops, by which tokens name it too.
    fn former_ids(&self) -> Vec<DatabaseId> {
        Vec::new()
    }

    /// The secret of its group.
    fn secret(&self) -> &Secret;

    /// The database's own keys for tokens, or `None` if only the group's keys apply.
    fn token_keys(&self) -> Option<Arc<TokenKeys>>;

    /// The read policy for requests that specify none.
    fn read_policy(&self) -> ReadPolicy;

    /// The database's leader, if that is another node. The leader knows the newest keys.
    fn leader_elsewhere(&self) -> Option<ForwardTo>;

    /// The newest version that this node has applied.
    fn version(&self) -> Option<Version> {
        None
    }

    /// The longest time that a request can ask for.
    fn statement_time_max(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether it is a standby, which only answers reads.
    fn is_standby(&self) -> bool {
        false
    }

    /// Whether a node is a member of its group.
    fn is_in_group(&self, _node: NodeId) -> bool {
        true
    }

    /// The id and the secret of each other database that has had its name on this node.
    fn predecessors(&self) -> Vec<(DatabaseId, Secret)> {
        Vec::new()
    }

    /// What it has recently used of the node's cores.
    fn account(&self) -> Option<&Arc<Account>> {
        None
    }

    /// Fails if reads are blocked.
    fn check_reads(&self, _options: &RequestOptions) -> Result<(), Error> {
        Ok(())
    }

    /// Charges a body or a result of this size to the CPU quota, and waits if the database is over quota.
    fn pay_for(&self, bytes: u64) -> impl Future<Output = ()> + Send;

    /// Runs a unit on shared connections: to its end, or until it needs a connection of its own.
    fn run<W: Work>(&self, work: W, options: &RequestOptions) -> impl Future<Output = WorkResult<W>> + Send;

    /// A connection of its own, for as long as the handle lives.
    fn open_stream(&self, access: Access) -> impl Future<Output = Result<Self::Stream, Error>> + Send;
}

/// A stream's connection. Dropping it rolls back what is open and closes it.
pub trait StreamTarget: Send + Sync + 'static {
    /// Runs a unit to its end.
    fn run<W: Work>(&self, work: W, options: &RequestOptions) -> impl Future<Output = WorkResult<W>> + Send;

    /// No transaction is open.
    fn is_autocommit(&self) -> bool;

    /// Whether the stream's transaction holds the database's write lock.
    fn holds_turn(&self) -> bool;

    /// Whether only SQLite's counters set the connection apart from a new one.
    fn holds_only_counters(&self) -> bool {
        false
    }

    /// Whether the connection can no longer write, because the leadership or the database has left it.
    fn is_stranded(&self) -> bool {
        false
    }
}

/// The databases that a node can reach.
pub trait Databases: Send + Sync + 'static {
    /// One of them.
    type Database: Target;

    /// The database with this name, if there is one.
    fn find(&self, name: &str) -> impl Future<Output = Result<Option<Self::Database>, Error>> + Send;

    /// A read-only view of a database at an earlier moment.
    fn view<'a>(
        &'a self,
        _present: &'a Self::Database,
        _moment: Moment,
    ) -> BoxFuture<'a, Result<Self::Database, Error>> {
        let unsupported = Error::new(Code::InvalidRequest, "this database has no history");
        Box::pin(std::future::ready(Err(unsupported)))
    }

    /// The name of the database with this id, unless it was dropped.
    fn name_of(&self, _id: DatabaseId) -> Option<String> {
        None
    }

    /// Whether there is more than one database.
    fn has_several(&self) -> bool {
        false
    }

    /// Room on the disk for a large request, within the quotas of its database if this node has that.
    fn temp_space(&self, _database: Option<&Self::Database>) -> Option<TempSpace> {
        None
    }

    /// Fails until the node has joined its groups, and so can know all databases and their keys.
    fn check_joined(&self) -> Result<(), Error>;

    /// Whether this node knows every database whose creation was acknowledged.
    fn is_current(&self) -> bool {
        true
    }

    /// Waits until this node knows every database whose creation was acknowledged before the call.
    fn catch_up(&self) -> impl Future<Output = Result<(), Error>> + Send {
        std::future::ready(Ok(()))
    }
    /// Completes when a move makes progress, so that a held request can be retried.
    fn placement_changed(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }
}

impl Target for Arc<database::Database> {
    type Stream = database::Stream;

    fn account(&self) -> Option<&Arc<Account>> {
        Some(database::Database::account(self))
    }

    fn id(&self) -> DatabaseId {
        database::Database::id(self)
    }

    fn present_id(&self) -> DatabaseId {
        database::Database::present_id(self)
    }

    fn former_ids(&self) -> Vec<DatabaseId> {
        database::Database::former_ids(self)
    }

    fn secret(&self) -> &Secret {
        database::Database::secret(self)
    }

    fn token_keys(&self) -> Option<Arc<TokenKeys>> {
        database::Database::token_keys(self)
    }

    fn read_policy(&self) -> ReadPolicy {
        database::Database::read_policy(self)
    }

    fn leader_elsewhere(&self) -> Option<ForwardTo> {
        database::Database::remote_leader(self)
    }

    fn version(&self) -> Option<Version> {
        Some(self.position().version)
    }

    fn statement_time_max(&self) -> Duration {
        database::Database::statement_time_max(self)
    }

    fn is_standby(&self) -> bool {
        database::Database::is_standby(self)
    }

    fn is_in_group(&self, node: NodeId) -> bool {
        database::Database::is_in_group(self, node)
    }

    fn predecessors(&self) -> Vec<(DatabaseId, Secret)> {
        database::Database::predecessors(self)
    }

    fn check_reads(&self, options: &RequestOptions) -> Result<(), Error> {
        database::Database::check_reads(self, options)
    }

    fn pay_for(&self, bytes: u64) -> impl Future<Output = ()> + Send {
        database::Database::pay_for(self, bytes)
    }

    fn run<W: Work>(&self, work: W, options: &RequestOptions) -> impl Future<Output = WorkResult<W>> + Send {
        database::Database::run(self, work, options)
    }

    async fn open_stream(&self, access: Access) -> Result<database::Stream, Error> {
        database::Database::open_stream(self, access)
    }
}

impl StreamTarget for database::Stream {
    fn run<W: Work>(&self, work: W, options: &RequestOptions) -> impl Future<Output = WorkResult<W>> + Send {
        database::Stream::run(self, work, options)
    }

    fn is_autocommit(&self) -> bool {
        database::Stream::is_autocommit(self)
    }

    fn holds_turn(&self) -> bool {
        database::Stream::holds_write_lock(self)
    }

    fn holds_only_counters(&self) -> bool {
        database::Stream::holds_only_counters(self)
    }

    fn is_stranded(&self) -> bool {
        database::Stream::is_stranded(self)
    }
}

impl Databases for Arc<database::Databases> {
    type Database = Arc<database::Database>;

    fn temp_space(&self, database: Option<&Self::Database>) -> Option<TempSpace> {
        Some(database::Databases::temp_space(self, database.map(Arc::as_ref)))
    }

    async fn find(&self, name: &str) -> Result<Option<Arc<database::Database>>, Error> {
        match database::Databases::find(self, name) {
            Ok(database) => Ok(Some(database)),
            Err(error) if error.code == Code::DatabaseNotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn view<'a>(
        &'a self,
        present: &'a Self::Database,
        moment: Moment,
    ) -> BoxFuture<'a, Result<Self::Database, Error>> {
        Box::pin(database::Databases::view(self, present, moment))
    }

    fn name_of(&self, id: DatabaseId) -> Option<String> {
        database::Databases::name_of(self, id)
    }

    fn has_several(&self) -> bool {
        database::Databases::has_several(self)
    }

    fn check_joined(&self) -> Result<(), Error> {
        database::Databases::check_joined(self)
    }

    fn is_current(&self) -> bool {
        database::Databases::is_current(self)
    }

    fn catch_up(&self) -> impl Future<Output = Result<(), Error>> + Send {
        database::Databases::catch_up(self)
    }

    fn placement_changed(&self) -> BoxFuture<'static, ()> {
        Box::pin(database::Databases::placement_changed(self))
    }
}
