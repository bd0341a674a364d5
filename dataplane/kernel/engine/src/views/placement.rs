//! `placement_metrics`: the recorded moves of this node's groups, counted by status and phase.

use super::{integer, now_ms, text};
use crate::node::Node;
use orion_api::admin::Operation;
use rusqlite::types::Value;
use std::collections::BTreeMap;

pub(super) const COLUMNS: &str =
    "status TEXT, phase TEXT, operation_count INTEGER, oldest_age_ms INTEGER, newest_update_age_ms INTEGER";

pub(super) fn rows(node: &Node) -> Vec<Vec<Value>> {
    let mut classes: BTreeMap<_, Vec<Operation>> = BTreeMap::new();
    for operation in node.operations() {
        classes
            .entry((operation.status, operation.phase))
            .or_default()
            .push(operation);
    }
    let now = now_ms();
    let age = |at_ms: Option<u64>| integer(now.saturating_sub(at_ms.unwrap_or(now)));
    let rows = classes.into_iter().map(|((status, phase), operations)| {
        vec![
            text(status.as_str()),
            text(phase.as_str()),
            integer(operations.len() as u64),
            age(operations.iter().map(|operation| operation.created_at_ms).min()),
            age(operations.iter().map(|operation| operation.updated_at_ms).max()),
        ]
    });
    rows.collect()
}
