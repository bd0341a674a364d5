//! Resolves the names of a statement, gives each expression its type, and builds its [tree](crate::tree).
//!
//! Every table gets an alias and every column is qualified, so SQLite's own rules for names never apply. An
//! alias depends only on the depth of its query and its place there. Equal expressions thus have equal trees,
//! which is how GROUP BY and DISTINCT recognize them.
//!
//! The files here have the rules of standard SQL as PostgreSQL reads them, and ask the
//! [dialect](crate::dialect) for all others.

pub(crate) mod aggregate;
pub(crate) mod compare;
pub(crate) mod expr;
mod from;
pub(crate) mod kept;
pub(crate) mod overload;
pub(crate) mod query;
pub(crate) mod scope;
mod searches;
pub(crate) mod select;
mod sources;
mod subquery;
pub(crate) mod write;

pub(crate) use compare::key;
pub(crate) use from::table_columns;
pub(crate) use sources::qualified;

#[cfg(test)]
pub(crate) use overload::signatures;
pub(crate) use query::Rows;
pub(crate) use scope::Field;

use crate::mysql::Modes;
use crate::routine::Environment;
use crate::schema::Schema;
use crate::sql::literal;
use crate::tree::{Node, Volatility};
use crate::tree::{Part, Sql, sql};
use crate::{Argument, Dialect, Effect, Plan, reader};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, Type, Value, Zone, cast, raw};
use scope::Scope;
use std::cell::Cell;

/// LIMIT: the depth of an expression, as in SQLite.
const DEPTH_MAX: usize = 1000;

/// LIMIT: the SQL of one expression. Some constructs repeat their operands.
const SQL_BYTES_MAX: usize = 16 << 20;

/// The stack that one level of the analysis may need, in an unoptimized build too.
const FRAME_BYTES: usize = 192 << 10;

/// An expression in SQLite's dialect, with its type in PostgreSQL's.
#[derive(Clone, Debug)]
pub(crate) struct Typed {
    /// It computes the working form, and needs no parentheses around it.
    pub sql: Sql,
    pub ty: Type,
    pub origin: Origin,
    /// For a `numeric`, the same value as an integer or a float. Only this form can use an index.
    pub stored: Option<Sql>,
    /// The values of an `enum` in their order.
    pub members: Option<std::rc::Rc<[String]>>,
    pub is_never_null: bool,
    /// The members of a record.
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Origin {
    Computed,
    Constant(Value),
    /// The index of a parameter that has no type yet.
    Parameter(usize),
    /// The oid of a table, and the position of its column.
    Column(u32, usize),
    /// In MySQL's dialect, a branch of a CASE. It may have fewer decimal places than its type, or be only a date.
    Branch,
    /// In MySQL's dialect, a text that stands for a time or a weekday, and has the number of that.
    TimeText,
}

impl Typed {
    pub fn new(sql: Sql, ty: Type) -> Typed {
        Typed {
            sql,
            ty,
            origin: Origin::Computed,
            stored: None,
            members: None,
            is_never_null: false,
            fields: Vec::new(),
        }
    }

    pub fn boolean(sql: Sql) -> Typed {
        Typed::new(sql, Base::Bool.ty())
    }

    pub fn constant(value: Value, ty: Type) -> Typed {
        let stored = match value {
            _ if !ty.is(Base::Numeric) => None,
            Value::Null => Some(Value::Null),
            _ => cast::exactly_stored(raw(&value)),
        };
        Typed {
            stored: stored.map(|stored| literal(&stored).sql()),
            is_never_null: value != Value::Null,
            origin: Origin::Constant(value.clone()),
            ..Typed::new(literal(&value).sql(), ty)
        }
    }

    pub fn text(text: &str) -> Typed {
        Typed::constant(Value::Text(text.to_owned()), Base::Text.ty())
    }

    pub fn integer(integer: i64) -> Typed {
        let base = if i32::try_from(integer).is_ok() {
            Base::Int4
        } else {
            Base::Int8
        };
        Typed::constant(Value::Integer(integer), base.ty())
    }

    /// The SQL of a record is a row value, which SQLite can compare.
    pub fn record(fields: Vec<Field>) -> Typed {
        let sql = sql!(
            "({})",
            crate::tree::list(fields.iter().map(|field| &field.value.sql))
        );
        Typed {
            fields,
            ..Typed::new(sql, Base::Record.ty())
        }
    }

    pub fn value(&self) -> Option<&Value> {
        match &self.origin {
            Origin::Constant(value) => Some(value),
            _ => None,
        }
    }

    /// The SQL with the collation of its type. SQLite would otherwise take a collation from any operand.
    pub fn collated(&self) -> Sql {
        match self.ty.collation() {
            Some(collation) => self.sql.collate(collation),
            None if self.sql.facts().has_collation => self.sql.collate("BINARY"),
            None => self.sql.clone(),
        }
    }
}

impl Part for Typed {
    fn sql(&self) -> Sql {
        self.sql.clone()
    }
}

/// Where the SQL goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Destination {
    Statement,
    /// A view, a default, a check or an index. It has no arguments, and other clients run it too.
    Schema,
}

