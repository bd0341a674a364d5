//! The checks before a move starts, so that a move that cannot succeed never fences its database.

use super::{ClientTransport, DEFAULT_TIMEOUT_MS, Error, Placement, copy, endpoint, failed};
use futures::future::BoxFuture;
use orion_api::admin::RefusalReason::{
    AlreadyThere, Corrupt, FormatPending, MoveRunning, NoRoom, NoSuchGroup, NotSchedulable, OtherAuth,
    OtherRoot,
};
use orion_api::admin::{Arrival, ArrivalCheck, MOVE_FORMAT, MovePlan, Refusal, StartMove, TENANT_FORMAT};
use orion_api::{DatabaseName, GroupName, NodeId};
use orion_core::entry::SEALED_SECRET_FORMAT;
use orion_engine::node::Hosted;
use orion_group::group::{Database, Group};
use orion_storage::owner::Cause;
use std::sync::atomic::Ordering;

impl Placement {
    /// What a move would do, or why it cannot start. A target on other servers is not asked.
    pub fn plan<'a>(
        &'a self,
        name: &'a DatabaseName,
        request: &'a StartMove,
    ) -> BoxFuture<'a, Result<MovePlan, Error>> {
        Box::pin(async move {
            let request = &self.with_fleet_url(request).await?;
            endpoint(request)?;
            let (hosted, database) = self.departing(name, request).await?;
            self.plan_for(&hosted, &database, request).await
        })
    }

    /// Why a group cannot take a database.
    pub fn check_arrival<'a>(
        &'a self,
        target: &'a GroupName,
        arrival: &'a Arrival,
    ) -> BoxFuture<'a, Result<ArrivalCheck, Error>> {
        Box::pin(async move {
            let Some(hosted) = self.node.hosted_named(target) else {
                let message = format!("the target server has no group \"{target}\"");
                return Ok(ArrivalCheck {
                    refusals: vec![Refusal::new(NoSuchGroup, message)],
                    ..ArrivalCheck::default()
                });
            };
            let mut check = self.check_root(&hosted, arrival).await?;
            check.refusals.extend(self.check_target(&hosted, arrival));
            Ok(check)
        })
    }

    /// Describes a database of `source` to a target.
    pub(super) fn arrival_of(
        &self,
        source: &Hosted,
        database: &Database,
        timeout_ms: Option<u64>,
    ) -> Arrival {
        Arrival {
            database_id: database.id,
            database: database.name.clone(),
            source_group: source.group.name.clone(),
            source_epoch: database.epoch,
            requires_tokens: self.auth.needs_tokens(),
            uses_tls: self.clients == ClientTransport::Tls,
            encrypted: source.group.catalog.is_encrypted(),
            timeout_ms: timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS),
            source: None,
        }
    }

    pub(super) async fn plan_for(
        &self,
        source: &Hosted,
        database: &Database,
        request: &StartMove,
    ) -> Result<MovePlan, Error> {
        let (group, target) = (&source.group, &request.target_group);
        source
            .claim_adopted(database)
            .await
            .map_err(|why| failed(source, why))?;
        let arrival = self.arrival_of(source, database, request.timeout_ms);
        let (mut refusals, mut check) = (check_source(group, database, target), None);
        let mut notes = match (
            self.node.groups.get(target).filter(|_| !request.copies),
            &request.target_url,
        ) {
            (Some(_), _) if *target == group.name => Vec::new(),
            (Some(target), url) => {
                // While a move runs, the owner chain and the target's capacity are about to change.
                if !refusals.iter().any(|refusal| refusal.reason == MoveRunning) {
                    check = Some(self.check_arrival(&target.name, &arrival).await?);
                }
                notes_on_members(group, &target)
                    .filter(|_| url.is_none())
                    .collect()
            }
            (None, Some(url)) => {
                if let Some(fleet) = self.fleet().filter(|_| !request.copies) {
                    check = fleet.check_arrival(target).await?;
                }
                match check {
                    Some(_) => Vec::new(),
                    None => self.notes_on_forwarding(database, url),
                }
            }
            (None, None) => {
                let message = format!(
                    "this server has no group \"{target}\" (create it with `orion group create {target}`, \
                     or pass --target-url if it runs on other servers)"
                );
                refusals.push(Refusal::new(NoSuchGroup, message));
                Vec::new()
            }
        };
        let own_standbys = group.catalog.standbys_of(database.id).own;
        notes.extend(own_standbys.iter().filter(|it| *it != target).map(|standby| {
            format!(
                "the standby in group \"{standby}\" stops following; declare it again at group \"{target}\""
            )
        }));
        let snapshot = database.published.load();
        let mut plan = MovePlan {
            arrival,
            target_group: target.clone(),
            size_bytes: snapshot.extent.bytes(),
            copies: request.copies,
            flush_bytes: snapshot.overlay_bytes,
            refusals,
            notes,
            format_level: group.catalog.format_level(),
            durability: group.needed_durability(database),
        };
        if let Some(check) = check {
            if check.format_level < TENANT_FORMAT && database.controls.load().is_some() {
                let message = format!(
                    "group \"{target}\" writes format level {}, and the database's labels, quotas, block or \
                     protection need {TENANT_FORMAT}",
                    check.format_level
                );
                plan.refusals.push(Refusal::new(FormatPending, message));
            }
            let secret = database.secret.as_ref().unwrap_or(group.catalog.secret());
            if check.format_level < SEALED_SECRET_FORMAT && secret.is_sealed() && !plan.copies {
                let message = format!(
                    "group \"{target}\" writes format level {}, and the database's encrypted secret needs {SEALED_SECRET_FORMAT}",
                    check.format_level
                );
                plan.refusals.push(Refusal::new(FormatPending, message));
            }
            plan.add_check(check);
        }
        Ok(plan)
    }

    /// The groups share a root if the target finds the database's owner chain in its own object store. URLs are
    /// not compared, because one store can have many. A copy of the store passes here, and fails when the source
    /// finds no answer in its own.
    pub(super) async fn check_root(&self, target: &Hosted, arrival: &Arrival) -> Result<ArrivalCheck, Error> {
        let (name, source) = (&target.group.name, &arrival.source_group);
        let owner = target.chains.current(arrival.database_id).await;
        let owner = owner.map_err(|why| failed(target, why))?;
        // An empty group starts on any store, but cannot take a database on one where it was not begun.
        let is_own_store = target.group.catalog.served() > 0
            || target.group.catalog.has_ended()
            || target
                .store_knows_group()
                .await
                .map_err(|why| failed(target, why))?;
        let copies = owner.as_ref().is_none_or(|it| it.cause == Cause::OtherRoot);
        let refusal = match owner {
            _ if !is_own_store => {
                let message = format!("group \"{name}\" was not founded in its configured object store");
                Some(Refusal::new(OtherRoot, message))
            }
            Some(owner) if owner.epoch > arrival.source_epoch => Some(Refusal::new(
                MoveRunning,
                format!("the database has been moved or dropped since group \"{source}\" was asked"),
            )),
            Some(owner) if !copies => ((&owner.group, owner.epoch) != (source, arrival.source_epoch))
                .then(|| Refusal::new(OtherRoot, copy::separate_history(&owner))),
            _ if name == source => Some(Refusal::new(
                OtherRoot,
                format!(
                    "both groups are named \"{name}\"; create a group with another name at the target, with \
                     `orion group create`"
                ),
            )),
            _ => {
                let holder = target.chains.resolve(&arrival.database).await;
                let holder = holder.map_err(|why| failed(target, why))?;
                let is_taken = match holder.filter(|id| *id != arrival.database_id) {
                    Some(id) => !target
                        .chains
                        .has_lost(id)
                        .await
                        .map_err(|why| failed(target, why))?,
                    None => false,
                };
                is_taken.then(|| Refusal::new(OtherRoot, copy::name_taken(target, &arrival.database)))
            }
        };
        let refusals = refusal.into_iter().collect();
        Ok(ArrivalCheck {
            refusals,
            copies,
            format_level: target.group.catalog.format_level(),
            durability: target.group.offered_durability(),
        })
    }

    /// The checks of the target that need no request to the object store.
    pub(super) fn check_target(&self, target: &Hosted, arrival: &Arrival) -> Vec<Refusal> {
        let mut refusals = check_capacity(target);
        let (name, source) = (&target.group.name, &arrival.source_group);
        let held = target
            .group
            .catalog
            .divergence(arrival.database_id)
            .filter(|it| it.is_held);
        refusals.extend(
            held.and_then(|it| it.message())
                .map(|why| Refusal::new(OtherRoot, why)),
        );
        let mut compare = |at_source: bool, at_target: bool, what: &str| {
            let (with, without) = if at_source { (source, name) } else { (name, source) };
            if at_source != at_target {
                let message = format!("group \"{with}\" {what} and group \"{without}\" does not");
                refusals.push(Refusal::new(OtherAuth, message));
            }
        };
        compare(
            arrival.requires_tokens,
            self.auth.needs_tokens(),
            "requires tokens",
        );
        compare(
            arrival.uses_tls,
            self.clients == ClientTransport::Tls,
            "serves clients over TLS",
        );
        if arrival.encrypted {
            compare(true, target.group.catalog.is_encrypted(), "encrypts its data");
        }
        refusals
    }

    fn notes_on_forwarding(&self, database: &Database, url: &str) -> Vec<String> {
        let mut notes = vec![format!(
            "This group will forward requests to {url}. Point applications there before you remove this group."
        )];
        if self.auth.needs_tokens() {
            let keys = database.token_keys.load();
            notes.push(match keys.as_ref().is_none_or(|keys| keys.with_group) {
                true => "Tokens signed by this group's keys stay valid for this database, without admin rights.",
                false => "Tokens signed by the database's own keys stay valid. This group's keys stay behind.",
            }.to_owned());
            notes.push(
                "Static tokens of this group's configuration work only if the target has them too."
                    .to_owned(),
            );
        }
        notes
    }
}

