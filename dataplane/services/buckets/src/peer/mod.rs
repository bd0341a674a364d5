//! The protocol between peers: `POST {database}/buckets/{name}/merge` with a [`Message`], which is answered
//! with an [`Acknowledgement`] once the merge is durable.

mod allow_list;
mod client;
mod credentials;

pub(crate) use allow_list::AllowList;
pub(crate) use client::Client;
pub(crate) use credentials::Credentials;

use crate::state::{Actor, Type};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The whole states of some keys. A message without keys is a heartbeat.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Message<S> {
    pub format: i64,
    #[serde(rename = "type")]
    pub kind: Type,
    /// Must match the receiver's, or one side's expiry would remove keys that the other side means to keep.
    pub ttl_seconds: Option<u32>,
    pub keys: BTreeMap<String, S>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Acknowledgement {
    /// Changes whenever the receiver may have lost what it acknowledged earlier.
    pub replica: Actor,
}

/// Why keys cannot be sent to a peer. Clients see the text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("a peer's URL must have the form https://host/database, without a password or a query")]
    Url,
    #[error("this server may not contact {0}; add its prefix to buckets.peer_urls in the configuration")]
    NotAllowed(String),
    #[error(
        "paused, because this peer was copied from another database or edited with SQL; set the \
         bucket's peers again to resume"
    )]
    Paused,
    #[error("a peer's token must consist of printable ASCII characters")]
    Token,
    #[error("a peer's ca must be one or more certificates in PEM format")]
    Authority,
    /// The message was too large or had an invalid key. Other keys may be accepted.
    #[error("{0}")]
    Rejected(String),
    #[error("{0}")]
    Failed(String),
}

impl Error {
    pub fn failed(error: impl std::error::Error + 'static) -> Error {
        Error::Failed(orion_core::error_chain::text(&error))
    }
}
