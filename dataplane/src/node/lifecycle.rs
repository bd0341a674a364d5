//! Databases of a group come and go: create, list, drop, purge.
//!
//! Who is created is decided by the owner and name chains in the object store, and the group's log follows; who is dropped by the log, and
//! the chains follow. Each step may be repeated after a crash, by the same request or by another one.
//!
//! CRASH: after the chains and before `Create`, the name is taken by an id that no catalog has: the next create of that name completes
//! it. After `Drop` and before the name is free: the next drop or create of that name frees it, or the leader within a minute.

use super::Hosted;
use crate::causes;
use crate::clock::now_ms;
use crate::entry::{self, Kind, Limits, Policy, TokenKeys};
use crate::group::{self, State};
use crate::overlay::{self, Snapshot, Walk, WalkError};
use crate::owner::{Cause, Claim, NameClaim, Owner};
use crate::page::{Chain, Checksum};
use bytes::Bytes;
use futures::{StreamExt, future, stream};
use orion_api::admin::{POLICY_FORMAT, TOKEN_KEYS_FORMAT};
use orion_api::{Code, DatabaseId, DatabaseName, Epoch, GroupName, Version};
use std::collections::HashSet;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// LIMIT: drops that are finished in one turn, the newest first. A new leader does that again for a whole day's, and purges would wait.
const FINISHED_IN_A_TURN: usize = 1000;

/// After that nobody tries any more to say in the object store that a database is dropped, until it is purged.
const FINISHED_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// Databases that are purged at once: each is some seven requests in a row.
pub(super) const PURGES_AT_ONCE: usize = 16;

/// Names that are not for databases.
const RESERVED: &[&str] = &[
    "v1",
    "v2",
    "v3",
    "v3-protobuf",
    "health",
    "livez",
    "readyz",
    "version",
    "metrics",
    "dump",
    "listen",
];

/// What is known of a database.
#[derive(Clone, Debug)]
pub struct DatabaseInfo {
    /// Its id.
    pub id: DatabaseId,
    /// Its name.
    pub name: DatabaseName,
    /// The group that serves it.
    pub group: GroupName,
    /// Its epoch.
    pub epoch: Epoch,
    /// Its newest version.
    pub version: Version,
    /// Bytes of its file.
    pub size_bytes: u64,
    /// Bytes that are not yet in the object store.
    pub overlay_bytes: u64,
    /// This node could not add them to it: what it has of the database is damaged or gone.
    pub is_stuck: bool,
    /// When it was created, by the clock of the node that did it.
    pub created_at_ms: u64,
    /// When it was dropped.
    pub dropped_at_ms: Option<u64>,
    /// When its objects were deleted.
    pub purged_at_ms: Option<u64>,
    /// Its limits; 0 is the node's default.
    pub limits: Limits,
    /// Whose signature counts under its tokens; None: the group's.
    pub token_keys: Option<Arc<TokenKeys>>,
    /// How fresh its reads are, and how long its objects stay.
    pub policy: Policy,
}

/// The pages of a version, summed up.
#[derive(Clone, Debug)]
pub(crate) struct Summed {
    /// The version.
    pub(crate) snapshot: Arc<Snapshot>,
    /// Of all its pages.
    pub(crate) checksum: Checksum,
}

