//! Creates a database. The owner and name chains in the object store decide, and the group's log follows.
//!
//! CRASH: after the chains and before `Create`, the name belongs to an id that no catalog has. The next
//! create of that name completes it.

use super::{DatabaseInfo, LifecycleError};
use crate::node::{Hosted, first_entries};
use bytes::Bytes;
use futures::future;
use orion_api::admin::Controls;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use orion_core::clock::now_ms;
use orion_core::entry::{self, Kind, Limits, TokenKeys};
use orion_core::error_chain;
use orion_core::page::Chain;
use orion_group::group;
use orion_storage::keys::Coverage;
use orion_storage::owner::{Cause, Claim, NameClaim, Owner};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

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

/// The pages of a new database.
pub(in crate::node) struct Imported {
    pub entry: entry::Import,
    /// The outcome of claiming its first epoch, if that has just been done and its id is not spent.
    pub claimed: Option<Claim>,
}

impl Hosted {
    /// Creates a database. With the same `operation` it may be repeated until its outcome is known.
    /// `imported` has the pages of the operation's database, if it is not to be empty.
    pub(in crate::node) async fn create(
        &self,
        name: &str,
        (limits, controls): (Limits, &Controls),
        operation: Option<Uuid>,
        of_node: &[Arc<Hosted>],
        imported: Option<&Imported>,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let name = usable_name(name)?;
        self.check_takes_changes()?;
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
        self.check_takes_database()?;
        self.check_controls(controls)?;
        let claimed = imported.and_then(|imported| imported.claimed.as_ref());
        if operation.is_some() && claimed.is_none() && self.is_spent(&name, id, of_node).await? {
            return Err(LifecycleError::NotFound(name.to_string()));
        }
        if self.group.catalog.get(id).is_some_and(|made| made.has_left()) {
            return Err(LifecycleError::Exists(name));
        }
        self.check_store().await?;
        let (is_keyed, operation) = (operation.is_some(), operation.unwrap_or_else(Uuid::new_v4));
        let first = self.first_owner(id, operation);
        fail::fail_point!("lifecycle::before_claim");
        let mut created = self.chains.create_or_name(&name, &first, claimed).await?;
        if let NameClaim::Taken(holder) = created.name
            && let Some(dropped) = self
                .group
                .catalog
                .get(holder)
                .filter(|holder| holder.is_dropped())
        {
            self.finish_drop(&dropped).await?;
            created = self.chains.create(&name, &first).await?;
        }
        // INVARIANT: an import that ended with its leader does not keep its name until the next sweep.
        // Tested by `an_interrupted_import_gives_up_its_name`.
        if let NameClaim::Taken(holder) = created.name
            && let Some(marker) = self.group.catalog.import_marker(holder)
            && marker.rebuilds.is_none()
            && !self.is_running(&marker)
        {
            Box::pin(self.abandon_import(&marker)).await;
            created = self.chains.create(&name, &first).await?;
        }
        if let NameClaim::Taken(holder) = created.name
            && self.free_undone(holder, &name, &first).await?
        {
            created = self.chains.create(&name, &first).await?;
        }
        // Keep the object if there is a key, because a concurrent retry may win the name and rely on it.
        // Tested by `a_refused_create_leaves_no_object`.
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
            Claim::AlreadyOurs(owner) if self.chains.is_lost(owner).await? => {
                return Err(LifecycleError::Lost(name));
            }
            // Or another one completed it as its own, when only the name was there.
            Claim::AlreadyOurs(_) | Claim::Lost(_) => return Err(LifecycleError::Exists(name)),
        }
        // INVARIANT: a key gets the database with its own id, or none. The interrupted create has now taken
        // effect, and its own retry will find it. Tested by
        // `a_create_with_a_key_takes_no_database_of_another_key`.
        let is_others = is_keyed && made != id;
        let settings = match is_others {
            true => entry::Create {
                limits: Some(Limits::default()),
                ..entry::Create::default()
            },
            false => entry::Create {
                limits: Some(limits),
                controls: entry::Controls::of(controls),
                ..entry::Create::default()
            },
        };
        let imported = imported.filter(|_| !is_others).map(|imported| &imported.entry);
        let mut keys = imported.and_then(|import| import.token_keys.clone());
        if let Some(lives) = imported.and_then(|import| import.create.earlier_lives.as_deref()) {
            keys = self.with_interim(keys, &name, lives.dropped_at_ms).await?;
        } else if created.is_reused {
            keys = self.with_revocations(keys, &name, of_node).await?;
        }
        let created = self.commit_create(made, &name, settings, keys, imported).await;
        if created.is_err() && self.group.catalog.has_ended() {
            // Nobody would ever free the name.
            self.undo(made, &name, &first).await?;
            self.purge_unmade(made).await;
        }
        created?;
        if self.group.catalog.lease_length().is_some() {
            // A standby starts no failover for a group whose archive shows no database.
            self.try_to_archive().await;
        }
        match is_others {
            true => Err(LifecycleError::Exists(name)),
            false => self.get(name.as_str()),
        }
    }

    pub(super) fn check_takes_database(&self) -> Result<(), LifecycleError> {
        let catalog = &self.group.catalog;
        if catalog.has_ended() {
            return Err(LifecycleError::Ended(self.group.name.clone()));
        }
        if self.placement().drain {
            return Err(LifecycleError::Draining(self.group.name.clone()));
        }
        let reserved = catalog.served() + catalog.moves.arrivals();
        match reserved >= self.databases_max.load(Ordering::Relaxed) {
            true => Err(LifecycleError::Full(reserved)),
            false => Ok(()),
        }
    }

    /// INVARIANT: a database is created only on the group's own store. A member without databases starts on
    /// any store (`lineage.rs`), but with one it could neither restart there nor be recovered. Tested by
    /// `an_empty_group_takes_no_database_on_another_object_store`.
    pub(super) async fn check_store(&self) -> Result<(), LifecycleError> {
        match self.group.catalog.served() == 0 && !self.store_knows_group().await? {
            true => Err(LifecycleError::OtherStore(self.group.name.clone())),
            false => Ok(()),
        }
    }

    pub(super) fn first_owner(&self, database: DatabaseId, operation: Uuid) -> Owner {
        Owner {
            database,
            epoch: Epoch(1),
            group: self.group.name.clone(),
            incarnation: self.group.incarnation,
            start_version: Version(0),
            checkpoint: None,
            chain: Chain::START,
            cause: Cause::Created,
            operation,
        }
    }

    /// Deletes the owner chain of a database that no log has. Its create fails or succeeds all the same.
    async fn purge_unmade(&self, id: DatabaseId) {
        if let Err(error) = self.group.pages.bases.purge(id).await {
            tracing::warn!(database = %id, error = error_chain::text(&error), "cannot delete the leftover objects of a failed create");
        }
    }

    /// Whether a database with this id was dropped, in any group.
    ///
    /// INVARIANT: a node never reuses an id, because its cache would return the old pages. Tested by
    /// `no_group_of_a_node_takes_an_id_that_another_has_had`.
    /// LIMIT: for groups on other nodes, only the most recent databases of the name are checked. Each costs
    /// two requests, and a name that every test run uses has thousands.
    pub(super) async fn is_spent(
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

    /// Whether the object store has a group of this name and incarnation that one of this group's members
    /// founded.
    pub async fn store_knows_group(&self) -> Result<bool, LifecycleError> {
        let founder = self
            .chains
            .founder(&self.group.name, self.group.incarnation)
            .await?;
        Ok(founder.is_some_and(|founder| self.group.ever_had(founder) != Some(false)))
    }

    /// Frees a name whose holder this group has dropped, and has no tombstone of. Returns false for any other holder.
    async fn free_undone(
        &self,
        holder: DatabaseId,
        name: &DatabaseName,
        first: &Owner,
    ) -> Result<bool, LifecycleError> {
        if self.group.catalog.get(holder).is_some() {
            return Ok(false);
        }
        // An earlier release claimed the name again for a create that was repeated, or `undo` was interrupted.
        let is_undone = |owner: Owner| owner.group == self.group.name && owner.is_dropped();
        if !self.has_dropped(holder).await? && !self.chains.current(holder).await?.is_some_and(is_undone) {
            return Ok(false);
        }
        self.chains.release_name(name, holder, first.operation).await?;
        Ok(true)
    }

    /// Says in the object store that a database that no log has is dropped, and frees its name.
    async fn undo(&self, id: DatabaseId, name: &DatabaseName, first: &Owner) -> Result<(), LifecycleError> {
        let end = Owner {
            database: id,
            epoch: first.epoch.next(),
            cause: Cause::Dropped,
            ..first.clone()
        };
        self.chains.claim(&end).await?;
        self.chains.release_name(name, id, first.operation).await?;
        Ok(())
    }

    /// Handles a name whose create was interrupted before `Create`. If two requests complete it, one gets the
    /// database.
    async fn orphan(
        &self,
        holder: DatabaseId,
        name: &DatabaseName,
        first: &Owner,
    ) -> Result<DatabaseId, LifecycleError> {
        let exists = || LifecycleError::Exists(name.clone());
        let catalog = &self.group.catalog;
        if catalog.import_marker(holder).is_some() || catalog.get(holder).is_some() {
            return Err(exists());
        }
        if let Some(owner) = self.chains.current(holder).await? {
            // INVARIANT: a member of a superseded incarnation never takes a database of a later one. Tested
            // by `a_forgotten_member_takes_no_database_of_the_recovered_group`.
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

    /// Gives a new database its key, if the group is encrypted or is just about to be.
    pub(super) async fn create_key(&self, id: DatabaseId) -> Result<(), LifecycleError> {
        let group = &self.group;
        if group.keys().has_root_key() && !group.catalog.is_encrypted() {
            let begun = first_entries::keep(group, self.raises_format).await;
            begun.map_err(|error| LifecycleError::Encryption(error_chain::text(&error)))?;
        }
        Ok(group.create_key(id, Coverage::All).await?)
    }

    async fn commit_create(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        settings: entry::Create,
        token_keys: Option<TokenKeys>,
        imported: Option<&entry::Import>,
    ) -> Result<(), LifecycleError> {
        if imported.is_none() {
            self.create_key(id).await?;
        }
        let create = entry::Create {
            database: Bytes::copy_from_slice(id.as_bytes()),
            name: name.to_string(),
            epoch: 1,
            created_at_ms: now_ms(),
            ..settings
        };
        let kind = match imported.cloned() {
            Some(import) => Kind::Import(Box::new(entry::Import {
                create: entry::Create {
                    usage: import.create.usage,
                    earlier_lives: import.create.earlier_lives,
                    secret: import.create.secret,
                    ..create
                },
                token_keys,
                ..import
            })),
            None => Kind::Create(entry::Create {
                token_keys: token_keys.map(Box::new),
                ..create
            }),
        };
        match self.group.write(kind).await {
            Ok(_) => Ok(()),
            // Somebody completed the same create meanwhile.
            Err(group::Error::Refused(_)) if self.group.catalog.get(id).is_some() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

pub(super) fn usable_name(name: &str) -> Result<DatabaseName, LifecycleError> {
    let parsed = name.parse::<DatabaseName>();
    let name = parsed.map_err(|error| LifecycleError::Name(error.to_string()))?;
    if RESERVED.contains(&name.as_str()) || name.as_str().starts_with('_') {
        return Err(LifecycleError::Name(format!(
            "\"{name}\" is a reserved name; choose another"
        )));
    }
    Ok(name)
}
