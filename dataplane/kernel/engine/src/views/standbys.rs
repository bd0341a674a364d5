//! `database_standbys`: the standbys that this node's groups hold.

use super::{maybe, text};
use crate::node::Node;
use rusqlite::types::Value;

pub(super) const COLUMNS: &str = "database_id TEXT, database_name TEXT, source_group_id TEXT, target_group_id TEXT, \
    source_version INTEGER, target_version INTEGER, refreshed_at_ms INTEGER, age_ms INTEGER, error TEXT, \
    state TEXT, checked_at_ms INTEGER";

pub(super) fn rows(node: &Node) -> Vec<Vec<Value>> {
    let rows = node.standbys(None).into_iter().map(|standby| {
        vec![
            text(standby.database_id),
            text(standby.database),
            text(standby.source_group),
            text(standby.target_group),
            maybe(standby.source_version.map(|version| version.0)),
            maybe(standby.target_version.map(|version| version.0)),
            maybe(standby.complete_until_ms),
            maybe(standby.lag_ms),
            standby.error.map_or(Value::Null, Value::Text),
            text(standby.state.as_str()),
            maybe(standby.checked_at_ms),
        ]
    });
    rows.collect()
}
