//! Counts what a database's clients use on this member, and applies the entries that record it.

use super::{Catalog, Database};
use bytes::Bytes;
use orion_api::{DatabaseId, NodeId};
use orion_core::clock::now_ms;
use orion_core::entry::{AddUsage, Counts, Reading, Report};
use orion_core::token_bucket::TokenBucket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// What this process has counted for a database in one epoch.
#[derive(Debug)]
pub struct Meter {
    number: u64,
    counts: [AtomicU64; 4],
    /// Holds one second of the database's limit on requests.
    pub requests: TokenBucket,
}

impl Meter {
    /// Adds to the counts.
    pub fn add(&self, counts: Counts) {
        let added = [
            counts.rows_read,
            counts.rows_written,
            counts.requests,
            counts.cpu_us,
        ];
        for (sum, count) in self.counts.iter().zip(added).filter(|(_, count)| *count > 0) {
            sum.fetch_add(count, Relaxed);
        }
    }

    fn read(&self, node: NodeId) -> Reading {
        let [rows_read, rows_written, requests, cpu_us] = self.counts.each_ref().map(|it| it.load(Relaxed));
        Reading {
            node: node.0,
            meter: self.number,
            counts: Counts {
                rows_read,
                rows_written,
                requests,
                cpu_us,
            },
        }
    }
}

impl Database {
    /// This member's meter.
    pub fn meter(&self) -> &Arc<Meter> {
        self.meter.get_or_init(|| {
            Arc::new(Meter {
                number: self
                    .usage
                    .load()
                    .as_ref()
                    .map_or(now_ms(), |it| it.next_meter(now_ms())),
                counts: Default::default(),
                requests: TokenBucket::new(Duration::from_secs(1), Duration::from_secs(1)),
            })
        })
    }

    /// Whether a request is running here that has yet to be counted. Each holds the meter.
    pub fn is_counting(&self) -> bool {
        self.meter.get().is_some_and(|meter| Arc::strong_count(meter) > 1)
    }

    /// What the meter of this member, which is `node`, has beyond the recorded usage.
    fn unrecorded(&self, node: NodeId) -> Option<(Reading, Counts)> {
        let reading = self.meter.get()?.read(node);
        let counts = self
            .usage
            .load()
            .as_ref()
            .map_or(reading.counts, |it| it.lacks(&reading));
        (counts != Counts::default()).then_some((reading, counts))
    }

    /// The report of this member, which is `node`, if it has something new.
    pub fn report(&self, node: NodeId) -> Option<Report> {
        Some(Report {
            reading: self.unrecorded(node)?.0,
            database: Bytes::copy_from_slice(self.id.as_bytes()),
            epoch: self.epoch.0,
        })
    }

    /// The usage of this month, without what the members other than `node` have yet to report.
    pub fn used_this_month(&self, node: NodeId) -> Counts {
        // An entry between the two loads makes the sum too low, and never too high.
        let recorded = self.usage.load().as_ref().map(|it| it.this_month(now_ms()));
        let own = self.unrecorded(node).map(|(_, counts)| counts);
        recorded
            .unwrap_or_default()
            .zip(own.unwrap_or_default(), u64::saturating_add)
    }
}

impl Catalog {
    /// Skips each report that does not apply, because the entry is for many databases.
    pub(super) fn apply_usage(&self, entry: &AddUsage, is_member: impl Fn(u64) -> bool) {
        for report in entry.reports.iter().filter(|it| is_member(it.reading.node)) {
            let id = report.database.as_ref().try_into().map(DatabaseId::from_bytes);
            let database = id.ok().and_then(|id| self.get(id));
            let Some(database) =
                database.filter(|it| it.epoch.0 == report.epoch && it.destination.load().is_none())
            else {
                continue;
            };
            let mut usage = database.usage.load().as_deref().cloned().unwrap_or_default();
            usage.keep_members(&is_member);
            usage.add(
                report.reading,
                entry.at_ms,
                database.published.load().extent.bytes(),
            );
            database.usage.store(Some(Arc::new(usage)));
            self.touch(database.id);
        }
    }
}
