//! The keys of encryption at rest. The operator's root key wraps the [`keyring`]'s master key, and that wraps
//! one key for each database.
//!
//! ```text
//! keyring/<n>                 the master key, wrapped by each root key; the highest counts
//! keys/<database id>          1, flags, the sealed key; or 0, flags, once the key is destroyed
//! groups/<group>/encrypted    empty; keeps a new node without a root key from starting
//! ```
//!
//! INVARIANT: a database's key has one stored copy, which is written once and only ever replaced by its
//! tombstone. So no rotation, recovery or stale leader brings a destroyed key back. Tested by
//! `a_destroyed_key_stays_destroyed`.
//!
//! INVARIANT: whatever is derived from encrypted data is stored encrypted. Reading such data caches its key,
//! and every writer seals with the cached key.

mod keyring;
#[cfg(test)]
mod tests;

use crate::store::{self, PutOutcome, Store};
use bytes::Bytes;
use object_store::path::Path;
use orion_api::{DatabaseId, GroupName};
use orion_core::encryption::{KEY_BYTES, Key, RootKey};
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::Semaphore;

const KEYS: &str = "keys";

/// The first byte of a key's object.
const DESTROYED: u8 = 0;
const WRAPPED: u8 = 1;

/// LIMIT: keys that are fetched in the background at a time.
const PRELOADS_MAX: usize = 16;

/// Why a key is not available.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The object store failed.
    #[error("cannot read or write an encryption key")]
    Store(#[from] store::Error),
    /// The data is encrypted, and this node has no root key.
    #[error("the data is encrypted, and this node has no root key; set encryption.key_file")]
    NoRootKey,
    /// No root key of this node opens the keyring, which needs one with these fingerprints.
    #[error(
        "encryption.key_file has none of the root keys of this object store; add a key with the fingerprint {}",
        .0.join(" or ")
    )]
    WrongRootKey(Vec<String>),
    /// Keys exist, but the keyring that opens them does not.
    #[error(
        "the data is encrypted, but `keyring` is missing from the object store; restore it, or correct object_store.url"
    )]
    NoKeyring,
    /// An object is not what was written.
    #[error("{0} in the object store is damaged")]
    Damaged(Path),
    /// A database has encrypted data, but no key.
    #[error("the database's key, {KEYS}/{0}, is missing from the object store")]
    Missing(DatabaseId),
    /// The key was destroyed by an erasure or a purge.
    #[error("the key of database {0} was destroyed")]
    Destroyed(DatabaseId),
}

impl Error {
    /// What the caller can do. Only a problem with one database's key counts as damage.
    pub fn kind(&self) -> store::Kind {
        match self {
            Error::Store(error) => error.kind(),
            Error::Damaged(path) if path.prefix_matches(&KEYS.into()) => store::Kind::Corrupt,
            Error::Missing(_) | Error::Destroyed(_) => store::Kind::Corrupt,
            Error::NoRootKey | Error::WrongRootKey(_) | Error::NoKeyring | Error::Damaged(_) => {
                store::Kind::Denied
            }
        }
    }
}

/// How much of a database's data its key protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// The database was written before it got the key.
    Later = 0,
    /// The key is as old as the database in this root.
    All = 1,
}

impl Coverage {
    /// Reads the flags of a key's object.
    fn of(stored: &[u8]) -> Coverage {
        match stored.get(1) == Some(&(Coverage::All as u8)) {
            true => Coverage::All,
            false => Coverage::Later,
        }
    }
}

/// What a node knows about a database's key.
#[derive(Clone, Debug)]
enum Known {
    Key(Arc<Key>, Coverage),
    /// It had none when this node last looked.
    Absent,
    /// It has none, but has encrypted data.
    Needed,
    /// The database was purged.
    Forgotten,
}

