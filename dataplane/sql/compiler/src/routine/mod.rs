//! The bodies of functions, triggers and DO blocks.
//!
//! `parse` reads the control flow of a body into a [`Program`]. Its expressions and statements stay text, and are
//! [translated](translate) when they run, for the schema and the variables of that moment.

mod call;
mod parse;
mod trigger;

pub(crate) use call::procedure;

use crate::analyze::{Analyzer, Field, Typed};
use crate::reader::{self, Reader};
use crate::schema::definitions::{Action, Returns, Routine, Trigger};
use crate::sql::{quoted, string};
use crate::{Dialect, Plan, Schema, mysql};
use orion_sql_types::{Base, Error, Result, Type, Zone, state};

/// The names of SQLite's functions by which a statement reaches routines, sequences and `enum` types. The first
/// argument says what to do. Definitions store such calls, so these are a storage format.
pub const PURE: &str = "orion_call";
/// The same for what is not deterministic.
pub const READ: &str = "orion_read";
/// The same for what may change rows.
pub const WRITE: &str = "orion_write";

/// A body with the rules by which its statements are translated.
#[derive(Debug)]
pub struct Program {
    /// Its statements.
    pub body: Vec<Statement>,
    /// Set if it is in MySQL's dialect.
    pub modes: Option<mysql::Modes>,
    /// What a name means that is both a column's and a variable's.
    pub conflict: Conflict,
}

/// What a name means that is both a column's and a variable's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the names are those of #variable_conflict")]
pub enum Conflict {
    #[default]
    Error,
    UseColumn,
    UseVariable,
}

/// A step of a program. An expression is the text of a SELECT of it.
#[derive(Debug)]
#[allow(missing_docs, reason = "the fields are the clauses of each statement")]
pub enum Statement {
    /// Each handler has the SQLSTATE codes or classes that it catches, and none for all.
    Block {
        label: String,
        variables: Vec<Declaration>,
        body: Vec<Statement>,
        handlers: Vec<(Vec<&'static str>, Vec<Statement>)>,
    },
    Assign {
        target: Target,
        value: String,
    },
    Run {
        query: Query,
        into: Vec<Target>,
        rows: Expect,
    },
    /// The body of the first condition that holds. ELSE has none.
    If(Vec<(Option<String>, Vec<Statement>)>),
    Loop {
        label: String,
        head: Head,
        body: Vec<Statement>,
    },
    /// EXIT or CONTINUE.
    Leave {
        label: String,
        continues: bool,
    },
    /// RETURN, or RETURN NEXT if it `goes_on`.
    Return {
        value: Option<Returned>,
        goes_on: bool,
    },
    ReturnQuery(Query),
    /// The options are `errcode`, `message`, `detail` and `hint`.
    Raise {
        level: String,
        format: Option<String>,
        arguments: Vec<String>,
        options: Vec<(String, String)>,
    },
    RaiseAgain,
}

/// A variable, or a field of one.
pub type Target = (String, Option<String>);

/// What a statement may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// No result, unless it has INTO.
    First,
    /// INTO STRICT.
    One,
    /// MySQL's INTO, which leaves its variables alone without a row.
    OneAtMost,
    /// PERFORM.
    Any,
}

/// A statement as it stands, or that of EXECUTE.
#[derive(Debug)]
pub enum Query {
    /// Its text.
    Fixed(String),
    /// A SELECT of its text and of the values after USING.
    Computed(String),
}

/// The value after RETURN.
#[derive(Debug)]
pub struct Returned {
    /// A SELECT of it.
    pub query: String,
    /// The variables that it names, if it is only one, or COALESCE of several.
    pub names: Vec<String>,
}

/// How a loop goes on.
#[derive(Debug)]
#[allow(missing_docs, reason = "the fields are the clauses of each statement")]
pub enum Head {
    While(Option<String>),
    /// `bounds` selects the first number, the last one and the step.
    Range {
        variable: String,
        bounds: String,
        is_reverse: bool,
    },
    Rows {
        into: Vec<Target>,
        query: Query,
    },
}

/// A variable of a block.
#[derive(Debug)]
pub struct Declaration {
    /// Its name.
    pub name: String,
    /// Its type, for [`Schema::declared`].
    pub ty: String,
    /// Whether it only names a parameter, which `ty` then has as `$1`.
    pub is_alias: bool,
    /// Its first value.
    pub value: Option<String>,
    /// Whether it is NOT NULL.
    pub is_required: bool,
}

