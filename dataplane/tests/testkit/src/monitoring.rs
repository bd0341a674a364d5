//! Checks the chart's alerts and dashboard against the metrics that a program exposes.

use crate::reference::read;
use regex::Regex;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The labels that Prometheus adds to every series.
const TARGET_LABELS: [&str; 3] = ["instance", "job", "namespace"];

/// All alerting rules.
pub fn alerts() -> Vec<Value> {
    let file: Value = serde_saphyr::from_str(&read("charts/orion/monitoring/alerts.yaml")).expect("YAML");
    items(&file["groups"])
        .flat_map(|group| items(&group["rules"]))
        .cloned()
        .collect()
}

/// Asserts that `exposition` has each metric that a query uses, with every label that the query uses. Only
/// the metrics that `is_own` accepts are checked.
pub fn check_queries(exposition: &str, is_own: impl Fn(&str) -> bool) {
    let exposed = labels_by_metric(exposition);
    let metrics = Regex::new(r"\borion_\w+").expect("a pattern");
    // Matchers, groupings, an alert's templates and a legend's placeholders.
    let labels = r#"(\w+)(?:=|!=|=~|!~)"|\b(?:by|on|without) \(([^)]*)\)|\$labels\.(\w+)|\{\{(\w+)\}\}"#;
    let labels = Regex::new(labels).expect("a pattern");
    let mut checked = 0;
    for query in queries() {
        for metric in metrics
            .find_iter(&query)
            .map(|it| it.as_str())
            .filter(|it| is_own(it))
        {
            let known = exposed
                .get(metric)
                .unwrap_or_else(|| panic!("there is no {metric}: {query}"));
            let lists = labels.captures_iter(&query).map(|it| it.extract::<1>().1[0]);
            for label in lists.flat_map(|list| list.split(", ")) {
                let exists = known.contains(label) || TARGET_LABELS.contains(&label);
                assert!(exists, "{metric} has no label {label}: {query}");
            }
            checked += 1;
        }
    }
    assert!(checked > 0, "no query uses these metrics");
}

/// Each query, followed by the texts that refer to its labels.
fn queries() -> Vec<String> {
    let dashboard: Value =
        serde_json::from_str(&read("charts/orion/monitoring/dashboard.json")).expect("JSON");
    let join = |query: &Value, texts: &Value| format!("{} {texts}", query.as_str().expect("a query"));
    let targets = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"]));
    let variables = items(&dashboard["templating"]["list"]);
    (alerts().iter().map(|it| join(&it["expr"], &it["annotations"])))
        .chain(targets.map(|it| join(&it["expr"], &it["legendFormat"])))
        .chain(variables.map(|it| join(&it["query"], &Value::Null)))
        .collect()
}

/// A metric that is declared but has no sample counts as having no labels.
fn labels_by_metric(exposition: &str) -> BTreeMap<String, BTreeSet<&str>> {
    let label = Regex::new(r#"(\w+)=""#).expect("a pattern");
    let mut metrics = BTreeMap::<_, BTreeSet<_>>::new();
    for line in exposition.lines() {
        let name = match Vec::from_iter(line.split([' ', '{']))[..] {
            ["#", "TYPE", name, "gauge"] => name.to_owned(),
            ["#", "TYPE", name, "counter"] => format!("{name}_total"),
            [] | ["#", ..] => continue,
            [name, ..] => name.to_owned(),
        };
        let labels = label.captures_iter(line).map(|it| it.extract::<1>().1[0]);
        metrics.entry(name).or_default().extend(labels);
    }
    metrics
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
