//! Calls of the routines that clients have defined, and of the functions for sequences.

use super::{PURE, READ, WRITE};
use crate::analyze::{Analyzer, Field, Typed};
use crate::reader::{self, Reader, name_of, parts_of, unsupported};
use crate::schema::Schema;
use crate::schema::definitions::Routine;
use crate::sql::string;
use crate::tree::{Part, Sql, Volatility, list, sql};
use crate::{Effect, mysql::syntax::is_among};
use orion_sql_types::cast::{self, Context};
use orion_sql_types::{Base, Error, Result, Type, Value, state};
use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, ObjectName};

/// The words of a body that may change rows, and those that change the schema or undo changes.
const WRITING: &str = "INSERT UPDATE DELETE TRUNCATE EXECUTE CALL CREATE ALTER DROP COMMENT LOCK nextval setval pg_notify NOTIFY";
const DEFINING: &str =
    "EXECUTE CALL CREATE ALTER DROP COMMENT WHEN SET set_config pg_advisory_xact_lock pg_advisory_lock";

/// A call of one of SQLite's functions for routines.
pub(crate) fn procedure<T: Part>(
    function: &str,
    action: &str,
    arguments: impl IntoIterator<Item = T>,
) -> Sql {
    let arguments = [string(action).sql()]
        .into_iter()
        .chain(arguments.into_iter().map(|argument| argument.sql()));
    sql!("{}({})", function, list(arguments)).at_least(match function {
        PURE => Volatility::Immutable,
        READ => Volatility::Volatile,
        _ => Volatility::Writing,
    })
}

impl Schema {
    /// Whether a body, or that of a routine that it may call, has one of these words.
    pub(crate) fn reaches(&self, body: &str, words: &str) -> bool {
        let (mut bodies, mut seen) = (vec![body], Vec::new());
        while let Some(body) = bodies.pop() {
            for word in orion_lexer::postgres::tokens(body)
                .filter(|(_, is_blank)| !is_blank)
                .map(|(at, _)| body[at].trim_matches('"'))
            {
                orion_heap::checkpoint(16 + self.definitions.len());
                if is_among(word, words) {
                    return true;
                }
                for routine in self
                    .routines()
                    .filter(|routine| self.split(&routine.name).1.eq_ignore_ascii_case(word))
                {
                    if !seen.contains(&routine.oid) {
                        seen.push(routine.oid);
                        bodies.push(&routine.body);
                    }
                }
            }
        }
        false
    }

    pub(crate) fn may_write(&self, routine: &Routine) -> bool {
        routine.volatility == 'v' && self.reaches(&routine.body, WRITING)
    }

    /// Whether it does what only the client's connection can, and no statement of SQLite.
    pub(crate) fn needs_connection(&self, routine: &Routine) -> bool {
        self.may_write(routine) && self.reaches(&routine.body, DEFINING)
    }
}

impl<'a> Analyzer<'a> {
    /// Notes a use of [`procedure`] in what the statement needs.
    pub(crate) fn procedure<T: Part>(
        &mut self,
        function: &str,
        action: &str,
        arguments: impl IntoIterator<Item = T>,
    ) -> Sql {
        self.note_recent();
        self.plan.needs_context |= function != PURE;
        self.plan.notifies |= action == "notify";
        self.plan.writes_by_routine |= function == WRITE && !matches!(action, "nextval" | "setval");
        self.note_effect(if function == WRITE {
            Effect::Writes
        } else {
            Effect::Reads
        });
        procedure(function, action, arguments)
    }

