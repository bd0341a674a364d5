//! Loads a CSV file or an SQL script into a temporary SQLite file, which is then imported page for page.
//!
//! That way neither has the limits of a transaction on the server.

use super::Source;
use super::origin::{self, Origin};
use crate::cli::csv_file::{CsvFile, CsvOptions};
use crate::cli::input::Script;
use crate::cli::shell::END_OF_A_DAMAGED_DUMP;
use anyhow::{Context, bail, ensure};
use orion_plan::DumpTranslator;
use orion_sqlite::sql::{ScriptRunner, Splitter, quoted};
use rusqlite::Connection;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use std::fs::File;
use std::io::Read;
use tempfile::{NamedTempFile, TempPath};

const SQLITE_HEADER: &[u8] = b"SQLite format 3\0";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Sqlite,
    Script,
    Dump(Origin),
    Csv,
}

impl FileKind {
    pub(super) fn of(source: &Source) -> anyhow::Result<FileKind> {
        let kind = FileKind::by_content(source)?;
        ensure!(
            !source.skip_unsupported || matches!(kind, FileKind::Dump(_)),
            "it is not a dump of PostgreSQL or MySQL, so --skip-unsupported does not apply"
        );
        Ok(kind)
    }

    fn by_content(source: &Source) -> anyhow::Result<FileKind> {
        let mut head = Vec::new();
        let read = File::open(&source.file)?
            .take(origin::HEAD_BYTES)
            .read_to_end(&mut head);
        let is_plain = origin::check_plain(&source.file, &head);
        if let Err(error) = read {
            return is_plain.and(Err(error.into()));
        }
        let extension = source.file.extension().unwrap_or_default().to_ascii_lowercase();
        let has_csv_options = source.table.is_some() || source.csv != CsvOptions::default();
        Ok(match extension.to_str().unwrap_or_default() {
            _ if head.starts_with(SQLITE_HEADER) => {
                ensure!(
                    !has_csv_options,
                    "it is an SQLite file, so the CSV options do not apply"
                );
                FileKind::Sqlite
            }
            _ if has_csv_options => FileKind::Csv,
            "csv" | "tsv" | "tab" => FileKind::Csv,
            _ if let Err(error) = is_plain => return Err(error),
            _ if let Some(origin) = Origin::of(&head) => {
                crate::wings::require(origin.wing()).map_err(anyhow::Error::msg)?;
                ensure!(
                    source.file.is_file(),
                    "it is a pipe\nhelp: write the dump to a file, and import that"
                );
                FileKind::Dump(origin)
            }
            "sql" | "dump" => FileKind::Script,
            _ if head.is_empty() => FileKind::Sqlite,
            _ => bail!(
                "it is not a database of SQLite, or it is encrypted\nhelp: give an SQL dump the \
                 extension .sql, and a CSV file the extension .csv"
            ),
        })
    }
}

/// The file is deleted when the returned path, or this future, is dropped.
pub(super) async fn to_sqlite(kind: FileKind, source: &Source) -> anyhow::Result<TempPath> {
    let path = NamedTempFile::with_prefix("orion-import-")?.into_temp_path();
    let (mut database, source) = (Connection::open(&path)?, source.clone());
    let loaded = tokio::task::spawn_blocking(move || {
        database
            .execute_batch("PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA foreign_keys=OFF")?;
        database.authorizer(Some(no_other_files))?;
        match kind {
            FileKind::Csv => load_csv(&database, &source),
            FileKind::Script | FileKind::Sqlite | FileKind::Dump(_) => load_script(&database, &source),
        }
    });
    loaded.await?.map(|()| path)
}

/// A script must not open other files of this machine. VACUUM attaches a temporary one, which has no name.
fn no_other_files(context: AuthContext<'_>) -> Authorization {
    match context.action {
        AuthAction::Attach { filename: "" } => Authorization::Allow,
        AuthAction::Attach { .. } => Authorization::Deny,
        AuthAction::Unknown { code, .. } if code == rusqlite::ffi::SQLITE_ATTACH => Authorization::Deny,
        _ => Authorization::Allow,
    }
}

fn load_csv(database: &Connection, source: &Source) -> anyhow::Result<()> {
    let mut file = CsvFile::open(&source.file, &source.csv)?;
    let stem = || {
        source
            .file
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    let table = source.table.clone().unwrap_or_else(stem);
    database.execute_batch(&format!("BEGIN; {}", file.create_table(&table)?))?;
    let marks = vec!["?"; file.width()].join(",");
    let mut insert = database.prepare(&format!("INSERT INTO {} VALUES ({marks})", quoted(&table)))?;
    while let Some(row) = file.next_row()? {
        insert.execute(rusqlite::params_from_iter(row.iter().map(|field| &field.text)))?;
    }
    Ok(database.execute_batch("COMMIT")?)
}

/// Runs `sql` as it is if it is a dump's entry for a virtual table whose module is missing here. Such a table
/// cannot be created, but is kept as in an imported file.
fn keep_unknown_module(database: &Connection, sql: &str) -> anyhow::Result<bool> {
    let Some(module) = orion_plan::module_inserted_by(sql) else {
        return Ok(false);
    };
    let mut known = database.prepare("SELECT 1 FROM pragma_module_list WHERE name = ? COLLATE NOCASE")?;
    if known.exists([module])? {
        return Ok(false);
    }
    database.execute_batch("PRAGMA writable_schema=ON")?;
    database.execute(sql, [])?;
    database.execute_batch("PRAGMA writable_schema=OFF")?;
    Ok(true)
}

fn load_script(database: &Connection, source: &Source) -> anyhow::Result<()> {
    let mut script = Script::new(File::open(&source.file)?)?;
    let (mut splitter, mut translator) = (Splitter::default(), DumpTranslator::default());
    let runner = ScriptRunner::on(database)?;
    let run = |sql: String| anyhow::Ok(runner.run(&sql)?);
    let mut load_line = || {
        let Some(line) = script.next_line()? else {
            return Ok(false);
        };
        let is_damaged = splitter.is_blank() && line.trim_end() == END_OF_A_DAMAGED_DUMP;
        ensure!(
            !is_damaged,
            "the program that made this dump found an error in the database"
        );
        for sql in splitter.line(&line) {
            if keep_unknown_module(database, &sql)? {
                continue;
            }
            translator
                .translate(sql)
                .map_err(anyhow::Error::msg)?
                .into_iter()
                .try_for_each(run)?;
        }
        Ok(true)
    };
    let mut line = 1;
    while load_line().with_context(|| format!("line {line}"))? {
        line += 1;
    }
    let last = splitter
        .take_rest()
        .map(|sql| translator.translate(sql))
        .transpose();
    let last = last.map_err(anyhow::Error::msg)?.into_iter().flatten();
    last.chain(translator.finish())
        .try_for_each(run)
        .context("the last statement")?;
    ensure!(
        database.is_autocommit(),
        "the script ends inside a transaction, so it may be truncated"
    );
    Ok(())
}
