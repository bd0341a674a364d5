//! Per-database public keys for verifying tokens.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of keys for one database: the current key, plus keys that are being rotated in or out.
pub const TOKEN_KEYS_MAX: usize = 4;

/// The format level that a group needs before its databases can have their own keys.
pub const TOKEN_KEYS_FORMAT: u32 = 2;

/// The keys that verify tokens scoped to one database. Tokens for all databases are always verified with the
/// group's keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a list of keys")]
pub struct TokenKeys {
    /// The database's own Ed25519 public keys, as PEM or URL-safe base64. Responses use base64. If the list
    /// is empty, the group's keys apply.
    #[schema(max_items = 4)]
    pub own: Vec<String>,
    /// Also accept the group's keys, for example while clients migrate to the database's first key.
    #[serde(default)]
    pub with_group: bool,
}

impl TokenKeys {
    /// Whether the database has no keys of its own and uses the group's.
    pub fn are_the_groups(&self) -> bool {
        self.own.is_empty()
    }
}
