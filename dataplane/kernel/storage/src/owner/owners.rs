//! The owner chain of a database has one [`Owner`] entry per epoch. The highest entry is the current owner.

use super::sequence::{Added, Sequence};
use super::{Chains, Error};
use crate::base::Checkpoint;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, GroupName, Version};
use orion_core::incarnation::Incarnation;
use orion_core::page::Chain;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Entries of a chain that are read concurrently.
const READS: usize = 16;

/// Why an epoch began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The database was created empty.
    Created,
    /// It was made as a branch of another database.
    Branched,
    /// It was restored from an earlier state.
    Restored,
    /// A move handed it over.
    Moved,
    /// A move was cancelled: the same group goes on.
    Cancelled,
    /// A standby took it over from a group that is gone.
    Promoted,
    /// Its group was recovered after all disks were lost.
    Recovered,
    /// The owner of this epoch is in another object-store root. This root has none of the epoch's pages.
    OtherRoot,
    /// It was dropped. No epoch comes after this one.
    Dropped,
}

/// One entry of an owner chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Owner {
    /// The database.
    pub database: DatabaseId,
    /// The position in the chain.
    pub epoch: Epoch,
    /// The group that owns the database in this epoch.
    pub group: GroupName,
    /// The incarnation of that group.
    pub incarnation: Incarnation,
    /// The version with which the epoch begins: of earlier epochs' versions only those up to it count.
    pub start_version: Version,
    /// Where the pages as of `start_version` are, if anything was ever materialized.
    pub checkpoint: Option<Checkpoint>,
    /// The chain hash at `start_version`.
    #[serde(with = "chain_text")]
    pub chain: Chain,
    /// Why it began.
    pub cause: Cause,
    /// The operation that claimed it. A claim repeated with the same operation succeeds again.
    pub operation: Uuid,
}

/// The outcome of a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The epoch is ours.
    Won,
    /// The same operation won earlier and stored this entry, whose details may differ. Later epochs may
    /// exist.
    AlreadyOurs(Owner),
    /// Someone else owns it, or the database is dropped (the tombstone).
    Lost(Owner),
}

impl Owner {
    /// Whether this is the tombstone of a dropped database.
    pub fn is_dropped(&self) -> bool {
        self.cause == Cause::Dropped
    }
}

impl Chains {
    /// Claims `next.epoch` of `next.database`. The first epoch costs one request. A later one also reads its
    /// predecessor, because epochs have no gaps and none follows a tombstone.
    ///
    /// After an error the outcome is unknown. The same claim may be repeated until it is known.
    pub async fn claim(&self, next: &Owner) -> Result<Claim, Error> {
        let chain = self.owners(next.database);
        if let Some(last) = self.predecessor(&chain, next).await? {
            return Ok(Claim::Lost(last));
        }
        Ok(outcome(next, chain.add(next.epoch.0, next).await?))
    }

    /// Claims a tombstone. This succeeds without a write if the chain was already deleted.
    pub async fn bury(&self, tombstone: &Owner) -> Result<Claim, Error> {
        self.claim_unless_purged(tombstone).await
    }

    /// The same for any later epoch.
    pub async fn claim_unless_purged(&self, next: &Owner) -> Result<Claim, Error> {
        match self.claim(next).await {
            Err(Error::Gap { .. }) if self.current(next.database).await?.is_none() => Ok(Claim::Won),
            claimed => claimed,
        }
    }

    /// The owner, or `None` if there never was one or the database was purged. Three requests.
    ///
    /// INVARIANT: a read of the next epoch confirms the listing, because deletions depend on the result.
    /// Tested by `no_incomplete_listing_costs_a_live_database_anything`.
    pub async fn current(&self, database: DatabaseId) -> Result<Option<Owner>, Error> {
        self.owners(database).last().await
    }

    /// Deletes the owner chain, with its last entry last.
    pub async fn delete_owners(&self, database: DatabaseId) -> Result<(), Error> {
        let (chain, store) = (self.owners(database), self.store());
        if let Some(Owner { epoch, .. }) = chain.last().await? {
            store
                .delete_all((1..epoch.0).map(|it| chain.entry(it)).collect())
                .await?;
            store.delete_all(vec![chain.entry(epoch.0)]).await?;
        }
        Ok(())
    }

    /// The path of the first entry of an owner chain.
    pub(crate) fn first_owner_path(&self, database: DatabaseId) -> Path {
        self.owners(database).entry(1)
    }

