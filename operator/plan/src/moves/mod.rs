//! The plan of a PlacementMove.
//!
//! The leaders of the two groups carry out a move by themselves. The plan only starts it, cancels or repairs
//! it, and copies the source's record into the status. A PlacementMove goes through three stages:
//!
//! 1. It waits until the database and the target allow a move, and then *binds* itself: the status records
//!    the source group and the database's epoch, from which [`operation_of`] derives the operation id.
//! 2. It starts the operation and follows the source's record.
//! 3. It is finished, and its status does not change again. The object stays, unless it has a
//!    `ttlAfterFinished`: a tool that applies manifests would create it again, and the move would run again.
//!
//! A move of type Promote is the same while its source answers. Otherwise `promotion.rs` asks the target.
//!
//! INVARIANT: a move starts only under an id that the stored status yields, so a reconciler that crashes
//! finds the move again. Tested by `a_move_is_bound_before_it_starts`.

mod promotion;
mod report;

pub use promotion::{PromotionSeen, PromotionSubject, promotion_id};
pub use report::REPAIR_STEP;

use crate::Seen;
use crate::attempt::operation_id;
use crate::obstacle::{Obstacle, TargetSeen};
use crate::place::qualified;
use crate::time::{length_ms, unix_ms};
use orion_api::admin::{
    BANDWIDTH_MIN, Database as DatabaseInfo, DatabaseState, MovePhase, Operation, OperationId,
    OperationStatus, PlacementCause, RepairOperation, StartMove, StartPromotion,
};
use orion_api::{DatabaseName, GroupName};
use orion_crds::placement_move::{Phase, RepairPhase, reason};
use orion_crds::reference::GroupRef;
use orion_crds::{PlacementMove, PlacementMoveStatus, Quantity};
use report::Report;
use std::time::Duration;

/// The label of a PlacementMove that the rebalancer has planned. Its value is the cause. Any other
/// PlacementMove pins its database to the target.
pub const REBALANCE: &str = "orion-db.dev/rebalance";

/// How soon a move that has just started is observed again. Most moves end within a second.
const POLL_JUST_STARTED: Duration = Duration::from_millis(200);

/// For how long a running move counts as just started.
const JUST_STARTED_MS: u64 = 10_000;

/// How soon a move that waits, or that has run for long, is observed again.
const POLL_WAITING: Duration = Duration::from_secs(2);

/// The longest time between two reconciles of a finished move.
const POLL_FINISHED: Duration = Duration::from_secs(3600);

/// Everything that the plan of a move depends on.
#[derive(Clone, Debug)]
pub struct MoveObserved {
    /// The object, with the status that was stored last.
    pub object: PlacementMove,
    /// The database: at the source that the status names, or else where its object says.
    pub subject: SubjectSeen,
    /// The target group.
    pub target: TargetSeen,
    /// The source's record under [`operation_of`]. `Known(None)` also if the move is not bound yet.
    pub operation: Seen<Option<Operation>>,
    /// What the target knows about the database. None unless the type is Promote and the database is known.
    pub promotion: Option<PromotionSeen>,
    /// Why the groups have just refused [`MoveAction::Start`] or [`MoveAction::Promote`].
    pub refusal: Option<Obstacle>,
    /// The outcome of [`MoveAction::Repair`], if it was just sent: the source's words if it refused.
    pub repaired: Option<Result<(), String>>,
    /// Whether a Database object has yet to follow this move. The move does not expire until then, because it
    /// may be the only object that names the target's namespace.
    pub is_awaited: bool,
}

/// What was seen of the database that a move is about.
#[derive(Clone, Debug)]
pub enum SubjectSeen {
    /// The database could not be found, for this reason.
    Unavailable(Obstacle),
    /// This group answered with this database. The database may have left the group since.
    Found(GroupRef, Box<DatabaseInfo>),
}

/// One request to the groups, or to the store of objects. Each may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveAction {
    /// Start the move at the source.
    Start(DatabaseName, OperationId, StartMove),
    /// Start the promotion at the target.
    Promote(DatabaseName, OperationId, StartPromotion),
    /// Cancel the move at the source.
    Cancel(DatabaseName, OperationId),
    /// Make the source retry its present step.
    Repair(DatabaseName, OperationId, RepairOperation),
    /// Cancel the target's record of a move that the source never started, if there is such a record.
    Withdraw(DatabaseName, OperationId),
    /// Delete the object.
    Expire,
}

impl MoveAction {
    /// The name in logs and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            MoveAction::Start(..) => "StartMove",
            MoveAction::Promote(..) => "StartPromotion",
            MoveAction::Cancel(..) => "CancelMove",
            MoveAction::Repair(..) => "RepairMove",
            MoveAction::Withdraw(..) => "WithdrawMove",
            MoveAction::Expire => "Expire",
        }
    }
}

