//! Operation ids for moves that have no PlacementMove: those of a changed `spec.groupRef` and of a drain.
//!
//! The id of an attempt is a hash of the request and of the source's previous record. A reconciler that
//! restarts therefore repeats the same id, and recognizes its own last attempt without any stored state.

use crate::obstacle::Obstacle;
use crate::time::unix_ms;
use aws_lc_rs::digest::{SHA256, digest};
use orion_api::Epoch;
use orion_api::admin::{Database as DatabaseInfo, Operation, OperationId, OperationStatus};
use orion_crds::placement_move::reason;

/// How long after a failed move the next attempt starts.
const RETRY_AFTER_MS: u64 = 60_000;

/// What happens after a person has cancelled an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterCancel {
    /// No further attempt starts for this request.
    Stop,
    /// The attempt counts as failed.
    Retry,
}

/// The id under which to start a move of `made` now, or why the last attempt forbids that. `request` names
/// what asks for the move, and `operations` are the records of the database's group, oldest first.
pub fn next_attempt(
    request: &str,
    actual: &DatabaseInfo,
    operations: &[Operation],
    after_cancel: AfterCancel,
    now: &str,
) -> Result<OperationId, Obstacle> {
    let id_after = |previous: Option<&Operation>, epoch: Epoch| {
        let previous = previous.map(|previous| previous.id).unwrap_or_default();
        operation_id(&format!("{request} {} {} {previous}", actual.id, epoch.0))
    };
    let mut departures = operations.iter().rev().filter(|record| {
        record.database_id == actual.id
            && record.source_group == actual.group
            && record.recorded_by == actual.group
    });
    let (last, before_last) = (departures.next(), departures.next());
    if let Some(own) = last.filter(|last| last.id == id_after(before_last, last.source_epoch)) {
        let why = own.reason.as_deref().unwrap_or("no reason was recorded");
        let target = &own.target_group;
        let is_recent = unix_ms(now) < own.updated_at_ms.saturating_add(RETRY_AFTER_MS);
        match own.status {
            OperationStatus::Cancelled if after_cancel == AfterCancel::Stop => {
                let message = format!(
                    "the move to {target} was cancelled ({why}); any change of the spec starts another"
                );
                return Err(Obstacle::lasting(reason::MOVE_CANCELLED, message));
            }
            OperationStatus::Cancelled | OperationStatus::Failed if is_recent => {
                let message =
                    format!("the move to {target} did not complete ({why}); it is retried after a minute");
                return Err(Obstacle::passing(reason::MOVE_FAILED, message));
            }
            _ => {}
        }
    }
    Ok(id_after(last, actual.epoch))
}

/// A UUID of version 8 that depends on `text` alone.
pub(crate) fn operation_id(text: &str) -> OperationId {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest(&SHA256, text.as_bytes()).as_ref()[..16]);
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    OperationId::from_bytes(bytes)
}
