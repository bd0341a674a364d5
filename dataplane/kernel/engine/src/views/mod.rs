//! The database `_orion`, which exposes the node's state as system views.
//!
//! The views are virtual tables on read-only connections, under the same limits as other SQL. `_orion` always
//! exists and cannot be created or dropped, because it is not a valid database name. Any other database
//! can read them as `_orion.<view>`, restricted by `scope` unless the request may see the whole node.
//!
//! A column for which this node has no value is NULL.

mod databases;
mod placement;
mod raft;
mod scope;
mod standbys;
mod statements;
mod storage;
#[cfg(test)]
mod tests;
mod usage;

pub use usage::FleetUsage;

use crate::database::ViewScope;
use crate::node::Node;
use orion_core::clock::now_ms;
use orion_sqlite::vfs::Table;
use rusqlite::types::Value;
use std::sync::Arc;

/// The rows of a view on a node that clients reach at this URL.
type Rows = fn(&Node, &str) -> Vec<Vec<Value>>;

/// Name, columns and rows of each.
const VIEWS: [(&str, &str, Rows); 12] = [
    ("database_catalog", databases::CATALOG, |node, _| {
        databases::catalog(node)
    }),
    ("database_placement", databases::PLACEMENT, |node, _| {
        databases::placement(node)
    }),
    ("database_standbys", standbys::COLUMNS, |node, _| {
        standbys::rows(node)
    }),
    ("database_usage", usage::MONTH, |node, _| usage::of_fleet(node)),
    ("idempotency_metrics", statements::KEYS, |node, _| {
        statements::keys(node)
    }),
    ("placement_metrics", placement::COLUMNS, |node, _| {
        placement::rows(node)
    }),
    ("placement_nodes", raft::NODES, raft::nodes),
    ("query_stats", statements::QUERIES, |node, _| {
        statements::queries(node)
    }),
    ("raft_metrics", raft::COLUMNS, |node, _| raft::rows(node)),
    ("server_usage", usage::MONTH, |node, _| usage::of_server(node)),
    ("storage_pressure", storage::COLUMNS, |node, _| {
        storage::rows(node)
    }),
    // `install` gives each database its own rows.
    (usage::HISTORY_NAME, usage::HISTORY, |_, _| Vec::new()),
];

/// What the views are called. No schema has them.
pub fn names() -> [&'static str; VIEWS.len()] {
    VIEWS.map(|(name, ..)| name)
}

/// Returns the rows of a view as JSON objects, or `None` if there is no such view.
pub fn as_json(name: &str, node: &Node, url: &str) -> Option<Vec<serde_json::Value>> {
    let (_, columns, rows) = VIEWS.into_iter().find(|(known, ..)| *known == name)?;
    let field = |(column, value): (&str, Value)| {
        let value = match value {
            Value::Integer(number) => number.into(),
            Value::Real(number) => number.into(),
            Value::Text(text) => text.into(),
            // No view has a blob.
            Value::Null | Value::Blob(_) => serde_json::Value::Null,
        };
        (column.to_owned(), value)
    };
    let object = |row| column_names(columns).zip(row).map(field).collect();
    Some(rows(node, url).into_iter().map(object).collect())
}

/// The names in a view's column definitions.
fn column_names(columns: &str) -> impl Iterator<Item = &str> {
    columns
        .split(',')
        .filter_map(|column| column.split_whitespace().next())
        .map(|name| name.trim_matches('"'))
}

/// Makes `_orion` of this node. `url` is where its clients reach it.
pub fn install(node: &Arc<Node>, url: &str) {
    let tables = VIEWS.map(|(name, columns, rows)| {
        // Weak: the node holds the database that holds the table.
        let (node, url) = (Arc::downgrade(node), url.to_owned());
        Table {
            name,
            columns,
            rows: Arc::new(move || node.upgrade().map_or_else(Vec::new, |node| rows(&node, &url))),
        }
    });
    let all = Arc::from(tables.clone());
    let weak = Arc::downgrade(node);
    let scoped = move |scope, database| {
        let in_scope = |view: &Table| match scope {
            _ if view.name == usage::HISTORY_NAME => usage::history(weak.clone(), database),
            ViewScope::Database => scope::restricted(view, database),
            ViewScope::Node => view.clone(),
        };
        tables.iter().map(in_scope).collect()
    };
    node.databases.set_views(&node.home.group, all, Box::new(scoped));
}

fn integer(value: u64) -> Value {
    Value::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

fn maybe(value: Option<u64>) -> Value {
    value.map_or(Value::Null, integer)
}

fn text(value: impl ToString) -> Value {
    Value::Text(value.to_string())
}

/// The columns `cloud`, `region` and `zone`.
fn location(topology: Option<&orion_api::admin::Topology>) -> [Value; 3] {
    let topology = topology.cloned().unwrap_or_default();
    [topology.cloud, topology.region, topology.zone].map(|name| name.map_or(Value::Null, Value::Text))
}
