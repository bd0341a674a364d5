//! The [`Ledger`] of one database: each row that a client has tried to insert, and what the client was told.

use orion_core::clock::now_ms;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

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

#[derive(Default)]
pub struct Ledger(Mutex<BTreeMap<i64, Write>>);

#[derive(Clone, Copy, Debug)]
struct Write {
    began_ms: u64,
    fate: Fate,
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
        };
        Ledger(Mutex::new(rows.iter().map(|row| (*row, write)).collect()))
    }

    /// Records that a write starts now, unless it has started before.
    pub fn begin(&self, row: i64) {
        self.0.lock().entry(row).or_insert(Write {
            began_ms: now_ms(),
            fate: Fate::Unknown,
        });
    }

    pub fn acknowledge(&self, row: i64) {
        self.decide(row, Fate::Acknowledged { at_ms: now_ms() });
    }

    pub fn refuse(&self, row: i64) {
        self.decide(row, Fate::Absent);
    }

    fn decide(&self, row: i64, fate: Fate) {
        let mut writes = self.0.lock();
        let write = writes.get_mut(&row).expect("the write has begun");
        if let Fate::Unknown = write.fate {
            write.fate = fate;
        }
    }

    /// Accepts the loss of the writes that were acknowledged from `since_ms` on and are not among `rows`.
    pub fn accept_loss(&self, since_ms: u64, rows: &[i64]) {
        for (row, write) in self.0.lock().iter_mut() {
            if matches!(write.fate, Fate::Acknowledged { at_ms } if at_ms >= since_ms) && !rows.contains(row)
            {
                write.fate = Fate::Absent;
            }
        }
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
        let is_due =
            |write: &Write| matches!(write.fate, Fate::Acknowledged { at_ms } if at_ms < *period.start());
        let lost = writes
            .iter()
            .filter(|(row, write)| is_due(write) && !found.contains(*row));
        let lost = Vec::from_iter(lost);
        assert!(
            lost.is_empty(),
            "{what} lacks {} acknowledged writes in {period:?}, the first of them {:?}",
            lost.len(),
            lost[0]
        );
    }
}
