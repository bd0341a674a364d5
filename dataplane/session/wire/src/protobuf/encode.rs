//! Encodes the server's Protobuf messages.
//!
//! LIMIT: the schema has no field for the `orion` object, for extended error codes or for a statement's
//! statistics.

use super::replies::{
    self as proto, CursorEntryKind, ServerMessageKind, SocketResponseKind, StreamResponseKind,
};
use super::requests::{self, ValueKind};
use crate::{ServerMessage, SocketResponse};
use orion_api::Value;
use orion_api::hrana::{
    BatchResult, Column, CursorEntry, CursorReply, DescribeResult, Error, Outcome, PipelineReply, Response,
    StatementResult,
};
use prost::Message;

const VEC_GROWS: &str = "a Vec grows as needed";

/// Appends the body of the reply to a pipeline.
pub fn write_pipeline_reply(out: &mut Vec<u8>, reply: PipelineReply) {
    let body = proto::PipelineBody {
        baton: reply.baton,
        base_url: reply.base_url,
        results: each(reply.results, stream_result),
    };
    out.reserve_exact(body.encoded_len());
    body.encode(out).expect(VEC_GROWS);
}

pub(crate) fn write_cursor_head(out: &mut Vec<u8>, head: CursorReply) {
    let head = proto::PipelineBody {
        baton: head.baton,
        base_url: head.base_url,
        results: Vec::new(),
    };
    head.encode_length_delimited(out).expect(VEC_GROWS);
}

pub(crate) fn write_delimited_entry(out: &mut Vec<u8>, entry: CursorEntry) {
    cursor_entry(entry).encode_length_delimited(out).expect(VEC_GROWS);
}

pub(crate) fn write_entry(out: &mut Vec<u8>, entry: CursorEntry) {
    cursor_entry(entry).encode(out).expect(VEC_GROWS);
}

pub(crate) fn server_message(message: ServerMessage) -> Vec<u8> {
    let kind = match message {
        ServerMessage::Hello(Ok(())) => ServerMessageKind::HelloOk(()),
        ServerMessage::Hello(Err(why)) => {
            ServerMessageKind::HelloError(proto::HelloError { error: error(why) })
        }
        ServerMessage::Response { request_id, result } => match result {
            Ok(response) => {
                let kind = Some(socket_response(response));
                ServerMessageKind::ResponseOk(proto::ResponseOk { request_id, kind })
            }
            Err(why) => {
                let error = error(why);
                ServerMessageKind::ResponseError(proto::ResponseError { request_id, error })
            }
        },
    };
    proto::ServerMessage { kind: Some(kind) }.encode_to_vec()
}

fn each<T, U>(list: Vec<T>, convert: fn(T) -> U) -> Vec<U> {
    list.into_iter().map(convert).collect()
}

fn stream_result(outcome: Outcome) -> proto::StreamResult {
    let (ok, error) = match outcome {
        Outcome::Ok(response) => {
            let kind = Some(stream_response(response));
            (Some(proto::StreamResponse { kind }), None)
        }
        Outcome::Error(why) => (None, Some(error(why))),
    };
    proto::StreamResult { ok, error }
}

fn stream_response(response: Response) -> StreamResponseKind {
    match response {
        Response::Close => StreamResponseKind::Close(()),
        Response::Execute(result) => StreamResponseKind::Execute(proto::Executed {
            result: statement(result),
        }),
        Response::Batch(result) => StreamResponseKind::Batch(proto::Batched {
            result: batch(result),
        }),
        Response::Sequence => StreamResponseKind::Sequence(()),
        Response::Describe(result) => StreamResponseKind::Describe(proto::Described {
            result: description(result),
        }),
        Response::StoreSql => StreamResponseKind::StoreSql(()),
        Response::CloseSql => StreamResponseKind::CloseSql(()),
        Response::GetAutocommit { is_autocommit } => {
            StreamResponseKind::GetAutocommit(proto::Autocommit { is_autocommit })
        }
    }
}

