//! Tracks the savepoints of a transaction that SAVEPOINT began, as its client sees them.
//!
//! If the server rolls back such a transaction, it refuses statements up to the RELEASE that would have
//! committed it. SQLite has forgotten the names by then, so [`Savepoints`] keeps them.
//!
//! INVARIANT: releasing an inner savepoint does not end the refusals. Tested by
//! `only_the_outermost_release_ends_a_lost_transaction`.

use super::facts::{Facts, TransactionControl};
use xxhash_rust::xxh3::xxh3_64;

/// LIMIT: a lost transaction with deeper nesting is treated as if BEGIN had started it.
const DEPTH_MAX: usize = 4096;

/// A hash of a savepoint's name, which SQLite compares without regard to the case of ASCII letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Name(u64);

impl Name {
    pub(super) fn of(name: &str) -> Name {
        Name(xxh3_64(name.to_ascii_lowercase().as_bytes()))
    }
}

/// Outermost first. None where BEGIN began the transaction, which no RELEASE ends.
#[derive(Debug, Default)]
pub(super) struct Savepoints(Vec<Name>);

impl Savepoints {
    /// A statement runs outside of a transaction, and may begin one.
    pub(super) fn begin(&mut self, facts: Facts) {
        self.0.clear();
        if facts.transaction == Some(TransactionControl::Savepoint) {
            self.0.push(facts.savepoint);
        }
    }

    /// Whether a statement inside the transaction commits it.
    pub(super) fn are_committed_by(&self, facts: Facts) -> bool {
        match facts.transaction {
            Some(TransactionControl::Release) => {
                self.0.iter().rposition(|name| *name == facts.savepoint) == Some(0)
            }
            control => control == Some(TransactionControl::Commit),
        }
    }

    /// Tracks a statement inside the transaction. Returns true if it releases the outermost savepoint. See
    /// <https://sqlite.org/lang_savepoint.html>.
    pub(super) fn follow(&mut self, facts: Facts) -> bool {
        let place = || self.0.iter().rposition(|name| *name == facts.savepoint);
        match facts.transaction {
            Some(TransactionControl::Savepoint) if (1..DEPTH_MAX).contains(&self.0.len()) => {
                self.0.push(facts.savepoint)
            }
            Some(TransactionControl::Savepoint) => self.0.clear(),
            Some(TransactionControl::RollbackTo) => {
                if let Some(place) = place() {
                    self.0.truncate(place + 1);
                }
            }
            Some(TransactionControl::Release) => {
                if let Some(place) = place() {
                    self.0.truncate(place);
                    return place == 0;
                }
            }
            _ => {}
        }
        false
    }
}
