//! libSQL's Hrana protocol and the admin API over HTTP.
//!
//! `hrana` runs pipelines and streams without knowing the transport. `auth` checks tokens. `http` has the
//! connections, the routes and the forwarding to the leader.

pub mod auth;
pub mod hrana;
pub mod http;
