//! Calls of functions and operators.

use super::extensions;
use crate::Argument;
use crate::analyze::aggregate::Decoration;
use crate::analyze::overload::{self, Choice, Kind};
use crate::analyze::{Analyzer, Field, Typed};
use crate::reader::{self, Reader, parts_of, unsupported};
use crate::tree::Volatility;
use crate::tree::list;
use crate::tree::{Part, Sql, sql};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, ObjectName};

/// The call whose definition is being analyzed.
pub(crate) struct Expansion {
    pub arguments: Vec<Typed>,
    /// What the aggregates in the definition inherit.
    pub decoration: Option<Decoration>,
}

/// The functions that take a record, which is turned into JSON for them.
const JSON_FUNCTIONS: [&str; 10] = [
    "to_json",
    "to_jsonb",
    "row_to_json",
    "jsonb_agg",
    "json_object_agg",
    "jsonb_object_agg",
    "json_build_object",
    "jsonb_build_object",
    "json_build_array",
    "jsonb_build_array",
];

/// The functions that take the text of any value.
const TEXT_FUNCTIONS: [&str; 5] = ["concat", "concat_ws", "format", "quote_literal", "quote_nullable"];

/// The functions of SQLite's dialect that a definition can use only from format level 7 on.
const RECENT_FUNCTIONS: [&str; 6] = [
    "mysql_",
    "st_flipcoordinates",
    "st_force2d",
    "st_makevalid",
    "st_ndims",
    "st_z(",
];

pub(crate) fn function_name(name: &ObjectName) -> Result<String> {
    match &parts_of(name)[..] {
        [name] => Ok(name.clone()),
        [schema, name]
            if schema == "pg_catalog" || schema == "information_schema" || extensions::has_function(name) =>
        {
            Ok(name.clone())
        }
        path => Err(Error::new(
            state::UNDEFINED_FUNCTION,
            format_args!("function {} does not exist", path.join(".")),
        )),
    }
}

pub(crate) fn plain_arguments(arguments: &[FunctionArg]) -> Result<Vec<&Expr>> {
    let plain = arguments.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        other => Err(unsupported("the argument", other)),
    });
    plain.collect()
}