/// Why a group takes no database at all.
pub(super) fn check_capacity(target: &Hosted) -> Vec<Refusal> {
    let (group, placement) = (&target.group, target.placement());
    let name = &group.name;
    if group.catalog.has_ended() {
        return vec![Refusal::new(NoSuchGroup, format!("group \"{name}\" has ended"))];
    }
    let mut refusals = Vec::from_iter(check_format(group).into_iter().chain(check_replaced(group)));
    if placement.drain {
        refusals.push(Refusal::new(
            NotSchedulable,
            format!("group \"{name}\" is being drained"),
        ));
    } else if !placement.accepts_moves {
        refusals.push(Refusal::new(
            NotSchedulable,
            format!("group \"{name}\" is not schedulable"),
        ));
    }
    let limit = target.databases_max.load(Ordering::Relaxed);
    if group.catalog.served() + group.catalog.moves.arrivals() >= limit {
        let message =
            format!("group \"{name}\" has no room, because it has reached its `limits.databases` of {limit}");
        refusals.push(Refusal::new(NoRoom, message));
    }
    refusals
}

fn check_source(group: &Group, database: &Database, target: &GroupName) -> Vec<Refusal> {
    let mut refusals = Vec::from_iter(check_format(group).into_iter().chain(check_replaced(group)));
    if let Some(running) = group.catalog.moves.departure_of(database.id) {
        let message = format!(
            "its move {} to group \"{}\" is still running",
            running.id, running.peer
        );
        refusals.push(Refusal::new(MoveRunning, message));
    } else if *target == group.name {
        refusals.push(Refusal::new(
            AlreadyThere,
            format!("it is in group \"{target}\" already"),
        ));
    }
    if database.is_corrupt.load(Ordering::Relaxed) {
        let message = "its objects in the object store are damaged, so its last changes cannot be flushed";
        refusals.push(Refusal::new(Corrupt, message));
    }
    refusals
}

