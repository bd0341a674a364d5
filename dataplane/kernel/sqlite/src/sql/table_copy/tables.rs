//! A [`Table`] with its foreign keys. SQLite ignores ASCII case in names, so all names here are in lower case.

use orion_lexer::names::{self, quoted};
use rusqlite::{Connection, Result, Row};
use std::collections::{BTreeMap, HashMap};

/// An ordinary table of the application.
pub(super) struct Table {
    pub(super) schema: String,
    pub(super) name: String,
    pub(super) foreign_keys: Vec<ForeignKey>,
}

#[derive(Default)]
pub(super) struct ForeignKey {
    pub(super) parent: String,
    pub(super) from: Vec<String>,
    /// Empty if it refers to the parent's primary key.
    pub(super) to: Vec<String>,
}

#[derive(Default)]
pub(super) struct Columns {
    pub(super) all: Vec<String>,
    /// In the order of the key.
    pub(super) primary_key: Vec<String>,
}

impl Columns {
    pub(super) fn has_all(&self, wanted: &[String]) -> bool {
        wanted.iter().all(|column| self.all.contains(column))
    }

    pub(super) fn has_most(&self, wanted: &[String]) -> bool {
        2 * wanted.iter().filter(|column| self.all.contains(column)).count() > wanted.len()
    }
}

impl Table {
    /// The tables in the order of their creation, and then the temporary ones. Virtual tables and their shadow
    /// tables are left out: those of a full-text index have the values of its content.
    pub(super) fn all(sqlite: &Connection) -> Result<Vec<Table>> {
        let mut tables = Vec::new();
        sqlite.pragma_query(None, "table_list", |row| {
            let name = name_in(row, "name")?;
            if name_in(row, "type")? == "table" && !names::is_internal(&name) && !names::is_of_keys(&name) {
                tables.push(Table {
                    schema: name_in(row, "schema")?,
                    name,
                    foreign_keys: Vec::new(),
                });
            }
            Ok(())
        })?;
        for table in &mut tables {
            table.foreign_keys = table.read_foreign_keys(sqlite)?;
        }
        let mut ranks = sqlite.prepare("SELECT name, rowid FROM main.sqlite_schema WHERE type = 'table'")?;
        let ranks = ranks.query_map([], |row| Ok((name_in(row, "name")?, row.get(1)?)))?;
        let ranks = ranks.collect::<Result<HashMap<String, i64>>>()?;
        tables.sort_by_key(|table| (!table.is_main(), ranks.get(&table.name).copied()));
        Ok(tables)
    }

    /// The table of the main schema with this name, and the tables that were created after it.
    pub(super) fn with_later<'a>(tables: &'a [Table], name: &str) -> Option<(&'a Table, &'a [Table])> {
        let is_named = |table: &Table| table.is_main() && table.name.eq_ignore_ascii_case(name);
        tables[tables.iter().position(is_named)?..].split_first()
    }

    pub(super) fn is_main(&self) -> bool {
        self.schema == "main"
    }

    pub(super) fn is(&self, other: &Table) -> bool {
        std::ptr::eq(self, other)
    }

    /// Its name, after `temp.` if it is temporary.
    pub(super) fn label(&self) -> String {
        if self.is_main() {
            self.name.clone()
        } else {
            format!("{}.{}", self.schema, self.name)
        }
    }

    pub(super) fn path(&self) -> String {
        format!("{}.{}", self.schema, quoted(&self.name))
    }

    /// Its foreign keys to the table `parent` of the main schema, which need not exist.
    pub(super) fn keys_to<'a>(&'a self, parent: &'a str) -> impl Iterator<Item = &'a ForeignKey> {
        let keys = self.foreign_keys.iter();
        keys.filter(move |key| self.is_main() && key.parent.eq_ignore_ascii_case(parent))
    }

    pub(super) fn columns(&self, sqlite: &Connection) -> Result<Columns> {
        let mut all = Vec::new();
        let mut primary_key = BTreeMap::new();
        sqlite.pragma(Some(&*self.schema), "table_xinfo", &self.name, |row| {
            let name = name_in(row, "name")?;
            if let place @ 1.. = row.get::<_, i64>("pk")? {
                primary_key.insert(place, name.clone());
            }
            all.push(name);
            Ok(())
        })?;
        let primary_key = primary_key.into_values().collect();
        Ok(Columns { all, primary_key })
    }

    pub(super) fn is_empty(&self, sqlite: &Connection) -> Result<bool> {
        has_rows(sqlite, &format!("SELECT 1 FROM {}", self.path())).map(|has| !has)
    }

    pub(super) fn has_as_many_rows(&self, sqlite: &Connection, other: &Table) -> Result<bool> {
        let count = |table: &Table| format!("(SELECT count(*) FROM {})", table.path());
        has_rows(
            sqlite,
            &format!("SELECT 1 WHERE {} = {}", count(self), count(other)),
        )
    }

    fn read_foreign_keys(&self, sqlite: &Connection) -> Result<Vec<ForeignKey>> {
        let mut keys = BTreeMap::<i64, ForeignKey>::new();
        sqlite.pragma(Some(&*self.schema), "foreign_key_list", &self.name, |row| {
            let key = keys.entry(row.get("id")?).or_default();
            key.parent = name_in(row, "table")?;
            key.from.push(name_in(row, "from")?);
            key.to
                .extend(Some(name_in(row, "to")?).filter(|to| !to.is_empty()));
            Ok(())
        })?;
        Ok(keys.into_values().collect())
    }
}

/// Empty for NULL.
fn name_in(row: &Row<'_>, column: &str) -> Result<String> {
    let bytes = row.get_ref(column)?.as_bytes().unwrap_or_default();
    Ok(String::from_utf8_lossy(bytes).to_ascii_lowercase())
}

/// The columns of the table that a query calls `alias`, separated by commas.
pub(super) fn list(alias: &str, columns: &[String]) -> String {
    Vec::from_iter(columns.iter().map(|column| format!("{alias}.{}", quoted(column)))).join(", ")
}

pub(super) fn has_rows(sqlite: &Connection, query: &str) -> Result<bool> {
    sqlite.prepare(query)?.exists([])
}
