//! [`NodeAdmin`] implements the admin API for the databases, groups and members of one node.

mod overview;
mod placement;
mod tenants;

use super::history::Histories;
use super::imports::Imports;
use super::limits;
use super::manifests::Manifests;
use super::rollouts::Rollouts;
use super::schemas::Schemas;
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use openraft::ServerState;
use orion_api::admin::{
    AppliedObject, BlobMetrics, ChangeDatabase, ChangeFormatLevel, ChangeLeader, ChangeMembers, Controls,
    CreateDatabase, Database, DatabaseChecksum, DatabaseList, DatabaseState, DiskSpace, EndGroup, Erasure,
    Group, GroupList, IdempotencyMetrics, Limits, ListDatabases, Member, Metrics, Node as NodeObject,
    NodeList, ObjectList, Parent, PlacementCause, PlacementMetrics, RaftMetrics, RaftState, Role, Selector,
    StorageMetrics, TOKEN_KEYS_MAX, TokenKeys, WriteActivity,
};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, LogIndex, NodeId};
use orion_core::clock::now_ms;
use orion_core::entry;
use orion_core::entry::Policy;
use orion_core::error_chain;
use orion_engine::database::Databases;
use orion_engine::node::{DatabaseInfo, Hosted, LifecycleError, Meant, Node};
use orion_group::group;
use orion_group::group::standby::TakeoverRecord;
use orion_group::group::{NameLocks, place, to_its_end};
use orion_placement::{Placement, drain_status};
use orion_session::Sessions;
use orion_session::auth::PublicKey;
use orion_session::usage;
use orion_storage::store::{Area, Operation};
use orion_web::admin::{
    Admin, Copy, Created, Error, FleetAdmin, HistoryAdmin, ImportAdmin, OverviewAdmin, PlacementAdmin,
    RolloutAdmin, TenantAdmin,
};
use serde_json::Value;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Semaphore;
use uuid::Uuid;

/// The default and maximum number of databases in one page of a list.
const PAGE: u32 = 1000;

/// LIMIT: concurrent exports. Each pins the overlay of its snapshot until its client has read everything.
/// Tested by `exports_beyond_a_few_wait_for_a_permit`.
const COPIES_AT_ONCE: usize = 8;

/// How long an export waits for one of the others to finish.
const COPY_WAIT: Duration = Duration::from_secs(10);

/// How long the object store has to name the owner of a database that has moved away.
const OWNER_LOOKUP: Duration = Duration::from_secs(2);

pub(super) struct NodeAdmin {
    node: Arc<Node>,
    /// Base URL for clients.
    url: String,
    started_at_ms: u64,
    /// Serializes the creates and drops of each name.
    ///
    /// INVARIANT: each one sees the complete effect of the one before it, even if that one's client has
    /// disconnected. Tested by `exactly_one_of_concurrent_creates_of_a_name_creates_the_database` and
    /// `a_create_or_drop_waits_for_the_one_whose_client_left`.
    name_locks: NameLocks,
    copies: Arc<Semaphore>,
    imports: Imports,
    histories: Arc<Histories>,
    manifests: Arc<Manifests>,
    sessions: Arc<Sessions>,
    placement: Arc<Placement>,
    rollouts: Arc<Rollouts>,
    schemas: Arc<Schemas>,
}

impl NodeAdmin {
    pub(super) fn new(
        node: Arc<Node>,
        url: String,
        manifests: Arc<Manifests>,
        sessions: Arc<Sessions>,
        placement: Arc<Placement>,
        rollouts: Arc<Rollouts>,
    ) -> NodeAdmin {
        NodeAdmin {
            schemas: Schemas::new(Arc::clone(&node), Arc::clone(&sessions)),
            rollouts,
            imports: Imports::new(Arc::clone(&node)),
            histories: Histories::new(&node, Arc::clone(&placement), Arc::clone(&sessions)),
            node,
            url,
            started_at_ms: now_ms(),
            name_locks: NameLocks::default(),
            copies: Arc::new(Semaphore::new(COPIES_AT_ONCE)),
            manifests,
            sessions,
            placement,
        }
    }

