//! Presents the databases of all of a node's groups as one set, and routes each call to the group that has
//! the name.

use super::lookup::Summed;
use super::{DatabaseInfo, LifecycleError, Meant};
use crate::node::{Hosted, Node};
use futures::future::BoxFuture;
use orion_api::admin::Controls;
use orion_api::{DatabaseId, DatabaseName, GroupName};
use orion_core::entry::{Limits, Policy, TokenKeys};
use orion_group::group;
use orion_storage::overlay::{Walk, WalkError};
use std::sync::Arc;
use uuid::Uuid;

impl Node {
    /// The database that has this name, and those that had it.
    pub fn named(&self, name: &str) -> Vec<DatabaseInfo> {
        self.gather(|hosted| hosted.named(name))
    }

    /// The name that a database has or had in one of this node's groups.
    pub fn name_of(&self, id: DatabaseId) -> Option<DatabaseName> {
        let groups = self.groups.all();
        groups
            .iter()
            .find_map(|group| Some(group.catalog.get(id)?.name.clone()))
    }

    /// The database that this node's groups serve, and that has this id or had it before an undrop.
    pub fn served_by_id(&self, id: DatabaseId) -> Option<Arc<group::Database>> {
        let groups = self.groups.live();
        let mut known = groups.iter().filter_map(|group| group.catalog.known_by(id));
        known.find(|database| database.holds_name())
    }

    /// The last id of the database that has had this one, in any group of the root. Only an undrop changes
    /// it.
    pub async fn last_id(&self, id: DatabaseId) -> Result<DatabaseId, orion_storage::owner::Error> {
        match self.served_by_id(id) {
            Some(database) => Ok(database.id),
            None => self.shared.chains.last_id(id).await,
        }
    }

    /// Merges the lists of all groups, by name and id. A database that has moved is shown in its last epoch.
    pub(in crate::node) fn gather(
        &self,
        of_group: impl Fn(&Hosted) -> Vec<DatabaseInfo>,
    ) -> Vec<DatabaseInfo> {
        // A group and its heir have the same tombstone, and the heir's is the one that counts.
        let mut groups = self.all_hosted();
        groups.sort_by_key(|it| it.group.catalog.has_ended() || it.group.superseded().is_some());
        let mut infos: Vec<_> = groups.iter().flat_map(|hosted| of_group(hosted)).collect();
        let rank = |it: &DatabaseInfo| (it.epoch, it.dropped_at_ms.is_some(), it.purged_at_ms.is_some());
        infos.sort_by(|a, b| (&a.name, a.id, rank(b)).cmp(&(&b.name, b.id, rank(a))));
        infos.dedup_by_key(|info| info.id);
        infos
    }

    /// How many databases are served.
    pub fn served(&self) -> usize {
        self.hosted()
            .iter()
            .map(|hosted| hosted.group.catalog.served())
            .sum()
    }

    /// A served database by name.
    pub fn get(&self, name: &str) -> Result<DatabaseInfo, LifecycleError> {
        self.of(name).get(name)
    }

    /// Creates a database in the given group, or by default in the home group. With the same `operation`, the
    /// call can be repeated until its outcome is known.
    pub fn create<'a>(
        &'a self,
        group: Option<&'a GroupName>,
        name: &'a str,
        limits: Limits,
        operation: Option<Uuid>,
    ) -> BoxFuture<'a, Result<DatabaseInfo, LifecycleError>> {
        self.create_with(group, name, (limits, Controls::default()), operation)
    }

    /// Like [`Node::create`], with controls.
    pub fn create_with<'a>(
        &'a self,
        group: Option<&'a GroupName>,
        name: &'a str,
        (limits, controls): (Limits, Controls),
        operation: Option<Uuid>,
    ) -> BoxFuture<'a, Result<DatabaseInfo, LifecycleError>> {
        Box::pin(async move {
            let hosted = match group {
                None => self.default_group(),
                Some(group) => self
                    .hosted_named(group)
                    .ok_or_else(|| LifecycleError::NoGroup(group.clone()))?,
            };
            self.check_is_no_id(name)?;
            hosted
                .create(name, (limits, &controls), operation, &self.hosted(), None)
                .await
        })
    }

    /// Tokens name a database by its name or by its id, so no name may be the id of another database.
    pub(super) fn check_is_no_id(&self, name: &str) -> Result<(), LifecycleError> {
        let has = |id| {
            self.hosted()
                .iter()
                .any(|hosted| hosted.group.catalog.get(id).is_some())
        };
        match name
            .parse()
            .is_ok_and(|id| id == group::Database::VIEWS || has(id))
        {
            true => Err(LifecycleError::Name(format!(
                "\"{name}\" is the id of another database; choose another name"
            ))),
            false => Ok(()),
        }
    }

    /// The checksum of a database's pages at the newest version that this node has applied. Returns `None` if
    /// the database does not exist.
    pub async fn checksum(&self, name: &str) -> Result<Option<Summed>, WalkError> {
        self.of(name).checksum(name).await
    }

    /// Returns all pages and the size of a database, at a version that contains every acknowledged write.
    /// This node must lead its group.
    pub async fn copy(&self, name: &str) -> Result<(Walk, u64), LifecycleError> {
        self.of(name).copy(name).await
    }

    /// Changes a database's limits. They apply from each client's next statement. An open stream keeps its
    /// limit on transaction size.
    pub async fn change_limits(
        &self,
        database: impl Into<Meant<'_>>,
        change: impl FnOnce(&Limits) -> Limits,
    ) -> Result<DatabaseInfo, LifecycleError> {
        let meant = database.into();
        self.of(meant.name).change_limits(meant, change).await
    }

    /// Sets the keys that verify a database's tokens.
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
        self.of(meant.name)
            .drop_database(meant, &self.databases, super::drop::Undrop::Possible)
            .await
    }

    /// Frees the name of a dropped database whose drop was interrupted.
    pub fn finish_drop(&self, id: DatabaseId) -> BoxFuture<'_, Result<(), LifecycleError>> {
        Box::pin(async move {
            for hosted in self.hosted() {
                // One that is served was made meanwhile.
                if let Some(database) = hosted.group.catalog.get(id).filter(|it| it.is_dropped()) {
                    hosted.finish_drop(&database).await?;
                }
            }
            Ok(())
        })
    }

    /// The group for a new database whose request names none: the home, or during a drain of the home the
    /// first of its standby targets that takes databases.
    pub fn default_group(&self) -> Arc<Hosted> {
        let placement = self.home.placement();
        let targets = placement.standby_targets.iter().filter(|_| placement.drain);
        let mut targets = targets.filter_map(|name| self.hosted_named(name));
        let open = targets.find(|target| !target.placement().drain && !target.group.catalog.has_ended());
        open.unwrap_or_else(|| self.first_live())
    }

    /// The database that a name means, by the object store.
    pub async fn holder(
        &self,
        name: &DatabaseName,
    ) -> Result<Option<DatabaseId>, orion_storage::owner::Error> {
        self.shared.chains.resolve(name).await
    }

    /// The group that has a database of this name; if there is none, the home, which says so.
    pub fn of(&self, name: &str) -> Arc<Hosted> {
        let its = self
            .groups
            .find(name)
            .and_then(|(group, _)| self.hosted_named(&group.name));
        its.unwrap_or_else(|| self.first_live())
    }
}
