//! A [`SavedTable`] brings one table of an SQLite file into a database, with its rowids, indexes and
//! triggers.

use super::dialect::tokens::unquoted;
use super::error::Circumstances;
use super::statement::owned;
use super::{Args, Budget, Connection, Error, LocalFile, Value, quoted, structure};
use rusqlite::types::ValueRef;
use rusqlite::{OpenFlags, OptionalExtension};

/// The tables that refer to `?1` by a foreign key, and that table itself.
const RELATED: &str = "SELECT name FROM main.sqlite_schema AS t WHERE type = 'table' AND (name = ?1 COLLATE NOCASE \
    OR EXISTS (SELECT 1 FROM pragma_foreign_key_list(t.name) WHERE \"table\" = ?1 COLLATE NOCASE))";

/// The types, functions and sequences of PostgreSQL's dialect, apart from `?1`.
const NEEDABLE: &str = "SELECT name, sql FROM sqlite_schema WHERE name <> ?1 AND (name GLOB '_orion_sql/type/*' \
    OR name GLOB '_orion_sql/routine/*' OR sql GLOB 'CREATE TABLE * /[*]pg {\"sequence\":*')";

/// A table in a file, and the statements that create it.
pub struct SavedTable {
    file: rusqlite::Connection,
    /// Its name in the target, to which it has been renamed in the file.
    name: String,
    replaces: bool,
    /// The table's definition, and then those of its indexes and triggers.
    definitions: Vec<String>,
    /// The quoted columns that are stored, and the rowid.
    columns: Vec<String>,
    /// The highest rowid that AUTOINCREMENT has given out.
    sequence: Option<i64>,
}

impl SavedTable {
    /// Opens a temporary file, which this may change. With a `new_name` the copy replaces no table and has no
    /// foreign keys, and that name becomes a prefix of the names of its indexes and triggers.
    pub fn open(file: LocalFile<'_>, table: &str, new_name: Option<&str>) -> Result<SavedTable, Error> {
        let mut file = file.open(OpenFlags::SQLITE_OPEN_READ_WRITE).map_err(failed)?;
        structure::add_definitions(&mut file).map_err(failed)?;
        if new_name.is_none() && orion_lexer::names::is_interwoven(table) {
            return Err(Error::arguments(format!(
                "other tables must agree with {table:?}; restore it under another name, or restore the whole database"
            )));
        }
        let find =
            "SELECT name, type, wr FROM pragma_table_list WHERE schema = 'main' AND name = ? COLLATE NOCASE";
        let found = file.query_row(find, [table], |row| <(String, String, bool)>::try_from(row));
        let (mut name, is_without_rowid) = match found.optional().map_err(failed)? {
            None => return Err(Error::arguments(format!("that state has no table {table:?}"))),
            Some((name, kind, without)) if kind == "table" && !name.starts_with("sqlite_") => (name, without),
            Some(_) => {
                return Err(Error::arguments(format!(
                    "{table:?} is not an ordinary table; copy its rows from a view of the past, or restore the \
                     whole database"
                )));
            }
        };
        if let Some(new) = new_name.filter(|new| !new.eq_ignore_ascii_case(&name)) {
            // With `writable_schema`, a view or trigger that has become invalid does not prevent the rename.
            let rename = format!(
                "PRAGMA foreign_keys = OFF; PRAGMA writable_schema = ON; DROP TABLE IF EXISTS {1}; \
                 ALTER TABLE {0} RENAME TO {1}",
                quoted(&name),
                quoted(new)
            );
            file.execute_batch(&rename).map_err(failed)?;
            new.clone_into(&mut name);
        }
        let mut copy = SavedTable {
            file,
            name,
            replaces: new_name.is_none(),
            definitions: Vec::new(),
            columns: Vec::new(),
            sequence: None,
        };
        copy.read_schema(is_without_rowid).map_err(failed)?;
        Ok(copy)
    }

