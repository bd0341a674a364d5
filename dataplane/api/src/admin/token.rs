//! Tokens that a server signs.

use crate::permissions::Permissions;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST /databases/{name}/tokens` and of `POST /tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CreateToken {
    /// Whether the token may only read.
    pub read_only: bool,
    /// Whether it may also read the past.
    pub history: bool,
    /// How long it is valid. By default it does not expire. It never outlasts a provisioner's own token.
    pub ttl_ms: Option<u64>,
    /// Its rights by table. By default it has all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<Permissions>,
    /// Whether it may only call exposed procedures.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub call_only: bool,
    /// The only procedures that a call-only token may call. By default it may call all exposed ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub procedures: Option<Vec<String>>,
    /// The user of a call-only token, which becomes its claim `sub`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
}

/// A signed token. The server does not store it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    /// The JWT.
    pub token: String,
    /// When it expires, as Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Token").finish_non_exhaustive()
    }
}