    fn database(&self, info: DatabaseInfo) -> Database {
        let state = info.state();
        let url = info.moved_to_url.as_ref().unwrap_or(&self.url);
        Database {
            endpoint: (state != DatabaseState::Dropped).then(|| format!("{url}/{}/", info.name)),
            operation: info.operation,
            not_durable: None,
            parent: self.histories.parent_of(&info.name, info.policy),
            former_ids: info.former_ids,
            expires_at_ms: info.policy.expires_at_ms(),
            controls: info.controls,
            id: info.id,
            name: info.name,
            state,
            group: info.group,
            epoch: info.epoch,
            version: info.version,
            size_bytes: info.size_bytes,
            created_at_ms: info.created_at_ms,
            deleted_at_ms: info.dropped_at_ms,
            purged_at_ms: info.purged_at_ms,
            limits: limits::in_force(&info.limits, &self.node.options().database),
            token_keys: info.token_keys.as_deref().map(keys_of).unwrap_or_default(),
            read_policy: info.policy.reads(),
            durability: info.policy.durability(),
            effective_durability: Some(info.durability),
            dropped_retention_ms: {
                let retention = info.policy.retention();
                let retention = retention.unwrap_or(self.node.options().drop_retention);
                u64::try_from(retention.as_millis()).ok()
            },
            statement_time_max_ms: {
                let time = (self.node.options().database).statement_time_max(&info.limits, info.policy);
                u64::try_from(time.as_millis()).ok()
            },
        }
    }

    /// INVARIANT: a name is reported as missing only if every group confirms it. The home group, to which
    /// unknown names are routed, is not enough. Tested by `a_name_is_missing_only_if_all_groups_say_so`.
    async fn find_in_all_groups(&self, name: &DatabaseName) -> Result<(), Error> {
        if self.node.get(name.as_str()).is_err() {
            self.node.databases.catch_up().await?;
            self.node.databases.check_is_not_being_taken(name.as_str())?;
        }
        let groups = &self.node.groups;
        match (groups.is_claiming(name.as_str()), groups.find(name.as_str())) {
            (_, Some(_)) => Ok(()),
            (true, None) => Err(Error::moving()),
            (false, None) => match groups.destination(name.as_str()) {
                Some(to) => Err(self.error(name, LifecycleError::Moved(name.clone(), to.group.clone()))),
                None => Ok(()),
            },
        }
    }

    /// The same for a request that may mean an earlier database of the name. A tombstone on this node is
    /// found wherever the name has gone since.
    async fn find_namesake(&self, name: &DatabaseName, id: Option<DatabaseId>) -> Result<(), Error> {
        let is_its_tombstone = |info: &DatabaseInfo| Some(info.id) == id && info.dropped_at_ms.is_some();
        if self.find(name, is_its_tombstone).is_some() {
            return Ok(());
        }
        self.find_in_all_groups(name).await
    }

    /// Names the present owner of a database that has moved away, if it has moved on since.
    async fn follow_owner_chain(&self, info: &mut DatabaseInfo) {
        let owner = tokio::time::timeout(OWNER_LOOKUP, self.node.home.chains.current(info.id)).await;
        if let Ok(Ok(Some(owner))) = owner {
            if owner.group != info.group {
                (info.group, info.moved_to_url) = (owner.group, None);
            }
            info.epoch = owner.epoch;
        }
    }

    /// Names the present id of a branch's parent on other servers, if an undrop has changed it. A tenant
    /// needs its template for nothing, so it costs no request.
    async fn follow_undrops(&self, parent: &mut Parent) {
        if !parent.is_template
            && let Ok(Ok(id)) = tokio::time::timeout(OWNER_LOOKUP, self.node.last_id(parent.id)).await
        {
            parent.id = id;
        }
    }

    /// The API error for a failed operation on this database.
    fn error(&self, name: &DatabaseName, why: LifecycleError) -> Error {
        error(&self.node.of(name.as_str()).group.name, why)
    }

    /// Like [`Self::error`], for a request that looked for its database in one group.
    ///
    /// INVARIANT: a database that left that group meanwhile is not reported as missing, because
    /// `orion db export --all` would skip it. Tested by `mixed_operations_match_the_model`.
    fn error_in_its_group(&self, name: &DatabaseName, id: Option<DatabaseId>, why: LifecycleError) -> Error {
        let found = match why {
            LifecycleError::NotFound(_) => self.find(name, |info| id.is_none_or(|id| id == info.id)),
            _ => None,
        };
        match found.filter(|info| info.dropped_at_ms.is_none()) {
            Some(info) if info.moved_at_ms.is_none() => Error::moving(),
            Some(info) if self.node.groups.has_lost(info.id) => {
                self.error(name, LifecycleError::Moved(name.clone(), info.group))
            }
            _ => self.error(name, why),
        }
    }

