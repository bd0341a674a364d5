//! Identifies the key that signed a token, and restricts the token's permissions accordingly.
//!
//! A database's own keys replace its group's keys, because otherwise no token could be revoked. Members learn
//! of new keys at different times, so only the leader finally refuses a token that no known key has signed.

use super::{AuthError, Grant, PublicKey, Verifier};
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
    /// The key with which the server signs tokens.
    Server,
    /// A key of an identity provider. A database's own keys do not replace it.
    Issuer,
    /// One of the database's own keys.
    Database,
    /// Such a key that was set after the database had revoked its tokens.
    LaterKey,
}

impl Signer {
    /// Finds the signer. Tries the database's own keys first, because they sign most of its tokens.
    pub(super) fn find(
        verifier: &Verifier,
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
        if let Some(key) = own.find(|key| PublicKey::from_bytes(key).is_ok_and(|key| has_signed(&key))) {
            let mut later = database
                .iter()
                .flat_map(|keys| &keys.revoked)
                .flat_map(|it| &it.later_keys);
            return Some(if later.any(|later| later == key) {
                Signer::LaterKey
            } else {
                Signer::Database
            });
        }
        if verifier
            .signing_key
            .as_ref()
            .is_some_and(|key| has_signed(&key.public()))
        {
            return Some(Signer::Server);
        }
        verifier.keys.iter().any(has_signed).then_some(Signer::Group)
    }

    /// Restricts `grant` to the permissions that this signer may give.
    ///
    /// INVARIANT: neither a database's own key nor the server's key grants the admin API. Tested by
    /// `a_databases_own_key_is_good_for_it_alone` and `the_servers_key_makes_no_admin_and_no_provisioner`.
    pub(super) fn limit(self, grant: Grant, database: Option<&TokenKeys>) -> Result<Grant, AuthError> {
        let grant = match self {
            Signer::Group | Signer::Issuer => grant,
            // All tenants have one host name, at which a group token of Turso's API would reach the default.
            Signer::Server => grant.without_admin().without_default(),
            Signer::Database | Signer::LaterKey => grant.without_admin(),
        };
        match matches!(self, Signer::Database | Signer::LaterKey | Signer::Issuer)
            || database.is_none_or(|keys| keys.with_group)
        {
            true => Ok(grant),
            false => grant.without_names().ok_or(AuthError::Stranger(
                "this database's tokens are now signed with a different key",
            )),
        }
    }
}
