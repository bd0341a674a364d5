//! Finds a database that is not in the group that its object's status names.
//!
//! The source of a move says only the *name* of the new owner. Any namespace can hold a ReplicationGroup of
//! that name, and the Secret sends the application's token to whichever group is chosen here. So the owner is
//! sought only among groups that the Database, its PlacementMoves or its present group refer to, and in the
//! namespaces of the Database and of that group.
//!
//! After a takeover the source says nothing, and a request to it may only time out. The new owner's reconcile
//! therefore [announces](announce) the databases that it lists, and [`arrived`] follows them without the
//! source.
//!
//! INVARIANT: the status, the Secret and the Service change only after the new owner has answered with the
//! database. Tested by `a_database_is_followed_only_when_its_new_group_has_it`.

use super::database::found;
use super::home::admits_namespace;
use super::moves::client_of;
use super::pair::remote_standby;
use super::{Error, Shared};
use crate::cache::{ObjectKey, Target, group_ref, key_of_group};
use crate::plan::{
    DatabaseObserved, Seen, claims, group_of, is_made_for, name_in_group, possible_names, present_group,
    qualified, recorded_id, relocated, standby_groups, target_of,
};
use futures::future::try_join_all;
use kube::ResourceExt;
use orion_api::DatabaseId;
use orion_api::admin::{Database as DatabaseInfo, DatabaseState};
use orion_crds::Database;
use orion_crds::reference::GroupRef;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// For each Database object that has yet to follow its database: the group that lists the database.
#[derive(Default)]
pub(super) struct Arrivals(Mutex<HashMap<ObjectKey, GroupRef>>);

impl Arrivals {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, GroupRef>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the objects of databases that `group` lists, and that no object has located there yet.
pub(super) fn announce<'a>(
    shared: &Shared,
    group: &ObjectKey,
    listed: impl Iterator<Item = &'a DatabaseInfo>,
) {
    let moved = listed.filter(|actual| actual.epoch.0 > 1);
    let by_id: HashMap<DatabaseId, &DatabaseInfo> = moved.map(|actual| (actual.id, actual)).collect();
    if by_id.is_empty() {
        return;
    }
    let behind = shared.caches.databases.all(|_, database| {
        let there = recorded_id(database).and_then(|id| by_id.get(&id));
        there.is_some_and(|there| is_newer(database, there))
    });
    for (key, _) in behind {
        expect_at(shared, key.clone(), group_ref(group));
        (shared.wake)(Target::Database(key));
    }
}

/// Makes the next reconcile of a Database ask `group` first.
pub(super) fn expect_at(shared: &Shared, database: ObjectKey, group: GroupRef) {
    shared.kept.arrivals.lock().insert(database, group);
}

/// Like [`follow`], for a database that a group has announced. The former group is not asked.
pub(super) async fn arrived(
    shared: &Shared,
    database: &Database,
) -> Result<Option<(Database, DatabaseInfo)>, Error> {
    let announced = shared
        .kept
        .arrivals
        .lock()
        .remove(&ObjectKey::of(&database.metadata));
    let Some((group, id)) = announced.zip(recorded_id(database)) else {
        return Ok(None);
    };
    let present = present_group(database);
    let is_trusted = [&present.namespace, &database.metadata.namespace].contains(&&group.namespace)
        || candidates(shared, database, &present, id).contains(&group);
    if !is_trusted || !may_have_taken(shared, database, &group) {
        return Ok(None);
    }
    let owner = first_with(shared, &[group], &name_in_group(database), |there| {
        is_newer(database, there)
    })
    .await?;
    Ok(owner.map(|(group, actual)| (relocated(database, group, &actual, present), actual)))
}

/// Whether `there` is the object's database in a later epoch than its status has.
fn is_newer(database: &Database, there: &DatabaseInfo) -> bool {
    let status = database.status.as_ref();
    let epoch = status.and_then(|status| u64::try_from(status.epoch?).ok());
    recorded_id(database) == Some(there.id) && Some(there.epoch.0) > epoch
}

