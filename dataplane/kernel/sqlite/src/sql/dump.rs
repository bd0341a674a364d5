//! Dumps a database as SQL, like `.dump` in SQLite's shell. Running the dump on an empty database recreates
//! it.
//!
//! A dump turns foreign keys off and is one transaction. It holds, in order: each table with its rows, views,
//! virtual tables (which may read those when they are created), `sqlite_sequence` and `sqlite_stat1`,
//! indexes, and triggers. Reals are restored bit for bit. A text with a NUL, a CR LF or invalid UTF-8 is
//! written as a cast blob.
//!
//! A virtual table is dumped as its CREATE VIRTUAL TABLE and its visible rows. If those rows do not determine
//! a full-text index, the rows of its shadow tables follow instead (see `shadow_tables`). SQLite's shell does
//! the same through `writable_schema`, which Orion denies. Only a table whose module is missing is dumped in
//! that form, because its rows cannot be read; its shadow tables then count as ordinary tables.

use super::arguments::borrowed;
use super::pieces::{self, Pieces};
use super::shadow_index::PREFIX;
use super::statement::row_bytes;
use super::vector::{VectorIndex, libsql_file};
use super::{Args, Budget, Code, Connection, Error, Value, words};
use orion_lexer::names::{quoted, string};
use rusqlite::types::ValueRef;
use std::io::{self, Write};

/// Rows read at once: a dump never holds a whole table.
const ROWS_AT_ONCE: i64 = 500;

/// The size of the batch that follows one of `rows` rows. Batches grow with the number of rows that OFFSET
/// skips, or the total time would be quadratic.
pub(super) fn next_part(rows: i64, skipped: i64) -> i64 {
    (2 * rows).min(ROWS_AT_ONCE.max(skipped / 8))
}

