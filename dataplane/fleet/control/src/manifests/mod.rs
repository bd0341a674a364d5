//! Manifests without Kubernetes: stores and reconciles the same kinds of objects as the operator.
//!
//! [`Manifests`] stores each object in the catalog of the group that it concerns: a ReplicationGroup in that
//! group, a Database in the group that holds its database, and a PlacementMove in the group that the database
//! leaves, or for a promotion in its target. The [`Reconciler`] on that group's leader acts on it, with the
//! operator's own planners (`orion_plan`). [`Admission`] rejects the same objects as the Kubernetes API
//! server.
//!
//! A Database object moves with its database. During the handover the source's copy is frozen, and for a
//! moment both groups, or neither, may have a copy.
//!
//! Namespaces, Secrets, Services and pods have no equivalent here. A ReplicationGroup object does not create
//! a group, but describes one that exists.

mod config_maps;
mod group_status;
mod moves;
mod object;
mod placement;
mod promotions;
mod reconcile;
mod restores;
mod rollouts;
mod scripts;
mod sql_tasks;
mod standbys;

use object::Manifest;
use orion_api::admin::{AppliedObject, ObjectList, Outcome};
use orion_api::{Code, DatabaseName, GroupName};
use orion_core::entry::{Kind as Command, SetObject};
use orion_crds::admission::{Admission, Kind};
use orion_engine::node::{Hosted, LifecycleError, Node};
use orion_group::group::moves::Side;
use orion_group::group::{self, Change, Group, Object, ObjectKey};
use orion_placement::Placement;
use orion_plan::{MigrationSummaries, RestoreAttempts, SqlAttempts};
use orion_raft::raft::Refused;
use orion_web::admin::Error;
use restores::EarliestTimes;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Semaphore, watch};

pub use object::check_is_for_here;
pub(super) use reconcile::Reconciler;
pub(super) use scripts::Scripts;

/// Kind of groups, in the plural.
const GROUPS: &str = "replicationgroups";

/// Kind of databases, in the plural.
const DATABASES: &str = "databases";

/// Kind of moves, in the plural.
const MOVES: &str = "placementmoves";

/// Kind of rollouts, in the plural.
const ROLLOUTS: &str = "migrationrollouts";

/// Kind of ConfigMaps, in the plural.
const CONFIG_MAPS: &str = "configmaps";

/// LIMIT: the total size of a group's objects, because all of them are in memory and in each local snapshot.
/// A Database takes 1 to 2 KiB with its status.
const OBJECT_BYTES_MAX: u64 = 64 << 20;

/// Validates, stores and returns the objects of manifests.
pub(super) struct Manifests {
    node: Arc<Node>,
    placement: Arc<Placement>,
    /// Built on first use, because most servers never receive a manifest.
    admission: OnceLock<Admission>,
    restores: RestoreAttempts,
    earliest: Arc<EarliestTimes>,
    summaries: MigrationSummaries,
    /// Tells the reconcilers of all groups that a ConfigMap was written or deleted.
    config_map_changes: watch::Sender<()>,
    sql_attempts: SqlAttempts,
    sql_slots: Arc<Semaphore>,
}

impl Manifests {
    pub(super) fn new(node: Arc<Node>, placement: Arc<Placement>) -> Manifests {
        Manifests {
            node,
            placement,
            admission: OnceLock::new(),
            restores: RestoreAttempts::default(),
            earliest: Arc::default(),
            summaries: MigrationSummaries::default(),
            config_map_changes: watch::Sender::default(),
            sql_attempts: SqlAttempts::default(),
            sql_slots: Arc::new(Semaphore::new(sql_tasks::RUNNING_MAX)),
        }
    }

