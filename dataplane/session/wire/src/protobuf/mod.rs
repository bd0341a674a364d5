//! The Protobuf encoding of Hrana 3.
//!
//! `requests` and `replies` declare the messages for prost, with the field numbers of the specification.
//! `census` checks a message's size before prost decodes it. `decode` and `encode` convert between these
//! messages and the types that the rest of the server uses.

mod census;
mod decode;
mod encode;
pub mod parts;
mod replies;
mod requests;

pub(super) use decode::{client_message, cursor, pipeline};
pub use encode::write_pipeline_reply;
pub(super) use encode::{server_message, write_cursor_head, write_delimited_entry, write_entry};