/// Why a database was not created or dropped.
#[derive(Debug, thiserror::Error)]
pub enum LifecycleError {
    /// The name cannot be used.
    #[error("{0}")]
    Name(String),
    /// A database of this name exists.
    #[error("a database named {0} exists")]
    Exists(DatabaseName),
    /// The key's database was made too late for the archive.
    #[error(
        "the database {0} of this idempotency key was made shortly before all disks were lost, and nothing of it was recovered; create it with another key, or delete its object and apply that again"
    )]
    Lost(DatabaseName),
    /// There is none.
    #[error("there is no database {0}")]
    NotFound(String),
    /// This node is not a member of that group.
    #[error("this node has no group {0}")]
    NoGroup(GroupName),
    /// Another group, or another incarnation of this one, owns it.
    #[error("the database {0} is owned elsewhere by now")]
    NotOwner(DatabaseName),
    /// It would be more than the group takes.
    #[error("the group has {0} databases, as many as `limits.databases` allows: drop one, or raise that")]
    Full(usize),
    /// The group cannot end.
    #[error("the group holds {0} databases: drop them first")]
    Holds(usize),
    /// The group has ended.
    #[error(
        "the group {0} has ended, and takes no databases: begin another one, with an empty data directory"
    )]
    Ended(GroupName),
    /// The group lives on without this member.
    #[error("the group {0} was recovered, and this member is of an incarnation that is over")]
    Over(GroupName),
    /// The object store does not know the group.
    #[error(
        "the group {0} was not begun in this object store, and takes no databases: give it its own, or begin it anew with empty data directories"
    )]
    OtherStore(GroupName),
    /// What an ended group has in the object store is not deleted yet.
    #[error("not all of the group is deleted yet; ask again: {0}")]
    NotDeleted(String),
    /// The group writes a format that does not know this.
    #[error(
        "the group writes format level {level}, and {what} needs {needs}: it is raised when all members read it, or by `orion db groups set-format-level`"
    )]
    Format {
        /// What was wished.
        what: &'static str,
        /// The level that is written.
        level: u32,
        /// The first that knows it.
        needs: u32,
    },
    /// The chains.
    #[error("the object store did not go along")]
    Owner(#[from] crate::owner::Error),
    /// The group.
    #[error("the group did not go along")]
    Group(#[from] group::Error),
}

impl LifecycleError {
    /// The code for clients.
    pub fn code(&self) -> Code {
        match self {
            LifecycleError::Name(_) => Code::InvalidRequest,
            LifecycleError::Exists(_) | LifecycleError::Lost(_) => Code::DatabaseExists,
            LifecycleError::NotFound(_) => Code::DatabaseNotFound,
            LifecycleError::NoGroup(_) => Code::NotFound,
            LifecycleError::NotOwner(_) => Code::Fenced,
            LifecycleError::Full(_) => Code::Quota,
            LifecycleError::Holds(_)
            | LifecycleError::Ended(_)
            | LifecycleError::Over(_)
            | LifecycleError::OtherStore(_) => Code::MembershipConflict,
            LifecycleError::NotDeleted(_) => Code::Unavailable,
            LifecycleError::Format { .. } => Code::FormatPending,
            LifecycleError::Owner(_) => Code::Unavailable,
            LifecycleError::Group(group::Error::NotLeader) => Code::NotLeader,
            LifecycleError::Group(group::Error::Unknown) => Code::CommitUnknown,
            LifecycleError::Group(_) => Code::Unavailable,
        }
    }
}

/// A database by its name. Who knows its id too means no other one that has the name by now.
#[derive(Clone, Copy, Debug)]
pub struct Meant<'a> {
    pub(super) name: &'a str,
    id: Option<DatabaseId>,
}

impl<'a> Meant<'a> {
    /// Without an id, whichever has the name.
    pub fn new(name: &'a str, id: Option<DatabaseId>) -> Meant<'a> {
        Meant { name, id }
    }
}

impl<'a, Name: AsRef<str> + ?Sized> From<&'a Name> for Meant<'a> {
    fn from(name: &'a Name) -> Meant<'a> {
        Meant::new(name.as_ref(), None)
    }
}

impl Hosted {
    /// All databases, tombstones included where asked for.
    pub(crate) fn list(&self, with_dropped: bool) -> Vec<DatabaseInfo> {
        self.after("", with_dropped, usize::MAX)
    }

    /// See [`Catalog::after`](group::Catalog::after).
    pub(super) fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<DatabaseInfo> {
        let some = self.group.catalog.after(place, with_dropped, most);
        some.iter().map(|database| self.info(database)).collect()
    }

    /// The one that has this name, and those that had it.
    pub(super) fn named(&self, name: &str) -> Vec<DatabaseInfo> {
        let all = self.group.catalog.named(name);
        all.iter().map(|database| self.info(database)).collect()
    }

    /// A served database by name.
    pub(super) fn get(&self, name: &str) -> Result<DatabaseInfo, LifecycleError> {
        self.find(name).map(|database| self.info(&database))
    }

    fn find(&self, name: &str) -> Result<Arc<group::Database>, LifecycleError> {
        let found = self.group.catalog.find(name);
        found.ok_or_else(|| LifecycleError::NotFound(name.to_owned()))
    }

