//! Finds types, routines and sequences by their names.

use super::definitions::{Definition, Domain, Enum, Routine, Sequence, Trigger};
use super::{Column, PUBLIC, Schema, Table};
use crate::reader::{self, Reader, parts_of};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::{ArrayElemTypeDef, DataType};

/// The types of PostgreSQL and of its common extensions that Orion lacks.
const MISSING_TYPES: &str = "aclitem anyarray anycompatible anyelement anyenum anynonarray anyrange box cid circle \
    cstring cube event_trigger hstore internal line lseg ltree macaddr macaddr8 money path pg_lsn pg_snapshot \
    point polygon refcursor regcollation regdictionary regoper regoperator timetz txid_snapshot xid xid8 xml";

/// Where a sequence keeps its last number.
#[derive(Clone, Debug)]
pub struct Counter {
    /// Its name in SQLite, whether or not there is such a table.
    pub name: String,
    /// Its options.
    pub options: Sequence,
    /// The table whose column owns it.
    pub owner: Option<String>,
    /// SQLite's table of last numbers, if the sequence only stands for the rowids of its owner.
    pub rowids: Option<&'static str>,
    pub(crate) oid: u32,
}

impl Schema {
    /// The names in SQLite that a name may stand for, in the order of the search path.
    pub(crate) fn candidates(&self, path: &[String]) -> Vec<String> {
        match (path, &self.path) {
            ([name], Some(schemas)) if !schemas.is_empty() => {
                let known = schemas
                    .iter()
                    .filter_map(|schema| self.name_of(&[schema.clone(), name.clone()]).ok());
                known.collect()
            }
            ([name], _) => vec![name.clone()],
            _ => self.name_of(path).into_iter().collect(),
        }
    }

    /// SQLite's name for a new object.
    pub(crate) fn new_name_of(&self, path: &[String]) -> Result<String> {
        let first = self.candidates(path).into_iter().next();
        match path {
            [_] => first.ok_or_else(|| {
                Error::new(
                    state::INVALID_SCHEMA_NAME,
                    "no schema has been selected to create in",
                )
            }),
            _ => self.name_of(path),
        }
    }

    /// Whether the search path has this schema.
    pub(crate) fn shows(&self, schema: &str) -> bool {
        self.path
            .as_ref()
            .map_or(schema == PUBLIC, |path| path.iter().any(|own| own == schema))
    }

    /// A name in SQLite with its schema, as PostgreSQL writes it.
    pub fn full_path(&self, name: &str) -> String {
        let (schema, name) = self.split(name);
        format!("{}.{}", quote_identifier(schema), quote_identifier(name))
    }

    /// The same without a schema that the search path finds it in.
    pub(crate) fn shown_path(&self, name: &str) -> String {
        let (schema, own) = self.split(name);
        let first = self
            .name_of(&[own.to_owned()])
            .ok()
            .filter(|first| self.has_relation(first));
        match self.shows(schema) && first.is_none_or(|first| first == name || !self.has_relation(name)) {
            true => quote_identifier(own).into_owned(),
            false => self.full_path(name),
        }
    }

    pub(crate) fn has_relation(&self, name: &str) -> bool {
        self.get(name).is_some()
            || self
                .indexes
                .iter()
                .any(|index| index.name.eq_ignore_ascii_case(name))
            || self.numbered_table(name).is_some()
    }

    pub(crate) fn user_type(&self, path: &[String]) -> Option<&Definition> {
        let named = |name: &String| {
            self.definitions
                .values()
                .find(|own| own.is_type() && own.identity().is_some_and(|(_, own)| own == name))
        };
        self.candidates(path).iter().find_map(named)
    }

