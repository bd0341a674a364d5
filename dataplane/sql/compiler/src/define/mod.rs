//! Changes of the schema.
//!
//! A [`Change`] keeps a copy of the schema, and each of its steps brings the database to the state of that
//! copy. So a later action of an ALTER TABLE sees the result of an earlier one.

mod alter;
pub(crate) mod columns;
pub(crate) mod constraints;
mod create;
pub(crate) mod drop;
mod maintain;
mod redefine;

pub(crate) use maintain::set_sequence;

use crate::Effect;
use crate::analyze::{Analyzer, Destination};
use crate::mysql::Modes;
use crate::reader::Reader;
use crate::schema::{Index, Schema, Table};
use crate::sql::quoted;
use orion_sql_types::{Error, Result, Zone, state};

pub(crate) struct Change<'a> {
    pub schema: Schema,
    pub zone: &'a Zone,
    pub modes: Modes,
    pub steps: Vec<String>,
    pub notices: Vec<String>,
    pub effect: Effect,
    pub pins: bool,
    is_impatient: bool,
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

pub(crate) const HANDLERS: [(&str, Handler); 25] = [
    ("CREATE TABLE", |change, reader, analyzer| {
        change.create_table(reader, analyzer, false)
    }),
    ("CREATE UNLOGGED TABLE", |change, reader, analyzer| {
        change.create_table(reader, analyzer, false)
    }),
    ("CREATE TEMP TABLE", |change, reader, analyzer| {
        change.create_table(reader, analyzer, true)
    }),
    ("CREATE TEMPORARY TABLE", |change, reader, analyzer| {
        change.create_table(reader, analyzer, true)
    }),
    ("CREATE INDEX", |change, reader, _| {
        change.create_index(reader, false)
    }),
    ("CREATE UNIQUE INDEX", |change, reader, _| {
        change.create_index(reader, true)
    }),
    ("CREATE VIEW", |change, reader, _| {
        change.create_view(reader, false)
    }),
    ("CREATE OR REPLACE VIEW", |change, reader, _| {
        change.create_view(reader, true)
    }),
    ("CREATE SCHEMA", |change, reader, _| change.create_schema(reader)),
    ("CREATE EXTENSION", |_, reader, _| create::extension(reader)),
    ("ALTER TABLE", |change, reader, _| change.alter_table(reader)),
    ("ALTER INDEX", |change, reader, _| change.alter_index(reader)),
    ("DROP TABLE", |change, reader, _| {
        change.drop_tables(reader, false)
    }),
    ("DROP VIEW", |change, reader, _| change.drop_tables(reader, true)),
    ("DROP INDEX", |change, reader, _| change.drop_indexes(reader)),
    ("DROP SCHEMA", |change, reader, _| change.drop_schemas(reader)),
    ("DROP SEQUENCE IF EXISTS", |change, reader, _| {
        change.drop_absent_sequences(reader)
    }),
    ("TRUNCATE", |change, reader, _| change.truncate(reader)),
    ("LOCK", |change, reader, _| change.lock(reader)),
    ("SET CONSTRAINTS", |change, reader, _| {
        change.set_constraints(reader)
    }),
    ("ANALYZE", |change, reader, _| {
        change.analyze(reader).map(|()| "ANALYZE")
    }),
    ("VACUUM ANALYZE", |change, reader, _| {
        change.analyze(reader).map(|()| "VACUUM")
    }),
    ("VACUUM FULL", |_, _, _| {
        Err(Error::unsupported(
            "VACUUM FULL in this dialect (run `orion db vacuum` instead)",
        ))
    }),
    ("VACUUM", |change, reader, _| change.vacuum(reader)),
    ("ALTER SEQUENCE", |change, reader, _| {
        change.alter_sequence(reader)
    }),
];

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
        };
        analyzer.plan.tag = handler(&mut change, reader, analyzer)?;
        analyzer.note_effect(change.effect);
        let plan = &mut analyzer.plan;
        (plan.notices, plan.pins, plan.is_impatient) = (change.notices, change.pins, change.is_impatient);
        Ok(Some(change.steps))
    }

    /// An analyzer for what the schema stores, in which the columns of `table` are visible.
    pub fn analyzer(&self, table: Option<&Table>) -> Result<Analyzer<'_>> {
        let mut analyzer = Analyzer::new(&self.schema, self.zone, Destination::Schema, Vec::new());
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