/// The keys of one object-store root. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Keys(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    store: Store,
    /// `None` on a node without encryption.
    root: Option<Mutex<Vec<RootKey>>>,
    master: OnceLock<Key>,
    /// The root keys that opened the keyring when this node last read it.
    fingerprints: Mutex<Vec<String>>,
    known: RwLock<HashMap<DatabaseId, Known>>,
    preloads: Arc<Semaphore>,
}

fn path(database: DatabaseId) -> Path {
    Path::from(format!("{KEYS}/{database}"))
}

fn marker(group: &GroupName) -> Path {
    Path::from(format!("groups/{group}/encrypted"))
}

/// A wrapped key opens only under its own database's name, and with its own flags.
fn context(database: DatabaseId, flags: u8) -> Vec<u8> {
    [&database.as_bytes()[..], &[flags]].concat()
}

fn unwrapped(wrapping: &Key, context: &[u8], sealed: &[u8]) -> Option<[u8; KEY_BYTES]> {
    wrapping.open(context, sealed)?.try_into().ok()
}

impl Keys {
    /// Sends no request. Without `root` keys, nothing is encrypted.
    pub fn new(store: Store, root: Vec<RootKey>) -> Keys {
        Keys(Arc::new(Inner {
            store,
            root: (!root.is_empty()).then(|| Mutex::new(root)),
            master: OnceLock::new(),
            fingerprints: Mutex::default(),
            known: RwLock::default(),
            preloads: Arc::new(Semaphore::new(PRELOADS_MAX)),
        }))
    }

    /// Whether this node has a root key.
    pub fn has_root_key(&self) -> bool {
        self.0.root.is_some()
    }

    fn known(&self, database: DatabaseId) -> Option<Known> {
        self.0.root.as_ref()?;
        self.0.known.read().get(&database).cloned()
    }

    /// The key of a database, if it is in memory.
    pub fn cached(&self, database: DatabaseId) -> Option<Arc<Key>> {
        match self.known(database)? {
            Known::Key(key, _) => Some(key),
            Known::Absent | Known::Needed | Known::Forgotten => None,
        }
    }

    /// The key with which a database's data is written now. A late write for a purged database gets a key
    /// that nobody has.
    pub fn for_sealing(&self, database: DatabaseId) -> Option<Arc<Key>> {
        match self.known(database)? {
            Known::Key(key, _) => Some(key),
            Known::Absent | Known::Needed => None,
            Known::Forgotten => Some(Arc::new(Key::random())),
        }
    }

    /// Whether the database's key is in memory, and has sealed everything that the database has written.
    pub(crate) fn covers_all(&self, database: DatabaseId) -> bool {
        matches!(self.known(database), Some(Known::Key(_, Coverage::All)))
    }

    /// The key that seals the secrets of groups and databases, if it is in memory.
    pub fn cached_master(&self) -> Option<&Key> {
        self.0.master.get()
    }

    /// Records that an encrypted block of a database was found, and its key was not.
    pub(crate) fn note_needed(&self, database: DatabaseId) {
        if let Some(known @ Known::Absent) = self.0.known.write().get_mut(&database) {
            *known = Known::Needed;
        }
    }

    pub(crate) fn is_needed(&self, database: DatabaseId) -> bool {
        matches!(self.known(database), Some(Known::Needed))
    }

    /// Removes the key of a purged database from memory.
    pub fn forget(&self, database: DatabaseId) {
        if let Some(known) = self.0.known.write().get_mut(&database) {
            *known = Known::Forgotten;
        }
    }

    /// Removes all that this node knows about a database that was purged long ago.
    pub fn remove(&self, database: DatabaseId) {
        self.0.known.write().remove(&database);
    }

    /// Returns the key of a database, if it has one that is not destroyed. A node without a root key does not
    /// look.
    pub async fn find(&self, database: DatabaseId) -> Result<Option<Arc<Key>>, Error> {
        if !self.has_root_key() {
            return Ok(None);
        }
        match self.load(database).await {
            Err(Error::Missing(_) | Error::Destroyed(_)) => Ok(None),
            loaded => loaded.map(Some),
        }
    }

