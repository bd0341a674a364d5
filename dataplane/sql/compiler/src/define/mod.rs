//! Changes of the schema.
//!
//! A [`Change`] keeps a copy of the schema, and each of its steps brings the database to the state of that
//! copy. So a later action of an ALTER TABLE sees the result of an earlier one.

pub(crate) mod alter;
pub(crate) mod columns;
pub(crate) mod constraints;
pub(crate) mod create;
pub(crate) mod drop;
mod maintain;
mod redefine;

use crate::Effect;
use crate::analyze::{Analyzer, Destination};
use crate::mysql::Modes;
use crate::reader::Reader;
use crate::schema::definitions::{Comments, Definition, Returns, Routine};
use crate::schema::{Index, Schema, Table};
use crate::sql::quoted;
use orion_sql_types::{Error, Result, Zone, state};
use std::cell::Cell;

pub(crate) struct Change<'a> {
    pub schema: Schema,
    pub zone: &'a Zone,
    pub modes: Modes,
    pub steps: Vec<String>,
    pub notices: Vec<String>,
    pub effect: Effect,
    pub pins: bool,
    is_impatient: bool,
    /// Whether it stores something that needs format level 7.
    pub is_recent: Cell<bool>,
    /// Whether it defines a routine that may send notifications.
    pub notifies: bool,
    /// Whether it has made triggers again, which even TRUNCATE may do.
    pub is_redefining: bool,
    /// The sequences of dropped columns, each with whether the drop cascades. They go after all tables.
    pub dropped_sequences: Vec<(String, bool)>,
}

/// How a table was declared to last. Orion stores an unlogged one like any other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Persistence {
    Permanent,
    Unlogged,
    Temporary,
}

/// A table with its indexes, as it should become.
#[derive(Clone, Default)]
pub(crate) struct Draft {
    pub table: Table,
    pub indexes: Vec<Index>,
    /// The columns that get new values, each with their SQL over the old table.
    pub conversions: Vec<(String, String)>,
}

/// Reads the rest of a statement, and returns its tag. The analyzer is that of the client's statement.
pub(crate) type Handler = fn(&mut Change<'_>, &mut Reader, &mut Analyzer<'_>) -> Result<&'static str>;

