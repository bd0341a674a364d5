//! Checks the structure of an SQLite file before its pages become a database.
//!
//! Constraints are not checked: SQLite itself reads a file whose rows break a CHECK, NOT NULL, UNIQUE or
//! foreign key. The check is `PRAGMA quick_check`, which takes time in proportion to the file's size.
//!
//! LIMIT: it compares the number of an index's entries with its table, but not their contents.

use super::{LocalFile, dialect, functions};
use orion_core::page::{Extent, PageSize};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags};
use std::time::Duration;

/// How SQLite begins its findings about b-trees and the free list, and about the size of an index. They come
/// before all findings about rows, and nothing but their text tells them apart. Tested by
/// `damage_is_refused_and_broken_constraints_are_not`.
const STRUCTURAL: [&str; 2] = ["*** in database", "wrong # of entries in index"];

/// Why a file cannot become a database.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file's structure is corrupt.
    #[error(
        "the file is damaged: {0}; if only an index is damaged, `orion db import --as-sql` can copy the rows"
    )]
    Damaged(String),
    /// The file's text encoding is not UTF-8.
    #[error("the file's encoding is {0}, and pages can only be imported from a UTF-8 file")]
    Encoding(String),
    /// The check could not run.
    #[error("the file cannot be checked: {0}")]
    Unreadable(String),
}

impl From<rusqlite::Error> for FileError {
    fn from(error: rusqlite::Error) -> FileError {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                FileError::Damaged(error.to_string())
            }
            _ => FileError::Unreadable(error.to_string()),
        }
    }
}

/// Opens a file that may be damaged. Its statements end early once `is_cancelled`.
pub(super) fn open_for_check(
    file: LocalFile<'_>,
    is_cancelled: impl FnMut() -> bool + Send + 'static,
) -> rusqlite::Result<Connection> {
    let mut file = file.open(OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    file.busy_timeout(Duration::ZERO)?;
    file.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    file.progress_handler(10_000, Some(is_cancelled))?;
    add_definitions(&mut file)?;
    file.execute_batch("PRAGMA cell_size_check=ON")?;
    Ok(file)
}

/// Registers the functions and collations that the schema of a file may name.
pub(super) fn add_definitions(file: &mut Connection) -> rusqlite::Result<()> {
    functions::install_additions(file)?;
    // Applications register collations of their own, and the check cannot open an index without one.
    file.collation_needed(|file, name| file.create_collation(name, |a: &str, b: &str| a.cmp(b)))
}

/// Names the feature of libSQL that keeps SQLite from reading the file's schema, if there is one. The
/// connection is of no further use afterwards.
pub(super) fn unsupported_feature(file: &Connection) -> Option<&'static str> {
    // With this setting, SQLite skips the definitions that it cannot parse.
    file.set_db_config(DbConfig::SQLITE_DBCONFIG_WRITABLE_SCHEMA, true)
        .ok()?;
    let mut definitions = file
        .prepare("SELECT sql FROM sqlite_schema WHERE sql NOT NULL")
        .ok()?;
    let definitions = definitions.query_map([], |row| row.get::<_, String>(0)).ok()?;
    definitions
        .map_while(Result::ok)
        .find_map(|sql| dialect::unsupported_feature(&sql))
}

/// Checks only the b-trees and the free list.
pub(super) fn check_pages(file: &Connection) -> Result<(), FileError> {
    refuse_findings(file, &STRUCTURAL[..1])
}

/// Fails if the first finding of the check starts with one of `beginnings`.
fn refuse_findings(file: &Connection, beginnings: &[&str]) -> Result<(), FileError> {
    file.execute_batch("PRAGMA ignore_check_constraints=ON")?;
    let first = file.prepare("PRAGMA quick_check(1)")?.query_row([], |row| {
        Ok(row.get_ref(0)?.as_bytes().unwrap_or_default().to_vec())
    });
    let first = match first {
        // The structure was sound, and then the expression of a generated column failed for a row.
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::Unknown) => Vec::new(),
        first => first?,
    };
    let first = String::from_utf8_lossy(&first);
    if beginnings.iter().any(|beginning| first.starts_with(beginning)) {
        return Err(FileError::Damaged(
            first.lines().last().unwrap_or_default().to_owned(),
        ));
    }
    Ok(())
}

