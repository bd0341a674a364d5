//! [`Blocks`] encrypts table blocks, and limits their compression ratio, which bounds the memory of a merge.
//!
//! SlateDB measures its read-ahead in compressed bytes and decompresses all of it at once. LZ4 shrinks pages
//! of zeros about 200 times, so merging them would take gigabytes. [`Blocks`] is a `BlockTransformer`, which
//! SlateDB calls between its compression and the object store. It re-encodes such a block with less
//! compression. The result is still a four-byte length followed by plain LZ4
//! (<https://github.com/lz4/lz4/blob/dev/doc/lz4_Block_format.md>), so reading needs no extra step.
//!
//! An encrypted block is four bytes 0xff, which no length is, the id of the database whose key it has, and the
//! sealed block. A branch reads the blocks of its ancestors with their keys, and writes with its own.

use super::{Bases, Error, garbage};
use crate::keys::Keys;
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::encryption::Key;
use slatedb::{BlockTransformer, VersionedManifest};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

const ENCRYPTED: [u8; 4] = [0xff; 4];

/// LIMIT: the highest ratio of a block's content to its stored size. Tested by
/// `pages_of_zeros_are_stored_at_an_eighth_of_their_size`.
const RATIO_MAX: usize = 8;

/// In the upper half of an LZ4 token, this value means that the literal count continues in the next bytes.
const LONG: usize = 15;

/// Transforms the blocks of one database's base.
pub(super) struct Blocks {
    keys: Keys,
    database: DatabaseId,
    /// The keys of the tables that the base had when it was opened.
    held: OnceLock<Vec<(DatabaseId, Arc<Key>)>>,
    /// Whether all those tables are of databases that were always encrypted. A plain block is then a forgery.
    refuses_plain: OnceLock<bool>,
}

impl Blocks {
    pub(super) fn new(keys: &Keys, database: DatabaseId) -> Arc<Blocks> {
        Arc::new(Blocks {
            keys: keys.clone(),
            database,
            held: OnceLock::new(),
            refuses_plain: OnceLock::new(),
        })
    }

    /// Fetches the keys of the databases whose tables `manifest` has.
    ///
    /// INVARIANT: no key is fetched while a block is read. SlateDB would report an outage there as damage.
    /// Tested by `a_key_that_cannot_be_fetched_is_no_damage`.
    pub(super) async fn load_keys(&self, manifest: Option<&VersionedManifest>) -> Result<(), Error> {
        if !self.keys.has_root_key() {
            return Ok(());
        }
        let sources = manifest.into_iter().flat_map(garbage::sources);
        let all = BTreeSet::from_iter(sources.map(|((id, _), _)| id).chain([self.database]));
        let find = |id| async move { Ok::<_, Error>(self.keys.find(id).await?.map(|key| (id, key))) };
        let found = futures::future::try_join_all(all.iter().copied().map(find)).await?;
        (self.refuses_plain).get_or_init(|| all.iter().all(|id| self.keys.covers_all(*id)));
        self.held.get_or_init(|| found.into_iter().flatten().collect());
        Ok(())
    }

    fn open(&self, block: &[u8]) -> Option<Vec<u8>> {
        let (id, sealed) = block.split_first_chunk()?;
        let id = DatabaseId::from_bytes(*id);
        let held = self.held.get().into_iter().flatten().find(|(of, _)| *of == id);
        let key = held
            .map(|(_, key)| Arc::clone(key))
            .or_else(|| self.keys.cached(id));
        if key.is_none() {
            self.keys.note_needed(id);
        }
        key?.open(&ENCRYPTED, sealed)
    }
}

