//! A [`Place`] is a table at one moment. Two of them show what a statement did to it, without parsing that.

use rusqlite::types::ToSql;
use rusqlite::{Connection, OptionalExtension, Result};

/// Begins the name of a temporary table, which a definition can only wait on.
const TEMPORARY: &str = "temp.";

/// A table, and the names of its columns.
pub(super) struct Place {
    schema: &'static str,
    /// Its rowid in `sqlite_schema`, which no ALTER TABLE changes.
    entry: i64,
    pub(super) table: String,
    columns: Vec<String>,
}

impl Place {
    pub(super) fn named(sqlite: &Connection, table: &str) -> Result<Option<Place>> {
        let by_name = "name = ? COLLATE NOCASE";
        let in_main = Place::find(sqlite, "main", by_name, &table)?;
        match table.strip_prefix(TEMPORARY) {
            Some(name) if in_main.is_none() => Place::find(sqlite, "temp", by_name, &name),
            _ => Ok(in_main),
        }
    }

    /// The same table after one statement, or `None` if that has dropped it.
    pub(super) fn reread(&self, sqlite: &Connection) -> Result<Option<Place>> {
        Place::find(sqlite, self.schema, "rowid = ?", &self.entry)
    }

    fn find(
        sqlite: &Connection,
        schema: &'static str,
        condition: &str,
        argument: &dyn ToSql,
    ) -> Result<Option<Place>> {
        let query =
            format!("SELECT rowid, name FROM {schema}.sqlite_schema WHERE type = 'table' AND {condition}");
        let found = sqlite.query_row(&query, [argument], |row| <(i64, String)>::try_from(row));
        let Some((entry, table)) = found.optional()? else {
            return Ok(None);
        };
        let mut columns = Vec::new();
        sqlite.pragma(Some(schema), "table_xinfo", &table, |row| {
            columns.push(row.get("name")?);
            Ok(())
        })?;
        let mut place = Place {
            schema,
            entry,
            table,
            columns,
        };
        if place.is_temporary() {
            place.table.insert_str(0, TEMPORARY);
        }
        Ok(Some(place))
    }

    pub(super) fn is_temporary(&self) -> bool {
        self.schema == "temp"
    }

    pub(super) fn has(&self, column: &str) -> bool {
        let is_rowid = ["rowid", "_rowid_", "oid"]
            .iter()
            .any(|alias| alias.eq_ignore_ascii_case(column));
        is_rowid || self.position(column).is_some()
    }

    /// The name of a column as the table's definition has it.
    pub(super) fn spelling_of<'a>(&'a self, column: &'a str) -> &'a str {
        self.position(column)
            .map_or(column, |position| &self.columns[position])
    }

    /// The name that a column has `after` one statement, or `None` if that has dropped it.
    pub(super) fn name_in<'a>(&self, after: &'a Place, column: &'a str) -> Option<&'a str> {
        match self.position(column) {
            Some(position) if after.position(column).is_none() => {
                (after.columns.len() == self.columns.len()).then(|| after.columns[position].as_str())
            }
            _ => Some(column),
        }
    }

    fn position(&self, column: &str) -> Option<usize> {
        self.columns
            .iter()
            .position(|name| name.eq_ignore_ascii_case(column))
    }
}
