//! Restricts a view to what a token for one database may see.
//!
//! INVARIANT: a restricted view shows no other database's name and no node's address. A row is kept only if
//! its first column is that database's id, so a view about the node is empty. Tested by
//! `a_database_sees_only_its_own_rows_of_the_views`.

use super::text;
use orion_api::DatabaseId;
use orion_sqlite::vfs::Table;
use rusqlite::types::Value;
use std::sync::Arc;

/// Views and their columns that are NULL even in a database's own rows. A standby's error can quote an
/// address, and the counters cover all databases.
const HIDDEN: [(&str, &str); 3] = [
    ("database_standbys", "error"),
    ("idempotency_metrics", "node_reused_total"),
    ("idempotency_metrics", "node_conflicts_total"),
];

pub(super) fn restricted(view: &Table, database: DatabaseId) -> Table {
    let Table { name, columns, .. } = *view;
    let names = super::column_names(columns);
    let is_hidden = Vec::from_iter(names.map(|column| HIDDEN.contains(&(name, column))));
    let (all_rows, id) = (Arc::clone(&view.rows), text(database));
    let rows = move || {
        if !columns.starts_with("database_id ") {
            return Vec::new();
        }
        let mut rows = all_rows();
        rows.retain(|row| row.first() == Some(&id));
        for row in &mut rows {
            let hidden = row
                .iter_mut()
                .zip(&is_hidden)
                .filter(|(_, is_hidden)| **is_hidden);
            hidden.for_each(|(value, _)| *value = Value::Null);
        }
        rows
    };
    Table {
        name,
        columns,
        rows: Arc::new(rows),
    }
}