    /// The pages of a database at present, or at an earlier moment.
    async fn copy(&self, name: DatabaseName, moment: Option<orion_api::Moment>) -> Result<Copy, Error> {
        let turn = Arc::clone(&self.copies).acquire_owned();
        let Ok(Ok(turn)) = tokio::time::timeout(COPY_WAIT, turn).await else {
            let message = format!(
                "this node is already running {COPIES_AT_ONCE} exports; try again when one has finished"
            );
            return Err(Error::new(Code::Overloaded, message));
        };
        let (walk, bytes) = match self
            .node
            .copy_of_standby(name.as_str())
            .filter(|_| moment.is_none())
        {
            Some(copy) => copy,
            None => {
                self.find_in_all_groups(&name).await?;
                let copied = self.node.copy(name.as_str()).await;
                let present = copied.map_err(|why| self.error_in_its_group(&name, None, why))?;
                match moment {
                    Some(moment) => self.node.databases.copy_view(name.as_str(), moment).await?,
                    None => present,
                }
            }
        };
        let pages = stream::try_unfold((walk, turn), |(mut walk, turn)| async move {
            let some = walk.next(|_, image| image).await.map_err(io::Error::other)?;
            Ok::<_, io::Error>((!some.is_empty()).then(|| (Bytes::from(some.concat()), (walk, turn))))
        });
        // The reply has started, so the client sees only a truncated body. Log the cause here.
        let pages = pages.inspect_err(move |error| {
            tracing::warn!(database = %name, error = error_chain::text(error), "an export failed before it was complete");
        });
        Ok(Copy {
            bytes,
            pages: pages.boxed(),
        })
    }

    /// Among the databases of this name that match `meant`, returns the live one, or else the one dropped
    /// last.
    fn find(&self, name: &DatabaseName, meant: impl Fn(&DatabaseInfo) -> bool) -> Option<DatabaseInfo> {
        let all = self.node.named(name.as_str()).into_iter();
        all.map(|info| self.node.as_listed(info))
            .filter(meant)
            .max_by_key(|info| info.left_at_ms().unwrap_or(u64::MAX))
    }

    /// Returns the tombstone for a repeated drop. Frees the name if the first drop was interrupted before
    /// that.
    async fn dropped_before(
        &self,
        name: &DatabaseName,
        id: Option<DatabaseId>,
    ) -> Result<Option<DatabaseInfo>, LifecycleError> {
        let meant = |info: &DatabaseInfo| info.dropped_at_ms.is_some() && id.is_none_or(|id| id == info.id);
        let Some(tombstone) = self.find(name, meant) else {
            return Ok(None);
        };
        match self.node.holder(name).await? {
            Some(holder) if holder == tombstone.id => self.node.finish_drop(holder).await?,
            // Another database has taken the name, in a group that this node has not heard from yet.
            Some(_) if id.is_none() => return Ok(None),
            Some(_) | None => {}
        }
        Ok(Some(tombstone))
    }

    /// Waits until the creation or the drop of a database has reached its durability.
    async fn wait_for_level(&self, database: &Database) -> Result<(), Error> {
        let Some(hosted) = self.node.hosted_named(&database.group) else {
            return Ok(());
        };
        (hosted.wait_for_level(database.id).await).map_err(|why| error(&database.group, why))
    }

    async fn when_durable(&self, created: Created) -> Result<Created, Error> {
        let (Created::New(database) | Created::Existing(database)) = &created;
        self.wait_for_level(database).await?;
        Ok(created)
    }

    /// The group for a new database, and why it goes there.
    fn group_for(&self, spec: &CreateDatabase) -> Result<(Arc<Hosted>, PlacementCause), Error> {
        match (&spec.group, spec.region.as_deref()) {
            (None, region) => Ok((
                self.placement.group_for(&spec.name, region)?,
                PlacementCause::Placed,
            )),
            (Some(group), None) => Ok((self.hosted(group)?, PlacementCause::Named)),
            (Some(_), Some(_)) => Err(Error::new(
                Code::InvalidRequest,
                "name a group or a region, not both",
            )),
        }
    }

    fn hosted(&self, name: &GroupName) -> Result<Arc<Hosted>, Error> {
        let hosted = self.node.hosted_named(name);
        hosted.ok_or_else(|| error(name, LifecycleError::NoGroup(name.clone())))
    }

