//! All matches of a row that a query of FTS5 found, in the order in which they stand in it.

use super::{Steps, push_held};
use crate::vfs::{Failure, FoundRow, Held, Match};
use rusqlite::ffi;

/// The matches.
pub(super) struct Found {
    matches: Vec<Match>,
    _held: Held,
}

impl Found {
    pub(super) fn of(row: &FoundRow<'_>) -> Result<Found, Failure> {
        let mut matches = Vec::new();
        let mut held = Held::default();
        let mut steps = Steps::of(&row.call);
        let columns = row.columns();
        for phrase in 0..row.phrases() {
            steps.take(1)?;
            row.matches(phrase, |found| {
                steps.take(1)?;
                if found.column >= columns {
                    return Err(Failure::Code(ffi::SQLITE_CORRUPT_VTAB));
                }
                push_held(&mut matches, &mut held, found)
            })?;
        }
        matches.sort_unstable();
        Ok(Found { matches, _held: held })
    }

    pub(super) fn get(&self, index: usize) -> Option<Match> {
        self.matches.get(index).copied()
    }
}
