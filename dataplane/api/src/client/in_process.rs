//! A transport without a socket, for code that runs inside a server.
//!
//! The console, the change feed and the MCP endpoint are clients of their own server. They send each request
//! with their user's token, so authorization, limits and forwarding apply to them as to any other client.

use super::{Client, REPLY_BYTES_MAX, REQUEST_TIMEOUT, Transport};
use bytes::Bytes;
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use http_body_util::combinators::UnsyncBoxBody;
use std::pin::Pin;
use std::sync::Arc;

/// The body of a response.
pub type ReplyBody = UnsyncBoxBody<Bytes, std::io::Error>;

/// A response that is being computed.
pub type PendingReply = Pin<Box<dyn Future<Output = Response<ReplyBody>> + Send>>;

/// The routes of a server in this process.
pub trait Handler: std::fmt::Debug + Send + Sync {
    /// Handles one request.
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply;
}

impl Client {
    /// Creates a client without a token that hands its requests to `handler`.
    pub fn in_process(handler: Arc<dyn Handler>) -> Client {
        Client {
            transport: Transport::InProcess(handler),
            root: String::new(),
            database: String::new(),
            authorization: None,
            admin: None,
            patience: REQUEST_TIMEOUT,
            reply_bytes_max: REPLY_BYTES_MAX,
            follows_base_url: false,
            is_local: false,
        }
    }

    /// Returns a client for the same server and database that sends this `Authorization` header.
    pub fn with_authorization(&self, mut authorization: Option<HeaderValue>) -> Client {
        if let Some(value) = &mut authorization {
            value.set_sensitive(true);
        }
        Client {
            authorization,
            ..self.clone()
        }
    }
}