    /// A time by which an epoch was claimed, if it was. One request.
    pub async fn claimed_by_ms(&self, database: DatabaseId, epoch: Epoch) -> Result<Option<u64>, Error> {
        let path = self.owners(database).entry(epoch.0);
        // Some stores tell only the second.
        Ok(self.store().written_at_ms(&path).await?.map(|at_ms| at_ms + 999))
    }

    /// The owner of one epoch, if it was claimed. One request.
    pub async fn owner_in(&self, database: DatabaseId, epoch: Epoch) -> Result<Option<Owner>, Error> {
        self.owners(database).get(epoch.0).await
    }

    /// The owners since the database last came from another root, or else all of them, oldest first. The list
    /// is empty if the database is not in this root.
    pub async fn owners_in_root(&self, database: DatabaseId) -> Result<Vec<Owner>, Error> {
        let Some(current) = self.current(database).await? else {
            return Ok(Vec::new());
        };
        let read = |epoch| self.owner_in(database, Epoch(epoch));
        let mut earlier = stream::iter((1..current.epoch.0).rev()).map(read).buffered(READS);
        let (mut owners, mut next) = (Vec::new(), Some(current));
        while let Some(owner) = next.filter(|owner| owner.cause != Cause::OtherRoot) {
            owners.push(owner);
            next = earlier.try_next().await?.flatten();
        }
        owners.reverse();
        Ok(owners)
    }

    /// Extends the chain up to `last.epoch` with entries like `last`, whose cause is [`Cause::OtherRoot`]. A
    /// database that arrives from another root keeps its epoch, and a chain has no gaps.
    ///
    /// Returns the conflicting owner if this root has a history of its own that the other root does not
    /// continue.
    pub async fn fill_up_to(&self, last: &Owner) -> Result<Option<Owner>, Error> {
        let current = self.current(last.database).await?;
        let is_foreign = |owner: &Owner| owner.cause == Cause::OtherRoot && owner.epoch <= last.epoch;
        if current.as_ref().is_some_and(|owner| !is_foreign(owner)) {
            return Ok(current);
        }
        for epoch in current.map_or(0, |owner| owner.epoch.0) + 1..=last.epoch.0 {
            let next = Owner {
                epoch: Epoch(epoch),
                ..last.clone()
            };
            if let Claim::Lost(owner) = self.claim(&next).await?
                && !is_foreign(&owner)
            {
                return Ok(Some(owner));
            }
        }
        Ok(None)
    }

    /// The newest owner after `known`, or `None` if `known` is still the newest: one request then.
    pub async fn newer(&self, database: DatabaseId, known: Epoch) -> Result<Option<Owner>, Error> {
        self.owners(database).above(known.0).await
    }

    /// The tombstone that forbids `next`, if its predecessor is one.
    async fn predecessor(&self, chain: &Sequence<'_, Owner>, next: &Owner) -> Result<Option<Owner>, Error> {
        let last = match next.epoch.0 {
            0 | 1 => None,
            epoch => chain.get(epoch - 1).await?,
        };
        follows(next, last)
    }

    fn owners(&self, database: DatabaseId) -> Sequence<'_, Owner> {
        Sequence::new(self.store(), Path::from(format!("db/{database}/owner")))
    }
}

/// Checks whether `next` may follow `last`. Returns the tombstone that forbids it, or an error if the
/// predecessor is missing.
pub fn follows(next: &Owner, last: Option<Owner>) -> Result<Option<Owner>, Error> {
    match (next.epoch.0, last) {
        (1, _) => Ok(None),
        (2.., Some(last)) => Ok(last.is_dropped().then_some(last)),
        _ => Err(Error::Gap {
            database: next.database,
            epoch: next.epoch,
        }),
    }
}

/// Maps the result of writing an entry to the outcome of the claim.
pub fn outcome(next: &Owner, added: Added<Owner>) -> Claim {
    match added {
        Added::Now => Claim::Won,
        Added::Before => Claim::AlreadyOurs(next.clone()),
        Added::Occupied(found) if found.operation == next.operation => Claim::AlreadyOurs(found),
        Added::Occupied(found) => Claim::Lost(found),
    }
}

/// A chain hash as 32 hexadecimal digits.
mod chain_text {
    use orion_core::page::Chain;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(chain: &Chain, serializer: S) -> Result<S::Ok, S::Error> {
        let number = u128::from_be_bytes(*chain.as_bytes());
        serializer.collect_str(&format_args!("{number:032x}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Chain, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = u128::from_str_radix(&text, 16).map_err(D::Error::custom)?;
        Ok(Chain::from(number.to_be_bytes()))
    }
}
