//! libSQL's `ALTER TABLE t ALTER COLUMN c TO c <definition>`, which replaces the whole definition of a
//! column.
//!
//! Like libSQL, [`AlterColumn`] edits the table's statement in `sqlite_schema`, and refuses to change keys.
//! libSQL stops there, which can leave rows and indexes that contradict the schema. Such a database answers
//! queries wrongly, fails the integrity check, and cannot be restored from its dump. So more steps follow:
//!
//! | what changes | step |
//! |---|---|
//! | the default | Rows from before an `ADD COLUMN` only read the default, so the old one is stored. |
//! | the affinity or the collation | The indexes are rebuilt, and the values are converted. |
//! | NOT NULL or a CHECK | The statement fails if an existing row violates it. |
//! | the type of a vector column | Its vector indexes are created again. |
//!
//! A new foreign key is not checked against existing rows, as in libSQL. SQLite tolerates such rows.
//!
//! INVARIANT: a database that passes the integrity check also passes it afterwards. Tested by
//! `no_alter_column_damages_a_database`.
//! LIMIT: converting values fires no triggers, so a full-text index with this table as its external content
//! needs a `rebuild` if a value's text changes.

mod definition;
mod layout;

use super::dialect::tokens::{self, unquoted};
use super::error::refusal;
use super::table_info::{ColumnInfo, TableInfo};
use super::vector::VectorIndex;
use super::{Error, quoted};
use layout::Layout;
use libsql_sqlite3_parser::ast::{AlterTableBody, Stmt};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ffi};

/// A parsed `ALTER COLUMN … TO` statement.
#[derive(Debug)]
pub(super) struct AlterColumn {
    schema: Option<String>,
    table: String,
    column: String,
    /// The new definition as the client wrote it, beginning with the column's name.
    definition: String,
}

impl AlterColumn {
    pub(super) fn table(&self) -> &str {
        &self.table
    }

    /// Reads the first statement of `sql`, which must be an ALTER. `None` if it is one of SQLite's own forms.
    pub(super) fn parse(sql: &str) -> Result<Option<AlterColumn>, Error> {
        // Both keywords are reserved, and SQLite's own ALTER COLUMN has no TO.
        let after_table = tokens::of_statement(sql).skip(1).skip_while(|it| !it.is("ALTER"));
        let mut definition = after_table.skip_while(|token| !token.is("TO"));
        if definition.next().is_none() {
            return Ok(None);
        }
        let Stmt::AlterTable(table, AlterTableBody::AlterColumn { old, cd: new }) =
            tokens::parse(tokens::text(sql, tokens::of_statement(sql)))?
        else {
            return Ok(None);
        };
        let column = unquoted(&old.0).into_owned();
        if !unquoted(&new.col_name.0).eq_ignore_ascii_case(&column) {
            return Err(Error::syntax(
                "ALTER COLUMN cannot rename a column; use RENAME COLUMN",
            ));
        }
        Ok(Some(AlterColumn {
            schema: table.db_name.map(|name| unquoted(&name.0).into_owned()),
            table: unquoted(&table.name.0).into_owned(),
            column,
            definition: tokens::text(sql, definition).to_owned(),
        }))
    }

    /// Changes the column. The caller provides the transaction, and rolls back after an error.
    pub(super) fn apply(&self, sqlite: &Connection) -> rusqlite::Result<()> {
        let table = TableInfo::find(sqlite, self.schema.as_deref(), &self.table)?;
        let position = table.column(&self.column)?.position;
        let old_sql = stored_statement(sqlite, &table)?;
        let span = definition::of_column(&old_sql, position).ok_or_else(|| {
            refusal(format!(
                "cannot find the definition of the column {}",
                self.column
            ))
        })?;
        let new_sql = [&old_sql[..span.start], &self.definition, &old_sql[span.end..]].concat();
        let old = Layout::of(&old_sql, &table.name, &self.column)?;
        let new = Layout::of(&new_sql, &table.name, &self.column)?;
        old.check_change_to(&new)?;

        let mut vector_indexes = VectorIndex::all(sqlite, &table.schema)?;
        let has_new_type = old.column.declared_type != new.column.declared_type;
        vector_indexes.retain(|index| has_new_type && index.is_on(&table.name, &self.column));
        vector_indexes
            .iter()
            .try_for_each(|index| index.drop_from(sqlite))?;
        if old.column.default != new.column.default {
            rewrite_rows(sqlite, &table, &old.column)?;
        }
        store_statement(sqlite, &table, &new_sql)?;
        if old.storage != new.storage {
            // The indexes come first, because the rewrite looks up their entries under the new definition.
            sqlite.execute_batch(&format!("REINDEX {}", table.qualified_name()))?;
            rewrite_rows(sqlite, &table, &new.column)?;
        }
        if new.column.is_not_null && !old.column.is_not_null {
            // SQLite would reduce `IS NULL` to false, because the column is NOT NULL by now.
            let is_null = format!("typeof({}) = 'null'", quoted(&self.column));
            self.refuse_rows(sqlite, &table, &is_null, Constraint::NotNull)?;
        }
        for check in definition::checks(&self.definition) {
            self.refuse_rows(sqlite, &table, &format!("NOT {check}"), Constraint::Check)?;
        }
        vector_indexes.iter().try_for_each(|index| index.create(sqlite))
    }

