//! One reconcile of a PlacementMove: observes the database and the source's record, carries out the action of
//! [`plan_move`], and writes the status.

use super::database::found;
use super::home::admits_namespace;
use super::moves::{Move, client_of, see_target, serving};
use super::objects::only;
use super::{Error, Shared, locate, now, promotion, status};
use crate::cache::{ObjectKey, Target, key_of_group};
use crate::metrics;
use crate::plan::{
    MoveAction, MoveObserved, Obstacle, Seen, SubjectSeen, TargetSeen, is_finished, move_notices,
    operation_of, plan_move, present_group, qualified, target_of,
};
use kube::{Api, Resource, ResourceExt};
use orion_api::Kind;
use orion_api::client::Client;
use orion_crds::placement_move::{Phase, Type, Unmanaged, reason};
use orion_crds::reference::GroupRef;
use orion_crds::{Database, PlacementMove, PlacementMoveStatus};
use std::sync::Arc;
use std::time::Duration;

/// Reconciles a PlacementMove. Returns when to do so again at the latest.
pub async fn reconcile_move(shared: &Shared, object: &PlacementMove) -> Result<Duration, Error> {
    let api: Api<PlacementMove> =
        Api::namespaced(shared.client.clone(), &object.namespace().unwrap_or_default());
    let mut pass = Pass::observe(shared, object).await?;
    let now = now();
    if let Some(action) = plan_move(&pass.observed, &now).action {
        shared.metrics.acts(metrics::Kind::Move, action.name());
        pass.carry_out(&api, action).await?;
    }
    let step = plan_move(&pass.observed, &now);
    if step.action == Some(MoveAction::Expire) {
        return Ok(step.again);
    }
    let before = object.status.as_ref();
    if let Some(written) = status::write(&api, &shared.writes, object, before, &step.status).await? {
        let nothing = PlacementMoveStatus::default();
        let notices = move_notices(before.unwrap_or(&nothing), &step.status);
        shared.events.publish(&object.object_ref(&()), notices);
        shared.caches.wrote_move(written);
        if step.status.started_at.is_some() {
            wake_database(shared, object, &step.status).await;
        }
    }
    Ok(step.again)
}

/// Makes the Database object follow at once, and not only after the source's next list.
async fn wake_database(shared: &Shared, object: &PlacementMove, status: &PlacementMoveStatus) {
    if let (Some(source), Some(name)) = (&status.source, &status.database) {
        shared
            .kept
            .catalogs
            .forget_database(&key_of_group(source), name)
            .await;
    }
    if let Some((key, _)) = object_with(shared, status.database_id.as_deref()) {
        // The source of a promotion in another root may still answer with its own copy.
        if object.spec.type_ == Type::Promote && status.phase == Some(Phase::Completed) {
            locate::expect_at(shared, key.clone(), target_of(object));
        }
        (shared.wake)(Target::Database(key));
    }
}

/// The Database object that has recorded this id.
pub(super) fn object_with(shared: &Shared, id: Option<&str>) -> Option<(ObjectKey, Arc<Database>)> {
    let id = id?;
    let has_id = |database: &Database| {
        let status = database.status.as_ref();
        status.is_some_and(|status| status.database_id.as_deref() == Some(id))
    };
    shared.caches.databases.all(|_, database| has_id(database)).pop()
}

/// Whether the move has completed, and the Database object still has the epoch from before it.
fn is_awaited(shared: &Shared, object: &PlacementMove) -> bool {
    let status = object.status.as_ref();
    let completed =
        status.filter(|status| status.phase == Some(Phase::Completed) && status.started_at.is_some());
    completed.is_some_and(|completed| {
        let database = object_with(shared, completed.database_id.as_deref());
        database.is_some_and(|(_, database)| {
            database
                .status
                .as_ref()
                .is_some_and(|status| status.epoch <= completed.source_epoch)
        })
    })
}

/// Where to ask for the database.
pub(super) struct Address {
    pub(super) group: GroupRef,
    /// None for a database without an object, which the spec names by id.
    pub(super) name: Option<String>,
    pub(super) id: String,
}

