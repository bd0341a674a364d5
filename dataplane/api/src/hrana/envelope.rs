//! The `orion` object that extends every Hrana reply. It reports which node served the request and how fresh
//! the data was. libSQL clients ignore it.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use utoipa::ToSchema;

/// The consistency that a request requires of its reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadPolicy {
    /// Reads are linearizable.
    #[default]
    Strong,
    /// Reads are linearizable, and leadership is confirmed with a quorum instead of the leader's lease.
    RevocationSafe,
    /// Reads see at least the state that the session token represents.
    Session,
    /// Reads return data no older than the requested maximum staleness.
    BoundedStaleness,
    /// Reads use the node's local copy, however stale it is.
    Local,
}

impl ReadPolicy {
    /// Whether it is the default.
    pub(crate) fn is_strong(&self) -> bool {
        *self == ReadPolicy::Strong
    }

    /// Whether a read sees every write that was acknowledged to any client before it started.
    pub fn is_linearizable(self) -> bool {
        matches!(self, ReadPolicy::Strong | ReadPolicy::RevocationSafe)
    }

    /// The name in headers and replies.
    pub fn as_str(self) -> &'static str {
        match self {
            ReadPolicy::Strong => "strong",
            ReadPolicy::RevocationSafe => "revocation_safe",
            ReadPolicy::Session => "session",
            ReadPolicy::BoundedStaleness => "bounded_staleness",
            ReadPolicy::Local => "local",
        }
    }
}

impl fmt::Display for ReadPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for ReadPolicy {
    type Err = ();

    fn from_str(name: &str) -> Result<ReadPolicy, ()> {
        Ok(match name {
            "strong" => ReadPolicy::Strong,
            "revocation_safe" => ReadPolicy::RevocationSafe,
            "session" => ReadPolicy::Session,
            "bounded_staleness" => ReadPolicy::BoundedStaleness,
            "local" => ReadPolicy::Local,
            _ => return Err(()),
        })
    }
}

/// Orion-specific metadata in the `orion` field of a reply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Envelope {
    /// The node that executed the request.
    pub node: String,
    /// The node that received the request from the client, if the request was forwarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forwarded_from: Option<String>,
    /// The read policy that was applied.
    pub read_policy: ReadPolicy,
    /// The idempotency result. Present only if the request had an idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency: Option<Idempotency>,
    /// A signed token that represents the state that the request read and wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_token: Option<String>,
    /// Freshness of the replica that served the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freshness: Option<Freshness>,
}

/// How the idempotency key of a request was handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    /// The key from the request.
    pub key: String,
    /// Hash of the canonical request, in hex.
    pub request_hash: String,
    /// Whether a record is stored for the key.
    pub status: IdempotencyStatus,
    /// Whether this reply was replayed from a stored record.
    pub reused: bool,
}

/// Whether a reply is stored under its idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IdempotencyStatus {
    /// The request committed changes. The key and the exact reply are stored.
    Stored,
    /// The request committed changes. The key is stored, but the reply was too large to store.
    StoredWithoutReply,
    /// The request committed nothing. The key is not stored, so a retry runs the request again.
    NotStored,
}

/// Freshness of the replica that served a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    /// The database version that the replica had applied. Pass it in `x-orion-min-applied-index` to wait for
    /// that version.
    pub applied: u64,
    /// Upper bound on the age of the data, by this node's clock. It is 0 for `strong` reads.
    pub staleness_ms: u64,
}

impl Freshness {
    /// The staleness of a replica that no leader has confirmed yet. It is the largest integer that every JSON
    /// parser reads exactly (RFC 7493, 2.2).
    pub const UNKNOWN_MS: u64 = (1 << 53) - 1;
}
