//! Query insights: what the statements of one database cost. `GET /{database}/insights` returns them.

use serde::{Deserialize, Serialize};

/// The statements that the members of a database's group have run since they started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Insights {
    /// The fraction of the statements that the answering node records. Zero means that insights are off.
    pub sample_rate: f64,
    /// The members that did not answer. Their statements are missing.
    pub unreachable_nodes: Vec<String>,
    /// The statements, in descending order of their total time.
    pub statements: Vec<StatementInsight>,
}

/// The cost of all statements that have the same normalized text. With a sample rate below 1, the counts and
/// the total time are estimates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StatementInsight {
    /// A hash of the normalized text, as 16 hexadecimal digits.
    pub fingerprint: String,
    /// The SQL without comments, and with `?` in place of each literal and parameter.
    pub statement: String,
    /// How often it ran, failures included.
    pub calls: u64,
    /// How often it failed.
    pub errors: u64,
    /// How many concurrent transactions were refused because its result had changed.
    #[serde(default)]
    pub conflicts: u64,
    /// The rows that it returned or changed.
    pub rows: u64,
    /// The number of calls that scanned a table without an index to narrow the search.
    pub full_scans: u64,
    /// The time of all calls.
    pub total_ms: f64,
    /// The median time of a call.
    pub p50_ms: f64,
    /// The 99th percentile of the time of a call.
    pub p99_ms: f64,
}