struct Pass<'a> {
    shared: &'a Shared,
    observed: MoveObserved,
    /// A node of the group that was asked for the database.
    source: Option<Client>,
}

impl<'a> Pass<'a> {
    async fn observe(shared: &'a Shared, object: &PlacementMove) -> Result<Pass<'a>, Error> {
        let mut pass = Pass {
            shared,
            observed: MoveObserved {
                object: object.clone(),
                subject: missing("the move has finished".to_owned()),
                target: TargetSeen::Missing,
                operation: Seen::Known(None),
                promotion: None,
                refusal: None,
                repaired: None,
                is_awaited: is_awaited(shared, object),
            },
            source: None,
        };
        if is_finished(object) {
            return Ok(pass);
        }
        let address = match pass.bound_address() {
            Some(address) => address,
            None => match pass.address().await? {
                Ok(address) => address,
                Err(obstacle) => {
                    pass.observed.subject = SubjectSeen::Unavailable(obstacle);
                    return Ok(pass);
                }
            },
        };
        let is_promotion = object.spec.type_ == Type::Promote;
        pass.source = match is_promotion {
            true => serving(shared, &address.group).await?,
            false => client_of(shared, &address.group).await?,
        };
        if pass.bound_address().is_some() {
            pass.see_operation().await;
        }
        if pass.observed.operation == Seen::Known(None) {
            pass.observed.subject = pass.see_subject(&address).await;
        }
        if pass.observed.operation == Seen::Known(None) || is_promotion {
            // The namespace that uses the database counts, also if the move names the database by its id.
            let user = object_with(shared, Some(&address.id)).map(|(key, _)| key.namespace);
            for namespace in object.namespace().into_iter().chain(user) {
                pass.observed.target = see_target(shared, &target_of(object), &namespace).await?;
                if pass.observed.target != TargetSeen::Open {
                    break;
                }
            }
        }
        if is_promotion {
            promotion::observe(shared, &address, &mut pass.observed).await?;
        }
        Ok(pass)
    }

    /// The source that the status names, as long as that group exists.
    fn bound_address(&self) -> Option<Address> {
        let status = self.observed.object.status.as_ref()?;
        let group = status.source.clone()?;
        self.shared.caches.groups.get(&key_of_group(&group))?;
        Some(Address {
            group,
            name: status.database.clone(),
            id: status.database_id.clone()?,
        })
    }

    /// Where the spec, or the Database object that it names, says that the database is.
    async fn address(&self) -> Result<Result<Address, Obstacle>, Error> {
        let object = &self.observed.object;
        let namespace = object.namespace().unwrap_or_default();
        let address = match (&object.spec.database_ref, &object.spec.unmanaged) {
            (Some(database), _) => address_of(self.shared, &ObjectKey::new(&namespace, &database.name)),
            (None, Some(Unmanaged { group, database_id })) => {
                let group = GroupRef {
                    name: group.clone(),
                    namespace: None,
                };
                Ok(Address {
                    group: qualified(&group, Some(&namespace)),
                    name: None,
                    id: database_id.to_lowercase(),
                })
            }
            (None, None) => Err(Obstacle::lasting(
                reason::DATABASE_MISSING,
                "the spec names no database",
            )),
        };
        let Ok(Address { group, .. }) = &address else {
            return Ok(address);
        };
        let Some(source) = self.shared.caches.groups.get(&key_of_group(group)) else {
            return Ok(Err(Obstacle::passing(
                reason::GROUP_MISSING,
                format!("group {} does not exist", group.name),
            )));
        };
        if !admits_namespace(self.shared, &source, &namespace).await? {
            let message = format!(
                "allowedNamespaces of {} does not admit this namespace",
                group.name
            );
            return Ok(Err(Obstacle::passing(reason::NAMESPACE_REFUSED, message)));
        }
        Ok(address)
    }

    async fn see_operation(&mut self) {
        let Some((name, id)) = operation_of(&self.observed.object) else {
            return;
        };
        let Some(source) = &self.source else {
            self.observed.operation = Seen::Unknown;
            return;
        };
        self.observed.operation = match source.get_operation(&name, id).await {
            Ok(record) => Seen::Known(Some(record)),
            Err(error) if error.kind() == Kind::NotFound => Seen::Known(None),
            Err(error) => {
                tracing::info!(%error, operation = %id, "the record of a move could not be read");
                Seen::Unknown
            }
        };
    }

    async fn see_subject(&self, Address { group, name, id }: &Address) -> SubjectSeen {
        let unanswered = || SubjectSeen::Unavailable(Obstacle::unanswered(&group.name));
        let absent = || {
            missing(format!(
                "the group {} has no database with the id {id}",
                group.name
            ))
        };
        let Some(source) = &self.source else {
            return unanswered();
        };
        let name = match name {
            Some(name) => name.clone(),
            None => {
                let Some(catalog) = self.shared.kept.catalogs.get(&key_of_group(group), source).await else {
                    return unanswered();
                };
                match catalog.all().iter().find(|actual| actual.id.to_string() == *id) {
                    Some(actual) => actual.name.to_string(),
                    None => return absent(),
                }
            }
        };
        match found(source, &name).await {
            Seen::Known(Some(actual)) if actual.id.to_string() == *id => {
                SubjectSeen::Found(group.clone(), Box::new(actual))
            }
            Seen::Known(_) => absent(),
            Seen::Unknown => unanswered(),
        }
    }

    async fn carry_out(&mut self, api: &Api<PlacementMove>, action: MoveAction) -> Result<(), Error> {
        let (shared, observed) = (self.shared, &mut self.observed);
        let target = target_of(&observed.object);
        let the_move = |name, operation| Move {
            shared,
            name,
            operation,
        };
        match (&action, &self.source) {
            (MoveAction::Start(name, id, request), Some(source))
                if let SubjectSeen::Found(group, _) = &observed.subject =>
            {
                match the_move(name, *id)
                    .start((source, group), &target, request.clone())
                    .await?
                {
                    Ok(record) => observed.operation = Seen::Known(Some(record)),
                    Err(obstacle) => observed.refusal = Some(obstacle),
                }
            }
            (MoveAction::Promote(name, id, request), _) => {
                promotion::start(the_move(name, *id), request.clone(), observed).await?;
            }
            (MoveAction::Cancel(name, id), Some(source)) => {
                if let Some(record) = the_move(name, *id).cancel(source, "spec.cancel is true").await? {
                    observed.operation = Seen::Known(Some(record));
                }
            }
            (MoveAction::Repair(name, id, request), Some(source)) => {
                shared.writes.next()?;
                observed.repaired = Some(match source.repair_operation(name, *id, request).await {
                    Err(error) if error.kind() == Kind::Conflict => Err(error.to_string()),
                    answer => Ok(answer.map(drop)?),
                });
            }
            (MoveAction::Withdraw(name, id), _) => the_move(name, *id).withdraw(&target).await?,
            (MoveAction::Expire, _) => {
                shared.writes.next()?;
                let object = &observed.object;
                match api
                    .delete(&object.name_any(), &only(&object.uid().unwrap_or_default()))
                    .await
                {
                    Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                    answer => drop(answer?),
                }
            }
            // These actions are planned only from an answer of the source.
            (MoveAction::Start(..) | MoveAction::Cancel(..) | MoveAction::Repair(..), _) => {}
        }
        Ok(())
    }
}

/// Where a Database object says that its database is.
fn address_of(shared: &Shared, key: &ObjectKey) -> Result<Address, Obstacle> {
    let not_found = |message| Obstacle::passing(reason::DATABASE_MISSING, message);
    let database = shared.caches.databases.get(key);
    let database = database.ok_or_else(|| not_found(format!("Database {} does not exist", key.name)))?;
    if database.metadata.deletion_timestamp.is_some() {
        return Err(not_found(format!("the Database {} is being deleted", key.name)));
    }
    let status = database.status.clone().unwrap_or_default();
    let id = status.database_id;
    Ok(Address {
        group: present_group(&database),
        name: status.database_name,
        id: id.ok_or_else(|| not_found(format!("the Database {} has not been created yet", key.name)))?,
    })
}

fn missing(message: String) -> SubjectSeen {
    SubjectSeen::Unavailable(Obstacle::passing(reason::DATABASE_MISSING, message))
}
