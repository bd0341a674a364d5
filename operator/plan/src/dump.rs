//! What `.dump` of SQLite's shell writes for SQLite's own tables, which no client may make here. For all who load such a text.
//!
//! Known by the shell's very words (src/shell.c.in, `dump_callback`); in any others the server refuses them.

const VIRTUAL_TABLE: &str = "it writes into sqlite_schema, as sqlite3 dumps virtual tables; write CREATE VIRTUAL TABLE in its place, as .dump of orion cli does, or copy the file by `orion db import`";

/// Whether a statement of a dump is to be run, or why the dump cannot be loaded.
pub fn is_needed_of_dump(sql: &str) -> Result<bool, &'static str> {
    let is_any = |beginnings: &[&str]| beginnings.iter().any(|beginning| sql.starts_with(beginning));
    if is_any(&["INSERT INTO sqlite_schema(", "INSERT INTO sqlite_master("]) {
        return Err(VIRTUAL_TABLE);
    }
    Ok(!is_any(&[
        // For the next one, and for virtual tables.
        "PRAGMA writable_schema=ON",
        // The first table with AUTOINCREMENT has made it.
        "CREATE TABLE IF NOT EXISTS sqlite_sequence(",
        // Samples of keys, which this SQLite neither takes nor reads.
        "INSERT INTO sqlite_stat4 VALUES(",
    ]))
}