impl Change<'_> {
    /// Returns the steps of a statement, if it is one of these.
    pub fn translate(
        reader: &mut Reader,
        analyzer: &mut Analyzer<'_>,
        schema: &Schema,
        zone: &Zone,
    ) -> Result<Option<Vec<String>>> {
        let handlers = schema.dialect().handlers();
        let Some((_, handler)) = handlers.iter().find(|(words, _)| reader.take(words)) else {
            return Ok(None);
        };
        let mut change = Change {
            schema: schema.clone(),
            zone,
            modes: analyzer.modes,
            steps: Vec::new(),
            notices: Vec::new(),
            effect: Effect::Writes,
            pins: false,
            is_impatient: false,
            is_recent: Cell::new(false),
            is_redefining: false,
            notifies: false,
            dropped_sequences: Vec::new(),
        };
        change.prune_comments();
        analyzer.plan.tag = handler(&mut change, reader, analyzer)?;
        if change.effect == Effect::Writes {
            change.finish(schema)?;
        }
        change.pins |= change.schema.tables.values().any(|table| table.is_temporary);
        analyzer.note_effect(change.effect);
        analyzer.plan.notifies |= change.notifies;
        analyzer.plan.defines = change.effect == Effect::Writes
            && (!analyzer.plan.tag.starts_with("TRUNCATE") || change.is_redefining);
        let plan = &mut analyzer.plan;
        (plan.notices, plan.pins, plan.is_impatient) = (change.notices, change.pins, change.is_impatient);
        Ok(Some(change.steps))
    }

    /// Stores the definitions and the triggers that differ from those of `old`.
    fn finish(&mut self, old: &Schema) -> Result<()> {
        for (name, cascades) in std::mem::take(&mut self.dropped_sequences) {
            self.drop_sequence(&name, cascades)?;
        }
        self.prune_comments();
        let (before, after) = (&old.definitions, &self.schema.definitions);
        let dropped = before
            .iter()
            .filter(|(key, definition)| after.get(*key) != Some(definition));
        let mut steps = Vec::from_iter(dropped.map(|(key, _)| format!("DROP VIEW {}", quoted(key))));
        let added = after
            .iter()
            .filter(|(key, definition)| before.get(*key) != Some(definition));
        for (_, definition) in added {
            // Earlier releases ignore these, and accepted CREATE EXTENSION.
            self.is_recent
                .update(|is| is || !matches!(definition, Definition::Extension(_)));
            steps.push(definition.to_sql());
        }
        self.steps.append(&mut steps);
        self.attach_triggers()?;
        if self.is_recent.get() {
            self.require_format();
        }
        Ok(())
    }

    /// Gives a table another name in the copy and in SQLite.
    pub fn rename_table(&mut self, old: &str, new: &str) {
        self.detach_triggers(old);
        self.step("ALTER TABLE", old, &format!("RENAME TO {}", quoted(new)));
        let schema = &mut *self.schema;
        schema
            .own_triggers
            .iter_mut()
            .map(|trigger| &mut trigger.table)
            .chain(schema.indexes.iter_mut().map(|index| &mut index.table))
            .filter(|table| *table == old)
            .for_each(|table| new.clone_into(table));
        for definition in schema.definitions.values_mut() {
            if let Definition::Routine(Routine {
                returns: Returns::Row(table),
                ..
            }) = definition
                && table == old
            {
                new.clone_into(table);
            }
        }
        if let Some(Definition::Comments(comments)) =
            schema.definitions.remove(&Definition::comments_key(old))
        {
            self.define(Definition::Comments(Comments {
                owner: new.to_owned(),
                ..comments
            }));
        }
        if let Some(table) = self.schema.tables.remove(&old.to_ascii_lowercase()) {
            self.schema.insert(Table {
                name: new.to_owned(),
                ..table
            });
        }
    }

    /// Gives a column another name in the copy and in SQLite.
    pub fn rename_column(&mut self, table: &str, old: &str, new: &str) {
        self.detach_triggers(table);
        self.step(
            "ALTER TABLE",
            table,
            &format!("RENAME COLUMN {} TO {}", quoted(old), quoted(new)),
        );
        self.move_comment(table, "column", old, new);
        let schema = &mut *self.schema;
        let columns = schema
            .tables
            .get_mut(&table.to_ascii_lowercase())
            .into_iter()
            .flat_map(|table| &mut table.columns);
        let mut names = Vec::from_iter(columns.map(|column| &mut column.name));
        for trigger in schema
            .own_triggers
            .iter_mut()
            .filter(|trigger| trigger.table == table)
        {
            trigger.condition = trigger
                .condition
                .as_ref()
                .map(|text| crate::reader::renamed(text, old, new));
            names.extend(&mut trigger.columns);
        }
        names
            .into_iter()
            .filter(|name| *name == old)
            .for_each(|name| new.clone_into(name));
    }

    /// An analyzer for what the schema stores, in which the columns of `table` are visible.
    pub fn analyzer(&self, table: Option<&Table>) -> Result<Analyzer<'_>> {
        let mut analyzer = Analyzer::new(&self.schema, self.zone, Destination::Schema, Vec::new());
        (analyzer.is_recent, analyzer.modes) = (
            Some(&self.is_recent),
            Modes {
                concat_bytes: None,
                ..self.modes
            },
        );
        table.map(|table| analyzer.enter_table(table)).transpose()?;
        Ok(analyzer)
    }

    /// Makes an error a notice, if the statement has IF EXISTS or IF NOT EXISTS.
    pub fn excuse(&mut self, is_excused: bool, error: Error) -> Result<()> {
        if !is_excused {
            return Err(error);
        }
        self.notices.push(format!("{}, skipping", error.message));
        Ok(())
    }

    /// Fails if a table, a view or an index has this name in SQLite, where case does not count.
    pub fn check_free(&self, name: &str, is_temporary: bool) -> Result<()> {
        let is_table = self
            .schema
            .get(name)
            .is_some_and(|table| table.is_temporary || !is_temporary);
        match is_table
            || (!is_temporary && self.schema.get(name).is_none() && self.schema.owner_of(name).is_some())
            || self
                .schema
                .indexes
                .iter()
                .any(|index| index.name.eq_ignore_ascii_case(name))
        {
            true => Err(Error::new(
                state::DUPLICATE_TABLE,
                format_args!("relation \"{}\" already exists", self.schema.split(name).1),
            )),
            false => Ok(()),
        }
    }

    pub fn draft(&self, table: &Table) -> Result<Draft> {
        if table.view.is_some() || table.is_virtual {
            return Err(Error::new(
                state::WRONG_OBJECT_TYPE,
                format_args!("\"{}\" is not an ordinary table", table.name),
            ));
        }
        let mut indexes = Vec::from_iter(self.schema.indexes_of(&table.name).cloned());
        self.schema.dialect().sort_keys(table, &mut indexes);
        Ok(Draft {
            table: table.clone(),
            indexes,
            conversions: Vec::new(),
        })
    }

    /// The draft of a table by its name in SQLite.
    pub fn draft_of(&self, name: &str) -> Result<Draft> {
        let missing = || {
            Error::new(
                state::UNDEFINED_TABLE,
                format_args!("relation \"{name}\" does not exist"),
            )
        };
        self.draft(self.schema.get(name).ok_or_else(missing)?)
    }

    /// Adds a step that starts with a verb and a quoted name.
    pub fn step(&mut self, verb: &str, name: &str, rest: &str) {
        self.steps
            .push(format!("{verb} {} {rest}", quoted(name)).trim_end().to_owned());
    }
}