    fn group(&self, hosted: &Hosted) -> Group {
        let group = &hosted.group;
        let metrics = group.metrics();
        let index = |id: Option<orion_raft::raft::LogId>| LogIndex(id.map_or(0, |id| id.index));
        let membership = metrics.membership_config.membership().clone();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let matched = |member: u64| {
            let of_others = metrics.replication.as_ref()?.get(&member)?;
            (member != self.node.id().0).then_some(index(*of_others))
        };
        let reachable = metrics.state.is_leader().then(|| group.reachable());
        let members = membership.nodes().map(|(id, node)| Member {
            node: NodeId(*id),
            role: node.role,
            votes: voters.contains(id),
            address: (!node.address.is_empty()).then(|| node.address.clone()),
            format_level: node.format_level,
            matched_index: matched(*id),
            reachable: reachable.as_ref().map(|all| all.contains(&NodeId(*id))),
            topology: node.topology.clone(),
        });
        let takeovers = group.catalog.settings::<TakeoverRecord>().into_iter();
        Group {
            name: group.name.clone(),
            incarnation: group.incarnation.0,
            node: Some(self.node.id()),
            state: match metrics.state {
                ServerState::Leader => RaftState::Leader,
                ServerState::Candidate => RaftState::Candidate,
                ServerState::Learner => RaftState::Learner,
                ServerState::Shutdown => RaftState::Stopped,
                ServerState::Follower => RaftState::Follower,
            },
            term: metrics.current_term,
            leader: metrics.current_leader.map(NodeId),
            members: members.collect(),
            changes_voters: membership.get_joint_config().len() > 1,
            last_log_index: LogIndex(metrics.last_log_index.unwrap_or(0)),
            committed_index: index(metrics.local_committed),
            applied_index: index(metrics.last_applied),
            snapshot_index: index(metrics.snapshot),
            purged_index: index(metrics.purged),
            format_level: group.catalog.format_level(),
            databases: group.catalog.served() as u64,
            troubles: self.node.problems(hosted),
            token_keys: self.sessions.auth.group_keys(),
            ended: hosted.is_empty(),
            placement: Some(hosted.placement()),
            drain: drain_status(&self.placement, hosted),
            following: self.placement.following(hosted),
            takeovers: takeovers.map(|record| record.takeover).collect(),
            remote_tenants: self.placement.remote_tenants(hosted),
            encrypted: group.catalog.is_encrypted(),
            root_keys: group.keys().fingerprints(),
            remote_standby: self.placement.remote_standby(hosted),
            replaced_by: group.catalog.replaced_by(),
            disk: self.disk_space(),
        }
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        let system = rustix::fs::statvfs(&self.node.options().data_dir).ok()?;
        Some(DiskSpace {
            size_bytes: system.f_blocks * system.f_frsize,
            available_bytes: system.f_bavail * system.f_frsize + self.node.reclaimable_disk_bytes(),
        })
    }
}

#[async_trait]
impl Admin for NodeAdmin {
    async fn list_databases(&self, query: ListDatabases) -> Result<DatabaseList, Error> {
        if self.node.groups.lacks_created() {
            let message = "this node is still starting a group, so it cannot list all databases yet";
            return Err(Error {
                message: message.to_owned(),
                ..Error::moving()
            });
        }
        self.placement.await_claims().await;
        let limit = query.limit.unwrap_or(PAGE).clamp(1, PAGE) as usize;
        let mut after = match query.after {
            // Earlier releases returned a bare name as `next`, after listing all databases of that name.
            Some(name) if !name.contains(',') => format!("{name},~"),
            after => after.unwrap_or_default(),
        };
        let prefix = query.prefix.unwrap_or_default();
        let selector = query.labels.map_or(Ok(Selector::default()), |text| text.parse());
        let selector = selector.map_err(|why| Error::new(Code::InvalidRequest, format!("labels: {why}")))?;
        let mut databases = Vec::new();
        while databases.len() <= limit {
            let mut page = (self.node).after(after.as_str().max(&prefix), query.include_deleted, limit + 1);
            page.retain(|info| place(&info.name, info.id).starts_with(&prefix));
            let last = page
                .get(limit..)
                .and_then(<[_]>::last)
                .map(|info| place(&info.name, info.id));
            page.retain(|info| selector.matches(&info.controls.labels));
            databases.extend(page.into_iter().map(|info| self.database(info)));
            let Some(last) = last else { break };
            after = last;
            tokio::task::yield_now().await;
        }
        let has_more = databases.len() > limit;
        databases.truncate(limit);
        let next = databases
            .last()
            .filter(|_| has_more)
            .map(|last| place(&last.name, last.id));
        Ok(DatabaseList {
            databases,
            next,
            missing_groups: Vec::new(),
        })
    }

