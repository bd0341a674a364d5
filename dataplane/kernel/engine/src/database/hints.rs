//! [`Hints`] remember how units behaved before, so that each one starts on the right connection and thread.
//!
//! A wrong hint only costs time. A write that was taken for a read is rejected by the reader and goes to the
//! writer. A read that was taken for a write runs on the writer. A long unit that was started inline restarts
//! on an SQL thread.

use super::Work;
use orion_api::DatabaseId;
use quick_cache::sync::Cache;
use std::sync::Arc;
use std::sync::atomic::{AtomicI8, Ordering};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// LIMIT: units remembered on this node.
const UNITS_MAX: usize = 65_536;

/// LIMIT: the bytes of a unit's SQL that are hashed. Beyond this, only lengths count. A small body can refer
/// to a stored text of 1 MiB a hundred thousand times.
const HASHED_BYTES_MAX: usize = 64 << 10;

/// After two inline attempts in a row were too slow, a unit runs this many times on an SQL thread before the
/// next attempt. A single attempt proves little, because preemption makes any unit look slow.
const TRIES_AFTER: i8 = 64;

/// The count of a unit that was tried once since it was expected to be long. One more try takes it lower.
const TRIED_ONCE: i8 = -1;

/// Which units write, by texts, and which take long, by database and texts.
#[derive(Debug)]
pub(super) struct Hints {
    writes: Cache<u64, ()>,
    /// Runs that are still expected to be long.
    long: Cache<u64, Arc<AtomicI8>>,
}

/// Names a unit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unit {
    /// The same texts write in one database as in another: a service has many with one schema.
    texts: u64,
    /// How long they take depends on the data.
    of_database: u64,
    /// Its first statement, apart from a BEGIN, changes rows. No earlier run is needed to know that, so this
    /// also covers texts with changing literals.
    starts_with_write: bool,
}

impl Hints {
    pub(super) fn new() -> Hints {
        Hints {
            writes: Cache::new(UNITS_MAX),
            long: Cache::new(UNITS_MAX),
        }
    }

    /// Names the unit by its database and texts.
    pub(super) fn unit(&self, database: DatabaseId, work: &impl Work) -> Unit {
        let (mut texts, mut left) = (0, HASHED_BYTES_MAX);
        let mut starts_with_write = None;
        work.statements(&mut |sql| {
            starts_with_write = starts_with_write.or_else(|| is_write(sql));
            let hashed = &sql.as_bytes()[..sql.len().min(left)];
            left -= hashed.len();
            texts = xxh3_64_with_seed(hashed, texts ^ sql.len() as u64);
        });
        Unit {
            texts,
            of_database: xxh3_64_with_seed(database.as_bytes(), texts),
            starts_with_write: starts_with_write.unwrap_or(false),
        }
    }

    pub(super) fn writes(&self, unit: Unit) -> bool {
        unit.starts_with_write || self.writes.get(&unit.texts).is_some()
    }

    pub(super) fn note_write(&self, unit: Unit) {
        self.writes.insert(unit.texts, ());
    }

    /// Whether the unit should be tried inline.
    pub(super) fn is_inline(&self, unit: Unit) -> bool {
        let count_down = |left: i8| (left >= TRIED_ONCE).then(|| left - 1);
        self.long.get(&unit.of_database).is_none_or(|long| {
            let counted = long.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down);
            !counted.is_ok_and(|left| left > 0)
        })
    }

    pub(super) fn note_long(&self, unit: Unit) {
        let before = self.long.get(&unit.of_database);
        let is_again = before.is_some_and(|left| left.load(Ordering::Relaxed) >= TRIED_ONCE);
        let runs = if is_again { TRIES_AFTER } else { 0 };
        self.long.insert(unit.of_database, Arc::new(AtomicI8::new(runs)));
    }
}

/// Whether a statement changes rows, by its first word. `None` for a BEGIN.
fn is_write(sql: &str) -> Option<bool> {
    let sql = sql.trim_ascii_start().as_bytes();
    let starts = |word: &str| {
        sql.get(..word.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes()))
    };
    (!starts("BEGIN")).then(|| {
        ["INSERT ", "UPDATE ", "DELETE ", "REPLACE "]
            .into_iter()
            .any(starts)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_starts_with_a_write_needs_no_earlier_run() {
        let writes = |texts: &[&str]| {
            let (hints, work) = (Hints::new(), crate::node::tests::Script::new(texts));
            hints.writes(hints.unit(DatabaseId::random(), &work))
        };
        assert!(writes(&["\n insert into t values (1)"]));
        assert!(writes(&["BEGIN", "UPDATE t SET v = 2", "COMMIT"]));
        assert!(!writes(&["BEGIN", "SELECT 1", "COMMIT"]));
        // A temporary table needs no write lock.
        assert!(!writes(&["CREATE TEMP TABLE t (v)", "INSERT INTO t VALUES (1)"]));
    }

    #[test]
    fn only_the_prefix_of_a_long_text_is_examined() {
        let (hints, database, long) = (Hints::new(), DatabaseId::random(), " ".repeat(HASHED_BYTES_MAX));
        let texts = |first: &str, last: &str| {
            let work = crate::node::tests::Script::new(&[first, &long, last]);
            hints.unit(database, &work).texts
        };
        assert_eq!(texts("a", "b"), texts("a", "c"));
        assert_ne!(texts("a", "b"), texts("b", "b"));
        assert_ne!(texts("a", "b"), texts("a", "bb"));
    }

    #[test]
    fn a_long_unit_is_tried_again_after_a_while() {
        let hints = Hints::new();
        let (unit, other) = (named(1), named(2));
        assert!(hints.is_inline(unit));
        hints.note_long(unit);
        assert!(hints.is_inline(unit));
        hints.note_long(unit);
        for _ in 0..TRIES_AFTER {
            assert!(!hints.is_inline(unit));
            assert!(hints.is_inline(other), "it is of another database");
        }
        assert!(hints.is_inline(unit));
        assert!(!hints.writes(unit));
        hints.note_write(unit);
        assert!(hints.writes(other), "the text is the same");
    }

    #[test]
    fn a_unit_that_is_long_now_and_then_is_always_tried() {
        let (hints, unit) = (Hints::new(), named(1));
        for _ in 0..3 {
            assert!(hints.is_inline(unit) && hints.is_inline(unit));
            hints.note_long(unit);
        }
    }

    fn named(of_database: u64) -> Unit {
        Unit {
            texts: 1,
            of_database,
            starts_with_write: false,
        }
    }
}