    pub(crate) fn enumeration(&self, oid: u32) -> Result<&Enum> {
        match self.definitions.get(&Definition::type_key(oid)) {
            Some(Definition::Enum(found)) => Ok(found),
            _ => Err(Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("type with OID {oid} does not exist"),
            )),
        }
    }

    /// The labels of an `enum` in their order.
    pub fn labels(&self, oid: u32) -> Result<&[String]> {
        Ok(&self.enumeration(oid)?.labels)
    }

    /// The place of a label in its `enum`.
    pub fn rank(&self, oid: u32, label: &str) -> Result<usize> {
        let found = self.enumeration(oid)?;
        let message = format_args!("invalid input value for enum {}: \"{label}\"", found.name);
        let rank = found.labels.iter().position(|own| own == label);
        rank.ok_or_else(|| Error::new(state::INVALID_TEXT_REPRESENTATION, message))
    }

    pub(crate) fn domain(&self, oid: Option<u32>) -> Option<&Domain> {
        match self.definitions.get(&Definition::type_key(oid?)) {
            Some(Definition::Domain(domain)) => Some(domain),
            _ => None,
        }
    }

    /// A type, and the oid of the domain that the name stands for.
    pub(crate) fn type_of(&self, data_type: &DataType) -> Result<(Type, Option<u32>)> {
        let path = match data_type {
            DataType::Custom(name, _) => parts_of(name),
            DataType::Array(
                ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::Qualified(element, _),
            ) if Type::parse(&data_type.to_string()).is_none() => {
                return match self.type_of(element)? {
                    (ty, None) if let Some(array) = ty.array() => Ok((array, None)),
                    _ => Err(reader::unsupported("the type", data_type)),
                };
            }
            other => vec![other.to_string().to_ascii_lowercase()],
        };
        let built_in = reader::type_of(data_type).and_then(|ty| match ty.base {
            Base::Enum => Err(reader::unsupported("the type", data_type)),
            _ => Ok(ty),
        });
        let last = path.last().map_or("", String::as_str);
        match (built_in, self.user_type(&path)) {
            (Ok(ty), _) if path.len() == 1 => Ok((ty, None)),
            (_, Some(Definition::Domain(domain))) => Ok((domain.ty, Some(domain.oid))),
            (_, Some(Definition::Enum(found))) => Ok((Type::of_enum(found.oid), None)),
            (Ok(ty), _) => Ok((ty, None)),
            (Err(_), _) if let Some(ty) = of_extension(data_type) => Ok((ty, None)),
            (Err(_), _) if self.find(&path).is_some() => {
                Err(Error::unsupported("the row of a table as a type"))
            }
            (Err(error), _) => {
                let is_known = !matches!(data_type, DataType::Custom(_, arguments) if arguments.is_empty())
                    || last.ends_with("range")
                    || MISSING_TYPES.split(' ').any(|missing| missing == last);
                let message = format_args!("type \"{}\" does not exist", path.join("."));
                Err(if is_known {
                    error
                } else {
                    Error::new(state::UNDEFINED_OBJECT, message)
                })
            }
        }
    }

    /// The name of a type as `format_type` writes it.
    pub fn type_name(&self, ty: Type) -> String {
        match self.enumeration(ty.modifier.cast_unsigned()) {
            Ok(found) if ty.base == Base::Enum => {
                self.shown_path(&found.name) + if ty.is_array() { "[]" } else { "" }
            }
            _ if let Some(extension) = crate::postgres::extensions::of_type(ty.base) => {
                self.extension_path(extension, &ty.sql_name())
            }
            _ => ty.sql_name(),
        }
    }

    pub(crate) fn routines(&self) -> impl Iterator<Item = &Routine> {
        self.definitions
            .values()
            .filter_map(|definition| match definition {
                Definition::Routine(routine) => Some(routine),
                _ => None,
            })
    }

    pub(crate) fn routines_named(&self, path: &[String]) -> Vec<&Routine> {
        let names = self.candidates(path);
        names
            .iter()
            .flat_map(|name| self.routines().filter(move |routine| routine.name == *name))
            .collect()
    }

    /// The routine with this oid.
    pub fn routine(&self, oid: u32) -> Result<&Routine> {
        let found = self.routines().find(|routine| routine.oid == oid);
        found.ok_or_else(|| {
            Error::new(
                state::UNDEFINED_FUNCTION,
                format_args!("function with OID {oid} does not exist"),
            )
        })
    }

    /// The trigger that one of SQLite's stands for.
    pub fn trigger(&self, stored_name: &str) -> Result<&Trigger> {
        let found = self
            .own_triggers
            .iter()
            .find(|trigger| trigger.stored_names.iter().any(|own| own == stored_name));
        found.ok_or_else(|| {
            Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("trigger \"{stored_name}\" does not exist"),
            )
        })
    }

    /// The oid of a table, and the column that is its rowid.
    pub fn identity_of(&self, table: &str) -> (u32, Option<usize>) {
        self.get(table)
            .map_or((0, None), |table| (table.oid, table.rowid()))
    }

    /// The triggers of a table, in the order in which they fire.
    pub(crate) fn triggers_of(&self, table: &str) -> Vec<&Trigger> {
        let mut all = Vec::from_iter(
            self.own_triggers
                .iter()
                .filter(|trigger| trigger.table.eq_ignore_ascii_case(table)),
        );
        all.sort_by_key(|trigger| (trigger.place, &trigger.name));
        all
    }

    /// Whether a trigger sees each row before this kind of write.
    pub(crate) fn has_row_trigger(&self, table: &Table, event: &str) -> bool {
        let is_due = |trigger: &&Trigger| {
            trigger.is_before
                && trigger.is_for_row
                && !trigger.is_disabled
                && trigger.events.iter().any(|own| own == event)
        };
        self.triggers_of(&table.name).iter().any(is_due)
    }

    pub(crate) fn comment(&self, owner: &str, key: &str) -> Option<&String> {
        match self.definitions.get(&Definition::comments_key(owner)) {
            Some(Definition::Comments(comments)) => comments.texts.get(key),
            _ => None,
        }
    }

    /// The table whose rowids the sequence of this name stands for.
    fn numbered_table(&self, name: &str) -> Option<&Table> {
        let mut tables = self.tables.values().filter(|_| name.ends_with("_seq"));
        // A long name of a table is cut, but never to so few bytes.
        let starts_alike = |table: &Table| {
            name.bytes()
                .zip(table.name.bytes())
                .take(24)
                .all(|(own, other)| own == other)
        };
        tables.find(|table| starts_alike(table) && self.sequence_name(table).is_some_and(|own| own == name))
    }

    /// The column that owns the sequence of this name.
    pub(crate) fn owner_of(&self, sequence: &str) -> Option<(&Table, &Column)> {
        if self.get(sequence).is_none() {
            let table = self.numbered_table(sequence)?;
            return Some((
                table,
                table.columns.iter().find(|column| column.numbering.is_some())?,
            ));
        }
        let owns = |column: &&Column| column.extras.sequences.iter().any(|own| own == sequence);
        self.tables
            .values()
            .find_map(|table| Some((table, table.columns.iter().find(owns)?)))
    }

    /// The sequence with this name in SQLite.
    pub fn counter_named(&self, name: &str) -> Result<Counter> {
        let owner = self.owner_of(name);
        let (options, rowids, oid) = match (self.get(name), owner) {
            (Some(table), _) => {
                let other = || {
                    Error::new(
                        state::WRONG_OBJECT_TYPE,
                        format_args!("\"{name}\" is not a sequence"),
                    )
                };
                (table.extras.sequence.ok_or_else(other)?, None, table.oid)
            }
            (None, Some((table, column))) => (
                Sequence::plain(column.ty, column.start),
                Some(table.sequences()),
                table.oid + 1,
            ),
            (None, None) => {
                return Err(Error::new(
                    state::UNDEFINED_TABLE,
                    format_args!("relation \"{name}\" does not exist"),
                ));
            }
        };
        Ok(Counter {
            name: name.to_owned(),
            options,
            owner: owner.map(|(table, _)| table.name.clone()),
            rowids,
            oid,
        })
    }

    /// The sequence that a text names, as a cast to `regclass` reads it.
    pub fn counter(&self, text: &str) -> Result<Counter> {
        self.counter_named(&self.name_of(&reader::read(text, Reader::path)?)?)
    }

    /// Whether a write may run a routine or use a sequence without naming it.
    pub(crate) fn has_hidden_calls(&self) -> bool {
        self.has_sequences || !self.own_triggers.is_empty() || self.routines().next().is_some()
    }
}

/// The type of an extension, in whichever schema its name puts it.
fn of_extension(data_type: &DataType) -> Option<Type> {
    let ty = Type::parse(data_type.to_string().rsplit_once('.')?.1)?;
    crate::postgres::extensions::of_type(ty.base).map(|_| ty)
}