pub(crate) struct Analyzer<'a> {
    pub schema: &'a Schema,
    pub zone: &'a Zone,
    pub destination: Destination,
    pub dialect: Dialect,
    /// In MySQL's dialect, the text of the statement and the connection's modes.
    pub source: &'a str,
    pub modes: Modes,
    /// The rows of a [long INSERT](crate::long_insert) that follow those in its tree.
    pub later_rows: &'a [&'a str],
    /// What is known of the statement so far.
    pub plan: Plan,
    pub parameters: Vec<Option<Type>>,
    /// Whether the SQL depends on the time zone.
    pub uses_zone: bool,
    /// The queries that are being analyzed, from the outermost.
    pub scopes: Vec<Scope>,
    /// The common table expressions that are visible.
    shared: Vec<query::Shared>,
    /// The catalog's relations that the statement uses. They become its first common table expressions.
    catalog: Vec<(query::Shared, Sql)>,
    /// The arguments of the function whose definition is being expanded.
    pub expansion: Option<crate::postgres::call::Expansion>,
    names: usize,
    pub depth: usize,
    /// What the statement sees if it belongs to a routine.
    pub environment: Option<&'a Environment>,
    /// The first steps, whose rows later ones read.
    pub kept: Vec<String>,
    /// The tables that those change, each with the rows that were inserted if nothing else has changed.
    changed: Vec<(String, Option<Sql>)>,
    /// What VALUE means in the check of a domain.
    pub domain_value: Option<Typed>,
    /// Set when a definition needs format level 7.
    pub is_recent: Option<&'a Cell<bool>>,
    /// The places in the text that name an object without its schema, with that object's name in SQLite.
    named: Vec<sources::Named>,
}

impl<'a> Analyzer<'a> {
    pub fn new(
        schema: &'a Schema,
        zone: &'a Zone,
        destination: Destination,
        parameters: Vec<Option<Type>>,
    ) -> Self {
        Analyzer {
            schema,
            zone,
            destination,
            dialect: schema.dialect(),
            source: "",
            modes: Modes::default(),
            later_rows: &[],
            plan: Plan::default(),
            parameters,
            uses_zone: false,
            scopes: vec![Scope::default()],
            shared: Vec::new(),
            catalog: Vec::new(),
            expansion: None,
            names: 0,
            depth: 0,
            environment: None,
            kept: Vec::new(),
            changed: Vec::new(),
            domain_value: None,
            is_recent: None,
            named: Vec::new(),
        }
    }

    /// Returns the plan without its steps. A parameter that has met no type is a text.
    pub fn finish(self) -> Plan {
        assert!(self.later_rows.is_empty(), "an INSERT has left out rows");
        Plan {
            parameters: self
                .parameters
                .iter()
                .map(|ty| ty.unwrap_or(Base::Text.ty()))
                .collect(),
            ..self.plan
        }
    }

    pub fn rules(&self) -> &'static crate::dialect::Rules {
        self.dialect.rules()
    }

    /// Runs one level of the recursion.
    pub fn deeper<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(reader::too_complex("is nested too deeply"));
        }
        orion_heap::checkpoint(256);
        self.depth += 1;
        let result = stacker::maybe_grow(FRAME_BYTES, 8 * FRAME_BYTES, || work(self));
        self.depth -= 1;
        result
    }

    /// Returns the SQL of an argument that the front end supplies.
    pub fn argument(&mut self, argument: Argument) -> Result<Sql> {
        if self.destination == Destination::Schema {
            return match argument {
                Argument::TransactionTime | Argument::StatementTime => {
                    Ok(CLOCK.sql().at_least(Volatility::Stable))
                }
                _ => Err(Error::unsupported(
                    "a use of the catalog or the connection in a view, default, check or index",
                )),
            };
        }
        let arguments = &mut self.plan.arguments;
        let index = arguments
            .iter()
            .position(|known| *known == argument)
            .unwrap_or(arguments.len());
        arguments.extend((index == arguments.len()).then_some(argument));
        Ok(Sql::of(Node::Parameter(self.parameters.len() + index)))
    }

    pub fn coerce(&mut self, value: Typed, to: Type, context: Context) -> Result<Typed> {
        self.dialect.convert(self, value, to, context)
    }

    /// Converts values to their common type.
    pub fn unify(&mut self, values: Vec<Typed>, construct: &str) -> Result<Vec<Typed>> {
        self.dialect.unify(self, values, construct)
    }

    pub fn as_boolean(&mut self, value: Typed, construct: &str) -> Result<Typed> {
        self.dialect.truth(self, value, construct)
    }

    pub fn note_recent(&self) {
        self.is_recent.inspect(|flag| flag.set(true));
    }

    pub fn note_effect(&mut self, effect: Effect) {
        self.plan.effect = self.plan.effect.max(effect);
    }
}

/// The current time in the working form, by SQLite's own functions.
const CLOCK: &str = "replace(datetime('now', 'subsec'), '.000', '')";
