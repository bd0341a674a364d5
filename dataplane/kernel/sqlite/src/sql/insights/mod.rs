//! Query insights: the cost of each statement of a database, by its normalized text.
//!
//! A connection draws a sample of its statements. It normalizes a text when it first meets it, and adds each
//! call to the node's [`Insights`]. A text that SQLite cannot prepare is never recorded, because it may be
//! anything, such as a pasted password.
//!
//! LIMIT: a node keeps [`BYTES_MAX`] of statements, and evicts rarely used ones beyond that.

mod advisor;
mod normalize;
mod profile;

pub use advisor::{Advice, Improvement, advise, advise_on_vectors};
pub use profile::Profile;

use super::connection::Connection;
use super::{Error, StatementResult};
use foldhash::fast::RandomState;
use orion_api::DatabaseId;
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use rusqlite::{Statement, StatementStatus};
use std::cell::RefCell;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// About 50,000 ordinary statements.
const BYTES_MAX: u64 = 64 << 20;

/// What an entry costs besides its text.
const ENTRY_BYTES: u64 = 1 << 10;

/// LIMIT: only this prefix of a statement is read.
const SQL_BYTES_MAX: usize = 64 << 10;

/// LIMIT: the texts for which a connection remembers the fingerprint.
const FINGERPRINTS_MAX: usize = 512;

/// The recorded statements of all databases of a node.
#[derive(Debug)]
pub struct Insights {
    sample_rate: f64,
    entries: Cache<(DatabaseId, u64), Arc<Entry>, TextBytes>,
}

/// One normalized statement of one database.
#[derive(Debug)]
pub(super) struct Entry {
    text: String,
    profile: Mutex<Profile>,
}

#[derive(Clone, Debug)]
struct TextBytes;

impl<K> Weighter<K, Arc<Entry>> for TextBytes {
    fn weight(&self, _: &K, entry: &Arc<Entry>) -> u64 {
        ENTRY_BYTES + entry.text.capacity() as u64
    }
}

impl Insights {
    /// Creates a table that records the given fraction of the statements. `None` if that is zero.
    pub fn new(sample_rate: f64) -> Option<Arc<Insights>> {
        (sample_rate > 0.0).then(|| {
            Arc::new(Insights {
                sample_rate: sample_rate.min(1.0),
                entries: Cache::with_weighter((BYTES_MAX / ENTRY_BYTES) as usize, BYTES_MAX, TextBytes),
            })
        })
    }

    /// The fraction of the statements that is recorded.
    pub fn sample_rate(&self) -> f64 {
        self.sample_rate
    }

    /// The normalized statements of a database, with the estimated cost of all their calls.
    pub fn of(&self, database: DatabaseId) -> Vec<(String, Profile)> {
        let own = self.entries.iter().filter(|((id, _), _)| *id == database);
        let all = own.map(|(_, entry)| (entry.text.clone(), entry.profile.lock().clone()));
        all.filter(|(_, profile)| !profile.is_empty()).collect()
    }
}

/// The fingerprint of each text that a connection has normalized, by the hash of the text.
pub(super) type Fingerprints = RefCell<HashMap<u64, u64, RandomState>>;

/// A call that was drawn for the sample.
pub(super) struct Sample {
    entry: Arc<Entry>,
    /// The number of calls that it stands for.
    weight: f64,
}

impl Connection {
    /// Decides whether to record the statement `sql`, which has just been prepared.
    pub(super) fn sample(&self, sql: &str) -> Result<Option<Sample>, Error> {
        let Some((insights, database)) = &self.options.insights else {
            return Ok(None);
        };
        if self.concurrent.is_replaying()
            || (insights.sample_rate < 1.0 && !rand::random_bool(insights.sample_rate))
        {
            return Ok(None);
        }
        Ok(Some(Sample {
            entry: self.entry_of(sql, insights, database)?,
            weight: insights.sample_rate.recip(),
        }))
    }

    /// Counts a conflict of a concurrent transaction for its statement. Conflicts are not sampled.
    pub(super) fn record_conflict(&self, sql: &str) {
        if let Some((insights, database)) = &self.options.insights
            && let Ok(entry) = self.entry_of(sql, insights, database)
        {
            entry.profile.lock().add_conflict();
        }
    }

    fn entry_of(&self, sql: &str, insights: &Insights, database: &DatabaseId) -> Result<Arc<Entry>, Error> {
        let sql = &sql[..sql.floor_char_boundary(SQL_BYTES_MAX)];
        let (hash, mut known) = (xxh3_64(sql.as_bytes()), self.fingerprints.borrow_mut());
        if let Some(entry) = known
            .get(&hash)
            .and_then(|it| insights.entries.get(&(*database, *it)))
        {
            return Ok(entry);
        }
        let has_column =
            |table: &str, column: &str| self.inner.column_exists(None, table, column) == Ok(true);
        let text = normalize::normalize(sql, has_column);
        // SQLite may have had to load the schema.
        self.check_reads()?;
        if known.len() >= FINGERPRINTS_MAX {
            known.clear();
        }
        let key = (
            *database,
            *known.entry(hash).insert_entry(fingerprint(&text)).get(),
        );
        let Ok(entry) = insights.entries.get_or_insert_with(&key, || {
            let profile = Mutex::default();
            Ok::<_, Infallible>(Arc::new(Entry { text, profile }))
        });
        Ok(entry)
    }
}

impl Sample {
    /// Adds the call, which has ended with `result`.
    pub(super) fn finish(
        self,
        statement: &Statement<'_>,
        result: &Result<StatementResult, Error>,
        began: Instant,
    ) {
        let scanned = u64::try_from(statement.get_status(StatementStatus::FullscanStep)).unwrap_or(0);
        // SQLite reads a whole table to build an automatic index.
        let has_automatic_index = statement.reset_status(StatementStatus::AutoIndex) > 0;
        let result = result.as_ref().ok();
        let call = profile::Call {
            time: result.map_or_else(|| began.elapsed(), |it| it.duration),
            rows: result.map(|it| it.rows_returned.max(it.affected_row_count)),
            is_full_scan: scanned > 0 || has_automatic_index,
        };
        self.entry.profile.lock().add(&call, self.weight);
    }
}

/// The fingerprint of a statement, in which every text in double quotes counts as a value.
pub(super) fn fingerprint_of(sql: &str) -> u64 {
    fingerprint(&normalize::normalize(
        &sql[..sql.floor_char_boundary(SQL_BYTES_MAX)],
        |_, _| false,
    ))
}

fn fingerprint(normalized: &str) -> u64 {
    xxh3_64(normalized.as_bytes())
}