    async fn create_database(&self, spec: CreateDatabase) -> Result<Created, Error> {
        if spec.template.is_some() {
            return self.create_from_template(spec, &Default::default()).await;
        }
        let (hosted, cause) = self.group_for(&spec)?;
        let controls = spec.controls(Controls::default());
        let group = &hosted.group.name;
        limits::check(&spec.limits)?;
        let limits = limits::wished(&spec.limits);
        let operation = spec
            .idempotency_key
            .as_ref()
            .map(|key| operation(&spec.name, key));
        let existing = || {
            let info = self.node.get(spec.name.as_str()).ok()?;
            let is_same = spec.group.as_ref().is_none_or(|asked| *asked == info.group)
                && match operation {
                    Some(operation) => info.id.as_bytes() == operation.as_bytes(),
                    None => info.limits == limits && spec.is_met_by(&info.controls),
                };
            Some(match is_same {
                true => Ok(Created::Existing(self.database(info))),
                false => Err(error(group, LifecycleError::Exists(spec.name.clone()))),
            })
        };
        let turn = self.name_locks.begin(&spec.name).await;
        if existing().is_some() {
            // INVARIANT: a lagging member catches up first, because the database may have been dropped.
            // Tested by `a_member_that_lags_takes_no_dropped_database_for_existing`.
            Databases::catch_up_with(&self.node.of(spec.name.as_str()).group).await?;
        }
        if let Some(existing) = existing() {
            return self.when_durable(existing?).await;
        }
        (hosted.check_reaches_default().await).map_err(|why| error(group, why))?;
        let (node, in_group, name) = (Arc::clone(&self.node), group.clone(), spec.name.clone());
        let placement = Arc::clone(&self.placement);
        let created = to_its_end(async move {
            let _guard = turn;
            let info = node
                .create_with(Some(&in_group), name.as_str(), (limits, controls), operation)
                .await?;
            if let Err(error) = placement.note_created(&name, info.id, cause).await {
                tracing::warn!(database = %name, %error, "cannot record why a database is in its group");
            }
            Ok(info)
        });
        let created = match created.await {
            Ok(info) => Ok(Created::New(self.database(info))),
            // Another node was faster.
            Err(taken @ LifecycleError::Exists(_)) => existing().unwrap_or_else(|| Err(error(group, taken))),
            Err(other) => Err(error(group, other)),
        };
        self.when_durable(created?).await
    }

    async fn get_database(&self, name: DatabaseName) -> Result<Database, Error> {
        // INVARIANT: a member that reaches its leader shows every acknowledged change. Tested by
        // `a_member_that_lags_shows_the_newest_database`.
        if self.node.get(name.as_str()).is_ok() {
            // A partitioned member returns its local state.
            let _ = Databases::catch_up_with(&self.node.of(name.as_str()).group).await;
        }
        let caught_up = self.find_in_all_groups(&name).await;
        if caught_up.as_ref().is_err_and(|error| error.code == Code::Fenced) {
            return Err(Error::moving());
        }
        if let Some(mut info) = self.find(&name, |_| true) {
            if info.moved_at_ms.is_some() {
                self.follow_owner_chain(&mut info).await;
            }
            let mut database = self.database(info);
            if let Some(parent) = &mut database.parent {
                self.follow_undrops(parent).await;
            }
            return Ok(database);
        }
        caught_up?;
        Err(self.error(&name, LifecycleError::NotFound(name.to_string())))
    }

    async fn checksum(&self, name: DatabaseName) -> Result<DatabaseChecksum, Error> {
        self.find_in_all_groups(&name).await?;
        let summed = self.node.checksum(name.as_str()).await.map_err(|error| {
            let code = if error.is_damage() {
                Code::Corrupt
            } else {
                Code::Unavailable
            };
            Error::new(code, error_chain::text(&error))
        })?;
        let missing = || self.error_in_its_group(&name, None, LifecycleError::NotFound(name.to_string()));
        let summed = summed.ok_or_else(missing)?;
        Ok(DatabaseChecksum {
            id: summed.snapshot.database,
            node: self.node.id(),
            epoch: summed.snapshot.epoch,
            version: summed.snapshot.version,
            page_count: summed.snapshot.extent.page_count,
            checksum: format!("{:016x}", summed.checksum.0),
            chain: format!("{:?}", summed.snapshot.chain),
        })
    }

    async fn running_write(&self, name: DatabaseName, cancels: bool) -> Result<WriteActivity, Error> {
        self.find_in_all_groups(&name).await?;
        let database = self.node.databases.find(name.as_str())?;
        let write = database.running_write()?;
        if cancels && write.is_some() {
            database.cancel_write();
        }
        Ok(WriteActivity { write })
    }

    async fn copy_database(&self, name: DatabaseName) -> Result<Copy, Error> {
        self.copy(name, None).await
    }

    async fn copy_earlier_state(&self, name: DatabaseName, moment: orion_api::Moment) -> Result<Copy, Error> {
        self.copy(name, Some(moment)).await
    }

