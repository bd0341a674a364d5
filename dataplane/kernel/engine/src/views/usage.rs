//! `database_usage`, `server_usage` and `usage_history`: what the clients of databases have used.

use super::{integer, maybe, text};
use crate::node::Node;
use orion_api::DatabaseId;
use orion_sqlite::vfs::Table;
use rusqlite::types::Value;
use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::{Arc, Weak};

pub(super) const MONTH: &str = "database_id TEXT, database_name TEXT, rows_read INTEGER, rows_written INTEGER, \
    requests INTEGER, cpu_us INTEGER, stored_bytes INTEGER, rows_read_quota INTEGER, rows_written_quota INTEGER";

pub(super) const HISTORY_NAME: &str = "usage_history";

pub(super) const HISTORY: &str = "from_ms INTEGER, to_ms INTEGER, rows_read INTEGER, rows_written INTEGER, \
    requests INTEGER, cpu_us INTEGER, stored_bytes INTEGER";

/// Reads `server_usage` at the other servers of a fleet, with a client's token. It blocks.
#[derive(Clone)]
pub struct FleetUsage(pub Arc<Fetch>);

type Fetch = dyn Fn() -> Result<Vec<Vec<orion_api::Value>>, String> + Send + Sync;

impl std::fmt::Debug for FleetUsage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FleetUsage")
    }
}

impl PartialEq for FleetUsage {
    fn eq(&self, other: &FleetUsage) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for FleetUsage {}

thread_local! {
    /// That of the request whose statements run on this thread. The views themselves serve all requests.
    static OFFERED: RefCell<Option<FleetUsage>> = const { RefCell::new(None) };
}

/// Ends [`FleetUsage::offer`] when it is dropped.
pub(crate) struct Offered(());

impl Drop for Offered {
    fn drop(&mut self) {
        OFFERED.take();
    }
}

impl FleetUsage {
    /// Lets the statements on this thread use it.
    pub(crate) fn offer(&self) -> Offered {
        OFFERED.set(Some(self.clone()));
        Offered(())
    }
}

/// Like [`of_server`], with the databases of the other servers. The query fails if one of those does not answer.
pub(super) fn of_fleet(node: &Node) -> Vec<Vec<Value>> {
    let mut rows = of_server(node);
    if let Some(FleetUsage(fetch)) = OFFERED.with_borrow(Clone::clone) {
        let cell = |value| match value {
            orion_api::Value::Integer(number) => Value::Integer(number),
            orion_api::Value::Text(text) => Value::Text(text),
            _ => Value::Null,
        };
        let fetched = fetch().unwrap_or_else(|why| orion_sqlite::vfs::fail_scan(why));
        rows.extend(fetched.into_iter().map(|row| row.into_iter().map(cell).collect()));
        // Servers can share a group, and a moving database can be on two of them.
        let mut seen = HashSet::new();
        rows.retain(|row| matches!(row.first(), Some(Value::Text(id)) if seen.insert(id.clone())));
    }
    rows
}

/// A row for each database of this server, with its usage in this month.
pub(super) fn of_server(node: &Node) -> Vec<Vec<Value>> {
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
