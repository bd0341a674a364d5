//! Keeps definitions in `cql__tables`, and the rows of each table in an ordinary table. This is a stored
//! format.
//!
//! That table has a column for each of CQL's, and four more. `_key` is the row's [key](crate::row), and
//! `_expires` the second in which its first cell expires. The marker and each cell were written at `_written`
//! and never expire, unless the JSON in `_cells` lists the lives of their column. The marker's name there is
//! empty.

use crate::error::invalid;
use crate::row::{Life, Row};
use crate::table::Table;
use orion_api::Value as Cell;
use orion_graph::store::text;
use orion_graph::{Context, Kind, Result};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

pub(crate) const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS cql__tables (name TEXT PRIMARY KEY, definition TEXT NOT NULL) WITHOUT ROWID",
];

/// How many rows with expired cells each write with a time to live cleans.
const SWEPT_ROWS: usize = 2;

/// A part of a table to read.
pub(crate) struct Scan<'a> {
    pub keys: Range<Vec<u8>>,
    pub is_reversed: bool,
    /// A column with an index in SQLite, and the value that it must have.
    pub equal: Option<(usize, &'a [u8])>,
    pub count: usize,
}

/// Has the rows of a table. It gives rows without their expired cells, so some may no longer exist.
pub(crate) trait Source {
    fn scan(&mut self, scan: &Scan<'_>) -> Result<Vec<Row>>;

    /// Counts the work for a row, and so many bytes of a result.
    fn charge(&mut self, _bytes: usize) -> Result<()> {
        Ok(())
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Row>> {
        Ok(self
            .scan(&Scan {
                keys: key.to_vec()..[key, &[0]].concat(),
                is_reversed: false,
                equal: None,
                count: 1,
            })?
            .pop())
    }
}

/// The rows of a system table, in the order of their keys.
impl Source for Vec<Row> {
    fn scan(&mut self, scan: &Scan<'_>) -> Result<Vec<Row>> {
        let [start, end] =
            [&scan.keys.start, &scan.keys.end].map(|key| self.partition_point(|row| row.key < *key));
        let rows = self[start..end.max(start)].iter().cloned();
        Ok(if scan.is_reversed {
            rows.rev().take(scan.count).collect()
        } else {
            rows.take(scan.count).collect()
        })
    }
}

/// SQLite would take a missing column in double quotes for a text.
pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A definition, and the parts of the statements for its rows.
pub(crate) struct Layout {
    pub table: Table,
    pub name: String,
    select: String,
    replace: String,
}

impl Layout {
    pub fn new(table: Table) -> Layout {
        let name = identifier(&format!("cql_{}", table.name));
        let own = Vec::from_iter(table.columns.iter().map(|column| identifier(&column.name))).join(", ");
        let columns = format!("_key, _written, _cells, {own}");
        let updates = ["_expires", "_written", "_cells"]
            .map(String::from)
            .into_iter()
            .chain(
                table.columns[table.keys()..]
                    .iter()
                    .map(|column| identifier(&column.name)),
            );
        let updates = Vec::from_iter(updates.map(|name| format!("{name} = excluded.{name}"))).join(", ");
        let replace = format!(
            "INSERT INTO {name} ({columns}, _expires) VALUES (?, ?, ?, ?{}) ON CONFLICT (_key) DO UPDATE SET {updates}",
            ", ?".repeat(table.columns.len())
        );
        Layout {
            select: format!("SELECT {columns} FROM {name}"),
            replace,
            name,
            table,
        }
    }

    /// Equal definitions share their layout, whatever their databases.
    fn of(definition: &str) -> Result<Arc<Layout>> {
        static ALL: LazyLock<quick_cache::sync::Cache<String, Arc<Layout>>> =
            LazyLock::new(|| quick_cache::sync::Cache::new(256));
        if let Some(layout) = ALL.get(definition) {
            return Ok(layout);
        }
        let table = serde_json::from_str::<Table>(definition)
            .ok()
            .filter(|table| table.is_valid());
        let layout = Arc::new(Layout::new(table.ok_or_else(|| {
            Kind::Malformed.error("this release cannot read a row of cql__tables")
        })?));
        if definition.len() < 32 << 10 {
            ALL.insert(definition.to_owned(), Arc::clone(&layout));
        }
        Ok(layout)
    }

    pub fn find(context: &mut Context<'_>, name: &str) -> Result<Option<Arc<Layout>>> {
        let sql = "SELECT definition FROM cql__tables WHERE name = ?";
        context
            .select(sql, &[Cell::Text(name.to_owned())], |row| {
                Layout::of(text(&row[0]))
            })?
            .pop()
            .transpose()
    }

    pub fn named(context: &mut Context<'_>, name: &str) -> Result<Arc<Layout>> {
        Layout::find(context, name)?.map_or_else(|| invalid(format!("table {name} does not exist")), Ok)
    }

    pub fn all(context: &mut Context<'_>) -> Result<Vec<Arc<Layout>>> {
        context
            .select("SELECT definition FROM cql__tables ORDER BY name", &[], |row| {
                Layout::of(text(&row[0]))
            })?
            .into_iter()
            .collect()
    }

    fn read(&self, cells: &[Cell], now: i64) -> Result<Row> {
        let malformed = |column: &str| {
            Kind::Malformed.error(format!(
                "SQL has put an invalid value into the column {column} of {}",
                self.name
            ))
        };
        let (Cell::Blob(key), written) = (&cells[0], Life(orion_graph::store::integer(&cells[1]), None))
        else {
            return Err(malformed("_key"));
        };
        let lives: BTreeMap<String, Vec<Life>> = match &cells[2] {
            Cell::Null => BTreeMap::new(),
            json => serde_json::from_str(text(json)).map_err(|_| malformed("_cells"))?,
        };
        let columns = self.table.columns.iter().zip(&cells[3..]).map(|(column, cell)| {
            if *cell == Cell::Null {
                return Ok(Vec::new());
            }
            let mut all = column.cells(
                column
                    .type_
                    .of_cell(cell)
                    .ok_or_else(|| malformed(&column.name))?,
                written,
                0,
            );
            all.iter_mut()
                .zip(lives.get(&column.name).into_iter().flatten())
                .for_each(|(cell, life)| cell.life = *life);
            all.retain(|cell| cell.life.lasts(now));
            Ok(all)
        });
        let marker = lives
            .get("")
            .map_or(Some(written), |lives| lives.first().copied())
            .filter(|life| life.lasts(now));
        Ok(Row {
            key: key.to_vec(),
            marker,
            columns: columns.collect::<Result<_>>()?,
        })
    }
}

/// The rows of one table in a transaction.
pub(crate) struct Store<'a, 'c> {
    pub context: &'a mut Context<'c>,
    pub layout: &'a Layout,
}

impl Store<'_, '_> {
    fn rows(&mut self, condition: &str, args: &[Cell]) -> Result<Vec<Row>> {
        let (layout, now) = (self.layout, self.context.now.as_second());
        self.context
            .select(&format!("{} WHERE {condition}", layout.select), args, |cells| {
                layout.read(cells, now)
            })?
            .into_iter()
            .collect()
    }

    /// Writes a row, or deletes it if it does not exist.
    pub fn save(&mut self, row: &Row) -> Result<()> {
        let table = &self.layout.table;
        if !row.exists(table) {
            return self.delete(row.key.clone()..[&row.key[..], &[0]].concat());
        }
        let values = table.columns.iter().zip(&row.columns).skip(table.keys());
        let all = values
            .filter(|(_, cells)| !cells.is_empty())
            .map(|(column, cells)| {
                (
                    column.name.as_str(),
                    Vec::from_iter(cells.iter().map(|cell| cell.life)),
                )
            });
        let mut lives = BTreeMap::from_iter(all.chain([("", Vec::from_iter(row.marker))]));
        let written = lives.values().flatten().next().map_or(0, |life| life.0);
        let expires = lives.values().flatten().filter_map(|life| life.1).min();
        lives.retain(|_, lives| lives.is_empty() || lives.iter().any(|life| *life != Life(written, None)));
        let exceptions = if lives.is_empty() {
            Cell::Null
        } else {
            Cell::Text(serde_json::to_string(&lives).unwrap_or_default())
        };
        let mut args = vec![
            Cell::Blob(row.key.clone().into()),
            Cell::Integer(written),
            exceptions,
        ];
        args.extend(table.columns.iter().zip(&row.columns).map(|(column, cells)| {
            column
                .value(cells)
                .map_or(Cell::Null, |value| column.type_.cell(&value))
        }));
        args.push(expires.map_or(Cell::Null, Cell::Integer));
        self.context.execute(&self.layout.replace, &args)
    }

    pub fn delete(&mut self, keys: Range<Vec<u8>>) -> Result<()> {
        self.context.execute(
            &format!("DELETE FROM {} WHERE _key >= ? AND _key < ?", self.layout.name),
            &[keys.start, keys.end].map(|key| Cell::Blob(key.into())),
        )
    }

    /// Frees the space of some expired cells.
    pub fn sweep(&mut self) -> Result<()> {
        let rows = self.rows(
            &format!("_expires <= ? LIMIT {SWEPT_ROWS}"),
            &[Cell::Integer(self.context.now.as_second())],
        )?;
        rows.iter().try_for_each(|row| self.save(row))
    }
}

impl Source for Store<'_, '_> {
    fn scan(&mut self, scan: &Scan<'_>) -> Result<Vec<Row>> {
        let mut args = vec![
            Cell::Blob(scan.keys.start.clone().into()),
            Cell::Blob(scan.keys.end.clone().into()),
            Cell::Integer(scan.count as i64),
        ];
        let mut condition = String::from("_key >= ?1 AND _key < ?2");
        if let Some((position, value)) = scan.equal {
            let column = &self.layout.table.columns[position];
            condition += &format!(" AND {} = ?4", identifier(&column.name));
            args.push(column.type_.cell(value));
        }
        // With a plain parameter as its limit, SQLite would prepare the statement again for each value.
        condition += if scan.is_reversed {
            " ORDER BY _key DESC LIMIT ?3 + 0"
        } else {
            " ORDER BY _key LIMIT ?3 + 0"
        };
        self.rows(&condition, &args)
    }

    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.context.emit(bytes)
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Row>> {
        Ok(self.rows("_key = ?", &[Cell::Blob(key.to_vec().into())])?.pop())
    }
}