    async fn change_database(
        &self,
        name: DatabaseName,
        id: Option<DatabaseId>,
        change: ChangeDatabase,
    ) -> Result<Database, Error> {
        // Validate everything first, so that a partly invalid request changes nothing.
        let keys = change.token_keys.clone().map(requested_keys).transpose()?;
        limits::check(&change.limits.of(&Limits::default()))?;
        if change.statement_time_max_ms == Some(Some(0)) {
            let message =
                "statement_time_max_ms must be at least 1; to use the node's default, set it to null";
            return Err(Error::new(Code::InvalidRequest, message));
        }
        self.find_in_all_groups(&name).await?;
        let meant = Meant::new(name.as_str(), id);
        let failed = |why| self.error_in_its_group(&name, id, why);
        // The controls and the policy come first, because they need the newest format level.
        let hosted = self.node.of(name.as_str());
        if let Some(level) = change.durability.flatten().filter(|_| !change.force_durability) {
            hosted.check_durability(level).map_err(failed)?;
        }
        let level = || {
            hosted
                .group
                .catalog
                .find(name.as_str())
                .map(|it| hosted.group.durability_of(&it))
        };
        let level_before = level();
        let is_revocation = keys.is_some() || change.block.is_some();
        let changed = hosted
            .change_controls(meant, |before| before.changed(&change))
            .await;
        changed.map_err(failed)?;
        let policy = |policy: Policy| {
            let policy = match change.dropped_retention_ms {
                Some(retention) => policy.with_retention(retention.map(Duration::from_millis)),
                None => policy,
            };
            let policy = match change.ttl_ms {
                Some(ttl_ms) => policy.with_expiry(
                    ttl_ms.map(|ttl_ms| self.node.store().clock().latest_ms().saturating_add(ttl_ms)),
                ),
                None => policy,
            };
            let policy = match change.statement_time_max_ms {
                Some(time) => policy.with_statement_time_max(time.map(Duration::from_millis)),
                None => policy,
            };
            let policy = change
                .durability
                .map_or(policy, |level| policy.with_durability(level));
            change
                .read_policy
                .map_or(policy, |reads| policy.with_reads(reads))
        };
        let changed = self.node.change_policy(meant, policy).await;
        changed.map_err(failed)?;
        if let Some(keys) = keys {
            let set = self.node.set_token_keys(meant, keys).await;
            set.map_err(failed)?;
        }
        let change = |before: &entry::Limits| limits::wished(&change.limits.of(&limits::own(before)));
        let info = self.node.change_limits(meant, change).await;
        let mut database = self.database(info.map_err(failed)?);
        if level() > level_before && !hosted.announce_level(Some(database.id)).await {
            let message =
                "the new durability is in force, but the archive or the standby does not know of it yet";
            database.not_durable = Some(message.to_owned());
        } else if is_revocation && level() >= level_before {
            database.not_durable = hosted.report_level(database.id).await;
        }
        Ok(database)
    }

    async fn drop_database(&self, name: DatabaseName, id: Option<DatabaseId>) -> Result<Database, Error> {
        let turn = self.name_locks.begin(&name).await;
        self.find_in_all_groups(&name).await?;
        let reaches = self
            .node
            .of(name.as_str())
            .check_drop_reaches(name.as_str())
            .await;
        reaches.map_err(|why| self.error(&name, why))?;
        if let Some((group, entry)) = self
            .node
            .groups
            .find(name.as_str())
            .filter(|(group, _)| group.serves())
        {
            // The tombstone then has the usage for an undrop, even if the group is lost right after the drop.
            let _ = usage::collect(&self.node, &group, Some(entry.id), usage::MEMBER_TIMEOUT).await;
        }
        let (node, meant) = (Arc::clone(&self.node), name.clone());
        let dropped = to_its_end(async move {
            let _guard = turn;
            node.drop_database(Meant::new(meant.as_str(), id)).await
        });
        let dropped = match dropped.await {
            Err(unknown @ LifecycleError::NotFound(_)) => {
                let before = self.dropped_before(&name, id).await;
                before.and_then(|tombstone| tombstone.ok_or(unknown))
            }
            dropped => dropped,
        };
        let dropped = self.database(dropped.map_err(|why| self.error_in_its_group(&name, id, why))?);
        self.wait_for_level(&dropped).await?;
        Ok(dropped)
    }

    async fn erase_database(&self, name: DatabaseName, id: DatabaseId) -> Result<Erasure, Error> {
        let turn = self.name_locks.begin(&name).await;
        self.find_namesake(&name, Some(id)).await?;
        let missing = || self.error_in_its_group(&name, Some(id), LifecycleError::NotFound(name.to_string()));
        let found = self.find(&name, |info| info.id == id && info.moved_at_ms.is_none());
        let hosted = found
            .and_then(|info| self.node.hosted_named(&info.group))
            .ok_or_else(missing)?;
        let (node, group) = (Arc::clone(&self.node), hosted.group.name.clone());
        let erased = to_its_end(async move {
            let _guard = turn;
            node.erase(&hosted, id).await
        });
        erased.await.map_err(|why| error(&group, why))
    }

    async fn list_groups(&self) -> Result<GroupList, Error> {
        Ok(GroupList {
            groups: self
                .node
                .all_hosted()
                .iter()
                .inspect(|hosted| self.node.probe_store(hosted))
                .map(|hosted| self.group(hosted))
                .collect(),
        })
    }