    /// Objects of a kind, of all groups, by name.
    pub(super) async fn list(&self, kind: &str) -> Result<ObjectList, Error> {
        let kind = self.kind(kind)?;
        self.catch_up_all().await?;
        let (arriving, mut by_name) = (self.arriving(), BTreeMap::new());
        for hosted in self.node.hosted() {
            for object in hosted.group.catalog.objects.of_kind(&kind.plural) {
                let copies: &mut Vec<_> = by_name.entry(object.key.name.clone()).or_default();
                copies.push((is_frozen(&hosted, &object.key), object));
            }
        }
        let is_missed = |key: &ObjectKey| key.kind == kind.plural && !by_name.contains_key(&key.name);
        if arriving.iter().any(is_missed) {
            return Err(Error::moving());
        }
        let mut items = Vec::new();
        for copies in by_name.into_values() {
            let are_all_frozen = copies.iter().all(|(is_frozen, _)| *is_frozen);
            let current = copies
                .iter()
                .filter(|(is_frozen, _)| are_all_frozen || !is_frozen);
            items.extend(current.map(|(_, object)| shown(object)));
        }
        Ok(ObjectList { items })
    }

    /// One object.
    pub(super) async fn get(&self, kind: &str, name: &str) -> Result<Value, Error> {
        let key = self.key(kind, name)?;
        let (_, object) = self.find_newest(&key).await?.ok_or_else(|| missing(&key))?;
        Ok(shown(&object))
    }

    /// Creates or updates an object from a manifest.
    pub(super) async fn apply(
        &self,
        kind: &str,
        name: &str,
        manifest: Value,
    ) -> Result<AppliedObject, Error> {
        let kind = self.kind(kind)?;
        let key = ObjectKey {
            kind: kind.plural.clone(),
            name: name.to_owned(),
        };
        let manifest = Manifest::read(manifest, kind, name).map_err(invalid)?;
        let found = self.find_newest(&key).await?;
        let hosted = match &found {
            Some((hosted, _)) => Arc::clone(hosted),
            None => self.group_for(&manifest, kind).await?,
        };
        let group = &hosted.group;
        group.check_leads().map_err(|why| refused(group, why))?;
        let one = hosted.changing_objects.begin().await;
        // Confirm leadership, and apply everything that an earlier leader acknowledged.
        catch_up(group).await?;
        let before = group.catalog.objects.get(&key);
        if found.is_some() && before.is_none() {
            // It may have left with its database. The request is retried, and finds out.
            return Err(Error::moving());
        }
        let old = before.as_deref().map(value);
        let new = manifest.object(old.as_ref());
        let new = kind
            .admit(&new, old.as_ref())
            .map_err(|why| invalid(why.to_string()))?;
        if let Some(old) = old.as_ref().filter(|_| key.kind == DATABASES)
            && old["status"]["databaseId"].is_null()
            && (new["spec"]["groupRef"]["name"].as_str()).is_some_and(|named| named != group.name.as_str())
        {
            return Err(invalid(format!(
                "spec.groupRef: {} is still to be created in the group {}; delete it, and apply it \
                 again",
                title(&key),
                group.name
            )));
        }
        // INVARIANT: once `deletionPolicy: Delete` is acknowledged, the object is removed only after its
        // data. Tested by `a_deletion_request_is_durable_once_it_is_acknowledged`.
        let new = match key.kind == DATABASES && new["spec"]["deletionPolicy"] == "Delete" {
            true => object::with_finalizer(new),
            false => new,
        };
        if let Some(old) = &old
            && object::is_deleting(old)
            && !object::may_change_at_the_end(old, &new)
        {
            let message = format!(
                "{} is being deleted: only its annotations and its deletionPolicy can be changed; apply it again when it is gone",
                title(&key)
            );
            return Err(Error::new(Code::ObjectConflict, message));
        }
        if old.as_ref() == Some(&new) {
            return Ok(AppliedObject {
                outcome: Outcome::Unchanged,
                object: before.as_ref().map_or(new, shown),
            });
        }
        let bytes_before = before.as_ref().map_or(0, |object| object.json.len() as u64);
        if !has_capacity(
            group.catalog.objects.bytes(),
            bytes_before,
            new.to_string().len() as u64,
        ) {
            let message = format!(
                "the objects of the group {} have reached the limit of {OBJECT_BYTES_MAX} bytes",
                group.name
            );
            return Err(Error::new(Code::Quota, message));
        }
        let new = object::numbered(new, old.as_ref());
        self.write(group, &one, &key, before.as_deref(), Some(&new))
            .await?;
        let outcome = match before {
            None => Outcome::Created,
            Some(_) => Outcome::Configured,
        };
        let object = group.catalog.objects.get(&key);
        Ok(AppliedObject {
            outcome,
            object: object.as_ref().map_or(new, shown),
        })
    }