    fn read_schema(&mut self, is_without_rowid: bool) -> rusqlite::Result<()> {
        let mut objects = self.file.prepare(
            "SELECT type, name, sql FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL \
             ORDER BY type != 'table', rowid",
        )?;
        for object in objects.query_map([&self.name], |row| <(String, String, String)>::try_from(row))? {
            let (kind, name, sql) = object?;
            self.definitions.push(match kind.as_str() {
                _ if self.replaces => sql,
                "table" => with_prefixed_keys(without_foreign_keys(&sql), &self.name),
                _ => renamed(sql, &kind, &format!("{}_{name}", self.name)),
            });
        }
        let mut columns = self
            .file
            .prepare("SELECT name, hidden FROM pragma_table_xinfo(?)")?;
        let columns = columns.query_map([&self.name], |row| <(String, i64)>::try_from(row))?;
        let columns = columns.collect::<rusqlite::Result<Vec<_>>>()?;
        let is_free = |alias: &&str| !columns.iter().any(|(name, _)| name.eq_ignore_ascii_case(alias));
        let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(is_free);
        self.columns
            .extend(rowid.filter(|_| !is_without_rowid).map(str::to_owned));
        let stored = columns.iter().filter(|(_, hidden)| *hidden == 0);
        self.columns.extend(stored.map(|(name, _)| quoted(name)));
        if self.file.table_exists(Some("main"), "sqlite_sequence")? {
            let read = "SELECT max(seq) FROM sqlite_sequence WHERE name = ?";
            self.sequence = self.file.query_row(read, [&self.name], |row| row.get(0))?;
        }
        Ok(())
    }

    /// Creates the table in one transaction. No trigger fires, and no foreign key cascades. The connection
    /// must hold the write lock.
    pub fn write_to(&self, connection: &mut Connection) -> Result<(), Error> {
        let mut target = Target(connection);
        let enforced = target.number("PRAGMA foreign_keys", &[])?;
        target.run("PRAGMA foreign_keys = OFF", Vec::new())?;
        let written = self.write(&mut target);
        if written.is_err() {
            target.0.rollback();
        }
        let reset = target.run(&format!("PRAGMA foreign_keys = {enforced}"), Vec::new());
        written.and(reset.map(drop))
    }

    fn write(&self, target: &mut Target<'_>) -> Result<(), Error> {
        let (name, mut sequence) = (self.name.as_str(), self.sequence);
        target.run("BEGIN IMMEDIATE", Vec::new())?;
        self.check_needs(target)?;
        let violations = self.replaces.then(|| target.violations(name)).transpose()?;
        let time_to_live = self.time_to_live(target)?;
        if self.replaces {
            // An id that was given out since is not given out again.
            let has_sequences = "SELECT count(*) FROM main.sqlite_schema WHERE name = 'sqlite_sequence'";
            if sequence.is_some() && target.number(has_sequences, &[])? > 0 {
                let present = "SELECT max(seq) FROM main.sqlite_sequence WHERE name = ? COLLATE NOCASE";
                sequence = sequence.max(Some(target.number(present, &[name])?));
            }
            target.run(&format!("DROP TABLE IF EXISTS main.{}", quoted(name)), Vec::new())?;
        }
        for (index, definition) in self.definitions.iter().enumerate() {
            target.run(definition, Vec::new())?;
            if index == 0 {
                self.write_rows(target)?;
            }
        }
        if let Some(sequence) = sequence {
            let row = vec![Value::Text(name.to_owned()), Value::Integer(sequence)];
            target.run(
                "DELETE FROM main.sqlite_sequence WHERE name = ?",
                row[..1].to_vec(),
            )?;
            target.run("INSERT INTO main.sqlite_sequence VALUES (?, ?)", row)?;
        }
        if let Some(row) = time_to_live {
            let marks = ", ?".repeat(row.len() - 1);
            target.run(&format!("INSERT INTO main._orion_actions VALUES (?{marks})"), row)?;
        }
        if let Some(before) = violations {
            let added = target.violations(name)? - before;
            if added > 0 {
                return Err(Error::arguments(format!(
                    "{added} more rows would violate foreign keys; restore the tables that {name:?} refers to \
                     first, or restore it under another name and merge the rows"
                )));
            }
            target.rebuild_text_indexes(name)?;
            self.write_definition(target)?;
        }
        target.run("COMMIT", Vec::new()).map(drop)
    }

