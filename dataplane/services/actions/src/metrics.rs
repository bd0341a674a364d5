//! The [`Metrics`] of actions. Each node reports the databases that it leads, and no label names one of them.

use crate::now_ms;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Counts by outcome. Each outcome is reported from the start, so that its first increase is seen.
#[derive(Debug)]
pub(crate) struct Outcomes(Family<[(&'static str, &'static str); 1], Counter>);

impl Outcomes {
    fn of(outcomes: &[&'static str]) -> Outcomes {
        let family = Family::default();
        outcomes
            .iter()
            .for_each(|it| drop(family.get_or_create(&[("outcome", *it)])));
        Outcomes(family)
    }

    pub fn count(&self, outcome: &'static str) {
        self.0.get_or_create(&[("outcome", outcome)]).inc();
    }
}

/// When each piece of unfinished work began, with a number that tells equal times apart.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ages(Arc<Mutex<BTreeSet<(i64, u64)>>>);

/// Keeps one piece of work in its [`Ages`].
pub(crate) struct Pending(Ages, (i64, u64));

impl Ages {
    pub fn since(&self, time_ms: i64) -> Pending {
        let key = (time_ms, rand::random());
        self.0.lock().insert(key);
        Pending(self.clone(), key)
    }

    fn count(&self) -> ConstGauge {
        ConstGauge::new(self.0.lock().len() as i64)
    }

    fn oldest_ms(&self) -> ConstGauge {
        ConstGauge::new(
            self.0
                .lock()
                .first()
                .map_or(0, |(since, _)| (now_ms() - since).max(0)),
        )
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}

/// One database's share of a gauge, until it is dropped.
pub(crate) struct Share(Gauge, i64);

impl Share {
    pub fn of(gauge: &Gauge, count: i64) -> Share {
        gauge.inc_by(count);
        Share(gauge.clone(), count)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.0.dec_by(self.1);
    }
}

/// What the actions of a node have done, and what they are waiting for.
#[derive(Debug)]
pub struct Metrics {
    pub(crate) webhook_requests: Outcomes,
    pub(crate) webhook_events: Counter,
    pub(crate) undelivered: Ages,
    /// Stopped webhooks, failing schedules and failing times to live.
    pub(crate) troubles: [Gauge; 3],
    pub(crate) exposed_calls: Outcomes,
    pub(crate) schedule_runs: Outcomes,
    pub(crate) expired_rows: Counter,
    pub(crate) sagas_ended: Outcomes,
    pub(crate) sagas: Ages,
    pub(crate) transactions: Outcomes,
    pub(crate) prepared: Ages,
    pub(crate) lock_requests: Outcomes,
    pub(crate) lock_waiters: Gauge,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics {
            webhook_requests: Outcomes::of(&["delivered", "failed"]),
            webhook_events: Counter::default(),
            undelivered: Ages::default(),
            troubles: Default::default(),
            exposed_calls: Outcomes::of(&["succeeded", "failed"]),
            schedule_runs: Outcomes::of(&["succeeded", "failed"]),
            expired_rows: Counter::default(),
            sagas_ended: Outcomes::of(&["completed", "compensated", "abandoned"]),
            sagas: Ages::default(),
            transactions: Outcomes::of(&["committed", "rolled_back", "unknown"]),
            prepared: Ages::default(),
            lock_requests: Outcomes::of(&["granted", "busy", "deadlock"]),
            lock_waiters: Gauge::default(),
        }
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let [stopped, schedules, ttls] = &self.troubles;
        let all: [(&str, &str, &dyn EncodeMetric); 17] = [
            (
                "orion_exposed_calls",
                "Calls of procedures with call-only tokens, by outcome",
                &self.exposed_calls.0,
            ),
            (
                "orion_webhook_requests",
                "Requests to the receivers of webhooks, by outcome",
                &self.webhook_requests.0,
            ),
            (
                "orion_webhook_events",
                "Events that the receivers of webhooks have acknowledged",
                &self.webhook_events,
            ),
            (
                "orion_webhook_lag_milliseconds",
                "Age of the oldest event that an active webhook has not delivered",
                &self.undelivered.oldest_ms(),
            ),
            (
                "orion_webhooks_stopped",
                "Webhooks that have stopped, and wait to be resumed or deleted",
                stopped,
            ),
            (
                "orion_schedule_runs",
                "Runs of schedules, by outcome",
                &self.schedule_runs.0,
            ),
            (
                "orion_schedules_failing",
                "Repeating schedules whose last run has failed",
                schedules,
            ),
            (
                "orion_ttl_deleted_rows",
                "Rows that were deleted because their time to live had passed",
                &self.expired_rows,
            ),
            (
                "orion_ttls_failing",
                "Times to live whose last deletion has failed",
                ttls,
            ),
            (
                "orion_sagas_ended",
                "Sagas that have ended, by outcome",
                &self.sagas_ended.0,
            ),
            (
                "orion_sagas_running",
                "Sagas that this node is driving",
                &self.sagas.count(),
            ),
            (
                "orion_saga_age_milliseconds",
                "Age of the oldest saga that this node is driving",
                &self.sagas.oldest_ms(),
            ),
            (
                "orion_distributed_transactions",
                "Transactions across databases that this node has coordinated, by outcome",
                &self.transactions.0,
            ),
            (
                "orion_prepared_transactions",
                "Databases that wait for the decision of a transaction across databases",
                &self.prepared.count(),
            ),
            (
                "orion_prepared_transaction_age_milliseconds",
                "Longest time for which a database has waited for such a decision on this node",
                &self.prepared.oldest_ms(),
            ),
            (
                "orion_lock_requests",
                "Attempts to take a lock, by outcome",
                &self.lock_requests.0,
            ),
            (
                "orion_lock_waiters",
                "Requests that are waiting for a lock",
                &self.lock_waiters,
            ),
        ];
        all.into_iter().try_for_each(|(name, help, metric)| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        })
    }
}