    async fn get_group(&self, name: GroupName) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        self.node.probe_store(&hosted);
        Ok(self.group(&hosted))
    }

    async fn end_group(&self, name: GroupName, request: EndGroup) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        let ended = self.node.end_group(&hosted, request).await;
        ended.map_err(|(group, why)| error(&group, why))?;
        Ok(self.group(&hosted))
    }

    async fn change_members(&self, name: GroupName, change: ChangeMembers) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        let group = &hosted.group;
        // A leader that is to lose its vote hands over to a member that keeps voting, and the new leader
        // makes the change. If there is no such member, it makes the change itself: another departing voter
        // would only hand over again.
        let roles = change.roles.clone();
        let leaves = move |node| roles.get(&node).is_some_and(|role| *role != Role::Voter);
        if leaves(self.node.id()) {
            // INVARIANT: a request that will be refused does not move the leadership. Tested by
            // `an_invalid_request_moves_no_leader_and_a_dead_one_is_not_reported_as_leader`.
            let checked = group.check_roles(&change.roles).await;
            checked.map_err(|why| membership(&name, why))?;
            if group.hand_over_to(move |node| !leaves(node)).await {
                return Err(error(&name, group::Error::NotLeader.into()));
            }
        }
        let changed = group.set_roles(&change.roles).await;
        changed.map_err(|why| membership(&name, why))?;
        Ok(self.group(&hosted))
    }

    async fn remove_member(&self, name: GroupName, member: NodeId) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        let group = &hosted.group;
        let without_vote = [(member, Role::Learner)].into();
        if member == self.node.id()
            && group.check_roles(&without_vote).await.is_ok()
            && group.hand_over().await
        {
            return Err(error(&name, group::Error::NotLeader.into()));
        }
        let removed = group.remove_member(member).await;
        removed.map_err(|why| membership(&name, why))?;
        Ok(self.group(&hosted))
    }

    async fn change_leader(&self, name: GroupName, change: ChangeLeader) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        let group = &hosted.group;
        if group.leader() == Some(change.node) {
            // A member reports the last leader that it knew, even if that leader is gone.
            Databases::catch_up_with(group).await?;
        }
        if group.leader() == Some(change.node) {
            return Ok(self.group(&hosted));
        }
        group.check_leads().map_err(|why| membership(&name, why))?;
        if !group.is_voter(change.node) {
            let message = format!(
                "node {} does not vote in this group, so it cannot be the leader",
                change.node
            );
            return Err(Error::new(Code::MembershipConflict, message));
        }
        // Another member may have been elected instead.
        let handed = group.hand_over_to(move |node| node == change.node).await;
        match handed && group.leader() == Some(change.node) {
            true => Ok(self.group(&hosted)),
            false => Err(Error::new(
                Code::Unavailable,
                format!(
                    "node {} did not take over as leader; it must be reachable and caught up",
                    change.node
                ),
            )),
        }
    }

    async fn change_format_level(&self, name: GroupName, change: ChangeFormatLevel) -> Result<Group, Error> {
        let hosted = self.hosted(&name)?;
        let group = &hosted.group;
        let raised = group.raise_format(change.level).await;
        raised.map_err(|why| membership(&name, why))?;
        Ok(self.group(&hosted))
    }

    async fn list_objects(&self, kind: &str) -> Result<ObjectList, Error> {
        self.manifests.list(kind).await
    }

    async fn get_object(&self, kind: &str, name: &str) -> Result<Value, Error> {
        self.manifests.get(kind, name).await
    }

    async fn apply_object(&self, kind: &str, name: &str, object: Value) -> Result<AppliedObject, Error> {
        self.manifests.apply(kind, name, object).await
    }

    async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error> {
        self.manifests.delete(kind, name).await
    }

    async fn list_nodes(&self) -> Result<NodeList, Error> {
        let node = NodeObject {
            id: self.node.id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            url: self.url.clone(),
            started_at_ms: self.started_at_ms,
            topology: self.node.options().topology.clone(),
            groups: self
                .node
                .groups
                .all()
                .iter()
                .map(|group| group.name.clone())
                .collect(),
        };
        Ok(NodeList { nodes: vec![node] })
    }

    async fn metrics(&self) -> Result<Metrics, Error> {
        let node = &self.node;
        let hosted = node.hosted();
        let raft = hosted.iter().map(|hosted| {
            let group = self.group(hosted);
            RaftMetrics {
                is_leader: hosted.group.serves(),
                term: group.term,
                applied_index: group.applied_index,
                apply_lag: group.committed_index.0.saturating_sub(group.applied_index.0),
                group: group.name,
                // These are totals over all groups, because the node has one log and one set of counters.
                entries_total: node.disk().counters().entries.load(Ordering::Relaxed),
                transactions_total: node.databases.counters().units.load(Ordering::Relaxed),
            }
        });
        let raft: Vec<RaftMetrics> = raft.collect();
        let dirty = node.groups.dirty();
        let snapshots: Vec<_> = dirty
            .iter()
            .map(|database| database.published.load_full())
            .collect();
        let oldest = snapshots
            .iter()
            .filter_map(|snapshot| snapshot.changed_since)
            .min();
        let storage = StorageMetrics {
            databases: node.served() as u64,
            open_databases: node.databases.open_count() as u64,
            overlay_pages: snapshots
                .iter()
                .map(|snapshot| snapshot.slots().len() as u64)
                .sum(),
            overlay_bytes: snapshots.iter().map(|snapshot| snapshot.overlay_bytes).sum(),
            unmaterialized_age_ms: oldest.map_or(0, |since| since.elapsed().as_millis() as u64),
            page_cache_bytes: node.pages().cache.bytes(),
            log_bytes: node.disk().disk_bytes(),
        };
        Ok(Metrics {
            raft,
            storage,
            blob: blob(node),
            placement: moves_by_phase(node),
            idempotency: idempotency(node),
        })
    }

    fn imports(&self) -> Option<&dyn ImportAdmin> {
        Some(&self.imports)
    }

    fn history(&self) -> Option<&dyn HistoryAdmin> {
        Some(&*self.histories)
    }

    fn placement(&self) -> Option<&dyn PlacementAdmin> {
        Some(self)
    }

    fn tenants(&self) -> Option<&dyn TenantAdmin> {
        Some(self)
    }

    fn fleet(&self) -> Option<&dyn FleetAdmin> {
        Some(&*self.placement)
    }

    fn rollouts(&self) -> Option<&dyn RolloutAdmin> {
        Some(&*self.rollouts)
    }

    fn overview(&self) -> Option<&dyn OverviewAdmin> {
        Some(self)
    }
}

