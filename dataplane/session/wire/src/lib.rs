//! Hrana's messages in their two encodings, JSON and Protobuf. Nothing here does I/O, so the fuzz targets
//! call the decoders directly.
//!
//! A decoded message can be many times larger than its bytes. Both encodings therefore enforce
//! [`REQUESTS_MAX`](orion_api::hrana::REQUESTS_MAX), [`ARGUMENTS_MAX`](orion_api::hrana::ARGUMENTS_MAX) and a
//! limit on nesting before they allocate.

pub mod frames;
mod json;
mod protobuf;
mod socket;
#[cfg(test)]
mod tests;

pub use protobuf::parts;
pub use protobuf::write_pipeline_reply as write_protobuf_reply;
pub use socket::{ClientMessage, SocketRequest};
pub use socket::{ServerMessage, SocketResponse};

use orion_api::hrana::{CursorEntry, CursorReply, CursorRequest, PipelineRequest};

/// The encoding of a body or of a WebSocket's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// JSON, in all versions of Hrana.
    Json,
    /// Protobuf, in version 3.
    Protobuf,
}

/// Why bytes are not the expected message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

impl Malformed {
    fn new(why: impl ToString) -> Malformed {
        Malformed(why.to_string())
    }
}

impl Encoding {
    /// The type of the WebSocket messages in this encoding.
    pub fn message_kind(self) -> frames::MessageKind {
        match self {
            Encoding::Json => frames::MessageKind::Text,
            Encoding::Protobuf => frames::MessageKind::Binary,
        }
    }

    /// Decodes the body of a pipeline request.
    pub fn pipeline(self, bytes: &[u8]) -> Result<PipelineRequest, Malformed> {
        match self {
            Encoding::Json => json::parse(bytes),
            Encoding::Protobuf => protobuf::pipeline(bytes),
        }
    }

    /// Decodes the body of a cursor request.
    pub fn cursor(self, bytes: &[u8]) -> Result<CursorRequest, Malformed> {
        match self {
            Encoding::Json => json::parse(bytes),
            Encoding::Protobuf => protobuf::cursor(bytes),
        }
    }

    /// Decodes a WebSocket message.
    pub fn client_message(self, bytes: &[u8]) -> Result<ClientMessage, Malformed> {
        match self {
            Encoding::Json => json::client_message(bytes),
            Encoding::Protobuf => protobuf::client_message(bytes),
        }
    }

    /// Encodes a WebSocket message.
    pub fn server_message(self, message: ServerMessage) -> Vec<u8> {
        match self {
            Encoding::Json => json::server_message(&message),
            Encoding::Protobuf => protobuf::server_message(message),
        }
    }

    /// Appends a cursor entry, without a delimiter.
    pub fn write_entry(self, out: &mut Vec<u8>, entry: CursorEntry) {
        match self {
            Encoding::Json => json::write_entry(out, &entry),
            Encoding::Protobuf => protobuf::write_entry(out, entry),
        }
    }

    /// Appends the start of the reply to a cursor request.
    pub fn write_cursor_head(self, out: &mut Vec<u8>, head: CursorReply) {
        match self {
            Encoding::Json => json::write_cursor_head(out, &head),
            Encoding::Protobuf => protobuf::write_cursor_head(out, head),
        }
    }

    /// Appends an entry to that reply, with its delimiter.
    pub fn write_delimited_entry(self, out: &mut Vec<u8>, entry: CursorEntry) {
        match self {
            Encoding::Json => {
                json::write_entry(out, &entry);
                out.push(b'\n');
            }
            Encoding::Protobuf => protobuf::write_delimited_entry(out, entry),
        }
    }
}
