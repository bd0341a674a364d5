//! Reads an ordinary SQLite file and dumps it as SQL, for an import.

use super::arguments::borrowed;
use super::dump::{self, For, NOT_MODIFIED, Source};
use super::error::Circumstances;
use super::statement::owned;
use super::{Args, Code, DumpError, Error, Value, functions, structure};
use orion_core::durable::folder_of;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OpenFlags, ffi};
use std::io::{self, Write};
use std::path::Path;
use tempfile::NamedTempFile;

/// Dumps one consistent version of the file, even while other processes write to it. Each write to `out` is
/// one whole statement, and no transaction surrounds them. Fails if anything cannot be recreated.
pub fn dump_file(path: &Path, out: &mut impl Write) -> Result<(), DumpError> {
    let file = open_file(path)?;
    let mode: String = file
        .query_row("PRAGMA journal_mode", [], |row| row.get(0))
        .map_err(failed)?;
    if mode == "wal" {
        return write(file, out);
    }
    // In the other journal modes a long read blocks writers. A copy is quick, but needs disk space beside the
    // file.
    let copy = NamedTempFile::new_in(folder_of(path)).and_then(|mut copy| {
        io::copy(&mut std::fs::File::open(path)?, &mut copy)?;
        Ok(copy)
    });
    // Reopen even if the copy failed: closing the descriptor above released SQLite's lock (fcntl(2)).
    drop(file);
    write(open_file(copy.as_ref().map_or(path, NamedTempFile::path))?, out)
}

/// Opens the file in a read transaction.
pub fn open_file(path: &Path) -> Result<Connection, Error> {
    // Not read-only, because SQLite must recover a journal or WAL that a crash left behind.
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let file = Connection::open_with_flags(path, flags).map_err(failed)?;
    functions::install_additions(&file).map_err(failed)?;
    let begun = file.execute_batch("PRAGMA query_only=ON; BEGIN; SELECT count(*) FROM sqlite_schema");
    begun.map_err(|error| match error.sqlite_error_code() {
        Some(ErrorCode::ReadOnly | ErrorCode::CannotOpen) => Error::arguments(format!(
            "{error}: SQLite needs write access to this file's directory to read it; import a copy from a writable directory"
        )),
        _ => structure::unsupported_feature(&file).map_or_else(|| failed(error), Error::syntax),
    })?;
    must_be_whole(&file, path)?;
    Ok(file)
}

/// INVARIANT: a file that ends within a page is refused. SQLite would read zeros for the rest of the page,
/// which holds the rows. Tested by `a_file_that_is_cut_is_refused`.
fn must_be_whole(file: &Connection, path: &Path) -> Result<(), Error> {
    let number = |name| file.pragma_query_value(None, name, |row| row.get::<_, u32>(0));
    let page = u64::from(number("page_size").map_err(failed)?);
    let pages = u64::from(number("page_count").map_err(failed)?);
    let bytes = path
        .metadata()
        .map_err(|error| Error::arguments(error.to_string()))?
        .len();
    match bytes % page != 0 && bytes < pages * page {
        true => Err(Error::arguments("the file ends within a page: it was cut short")),
        false => Ok(()),
    }
}

fn write(file: Connection, out: &mut impl Write) -> Result<(), DumpError> {
    let mut file = File(file);
    file.check()?;
    dump::write(file, &[], out, For::Copying)
}

struct File(Connection);

impl File {
    /// INVARIANT: nothing of a file is left out silently. Tested by
    /// `content_that_cannot_be_copied_as_sql_is_reported_and_copied_by_page`.
    fn check(&mut self) -> Result<(), Error> {
        // Each index, with the number of its columns that its content table lacks, or NULL if it has no such
        // table.
        let indexes =
            "WITH shadows AS (SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'shadow')
                       SELECT own.name, iif(own.name || '_content' IN shadows,
                           (SELECT count(*) FROM pragma_table_xinfo(own.name) WHERE hidden = 0)
                           - (SELECT count(*) - 1 FROM pragma_table_xinfo(own.name || '_content')), NULL)
                       FROM pragma_table_list AS own WHERE own.schema = 'main' AND own.type = 'virtual'
                       AND own.name || '_docsize' IN shadows";
        for row in self.rows(indexes, &Args::NONE)? {
            let (index, forgets) = match row.as_slice() {
                [Value::Text(index), Value::Null] => (index, self.forgets_its_texts(index)?),
                // FTS5's `contentless_unindexed`.
                [Value::Text(index), Value::Integer(1..)] => (index, self.has_rows(index)?),
                _ => continue,
            };
            if forgets {
                return Err(dump::keeps_no_texts(index));
            }
        }
        Ok(())
    }

