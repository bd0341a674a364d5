//! [`TriggerWrites`] makes sure that each write of a trigger reaches the server once, or refuses the push.
//!
//! The server's triggers write nothing in a push, because the client sends what its own have written. That
//! fails in three ways:
//!
//! - A trigger that adds rows or writes another table keeps a sum or a log. The client's version lacks what
//!   others have added, and a pull runs the trigger again. Such a push is refused.
//! - The client sends what an AFTER INSERT trigger did to the new row *before* the INSERT. These statements
//!   are kept, and run again after it.
//! - The client may not have the trigger yet. If the trigger would write here, and the push has no change
//!   that it could have made, the push is refused. A pull then runs the trigger in the client.
//!
//! LIMIT: an application's own change of the trigger's column, in the same push, passes for the trigger's.

use super::change::{Change, Verb};
use super::trigger::Trigger;
use super::{KEPT_BYTES_MAX, text};
use crate::sql::connection::Connection;
use crate::sql::statement::row_bytes;
use crate::sql::{Error, Value, quoted};
use crate::vfs::{self, Triggers};
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TRIGGERS: &str =
    "SELECT name, sql FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE";

/// What a push has shown of the triggers so far.
#[derive(Default)]
pub(super) struct TriggerWrites {
    by_table: BTreeMap<String, Arc<[Trigger]>>,
    /// The push has a change that these triggers could have made.
    seen: BTreeSet<String>,
    /// The triggers that the push has fired, and whether the last change that did could also be their own.
    fired: BTreeMap<String, bool>,
    /// These triggers would have written here.
    due: BTreeSet<String>,
    /// The latest changes of one table, which the trigger of its next INSERT may have made.
    early: Vec<Early>,
    early_bytes: u64,
    unclear: Vec<Unclear>,
}

struct Early {
    change: Change,
    has_found_row: bool,
}

/// An UPDATE and then an INSERT gave this column of an existing row different values. The UPDATE holds if it
/// was a trigger's and another writer has used the same key. The INSERT holds if it was an upsert.
struct Unclear {
    table: String,
    key: Vec<Value>,
    column: String,
}

/// What a statement does with whole triggers.
struct Trial {
    has_trigger_written: bool,
    has_row: bool,
}

impl TriggerWrites {
    pub(super) fn forget_schema(&mut self) {
        self.by_table.clear();
    }

    /// Checks a change that is about to run. Returns the earlier changes that must run again after it.
    pub(super) fn before(&mut self, connection: &Connection, change: &Change) -> Result<Vec<Change>, Error> {
        let triggers = self.triggers_of(connection, &change.table)?;
        if triggers.is_empty() {
            return Ok(Vec::new());
        }
        // What follows cannot be repeated, so it must not be interrupted for a retry.
        connection.leave_inline()?;
        let is_upsert = change.verb == Verb::Insert && has_row(connection, change)?;
        let event = if is_upsert { Verb::Update } else { change.verb };
        let fired = Vec::from_iter(
            triggers
                .iter()
                .filter(|trigger| trigger.is_fired_by(event, change)),
        );
        for trigger in &fired {
            if let Some(table) = trigger.spreads_to(&change.table) {
                return Err(connection.push_refusal(format!(
                    "the trigger {} on {} writes rows of {table}, and a client's copy of those may be outdated or \
                     counted twice. Drop the trigger on the server and push again, or delete the client's files, \
                     which discards its unpushed changes",
                    trigger.name, change.table
                )));
            }
        }
        self.note_traces(&triggers, event, change);
        for trigger in &fired {
            if self.seen.contains(&trigger.name) || self.due.contains(&trigger.name) {
                continue;
            }
            let others = Vec::from_iter(fired.iter().copied().filter(|other| other.name != trigger.name));
            if try_out(connection, change, &others)?.has_trigger_written {
                self.due.insert(trigger.name.clone());
            }
        }
        self.unclear.retain(|unclear| {
            let is_settled = change.verb == Verb::Delete || change.columns.contains(&unclear.column);
            !(is_settled && unclear.table == change.table && unclear.key == change.key)
        });
        if change.verb != Verb::Insert {
            return Ok(Vec::new());
        }
        self.take_early(connection, change)
    }

    /// Keeps a change that has run, if the trigger of a later INSERT may have made it.
    pub(super) fn after(&mut self, change: Change, changed_rows: u64) {
        let is_on_insert = |trigger: &Trigger| trigger.event == Verb::Insert;
        let may_be_early = change.verb != Verb::Insert
            && self.by_table.get(&change.table).is_some_and(|triggers| {
                triggers.iter().any(is_on_insert)
                    && triggers.iter().any(|trigger| trigger.may_have_made(&change))
            });
        if !may_be_early
            || self
                .early
                .last()
                .is_some_and(|last| last.change.table != change.table)
        {
            self.early.clear();
            self.early_bytes = 0;
        }
        if !may_be_early {
            return;
        }
        self.early_bytes += change.sql.len() as u64 + row_bytes(&change.args.positional);
        if self.early_bytes > KEPT_BYTES_MAX {
            // LIMIT: only a bulk change comes this far. The INSERT after it is refused.
            self.early.truncate(1);
        }
        self.early.push(Early {
            change,
            has_found_row: changed_rows > 0,
        });
    }

