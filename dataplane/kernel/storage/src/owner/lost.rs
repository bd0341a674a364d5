//! Tells what an owner record still means after its incarnation has ended.
//!
//! A recovery or a takeover claims the next epoch of every database that it keeps, and only then writes
//! `recovered`. So a database whose newest record still names the ended incarnation was created too late for the
//! archive. No group will ever serve it, and its name counts as free. Any group can tell that from the store.

use super::{Cause, Chains, Error, Incarnation, Owner};
use orion_api::DatabaseId;

impl Chains {
    /// Whether the recovery or the takeover of the owner's incarnation is complete. One request.
    pub async fn is_succeeded(&self, owner: &Owner) -> Result<bool, Error> {
        let next = Incarnation(owner.incarnation.0 + 1);
        Ok(self.recovered(&owner.group, next).await?.is_some())
    }

    /// Whether the database of this record was lost with its group. One request while that group lives.
    ///
    /// INVARIANT: a database that a move has released is not lost, although a recovery leaves its chain to that
    /// move. Tested by `only_a_database_that_its_successor_left_out_is_lost`.
    pub async fn is_lost(&self, owner: &Owner) -> Result<bool, Error> {
        if matches!(owner.cause, Cause::Dropped | Cause::OtherRoot) || !self.is_succeeded(owner).await? {
            return Ok(false);
        }
        // The successor may have claimed the database since the caller read the record.
        Ok(!self.has_moves(owner.database, owner.epoch).await?
            && self.newer(owner.database, owner.epoch).await?.is_none())
    }

    /// Like [`Chains::is_lost`], for the newest record of a database.
    pub async fn has_lost(&self, database: DatabaseId) -> Result<bool, Error> {
        match self.current(database).await? {
            Some(owner) => self.is_lost(&owner).await,
            None => Ok(false),
        }
    }
}