fn moves_by_phase(node: &Node) -> PlacementMetrics {
    let mut metrics = PlacementMetrics::default();
    for operation in node.operations() {
        *metrics
            .operations
            .entry(operation.phase.as_str().to_owned())
            .or_default() += 1;
    }
    metrics
}

fn idempotency(node: &Node) -> IdempotencyMetrics {
    let (now, counters) = (now_ms(), node.databases.counters());
    let groups = node.groups.all();
    let databases = groups.iter().flat_map(|group| group.catalog.all());
    let served = databases.filter(|database| database.is_owned());
    IdempotencyMetrics {
        records: served
            .map(|database| database.published.load_full().expiries.live(now))
            .sum(),
        reused_total: counters.keys_reused.load(Ordering::Relaxed),
        conflicts_total: counters.keys_conflicts.load(Ordering::Relaxed),
    }
}

fn blob(node: &Node) -> BlobMetrics {
    let mut blob = BlobMetrics::default();
    for operation in Operation::ALL {
        for area in Area::ALL {
            let count = node.store().metrics().count(operation, area);
            *blob
                .requests_total
                .entry(operation.name().to_owned())
                .or_default() += count.requests;
            *blob.errors_total.entry(operation.name().to_owned()).or_default() += count.errors;
            match operation {
                Operation::Put => blob.written_bytes_total += count.bytes,
                Operation::Get => blob.read_bytes_total += count.bytes,
                _ => {}
            }
        }
    }
    blob
}

/// The operation id for an idempotency key. The same key and name always give the same id.
fn operation(name: &DatabaseName, key: &str) -> Uuid {
    Uuid::from_bytes(*DatabaseId::of_key(name, key).as_bytes())
}

fn requested_keys(keys: TokenKeys) -> Result<entry::TokenKeys, Error> {
    let refuse = |why: String| Error::new(Code::InvalidRequest, format!("token_keys: {why}"));
    if keys.own.len() > TOKEN_KEYS_MAX {
        return Err(refuse(format!(
            "a database has at most {TOKEN_KEYS_MAX} keys of its own"
        )));
    }
    let parse = |text: &String| {
        let key = PublicKey::parse(text).map_err(|error| refuse(error.to_string()))?;
        Ok(Bytes::copy_from_slice(key.as_bytes()))
    };
    Ok(entry::TokenKeys {
        own: keys.own.iter().map(parse).collect::<Result<_, Error>>()?,
        with_group: keys.with_group,
        revoked: None,
    })
}

fn keys_of(keys: &entry::TokenKeys) -> TokenKeys {
    let own = keys.own.iter().filter_map(|key| PublicKey::from_bytes(key).ok());
    TokenKeys {
        own: own.map(|key| key.to_base64()).collect(),
        with_group: keys.with_group && !keys.own.is_empty(),
    }
}

/// The API error for a failed membership change.
fn membership(group: &GroupName, why: group::Error) -> Error {
    match why {
        group::Error::Membership(detail) => Error::new(Code::MembershipConflict, detail),
        other => error(group, other.into()),
    }
}

/// The API error for a failed operation in this group.
pub(super) fn error(group: &GroupName, error: LifecycleError) -> Error {
    Error::in_group(group, error)
}

#[cfg(test)]
mod tests;
