//! The [`Prepared`] statements of a node. A driver prepares a statement again when a node does not have it.

use crate::error::{UNPREPARED, error, invalid};
use crate::syntax::Parsed;
use crate::wire::{Put, Reader};
use bytes::Bytes;
use orion_graph::Result;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// LIMIT: the text of one statement, and of all.
const TEXT_BYTES_MAX: usize = 32 << 10;
const TOTAL_BYTES_MAX: u64 = 4 << 20;

/// A statement, its keyspace, and the types that the client was told for its variables.
type Entry = (Arc<Parsed>, Option<String>, Bytes);

/// An id is a hash of these three. So knowing it reveals nothing, and it gives no right.
pub(crate) struct Prepared(Cache<[u8; 16], Entry, ByText>);

#[derive(Clone)]
struct ByText;

impl Weighter<[u8; 16], Entry> for ByText {
    fn weight(&self, _: &[u8; 16], (parsed, _, types): &Entry) -> u64 {
        (32 + parsed.text.len() + types.len()) as u64
    }
}

impl Default for Prepared {
    fn default() -> Prepared {
        Prepared(Cache::with_weighter(256, TOTAL_BYTES_MAX, ByText))
    }
}

impl Prepared {
    pub fn get(&self, id: &[u8]) -> Result<Entry> {
        let entry = <[u8; 16]>::try_from(id).ok().and_then(|id| self.0.get(&id));
        entry.ok_or_else(|| error(UNPREPARED, data_encoding::HEXLOWER.encode(id)))
    }

    /// Takes the output of `Metadata::prepared`, and returns the result of `PREPARE`.
    pub fn add(&self, parsed: &Arc<Parsed>, keyspace: Option<&str>, metadata: &[u8]) -> Result<Vec<u8>> {
        if parsed.text.len() > TEXT_BYTES_MAX {
            return invalid(format!(
                "a prepared statement may have at most {TEXT_BYTES_MAX} bytes"
            ));
        }
        let mut id = [0; 16];
        let mut metadata = Reader(metadata);
        let types = Bytes::copy_from_slice(metadata.bytes()?.unwrap_or_default());
        blake3::Hasher::new()
            .update(&(types.len() as u64).to_be_bytes())
            .update(&types)
            .update(keyspace.unwrap_or_default().as_bytes())
            .update(&[0])
            .update(parsed.text.as_bytes())
            .finalize_xof()
            .fill(&mut id);
        self.0
            .insert(id, (Arc::clone(parsed), keyspace.map(str::to_owned), types));
        let mut body = 4i32.to_be_bytes().to_vec();
        body.short_bytes(&id);
        Ok([&body, metadata.0].concat())
    }
}