/// Why a dump ended early.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    /// The database could not be read.
    #[error("the database could not be read")]
    Sql(#[from] Error),
    /// The receiver failed.
    #[error("the dump could not be written")]
    Write(#[from] io::Error),
}

/// The database that a dump reads.
pub(super) trait Source {
    /// All rows of a query that has few.
    fn rows(&mut self, sql: &str, args: &Args) -> Result<Vec<Vec<Value>>, Error>;

    /// Whether a virtual table accepts writes. Some, such as `fts5vocab`, only show data that is stored
    /// elsewhere.
    fn takes_rows(&mut self, table: &str) -> bool;

    /// Passes the quoted `columns` of each row to `take`. `rowid` is a name that selects the table's rowid,
    /// if there is one.
    fn each(
        &mut self,
        table: &str,
        columns: &[String],
        rowid: Option<&str>,
        take: &mut dyn FnMut(&[ValueRef<'_>]) -> io::Result<()>,
    ) -> Result<(), DumpError>;
}

/// A [`Source`] that reads from a connection within a budget.
struct Limited<'a> {
    connection: &'a mut Connection,
    budget: &'a Budget,
    /// The budget of the latest batch, which reserves memory for its rows until they are written.
    newest: &'a mut Budget,
}

impl Source for Limited<'_> {
    fn rows(&mut self, sql: &str, args: &Args) -> Result<Vec<Vec<Value>>, Error> {
        *self.newest = self.budget.again();
        Ok(self.connection.execute(sql, args, true, self.newest)?.rows)
    }

    fn takes_rows(&mut self, table: &str) -> bool {
        let delete = format!("DELETE FROM {table}");
        let described = self.connection.describe(&delete, &mut self.budget.again());
        !described.is_err_and(|error| error.message().contains(NOT_MODIFIED))
    }

    /// In parts: by rowid where that is possible, else by OFFSET.
    fn each(
        &mut self,
        table: &str,
        columns: &[String],
        rowid: Option<&str>,
        take: &mut dyn FnMut(&[ValueRef<'_>]) -> io::Result<()>,
    ) -> Result<(), DumpError> {
        let mut at_once = ROWS_AT_ONCE;
        // Select the rowid first and only once: the widest table allows only one more column.
        let first = columns.first().map(String::as_str);
        let added = rowid.filter(|rowid| first != Some(rowid));
        let columns = Vec::from_iter(added.into_iter().chain(columns.iter().map(String::as_str)));
        let select = |list: String| match rowid {
            Some(rowid) => {
                format!("SELECT {list} FROM {table} WHERE {rowid} >= ?1 ORDER BY {rowid} LIMIT ?2")
            }
            None => format!("SELECT {list} FROM {table} LIMIT ?2 OFFSET ?1"),
        };
        let mut from = rowid.map_or(0, |_| i64::MIN);
        loop {
            let args = Args::positional(vec![Value::Integer(from), Value::Integer(at_once)]);
            let rows = match self.rows(&select(columns.join(",")), &args) {
                // Large rows: fewer of them fit the budget.
                Err(error) if error.code() == Code::ResponseTooLarge && at_once > 1 => {
                    at_once = (at_once / 8).max(1);
                    continue;
                }
                rows => rows?,
            };
            let count = rows.len() as i64;
            let mut exact_budget = self.budget.again();
            let exact = match exact_columns(&columns, &rows) {
                Some(list) => self
                    .connection
                    .execute(&select(list), &args, true, &mut exact_budget),
                None => Ok(Default::default()),
            };
            let exact = exact
                .map_err(|error| pool_exhausted_or(error.into(), &mut exact_budget))?
                .rows;
            let mut last = None;
            for (number, row) in rows.into_iter().enumerate() {
                // Release the row's memory for its SQL text, so that a dump cannot fill the pool with its own
                // rows.
                self.newest.give_back(row_bytes(&row));
                let value = |(column, value)| match exact.get(number).and_then(|row| row.get(column)) {
                    Some(Value::Blob(bytes)) if may_be_altered(value) => ValueRef::Text(bytes),
                    _ => borrowed(value),
                };
                let values = Vec::from_iter(row.iter().enumerate().skip(added.iter().len()).map(value));
                take(&values)?;
                last = row.into_iter().next();
            }
            from = match (rowid, last) {
                _ if count < at_once => return Ok(()),
                (Some(_), Some(Value::Integer(i64::MAX)) | None) => return Ok(()),
                (Some(_), Some(Value::Integer(rowid))) => rowid + 1,
                _ => from + count,
            };
            at_once = next_part(at_once, rowid.map_or(from, |_| 0));
        }
    }
}

/// A result has U+FFFD in place of bytes that are not UTF-8.
fn may_be_altered(value: &Value) -> bool {
    matches!(value, Value::Text(text) if text.contains(char::REPLACEMENT_CHARACTER))
}

/// A select list that reads the possibly altered texts of `rows` again as blobs. None if there are none. It
/// names every column, so that SQLite chooses the same plan and returns the rows in the same order.
fn exact_columns(columns: &[&str], rows: &[Vec<Value>]) -> Option<String> {
    let is_altered = |column: usize| rows.iter().any(|row| may_be_altered(&row[column]));
    let altered = Vec::from_iter((0..columns.len()).map(is_altered));
    let list = columns
        .iter()
        .zip(&altered)
        .map(|(name, is_altered)| match is_altered {
            true => format!("CAST({name} AS BLOB)"),
            false => format!("typeof({name})"),
        });
    altered
        .contains(&true)
        .then(|| list.collect::<Vec<_>>().join(","))
}

fn pool_exhausted_or(error: DumpError, budget: &mut Budget) -> DumpError {
    match budget.take_pool_exhausted() {
        true => DumpError::Write(io::ErrorKind::OutOfMemory.into()),
        false => error,
    }
}

/// SQLite's words for a virtual table that takes no rows; there is no code for it.
pub(super) const NOT_MODIFIED: &str = "may not be modified";

/// Writes one version of the database to `out` as SQL. If no transaction is open, it uses one of its own.
///
/// Each statement gets the bytes and the deadline of `budget`. Rows that do not fit in the memory pool cause
/// a write error of kind `OutOfMemory`.
pub fn dump(connection: &mut Connection, budget: &Budget, out: &mut impl Write) -> Result<(), DumpError> {
    dump_tables(connection, &[], budget, out)
}

/// Like [`dump`], but only the tables and views whose names match one of the LIKE `patterns`, with their
/// indexes and triggers. Without patterns it dumps everything.
pub fn dump_tables(
    connection: &mut Connection,
    patterns: &[String],
    budget: &Budget,
    out: &mut impl Write,
) -> Result<(), DumpError> {
    let begun = connection.is_autocommit();
    if begun {
        connection.sequence("BEGIN", &mut budget.again())?;
    }
    let newest = &mut budget.again();
    let result = whole(
        Limited {
            connection,
            budget,
            newest,
        },
        patterns,
        out,
    );
    if begun {
        connection.rollback();
    }
    result.map_err(|error| pool_exhausted_or(error, newest))
}

/// Gives the empty database `to` the schema of `from`, its migrations and its procedures.
pub fn copy_schema(from: &mut Connection, to: &mut Connection) -> Result<(), DumpError> {
    /// Each write is one statement.
    struct Statements(Vec<String>);

    impl Write for Statements {
        fn write(&mut self, statement: &[u8]) -> io::Result<usize> {
            self.0
                .push(String::from_utf8(statement.to_vec()).map_err(io::Error::other)?);
            Ok(statement.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let limits = &from.options().limits;
    let budget = &Budget::lasting(limits.statement_time, limits.result_bytes);
    let source = Limited {
        connection: from,
        budget,
        newest: &mut budget.again(),
    };
    // The pragma gives page 1 to a database without tables.
    let mut statements = Statements(vec!["BEGIN; PRAGMA user_version=0".to_owned()]);
    write(source, &[], &mut statements, For::Schema)?;
    for statement in statements.0.iter().map(String::as_str).chain(["COMMIT"]) {
        to.sequence(statement, &mut budget.again())?;
    }
    Ok(())
}

fn whole(source: impl Source, patterns: &[String], out: &mut impl Write) -> Result<(), DumpError> {
    out.write_all(b"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n")?;
    write(source, patterns, out, For::Reading)?;
    out.write_all(b"COMMIT;\n")?;
    Ok(())
}

/// What a dump is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum For {
    /// To be read, by people too, and run as a whole.
    Reading,
    /// To be run in several requests. No statement after a table's rows takes time in proportion to the
    /// table's size, and a large row is sent in [`Pieces`].
    Copying,
    /// To make a database with the same schema, and without the application's rows.
    Schema,
}

/// Writes the dump without a surrounding transaction. Each write to `out` is one whole statement.
pub(super) fn write(
    source: impl Source,
    patterns: &[String],
    out: &mut impl Write,
    purpose: For,
) -> Result<(), DumpError> {
    let like = |pattern: &String| format!("tbl_name LIKE {}", string(pattern));
    let chosen = patterns.iter().map(like).collect::<Vec<_>>().join(" OR ");
    let dump = Dump {
        source,
        out,
        line: Vec::new(),
        purpose,
        chosen: Some(chosen).filter(|chosen| !chosen.is_empty()),
    };
    dump.write()
}

/// Whether a virtual table's definition has an option by which its index holds more than its rows show.
fn needs_shadow_tables(definition: &str) -> bool {
    let words = Vec::from_iter(words(definition));
    let is_option = |name: &str| {
        ["content", "languageid", "locale"]
            .iter()
            .any(|it| name.eq_ignore_ascii_case(it))
    };
    words.windows(2).any(|pair| is_option(pair[0]) && pair[1] == "=")
}

/// Whether the statement that made a full-text index has the option `content=table`, however that is quoted.
fn has_content(index: &str, table: &str) -> bool {
    let bare = |text: &str| {
        let is_filler = |c: char| c.is_whitespace() || "'\"`[]".contains(c);
        text.replace(is_filler, "").to_ascii_lowercase()
    };
    let option = format!("content={}", bare(table));
    bare(index).split(['(', ',', ')']).any(|given| given == option)
}

struct Dump<'a, S, W> {
    source: S,
    out: &'a mut W,
    line: Vec<u8>,
    purpose: For,
    /// A condition on `sqlite_schema`, if only some tables are dumped.
    chosen: Option<String>,
}

impl<S: Source, W: Write> Dump<'_, S, W> {
    fn write(mut self) -> Result<(), DumpError> {
        self.must_hide_no_table()?;
        self.must_index_no_shadow()?;
        self.must_have_utf8_schema()?;
        let is_whole = self.chosen.is_none();
        for name in ["application_id", "user_version"]
            .into_iter()
            .filter(|_| is_whole)
        {
            let rows = self.rows(&format!("PRAGMA {name}"), &Args::NONE)?;
            if let Some([Value::Integer(set @ (..=-1 | 1..))]) = rows.first().map(Vec::as_slice) {
                self.statement(&format!("PRAGMA {name}={set}"))?;
            }
        }
        self.tables(false)?;
        self.made_by("type = 'view'", &Args::NONE)?;
        self.tables(true)?;
        if is_whole && self.purpose != For::Schema {
            self.internal_table("sqlite_sequence", "DELETE FROM sqlite_sequence")?;
            self.internal_table("sqlite_stat1", "ANALYZE sqlite_master")?;
        }
        self.made_by(
            match self.purpose {
                For::Reading | For::Schema => "type IN ('index', 'trigger')",
                For::Copying => "type = 'trigger'",
            },
            &Args::NONE,
        )
    }

    /// The plain or the virtual ones, each with its rows.
    fn tables(&mut self, is_virtual: bool) -> Result<(), DumpError> {
        let kind = if is_virtual { "virtual" } else { "table" };
        let tables = format!(
            "SELECT l.name, s.sql FROM sqlite_schema s JOIN pragma_table_list l ON l.name = s.name
             WHERE l.schema = 'main' AND s.type = 'table' AND l.type = ? AND ({})
               AND s.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND s.sql != '{}' AND s.name NOT GLOB '{PREFIX}*'
             ORDER BY s.rowid",
            self.chosen.as_deref().unwrap_or("1"),
            // The change feed is history, and holds rows that were deleted.
            super::change_feed::DEFINITION
        );
        let tables = self.rows(&tables, &Args::positional(vec![Value::Text(kind.to_owned())]))?;
        let graphs = self.libsql_graphs()?;
        for row in tables {
            if let [Value::Text(name), Value::Text(sql)] = row.as_slice()
                && !graphs.contains(&row[0])
            {
                if is_virtual && self.purpose == For::Reading && self.lacks_module(sql)? {
                    self.schema_entry(name, sql)?;
                    continue;
                }
                self.statement(sql)?;
                if self.purpose == For::Copying {
                    let args = Args::positional(vec![Value::Text(name.clone())]);
                    self.made_by("type = 'index' AND tbl_name = ? COLLATE NOCASE", &args)?;
                }
                match is_virtual && self.purpose == For::Reading && needs_shadow_tables(sql) {
                    true => self.shadow_tables(name)?,
                    false => self.table(name, is_virtual)?,
                }
            }
        }
        Ok(())
    }

    /// Whether the definition of a virtual table names a module that this SQLite does not have.
    fn lacks_module(&mut self, definition: &str) -> Result<bool, Error> {
        let mut rest = words(definition).skip_while(|word| !word.eq_ignore_ascii_case("USING"));
        let module = rest
            .nth(1)
            .unwrap_or_default()
            .trim_matches(['"', '\'', '`', '[', ']']);
        let known = "SELECT 1 FROM pragma_module_list() WHERE name = ? COLLATE NOCASE";
        let args = Args::positional(vec![Value::Text(module.to_owned())]);
        Ok(self.rows(known, &args)?.is_empty())
    }

    /// Writes a virtual table into the schema without its module, which would create the shadow tables again.
    fn schema_entry(&mut self, name: &str, definition: &str) -> io::Result<()> {
        let [name, definition] = [name, definition].map(string);
        self.statement("PRAGMA writable_schema=ON")?;
        self.statement(&format!(
            "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',{name},{name},0,{definition})"
        ))?;
        self.statement("PRAGMA writable_schema=OFF")
    }

    /// The tables in which libSQL keeps the vector indexes of a file. A copy creates those indexes anew.
    fn libsql_graphs(&mut self) -> Result<Vec<Value>, Error> {
        let list = libsql_file::GRAPHS;
        let exists = format!("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = '{list}'");
        if self.purpose == For::Reading || self.rows(&exists, &Args::NONE)?.is_empty() {
            return Ok(Vec::new());
        }
        let names = format!(
            "SELECT name || '_shadow' FROM {list} WHERE name IN (SELECT name FROM sqlite_schema WHERE type = 'index')
             UNION ALL SELECT '{list}'"
        );
        Ok(self.rows(&names, &Args::NONE)?.concat())
    }

    /// Replaces what the CREATE of a virtual table has put into its shadow tables.
    fn shadow_tables(&mut self, name: &str) -> Result<(), DumpError> {
        let shadows = "SELECT name FROM pragma_table_list() WHERE schema = 'main' AND type = 'shadow'
                       AND rtrim(lower(name), 'abcdefghijklmnopqrstuvwxyz') = lower(?1) || '_' ORDER BY name";
        for row in self.rows(shadows, &Args::positional(vec![Value::Text(name.to_owned())]))? {
            if let [Value::Text(shadow)] = row.as_slice() {
                self.statement(&format!("DELETE FROM {}", quoted(shadow)))?;
                self.table(shadow, false)?;
            }
        }
        Ok(())
    }

    /// A column name with U+FFFD in it names no column, and SQLite would take it for a string.
    fn must_have_utf8_schema(&mut self) -> Result<(), Error> {
        let all = "SELECT name, CAST(sql AS BLOB) FROM sqlite_schema";
        for row in self.rows(all, &Args::NONE)? {
            if let [Value::Text(name), Value::Blob(sql)] = row.as_slice()
                && self.purpose != For::Copying
                && std::str::from_utf8(sql).is_err()
            {
                let message = format!("the definition of {name} is not UTF-8: use `orion db export`");
                return Err(Error::arguments(message));
            }
        }
        Ok(())
    }

    /// Fails if SQLite mistakes a user's table for a shadow table, which the dump would omit.
    ///
    /// SQLite recognizes shadow tables by name alone. Some are optional, so a user's table can have such a
    /// name. The columns give it away, or an index that names it as its external content. The parentheses
    /// after the pragma make the query fail if a table hides the pragma itself.
    fn must_hide_no_table(&mut self) -> Result<(), Error> {
        // Without the columns of texts, locales and language, which are numbered and have no type.
        let hidden = "WITH own(ending, columns) AS (VALUES
                          ('%!_content', 'id INTEGER'), ('%!_content', 'docid INTEGER'), ('%!_stat', 'id INTEGER,value BLOB'),
                          ('%!_docsize', 'id INTEGER,sz BLOB'), ('%!_docsize', 'id INTEGER,sz BLOB,origin INTEGER'),
                          ('%!_docsize', 'docid INTEGER,size BLOB'))
                      SELECT s.name FROM pragma_table_list() s JOIN own ON s.name LIKE own.ending ESCAPE '!'
                      WHERE s.schema = 'main' AND s.type = 'shadow' GROUP BY s.name
                      HAVING NOT max(own.columns IS (SELECT group_concat(c.name || ' ' || c.type) FROM pragma_table_info(s.name) c
                                                     WHERE c.cid = 0 OR c.type <> '' OR NOT (c.name GLOB 'c[0-9]*'
                                                        OR c.cid > 1 AND (c.name GLOB 'l[0-9]*' OR c.name = 'langid'))))";
        let mut hidden = self.rows(hidden, &Args::NONE)?;
        let contents = "SELECT s.name, own.sql FROM pragma_table_list() s
                        JOIN sqlite_schema own ON own.name || '_content' = s.name COLLATE NOCASE
                        WHERE s.schema = 'main' AND s.type = 'shadow' AND own.type = 'table'";
        let contents = self.rows(contents, &Args::NONE)?.into_iter();
        hidden.extend(contents.filter(
            |row| matches!(row.as_slice(), [Value::Text(table), Value::Text(index)] if has_content(index, table)),
        ));
        let Some([Value::Text(table), ..]) = hidden.first().map(Vec::as_slice) else {
            return Ok(());
        };
        let message = format!(
            "SQLite treats the table {table} as part of a full-text index because of its name: rename it first"
        );
        Err(Error::arguments(message))
    }

    /// Fails if a shadow table has an index. SQLite can read such an index, but since 3.55 cannot create one.
    fn must_index_no_shadow(&mut self) -> Result<(), Error> {
        let indexes = "SELECT name FROM sqlite_schema WHERE type = 'index' AND sql NOT NULL
                       AND tbl_name COLLATE NOCASE IN (SELECT name FROM pragma_table_list() WHERE type = 'shadow')";
        let indexes = self.rows(indexes, &Args::NONE)?;
        let Some([Value::Text(index)]) = indexes.first().map(Vec::as_slice) else {
            return Ok(());
        };
        Err(Error::arguments(format!(
            "the index {index} is on a shadow table of a virtual table and cannot be recreated: drop it first"
        )))
    }

    /// The statements that made these parts of the schema.
    fn made_by(&mut self, which: &str, args: &Args) -> Result<(), DumpError> {
        let sql = format!(
            "SELECT type, sql FROM sqlite_schema WHERE sql NOT NULL AND {which} AND ({}) ORDER BY type = 'trigger', rowid",
            self.chosen.as_deref().unwrap_or("1")
        );
        for row in self.rows(&sql, args)? {
            if let [Value::Text(kind), Value::Text(sql)] = row.as_slice() {
                match (kind == "index").then(|| VectorIndex::parse(sql)) {
                    Some(Ok(Some(index))) => self.statement(&index.portable_statement())?,
                    _ => self.statement(sql)?,
                }
            }
        }
        Ok(())
    }

    fn statement(&mut self, sql: &str) -> io::Result<()> {
        self.line.clear();
        self.line.extend_from_slice(sql.as_bytes());
        self.line.extend_from_slice(terminator(sql).as_bytes());
        self.line.push(b'\n');
        self.out.write_all(&self.line)
    }

    /// Dumps one of SQLite's internal tables if it has rows. `before` creates or empties it. An empty one is
    /// skipped: it may be left over from a dropped table, and would not exist in the copy.
    fn internal_table(&mut self, name: &str, before: &str) -> Result<(), DumpError> {
        let args = Args::positional(vec![Value::Text(name.to_owned())]);
        let is_there = !self
            .rows("SELECT 1 FROM sqlite_schema WHERE name = ?", &args)?
            .is_empty();
        if is_there
            && !self
                .rows(&format!("SELECT 1 FROM {name} LIMIT 1"), &Args::NONE)?
                .is_empty()
        {
            self.statement(before)?;
            self.table(name, false)?;
        }
        Ok(())
    }

    /// All rows of a table. They keep their rowids, by which for example FTS5 knows the row of another table.
    fn table(&mut self, name: &str, is_virtual: bool) -> Result<(), DumpError> {
        // Hidden 0 is a plain column; 1 is a virtual table's hidden one; 2 and 3 are generated.
        let args = Args::positional(vec![Value::Text(name.to_owned())]);
        let mut columns: Vec<String> = self
            .rows(
                "SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 0 ORDER BY cid",
                &args,
            )?
            .into_iter()
            .filter_map(|row| match row.into_iter().next() {
                Some(Value::Text(column)) => Some(quoted(&column)),
                _ => None,
            })
            .collect();
        let table = quoted(name);
        if self.purpose == For::Schema {
            return self.rows_of_schema(name, &columns, is_virtual);
        }
        let rowid = self.rowid_of(name)?;
        if is_virtual && !self.source.takes_rows(&table) {
            return Ok(());
        }
        if is_virtual || !self.has_own_rowid(name)? {
            columns.splice(..0, rowid.map(str::to_owned));
        }
        if is_virtual {
            self.settings(name, &table)?;
            if let Some(why) = self.blindness(name, &table)? {
                let unreadable = keeps_no_texts(name).with(&format!("; reading it failed: {why}"));
                return Err(unreadable.into());
            }
        }
        let list = columns.join(",");
        // A row that breaks a constraint with ON CONFLICT IGNORE would be left out.
        let verb = if self.purpose == For::Copying {
            "INSERT OR ABORT"
        } else {
            "INSERT"
        };
        let head = format!("{verb} INTO {table}({list}) VALUES(");
        let Dump {
            source,
            out,
            line,
            purpose,
            ..
        } = self;
        let mut insert = |values: &[ValueRef<'_>]| {
            if *purpose == For::Reading {
                return write_insert(out, &head, values, None);
            }
            line.clear();
            write_insert(line, &head, values, None)?;
            if pieces::fits_a_request(line) {
                return out.write_all(line);
            }
            let pieces = Pieces::send_ahead(values, out)?;
            line.clear();
            write_insert(line, &head, values, Some(&pieces))?;
            out.write_all(line)?;
            pieces.remove(out)
        };
        // A virtual table need not be good at finding a rowid, nor at its order.
        source.each(&table, &columns, rowid.filter(|_| !is_virtual), &mut insert)
    }

    /// Those rows of a table that belong to the schema.
    fn rows_of_schema(&mut self, name: &str, columns: &[String], is_virtual: bool) -> Result<(), DumpError> {
        let table = quoted(name);
        let from = match name {
            _ if is_virtual => return self.settings(name, &table),
            "_orion_migrations" => name,
            _ if orion_lexer::names::CATALOGS.contains(&name) => name,
            "_orion_actions" => "(SELECT * FROM _orion_actions WHERE kind = 'procedure')",
            _ => return Ok(()),
        };
        let head = format!("INSERT INTO {table}({}) VALUES(", columns.join(","));
        let Dump {
            source, out, line, ..
        } = self;
        source.each(from, columns, None, &mut |values| {
            line.clear();
            write_insert(line, &head, values, None)?;
            out.write_all(line)
        })
    }

    /// The error from scanning a full-text index, if it cannot be scanned. Some contentless forms cannot.
    fn blindness(&mut self, name: &str, table: &str) -> Result<Option<Error>, Error> {
        let probe = self
            .source
            .rows(&format!("SELECT * FROM {table} LIMIT 1"), &Args::NONE);
        let is_refusal = |error: &Error| error.code() == Code::Sqlite(rusqlite::ffi::SQLITE_ERROR);
        let Some(why) = probe.err().filter(is_refusal) else {
            return Ok(None);
        };
        // By the shadow table that has the index, of FTS5 or of FTS4.
        let index = "SELECT 1 FROM pragma_table_list WHERE type = 'shadow' AND name IN (?1 || '_idx', ?1 || '_segdir')";
        let args = Args::positional(vec![Value::Text(name.to_owned())]);
        Ok((!self.rows(index, &args)?.is_empty()).then_some(why))
    }

    /// What was set for an FTS5 table, such as its rank.
    fn settings(&mut self, name: &str, table: &str) -> Result<(), DumpError> {
        let config = format!("{name}_config");
        let args = Args::positional(vec![Value::Text(config.clone())]);
        let shadow = "SELECT 1 FROM pragma_table_list WHERE schema = 'main' AND name = ? AND type = 'shadow'";
        if self.rows(shadow, &args)?.is_empty() {
            return Ok(());
        }
        let all = format!("SELECT k, v FROM {} WHERE k <> 'version'", quoted(&config));
        for row in self.rows(&all, &Args::NONE)? {
            let mut text = format!("INSERT INTO {table}({table}, rank) VALUES(").into_bytes();
            if let [key, value] = row.as_slice() {
                write_literal(&mut text, borrowed(key))?;
                text.push(b',');
                write_literal(&mut text, borrowed(value))?;
                text.push(b')');
                self.statement(&String::from_utf8_lossy(&text))?;
            }
        }
        Ok(())
    }

    /// Whether a column is the rowid.
    fn has_own_rowid(&mut self, name: &str) -> Result<bool, DumpError> {
        let args = Args::positional(vec![Value::Text(name.to_owned())]);
        // Every other primary key has an index.
        let key = "SELECT 1 FROM pragma_table_xinfo(?1) WHERE pk > 0
                   AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')";
        Ok(!self.rows(key, &args)?.is_empty())
    }

    /// A name of the rowid that no column has taken, if the table has a rowid.
    fn rowid_of(&mut self, name: &str) -> Result<Option<&'static str>, DumpError> {
        let args = Args::positional(vec![Value::Text(name.to_owned())]);
        let sql = "SELECT 1 FROM pragma_table_list WHERE schema = 'main' AND name = ? AND wr = 0";
        if self.rows(sql, &args)?.is_empty() {
            return Ok(None);
        }
        for candidate in ["rowid", "_rowid_", "oid"] {
            let args = Args::positional(vec![
                Value::Text(name.to_owned()),
                Value::Text(candidate.to_owned()),
            ]);
            let taken = "SELECT 1 FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE";
            if self.rows(taken, &args)?.is_empty() {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    fn rows(&mut self, sql: &str, args: &Args) -> Result<Vec<Vec<Value>>, Error> {
        self.source.rows(sql, args)
    }
}

/// Why a full-text index without content cannot be copied.
pub(super) fn keeps_no_texts(index: &str) -> Error {
    let message = format!(
        "the full-text index {index} does not keep its texts, so it cannot be copied: drop it in a copy of the file, and recreate it afterwards"
    );
    Error::arguments(message)
}

/// Writes the INSERT for a row, whose large values may have been sent as `pieces`.
fn write_insert(
    out: &mut impl Write,
    head: &str,
    row: &[ValueRef<'_>],
    pieces: Option<&Pieces>,
) -> io::Result<()> {
    out.write_all(head.as_bytes())?;
    for (index, value) in row.iter().enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        match pieces.and_then(|pieces| pieces.joined(index, *value)) {
            Some(joined) => out.write_all(joined.as_bytes())?,
            None => write_literal(out, *value)?,
        }
    }
    out.write_all(b");\n")
}

/// What ends a statement of the schema: a view's text may end in a comment.
pub fn terminator(sql: &str) -> &'static str {
    let may_be_open = sql
        .rsplit_once("/*")
        .is_some_and(|(_, rest)| !rest.contains("*/"));
    // `/**/` closes a comment that is open, and is an empty one otherwise.
    match (sql.contains("--"), may_be_open) {
        (false, false) => ";",
        (false, true) => " /**/;",
        (true, false) => "\n;",
        (true, true) => "\n /**/;",
    }
}

/// Writes an SQL literal that SQLite reads back as the same value.
///
/// LIMIT: the value is not copied, because no budget would count the copy. Tested by
/// `a_large_value_is_dumped_without_a_copy`.
fn write_literal(out: &mut impl Write, value: ValueRef<'_>) -> io::Result<()> {
    match value {
        ValueRef::Null => out.write_all(b"NULL"),
        // The literal would be read as a real: its digits alone are one too large.
        ValueRef::Integer(i64::MIN) => out.write_all(b"-9223372036854775807-1"),
        ValueRef::Integer(integer) => write!(out, "{integer}"),
        ValueRef::Real(real) if real.is_infinite() => {
            out.write_all(if real > 0.0 { b"9.0e+999" } else { b"-9.0e+999" })
        }
        // The shortest digits that mean this number, with the point that makes it a real.
        ValueRef::Real(real) => write!(out, "{real:?}"),
        ValueRef::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') && !text.contains("\r\n") => {
                for (index, piece) in text.split('\'').enumerate() {
                    out.write_all(if index == 0 { b"'" } else { b"''" })?;
                    out.write_all(piece.as_bytes())?;
                }
                out.write_all(b"'")
            }
            // A NUL ends SQL text, SQLite's shell drops a CR at the end of a line, and text may be invalid
            // UTF-8.
            _ => {
                out.write_all(b"CAST(")?;
                write_blob(out, bytes)?;
                out.write_all(b" AS TEXT)")
            }
        },
        ValueRef::Blob(blob) => write_blob(out, blob),
    }
}

pub(super) fn write_blob(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    out.write_all(b"X'")?;
    for piece in bytes.chunks(4096) {
        let digits = |byte: &u8| [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]];
        let text: Vec<[u8; 2]> = piece.iter().map(digits).collect();
        out.write_all(text.as_flattened())?;
    }
    out.write_all(b"'")
}
