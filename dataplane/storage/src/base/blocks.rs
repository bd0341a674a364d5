//! Limits the compression ratio of table blocks, which bounds the memory of a merge.
//!
//! SlateDB measures its read-ahead in compressed bytes and decompresses all of it at once. LZ4 shrinks pages
//! of zeros about 200 times, so merging them would take gigabytes. [`Blocks`] is a `BlockTransformer`, which
//! SlateDB calls between its compression and the object store. It re-encodes such a block with less
//! compression. The result is still a four-byte length followed by plain LZ4
//! (<https://github.com/lz4/lz4/blob/dev/doc/lz4_Block_format.md>), so reading needs no extra step.

use bytes::Bytes;
use slatedb::BlockTransformer;

/// LIMIT: the highest ratio of a block's content to its stored size. Tested by
/// `pages_of_zeros_are_stored_at_an_eighth_of_their_size`.
const RATIO_MAX: usize = 8;

/// In the upper half of an LZ4 token, this value means that the literal count continues in the next bytes.
const LONG: usize = 15;

/// Enforces [`RATIO_MAX`] on the blocks that are written.
pub(super) struct Blocks;

#[async_trait::async_trait]
impl BlockTransformer for Blocks {
    async fn encode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        Ok(loosened(&block).map_or(block, Bytes::from))
    }

    async fn decode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        Ok(block)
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
    let content = lz4_flex::decompress(packed, bytes).ok()?;
    let (head, tail) = content.split_at_checked(least)?;
    // Only the last sequence may lack a match, so the head joins the literals of the tail's first one.
    let tail = lz4_flex::compress(tail);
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
            let block = lz4_flex::compress_prepend_size(&content);
            let stored = loosened(&block).unwrap_or(block);
            prop_assert!(stored.len() * RATIO_MAX >= content.len());
            prop_assert_eq!(lz4_flex::decompress_size_prepended(&stored).expect("LZ4"), content);
        }
    }

    #[test]
    fn the_head_joins_any_number_of_literals() {
        for literals in 0..600 {
            let mut content = vec![0; 16_000];
            let unlike = (0..literals).map(|at: u64| xxhash_rust::xxh3::xxh3_64(&at.to_le_bytes()) as u8);
            content.splice(2000..2000 + literals as usize, unlike);
            let loose = loosened(&lz4_flex::compress_prepend_size(&content)).expect("too short");
            assert!(
                lz4_flex::decompress_size_prepended(&loose).expect("LZ4") == content,
                "{literals}"
            );
        }
    }
}
