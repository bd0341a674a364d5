//! The Protobuf messages that clients send. `()` is a message without fields.

use bytes::Bytes;
use prost::{Message, Oneof};

#[derive(Message)]
pub(super) struct PipelineBody {
    #[prost(string, optional, tag = "1")]
    pub baton: Option<String>,
    #[prost(message, repeated, tag = "2")]
    pub requests: Vec<StreamRequest>,
}

#[derive(Message)]
pub(super) struct CursorBody {
    #[prost(string, optional, tag = "1")]
    pub baton: Option<String>,
    #[prost(message, optional, tag = "2")]
    pub batch: Option<Batch>,
}

#[derive(Message)]
pub(super) struct StreamRequest {
    #[prost(oneof = "StreamRequestKind", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    pub kind: Option<StreamRequestKind>,
}

#[derive(Oneof)]
pub(super) enum StreamRequestKind {
    #[prost(message, tag = "1")]
    Close(()),
    #[prost(message, tag = "2")]
    Execute(Execute),
    #[prost(message, tag = "3")]
    Batch(RunBatch),
    #[prost(message, tag = "4")]
    Sequence(Text),
    #[prost(message, tag = "5")]
    Describe(Text),
    #[prost(message, tag = "6")]
    StoreSql(StoreSql),
    #[prost(message, tag = "7")]
    CloseSql(Id),
    #[prost(message, tag = "8")]
    GetAutocommit(()),
}

#[derive(Message)]
pub(super) struct Execute {
    #[prost(message, optional, tag = "1")]
    pub stmt: Option<Statement>,
}

#[derive(Message)]
pub(super) struct RunBatch {
    #[prost(message, optional, tag = "1")]
    pub batch: Option<Batch>,
}

#[derive(Message)]
pub(super) struct Text {
    #[prost(string, optional, tag = "1")]
    pub sql: Option<String>,
    #[prost(int32, optional, tag = "2")]
    pub sql_id: Option<i32>,
}

#[derive(Message)]
pub(super) struct StoreSql {
    #[prost(int32, tag = "1")]
    pub sql_id: i32,
    #[prost(string, tag = "2")]
    pub sql: String,
}

/// A request whose only field is the id of a stream, a cursor or an SQL text.
#[derive(Message)]
pub(super) struct Id {
    #[prost(int32, tag = "1")]
    pub id: i32,
}

#[derive(Message)]
pub(super) struct ClientMessage {
    #[prost(oneof = "ClientMessageKind", tags = "1, 2")]
    pub kind: Option<ClientMessageKind>,
}

#[derive(Oneof)]
pub(super) enum ClientMessageKind {
    #[prost(message, tag = "1")]
    Hello(Hello),
    #[prost(message, tag = "2")]
    Request(SocketRequest),
}

#[derive(Message)]
pub(super) struct Hello {
    #[prost(string, optional, tag = "1")]
    pub jwt: Option<String>,
}

#[derive(Message)]
pub(super) struct SocketRequest {
    #[prost(int32, tag = "1")]
    pub request_id: i32,
    #[prost(oneof = "SocketRequestKind", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13")]
    pub kind: Option<SocketRequestKind>,
}

#[derive(Oneof)]
pub(super) enum SocketRequestKind {
    #[prost(message, tag = "2")]
    OpenStream(Id),
    #[prost(message, tag = "3")]
    CloseStream(Id),
    #[prost(message, tag = "4")]
    Execute(SocketExecute),
    #[prost(message, tag = "5")]
    Batch(SocketBatch),
    #[prost(message, tag = "6")]
    OpenCursor(OpenCursor),
    #[prost(message, tag = "7")]
    CloseCursor(Id),
    #[prost(message, tag = "8")]
    FetchCursor(FetchCursor),
    #[prost(message, tag = "9")]
    Sequence(SocketText),
    #[prost(message, tag = "10")]
    Describe(SocketText),
    #[prost(message, tag = "11")]
    StoreSql(StoreSql),
    #[prost(message, tag = "12")]
    CloseSql(Id),
    #[prost(message, tag = "13")]
    GetAutocommit(Id),
}

