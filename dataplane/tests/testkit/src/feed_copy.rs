//! [`FeedCopy`] builds an SQLite database from the events of a change feed, as a consumer would.

use orion_api::Value;
use orion_api::hrana::Statement;
use rusqlite::config::DbConfig;
use rusqlite::types::Value as Stored;
use rusqlite::{Connection, params_from_iter};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A copy in memory.
pub struct FeedCopy(Connection);

type Row = BTreeMap<String, Box<RawValue>>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Event {
    op: String,
    table: String,
    sql: String,
    old: Row,
    new: Row,
}

impl Default for FeedCopy {
    fn default() -> FeedCopy {
        let copy = Connection::open_in_memory().expect("a database");
        // The feed reports the effects of both.
        for option in [
            DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY,
            DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER,
        ] {
            copy.set_db_config(option, false).expect("an option");
        }
        FeedCopy(copy)
    }
}

impl FeedCopy {
    /// Applies one event. It panics unless the copy has exactly the old row, and does not have the new one.
    pub fn apply(&self, json: &str) {
        let event: Event = serde_json::from_str(json).expect(json);
        if event.op == "ddl" {
            return self.0.execute_batch(&event.sql).expect(json);
        }
        let table = quoted(&event.table);
        let names = |row: &Row| Vec::from_iter(row.keys().map(|name| quoted(name))).join(", ");
        let marks = |row: &Row| vec!["?"; row.len()].join(", ");
        let run = |sql: String, row: &Row| {
            let values = row.values().map(|value| argument(value));
            assert_eq!(
                self.0.execute(&sql, params_from_iter(values)),
                Ok(1),
                "{json:.500}"
            );
        };
        let Event { op, old, new, .. } = &event;
        if op != "insert" {
            run(
                format!("DELETE FROM {table} WHERE ({}) IS ({})", names(old), marks(old)),
                old,
            );
        }
        if op != "delete" {
            run(
                format!(
                    "INSERT OR ABORT INTO {table} ({}) VALUES ({})",
                    names(new),
                    marks(new)
                ),
                new,
            );
        }
    }

    /// The rows of a query.
    pub fn rows(&self, sql: &str) -> Vec<Vec<Value>> {
        let mut query = self.0.prepare(sql).expect(sql);
        let columns = 0..query.column_count();
        let value = |stored| match stored {
            Stored::Null => Value::Null,
            Stored::Integer(number) => Value::Integer(number),
            Stored::Real(number) => Value::Real(number),
            Stored::Text(text) => Value::Text(text),
            Stored::Blob(bytes) => Value::Blob(bytes.into()),
        };
        let rows = query.query_map([], |row| {
            columns.clone().map(|at| row.get(at).map(value)).collect()
        });
        rows.and_then(Iterator::collect).expect(sql)
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Reads a value as the server reads the argument of a statement.
fn argument(json: &RawValue) -> Stored {
    let mut statement: Statement =
        orion_api::json::from_str(&format!(r#"{{"args":[{json}]}}"#)).expect("a value");
    match statement.args.remove(0) {
        Value::Null => Stored::Null,
        Value::Integer(number) => Stored::Integer(number),
        Value::Real(number) => Stored::Real(number),
        Value::Text(text) => Stored::Text(text),
        Value::Blob(bytes) => Stored::Blob(bytes.into()),
    }
}