    /// Deletes an object, or marks it for deletion if it has finalizers.
    pub(super) async fn delete(&self, kind: &str, name: &str) -> Result<Value, Error> {
        let key = self.key(kind, name)?;
        let (hosted, _) = self.find_newest(&key).await?.ok_or_else(|| missing(&key))?;
        let group = &hosted.group;
        group.check_leads().map_err(|why| refused(group, why))?;
        let one = hosted.changing_objects.begin().await;
        catch_up(group).await?;
        let before = group.catalog.objects.get(&key).ok_or_else(Error::moving)?;
        if key.kind == GROUPS {
            let refers = |object: &&Arc<Object>| object.key.kind == DATABASES;
            if let Some(database) = group.catalog.objects.all().iter().find(refers) {
                let message = format!(
                    "{} refers to {}; delete it first",
                    title(&database.key),
                    title(&key)
                );
                return Err(Error::new(Code::ObjectConflict, message));
            }
        }
        let object = value(&before);
        if object::finalizers(&object).is_empty() {
            self.write(group, &one, &key, Some(&before), None).await?;
            return Ok(shown(&before));
        }
        if !object::is_deleting(&object) {
            let going = object::deleting(object);
            self.write(group, &one, &key, Some(&before), Some(&going)).await?;
        }
        let left = group.catalog.objects.get(&key);
        Ok(left.as_ref().map_or_else(|| shown(&before), shown))
    }

    /// Replaces `before` with `object`. Fails if the stored object has changed in the meantime.
    async fn write(
        &self,
        group: &Group,
        change: &Change,
        key: &ObjectKey,
        before: Option<&Object>,
        object: Option<&Value>,
    ) -> Result<(), Error> {
        fail::fail_point!("manifests::before_write");
        let set = SetObject {
            kind: key.kind.clone(),
            name: key.name.clone(),
            before: before.map_or(0, |object| object.version),
            object: object.map(|object| object.to_string().into()).unwrap_or_default(),
        };
        match group
            .write_within(Some(change.clone()), Command::SetObject(set))
            .await
        {
            Ok(_) => Ok(()),
            // It has left with its database since it was read.
            Err(group::Error::Refused(Refused::Object)) if group.catalog.objects.get(key).is_none() => {
                Err(Error::moving())
            }
            Err(group::Error::Refused(why @ Refused::Object)) => {
                Err(Error::new(Code::ObjectConflict, format!("{}: {why}", title(key))))
            }
            Err(group::Error::Refused(Refused::Fenced)) => Err(Error::moving()),
            Err(why) => Err(refused(group, why)),
        }
    }

    /// Finds an object in any group, with every change that was acknowledged before. A group without a leader
    /// blocks only the lookup of its own objects, and of objects that do not exist.
    ///
    /// LIMIT: the leaders of two groups may both find no object and both create it. `list` then shows both.
    async fn find_newest(&self, key: &ObjectKey) -> Result<Option<(Arc<Hosted>, Arc<Object>)>, Error> {
        if let Some((hosted, _)) = self.find(key) {
            catch_up(&hosted.group).await?;
            let object = hosted.group.catalog.objects.get(key);
            if let Some(object) = object.filter(|_| !is_frozen(&hosted, key)) {
                return Ok(Some((hosted, object)));
            }
        }
        self.catch_up_all().await?;
        let is_arriving = self.arriving().contains(key);
        match self.find(key) {
            None if is_arriving => Err(Error::moving()),
            found => Ok(found),
        }
    }

