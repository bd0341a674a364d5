//! The JSON form of WebSocket messages and cursor replies. `orion-api` has that of the shared structures.

use super::{ClientMessage, Malformed, ServerMessage, SocketRequest, SocketResponse};
use orion_api::hrana::{self, Batch, CursorEntry, CursorReply, Request, Response, Statement, within_limits};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The initial capacity of a message. The result of a small SELECT fits without growing it.
const MESSAGE_BYTES: usize = 512;

pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    // Validating UTF-8 once is cheaper than validating each key and string.
    let text = std::str::from_utf8(bytes).map_err(Malformed::new)?;
    orion_api::json::from_str(text).map_err(Malformed::new)
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum MessageType {
    Hello,
    Request,
}

/// The union of the fields of all messages. A tagged enum would buffer the object.
#[derive(Deserialize)]
#[serde(expecting = "a message, an object with a type")]
struct FlatMessage {
    r#type: MessageType,
    jwt: Option<String>,
    request_id: Option<i32>,
    #[serde(default, deserialize_with = "within_limits")]
    request: Option<FlatRequest>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum RequestType {
    OpenStream,
    CloseStream,
    Execute,
    Batch,
    OpenCursor,
    CloseCursor,
    FetchCursor,
    Sequence,
    Describe,
    StoreSql,
    CloseSql,
    GetAutocommit,
}

#[derive(Deserialize)]
#[serde(expecting = "a request, an object with a type")]
struct FlatRequest {
    r#type: RequestType,
    stream_id: Option<i32>,
    cursor_id: Option<i32>,
    max_count: Option<u32>,
    stmt: Option<Statement>,
    batch: Option<Batch>,
    sql: Option<String>,
    sql_id: Option<i32>,
}

fn required<T>(field: Option<T>, name: &str) -> Result<T, Malformed> {
    field.ok_or_else(|| Malformed(format!("missing field `{name}`")))
}

pub(super) fn client_message(bytes: &[u8]) -> Result<ClientMessage, Malformed> {
    let flat: FlatMessage = parse(bytes)?;
    Ok(match flat.r#type {
        MessageType::Hello => ClientMessage::Hello { jwt: flat.jwt },
        MessageType::Request => ClientMessage::Request {
            request_id: required(flat.request_id, "request_id")?,
            request: request(required(flat.request, "request")?)?,
        },
    })
}

fn request(flat: FlatRequest) -> Result<SocketRequest, Malformed> {
    let stream_id = || required(flat.stream_id, "stream_id");
    let cursor_id = || required(flat.cursor_id, "cursor_id");
    let on_stream = |request| stream_id().map(|stream_id| SocketRequest::OnStream { stream_id, request });
    let (sql, sql_id) = (flat.sql, flat.sql_id);
    Ok(match flat.r#type {
        RequestType::OpenStream => SocketRequest::OpenStream {
            stream_id: stream_id()?,
        },
        RequestType::CloseStream => SocketRequest::CloseStream {
            stream_id: stream_id()?,
        },
        RequestType::Execute => on_stream(Request::Execute(required(flat.stmt, "stmt")?))?,
        RequestType::Batch => on_stream(Request::Batch(required(flat.batch, "batch")?))?,
        RequestType::Sequence => on_stream(Request::Sequence { sql, sql_id })?,
        RequestType::Describe => on_stream(Request::Describe { sql, sql_id })?,
        RequestType::GetAutocommit => on_stream(Request::GetAutocommit)?,
        RequestType::OpenCursor => SocketRequest::OpenCursor {
            stream_id: stream_id()?,
            cursor_id: cursor_id()?,
            batch: required(flat.batch, "batch")?,
        },
        RequestType::FetchCursor => SocketRequest::FetchCursor {
            cursor_id: cursor_id()?,
            max_count: required(flat.max_count, "max_count")?,
        },
        RequestType::CloseCursor => SocketRequest::CloseCursor {
            cursor_id: cursor_id()?,
        },
        RequestType::StoreSql => SocketRequest::StoreSql {
            sql_id: required(sql_id, "sql_id")?,
            sql: required(sql, "sql")?,
        },
        RequestType::CloseSql => SocketRequest::CloseSql {
            sql_id: required(sql_id, "sql_id")?,
        },
    })
}

fn write(out: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(out, value).expect("keys are strings, and memory takes every write");
}

pub(super) fn server_message(message: &ServerMessage) -> Vec<u8> {
    let mut out = Vec::with_capacity(MESSAGE_BYTES);
    match message {
        ServerMessage::Hello(Ok(())) => out.extend_from_slice(br#"{"type":"hello_ok""#),
        ServerMessage::Hello(Err(error)) => {
            out.extend_from_slice(br#"{"type":"hello_error","error":"#);
            write(&mut out, error);
        }
        ServerMessage::Response { request_id, result } => {
            match result {
                Ok(response) => {
                    out.extend_from_slice(br#"{"type":"response_ok","response":"#);
                    write_response(&mut out, response);
                }
                Err(error) => {
                    out.extend_from_slice(br#"{"type":"response_error","error":"#);
                    write(&mut out, error);
                }
            }
            out.extend_from_slice(br#","request_id":"#);
            write(&mut out, request_id);
        }
    }
    out.push(b'}');
    out
}

fn write_response(out: &mut Vec<u8>, response: &SocketResponse) {
    match response {
        SocketResponse::OpenStream => out.extend_from_slice(br#"{"type":"open_stream"}"#),
        SocketResponse::OpenCursor => out.extend_from_slice(br#"{"type":"open_cursor"}"#),
        SocketResponse::CloseCursor => out.extend_from_slice(br#"{"type":"close_cursor"}"#),
        SocketResponse::Shared(Response::Close) => out.extend_from_slice(br#"{"type":"close_stream"}"#),
        SocketResponse::Shared(response) => hrana::write_response(out, response),
        SocketResponse::FetchCursor { entries, done } => {
            out.extend_from_slice(br#"{"type":"fetch_cursor","entries":["#);
            for (index, entry) in entries.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                out.extend_from_slice(entry);
            }
            out.extend_from_slice(br#"],"done":"#);
            write(out, done);
            out.push(b'}');
        }
    }
}

pub(super) fn write_entry(out: &mut Vec<u8>, entry: &CursorEntry) {
    match entry {
        CursorEntry::Row(row) => hrana::write_cursor_row(out, row),
        other => write(out, other),
    }
}

pub(super) fn write_cursor_head(out: &mut Vec<u8>, head: &CursorReply) {
    write(out, head);
    out.push(b'\n');
}
