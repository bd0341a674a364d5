//! `database_usage` and `usage_history`: what the clients of databases have used.

use super::{integer, maybe, text};
use crate::node::Node;
use orion_api::DatabaseId;
use orion_sqlite::vfs::Table;
use rusqlite::types::Value;
use std::sync::{Arc, Weak};

pub(super) const MONTH: &str = "database_id TEXT, database_name TEXT, rows_read INTEGER, rows_written INTEGER, \
    requests INTEGER, cpu_us INTEGER, stored_bytes INTEGER, rows_read_quota INTEGER, rows_written_quota INTEGER";

pub(super) const HISTORY_NAME: &str = "usage_history";

pub(super) const HISTORY: &str = "from_ms INTEGER, to_ms INTEGER, rows_read INTEGER, rows_written INTEGER, \
    requests INTEGER, cpu_us INTEGER, stored_bytes INTEGER";

/// A row for each database, with its usage in this month.
pub(super) fn month(node: &Node) -> Vec<Vec<Value>> {
    let all = node
        .groups
        .live()
        .into_iter()
        .flat_map(|group| group.catalog.all());
    let rows = all.filter(|database| database.is_owned()).map(|database| {
        let used = database.used_this_month(node.id());
        let quotas = database
            .controls
            .load()
            .as_ref()
            .map(|it| it.quotas)
            .unwrap_or_default();
        let bytes = database.published.load().extent.bytes();
        let mut row = vec![text(database.id), text(&database.name)];
        row.extend(
            [
                used.rows_read,
                used.rows_written,
                used.requests,
                used.cpu_us,
                bytes,
            ]
            .map(integer),
        );
        row.extend([quotas.rows_read_per_month, quotas.rows_written_per_month].map(maybe));
        row
    });
    rows.collect()
}

/// The periods of one database. Those of all databases together would not fit into memory.
pub(super) fn history(node: Weak<Node>, id: DatabaseId) -> Table {
    let rows = move || {
        let groups = node.upgrade().map(|node| node.groups.live()).unwrap_or_default();
        let database = groups
            .iter()
            .find_map(|group| group.catalog.get(id).filter(|it| it.is_owned()));
        let usage = database.and_then(|it| it.usage.load_full()).unwrap_or_default();
        let periods = usage.within(0..u64::MAX).1.into_iter();
        let rows = periods.map(|it| {
            [
                it.from_ms,
                it.to_ms,
                it.rows_read,
                it.rows_written,
                it.requests,
                it.cpu_us,
                it.stored_bytes,
            ]
        });
        rows.map(|row| row.map(integer).to_vec()).collect()
    };
    Table {
        name: HISTORY_NAME,
        columns: HISTORY,
        rows: Arc::new(rows),
    }
}
