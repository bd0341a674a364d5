//! Declares and removes the standbys of single databases, and reports the groups that a group follows.

use super::promotion::Obstacle;
use super::{Error, Placement, failed};
use futures::future::BoxFuture;
use futures::future::join_all;
use orion_api::admin::{DeclareStandby, FollowedGroup, MOVE_FORMAT, Standby, StandbyState};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_engine::node::{Hosted, LifecycleError};
use orion_group::group::copies::Mirror;
use orion_group::group::standby::Declaration;
use orion_storage::owner::{Cause, Owner};
use std::time::Duration;
use tokio::time::timeout;

/// How long a request waits for a follower.
pub(super) const FOLLOWER_WAIT: Duration = Duration::from_secs(2);

impl Placement {
    /// Declares or refreshes a standby. This node must lead `group`.
    pub fn declare_standby<'a>(
        &'a self,
        name: &'a DatabaseName,
        group: &'a GroupName,
        request: &'a DeclareStandby,
    ) -> BoxFuture<'a, Result<Standby, Error>> {
        Box::pin(async move {
            let target = self.hosted(group)?;
            target.group.check_leads().map_err(|why| failed(&target, why))?;
            (target.check_format("a standby", MOVE_FORMAT)).map_err(|why| failed(&target, why))?;
            let mirror = mirror_named(&target, name, request.database_id);
            if mirror.is_some() || request.source.is_some() {
                return self.declare_mirror(&target, (name, mirror), request).await;
            }
            let owner = owner_of(&target, name, request.database_id).await?;
            if owner.group == *group {
                let message = format!(
                    "group \"{group}\" owns database \"{name}\"; choose another group for its standby"
                );
                return Err(Error::new(Code::MoveRefused, message));
            }
            let before = target.group.catalog.setting::<Declaration>(name.as_str());
            let before = before.filter(|before| before.database == owner.database);
            let declaration = Declaration {
                database: owner.database,
                name: name.clone(),
                source: owner.group,
                read_service: (request.read_service)
                    .unwrap_or(before.as_ref().is_some_and(|it| it.read_service)),
            };
            if before.as_ref() != Some(&declaration) {
                let set = target.group.set_setting(None, name.as_str(), Some(&declaration));
                set.await.map_err(|why| failed(&target, why))?;
            }
            // A standby that takes longer is reported as seeding.
            let _ = timeout(FOLLOWER_WAIT, self.node.follow(&declaration.source).refresh()).await;
            let mut standbys = self.node.standbys(Some(name.as_str())).into_iter();
            let standby = standbys.find(|it| (&it.target_group, it.database_id) == (group, owner.database));
            standby.ok_or_else(Error::moving)
        })
    }

    /// Removes the declaration of a standby, or a copy that a move has left behind. This node must lead
    /// `group`.
    pub fn remove_standby<'a>(
        self: &'a std::sync::Arc<Self>,
        name: &'a DatabaseName,
        group: &'a GroupName,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let target = self.hosted(group)?;
            target.group.check_leads().map_err(|why| failed(&target, why))?;
            if target
                .group
                .catalog
                .setting::<Declaration>(name.as_str())
                .is_some()
            {
                let removed = target.group.set_setting::<Declaration>(None, name.as_str(), None);
                removed.await.map_err(|why| failed(&target, why))?;
            }
            self.remove_left_behind(&target, name).await?;
            self.remove_mirror(&target, name).await
        })
    }

    /// Makes all followers of this node catch up.
    pub async fn refresh_standbys(&self) {
        self.node.hosted().iter().for_each(|it| self.refresh_mirrors(it));
        let followers = self.node.databases.standbys.all();
        // A follower that takes longer shows its lag.
        let _ = timeout(FOLLOWER_WAIT, join_all(followers.iter().map(|it| it.refresh()))).await;
    }

    /// The standbys of this node, of all databases or of those with one name, after its resting followers have
    /// caught up.
    pub async fn current_standbys(&self, name: Option<&str>) -> Vec<Standby> {
        let mut resting = self.node.databases.standbys.all();
        resting.retain(|follower| follower.progress().rests);
        // A follower that takes longer shows its lag.
        let polls = join_all(resting.iter().map(|follower| follower.polled()));
        let _ = timeout(FOLLOWER_WAIT, polls).await;
        self.node.standbys(name)
    }

    /// The groups that `target` follows, and whether it could take them over.
    pub fn following(&self, target: &Hosted) -> Vec<FollowedGroup> {
        let describe = |source: GroupName| {
            let follower = self.node.databases.standbys.get(&source);
            let progress = follower.map(|follower| follower.progress()).unwrap_or_default();
            let archive = progress.archive.as_ref();
            let (mut state, mut error) = self.node.standby_state(&progress);
            let obstacles = archive.map(|archive| self.obstacles(target, &source, archive));
            if let Some(obstacles) = obstacles.filter(|all| !all.is_empty() && state == StandbyState::Fresh) {
                (state, error) = (StandbyState::Failed, Some(Obstacle::join(&obstacles)));
            }
            FollowedGroup {
                source_group: source,
                state,
                pair: None,
                databases: archive.map_or(0, |archive| archive.catalog.served() as u64),
                complete_until_ms: archive.and_then(|archive| archive.complete_until_ms),
                lag_ms: archive.and_then(|archive| archive.lag_ms()),
                error,
            }
        };
        let in_root = self.node.sources_of(target).into_iter().map(describe);
        in_root.chain(self.followed_remote(target)).collect()
    }

    /// Makes each declaration follow its database to its present owner, and removes it after a drop.
    pub(super) async fn follow_owners(&self, target: &Hosted) {
        let group = &target.group;
        for declaration in group.catalog.settings::<Declaration>() {
            let catalog = match declaration.source == group.name {
                true => Some(group.catalog.clone()),
                false => (self.node.databases.standbys.get(&declaration.source))
                    .and_then(|follower| Some(follower.progress().archive.as_ref()?.catalog.clone())),
            };
            let has_left =
                catalog.is_some_and(|it| it.get(declaration.database).is_none_or(|it| !it.holds_name()));
            if !has_left {
                continue;
            }
            // After a failure here or below, the next round tries again.
            let Ok(owner) = target.chains.current(declaration.database).await else {
                continue;
            };
            let moved = owner.filter(is_in_root).map(|owner| Declaration {
                source: owner.group,
                ..declaration.clone()
            });
            let name = declaration.name.as_str();
            if moved.as_ref() != Some(&declaration)
                && group.catalog.setting(name).as_ref() == Some(&declaration)
            {
                let _ = group.set_setting(None, name, moved.as_ref()).await;
            }
        }
    }
}

