//! Tracks what each of libSQL's embedded replicas has, so that a pull can send only the pages that it lacks.
//!
//! The protocol expects a write-ahead log, and a client reports nothing but its [`Position`] in that log.
//! Orion keeps no such log. It gives each replica its own range of generation numbers instead, and records a
//! [`Mark`] for each position that it has brought the replica to. A pull is then one transaction with the
//! present images of the pages that have changed since the mark.
//!
//! INVARIANT: a client at a marked position has at least the version of the mark, and a client at any other
//! position gets every page. So each pull ends at exactly one version, also if replies are lost, if the marks
//! are lost, or if several copies of a replica share a range. Tested by
//! `every_pull_ends_at_the_version_of_the_server`.
//!
//! This module is pure. The group replicates each [`Replica`] before its client can reach the new position.

#[cfg(test)]
mod tests;

use orion_api::Version;
use std::ops::Range;

/// The only page size that the clients support.
pub const PAGE_BYTES: u32 = 4096;

/// The format level since which groups record replicas.
pub const FORMAT: u32 = 5;

/// The ranges that new replicas get. Their generations stay below 2^31, for clients with signed integers.
pub const RANGES: Range<u32> = 1..0x7F00;

/// The low bits of a generation count within its range.
const RANGE_BITS: u32 = 16;

/// A generation ends after this many frames, because a client truncates its WAL only between generations.
const GENERATION_FRAMES: u32 = 1000;

/// The marks that are kept. A client needs an earlier one if it could not apply a reply.
const MARKS_MAX: usize = 4;

/// The frames that are skipped after a recovery. Clients may be at positions whose marks were lost with the
/// last writes, and those positions must not get a new meaning.
const LOST_FRAMES: u32 = 256;

/// A client's place in the write-ahead log of the protocol.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Position {
    /// The generation.
    #[prost(uint32, tag = "1")]
    pub generation: u32,
    /// The number of frames of that generation that the client has.
    #[prost(uint32, tag = "2")]
    pub frames: u32,
}

impl Position {
    /// The start of a generation.
    pub fn start_of(generation: u32) -> Position {
        Position {
            generation,
            frames: 0,
        }
    }

    /// The range of its generation, which identifies the replica.
    pub fn range(self) -> u32 {
        self.generation >> RANGE_BITS
    }
}

/// A version of a database. The default is the empty database, from which every page differs.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Content {
    /// The version.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The page count at that version.
    #[prost(uint32, tag = "2")]
    pub page_count: u32,
}

/// What the clients at one position have at least.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Mark {
    #[prost(message, required, tag = "1")]
    at: Position,
    #[prost(message, required, tag = "2")]
    content: Content,
}

/// The state of one range of generations.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Replica {
    /// The range.
    #[prost(uint32, tag = "1")]
    pub range: u32,
    /// Orders the changes to all replicas of a database. It is 0 for a replica that was never recorded.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The last position that was given out. No position is given out twice.
    #[prost(message, required, tag = "3")]
    end: Position,
    /// The most recently used last.
    #[prost(message, repeated, tag = "4")]
    marks: Vec<Mark>,
}

/// The reply to a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The client must go on to the next generation. This is the newest one.
    Advance(u32),
    /// The client needs the pages that have changed since this content.
    Send(Content),
}

/// Returns a first generation in `range`. It is random, so that a client whose range was given to another
/// replica is unlikely to be at one of that replica's marks.
pub fn first_generation(range: u32, random: u16) -> u32 {
    (range << RANGE_BITS) + 1 + u32::from(random / 2)
}

impl Replica {
    /// A replica without marks.
    pub fn new(range: u32) -> Replica {
        Replica {
            range,
            ..Replica::default()
        }
    }

    /// Records that a new client gets a file with `content` as the start of `generation`.
    pub fn begin(&mut self, generation: u32, content: Content) {
        // An existing mark is a lower bound for the new client too.
        if generation > self.end.generation {
            self.end = Position::start_of(generation);
            self.mark(self.end, content);
        }
    }

    /// Decides how to answer a client that is `at` a position. A change to `self` must be recorded before an
    /// [`Step::Advance`] is sent.
    pub fn step(&mut self, at: Position) -> Step {
        let content = self.content_at(at);
        let next = Position::start_of(at.generation.saturating_add(1));
        if at.generation < self.end.generation {
            if self.content_at(next).version > content.version {
                self.mark(next, content);
            }
            return Step::Advance(self.end.generation);
        }
        if self.frames_given_out(at) < GENERATION_FRAMES {
            return Step::Send(content);
        }
        self.end = next;
        self.mark(at, content);
        self.mark(next, content);
        Step::Advance(next.generation)
    }

    /// Records that the client `at` a position gets `pages` pages, and then has `content`. Returns its next
    /// position, which may require further frames as padding. Returns `None` if the generation has ended.
    pub fn land(&mut self, at: Position, pages: u32, content: Content) -> Option<Position> {
        if at.generation < self.end.generation {
            return None;
        }
        let unused = self.frames_given_out(at).checked_add(1)?;
        self.end = Position {
            generation: at.generation,
            frames: at.frames.checked_add(pages)?.max(unused),
        };
        self.mark(at, self.content_at(at));
        self.mark(self.end, content);
        Some(self.end)
    }

    /// Records that no page has changed between `since` and `content`, if `at` is still marked with `since`.
    pub fn refresh(&mut self, at: Position, since: Content, content: Content) {
        if self.content_at(at) == since && since.version > 0 {
            self.mark(at, content);
        }
    }

    /// Adapts the replica to a database that has lost the versions after `version`.
    pub fn rewind(&mut self, version: Version) {
        self.marks.retain(|mark| mark.content.version <= version.0);
        self.end.frames = self.end.frames.saturating_add(LOST_FRAMES);
    }

    fn frames_given_out(&self, at: Position) -> u32 {
        match at.generation == self.end.generation {
            true => at.frames.max(self.end.frames),
            false => at.frames,
        }
    }

    fn content_at(&self, at: Position) -> Content {
        let mark = self.marks.iter().find(|mark| mark.at == at);
        mark.map(|mark| mark.content).unwrap_or_default()
    }

    fn mark(&mut self, at: Position, content: Content) {
        self.marks.retain(|mark| mark.at != at);
        self.marks
            .extend((content.version > 0).then_some(Mark { at, content }));
        self.marks.drain(..self.marks.len().saturating_sub(MARKS_MAX));
    }
}
