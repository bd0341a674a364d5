//! [`TableInfo`]: what SQLite's pragmas report about an ordinary table.

use super::error::refusal;
use super::{change_feed, quoted};
use rusqlite::Connection;

/// An ordinary table. The connection's schema must be current when it is read.
#[derive(Debug)]
pub(super) struct TableInfo {
    pub(super) schema: String,
    pub(super) name: String,
    pub(super) columns: Vec<ColumnInfo>,
    pub(super) has_rowid: bool,
}

/// A column of a [`TableInfo`].
#[derive(Clone, Debug)]
pub(super) struct ColumnInfo {
    pub(super) position: usize,
    pub(super) name: String,
    pub(super) declared_type: String,
    pub(super) is_not_null: bool,
    /// The default, as SQL.
    pub(super) default: Option<String>,
    pub(super) is_in_primary_key: bool,
    pub(super) generated: Option<Generated>,
}

/// The kind of a generated column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Generated {
    Virtual,
    Stored,
}

impl TableInfo {
    /// Resolves a table's name as SQLite does, with TEMP tables first. Fails for a view, a virtual table, a
    /// shadow table, SQLite's own tables and the change feed's.
    pub(super) fn find(sqlite: &Connection, schema: Option<&str>, name: &str) -> rusqlite::Result<TableInfo> {
        let mut found: Option<(String, String, String)> = None;
        // The list has `main` before `temp`.
        sqlite.pragma(schema, "table_list", name, |row| {
            found = Some((row.get("schema")?, row.get("name")?, row.get("type")?));
            Ok(())
        })?;
        match found {
            Some((schema, name, kind))
                if kind == "table" && !name.starts_with("sqlite_") && name != change_feed::TABLE =>
            {
                TableInfo::of(sqlite, &schema, &name)
            }
            Some(_) => Err(refusal(format!("{name} is not an ordinary table"))),
            None => Err(refusal(format!("no such table: {name}"))),
        }
    }

    /// Reads a table that is known to exist.
    pub(super) fn of(sqlite: &Connection, schema: &str, name: &str) -> rusqlite::Result<TableInfo> {
        let mut table = TableInfo {
            schema: schema.to_owned(),
            name: name.to_owned(),
            columns: Vec::new(),
            has_rowid: true,
        };
        sqlite.pragma(Some(schema), "table_xinfo", name, |row| {
            table.columns.push(ColumnInfo {
                position: table.columns.len(),
                name: row.get("name")?,
                declared_type: row.get("type")?,
                is_not_null: row.get("notnull")?,
                default: row.get("dflt_value")?,
                is_in_primary_key: row.get("pk")?,
                generated: match row.get("hidden")? {
                    2 => Some(Generated::Virtual),
                    3 => Some(Generated::Stored),
                    _ => None,
                },
            });
            Ok(())
        })?;
        // This pragma accepts the name of a table only if the table has no rowid.
        sqlite.pragma(Some(schema), "index_info", name, |_| {
            table.has_rowid = false;
            Ok(())
        })?;
        Ok(table)
    }

    /// The table's name for use in SQL.
    pub(super) fn qualified_name(&self) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(&self.name))
    }

    pub(super) fn column(&self, name: &str) -> rusqlite::Result<&ColumnInfo> {
        let column = self.columns.iter().find(|it| it.name.eq_ignore_ascii_case(name));
        column.ok_or_else(|| refusal(format!("no such column: {name}")))
    }

    /// The one value that identifies a row, as SQL: the rowid, or else the primary key.
    pub(super) fn row_key(&self) -> rusqlite::Result<String> {
        let primary_key = Vec::from_iter(self.columns.iter().filter(|column| column.is_in_primary_key));
        let key = match (self.has_rowid, &primary_key[..]) {
            (true, _) => ["rowid", "_rowid_", "oid"]
                .into_iter()
                .find(|alias| self.column(alias).is_err())
                .map(str::to_owned),
            (false, [only]) => Some(quoted(&only.name)),
            (false, _) => None,
        };
        let name = &self.name;
        key.ok_or_else(|| {
            refusal(format!(
                "the table {name} needs a rowid, or a primary key of one column"
            ))
        })
    }
}