fn is_in_root(owner: &Owner) -> bool {
    !matches!(owner.cause, Cause::Dropped | Cause::OtherRoot)
}

/// The mirror through which `hosted` copies the database with this name from another root.
///
/// INVARIANT: the copy of a dropped database never stands in for its successor of the same name. Tested by
/// `the_standby_of_a_replaced_database_is_not_promoted`.
pub(super) fn mirror_named(hosted: &Hosted, name: &DatabaseName, id: Option<DatabaseId>) -> Option<Mirror> {
    let catalog = &hosted.group.catalog;
    let has_arrived = |it: &Mirror| {
        catalog
            .get(it.database)
            .is_some_and(|own| own.epoch > it.source_epoch)
    };
    let mirrors = catalog.settings::<Mirror>().into_iter();
    mirrors
        .filter(|it| it.name == *name && id.is_none_or(|id| id == it.database))
        .max_by_key(|it| it.created_at_ms)
        .filter(|it| !has_arrived(it))
}

/// The present owner of the database with this name in the object store of `hosted`.
pub(super) async fn owner_of(
    hosted: &Hosted,
    name: &DatabaseName,
    id: Option<DatabaseId>,
) -> Result<Owner, Error> {
    let found = hosted
        .chains
        .resolve(name)
        .await
        .map_err(|why| failed(hosted, why))?;
    let owner = match found.filter(|found| id.is_none_or(|id| id == *found)) {
        Some(id) => hosted
            .chains
            .current(id)
            .await
            .map_err(|why| failed(hosted, why))?,
        None => None,
    };
    owner.filter(is_in_root).ok_or_else(|| {
        let what = format!(
            "\"{name}\" in the object-store root of group \"{}\"",
            hosted.group.name
        );
        failed(hosted, LifecycleError::NotFound(what))
    })
}
