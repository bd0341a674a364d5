//! [`Orphans`] runs the `ON DELETE` actions that the client has left out.
//!
//! Foreign keys are off in a client by default, so it deletes a parent and keeps the children. The action
//! cannot run with the DELETE, because an `INSERT OR REPLACE` arrives as a DELETE too. So the keys of deleted
//! parents are kept, and the action runs at the commit for those of their children that still have no parent.
//! Any other row without a parent fails the commit.

use super::change::{Change, Verb};
use super::{KEPT_BYTES_MAX, text};
use crate::sql::budget::Budget;
use crate::sql::connection::Connection;
use crate::sql::statement::row_bytes;
use crate::sql::{Args, Code, Error, Value, quoted};
use crate::vfs::{self, Triggers};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A row for each column of each foreign key that refers to the table `?1` and has an action.
const REFERENCES: &str = "SELECT s.name, k.id, k.on_delete, k.\"from\", \
    coalesce(k.\"to\", (SELECT name FROM pragma_table_info(?1, 'main') WHERE pk = k.seq + 1), ''), \
    coalesce((SELECT dflt_value FROM pragma_table_info(s.name, 'main') \
        WHERE name = k.\"from\" COLLATE NOCASE AND k.on_delete = 'SET DEFAULT'), 'NULL') \
    FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' AND k.\"table\" = ?1 COLLATE NOCASE AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT') \
    ORDER BY s.name, k.id, k.seq";

const VIOLATIONS: &str = "SELECT DISTINCT \"table\" FROM pragma_foreign_key_check LIMIT 5";

/// The parents that a push has deleted so far.
#[derive(Default)]
pub(super) struct Orphans {
    by_parent: BTreeMap<String, Vec<Reference>>,
    actions: Vec<Action>,
    bytes: u64,
}

/// A foreign key with an action, as parts of statements.
struct Reference {
    parent_columns: String,
    /// A condition on a row of the parent.
    has_children: String,
    action: Arc<str>,
}

/// A statement that acts on the children of one parent, if they are orphans.
pub(super) struct Action {
    sql: Arc<str>,
    parent_key: Vec<Value>,
}

impl Orphans {
    pub(super) fn forget_schema(&mut self) {
        self.by_parent.clear();
    }

    /// The actions that a change calls for. It must not have run yet.
    pub(super) fn before(&mut self, connection: &Connection, change: &Change) -> Result<Vec<Action>, Error> {
        let mut actions = Vec::new();
        if change.verb != Verb::Delete {
            return Ok(actions);
        }
        if !self.by_parent.contains_key(&change.table) {
            let rows = connection.push_query(REFERENCES, &[Value::Text(change.table.clone())])?;
            let keys = rows.chunk_by(|left, right| left[..2] == right[..2]);
            let references = keys.map(|columns| Reference::new(&change.table, columns));
            self.by_parent.insert(change.table.clone(), references.collect());
        }
        for reference in &self.by_parent[&change.table] {
            let parents = change.select(&reference.parent_columns);
            let keys =
                connection.push_query(&format!("{parents} AND {}", reference.has_children), &change.key)?;
            actions.extend(keys.into_iter().map(|parent_key| Action {
                sql: Arc::clone(&reference.action),
                parent_key,
            }));
        }
        Ok(actions)
    }

    /// Keeps the actions of a change that has run.
    pub(super) fn after(&mut self, actions: Vec<Action>) {
        self.bytes += actions
            .iter()
            .map(|action| row_bytes(&action.parent_key))
            .sum::<u64>();
        // LIMIT: the children of further parents fail the commit.
        if self.bytes <= KEPT_BYTES_MAX {
            self.actions.extend(actions);
        }
    }

    /// Runs the actions with whole triggers and foreign keys, because the client has run none of that.
    pub(super) fn resolve(&mut self, connection: &Connection, budget: &mut Budget) -> Result<(), Error> {
        if self.actions.is_empty() {
            return Ok(());
        }
        connection.leave_inline()?;
        vfs::set_triggers(&connection.inner, Triggers::Whole);
        for action in std::mem::take(&mut self.actions) {
            match connection.run_for_push(&action.sql, &Args::positional(action.parent_key), budget) {
                // The push has dropped or renamed a table since. The commit still checks the children.
                Err(error) if error.code() == Code::SqlParseError => {}
                result => result?,
            }
        }
        Ok(())
    }
}

impl Reference {
    /// `columns` are the rows of [`REFERENCES`] for one foreign key.
    fn new(parent: &str, columns: &[Vec<Value>]) -> Reference {
        let parent = quoted(parent);
        let child = quoted(text(&columns[0][0]));
        let mut parent_columns = Vec::new();
        let mut to_parent = Vec::new();
        let mut to_child = Vec::new();
        let mut to_key = Vec::new();
        let mut assignments = Vec::new();
        for column in columns {
            let from = quoted(text(&column[3]));
            let to = quoted(text(&column[4]));
            parent_columns.push(format!("{parent}.{to}"));
            to_parent.push(format!("orion_parent.{to} = {child}.{from}"));
            to_child.push(format!("{parent}.{to} = orion_child.{from}"));
            to_key.push(format!("{from} = ?"));
            assignments.push(format!("{from} = ({})", text(&column[5])));
        }
        let write = match text(&columns[0][2]) {
            "CASCADE" => format!("DELETE FROM main.{child}"),
            _ => format!("UPDATE main.{child} SET {}", assignments.join(", ")),
        };
        let action = format!(
            "{write} WHERE {} AND NOT EXISTS (SELECT 1 FROM main.{parent} AS orion_parent WHERE {})",
            to_key.join(" AND "),
            to_parent.join(" AND ")
        );
        Reference {
            parent_columns: parent_columns.join(", "),
            has_children: format!(
                "EXISTS (SELECT 1 FROM main.{child} AS orion_child WHERE {})",
                to_child.join(" AND ")
            ),
            action: action.into(),
        }
    }
}

/// Adds the tables and the remedy to the error of a commit that has violated a foreign key.
pub(super) fn explain(connection: &Connection, error: Error) -> Error {
    if let Err(retry) = connection.leave_inline() {
        return retry;
    }
    // The search may run out of time, and the remedy holds without the names too.
    let rows = connection.push_query(VIOLATIONS, &[]).unwrap_or_default();
    let names = Vec::from_iter(rows.iter().map(|row| text(&row[0]))).join(", ");
    let tables = if names.is_empty() { "a table" } else { &names };
    error.with(&format!(
        ": rows of {tables} have no parent. Pull, delete or repair these rows in the client, and push again"
    ))
}
