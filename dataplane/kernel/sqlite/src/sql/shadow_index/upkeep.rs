//! Keeps shadow indexes equal to their tables.
//!
//! In a database that has one, each write runs in a savepoint. The preupdate hook collects the rowids whose
//! values change, and their entries are replaced before the savepoint is released. A change of the schema builds
//! and drops the tables of the indexes that it adds and removes, and REINDEX builds them again. In any other
//! database, a write only compares the schema cookie with that of the last check.

use super::{PREFIX, ShadowIndex};
use crate::sql::connection::Connection;
use crate::sql::dialect::tokens;
use crate::sql::error::refusal;
use crate::sql::row_changes::{Effect, Stepped, Undo};
use crate::sql::schema_change::SchemaChange;
use crate::sql::statement::failure;
use crate::vfs::{self, Operation, RowChange, Side};
use orion_core::entry::SHADOW_INDEX_FORMAT;
use rusqlite::{Result, ffi};
use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// LIMIT: the runs of rowids that a statement collects for one index. With more, it builds the index again.
const RUNS_MAX: usize = 1 << 18;

/// What a connection knows about the shadow indexes of its database.
#[derive(Default)]
pub(in crate::sql) struct Known {
    /// Those of the committed schema with this cookie.
    indexes: RefCell<Option<(u32, Arc<[ShadowIndex]>)>>,
    /// The open transaction may have changed them, and a rollback may change them back.
    are_in_flux: Cell<bool>,
}

impl Known {
    /// Called before each statement that starts outside a transaction.
    pub(in crate::sql) fn begin_transaction(&self) {
        self.are_in_flux.set(false);
    }

    /// Makes the next write read the schema again.
    pub(in crate::sql) fn forget(&self) {
        self.indexes.take();
    }
}

/// The rowids that a statement has changed for one index.
struct Changed {
    runs: Vec<RangeInclusive<i64>>,
    /// Whether the index must be built again.
    is_whole: bool,
}

impl Changed {
    fn note(&mut self, index: &ShadowIndex, row: &RowChange<'_>) -> Result<()> {
        let (old, new) = (row.rowid(Side::Old), row.rowid(Side::New));
        match (row.operation, index.position) {
            (Operation::Insert, _) => self.add(new),
            (Operation::Delete, _) => self.add(old),
            (_, Some(at)) if old == new && row.value(Side::Old, at)? == row.value(Side::New, at)? => {}
            _ => [old, new].into_iter().for_each(|rowid| self.add(rowid)),
        }
        Ok(())
    }

    fn add(&mut self, rowid: i64) {
        match (self.runs.len(), self.runs.last_mut()) {
            (_, Some(run)) if (*run.start()..=run.end().saturating_add(1)).contains(&rowid) => {
                *run = *run.start()..=rowid.max(*run.end())
            }
            (RUNS_MAX, _) => self.is_whole = true,
            _ => self.runs.push(rowid..=rowid),
        }
    }

    fn apply(self, index: &ShadowIndex, sqlite: &rusqlite::Connection, format_level: u32) -> Result<()> {
        match self.runs.is_empty() {
            _ if self.is_whole => index.build(sqlite, format_level),
            true => Ok(()),
            false => index.update(sqlite, self.runs.into_iter().flatten()),
        }
    }
}

/// The index or table that a REINDEX names, which is empty for all. `None` for another statement.
fn reindexed(sql: &str) -> Option<String> {
    let mut words = tokens::of_statement(sql);
    words.next().filter(|verb| verb.is("REINDEX"))?;
    Some(
        words
            .last()
            .map(|name| tokens::unquoted(name.text).into_owned())
            .unwrap_or_default(),
    )
}

impl Connection {
    /// Runs the write `sql` by `step`, and brings the shadow indexes up to date.
    pub(in crate::sql) fn updating_shadow_indexes<T>(
        &self,
        sql: &str,
        change: Option<&SchemaChange>,
        step: impl FnOnce() -> Stepped<T>,
    ) -> Stepped<T> {
        let effect = Effect::of(sql);
        let reindexed = effect.is_none().then(|| reindexed(sql)).flatten();
        let effect = effect.or(reindexed.as_ref().map(|_| Effect::Schema));
        let effect = effect.filter(|_| !self.link.is_read_only() && !self.must_lock_to_write());
        let Some(effect) = effect else {
            return step();
        };
        let adds_one = change.is_some_and(SchemaChange::adds_shadow_index);
        if adds_one && self.link.backend().format_level() < SHADOW_INDEX_FORMAT {
            return Err(refusal(format!(
                "this index needs format level {SHADOW_INDEX_FORMAT}; upgrade all members of the group and finalize the upgrade"
            )));
        }
        let indexes = self.shadow_indexes()?;
        if indexes.is_empty() && !adds_one {
            return step();
        }
        self.enable_row_reports()?;
        let nothing_yet = |index: &ShadowIndex| {
            let names = ["", &index.definition.name, &index.definition.table];
            let is_named = |named: &String| names.iter().any(|name| name.eq_ignore_ascii_case(named));
            Changed {
                runs: Vec::new(),
                is_whole: reindexed.as_ref().is_some_and(is_named),
            }
        };
        let changed = indexes.iter().map(nothing_yet).collect();
        self.undoing("orion_shadow_index", || {
            self.step_and_update(&indexes, changed, effect, step)
        })
    }

