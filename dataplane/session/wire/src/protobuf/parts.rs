//! Single Protobuf messages of Hrana, for protocols that have their own envelope.

use super::census::Shape;
use super::{decode, encode};
use crate::Malformed;
use orion_api::Value;
use orion_api::hrana::{Batch, BatchResult, Error, Statement, StatementResult};
use prost::Message;

/// Decodes a `Stmt`.
pub fn decode_statement(bytes: &[u8]) -> Result<Statement, Malformed> {
    decode::statement(Some(decode::decode(bytes, Shape::Statement)?))
}

/// Decodes a `Batch`.
pub fn decode_batch(bytes: &[u8]) -> Result<Batch, Malformed> {
    decode::batch(Some(decode::decode(bytes, Shape::Batch)?))
}

/// Encodes a `Value`.
pub fn encode_value(value: Value) -> Vec<u8> {
    encode::value(value).encode_to_vec()
}

/// Encodes a `StmtResult`.
pub fn encode_result(result: StatementResult) -> Vec<u8> {
    encode::statement(result).encode_to_vec()
}

/// Encodes a `BatchResult`.
pub fn encode_batch_result(result: BatchResult) -> Vec<u8> {
    encode::batch(result).encode_to_vec()
}

/// Encodes a message with a `StmtResult` in field 1, or an `Error` in field 2.
pub fn encode_outcome(outcome: Result<StatementResult, Error>) -> Vec<u8> {
    let mut out = Vec::new();
    match outcome {
        Ok(result) => prost::encoding::message::encode(1, &encode::statement(result), &mut out),
        Err(error) => prost::encoding::message::encode(2, &encode::error(error), &mut out),
    }
    out
}
