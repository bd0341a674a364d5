//! A signing [`Key`] of a group or a database, and the tokens that it issues: JWTs signed with Ed25519 (RFC
//! 8037).

use super::Error;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use orion_api::pem;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A key that signs.
#[derive(Clone)]
pub(crate) struct Key {
    pair: Arc<Ed25519KeyPair>,
    pkcs8: Vec<u8>,
}

const LABEL: &str = "PRIVATE KEY";

impl Key {
    pub(crate) fn generate() -> Result<Key, Error> {
        let random = aws_lc_rs::rand::SystemRandom::new();
        let document = Ed25519KeyPair::generate_pkcs8v1(&random)
            .map_err(|_| Error::Keys("the system's random number generator failed".into()))?;
        Key::of(document.as_ref())
    }

    fn of(pkcs8: &[u8]) -> Result<Key, Error> {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(pkcs8)
            .map_err(|_| Error::Keys("the key is not an Ed25519 key in PKCS #8 format".into()))?;
        Ok(Key {
            pair: Arc::new(pair),
            pkcs8: pkcs8.to_vec(),
        })
    }

    /// From a Secret's data, where it has this name.
    pub(crate) fn of_data(data: &BTreeMap<String, Vec<u8>>, name: &str) -> Result<Key, Error> {
        let unreadable = |what: &str| Error::Keys(format!("{name} {what}"));
        let text = data.get(name).ok_or_else(|| unreadable("is missing"))?;
        let text = std::str::from_utf8(text).map_err(|_| unreadable("is not text"))?;
        Key::of(&pem::read(text, LABEL).ok_or_else(|| unreadable("is not PEM"))?)
    }

    pub(crate) fn to_pem(&self) -> String {
        pem::write(&self.pkcs8, LABEL)
    }

    /// As nodes' configurations have it.
    pub(crate) fn public(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.pair.public_key().as_ref())
    }

    pub(crate) fn sign(&self, claims: &Value) -> String {
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"EdDSA","typ":"JWT"}"#);
        let message = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let signature = URL_SAFE_NO_PAD.encode(self.pair.sign(message.as_bytes()).as_ref());
        format!("{message}.{signature}")
    }

    /// The operator's own token, for an hour.
    pub(crate) fn admin_token(&self, unix_seconds: i64) -> String {
        self.sign(&json!({ "a": "rw", "admin": true, "exp": unix_seconds + 3600, "sub": "orion-operator" }))
    }

    /// A token for one database, by its id. The same claims give the same token.
    pub(crate) fn database_token(
        &self,
        id: &str,
        access: &str,
        permissions: &[String],
        expires: Option<i64>,
    ) -> String {
        let mut claims = json!({ "id": id, "a": access });
        if !permissions.is_empty() {
            // The CRD refuses a malformed permission. Here it would allow nothing.
            let parsed = permissions
                .iter()
                .filter_map(|it| it.parse::<orion_api::permissions::Permission>().ok());
            claims["perm"] = json!(Vec::from_iter(parsed));
        }
        if let Some(expires) = expires {
            claims["exp"] = json!(expires);
        }
        self.sign(&claims)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_comes_back_from_its_secret_and_signs_the_same() {
        let key = Key::generate().expect("a key");
        let data = |pem: &str| BTreeMap::from([("token.key".to_owned(), pem.as_bytes().to_vec())]);
        let again = Key::of_data(&data(&key.to_pem()), "token.key").expect("the same key");
        assert_eq!(again.public(), key.public());
        assert_eq!(
            again.database_token("x", "rw", &[], None),
            key.database_token("x", "rw", &[], None)
        );
        assert!(Key::of_data(&data("!"), "token.key").is_err());
        assert!(Key::of_data(&BTreeMap::new(), "token.key").is_err());
    }
}
