//! The operations of the admin API, which the control layer implements and the HTTP server calls.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use http::request::Parts;
use http::{HeaderMap, Uri};
use orion_api::admin::{
    AppliedObject, Arrival, ArrivalCheck, CancelOperation, ChangeDatabase, ChangeFormatLevel, ChangeLeader,
    ChangeMembers, ChangePlacement, ChangeRollout, CreateDatabase, CreateGroup, CreateToken, Database,
    DatabaseChecksum, DatabaseList, DatabaseSearch, DeclareStandby, Erasure, Explanation, Fleet,
    FollowSource, GetHistory, GetRolloutReport, GetStatus, GetUsage, Grant, Group, GroupList, History,
    Import, Job, ListDatabases, MemberSettings, Metrics, MovePlan, NameStandby, NodeList, ObjectList,
    Operation, OperationId, OperationList, Pairing, ProbeForwarding, Probed, RepairOperation, RequestGrant,
    RestoreInPlace, Rollout, RolloutList, RolloutReport, SearchDatabases, Standby, StandbyList, StartImport,
    StartMove, StartPromotion, StartRestore, StartRollout, Status, Token, TransferRequest, Usage,
    WriteActivity,
};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, Moment, NodeId, RolloutName};
use orion_session::auth::Provisioner;
use serde_json::Value;

/// The error of an admin request.
pub use crate::HttpError as Error;

/// The maximum size of a JSON body. Valid bodies are far smaller.
pub const BODY_BYTES_MAX: u64 = 64 * 1024;

/// The server's side of the admin routes. Every change is idempotent and returns the affected object.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    /// Returns one page of databases, ordered by name.
    async fn list_databases(&self, query: ListDatabases) -> Result<DatabaseList, Error>;
    /// Creates a database. If it already exists, returns `Existing` for the same settings and
    /// `DATABASE_EXISTS` for different ones.
    async fn create_database(&self, request: CreateDatabase) -> Result<Created, Error>;
    /// Returns the live database with this name, or else the one that was dropped last.
    async fn get_database(&self, name: DatabaseName) -> Result<Database, Error>;
    /// The checksum of the pages that this node has.
    async fn checksum(&self, name: DatabaseName) -> Result<DatabaseChecksum, Error>;
    /// Returns a snapshot of the database as an SQLite file. The group's leader provides it.
    async fn copy_database(&self, name: DatabaseName) -> Result<Copy, Error>;
    /// The same for an earlier state.
    async fn copy_earlier_state(&self, _name: DatabaseName, _moment: Moment) -> Result<Copy, Error> {
        Err(Error::new(
            Code::InvalidRequest,
            "this server keeps no earlier states",
        ))
    }
    /// Applies `change` and returns the database. If `id` is given, the database must have that id.
    async fn change_database(
        &self,
        name: DatabaseName,
        id: Option<DatabaseId>,
        change: ChangeDatabase,
    ) -> Result<Database, Error>;
    /// Drops the database and returns its tombstone, also if it was already dropped. If `id` is given, the
    /// database must have that id.
    async fn drop_database(&self, name: DatabaseName, id: Option<DatabaseId>) -> Result<Database, Error>;
    /// Returns the groups that have a member on this node.
    async fn list_groups(&self) -> Result<GroupList, Error>;
    /// Returns one group.
    async fn get_group(&self, name: GroupName) -> Result<Group, Error>;
    /// Deletes the group's data in the object store, ends the group and returns it. Fails with `CONFLICT`
    /// while the group holds databases.
    async fn end_group(&self, name: GroupName, request: orion_api::admin::EndGroup) -> Result<Group, Error>;
    /// Changes the members' roles and returns the group. Fails with `CONFLICT` if that is not possible now.
    async fn change_members(&self, name: GroupName, change: ChangeMembers) -> Result<Group, Error>;
    /// Removes a member and returns the group, also if the node was not a member.
    async fn remove_member(&self, name: GroupName, member: NodeId) -> Result<Group, Error>;
    /// Transfers the leadership to another member and returns the group.
    async fn change_leader(&self, name: GroupName, change: ChangeLeader) -> Result<Group, Error>;
    /// Raises the format level and returns the group, also if it already had that level. Fails with
    /// `CONFLICT` if a member cannot read the level.
    async fn change_format_level(&self, name: GroupName, change: ChangeFormatLevel) -> Result<Group, Error>;
    /// Returns the objects of a kind. `kind` may be any of the kind's names.
    async fn list_objects(&self, kind: &str) -> Result<ObjectList, Error>;
    /// Returns one object.
    async fn get_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Stores a manifest and returns the resulting object. Reconciliation starts afterwards.
    async fn apply_object(&self, kind: &str, name: &str, object: Value) -> Result<AppliedObject, Error>;
    /// Deletes an object and returns its state while the deletion is in progress.
    async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Returns the nodes that this node knows.
    async fn list_nodes(&self) -> Result<NodeList, Error>;
    /// Returns this node's metrics.
    async fn metrics(&self) -> Result<Metrics, Error>;
    /// Returns the write that the database is busy with. With `cancels`, that write is cancelled too.
    async fn running_write(&self, _name: DatabaseName, _cancels: bool) -> Result<WriteActivity, Error> {
        Ok(WriteActivity::default())
    }
    /// Erases the database with this name and id, also if it was dropped or erased before.
    async fn erase_database(&self, _name: DatabaseName, _id: DatabaseId) -> Result<Erasure, Error> {
        Err(Error::new(
            Code::NotFound,
            "this server does not support erasures",
        ))
    }
    /// The import operations. Without them, the import routes return 404.
    fn imports(&self) -> Option<&dyn ImportAdmin> {
        None
    }
    /// The restore operations. Without them, their routes return 404.
    fn history(&self) -> Option<&dyn HistoryAdmin> {
        None
    }
    /// The placement operations. Without them, the placement routes return 404.
    fn placement(&self) -> Option<&dyn PlacementAdmin> {
        None
    }
    /// The operations for templates, tokens and usage. Without them, their routes return 404.
    fn tenants(&self) -> Option<&dyn TenantAdmin> {
        None
    }
    /// The fleet's operations. Without them, their routes return 404.
    fn fleet(&self) -> Option<&dyn FleetAdmin> {
        None
    }
    /// The operations for rollouts. Without them, their routes return 404.
    fn rollouts(&self) -> Option<&dyn RolloutAdmin> {
        None
    }
    /// The search and the status. Without them, their routes return 404.
    fn overview(&self) -> Option<&dyn OverviewAdmin> {
        None
    }
}

