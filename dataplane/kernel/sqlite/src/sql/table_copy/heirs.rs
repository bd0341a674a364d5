//! Finds the [`Heir`]s of a table: the later tables that hold its rows, with a given column.
//!
//! A time to live passes to an heir. A wrong "yes" would delete rows and a wrong "no" only keeps them, so a copy
//! without a staging name must carry most of the table.

use super::likeness::{Compared, Likeness};
use super::staging;
use super::tables::{Columns, Table};
use orion_lexer::names::REBUILD_COPY;
use rusqlite::{Connection, Result};

/// A table that holds the rows of another. Its names are in lower case.
pub(in crate::sql) struct Heir {
    pub(in crate::sql) table: String,
    pub(in crate::sql) column: String,
    /// Whether its name says that it exists only for a rebuild.
    pub(in crate::sql) is_staging: bool,
}

struct Original<'a> {
    table: &'a Table,
    columns: Columns,
    column: String,
}

/// The heirs of the table `name` of the main schema, and of its `column`.
pub(in crate::sql) fn heirs(sqlite: &Connection, name: &str, column: &str) -> Result<Vec<Heir>> {
    let tables = Table::all(sqlite)?;
    let Some((table, later)) = Table::with_later(&tables, name) else {
        return Ok(Vec::new());
    };
    let original = Original {
        table,
        columns: table.columns(sqlite)?,
        column: column.to_ascii_lowercase(),
    };
    let in_main = later.iter().filter(|candidate| candidate.is_main());
    in_main
        .filter_map(|candidate| original.heir(sqlite, candidate).transpose())
        .collect()
}

impl Original<'_> {
    fn heir(&self, sqlite: &Connection, candidate: &Table) -> Result<Option<Heir>> {
        // The dialects' own rebuild needs no evidence. It may convert all values, and it keeps all names.
        let is_of_dialect = candidate.name == REBUILD_COPY || self.table.name == REBUILD_COPY;
        let is_staging = is_of_dialect || staging::is_name_for(&candidate.name, &self.table.name);
        let column = if is_of_dialect {
            Some(self.column.clone())
        } else {
            self.column_in(sqlite, candidate)?
        };
        Ok(column.map(|column| Heir {
            table: candidate.name.clone(),
            column,
            is_staging,
        }))
    }

    /// The name of the column in `candidate`, if that is a copy and has it.
    fn column_in(&self, sqlite: &Connection, candidate: &Table) -> Result<Option<String>> {
        // Some tools move the rows to a staging table and back.
        let has_staging_name = staging::is_name_for(&candidate.name, &self.table.name)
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
        if self.table.is_empty(sqlite)? {
            let is_copy = has_staging_name && shares_most && candidate.is_empty(sqlite)?;
            return Ok(same_name.filter(|_| is_copy));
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
                return Ok(same_name.clone().or_else(|| self.renamed_in(&likeness)));
            }
        }
        Ok(None)
    }

    /// The one new column that has the values of the column.
    fn renamed_in(&self, likeness: &Likeness) -> Option<String> {
        let mut carriers = likeness.carriers_of(&self.column);
        carriers.retain(|carrier| !self.columns.all.contains(carrier));
        match carriers[..] {
            [only] => Some(only.clone()),
            _ => None,
        }
    }
}