    /// For the leader, which is to change it.
    ///
    /// INVARIANT: one that was replaced says neither that there is none, nor that it is as wished. Tested by
    /// `a_leader_that_nobody_confirms_says_nothing_of_databases`.
    async fn find_meant(
        &self,
        Meant { name, id }: Meant<'_>,
    ) -> Result<Arc<group::Database>, LifecycleError> {
        self.group.catch_up(false).await?;
        let database = self.find(name)?;
        match id.is_none_or(|id| id == database.id) {
            true => Ok(database),
            false => Err(LifecycleError::NotFound(format!("{name} of that id"))),
        }
    }

    /// Creates a database. With the same `operation` it may be repeated until its outcome is known.
    pub(super) async fn create(
        &self,
        name: &str,
        limits: Limits,
        operation: Option<Uuid>,
        of_node: &[Arc<Hosted>],
    ) -> Result<DatabaseInfo, LifecycleError> {
        let name: DatabaseName = name
            .parse()
            .map_err(|error: orion_api::InvalidName| LifecycleError::Name(error.to_string()))?;
        if RESERVED.contains(&name.as_str()) || name.as_str().starts_with('_') {
            return Err(LifecycleError::Name(format!(
                "\"{name}\" is a name that the service uses itself; choose another"
            )));
        }
        self.group.check_leads()?;
        // An operation's database has the operation's id, so that a repetition finds what it made.
        let id = operation.map_or_else(DatabaseId::random, |operation| {
            DatabaseId::from_bytes(*operation.as_bytes())
        });
        if let Some(database) = self.group.catalog.find(name.as_str()) {
            return if database.id == id {
                Ok(self.info(&database))
            } else {
                Err(LifecycleError::Exists(name))
            };
        }
        if self.group.catalog.has_ended() {
            return Err(LifecycleError::Ended(self.group.name.clone()));
        }
        let served = self.group.catalog.served();
        if served >= self.databases_max.load(Ordering::Relaxed) {
            return Err(LifecycleError::Full(served));
        }
        if operation.is_some() && self.is_spent(&name, id, of_node).await? {
            return Err(LifecycleError::NotFound(name.to_string()));
        }
        // INVARIANT: without databases a member starts on any store (`witness.rs`). With one it would never start there again, nor could it be
        // recovered. Tested by `an_empty_group_takes_no_database_on_another_object_store`.
        if served == 0 && !self.store_knows_group().await? {
            return Err(LifecycleError::OtherStore(self.group.name.clone()));
        }
        let (is_keyed, operation) = (operation.is_some(), operation.unwrap_or_else(Uuid::new_v4));
        let first = Owner {
            database: id,
            epoch: Epoch(1),
            group: self.group.name.clone(),
            incarnation: self.group.incarnation,
            start_version: Version(0),
            checkpoint: None,
            chain: Chain::START,
            cause: Cause::Created,
            operation,
        };
        fail::fail_point!("lifecycle::before_claim");
        let mut created = self.chains.create(&name, &first).await?;
        if let NameClaim::Taken(holder) = created.name
            && let Some(dropped) = self
                .group
                .catalog
                .get(holder)
                .filter(|holder| !holder.is_active())
        {
            self.finish_drop(&dropped).await?;
            created = self.chains.create(&name, &first).await?;
        }
        if let NameClaim::Taken(holder) = created.name
            && self.bury_lost(holder, &name, &first).await?
        {
            created = self.chains.create(&name, &first).await?;
        }
        // Not with a key: a twin of this request may win the name, and count on the object. Tested by `a_refused_create_leaves_no_object`.
        if !is_keyed && created.name != NameClaim::Won {
            self.purge_unmade(id).await;
        }
        fail::fail_point!("lifecycle::before_create");
        let made = match created.name {
            NameClaim::Won => id,
            NameClaim::Over => return Err(LifecycleError::NotFound(name.to_string())),
            NameClaim::Taken(holder) => self.orphan(holder, &name, &first).await?,
        };
        match &created.owner {
            Claim::Won => {}
            // The same operation may have made it in another group.
            Claim::AlreadyOurs(owner) if self.is_own(owner) => {}
            Claim::AlreadyOurs(owner) if self.was_own(owner) => return Err(LifecycleError::Lost(name)),
            // Or another one completed it as its own, when only the name was there.
            Claim::AlreadyOurs(_) | Claim::Lost(_) => return Err(LifecycleError::Exists(name)),
        }
        // INVARIANT: a key gets the database of its own id, or none. The interrupted create has taken effect after all, and its own
        // repetition finds it. Tested by `a_create_with_a_key_takes_no_database_of_another_key`.
        let is_others = is_keyed && made != id;
        let limits = if is_others { Limits::default() } else { limits };
        let created = self.commit_create(made, &name, limits).await;
        if created.is_err() && self.group.catalog.has_ended() {
            // Nobody would ever free the name.
            self.undo(made, &name, &first, Epoch(1)).await?;
            self.purge_unmade(made).await;
        }
        created?;
        match is_others {
            true => Err(LifecycleError::Exists(name)),
            false => self.get(name.as_str()),
        }
    }

