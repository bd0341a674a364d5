//! The end of a chain: nobody of an incarnation that is over goes on with it unnoticed.
//!
//! A leader looks at the store only where its next object belongs, so a seal lies wherever that may be:
//! 1. Behind the newest object, though a snapshot may hold more than the chain.
//! 2. Behind the newest snapshot, if it does hold more: the log may have been let go before it was archived, and then the chain
//!    goes on there.
//!
//! INVARIANT: in this order. A leader that made a snapshot for a gap looks at the first place before it goes on behind that: either it finds
//! the seal, or its snapshot was there when the second place was chosen. Tested by
//! `a_leader_whose_snapshot_holds_more_than_its_chain_finds_the_seal`.
//! CRASH: the next attempt at the recovery puts what is missing.
//! LIMIT: where the newest object is damaged nobody knows the place behind it. Members find out when they start, and a leader that
//! still runs does not.

use super::chain::{Chain, Part};
use super::object::{Object, encode_seal};
use super::{Error, snapshots};
use orion_core::error_chain;
use uuid::Uuid;

impl Chain {
    /// Ends the chain for good. Entries that come first stay in it. Answers the index behind them; 0 where nobody knows it.
    pub(super) async fn seal(&self, operation: Uuid) -> Result<u64, Error> {
        loop {
            let end = match self.end(0).await {
                Err(error @ Error::Damaged { .. }) => {
                    tracing::warn!(group = %self.archive_id.group, "the log archive is not sealed: {}", error_chain::text(&error));
                    return Ok(0);
                }
                end => end?,
            };
            if !self.seal_at(end, operation).await? {
                continue;
            }
            let held = self.held().await?;
            if held <= end || self.seal_at(held, operation).await? {
                return Ok(end);
            }
        }
    }

    /// False if entries are there.
    async fn seal_at(&self, index: u64, operation: Uuid) -> Result<bool, Error> {
        let seal = encode_seal(&self.archive_id, index, operation);
        let found = self.put(index, seal).await?;
        Ok(!matches!(found, Some(Object::Entries(_))))
    }

    /// The index behind everything that is archived. Only what follows the newest snapshot is listed, where anything does.
    pub(super) async fn reach(&self) -> Result<u64, Error> {
        let held = self.held().await?;
        match self.end(held).await? {
            // The newest object may begin before the snapshot, and end behind it.
            0 if held > 0 => Ok(self.end(0).await?.max(held)),
            end => Ok(end),
        }
    }

    /// The index behind the newest snapshot; 0 if there is none.
    async fn held(&self) -> Result<u64, Error> {
        let snapshots = snapshots::list(&self.store, &self.archive_id).await?;
        Ok(snapshots.last().map_or(0, |newest| newest.index + 1))
    }

    /// The index behind the newest object, whatever is missing before it; a seal's own. 0 if none begins at `from` or later.
    async fn end(&self, from: u64) -> Result<u64, Error> {
        let Some(Part { first, end, .. }) = self.parts(from).await?.pop() else {
            return Ok(0);
        };
        if let Some(end) = end {
            return Ok(end);
        }
        match self.get(first).await? {
            Some(Object::Entries(entries)) => Ok(entries.last().map_or(first, |last| last.index + 1)),
            Some(Object::Seal(_)) => Ok(first),
            // Whoever deletes and merges leaves the newest alone.
            None => Err(Error::damaged(&self.archive_id.object(first), "it is gone")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::replayed::tests::archived;
    use super::*;
    use orion_storage::store::Store;
    use std::fs::File;

    #[tokio::test]
    async fn a_chain_is_sealed_wherever_its_leader_may_go_on() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let chain = archived(&store, dir.path()).await;
        let operation = Uuid::new_v4();
        // A leader whose log was let go before it was archived goes on behind its snapshot.
        let file = dir.path().join("later");
        std::fs::write(&file, "anything").expect("written");
        for (snapshot, seals) in [(None, vec![12]), (Some(20), vec![12, 21])] {
            if let Some(index) = snapshot {
                let file = File::open(&file).expect("there");
                let uploaded = snapshots::upload(&store, &chain.archive_id, file, index, 9).await;
                uploaded.expect("uploaded");
            }
            for _ in 0..2 {
                chain.seal(operation).await.expect("sealed");
                let parts = chain.parts(12).await.expect("listed");
                let found: Vec<u64> = parts.iter().map(|part| part.first).collect();
                assert_eq!(found, seals);
            }
        }
    }
}
