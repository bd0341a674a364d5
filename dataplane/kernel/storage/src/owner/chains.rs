//! [`Chains`] gives access to the owner and name chains of one object store, and creates a database's first
//! entries.

use super::{Claim, Error, NameClaim, Owner};
use crate::store::Store;
use orion_api::DatabaseName;

/// The owner and name chains of one object store. Cheap to clone, keeps nothing in memory.
#[derive(Clone, Debug)]
pub struct Chains(Store);

/// The outcome of creating a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// The deciding result. Anything but [`NameClaim::Won`] means that no database was created.
    pub name: NameClaim,
    /// The claim of the first epoch. It never fails for a new id.
    pub owner: Claim,
    /// Whether another database had the name before.
    pub is_reused: bool,
}

impl Chains {
    /// Sends nothing.
    pub fn new(store: Store) -> Chains {
        Chains(store)
    }

    /// Claims the name and the first epoch of a new database concurrently; see [`crate::owner`]. It may be
    /// repeated with the same id and operation until its outcome is known.
    pub async fn create(&self, name: &DatabaseName, first: &Owner) -> Result<Created, Error> {
        self.create_or_name(name, first, None).await
    }

    /// The same, but claims only the name if the outcome of claiming the epoch is `known`.
    pub async fn create_or_name(
        &self,
        name: &DatabaseName,
        first: &Owner,
        known: Option<&Claim>,
    ) -> Result<Created, Error> {
        let named = self.claim_name_at(name, first.database, first.operation);
        let claimed = async {
            match known {
                Some(claim) => Ok(claim.clone()),
                None => self.claim(first).await,
            }
        };
        let ((name, number), owner) = tokio::try_join!(named, claimed)?;
        let is_reused = number > 1;
        Ok(Created {
            name,
            owner,
            is_reused,
        })
    }

    pub(super) fn store(&self) -> &Store {
        &self.0
    }
}
