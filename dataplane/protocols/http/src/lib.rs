//! libSQL's Hrana protocol and the admin API over HTTP.
//!
//! `http` routes requests, and hands them to the session layer. `wire` encodes and decodes messages.

pub mod http;

use orion_session::{auth, hrana};