    /// Fails if a write of a trigger is missing or unclear at the end of the push.
    pub(super) fn check(&self, connection: &Connection) -> Result<(), Error> {
        if let Some(trigger) = self.due.difference(&self.seen).next() {
            return Err(connection.push_refusal(format!(
                "the client has not run the trigger {trigger} for its changes. Pull, which runs it, and push again"
            )));
        }
        match self.unclear.first() {
            None => Ok(()),
            Some(Unclear { table, key, column }) => Err(connection.push_refusal(format!(
                "the client sent two values for {table}.{column} in the row with the key {key:?}, and a trigger \
                 makes their order unclear. Set that column again in the client, and push again"
            ))),
        }
    }

    /// A change that fires a trigger can look like the trigger's own, as when that corrects the same column.
    /// It is a trace of the trigger only together with a second change that fires it.
    fn note_traces(&mut self, triggers: &[Trigger], event: Verb, change: &Change) {
        for trigger in triggers {
            let may_be_own = trigger.may_have_made(change);
            let is_trace = if trigger.is_fired_by(event, change) {
                let earlier = self.fired.insert(trigger.name.clone(), may_be_own);
                earlier.is_some_and(|was_own| was_own || may_be_own)
            } else {
                may_be_own
            };
            if is_trace {
                self.seen.insert(trigger.name.clone());
            }
        }
    }

    /// The kept changes that the triggers of this INSERT have made to its row.
    fn take_early(&mut self, connection: &Connection, insert: &Change) -> Result<Vec<Change>, Error> {
        let mut early = std::mem::take(&mut self.early);
        early.retain(|kept| kept.change.table == insert.table);
        if !early.is_empty() && self.early_bytes > KEPT_BYTES_MAX {
            return Err(connection.push_refusal(format!(
                "too many changes of {} precede an insert to tell which of them its trigger has made. Drop the \
                 trigger on the server, push again, and create it again",
                insert.table
            )));
        }
        let is_delete = |kept: &Early| kept.change.verb == Verb::Delete && kept.change.key == insert.key;
        if let Some(place) = early.iter().rposition(is_delete) {
            // The DELETE is either the trigger's, or the first half of an INSERT OR REPLACE.
            if !try_out(connection, insert, &[])?.has_row {
                return Ok(vec![early.swap_remove(place).change]);
            }
            early.drain(..=place);
        }
        let mut again = Vec::new();
        for Early {
            change,
            has_found_row,
        } in early
        {
            if change.verb == Verb::Update && !has_found_row {
                again.push(change);
            } else if change.key == insert.key {
                let differs = |column: &&String| change.value_of(column) != insert.value_of(column);
                self.unclear
                    .extend(change.columns.iter().filter(differs).map(|column| Unclear {
                        table: insert.table.clone(),
                        key: insert.key.clone(),
                        column: column.clone(),
                    }));
            }
        }
        Ok(again)
    }

    fn triggers_of(&mut self, connection: &Connection, table: &str) -> Result<Arc<[Trigger]>, Error> {
        if let Some(known) = self.by_table.get(table) {
            return Ok(Arc::clone(known));
        }
        let rows = connection.push_query(TRIGGERS, &[Value::Text(table.to_owned())])?;
        let parsed = rows
            .iter()
            .filter_map(|row| Trigger::parse(text(&row[0]), text(&row[1])));
        let triggers: Arc<[Trigger]> = parsed.collect();
        self.by_table.insert(table.to_owned(), Arc::clone(&triggers));
        Ok(triggers)
    }
}

fn has_row(connection: &Connection, change: &Change) -> Result<bool, Error> {
    let rows = connection.push_query(&change.select("1"), &change.key)?;
    Ok(!rows.is_empty())
}

/// Runs a change with whole triggers, except for those `left_out`, and undoes it. After an error the caller
/// rolls the push back.
fn try_out(connection: &Connection, change: &Change, left_out: &[&Trigger]) -> Result<Trial, Error> {
    let sqlite = &connection.inner;
    let failed = |error| connection.failed(error);
    let run = || -> Result<Trial, Error> {
        for trigger in left_out {
            connection.push_query(&format!("DROP TRIGGER main.{}", quoted(&trigger.name)), &[])?;
        }
        let before = sqlite.total_changes();
        connection.push_query(&change.sql, &change.args.positional)?;
        Ok(Trial {
            has_trigger_written: sqlite.total_changes() - before > sqlite.changes(),
            has_row: has_row(connection, change)?,
        })
    };
    connection.push_query("SAVEPOINT orion_trial", &[])?;
    // The actions of foreign keys would count as writes of the trigger.
    let has_foreign_keys = sqlite.db_config(FOREIGN_KEYS).map_err(failed)?;
    sqlite.set_db_config(FOREIGN_KEYS, false).map_err(failed)?;
    vfs::set_triggers(sqlite, Triggers::Whole);
    let trial = run();
    vfs::set_triggers(sqlite, Triggers::CheckOnly);
    sqlite
        .set_db_config(FOREIGN_KEYS, has_foreign_keys)
        .map_err(failed)?;
    let trial = trial?;
    connection.push_query("ROLLBACK TO orion_trial", &[])?;
    connection.push_query("RELEASE orion_trial", &[])?;
    Ok(trial)
}