    /// Deletes the owner chain of a database that no log has. Its create fails or succeeds all the same.
    async fn purge_unmade(&self, id: DatabaseId) {
        if let Err(error) = self.group.pages.bases.purge(id).await {
            tracing::warn!(database = %id, error = causes::text(&error), "small objects of a database that never was are left");
        }
    }

    /// Whether a database of this id was dropped, in one of the node's groups or in another.
    ///
    /// INVARIANT: no id comes again on one node, whose cache would give it the pages that it had. Tested by `no_group_of_a_node_takes_an_id_that_another_has_had`.
    /// LIMIT: of other nodes' groups only the last databases of the name: each costs two requests, and a name that each test run takes has thousands.
    async fn is_spent(
        &self,
        name: &DatabaseName,
        id: DatabaseId,
        of_node: &[Arc<Hosted>],
    ) -> Result<bool, LifecycleError> {
        let here = future::try_join_all(of_node.iter().map(|hosted| hosted.has_dropped(id)));
        let anywhere = async { Ok(self.chains.was_released_lately(name, id).await?) };
        let (here, anywhere) = tokio::try_join!(here, anywhere)?;
        Ok(here.contains(&true) || anywhere)
    }

    /// Whether an owner is this group in this incarnation.
    fn is_own(&self, owner: &Owner) -> bool {
        (&owner.group, owner.incarnation) == (&self.group.name, self.group.incarnation)
    }

    /// Whether an owner is this group in an earlier incarnation.
    fn was_own(&self, owner: &Owner) -> bool {
        owner.group == self.group.name && owner.incarnation < self.group.incarnation
    }

    /// Whether the object store knows a group of this name and incarnation, and one of this group's members began it.
    pub(super) async fn store_knows_group(&self) -> Result<bool, LifecycleError> {
        let founder = self
            .chains
            .founder(&self.group.name, self.group.incarnation)
            .await?;
        Ok(founder.is_some_and(|founder| self.group.ever_had(founder) != Some(false)))
    }

    /// Ends a database that an earlier incarnation of this group made, and that was lost with it before the archive had it. Its base
    /// may have pages, and records of keys, of writes that were lost: a new database never begins with them. False if it is none.
    async fn bury_lost(
        &self,
        holder: DatabaseId,
        name: &DatabaseName,
        first: &Owner,
    ) -> Result<bool, LifecycleError> {
        if self.group.catalog.get(holder).is_some() {
            return Ok(false);
        }
        if self.has_dropped(holder).await? {
            // An earlier release claimed the name again for a create that was repeated.
            self.chains.release_name(name, holder, first.operation).await?;
            return Ok(true);
        }
        let Some(owner) = self.chains.current(holder).await? else {
            return Ok(false);
        };
        let is_ours = owner.group == self.group.name;
        if is_ours && owner.is_dropped() {
            // CRASH: within `undo`.
            self.chains.release_name(name, holder, first.operation).await?;
            return Ok(true);
        }
        if !self.was_own(&owner) || owner.cause != Cause::Created {
            return Ok(false);
        }
        tracing::warn!(%name, database = %holder, "a database of this name was made shortly before all disks were lost, and nothing of it was recovered; another one takes its name");
        self.undo(holder, name, first, owner.epoch).await?;
        Ok(true)
    }