    /// The Database objects that one of this node's groups is about to get from another.
    ///
    /// INVARIANT: such an object is never taken for absent. The source may log the end of the move before the
    /// target logs the arrival, and for that moment neither has a copy. Tested by
    /// `an_object_can_be_changed_while_its_database_moves`.
    fn arriving(&self) -> Vec<ObjectKey> {
        let all = self.node.hosted();
        let running = all.iter().flat_map(|hosted| hosted.group.catalog.moves.running());
        let arrivals = running.filter(|record| record.side == Side::Target);
        let objects = arrivals.filter_map(|arrival| {
            let source = self.node.hosted_named(&arrival.peer)?;
            let departure = source.group.catalog.moves.get(arrival.id)?;
            departure.object.as_deref().map(database_key)
        });
        objects.collect()
    }

    /// Catches up with every group. An object can move from a group that comes late in the order to one that
    /// came early, so the groups before the last are asked a second time.
    async fn catch_up_all(&self) -> Result<(), Error> {
        let all = self.node.hosted();
        for hosted in all.iter().chain(all.iter().rev().skip(1)) {
            catch_up(&hosted.group).await?;
        }
        Ok(())
    }

    /// The object in this node's replicas. Of two copies during a move, the target's counts.
    fn find(&self, key: &ObjectKey) -> Option<(Arc<Hosted>, Arc<Object>)> {
        let copies = self.node.hosted().into_iter().filter_map(|hosted| {
            let object = hosted.group.catalog.objects.get(key)?;
            Some((hosted, object))
        });
        copies.min_by_key(|(hosted, _)| is_frozen(hosted, key))
    }

    /// The group in which to store a new object. If there is no such group, validation errors are reported
    /// first.
    async fn group_for(&self, manifest: &Manifest, kind: &Kind) -> Result<Arc<Hosted>, Error> {
        let hosted = self.node.hosted();
        let database = manifest.moved_database().map(database_key);
        let found = match &database {
            Some(key) => self.find_newest(key).await?.map(|(hosted, _)| hosted),
            None if let Some((name, region)) = manifest.for_placer() => {
                // Without a fleet, the same manifest must work on a single server.
                let region = region.filter(|_| self.placement.fleet().is_some());
                if let Some(fleet) = self.placement.fleet().filter(|it| it.name() != manifest.fleet()) {
                    let message = format!("spec.fleet.name: this server is in the fleet {:?}", fleet.name());
                    return Err(invalid(message));
                }
                self.check_is_here(Some(&name), "").await?;
                Some(match self.node.get(name.as_str()) {
                    Ok(_) => self.node.of(name.as_str()),
                    Err(_) => self.placement.group_for(&name, region)?,
                })
            }
            None if [CONFIG_MAPS, ROLLOUTS].contains(&kind.plural.as_str()) => hosted.first().cloned(),
            None => hosted
                .iter()
                .find(|hosted| hosted.group.name.as_str() == manifest.group())
                .cloned(),
        };
        if let Some(found) = found {
            return Ok(found);
        }
        let new = manifest.clone().object(None);
        kind.admit(&new, None).map_err(|why| invalid(why.to_string()))?;
        if let Some(key) = database {
            return Err(invalid(format!(
                "spec.databaseRef: there is no {}; apply it first, or name a database without an object in spec.unmanaged",
                title(&key)
            )));
        }
        self.check_is_here(None, manifest.group()).await?;
        let names: Vec<&str> = hosted.iter().map(|hosted| hosted.group.name.as_str()).collect();
        Err(invalid(format!(
            "there is no group {:?}; create it with `orion group create`, or name one of: {}",
            manifest.group(),
            names.join(", ")
        )))
    }

    /// Each server keeps the manifests of its own groups, so it refuses one for another server of the fleet.
    async fn check_is_here(&self, database: Option<&DatabaseName>, group: &str) -> Result<(), Error> {
        match self.placement.elsewhere(database, group).await? {
            Some(to) => Err(invalid(format!(
                "this manifest is about group \"{}\", which runs on other servers of the fleet; apply it at {}",
                to.group, to.url
            ))),
            None => Ok(()),
        }
    }

