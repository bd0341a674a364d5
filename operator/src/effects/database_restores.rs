//! Looks up the origin of a Database's restore or branch, polls the job, and asks for the earliest restorable
//! time.

use super::database::{Reconciler, found};
use super::home::allows_other;
use super::locate::shares_store;
use super::moves::serving;
use super::nodes::{ANSWER, LIST_BYTES_MAX};
use super::{Error, Shared, unix_now};
use crate::cache::{ObjectKey, group_ref};
use crate::plan::{
    HISTORY_AGE_MAX, Origin, OriginSeen, RemoteVersion, RestoreOutcome, Seen, names_point, needed_parent,
    needs_origin, origin_id, present_group, recorded_id,
};
use kube::ResourceExt;
use orion_api::admin::{DatabaseState, Job, OperationId, RestoreInPlace, StartRestore};
use orion_api::client::Client;
use orion_api::{DatabaseId, DatabaseName};
use orion_crds::Database;
use orion_crds::database::Phase;
use orion_crds::reference::GroupRef;
use std::time::Instant;

impl Reconciler<'_> {
    /// Recalls the last attempt of a restore, or else looks up its origin.
    pub(super) async fn see_restore(&mut self) -> Result<(), Error> {
        let (shared, database) = (self.shared, self.database);
        if recorded_id(database).is_some() {
            if let Some(parent) = needed_parent(&self.observed) {
                // The other namespace may have withdrawn its consent since the branch was made.
                let source = database.spec.source.as_ref().and_then(|source| source.parent());
                let is_foreign = source.is_some_and(|(_, namespace)| {
                    namespace.is_some_and(|it| Some(it) != database.metadata.namespace.as_deref())
                });
                let named = parent_object(shared, database).await?;
                self.observed.restore.origin =
                    match is_foreign && named.as_ref().and_then(recorded_id) != Some(parent) {
                        true => OriginSeen::Invalid(
                            "the parent's Database no longer admits this namespace".to_owned(),
                        ),
                        false => find_origin(shared, database, parent).await?,
                    };
            }
            return Ok(());
        }
        if let Some(recalled) = shared.kept.restores.recall(database, Instant::now()) {
            self.observed.restore = recalled;
        } else if needs_origin(&self.observed) {
            let parent = parent_object(shared, database).await?;
            self.observed.restore.origin = match origin_id(database, |_| parent) {
                Ok(id) => find_origin(shared, database, id).await?,
                Err(seen) => seen,
            };
        }
        Ok(())
    }

    /// Starts or polls the job.
    pub(super) async fn restore(&mut self, request: &StartRestore) -> Result<(), Error> {
        let Some(node) = &self.node else {
            return Ok(());
        };
        self.shared.writes.next()?;
        let outcome = outcome_of(node.restore(request).await);
        if outcome.is_completed() {
            self.observed.actual = found(node, request.database.name.as_str()).await;
        }
        self.observed.restore.outcome = Some(outcome);
        let attempts = &self.shared.kept.restores;
        attempts.note(self.database, &self.observed.restore, Instant::now());
        Ok(())
    }

    /// Starts or polls a restore in place.
    pub(super) async fn restore_in_place(
        &mut self,
        name: &DatabaseName,
        id: OperationId,
        request: &RestoreInPlace,
    ) -> Result<(), Error> {
        if let Some(node) = &self.node {
            self.shared.writes.next()?;
            self.observed.restore.outcome = Some(outcome_of(node.restore_in_place(name, id, request).await));
        }
        Ok(())
    }

    /// Asks for the earliest restorable time of a Ready database. A failure leaves the status as it is.
    pub(super) async fn see_history(&mut self) {
        let (asked, uid) = (
            &self.shared.kept.histories,
            self.database.uid().unwrap_or_default(),
        );
        let phase = self
            .database
            .status
            .as_ref()
            .and_then(|status| status.serving_phase());
        let is_due = phase == Some(Phase::Ready) && !asked.has(&uid, Instant::now());
        let actual = self
            .actual()
            .filter(|actual| is_due && recorded_id(self.database) == Some(actual.id));
        let Some((actual, node)) = actual.zip(self.node.clone()) else {
            return;
        };
        let earliest_ms = match node.within(ANSWER).history(&actual.name, HISTORY_AGE_MAX).await {
            Ok(history) if history.database_id == actual.id => Seen::Known(history.earliest_ms),
            Ok(_) => Seen::Unknown,
            Err(error) => {
                tracing::debug!(%error, name = %actual.name, "the earliest restorable time is not known");
                Seen::Unknown
            }
        };
        // The archive of a new group may begin at any moment.
        if earliest_ms != Seen::Known(None) {
            asked.note(uid, Instant::now());
        }
        self.observed.earliest_ms = earliest_ms;
    }
}

