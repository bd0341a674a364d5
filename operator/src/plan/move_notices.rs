//! The Events that report the progress of a move: on its PlacementMove, on the Database, and on a drained
//! group.

use super::notices::{Notice, normal, warning};
use orion_api::admin::Operation;
use orion_crds::condition::{Condition, Status, find};
use orion_crds::placement_move::{Step, condition, reason};
use orion_crds::{DatabaseStatus, PlacementMoveStatus, database, group};
use orion_plan::REPAIR_STEP;

/// The `action` of these Events.
const MOVE: &str = "Move";

/// One Event for each new step in a move's history, and one for each new reason to wait.
pub fn move_notices(before: &PlacementMoveStatus, now: &PlacementMoveStatus) -> Vec<Notice> {
    let refusal = |status: &PlacementMoveStatus| {
        let accepted = find(&status.conditions, condition::ACCEPTED);
        accepted
            .filter(|accepted| accepted.status == Status::False)
            .cloned()
    };
    let is_new = |refused: &Condition| refusal(before).is_none_or(|earlier| earlier.reason != refused.reason);
    let waits = refusal(now).filter(is_new).filter(|_| now.finished_at.is_none());
    let waits = waits.map(|refused| {
        warning(
            refused.reason,
            MOVE,
            format!("the move waits: {}", refused.message),
        )
    });
    let steps = now.history.iter().filter(|step| !before.history.contains(step));
    waits.into_iter().chain(steps.map(step_notice)).collect()
}

fn step_notice(step: &Step) -> Notice {
    let note = step.message.clone().unwrap_or_default();
    let is_refused = step.reason.as_deref() == Some(reason::REFUSED);
    match step.phase.as_str() {
        "Failed" => warning(reason::MOVE_FAILED, MOVE, note),
        REPAIR_STEP if is_refused => warning("RepairRefused", MOVE, note),
        REPAIR_STEP => normal("MoveRepaired", MOVE, note),
        phase => normal(format!("Move{phase}"), MOVE, note),
    }
}

/// The Event for a move that a Database's spec or a drain has started.
pub fn started_notice(operation: &Operation) -> Notice {
    let note = format!(
        "{} is moving from {} to {} (operation {})",
        operation.database, operation.source_group, operation.target_group, operation.id
    );
    normal("MoveStarted", MOVE, note)
}

/// The Event for the key that a Database gets when it has moved.
pub fn moved_key_notice() -> Notice {
    let note = "the database has moved, and its own key signs its tokens from now on; applications must reload the Secret within auth.rotationOverlap";
    normal("TokenKeyChanged", "RotateTokens", note)
}

/// Events of a Database that has arrived in another group, or whose requested move cannot start.
pub(super) fn placement_notices(before: &DatabaseStatus, now: &DatabaseStatus) -> Vec<Notice> {
    let mut notices = Vec::new();
    if let (Some(from), Some(to), Some(_)) = (&before.group, &now.group, &before.database_id)
        && from != to
    {
        let note = format!("the database has moved from {} to {}", from.name, to.name);
        notices.push(normal("DatabaseMoved", MOVE, note));
    }
    let obstacle = |status: &DatabaseStatus| {
        let placed = find(&status.conditions, database::condition::PLACEMENT_MATCHES_SPEC)?;
        let expected = [reason::AS_WISHED, reason::MOVING, database::reason::MOVED];
        (!expected.contains(&placed.reason.as_str())).then(|| placed.clone())
    };
    if let Some(found) = obstacle(now)
        && obstacle(before).is_none_or(|earlier| earlier.reason != found.reason)
    {
        notices.push(warning(found.reason, MOVE, found.message));
    }
    notices
}

/// The Event of a drain that starts, waits or ends.
pub(super) fn drain_notice(before: &[Condition], now: &[Condition]) -> Option<Notice> {
    let drained = find(now, group::condition::DRAINED)?;
    let earlier = find(before, group::condition::DRAINED);
    if earlier.is_some_and(|earlier| earlier.reason == drained.reason) {
        return None;
    }
    let note = drained.message.clone();
    match drained.reason.as_str() {
        group::reason::DRAINING => Some(normal(group::reason::DRAINING, "Drain", note)),
        group::reason::DRAIN_BLOCKED => Some(warning(group::reason::DRAIN_BLOCKED, "Drain", note)),
        group::reason::AS_WISHED => Some(normal(group::condition::DRAINED, "Drain", note)),
        _ => None,
    }
}
