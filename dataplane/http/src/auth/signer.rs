//! Whose key signed a token, and what that leaves of it on the database that is asked.

use super::{AuthError, Grant, PublicKey};
use orion_core::entry::TokenKeys;
use orion_core::signing_key;
use quick_cache::sync::Cache;
use std::sync::LazyLock;

/// SHA-256 of a whole token.
pub(super) type TokenHash = [u8; 32];

/// Whether a key has signed a token: to find that out takes longer than several point queries. LIMIT: about 4 MiB.
///
/// INVARIANT: only this arithmetic is remembered. Which keys count, and the token's times, are looked at for each request. Tested by
/// `a_token_that_was_good_ends_with_its_key_and_its_time`.
static CHECKED: LazyLock<Cache<(TokenHash, [u8; 32]), bool>> = LazyLock::new(|| Cache::new(32_768));

/// Whose key signed a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signer {
    /// One of the group's.
    Group,
    /// One of the group's, and others sign the tokens that name the database.
    GroupBefore,
    /// One of the database's own.
    Database,
}

impl Signer {
    /// The database's own keys are tried first: most of its requests come with their tokens.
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

    /// What counts of a token's rights.
    ///
    /// INVARIANT: a database's own key gives nobody the admin API. Tested by `a_databases_own_key_is_good_for_it_alone`.
    pub(super) fn limit(self, grant: Grant) -> Result<Grant, AuthError> {
        match self {
            Signer::Group => Ok(grant),
            Signer::GroupBefore => grant.without_names().ok_or(AuthError::Stranger(
                "another key signs this database's tokens now",
            )),
            Signer::Database => Ok(grant.without_admin()),
        }
    }
}