fn check_replaced(group: &Group) -> Option<Refusal> {
    let (name, successor) = (&group.name, group.catalog.replaced_by()?.group);
    Some(Refusal::new(
        OtherRoot,
        format!("group \"{name}\" was replaced by group \"{successor}\""),
    ))
}

fn check_format(group: &Group) -> Option<Refusal> {
    let (name, level) = (&group.name, group.catalog.format_level());
    (level < MOVE_FORMAT).then(|| {
        let message = format!(
            "group \"{name}\" writes format level {level} and moves need {MOVE_FORMAT} (upgrade all of its \
             members; with `upgrade.finalize: manual`, also run `orion group set-format-level`)"
        );
        Refusal::new(FormatPending, message)
    })
}

/// A node of the source that is not in the target would have nowhere to send the database's requests.
fn notes_on_members<'a>(source: &Group, target: &'a Group) -> impl Iterator<Item = String> + use<'a> {
    let metrics = source.metrics();
    let members = metrics
        .membership_config
        .membership()
        .nodes()
        .map(|(id, _)| NodeId(*id));
    let outside: Vec<NodeId> = members.filter(|node| !target.is_member(*node)).collect();
    outside.into_iter().map(|node| {
        let target = &target.name;
        format!("Node {node} is not a member of group \"{target}\", and will not serve the database.")
    })
}
