//! The definitions that only PostgreSQL's dialect has, and the first words of all its changes of the schema.

mod comments;
mod routines;
pub(crate) mod sequences;
mod sources;
mod storage;
mod triggers;
mod types;
pub(crate) mod views;

use super::extensions::EXTENSIONS;
use crate::analyze::qualified;
use crate::define::Persistence;
use crate::define::{Change, Handler};
use crate::reader::Reader;
use crate::schema::definitions::{Definition, Extension, OIDS};
use crate::schema::{PUBLIC, Table};
use orion_sql_types::{Error, Result, state};

#[rustfmt::skip]
pub(crate) const HANDLERS: &[(&str, Handler)] = &[
    ("CREATE TABLE", |change, reader, analyzer| change.create_table(reader, analyzer, Persistence::Permanent)),
    ("CREATE UNLOGGED TABLE", |change, reader, analyzer| change.create_table(reader, analyzer, Persistence::Unlogged)),
    ("CREATE TEMP TABLE", |change, reader, analyzer| change.create_table(reader, analyzer, Persistence::Temporary)),
    ("CREATE TEMPORARY TABLE", |change, reader, analyzer| change.create_table(reader, analyzer, Persistence::Temporary)),
    ("CREATE LOCAL TEMPORARY TABLE", |change, reader, analyzer| change.create_table(reader, analyzer, Persistence::Temporary)),
    ("CREATE INDEX", |change, reader, _| change.create_index(reader, false)),
    ("CREATE UNIQUE INDEX", |change, reader, _| change.create_index(reader, true)),
    ("CREATE VIEW", |change, reader, _| change.create_view(reader, false)),
    ("CREATE OR REPLACE VIEW", |change, reader, _| change.create_view(reader, true)),
    ("CREATE SCHEMA", |change, reader, _| change.create_schema(reader)),
    ("CREATE EXTENSION", |change, reader, _| change.create_extension(reader)),
    ("CREATE SEQUENCE", |change, reader, _| change.create_sequence(reader)),
    ("CREATE UNLOGGED SEQUENCE", |change, reader, _| change.create_sequence(reader)),
    ("CREATE TYPE", |change, reader, _| change.create_enum(reader)),
    ("CREATE DOMAIN", |change, reader, _| change.create_domain(reader)),
    ("CREATE FUNCTION", |change, reader, _| change.create_routine(reader, false, false)),
    ("CREATE OR REPLACE FUNCTION", |change, reader, _| change.create_routine(reader, false, true)),
    ("CREATE PROCEDURE", |change, reader, _| change.create_routine(reader, true, false)),
    ("CREATE OR REPLACE PROCEDURE", |change, reader, _| change.create_routine(reader, true, true)),
    ("CREATE TRIGGER", |change, reader, _| change.create_trigger(reader, false)),
    ("CREATE OR REPLACE TRIGGER", |change, reader, _| change.create_trigger(reader, true)),
    ("ALTER TABLE", |change, reader, _| change.alter_table(reader)),
    ("ALTER VIEW", |change, reader, _| change.alter_table(reader).map(|_| "ALTER VIEW")),
    ("ALTER INDEX", |change, reader, _| change.alter_index(reader)),
    ("ALTER SEQUENCE", |change, reader, _| change.alter_sequence(reader)),
    ("ALTER TYPE", |change, reader, _| change.alter_type(reader).map(|()| "ALTER TYPE")),
    ("ALTER DOMAIN", |change, reader, _| change.alter_type(reader).map(|()| "ALTER DOMAIN")),
    ("ALTER FUNCTION", |change, reader, _| change.alter_routine(reader).map(|()| "ALTER FUNCTION")),
    ("ALTER PROCEDURE", |change, reader, _| change.alter_routine(reader).map(|()| "ALTER PROCEDURE")),
    ("ALTER TRIGGER", |change, reader, _| change.rename_trigger(reader)),
    ("ALTER SCHEMA", |change, reader, _| {
        change.schema.name_of(&[reader.name()?, String::new()])?;
        reader.expect("OWNER TO").and_then(|()| reader.name()).map(|_| "ALTER SCHEMA")
    }),
    ("DROP TABLE", |change, reader, _| change.drop_tables(reader, false)),
    ("DROP VIEW", |change, reader, _| change.drop_tables(reader, true)),
    ("DROP INDEX", |change, reader, _| change.drop_indexes(reader)),
    ("DROP SCHEMA", |change, reader, _| change.drop_schemas(reader)),
    ("DROP SEQUENCE", |change, reader, _| change.drop_sequences(reader)),
    ("DROP EXTENSION", |change, reader, _| change.drop_extensions(reader)),
    ("DROP TYPE", |change, reader, _| change.drop_types(reader).map(|()| "DROP TYPE")),
    ("DROP DOMAIN", |change, reader, _| change.drop_types(reader).map(|()| "DROP DOMAIN")),
    ("DROP FUNCTION", |change, reader, _| change.drop_routines(reader).map(|()| "DROP FUNCTION")),
    ("DROP PROCEDURE", |change, reader, _| change.drop_routines(reader).map(|()| "DROP PROCEDURE")),
    ("DROP TRIGGER", |change, reader, _| change.drop_trigger(reader)),
    ("DROP MATERIALIZED VIEW IF EXISTS", |change, reader, _| {
        for path in reader.list(&mut Reader::path)? {
            let is_absent = change.schema.find(&path).is_none();
            let why = if is_absent { "does not exist" } else { "is not a materialized view" };
            change.excuse(is_absent, Error::new(state::WRONG_OBJECT_TYPE, format_args!("\"{}\" {why}", path.join("."))))?;
        }
        reader.cascades();
        Ok("DROP MATERIALIZED VIEW")
    }),
    ("COMMENT ON", |change, reader, _| change.comment(reader)),
    ("TRUNCATE", |change, reader, analyzer| change.truncate(reader, analyzer)),
    ("LOCK", |change, reader, _| change.lock(reader)),
    ("SET CONSTRAINTS", |change, reader, _| change.set_constraints(reader)),
    ("ANALYZE", |change, reader, _| change.analyze(reader).map(|()| "ANALYZE")),
    ("REINDEX", |change, reader, _| change.reindex(reader)),
    ("VACUUM ANALYZE", |change, reader, _| change.analyze(reader).map(|()| "VACUUM")),
    ("VACUUM FULL", |_, _, _| Err(Error::unsupported("VACUUM FULL in this dialect (run `orion db vacuum` instead)"))),
    ("VACUUM", |change, reader, _| change.vacuum(reader)),
];