/// The Database that `spec.source` names, if it exists and admits this one's namespace.
///
/// INVARIANT: no namespace copies a Database of another without its consent. Tested by
/// `a_branch_from_another_namespace_needs_the_consent_of_its_source`.
async fn parent_object(shared: &Shared, database: &Database) -> Result<Option<Database>, Error> {
    let own = database.namespace().unwrap_or_default();
    let Some((name, namespace)) = database.spec.source.as_ref().and_then(|source| source.parent()) else {
        return Ok(None);
    };
    let key = ObjectKey::new(namespace.unwrap_or(&own), name);
    let Some(parent) = shared.caches.databases.get(&key) else {
        return Ok(None);
    };
    let allowed = parent.spec.allowed_namespaces.clone().unwrap_or_default();
    let is_admitted = key.namespace == own || allows_other(shared, &allowed, &own).await?;
    Ok(is_admitted.then(|| Database::clone(&parent)))
}

fn outcome_of(answer: Result<Job, orion_api::client::Error>) -> RestoreOutcome {
    match answer {
        Ok(job) => RestoreOutcome::of_job(job),
        Err(error) => RestoreOutcome::of_error(error.code(), &error.to_string()),
    }
}

/// Asks the groups in the root of `database` for the database with this id, its own group first.
///
/// INVARIANT: for a tenant, only groups in its group's namespace are asked. A tenant can run a group of its
/// own that names the same store, and that group could report any id under the tenant's name. Tested by
/// `a_tenant_cannot_restore_the_database_of_another_namespace`.
async fn find_origin(shared: &Shared, database: &Database, id: DatabaseId) -> Result<OriginSeen, Error> {
    let own = present_group(database);
    let is_tenant = own.namespace != database.metadata.namespace;
    let begun = shared.caches.groups.all(|_, group| group.has_begun());
    let mut groups: Vec<GroupRef> = begun.iter().map(|(key, _)| group_ref(key)).collect();
    groups.retain(|group| {
        shares_store(shared, group, &own) && (!is_tenant || group.namespace == own.namespace)
    });
    groups.sort_by_key(|group| (*group != own, group.namespace != own.namespace));
    let mut silent = None;
    for group in groups {
        let answer = match serving(shared, &group).await? {
            Some(client) => ask(&client, id).await,
            None => Seen::Unknown,
        };
        match answer {
            Seen::Known(Some(origin)) => {
                let remote = origin.remote.filter(|_| group != own);
                return Ok(OriginSeen::Found(Origin { remote, ..origin }));
            }
            Seen::Known(None) => {}
            Seen::Unknown => silent = silent.or(Some(group.name)),
        }
    }
    Ok(match silent {
        // Only the owner knows the newest version, and the name that a tenant needs.
        Some(group) if is_tenant || !names_point(database) || recorded_id(database).is_some() => {
            OriginSeen::Pending(format!(
                "the group {group} may have the database {id}, and does not answer"
            ))
        }
        _ => OriginSeen::Found(Origin {
            id,
            name: None,
            remote: None,
        }),
    })
}

/// The database with this id, if the group owns it or has dropped it.
async fn ask(group: &Client, id: DatabaseId) -> Seen<Option<Origin>> {
    let all = match group.clone().taking(LIST_BYTES_MAX).all_databases(true).await {
        Ok(all) => all,
        Err(error) => {
            tracing::info!(%error, "the databases of a group could not be listed for a restore");
            return Seen::Unknown;
        }
    };
    let Some(listed) = all
        .into_iter()
        .find(|it| it.id == id && it.state != DatabaseState::Released)
    else {
        return Seen::Known(None);
    };
    let asked_at_ms = unix_now().unsigned_abs() * 1000;
    let remote = match listed.state {
        DatabaseState::Dropped => None,
        _ => match found(group, listed.name.as_str()).await {
            Seen::Known(Some(actual)) if actual.id == id && actual.state != DatabaseState::Released => {
                Some(RemoteVersion {
                    version: actual.version,
                    asked_at_ms,
                })
            }
            _ => return Seen::Unknown,
        },
    };
    Seen::Known(Some(Origin {
        id,
        name: Some(listed.name),
        remote,
    }))
}