impl LocalFile<'_> {
    /// Checks the structure of the file, and returns its extent. The check ends early once `is_cancelled`.
    pub fn check(self, is_cancelled: impl FnMut() -> bool + Send + 'static) -> Result<Extent, FileError> {
        let file = open_for_check(self, is_cancelled)?;
        refuse_findings(&file, &STRUCTURAL).map_err(|error| match unsupported_feature(&file) {
            Some(feature) => FileError::Unreadable(feature.to_owned()),
            None => error,
        })?;
        let encoding: String = file.pragma_query_value(None, "encoding", |row| row.get(0))?;
        if encoding != "UTF-8" {
            return Err(FileError::Encoding(encoding));
        }
        let number = |name| file.pragma_query_value(None, name, |row| row.get::<_, u32>(0));
        let extent = Extent {
            page_count: number("page_count")?,
            page_size: PageSize::new(number("page_size")?),
        };
        let bytes = self
            .size()
            .map_err(|error| FileError::Unreadable(error.to_string()))?;
        match bytes < extent.bytes() {
            true => Err(FileError::Damaged(
                "it ends within a page, so it was cut short".to_owned(),
            )),
            false => Ok(extent),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::check_file;

    /// Checks a file that was made by `sql` and then changed by `damage`.
    fn check(sql: &str, damage: fn(&mut Vec<u8>)) -> Result<Extent, FileError> {
        crate::vfs::start().expect("SQLite starts");
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("file.db");
        let file = Connection::open(&path).expect("a file");
        file.create_collation("LOCALIZED", |a: &str, b: &str| b.cmp(a))
            .expect("a collation");
        file.execute_batch(sql).expect(sql);
        drop(file);
        let mut bytes = std::fs::read(&path).expect("read");
        damage(&mut bytes);
        std::fs::write(&path, bytes).expect("written");
        check_file(&path, || false)
    }

    #[test]
    fn damage_is_refused_and_broken_constraints_are_not() {
        let redefine = |name: &str, sql: &str| {
            format!("PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = '{sql}' WHERE name = '{name}'")
        };
        let rows = "CREATE TABLE t (a); INSERT INTO t VALUES (NULL), (1), (1), ('x');";
        for sound in [
            format!("{rows} {}", redefine("t", "CREATE TABLE t (a NOT NULL)")),
            format!(
                "{rows} {}",
                redefine("t", "CREATE TABLE t (a CHECK (own_function(a) > 5))")
            ),
            format!("{rows} {}", redefine("t", "CREATE TABLE t (a INT) STRICT")),
            format!(
                "{rows} CREATE INDEX i ON t (a); {}",
                redefine("i", "CREATE UNIQUE INDEX i ON t (a)")
            ),
            format!("{rows} CREATE INDEX i ON t (a COLLATE LOCALIZED)"),
            format!("{rows} ALTER TABLE t ADD COLUMN b TEXT AS (a ->> 'b')"),
        ] {
            assert_eq!(
                check(&sound, |_| {}).expect(&sound).page_size,
                Some(PageSize::DEFAULT)
            );
        }
        let partial = format!("{rows} CREATE INDEX i ON t (a) WHERE a = 1;");
        let damaged = [
            check(
                &format!("{partial} {}", redefine("i", "CREATE INDEX i ON t (a)")),
                |_| {},
            ),
            check(&format!("{rows} {}", redefine("t", "CREATE TABLE t (")), |_| {}),
            check(rows, |bytes| bytes[4096] = 0xff),
            check(rows, |bytes| bytes[4096 + 8..4096 + 12].fill(0xff)),
            check(rows, |bytes| bytes[39] = 1),
            check(rows, |bytes| bytes.truncate(4096)),
            check(rows, |bytes| bytes.truncate(8190)),
            check(rows, |bytes| bytes[0] = b'X'),
        ];
        for (number, checked) in damaged.into_iter().enumerate() {
            assert!(
                matches!(checked, Err(FileError::Damaged(_))),
                "{number}: {checked:?}"
            );
        }
        let wide = check(&format!("PRAGMA encoding='UTF-16'; {rows}"), |_| {});
        assert!(matches!(wide, Err(FileError::Encoding(_))), "{wide:?}");
    }
}
