//! The [`Ledger`] of one database: each row that a client has tried to insert, what the client was told, and
//! whether a reader has seen the row.

use super::readers::Reader;
use orion_core::clock::now_ms;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;

/// Creates the table that every database has. Row numbers have no constraint, so a repeated write shows.
pub const CREATE: &str = "CREATE TABLE ledger (n INTEGER, filler BLOB)";

/// Gives the table a spatial index and an approximate vector index.
pub const INDEX: &str = "BEGIN IMMEDIATE;
    ALTER TABLE ledger ADD COLUMN place AS (st_point(n % 180, n % 89));
    ALTER TABLE ledger ADD COLUMN embedding F32_BLOB(2) AS (json_array(1, n));
    CREATE INDEX ledger_here ON ledger (spatial_idx(place));
    CREATE INDEX ledger_near ON ledger (libsql_vector_idx(embedding, 'type=ivf'));
    COMMIT";

pub const IS_INDEXED: &str = "SELECT count(*) FROM sqlite_schema WHERE name = 'ledger_near'";

/// Counts the rows that are not once in the table and once in each index.
pub const MISINDEXED: &str = "SELECT count(*) FROM (SELECT id FROM (SELECT rowid AS id FROM ledger
    UNION ALL SELECT id FROM _orion_index_ledger_near_entries
    UNION ALL SELECT row_id FROM spatial_within('ledger_here', 'POINT(0 0)', 1000)) GROUP BY id HAVING count(*) != 3)";

/// Reads the rows that [`Ledger::check`] takes.
pub const ROWS: &str = "SELECT n FROM ledger";

/// Checks an SQLite file, and returns its rows.
pub fn rows_in(file: &Path) -> rusqlite::Result<Vec<i64>> {
    let connection = orion_sqlite::sql::open_file(file).expect("it opens");
    let checked: String = connection.query_row("PRAGMA integrity_check", [], |row| row.get(0))?;
    assert_eq!(checked, "ok", "{}", file.display());
    let mut rows = connection.prepare(ROWS)?;
    rows.query_map([], |row| row.get(0))?.collect()
}

#[derive(Default)]
pub struct Ledger(Mutex<BTreeMap<i64, Write>>);

#[derive(Clone, Copy, Debug)]
struct Write {
    began_ms: u64,
    fate: Fate,
    /// The first reader that saw the row, and when.
    shown: Option<(Reader, u64)>,
}

impl Write {
    fn is_acknowledged_before(&self, time_ms: u64) -> bool {
        matches!(self.fate, Fate::Acknowledged { at_ms } if at_ms < time_ms)
    }

    /// Whether the database must have the row from this time on.
    fn is_due(&self, time_ms: u64) -> bool {
        self.is_acknowledged_before(time_ms) || self.shown.is_some_and(|(_, at_ms)| at_ms < time_ms)
    }
}

#[derive(Clone, Copy, Debug)]
enum Fate {
    /// The write is under way, or its reply was lost.
    Unknown,
    Acknowledged {
        at_ms: u64,
    },
    /// The write was refused, or a takeover has lost it.
    Absent,
}

impl Ledger {
    /// The ledger of a new database that starts with these rows.
    pub fn with_rows(rows: &[i64]) -> Ledger {
        let write = Write {
            began_ms: 0,
            fate: Fate::Acknowledged { at_ms: 0 },
            shown: None,
        };
        Ledger(Mutex::new(rows.iter().map(|row| (*row, write)).collect()))
    }

    /// Records that a write starts now, unless it has started before.
    pub fn begin(&self, row: i64) {
        self.0.lock().entry(row).or_insert(Write {
            began_ms: now_ms(),
            fate: Fate::Unknown,
            shown: None,
        });
    }

    pub fn acknowledge(&self, row: i64) {
        self.decide(row, Fate::Acknowledged { at_ms: now_ms() });
    }

    pub fn refuse(&self, row: i64) {
        self.decide(row, Fate::Absent);
    }

    /// Records that a reader has seen a row, which binds the database as an acknowledgement does.
    pub fn show(&self, row: i64, reader: Reader) {
        let mut writes = self.0.lock();
        // A row that nobody has written is due and forbidden at once, so the next check fails.
        let write = writes.entry(row).or_insert(Write {
            began_ms: 0,
            fate: Fate::Absent,
            shown: None,
        });
        write.shown.get_or_insert((reader, now_ms()));
    }

    fn decide(&self, row: i64, fate: Fate) {
        let mut writes = self.0.lock();
        let write = writes.get_mut(&row).expect("the write has begun");
        if let Fate::Unknown = write.fate {
            write.fate = fate;
        }
    }

    /// Accepts the loss of the writes that are not among `rows`, unless they were acknowledged before
    /// `since_ms`.
    pub fn accept_loss(&self, since_ms: u64, rows: &[i64]) {
        for (row, write) in self.0.lock().iter_mut() {
            if !write.is_acknowledged_before(since_ms) && !rows.contains(row) {
                write.shown = None;
                if let Fate::Acknowledged { .. } = write.fate {
                    write.fate = Fate::Absent;
                }
            }
        }
    }

    /// The time of any acknowledgement from `from_ms` on.
    pub fn any_time(&self, from_ms: u64, rng: &mut SmallRng) -> Option<u64> {
        let writes = self.0.lock();
        let times = writes.values().filter_map(|write| match write.fate {
            Fate::Acknowledged { at_ms } if at_ms >= from_ms => Some(at_ms),
            _ => None,
        });
        times.choose(rng)
    }

    /// Asserts that `rows` can be the state of the database at some time within `period`.
    pub fn check(&self, what: &str, rows: &[i64], period: RangeInclusive<u64>) {
        let writes = self.0.lock();
        let mut found = BTreeSet::new();
        for row in rows {
            assert!(found.insert(*row), "{what} has row {row} twice");
            let write = writes.get(row);
            assert!(
                write.is_some_and(|it| it.began_ms <= *period.end() && !matches!(it.fate, Fate::Absent)),
                "{what} must not have row {row} in {period:?}: {write:?}"
            );
        }
        let lost = writes
            .iter()
            .filter(|(row, write)| write.is_due(*period.start()) && !found.contains(*row));
        let lost = Vec::from_iter(lost);
        assert!(
            lost.is_empty(),
            "{what} lacks {} acknowledged or shown writes in {period:?}, the first of them {:?}",
            lost.len(),
            lost[0]
        );
    }
}
