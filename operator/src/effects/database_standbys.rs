//! Observes, declares and removes the standbys of a Database, and renders their Services for reads.

use super::database::Reconciler;
use super::failover::{check_for, format_pending, standbys_of};
use super::locate::shares_store;
use super::moves::{check_name, copy_options, serving};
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
use std::time::{Duration, Instant};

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
        let remote = self.group.as_deref().and_then(super::pair::remote_standby);
        let mut inherited = self.group.as_deref().map(standbys_of).unwrap_or_default();
        inherited.extend(remote.clone());
        let (present, declared) = (present_group(database), standby_groups(database, &[]));
        for group in standby_groups(database, &inherited) {
            let is_other_root = !shares_store(shared, &present, &group);
            let checked = match is_other_root && !declared.contains(&group) && remote.as_ref() != Some(&group)
            {
                true => Err(Obstacle::other_root(&group.name)),
                false => check_for(shared, &present, &group, database.namespace()).await?,
            };
            let checked = checked.and_then(|()| match name_in_group(database).parse() {
                Ok(name) => check_name(shared, &name, (&present, &group)),
                Err(_) => Ok(()),
            });
            let seen = StandbySeen {
                is_inherited: inherited.contains(&group),
                is_other_root,
                found: checked.map(|()| None),
                read_endpoint: None,
                group,
            };
            let has_reads = seen.found.is_ok() && !is_other_root && seen.wanted_reads(database) == Some(true);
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
            // Two stores at different endpoints may have the same URL.
            seen.is_other_root |= matches!(&seen.found, Ok(Some(standby)) if standby.copies);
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
        let seen = self.observed.standbys.iter().find(|seen| seen.group == *group);
        let Some((source, seen)) = self.node.as_ref().zip(seen) else {
            return Ok(());
        };
        let answer = match &action {
            StandbyAction::Declare(name, request) => {
                // Each declaration costs a refresh and a log entry.
                let (declared, key) = (&self.shared.kept.declared, format!("{} {target}", actual.id));
                if seen.is_cut_off(self.database) {
                    if declared.has(&key, Instant::now()) {
                        return Ok(());
                    }
                    declared.note(key, Instant::now());
                }
                let copy = copy_options(self.shared, &present_group(self.database)).await?;
                self.shared.writes.next()?;
                source
                    .declare_standby_at(&client, (name, &target), request, &copy)
                    .await
                    .map(Some)
            }
            StandbyAction::Remove(name) => {
                self.shared.writes.next()?;
                // CRASH: the grant goes first, because only the standby causes another attempt.
                let revoked = match seen.is_other_root {
                    true => source.revoke_grant(name, &target).await,
                    false => Ok(()),
                };
                let remaining = match revoked {
                    Ok(()) => client.remove_standby(name, &target).await,
                    Err(error) => Err(error),
                };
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
            protocols: None,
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