/// The server's side of the routes for rollouts and rehearsals.
#[async_trait]
pub trait RolloutAdmin: Send + Sync {
    /// Starts a rollout, or returns the one that the same request has started.
    async fn start_rollout(&self, name: RolloutName, request: StartRollout) -> Result<Rollout, Error>;
    /// Returns the rollouts, the newest first.
    async fn list_rollouts(&self) -> Result<RolloutList, Error>;
    /// Returns one rollout.
    async fn get_rollout(&self, name: RolloutName) -> Result<Rollout, Error>;
    /// Changes a rollout's state or limits.
    async fn change_rollout(&self, name: RolloutName, change: ChangeRollout) -> Result<Rollout, Error>;
    /// Returns one page of a rollout's report.
    async fn rollout_report(
        &self,
        name: RolloutName,
        query: GetRolloutReport,
    ) -> Result<RolloutReport, Error>;
}

/// The server's side of the routes that ask every server of a fleet. `headers` have the token to ask with.
#[async_trait]
pub trait OverviewAdmin: Send + Sync {
    /// Searches the databases.
    async fn search(&self, query: SearchDatabases, headers: &HeaderMap) -> Result<DatabaseSearch, Error>;
    /// Returns the groups, moves and standbys.
    async fn status(&self, query: GetStatus, headers: &HeaderMap) -> Result<Status, Error>;
}

/// The server's side of the fleet's routes.
#[async_trait]
pub trait FleetAdmin: Send + Sync {
    /// Returns the groups and the rebalancer's plan.
    async fn describe_fleet(&self) -> Result<Fleet, Error>;
    /// Removes a group's report.
    async fn forget_group(&self, group: GroupName) -> Result<Fleet, Error>;
    /// Says why a database is in its group. With `pinned`, it first sets or removes the pin.
    async fn explanation(&self, name: DatabaseName, pinned: Option<bool>) -> Result<Explanation, Error>;
}

