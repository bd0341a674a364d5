//! Encodes the changes of one statement as JSON lines, in the form that readers of the feed receive.

use super::switch::TABLE;
use crate::sql::statement::{failure, owned, value_of};
use crate::sql::table_info::TableInfo;
use crate::vfs::{Fault, Held, Link, Operation, Refusal, RowChange, ScratchFile, Side, scratch_failed};
use foldhash::fast::RandomState;
use orion_api::hrana::Plain;
use orion_lexer::names::{is_of_actions, quoted};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ffi};
use serde::Serialize;
use std::collections::HashMap;
use std::io::{self, Write};

/// The ordinary tables of a database, by name.
pub(super) struct Tables(HashMap<Vec<u8>, Table, RandomState>);

impl Tables {
    pub(super) fn read(sqlite: &Connection) -> rusqlite::Result<Tables> {
        let mut names: Vec<String> = Vec::new();
        sqlite.pragma_query(Some("main"), "table_list", |row| {
            if row.get::<_, String>("type")? == "table" {
                names.push(row.get("name")?);
            }
            Ok(())
        })?;
        names.retain(|name| name != TABLE && !name.starts_with("sqlite_") && !is_of_actions(name));
        let entry = |name: String| Table::read(sqlite, &name).map(|table| (name.into_bytes(), table));
        names.into_iter().map(entry).collect::<Result<_, _>>().map(Tables)
    }

    pub(super) fn get(&self, name: &[u8]) -> Option<&Table> {
        self.0.get(name)
    }
}

/// The names and sources of the values in a table's events. Generated columns are left out, so that a reader
/// can insert a row as it is.
pub(super) struct Table {
    name: String,
    fields: Vec<(String, Source)>,
}

#[derive(Clone, Copy)]
enum Source {
    /// Identifies the rows of a table without a primary key.
    Rowid,
    Column(usize),
}

impl Table {
    pub(super) fn read(sqlite: &Connection, name: &str) -> rusqlite::Result<Table> {
        let table = TableInfo::of(sqlite, "main", name)?;
        let has_key = table.columns.iter().any(|column| column.is_in_primary_key);
        let rowid = table.row_key().ok().filter(|_| !has_key);
        let mut fields = Vec::from_iter(rowid.map(|name| (name, Source::Rowid)));
        let columns = table.columns.into_iter().filter(|it| it.generated.is_none());
        fields.extend(columns.map(|it| (it.name, Source::Column(it.position))));
        Ok(Table {
            name: table.name,
            fields,
        })
    }
}

/// A write through a blob handle.
#[derive(Clone, Copy)]
pub(in crate::sql) struct Overwrite<'a> {
    pub(in crate::sql) column: &'a str,
    pub(in crate::sql) offset: usize,
    pub(in crate::sql) bytes: &'a [u8],
}

/// LIMIT: the events in memory. Earlier ones go to a temporary file.
const IN_MEMORY_BYTES: usize = 4 << 20;

/// The events of one statement. They count against the limits of the transaction and of the heap.
pub(super) struct Events<'a> {
    link: &'a Link,
    earlier: Option<ScratchFile>,
    bytes: Vec<u8>,
    held: Held,
}

