//! A [`MoveRecord`] is one group's replicated state of one move.

use super::{Side, Stage};
use bytes::Bytes;
use orion_api::admin::{
    CopyProgress, MovePhase, Operation, OperationId, OperationStatus, PhaseChange, Promotion,
};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::entry::{self, Endpoint, Kind, MoveStep};
use std::time::Duration;

/// One move in one group's state machine.
#[derive(Clone, Debug, PartialEq)]
pub struct MoveRecord {
    /// The operation id, which both groups use.
    pub id: OperationId,
    /// The index of the entry that recorded the move.
    pub index: u64,
    /// Orders the records of a group.
    pub(in crate::group) sequence: u64,
    /// Whether this group is the source or the target.
    pub side: Side,
    /// How far the move has progressed in this group.
    pub stage: Stage,
    /// The id of the database that moves.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The epoch of the database in the source.
    pub epoch: Epoch,
    /// The other group.
    pub peer: GroupName,
    /// Where the source forwards requests afterwards.
    pub endpoint: Option<Endpoint>,
    /// How long an open transaction may delay the fence.
    pub drain_timeout: Duration,
    /// How long the move may take.
    pub timeout: Duration,
    /// Present if this group takes the database from a dead one.
    pub promotion: Option<entry::Promotion>,
    /// Whether the other group is in another object-store root.
    pub copies: bool,
    /// How far the target has copied the database. A snapshot omits it, because it is only for display.
    pub progress: Option<entry::Progress>,
    /// The name of the manifest object that travels with the database.
    pub object: Option<String>,
    pub(crate) fenced_version: Option<Version>,
    /// The first request to give the move up.
    pub abort: Option<entry::Abort>,
    /// The last error after which a step was tried again.
    pub error: Option<String>,
    /// The number of attempts: 1, plus one for each recorded retry.
    pub attempts: u32,
    /// When each stage began, by the proposers' wall clocks. Never empty.
    pub history: Vec<(Stage, u64)>,
    /// When the record last changed, in Unix milliseconds.
    pub updated_at_ms: u64,
}

/// Where a database went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// The group that now owns the database.
    pub group: GroupName,
    /// Absent if the source's nodes are members of that group.
    pub endpoint: Option<Endpoint>,
}

impl Destination {
    /// Whether the database has left this object-store root.
    pub fn is_in_other_root(&self) -> bool {
        self.endpoint.as_ref().is_some_and(|to| to.in_other_root)
    }
}

impl MoveRecord {
    /// The record of a move that starts. None if the terms are malformed.
    pub(in crate::group) fn new(
        (id, database): (OperationId, DatabaseId),
        side: Side,
        terms: &entry::MoveTerms,
        (index, at_ms): (u64, u64),
    ) -> Option<MoveRecord> {
        let stage = match terms.promotion {
            Some(_) => Stage::Switching,
            None => Stage::Planned,
        };
        Some(MoveRecord {
            id,
            index,
            sequence: 0,
            side,
            stage,
            database,
            name: terms.name.parse().ok()?,
            epoch: Epoch(terms.epoch),
            peer: terms.peer.parse().ok()?,
            endpoint: terms.endpoint.clone(),
            drain_timeout: Duration::from_millis(terms.drain_timeout_ms),
            timeout: Duration::from_millis(terms.timeout_ms),
            promotion: terms.promotion,
            copies: terms.copies,
            progress: None,
            object: None,
            fenced_version: None,
            abort: None,
            error: None,
            attempts: 1,
            history: vec![(stage, at_ms)],
            updated_at_ms: at_ms,
        })
    }

    /// The terms that it started with.
    pub(in crate::group) fn terms(&self) -> entry::MoveTerms {
        entry::MoveTerms {
            name: self.name.to_string(),
            epoch: self.epoch.0,
            peer: self.peer.to_string(),
            endpoint: self.endpoint.clone(),
            drain_timeout_ms: self.drain_timeout.as_millis() as u64,
            timeout_ms: self.timeout.as_millis() as u64,
            promotion: self.promotion,
            copies: self.copies,
        }
    }

