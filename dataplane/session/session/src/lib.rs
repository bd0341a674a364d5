//! The session layer, on which all protocols stand. A protocol parses its messages and encodes its replies.
//! This crate does everything in between:
//!
//! 1. A [`Caller`] states a database, a token and read [`Preferences`].
//! 2. [`Sessions::admit`] finds the database and checks the token ([`auth`]).
//! 3. The request waits in the [`fair_queue`], and takes a [permit](Sessions::permit).
//! 4. It runs as a pipeline of statements, possibly on a stream ([`hrana`]), or as a [`Procedure`].
//! 5. If it belongs on another node, it is [forwarded](forward) there.
//!
//! A protocol with long-lived connections gets a [`Session`] from [`Gateway::log_in`], which takes these
//! steps for each request. [`Members`] calls the other members of a group, and [`observe`] reports requests
//! to traces and the audit log.
//!
//! Nodes send each other HTTP requests, which `wire` builds. A protocol needs no HTTP types. Only the HTTP
//! transport, which forwards requests as they arrived, uses [`forward`] directly.

mod admission;
pub mod auth;
mod authorized;
mod caller;
pub mod cancel;
pub mod cohort;
pub mod directory;
pub mod fair_queue;
mod fleet_usage;
pub mod forward;
pub mod hrana;
mod job;
mod members;
mod names;
pub mod notifications;
pub mod observe;
pub mod outbound;
mod procedure;
mod session;
mod templates;
pub mod usage;
mod wire;

pub use admission::{Admitted, Errors, Sessions};
pub use authorized::{Authorized, Endpoints, Output};
pub use caller::{Caller, Entrance, Preferences, TraceContext, fields};
pub use job::{Job, Replying};
pub use members::{Call, Members};
pub use names::{is_host_of, replace_http_advice};
pub use orion_engine::database::Error;
pub use orion_sqlite::sql::Args;
pub use procedure::{Abort, Called, Part, Procedure, Transaction, call};
pub use session::{Gateway, Login, MoreRows, Reply, Session};
pub use templates::{TemplateRule, Templates};

/// The databases of a real node. Tests replace them through [`hrana::Databases`].
pub type NodeDatabases = std::sync::Arc<orion_engine::database::Databases>;