    /// Returns the key of a database that must have one.
    pub async fn load(&self, database: DatabaseId) -> Result<Arc<Key>, Error> {
        if let Some(key) = self.cached(database) {
            return Ok(key);
        }
        let Some(stored) = self.0.store.get(&path(database)).await? else {
            self.0.known.write().entry(database).or_insert(Known::Absent);
            return Err(Error::Missing(database));
        };
        self.adopt(database, &stored).await
    }

    /// Starts to fetch a key that will soon be needed, unless too many fetches are running.
    pub fn preload(&self, database: DatabaseId, runtime: &tokio::runtime::Handle) {
        if self.has_root_key()
            && self.cached(database).is_none()
            && let Ok(permit) = Arc::clone(&self.0.preloads).try_acquire_owned()
        {
            let keys = self.clone();
            // A reader that needs the key reports any error.
            runtime.spawn(async move { drop((keys.find(database).await, permit)) });
        }
    }

    /// Gives a database a key, unless it has one. It must not have data under a key that is lost.
    pub async fn create(&self, database: DatabaseId, coverage: Coverage) -> Result<Arc<Key>, Error> {
        if let Some(key) = self.cached(database) {
            return Ok(key);
        }
        let (flags, key) = (coverage as u8, orion_core::encryption::random_key_bytes());
        let mut object = vec![WRAPPED, flags];
        (self.master().await?).seal_into(&context(database, flags), &key, &mut object);
        let object = Bytes::from(object);
        match self
            .0
            .store
            .put_if_absent(&path(database), object.clone())
            .await?
        {
            PutOutcome::Created | PutOutcome::Ours => self.adopt(database, &object).await,
            PutOutcome::Exists(other) => self.adopt(database, &other).await,
        }
    }

    async fn adopt(&self, database: DatabaseId, stored: &[u8]) -> Result<Arc<Key>, Error> {
        let bytes = match stored {
            [DESTROYED, _] => return Err(Error::Destroyed(database)),
            [WRAPPED, flags, sealed @ ..] => {
                unwrapped(self.master().await?, &context(database, *flags), sealed)
            }
            _ => None,
        };
        let key = Arc::new(Key::new(&bytes.ok_or_else(|| Error::Damaged(path(database)))?));
        self.0
            .known
            .write()
            .insert(database, Known::Key(Arc::clone(&key), Coverage::of(stored)));
        Ok(key)
    }

    /// What a database's key protects or has protected. `None` if it never had one. This needs no root key.
    pub async fn coverage(&self, database: DatabaseId) -> Result<Option<Coverage>, Error> {
        let stored = self.0.store.get(&path(database)).await?;
        Ok(stored.map(|stored| Coverage::of(&stored)))
    }

    /// Replaces a database's key with a tombstone, if it has one. This may be repeated.
    pub async fn destroy(&self, database: DatabaseId) -> Result<(), Error> {
        if let Some(coverage) = self.coverage(database).await? {
            let tombstone = Bytes::from(vec![DESTROYED, coverage as u8]);
            self.0.store.put(&path(database), tombstone).await?;
        }
        self.forget(database);
        Ok(())
    }

    /// Records that a group is about to be encrypted.
    pub async fn mark(&self, group: &GroupName) -> Result<(), Error> {
        self.master().await?;
        Ok(self.0.store.put(&marker(group), Bytes::new()).await?)
    }

    /// Fails if a group is encrypted, and this node lacks its root key. This writes nothing.
    pub async fn check(&self, group: &GroupName) -> Result<(), Error> {
        let has_keyring = async || Ok::<_, Error>(self.has_root_key() && self.open_keyring().await?);
        // Another member may create the keyring and the marker between the first two reads.
        if has_keyring().await? || self.0.store.get(&marker(group)).await?.is_none() || has_keyring().await? {
            return Ok(());
        }
        Err(match self.has_root_key() {
            true => Error::NoKeyring,
            false => Error::NoRootKey,
        })
    }
}
