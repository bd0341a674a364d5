//! [`Layout`]: the properties of a table's definition that its stored rows and indexes depend on.
//!
//! SQLite itself derives them. The table is created in a private in-memory database and inspected there. This
//! also validates a new definition before it reaches the real schema, where a mistake would make the whole
//! database unreadable.

use super::definition;
use crate::sql::error::refusal;
use crate::sql::table_info::{ColumnInfo, TableInfo};
use crate::sql::{functions, quoted};
use rusqlite::Connection;

/// The layout of a table, and of one of its columns.
pub(super) struct Layout {
    pub(super) column: ColumnInfo,
    pub(super) storage: Storage,
    primary_key: Vec<bool>,
    has_rowid: bool,
    has_autoincrement: bool,
    /// A description of the indexes that SQLite creates for keys. It numbers them by their order.
    key_indexes: Option<String>,
    generating_expression: Vec<String>,
}

/// What decides how the values of a column are stored and ordered.
#[derive(PartialEq, Eq)]
pub(super) struct Storage {
    /// The affinity. In a STRICT table it is the declared type, because ANY and BLOB share their affinity.
    value_type: String,
    collation: String,
}

const KEY_INDEXES: &str =
    "SELECT group_concat(format('%s %s %d %d', list.name, list.origin, key.cid, key.desc))
    FROM pragma_index_list(?1) AS list, pragma_index_xinfo(list.name) AS key WHERE key.key";

impl Layout {
    pub(super) fn of(create_table: &str, table: &str, column: &str) -> rusqlite::Result<Layout> {
        let scratch = Connection::open_in_memory()?;
        functions::install_additions(&scratch)?;
        scratch.execute(create_table, [])?;
        let table = TableInfo::of(&scratch, "main", table)?;
        let column = table.column(column)?.clone();
        let span = definition::of_column(create_table, column.position).unwrap_or_default();
        Ok(Layout {
            primary_key: table.columns.iter().map(|it| it.is_in_primary_key).collect(),
            has_rowid: table.has_rowid,
            has_autoincrement: scratch.table_exists(None::<&str>, "sqlite_sequence")?,
            key_indexes: scratch.query_row(KEY_INDEXES, [&table.name], |row| row.get(0))?,
            generating_expression: definition::generating_expression(&create_table[span]),
            storage: Storage::of(&scratch, &table, &column)?,
            column,
        })
    }

    /// Refuses a change that needs a new table.
    pub(super) fn check_change_to(&self, new: &Layout) -> rusqlite::Result<()> {
        let column = &self.column;
        // The table's b-tree is ordered by this key, and every index holds a copy of it.
        let converts_row_key = column.is_in_primary_key && !self.has_rowid && self.storage != new.storage;
        let changes_generated_values = column.generated.is_some()
            && (self.storage != new.storage || self.generating_expression != new.generating_expression);
        let fixed = if self.primary_key != new.primary_key
            || self.has_autoincrement != new.has_autoincrement
            || converts_row_key
        {
            "PRIMARY KEY"
        } else if self.key_indexes != new.key_indexes {
            if column.is_in_primary_key {
                "PRIMARY KEY"
            } else {
                "UNIQUE"
            }
        } else if column.generated != new.column.generated || changes_generated_values {
            "GENERATED"
        } else {
            return Ok(());
        };
        Err(refusal(format!(
            "{fixed} constraint cannot be altered: keep it in the new definition of {}, or rebuild the table",
            column.name
        )))
    }
}

impl Storage {
    /// An index inherits the column's collation, and a table made from a query inherits its affinity.
    fn of(scratch: &Connection, table: &TableInfo, column: &ColumnInfo) -> rusqlite::Result<Storage> {
        let (index, copy) = (format!("{} index", table.name), format!("{} copy", table.name));
        scratch.execute_batch(&format!(
            "CREATE INDEX {} ON {table} ({column}); CREATE TABLE {} AS SELECT {column} FROM {table}",
            quoted(&index),
            quoted(&copy),
            table = quoted(&table.name),
            column = quoted(&column.name),
        ))?;
        let query =
            "SELECT iif((SELECT strict FROM pragma_table_list(?1)), upper(?2), copy.type), upper(key.coll)
                     FROM pragma_table_info(?3) AS copy, pragma_index_xinfo(?4) AS key WHERE key.key";
        scratch.query_row(query, (&table.name, &column.declared_type, copy, index), |row| {
            Ok(Storage {
                value_type: row.get(0)?,
                collation: row.get(1)?,
            })
        })
    }
}