/// The server's side of the history routes. Each call that returns a [`Job`] starts or polls it.
#[async_trait]
pub trait HistoryAdmin: Send + Sync {
    /// Returns the period to which a database can be restored.
    async fn history(&self, name: DatabaseName, query: GetHistory) -> Result<History, Error>;
    /// Creates a database from a state of another one.
    async fn restore(&self, request: StartRestore) -> Result<Job, Error>;
    /// Like `restore`, but the new database accepts the same tokens as its source from the start.
    async fn fork(&self, request: StartRestore) -> Result<Job, Error>;
    /// Gives a database or one of its tables an earlier state, or its parent's.
    async fn restore_in_place(
        &self,
        _name: DatabaseName,
        _job: OperationId,
        _request: RestoreInPlace,
    ) -> Result<Job, Error> {
        Err(Error::new(
            Code::NotFound,
            "this server does not restore in place",
        ))
    }

    /// Checks every page of a database.
    async fn verify(&self, name: DatabaseName, job: OperationId) -> Result<Job, Error>;
    /// Replaces the base of a database.
    async fn rebuild(&self, name: DatabaseName, job: OperationId) -> Result<Job, Error>;
}

/// The server's side of the import routes.
#[async_trait]
pub trait ImportAdmin: Send + Sync {
    /// Starts an import, which then waits for its parts.
    async fn start(&self, start: StartImport) -> Result<Import, Error>;
    /// Takes one part of the file.
    async fn put_part(
        &self,
        group: GroupName,
        id: DatabaseId,
        offset: u64,
        part: Bytes,
    ) -> Result<Import, Error>;
    /// Returns the import, after waiting briefly for it to finish.
    async fn get(&self, group: GroupName, id: DatabaseId) -> Result<Import, Error>;
    /// Asks the import to stop.
    async fn cancel(&self, group: GroupName, id: DatabaseId) -> Result<Import, Error>;
}

/// The server's side of the placement routes. Every change is idempotent.
#[async_trait]
pub trait PlacementAdmin: Send + Sync {
    /// Returns what a move would do, or why it cannot start.
    async fn plan_move(&self, name: DatabaseName, request: StartMove) -> Result<MovePlan, Error>;
    /// Returns which node this one reaches at a URL.
    async fn probe_forwarding(&self, _request: ProbeForwarding) -> Result<Probed, Error> {
        Err(Error::new(
            Code::NotFound,
            "this server does not probe forwarding",
        ))
    }
    /// Starts a move at its source.
    async fn start_move(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartMove,
    ) -> Result<Operation, Error>;
    /// The recorded moves of a database.
    async fn list_operations(&self, name: DatabaseName) -> Result<OperationList, Error>;
    /// Returns one recorded move.
    async fn get_operation(&self, name: DatabaseName, id: OperationId) -> Result<Operation, Error>;
    /// Cancels a move.
    async fn cancel_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: CancelOperation,
    ) -> Result<Operation, Error>;
    /// Resumes a move at once.
    async fn repair_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: RepairOperation,
    ) -> Result<Operation, Error>;
    /// Resumes all moves and drains at once, and returns the running moves.
    async fn reconcile(&self) -> Result<OperationList, Error>;
    /// Returns the reasons why a group cannot accept a database, if there are any.
    async fn check_arrival(&self, group: GroupName, arrival: Arrival) -> Result<ArrivalCheck, Error>;
    /// Records a move at its target.
    async fn expect_arrival(
        &self,
        group: GroupName,
        id: OperationId,
        arrival: Arrival,
    ) -> Result<Operation, Error>;
    /// Creates a group on the nodes of the home group.
    async fn create_group(&self, request: CreateGroup) -> Result<Group, Error>;
    /// Sets the role and priority of a member.
    async fn set_member(
        &self,
        group: GroupName,
        node: NodeId,
        settings: MemberSettings,
    ) -> Result<Group, Error>;
    /// Changes the placement settings of a group.
    async fn change_placement(&self, group: GroupName, change: ChangePlacement) -> Result<Group, Error>;
    /// The standbys that this node's groups hold.
    async fn all_standbys(&self) -> Result<StandbyList, Error>;
    /// The standbys of one database that this node's groups hold.
    async fn list_standbys(&self, name: DatabaseName) -> Result<StandbyList, Error>;
    /// Declares or refreshes the standby of a database in a group.
    async fn declare_standby(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: DeclareStandby,
    ) -> Result<Standby, Error>;
    /// Removes the declaration of a standby, and returns the database's remaining standbys.
    async fn remove_standby(&self, name: DatabaseName, group: GroupName) -> Result<StandbyList, Error>;
    /// Makes all standbys catch up at once, and returns them.
    async fn reconcile_standbys(&self) -> Result<StandbyList, Error>;
    /// Starts a promotion at its target.
    async fn start_promotion(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartPromotion,
    ) -> Result<Operation, Error>;
    /// Permits a group in another root to copy a database.
    async fn grant(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: RequestGrant,
    ) -> Result<Grant, Error>;
    /// Revokes that permission.
    async fn revoke_grant(&self, name: DatabaseName, group: GroupName) -> Result<(), Error>;
    /// Names a group's standby in another root.
    async fn name_remote_standby(&self, group: GroupName, request: NameStandby) -> Result<Pairing, Error>;
    /// Revokes that pairing.
    async fn remove_remote_standby(&self, group: GroupName, force: bool) -> Result<Group, Error>;
    /// Makes a group follow a source in another root, or with `None` stop following it.
    async fn set_source(&self, group: GroupName, request: Option<FollowSource>) -> Result<Group, Error>;
    /// Serves a request of such a group, if `token` is that of its grant.
    async fn transfer(
        &self,
        of: (DatabaseId, GroupName),
        token: &str,
        request: TransferRequest,
    ) -> Result<Bytes, Error>;
}

