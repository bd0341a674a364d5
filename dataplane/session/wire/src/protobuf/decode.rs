//! Decodes the Protobuf messages of clients.

use super::census::{self, Shape};
use super::requests::{
    self as proto, ClientMessageKind, ConditionKind, SocketRequestKind, StreamRequestKind, ValueKind,
};
use crate::{ClientMessage, Malformed, SocketRequest};
use orion_api::Value;
use orion_api::hrana::{
    Batch, Condition, CursorRequest, NamedArg, PipelineRequest, Request, Statement, Step,
};
use prost::Message;

pub(crate) fn pipeline(bytes: &[u8]) -> Result<PipelineRequest, Malformed> {
    let body: proto::PipelineBody = decode(bytes, Shape::Pipeline)?;
    Ok(PipelineRequest {
        baton: body.baton,
        requests: each(body.requests, stream_request)?,
    })
}

pub(crate) fn cursor(bytes: &[u8]) -> Result<CursorRequest, Malformed> {
    let body: proto::CursorBody = decode(bytes, Shape::Cursor)?;
    Ok(CursorRequest {
        baton: body.baton,
        batch: batch(body.batch)?,
    })
}

pub(crate) fn client_message(bytes: &[u8]) -> Result<ClientMessage, Malformed> {
    let message: proto::ClientMessage = decode(bytes, Shape::ClientMessage)?;
    Ok(match known(message.kind, "message")? {
        ClientMessageKind::Hello(hello) => ClientMessage::Hello { jwt: hello.jwt },
        ClientMessageKind::Request(request) => ClientMessage::Request {
            request_id: request.request_id,
            request: socket_request(known(request.kind, "request")?)?,
        },
    })
}

pub(super) fn decode<M: Message + Default>(bytes: &[u8], shape: Shape) -> Result<M, Malformed> {
    census::check(bytes, shape)?;
    M::decode(bytes).map_err(Malformed::new)
}

fn known<T>(field: Option<T>, what: &str) -> Result<T, Malformed> {
    field.ok_or_else(|| Malformed(format!("a {what} is missing, or has an unknown type")))
}

fn each<T, U>(list: Vec<T>, convert: fn(T) -> Result<U, Malformed>) -> Result<Vec<U>, Malformed> {
    list.into_iter().map(convert).collect()
}

fn stream_request(request: proto::StreamRequest) -> Result<Request, Malformed> {
    Ok(match known(request.kind, "request")? {
        StreamRequestKind::Close(()) => Request::Close,
        StreamRequestKind::Execute(execute) => Request::Execute(statement(execute.stmt)?),
        StreamRequestKind::Batch(run) => Request::Batch(batch(run.batch)?),
        StreamRequestKind::Sequence(proto::Text { sql, sql_id }) => Request::Sequence { sql, sql_id },
        StreamRequestKind::Describe(proto::Text { sql, sql_id }) => Request::Describe { sql, sql_id },
        StreamRequestKind::StoreSql(proto::StoreSql { sql_id, sql }) => Request::StoreSql { sql_id, sql },
        StreamRequestKind::CloseSql(text) => Request::CloseSql { sql_id: text.id },
        StreamRequestKind::GetAutocommit(()) => Request::GetAutocommit,
    })
}

fn socket_request(request: SocketRequestKind) -> Result<SocketRequest, Malformed> {
    let on = |stream_id, request| SocketRequest::OnStream { stream_id, request };
    Ok(match request {
        SocketRequestKind::OpenStream(stream) => SocketRequest::OpenStream { stream_id: stream.id },
        SocketRequestKind::CloseStream(stream) => SocketRequest::CloseStream { stream_id: stream.id },
        SocketRequestKind::Execute(run) => on(run.stream_id, Request::Execute(statement(run.stmt)?)),
        SocketRequestKind::Batch(run) => on(run.stream_id, Request::Batch(batch(run.batch)?)),
        SocketRequestKind::Sequence(text) => {
            let (sql, sql_id) = (text.sql, text.sql_id);
            on(text.stream_id, Request::Sequence { sql, sql_id })
        }
        SocketRequestKind::Describe(text) => {
            let (sql, sql_id) = (text.sql, text.sql_id);
            on(text.stream_id, Request::Describe { sql, sql_id })
        }
        SocketRequestKind::GetAutocommit(stream) => on(stream.id, Request::GetAutocommit),
        SocketRequestKind::OpenCursor(open) => SocketRequest::OpenCursor {
            stream_id: open.stream_id,
            cursor_id: open.cursor_id,
            batch: batch(open.batch)?,
        },
        SocketRequestKind::FetchCursor(proto::FetchCursor { cursor_id, max_count }) => {
            SocketRequest::FetchCursor { cursor_id, max_count }
        }
        SocketRequestKind::CloseCursor(cursor) => SocketRequest::CloseCursor { cursor_id: cursor.id },
        SocketRequestKind::StoreSql(proto::StoreSql { sql_id, sql }) => {
            SocketRequest::StoreSql { sql_id, sql }
        }
        SocketRequestKind::CloseSql(text) => SocketRequest::CloseSql { sql_id: text.id },
    })
}

pub(super) fn statement(statement: Option<proto::Statement>) -> Result<Statement, Malformed> {
    let statement = known(statement, "statement")?;
    let named = |arg: proto::NamedArg| {
        let value = value(known(arg.value, "value")?)?;
        Ok(NamedArg {
            name: arg.name,
            value,
        })
    };
    Ok(Statement {
        sql: statement.sql,
        sql_id: statement.sql_id,
        args: each(statement.args, value)?,
        named_args: each(statement.named_args, named)?,
        want_rows: statement.want_rows,
    })
}

pub(super) fn batch(batch: Option<proto::Batch>) -> Result<Batch, Malformed> {
    let step = |step: proto::Step| {
        Ok(Step {
            condition: step.condition.map(condition).transpose()?,
            stmt: statement(step.stmt)?,
        })
    };
    let steps = each(known(batch, "batch")?.steps, step)?;
    Ok(Batch { steps })
}

fn condition(outer: proto::Condition) -> Result<Condition, Malformed> {
    Ok(match known(outer.kind, "condition")? {
        ConditionKind::StepOk(step) => Condition::Ok(step),
        ConditionKind::StepError(step) => Condition::Error(step),
        ConditionKind::Not(inner) => Condition::Not(Box::new(condition(*inner)?)),
        ConditionKind::And(all) => Condition::And(each(all.conds, condition)?),
        ConditionKind::Or(any) => Condition::Or(each(any.conds, condition)?),
        ConditionKind::IsAutocommit(()) => Condition::IsAutocommit,
    })
}

fn value(value: proto::Value) -> Result<Value, Malformed> {
    Ok(match known(value.kind, "value")? {
        ValueKind::Null(()) => Value::Null,
        ValueKind::Integer(number) => Value::Integer(number),
        // SQLite binds NaN as NULL.
        ValueKind::Float(number) if number.is_nan() => Value::Null,
        ValueKind::Float(number) => Value::Real(number),
        ValueKind::Text(text) => Value::Text(text),
        ValueKind::Blob(bytes) => Value::Blob(bytes),
    })
}
