//! Ed25519 signing keys: generation, PEM encoding, and verification of signatures.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey};
use orion_api::{PublicKey, pem};
use std::fmt;

const PRIVATE_LABEL: &str = "PRIVATE KEY";

/// Why a key could not be parsed or generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Not a private key in PKCS #8 PEM.
    #[error("not an Ed25519 private key in PKCS #8 PEM")]
    Private,
    /// The system gave no randomness.
    #[error("cannot generate a key")]
    Generate,
}

/// Whether this key has signed the message.
pub fn has_signed(key: &PublicKey, message: &str, signature: &str) -> bool {
    let key = DecodingKey::from_ed_der(key.as_bytes());
    jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key, Algorithm::EdDSA).unwrap_or(false)
}

/// A key that signs.
pub struct SigningKey {
    pair: Ed25519KeyPair,
    pkcs8: Vec<u8>,
}

impl SigningKey {
    /// Generates a key in PKCS #8 version 1 (RFC 5208), the only version that OpenSSL and most JWT libraries
    /// read.
    pub fn generate() -> Result<SigningKey, KeyError> {
        let random = aws_lc_rs::rand::SystemRandom::new();
        let document = Ed25519KeyPair::generate_pkcs8v1(&random).map_err(|_| KeyError::Generate)?;
        SigningKey::from_pkcs8(document.as_ref()).ok_or(KeyError::Generate)
    }

    /// From PEM (`-----BEGIN PRIVATE KEY-----`), as openssl writes it too.
    pub fn parse(text: &str) -> Result<SigningKey, KeyError> {
        pem::blocks(text)
            .find_map(|block| pem::read(block, PRIVATE_LABEL))
            .and_then(|der| SigningKey::from_pkcs8(&der))
            .ok_or(KeyError::Private)
    }

    /// As PEM.
    pub fn to_pem(&self) -> String {
        pem::write(&self.pkcs8, PRIVATE_LABEL)
    }

    /// The key that checks what this one signs.
    pub fn public(&self) -> PublicKey {
        PublicKey::from_bytes(self.pair.public_key().as_ref()).expect("Ed25519 has keys of 32 bytes")
    }

    /// The key in the form that `jsonwebtoken` signs with.
    pub fn encoding_key(&self) -> EncodingKey {
        EncodingKey::from_ed_der(&self.pkcs8)
    }

    /// Signs raw bytes.
    #[cfg(any(test, feature = "testing"))]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.pair.sign(message).as_ref().to_vec()
    }

    fn from_pkcs8(der: &[u8]) -> Option<SigningKey> {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok()?;
        Some(SigningKey {
            pair,
            pkcs8: der.to_vec(),
        })
    }
}

impl PartialEq for SigningKey {
    fn eq(&self, other: &SigningKey) -> bool {
        self.public() == other.public()
    }
}

impl Eq for SigningKey {}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey(secret of {:?})", self.public())
    }
}