/// The fields of a record, or the one nameless field of any other value. A `record` has none at first.
pub type Shape = Vec<(String, Type)>;

/// A value that a statement of a routine can name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Variable {
    /// The record, or else the label of the block.
    pub qualifier: String,
    /// In a record, the field with an empty name is NULL if the whole record is.
    pub name: String,
    /// Whether it belongs to a record.
    pub is_field: bool,
    /// Its type.
    pub ty: Type,
}

/// What a statement of a routine sees.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Environment {
    /// A later one hides an earlier one. `$1` is the first.
    pub variables: Vec<Variable>,
    /// The types to which the first columns of the result are converted.
    pub results: Vec<Type>,
    /// As in the [`Program`].
    pub conflict: Conflict,
    /// As in the [`Program`].
    pub modes: Option<mysql::Modes>,
}

/// Translates a statement of a routine. Its variables become [arguments](crate::Argument::Variable).
pub fn translate(text: &str, schema: &Schema, zone: &Zone, environment: &Environment) -> Result<Plan> {
    match environment.modes {
        Some(modes) => mysql::translate_in(text, schema, modes, &[], Some(environment)),
        None => crate::statement::translate_in(text, schema, zone, &[], Some(environment)),
    }
}

impl Program {
    /// Reads the body of a DO block.
    pub fn of_block(text: &str) -> Result<Program> {
        parse::procedural(text, None)
    }

    /// Reads the body of a function or a procedure.
    pub fn of_routine(routine: &Routine) -> Result<Program> {
        match routine.is_sql {
            true => parse::statements(
                &routine.body,
                routine.returns != Returns::Outputs || routine.outputs().next().is_some(),
            ),
            false => parse::procedural(&routine.body, None),
        }
    }

    /// Reads what a trigger runs.
    pub fn of_trigger(trigger: &Trigger, schema: &Schema) -> Result<Program> {
        match (&trigger.action, &trigger.arguments[..]) {
            (Action::Routine(oid), _) => Program::of_routine(schema.routine(*oid)?),
            (Action::Mysql(body, modes), _) => parse::procedural(body, Some(*modes)),
            (Action::UpdateVector, [vector, language, columns @ ..]) if !columns.is_empty() => {
                let texts = crate::sql::list(columns.iter().map(|column| format!("new.{}", quoted(column))));
                let value = format!("to_tsvector({}, concat_ws(' ', {texts}))", string(language));
                Program::of_block(&format!(
                    "BEGIN new.{} := {value}; RETURN new; END",
                    quoted(vector)
                ))
            }
            _ => Err(Error::new(
                state::INVALID_PARAMETER_VALUE,
                "tsvector_update_trigger needs a column, a configuration and the columns of text",
            )),
        }
    }
}

impl Schema {
    /// The shape of a variable that is declared with this type.
    pub fn declared(&self, text: &str) -> Result<Shape> {
        let dialect: Dialect = self.dialect();
        let before = |suffix: &str| {
            text.rsplit_once('%')
                .filter(|(_, own)| own.trim().eq_ignore_ascii_case(suffix))
                .map(|(name, _)| name)
        };
        if let Some(name) = before("type") {
            let mut path = reader::read(name, Reader::path)?;
            let column = path.pop().unwrap_or_default();
            let table = self.table(&path)?;
            let position = table
                .position(&column)
                .ok_or_else(|| crate::schema::no_column(table, &column))?;
            return Ok(vec![(String::new(), table.columns[position].ty)]);
        }
        let ty = reader::read_in(dialect, before("rowtype").unwrap_or(text), |reader| {
            dialect.variable_type(self, reader)
        });
        match (ty, reader::read(before("rowtype").unwrap_or(text), Reader::path)) {
            (Ok(ty), _) if ty.is(Base::Record) => Ok(Vec::new()),
            (Ok(ty), _) if before("rowtype").is_none() => Ok(vec![(String::new(), ty)]),
            (Err(error), path)
                if path.as_ref().is_ok_and(|path| self.find(path).is_none()) || path.is_err() =>
            {
                Err(error)
            }
            (_, path) => self.row_shape(&self.table(&path?)?.name),
        }
    }