    /// The row of the replaced table's time to live, which the DROP ends. The saved table may be an earlier one of
    /// that name, so it must have the same columns, or have had that definition.
    fn time_to_live(&self, target: &mut Target<'_>) -> Result<Option<Vec<Value>>, Error> {
        const ROW: &str = "FROM main._orion_actions WHERE kind = 'ttl' AND name = ? COLLATE NOCASE";
        const COLUMNS: &str = "SELECT json_group_array(name) FROM pragma_table_xinfo(?, 'main')";
        let has_actions = "SELECT count(*) FROM main.sqlite_schema WHERE name = '_orion_actions'";
        if !self.replaces || target.number(has_actions, &[])? == 0 {
            return Ok(None);
        }
        let mut is_unchanged = |query: &str| -> Result<bool, Error> {
            let saved = self
                .file
                .query_row(query, [&self.name], |row| row.get_ref(0).map(owned));
            let present = target.texts(query, &[&self.name])?.concat();
            Ok(saved.is_ok_and(|saved| present == [saved]))
        };
        if !is_unchanged(COLUMNS)?
            && !is_unchanged(&format!("SELECT salt || (definition ->> 'column') {ROW}"))?
        {
            return Ok(None);
        }
        Ok(target.texts(&format!("SELECT * {ROW}"), &[&self.name])?.pop())
    }

    /// Fails unless the target has the types, functions and sequences of PostgreSQL's dialect that the table
    /// names. A later type or function can have the oid of a dropped one, so its name must match too.
    fn check_needs(&self, target: &mut Target<'_>) -> Result<(), Error> {
        let mut objects = self.file.prepare(NEEDABLE).map_err(failed)?;
        let objects = objects.query_map([&self.name], |row| <(String, String)>::try_from(row));
        for object in objects.map_err(failed)? {
            let (key, sql) = object.map_err(failed)?;
            let (mention, name, head) = match sql.split_once(r#""name":""#) {
                Some((before, after)) => {
                    let name = after.split('"').next().unwrap_or_default();
                    (
                        key.rsplit('/').next(),
                        name,
                        format!(r#"{before}"name":"{name}""#),
                    )
                }
                None => (key.rsplit('.').next(), key.as_str(), String::new()),
            };
            let is_needed = self
                .definitions
                .iter()
                .any(|own| own.contains(mention.unwrap_or_default()));
            let find =
                "SELECT count(*) FROM main.sqlite_schema WHERE name = ?1 AND substr(sql, 1, length(?2)) = ?2";
            if is_needed && target.number(find, &[&key, &head])? == 0 {
                return Err(Error::arguments(format!(
                    "table {:?} needs {name:?}, which has been dropped or renamed since; restore the whole \
                     database under a new name, and copy the table from there",
                    self.name
                )));
            }
        }
        Ok(())
    }

    /// A table of CQL or AQL gets the definition that it had, or loses its present one.
    fn write_definition(&self, target: &mut Target<'_>) -> Result<(), Error> {
        let Some((catalog, condition)) = orion_lexer::names::definition_of(&self.name) else {
            return Ok(());
        };
        if target.number(
            "SELECT count(*) FROM main.sqlite_schema WHERE name = ?",
            &[catalog],
        )? > 0
        {
            target.texts(
                &format!("DELETE FROM main.{catalog} WHERE {condition}"),
                &[&self.name],
            )?;
        }
        if !self.file.table_exists(Some("main"), catalog).map_err(failed)? {
            return Ok(());
        }
        let cells = |row: &rusqlite::Row<'_>| {
            (0..row.as_ref().column_count())
                .map(|index| row.get_ref(index).map(owned))
                .collect::<rusqlite::Result<Vec<_>>>()
        };
        let row = self.file.query_row(
            &format!("SELECT * FROM {catalog} WHERE {condition}"),
            [&self.name],
            cells,
        );
        if let Some(row) = row.optional().map_err(failed)? {
            target.run(
                &format!(
                    "INSERT INTO main.{catalog} VALUES (?{})",
                    ", ?".repeat(row.len() - 1)
                ),
                row,
            )?;
        }
        Ok(())
    }

