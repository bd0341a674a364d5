//! The Protobuf messages that the server sends. `()` is a message without fields.

use super::requests::Value;
use bytes::Bytes;
use prost::{Message, Oneof};

/// The reply to a pipeline. Without results, it is also the head of the reply to a cursor request.
#[derive(Message)]
pub(super) struct PipelineBody {
    #[prost(string, optional, tag = "1")]
    pub baton: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub base_url: Option<String>,
    #[prost(message, repeated, tag = "3")]
    pub results: Vec<StreamResult>,
}

/// Exactly one field is set.
#[derive(Message)]
pub(super) struct StreamResult {
    #[prost(message, optional, tag = "1")]
    pub ok: Option<StreamResponse>,
    #[prost(message, optional, tag = "2")]
    pub error: Option<Error>,
}

#[derive(Message)]
pub(super) struct StreamResponse {
    #[prost(oneof = "StreamResponseKind", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    pub kind: Option<StreamResponseKind>,
}

#[derive(Oneof)]
pub(super) enum StreamResponseKind {
    #[prost(message, tag = "1")]
    Close(()),
    #[prost(message, tag = "2")]
    Execute(Executed),
    #[prost(message, tag = "3")]
    Batch(Batched),
    #[prost(message, tag = "4")]
    Sequence(()),
    #[prost(message, tag = "5")]
    Describe(Described),
    #[prost(message, tag = "6")]
    StoreSql(()),
    #[prost(message, tag = "7")]
    CloseSql(()),
    #[prost(message, tag = "8")]
    GetAutocommit(Autocommit),
}

#[derive(Message)]
pub(super) struct ServerMessage {
    #[prost(oneof = "ServerMessageKind", tags = "1, 2, 3, 4")]
    pub kind: Option<ServerMessageKind>,
}

#[derive(Oneof)]
pub(super) enum ServerMessageKind {
    #[prost(message, tag = "1")]
    HelloOk(()),
    #[prost(message, tag = "2")]
    HelloError(HelloError),
    #[prost(message, tag = "3")]
    ResponseOk(ResponseOk),
    #[prost(message, tag = "4")]
    ResponseError(ResponseError),
}

#[derive(Message)]
pub(super) struct HelloError {
    #[prost(message, required, tag = "1")]
    pub error: Error,
}

#[derive(Message)]
pub(super) struct ResponseError {
    #[prost(int32, tag = "1")]
    pub request_id: i32,
    #[prost(message, required, tag = "2")]
    pub error: Error,
}

#[derive(Message)]
pub(super) struct ResponseOk {
    #[prost(int32, tag = "1")]
    pub request_id: i32,
    #[prost(oneof = "SocketResponseKind", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13")]
    pub kind: Option<SocketResponseKind>,
}

#[derive(Oneof)]
pub(super) enum SocketResponseKind {
    #[prost(message, tag = "2")]
    OpenStream(()),
    #[prost(message, tag = "3")]
    CloseStream(()),
    #[prost(message, tag = "4")]
    Execute(Executed),
    #[prost(message, tag = "5")]
    Batch(Batched),
    #[prost(message, tag = "6")]
    OpenCursor(()),
    #[prost(message, tag = "7")]
    CloseCursor(()),
    #[prost(message, tag = "8")]
    FetchCursor(Fetched),
    #[prost(message, tag = "9")]
    Sequence(()),
    #[prost(message, tag = "10")]
    Describe(Described),
    #[prost(message, tag = "11")]
    StoreSql(()),
    #[prost(message, tag = "12")]
    CloseSql(()),
    #[prost(message, tag = "13")]
    GetAutocommit(Autocommit),
}

#[derive(Message)]
pub(super) struct Executed {
    #[prost(message, required, tag = "1")]
    pub result: StatementResult,
}

#[derive(Message)]
pub(super) struct Batched {
    #[prost(message, required, tag = "1")]
    pub result: BatchResult,
}

#[derive(Message)]
pub(super) struct Described {
    #[prost(message, required, tag = "1")]
    pub result: DescribeResult,
}

#[derive(Message)]
pub(super) struct Autocommit {
    #[prost(bool, tag = "1")]
    pub is_autocommit: bool,
}

#[derive(Message)]
pub(super) struct Fetched {
    /// Encoded [`CursorEntry`] messages. On the wire, bytes and a nested message are the same.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub entries: Vec<Bytes>,
    #[prost(bool, tag = "2")]
    pub done: bool,
}

#[derive(Message)]
pub(super) struct Error {
    #[prost(string, tag = "1")]
    pub message: String,
    #[prost(string, optional, tag = "2")]
    pub code: Option<String>,
}

#[derive(Message)]
pub(super) struct StatementResult {
    #[prost(message, repeated, tag = "1")]
    pub cols: Vec<Column>,
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<Row>,
    #[prost(uint64, tag = "3")]
    pub affected_row_count: u64,
    #[prost(sint64, optional, tag = "4")]
    pub last_insert_rowid: Option<i64>,
}

#[derive(Message)]
pub(super) struct Column {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub decltype: Option<String>,
}

#[derive(Message)]
pub(super) struct Row {
    #[prost(message, repeated, tag = "1")]
    pub values: Vec<Value>,
}

/// The specification has two maps by step. On the wire, a map is a list of such pairs.
#[derive(Message)]
pub(super) struct BatchResult {
    #[prost(message, repeated, tag = "1")]
    pub step_results: Vec<StepResult>,
    #[prost(message, repeated, tag = "2")]
    pub step_errors: Vec<StepError>,
}

#[derive(Message)]
pub(super) struct StepResult {
    #[prost(uint32, tag = "1")]
    pub step: u32,
    #[prost(message, required, tag = "2")]
    pub result: StatementResult,
}

#[derive(Message)]
pub(super) struct StepError {
    #[prost(uint32, tag = "1")]
    pub step: u32,
    #[prost(message, required, tag = "2")]
    pub error: Error,
}

#[derive(Message)]
pub(super) struct CursorEntry {
    #[prost(oneof = "CursorEntryKind", tags = "1, 2, 3, 4, 5")]
    pub kind: Option<CursorEntryKind>,
}

#[derive(Oneof)]
pub(super) enum CursorEntryKind {
    #[prost(message, tag = "1")]
    StepBegin(StepBegin),
    #[prost(message, tag = "2")]
    StepEnd(StepEnd),
    #[prost(message, tag = "3")]
    StepError(StepError),
    #[prost(message, tag = "4")]
    Row(Row),
    #[prost(message, tag = "5")]
    Error(Error),
}

#[derive(Message)]
pub(super) struct StepBegin {
    #[prost(uint32, tag = "1")]
    pub step: u32,
    #[prost(message, repeated, tag = "2")]
    pub cols: Vec<Column>,
}

#[derive(Message)]
pub(super) struct StepEnd {
    #[prost(uint64, tag = "1")]
    pub affected_row_count: u64,
    #[prost(sint64, optional, tag = "2")]
    pub last_insert_rowid: Option<i64>,
}

#[derive(Message)]
pub(super) struct DescribeResult {
    #[prost(message, repeated, tag = "1")]
    pub params: Vec<Parameter>,
    #[prost(message, repeated, tag = "2")]
    pub cols: Vec<Column>,
    #[prost(bool, tag = "3")]
    pub is_explain: bool,
    #[prost(bool, tag = "4")]
    pub is_readonly: bool,
}

#[derive(Message)]
pub(super) struct Parameter {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
}
