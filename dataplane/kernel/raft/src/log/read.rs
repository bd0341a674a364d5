//! Reads entries back from their segments: for the archive, for lagging members, and at startup.

use super::disk::Core;
use super::recovery::Position;
use super::{Error, stored};
use crate::raft::Entry;
use bytes::Bytes;
use std::os::unix::fs::FileExt;

/// Entries that begin in the same stretch of a segment are read by one call.
const STRETCH_BYTES: u32 = 256 << 10;

/// The entries of a group with these indexes and positions.
pub(super) fn entries(core: &Core, group: u32, places: &[(u64, Position)]) -> Result<Vec<Entry>, Error> {
    let stretch = |at: &Position| (at.segment, at.offset / STRETCH_BYTES);
    let (mut entries, mut buffer) = (Vec::with_capacity(places.len()), Vec::new());
    for run in places.chunk_by(|(_, a), (_, b)| stretch(a) == stretch(b) && a.offset < b.offset) {
        let ((index, first), (_, last)) = (run[0], run[run.len() - 1]);
        let lost = |detail: String| Error::CorruptEntry { group, index, detail };
        let file = core.files.lock().get(&first.segment).cloned();
        let file = file.ok_or_else(|| lost(format!("segment {:016x} is missing", first.segment)))?;
        buffer.resize((last.offset - first.offset + last.len) as usize, 0);
        let read = file.read_exact_at(&mut buffer, u64::from(first.offset));
        read.map_err(|error| lost(error.to_string()))?;
        for (index, at) in run {
            let bytes = &buffer[(at.offset - first.offset) as usize..][..at.len as usize];
            // Copy, so that retaining one entry does not keep the whole buffer alive.
            entries.push(stored::decode(group, *index, Bytes::copy_from_slice(bytes))?);
        }
    }
    Ok(entries)
}
