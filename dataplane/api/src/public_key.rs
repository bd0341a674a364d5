//! Parses and formats Ed25519 public keys as PEM or URL-safe base64.

use crate::pem;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::fmt;

/// A SubjectPublicKeyInfo of Ed25519 up to the key itself (RFC 8410, section 4).
const SPKI_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];
const LABEL: &str = "PUBLIC KEY";

/// Encoded y coordinates of the curve's eight small-order points (RFC 8032, section 5.1.2): 0, 1, -1, those
/// of order 8, and the unreduced forms of 0 and 1. The first is a common placeholder for "no key yet".
const SMALL_ORDER: [&str; 7] = [
    "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
    "AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
    "7P_______________________________________38",
    "JuiVj8KyJ7BFw_SJ8u-Y8NXfrAXTxjM5sTgCiG1T_AU",
    "xxdqcD1N2E-6PAt2DRBnDyogU_osOczGTsf9d5KsA3o",
    "7f_______________________________________38",
    "7v_______________________________________38",
];

/// The text is not a valid public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not an Ed25519 public key: expected PEM or URL-safe base64 of 32 bytes; small-order points are rejected because anyone can sign for them"
)]
pub struct InvalidPublicKey;

/// A key that checks the signatures of tokens.
#[derive(Clone, PartialEq, Eq)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// From PEM (`-----BEGIN PUBLIC KEY-----`) or url-safe base64 of the 32 bytes.
    pub fn parse(text: &str) -> Result<PublicKey, InvalidPublicKey> {
        let text = text.trim();
        let bytes = match pem::read(text, LABEL) {
            Some(der) => der.strip_prefix(&SPKI_PREFIX).map(<[u8]>::to_vec),
            None => URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok(),
        };
        let key = PublicKey::from_bytes(&bytes.ok_or(InvalidPublicKey)?)?;
        let mut y = key.0;
        y[31] &= 0x7f;
        match SMALL_ORDER.contains(&&*URL_SAFE_NO_PAD.encode(y)) {
            true => Err(InvalidPublicKey),
            false => Ok(key),
        }
    }

    /// All keys of a file: any number of PEM blocks with comments between them, or one base64 key a line.
    pub fn parse_all(text: &str) -> Result<Vec<PublicKey>, InvalidPublicKey> {
        let mut parts = Vec::from_iter(pem::blocks(text));
        if parts.is_empty() {
            parts.extend(text.split_whitespace());
        }
        let keys = parts
            .into_iter()
            .map(PublicKey::parse)
            .collect::<Result<Vec<_>, _>>()?;
        Some(keys).filter(|keys| !keys.is_empty()).ok_or(InvalidPublicKey)
    }

    /// From the 32 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<PublicKey, InvalidPublicKey> {
        bytes.try_into().map(PublicKey).map_err(|_| InvalidPublicKey)
    }

    /// The 32 bytes.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// As url-safe base64.
    pub fn to_base64(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0)
    }

    /// As PEM.
    pub fn to_pem(&self) -> String {
        pem::write(&[&SPKI_PREFIX[..], &self.0].concat(), LABEL)
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({})", self.to_base64())
    }
}