    /// The columns of the table with this name in SQLite.
    pub fn row_shape(&self, table: &str) -> Result<Shape> {
        let missing = || {
            Error::new(
                state::UNDEFINED_TABLE,
                format_args!("relation \"{table}\" does not exist"),
            )
        };
        let columns = crate::analyze::table_columns(self, self.get(table).ok_or_else(missing)?);
        let name = |column: &crate::schema::Column| {
            if column.heeds_case {
                column.name.clone()
            } else {
                column.name.to_ascii_lowercase()
            }
        };
        Ok(columns.iter().map(|column| (name(column), column.ty)).collect())
    }

    /// The columns of a routine's result. A single value has no name.
    pub fn result_shape(&self, routine: &Routine) -> Result<Shape> {
        match &routine.returns {
            Returns::Outputs => {
                let mut shape =
                    Vec::from_iter(routine.outputs().map(|output| (output.name.clone(), output.ty)));
                if shape.len() > 1 {
                    let nameless = shape.iter_mut().zip(1..).filter(|((name, _), _)| name.is_empty());
                    nameless.for_each(|((name, _), number)| *name = format!("column{number}"));
                }
                Ok(shape)
            }
            Returns::Value(ty) => Ok(vec![(String::new(), *ty)]),
            Returns::Row(table) => self.row_shape(table),
            Returns::Trigger => Err(Error::new(
                state::FEATURE_NOT_SUPPORTED,
                "trigger functions can only be called as triggers",
            )),
        }
    }

    /// The function that a trigger calls, if it has one.
    pub fn routine_of(&self, trigger: &Trigger) -> Option<&Routine> {
        match trigger.action {
            Action::Routine(oid) => self.routine(oid).ok(),
            _ => None,
        }
    }
}

impl Routine {
    /// Its parameters, inputs first, each with whether it is an output.
    pub fn variables(&self) -> impl Iterator<Item = (&str, Type, bool)> {
        let others = self.outputs().filter(|output| output.mode != 'b');
        self.inputs()
            .chain(others)
            .map(|parameter| (parameter.name.as_str(), parameter.ty, parameter.mode != 'i'))
    }
}

impl Analyzer<'_> {
    /// The variable with this index in the environment.
    pub(crate) fn variable(&mut self, index: usize) -> Result<Typed> {
        let ty = self
            .environment
            .map_or(Base::Unknown.ty(), |environment| environment.variables[index].ty);
        let sql = self.argument(crate::Argument::Variable(index))?;
        Ok(Typed::new(sql, ty))
    }

    /// The variable or the record that a name stands for.
    pub(crate) fn named_variable(&mut self, path: &[String]) -> Result<Option<Typed>> {
        let variables = self
            .environment
            .filter(|_| self.expansion.is_none())
            .map_or(&[][..], |own| &own.variables);
        let is_it = |variable: &Variable| match path {
            [name] if variable.is_field => variable.qualifier == *name && variable.name.is_empty(),
            [name] => variable.name == *name,
            [qualifier, name] => variable.qualifier == *qualifier && variable.name == *name,
            _ => false,
        };
        let Some(index) = variables.iter().rposition(is_it) else {
            let record = variables
                .iter()
                .find(|variable| variable.is_field && path.len() == 2 && variable.qualifier == path[0]);
            return record.map_or(Ok(None), |_| {
                Err(Error::new(
                    state::UNDEFINED_COLUMN,
                    format_args!("record \"{}\" has no field \"{}\"", path[0], path[1]),
                ))
            });
        };
        if !variables[index].name.is_empty() {
            return self.variable(index).map(Some);
        }
        let mut fields = Vec::new();
        for (variable, at) in variables
            .iter()
            .zip(0..)
            .skip(index + 1)
            .take_while(|(own, _)| own.is_field && !own.name.is_empty())
        {
            fields.push(Field::new(&variable.name, self.variable(at)?));
        }
        if fields.is_empty() {
            let message = format_args!("record \"{}\" is not assigned yet", path[0]);
            return Err(Error::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let witness = self.variable(index)?.sql;
        Ok(Some(Typed {
            stored: Some(witness),
            ..Typed::record(fields)
        }))
    }
}