/// The object with its new location, and the database as its new group has it. None if the database is where
/// the status says, or cannot be found elsewhere.
pub(super) async fn follow(
    shared: &Shared,
    observed: &DatabaseObserved,
) -> Result<Option<(Database, DatabaseInfo)>, Error> {
    let database = &observed.database;
    let (id, here) = (
        recorded_id(database),
        observed.actual.known().and_then(Option::as_ref),
    );
    let is_own = |actual: &&DatabaseInfo| {
        id.map_or_else(
            || claims(database, actual) && !observed.is_adopted,
            |id| actual.id == id,
        )
    };
    let present = present_group(database);
    let owner = match (here.filter(is_own), id) {
        (Some(actual), _) if is_released(actual) => trace(shared, database, actual).await?,
        (Some(_), _) => None,
        // The group is gone or does not answer, or has forgotten the move.
        (None, Some(id)) => {
            let mut groups = candidates(shared, database, &present, id);
            groups.retain(|group| *group != present && may_have_taken(shared, database, group));
            let is_newer = |there: &DatabaseInfo| is_newer(database, there);
            first_with(shared, &groups, &name_in_group(database), is_newer).await?
        }
        // The spec has changed since the object was created, so its group may never have had the database.
        (None, None) if observed.actual == Seen::Known(None) && database.metadata.generation > Some(1) => {
            let owner = search(shared, database).await?;
            return Ok(
                owner.map(|(group, actual)| (relocated(database, group.clone(), &actual, group), actual))
            );
        }
        (None, None) => None,
    };
    Ok(owner.map(|(group, actual)| (relocated(database, group, &actual, present), actual)))
}

/// Goes from each group that has released the database to the group that it names, and ends at the owner.
/// There is more than one step if the database has moved again before the operator has followed it.
async fn trace(
    shared: &Shared,
    database: &Database,
    released: &DatabaseInfo,
) -> Result<Option<(GroupRef, DatabaseInfo)>, Error> {
    let (mut source, mut released) = (present_group(database), released.clone());
    let mut visited = Vec::new();
    loop {
        let mut groups = candidates(shared, database, &source, released.id);
        let namespaces = [&source.namespace, &database.metadata.namespace];
        groups.extend(namespaces.map(|namespace| GroupRef {
            name: released.group.to_string(),
            namespace: namespace.clone(),
        }));
        visited.push(source);
        groups.retain(|group| group.name == released.group.as_str() && !visited.contains(group));
        let mut answers = ask_all(shared, &groups, released.name.as_str()).await?;
        answers.retain(|(_, there)| there.id == released.id);
        match answers.into_iter().min_by_key(|(_, there)| is_released(there)) {
            Some((group, there)) if is_released(&there) => (source, released) = (group, there),
            owner => return Ok(owner),
        }
    }
}

fn is_released(actual: &DatabaseInfo) -> bool {
    actual.state == DatabaseState::Released
}

/// The groups that the database can have been moved to from `present` through an object.
fn candidates(shared: &Shared, database: &Database, present: &GroupRef, id: DatabaseId) -> Vec<GroupRef> {
    let id = id.to_string();
    let mut groups = vec![group_of(database)];
    groups.extend(standby_groups(database, &[]));
    groups.extend(
        database
            .status
            .as_ref()
            .and_then(|status| status.moving_to.clone()),
    );
    shared.caches.moves.for_each(|_, object| {
        let namespace = &object.metadata.namespace;
        let is_trusted = *namespace == database.metadata.namespace || *namespace == present.namespace;
        let status = object.status.as_ref();
        if is_trusted && status.is_some_and(|status| status.database_id.as_ref() == Some(&id)) {
            groups.push(target_of(object));
        }
    });
    if let Some(source) = shared.caches.groups.get(&key_of_group(present)) {
        let standbys = source.spec.failover.standby_groups.iter();
        groups.extend(standbys.map(|standby| qualified(standby, present.namespace.as_deref())));
        groups.extend(remote_standby(&source));
        let takeover = source.status.as_ref().and_then(|status| status.takeover.as_ref());
        groups.extend(takeover.map(|takeover| takeover.group.clone()));
    }
    groups
}

