//! The reference page of the operator's command line and metrics, and the alerts on those metrics.

use orion_crds::Database;
use orion_operator::cache::{Caches, Entry, ObjectKey};
use orion_operator::metrics::{Actions, Kind, Metrics, OfKind, Reconciles, Requests, State};
use orion_testkit::{monitoring, reference};
use std::path::Path;
use std::sync::Arc;

/// Gives every metric a sample, because a metric with labels is not exposed without one.
fn exposition() -> String {
    let (metrics, state, kind) = (Metrics::default(), State::default(), Kind::Group);
    metrics
        .reconciles
        .get_or_create(&Reconciles { kind, result: "ok" })
        .inc();
    metrics
        .reconcile_seconds
        .get_or_create(&OfKind { kind })
        .observe(0.0);
    metrics.queue_seconds.get_or_create(&OfKind { kind }).observe(0.0);
    metrics
        .actions
        .get_or_create(&Actions { kind, action: "any" })
        .inc();
    metrics
        .requests
        .get_or_create(&Requests {
            verb: "GET",
            code: 200,
        })
        .inc();
    let spec = serde_json::from_str(r#"{"groupRef": {"name": "main"}}"#).expect("a spec");
    let (caches, database) = (Caches::default(), Database::new("app", spec));
    caches.databases.put(
        ObjectKey::of(&database.metadata),
        Entry::new(&database.metadata, database.clone()),
    );
    state.shows(&Arc::new(caches), &Arc::default());
    let (mut registry, mut text) = (metrics.registry(), String::new());
    registry.register_collector(Box::new(state));
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("it can be encoded");
    text
}

#[test]
fn the_operator_reference_is_current() {
    let help = reference::help(Path::new(env!("CARGO_BIN_EXE_orion-operator")), &[]);
    let text = format!(
        "# Operator\n\nThe [chart's values](chart-values.md) set these flags.\n\n{help}## Metrics\n\n{}",
        reference::metrics(&exposition())
    );
    reference::check("operator.md", &text);
}

#[test]
fn alerts_and_dashboard_use_only_metrics_and_labels_that_exist() {
    monitoring::check_queries(&exposition(), |metric| metric.starts_with("orion_operator_"));
}
