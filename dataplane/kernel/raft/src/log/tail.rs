//! An in-memory cache of the newest entries of one group's log.
//!
//! Replication and the state machine mostly read entries that were just appended. When [`Tail`] exceeds its
//! limit, it evicts the oldest entries, but never one that is not yet on disk.

use super::stored;
use crate::raft::Entry;
use openraft::entry::RaftEntry;
use orion_core::entry::Command;
use std::collections::VecDeque;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Tail {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Tail {
    /// Index of the oldest entry that is here.
    pub(super) fn first(&self) -> Option<u64> {
        self.entries.front().map(RaftEntry::index)
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += size(&entry);
        self.entries.push_back(entry);
    }

    /// Entries of `range`, if the tail reaches back to its start.
    pub(super) fn get(&self, range: &Range<u64>) -> Option<impl Iterator<Item = &Entry> + use<'_>> {
        let first = self.first()?;
        let start = usize::try_from(range.start.checked_sub(first)?).ok()?;
        let end = usize::try_from(range.end.saturating_sub(first))
            .ok()?
            .min(self.entries.len());
        Some(self.entries.range(start.min(end)..end))
    }

    /// Drops the entries from `index` on: they were replaced by another leader's.
    pub(super) fn truncate(&mut self, index: u64) {
        while self.entries.back().is_some_and(|entry| entry.index() >= index) {
            let gone = self.entries.pop_back();
            self.bytes -= gone.as_ref().map_or(0, size);
        }
    }

    /// Evicts the oldest entries before `flushed_before` until the tail fits in `bytes_max`.
    ///
    /// INVARIANT: an entry that is not on disk is never evicted, because this is its only copy. Tested by
    /// `an_entry_stays_in_memory_until_it_is_on_disk`.
    pub(super) fn shrink(&mut self, flushed_before: u64, bytes_max: usize) {
        let is_flushed = |entry: &Entry| entry.index() < flushed_before;
        while self.bytes > bytes_max && self.entries.front().is_some_and(is_flushed) {
            self.pop_front();
        }
    }

    /// Drops the entries up to `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while self.entries.front().is_some_and(|entry| entry.index() <= index) {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        let gone = self.entries.pop_front();
        self.bytes -= gone.as_ref().map_or(0, size);
    }
}

/// Bytes that an entry holds on to: its command, decoded and encoded.
fn size(entry: &Entry) -> usize {
    2 * stored::size(entry) + size_of::<Entry>() + size_of::<Command>()
}
