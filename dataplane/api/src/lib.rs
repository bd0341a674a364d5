//! The wire types of Orion's data plane: ids, Hrana JSON, admin API types and error codes, plus a typed
//! client.
//!
//! The crate contains no server logic, so the operator, the CLI and tests can use it too.

pub mod actions;
pub mod admin;
pub mod client;
pub mod error;
pub mod exit;
pub mod hrana;
mod id;
pub mod insights;
pub mod json;
mod moment;
mod number;
pub mod pem;
pub mod permissions;
pub mod procedures;
mod public_key;
pub mod text;
mod value;

pub use error::{Code, Kind};
pub use id::{
    DatabaseId, DatabaseName, Epoch, GroupName, InvalidName, InvalidNodeId, LogIndex, NodeId, RolloutName,
    Version,
};
pub use moment::{InvalidMoment, Moment, parse_duration_ms};
pub use public_key::{InvalidPublicKey, PublicKey};
pub use value::Value;
