//! Observes, declares and removes the standbys of a Database, and renders their Services for reads.

use super::database::Reconciler;
use super::failover::{check_for, format_pending, standbys_of};
use super::moves::serving;
use super::nodes::ANSWER;
use super::{Error, secrets};
use crate::cache::{Target, home_of, key_of_group};
use crate::plan::{Obstacle, StandbyAction, StandbySeen, name_in_group, present_group, standby_groups};
use crate::render::{Home, read_service, read_service_name};
use kube::ResourceExt;
use orion_api::admin::{Standby, StandbyList};
use orion_api::client::Error as NodeError;
use orion_api::{Code, DatabaseId, Kind};
use orion_crds::condition::{Status, find};
use orion_crds::database::{DatabaseStatus, condition};
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use serde_json::Value;
use std::time::Duration;

/// When a Database is reconciled again while one of its declared standbys is not fresh.
const AGAIN_NOT_FRESH: Duration = Duration::from_secs(10);

/// The same while one of its group's standby groups does not answer, which may affect thousands of Databases.
const AGAIN_UNANSWERED: Duration = Duration::from_secs(60);

/// A standby group that answers reads of the database.
pub(super) struct Reader {
    group: GroupRef,
    /// The group's CA certificate, if it uses HTTPS.
    authority: Option<String>,
    /// The name of the Service that leads to it.
    pub(super) service: Option<String>,
}

/// When the standbys need the next reconcile. Other changes are announced by the standby group's reconcile.
pub(super) fn again(status: &DatabaseStatus) -> Option<Duration> {
    let unready =
        find(&status.conditions, condition::STANDBYS_FRESH).filter(|it| it.status != Status::True)?;
    match status.standbys.iter().any(|standby| standby.declared) {
        true => Some(AGAIN_NOT_FRESH),
        false => (unready.reason == reason::GROUP_NOT_READY).then_some(AGAIN_UNANSWERED),
    }
}

impl Reconciler<'_> {
    /// Determines the standby groups from the objects alone.
    pub(super) async fn locate_standbys(&mut self) -> Result<(), Error> {
        let (shared, database) = (self.shared, self.database);
        let inherited = self.group.as_deref().map(standbys_of).unwrap_or_default();
        for group in standby_groups(database, &inherited) {
            let checked = check_for(shared, &present_group(database), &group, database.namespace()).await?;
            let seen = StandbySeen {
                is_inherited: inherited.contains(&group),
                found: checked.map(|()| None),
                read_endpoint: None,
                group,
            };
            let has_reads = seen.found.is_ok() && seen.wanted_reads(database) == Some(true);
            if let Some(object) = shared
                .caches
                .groups
                .get(&key_of_group(&seen.group))
                .filter(|_| has_reads)
            {
                self.readers.push(Reader {
                    group: seen.group.clone(),
                    authority: secrets::transport(shared, &object)
                        .await?
                        .authority()
                        .map(str::to_owned),
                    service: read_service_name(database, &seen.group.name),
                });
            }
            self.observed.standbys.push(seen);
        }
        Ok(())
    }

    /// Asks each standby group for its standby.
    pub(super) async fn ask_standbys(&mut self) -> Result<(), Error> {
        let Some((name, id)) = self.actual().map(|actual| (actual.name.clone(), actual.id)) else {
            return Ok(());
        };
        let present = present_group(self.database);
        for seen in &mut self.observed.standbys {
            if seen.found.is_err() || seen.group == present {
                continue;
            }
            seen.found = match serving(self.shared, &seen.group).await? {
                None => Err(Obstacle::unanswered(&seen.group.name)),
                Some(client) => match client.within(ANSWER).list_standbys(&name).await {
                    Ok(list) => Ok(standby_in(list, &seen.group, id)),
                    Err(error) if error.code() == Some(Code::DatabaseNotFound) => Ok(None),
                    Err(error) => Err(obstacle_of(&seen.group, &error)),
                },
            };
        }
        Ok(())
    }

    pub(super) async fn change_standby(
        &mut self,
        group: &GroupRef,
        action: StandbyAction,
    ) -> Result<(), Error> {
        let client = serving(self.shared, group).await?;
        let (Some(client), Ok(target), Some(actual)) = (client, group.name.parse(), self.actual()) else {
            return Ok(());
        };
        self.shared.writes.next()?;
        let answer = match &action {
            StandbyAction::Declare(name, request) => {
                client.declare_standby(name, &target, request).await.map(Some)
            }
            StandbyAction::Remove(name) => {
                let remaining = client.remove_standby(name, &target).await;
                remaining.map(|list| standby_in(list, group, actual.id))
            }
        };
        if let Some(seen) = self
            .observed
            .standbys
            .iter_mut()
            .find(|seen| seen.group == *group)
        {
            seen.found = answer.map_err(|error| obstacle_of(group, &error));
            // The source may have to start its heartbeats. After a failure that would wake this Database
            // again.
            if seen.found.is_ok() {
                (self.shared.wake)(Target::Group(home_of(self.database)));
            }
        }
        Ok(())
    }

    fn reader_home<'r>(&'r self, reader: &'r Reader) -> Home<'r> {
        Home {
            group: &reader.group.name,
            namespace: reader.group.namespace.as_deref().unwrap_or_default(),
            domain: &self.shared.domain,
            authority: reader.authority.as_deref(),
            own_service: reader.service.as_deref().filter(|name| self.owns_service(name)),
        }
    }

    /// The Services for reads, as they are to be.
    pub(super) fn read_services(&self) -> Vec<Value> {
        let readers = self.readers.iter();
        readers
            .filter_map(|reader| read_service(self.database, self.reader_home(reader)))
            .collect()
    }

    /// Adds the URLs for reads. They name a Service only once it exists.
    pub(super) fn note_read_endpoints(&mut self) {
        let name = name_in_group(self.database);
        for reader in &self.readers {
            let endpoint = self.reader_home(reader).endpoint(self.database, &name);
            if let Some(seen) = self
                .observed
                .standbys
                .iter_mut()
                .find(|seen| seen.group == reader.group)
            {
                seen.read_endpoint = Some(endpoint);
            }
        }
    }
}

fn standby_in(list: StandbyList, group: &GroupRef, id: DatabaseId) -> Option<Standby> {
    let mut standbys = list.standbys.into_iter();
    standbys.find(|standby| standby.database_id == id && standby.target_group.as_str() == group.name)
}

/// Errors that pass get a fixed message, because every change of a status causes another reconcile.
fn obstacle_of(group: &GroupRef, error: &NodeError) -> Obstacle {
    match (error.code(), error.kind()) {
        (Some(Code::NotFound | Code::FormatPending), _) => format_pending(&group.name),
        (_, Kind::Conflict | Kind::Invalid | Kind::Forbidden | Kind::Quota | Kind::NotFound) => {
            Obstacle::passing(
                reason::REFUSED,
                format!("{} refuses the standby: {error}", group.name),
            )
        }
        _ => {
            tracing::info!(%error, group = group.name, "a request about a standby failed");
            Obstacle::unanswered(&group.name)
        }
    }
}
