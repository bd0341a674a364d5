//! The [`Metrics`] of rollouts. Each node reports the groups that it leads.

use orion_api::admin::{RolloutOutcome, RolloutPlan};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Outcomes = Family<[(&'static str, &'static str); 1], Counter>;

#[derive(Default)]
pub(crate) struct Metrics {
    rolled_out: Outcomes,
    rehearsed: Outcomes,
    stopped: Gauge,
}

/// Counts one rollout as stopped, until it is dropped.
pub(super) struct Stopped(Gauge);

impl Drop for Stopped {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Metrics {
        let metrics = Metrics::default();
        for family in [&metrics.rolled_out, &metrics.rehearsed] {
            for outcome in [
                RolloutOutcome::Migrated,
                RolloutOutcome::UpToDate,
                RolloutOutcome::Failed,
            ] {
                drop(family.get_or_create(&[("outcome", outcome.as_str())]));
            }
        }
        let help = "Databases that rollouts have tried, by outcome";
        registry.register("orion_rollout_databases", help, metrics.rolled_out.clone());
        let help = "Databases that rehearsals have tried, by outcome";
        registry.register("orion_rehearsal_databases", help, metrics.rehearsed.clone());
        let help = "Rollouts that have stopped by themselves, once for each group that this node leads";
        registry.register("orion_rollouts_stopped", help, metrics.stopped.clone());
        metrics
    }

    pub(super) fn count(&self, plan: &RolloutPlan, outcome: RolloutOutcome) {
        let family = if plan.rehearse {
            &self.rehearsed
        } else {
            &self.rolled_out
        };
        family.get_or_create(&[("outcome", outcome.as_str())]).inc();
    }

    pub(super) fn stopped(&self) -> Stopped {
        self.stopped.inc();
        Stopped(self.stopped.clone())
    }
}