fn socket_response(response: SocketResponse) -> SocketResponseKind {
    match response {
        SocketResponse::OpenStream => SocketResponseKind::OpenStream(()),
        SocketResponse::OpenCursor => SocketResponseKind::OpenCursor(()),
        SocketResponse::CloseCursor => SocketResponseKind::CloseCursor(()),
        SocketResponse::FetchCursor { entries, done } => {
            SocketResponseKind::FetchCursor(proto::Fetched { entries, done })
        }
        SocketResponse::Shared(response) => match stream_response(response) {
            StreamResponseKind::Close(()) => SocketResponseKind::CloseStream(()),
            StreamResponseKind::Execute(result) => SocketResponseKind::Execute(result),
            StreamResponseKind::Batch(result) => SocketResponseKind::Batch(result),
            StreamResponseKind::Sequence(()) => SocketResponseKind::Sequence(()),
            StreamResponseKind::Describe(result) => SocketResponseKind::Describe(result),
            StreamResponseKind::StoreSql(()) => SocketResponseKind::StoreSql(()),
            StreamResponseKind::CloseSql(()) => SocketResponseKind::CloseSql(()),
            StreamResponseKind::GetAutocommit(state) => SocketResponseKind::GetAutocommit(state),
        },
    }
}

fn cursor_entry(entry: CursorEntry) -> proto::CursorEntry {
    let kind = match entry {
        CursorEntry::StepBegin { step, cols } => Some(CursorEntryKind::StepBegin(proto::StepBegin {
            step,
            cols: each(cols, column),
        })),
        CursorEntry::Row(values) => Some(CursorEntryKind::Row(row(values))),
        CursorEntry::StepEnd {
            affected_row_count,
            last_insert_rowid,
        } => Some(CursorEntryKind::StepEnd(proto::StepEnd {
            affected_row_count,
            last_insert_rowid,
        })),
        CursorEntry::StepError { step, error: why } => {
            Some(CursorEntryKind::StepError(step_error(step, why)))
        }
        CursorEntry::Error(why) => Some(CursorEntryKind::Error(error(why))),
        // The schema has no such entry, and `entries` yields none.
        CursorEntry::ReplicationIndex(_) => None,
    };
    proto::CursorEntry { kind }
}

pub(super) fn statement(result: StatementResult) -> proto::StatementResult {
    proto::StatementResult {
        cols: each(result.cols, column),
        rows: each(result.rows, row),
        affected_row_count: result.affected_row_count,
        last_insert_rowid: result.last_insert_rowid,
    }
}

pub(super) fn batch(batch: BatchResult) -> proto::BatchResult {
    let results = (0..).zip(batch.step_results).filter_map(|(step, result)| {
        let result = statement(result?);
        Some(proto::StepResult { step, result })
    });
    let errors = (0..).zip(batch.step_errors);
    proto::BatchResult {
        step_results: results.collect(),
        step_errors: errors
            .filter_map(|(step, why)| Some(step_error(step, why?)))
            .collect(),
    }
}

fn step_error(step: u32, why: Error) -> proto::StepError {
    let error = error(why);
    proto::StepError { step, error }
}

fn description(result: DescribeResult) -> proto::DescribeResult {
    proto::DescribeResult {
        params: each(result.params, |parameter| proto::Parameter {
            name: parameter.name,
        }),
        cols: each(result.cols, column),
        is_explain: result.is_explain,
        is_readonly: result.is_readonly,
    }
}

pub(super) fn error(error: Error) -> proto::Error {
    proto::Error {
        message: error.message,
        code: Some(error.code),
    }
}

fn column(Column { name, decltype }: Column) -> proto::Column {
    proto::Column { name, decltype }
}

fn row(values: Vec<Value>) -> proto::Row {
    let values = each(values, value);
    proto::Row { values }
}

pub(super) fn value(value: Value) -> requests::Value {
    let kind = match value {
        Value::Null => ValueKind::Null(()),
        Value::Integer(number) => ValueKind::Integer(number),
        Value::Real(number) => ValueKind::Float(number),
        Value::Text(text) => ValueKind::Text(text),
        Value::Blob(bytes) => ValueKind::Blob(bytes),
    };
    requests::Value { kind: Some(kind) }
}
