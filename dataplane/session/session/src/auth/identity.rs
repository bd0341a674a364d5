//! Identifies the holder of a token for the audit log, without revealing the token.

use super::{Claims, SigningKey};
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{Algorithm, Header};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

#[derive(Serialize, Deserialize)]
struct WithSubject {
    sub: String,
    #[serde(flatten)]
    claims: Claims,
}

impl Claims {
    /// Like [`Claims::sign`], with a `sub` claim that names the token's holder in the audit log.
    pub fn sign_for(&self, subject: &str, key: &SigningKey) -> Result<String, serde_json::Error> {
        let claims = WithSubject {
            sub: subject.to_owned(),
            claims: self.clone(),
        };
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key.encoding_key());
        token.map_err(serde::ser::Error::custom)
    }
}

/// The `sub` claim of a JWT, which the caller must have verified.
pub(crate) fn subject_of(token: &str) -> Option<String> {
    Some(insecure_decode_claims::<WithSubject>(token).ok()?.sub)
}

/// The first 12 hexadecimal digits of the token's SHA-256 hash.
pub(crate) fn token_id(token: &str) -> String {
    let hash = Sha256::digest(token);
    let prefix = hash[..6]
        .iter()
        .fold(0, |prefix, byte| (prefix << 8) | u64::from(*byte));
    format!("{prefix:012x}")
}