    fn write_rows(&self, target: &mut Target<'_>) -> Result<(), Error> {
        let (table, columns) = (quoted(&self.name), self.columns.join(", "));
        let mut select = (self
            .file
            .prepare(&format!("SELECT {columns} FROM {table} NOT INDEXED")))
        .map_err(failed)?;
        let mut rows = select.raw_query();
        while let Some(row) = rows.next().map_err(failed)? {
            let (mut places, mut values) = (Vec::new(), Vec::new());
            for index in 0..self.columns.len() {
                let (place, value) = match row.get_ref(index).map_err(failed)? {
                    // A `Value` cannot hold such text.
                    ValueRef::Text(text) if str::from_utf8(text).is_err() => {
                        ("CAST(? AS TEXT)", ValueRef::Blob(text))
                    }
                    value => ("?", value),
                };
                places.push(place);
                values.push(owned(value));
            }
            // OR ABORT overrides a conflict clause of the table, which could drop a row.
            let insert = format!(
                "INSERT OR ABORT INTO main.{table} ({columns}) VALUES ({})",
                places.join(", ")
            );
            target.run(&insert, values)?;
        }
        Ok(())
    }
}

struct Target<'a>(&'a mut Connection);

impl Target<'_> {
    fn run(&mut self, sql: &str, args: Vec<Value>) -> Result<Vec<Vec<Value>>, Error> {
        let limits = &self.0.options().limits;
        let mut budget = Budget::lasting(limits.statement_time, limits.result_bytes);
        Ok(self
            .0
            .execute(sql, &Args::positional(args), true, &mut budget)?
            .rows)
    }

    fn texts(&mut self, sql: &str, args: &[&str]) -> Result<Vec<Vec<Value>>, Error> {
        self.run(sql, args.iter().map(|it| Value::Text((*it).to_owned())).collect())
    }

    /// The query's only value, or 0.
    fn number(&mut self, sql: &str, args: &[&str]) -> Result<i64, Error> {
        Ok(match self.texts(sql, args)?.concat()[..] {
            [Value::Integer(number)] => number,
            _ => 0,
        })
    }

    /// Counts the rows of a table, and of those that refer to it, whose foreign keys have no parent.
    fn violations(&mut self, table: &str) -> Result<i64, Error> {
        let mut count = 0;
        for name in self.texts(RELATED, &[table])?.concat() {
            if let Value::Text(name) = name {
                count += self.number("SELECT count(*) FROM pragma_foreign_key_check(?)", &[&name])?;
            }
        }
        Ok(count)
    }

    /// Rebuilds the full-text indexes whose option `content` names the table.
    fn rebuild_text_indexes(&mut self, table: &str) -> Result<(), Error> {
        let all = "SELECT name, sql FROM main.sqlite_schema WHERE sql LIKE 'CREATE VIRTUAL TABLE%USING%fts%'";
        for row in self.texts(all, &[])? {
            let [Value::Text(index), Value::Text(sql)] = &row[..] else {
                continue;
            };
            let tokens = orion_lexer::tokens(sql).filter(|(_, token)| !token.is_blank());
            let words = Vec::from_iter(tokens.map(|(range, _)| &sql[range]));
            let names_table = |option: &[&str]| {
                option[0].eq_ignore_ascii_case("content")
                    && option[1] == "="
                    && unquoted(option[2]).eq_ignore_ascii_case(table)
            };
            if words.windows(3).any(names_table) {
                self.run(
                    &format!("INSERT INTO main.{0} ({0}) VALUES ('rebuild')", quoted(index)),
                    Vec::new(),
                )?;
            }
        }
        Ok(())
    }
}

