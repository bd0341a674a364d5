//! Authentication and authorization: which token gives which access to which database.
//!
//! There are two kinds of token. Static tokens are compared in constant time. JWTs are signed with Ed25519
//! (`jwt`), and several keys can be valid at once so that keys can be rotated. Verifying a token yields a
//! [`Grant`], which determines the access to each database. If no authentication is configured, every request
//! has full access.
//!
//! A database can have its own keys ([`TokenKeys`]), so that its tokens can be revoked separately. In that
//! case:
//! - A token signed by one of these keys is valid for this database only, whatever it claims about others.
//! - A token signed by one of the group's keys keeps the access that it has to all databases. Access that it
//!   gets by naming this database applies only while `with_group` is set.
//! - Static tokens, which cover all databases, are not affected.
//! - After a drop, the next database of that name rejects the tokens that name it and predate it.
//!
//! A server with a signing key issues tokens itself (`issue`). They count like those of the group's keys, but
//! never for the admin API.
//!
//! A token that names a configured identity provider is verified with that provider's keys alone (`issuer`).
//!
//! The transports call this module. It does not parse headers or classify statements.

mod calls;
mod grant;
mod identity;
mod issue;
mod issuer;
mod jwt;
mod shared;
mod signer;

pub use calls::{Calls, Identity};
pub(crate) use grant::ONLY_CALLS;
pub use grant::{Grant, Provisioner};
pub(crate) use identity::{subject_of, token_id};
pub use issue::Covers;
pub use issuer::{Issuer, IssuerSettings};
pub use jwt::{Audience, Claims, Right, Rights};
pub use orion_api::PublicKey;
pub use orion_core::signing_key::{KeyError, SigningKey};
pub use shared::{NeedsRestart, SharedAuth};

use orion_api::Code;
use orion_core::entry::TokenKeys;
use sha2::{Digest, Sha256};
use signer::Signer;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use subtle::ConstantTimeEq;

/// The authentication mode.
#[derive(Clone, Debug, Default)]
pub enum Auth {
    /// Every request has full access. This is the default in embedded mode, on the loopback address.
    #[default]
    Disabled,
    /// Every request needs a valid token.
    Enabled(Verifier),
}

/// The keys, static tokens and audiences that are accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verifier {
    /// The public keys that verify JWTs.
    pub keys: Vec<PublicKey>,
    /// The key with which this server signs tokens.
    pub signing_key: Option<Arc<SigningKey>>,
    /// The identity providers.
    pub issuers: Vec<Arc<Issuer>>,
    /// The static tokens.
    pub tokens: Vec<StaticToken>,
    /// The accepted values of the claim `aud`. A JWT without that claim is accepted too.
    pub audience: Vec<String>,
    /// Whether a token that names no database is rejected, unless it is an admin's.
    pub require_scope: bool,
}

/// A fixed token with fixed permissions. Only its hash is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticToken {
    hash: [u8; 32],
    grant: Grant,
}

impl StaticToken {
    /// Creates a static token with the permissions of `grant`.
    pub fn new(token: &str, grant: Grant) -> StaticToken {
        StaticToken {
            hash: Sha256::digest(token).into(),
            grant,
        }
    }
}

/// Why authentication or authorization failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// A token is required, but the request has none.
    #[error("a token is needed: send it as \"Authorization: Bearer …\"")]
    Missing,
    /// The token is invalid, for the given reason.
    #[error("the token is not accepted: {0}")]
    Invalid(&'static str),
    /// The token is not signed by a key that this node accepts for the database. A node that knows newer keys
    /// may accept it.
    #[error("the token is not accepted: {0}")]
    Stranger(&'static str),
    /// The keys of the token's identity provider cannot be fetched, so the token may well be valid.
    #[error("the token cannot be checked now, because its issuer's keys cannot be fetched: {0}")]
    NoKeys(String),
    /// The token is valid, but does not allow this operation.
    #[error("the token does not allow {0}")]
    Forbidden(&'static str),
}

impl AuthError {
    /// Returns the error code for clients.
    pub fn code(&self) -> Code {
        match self {
            AuthError::Missing => Code::AuthMissing,
            AuthError::Invalid(_) | AuthError::Stranger(_) => Code::AuthInvalid,
            AuthError::NoKeys(_) => Code::Unavailable,
            AuthError::Forbidden(_) => Code::AuthForbidden,
        }
    }
}

impl Auth {
    /// Verifies a token, given without the `Bearer ` prefix.
    pub fn verify(&self, token: Option<&str>) -> Result<Grant, AuthError> {
        self.verify_on(token, None)
    }

    /// Verifies a token for a database that has its own `keys`. The grant is valid for that database only.
    pub fn verify_on(&self, token: Option<&str>, keys: Option<&TokenKeys>) -> Result<Grant, AuthError> {
        match self {
            Auth::Disabled => Ok(Grant::all()),
            Auth::Enabled(verifier) => {
                verifier.verify_on(token.ok_or(AuthError::Missing)?, keys, SystemTime::now())
            }
        }
    }
}

impl Verifier {
    /// Verifies a token at the time `now`.
    pub fn verify(&self, token: &str, now: SystemTime) -> Result<Grant, AuthError> {
        self.verify_on(token, None, now)
    }

    /// Verifies a token at the time `now`, for a database that has its own `keys`.
    pub fn verify_on(
        &self,
        token: &str,
        keys: Option<&TokenKeys>,
        now: SystemTime,
    ) -> Result<Grant, AuthError> {
        let hash: [u8; 32] = Sha256::digest(token).into();
        // Compare with every token, so that timing does not reveal which one matches.
        let found = self.tokens.iter().fold(None, |found, known| {
            if bool::from(known.hash.ct_eq(&hash)) {
                Some(&known.grant)
            } else {
                found
            }
        });
        if let Some(grant) = found {
            return self.check_scope(grant.clone());
        }
        let seconds = now.duration_since(UNIX_EPOCH).map_or(0, |age| age.as_secs());
        let signer = |message: &str, signature: &str| Signer::find(self, keys, hash, message, signature);
        let (claims, signer) = match Issuer::of(&self.issuers, token) {
            Some((issuer, said)) => (issuer.verify((token, hash), &said, seconds)?, Signer::Issuer),
            None => jwt::verify(token, signer, &self.audience, seconds)?,
        };
        let revoked = keys
            .and_then(|keys| keys.revoked.as_ref())
            .filter(|_| signer != Signer::LaterKey);
        let revoked = revoked.filter(|revoked| revoked.covers(claims.iat));
        let grant = self.check_scope(claims.grant())?;
        match revoked {
            Some(revoked) => signer.limit(grant.without(revoked)?, keys),
            None => signer.limit(grant, keys),
        }
    }

    fn check_scope(&self, grant: Grant) -> Result<Grant, AuthError> {
        match self.require_scope && grant.is_unscoped() {
            true => Err(AuthError::Invalid(
                "it names no database and is not an admin token (auth.require_scope)",
            )),
            false => Ok(grant),
        }
    }
}

#[cfg(test)]
mod tests;
