//! Reads the file of root keys, which has one key in base64 on each line.

use super::{KEY_BYTES, Key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// A key from the operator's file.
#[derive(Clone, Debug)]
pub struct RootKey {
    /// The first 16 hexadecimal digits of the SHA-256 of its bytes.
    pub fingerprint: String,
    /// The key itself.
    pub key: Arc<Key>,
}

/// Why a text is not a list of root keys. It never quotes the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RootKeyError {
    /// No line has a key.
    #[error("it has no key; make one with `openssl rand -base64 32`")]
    Empty,
    /// The line with this number is not base64.
    #[error("line {0} is not base64; make a key with `openssl rand -base64 32`")]
    Encoding(usize),
    /// The line with this number has so many bytes.
    #[error(
        "the key in line {0} decodes to {1} bytes, and must be 32 bytes in base64, not in hex; make one with `openssl rand -base64 32`"
    )]
    Length(usize, usize),
}

impl RootKey {
    /// The root key with these bytes.
    pub fn new(bytes: &[u8; KEY_BYTES]) -> RootKey {
        let digest = Sha256::digest(bytes);
        RootKey {
            fingerprint: digest[..8].iter().map(|byte| format!("{byte:02x}")).collect(),
            key: Arc::new(Key::new(bytes)),
        }
    }
}

/// Returns the keys in their order, of which the first is the current one. Blank lines and lines that start
/// with `#` are skipped.
pub fn parse_root_keys(text: &str) -> Result<Vec<RootKey>, RootKeyError> {
    let lines = text.lines().map(str::trim).zip(1..);
    let parse = |(line, number): (&str, usize)| {
        let bytes = (STANDARD_PAD_INDIFFERENT.decode(line)).map_err(|_| RootKeyError::Encoding(number))?;
        let key = bytes[..].try_into().map(RootKey::new);
        key.map_err(|_| RootKeyError::Length(number, bytes.len()))
    };
    let keys = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    let keys = keys.map(parse).collect::<Result<Vec<_>, _>>()?;
    (!keys.is_empty()).then_some(keys).ok_or(RootKeyError::Empty)
}
