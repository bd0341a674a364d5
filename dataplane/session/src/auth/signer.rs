//! Identifies the key that signed a token, and restricts the token's permissions accordingly.
//!
//! A database's own keys replace its group's keys, because otherwise no token could be revoked. Members learn
//! of new keys at different times, so only the leader finally refuses a token that no known key has signed.

use super::{AuthError, Grant, PublicKey};
use orion_core::entry::TokenKeys;
use orion_core::signing_key;
use quick_cache::sync::Cache;
use std::sync::LazyLock;

/// The SHA-256 hash of a whole token.
pub(super) type TokenHash = [u8; 32];

/// Caches whether a key signed a token, because a signature check costs more than several point queries.
///
/// LIMIT: about 4 MiB.
///
/// INVARIANT: only the result of the signature check is cached. The set of valid keys and the token's
/// validity period are checked for every request. Tested by
/// `a_token_that_was_good_ends_with_its_key_and_its_time`.
static CHECKED: LazyLock<Cache<(TokenHash, [u8; 32]), bool>> = LazyLock::new(|| Cache::new(32_768));

/// The owner of the key that signed a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signer {
    /// A key of the group.
    Group,
    /// A key of the group, when the database accepts only its own keys for tokens that name it.
    GroupBefore,
    /// One of the database's own keys.
    Database,
}

impl Signer {
    /// Finds the signer. Tries the database's own keys first, because they sign most of its tokens.
    pub(super) fn find(
        group: &[PublicKey],
        database: Option<&TokenKeys>,
        token: TokenHash,
        message: &str,
        signature: &str,
    ) -> Option<Signer> {
        let has_signed = |key: &PublicKey| {
            let pair = (token, *key.as_bytes());
            CHECKED.get(&pair).unwrap_or_else(|| {
                let has_signed = signing_key::has_signed(key, message, signature);
                CHECKED.insert(pair, has_signed);
                has_signed
            })
        };
        let mut own = database.into_iter().flat_map(|keys| &keys.own);
        if own.any(|key| PublicKey::from_bytes(key).is_ok_and(|key| has_signed(&key))) {
            return Some(Signer::Database);
        }
        let counts = database.is_none_or(|keys| keys.with_group);
        let signer = if counts {
            Signer::Group
        } else {
            Signer::GroupBefore
        };
        group.iter().any(has_signed).then_some(signer)
    }

    /// Restricts `grant` to the permissions that this signer may give.
    ///
    /// INVARIANT: a database's own key never grants the admin API. Tested by
    /// `a_databases_own_key_is_good_for_it_alone`.
    pub(super) fn limit(self, grant: Grant) -> Result<Grant, AuthError> {
        match self {
            Signer::Group => Ok(grant),
            Signer::GroupBefore => grant.without_names().ok_or(AuthError::Stranger(
                "this database's tokens are now signed with a different key",
            )),
            Signer::Database => Ok(grant.without_admin()),
        }
    }
}