#[derive(Message)]
pub(super) struct SocketExecute {
    #[prost(int32, tag = "1")]
    pub stream_id: i32,
    #[prost(message, optional, tag = "2")]
    pub stmt: Option<Statement>,
}

#[derive(Message)]
pub(super) struct SocketBatch {
    #[prost(int32, tag = "1")]
    pub stream_id: i32,
    #[prost(message, optional, tag = "2")]
    pub batch: Option<Batch>,
}

#[derive(Message)]
pub(super) struct SocketText {
    #[prost(int32, tag = "1")]
    pub stream_id: i32,
    #[prost(string, optional, tag = "2")]
    pub sql: Option<String>,
    #[prost(int32, optional, tag = "3")]
    pub sql_id: Option<i32>,
}

#[derive(Message)]
pub(super) struct OpenCursor {
    #[prost(int32, tag = "1")]
    pub stream_id: i32,
    #[prost(int32, tag = "2")]
    pub cursor_id: i32,
    #[prost(message, optional, tag = "3")]
    pub batch: Option<Batch>,
}

#[derive(Message)]
pub(super) struct FetchCursor {
    #[prost(int32, tag = "1")]
    pub cursor_id: i32,
    #[prost(uint32, tag = "2")]
    pub max_count: u32,
}

#[derive(Message)]
pub(super) struct Statement {
    #[prost(string, optional, tag = "1")]
    pub sql: Option<String>,
    #[prost(int32, optional, tag = "2")]
    pub sql_id: Option<i32>,
    #[prost(message, repeated, tag = "3")]
    pub args: Vec<Value>,
    #[prost(message, repeated, tag = "4")]
    pub named_args: Vec<NamedArg>,
    #[prost(bool, optional, tag = "5")]
    pub want_rows: Option<bool>,
}

#[derive(Message)]
pub(super) struct NamedArg {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, optional, tag = "2")]
    pub value: Option<Value>,
}

#[derive(Message)]
pub(super) struct Batch {
    #[prost(message, repeated, tag = "1")]
    pub steps: Vec<Step>,
}

#[derive(Message)]
pub(super) struct Step {
    #[prost(message, optional, tag = "1")]
    pub condition: Option<Condition>,
    #[prost(message, optional, tag = "2")]
    pub stmt: Option<Statement>,
}

#[derive(Message)]
pub(super) struct Condition {
    #[prost(oneof = "ConditionKind", tags = "1, 2, 3, 4, 5, 6")]
    pub kind: Option<ConditionKind>,
}

#[derive(Oneof)]
pub(super) enum ConditionKind {
    #[prost(uint32, tag = "1")]
    StepOk(u32),
    #[prost(uint32, tag = "2")]
    StepError(u32),
    #[prost(message, tag = "3")]
    Not(Box<Condition>),
    #[prost(message, tag = "4")]
    And(Conditions),
    #[prost(message, tag = "5")]
    Or(Conditions),
    #[prost(message, tag = "6")]
    IsAutocommit(()),
}

#[derive(Message)]
pub(super) struct Conditions {
    #[prost(message, repeated, tag = "1")]
    pub conds: Vec<Condition>,
}

/// An argument, or a value of a row.
#[derive(Message)]
pub(super) struct Value {
    #[prost(oneof = "ValueKind", tags = "1, 2, 3, 4, 5")]
    pub kind: Option<ValueKind>,
}

#[derive(Oneof)]
pub(super) enum ValueKind {
    #[prost(message, tag = "1")]
    Null(()),
    #[prost(sint64, tag = "2")]
    Integer(i64),
    #[prost(double, tag = "3")]
    Float(f64),
    #[prost(string, tag = "4")]
    Text(String),
    #[prost(bytes, tag = "5")]
    Blob(Bytes),
}
