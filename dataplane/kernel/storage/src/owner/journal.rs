//! A [`Journal`] is a folder of JSON records through which the leaders of several groups share their work.

use super::{Error, record};
use crate::keys::Keys;
use crate::store::{PutOutcome, Store};
use bytes::Bytes;
use object_store::path::Path;
use orion_core::backoff::Pauses;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The first byte of a sealed record. A plain one starts with `{`.
const SEALED: u8 = b'S';

/// LIMIT: the attempts of one change.
const ATTEMPTS_MAX: usize = 12;

/// The records below one path. In an encrypted root they are sealed with the master key.
#[derive(Clone)]
pub struct Journal {
    store: Store,
    folder: Path,
    keys: Keys,
}

impl Journal {
    /// Sends nothing.
    pub fn new(store: Store, folder: &str, keys: Keys) -> Journal {
        let folder = Path::from(folder);
        Journal { store, folder, keys }
    }

    /// Reads a record. One request.
    pub async fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        let path = self.path(name);
        let found = self.store.get(&path).await?;
        found.map(|bytes| self.decode(&path, &bytes)).transpose()
    }

    /// Writes or replaces a record. One request.
    pub async fn put<T: Serialize>(&self, name: &str, content: &T) -> Result<(), Error> {
        let path = self.path(name);
        Ok(self.store.put(&path, self.encode(&path, content)).await?)
    }

    /// Writes a record, and returns false if another one has its name.
    pub async fn put_once<T: Serialize>(&self, name: &str, content: &T) -> Result<bool, Error> {
        let path = self.path(name);
        let outcome = self
            .store
            .put_if_absent(&path, self.encode(&path, content))
            .await?;
        Ok(!matches!(outcome, PutOutcome::Exists(_)))
    }

    /// Changes a record atomically, and returns it. A missing record starts as the default. After a lost
    /// reply, `change` is called on its own result, so it must be idempotent.
    pub async fn change<T>(&self, name: &str, change: &mut (dyn FnMut(&mut T) + Send)) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned + Default + Clone + PartialEq,
    {
        let path = self.path(name);
        let mut pauses = Pauses::between(Duration::from_millis(20), Duration::from_secs(1));
        for _ in 0..ATTEMPTS_MAX {
            let found = self.store.get_versioned(&path).await?;
            let before: Option<T> = found
                .as_ref()
                .map(|(bytes, _)| self.decode(&path, bytes))
                .transpose()?;
            let before = before.unwrap_or_default();
            let mut after = before.clone();
            change(&mut after);
            let is_stored = match found {
                _ if after == before => true,
                Some((_, version)) => {
                    let replaced = self.store.replace(&path, self.encode(&path, &after), version);
                    replaced.await?.is_some()
                }
                None => self.put_once(name, &after).await?,
            };
            if is_stored {
                return Ok(after);
            }
            pauses.wait().await;
        }
        Err(Error::Contended { path })
    }

    /// Deletes the records below a name.
    pub async fn delete_below(&self, name: &str) -> Result<(), Error> {
        Ok(self
            .store
            .delete_below(&self.path(name), |_| true)
            .await
            .map(drop)?)
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.folder))
    }

    fn encode<T: Serialize>(&self, path: &Path, content: &T) -> Bytes {
        let plain = record::encode(path, content);
        let Some(key) = self.keys.cached_master() else {
            return plain;
        };
        let mut sealed = vec![SEALED];
        key.seal_into(path.as_ref().as_bytes(), &plain, &mut sealed);
        sealed.into()
    }

    fn decode<T: DeserializeOwned>(&self, path: &Path, bytes: &[u8]) -> Result<T, Error> {
        let Some((&SEALED, sealed)) = bytes.split_first() else {
            return record::decode(path, bytes);
        };
        let key = self
            .keys
            .cached_master()
            .ok_or_else(|| Error::Sealed { path: path.clone() })?;
        let plain = key.open(path.as_ref().as_bytes(), sealed);
        record::decode(path, &plain.ok_or_else(|| Error::Damaged { path: path.clone() })?)
    }
}