    fn has_rows(&mut self, index: &str) -> Result<bool, Error> {
        let any = format!(
            "SELECT 1 FROM {} LIMIT 1",
            super::quoted(&format!("{index}_docsize"))
        );
        Ok(!self.rows(&any, &Args::NONE)?.is_empty())
    }

    /// Whether an index has rows, and shows nothing of them.
    fn forgets_its_texts(&mut self, index: &str) -> Result<bool, Error> {
        let table = index.replace('"', "\"\"");
        let columns = "SELECT group_concat('\"' || replace(name, '\"', '\"\"') || '\"') FROM pragma_table_xinfo(?) WHERE hidden = 0";
        let columns = self.rows(columns, &Args::positional(vec![Value::Text(index.to_owned())]))?;
        let Some([Value::Text(columns)]) = columns.first().map(Vec::as_slice) else {
            return Ok(false);
        };
        let any = format!("SELECT 1 FROM \"{table}\" WHERE coalesce({columns}, NULL) NOT NULL LIMIT 1");
        let shows_nothing = match self.rows(&any, &Args::NONE) {
            // The dump says what is wrong with one that cannot be read.
            Err(error) if error.code() == Code::Sqlite(ffi::SQLITE_ERROR) => false,
            rows => rows?.is_empty(),
        };
        Ok(shows_nothing && self.has_rows(index)?)
    }
}

impl Source for File {
    fn rows(&mut self, sql: &str, args: &Args) -> Result<Vec<Vec<Value>>, Error> {
        let mut statement = self.0.prepare_cached(sql).map_err(failed)?;
        for (index, value) in args.positional.iter().enumerate() {
            statement
                .raw_bind_parameter(index + 1, borrowed(value))
                .map_err(failed)?;
        }
        let width = statement.column_count();
        let mut rows = statement.raw_query();
        let mut all = Vec::new();
        while let Some(row) = rows.next().map_err(failed)? {
            let values = (0..width).map(|index| of_schema(row.get_ref(index).map_err(failed)?));
            all.push(values.collect::<Result<_, _>>()?);
        }
        Ok(all)
    }

    fn takes_rows(&mut self, table: &str) -> bool {
        let prepared = self.0.prepare(&format!("DELETE FROM {table}"));
        !prepared.is_err_and(|error| error.to_string().contains(NOT_MODIFIED))
    }

    fn each(
        &mut self,
        table: &str,
        columns: &[String],
        _rowid: Option<&str>,
        take: &mut dyn FnMut(&[ValueRef<'_>]) -> io::Result<()>,
    ) -> Result<(), DumpError> {
        // An index may be damaged where its table is not.
        let select = format!("SELECT {} FROM {table} NOT INDEXED", columns.join(","));
        let mut statement = self.0.prepare(&select).map_err(failed)?;
        let width = statement.column_count();
        let mut rows = statement.raw_query();
        while let Some(row) = rows.next().map_err(failed)? {
            let values = (0..width).map(|index| row.get_ref(index));
            let values: Vec<ValueRef<'_>> = values.collect::<rusqlite::Result<_>>().map_err(failed)?;
            take(&values)?;
        }
        Ok(())
    }
}

/// Refuses schema text that is not UTF-8. A name with U+FFFD would match no column, so SQLite would treat it
/// as a string literal and return that in place of the column's values.
fn of_schema(value: ValueRef<'_>) -> Result<Value, Error> {
    match value {
        ValueRef::Text(text) if std::str::from_utf8(text).is_err() => {
            let message = format!(
                "the schema cannot be copied because it contains text that is not UTF-8: {:.80}",
                String::from_utf8_lossy(text)
            );
            Err(Error::arguments(message))
        }
        value => Ok(owned(value)),
    }
}

fn failed(error: rusqlite::Error) -> Error {
    Error::from_sqlite(error, Circumstances::default())
}