impl Change<'_> {
    pub(crate) fn define(&mut self, definition: Definition) {
        self.schema.definitions.insert(definition.key(), definition);
    }

    fn new_oid(&self) -> Result<u32> {
        let taken = Vec::from_iter(
            self.schema
                .definitions
                .values()
                .filter_map(|own| Some(own.identity()?.0)),
        );
        // Drivers remember a type by its oid, so one that was dropped comes last.
        let next = taken.iter().max().map_or(OIDS.start, |last| last + 2);
        let free = (next..OIDS.end)
            .chain(OIDS)
            .step_by(2)
            .find(|oid| !taken.contains(oid));
        free.ok_or_else(|| {
            Error::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                "the database has too many types and functions",
            )
        })
    }

    /// The text of a query or an expression as it is stored.
    pub(crate) fn source(&self, text: &dyn std::fmt::Display, table: Option<&Table>) -> String {
        let writer = self.schema.refreshed();
        qualified(&text.to_string(), table, &writer, writer.without_path(), &|_| {})
    }

    fn create_extension(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, name) = (reader.take("IF NOT EXISTS"), reader.name()?);
        if EXTENSIONS.iter().all(|known| known.name != name) {
            return Err(Error::unsupported(format_args!("the extension {name}")));
        }
        reader.take("WITH");
        let mut schema = PUBLIC.to_owned();
        while let Some(option) = reader.take_any(&["SCHEMA", "VERSION", "CASCADE"]) {
            match option {
                "SCHEMA" => schema = reader.name()?,
                "VERSION" => drop(reader.constant()?),
                _ => {}
            }
        }
        let (is_built_in, extension) = (
            name == "plpgsql",
            Definition::Extension(Extension {
                name: name.clone(),
                schema,
            }),
        );
        match is_built_in || self.schema.definitions.contains_key(&extension.key()) {
            true => self.excuse(
                is_optional,
                Error::new(
                    state::DUPLICATE_OBJECT,
                    format_args!("extension \"{name}\" already exists"),
                ),
            )?,
            false => self.define(extension),
        }
        Ok("CREATE EXTENSION")
    }

    /// The functions of an extension stay.
    fn drop_extensions(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let is_optional = reader.take("IF EXISTS");
        for name in reader.list(&mut Reader::name)? {
            let missing = Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("extension \"{name}\" does not exist"),
            );
            if self
                .schema
                .definitions
                .remove(&Definition::extension_key(&name))
                .is_none()
            {
                self.excuse(is_optional, missing)?;
            }
        }
        reader.cascades();
        Ok("DROP EXTENSION")
    }
}
