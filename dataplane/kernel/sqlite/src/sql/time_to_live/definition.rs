//! A [`Definition`] is the row of a time to live in `_orion_actions`.
//!
//! | column | content |
//! |---|---|
//! | `kind` | `ttl`, or `ttl_heir` while it waits. `orion-actions` neither shows nor runs the latter |
//! | `name` | the table, after `temp.` if it waits on a temporary one |
//! | `definition` | JSON, whose field `column` names the column |
//! | `position` | its *home*: the name of its table before the last rename, or before the drop if it waits |
//! | `due_ms` | when it stops waiting |
//!
//! The other columns belong to `orion-actions`. They pass on unchanged, so a paused definition stays paused.
//! One that passes to a guessed column is paused, and gets an error that says why.

use super::place::Place;
use crate::sql::schema;
use crate::sql::shadow_index::run;
use crate::sql::table_copy::Successor;
use rusqlite::{Connection, Params, Result};

const ACTING: &str = "ttl";
const WAITING: &str = "ttl_heir";

const GUESSED: &str =
    "a rebuild of the table left it unclear which column has the times; check the column, and resume";

/// Copies the row `?1`, `?2` as `?3`, `?4` with the column `?5`, the home `?6` and the end `?7`. An error `?8`
/// pauses the copy. A table that has such a row keeps it.
const COPY: &str = "INSERT INTO main._orion_actions \
    (kind, name, definition, position, due_ms, database_id, state, error, salt) \
    SELECT ?3, ?4, json_set(definition, '$.column', ?5), ?6, ?7, database_id, \
    iif(?8 IS NULL, state, 'paused'), coalesce(?8, error), salt FROM main._orion_actions \
    WHERE kind = ?1 AND name = ?2 \
    AND NOT EXISTS (SELECT 1 FROM main._orion_actions WHERE kind = ?3 AND name = ?4 COLLATE NOCASE)";

pub(super) struct Definition {
    kind: String,
    pub(super) table: String,
    pub(super) column: String,
    pub(super) home: Option<String>,
    pub(super) until_ms: Option<i64>,
}

impl Definition {
    /// Those that act come first.
    pub(super) fn all(sqlite: &Connection) -> Result<Vec<Definition>> {
        let query = "SELECT kind, name, definition ->> 'column', position, due_ms FROM main._orion_actions \
            WHERE kind IN (?, ?) AND CASE WHEN json_valid(definition) THEN json_type(definition, '$.column') END = 'text' \
            ORDER BY kind";
        let mut query = match sqlite.prepare(query) {
            // The database has no actions.
            Err(error) if schema::may_cause(&error) => return Ok(Vec::new()),
            query => query?,
        };
        let definitions = query.query_map([ACTING, WAITING], |row| {
            Ok(Definition {
                kind: row.get(0)?,
                table: row.get(1)?,
                column: row.get(2)?,
                home: row.get(3)?,
                until_ms: row.get(4)?,
            })
        });
        match definitions?.collect() {
            // The table was dropped after this connection had read the schema.
            Err(error) if schema::may_cause(&error) => Ok(Vec::new()),
            definitions => definitions,
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.kind == WAITING
    }

    pub(super) fn is_home(&self, table: &str) -> bool {
        self.home
            .as_ref()
            .is_some_and(|home| home.eq_ignore_ascii_case(table))
    }

    pub(super) fn end(&self, sqlite: &Connection) -> Result<()> {
        let delete = "DELETE FROM main._orion_actions WHERE kind = ? AND name = ?";
        write(sqlite, delete, (&self.kind, &self.table))
    }

    pub(super) fn forget_home(&self, sqlite: &Connection) -> Result<()> {
        let update = "UPDATE main._orion_actions SET position = NULL WHERE kind = ? AND name = ?";
        write(sqlite, update, (&self.kind, &self.table))
    }

    pub(super) fn rename(&self, sqlite: &Connection, table: &str, column: &str) -> Result<()> {
        let leaves_home = !self.is_waiting() && !table.eq_ignore_ascii_case(&self.table);
        let home = if leaves_home {
            Some(&self.table)
        } else {
            self.home.as_ref()
        };
        let update = "UPDATE main._orion_actions SET name = ?3, definition = json_set(definition, '$.column', ?4), \
            position = ?5 WHERE kind = ?1 AND name = ?2";
        write(sqlite, update, (&self.kind, &self.table, table, column, home))
    }

    /// Gives an heir of its table a definition that waits.
    pub(super) fn wait_on(
        &self,
        sqlite: &Connection,
        heir: &str,
        column: &Successor,
        until_ms: Option<i64>,
    ) -> Result<()> {
        let home = &self.table;
        let error = error_for(column);
        let is_same = column.name().eq_ignore_ascii_case(&self.column);
        let column = if is_same {
            self.column.as_str()
        } else {
            column.name()
        };
        write(
            sqlite,
            COPY,
            (
                &self.kind,
                &self.table,
                WAITING,
                heir,
                column,
                home,
                until_ms,
                error,
            ),
        )
    }

    /// Makes it act on the table that has its home's name. No other heir waits for that name any longer.
    pub(super) fn resume_on(&self, sqlite: &Connection, home: &Place, column: &Successor) -> Result<()> {
        let table = &home.table;
        let error = error_for(column);
        let column = home.spelling_of(column.name());
        let nothing = None::<i64>;
        write(
            sqlite,
            COPY,
            (
                &self.kind,
                &self.table,
                ACTING,
                table,
                column,
                nothing,
                nothing,
                error,
            ),
        )?;
        self.end(sqlite)?;
        let others = "DELETE FROM main._orion_actions WHERE kind = ? AND position = ? COLLATE NOCASE";
        write(sqlite, others, (WAITING, table))
    }
}

fn error_for(column: &Successor) -> Option<&'static str> {
    matches!(column, Successor::Guessed(_)).then_some(GUESSED)
}

fn write(sqlite: &Connection, sql: &str, parameters: impl Params) -> Result<()> {
    run(&mut sqlite.prepare(sql)?, parameters)
}
