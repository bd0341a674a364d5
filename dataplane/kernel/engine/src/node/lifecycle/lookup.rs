//! Finds a group's databases by name, and describes them as [`DatabaseInfo`].

use super::LifecycleError;
use crate::node::Hosted;
use orion_api::admin::{Controls, DatabaseState, Durability, OperationId};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::entry::{Limits, Policy, TokenKeys};
use orion_core::page::Checksum;
use orion_group::group::moves::Destination;
use orion_group::group::{self, State};
use orion_storage::overlay::{self, Snapshot, Walk, WalkError};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What is known of a database.
#[derive(Clone, Debug)]
pub struct DatabaseInfo {
    /// Its id.
    pub id: DatabaseId,
    /// The ids that it had before its undrops, oldest first.
    pub former_ids: Vec<DatabaseId>,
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
    /// This node could not materialize the overlay, because its data of the database is corrupt or missing.
    pub is_stuck: bool,
    /// This node could not merge the database's tables in the object store, which materialization needs.
    pub is_unmergeable: bool,
    /// When it was created, by the clock of the node that did it.
    pub created_at_ms: u64,
    /// When it was dropped.
    pub dropped_at_ms: Option<u64>,
    /// The version that it had at its drop, if this node knows it.
    pub last_version: Option<Version>,
    /// When its objects were deleted.
    pub purged_at_ms: Option<u64>,
    /// Its limits; 0 is the node's default.
    pub limits: Limits,
    /// The database's own keys for verifying tokens. With `None`, the group's keys apply.
    pub token_keys: Option<Arc<TokenKeys>>,
    /// How fresh its reads are, and how long its objects stay.
    pub policy: Policy,
    /// Its own durability, or else that of its group.
    pub durability: Durability,
    /// Its labels, quotas, block and protection.
    pub controls: Controls,
    /// Its running move.
    pub operation: Option<OperationId>,
    /// A move is handing it over.
    pub is_fenced: bool,
    /// When it moved away. `group` is then the group that it moved to.
    pub moved_at_ms: Option<u64>,
    /// The client URL of the group that it moved to, if that group is on other servers.
    pub moved_to_url: Option<String>,
}

impl DatabaseInfo {
    /// When it was dropped or moved away.
    pub fn left_at_ms(&self) -> Option<u64> {
        self.dropped_at_ms.or(self.moved_at_ms)
    }

    /// What can be done with it, as far as this node knows.
    pub fn state(&self) -> DatabaseState {
        match (self.dropped_at_ms, self.is_stuck) {
            (Some(_), _) => DatabaseState::Dropped,
            _ if self.moved_at_ms.is_some() => DatabaseState::Released,
            _ if self.is_fenced => DatabaseState::Fenced,
            (None, true) => DatabaseState::Corrupt,
            (None, false) => DatabaseState::Active,
        }
    }
}

/// The pages of a version, summed up.
#[derive(Clone, Debug)]
pub struct Summed {
    /// The version.
    pub snapshot: Arc<Snapshot>,
    /// Of all its pages.
    pub checksum: Checksum,
}

