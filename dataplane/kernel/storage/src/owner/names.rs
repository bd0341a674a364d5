//! The chain of a name records which database the name refers to over time.

use super::sequence::{Added, Sequence};
use super::{Chains, Error};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::{DatabaseId, DatabaseName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// How often a claim or release may lose the race for the next entry before it fails.
const ATTEMPTS: usize = 16;

/// Entries that are read concurrently. A name that every test run reuses has thousands.
const READS: usize = 32;

/// Entries that are read in about a second.
const RECENT: usize = 512;

/// One entry: from here on the name means `database`, or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: DatabaseName,
    /// `None`: released.
    database: Option<DatabaseId>,
    operation: Uuid,
    /// In a release, the operation of the claim that it ends. A late retry of that claim must not take the
    /// name again.
    ends: Option<Uuid>,
}

/// The outcome of claiming a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameClaim {
    /// The name means the database now, by this claim or an earlier one.
    Won,
    /// It means another one.
    Taken(DatabaseId),
    /// This claim had won and was released since.
    Over,
}

/// The newest claim of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastClaim {
    /// The database that has claimed it.
    pub database: DatabaseId,
    /// Whether the name is free again.
    pub is_released: bool,
}

/// The outcome of releasing a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRelease {
    /// The name is free, by this release or an earlier one.
    Released,
    /// It means another database, which keeps it.
    NotHeld(DatabaseId),
}

impl Chains {
    /// Makes `name` mean `database`, unless it means another one that is not [lost](Chains::is_lost). A name that was
    /// never used costs one request.
    pub async fn claim_name(
        &self,
        name: &DatabaseName,
        database: DatabaseId,
        operation: Uuid,
    ) -> Result<NameClaim, Error> {
        Ok(self.claim_name_at(name, database, operation).await?.0)
    }

    /// Like [`Chains::claim_name`]. Also returns the number of the chain's highest entry.
    pub(super) async fn claim_name_at(
        &self,
        name: &DatabaseName,
        database: DatabaseId,
        operation: Uuid,
    ) -> Result<(NameClaim, u64), Error> {
        let chain = self.names(name);
        let entry = Entry {
            name: name.clone(),
            database: Some(database),
            operation,
            ends: None,
        };
        // Straight for the first number: most names were never used.
        let mut number = 1;
        for _ in 0..ATTEMPTS {
            let had_won = match chain.add(number, &entry).await? {
                Added::Now => return Ok((NameClaim::Won, number)),
                Added::Before => true,
                Added::Occupied(_) => false,
            };
            let Some((highest, last)) = chain.highest().await? else {
                continue;
            };
            match last.database {
                Some(holder) if holder == database => return Ok((NameClaim::Won, highest)),
                Some(holder) if !self.has_lost(holder).await? => {
                    return Ok((NameClaim::Taken(holder), highest));
                }
                Some(holder) => {
                    tracing::warn!(%name, database = %holder, "the database of this name was lost with its group; a new database takes its name");
                    self.release_name(name, holder, operation).await?;
                    number = highest + 2;
                }
                None if had_won || last.ends == Some(operation) => return Ok((NameClaim::Over, highest)),
                None => number = highest + 1,
            }
        }
        Err(contended(&chain))
    }

    /// The database that `name` means. Two requests, one if it was never used.
    pub async fn resolve(&self, name: &DatabaseName) -> Result<Option<DatabaseId>, Error> {
        let highest = self.names(name).highest().await?;
        Ok(highest.and_then(|(_, entry)| entry.database))
    }

    /// Every name that was ever claimed, sorted. One request for each 1,000 claims and releases.
    pub async fn all_names(&self) -> Result<BTreeSet<DatabaseName>, Error> {
        let name = |path: &Path, _| path.parts().nth(1)?.as_ref().parse().ok();
        let names = self.store().list_after(&Path::from("names"), None, name).await?;
        Ok(names.into_iter().collect())
    }

