//! Handles a request to promote a database. From a living source that is a move. From a dead one it is a
//! [takeover](super::takeover) of the whole group.

use super::checks::check_capacity;
use super::heartbeat::HEARTBEAT;
use super::probe::node_at;
use super::standby::{FOLLOWER_WAIT, mirror_named, owner_of};
use super::{ClientTransport, Error, HANDOVER_TIMEOUT_MS, Placement, endpoint, failed, takeover};
use futures::future::BoxFuture;
use orion_api::admin::{
    Arrival, MovePhase, Operation, OperationId, OperationStatus, PhaseChange, Promotion, RefusalReason,
    StartMove, StartPromotion,
};
use orion_api::client::Client;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_engine::database::Databases;
use orion_engine::node::Hosted;
use orion_engine::standby::{Archive, Follower};
use orion_group::archive::End;
use orion_group::group::Catalog;
use orion_group::group::standby::{Check, Profile, TakeoverRecord};
use orion_storage::owner::{Handover, Owner};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::timeout;

/// A source counts as dead for a manual promotion when its archive has been silent for this long.
pub(super) const DEAD_AFTER: Duration = HEARTBEAT.saturating_add(Duration::from_secs(2));

/// How long a source without heartbeats has to show that it is ready.
const PROBE: Duration = Duration::from_millis(900);

/// How many other databases a refusal names.
const NAMES_SHOWN: usize = 5;

/// One reason why a group should not take over.
#[derive(Debug)]
pub(super) struct Obstacle {
    message: String,
    /// Whether an administrator may override it.
    is_forcible: bool,
    /// Whether overriding it may lose writes that a database's durability covers.
    loses_writes: bool,
}

impl Obstacle {
    pub(super) fn forcible(message: String) -> Obstacle {
        Obstacle {
            message,
            is_forcible: true,
            loses_writes: false,
        }
    }

    pub(super) fn absolute(message: String) -> Obstacle {
        Obstacle {
            is_forcible: false,
            ..Obstacle::forcible(message)
        }
    }

    /// Another place has acknowledged writes that the target may lack.
    pub(super) fn better_copy(message: String) -> Obstacle {
        Obstacle {
            loses_writes: true,
            ..Obstacle::forcible(message)
        }
    }

    /// Fails if any of the obstacles to the promotion of a database remains. Returns which covered writes the
    /// promotion may lose.
    pub(super) fn refuse(
        obstacles: Vec<Obstacle>,
        name: &DatabaseName,
        force: bool,
    ) -> Result<Option<String>, Error> {
        let is_overridden = |obstacle: &Obstacle| force && obstacle.is_forcible;
        let (mut overridden, obstacles): (Vec<_>, Vec<_>) = obstacles.into_iter().partition(is_overridden);
        overridden.retain(|obstacle| obstacle.loses_writes);
        let advice = match obstacles.iter().all(|obstacle| obstacle.is_forcible) {
            _ if obstacles.is_empty() => {
                return Ok(Some(Obstacle::join(&overridden)).filter(|it| !it.is_empty()));
            }
            true => "; force the promotion to accept this",
            false => "",
        };
        Err(refused(name, &format!("{}{advice}", Obstacle::join(&obstacles))))
    }

    pub(super) fn join(all: &[Obstacle]) -> String {
        let messages: Vec<&str> = all.iter().map(|obstacle| obstacle.message.as_str()).collect();
        messages.join("; ")
    }
}

/// The damage that the daily check has recorded in the standby's `catalog`, of the databases that `name_of`
/// knows.
///
/// INVARIANT: only a forced promotion takes a copy that is known to be damaged. Tested by
/// `a_standby_that_failed_its_check_is_promoted_only_by_force`.
pub(super) fn damage(
    catalog: &Catalog,
    name_of: impl Fn(DatabaseId) -> Option<DatabaseName>,
) -> Option<Obstacle> {
    let checks = catalog.settings::<Check>().into_iter();
    let mut damaged = checks.filter_map(|check| Some((check.damage?, name_of(check.database)?)));
    let (what, name) = damaged.next()?;
    let more = match damaged.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(Obstacle::forcible(format!(
        "the standby of database \"{name}\"{more} is damaged: {what}"
    )))
}

