//! A [`ShadowIndex`]: a spatial index or an approximate vector index, whose data is in tables of its own.
//!
//! Its definition is a [`KeyedIndex`]. Its tables are ordinary pages, so it commits, replicates and branches with
//! its rows. `upkeep` changes them at the end of each statement. Triggers would miss the rows that a REPLACE deletes.
//! A dump leaves the tables out, and an import builds them again.
//!
//! INVARIANT: between statements, an index has exactly the values of its table. Tested by
//! `shadow_indexes_equal_their_table`.

mod upkeep;

pub(super) use upkeep::Known;

use super::error::refusal;
use super::keyed_index::KeyedIndex;
use super::quoted;
use super::spatial::{self, Boxes};
use super::table_info::TableInfo;
use super::vector::{Lists, Space, VectorIndex};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Params, Result, Statement, ffi};

/// How the names of the tables start. The name of the index and a suffix follow.
pub(super) const PREFIX: &str = "_orion_index_";

/// An index of the main schema that has tables of its own.
#[derive(Clone, Debug)]
pub(super) struct ShadowIndex {
    pub(super) definition: KeyedIndex,
    /// The type in the definition of its column.
    pub(super) declared_type: String,
    kind: Kind,
    /// A name of the table's rowid.
    key: String,
    /// The position of the column, if its value alone decides the entry of a row.
    position: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Boxes,
    Lists(Space),
}

/// The tables of an index while a statement changes them.
pub(super) trait Store {
    /// Adds the entry for a row that has none. Some values, such as NULL, need no entry.
    fn insert(&mut self, rowid: i64, value: ValueRef<'_>) -> Result<()>;

    /// Removes the entry of a row, if it has one.
    fn remove(&mut self, rowid: i64) -> Result<()>;

    /// Writes what is still in memory.
    fn finish(&mut self) -> Result<()> {
        Ok(())
    }
}

impl ShadowIndex {
    /// The indexes of the main schema.
    pub(super) fn all(sqlite: &Connection) -> Result<Vec<ShadowIndex>> {
        let mut all = Vec::new();
        for definition in spatial::KEY.indexes(sqlite, "main")? {
            all.push(ShadowIndex::of_shapes(sqlite, definition)?);
        }
        for index in VectorIndex::all(sqlite, "main")? {
            all.extend(ShadowIndex::of_vectors(sqlite, &index)?);
        }
        Ok(all)
    }

    pub(super) fn of_shapes(sqlite: &Connection, definition: KeyedIndex) -> Result<ShadowIndex> {
        ShadowIndex::new(sqlite, definition, Kind::Boxes)
    }

    /// `None` for an exact index.
    pub(super) fn of_vectors(sqlite: &Connection, index: &VectorIndex) -> Result<Option<ShadowIndex>> {
        let of_space = |space| ShadowIndex::new(sqlite, index.definition.clone(), Kind::Lists(space));
        index.space().map(of_space).transpose()
    }

    fn new(sqlite: &Connection, definition: KeyedIndex, kind: Kind) -> Result<ShadowIndex> {
        let table = TableInfo::of(sqlite, "main", &definition.table)?;
        check_table(&table)?;
        let column = table.column(&definition.column)?;
        Ok(ShadowIndex {
            key: table.row_key()?,
            declared_type: column.declared_type.clone(),
            position: (column.generated.is_none() && definition.condition.is_none())
                .then_some(column.position),
            definition,
            kind,
        })
    }

    /// The name of one of its tables, for use in SQL.
    pub(super) fn table(&self, suffix: &str) -> String {
        format!(
            "main.{}",
            quoted(&format!("{PREFIX}{}_{suffix}", self.definition.name))
        )
    }

    pub(super) fn has_table(&self, sqlite: &Connection, suffix: &str) -> Result<bool> {
        sqlite.table_exists(
            Some("main"),
            &format!("{PREFIX}{}_{suffix}", self.definition.name),
        )
    }

    fn query(&self, columns: &str) -> String {
        let condition = self.definition.condition.as_deref().unwrap_or("1");
        format!(
            "SELECT {columns} FROM main.{} WHERE ({condition})",
            quoted(&self.definition.table)
        )
    }

    /// A query for the value of the row whose rowid is its parameter, if the index covers that row.
    pub(super) fn value_query(&self) -> String {
        format!(
            "{} AND {} = ?",
            self.query(&quoted(&self.definition.column)),
            self.key
        )
    }

    /// Whether the tables of one index serve the other. A table or a column may have been renamed.
    fn is_like(&self, other: &ShadowIndex) -> bool {
        self.definition.name == other.definition.name && self.kind == other.kind
    }

    /// Creates its tables anew in the format of this level, and fills them.
    pub(super) fn build(&self, sqlite: &Connection, format_level: u32) -> Result<()> {
        self.drop_tables(sqlite)?;
        match self.kind {
            Kind::Boxes => Boxes::create_tables(sqlite, self)?,
            Kind::Lists(space) => Lists::create_tables(sqlite, self, space, format_level)?,
        }
        let count = sqlite.query_row(&self.query("count(*)"), [], |row| row.get(0))?;
        let mut store = self.open(sqlite, count)?;
        let mut values =
            sqlite.prepare(&self.query(&format!("{}, {}", self.key, quoted(&self.definition.column))))?;
        let mut rows = values.raw_query();
        while let Some(row) = rows.next()? {
            store.insert(row.get(0)?, row.get_ref(1)?)?;
        }
        store.finish()
    }

    /// Gives these rows the entries for their present values.
    fn update(&self, sqlite: &Connection, rowids: impl Iterator<Item = i64>) -> Result<()> {
        let mut store = self.open(sqlite, 0)?;
        let mut value = sqlite.prepare(&self.value_query())?;
        for rowid in rowids {
            store.remove(rowid)?;
            if let Some(row) = value.query([rowid])?.next()? {
                store.insert(rowid, row.get_ref(0)?)?;
            }
        }
        store.finish()
    }

    fn open<'c>(&self, sqlite: &'c Connection, expected: i64) -> Result<Box<dyn Store + 'c>> {
        Ok(match self.kind {
            Kind::Boxes => Box::new(Boxes::open(sqlite, self)?),
            Kind::Lists(space) => Box::new(Lists::open(sqlite, self, space, expected)?),
        })
    }

    fn drop_tables(&self, sqlite: &Connection) -> Result<()> {
        let mut suffixes = Boxes::TABLES.into_iter().chain(Lists::TABLES);
        suffixes.try_for_each(|suffix| {
            sqlite.execute_batch(&format!("DROP TABLE IF EXISTS {}", self.table(suffix)))
        })
    }
}

/// Fails for a table that cannot have a shadow index.
pub(super) fn check_table(table: &TableInfo) -> Result<()> {
    match table.has_rowid && table.schema == "main" {
        true => Ok(()),
        false => Err(refusal(format!(
            "a spatial or approximate index is not possible on {}, which is TEMP or WITHOUT ROWID",
            table.name
        ))),
    }
}

/// Runs a write. `execute` would fail on the row that `PRAGMA count_changes` adds.
pub(super) fn run(statement: &mut Statement<'_>, parameters: impl Params) -> Result<()> {
    let mut rows = statement.query(parameters)?;
    while rows.next()?.is_some() {}
    Ok(())
}

pub(super) fn damaged() -> rusqlite::Error {
    let message = "a spatial or approximate index is damaged; drop it and create it again";
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_ERROR), Some(message.to_owned()))
}