impl Analyzer<'_> {
    pub(crate) fn function(&mut self, function: &Function) -> Result<Typed> {
        if let FunctionArguments::List(list) = &function.args
            && function.over.is_none()
            && let Some((routine, arguments)) = self.choose_routine(&function.name, &list.args)?
        {
            return self.call_routine(routine, &arguments);
        }
        let name = function_name(&function.name)?;
        if let Some(extension) = extensions::of_function(&name) {
            self.note_extension(&function.name, extension);
        }
        if let ("percentile_cont", [order], FunctionArguments::List(list)) =
            (&*name, &function.within_group[..], &function.args)
            && order.to_string() == order.expr.to_string()
        {
            let mut list = list.clone();
            list.args
                .insert(0, FunctionArg::Unnamed(FunctionArgExpr::Expr(order.expr.clone())));
            return self.function(&Function {
                args: FunctionArguments::List(list),
                within_group: Vec::new(),
                ..function.clone()
            });
        }
        let is_private = name.starts_with('_') && !name.starts_with("_pg_") && self.expansion.is_none();
        if is_private
            || !function.within_group.is_empty()
            || function.null_treatment.is_some()
            || function.parameters != FunctionArguments::None
        {
            return Err(unsupported("the call", function));
        }
        let list = match &function.args {
            FunctionArguments::None => return self.call(&name, Vec::new()),
            FunctionArguments::Subquery(query) if name == "array" => return self.array_subquery(query),
            FunctionArguments::Subquery(_) => return Err(unsupported("the call", function)),
            FunctionArguments::List(list) => list,
        };
        // The number of arguments tells an aggregate from a function of the same name.
        let kind = overload::DEFINITIONS.get(&name).map(|definitions| {
            let fitting = definitions
                .iter()
                .find(|it| it.signature.parameters(list.args.len()).is_some());
            fitting.unwrap_or(&definitions[0]).kind
        });
        if matches!(kind, Some(Kind::Aggregate | Kind::Summary | Kind::Window)) {
            return self.aggregate(&name, function, list);
        }
        if function.over.is_some()
            || function.filter.is_some()
            || list.duplicate_treatment.is_some()
            || !list.clauses.is_empty()
        {
            return Err(unsupported("the aggregate or window function", &name));
        }
        if name == "make_interval" {
            return self.make_interval(&list.args);
        }
        if name == "row" {
            let exprs = list.args.iter().map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr.clone()),
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
                    Ok(Expr::QualifiedWildcard(name.clone(), AttachedToken::empty()))
                }
                other => Err(unsupported("the argument", other)),
            });
            return self.row(exprs.collect::<Result<Vec<_>>>()?.iter());
        }
        if let Ok(plain) = plain_arguments(&list.args)
            && let Some(value) = self.sequence_call(&name, &plain)?
        {
            return Ok(value);
        }
        let sets = self.scope().sets.len();
        let mut arguments = self.arguments(&name, &list.args)?;
        match (&*name, arguments.len()) {
            ("regexp_matches", 2 | 3) if self.scope().sets.len() == sets => {
                let texts = self.match_texts(arguments)?;
                let (ty, text) = (texts.ty, self.set_in_result(&name, vec![Field::new("", texts)])?);
                self.coerce(text, ty, Context::Explicit)
            }
            _ if kind == Some(Kind::Rows) && self.scope().sets.len() == sets => {
                let arrays = self.arrays(&name, arguments)?;
                self.set_in_result(&name, arrays)
            }
            ("coalesce", 1..) => {
                let values = self.unify(arguments, "COALESCE")?;
                let sql = sql!(
                    "coalesce({}, NULL)",
                    crate::tree::list(values.iter().map(|value| &value.sql))
                );
                Ok(Typed::new(sql, values[0].ty))
            }
            ("nullif", 2) => self.null_if(arguments.remove(0), arguments.remove(0)),
            ("greatest", 1..) => self.extreme("max", arguments),
            ("least", 1..) => self.extreme("min", arguments),
            ("pg_notify", 2) => {
                let texts = arguments
                    .into_iter()
                    .map(|value| self.coerce(value, Base::Text.ty(), Context::Implicit))
                    .collect::<Result<Vec<_>>>()?;
                Ok(Typed::new(
                    self.procedure(crate::routine::WRITE, "notify", texts),
                    Base::Void.ty(),
                ))
            }
            ("enum_range" | "enum_first" | "enum_last", 1) if arguments[0].ty.is(Base::Enum) => {
                let ty = arguments[0].ty;
                let array = Typed::new(
                    self.procedure(crate::routine::PURE, "range", [ty.modifier]),
                    Type {
                        shape: orion_sql_types::Shape::Array,
                        ..ty
                    },
                );
                let body = match name.as_str() {
                    "enum_range" => "$1",
                    "enum_first" => "($1)[1]",
                    _ => "($1)[cardinality($1)]",
                };
                self.expanded(body, vec![array])
            }
            ("num_nonnulls" | "num_nulls", 1..) => {
                let test = if name == "num_nulls" { "IS" } else { "IS NOT" };
                let tests = arguments.iter().map(|value| sql!("({} {} NULL)", value, test));
                Ok(Typed::new(
                    sql!("({})", Sql::joined(" + ", tests)),
                    Base::Int4.ty(),
                ))
            }
            ("pg_trigger_depth", 0) => {
                let depth = self.procedure::<Sql>(crate::routine::READ, "depth", []);
                Ok(Typed::new(depth, Base::Int4.ty()))
            }
            ("pg_typeof", 1) => Ok(Typed {
                ty: Base::Regtype.ty(),
                ..Typed::integer(arguments[0].ty.oid().into())
            }),
            (_, 1)
                if kind.is_none()
                    && let Some(ty) = Type::parse(&name) =>
            {
                self.coerce(arguments.remove(0), ty, Context::Explicit)
            }
            _ => self.call(&name, arguments),
        }
    }

    pub(crate) fn arguments(&mut self, name: &str, arguments: &[FunctionArg]) -> Result<Vec<Typed>> {
        let argument = |argument: &FunctionArg| {
            let value = match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => self.expr(expr)?,
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) => {
                    self.whole_row(&parts_of(table).pop().unwrap_or_default())?
                }
                other => return Err(unsupported("the argument", other)),
            };
            match value.ty.is(Base::Record) {
                true if name == "json_agg" => Ok(value),
                true if JSON_FUNCTIONS.contains(&name) => self.record_to_json(value),
                true if TEXT_FUNCTIONS.contains(&name) => self.record_to_text(value),
                true if name == "count" => of_record(Typed::integer(1), &value),
                true => Err(Error::unsupported(format_args!(
                    "a record as an argument of {name}()"
                ))),
                false if JSON_FUNCTIONS.contains(&name) || TEXT_FUNCTIONS.contains(&name) => {
                    self.name_of_oid(value)
                }
                false => Ok(value),
            }
        };
        arguments.iter().map(argument).collect()
    }

    pub(crate) fn record_to_json(&mut self, mut record: Typed) -> Result<Typed> {
        let mut arguments = Vec::new();
        for Field { name, value, .. } in std::mem::take(&mut record.fields) {
            let value = if value.ty.is(Base::Record) {
                self.record_to_json(value)?
            } else {
                self.name_of_oid(value)?
            };
            arguments.extend([Typed::text(&name), value]);
        }
        of_record(self.call("_row_to_json", arguments)?, &record)
    }

    pub(crate) fn record_to_text(&mut self, mut record: Typed) -> Result<Typed> {
        let mut arguments = Vec::new();
        for Field { value, .. } in std::mem::take(&mut record.fields) {
            arguments.push(if value.ty.is(Base::Record) {
                self.record_to_text(value)?
            } else {
                self.name_of_oid(value)?
            });
        }
        of_record(self.call("_concat_record", arguments)?, &record)
    }

    /// The matches of `regexp_matches`. No array has arrays as its elements, so each is the text of one.
    pub(crate) fn match_texts(&mut self, mut arguments: Vec<Typed>) -> Result<Typed> {
        arguments.extend((arguments.len() == 2).then(|| Typed::text("")));
        self.call("_matches", arguments)
    }

    /// Each argument is optional, and may have a name.
    fn make_interval(&mut self, arguments: &[FunctionArg]) -> Result<Typed> {
        const UNITS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
        let mut sum = self.expanded("interval '0'", Vec::new())?;
        for (index, argument) in arguments.iter().enumerate() {
            let (unit, expr) = match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => (UNITS.get(index), expr),
                FunctionArg::Named {
                    name,
                    arg: FunctionArgExpr::Expr(expr),
                    ..
                }
                | FunctionArg::ExprNamed {
                    name: Expr::Identifier(name),
                    arg: FunctionArgExpr::Expr(expr),
                    ..
                } => (UNITS.iter().find(|unit| **unit == reader::name_of(name)), expr),
                _ => return Err(unsupported("the argument", argument)),
            };
            let unit = *unit.ok_or_else(|| unsupported("the argument", argument))?;
            let amount = self.expr(expr)?;
            let amount = self.coerce(
                amount,
                if unit == "secs" { Base::Float8 } else { Base::Int4 }.ty(),
                Context::Implicit,
            )?;
            sum = self.expanded(&format!("$1 + $2 * interval '1 {unit}'"), vec![sum, amount])?;
        }
        Ok(sum)
    }

    /// Calls a function that is neither an aggregate nor returns a set.
    pub(crate) fn call(&mut self, name: &str, arguments: Vec<Typed>) -> Result<Typed> {
        let (choice, arguments) = self.resolve(name, arguments)?;
        self.plan.searches_english |= name == "get_current_ts_config";
        match choice.definition.kind {
            kind @ (Kind::Runtime | Kind::Sqlite) => {
                let value = match kind {
                    Kind::Runtime => self.runtime(name, &arguments, choice.result),
                    _ => Typed::new(self.defined(choice.definition, &arguments)?, choice.result),
                };
                self.note_search(name, &arguments, &value);
                Ok(value)
            }
            Kind::Macro => {
                let decoration = self.expansion.as_ref().and_then(|outer| outer.decoration.clone());
                let value = self.expand(
                    &choice.definition.body,
                    Expansion {
                        arguments,
                        decoration,
                    },
                )?;
                self.coerce(value, choice.result, Context::Explicit)
            }
            _ => Err(Error::unsupported(format_args!("{name}() in this place"))),
        }
    }

    /// Chooses the definition, and converts the arguments to its types.
    pub(crate) fn resolve(&mut self, name: &str, arguments: Vec<Typed>) -> Result<(Choice, Vec<Typed>)> {
        let choice = overload::choose(name, &arguments.iter().map(|it| it.ty).collect::<Vec<_>>())?;
        let converted = arguments
            .into_iter()
            .zip(&choice.parameters)
            .map(|(value, ty)| self.coerce(value, *ty, Context::Implicit));
        let arguments = converted.collect::<Result<_>>()?;
        Ok((choice, arguments))
    }

    /// Analyzes an expression of a definition, which is in the statement's dialect.
    pub(crate) fn expand(&mut self, body: &str, expansion: Expansion) -> Result<Typed> {
        let expr = reader::read_in(self.dialect, body, Reader::expr)?;
        let outer = self.expansion.replace(expansion);
        let value = self.expr(&expr);
        self.expansion = outer;
        value
    }

    /// The call of a function whose body is in SQLite's dialect.
    pub(crate) fn defined(&mut self, definition: &overload::Definition, arguments: &[Typed]) -> Result<Sql> {
        if RECENT_FUNCTIONS.iter().any(|name| definition.body.contains(name)) {
            self.note_recent();
        }
        let sql = sql!("({})", self.fill(&definition.body, arguments)?);
        Ok(if definition.is_volatile {
            sql.at_least(Volatility::Volatile)
        } else {
            sql
        })
    }

    /// Fills a body in SQLite's dialect with the arguments.
    pub(crate) fn fill(&mut self, body: &str, arguments: &[Typed]) -> Result<Sql> {
        let mut pieces = body.split('$');
        let mut sql = pieces.next().sql();
        for piece in pieces {
            let (name, rest) = piece.split_at(piece.bytes().take_while(u8::is_ascii_alphanumeric).count());
            sql += &match (name, name.parse::<usize>()) {
                (_, Ok(number)) => arguments[number - 1].sql.clone(),
                ("element", _) => self.element_sql(&arguments[0]),
                ("collated", _) => arguments[0].collated(),
                ("all", _) => list(arguments.iter().map(|argument| &argument.sql)),
                ("path", _) => {
                    crate::sql::string(&serde_json::json!(self.schema.search_path()).to_string()).sql()
                }
                ("now", _) => self.argument(Argument::TransactionTime)?,
                ("statement", _) => self.argument(Argument::StatementTime)?,
                _ => self.argument(Argument::Session)?,
            };
            sql += rest;
        }
        Ok(sql)
    }

    /// The columns of a set-returning function, each as an array. An only column may have no name.
    pub(crate) fn arrays(&mut self, name: &str, arguments: Vec<Typed>) -> Result<Vec<Field>> {
        let (choice, arguments) = self.resolve(name, arguments)?;
        let column = |column: &str| {
            let (name, body) = column.split_once(": ").unwrap_or(("", column));
            let expansion = Expansion {
                arguments: arguments.clone(),
                decoration: None,
            };
            Ok(Field::new(name, self.expand(body, expansion)?))
        };
        choice.definition.body.split("; ").map(column).collect()
    }

    /// A set-returning function in the result list. The query is joined with the rows of all of them.
    pub(crate) fn set_in_result(&mut self, name: &str, mut fields: Vec<Field>) -> Result<Typed> {
        if !self.scope().allows_windows {
            return Err(Error::new(
                state::FEATURE_NOT_SUPPORTED,
                format_args!("set-returning function {name}() is not allowed here"),
            ));
        }
        for field in &mut fields {
            let sets = &mut self.scope().sets;
            let index = sets
                .iter()
                .position(|sql| *sql == field.value.sql)
                .unwrap_or(sets.len());
            sets.extend((index == sets.len()).then(|| field.value.sql.clone()));
            let sql = sql!("({}.value ->> {})", self.sets_alias(), index);
            field.value = self.of_element(sql, field.value.ty.element());
        }
        Ok(if fields.len() == 1 {
            fields.remove(0).value
        } else {
            Typed::record(fields)
        })
    }

    pub(crate) fn sets_alias(&self) -> String {
        format!("_{}_sets", self.scopes.len())
    }
}

/// What is made of the fields of a record is NULL if the whole record is.
fn of_record(value: Typed, record: &Typed) -> Result<Typed> {
    match &record.stored {
        _ if record.is_never_null => Ok(value),
        Some(witness) => Ok(Typed::new(
            sql!("iif({} IS NULL, NULL, {})", witness, value),
            value.ty,
        )),
        None => Err(Error::unsupported("the whole row of this side of an outer join")),
    }
}

/// The table function with one row for each position of the longest array.
pub(crate) fn zipped(arrays: &[Sql]) -> Sql {
    sql!(
        "json_each(pg('_zip {}text', {}))",
        "text ".repeat(arrays.len()),
        list(arrays)
    )
}