/// Removes the foreign keys from a table's definition. A delete in a present table would otherwise cascade
/// into a saved copy, or be refused because of it.
fn without_foreign_keys(sql: &str) -> String {
    let tokens = orion_lexer::tokens(sql).filter(|(_, token)| !token.is_blank());
    let ranges = Vec::from_iter(tokens.map(|(range, _)| range));
    let is = |at: usize, word: &str| {
        ranges
            .get(at)
            .is_some_and(|it| sql[it.clone()].eq_ignore_ascii_case(word))
    };
    let after_list = |at: usize| {
        (at..ranges.len())
            .find(|at| is(*at, ")"))
            .map_or(at, |end| end + 1)
    };
    let (mut kept, mut copied, mut at) = (String::new(), 0, 0);
    while at < ranges.len() {
        // Both words are reserved, so neither can be a bare name.
        let (mut first, is_of_table) = (at, is(at, "FOREIGN"));
        if !is_of_table && !is(at, "REFERENCES") {
            at += 1;
            continue;
        }
        at = 2 + if is_of_table { after_list(at) } else { at };
        at = if is(at, "(") { after_list(at) } else { at };
        loop {
            at += match () {
                () if is(at, "ON") && (is(at + 2, "SET") || is(at + 2, "NO")) => 4,
                () if is(at, "ON") => 3,
                () if is(at, "MATCH")
                    || is(at, "INITIALLY")
                    || (is(at, "NOT") && is(at + 1, "DEFERRABLE")) =>
                {
                    2
                }
                () if is(at, "DEFERRABLE") => 1,
                () => break,
            };
        }
        first -= 2 * usize::from(first >= 2 && is(first - 2, "CONSTRAINT"));
        if is_of_table && is(first - 1, ",") {
            first -= 1;
        }
        kept.push_str(&sql[copied..ranges[first].start]);
        // A table constraint may follow without a comma.
        kept.push(
            if is(first, ",") && !is(at, ",") && !is(at, ")") && !is(at, "FOREIGN") {
                ','
            } else {
                ' '
            },
        );
        copied = ranges.get(at - 1).map_or(sql.len(), |last| last.end);
    }
    kept + &sql[copied..]
}

/// Puts a prefix before the names of a table's keys, which PostgreSQL's dialect shows as indexes.
fn with_prefixed_keys(mut sql: String, prefix: &str) -> String {
    let tokens = orion_lexer::tokens(&sql).filter(|(_, token)| !token.is_blank());
    let ranges = Vec::from_iter(tokens.map(|(range, _)| range));
    for [first, name, kind] in ranges.array_windows().rev() {
        let is = |range: &std::ops::Range<usize>, word: &str| {
            sql.get(range.clone())
                .is_some_and(|own| own.eq_ignore_ascii_case(word))
        };
        if is(first, "CONSTRAINT") && (is(kind, "PRIMARY") || is(kind, "UNIQUE")) {
            let new = quoted(&format!("{prefix}_{}", unquoted(&sql[name.clone()])));
            sql.replace_range(name.clone(), &new);
        }
    }
    sql
}

/// Replaces the name in a stored definition, where it follows the word for its `kind`.
fn renamed(mut sql: String, kind: &str, name: &str) -> String {
    let old = {
        let words = orion_lexer::tokens(&sql).filter(|(_, token)| !token.is_blank());
        let mut from_kind = words.skip_while(|(range, _)| !sql[range.clone()].eq_ignore_ascii_case(kind));
        from_kind.nth(1)
    };
    if let Some((range, _)) = old {
        sql.replace_range(range, &quoted(name));
    }
    sql
}

fn failed(error: rusqlite::Error) -> Error {
    Error::from_sqlite(error, Circumstances::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_keys_are_removed_and_other_constraints_stay() {
        crate::vfs::start().expect("SQLite starts");
        for columns in [
            "a REFERENCES p NOT NULL, b UNIQUE",
            "a CONSTRAINT k REFERENCES p (id) ON DELETE SET NULL ON UPDATE CASCADE NOT NULL, b UNIQUE",
            "a NOT NULL REFERENCES \"p\" MATCH FULL NOT DEFERRABLE, b DEFAULT 'REFERENCES' UNIQUE",
            "a NOT NULL, b, CONSTRAINT k FOREIGN KEY (a, b) REFERENCES p (x, y) ON DELETE NO ACTION UNIQUE (b)",
            "a NOT NULL, b, UNIQUE (b), FOREIGN KEY (a) REFERENCES p DEFERRABLE INITIALLY DEFERRED, \
             FOREIGN KEY (b) REFERENCES p",
        ] {
            let sqlite = rusqlite::Connection::open_in_memory().expect("it opens");
            let sql = without_foreign_keys(&format!("CREATE TABLE t ({columns})"));
            sqlite.execute_batch(&sql).expect(&sql);
            let count = "SELECT (SELECT count(*) FROM pragma_foreign_key_list('t')), \
                (SELECT count(*) FROM pragma_index_list('t')), sum(\"notnull\") FROM pragma_table_info('t')";
            let counts = sqlite.query_row(count, [], |row| <(i64, i64, i64)>::try_from(row));
            assert_eq!(counts.expect("read"), (0, 1, 1), "{sql}");
        }
    }
}