/// Identifies a database by name. With an id, it does not match a later database of the same name.
#[derive(Clone, Copy, Debug)]
pub struct Meant<'a> {
    pub(in crate::node) name: &'a str,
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
    pub fn list(&self, with_dropped: bool) -> Vec<DatabaseInfo> {
        self.after("", with_dropped, usize::MAX)
    }

    /// See [`Catalog::after`](group::Catalog::after).
    pub(in crate::node) fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<DatabaseInfo> {
        if !with_dropped && self.successor().is_some() {
            return Vec::new();
        }
        let some = self.group.catalog.after(place, with_dropped, most);
        some.iter().map(|database| self.info(database)).collect()
    }

    /// The one that has this name, and those that had it.
    pub(in crate::node) fn named(&self, name: &str) -> Vec<DatabaseInfo> {
        let all = self.group.catalog.named(name);
        all.iter().map(|database| self.info(database)).collect()
    }

    /// A served database by name.
    pub(in crate::node) fn get(&self, name: &str) -> Result<DatabaseInfo, LifecycleError> {
        self.find(name).map(|database| self.info(&database))
    }

    fn find(&self, name: &str) -> Result<Arc<group::Database>, LifecycleError> {
        let found = self.group.catalog.find(name);
        found.ok_or_else(|| LifecycleError::NotFound(name.to_owned()))
    }

    /// The database for a request that needs its newest state, which the group has until the release.
    fn find_owned(&self, name: &str) -> Result<Arc<group::Database>, LifecycleError> {
        let database = self.find(name)?;
        match database.has_left() {
            true => Err(LifecycleError::Moving),
            false => Ok(database),
        }
    }

    /// Finds a database that the leader is about to change.
    ///
    /// INVARIANT: a deposed leader reports neither that the database is missing nor that it already has the
    /// requested settings. Tested by `an_unconfirmed_leader_reports_nothing_about_databases`.
    pub(super) async fn find_meant(
        &self,
        Meant { name, id }: Meant<'_>,
    ) -> Result<Arc<group::Database>, LifecycleError> {
        self.group.catch_up(false).await?;
        let database = self.find_owned(name)?;
        match id.is_none_or(|id| id == database.id) {
            true => Ok(database),
            false => Err(LifecycleError::NotFound(format!("{name} with that id"))),
        }
    }

    /// The checksum of a database's pages at the newest version that this node has applied. Returns `None` if
    /// the database does not exist.
    pub(in crate::node) async fn checksum(&self, name: &str) -> Result<Option<Summed>, WalkError> {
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

    /// See [`Node::copy`](crate::node::Node::copy).
    pub(in crate::node) async fn copy(&self, name: &str) -> Result<(Walk, u64), LifecycleError> {
        self.group.check_leads()?;
        self.group.barrier().await?;
        self.group.wait_for_lease().await?;
        let database = self.find_owned(name)?;
        let durable = self.group.wait_for_durable_snapshot(&database);
        let snapshot = tokio::time::timeout(group::STANDBY_WAIT, durable)
            .await
            .map_err(|_| {
                LifecycleError::LevelUnreachable("the database's last writes have not reached its durability")
            })?;
        if !database.has_been(&snapshot) {
            return Err(LifecycleError::NotFound(name.to_owned()));
        }
        Ok((Walk::new(&self.group.pages, &snapshot), snapshot.extent.bytes()))
    }

    /// The group that has taken over this group's databases.
    fn successor(&self) -> Option<&GroupName> {
        self.group.superseded()?.successor.as_ref()
    }

    pub(super) fn info(&self, database: &group::Database) -> DatabaseInfo {
        let snapshot = database.published.load();
        let (state, destination) = match self.successor().filter(|_| database.holds_name()) {
            Some(group) => {
                let (group, endpoint) = (group.clone(), None);
                (
                    State::Moved { at_ms: 0 },
                    Some(Arc::new(Destination { group, endpoint })),
                )
            }
            None => (database.state(), database.destination.load_full()),
        };
        let (dropped_at_ms, purged_at_ms) = match state {
            State::Active | State::Fenced | State::Released | State::Moved { .. } | State::Standby { .. } => {
                (None, None)
            }
            State::Dropped { at_ms } => (Some(at_ms), None),
            State::Purged { dropped_at_ms, at_ms } => (Some(dropped_at_ms), Some(at_ms)),
        };
        DatabaseInfo {
            id: database.id,
            former_ids: database.former_ids().collect(),
            name: database.name.clone(),
            group: destination
                .as_ref()
                .map_or(&self.group.name, |to| &to.group)
                .clone(),
            epoch: snapshot.epoch,
            version: snapshot.version,
            size_bytes: snapshot.extent.bytes(),
            overlay_bytes: snapshot.overlay_bytes,
            is_stuck: database.is_corrupt.load(Ordering::Relaxed),
            is_unmergeable: self.group.catalog.unmergeable.lock().contains(&database.id),
            created_at_ms: database.created_at_ms,
            dropped_at_ms,
            last_version: database.last_version(),
            purged_at_ms,
            limits: **database.limits.load(),
            token_keys: database.token_keys.load_full(),
            policy: database.policy(),
            durability: self.group.durability_of(database),
            controls: database.controls.load().as_deref().cloned().unwrap_or_default(),
            operation: self
                .group
                .catalog
                .moves
                .departure_of(database.id)
                .map(|record| record.id),
            is_fenced: matches!(state, State::Fenced | State::Released),
            moved_at_ms: match state {
                State::Moved { at_ms } => Some(at_ms),
                _ => None,
            },
            moved_to_url: destination.and_then(|to| Some(to.endpoint.as_ref()?.url.clone())),
        }
    }
}
