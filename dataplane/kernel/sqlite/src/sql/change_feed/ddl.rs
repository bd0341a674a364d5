//! Finds out what a CREATE, ALTER or DROP did, by comparing the schema before and after it.
//!
//! A statement without an effect on the main schema, such as one for a TEMP table, thus causes no event.

use super::events::{Events, Table};
use crate::sql::dialect::tokens;
use orion_lexer::names::is_of_actions;
use rusqlite::Connection;
use std::collections::BTreeSet;

/// The table name and the definition of each object.
pub(super) struct Schema(BTreeSet<(String, String)>);

impl Schema {
    pub(super) fn read(sqlite: &Connection) -> rusqlite::Result<Schema> {
        let mut objects = sqlite.prepare(
            "SELECT tbl_name, sql FROM main.sqlite_schema WHERE sql NOT NULL AND substr(name, 1, 7) != 'sqlite_'",
        )?;
        let objects = objects.query_map([], |row| row.try_into())?;
        objects.collect::<Result<_, _>>().map(Schema)
    }

    /// Adds the events of the statement `sql`, which has run since this schema was read.
    pub(super) fn report_change(
        self,
        sqlite: &Connection,
        sql: &str,
        events: &mut Events<'_>,
    ) -> rusqlite::Result<()> {
        let after = Schema::read(sqlite)?;
        let changed = self.0.symmetric_difference(&after.0);
        let changed = Vec::from_iter(changed.filter(|(table, _)| !is_of_actions(table)));
        let tables = BTreeSet::from_iter(changed.iter().map(|(table, _)| table));
        let mut start = tokens::of_statement(sql).zip(["CREATE", "TABLE"]);
        match changed[..] {
            [] => Ok(()),
            // The hook does not see the rows of CREATE TABLE AS SELECT, and a reader that ran the query again
            // could get other rows.
            [(table, definition)] if start.all(|(token, word)| token.is(word)) => {
                events.push_ddl(&tables, definition)?;
                events.push_contents(sqlite, &Table::read(sqlite, table)?)
            }
            _ => {
                let all = tokens::all(sql);
                events.push_ddl(&tables, tokens::text(sql, all.filter(|token| !token.is(";"))))
            }
        }
    }
}