    /// Fails if a row meets the condition `violation`.
    fn refuse_rows(
        &self,
        sqlite: &Connection,
        table: &TableInfo,
        violation: &str,
        constraint: Constraint,
    ) -> rusqlite::Result<()> {
        let violations = format!("SELECT 1 FROM {} WHERE {violation}", table.qualified_name());
        if !sqlite.prepare(&violations)?.exists([])? {
            return Ok(());
        }
        let (code, name) = match constraint {
            Constraint::NotNull => (ffi::SQLITE_CONSTRAINT_NOTNULL, "NOT NULL"),
            Constraint::Check => (ffi::SQLITE_CONSTRAINT_CHECK, "CHECK"),
        };
        let message = format!(
            "{name} constraint failed: {}.{}; update the existing rows before altering the column",
            table.name, self.column
        );
        Err(rusqlite::Error::SqliteFailure(
            ffi::Error::new(code),
            Some(message),
        ))
    }
}

#[derive(Clone, Copy)]
enum Constraint {
    NotNull,
    Check,
}

fn stored_statement(sqlite: &Connection, table: &TableInfo) -> rusqlite::Result<String> {
    let schema = quoted(&table.schema);
    let query = format!("SELECT sql FROM {schema}.sqlite_schema WHERE type = 'table' AND name = ?1");
    sqlite.query_row(&query, [&table.name], |row| row.get(0))
}

/// Replaces the table's statement, by the procedure in <https://sqlite.org/lang_altertable.html#otheralter>.
///
/// INVARIANT: a rollback also discards the new schema from this connection's cache. Setting `schema_version`
/// arranges that, and `PRAGMA writable_schema=RESET` would cancel it. Tested by
/// `a_rolled_back_alter_column_leaves_no_cached_schema`.
fn store_statement(sqlite: &Connection, table: &TableInfo, sql: &str) -> rusqlite::Result<()> {
    let schema = quoted(&table.schema);
    let settings = [
        (DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false),
        (DbConfig::SQLITE_DBCONFIG_WRITABLE_SCHEMA, true),
    ];
    with_settings(sqlite, settings, || {
        let update = format!("UPDATE {schema}.sqlite_schema SET sql = ?1 WHERE type = 'table' AND name = ?2");
        // `execute` would fail on the row that `PRAGMA count_changes` adds.
        sqlite.prepare(&update)?.query((sql, &table.name))?.next()?;
        let version: i32 =
            sqlite.pragma_query_value(Some(&table.schema), "schema_version", |it| it.get(0))?;
        sqlite.pragma_update(Some(&table.schema), "schema_version", version.wrapping_add(1))
    })?;
    // Load the new schema while an error in it can still be undone.
    sqlite.execute_batch(&format!("SELECT 1 FROM {schema}.sqlite_schema LIMIT 1"))
}

/// Writes each row again under the current definition, without triggers and foreign key actions. SQLite
/// leaves a page of the table untouched if its rows stay the same.
fn rewrite_rows(sqlite: &Connection, table: &TableInfo, column: &ColumnInfo) -> rusqlite::Result<()> {
    if has_temporary_trigger(sqlite, table)? {
        let name = &table.name;
        return Err(refusal(format!(
            "drop the TEMP triggers on {name} before altering this column"
        )));
    }
    let settings = [
        (DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false),
        (DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false),
    ];
    let (table, column) = (table.qualified_name(), quoted(&column.name));
    // OR ABORT overrides an ON CONFLICT clause of the table, which could delete or skip rows.
    let update = format!("UPDATE OR ABORT {table} SET {column} = {column}");
    with_settings(sqlite, settings, || sqlite.execute_batch(&update))
}

/// SQLite cannot turn TEMP triggers off.
fn has_temporary_trigger(sqlite: &Connection, table: &TableInfo) -> rusqlite::Result<bool> {
    let triggers = "SELECT 1 FROM temp.sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE";
    Ok(super::schema::has_temporary(sqlite)? && sqlite.prepare(triggers)?.exists([&table.name])?)
}

/// Runs `work` with other settings of the connection, and restores them whether or not it succeeds.
fn with_settings(
    sqlite: &Connection,
    settings: [(DbConfig, bool); 2],
    work: impl FnOnce() -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    let mut previous = settings;
    for (setting, value) in &mut previous {
        *value = sqlite.db_config(*setting)?;
    }
    let set = |settings: [(DbConfig, bool); 2]| {
        let set_one = |(setting, value)| sqlite.set_db_config(setting, value).map(drop);
        settings.into_iter().try_for_each(set_one)
    };
    let result = set(settings).and_then(|()| work());
    set(previous).and(result)
}
