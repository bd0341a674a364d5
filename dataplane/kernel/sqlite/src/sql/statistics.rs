//! Statement statistics for views and metrics: the cost of each SQL text, and the count of each error code.
//!
//! A [`Shape`] identifies an SQL text by its hash. Neither the text nor its values are kept. Parameterized
//! statements have few shapes, but statements with literal values can have any number. When the table is
//! full, new shapes are counted in one shared entry. The rarer half of the shapes is periodically merged into
//! that entry, which frees slots for new ones.
//!
//! Recording a statement takes one hash and one sharded lock, well below a microsecond.
//!
//! LIMIT: a node keeps [`SHAPES_MAX`] shapes of about 200 bytes each.

use super::Error;
use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Shapes that are counted apart.
pub const SHAPES_MAX: usize = 8192;

const SHARDS: usize = 16;

/// LIMIT: only this prefix of a text is hashed. A request may refer 100,000 times to a stored text of
/// megabytes, and each use is counted, even after the deadline.
const HASHED_BYTES_MAX: usize = 16 << 10;

/// A full shard merges its rare shapes after this many calls that found no slot.
const FOLD_AFTER: u64 = 1024;

/// Times up to 2^n µs, for n below this; longer ones are in the last.
const BUCKETS: usize = 26;

/// The accumulated cost of one shape on one database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// How often it ran, errors included.
    pub calls: u64,
    /// How often it failed.
    pub errors: u64,
    /// How often it had another result in the replay of a concurrent transaction.
    pub conflicts: u64,
    /// Rows that it returned.
    pub rows: u64,
    /// Time of all calls.
    pub total: Duration,
    /// Time of the longest one.
    pub longest: Duration,
    times: [u32; BUCKETS],
}

impl Cost {
    fn add(&mut self, took: Duration, rows: u64, is_error: bool) {
        self.calls += 1;
        self.errors += u64::from(is_error);
        self.rows += rows;
        self.total += took;
        self.longest = self.longest.max(took);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = (u64::BITS - micros.leading_zeros()) as usize;
        let times = &mut self.times[bucket.min(BUCKETS - 1)];
        *times = times.saturating_add(1);
    }

    fn merge(&mut self, cost: &Cost) {
        self.calls += cost.calls;
        self.errors += cost.errors;
        self.conflicts += cost.conflicts;
        self.rows += cost.rows;
        self.total += cost.total;
        self.longest = self.longest.max(cost.longest);
        for (sum, many) in self.times.iter_mut().zip(cost.times) {
            *sum = sum.saturating_add(many);
        }
    }

    /// The given quantile of the call times, rounded up to a power of two of µs.
    pub fn quantile(&self, per_mille: u64) -> Duration {
        let all: u64 = self.times.iter().map(|many| u64::from(*many)).sum();
        let mut left = (all * per_mille).div_ceil(1000);
        for (bucket, many) in self.times.iter().enumerate() {
            if left <= u64::from(*many) {
                return Duration::from_micros(1 << bucket).min(self.longest);
            }
            left -= u64::from(*many);
        }
        self.longest
    }
}

/// A shape of statements of one database. `fingerprint` 0: all those that came when there were too many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Shape {
    /// Whose statements; the nil id for those that are counted together.
    pub database: DatabaseId,
    /// XXH3-64 of the text's first 16 KiB, without white space around them.
    pub fingerprint: u64,
}

const OTHERS: Shape = Shape {
    database: DatabaseId::from_bytes([0; 16]),
    fingerprint: 0,
};

/// A fast hash suffices even if keys collide, because a shard is small. Every statement does a lookup.
type Shapes = HashMap<Shape, Cost, foldhash::fast::RandomState>;

/// Counts the half with the fewest calls among the others.
fn fold_rare(shapes: &mut Shapes) {
    let mut others = shapes.remove(&OTHERS).unwrap_or_default();
    let mut by_calls: Vec<(u64, Shape)> = shapes.iter().map(|(shape, cost)| (cost.calls, *shape)).collect();
    by_calls.sort_unstable();
    for (_, shape) in &by_calls[..by_calls.len() / 2] {
        others.merge(&shapes.remove(shape).unwrap_or_default());
    }
    shapes.insert(OTHERS, others);
}

/// The statement statistics of a node.
#[derive(Debug, Default)]
pub struct Statistics {
    shards: [Mutex<Shapes>; SHARDS],
    errors: Mutex<BTreeMap<&'static str, u64>>,
    concurrency: Mutex<Concurrency>,
}

/// What became of concurrent transactions.
#[derive(Clone, Debug, Default)]
pub struct Concurrency {
    /// Those that have begun.
    pub begun: u64,
    /// Those that took the write lock before their COMMIT.
    pub locked_early: u64,
    /// Those that conflicted, by the kind of the statement whose result had changed.
    pub conflicts: BTreeMap<&'static str, u64>,
}

/// Counts what runs on the connections of one database.
#[derive(Clone, Debug)]
pub struct Observer {
    statistics: Arc<Statistics>,
    database: DatabaseId,
}

impl Observer {
    /// An observer that records into `statistics` for `database`.
    pub fn new(statistics: Arc<Statistics>, database: DatabaseId) -> Observer {
        Observer { statistics, database }
    }

    /// A statement or a script ended.
    pub(super) fn ended(&self, sql: &str, took: Duration, outcome: Result<u64, &Error>) {
        self.count(sql, |cost| {
            cost.add(took, *outcome.as_ref().unwrap_or(&0), outcome.is_err())
        });
        if let Err(error) = outcome {
            self.refused(error);
        }
    }