    /// The indexes of the version that the next write changes.
    fn shadow_indexes(&self) -> Result<Arc<[ShadowIndex]>> {
        let known = &self.shadow_indexes;
        let cookie = self.link.schema_cookie().filter(|_| !known.are_in_flux.get());
        if let Some((_, indexes)) = known
            .indexes
            .borrow()
            .as_ref()
            .filter(|(it, _)| Some(*it) == cookie)
        {
            return Ok(Arc::clone(indexes));
        }
        let indexes = Arc::from(self.internally(ShadowIndex::all)?);
        if self.has_ended_unnoticed() {
            return Err(failure(ffi::SQLITE_NOMEM));
        }
        known
            .indexes
            .replace(cookie.map(|cookie| (cookie, Arc::clone(&indexes))));
        Ok(indexes)
    }

    fn step_and_update<T>(
        &self,
        indexes: &[ShadowIndex],
        mut changed: Vec<Changed>,
        effect: Effect,
        step: impl FnOnce() -> Stepped<T>,
    ) -> std::result::Result<Stepped<T>, Undo> {
        self.internally(|sqlite| sqlite.execute_batch("SAVEPOINT orion_shadow_index"))?;
        let changes_schema = effect != Effect::Rows;
        self.shadow_indexes
            .are_in_flux
            .update(|are| are || changes_schema);
        let own_tables = || {
            changes_schema
                .then(|| self.internally(own_definitions))
                .transpose()
        };
        let tables_before = own_tables()?;
        let mut on_row = |row: &RowChange<'_>| {
            if row.table.starts_with(PREFIX.as_bytes()) {
                return Err(read_only());
            }
            let mut all = indexes.iter().zip(&mut changed);
            all.try_for_each(|(index, rows)| {
                match row.table.eq_ignore_ascii_case(index.definition.table.as_bytes()) {
                    true => rows.note(index, row),
                    false => Ok(()),
                }
            })
        };
        let (stepped, reported) = vfs::reporting_rows(&self.inner, &mut on_row, step);
        let stepped = self.kept(effect, stepped)?;
        reported?;
        if own_tables()? != tables_before {
            return Err(Some(read_only()));
        }
        if self.watch.is_inline() && (changes_schema || changed.iter().any(|rows| !rows.runs.is_empty())) {
            self.link.set_needs_blocking();
            return Err(Some(failure(ffi::SQLITE_INTERRUPT)));
        }
        let level = self.link.backend().format_level();
        self.internally(|sqlite| {
            self.counters.hiding(sqlite, || {
                match changes_schema {
                    true => follow_schema(sqlite, indexes, changed, level)?,
                    false => (changed.into_iter().zip(indexes))
                        .try_for_each(|(rows, index)| rows.apply(index, sqlite, level))?,
                }
                sqlite.execute_batch("RELEASE orion_shadow_index")
            })
        })?;
        Ok(stepped)
    }
}

/// Drops, updates and builds the indexes after a change of the schema.
fn follow_schema(
    sqlite: &rusqlite::Connection,
    before: &[ShadowIndex],
    changed: Vec<Changed>,
    format_level: u32,
) -> Result<()> {
    let after = ShadowIndex::all(sqlite)?;
    for (old, rows) in before.iter().zip(changed) {
        match after.iter().find(|new| new.is_like(old)) {
            Some(new) => rows.apply(new, sqlite, format_level)?,
            None => old.drop_tables(sqlite)?,
        }
    }
    let mut added = after
        .iter()
        .filter(|new| !before.iter().any(|old| old.is_like(new)));
    added.try_for_each(|index| index.build(sqlite, format_level))
}

/// The definitions of the tables of all shadow indexes, and of their own indexes and triggers.
fn own_definitions(sqlite: &rusqlite::Connection) -> Result<Option<String>> {
    let query = format!("SELECT group_concat(sql) FROM main.sqlite_schema WHERE tbl_name GLOB '{PREFIX}*'");
    sqlite.query_row(&query, [], |row| row.get(0))
}

fn read_only() -> rusqlite::Error {
    refusal(format!(
        "the tables named {PREFIX}* are parts of indexes and are read-only; DROP INDEX removes them"
    ))
}
