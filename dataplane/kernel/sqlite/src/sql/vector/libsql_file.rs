//! Converts the vector indexes of a database that libSQL made.
//!
//! libSQL leaves the b-tree of a vector index empty, which is corruption to stock SQLite. It keeps the index
//! as a graph in the table `<index>_shadow`, and lists the graphs in [`GRAPHS`]. Nothing here would update a
//! graph, and an embedded replica would answer from the outdated one. So each index is created again, and its
//! graph is dropped.

use super::VectorIndex;
use crate::sql::shadow_index::ShadowIndex;
use crate::sql::structure::{add_definitions, check_pages, open_for_check};
use crate::sql::{FileError, LocalFile, quoted};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

/// libSQL's table with one row for each vector index.
pub(in crate::sql) const GRAPHS: &str = "libsql_vector_meta_shadow";

impl LocalFile<'_> {
    /// Converts libSQL's vector indexes in place, and builds all shadow indexes again, because another program
    /// may have changed their tables. It leaves any other file as it is. Call it before
    /// [`LocalFile::check`], and only on a disposable copy: a failure can leave the file
    /// damaged. The work ends early once `is_cancelled`. `format_level` is that of the group that gets the file.
    pub fn convert_vector_indexes(
        self,
        format_level: u32,
        is_cancelled: impl FnMut() -> bool + Clone + Send + 'static,
    ) -> Result<(), FileError> {
        let found = open_for_check(self, is_cancelled.clone())
            .and_then(|file| Ok((VectorIndex::all(&file, "main")?, ShadowIndex::all(&file)?, file)));
        // The check that follows says what is wrong with a file whose schema cannot be read.
        let Ok((mut indexes, shadowed, file)) = found else {
            return Ok(());
        };
        indexes.retain(|index| index.column_type.is_none());
        if indexes.is_empty() && shadowed.is_empty() {
            return Ok(());
        }
        // A write to a damaged file could hide the damage from the later check.
        check_pages(&file)?;
        drop(file);
        let mut file = self.open(OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        file.progress_handler(10_000, Some(is_cancelled))?;
        file.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
        add_definitions(&mut file)?;
        file.execute_batch(
            "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA foreign_keys=OFF; BEGIN",
        )?;
        for index in indexes {
            index.drop_from(&file)?;
            index.create(&file)?;
        }
        for index in ShadowIndex::all(&file)? {
            index.build(&file, format_level)?;
        }
        Ok(file.execute_batch("COMMIT")?)
    }
}

/// Drops libSQL's graph for the index `name`, if there is one. A dump from libSQL restores the graph before
/// it creates the index.
pub(super) fn drop_graph(sqlite: &Connection, schema: &str, name: &str) -> rusqlite::Result<()> {
    let schema = quoted(schema);
    let listed = format!("SELECT 1 FROM {schema}.sqlite_schema WHERE type = 'table' AND name = '{GRAPHS}'");
    let entry = format!("FROM {schema}.{GRAPHS} WHERE name = ?1");
    if !sqlite.prepare(&listed)?.exists([])?
        || !sqlite.prepare(&format!("SELECT 1 {entry}"))?.exists([name])?
    {
        return Ok(());
    }
    sqlite
        .prepare(&format!("DELETE {entry}"))?
        .query([name])?
        .next()?;
    let graph = quoted(&format!("{name}_shadow"));
    sqlite.execute_batch(&format!("DROP TABLE IF EXISTS {schema}.{graph}"))?;
    if !sqlite
        .prepare(&format!("SELECT 1 FROM {schema}.{GRAPHS}"))?
        .exists([])?
    {
        sqlite.execute_batch(&format!("DROP TABLE {schema}.{GRAPHS}"))?;
    }
    Ok(())
}
