//! The [`Index`] finds a page of a checkpoint. It lives in memory, and is rebuilt from the records at
//! startup.
//!
//! Checkpoints that [`Advance`] records connect form a *series*, in which each has a step number. The index
//! holds the pages of the newest checkpoint of each series. A page also serves the earlier checkpoints back
//! to the step at which it was stored. If a record is missing, the next checkpoint starts an empty series.
//!
//! LIMIT: the index takes about 60 bytes for each page.

use super::record::{Advance, CheckpointId, Location, Page};
use super::stored_size_for;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// LIMIT: the checkpoints that a series remembers, for transactions that still read an earlier version.
const CHECKPOINTS_MAX: usize = 8;

/// The entries that one call of [`Index::scan`] visits. Readers wait for that call.
const SCAN_ENTRIES: usize = 4096;

/// The maps are not hash tables, because resizing one with a million pages would block all readers.
#[derive(Default)]
pub(super) struct Index {
    /// The series of each checkpoint, and its step there.
    checkpoints: BTreeMap<CheckpointId, (u32, u64)>,
    series: BTreeMap<u32, Series>,
    entries: BTreeMap<Key, Entry>,
    next_series: u32,
    live_bytes: u64,
}

/// Identifies a page of a series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    series: u32,
    no: u32,
}

/// A stored page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) location: Location,
    pub(super) checksum: u64,
    /// The first step that is known to have this image.
    since: u64,
}

/// A series exists only while it has pages.
struct Series {
    /// The latest checkpoints, the newest first.
    recent: VecDeque<CheckpointId>,
    /// The step of the newest checkpoint.
    step: u64,
    page_len: u32,
    pages: u32,
}

impl Index {
    /// The space that the indexed pages take. The rest of the store is garbage.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(super) fn find(&self, checkpoint: CheckpointId, no: u32) -> Option<Entry> {
        let &(series, step) = self.checkpoints.get(&checkpoint)?;
        let entry = self.entries.get(&Key { series, no })?;
        (entry.since <= step).then_some(*entry)
    }

    /// Adds or replaces a page. Returns false if its checkpoint is not the newest of its series.
    pub(super) fn insert(&mut self, page: &Page, location: Location) -> bool {
        let (id, step) = *self.checkpoints.entry(page.checkpoint).or_insert_with(|| {
            while self.series.contains_key(&self.next_series) {
                self.next_series = self.next_series.wrapping_add(1);
            }
            (self.next_series, 0)
        });
        let series = self.series.entry(id).or_insert_with(|| Series {
            recent: [page.checkpoint].into(),
            step,
            page_len: page.len,
            pages: 0,
        });
        if series.step != step {
            return false;
        }
        let key = Key {
            series: id,
            no: page.no,
        };
        let entry = Entry {
            location,
            checksum: page.checksum,
            since: step,
        };
        if self.entries.insert(key, entry).is_none() {
            series.pages += 1;
            self.live_bytes += stored_size_for(series.page_len as usize);
        }
        true
    }

    /// Extends a series. Returns false if the record continues none or is already known, as it is while the
    /// log is replayed after a restart.
    pub(super) fn advance(&mut self, advance: &Advance) -> bool {
        let Some(&(id, step)) = self.checkpoints.get(&advance.from) else {
            return false;
        };
        let is_new = !self.checkpoints.contains_key(&advance.to);
        let Some(series) = self.series.get_mut(&id).filter(|it| is_new && it.step == step) else {
            return false;
        };
        series.step += 1;
        series.recent.push_front(advance.to);
        self.checkpoints.insert(advance.to, (id, series.step));
        if let Some(oldest) = series.recent.remove(CHECKPOINTS_MAX) {
            self.checkpoints.remove(&oldest);
        }
        let key = |no| Key { series: id, no };
        let truncated = key(advance.page_count.saturating_add(1))..=key(u32::MAX);
        let truncated = self.entries.extract_if(truncated, |_, _| true).count();
        let changed = advance.changed.iter();
        let changed = changed.filter_map(|no| self.entries.remove(&key(*no))).count();
        self.count_removed(id, (truncated + changed) as u32);
        true
    }

    /// Removes a page that could not be read. Returns false if the index no longer has this entry.
    pub(super) fn discard(&mut self, checkpoint: CheckpointId, no: u32, entry: Entry) -> bool {
        let found = self.checkpoints.get(&checkpoint).copied();
        found.is_some_and(|(series, _)| self.remove(Key { series, no }, entry).is_some())
    }

    /// Removes a page if it still has this entry, and returns a record with which it can be stored again.
    pub(super) fn remove(&mut self, key: Key, entry: Entry) -> Option<Page> {
        self.entries.get(&key).filter(|found| **found == entry)?;
        let series = self.series.get(&key.series)?;
        let page = Page {
            checkpoint: *series.recent.front()?,
            no: key.no,
            checksum: entry.checksum,
            len: series.page_len,
        };
        self.entries.remove(&key);
        self.count_removed(key.series, 1);
        Some(page)
    }

    fn count_removed(&mut self, id: u32, pages: u32) {
        let Some(series) = self.series.get_mut(&id) else {
            return;
        };
        series.pages -= pages;
        self.live_bytes -= u64::from(pages) * stored_size_for(series.page_len as usize);
        if series.pages == 0 {
            for checkpoint in &series.recent {
                self.checkpoints.remove(checkpoint);
            }
            self.series.remove(&id);
        }
    }

    /// Visits some entries, starting at `from`. Returns those that lie in `segments`, and where to continue.
    pub(super) fn scan(&self, from: Key, segments: &Range<u32>) -> (Vec<(Key, Entry)>, Option<Key>) {
        let mut entries = self.entries.range(from..).map(|(key, entry)| (*key, *entry));
        let visited = entries.by_ref().take(SCAN_ENTRIES);
        let found = visited.filter(|(_, entry)| segments.contains(&entry.location.segment));
        (found.collect(), entries.next().map(|(key, _)| key))
    }
}
