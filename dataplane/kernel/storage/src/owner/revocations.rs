//! Records that the tokens for a name stay revoked after the database that revoked them is dropped.
//!
//! The records are never deleted, because a token need not expire.

use super::sequence::Sequence;
use super::{Chains, Error};
use object_store::path::Path;
use orion_api::DatabaseName;

impl Chains {
    /// Records that tokens for `name` are revoked if they were issued before this Unix second. Idempotent.
    pub async fn revoke_tokens(&self, name: &DatabaseName, before_s: u64) -> Result<(), Error> {
        let chain = self.revocations(name);
        loop {
            match chain.highest().await? {
                Some((_, recorded_s)) if recorded_s >= before_s => return Ok(()),
                highest => {
                    let next = highest.map_or(1, |(number, _)| number + 1);
                    chain.add(next, &before_s).await?;
                }
            }
        }
    }

    /// The latest second that [`Chains::revoke_tokens`] recorded for `name`. One request if there is none.
    pub async fn revoked_before_s(&self, name: &DatabaseName) -> Result<Option<u64>, Error> {
        let highest = self.revocations(name).highest().await?;
        Ok(highest.map(|(_, before_s)| before_s))
    }

    fn revocations(&self, name: &DatabaseName) -> Sequence<'_, u64> {
        Sequence::new(self.store(), Path::from(format!("revocations/{name}")))
    }
}
