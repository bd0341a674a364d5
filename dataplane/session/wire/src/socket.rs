//! The messages of Hrana over WebSocket, independent of their encoding.

use bytes::Bytes;
use orion_api::hrana::{Batch, Error, Request, Response};

/// A message from the client.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientMessage {
    /// Authenticates the socket, or renews its token.
    Hello {
        /// The token.
        jwt: Option<String>,
    },
    /// A request, which gets exactly one response.
    Request {
        /// The id that the response repeats.
        request_id: i32,
        /// The request.
        request: SocketRequest,
    },
}

/// A request on a WebSocket. The client chooses all ids.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the fields are those of the specification")]
pub enum SocketRequest {
    /// Opens a stream.
    OpenStream { stream_id: i32 },
    /// Closes a stream and its cursor.
    CloseStream { stream_id: i32 },
    /// An `execute`, `batch`, `sequence`, `describe` or `get_autocommit`, as in a pipeline.
    OnStream { stream_id: i32, request: Request },
    /// Runs a batch, and keeps its results for `FetchCursor`.
    OpenCursor {
        stream_id: i32,
        cursor_id: i32,
        batch: Batch,
    },
    /// Returns the next entries of a cursor.
    FetchCursor { cursor_id: i32, max_count: u32 },
    /// Closes a cursor.
    CloseCursor { cursor_id: i32 },
    /// Stores an SQL text for all streams of the socket.
    StoreSql { sql_id: i32, sql: String },
    /// Deletes a stored SQL text.
    CloseSql { sql_id: i32 },
}

/// A message from the server.
#[derive(Debug)]
pub enum ServerMessage {
    /// Whether the token was accepted.
    Hello(Result<(), Error>),
    /// The answer to a request.
    Response {
        /// The id that the client gave the request.
        request_id: i32,
        /// What came of the request.
        result: Result<SocketResponse, Error>,
    },
}

/// The response to a [`SocketRequest`].
#[derive(Debug)]
pub enum SocketResponse {
    /// The stream is open.
    OpenStream,
    /// The cursor is open.
    OpenCursor,
    /// The cursor is closed.
    CloseCursor,
    /// The next part of a cursor.
    FetchCursor {
        /// The entries, which are already encoded.
        entries: Vec<Bytes>,
        /// Whether the cursor has no more entries.
        done: bool,
    },
    /// A response that pipelines have too. `Close` answers `close_stream`.
    Shared(Response),
}