#[async_trait::async_trait]
impl BlockTransformer for Blocks {
    async fn encode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        let block = loosened(&block).map_or(block, Bytes::from);
        let Some(key) = self.keys.for_sealing(self.database) else {
            return Ok(block);
        };
        let mut sealed = [&ENCRYPTED[..], self.database.as_bytes()].concat();
        key.seal_into(&ENCRYPTED, &block, &mut sealed);
        Ok(sealed.into())
    }

    async fn decode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        let Some(sealed) = block.strip_prefix(&ENCRYPTED) else {
            return match self.refuses_plain.get() {
                Some(true) => Err(slatedb::Error::data(
                    "an encrypted database has a plain block".to_owned(),
                )),
                _ => Ok(block),
            };
        };
        let plain = self.open(sealed).map(Bytes::from);
        plain.ok_or_else(|| slatedb::Error::data("an encrypted block does not open".to_owned()))
    }
}

impl Bases {
    /// Fails if the database has a key that this node cannot use, which explains why its blocks do not open.
    pub(super) async fn check_key(&self, database: DatabaseId) -> Result<(), Error> {
        match self.keys().load(database).await {
            Err(error @ crate::keys::Error::Missing(_)) if self.keys().is_needed(database) => {
                Err(error.into())
            }
            Err(error)
                if !matches!(
                    error,
                    crate::keys::Error::Missing(_) | crate::keys::Error::Store(_)
                ) =>
            {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }
}

/// Re-encodes a block with its beginning uncompressed. Returns `None` if the block is already long enough.
fn loosened(block: &[u8]) -> Option<Vec<u8>> {
    let (size, packed) = block.split_first_chunk()?;
    let bytes = u32::from_le_bytes(*size) as usize;
    let least = bytes.div_ceil(RATIO_MAX);
    if block.len() >= least {
        return None;
    }
    let content = lz4_flex::block::decompress(packed, bytes).ok()?;
    let (head, tail) = content.split_at_checked(least)?;
    // Only the last sequence may lack a match, so the head joins the literals of the tail's first one.
    let tail = lz4_flex::block::compress(tail);
    let (token, mut rest) = tail.split_first()?;
    let mut literals = usize::from(token >> 4);
    let mut goes_on = literals == LONG;
    while goes_on {
        let more = *rest.split_off_first()?;
        literals += usize::from(more);
        goes_on = more == u8::MAX;
    }
    literals += head.len();
    let mut loose = size.to_vec();
    loose.push((literals.min(LONG) as u8) << 4 | token & 0x0f);
    if let Some(more) = literals.checked_sub(LONG) {
        loose.extend(std::iter::repeat_n(u8::MAX, more / 255));
        loose.push((more % 255) as u8);
    }
    loose.extend_from_slice(head);
    loose.extend_from_slice(rest);
    Some(loose)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_block_keeps_its_content_and_an_eighth_of_its_size(
            runs in vec((any::<u8>(), prop_oneof![0..200usize, 0..20_000usize], vec(any::<u8>(), 0..600)), 0..4),
            is_mixed in any::<bool>(),
        ) {
            let mut content = Vec::new();
            for (byte, times, others) in runs {
                content.extend(std::iter::repeat_n(byte, times));
                content.extend(others.into_iter().filter(|_| is_mixed));
            }
            let block = lz4_flex::block::compress_prepend_size(&content);
            let stored = loosened(&block).unwrap_or(block);
            prop_assert!(stored.len() * RATIO_MAX >= content.len());
            prop_assert_eq!(lz4_flex::block::decompress_size_prepended(&stored).expect("LZ4"), content);
        }
    }

    #[test]
    fn the_head_joins_any_number_of_literals() {
        for literals in 0..600 {
            let mut content = vec![0; 16_000];
            let unlike = (0..literals).map(|at: u64| xxhash_rust::xxh3::xxh3_64(&at.to_le_bytes()) as u8);
            content.splice(2000..2000 + literals as usize, unlike);
            let loose = loosened(&lz4_flex::block::compress_prepend_size(&content)).expect("too short");
            assert!(
                lz4_flex::block::decompress_size_prepended(&loose).expect("LZ4") == content,
                "{literals}"
            );
        }
    }
}
