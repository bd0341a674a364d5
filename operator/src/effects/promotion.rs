//! The requests of a PlacementMove of type Promote to its target.

use super::database::found;
use super::failover::{check_standby, format_pending};
use super::locate::shares_store;
use super::moves::{Move, connect, operations, serving};
use super::nodes::LIST_BYTES_MAX;
use super::placement_move::{Address, object_with};
use super::{Error, Shared};
use crate::cache::key_of_group;
use crate::plan::{
    MoveObserved, Obstacle, PromotionSeen, PromotionSubject, Seen, SubjectSeen, promotion_id, target_of,
};
use crate::render::group_url;
use orion_api::admin::{DatabaseState, Operation, OperationId, StartPromotion};
use orion_api::client::Client;
use orion_api::{Code, DatabaseId, DatabaseName, Kind};
use orion_crds::placement_move::reason;
use std::time::Duration;

/// A target in another root waits about eight seconds for a source that does not answer.
const REPLY: Duration = Duration::from_secs(15);

/// Adds what the target knows about the database at `address`.
pub(super) async fn observe(
    shared: &Shared,
    address: &Address,
    observed: &mut MoveObserved,
) -> Result<(), Error> {
    let group = target_of(&observed.object);
    let target = serving(shared, &group).await?;
    let Ok(id) = address.id.parse::<DatabaseId>() else {
        return Ok(());
    };
    let name = match (&address.name, &observed.subject, &target) {
        (Some(name), ..) => name.parse().ok(),
        (None, SubjectSeen::Found(_, actual), _) => Some(actual.name.clone()),
        (None, _, Some(target)) => name_of_standby(target, id).await,
        (None, _, None) => None,
    };
    let Some(name) = name else {
        return Ok(());
    };
    let (records, there) = match &target {
        Some(target) => {
            // In this order, a database that has arrived also has its record.
            let there = found(target, name.as_str()).await;
            (
                records(target, &name, promotion_id(&observed.object)).await,
                there,
            )
        }
        None => (Seen::Unknown, Seen::Unknown),
    };
    let has_arrived = there.known().and_then(Option::as_ref).is_some_and(|there| {
        let is_owned = !matches!(there.state, DatabaseState::Released | DatabaseState::Dropped);
        there.id == id && there.group.as_str() == group.name && is_owned
    });
    let is_other_root = match &target {
        _ if !shares_store(shared, &address.group, &group) => true,
        Some(target) => has_copy(target, &name, id).await,
        None => false,
    };
    let object = object_with(shared, Some(&address.id));
    let subject = PromotionSubject {
        source: address.group.clone(),
        name,
        id,
        max_staleness: object
            .and_then(|(_, database)| database.spec.failover.as_ref()?.max_staleness.clone()),
    };
    observed.promotion = Some(PromotionSeen {
        subject,
        records,
        has_arrived,
        is_other_root,
    });
    Ok(())
}

/// The record of the promotion, or else all records of the database. The list lacks a promotion until its
/// takeover has reached the database.
async fn records(target: &Client, name: &DatabaseName, id: OperationId) -> Seen<Vec<Operation>> {
    match target.get_operation(name, id).await {
        Ok(record) => Seen::Known(vec![record]),
        Err(error) if error.kind() == Kind::NotFound => operations(target, name).await,
        Err(error) => {
            tracing::info!(%error, operation = %id, "the record of a promotion could not be read");
            Seen::Unknown
        }
    }
}

/// Whether the target keeps its own copy of the database. Two stores at different endpoints may have one URL.
async fn has_copy(target: &Client, name: &DatabaseName, id: DatabaseId) -> bool {
    let list = target.list_standbys(name).await.unwrap_or_default();
    list.standbys
        .iter()
        .any(|standby| standby.database_id == id && standby.copies)
}

/// The name of a database that has no object, from the target's standby of it.
async fn name_of_standby(target: &Client, id: DatabaseId) -> Option<DatabaseName> {
    let list = target.clone().taking(LIST_BYTES_MAX).all_standbys().await;
    let list = list.inspect_err(|error| tracing::info!(%error, "standbys could not be listed"));
    let standby = list
        .ok()?
        .standbys
        .into_iter()
        .find(|standby| standby.database_id == id)?;
    Some(standby.database)
}

/// Asks the target to start the promotion, and adds its answer to `observed`.
pub(super) async fn start(
    the_move: Move<'_>,
    request: StartPromotion,
    observed: &mut MoveObserved,
) -> Result<(), Error> {
    let (shared, target) = (the_move.shared, target_of(&observed.object));
    let Some(seen) = &mut observed.promotion else {
        return Ok(());
    };
    // A promotion in another root takes only this database, whose namespace the plan has checked.
    if !seen.is_other_root
        && let Err(obstacle) = check_standby(shared, &seen.subject.source, &target).await?
    {
        observed.refusal = Some(obstacle);
        return Ok(());
    }
    let Some((client, transport)) = connect(shared, &target).await? else {
        observed.refusal = Some(Obstacle::unanswered(&target.name));
        return Ok(());
    };
    let key = key_of_group(&target);
    let request = StartPromotion {
        target_url: Some(group_url((&key.name, &key.namespace), transport.authority())),
        target_ca: transport.authority().map(str::to_owned),
        ..request
    };
    shared.writes.next()?;
    let error = match client
        .within(REPLY)
        .start_promotion(the_move.name, the_move.operation, &request)
        .await
    {
        Ok(record) => {
            seen.records = Seen::Known(vec![record]);
            return Ok(());
        }
        Err(error) => error,
    };
    observed.refusal = match (error.code(), error.kind()) {
        (Some(Code::MoveRefused), _) => Some(Obstacle::promotion_refused(&error.to_string())),
        (Some(Code::NotFound | Code::FormatPending), _) => Some(format_pending(&target.name)),
        (_, Kind::Conflict | Kind::Invalid | Kind::Forbidden | Kind::Quota | Kind::NotFound) => {
            Some(Obstacle::passing(reason::REFUSED, error.to_string()))
        }
        // The target is still loading the archive, or the reply was lost. The next reconcile asks again.
        _ => {
            tracing::info!(%error, operation = %the_move.operation, "a promotion has not started yet");
            None
        }
    };
    Ok(())
}
