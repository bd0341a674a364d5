//! Keeps a copy of a moving database in another root until the target's standby has one.
//!
//! | source | target |
//! |---|---|
//! | reads the target's standby from its answer, and logs a [`KeptCopy`] | |
//! | names the keeper in its offer | logs an [`OwedCopy`], and tells its standby before it claims |
//! | withholds the removal of the copy from its standby | waits until its standby has the database, and says so |
//! | removes the `KeptCopy`, and its standby removes the copy | removes the `OwedCopy` |
//!
//! In a failback, the source is itself the target's standby. It then turns its own last version into the copy
//! (`copies.rs`). Each standby knows the other from its source's description, and names it in a takeover.
//!
//! INVARIANT: at the durability `standby`, one of the two standbys has every acknowledged write at all times.
//! The target acknowledges none until its own standby is whole. Tested by
//! `a_move_between_paired_groups_always_leaves_a_copy_in_the_other_cloud` and
//! `a_failback_keeps_the_database_in_both_clouds`.

use crate::copy::Remote;
use crate::driver::StepError;
use crate::promotion::refused;
use crate::{Error, Placement};
use futures::stream::{FuturesUnordered, StreamExt};
use orion_api::admin::{OperationId, TransferRequest};
use orion_api::{DatabaseId, DatabaseName, GroupName, Kind};
use orion_core::entry::{COPY_SAFETY_FORMAT, Offer};
use orion_core::error_chain;
use orion_engine::node::Hosted;
use orion_group::group::copy_safety::{KeptCopy, OwedCopy};
use orion_group::group::moves::MoveRecord;
use orion_group::group::{self, State};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// The shortest and the longest pause between two looks at one record. The pause grows with its age.
const PAUSE: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(60)];

/// How long a move, whose writes are paused, waits for the target's standby to hear of it.
const TELL_STANDBY: Duration = Duration::from_secs(1);

/// How long a takeover waits for the copies of databases that have just left this group.
const OWN_COPIES: Duration = Duration::from_secs(12);

/// At the source, before the fence: arranges that a copy stays, if the target has a standby to replace it.
pub(crate) async fn keep_copy(
    placement: &Placement,
    source: &Hosted,
    record: &MoveRecord,
    of_target: Option<GroupName>,
) -> Result<(), StepError> {
    let (group, catalog) = (&source.group, &source.group.catalog);
    let Some(replaced_by) = of_target.filter(|_| catalog.format_level() >= COPY_SAFETY_FORMAT) else {
        return Ok(());
    };
    let follows_target = record.copies && catalog.following().is_some_and(|it| it.group.name == record.peer);
    let kept_by = match catalog.remote_standby() {
        _ if follows_target => group.name.clone(),
        Some(standby) if standby.group != record.peer => standby.group,
        _ => return Ok(()),
    };
    let kept = KeptCopy {
        name: record.name.clone(),
        epoch: record.epoch,
        operation: record.id,
        kept_by,
        replaced_by,
    };
    let _one = placement.reserving.lock().await;
    Ok(group
        .set_setting(None, &record.database.to_string(), Some(&kept))
        .await?)
}

/// At the target, before the claim: records that the source waits for this group's standby.
pub(crate) async fn owe_copy(target: &Hosted, record: &MoveRecord, offer: &Offer) -> Result<(), StepError> {
    let Some(kept_by) = offer.kept_by.as_ref().and_then(|name| name.parse().ok()) else {
        return Ok(());
    };
    let group = &target.group;
    let mirror = group.catalog.mirror(record.database).filter(|_| record.copies);
    let owed = OwedCopy {
        database: record.database,
        name: record.name.clone(),
        epoch: record.epoch,
        kept_by,
        source: mirror.map(|it| it.source),
    };
    group
        .set_setting(None, &record.id.to_string(), Some(&owed))
        .await?;
    if group.hears_standby() {
        // A standby that does not hear of it only cannot name the keeper.
        let _ = timeout(TELL_STANDBY, group.wait_for_standby(None)).await;
    }
    Ok(())
}

/// At the source: lets the copy go that was kept for this move.
pub(crate) async fn release_copy(
    placement: &Placement,
    source: &Hosted,
    id: DatabaseId,
    operation: OperationId,
) -> Result<(), group::Error> {
    let (group, _one) = (&source.group, placement.reserving.lock().await);
    if group
        .catalog
        .kept_copy(id)
        .is_some_and(|it| it.operation == operation)
    {
        group.set_setting::<KeptCopy>(None, &id.to_string(), None).await?;
        group.catalog.touch(id);
    }
    Ok(())
}

/// Waits until this group has made the copies of the databases that have just moved from it to its source. It
/// can log no copy once its takeover has begun.
pub(crate) async fn await_own_copies(standby: &Hosted) {
    let (group, catalog) = (&standby.group, &standby.group.catalog);
    let is_missing = |id: DatabaseId| {
        let kept = catalog.kept_copy(id).filter(|it| it.kept_by == group.name);
        let has_left = |kept: KeptCopy| {
            catalog
                .get(id)
                .is_some_and(|it| it.epoch == kept.epoch && it.has_left())
        };
        kept.is_some_and(has_left) && catalog.followed(id).is_none()
    };
    let is_done = || {
        let mut ids = catalog
            .setting_names::<KeptCopy>()
            .into_iter()
            .filter_map(|id| id.parse().ok());
        catalog.remote_takeover().is_some() || !ids.any(is_missing)
    };
    // A copy that cannot be made must not prevent the takeover of the others.
    let _ = timeout(OWN_COPIES, group.wait_applied(is_done)).await;
}