/// The next step of a move. A reconciler carries out the action, adds the answer to its [`MoveObserved`],
/// plans again, and stores the status of that second plan.
#[derive(Clone, Debug, PartialEq)]
pub struct MoveStep {
    /// What to do now.
    pub action: Option<MoveAction>,
    /// The status.
    pub status: PlacementMoveStatus,
    /// When to reconcile again at the latest.
    pub again: Duration,
}

/// The target group, with its namespace filled in.
pub fn target_of(object: &PlacementMove) -> GroupRef {
    qualified(&object.spec.target, object.metadata.namespace.as_deref())
}

/// The database and the operation that the status has bound the move to.
pub fn operation_of(object: &PlacementMove) -> Option<(DatabaseName, OperationId)> {
    let status = object.status.as_ref()?;
    let (id, epoch) = (status.database_id.as_ref()?, status.source_epoch?);
    let uid = object.metadata.uid.as_deref().unwrap_or_default();
    let name = status.database.as_ref()?.parse().ok()?;
    Some((name, operation_id(&format!("move {uid} {id} {epoch}"))))
}

/// Whether the status is final. The plan of a finished move needs no answer from a group.
pub fn is_finished(object: &PlacementMove) -> bool {
    let phase = object.status.as_ref().and_then(|status| status.phase);
    matches!(phase, Some(Phase::Completed | Phase::Cancelled | Phase::Failed))
}

/// Plans one step of a move.
pub fn plan_move(observed: &MoveObserved, now: &str) -> MoveStep {
    let object = &observed.object;
    let mut report = Report::new(object, now);
    if is_finished(object) {
        return expire(observed, report.unchanged(), now);
    }
    let mut again = POLL_WAITING;
    let action = match &observed.operation {
        _ if let Some(seen) = promotion::in_charge(observed) => {
            promotion::plan(observed, seen, &mut report, now)
        }
        Seen::Known(Some(record)) => {
            if unix_ms(now) < record.created_at_ms.saturating_add(JUST_STARTED_MS) {
                again = POLL_JUST_STARTED;
            }
            follow(observed, record, &mut report)
        }
        Seen::Known(None) => start(observed, &mut report, now),
        // The move may be running, so it can be neither cancelled nor timed out from here.
        Seen::Unknown => {
            report.lose_contact();
            None
        }
    };
    MoveStep {
        action,
        status: report.finish(),
        again,
    }
}

fn expire(observed: &MoveObserved, status: PlacementMoveStatus, now: &str) -> MoveStep {
    let finished = unix_ms(status.finished_at.as_deref().unwrap_or(now));
    let end = finished.saturating_add(observed.object.spec.lifetime().map_or(u64::MAX, length_ms));
    let left = Duration::from_millis(end.saturating_sub(unix_ms(now)));
    MoveStep {
        action: (left.is_zero() && !observed.is_awaited).then_some(MoveAction::Expire),
        status,
        again: left.clamp(POLL_WAITING, POLL_FINISHED),
    }
}

/// The source has a record of the move.
fn follow(observed: &MoveObserved, record: &Operation, report: &mut Report<'_>) -> Option<MoveAction> {
    let spec = &observed.object.spec;
    report.copy(record);
    if let Some((repair, outcome)) = spec.repair.as_ref().zip(observed.repaired.as_ref()) {
        report.note_repair(&repair.id, outcome, record);
    }
    if record.status != OperationStatus::Running {
        return None;
    }
    if spec.cancel {
        return Some(MoveAction::Cancel(record.database.clone(), record.id));
    }
    let repair = spec
        .repair
        .as_ref()
        .filter(|repair| !report.has_handled(&repair.id))?;
    let request = RepairOperation {
        phase: Some(match repair.phase {
            RepairPhase::Planned => MovePhase::Planned,
            RepairPhase::Fenced => MovePhase::Fenced,
            RepairPhase::Cloning => MovePhase::Cloning,
            RepairPhase::CatchingUp => MovePhase::CatchingUp,
            RepairPhase::Switching => MovePhase::Switching,
        }),
        reason: Some(format!("spec.repair {} of a PlacementMove", repair.id)),
    };
    Some(MoveAction::Repair(record.database.clone(), record.id, request))
}

