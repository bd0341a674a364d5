//! Sealing a chain, so that a leader of an ended incarnation cannot keep archiving unnoticed.
//!
//! A leader accesses only the path of its next object, so a recovery puts a seal at each path that this can
//! be:
//!
//! 1. After the newest object, even if a snapshot is ahead of the chain.
//! 2. After the newest snapshot, if that is ahead of the chain. The log may have been purged before it was
//!    archived, and the chain then continues there.
//!
//! INVARIANT: the seals are written in this order. A leader that uploaded a snapshot to bridge a gap checks
//! the first path before it continues. Either it finds the seal, or its snapshot already existed when the
//! second path was chosen. Tested by `a_leader_whose_snapshot_holds_more_than_its_chain_finds_the_seal`.
//! CRASH: the next recovery attempt writes the missing seals.
//! LIMIT: if the newest object is damaged, its end is unknown and no seal is written. Members learn of the
//! recovery when they start, but a leader that is still running does not.

use super::chain::{Chain, Part};
use super::object::{Object, encode_seal};
use super::{Error, snapshots};
use orion_core::error_chain;
use uuid::Uuid;

impl Chain {
    /// Ends the chain permanently. Entries that win the race against the seal stay in the chain. Returns the
    /// index after the last entry, or 0 if that is unknown.
    pub(super) async fn seal(&self, operation: Uuid) -> Result<u64, Error> {
        loop {
            let end = match self.end(0).await {
                Err(error @ Error::Damaged { .. }) => {
                    tracing::warn!(group = %self.archive_id.group, "could not seal the log archive, so a leader that is still running will not notice the recovery: {}", error_chain::text(&error));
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

    /// Puts a seal at `index`. Returns false if an object with entries is already there.
    pub(super) async fn seal_at(&self, index: u64, operation: Uuid) -> Result<bool, Error> {
        let seal = encode_seal(&self.archive_id, index, operation);
        let found = self.put(index, seal).await?;
        Ok(!matches!(found, Some(Object::Entries(_))))
    }

    /// Returns the index after the last archived entry. Lists only the objects after the newest snapshot,
    /// unless there are none.
    pub(super) async fn reach(&self) -> Result<u64, Error> {
        let held = self.held().await?;
        match self.end(held).await? {
            // The newest object may begin before the snapshot and end after it.
            0 if held > 0 => Ok(self.end(0).await?.max(held)),
            end => Ok(end),
        }
    }

    /// Returns the index after the newest snapshot, or 0 if there is none.
    pub(super) async fn held(&self) -> Result<u64, Error> {
        let snapshots = snapshots::list(&self.store, &self.archive_id).await?;
        Ok(snapshots.last().map_or(0, |newest| newest.index + 1))
    }

    /// Returns the index after the newest object, ignoring earlier gaps. For a seal, that is the seal's own
    /// index. Returns 0 if no object begins at `from` or later.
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
            // Maintenance never deletes or merges the newest object.
            None => Err(Error::damaged(
                &self.archive_id.object(first),
                "the object is missing",
            )),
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
        // A leader whose log was purged before it was archived continues after its snapshot.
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