    /// The same move in this stage.
    pub(super) fn at(&self, stage: Stage, at_ms: u64) -> MoveRecord {
        let mut next = self.clone();
        if stage != self.stage {
            next.history.push((stage, at_ms));
        }
        (next.stage, next.updated_at_ms) = (stage, at_ms);
        next
    }

    /// The log entry for a step of this move.
    pub fn entry(&self, step: MoveStep) -> Kind {
        MoveRecord::entry_of(self.id, self.database, step)
    }

    /// The log entry for a step of a move that may have no record yet.
    pub fn entry_of(id: OperationId, database: DatabaseId, step: MoveStep) -> Kind {
        Kind::Move(entry::Move {
            operation: Bytes::copy_from_slice(id.as_bytes()),
            database: Bytes::copy_from_slice(database.as_bytes()),
            at_ms: orion_core::clock::now_ms(),
            step: Some(step),
        })
    }

    /// When the move started.
    pub fn created_at_ms(&self) -> u64 {
        self.history.first().map_or(0, |(_, at_ms)| *at_ms)
    }

    /// The record as the admin API shows it. `group` is the group that keeps it.
    pub fn describe(&self, group: &GroupName) -> Operation {
        let (source, target) = match self.side {
            Side::Source => (group, &self.peer),
            Side::Target => (&self.peer, group),
        };
        let is_cancel = self.abort.as_ref().is_some_and(|abort| abort.is_cancel);
        let abort_reason = self.abort.as_ref().map(|abort| abort.reason.clone());
        let (status, reason) = match self.stage {
            Stage::Completed => (OperationStatus::Completed, None),
            Stage::Aborted if is_cancel => (OperationStatus::Cancelled, abort_reason),
            Stage::Aborted => (OperationStatus::Failed, abort_reason),
            _ => (OperationStatus::Running, self.error.clone().or(abort_reason)),
        };
        let fence = self.history.iter().find(|(stage, _)| *stage == Stage::Fenced);
        let pause = fence.filter(|_| !self.stage.is_running());
        let history = self.history.iter().map(|(stage, at_ms)| PhaseChange {
            phase: phase(*stage),
            at_ms: *at_ms,
        });
        let progress = self.progress.filter(|_| self.stage == Stage::Planned);
        Operation {
            id: self.id,
            database: self.name.clone(),
            database_id: self.database,
            source_group: source.clone(),
            target_group: target.clone(),
            recorded_by: group.clone(),
            source_epoch: self.epoch,
            status,
            phase: match progress {
                Some(it) if it.copied_bytes < it.total_bytes => MovePhase::Cloning,
                Some(_) => MovePhase::CatchingUp,
                None => phase(self.stage),
            },
            progress: progress.map(|it| CopyProgress {
                copied_bytes: it.copied_bytes,
                total_bytes: it.total_bytes,
            }),
            fenced_version: self.fenced_version,
            pause_ms: pause.map(|(_, at_ms)| self.updated_at_ms.saturating_sub(*at_ms)),
            attempts: self.attempts,
            reason,
            created_at_ms: self.created_at_ms(),
            updated_at_ms: self.updated_at_ms,
            history: history.collect(),
            promotion: self.promotion.map(|promotion| Promotion {
                automatic: promotion.automatic,
                complete_until_ms: promotion.complete_until_ms,
                separate: self.copies,
            }),
        }
    }
}

fn phase(stage: Stage) -> MovePhase {
    match stage {
        Stage::Planned => MovePhase::Planned,
        Stage::Fenced => MovePhase::Fenced,
        Stage::Switching => MovePhase::Switching,
        Stage::Completed => MovePhase::Completed,
        Stage::Aborted => MovePhase::Failed,
    }
}
