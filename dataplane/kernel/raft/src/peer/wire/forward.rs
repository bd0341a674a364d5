//! Messages for forwarded client requests and their replies. In a call of its own, each is sent as a head
//! followed by body chunks. In a batch, each is one message.

use bytes::Bytes;

/// One part of a request or of a reply.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Part {
    /// What it is.
    #[prost(oneof = "part::Kind", tags = "1, 2, 3")]
    pub(crate) kind: Option<part::Kind>,
}

pub(crate) mod part {
    //! Kinds of parts.

    use super::{Chunk, ReplyHead, RequestHead};

    /// What a part is.
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub(crate) enum Kind {
        /// The first part of a request.
        #[prost(message, tag = "1")]
        Request(RequestHead),
        /// The first part of a reply.
        #[prost(message, tag = "2")]
        Reply(ReplyHead),
        /// A piece of the body.
        #[prost(message, tag = "3")]
        Chunk(Chunk),
    }
}

/// A request without its body.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RequestHead {
    /// `POST`.
    #[prost(string, tag = "1")]
    pub(crate) method: String,
    /// As the client wrote it: mostly path and query.
    #[prost(string, tag = "2")]
    pub(crate) uri: String,
    /// The end-to-end headers.
    #[prost(message, repeated, tag = "3")]
    pub(crate) headers: Vec<Header>,
}

/// A header's name and value.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Header {
    /// In lower case.
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// As it came.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

/// A reply without its body.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ReplyHead {
    /// HTTP status.
    #[prost(uint32, tag = "1")]
    pub(crate) status: u32,
    /// Headers for the client.
    #[prost(message, repeated, tag = "2")]
    pub(crate) headers: Vec<Header>,
    /// The reply is an error and nothing was applied, so the request may be sent to the current leader.
    #[prost(bool, tag = "3")]
    pub(crate) not_done: bool,
}

/// A piece of a body.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Chunk {
    /// Its bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) bytes: Bytes,
}

/// A whole request on the standing stream.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BatchedRequest {
    /// Identifies the request within the stream.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// A message without a head cancels the request with this id.
    #[prost(message, optional, tag = "2")]
    pub(crate) head: Option<RequestHead>,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) body: Bytes,
}

/// The reply to a [`BatchedRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BatchedReply {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// The head is absent if the request was refused, or failed with an unknown outcome.
    #[prost(message, optional, tag = "2")]
    pub(crate) head: Option<ReplyHead>,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) body: Bytes,
    /// If this is present, the body must be fetched with a [`BodyTicket`].
    #[prost(fixed64, optional, tag = "4")]
    pub(crate) ticket: Option<u64>,
    /// The node is shutting down, and has not started the request.
    #[prost(bool, tag = "5")]
    pub(crate) is_refused: bool,
}

/// Asks for the body of a [`BatchedReply`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct BodyTicket {
    #[prost(fixed64, tag = "1")]
    pub(crate) ticket: u64,
}
