//! Move records in a local snapshot. Since level 5.

use crate::group::moves::{MoveRecord, Side, Stage};
use bytes::Bytes;
use orion_api::admin::OperationId;
use orion_api::{DatabaseId, Version};
use orion_core::entry;

/// The stages by their numbers in a snapshot. New ones are added at the end.
const STAGES: [Stage; 5] = [
    Stage::Planned,
    Stage::Fenced,
    Stage::Switching,
    Stage::Completed,
    Stage::Aborted,
];

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct MoveMessage {
    #[prost(bytes = "bytes", tag = "1")]
    operation: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    database: Bytes,
    #[prost(uint64, tag = "3")]
    sequence: u64,
    #[prost(bool, tag = "4")]
    is_target: bool,
    #[prost(message, optional, tag = "5")]
    terms: Option<entry::MoveTerms>,
    #[prost(string, optional, tag = "6")]
    object: Option<String>,
    #[prost(uint64, optional, tag = "7")]
    fenced_version: Option<u64>,
    #[prost(message, optional, tag = "8")]
    abort: Option<entry::Abort>,
    #[prost(string, optional, tag = "9")]
    error: Option<String>,
    #[prost(uint32, tag = "10")]
    attempts: u32,
    /// The last one is the present stage.
    #[prost(message, repeated, tag = "11")]
    history: Vec<StageMessage>,
    #[prost(uint64, tag = "12")]
    updated_at_ms: u64,
    #[prost(uint64, tag = "13")]
    index: u64,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct StageMessage {
    #[prost(uint32, tag = "1")]
    stage: u32,
    #[prost(uint64, tag = "2")]
    at_ms: u64,
}

impl MoveMessage {
    pub(super) fn of(record: &MoveRecord) -> MoveMessage {
        let history = record.history.iter().map(|(stage, at_ms)| StageMessage {
            stage: STAGES.iter().take_while(|known| *known != stage).count() as u32,
            at_ms: *at_ms,
        });
        MoveMessage {
            operation: Bytes::copy_from_slice(record.id.as_bytes()),
            database: Bytes::copy_from_slice(record.database.as_bytes()),
            index: record.index,
            sequence: record.sequence,
            is_target: record.side == Side::Target,
            terms: Some(record.terms()),
            object: record.object.clone(),
            fenced_version: record.fenced_version.map(|version| version.0),
            abort: record.abort.clone(),
            error: record.error.clone(),
            attempts: record.attempts,
            history: history.collect(),
            updated_at_ms: record.updated_at_ms,
        }
    }

    /// None if the message is malformed.
    pub(super) fn restore(self) -> Option<MoveRecord> {
        let id = OperationId::from_slice(&self.operation).ok()?;
        let database = DatabaseId::from_bytes(self.database.as_ref().try_into().ok()?);
        let side = if self.is_target {
            Side::Target
        } else {
            Side::Source
        };
        let stage_of = |message: &StageMessage| Some((*STAGES.get(message.stage as usize)?, message.at_ms));
        let history: Vec<_> = self.history.iter().map(stage_of).collect::<Option<_>>()?;
        Some(MoveRecord {
            sequence: self.sequence,
            stage: history.last()?.0,
            object: self.object,
            fenced_version: self.fenced_version.map(Version),
            abort: self.abort,
            error: self.error,
            attempts: self.attempts,
            history,
            ..MoveRecord::new(
                (id, database),
                side,
                &self.terms?,
                (self.index, self.updated_at_ms),
            )?
        })
    }
}
