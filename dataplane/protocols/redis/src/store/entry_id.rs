//! An [`EntryId`] orders the entries of a stream.

use crate::error::Error;
use crate::resp::Reply;
use orion_api::Value;
use std::ops::RangeInclusive;

/// Milliseconds in the upper half, and a sequence number in the lower one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId(u128);

impl EntryId {
    pub(crate) const MIN: EntryId = EntryId(0);
    pub(crate) const MAX: EntryId = EntryId(u128::MAX);
    pub(crate) const ALL: RangeInclusive<EntryId> = EntryId::MIN..=EntryId::MAX;

    pub(crate) fn new(millis: u64, sequence: u64) -> EntryId {
        EntryId(u128::from(millis) << 64 | u128::from(sequence))
    }

    pub(crate) fn millis(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(crate) fn next(self) -> Option<EntryId> {
        self.0.checked_add(1).map(EntryId)
    }

    pub(crate) fn previous(self) -> Option<EntryId> {
        self.0.checked_sub(1).map(EntryId)
    }

    /// The ids above this one.
    pub(crate) fn later(self) -> RangeInclusive<EntryId> {
        self.next()
            .map_or(EntryId::MAX..=EntryId::MIN, |next| next..=EntryId::MAX)
    }

    /// Parses `millis-sequence` or `millis`.
    pub(crate) fn parse(word: &[u8]) -> Result<EntryId, Error> {
        EntryId::parse_or(word, 0)
    }

    fn parse_or(word: &[u8], sequence: u64) -> Result<EntryId, Error> {
        let parse = |text: &str| match text.split_once('-') {
            Some((millis, sequence)) => Some(EntryId::new(millis.parse().ok()?, sequence.parse().ok()?)),
            None => Some(EntryId::new(text.parse().ok()?, sequence)),
        };
        let id = str::from_utf8(word).ok().and_then(parse);
        id.ok_or_else(|| Error::new("Invalid stream ID specified as stream command argument"))
    }

    /// Parses the bounds of a range. Each may be `-` or `+`, or exclude its id with `(`.
    pub(crate) fn parse_range(start: &[u8], end: &[u8]) -> Result<RangeInclusive<EntryId>, Error> {
        let bound = |word: &[u8], sequence, step: fn(EntryId) -> Option<EntryId>| match word {
            b"-" => Ok(EntryId::MIN),
            b"+" => Ok(EntryId::MAX),
            [b'(', id @ ..] => step(EntryId::parse_or(id, sequence)?)
                .ok_or_else(|| Error::new("no ID lies beyond this exclusive bound")),
            id => EntryId::parse_or(id, sequence),
        };
        Ok(bound(start, 0, EntryId::next)?..=bound(end, u64::MAX, EntryId::previous)?)
    }

    /// Both halves have 20 digits, so that the texts sort like the ids. SQLite's integers are too small.
    pub(crate) fn stored(self) -> Value {
        Value::Text(format!("{:020}-{:020}", self.millis(), self.0 as u64))
    }
}

impl From<EntryId> for Reply {
    fn from(id: EntryId) -> Reply {
        Reply::text(format!("{}-{}", id.millis(), id.0 as u64))
    }
}
