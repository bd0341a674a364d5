//! Translates the dumps of `sqlite3`, Python's `iterdump` and D1 into statements that a server accepts.
//!
//! These dumps differ from ordinary scripts in three ways:
//! - They create a virtual table by a write to `sqlite_schema`, and fill its shadow tables as ordinary
//!   tables, before or after that. [`DumpTranslator`] lets those load, and at the end moves their rows into
//!   the shadow tables of a real CREATE VIRTUAL TABLE.
//! - They put rows before the rows or tables that these refer to. Only `sqlite3` turns foreign keys off for
//!   that, so a loader must recognize the other two ([`DumpOpening`]).
//! - `sqlite3` writes the bytes of a text as they are, also if they are not UTF-8 ([`escape_bytes`]).

use orion_migrate::lexer::{lexemes, statements};
use std::collections::HashSet;
use std::fmt::Write;

const SCHEMA_WRITE: &str = "it writes into sqlite_schema, which is only possible in the form in which dumps create \
    virtual tables; copy the database file with `orion db import` instead";

const RAW_BYTES: &str = "it has a zero byte, or bytes that are not UTF-8, outside the values of an INSERT";

/// The first statement of a dump that relies on foreign keys being off, and does not say so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DumpOpening {
    /// Python's. It is a dump only if all statements up to the COMMIT are those of one.
    Transaction,
    /// D1's. The dump has no transaction.
    DeferredKeys,
}

impl DumpOpening {
    /// The opening that this statement is, to the letter.
    pub fn of(sql: &str) -> Option<DumpOpening> {
        match Vec::from_iter(lexemes(sql).take(5))[..] {
            ["BEGIN", "TRANSACTION"] => Some(DumpOpening::Transaction),
            ["PRAGMA", "defer_foreign_keys", "=", "TRUE"] => Some(DumpOpening::DeferredKeys),
            _ => None,
        }
    }
}

/// Tells the statements of a dump from those of an ordinary script, whose rows must be checked.
#[derive(Debug, Default)]
pub struct DumpShape {
    /// The tables that the script has created so far.
    tables: HashSet<String>,
}

impl DumpShape {
    /// Whether a dump could go on with this statement. A dump fills only its own tables. None of its
    /// statements sets off a foreign key's action, so turning foreign keys off only skips their checks.
    pub fn admits(&mut self, sql: &str) -> bool {
        match Head::of(sql).words()[..] {
            ["insert", "into", "sqlite_schema" | "sqlite_master"] => {
                self.tables
                    .extend(VirtualTable::inserted_by(sql).map(|table| table.name));
                true
            }
            ["insert", "into", table] => {
                let is_own = table.starts_with("sqlite_") || self.tables.contains(table);
                is_own && !lexemes(sql).any(|word| word.eq_ignore_ascii_case("SELECT"))
            }
            ["create", "table", name, ..] | ["create", "virtual", "table", name, ..] => {
                self.tables.insert(name.to_owned());
                true
            }
            ["create" | "analyze", ..] | ["delete", "from", "sqlite_sequence"] => true,
            ["pragma", name, ..] => name != "foreign_keys",
            _ => false,
        }
    }
}

/// Whether a script that begins with these bytes is a dump of the `sqlite3` shell.
pub fn is_dump_of_sqlite3(head: &[u8]) -> bool {
    let mut lines = head.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    let first = lines.find(|line| !line.starts_with(b"/*"));
    first == Some(b"PRAGMA foreign_keys=OFF;") && lines.next() == Some(b"BEGIN TRANSACTION;")
}

/// The module of the virtual table that a dump creates with this statement, if it is a write to
/// `sqlite_schema`.
pub fn module_inserted_by(sql: &str) -> Option<String> {
    let ["insert", "into", "sqlite_schema" | "sqlite_master"] = Head::of(sql).words()[..] else {
        return None;
    };
    VirtualTable::inserted_by(sql).map(|table| table.module)
}

/// The bytes as a string. Each zero byte, and each that is not UTF-8, becomes a NUL and the character with
/// its number. [`DumpTranslator::translate`] brings them back.
pub fn escape_bytes(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(&chunk.valid().replace('\0', "\0\0"));
        text.extend(chunk.invalid().iter().flat_map(|byte| ['\0', char::from(*byte)]));
    }
    text
}