    /// The routine that fits a call, and its arguments. `None` if no routine has the name, or if a built-in function may fit.
    pub(crate) fn choose_routine(
        &mut self,
        name: &ObjectName,
        arguments: &[FunctionArg],
    ) -> Result<Option<(&'a Routine, Vec<Typed>)>> {
        let (schema, path) = (self.schema, parts_of(name));
        let routines = if self.expansion.is_some() {
            Vec::new()
        } else {
            schema.routines_named(&path)
        };
        if routines.is_empty() {
            return Ok(None);
        }
        let mut given = Vec::new();
        for argument in arguments {
            given.push(match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => (None, self.expr(expr)?),
                FunctionArg::Named {
                    name,
                    arg: FunctionArgExpr::Expr(expr),
                    ..
                }
                | FunctionArg::ExprNamed {
                    name: Expr::Identifier(name),
                    arg: FunctionArgExpr::Expr(expr),
                    ..
                } => (Some(name_of(name)), self.expr(expr)?),
                other => return Err(unsupported("the argument", other)),
            });
        }
        // The index of the argument for each input, and how well their types fit.
        let fit = |routine: &'a Routine| {
            let (mut places, mut score) = (Vec::new(), 0);
            for (position, input) in routine.inputs().enumerate() {
                let named = given
                    .iter()
                    .position(|(name, _)| name.as_ref() == Some(&input.name));
                let place = given
                    .get(position)
                    .filter(|(name, _)| name.is_none())
                    .map(|_| position)
                    .or(named);
                match place.map(|place| given[place].1.ty) {
                    Some(ty) if ty.plain() == input.ty.plain() => score += 1000,
                    Some(ty) if cast::context(ty, input.ty) == Some(Context::Implicit) => {
                        score +=
                            usize::from(input.ty.is_preferred()) + usize::from(input.ty.base.is_string());
                    }
                    None if input.default.is_some() => {}
                    _ => return None,
                }
                places.push(place);
            }
            (places.iter().flatten().count() == given.len()).then_some((score, routine, places))
        };
        let mut choices = Vec::from_iter(routines.into_iter().filter_map(fit));
        choices.sort_by_key(|(score, ..)| std::cmp::Reverse(*score));
        let described = || {
            format!(
                "function {}({})",
                path.join("."),
                crate::sql::list(given.iter().map(|(_, value)| schema.type_name(value.ty.plain())))
            )
        };
        let (routine, places) = match &choices[..] {
            [] if crate::analyze::overload::DEFINITIONS.contains_key(&path[path.len() - 1]) => {
                return Ok(None);
            }
            [] => {
                return Err(Error::new(
                    state::UNDEFINED_FUNCTION,
                    format_args!("{} does not exist", described()),
                ));
            }
            [first, second, ..] if first.0 == second.0 && first.1.name == second.1.name => {
                return Err(Error::new(
                    state::AMBIGUOUS_FUNCTION,
                    format_args!("{} is not unique", described()),
                ));
            }
            [(_, routine, places), ..] => (*routine, places),
        };
        self.note_name(name, routine.oid, &routine.name);
        let mut arguments = Vec::new();
        for (input, place) in routine.inputs().zip(places) {
            let value = match place {
                Some(place) => given[*place].1.clone(),
                None => self.apart_expr(input.default.as_deref().unwrap_or_default(), None)?,
            };
            arguments.push(self.coerce(value, input.ty, Context::Assignment)?);
        }
        Ok(Some((routine, arguments)))
    }

    /// `action` is `call` for one value, or `rows` for a JSON array of rows.
    fn routine_sql(&mut self, routine: &Routine, action: &str, arguments: &[Typed]) -> Result<Sql> {
        if routine.is_procedure {
            return Err(Error::new(
                state::WRONG_OBJECT_TYPE,
                format_args!("{} is a procedure", routine.name),
            ));
        }
        let function = match routine.volatility {
            'i' => PURE,
            _ if self.schema.may_write(routine) => WRITE,
            _ => READ,
        };
        self.uses_zone = true;
        let arguments = [i64::from(routine.oid).sql()]
            .into_iter()
            .chain(arguments.iter().map(Part::sql));
        let sql = self.procedure(function, action, arguments);
        Ok(match routine.volatility {
            's' => {
                sql!("{}", sql).noting(|facts| facts.volatility = facts.volatility.min(Volatility::Stable))
            }
            _ => sql,
        })
    }

    /// A call in an expression.
    pub(crate) fn call_routine(&mut self, routine: &Routine, arguments: &[Typed]) -> Result<Typed> {
        match (&self.schema.result_shape(routine)?[..], routine.is_set) {
            ([], false) => Ok(Typed::new(
                self.routine_sql(routine, "call", arguments)?,
                Base::Void.ty(),
            )),
            ([(_, ty)], false) => Ok(Typed::new(self.routine_sql(routine, "call", arguments)?, *ty)),
            ([(_, ty)], true) if let Some(array) = ty.array() => {
                let rows = self.routine_sql(routine, "rows", arguments)?;
                let array = Typed::new(
                    sql!("(SELECT json_group_array(value ->> 0) FROM json_each({}))", rows),
                    array,
                );
                self.set_in_result(&routine.name, vec![Field::new("", array)])
            }
            _ => Err(Error::unsupported(format_args!(
                "a call of {}() outside FROM",
                routine.name
            ))),
        }
    }

    /// A call in FROM, and its columns.
    pub(crate) fn routine_rows(
        &mut self,
        routine: &Routine,
        arguments: &[Typed],
        alias: &str,
    ) -> Result<(Sql, Vec<Field>)> {
        let mut shape = self.schema.result_shape(routine)?;
        shape.extend(shape.is_empty().then(|| (String::new(), Base::Void.ty())));
        let rows = sql!("json_each({})", self.routine_sql(routine, "rows", arguments)?);
        let column = |((name, ty), index): ((String, Type), usize)| {
            Field::new(name, self.of_element(sql!("({}.value ->> {})", alias, index), ty))
        };
        Ok((rows, shape.into_iter().zip(0..).map(column).collect()))
    }

    /// Calls a function for sequences, if `name` is that of one.
    pub(crate) fn sequence_call(&mut self, name: &str, arguments: &[&Expr]) -> Result<Option<Typed>> {
        let (function, types): (_, &[Base]) = match (name, arguments.len()) {
            ("nextval", 1) => (WRITE, &[]),
            ("setval", 2 | 3) => (WRITE, &[Base::Int8, Base::Bool]),
            ("currval" | "pg_sequence_last_value", 1) | ("lastval", 0) => (READ, &[]),
            _ => return Ok(None),
        };
        let mut values = Vec::from_iter(
            arguments
                .first()
                .map(|sequence| self.sequence_name(sequence))
                .transpose()?,
        );
        for (argument, base) in arguments.iter().skip(1).zip(types) {
            let value = self.expr(argument)?;
            values.push(self.coerce(value, base.ty(), Context::Implicit)?);
        }
        Ok(Some(Typed::new(
            self.procedure(function, name, values),
            Base::Int8.ty(),
        )))
    }

    /// The text by which a sequence is found when the statement runs. Its oid would not last.
    fn sequence_name(&mut self, mut expr: &Expr) -> Result<Typed> {
        while let Expr::Nested(inner) | Expr::Cast { expr: inner, .. } = expr {
            expr = inner;
        }
        let mut value = self.expr(expr)?;
        if let (Some(Value::Text(text)), Expr::Value(literal)) = (value.value(), expr) {
            let name = self.schema.name_of(&reader::read(text, Reader::path)?)?;
            self.note_literal(literal.span, self.schema.counter_named(&name)?.oid, &name);
            return Ok(Typed::text(&self.schema.full_path(&name)));
        }
        if value.ty.scalar().is_some_and(Base::is_whole) {
            value = self.coerce(value, Base::Regclass.ty(), Context::Implicit)?;
        }
        self.coerce(value, Base::Text.ty(), Context::Explicit)
    }
}