    /// The database that has `name`, or else the one that had it last. One request if it was never used.
    pub async fn last_claim(&self, name: &DatabaseName) -> Result<Option<LastClaim>, Error> {
        let chain = self.names(name);
        let Some((highest, last)) = chain.highest().await? else {
            return Ok(None);
        };
        let is_released = last.database.is_none();
        let claim = match is_released {
            true => chain.get(highest - 1).await?,
            false => Some(last),
        };
        let database = claim.and_then(|entry| entry.database);
        Ok(database.map(|database| LastClaim {
            database,
            is_released,
        }))
    }

    /// The last database that has had `name` and has released it. Three or four requests.
    pub async fn last_released(&self, name: &DatabaseName) -> Result<Option<DatabaseId>, Error> {
        let chain = self.names(name);
        let Some((highest, last)) = chain.highest().await? else {
            return Ok(None);
        };
        // Claims and releases alternate.
        match highest.checked_sub(1 + u64::from(last.database.is_some())) {
            Some(number @ 1..) => Ok(chain.get(number).await?.and_then(|entry| entry.database)),
            _ => Ok(None),
        }
    }

    /// Whether `name` once referred to `database` and no longer does. Takes one request per later entry.
    pub async fn was_released(&self, name: &DatabaseName, database: DatabaseId) -> Result<bool, Error> {
        self.is_released_among(usize::MAX, name, database).await
    }

    /// Like [`Chains::was_released`], but checks only the last 256 databases of that name.
    pub async fn was_released_lately(
        &self,
        name: &DatabaseName,
        database: DatabaseId,
    ) -> Result<bool, Error> {
        self.is_released_among(RECENT, name, database).await
    }

    async fn is_released_among(
        &self,
        last: usize,
        name: &DatabaseName,
        database: DatabaseId,
    ) -> Result<bool, Error> {
        let chain = self.names(name);
        let highest = chain.highest().await?.map_or(0, |(number, _)| number);
        let read = async |number| Ok::<_, Error>((number, chain.get(number).await?));
        let mut entries = stream::iter((1..=highest).rev().take(last))
            .map(read)
            .buffered(READS);
        while let Some((number, entry)) = entries.try_next().await? {
            if entry.is_some_and(|entry| entry.database == Some(database)) {
                return Ok(number < highest);
            }
        }
        Ok(false)
    }

    /// Makes `name` free, if it means `database`.
    pub async fn release_name(
        &self,
        name: &DatabaseName,
        database: DatabaseId,
        operation: Uuid,
    ) -> Result<NameRelease, Error> {
        let chain = self.names(name);
        for _ in 0..ATTEMPTS {
            let Some((highest, last)) = chain.highest().await? else {
                return Ok(NameRelease::Released);
            };
            match last.database {
                None => return Ok(NameRelease::Released),
                Some(holder) if holder != database => return Ok(NameRelease::NotHeld(holder)),
                Some(_) => {}
            }
            let entry = Entry {
                name: name.clone(),
                database: None,
                operation,
                ends: Some(last.operation),
            };
            if let Added::Now | Added::Before = chain.add(highest + 1, &entry).await? {
                return Ok(NameRelease::Released);
            }
        }
        Err(contended(&chain))
    }

    fn names(&self, name: &DatabaseName) -> Sequence<'_, Entry> {
        Sequence::new(self.store(), Path::from(format!("names/{name}")))
    }
}

fn contended(chain: &Sequence<'_, Entry>) -> Error {
    Error::Contended {
        path: chain.path().clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;

    #[tokio::test]
    async fn only_the_latest_databases_of_an_often_reused_name_are_queried() {
        let (chains, name) = (Chains::new(Store::memory()), "ci".parse().expect("a name"));
        let ids = Vec::from_iter((0..=RECENT / 2).map(|_| DatabaseId::random()));
        for id in &ids {
            let claim = chains.claim_name(&name, *id, Uuid::new_v4()).await;
            assert_eq!(claim.expect("claimed"), NameClaim::Won);
            chains
                .release_name(&name, *id, Uuid::new_v4())
                .await
                .expect("released");
        }
        assert!(chains.was_released_lately(&name, ids[1]).await.expect("read"));
        assert!(!chains.was_released_lately(&name, ids[0]).await.expect("read"));
        assert!(chains.was_released(&name, ids[0]).await.expect("read"));
    }
}
