//! RESP, the wire format: requests in, replies out.

mod inline;
mod reply;
mod request;

pub(crate) use reply::{Reply, Version, put_header};
pub(crate) use request::put_request;
pub use request::{Malformed, Parser, Request};