impl<'a> Events<'a> {
    pub(super) fn new(link: &'a Link) -> Events<'a> {
        Events {
            link,
            earlier: None,
            bytes: Vec::new(),
            held: Held::default(),
        }
    }

    /// Gives all events to `take` in order, in parts that need not end with a line.
    pub(super) fn read(&self, mut take: impl FnMut(&[u8]) -> rusqlite::Result<()>) -> rusqlite::Result<()> {
        if let Some(file) = &self.earlier {
            for offset in (0..file.size()).step_by(IN_MEMORY_BYTES) {
                let mut part = vec![0; (file.size() - offset).min(IN_MEMORY_BYTES as u64) as usize];
                let read = file.read(offset, &mut part);
                read.map_err(|fault| failure(scratch_failed(self.link, fault, ffi::SQLITE_IOERR_READ)))?;
                take(&part)?;
            }
        }
        take(&self.bytes)
    }

    pub(super) fn push_change(&mut self, table: &Table, row: &RowChange<'_>) -> rusqlite::Result<()> {
        self.push_row(table, row.operation, |side, field| match table.fields[field].1 {
            Source::Rowid => Ok(ValueRef::Integer(row.rowid(side))),
            Source::Column(position) => row.value(side, position),
        })
    }

    /// Adds the update that a blob write makes. SQLite's hook shows only the row before it.
    pub(super) fn push_overwrite(
        &mut self,
        table: &Table,
        row: &RowChange<'_>,
        overwrite: Overwrite<'_>,
    ) -> rusqlite::Result<()> {
        let old = |field: usize| match table.fields[field].1 {
            Source::Rowid => Ok(ValueRef::Integer(row.rowid(Side::Old))),
            Source::Column(position) => row.value(Side::Old, position),
        };
        let mut names = table.fields.iter().map(|(name, _)| name);
        let written = names.position(|name| name.eq_ignore_ascii_case(overwrite.column));
        let written = written.ok_or_else(|| failure(ffi::SQLITE_SCHEMA))?;
        let before = old(written)?;
        let mut bytes = before.as_bytes().unwrap_or_default().to_vec();
        let part = bytes.get_mut(overwrite.offset..overwrite.offset + overwrite.bytes.len());
        part.ok_or_else(|| failure(ffi::SQLITE_RANGE))?
            .copy_from_slice(overwrite.bytes);
        let after = match before {
            ValueRef::Text(_) => ValueRef::Text(&bytes),
            _ => ValueRef::Blob(&bytes),
        };
        self.push_row(table, Operation::Update, |side, field| match side {
            Side::New if field == written => Ok(after),
            _ => old(field),
        })
    }

    /// Adds an insert for each row that the table has.
    pub(super) fn push_contents(&mut self, sqlite: &Connection, table: &Table) -> rusqlite::Result<()> {
        let fields = Vec::from_iter(table.fields.iter().map(|(name, _)| quoted(name))).join(", ");
        let mut query = sqlite.prepare(&format!("SELECT {fields} FROM main.{}", quoted(&table.name)))?;
        let mut rows = query.raw_query();
        while let Some(row) = rows.next()? {
            self.push_row(table, Operation::Insert, |_, field| value_of(row, field))?;
        }
        Ok(())
    }

    pub(super) fn push_ddl(&mut self, tables: &impl Serialize, sql: &str) -> rusqlite::Result<()> {
        self.json(r#"{"op":"ddl","tables":"#, tables)?;
        self.json(r#","sql":"#, &sql)?;
        self.text("}\n")
    }

    fn push_row<'v>(
        &mut self,
        table: &Table,
        operation: Operation,
        value: impl Fn(Side, usize) -> rusqlite::Result<ValueRef<'v>>,
    ) -> rusqlite::Result<()> {
        const OLD: (Side, &str) = (Side::Old, r#","old":{"#);
        const NEW: (Side, &str) = (Side::New, r#","new":{"#);
        let (start, sides) = match operation {
            Operation::Insert => (r#"{"op":"insert","table":"#, &[NEW][..]),
            Operation::Update => (r#"{"op":"update","table":"#, &[OLD, NEW][..]),
            Operation::Delete => (r#"{"op":"delete","table":"#, &[OLD][..]),
        };
        self.json(start, &table.name)?;
        for (side, opening) in sides {
            for (field, (name, _)) in table.fields.iter().enumerate() {
                self.json(if field == 0 { opening } else { "," }, name)?;
                self.json(":", &Plain(&owned(value(*side, field)?)))?;
            }
            self.text("}")?;
        }
        self.text("}\n")
    }

    fn json(&mut self, prefix: &str, value: &impl Serialize) -> rusqlite::Result<()> {
        self.text(prefix)?;
        serde_json::to_writer(self, value).map_err(|error| exceeded(&error.into()))
    }

    fn text(&mut self, text: &str) -> rusqlite::Result<()> {
        self.write_all(text.as_bytes()).map_err(|error| exceeded(&error))
    }

    #[cold]
    fn grow(&mut self, more: usize) -> io::Result<()> {
        let earlier = self.earlier.as_ref().map_or(0, ScratchFile::size);
        let limit =
            usize::try_from(self.link.transaction_bytes().saturating_sub(earlier)).unwrap_or(usize::MAX);
        if self.bytes.len() + more > limit {
            self.link.set_fault(Fault::Refused(Refusal::TooLarge));
            return Err(io::ErrorKind::StorageFull.into());
        }
        if self.bytes.len() + more > IN_MEMORY_BYTES {
            let file = (self.earlier).get_or_insert_with(|| ScratchFile::new(&self.link.settings().temp, 0));
            if let Err(fault) = file.append(&self.bytes) {
                self.link.set_fault(fault);
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.bytes.clear();
        }
        let needed = self.bytes.len() + more;
        let capacity = (needed + needed / 2)
            .max(512)
            .min(limit)
            .max(self.bytes.capacity());
        if !self.held.add(capacity - self.bytes.capacity()) {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.bytes.reserve_exact(capacity - self.bytes.len());
        Ok(())
    }
}

impl Write for Events<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let needed = self.bytes.len() + bytes.len();
        if needed > self.bytes.capacity() {
            self.grow(bytes.len())?;
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn exceeded(error: &io::Error) -> rusqlite::Error {
    failure(match error.kind() {
        io::ErrorKind::StorageFull => ffi::SQLITE_FULL,
        _ => ffi::SQLITE_NOMEM,
    })
}
