//! [`Profile`]: the accumulated cost of one statement. Nodes exchange profiles, and can add them up.

use orion_api::insights::StatementInsight;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// With this many buckets for each doubling of the time, a percentile is off by less than 10 %.
const BUCKETS_PER_DOUBLING: f64 = 4.0;

/// The cost of one call.
pub(super) struct Call {
    pub(super) time: Duration,
    /// `None` if the call failed.
    pub(super) rows: Option<u64>,
    pub(super) is_full_scan: bool,
}

/// Sums over the calls of a statement. They are fractions, because each call counts with its sampling weight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Profile {
    errors: f64,
    #[serde(default)]
    conflicts: u64,
    rows: f64,
    full_scans: f64,
    total_ms: f64,
    /// The calls, by the logarithm of their time in microseconds.
    calls: BTreeMap<u8, f64>,
}

impl Profile {
    pub(super) fn add(&mut self, call: &Call, weight: f64) {
        let micros = call.time.as_secs_f64() * 1e6;
        let bucket = (micros.log2() * BUCKETS_PER_DOUBLING).round() as u8;
        *self.calls.entry(bucket).or_default() += weight;
        self.errors += weight * f64::from(call.rows.is_none());
        self.rows += weight * call.rows.unwrap_or(0) as f64;
        self.full_scans += weight * f64::from(call.is_full_scan);
        self.total_ms += weight * micros / 1e3;
    }

    pub(super) fn add_conflict(&mut self) {
        self.conflicts += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.calls.is_empty() && self.conflicts == 0
    }

    /// The time of all calls.
    pub fn total_ms(&self) -> f64 {
        self.total_ms
    }

    /// Adds the calls that another node has recorded.
    pub fn merge(&mut self, other: &Profile) {
        self.errors += other.errors;
        self.conflicts += other.conflicts;
        self.rows += other.rows;
        self.full_scans += other.full_scans;
        self.total_ms += other.total_ms;
        for (bucket, calls) in &other.calls {
            *self.calls.entry(*bucket).or_default() += calls;
        }
    }

    /// The report for clients, given the normalized text.
    pub fn report(&self, statement: String) -> StatementInsight {
        let calls: f64 = self.calls.values().sum();
        StatementInsight {
            fingerprint: format!("{:016x}", super::fingerprint(&statement)),
            statement,
            calls: calls.round() as u64,
            errors: self.errors.round() as u64,
            conflicts: self.conflicts,
            rows: self.rows.round() as u64,
            full_scans: self.full_scans.round() as u64,
            total_ms: (self.total_ms * 1e3).round() / 1e3,
            p50_ms: self.time_ms_at(calls * 0.5),
            p99_ms: self.time_ms_at(calls * 0.99),
        }
    }

    /// The time of the call that has this rank, counted from the fastest.
    fn time_ms_at(&self, mut rank: f64) -> f64 {
        let found = self.calls.iter().find(|(_, calls)| {
            rank -= **calls;
            rank <= 0.0
        });
        found.map_or(0.0, |(bucket, _)| {
            (f64::from(*bucket) / BUCKETS_PER_DOUBLING).exp2().round() / 1e3
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_percentiles_of_merged_profiles_are_within_a_tenth() {
        let mut halves = [Profile::default(), Profile::default()];
        for millis in 1..=1000 {
            let call = Call {
                time: Duration::from_millis(millis),
                rows: (millis > 10).then_some(3),
                is_full_scan: millis % 2 == 0,
            };
            halves[usize::from(millis > 300)].add(&call, 2.0);
        }
        let [mut all, rest] = halves;
        all.merge(&rest);
        let report = all.report(String::new());
        assert_eq!(
            (report.calls, report.errors, report.rows, report.full_scans),
            (2000, 20, 5940, 1000)
        );
        assert_eq!(report.total_ms, 1_001_000.0);
        assert!((450.0..550.0).contains(&report.p50_ms), "{report:?}");
        assert!((891.0..1089.0).contains(&report.p99_ms), "{report:?}");
    }
}