/// The server's side of these routes. `headers` have the client's token, with which the server asks another
/// group of its fleet about a template.
#[async_trait]
pub trait TenantAdmin: Send + Sync {
    /// Like [`Admin::create_database`], for a request with a template.
    async fn create_from_template(
        &self,
        request: CreateDatabase,
        headers: &HeaderMap,
    ) -> Result<Created, Error>;
    /// Creates a database by the rule for its name, unless the name has or had a database.
    async fn create_by_rule(&self, name: DatabaseName, headers: &HeaderMap) -> Result<Database, Error>;
    /// Signs a token for a database, or for all that the client manages.
    async fn create_token(
        &self,
        name: Option<DatabaseName>,
        request: CreateToken,
        asker: Option<Provisioner>,
    ) -> Result<Token, Error>;
    /// Revokes the tokens that name a database.
    async fn revoke_tokens(&self, name: DatabaseName) -> Result<Database, Error>;
    /// Returns the usage of the live database with this name, or else of the one that was dropped last.
    async fn usage(&self, name: DatabaseName, query: GetUsage) -> Result<Usage, Error>;
}

/// A database as a file.
pub struct Copy {
    /// The size of the file.
    pub bytes: u64,
    /// The pages, in chunks. An error ends the stream early.
    pub pages: BoxStream<'static, std::io::Result<Bytes>>,
}

/// The outcome of creating a database.
#[derive(Clone, Debug, PartialEq)]
pub enum Created {
    /// The database was created.
    New(Database),
    /// The database already existed.
    Existing(Database),
}

/// Decides which server of a fleet answers an admin request.
#[async_trait]
pub trait Locator: Send + Sync {
    /// Whether [`Locator::locate`] needs the body of this request.
    fn reads_body(&self, parts: &Parts) -> bool;

    /// Returns `None` for a request that this server answers, and the page for a list of the whole fleet. The error
    /// for any other request says where to forward it.
    async fn locate(&self, parts: &Parts, body: &[u8]) -> Result<Option<DatabaseList>, Error>;
}

/// The query's parameters. Unknown ones are refused.
pub fn query<T: serde::de::DeserializeOwned>(uri: &Uri) -> Result<T, Error> {
    match axum::extract::Query::try_from_uri(uri) {
        Ok(axum::extract::Query(parameters)) => Ok(parameters),
        Err(rejection) => Err(Error::new(Code::InvalidRequest, rejection.body_text())),
    }
}
