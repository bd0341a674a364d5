//! Per-database token keys, which move with the database.

use bytes::Bytes;
use orion_api::PublicKey;

/// The keys that verify tokens for one database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TokenKeys {
    /// The database's own Ed25519 public keys, 32 bytes each. If there are none, the group's keys apply.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub own: Vec<Bytes>,
    /// Whether the group's keys are accepted too.
    #[prost(bool, tag = "2")]
    pub with_group: bool,
    /// The tokens that this database, or an earlier one of the same name, has revoked. Since level 6.
    #[prost(message, optional, tag = "3")]
    pub revoked: Option<Revoked>,
}

/// A token gets no access through a database's name, unless it states that it was issued late enough.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Revoked {
    /// The name of the database.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The lowest accepted value of the claim `iat`, in Unix seconds.
    #[prost(uint64, tag = "2")]
    pub before_s: u64,
    /// The id of the database, if it has revoked the tokens itself. They then get no access through the id
    /// either.
    #[prost(string, optional, tag = "3")]
    pub id: Option<String>,
    /// The database's own keys that were set afterwards. Their tokens need no claim `iat`.
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub later_keys: Vec<Vec<u8>>,
    /// The ids that the database had before `id`, which give no access either. Since level 8.
    #[prost(string, repeated, tag = "75")]
    pub former_ids: Vec<String>,
    /// Later times of issue that are not accepted either. Since level 8.
    #[prost(message, repeated, tag = "76")]
    pub interims: Vec<Interim>,
}

/// A time in which a database was dropped, and whose tokens another database of its name has revoked.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Interim {
    /// The first value of the claim `iat` that is not accepted, in Unix seconds.
    #[prost(uint64, tag = "1")]
    pub from_s: u64,
    /// The first value that is accepted again.
    #[prost(uint64, tag = "2")]
    pub before_s: u64,
}

impl Revoked {
    /// Whether a token with this claim `iat` is revoked. A token without the claim counts as the oldest.
    pub fn covers(&self, issued_s: Option<f64>) -> bool {
        let issued_s = issued_s.unwrap_or(0.0);
        let is_within =
            |interim: &Interim| (interim.from_s as f64..interim.before_s as f64).contains(&issued_s);
        issued_s < self.before_s as f64 || self.interims.iter().any(is_within)
    }
}

impl TokenKeys {
    /// Whether the same tokens are valid as without any `TokenKeys`.
    pub fn is_empty(&self) -> bool {
        self.own.is_empty() && self.revoked.is_none()
    }
}

/// The token keys that keep every token valid that was valid for the database at the source.
///
/// The source group's keys become keys of the database, which gives them no rights on anything else at the
/// target. Keys that the target group has itself are left out, so that its own rotation can revoke them.
pub fn keys_at_target(own: Option<&TokenKeys>, source: &[String], target: &[String]) -> Option<TokenKeys> {
    if source.is_empty() || own.is_some_and(|own| !own.with_group) {
        return own.cloned();
    }
    let decode = |keys: &[String]| -> Vec<Bytes> {
        let keys = keys.iter().filter_map(|key| PublicKey::parse(key).ok());
        keys.map(|key| Bytes::copy_from_slice(key.as_bytes())).collect()
    };
    let target = decode(target);
    let mut keys = Vec::new();
    for key in own
        .into_iter()
        .flat_map(|own| own.own.clone())
        .chain(decode(source))
    {
        if !keys.contains(&key) && !target.contains(&key) {
            keys.push(key);
        }
    }
    let keys = TokenKeys {
        own: keys,
        with_group: true,
        revoked: own.and_then(|own| own.revoked.clone()),
    };
    (!keys.is_empty()).then_some(keys)
}
