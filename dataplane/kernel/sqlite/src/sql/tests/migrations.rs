//! Tests of schema changes that another connection makes while a statement is prepared.

use super::fixture::{budget, error, integer, open_writer, run, script, writer};
use crate::sql::{Connection, Error, Kind, Options, Role};
use crate::vfs::{Backend, Batch, ReadError, Refusal, View};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;

/// A reader, before some of whose transactions the schema changes.
struct Overtaken {
    reader: Arc<dyn Backend>,
    migration: Mutex<Migration>,
}

struct Migration {
    writer: Connection,
    chance: StdRng,
    /// Share of the reader's transactions.
    share: f64,
}

impl Backend for Overtaken {
    fn begin(&self) -> Result<Arc<dyn View>, ReadError> {
        let Migration {
            writer,
            chance,
            share,
        } = &mut *self.migration.lock();
        if chance.random_bool(*share) {
            // What SQLite allocates counts for the connection that runs on its thread.
            std::thread::scope(|scope| {
                scope.spawn(|| script(writer, "CREATE TABLE other (x); DROP TABLE other"));
            });
        }
        self.reader.begin()
    }

    fn reserve(&self, view: &Arc<dyn View>) -> Result<(), Refusal> {
        self.reader.reserve(view)
    }

    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal> {
        self.reader.commit(batch)
    }

    fn release(&self) {
        self.reader.release();
    }
}

type Variant = fn(&mut Connection, &str) -> Result<(), Error>;

const VARIANTS: [Variant; 4] = [
    |reader, sql| run(reader, sql).map(|result| assert_eq!(result.rows.len(), 1)),
    |reader, sql| reader.sequence(sql, &mut budget()),
    |reader, sql| reader.describe(sql, &mut budget()).map(drop),
    |reader, sql| reader.classify(sql, &budget()).map(drop),
];

fn overtaken(module: &str, share: f64) -> (Arc<Overtaken>, Connection) {
    let (memory, mut writer) = writer();
    let table = format!("CREATE VIRTUAL TABLE v USING {module}(id, a, b); INSERT INTO v VALUES (1, 2, 3)");
    script(&mut writer, &table);
    let backend = Arc::new(Overtaken {
        reader: memory.reader(),
        migration: Mutex::new(Migration {
            writer,
            chance: StdRng::seed_from_u64(1),
            share,
        }),
    });
    let reader = Connection::open(Arc::clone(&backend) as _, Options::new(Role::Reader));
    (backend, reader.expect("opens"))
}

#[test]
fn migrations_fail_no_query_of_a_virtual_table() {
    for module in ["fts5", "fts4", "rtree"] {
        for (number, way) in VARIANTS.into_iter().enumerate() {
            let (_, mut reader) = overtaken(module, 0.1);
            for round in 0..200 {
                // The one is new to the connection each time, the other comes out of its cache.
                for sql in [&format!("SELECT * FROM v -- {round}"), "SELECT * FROM v"] {
                    if let Err(error) = way(&mut reader, sql) {
                        panic!("{module}, way {number}, round {round}, {sql}: {error:?}");
                    }
                }
            }
        }
    }
}

#[test]
fn a_query_that_is_overtaken_for_ever_ends_before_its_time() {
    let (backend, mut reader) = overtaken("fts5", 1.0);
    let error = run(&mut reader, "SELECT * FROM v").expect_err("it ends");
    assert_eq!(error.code().name(), "SQLITE_SCHEMA", "{error:?}");
    backend.migration.lock().share = 0.0;
    assert_eq!(integer(&mut reader, "SELECT count(*) FROM v"), 1);
}

/// SQLite before 3.55 made them on the temporary table.
#[test]
fn a_vacuum_keeps_the_indexes_of_a_table_that_a_temporary_one_hides() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(a); CREATE UNIQUE INDEX u ON t(a); INSERT INTO t VALUES (1); CREATE TEMP TABLE t(a); VACUUM",
    );
    let twin = error(&mut open_writer(&memory), "INSERT INTO t VALUES (1)");
    assert_eq!(twin.kind(), Kind::Constraint);
}
