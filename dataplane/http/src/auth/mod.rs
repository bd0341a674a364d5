//! Who may do what on which database.
//!
//! Two kinds of tokens: static ones, compared in constant time, and JWTs signed with Ed25519 (`jwt`), of
//! which several keys can be good at once, so that keys can be rotated. A verified token gives a [`Grant`],
//! which is asked about a database; where no auth is configured, everybody may do everything.
//!
//! A database can have keys of its own ([`TokenKeys`]), so that its tokens can be revoked alone. Then
//! - a token that they signed is good for this database only, whatever it says of others;
//! - a token that the group's keys signed is good for what it allows on all databases. What it allows by naming this one counts
//!   only while `with_group` says so;
//! - static tokens, which are for all databases, are good as before.
//!
//! Called by the transports. Not here: headers, statements.

mod grant;
mod jwt;
mod shared;
mod signer;

pub use grant::Grant;
pub use jwt::{Audience, Claims, Right, Rights};
pub use orion_api::PublicKey;
pub use orion_core::signing_key::{KeyError, SigningKey};
pub use shared::{NeedsRestart, SharedAuth};

use orion_api::Code;
use orion_core::entry::TokenKeys;
use sha2::{Digest, Sha256};
use signer::Signer;
use std::time::{SystemTime, UNIX_EPOCH};
use subtle::ConstantTimeEq;

/// How tokens are checked.
#[derive(Clone, Debug, Default)]
pub enum Auth {
    /// Everybody may do everything: the embedded default, on the loopback address.
    #[default]
    Disabled,
    /// Only with a token.
    Enabled(Verifier),
}

/// What tokens are good.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verifier {
    /// Keys that sign JWTs.
    pub keys: Vec<PublicKey>,
    /// Tokens that are good as they stand.
    pub tokens: Vec<StaticToken>,
    /// The accepted values of the claim `aud`. A JWT without that claim is accepted too.
    pub audience: Vec<String>,
}

/// A token that is good as it stands. Only its hash is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticToken {
    hash: [u8; 32],
    grant: Grant,
}

impl StaticToken {
    /// A token with what it allows.
    pub fn new(token: &str, grant: Grant) -> StaticToken {
        StaticToken {
            hash: Sha256::digest(token).into(),
            grant,
        }
    }
}

/// Why somebody may not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// No token where one is needed.
    #[error("a token is needed: send it as \"Authorization: Bearer …\"")]
    Missing,
    /// A token that is not good, and why.
    #[error("the token is not accepted: {0}")]
    Invalid(&'static str),
    /// As far as is known here, no key has signed it that counts, and why. A node that knows newer keys may say otherwise.
    #[error("the token is not accepted: {0}")]
    Stranger(&'static str),
    /// A good token, but not for this.
    #[error("the token does not allow {0}")]
    Forbidden(&'static str),
}

impl AuthError {
    /// The code for clients.
    pub fn code(&self) -> Code {
        match self {
            AuthError::Missing => Code::AuthMissing,
            AuthError::Invalid(_) | AuthError::Stranger(_) => Code::AuthInvalid,
            AuthError::Forbidden(_) => Code::AuthForbidden,
        }
    }
}

impl Auth {
    /// Checks a token, as it stands behind `Bearer `.
    pub fn verify(&self, token: Option<&str>) -> Result<Grant, AuthError> {
        self.verify_on(token, None)
    }

    /// Checks the token of a request on a database with these keys of its own. What it allows is allowed there only.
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
    /// Checks a token at a time.
    pub fn verify(&self, token: &str, now: SystemTime) -> Result<Grant, AuthError> {
        self.verify_on(token, None, now)
    }

    /// Checks the token of a request on a database with these keys of its own, at a time.
    pub fn verify_on(
        &self,
        token: &str,
        keys: Option<&TokenKeys>,
        now: SystemTime,
    ) -> Result<Grant, AuthError> {
        let hash: [u8; 32] = Sha256::digest(token).into();
        // All of them are compared, so that time does not tell which one comes near.
        let found = self.tokens.iter().fold(None, |found, known| {
            if bool::from(known.hash.ct_eq(&hash)) {
                Some(&known.grant)
            } else {
                found
            }
        });
        if let Some(grant) = found {
            return Ok(grant.clone());
        }
        let seconds = now.duration_since(UNIX_EPOCH).map_or(0, |age| age.as_secs());
        let signer =
            |message: &str, signature: &str| Signer::find(&self.keys, keys, hash, message, signature);
        let (claims, signer) = jwt::verify(token, signer, &self.audience, seconds)?;
        signer.limit(claims.grant())
    }
}

/// The name or id of the database that a JWT is for, if it is for exactly one. The token is not checked, so
/// this only tells which database to check it for.
pub(crate) fn only_database_of(token: &str) -> Option<String> {
    jwt::unverified(token)?.grant().into_only_database()
}

#[cfg(test)]
mod tests;
