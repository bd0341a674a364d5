//! The cipher of encryption at rest, and the forms in which it seals pages, records and other bytes.
//!
//! The cipher is AES-256-GCM-SIV (RFC 8452). A repeated nonce reveals only whether two messages are equal,
//! so a page change can take its nonce from its page and version. Two leaders may use the same version, and
//! a random nonce would add 12 bytes to a change that often has 50. All other nonces are random.
//!
//! | what | nonce | associated data | content |
//! |---|---|---|---|
//! | page change | page number, version (big-endian) | `i` for an image, `d` for a delta | checksum (big-endian), bytes |
//! | record | random, after a zero byte | the record's key | its value |
//! | other | random, first | chosen by the caller | the bytes |

mod private_file;
mod root_keys;
#[cfg(test)]
mod tests;

pub use private_file::PrivateFile;
pub use root_keys::{RootKey, RootKeyError, parse_root_keys};

use crate::entry::{PageChange, PageContent, Record};
use crate::page::{Checksum, Delta, PageNo};
use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use orion_api::Version;

/// The length of a key.
pub const KEY_BYTES: usize = 32;

const TAG_BYTES: usize = 16;

/// The bytes that [`Key::seal_into`] adds.
pub const OVERHEAD_BYTES: usize = NONCE_LEN + TAG_BYTES;

/// No protobuf message starts with this byte, so it tells a sealed record from a plain one.
const SEALED_RECORD: u8 = 0;

/// Returns the bytes of a new key, from the operating system's generator.
pub fn random_key_bytes() -> [u8; KEY_BYTES] {
    let mut bytes = [0; KEY_BYTES];
    let filled = rand::TryRng::try_fill_bytes(&mut rand::rngs::SysRng, &mut bytes);
    filled.expect("the system has a random generator");
    bytes
}

/// A key that encrypts and authenticates.
pub struct Key(LessSafeKey);

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

/// The position and the form of a sealed page change.
#[derive(Clone, Copy, Debug)]
pub struct ChangeAt {
    /// The page.
    pub no: PageNo,
    /// The version that made the change.
    pub version: Version,
    /// Whether the change is a delta, and not a whole image.
    pub is_delta: bool,
}

impl ChangeAt {
    fn nonce(self) -> [u8; NONCE_LEN] {
        let mut nonce = [0; NONCE_LEN];
        nonce[..4].copy_from_slice(&self.no.get().to_be_bytes());
        nonce[4..].copy_from_slice(&self.version.0.to_be_bytes());
        nonce
    }

    fn context(self) -> &'static [u8] {
        if self.is_delta { b"d" } else { b"i" }
    }
}

impl Key {
    /// The key with these bytes.
    pub fn new(bytes: &[u8; KEY_BYTES]) -> Key {
        let key = UnboundKey::new(&AES_256_GCM_SIV, bytes).expect("the cipher takes keys of 32 bytes");
        Key(LessSafeKey::new(key))
    }

    /// A key that is stored nowhere.
    pub fn random() -> Key {
        Key::new(&random_key_bytes())
    }

    /// Encrypts `out[from..]` in place, and appends the tag.
    fn encrypt(&self, nonce: [u8; NONCE_LEN], context: &[u8], out: &mut Vec<u8>, from: usize) {
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = (self.0).seal_in_place_separate_tag(nonce, Aad::from(context), &mut out[from..]);
        out.extend_from_slice(tag.expect("no message has gigabytes").as_ref());
    }

    fn decrypt(&self, nonce: [u8; NONCE_LEN], context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, mut plain) = (Nonce::assume_unique_for_key(nonce), sealed.to_vec());
        let length = self
            .0
            .open_in_place(nonce, Aad::from(context), &mut plain)
            .ok()?
            .len();
        plain.truncate(length);
        Some(plain)
    }

    /// Appends `plain` to `out` in sealed form. It opens only with the same `context`.
    pub fn seal_into(&self, context: &[u8], plain: &[u8], out: &mut Vec<u8>) {
        let nonce: [u8; NONCE_LEN] = rand::random();
        out.reserve(plain.len() + OVERHEAD_BYTES);
        out.extend_from_slice(&nonce);
        let from = out.len();
        out.extend_from_slice(plain);
        self.encrypt(nonce, context, out, from);
    }

    /// Like [`Key::seal_into`], into a new buffer.
    pub fn seal(&self, context: &[u8], plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::new();
        self.seal_into(context, plain, &mut sealed);
        sealed
    }

    /// Like [`Key::seal`], but equal inputs give equal outputs. With this cipher, that is all that they reveal.
    pub fn seal_repeatably(&self, context: &[u8], plain: &[u8]) -> Vec<u8> {
        let nonce = [0; NONCE_LEN];
        let mut sealed = [&nonce, plain].concat();
        self.encrypt(nonce, context, &mut sealed, NONCE_LEN);
        sealed
    }

    /// Returns `None` if the bytes were changed, or were sealed with another key or context.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk()?;
        self.decrypt(*nonce, context, rest)
    }

    /// Seals a plain change that becomes part of `version`. Its checksum is sealed too, because it would
    /// confirm a guess of the page's content.
    pub fn seal_change(&self, change: &mut PageChange, version: Version) {
        let (Some(no), Some(content @ (PageContent::Image(plain) | PageContent::Delta(plain)))) =
            (change.number(), &change.content)
        else {
            return;
        };
        let is_delta = matches!(content, PageContent::Delta(_));
        let at = ChangeAt {
            no,
            version,
            is_delta,
        };
        let mut sealed = Vec::with_capacity(size_of::<u64>() + plain.len() + TAG_BYTES);
        sealed.extend_from_slice(&std::mem::take(&mut change.checksum).to_be_bytes());
        sealed.extend_from_slice(plain);
        self.encrypt(at.nonce(), at.context(), &mut sealed, 0);
        change.content = Some(match is_delta {
            true => PageContent::SealedDelta(sealed.into()),
            false => PageContent::SealedImage(sealed.into()),
        });
    }

    /// Applies a sealed change to `image`, and returns the checksum that the result must have.
    pub fn apply_change(&self, at: ChangeAt, sealed: &[u8], image: &mut [u8]) -> Option<Checksum> {
        let plain = self.decrypt(at.nonce(), at.context(), sealed)?;
        let (checksum, content) = plain.split_first_chunk()?;
        match at.is_delta {
            true => Delta(content).apply(image).ok()?,
            false => (content.len() == image.len()).then(|| image.copy_from_slice(content))?,
        }
        Some(Checksum(u64::from_be_bytes(*checksum)))
    }

    /// Seals the value of a record, which must be a protobuf message.
    pub fn seal_record(&self, record: &mut Record) {
        let mut sealed = vec![SEALED_RECORD];
        self.seal_into(&record.key, &record.value, &mut sealed);
        record.value = sealed.into();
    }
}

/// Returns the plain value of the record `name`, whether or not it is sealed. Returns `None` if it is sealed
/// and `key` does not open it.
pub fn open_record(key: Option<&Key>, name: &[u8], value: &Bytes) -> Option<Bytes> {
    match value.strip_prefix(&[SEALED_RECORD]) {
        Some(sealed) => key?.open(name, sealed).map(Bytes::from),
        None => Some(value.clone()),
    }
}