    /// Says in the object store that a database that no log has is dropped, and frees its name.
    async fn undo(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        first: &Owner,
        epoch: Epoch,
    ) -> Result<(), LifecycleError> {
        let end = Owner {
            database: id,
            epoch: epoch.next(),
            cause: Cause::Dropped,
            ..first.clone()
        };
        self.chains.claim(&end).await?;
        self.chains.release_name(name, id, first.operation).await?;
        Ok(())
    }

    /// A name that is held by a database that no `Create` followed: it was interrupted. Of two that complete it one gets it.
    async fn orphan(
        &self,
        holder: DatabaseId,
        name: &DatabaseName,
        first: &Owner,
    ) -> Result<DatabaseId, LifecycleError> {
        let exists = || LifecycleError::Exists(name.clone());
        if self.group.catalog.get(holder).is_some() {
            return Err(exists());
        }
        if let Some(owner) = self.chains.current(holder).await? {
            // INVARIANT: not what a later incarnation made, which a forgotten member would write into. Tested by
            // `a_forgotten_member_takes_no_database_of_the_recovered_group`.
            let is_ours = self.is_own(&owner) && owner.cause == Cause::Created && owner.epoch == Epoch(1);
            return if is_ours { Ok(holder) } else { Err(exists()) };
        }
        // Of the two objects of a create only the name arrived.
        let its = Owner {
            database: holder,
            ..first.clone()
        };
        match self.chains.claim(&its).await? {
            Claim::Won | Claim::AlreadyOurs(_) => Ok(holder),
            Claim::Lost(_) => Err(exists()),
        }
    }

