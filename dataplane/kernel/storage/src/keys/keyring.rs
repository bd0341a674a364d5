//! The keyring holds the master key of an object-store root, wrapped by each root key that is in use. A
//! rotation rewrites only this object.
//!
//! Each node brings the keyring in line with its own key file. It adds the file's new keys, and retires the
//! older keys that the file no longer has.
//!
//! INVARIANT: nodes whose files lag behind do not undo a rotation, because they retire only older keys, and
//! a retired key is never added again. Tested by `a_rotation_survives_nodes_with_older_files`.

use super::{Error, KEYS, Keys, unwrapped};
use crate::store::PutOutcome;
use bytes::Bytes;
use object_store::path::Path;
use orion_core::encryption::{KEY_BYTES, Key, RootKey, random_key_bytes};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

const KEYRING: &str = "keyring";

/// Stored as XXH3-64 of the message (8 bytes, big-endian), and the message.
#[derive(Clone, PartialEq, Message)]
struct Keyring {
    /// The oldest first.
    #[prost(message, repeated, tag = "1")]
    wrapped: Vec<Wrapped>,
    /// The fingerprints of former root keys.
    #[prost(string, repeated, tag = "2")]
    retired: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct Wrapped {
    #[prost(string, tag = "1")]
    fingerprint: String,
    #[prost(bytes = "vec", tag = "2")]
    master: Vec<u8>,
}

/// The newest keyring, as a listing has found it.
struct Found {
    number: u64,
    keyring: Keyring,
    older: Vec<Path>,
}

fn path(number: u64) -> Path {
    Path::from(format!("{KEYRING}/{number:020}"))
}

impl Keyring {
    fn fingerprints(&self) -> Vec<String> {
        self.wrapped.iter().map(|it| it.fingerprint.clone()).collect()
    }

    fn open(&self, root: &[RootKey]) -> Result<[u8; KEY_BYTES], Error> {
        let open = |it: &Wrapped| {
            let root = root.iter().find(|root| root.fingerprint == it.fingerprint)?;
            unwrapped(&root.key, KEYRING.as_bytes(), &it.master)
        };
        let master = self.wrapped.iter().find_map(open);
        master.ok_or_else(|| Error::WrongRootKey(self.fingerprints()))
    }

    /// The keyring that a node with these `root` keys wants.
    fn following(&self, root: &[RootKey], master: &[u8; KEY_BYTES]) -> Keyring {
        let mut next = self.clone();
        let is_in_file = |it: &Wrapped| root.iter().any(|root| root.fingerprint == it.fingerprint);
        let newest = self.wrapped.iter().rposition(is_in_file);
        let gone = next
            .wrapped
            .extract_if(..newest.unwrap_or(0), |it| !is_in_file(it));
        next.retired.extend(gone.map(|it| it.fingerprint));
        let known = [self.fingerprints(), self.retired.clone()].concat();
        for new in root.iter().rev().filter(|it| !known.contains(&it.fingerprint)) {
            next.wrapped.push(Wrapped {
                fingerprint: new.fingerprint.clone(),
                master: new.key.seal(KEYRING.as_bytes(), master),
            });
        }
        next
    }
}

impl Keys {
    fn root_keys(&self) -> Result<Vec<RootKey>, Error> {
        Ok(self.0.root.as_ref().ok_or(Error::NoRootKey)?.lock().clone())
    }

    /// The fingerprints of the root keys that open the keyring, the oldest first, as this node last saw it.
    pub fn fingerprints(&self) -> Vec<String> {
        self.0.fingerprints.lock().clone()
    }

    /// The key that wraps the others. The first call reads the keyring.
    pub async fn master(&self) -> Result<&Key, Error> {
        if self.0.master.get().is_none() {
            self.open_keyring().await?;
        }
        self.0.master.get().ok_or(Error::NoKeyring)
    }

    /// Reads the master key. Returns false if there is no keyring.
    pub(super) async fn open_keyring(&self) -> Result<bool, Error> {
        let root = self.root_keys()?;
        let found = self.newest().await?;
        let master = found.map(|found| self.learn(&found.keyring, &root));
        Ok(master.transpose()?.is_some())
    }

    fn learn(&self, keyring: &Keyring, root: &[RootKey]) -> Result<[u8; KEY_BYTES], Error> {
        let master = keyring.open(root)?;
        self.0.master.get_or_init(|| Key::new(&master));
        *self.0.fingerprints.lock() = keyring.fingerprints();
        Ok(master)
    }

    async fn newest(&self) -> Result<Option<Found>, Error> {
        loop {
            let mut older = self.0.store.list(&KEYRING.into()).await?;
            let Some(path) = older.pop() else {
                return Ok(None);
            };
            // Otherwise a newer one has replaced it since the listing.
            if let Some(stored) = self.0.store.get(&path).await? {
                let keyring = stored.split_first_chunk().and_then(|(sum, message)| {
                    Keyring::decode(message)
                        .ok()
                        .filter(|_| xxh3_64(message).to_be_bytes() == *sum)
                });
                let number = path.filename().and_then(|name| name.parse().ok());
                let (number, keyring) = number.zip(keyring).ok_or(Error::Damaged(path))?;
                return Ok(Some(Found {
                    number,
                    keyring,
                    older,
                }));
            }
        }
    }

    /// Creates the keyring if the root has none, or brings it in line with the node's root keys. With `root`,
    /// those are replaced first.
    ///
    /// INVARIANT: if the old key was replaced by a new one in a single step, the new one is added, because the old
    /// one may have no other copy. Tested by `a_key_that_replaces_the_only_one_opens_the_keyring`.
    pub async fn update_keyring(&self, root: Option<Vec<RootKey>>) -> Result<(), Error> {
        let mut root = root.map_or_else(|| self.root_keys(), Ok)?;
        let in_use = self.0.root.as_ref().ok_or(Error::NoRootKey)?;
        loop {
            // Another task may find a new keyring while this listing is on its way.
            let had_master = self.0.master.get().is_some();
            let (number, next) = match self.newest().await? {
                Some(Found {
                    number,
                    keyring,
                    older,
                }) => {
                    let is_new = |it: &RootKey| !keyring.retired.contains(&it.fingerprint);
                    if keyring.open(&root).is_err() && root.iter().any(is_new) {
                        root.extend(self.root_keys()?);
                    }
                    let master = self.learn(&keyring, &root)?;
                    in_use.lock().clone_from(&root);
                    self.0.store.delete_all(older).await?;
                    let next = keyring.following(&root, &master);
                    if next == keyring {
                        return Ok(());
                    }
                    (number + 1, next)
                }
                // INVARIANT: a lost keyring is not replaced, because the new one would open no key. Tested by
                // `a_lost_keyring_is_not_replaced`.
                None if had_master || self.has_database_keys().await? => {
                    return Err(Error::NoKeyring);
                }
                None => (1, Keyring::default().following(&root, &random_key_bytes())),
            };
            let message = next.encode_to_vec();
            let stored = Bytes::from([&xxh3_64(&message).to_be_bytes()[..], &message].concat());
            // The next round reads whichever keyring has won.
            let _: PutOutcome = self.0.store.put_if_absent(&path(number), stored).await?;
        }
    }

    async fn has_database_keys(&self) -> Result<bool, Error> {
        let has_keys = !self.0.store.list_some(&KEYS.into()).await?.0.is_empty();
        // Another node may have created the keyring and a key since it was found missing.
        Ok(has_keys && self.newest().await?.is_none())
    }
}
