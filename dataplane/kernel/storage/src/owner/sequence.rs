//! A [`Sequence`] is a series of numbered, write-once objects below one path. All chains are built on it.

use super::{Error, record};
use crate::store::{PutOutcome, Store};
use object_store::path::Path;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// One chain of entries of type `T`.
pub(super) struct Sequence<'a, T> {
    store: &'a Store,
    path: Path,
    entries: std::marker::PhantomData<T>,
}

/// What happened to an entry that was to be added.
pub enum Added<T> {
    /// It is there, by this call.
    Now,
    /// It is there, by an earlier call or attempt; there may be higher ones by now.
    Before,
    /// Another one has the number.
    Occupied(T),
}

impl<'a, T: Serialize + DeserializeOwned> Sequence<'a, T> {
    pub(super) fn new(store: &'a Store, path: Path) -> Sequence<'a, T> {
        Sequence {
            store,
            path,
            entries: std::marker::PhantomData,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// One request if the number is free.
    pub(super) async fn add(&self, number: u64, entry: &T) -> Result<Added<T>, Error> {
        let path = self.entry(number);
        let content = record::encode(&path, entry);
        match self.store.put_if_absent(&path, content).await? {
            PutOutcome::Created => Ok(Added::Now),
            PutOutcome::Ours => Ok(Added::Before),
            PutOutcome::Exists(found) => Ok(Added::Occupied(record::decode(&path, &found)?)),
        }
    }

    /// One request.
    pub(super) async fn get(&self, number: u64) -> Result<Option<T>, Error> {
        let path = self.entry(number);
        match self.store.get(&path).await? {
            Some(found) => Ok(Some(record::decode(&path, &found)?)),
            None => Ok(None),
        }
    }

    /// The highest entry and its number: a list and a read; beyond 1,000 entries some dozen reads more.
    pub(super) async fn highest(&self) -> Result<Option<(u64, T)>, Error> {
        let Some(number) = self.highest_listed().await? else {
            return Ok(None);
        };
        // Listed and gone: a purge is under way.
        Ok(self.get(number).await?.map(|entry| (number, entry)))
    }

    /// The highest entry, even if the listing lacks it. This takes one read more than [`Self::highest`].
    pub(super) async fn last(&self) -> Result<Option<T>, Error> {
        let Some(number) = self.highest_listed().await? else {
            return self.above(0).await;
        };
        let (listed, above) = tokio::try_join!(self.get(number), self.above(number))?;
        Ok(above.or(listed))
    }

    async fn highest_listed(&self) -> Result<Option<u64>, Error> {
        let (paths, is_all) = self.store.list_some(&self.path).await?;
        let numbers = paths.iter().filter_map(|path| path.filename()?.parse().ok());
        match numbers.max() {
            Some(number) if !is_all => self.last_from(number).await.map(Some),
            number => Ok(number),
        }
    }

    /// Finds the last number by exponential search from an existing one. Numbers have no gaps.
    ///
    /// INVARIANT: a long chain is not listed in full. A name that tests reuse once a minute has a million
    /// entries after a year. Tested by `a_name_that_was_used_thousands_of_times_costs_few_requests`.
    async fn last_from(&self, mut there: u64) -> Result<u64, Error> {
        let mut missing = None;
        while missing != Some(there + 1) {
            let next = missing.map_or(2 * there + 1, |missing| there.midpoint(missing));
            match self.store.get(&self.entry(next)).await? {
                Some(_) => there = next,
                None => missing = Some(next),
            }
        }
        Ok(there)
    }

    /// Returns the highest entry above `number`. Usually there is none, which takes one request.
    pub(super) async fn above(&self, number: u64) -> Result<Option<T>, Error> {
        let mut found = None;
        let mut next = number + 1;
        while let Some(entry) = self.get(next).await? {
            found = Some(entry);
            next += 1;
        }
        Ok(found)
    }

    pub(super) fn entry(&self, number: u64) -> Path {
        self.path.clone().join(format!("{number:020}"))
    }
}