    async fn commit_create(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        limits: Limits,
    ) -> Result<(), LifecycleError> {
        let create = entry::Create {
            database: Bytes::copy_from_slice(id.as_bytes()),
            name: name.to_string(),
            epoch: 1,
            created_at_ms: now_ms(),
            limits: Some(limits),
            name_position: 0,
        };
        match self.group.write(Kind::Create(create)).await {
            Ok(_) => Ok(()),
            // Somebody completed the same create meanwhile.
            Err(group::Error::Refused(_)) if self.group.catalog.get(id).is_some() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The checksum of a database's pages as this node has them, at the newest version that is applied here. `None` if
    /// there is no such database.
    pub(super) async fn checksum(&self, name: &str) -> Result<Option<Summed>, WalkError> {
        let Some(snapshot) = self
            .group
            .catalog
            .find(name)
            .and_then(|database| database.newest())
        else {
            return Ok(None);
        };
        let checksum = overlay::sum(&self.group.pages, &snapshot).await?;
        Ok(Some(Summed { snapshot, checksum }))
    }

    /// See [`Node::copy`](super::Node::copy).
    pub(super) async fn copy(&self, name: &str) -> Result<(Walk, u64), LifecycleError> {
        self.group.check_leads()?;
        self.group.barrier().await?;
        let database = self.find(name)?;
        let snapshot = database
            .newest()
            .ok_or_else(|| LifecycleError::NotFound(name.to_owned()))?;
        Ok((Walk::new(&self.group.pages, &snapshot), snapshot.extent.bytes()))
    }

    /// Changes a database's limits. Whoever uses it is held to them from its next statement on; a stream to
    /// the bytes of a transaction once it is opened anew.
    pub(super) async fn change_limits(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(&Limits) -> Limits,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.group.check_leads()?;
        // One after the other: each entry holds all limits.
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let limits = change(&database.limits.load());
        if limits != **database.limits.load() {
            let set = entry::SetLimits {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                limits: Some(limits),
            };
            self.group.write_within(Some(one), Kind::SetLimits(set)).await?;
        }
        Ok(self.info(&database))
    }

    /// Says whose signature counts under a database's tokens: on each member from when it has applied that.
    pub(super) async fn set_token_keys(
        &self,
        meant: Meant<'_>,
        keys: TokenKeys,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.group.check_leads()?;
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let before = database.token_keys.load_full();
        if before.as_deref() != Some(&keys).filter(|keys| !keys.own.is_empty()) {
            self.check_format("a database's own key", TOKEN_KEYS_FORMAT)?;
            let set = entry::SetTokenKeys {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                keys: Some(keys),
            };
            self.group
                .write_within(Some(one), Kind::SetTokenKeys(set))
                .await?;
        }
        Ok(self.info(&database))
    }

    /// Changes a database's policies.
    pub(super) async fn change_policy(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(Policy) -> Policy,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.group.check_leads()?;
        // One after the other: each entry holds all policies.
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let policy = change(database.policy());
        if policy != database.policy() {
            self.check_format("a database's own policy", POLICY_FORMAT)?;
            let set = entry::SetPolicy {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                policy: Some(policy),
            };
            self.group.write_within(Some(one), Kind::SetPolicy(set)).await?;
        }
        Ok(self.info(&database))
    }

    /// INVARIANT: nothing is proposed that a member may not know: it would apply the entry as something else.
    pub(super) fn check_format(&self, what: &'static str, needs: u32) -> Result<(), LifecycleError> {
        match self.group.catalog.format_level() {
            level if level < needs => Err(LifecycleError::Format { what, level, needs }),
            _ => Ok(()),
        }
    }

    /// See [`Node::drop_database`](super::Node::drop_database).
    pub(super) async fn drop_database(&self, meant: Meant<'_>) -> Result<DatabaseInfo, LifecycleError> {
        self.group.check_leads()?;
        let database = self.find_meant(meant).await?;
        self.check_owns(&database).await?;
        // As long as its versions are there to be named.
        let tombstone = self.tombstone(&database);
        fail::fail_point!("lifecycle::before_drop");
        let drop = entry::Drop {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            dropped_at_ms: now_ms(),
        };
        match self.group.write(Kind::Drop(drop)).await {
            // Somebody else was faster; what they began is completed here too.
            Err(group::Error::Refused(_)) if !database.is_active() => {}
            written => {
                written?;
            }
        }
        fail::fail_point!("lifecycle::after_drop");
        self.bury(&database, tombstone).await?;
        Ok(self.info(&database))
    }

    fn tombstone(&self, database: &group::Database) -> Owner {
        database.tombstone(&self.group.name, self.group.incarnation, Uuid::new_v4())
    }

    /// An error if the database is another group's by now. True if the object store says that it is dropped, or a purge has begun to
    /// delete what it says.
    async fn check_owns(&self, database: &group::Database) -> Result<bool, LifecycleError> {
        match self.chains.current(database.id).await? {
            Some(owner) if owner.is_dropped() => Ok(true),
            Some(owner) if owner.epoch > database.epoch => {
                // INVARIANT: who finds that its group was recovered acknowledges nothing more. Tested by `a_leader_that_meets_the_recovered_group_serves_no_more`.
                if owner.group == self.group.name && owner.incarnation > self.group.incarnation {
                    self.group.retire_as_recovered();
                }
                Err(LifecycleError::NotOwner(database.name.clone()))
            }
            Some(owner) => Ok(owner.epoch < database.epoch),
            None => Ok(true),
        }
    }

    /// Says in the object store that a database is dropped, and frees its name. May be repeated.
    ///
    /// INVARIANT: only after the log has its `Drop`. Whoever recovers the group believes a tombstone: a database that was served on after a
    /// drop that failed would be left out. Tested by `a_manifest_is_carried_out_once_whenever_its_server_dies`.
    pub(super) async fn finish_drop(&self, database: &group::Database) -> Result<(), LifecycleError> {
        self.bury(database, self.tombstone(database)).await
    }

    async fn bury(&self, database: &group::Database, tombstone: Owner) -> Result<(), LifecycleError> {
        if !self.check_owns(database).await?
            && let Claim::Lost(owner) = self.chains.claim(&tombstone).await?
            && !owner.is_dropped()
        {
            return Err(LifecycleError::NotOwner(database.name.clone()));
        }
        self.chains
            .release_name(&database.name, database.id, tombstone.operation)
            .await?;
        Ok(())
    }

    /// Ends what interrupted drops left, deletes the objects of databases that were dropped long enough ago, and later their tombstones,
    /// as long as this node leads, until `stop`.
    pub(super) async fn purge_dropped(self: Arc<Hosted>, stop: CancellationToken) {
        let mut ticks = tokio::time::interval(Duration::from_secs(60));
        // Nobody asks for a tick while another node leads.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next = async || {
            ticks.tick().await;
            self.group.wait_until_serving().await
        };
        let mut finished = HashSet::new();
        while let Some(Ok(())) = stop.run_until_cancelled(next()).await {
            let tidied = stop.run_until_cancelled(self.tidy_dropped(&finished)).await;
            finished = tidied.unwrap_or_default();
            if let Some(Err(error)) = stop.run_until_cancelled(self.forget_purged(now_ms())).await {
                tracing::warn!(group = %self.group.name, error = causes::text(&error), "old tombstones were not let go; it will be tried again");
            }
        }
    }

    /// One turn. Answers what is `finished` for the next one: the drops that left nothing to be tried again.
    async fn tidy_dropped(&self, finished: &HashSet<DatabaseId>) -> HashSet<DatabaseId> {
        let (mut due, mut unfinished, mut still_finished) = (Vec::new(), Vec::new(), HashSet::new());
        for (database, at_ms) in self.dropped() {
            let age = Duration::from_millis(now_ms().saturating_sub(at_ms));
            if age >= database.policy().retention().unwrap_or(self.drop_retention) {
                due.push((database, true));
            } else if age < FINISHED_WITHIN && finished.contains(&database.id) {
                still_finished.insert(database.id);
            } else if age < FINISHED_WITHIN {
                unfinished.push((age, database));
            }
        }
        unfinished.sort_by_key(|(age, _)| *age);
        unfinished.truncate(FINISHED_IN_A_TURN);
        due.extend(unfinished.into_iter().map(|(_, database)| (database, false)));
        let due = stream::iter(due).take_while(|_| future::ready(self.group.serves()));
        let tidied = due.map(|(database, is_over)| async move {
            let result = match is_over {
                true => self.purge(&database).await,
                false => self.finish_drop(&database).await.map_err(Into::into),
            };
            let warn = |error: Box<dyn Error + Send + Sync>| {
                tracing::warn!(database = %database.id, error = causes::text(&*error), "a dropped database was not tidied up; it will be tried again");
            };
            result.map_err(warn).ok().map(|()| database.id)
        });
        let tidied = tidied.buffer_unordered(PURGES_AT_ONCE).filter_map(future::ready);
        still_finished.extend(tidied.collect::<Vec<_>>().await);
        still_finished
    }

    /// Those that are not purged yet, and when they were dropped.
    pub(super) fn dropped(&self) -> Vec<(Arc<group::Database>, u64)> {
        let dropped = |database: Arc<group::Database>| {
            let State::Dropped { at_ms } = *database.state.read() else {
                return None;
            };
            Some((database, at_ms))
        };
        self.group.catalog.all().into_iter().filter_map(dropped).collect()
    }

    pub(crate) async fn purge(&self, database: &group::Database) -> Result<(), Box<dyn Error + Send + Sync>> {
        // INVARIANT: only what is this group's: one that was recovered meanwhile has its objects in the same place.
        self.finish_drop(database).await?;
        let bases = &self.group.pages.bases;
        // A materialization may wait for a merge. Tested by `a_purge_ends_the_merge_that_a_materialization_waits_for`.
        drop(
            bases
                .without_merges(database.id, database.writing_base.lock())
                .await,
        );
        bases.purge(database.id).await?;
        let purged = entry::Purged {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            purged_at_ms: now_ms(),
        };
        self.group.write(Kind::Purged(purged)).await?;
        Ok(())
    }

    fn info(&self, database: &group::Database) -> DatabaseInfo {
        let snapshot = database.published.load();
        let (dropped_at_ms, purged_at_ms) = match *database.state.read() {
            State::Active => (None, None),
            State::Dropped { at_ms } => (Some(at_ms), None),
            State::Purged { dropped_at_ms, at_ms } => (Some(dropped_at_ms), Some(at_ms)),
        };
        DatabaseInfo {
            id: database.id,
            name: database.name.clone(),
            group: self.group.name.clone(),
            epoch: snapshot.epoch,
            version: snapshot.version,
            size_bytes: snapshot.extent.bytes(),
            overlay_bytes: snapshot.overlay_bytes,
            is_stuck: database.is_stuck.load(Ordering::Relaxed),
            created_at_ms: database.created_at_ms,
            dropped_at_ms,
            purged_at_ms,
            limits: **database.limits.load(),
            token_keys: database.token_keys.load_full(),
            policy: database.policy(),
        }
    }
}