/// Whether `group` can have taken the database from its present group. A group in another root may hold an
/// unrelated copy with the same id, so it counts only if an object has sent the database there.
fn may_have_taken(shared: &Shared, database: &Database, group: &GroupRef) -> bool {
    let present = present_group(database);
    let Some(status) = &database.status else {
        return false;
    };
    let mut is_target = status.moving_to.as_ref() == Some(group);
    let source = shared.caches.groups.get(&key_of_group(&present));
    is_target |= source.and_then(|source| remote_standby(&source)).as_ref() == Some(group);
    shared.caches.moves.for_each(|_, object| {
        let namespace = &object.metadata.namespace;
        let is_trusted = *namespace == database.metadata.namespace || *namespace == present.namespace;
        let started = object
            .status
            .as_ref()
            .filter(|it| is_trusted && it.started_at.is_some());
        is_target |=
            started.is_some_and(|it| it.database_id == status.database_id) && target_of(object) == *group;
    });
    is_target || standby_groups(database, &[]).contains(group) || shares_store(shared, group, &present)
}

/// False if the two groups name different stores. One of them may then hold a restored copy of the database.
pub(super) fn shares_store(shared: &Shared, one: &GroupRef, other: &GroupRef) -> bool {
    let [one, other] = [one, other].map(|group| shared.caches.groups.get(&key_of_group(group)));
    one.zip(other).is_none_or(|(one, other)| {
        one.spec.object_store.url.trim_end_matches('/') == other.spec.object_store.url.trim_end_matches('/')
    })
}

/// Asks every group that admits the namespace for a database that this very object has created.
async fn search(shared: &Shared, database: &Database) -> Result<Option<(GroupRef, DatabaseInfo)>, Error> {
    let namespace = database.namespace().unwrap_or_default();
    let mut groups = Vec::new();
    for (key, group) in shared.caches.groups.all(|_, _| true) {
        if admits_namespace(shared, &group, &namespace).await? {
            groups.push(group_ref(&key));
        }
    }
    for name in possible_names(database) {
        let owner = first_with(shared, &groups, &name, |actual| is_made_for(actual, database)).await?;
        if owner.is_some() {
            return Ok(owner);
        }
    }
    Ok(None)
}

/// The first of `groups` that holds a database with this name for which `is_wanted` holds.
async fn first_with(
    shared: &Shared,
    groups: &[GroupRef],
    name: &str,
    is_wanted: impl Fn(&DatabaseInfo) -> bool,
) -> Result<Option<(GroupRef, DatabaseInfo)>, Error> {
    let mut answers = ask_all(shared, groups, name).await?.into_iter();
    Ok(answers.find(|(_, actual)| !is_released(actual) && is_wanted(actual)))
}

/// The groups that know a database with this name, each with its answer.
async fn ask_all(
    shared: &Shared,
    groups: &[GroupRef],
    name: &str,
) -> Result<Vec<(GroupRef, DatabaseInfo)>, Error> {
    let mut asked = Vec::new();
    for (number, group) in groups.iter().enumerate() {
        if !groups[..number].contains(group) {
            asked.push(ask(shared, group, name));
        }
    }
    Ok(try_join_all(asked).await?.into_iter().flatten().collect())
}

async fn ask(
    shared: &Shared,
    group: &GroupRef,
    name: &str,
) -> Result<Option<(GroupRef, DatabaseInfo)>, Error> {
    let Some(client) = client_of(shared, group).await? else {
        return Ok(None);
    };
    Ok(match found(&client, name).await {
        Seen::Known(actual) => actual.map(|actual| (group.clone(), actual)),
        Seen::Unknown => None,
    })
}
