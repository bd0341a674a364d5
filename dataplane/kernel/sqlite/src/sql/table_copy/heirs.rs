//! Finds the [`Heir`]s of a table: the later tables that hold its rows, with a given column.
//!
//! A time to live passes to an heir. A wrong "yes" would delete rows and a wrong "no" only keeps them, so a copy
//! without a staging name must carry most of the table.

use super::likeness::{Compared, Likeness};
use super::staging;
use super::successor::{Succession, Successor};
use super::tables::{Columns, Table};
use orion_lexer::names::REBUILD_COPY;
use rusqlite::{Connection, Result};

/// A table that holds the rows of another. Its names are in lower case.
pub(in crate::sql) struct Heir {
    /// Begins with `temp.` if the table is temporary.
    pub(in crate::sql) table: String,
    pub(in crate::sql) column: Successor,
    /// Whether its name says that it exists only for a rebuild, and it outlasts the connection.
    pub(in crate::sql) is_staging: bool,
}

struct Original<'a> {
    table: &'a Table,
    columns: Columns,
    column: String,
    /// The name that its rows had before, or else its own.
    home: String,
}

/// The heirs of the table `name`, and of its `column`. `home` is the name that its rows had before.
pub(in crate::sql) fn heirs(
    sqlite: &Connection,
    name: &str,
    column: &str,
    home: Option<&str>,
) -> Result<Vec<Heir>> {
    let tables = Table::all(sqlite)?;
    let is_named = |table: &Table| table.label().eq_ignore_ascii_case(name);
    let Some(position) = tables.iter().position(is_named) else {
        return Ok(Vec::new());
    };
    let table = &tables[position];
    let original = Original {
        table,
        columns: table.columns(sqlite)?,
        column: column.to_ascii_lowercase(),
        home: home.unwrap_or(name).to_ascii_lowercase(),
    };
    let mut candidates = Vec::from_iter(&tables[position + 1..]);
    if !table.is_main() {
        // Temporary tables come last, whenever they were created.
        candidates.extend(Table::with_later(&tables, &original.home).map(|(home, _)| home));
    }
    candidates
        .into_iter()
        .filter_map(|candidate| original.heir(sqlite, candidate).transpose())
        .collect()
}

impl Original<'_> {
    fn heir(&self, sqlite: &Connection, candidate: &Table) -> Result<Option<Heir>> {
        // The dialects' own rebuild needs no evidence. It may convert all values, and it keeps all names.
        let is_of_dialect = candidate.name == REBUILD_COPY || self.table.name == REBUILD_COPY;
        let is_staging = is_of_dialect || staging::is_name_for(&candidate.name, &self.table.name);
        let column = if is_of_dialect {
            Some(Successor::Certain(self.column.clone()))
        } else {
            self.column_in(sqlite, candidate)?
        };
        Ok(column.map(|column| Heir {
            table: candidate.label(),
            column,
            is_staging: is_staging && candidate.is_main(),
        }))
    }

    /// The successor of the column in `candidate`, if that is a copy and has it.
    fn column_in(&self, sqlite: &Connection, candidate: &Table) -> Result<Option<Successor>> {
        // Some tools move the rows to a staging table and back.
        let has_staging_name = staging::is_name_for(&candidate.name, &self.table.name)
            || staging::is_name_for(&candidate.name, &self.home)
            || staging::is_name_for(&self.table.name, &candidate.name);
        let columns = candidate.columns(sqlite)?;
        let shared = self
            .columns
            .all
            .iter()
            .filter(|column| columns.all.contains(column));
        let shared = Vec::from_iter(shared.cloned());
        let shares_most = 2 * shared.len() > self.columns.all.len().min(columns.all.len());
        let same_name = shared.contains(&self.column).then(|| self.column.clone());
        if !shares_most && !has_staging_name {
            return Ok(None);
        }
        let succession = Succession {
            column: &self.column,
            original: &self.columns.all,
            copy: &columns.all,
        };
        if self.table.is_empty(sqlite)? {
            let is_namesake = staging::is_namesake(&candidate.name, &self.table.name)
                || staging::is_namesake(&self.table.name, &candidate.name);
            let renames_nothing = columns.has_all(&self.columns.all) || self.columns.has_all(&columns.all);
            let is_named_as_copy = has_staging_name || (is_namesake && renames_nothing);
            let is_copy = is_named_as_copy && candidate.is_empty(sqlite)?;
            return Ok(match succession.by_names().filter(|_| is_copy) {
                Some(Successor::Certain(column)) if !shares_most => Some(Successor::Guessed(column)),
                successor => successor,
            });
        }
        let original = Compared {
            table: self.table,
            columns: &self.columns.all,
        };
        let copy = Compared {
            table: candidate,
            columns: &columns.all,
        };
        let primary_key = self.columns.primary_key.as_slice();
        // Without a primary key, rows are paired by all values that may have stayed, or else by their times.
        let keys = if !primary_key.is_empty() && columns.has_all(primary_key) {
            vec![primary_key]
        } else {
            vec![shared.as_slice(), same_name.as_slice()]
        };
        for key in keys.into_iter().filter(|key| !key.is_empty()) {
            let likeness = Likeness::of(sqlite, original, copy, key, primary_key)?;
            let is_copy = likeness.carries_most_telling_columns()
                || (has_staging_name && (likeness.carries_any() || likeness.has_only_keys()));
            if is_copy {
                return Ok(succession.by_values(&likeness));
            }
        }
        Ok(None)
    }
}