/// What the archive says about its writer.
enum Verdict {
    Alive(Archive),
    Dead(Archive),
    Unreadable(String),
}

impl Placement {
    /// Starts a promotion, or returns it if it was started before.
    pub fn promote<'a>(
        &'a self,
        name: &'a DatabaseName,
        id: OperationId,
        request: &'a StartPromotion,
    ) -> BoxFuture<'a, Result<Operation, Error>> {
        Box::pin(async move {
            if let Some(started) = self.operation(name, id) {
                return Ok(started);
            }
            let target = self.hosted(&request.target_group)?;
            super::pair::await_own_copies(&target).await;
            let copy = target.group.catalog.followed_named(name.as_str());
            if let Some(copy) = copy.filter(|it| request.database_id.is_none_or(|id| id == it.id)) {
                return self.promote_followed(&target, (&copy, id), request).await;
            }
            super::pair::check_has_copy(&target, name)?;
            if let Some(mirror) = mirror_named(&target, name, request.database_id) {
                return self.promote_mirror(&target, (mirror, id), request).await;
            }
            let owner = owner_of(&target, name, request.database_id).await?;
            if owner.group == target.group.name {
                let message = format!("it is in group \"{}\" already", owner.group);
                return Err(refused(name, &message));
            }
            let local = self.node.groups.get(&owner.group);
            if let Some(source) = &local
                && Databases::catch_up_with(source).await.is_ok()
            {
                let start = StartMove {
                    database_id: Some(owner.database),
                    ..StartMove::to(request.target_group.clone())
                };
                return self.start(name, id, &start).await;
            }
            target.group.check_leads().map_err(|why| failed(&target, why))?;
            let again = |why: &str| {
                let message = format!("group \"{}\" {why}; repeat the request", owner.group);
                Error::new(Code::Unavailable, message)
            };
            if takeover::running(&target)
                .iter()
                .any(|record| record.takeover.source_group == owner.group)
            {
                return Err(again("is being taken over"));
            }
            let follower = self.node.follow(&owner.group);
            match timeout(FOLLOWER_WAIT, judge(&follower)).await {
                Err(_) => Err(again("is still being examined")),
                Ok(Verdict::Unreadable(why)) => Err(again(&format!("cannot be examined: {why}"))),
                Ok(Verdict::Alive(_)) if local.is_some() => {
                    Err(again("is alive, but has no leader at the moment"))
                }
                Ok(Verdict::Alive(archive)) => {
                    self.request_handover(&target, (name, id), &owner, &archive, request)
                        .await
                }
                Ok(Verdict::Dead(archive)) => {
                    if let Some(url) = ready_at(&archive).await {
                        return Err(not_listening(name, &owner.group, &target.group.name, &url));
                    }
                    let may_lose = self.check_promotion(&target, name, &owner, &archive, request)?;
                    let mut record = TakeoverRecord {
                        force: request.force,
                        requested: Some((name.clone(), owner.database, owner.epoch)),
                        ..takeover::new_record(id, &owner.group, &archive)
                    };
                    record.takeover.may_lose = may_lose;
                    if !self.record_takeover(&target, &record).await? {
                        return Err(again("is being taken over"));
                    }
                    self.operation(name, id).ok_or_else(Error::moving)
                }
            }
        })
    }

    /// Records a move at the target, and asks the source's leader to start it.
    async fn request_handover(
        &self,
        target: &Hosted,
        (name, id): (&DatabaseName, OperationId),
        owner: &Owner,
        archive: &Archive,
        request: &StartPromotion,
    ) -> Result<Operation, Error> {
        let source = &owner.group;
        let profile = archive.catalog.profile().unwrap_or_default();
        if !profile.heartbeats {
            let url = profile.url.filter(|url| !is_wildcard(url));
            let url = url.as_deref().unwrap_or("<the source's URL>");
            return Err(not_listening(name, source, &request.target_group, url));
        }
        let url = self.url_for_forwarding(name, source, request)?;
        let arrival = Arrival {
            database_id: owner.database,
            database: name.clone(),
            source_group: source.clone(),
            source_epoch: owner.epoch,
            requires_tokens: profile.requires_tokens,
            uses_tls: profile.uses_tls,
            encrypted: archive.catalog.is_encrypted(),
            timeout_ms: HANDOVER_TIMEOUT_MS,
            source: None,
        };
        let operation = self.expect(&request.target_group, id, &arrival).await?;
        let handover = Handover {
            operation: id,
            database: owner.database,
            epoch: owner.epoch,
            target: request.target_group.clone(),
            url,
            ca: request.target_ca.clone(),
        };
        if let Err(why) = target.chains.request_handover(source, &handover).await {
            let reason = "the request did not reach the object store".to_owned();
            // If this fails too, the move ends at its timeout.
            let _ = self.cancel(name, id, Some(reason)).await;
            return Err(failed(target, why));
        }
        Ok(operation)
    }

    /// The URL to which a living source forwards its clients after the promotion.
    pub(super) fn url_for_forwarding(
        &self,
        name: &DatabaseName,
        source: &GroupName,
        request: &StartPromotion,
    ) -> Result<String, Error> {
        let url = request.target_url.clone().unwrap_or_else(|| self.url.clone());
        if is_wildcard(&url) {
            let message = format!(
                "group \"{source}\" is alive and would forward its clients to {url}; set this server's \
                 `public_url`, or send the command to the source and name this server with --target-url"
            );
            return Err(refused(name, &message));
        }
        endpoint(&StartMove {
            target_url: Some(url.clone()),
            target_ca: request.target_ca.clone(),
            ..StartMove::to(request.target_group.clone())
        })?;
        Ok(url)
    }

    fn check_promotion(
        &self,
        target: &Hosted,
        name: &DatabaseName,
        owner: &Owner,
        archive: &Archive,
        request: &StartPromotion,
    ) -> Result<Option<String>, Error> {
        let (source, catalog) = (&owner.group, &archive.catalog);
        let is_arriving = || {
            catalog
                .moves
                .running()
                .iter()
                .any(|it| it.database == owner.database)
        };
        let is_archived = catalog
            .get(owner.database)
            .is_some_and(|known| known.holds_name())
            || is_arriving();
        // A forced takeover may find the database beyond a gap.
        if !is_archived && (archive.end.defect().is_none() || !request.force) {
            let why = archive.end.defect().map_or_else(
                || "the group was lost before it archived the database".to_owned(),
                |defect| format!("{defect}; a forced promotion takes what is intact after that"),
            );
            return Err(refused(
                name,
                &format!("it is not in the log archive of group \"{source}\": {why}"),
            ));
        }
        let mut obstacles = self.obstacles(target, source, archive);
        let limit_ms = request
            .max_staleness_ms
            .or(archive.placement().failover.max_staleness_ms);
        obstacles.extend(
            limit_ms
                .and_then(|limit_ms| archive.excess(limit_ms))
                .map(Obstacle::forcible),
        );
        let mut others = catalog.all();
        others.retain(|other| other.holds_name() && other.id != owner.database);
        if !others.is_empty() {
            let names: Vec<&str> = others
                .iter()
                .take(NAMES_SHOWN)
                .map(|it| it.name.as_str())
                .collect();
            let more = if others.len() > NAMES_SHOWN { ", …" } else { "" };
            obstacles.push(Obstacle::forcible(format!(
                "group \"{source}\" is silent, so all of its databases would be taken, including {} more ({}{more})",
                others.len(),
                names.join(", ")
            )));
        }
        Obstacle::refuse(obstacles, name, request.force)
    }

    /// Why `target` should not take the databases of `source`, in a manual or an automatic promotion.
    pub(super) fn obstacles(&self, target: &Hosted, source: &GroupName, archive: &Archive) -> Vec<Obstacle> {
        if !crate::failover::has_anything_to_take(archive) {
            return Vec::new();
        }
        let defect = archive.end.defect();
        let missing = archive.catalog.missing_from_archive(defect.as_deref());
        let mut obstacles = Vec::from_iter(missing.map(Obstacle::better_copy));
        obstacles.extend(defect.map(Obstacle::forcible));
        let served = |id| Some(archive.catalog.get(id).filter(|it| it.holds_name())?.name.clone());
        obstacles.extend(damage(&target.group.catalog, served));
        let catalog = &archive.catalog;
        if let Some(standby) = catalog
            .remote_standby()
            .filter(|_| catalog.witnessed().is_some() || catalog.replaced_by().is_some())
        {
            obstacles.push(Obstacle::absolute(format!(
                "group \"{source}\" fails over to group \"{}\" in another root",
                standby.group
            )));
        }
        obstacles.extend(self.lack_of_room(target, catalog.served() + catalog.moves.arrivals()));
        obstacles.extend(self.differences(
            target,
            source,
            catalog.is_encrypted(),
            catalog.profile().as_ref(),
        ));
        obstacles
    }

    /// Why `target` should not take this many more databases.
    pub(super) fn lack_of_room(&self, target: &Hosted, arriving: usize) -> Vec<Obstacle> {
        let (name, mut obstacles) = (&target.group.name, Vec::new());
        for refusal in check_capacity(target)
            .into_iter()
            .filter(|it| it.reason != RefusalReason::NoRoom)
        {
            obstacles.push(Obstacle {
                is_forcible: refusal.reason == RefusalReason::NotSchedulable,
                ..Obstacle::forcible(refusal.message)
            });
        }
        let limit = target.databases_max.load(Ordering::Relaxed);
        if target.group.catalog.served() + arriving > limit {
            let message = format!(
                "group \"{name}\" has no room for {arriving} more databases within its `limits.databases` of {limit}"
            );
            obstacles.push(Obstacle::forcible(message));
        }
        obstacles
    }

    /// How `target` would protect the databases of `source` differently.
    pub(super) fn differences(
        &self,
        target: &Hosted,
        source: &GroupName,
        is_encrypted: bool,
        profile: Option<&Profile>,
    ) -> Vec<Obstacle> {
        let (name, mut obstacles) = (&target.group.name, Vec::new());
        if is_encrypted && !target.group.catalog.is_encrypted() {
            obstacles.push(Obstacle::absolute(format!(
                "group \"{source}\" encrypts its data and group \"{name}\" does not"
            )));
        }
        let exposes = profile.is_none_or(|it| it.requires_tokens) && !self.auth.needs_tokens();
        let Some(profile) = profile else {
            let consequence = match exposes {
                true => format!("group \"{name}\" requires no tokens (use `orion recover` instead)"),
                false => format!("only the tokens of group \"{name}\" will be valid"),
            };
            obstacles.push(Obstacle {
                is_forcible: !exposes,
                ..Obstacle::forcible(format!(
                    "group \"{source}\" is below format level 5, so its token settings are unknown, and {consequence}"
                ))
            });
            return obstacles;
        };
        let differences = [
            (
                profile.requires_tokens,
                self.auth.needs_tokens(),
                "requires tokens",
            ),
            (
                profile.uses_tls,
                self.clients == ClientTransport::Tls,
                "serves clients over TLS",
            ),
        ];
        for (at_source, _, what) in differences.into_iter().filter(|(there, here, _)| there != here) {
            let (with, without) = if at_source { (source, name) } else { (name, source) };
            obstacles.push(Obstacle {
                is_forcible: !exposes,
                ..Obstacle::forcible(format!(
                    "group \"{with}\" {what} and group \"{without}\" does not"
                ))
            });
        }
        obstacles
    }

    /// A promotion whose database has no move record, as its takeover shows it.
    pub(super) fn pending_promotion(&self, name: &DatabaseName, id: OperationId) -> Option<Operation> {
        self.node.hosted().into_iter().find_map(|target| {
            let mut records = target.group.catalog.settings::<TakeoverRecord>().into_iter();
            let TakeoverRecord {
                takeover,
                requested,
                remote,
                ..
            } = records.find(|record| record.takeover.id == id)?;
            let (database, database_id, source_epoch) = requested.filter(|(named, ..)| named == name)?;
            let is_here = target
                .group
                .catalog
                .get(database_id)
                .is_some_and(|it| it.epoch > source_epoch);
            let (status, phase, reason) = match takeover.status {
                _ if is_here => (OperationStatus::Completed, MovePhase::Completed, None),
                OperationStatus::Running => (OperationStatus::Running, MovePhase::Cloning, takeover.reason),
                _ => {
                    let reason = takeover
                        .reason
                        .unwrap_or_else(|| "the database was dropped, or another group has it".to_owned());
                    (OperationStatus::Failed, MovePhase::Failed, Some(reason))
                }
            };
            Some(Operation {
                id,
                database,
                database_id,
                source_group: takeover.source_group,
                target_group: target.group.name.clone(),
                recorded_by: target.group.name.clone(),
                source_epoch,
                status,
                phase,
                fenced_version: None,
                pause_ms: None,
                attempts: 1,
                reason,
                created_at_ms: takeover.created_at_ms,
                updated_at_ms: takeover.updated_at_ms,
                history: vec![PhaseChange {
                    phase,
                    at_ms: takeover.updated_at_ms,
                }],
                promotion: Some(Promotion {
                    automatic: takeover.automatic,
                    complete_until_ms: takeover.complete_until_ms,
                    separate: remote.is_some_and(|it| it.is_separate),
                }),
                progress: None,
            })
        })
    }
}

