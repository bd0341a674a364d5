//! libSQL's Hrana protocol and the admin API over HTTP.
//!
//! `hrana` runs pipelines and streams independently of the transport. `auth` verifies tokens. `http` manages
//! connections, routes requests and forwards them to the leader. `wire` encodes and decodes messages.

pub mod auth;
pub mod hrana;
pub mod http;
pub mod wire;