    fn kind(&self, name: &str) -> Result<&Kind, Error> {
        let admission = match self.admission.get() {
            Some(admission) => admission,
            None => {
                let made = Admission::new().map_err(broken)?;
                self.admission.get_or_init(|| made)
            }
        };
        let is_kept =
            |kind: &&Kind| [GROUPS, DATABASES, MOVES, ROLLOUTS, CONFIG_MAPS].contains(&kind.plural.as_str());
        admission.kind(name).filter(is_kept).ok_or_else(|| {
            if admission.kind(name).is_some_and(|kind| kind.name == "Fleet") {
                let message = "a Fleet starts servers, so it needs the Kubernetes operator; without it, give each \
                               server the same `fleet.name` in its configuration";
                return Error::new(Code::InvalidRequest, message);
            }
            let message = format!(
                "unknown kind {name:?}; the kinds are {GROUPS}, {DATABASES}, {MOVES}, {ROLLOUTS} and {CONFIG_MAPS}"
            );
            Error::new(Code::NotFound, message)
        })
    }

    fn key(&self, kind: &str, name: &str) -> Result<ObjectKey, Error> {
        Ok(ObjectKey {
            kind: self.kind(kind)?.plural.clone(),
            name: name.to_owned(),
        })
    }
}

fn database_key(name: &str) -> ObjectKey {
    ObjectKey {
        kind: DATABASES.to_owned(),
        name: name.to_owned(),
    }
}

/// Whether the object is leaving this group with its database, so that the group refuses to change it.
fn is_frozen(hosted: &Hosted, key: &ObjectKey) -> bool {
    hosted.group.catalog.moves.freezes(key)
}

/// Whether an object may change from `before` to `after` bytes, when all objects together have `all` bytes.
fn has_capacity(all: u64, before: u64, after: u64) -> bool {
    after <= before || all - before + after <= OBJECT_BYTES_MAX
}

/// Waits until this node has applied every acknowledged change, including those made through other nodes.
async fn catch_up(group: &Arc<Group>) -> Result<(), Error> {
    group.catch_up(false).await.map_err(|why| refused(group, why))
}

/// The object as it is stored.
fn value(object: &Object) -> Value {
    // This module wrote the JSON, so it is valid.
    serde_json::from_slice(&object.json).unwrap_or_default()
}

/// The object as the API returns it, with its resource version.
fn shown(object: &Arc<Object>) -> Value {
    let mut value = value(object);
    value["metadata"]["resourceVersion"] = object.version.to_string().into();
    value
}

fn title(key: &ObjectKey) -> String {
    format!("{}/{}", key.kind, key.name)
}

fn missing(key: &ObjectKey) -> Error {
    Error::new(Code::NotFound, format!("there is no {}", title(key)))
}

/// An internal error: stored objects passed admission, and the definitions are built into this release.
fn broken(error: serde_json::Error) -> Error {
    Error::new(Code::Internal, format!("an object cannot be read: {error}"))
}

fn invalid(why: String) -> Error {
    Error::new(Code::InvalidRequest, why)
}

fn refused(group: &Group, why: group::Error) -> Error {
    let name: &GroupName = &group.name;
    super::admin::error(name, LifecycleError::Group(why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_grow_up_to_the_limit_and_shrink_beyond_it() {
        assert!(has_capacity(OBJECT_BYTES_MAX - 10, 0, 10));
        assert!(!has_capacity(OBJECT_BYTES_MAX - 10, 0, 11));
        assert!(has_capacity(OBJECT_BYTES_MAX - 10, 5, 15));
        assert!(
            !has_capacity(OBJECT_BYTES_MAX - 10, 5, 16),
            "what is there must not grow either"
        );
        assert!(has_capacity(OBJECT_BYTES_MAX + 99, 20, 19));
    }
}