/// The statement with each escaped string written as a cast blob.
fn with_casts(sql: &str) -> Result<String, &'static str> {
    let mut out = String::with_capacity(sql.len());
    let mut rest = sql;
    for lexeme in lexemes(sql).filter(|lexeme| lexeme.contains('\0')) {
        let (before, after) = rest
            .split_once(lexeme)
            .filter(|_| lexeme.starts_with('\''))
            .ok_or(RAW_BYTES)?;
        out.extend([before, "CAST(X'"]);
        let text = unquoted(lexeme);
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            let bytes = match letter {
                '\0' => vec![
                    letters
                        .next()
                        .and_then(|it| u8::try_from(it).ok())
                        .ok_or(RAW_BYTES)?,
                ],
                _ => letter.to_string().into_bytes(),
            };
            // Writing to a String does not fail.
            bytes.iter().for_each(|byte| _ = write!(out, "{byte:02X}"));
        }
        out.push_str("' AS TEXT)");
        rest = after;
    }
    out.push_str(rest);
    Some(out).filter(|out| !out.contains('\0')).ok_or(RAW_BYTES)
}

/// The first lexemes of a statement, without quotes and in lower case.
struct Head(Vec<String>);

impl Head {
    fn of(sql: &str) -> Head {
        // An INSERT's values may be megabytes.
        let is_insert = lexemes(sql)
            .next()
            .is_some_and(|word| word.eq_ignore_ascii_case("INSERT"));
        let first = lexemes(sql).take(if is_insert { 3 } else { 9 });
        Head(first.map(|word| unquoted(word).to_ascii_lowercase()).collect())
    }

    /// Without IF NOT EXISTS.
    fn words(&self) -> Vec<&str> {
        let mut words = Vec::from_iter(self.0.iter().map(String::as_str));
        if let Some(at) = words
            .windows(3)
            .position(|three| three == ["if", "not", "exists"])
        {
            words.drain(at..at + 3);
        }
        words
    }
}

