//! Ties each time to live to its table and its column, as SQLite ties an index to them.
//!
//! `orion-actions` stores a time to live as a row with the names of both ([`Definition`]). A statement that
//! creates, alters or drops a table changes those rows in the same savepoint:
//!
//! | what happens | the definition |
//! |---|---|
//! | the table or the column is renamed | gets the new name |
//! | the table or the column is dropped | ends |
//! | one of them is missing before the statement | ends, so that nothing which the statement creates gets it |
//!
//! A rebuild drops the table too. If the table has [heirs](table_copy::heirs) then, each gets a definition that
//! *waits*, and deletes nothing. That acts again once its rows are back under the table's name: because the heir
//! is renamed, or because it is dropped and the table of that name is its own heir. A table that was renamed
//! out of the way passes its definition back in the same manner, and also when an heir is renamed to its
//! old name.
//!
//! INVARIANT: a time to live never deletes rows of a table that only has the name of its own. Tested by
//! `a_later_table_or_column_of_the_same_name_gets_no_time_to_live`.

mod definition;
mod place;

use super::connection::Connection;
use super::dialect::tokens;
use super::row_changes::{Effect, Stepped, Undo};
use super::statement::failure;
use super::table_copy::{self, Heir, Successor};
use definition::Definition;
use place::Place;
use rusqlite::{Result, ffi};

/// LIMIT: how long a definition waits on an heir without a staging name. That may be a backup, which stays.
const WAIT_MS: i64 = 3_600_000;

/// A definition, and the state of its table before the statement.
struct Watched {
    definition: Definition,
    place: Place,
    /// Empty unless the statement may drop the table, or rename another one to its home.
    heirs: Vec<Heir>,
    /// Whether the definition acts, and another table has the name of its home.
    is_home_taken: bool,
}

impl Connection {
    /// Runs the write `sql` by `step`, and lets the times to live follow it. `dropped` is the table that it drops.
    pub(super) fn following_times_to_live<T>(
        &self,
        sql: &str,
        dropped: Option<&str>,
        step: impl FnOnce() -> Stepped<T>,
    ) -> Stepped<T> {
        if !defines_table(sql) || self.link.is_read_only() || self.link.lacks_write_lock() {
            return step();
        }
        let definitions = self.internally(Definition::all)?;
        if self.has_ended_unnoticed() {
            return Err(failure(ffi::SQLITE_NOMEM));
        }
        if definitions.is_empty() {
            return step();
        }
        self.undoing("orion_time_to_live", || {
            self.step_and_follow(definitions, sql, dropped, step)
        })
    }

    fn step_and_follow<T>(
        &self,
        definitions: Vec<Definition>,
        sql: &str,
        dropped: Option<&str>,
        step: impl FnOnce() -> Stepped<T>,
    ) -> std::result::Result<Stepped<T>, Undo> {
        let now_ms = self.options.clock.likeliest_ms().cast_signed();
        let watched = self.internally(|sqlite| {
            sqlite.execute_batch("SAVEPOINT orion_time_to_live")?;
            let watch = |definition| Watched::of(sqlite, definition, sql, dropped, now_ms).transpose();
            self.counters.hiding(sqlite, || {
                definitions
                    .into_iter()
                    .filter_map(watch)
                    .collect::<Result<Vec<_>>>()
            })
        })?;
        let stepped = self.kept(Effect::Schema, step())?;
        self.internally(|sqlite| {
            self.counters.hiding(sqlite, || {
                // The statement may have dropped the table of the definitions.
                if !Definition::all(sqlite)?.is_empty() {
                    watched
                        .iter()
                        .try_for_each(|watched| watched.follow(sqlite, now_ms))?;
                }
                sqlite.execute_batch("RELEASE orion_time_to_live")
            })
        })?;
        Ok(stepped)
    }
}