/// The source has no record: the move has not started, or it ended so long ago that the record is gone.
fn start(observed: &MoveObserved, report: &mut Report<'_>, now: &str) -> Option<MoveAction> {
    let object = &observed.object;
    let bound = operation_of(object);
    let withdraw = bound.clone().map(|(name, id)| MoveAction::Withdraw(name, id));
    if let SubjectSeen::Found(group, actual) = &observed.subject
        && is_at(&target_of(object), group, actual)
    {
        report.find_at_target(actual);
        return withdraw;
    }
    if report.has_started() {
        match &observed.subject {
            SubjectSeen::Unavailable(why) if why.reason == reason::GROUP_NOT_READY => report.lose_contact(),
            _ => {
                report.give_up("the source has no record of the move, and the database is not in the target")
            }
        }
        return None;
    }
    if object.spec.cancel {
        report.cancel();
        return withdraw;
    }
    let left_ms = time_left_ms(object, now);
    let (source, actual, mut request) = match check(observed) {
        Err(obstacle) if obstacle.is_final => {
            report.refuse(&obstacle);
            return withdraw;
        }
        checked if left_ms == 0 => {
            report.time_out(checked.err());
            return withdraw;
        }
        Err(obstacle) => {
            report.wait(&obstacle);
            // The database may come to rest in another group, which the next reconcile has to look up.
            return match &observed.subject {
                SubjectSeen::Found(group, actual) if has_left(group, actual) => {
                    report.unbind();
                    withdraw
                }
                _ => None,
            };
        }
        Ok(checked) => checked,
    };
    if report.bind(source, actual) {
        return withdraw;
    }
    request.drain_timeout_ms = Some(length_ms(&object.spec.drain_timeout));
    request.timeout_ms = Some(left_ms);
    let bandwidth = object.spec.bandwidth.as_ref().and_then(Quantity::units);
    request.copy.bandwidth = bandwidth.map(|bytes| bytes.max(BANDWIDTH_MIN));
    bound.map(|(name, id)| MoveAction::Start(name, id, request))
}

/// The time until `spec.timeout` has passed.
fn time_left_ms(object: &PlacementMove, now: &str) -> u64 {
    let created = object.metadata.creation_timestamp.as_ref();
    let created = unix_ms(&created.map_or_else(|| now.to_owned(), |time| time.0.to_string()));
    let deadline = created.saturating_add(length_ms(&object.spec.timeout));
    deadline.saturating_sub(unix_ms(now))
}

/// The source, the database and the request, if nothing is known to stand in the way.
fn check(observed: &MoveObserved) -> Result<(&GroupRef, &DatabaseInfo, StartMove), Obstacle> {
    let (source, actual) = match &observed.subject {
        SubjectSeen::Unavailable(obstacle) => return Err(obstacle.clone()),
        SubjectSeen::Found(source, actual) => (source, actual),
    };
    if actual.state == DatabaseState::Dropped {
        let message = format!("the database {} was dropped", actual.name);
        return Err(Obstacle::lasting(reason::DATABASE_MISSING, message));
    }
    if has_left(source, actual) {
        let message = format!("another move has taken the database to {}", actual.group);
        // Only a Database object says where to find the database next.
        return Err(match observed.object.spec.database_ref {
            Some(_) => Obstacle::passing(reason::OTHER_MOVE, message),
            None => Obstacle::lasting(reason::OTHER_MOVE, message),
        });
    }
    if actual.operation.is_some() {
        return Err(Obstacle::passing(
            reason::OTHER_MOVE,
            "another move of the database is running",
        ));
    }
    let target = target_of(&observed.object);
    if let Some(obstacle) = observed
        .target
        .obstacle(source, &target)
        .or(observed.refusal.clone())
    {
        return Err(obstacle);
    }
    let label = observed
        .object
        .metadata
        .labels
        .as_ref()
        .and_then(|labels| labels.get(REBALANCE));
    let request = StartMove {
        database_id: Some(actual.id),
        cause: label.and_then(|word| PlacementCause::of_rebalancer(word)),
        ..StartMove::to(group_name(&target)?)
    };
    Ok((source, actual, request))
}

fn group_name(group: &GroupRef) -> Result<GroupName, Obstacle> {
    let invalid = format!("{} is not a valid group name", group.name);
    let parsed = group.name.parse();
    parsed.map_err(|_| Obstacle::lasting(reason::GROUP_MISSING, invalid))
}

/// Whether `made`, which `group` answered with, belongs to another group by now.
fn has_left(group: &GroupRef, actual: &DatabaseInfo) -> bool {
    actual.state == DatabaseState::Released || actual.group.as_str() != group.name
}

/// Whether `target` owns the database, and no other move is taking it away.
fn is_at(target: &GroupRef, group: &GroupRef, actual: &DatabaseInfo) -> bool {
    match has_left(group, actual) {
        true => actual.group.as_str() == target.name,
        false => group == target && actual.operation.is_none() && actual.state != DatabaseState::Dropped,
    }
}