fn unquoted(lexeme: &str) -> String {
    let inner = lexeme.get(1..lexeme.len().saturating_sub(1)).unwrap_or_default();
    match lexeme.chars().next() {
        Some('[') => inner.to_owned(),
        Some(quote @ ('\'' | '"' | '`')) => inner.replace(&format!("{quote}{quote}"), &quote.to_string()),
        _ => lexeme.to_owned(),
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[derive(Debug)]
struct VirtualTable {
    name: String,
    module: String,
    definition: String,
    /// The tables that its module creates.
    shadows: Vec<String>,
}

impl VirtualTable {
    fn of(definition: &str) -> Option<VirtualTable> {
        let head = Head::of(definition);
        let ["create", "virtual", "table", name, "using", module, ..] = head.words()[..] else {
            return None;
        };
        let endings: &[&str] = match module {
            "fts5" => &["config", "content", "data", "docsize", "idx"],
            "fts4" => &["content", "docsize", "segdir", "segments", "stat"],
            "fts3" => &["content", "segdir", "segments"],
            "rtree" | "rtree_i32" | "geopoly" => &["node", "parent", "rowid"],
            _ => &[],
        };
        let words = Vec::from_iter(lexemes(definition).map(|word| unquoted(word).to_ascii_lowercase()));
        let is_content = |table: &String| words.windows(3).any(|option| option == ["content", "=", table]);
        let shadows = endings.iter().map(|ending| format!("{name}_{ending}"));
        Some(VirtualTable {
            name: name.to_owned(),
            module: module.to_owned(),
            definition: definition.to_owned(),
            shadows: shadows.filter(|table| !is_content(table)).collect(),
        })
    }

    /// The table that an INSERT into `sqlite_schema` creates.
    fn inserted_by(sql: &str) -> Option<VirtualTable> {
        let all = Vec::from_iter(lexemes(sql));
        let [.., "(", "'table'", ",", _, ",", _, ",", "0", ",", definition, ")"] = all[..] else {
            return None;
        };
        match statements(&unquoted(definition))?[..] {
            [definition] => VirtualTable::of(definition),
            _ => None,
        }
    }
}

/// Translates the statements of one transaction, one after the other.
#[derive(Debug, Default)]
pub struct DumpTranslator {
    /// Ordinary tables that the transaction has created.
    tables: HashSet<String>,
    /// Virtual tables that it has created by CREATE VIRTUAL TABLE.
    created: Vec<VirtualTable>,
    /// Virtual tables that wait for [`DumpTranslator::finish`].
    deferred: Vec<VirtualTable>,
    has_sequence_table: bool,
}

impl DumpTranslator {
    /// The statements to run in place of `sql`, or why the dump cannot be loaded.
    pub fn translate(&mut self, sql: String) -> Result<Vec<String>, &'static str> {
        let head = Head::of(&sql);
        let before = match head.words()[..] {
            ["insert", "into", "sqlite_schema" | "sqlite_master"] if !sql.contains('\0') => {
                self.deferred
                    .push(VirtualTable::inserted_by(&sql).ok_or(SCHEMA_WRITE)?);
                return Ok(Vec::new());
            }
            // This SQLite neither takes nor reads samples of keys.
            ["insert", "into", "sqlite_stat4"] => return Ok(Vec::new()),
            // Python also dumps the rows that a virtual table shows. Its shadow tables have them.
            ["insert", "into", table] if self.deferred.iter().any(|it| it.name == table) => {
                return Ok(Vec::new());
            }
            ["insert", "into", _] if sql.contains('\0') => return Ok(vec![with_casts(&sql)?]),
            _ if sql.contains('\0') => return Err(RAW_BYTES),
            ["pragma", "writable_schema", "=", "on" | "1" | "true"] => return Ok(Vec::new()),
            ["pragma", "writable_schema", "=", _] => return Ok(self.finish()),
            ["create", "table", "sqlite_sequence", ..] => return Ok(self.sequence_table()),
            ["delete", "from", "sqlite_sequence"] if !self.tables.is_empty() => self.sequence_table(),
            ["create", "table", name, ..] => {
                self.has_sequence_table |=
                    lexemes(&sql).any(|word| word.eq_ignore_ascii_case("AUTOINCREMENT"));
                self.tables.insert(name.to_owned());
                self.defer_owner_of(name)
            }
            ["create", "virtual", ..] => {
                self.created.extend(VirtualTable::of(&sql));
                Vec::new()
            }
            ["commit" | "end", ..] => std::mem::take(self).finish(),
            ["rollback"] | ["rollback", "transaction"] => {
                *self = DumpTranslator::default();
                Vec::new()
            }
            _ => Vec::new(),
        };
        Ok(before.into_iter().chain([sql]).collect())
    }

    /// The statements that create the virtual tables which still wait. A server lets shadow tables be written
    /// only directly after the CREATE, so their rows are set aside before it.
    pub fn finish(&mut self) -> Vec<String> {
        let mut all = Vec::new();
        for table in std::mem::take(&mut self.deferred) {
            let loaded = table
                .shadows
                .iter()
                .filter(|shadow| self.tables.contains(*shadow));
            let loaded = Vec::from_iter(loaded.map(|it| (quoted(it), quoted(&format!("{it} (loading)")))));
            for (shadow, staging) in &loaded {
                all.push(format!("CREATE TABLE {staging} AS SELECT * FROM {shadow}"));
                all.push(format!("DROP TABLE {shadow}"));
            }
            all.push(table.definition);
            for (shadow, staging) in &loaded {
                all.push(format!("DELETE FROM {shadow}"));
                all.push(format!("INSERT INTO {shadow} SELECT * FROM {staging}"));
            }
            all.extend(loaded.iter().map(|(_, staging)| format!("DROP TABLE {staging}")));
        }
        all
    }

    /// Python before 3.12 writes CREATE VIRTUAL TABLE, and then creates the shadow tables once more.
    fn defer_owner_of(&mut self, shadow: &str) -> Vec<String> {
        let owners = self
            .created
            .extract_if(.., |table| table.shadows.iter().any(|it| it == shadow));
        let owners = Vec::from_iter(owners);
        let drops = owners
            .iter()
            .map(|table| format!("DROP TABLE {}", quoted(&table.name)))
            .collect();
        self.deferred.extend(owners);
        drops
    }

    /// Only a table with AUTOINCREMENT makes SQLite create `sqlite_sequence`, which then stays.
    fn sequence_table(&mut self) -> Vec<String> {
        if std::mem::replace(&mut self.has_sequence_table, true) {
            return Vec::new();
        }
        let table = quoted("sequence (loading)");
        vec![
            format!("CREATE TABLE {table} (id INTEGER PRIMARY KEY AUTOINCREMENT)"),
            format!("DROP TABLE {table}"),
        ]
    }
}