    pub(super) fn began_concurrently(&self) {
        self.statistics.concurrency.lock().begun += 1;
    }

    pub(super) fn locked_early(&self) {
        self.statistics.concurrency.lock().locked_early += 1;
    }

    /// A concurrent transaction conflicted in this statement, or else with a change of the schema.
    pub(super) fn conflicted(&self, sql: Option<&str>) {
        let kind = sql.map_or("schema", |sql| match super::statement::kind_of_write(sql) {
            "INSERT" => "insert",
            "UPDATE" => "update",
            "DELETE" => "delete",
            _ => "select",
        });
        *self
            .statistics
            .concurrency
            .lock()
            .conflicts
            .entry(kind)
            .or_default() += 1;
        if let Some(sql) = sql {
            self.count(sql, |cost| cost.conflicts += 1);
        }
    }

    fn count(&self, sql: &str, add: impl FnOnce(&mut Cost)) {
        let hashed = sql[..sql.floor_char_boundary(HASHED_BYTES_MAX)].trim();
        let fingerprint = xxh3_64(hashed.as_bytes()).max(1);
        let shape = Shape {
            database: self.database,
            fingerprint,
        };
        // By the database too: many have the same statements.
        let place = xxh3_64_with_seed(self.database.as_bytes(), fingerprint);
        let shard = &self.statistics.shards[place as usize % SHARDS];
        let shapes = &mut *shard.lock();
        let known = shapes.len() < SHAPES_MAX / SHARDS || shapes.contains_key(&shape);
        let cost = shapes.entry(if known { shape } else { OTHERS }).or_default();
        add(cost);
        if !known && cost.calls.is_multiple_of(FOLD_AFTER) {
            fold_rare(shapes);
        }
    }

    /// A statement was not understood.
    pub(super) fn refused(&self, error: &Error) {
        let mut errors = self.statistics.errors.lock();
        *errors.entry(error.code().name()).or_default() += 1;
    }
}

impl Statistics {
    /// All shapes, those with the same shape of several shards together.
    pub fn shapes(&self) -> BTreeMap<Shape, Cost> {
        let mut all: BTreeMap<Shape, Cost> = BTreeMap::new();
        for shard in &self.shards {
            for (shape, cost) in &*shard.lock() {
                all.entry(*shape).or_default().merge(cost);
            }
        }
        all
    }

    /// The counts of concurrent transactions.
    pub fn concurrency(&self) -> Concurrency {
        self.concurrency.lock().clone()
    }

    /// Errors by code: SQLite's primary codes and a few of ours.
    pub fn errors(&self) -> BTreeMap<&'static str, u64> {
        self.errors.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_within_a_power_of_two() {
        let mut cost = Cost::default();
        for micros in 1..=1000 {
            cost.add(Duration::from_micros(micros), 1, micros % 10 == 0);
        }
        assert_eq!((cost.calls, cost.errors, cost.rows), (1000, 100, 1000));
        for (per_mille, least) in [(500, 500), (990, 990), (1000, 1000)] {
            let micros = cost.quantile(per_mille).as_micros();
            assert!((least..=2 * least).contains(&micros), "{per_mille}: {micros} µs");
        }
        assert_eq!(cost.longest, Duration::from_micros(1000));
        assert_eq!(Cost::default().quantile(500), Duration::ZERO);
    }

    #[test]
    fn one_statement_of_many_databases_is_counted_for_each() {
        let statistics = Arc::new(Statistics::default());
        for _ in 0..SHAPES_MAX / 2 {
            let observer = Observer::new(Arc::clone(&statistics), DatabaseId::random());
            observer.ended("SELECT 1", Duration::ZERO, Ok(1));
        }
        assert_eq!(statistics.shapes().len(), SHAPES_MAX / 2);
    }

    #[test]
    fn a_long_text_is_known_by_its_beginning() {
        let statistics = Arc::new(Statistics::default());
        let observer = Observer::new(Arc::clone(&statistics), DatabaseId::random());
        for end in ['a', 'b'] {
            let sql = format!("SELECT  '{}{end}'", "é".repeat(HASHED_BYTES_MAX));
            observer.ended(&sql, Duration::ZERO, Ok(1));
        }
        assert_eq!(statistics.shapes().len(), 1);
    }

    #[test]
    fn shapes_are_bounded_and_nothing_is_lost() {
        let statistics = Arc::new(Statistics::default());
        let observer = Observer::new(Arc::clone(&statistics), DatabaseId::random());
        let many = SHAPES_MAX as u64 * 2;
        for number in 0..many {
            observer.ended(&format!("SELECT {number}"), Duration::ZERO, Ok(1));
        }
        let shapes = statistics.shapes();
        assert!(shapes.len() <= SHAPES_MAX + 1, "{}", shapes.len());
        assert_eq!(shapes.values().map(|cost| cost.calls).sum::<u64>(), many);
        let (others, cost) = shapes.iter().next().expect("the nil database is the first");
        assert!(others.fingerprint == 0 && cost.calls > 0);

        let late = Observer::new(Arc::clone(&statistics), DatabaseId::random());
        (0..=FOLD_AFTER).for_each(|_| late.ended("SELECT ?", Duration::ZERO, Ok(1)));
        let shapes = statistics.shapes();
        assert!(shapes.keys().any(|shape| shape.database == late.database));
        assert_eq!(
            shapes.values().map(|cost| cost.calls).sum::<u64>(),
            many + FOLD_AFTER + 1
        );
    }
}
