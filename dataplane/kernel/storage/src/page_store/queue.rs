//! The [`Queue`] collects records into segments, and serves their pages until they are written.

use super::record::{Location, Record};
use super::stored_size_for;
use orion_core::page::Image;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The segments that are not on the disk yet.
#[derive(Default)]
pub(super) struct Queue {
    /// The complete segments, with consecutive numbers.
    complete: VecDeque<Arc<Segment>>,
    /// The segment that takes new records.
    open: Segment,
    opened_at: Option<Instant>,
    bytes: u64,
    /// The size at which a segment is complete.
    pub(super) segment_bytes: u64,
}

/// Records that are written together, with the images of their pages.
#[derive(Default)]
pub(super) struct Segment {
    pub(super) number: u32,
    pub(super) records: Vec<(Record, Option<Image>)>,
    pub(super) bytes: u64,
}

impl Queue {
    /// An empty queue whose first segment has this number.
    pub(super) fn starting_at(number: u32) -> Queue {
        let mut queue = Queue::default();
        queue.open.number = number;
        queue
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The location that the next record will have.
    pub(super) fn next_location(&self) -> Location {
        Location {
            segment: self.open.number,
            position: self.open.records.len() as u32,
        }
    }

    pub(super) fn push(&mut self, record: Record, image: Option<Image>) {
        let bytes = match &record {
            Record::Page(page) => stored_size_for(page.len as usize),
            Record::Advance(advance) => (size_of::<Record>() + size_of_val(&advance.changed[..])) as u64,
        };
        self.open.records.push((record, image));
        self.open.bytes += bytes;
        self.bytes += bytes;
        self.opened_at.get_or_insert_with(Instant::now);
        if self.open.bytes >= self.segment_bytes {
            self.complete_after(Duration::ZERO);
        }
    }

    /// Completes the open segment if its first record has waited for `age`.
    pub(super) fn complete_after(&mut self, age: Duration) {
        if self.opened_at.take_if(|at| at.elapsed() >= age).is_some() {
            let segment = std::mem::take(&mut self.open);
            self.open.number = segment.number + 1;
            self.complete.push_back(Arc::new(segment));
        }
    }

    pub(super) fn has_complete_segment(&self) -> bool {
        !self.complete.is_empty()
    }

    /// The segment to write next. It stays readable here until [`Queue::pop`].
    pub(super) fn front(&self) -> Option<Arc<Segment>> {
        self.complete.front().cloned()
    }

    pub(super) fn pop(&mut self) {
        self.bytes -= self.complete.pop_front().map_or(0, |segment| segment.bytes);
    }

    /// The image at a location, if its segment is still queued.
    pub(super) fn image(&self, at: Location) -> Option<Image> {
        let segment = match self.open.number.checked_sub(at.segment)? {
            0 => &self.open,
            behind => &*self.complete[self.complete.len().checked_sub(behind as usize)?],
        };
        segment.records.get(at.position as usize)?.1.clone()
    }
}