/// Refuses the promotion of a database that has arrived at this standby's source, and is not copied yet.
pub(crate) fn check_has_copy(standby: &Hosted, name: &DatabaseName) -> Result<(), Error> {
    let catalog = &standby.group.catalog;
    let following = catalog
        .following()
        .filter(|_| catalog.find(name.as_str()).is_none());
    match following.as_ref().and_then(|it| it.group.other_copies.get(name)) {
        Some(keeper) => Err(refused(name, &not_copied(&standby.group.name, keeper))),
        None => Ok(()),
    }
}

/// Why `standby` does not have a database that has just moved.
pub(super) fn not_copied(standby: &GroupName, keeper: &GroupName) -> String {
    match standby == keeper {
        true => "it has just moved away from this group, which has not been able to make its copy".to_owned(),
        false => format!(
            "it has just moved, and this standby has no whole copy yet; group \"{keeper}\" has a more complete copy, so \
             promote it there"
        ),
    }
}

/// A record that waits for a replacement, by its name in the catalog.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Record {
    Kept(String),
    Owed(String),
}

fn records(hosted: &Hosted) -> Vec<Record> {
    let catalog = &hosted.group.catalog;
    let kept = catalog.setting_names::<KeptCopy>().into_iter().map(Record::Kept);
    kept.chain(catalog.setting_names::<OwedCopy>().into_iter().map(Record::Owed))
        .collect()
}

pub(crate) fn has_replacements(hosted: &Hosted) -> bool {
    !records(hosted).is_empty()
}

/// Runs until the group has no record left.
pub(crate) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let mut changes = hosted.group.catalog.placement_changes();
    let (mut known, mut settling) = (HashSet::new(), FuturesUnordered::new());
    loop {
        for record in records(&hosted) {
            if known.insert(record.clone()) {
                settling.push(settle(&placement, &hosted, record));
            }
        }
        tokio::select! {
            settled = settling.next() => match settled {
                Some(record) => drop(known.remove(&record)),
                None => return,
            },
            _ = changes.changed() => {}
        }
    }
}

async fn settle(placement: &Placement, hosted: &Hosted, record: Record) -> Record {
    let began = Instant::now();
    loop {
        let step = match &record {
            Record::Kept(key) => check_kept(placement, hosted, key).await,
            Record::Owed(key) => check_owed(hosted, key).await,
        };
        match step {
            Ok(Progress::Settled) => return record,
            Ok(Progress::Waiting) => {}
            Err(error) => {
                let error = error_chain::text(&error);
                tracing::debug!(group = %hosted.group.name, error, "cannot settle the copy of a moved database; retrying");
            }
        }
        sleep((began.elapsed() / 8).clamp(PAUSE[0], PAUSE[1])).await;
    }
}

enum Progress {
    Waiting,
    Settled,
}

async fn check_kept(placement: &Placement, source: &Hosted, key: &str) -> Result<Progress, StepError> {
    let (catalog, chains) = (&source.group.catalog, &source.chains);
    let id: DatabaseId = key
        .parse()
        .map_err(|_| StepError::State("a kept copy has a malformed name"))?;
    let Some(kept) = catalog.kept_copy(id) else {
        return Ok(Progress::Settled);
    };
    // The move is read first, because its last step changes the database before the record.
    if catalog
        .moves
        .get(kept.operation)
        .is_some_and(|it| it.stage.is_running())
    {
        return Ok(Progress::Waiting);
    }
    let moved = catalog
        .get(id)
        .filter(|it| it.epoch == kept.epoch && matches!(it.state(), State::Moved { .. }));
    let is_replaced = match moved.and_then(|it| it.destination.load_full()) {
        // The move was given up, or the database has come back.
        None => true,
        // Such a target calls this group.
        Some(destination) if destination.is_in_other_root() => false,
        Some(_) => {
            chains.mailbox(id, kept.epoch, kept.operation).is_copied().await?
                || chains.was_released(&kept.name, id).await?
        }
    };
    if is_replaced {
        release_copy(placement, source, id, kept.operation).await?;
    }
    Ok(Progress::Waiting)
}

async fn check_owed(target: &Hosted, key: &str) -> Result<Progress, StepError> {
    let (group, catalog) = (&target.group, &target.group.catalog);
    let Some(owed) = catalog.setting::<OwedCopy>(key) else {
        return Ok(Progress::Settled);
    };
    let operation: OperationId = key
        .parse()
        .map_err(|_| StepError::State("an owed copy has a malformed name"))?;
    if catalog
        .moves
        .get(operation)
        .is_some_and(|it| it.stage.is_running())
    {
        return Ok(Progress::Waiting);
    }
    if let Some(database) = catalog.get(owed.database).filter(|it| it.epoch > owed.epoch) {
        let is_uncopied = match database.state() {
            // The database has moved on before this group's standby had it.
            State::Moved { .. } => catalog.kept_copy(database.id).is_some(),
            _ => database.holds_name() && catalog.has_remote_standby() && !database.is_followed(),
        };
        if is_uncopied {
            return Ok(Progress::Waiting);
        }
        match &owed.source {
            Some(source) => {
                let remote = Remote::to(target, source, owed.database)?;
                match remote.probe::<()>(&TransferRequest::Copied { operation }).await {
                    // The source no longer knows the move.
                    Err(error) if error.kind() == Kind::Unauthenticated => {}
                    told => told?,
                }
            }
            // Nothing is written below a database that is dropped, and its source sees that its name is free.
            None if database.is_dropped() => {}
            None => {
                target
                    .chains
                    .mailbox(owed.database, owed.epoch, operation)
                    .put_copied()
                    .await?
            }
        }
    }
    group.set_setting::<OwedCopy>(None, key, None).await?;
    Ok(Progress::Settled)
}