impl Watched {
    /// Ends a definition that has lost its table or its column, or that has waited for too long.
    fn of(
        sqlite: &rusqlite::Connection,
        definition: Definition,
        sql: &str,
        dropped: Option<&str>,
        now_ms: i64,
    ) -> Result<Option<Watched>> {
        let is_in_force = |place: &Place| {
            if definition.is_waiting() {
                definition.until_ms.is_none_or(|until_ms| now_ms < until_ms)
            } else {
                !place.is_temporary() && place.has(&definition.column)
            }
        };
        let Some(place) = Place::named(sqlite, &definition.table)?.filter(is_in_force) else {
            return definition.end(sqlite).map(|()| None);
        };
        let home = definition.home.as_deref();
        let left_home = home.filter(|_| !definition.is_waiting());
        let is_home_taken = match left_home {
            Some(home) => Place::named(sqlite, home)?.is_some(),
            None => false,
        };
        // `dropped` names only tables of the main schema.
        let may_be_dropped = dropped.is_some_and(|dropped| dropped.eq_ignore_ascii_case(&place.table))
            || (place.is_temporary() && begins_with(sql, "DROP"));
        let may_return_home = left_home.is_some() && !is_home_taken && may_rename(sql);
        let heirs = if may_be_dropped || may_return_home {
            table_copy::heirs(sqlite, &place.table, &definition.column, home)?
        } else {
            Vec::new()
        };
        Ok(Some(Watched {
            definition,
            place,
            heirs,
            is_home_taken,
        }))
    }

    fn follow(&self, sqlite: &rusqlite::Connection, now_ms: i64) -> Result<()> {
        let definition = &self.definition;
        let Some(after) = self.place.reread(sqlite)? else {
            return self.bequeath(sqlite, now_ms);
        };
        let Some(column) = self.place.name_in(&after, &definition.column) else {
            return definition.end(sqlite);
        };
        let is_renamed = after.table != self.place.table;
        if is_renamed && definition.is_waiting() && definition.is_home(&after.table) {
            return definition.resume_on(sqlite, &after, &Successor::Certain(column.to_owned()));
        }
        if is_renamed || column != definition.column {
            return definition.rename(sqlite, &after.table, column);
        }
        self.follow_home(sqlite)
    }

    /// Follows a statement that gives the name of the home to another table, or takes it from one.
    fn follow_home(&self, sqlite: &rusqlite::Connection) -> Result<()> {
        let definition = &self.definition;
        let Some(home) = definition.home.as_ref().filter(|_| !definition.is_waiting()) else {
            return Ok(());
        };
        let Some(home) = Place::named(sqlite, home)? else {
            // The name has been another table's, so the next table that gets it continues that one.
            return if self.is_home_taken {
                definition.forget_home(sqlite)
            } else {
                Ok(())
            };
        };
        for heir in &self.heirs {
            let is_renamed = Place::named(sqlite, &heir.table)?.is_none();
            if is_renamed {
                return definition.resume_on(sqlite, &home, &heir.column);
            }
        }
        Ok(())
    }

    /// Follows the drop of the table.
    fn bequeath(&self, sqlite: &rusqlite::Connection, now_ms: i64) -> Result<()> {
        let definition = &self.definition;
        if let Some(heir) = self.heirs.iter().find(|heir| definition.is_home(&heir.table))
            && let Some(home) = Place::named(sqlite, &heir.table)?
        {
            return definition.resume_on(sqlite, &home, &heir.column);
        }
        for heir in self.heirs.iter().filter(|_| !definition.is_waiting()) {
            let until_ms = (!heir.is_staging).then_some(now_ms + WAIT_MS);
            definition.wait_on(sqlite, &heir.table, &heir.column, until_ms)?;
        }
        definition.end(sqlite)
    }
}

fn begins_with(sql: &str, keyword: &str) -> bool {
    tokens::of_statement(sql).take(1).any(|word| word.is(keyword))
}

fn may_rename(sql: &str) -> bool {
    begins_with(sql, "ALTER") && tokens::of_statement(sql).any(|word| word.is("RENAME"))
}

/// Whether a statement creates, alters or drops a table. TABLE is a reserved word, so it is no name.
fn defines_table(sql: &str) -> bool {
    tokens::of_statement(sql).take(3).any(|word| word.is("TABLE"))
}
