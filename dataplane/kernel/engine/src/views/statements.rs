//! `query_stats` and `idempotency_metrics`: what statements cost, and which keys are kept.

use super::{integer, text};
use crate::node::Node;
use orion_core::clock::now_ms;
use rusqlite::types::Value;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

pub(super) const QUERIES: &str = "database_id TEXT, database_name TEXT, fingerprint TEXT, calls INTEGER, \
    errors INTEGER, rows INTEGER, total_ms REAL, mean_ms REAL, max_ms REAL, p50_ms REAL, p99_ms REAL, \
    conflicts INTEGER";

pub(super) const KEYS: &str = "database_id TEXT, database_name TEXT, live_keys INTEGER, over_keys INTEGER, \
    keys_max INTEGER, node_reused_total INTEGER, node_conflicts_total INTEGER";

/// A row for each shape of statements. Statements beyond the bound of shapes are one row without database
/// and fingerprint.
pub(super) fn queries(node: &Node) -> Vec<Vec<Value>> {
    let groups = node.groups.all();
    let database_of = |id| groups.iter().find_map(|group| group.catalog.get(id));
    let shapes = node.databases.counters().statements.shapes();
    let rows = shapes.into_iter().map(|(shape, cost)| {
        let (database, fingerprint) = match shape.fingerprint {
            0 => (Value::Null, Value::Null),
            fingerprint => (text(shape.database), text(format_args!("{fingerprint:016x}"))),
        };
        let mean = cost.total.div_f64(cost.calls.max(1) as f64);
        vec![
            database,
            database_of(shape.database).map_or(Value::Null, |database| text(&database.name)),
            fingerprint,
            integer(cost.calls),
            integer(cost.errors),
            integer(cost.rows),
            milliseconds(cost.total),
            milliseconds(mean),
            milliseconds(cost.longest),
            milliseconds(cost.quantile(500)),
            milliseconds(cost.quantile(990)),
            integer(cost.conflicts),
        ]
    });
    rows.collect()
}

/// A row for each database that is served.
pub(super) fn keys(node: &Node) -> Vec<Vec<Value>> {
    let (now, counters) = (now_ms(), node.databases.counters());
    let groups = node.groups.all();
    let served = node.list(false).into_iter();
    let rows = served.filter_map(|info| {
        // The group of a moving database may not have attached it yet.
        let known = groups.iter().filter_map(|group| group.catalog.get(info.id));
        let database = known.max_by_key(|database| database.epoch)?;
        let snapshot = database.published.load();
        Some(vec![
            text(info.id),
            text(&info.name),
            integer(snapshot.expiries.live(now)),
            integer(snapshot.expiries.over(now)),
            integer(node.options().database.keys_max),
            integer(counters.keys_reused.load(Relaxed)),
            integer(counters.keys_conflicts.load(Relaxed)),
        ])
    });
    rows.collect()
}

fn milliseconds(time: Duration) -> Value {
    Value::Real(time.as_secs_f64() * 1000.0)
}
