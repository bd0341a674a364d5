//! The plan of a PlacementMove of type Promote whose source does not answer.
//!
//! All requests go to the target. The target decides whether the source is dead, because the reconciler may
//! merely be unable to reach it. The operation id depends only on the manifest, so a reconciler that
//! crashes finds the promotion again.
//!
//! INVARIANT: a manifest promotes once, also if its object is created again or its cluster is lost. Tested by
//! `a_promotion_that_is_applied_again_is_refused`.

use super::report::Report;
use super::{MoveAction, MoveObserved, SubjectSeen, group_name, target_of, time_left_ms};
use crate::Seen;
use crate::attempt::operation_id;
use crate::obstacle::Obstacle;
use crate::time::{length_ms, text_of, unix_ms};
use orion_api::admin::{Operation, OperationId, OperationStatus, StartPromotion};
use orion_api::{DatabaseId, DatabaseName};
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use orion_crds::{Duration, PlacementMove};

/// The database of a promotion, as far as it is known without its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromotionSubject {
    /// The group that last owned the database.
    pub source: GroupRef,
    /// The name of the database.
    pub name: DatabaseName,
    /// The id of the database.
    pub id: DatabaseId,
    /// The `failover.maxStaleness` of its Database object.
    pub max_staleness: Option<Duration>,
}

/// What the target of a promotion reports.
#[derive(Clone, Debug)]
pub struct PromotionSeen {
    /// The database.
    pub subject: PromotionSubject,
    /// The target's records of the database's moves, oldest first, including the one under [`promotion_id`].
    pub records: Seen<Vec<Operation>>,
    /// Whether the target owns the database.
    pub has_arrived: bool,
    /// Whether the target is in another object-store root than the source.
    pub is_other_root: bool,
}

impl PromotionSeen {
    /// The record of this object's promotion, or of another takeover that has brought the database here.
    fn record(&self, object: &PlacementMove) -> Option<&Operation> {
        let records = self.records.known()?;
        let own = records.iter().find(|record| record.id == promotion_id(object));
        let is_takeover = |record: &&Operation| {
            record.promotion.is_some()
                && record.database_id == self.subject.id
                && record.status == OperationStatus::Completed
        };
        own.or(records.last().filter(is_takeover).filter(|_| self.has_arrived))
    }
}

/// The operation id under which the target records the promotion.
pub fn promotion_id(object: &PlacementMove) -> OperationId {
    let (metadata, spec) = (&object.metadata, &object.spec);
    let of_object = spec.database_ref.as_ref().map(|database| &database.name);
    let database = of_object.or(spec.unmanaged.as_ref().map(|unmanaged| &unmanaged.database_id));
    let parts = [
        metadata.namespace.as_ref(),
        metadata.name.as_ref(),
        database,
        Some(&spec.target.name),
    ];
    operation_id(&format!(
        "promote {}",
        parts.map(|part| part.map_or("", String::as_str)).join(" ")
    ))
}

/// Whether the record had ended before this object was created.
fn is_of_earlier_object(record: &Operation, object: &PlacementMove) -> bool {
    let created = object.metadata.creation_timestamp.as_ref();
    let created_ms = created.map_or(0, |time| unix_ms(&time.0.to_string()));
    record.status != OperationStatus::Running && record.updated_at_ms < created_ms
}

/// The target's report, unless the source answers and can carry out an ordinary move.
pub(super) fn in_charge(observed: &MoveObserved) -> Option<&PromotionSeen> {
    let seen = observed.promotion.as_ref()?;
    let is_silent =
        matches!(&observed.subject, SubjectSeen::Unavailable(why) if why.reason == reason::GROUP_NOT_READY);
    let is_in_charge = match &observed.operation {
        _ if seen.record(&observed.object).is_some() => true,
        Seen::Known(Some(_)) => false,
        // A source that has lost its bucket still answers, but cannot carry out a move.
        Seen::Known(None) if seen.is_other_root && observed.object.spec.force => true,
        // A target that does not answer may have recorded the promotion.
        Seen::Known(None) => is_silent || seen.records == Seen::Unknown,
        Seen::Unknown => true,
    };
    is_in_charge.then_some(seen)
}

pub(super) fn plan(
    observed: &MoveObserved,
    seen: &PromotionSeen,
    report: &mut Report<'_>,
    now: &str,
) -> Option<MoveAction> {
    let object = &observed.object;
    report.name_subject(&seen.subject);
    if let Some(record) = seen.record(object) {
        if !seen.has_arrived && !report.has_started() && is_of_earlier_object(record, object) {
            let message = format!(
                "a PlacementMove of this name has already run at {}, and is not repeated; to promote again, use another name",
                text_of(record.updated_at_ms)
            );
            report.refuse(&Obstacle::lasting(reason::REFUSED, message));
            return None;
        }
        report.copy(record);
        if seen.is_other_root {
            report.omit_copied();
        }
        return None;
    }
    // A move or a takeover that has started may complete at any time.
    let may_end = !report.has_started();
    match request(observed, seen) {
        _ if seen.has_arrived => report.end_at_target(),
        _ if may_end && object.spec.cancel => report.cancel(),
        Err(obstacle) if may_end && obstacle.is_final => report.refuse(&obstacle),
        checked if may_end && time_left_ms(object, now) == 0 => report.time_out(checked.err()),
        Err(obstacle) => report.wait(&obstacle),
        Ok(_) if object.spec.cancel => report.lose_contact(),
        Ok(request) => {
            report.await_target(seen);
            return Some(MoveAction::Promote(
                seen.subject.name.clone(),
                promotion_id(object),
                request,
            ));
        }
    }
    None
}

fn request(observed: &MoveObserved, seen: &PromotionSeen) -> Result<StartPromotion, Obstacle> {
    let (spec, subject, target) = (&observed.object.spec, &seen.subject, target_of(&observed.object));
    let unanswered = (seen.records == Seen::Unknown).then(|| Obstacle::unanswered(&target.name));
    let obstacle = observed.target.obstacle(&subject.source, &target);
    if let Some(obstacle) = obstacle.or(unanswered).or(observed.refusal.clone()) {
        return Err(obstacle);
    }
    let max_staleness = spec.max_staleness.as_ref().or(subject.max_staleness.as_ref());
    Ok(StartPromotion {
        database_id: Some(subject.id),
        max_staleness_ms: max_staleness.map(length_ms),
        force: spec.force,
        ..StartPromotion::to(group_name(&target)?)
    })
}
