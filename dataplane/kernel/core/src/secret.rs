//! The group's secret, which signs batons and session tokens. Clients cannot forge them, and every node of
//! the group can verify them.
//!
//! The *stored form* of a secret is its 32 bytes, or those bytes sealed with the master key of an encrypted root. A
//! sealed secret is copied as it is within its root, and is opened on its first use.

use crate::encryption::{Key, OVERHEAD_BYTES};
use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// A secret of 32 bytes, prepared for HMAC-SHA256. Clones share it.
#[derive(Clone, Default)]
pub struct Secret(Arc<Forms>);

#[derive(Default)]
struct Forms {
    known: OnceLock<Known>,
    sealed: OnceLock<Bytes>,
}

const CONTEXT: &[u8] = b"secret";
const SEALED_BYTES: usize = 32 + OVERHEAD_BYTES;

/// Seals a stored form, unless it is sealed already.
pub fn seal(stored: &Bytes, master: &Key) -> Bytes {
    match stored.len() {
        32 => master.seal_repeatably(CONTEXT, stored).into(),
        _ => stored.clone(),
    }
}

/// The plain form of a stored one. `None` if that needs another key.
pub fn unseal(stored: &Bytes, master: Option<&Key>) -> Option<Bytes> {
    match stored.len() {
        SEALED_BYTES => master?.open(CONTEXT, stored).map(Bytes::from),
        _ => Some(stored.clone()),
    }
}

struct Known {
    bytes: [u8; 32],
    mac: Hmac<Sha256>,
}

impl Secret {
    /// A secret that is not known yet. Until it is set, its signatures are invalid and all verification
    /// fails.
    pub fn pending() -> Secret {
        Secret::default()
    }

    /// Sets the secret. A group's secret never changes, so later calls do nothing and return false.
    pub fn set(&self, bytes: [u8; 32]) -> bool {
        let mac = Hmac::new_from_slice(&bytes).expect("HMAC takes keys of any length");
        self.0.known.set(Known { bytes, mac }).is_ok()
    }

    /// The bytes, once they are known.
    pub fn bytes(&self) -> Option<[u8; 32]> {
        self.0.known.get().map(|known| known.bytes)
    }

    /// Whether it is known.
    pub fn is_known(&self) -> bool {
        self.0.known.get().is_some()
    }

    /// Like [`Secret::set`], for a stored form. `None` if that is malformed.
    pub fn set_stored(&self, stored: &[u8]) -> Option<bool> {
        match stored.len() {
            SEALED_BYTES => {
                Some(!self.is_stored() && self.0.sealed.set(Bytes::copy_from_slice(stored)).is_ok())
            }
            _ => stored
                .try_into()
                .ok()
                .map(|bytes| !self.is_stored() && self.set(bytes)),
        }
    }

    /// `None` if the stored form is malformed.
    pub fn from_stored(stored: &[u8]) -> Option<Secret> {
        let secret = Secret::pending();
        secret.set_stored(stored).map(|_| secret)
    }

    /// The form in which it was set.
    pub fn stored(&self) -> Option<Bytes> {
        let plain = || self.bytes().map(|bytes| Bytes::copy_from_slice(&bytes));
        self.0.sealed.get().cloned().or_else(plain)
    }

    /// Whether it was set, even if it is not opened yet.
    pub fn is_stored(&self) -> bool {
        self.is_known() || self.is_sealed()
    }

    /// Whether its stored form is sealed.
    pub fn is_sealed(&self) -> bool {
        self.0.sealed.get().is_some()
    }

    /// Makes a sealed secret known, if `master` is at hand.
    pub fn opened(&self, master: Option<&Key>) -> &Secret {
        if !self.is_known()
            && let Some(plain) = self.0.sealed.get().and_then(|sealed| unseal(sealed, master))
            && let Ok(bytes) = plain[..].try_into()
        {
            self.set(bytes);
        }
        self
    }

    /// A random secret. Its signatures are valid only in this process, until it restarts.
    pub fn random() -> Secret {
        Secret::from_bytes(rand::random())
    }

    /// A secret that was stored or that nodes share, so that its signatures survive a restart.
    pub fn from_bytes(bytes: [u8; 32]) -> Secret {
        let secret = Secret::pending();
        secret.set(bytes);
        secret
    }

    /// The MAC of the concatenated parts. Each use starts with a unique label, so that a MAC made for one
    /// purpose is invalid for any other.
    pub fn mac(&self, parts: &[&[u8]]) -> [u8; 32] {
        self.feed(parts).finalize().into_bytes().into()
    }

    /// Whether `mac` is the MAC over the parts, in constant time.
    pub fn verify(&self, parts: &[&[u8]], mac: &[u8]) -> bool {
        self.feed(parts).verify_slice(mac).is_ok()
    }

    fn feed(&self, parts: &[&[u8]]) -> Hmac<Sha256> {
        let mut mac = match self.0.known.get() {
            Some(known) => known.mac.clone(),
            None => Hmac::new_from_slice(&rand::random::<[u8; 32]>()).expect("HMAC takes keys of any length"),
        };
        for part in parts {
            mac.update(part);
        }
        mac
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}
