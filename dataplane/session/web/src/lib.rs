//! The words of HTTP without its server: errors and their statuses, Orion's headers, and tables of routes.
//!
//! A service or a protocol that has an HTTP interface lists its [`Routes`] in these terms, and `orion-http` mounts
//! them. The control layer implements the traits of [`admin`] in the same way.

pub mod admin;
pub mod allow_list;
pub mod headers;
pub mod reply;
pub mod resolve;
mod routes;
pub mod status;

pub use axum::body::{Body, to_bytes};
pub use axum::response::{IntoResponse, Response};
pub use routes::{Call, Handler, Host, Reply, Routes, client_for};
pub use status::{HttpError, status};

/// A probe's check: returns the reason if this node cannot serve. It runs for every probe and must not block.
pub type Readiness = std::sync::Arc<dyn Fn() -> Result<(), String> + Send + Sync>;