/// Watches the archive until it grows, or has been silent for long enough. Earlier growth proves nothing,
/// because the source may have died just now.
async fn judge(follower: &Follower) -> Verdict {
    let (mut progress, mut before) = (follower.refresh().await, None);
    loop {
        if let Some(error) = &progress.error {
            return Verdict::Unreadable(error.clone());
        }
        if let Some(archive) = progress.archive.clone() {
            if archive.is_taken || matches!(archive.end, End::Seal(_)) || archive.silence() >= DEAD_AFTER {
                return Verdict::Dead(archive);
            }
            if *before.get_or_insert(archive.grew_at) != archive.grew_at {
                return Verdict::Alive(archive);
            }
        }
        progress = follower.polled().await;
    }
}

/// The URL at which a member of the source is ready. Without heartbeats, only this tells an idle group from a
/// dead one. No token is sent.
///
/// LIMIT: the URL must be reachable from here, with a publicly trusted certificate if it uses TLS.
async fn ready_at(archive: &Archive) -> Option<String> {
    let url = archive.catalog.profile()?.url?;
    let client = Client::new(&url, None).ok()?.of_server().within(PROBE);
    let (node, _) = tokio::try_join!(node_at(&client), client.text("/readyz")).ok()?;
    // Another server may have the address by now.
    archive.members.contains(&node?).then_some(url)
}

/// Whether a URL names a listening address that stands for all interfaces.
pub(super) fn is_wildcard(url: &str) -> bool {
    url.contains("://0.0.0.0:") || url.contains("://[::]:")
}

/// The refusal for a living source that reads no handover requests.
fn not_listening(name: &DatabaseName, source: &GroupName, target: &GroupName, url: &str) -> Error {
    let message = format!(
        "group \"{source}\" is alive, but knows of no standby; ask it to move the database with `orion db move \
         {name} --target-group {target} --url {url} --target-url <this server's URL>`"
    );
    refused(name, &message)
}

pub(super) fn refused(name: &DatabaseName, why: &str) -> Error {
    Error::new(
        Code::MoveRefused,
        format!("database \"{name}\" cannot be promoted: {why}"),
    )
}
