//! Expressions.

use super::{Analyzer, Field, SQL_BYTES_MAX, Typed, scope};
use crate::reader::{self, name_of, parts_of, unsupported};
use crate::tree::{Sql, sql};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, Type, Value, array, state};
use sqlparser::ast::DataType;
use sqlparser::ast::{
    self, AccessExpr, BinaryOperator, CastKind, CeilFloorKind, DateTimeField, Expr, InTarget, Subscript,
    TrimWhereField, UnaryOperator,
};

/// The functions that are called without parentheses.
pub(crate) const KEYWORD_FUNCTIONS: [&str; 6] = [
    "current_catalog",
    "current_role",
    "current_schema",
    "current_user",
    "session_user",
    "user",
];

pub(crate) fn not(value: Typed, is_negated: bool) -> Typed {
    if is_negated {
        Typed::boolean(sql!("(NOT {})", value.sql))
    } else {
        value
    }
}

pub(crate) fn unknown(text: &str) -> Typed {
    Typed::constant(Value::Text(text.to_owned()), Base::Unknown.ty())
}

/// The symbol of an operator, which `OPERATOR(pg_catalog.~)` has too.
pub(crate) fn symbol_of(operator: &BinaryOperator) -> String {
    match operator {
        BinaryOperator::PGCustomBinaryOperator(path) => path.last().cloned().unwrap_or_default(),
        operator => operator.to_string(),
    }
    .replace("!=", "<>")
}

pub(crate) fn repeatable(value: Typed, construct: &str) -> Result<Typed> {
    match value.sql.is_volatile() {
        true => Err(Error::unsupported(format_args!(
            "a volatile value as the operand of {construct}"
        ))),
        false => Ok(value),
    }
}

impl Analyzer<'_> {
    pub(crate) fn expr(&mut self, expr: &Expr) -> Result<Typed> {
        let uses = self.scope().uses.len();
        let typed = self.deeper(|this| this.dialect.expr(this, expr))?;
        orion_heap::checkpoint(self.scope().groups.len());
        if typed.sql.bytes() > SQL_BYTES_MAX {
            return Err(reader::too_complex("is too long once it is translated"));
        }
        if self.scope().groups.contains(&typed.sql) {
            self.scope().uses.truncate(uses);
        }
        Ok(typed)
    }

    pub(crate) fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<Vec<Typed>> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    /// Returns the SQL of an expression that must be a boolean.
    pub(crate) fn condition(&mut self, expr: &Expr, construct: &str) -> Result<Sql> {
        let value = self.expr(expr)?;
        Ok(self.as_boolean(value, construct)?.sql)
    }

    /// The same for a condition that selects rows, which may then use an index.
    pub(crate) fn row_condition(&mut self, expr: &Expr, construct: &str) -> Result<Sql> {
        let condition = self.condition(expr, construct)?;
        Ok(self.with_spatial_indexes(condition))
    }

    fn call_with(&mut self, name: &str, arguments: &[Option<&Expr>]) -> Result<Typed> {
        let arguments = self.exprs(arguments.iter().flatten().copied())?;
        self.call(name, arguments)
    }

    pub(crate) fn any_expr(&mut self, expr: &Expr) -> Result<Typed> {
        match expr {
            Expr::Identifier(name)
                if name.quote_style.is_none() && KEYWORD_FUNCTIONS.contains(&&*name_of(name)) =>
            {
                self.call(&name_of(name), Vec::new())
            }
            Expr::Identifier(name) => self.column(&[name_of(name)]),
            Expr::CompoundIdentifier(path) => self.column(&path.iter().map(name_of).collect::<Vec<_>>()),
            Expr::QualifiedWildcard(name, _) => self.whole_row(&parts_of(name).pop().unwrap_or_default()),
            Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            Expr::Nested(inner) => self.expr(inner),
            Expr::Value(value) => self.literal(&value.value),
            Expr::TypedString(typed) => {
                let value = self.literal(&typed.value.value)?;
                self.cast_to(value, &typed.data_type)
            }
            Expr::Interval(interval) => self.interval(interval),
            Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
            } => self.cast(expr, data_type),
            Expr::Collate { expr, collation } => match parts_of(collation).last().map(String::as_str) {
                Some("C" | "POSIX" | "default" | "ucs_basic") => self.expr(expr),
                _ => Err(unsupported("the collation", collation)),
            },
            Expr::BinaryOp {
                left,
                op: op @ (BinaryOperator::And | BinaryOperator::Or),
                right,
            } => {
                let word = if *op == BinaryOperator::And { "AND" } else { "OR" };
                Ok(Typed::boolean(sql!(
                    "({} {} {})",
                    self.condition(left, word)?,
                    word,
                    self.condition(right, word)?
                )))
            }
            Expr::BinaryOp { left, op, right } => {
                let (left, right) = (self.expr(left)?, self.expr(right)?);
                self.binary(&symbol_of(op), left, right)
            }
            Expr::UnaryOp { op, expr } => self.unary(op, expr),
            Expr::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.case(operand.as_deref(), conditions, else_result.as_deref()),
            Expr::Tuple(items) => self.row(items.iter()),
            Expr::Array(array) if array.named => self.array(&array.elem, None),
            Expr::Function(function) => self.function(function),
            Expr::Subquery(query) => self.scalar_subquery(query),
            Expr::Exists { subquery, negated } => {
                let rows = self.query(subquery)?;
                Ok(not(
                    Typed::boolean(sql!("(EXISTS ({}))", rows.to_sql())),
                    *negated,
                ))
            }
            Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => self.quantified(left, &symbol_of(compare_op), right, false),
            Expr::AllOp {
                left,
                compare_op,
                right,
            } => self.quantified(left, &symbol_of(compare_op), right, true),
            _ => self.predicate(expr),
        }
    }

    fn predicate(&mut self, expr: &Expr) -> Result<Typed> {
        let mut is = |operand: &Expr, test: &str| {
            Ok(Typed::boolean(sql!(
                "({} {})",
                self.condition(operand, "IS")?,
                test
            )))
        };
        match expr {
            Expr::IsTrue(operand) => is(operand, "IS 1"),
            Expr::IsNotTrue(operand) => is(operand, "IS NOT 1"),
            Expr::IsFalse(operand) => is(operand, "IS 0"),
            Expr::IsNotFalse(operand) => is(operand, "IS NOT 0"),
            Expr::IsUnknown(operand) => is(operand, "IS NULL"),
            Expr::IsNotUnknown(operand) => is(operand, "IS NOT NULL"),
            Expr::IsNull(operand) => Ok(null_test(&self.expr(operand)?, "IS NULL")),
            Expr::IsNotNull(operand) => Ok(null_test(&self.expr(operand)?, "IS NOT NULL")),
            Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
                let (left, right) = (self.expr(left)?, self.expr(right)?);
                self.compare(
                    if matches!(expr, Expr::IsDistinctFrom(..)) {
                        "IS NOT"
                    } else {
                        "IS"
                    },
                    left,
                    right,
                )
            }
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => {
                let mut value = repeatable(self.expr(expr)?, "BETWEEN")?;
                let mut bounds = [self.expr(low)?, self.expr(high)?];
                self.dialect.align(self, "BETWEEN", &mut value, &mut bounds)?;
                let [low, high] = bounds;
                let (above, below) = (
                    self.dialect.listed_comparison(self, ">=", value.clone(), low)?,
                    self.dialect.listed_comparison(self, "<=", value, high)?,
                );
                Ok(not(
                    Typed::boolean(sql!("({} AND {})", above.sql, below.sql)),
                    *negated,
                ))
            }
            Expr::In {
                expr,
                target: InTarget::List(items),
                negated,
                ..
            } => {
                let (left, items) = (repeatable(self.expr(expr)?, "IN")?, self.exprs(items)?);
                Ok(not(self.in_list(left, items)?, *negated))
            }
            Expr::In {
                expr,
                target: InTarget::Subquery(query),
                negated,
                ..
            } => {
                let (left, rows) = (self.expr(expr)?, self.query(query)?);
                Ok(not(self.in_rows(left, rows)?, *negated))
            }
            // The parser reads ALL as the name of a function.
            Expr::Like {
                negated,
                expr: value,
                pattern,
                escape_char: None,
                ..
            }
            | Expr::ILike {
                negated,
                expr: value,
                pattern,
                escape_char: None,
                ..
            } if let Expr::Function(call) = &**pattern
                && call.name.to_string().eq_ignore_ascii_case("all")
                && let ast::FunctionArguments::List(list) = &call.args
                && let [patterns] = crate::postgres::call::plain_arguments(&list.args)?[..] =>
            {
                self.quantified(value, &like_operator(expr, *negated), patterns, true)
            }
            Expr::Like {
                negated,
                any: true,
                expr: value,
                pattern,
                escape_char: None,
            }
            | Expr::ILike {
                negated,
                any: true,
                expr: value,
                pattern,
                escape_char: None,
            } => self.quantified(value, &like_operator(expr, *negated), pattern, false),
            Expr::Like {
                negated,
                any: false,
                expr: value,
                pattern,
                escape_char,
            }
            | Expr::ILike {
                negated,
                any: false,
                expr: value,
                pattern,
                escape_char,
            } => {
                let (value, pattern) = (self.expr(value)?, self.expr(pattern)?);
                let escape = escape_char
                    .as_ref()
                    .map_or(Ok(Typed::text("\\")), |escape| self.expr(escape))?;
                Ok(not(
                    self.like(value, pattern, escape, matches!(expr, Expr::ILike { .. }))?,
                    *negated,
                ))
            }
            _ => self.special_call(expr),
        }
    }

    /// The functions that have a syntax of their own.
    fn special_call(&mut self, expr: &Expr) -> Result<Typed> {
        const WHOLE: CeilFloorKind = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
        match expr {
            Expr::AtTimeZone { timestamp, time_zone } => {
                self.call_with("timezone", &[Some(time_zone), Some(timestamp)])
            }
            Expr::Extract { field, expr, .. } => {
                let arguments = vec![
                    Typed::text(field.to_string().trim_matches('\'')),
                    self.expr(expr)?,
                ];
                self.call("extract", arguments)
            }
            Expr::Ceil { expr, field } if *field == WHOLE => self.call_with("ceil", &[Some(expr)]),
            Expr::Floor { expr, field } if *field == WHOLE => self.call_with("floor", &[Some(expr)]),
            Expr::Position { expr, r#in } => self.call_with("strpos", &[Some(r#in), Some(expr)]),
            Expr::Substring {
                expr,
                substring_from,
                substring_for,
                shorthand,
                ..
            } => {
                let mut arguments = self.exprs(
                    [Some(expr), substring_from.as_ref(), substring_for.as_ref()]
                        .into_iter()
                        .flatten()
                        .map(|it| &**it),
                )?;
                if substring_from.is_none() && substring_for.is_some() {
                    arguments.insert(1, Typed::integer(1));
                }
                self.call(if *shorthand { "substr" } else { "substring" }, arguments)
            }
            Expr::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters,
            } if trim_characters.iter().flatten().count() < 2 => {
                let characters = trim_what.as_deref().or(trim_characters.iter().flatten().next());
                self.call_with(trim_name(trim_where.as_ref()), &[Some(expr), characters])
            }
            Expr::Overlay {
                expr,
                overlay_what,
                overlay_from,
                overlay_for,
            } => self.call_with(
                "overlay",
                &[
                    Some(expr),
                    Some(overlay_what),
                    Some(overlay_from),
                    overlay_for.as_deref(),
                ],
            ),
            _ => Err(unsupported("the expression", expr)),
        }
    }

    pub(crate) fn literal(&mut self, value: &ast::Value) -> Result<Typed> {
        use ast::Value::*;
        match value {
            Number(digits, false) => self.number(digits),
            SingleQuotedString(text) | EscapedStringLiteral(text) | UnicodeStringLiteral(text) => {
                Ok(unknown(text))
            }
            NationalStringLiteral(text) => Ok(Typed::constant(Value::Text(text.clone()), Base::Bpchar.ty())),
            SingleQuotedByteStringLiteral(digits) => {
                self.coerce(unknown(digits), Base::Bit.ty(), Context::Implicit)
            }
            DollarQuotedString(quoted) => Ok(unknown(&quoted.value)),
            Boolean(value) => Ok(Typed::constant(Value::Integer((*value).into()), Base::Bool.ty())),
            Null => Ok(Typed::constant(Value::Null, Base::Unknown.ty())),
            Placeholder(name) => match (reader::parameter_index(name), &self.expansion) {
                (Some(index), Some(expansion)) => Ok(expansion.arguments[index].clone()),
                (Some(index), None)
                    if self.environment.is_some_and(|own| {
                        own.variables
                            .get(index)
                            .is_some_and(|variable| !variable.is_field)
                    }) =>
                {
                    self.variable(index)
                }
                (Some(index), None) if index < self.parameters.len() => Ok(self.parameter(index)),
                _ => Err(Error::new(
                    state::UNDEFINED_PARAMETER,
                    format_args!("there is no parameter {name}"),
                )),
            },
            _ => Err(unsupported("the literal", value)),
        }
    }

    fn number(&mut self, digits: &str) -> Result<Typed> {
        match orion_sql_types::text::integer(digits) {
            Ok(integer) => Ok(Typed::integer(integer)),
            Err(_) => self.coerce(unknown(digits), Base::Numeric.ty(), Context::Explicit),
        }
    }

    fn interval(&mut self, interval: &ast::Interval) -> Result<Typed> {
        let value = self.expr(&interval.value)?;
        let is_plain = interval.leading_precision.is_none()
            && interval.fractional_seconds_precision.is_none()
            && !matches!(*interval.value, Expr::Nested(_))
            && interval.last_field.is_none();
        let text = match (
            value.value().filter(|_| is_plain && value.ty.is(Base::Unknown)),
            &interval.leading_field,
        ) {
            (Some(Value::Text(text)), None) => text.clone(),
            (Some(Value::Text(text)), Some(unit)) if text.parse::<i64>().is_ok() => format!("{text} {unit}"),
            _ => return Err(unsupported("the interval", interval)),
        };
        self.coerce(unknown(&text), Base::Interval.ty(), Context::Explicit)
    }

    fn cast(&mut self, mut expr: &Expr, to: &DataType) -> Result<Typed> {
        while let Expr::Nested(inner) = expr {
            expr = inner;
        }
        let value = match (expr, self.schema.type_of(to)?.0) {
            (Expr::Array(array), ty) if array.named && ty.is_array() => self.array(&array.elem, Some(ty))?,
            _ => self.expr(expr)?,
        };
        self.cast_to(value, to)
    }

    fn cast_to(&mut self, value: Typed, to: &DataType) -> Result<Typed> {
        let (ty, domain) = self.schema.type_of(to)?;
        self.note_type(to);
        let value = self.coerce(value, ty, Context::Explicit)?;
        self.within_domain(value, domain)
    }

    fn unary(&mut self, operator: &UnaryOperator, operand: &Expr) -> Result<Typed> {
        match (operator, operand) {
            (UnaryOperator::Not, _) => Ok(not(Typed::boolean(self.condition(operand, "NOT")?), true)),
            (
                UnaryOperator::Minus,
                Expr::Value(ast::ValueWithSpan {
                    value: ast::Value::Number(digits, false),
                    ..
                }),
            ) => self.number(&format!("-{digits}")),
            // The parser binds `^` before a sign, and PostgreSQL after it.
            (_, Expr::BinaryOp { .. }) => {
                Err(Error::unsupported("a sign before a power without parentheses"))
            }
            (UnaryOperator::Minus, _) => self.call_with("-", &[Some(operand)]),
            (UnaryOperator::Plus, _) => self.call_with("+", &[Some(operand)]),
            (UnaryOperator::PGPrefixFactorial | UnaryOperator::BitwiseNot | UnaryOperator::PGAbs, _) => {
                self.call_with(&operator.to_string(), &[Some(operand)])
            }
            _ => Err(unsupported("the prefix operator", operator)),
        }
    }

    pub(crate) fn binary(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        let (positive, is_negated) = operator
            .strip_prefix('!')
            .map_or((operator, false), |rest| (rest, true));
        match positive {
            "=" | "<>" | "<" | "<=" | ">" | ">=" => self.compare(operator, left, right),
            "~~" | "~~*" => Ok(not(
                self.like(left, right, Typed::text("\\"), positive == "~~*")?,
                is_negated,
            )),
            "~" if left.ty.is(Base::Citext) => self.binary(&format!("{operator}*"), left, right),
            "~" | "~*" => {
                // The padding of a `char(n)` counts here.
                let ty = if left.ty.is(Base::Bpchar) {
                    Base::Text.ty()
                } else {
                    left.ty
                };
                Ok(not(
                    self.call(positive, vec![Typed { ty, ..left }, right])?,
                    is_negated,
                ))
            }
            "||" => self.concatenate(left, right),
            _ => self.call(operator, vec![left, right]),
        }
    }

    fn concatenate(&mut self, left: Typed, right: Typed) -> Result<Typed> {
        let is_like_array = |value: &Typed| value.ty.is_array() || value.ty.is(Base::Unknown);
        let is_text = |value: &Typed| value.ty.base.is_string() || value.ty.is(Base::Unknown);
        let is_own = |a: &Typed, b: &Typed| {
            matches!(
                a.ty.base,
                Base::Jsonb | Base::Bytea | Base::Tsvector | Base::Tsquery | Base::Vector | Base::Halfvec
            ) && !b.ty.base.is_string()
        };
        let name = match (
            left.ty.is_array() || right.ty.is_array(),
            is_like_array(&left),
            is_like_array(&right),
        ) {
            (true, true, true) => "array_cat",
            (true, true, false) => "array_append",
            (true, false, _) => "array_prepend",
            _ if is_own(&left, &right) || is_own(&right, &left) || !(is_text(&left) || is_text(&right)) => {
                "||"
            }
            _ => {
                let [left, right] =
                    [left, right].map(|value| self.coerce(value, Base::Text.ty(), Context::Explicit));
                return self.call("||", vec![left?, right?]);
            }
        };
        self.call(name, vec![left, right])
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        branches: &[ast::CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<Typed> {
        let mut operand = operand
            .map(|operand| self.expr(operand).and_then(|it| self.settled(it)))
            .transpose()?;
        let (mut tests, mut results) = (Vec::new(), Vec::new());
        // PostgreSQL types a parameter where it first meets it, so its conditions are analyzed in turn.
        let mut compared = Vec::new();
        if let Some(operand) = operand.as_mut().filter(|_| self.rules().types_literals) {
            compared = self.exprs(branches.iter().map(|branch| &branch.condition))?;
            self.dialect.align(self, "CASE", operand, &mut compared)?;
        }
        let mut compared = compared.into_iter();
        for branch in branches {
            let test = compared.next().map_or_else(|| self.expr(&branch.condition), Ok)?;
            tests.push(match &operand {
                Some(operand) => {
                    let operand = repeatable(operand.clone(), "CASE")?;
                    self.dialect.listed_comparison(self, "=", operand, test)?
                }
                None => self.as_boolean(test, "CASE/WHEN")?,
            });
            results.push(self.expr(&branch.result)?);
        }
        // The type of ELSE counts first.
        results.insert(
            0,
            otherwise.map_or(Ok(Typed::constant(Value::Null, Base::Unknown.ty())), |it| {
                self.expr(it)
            })?,
        );
        let results = self.unify(results, "CASE")?;
        let branches = tests
            .iter()
            .zip(&results[1..])
            .map(|(test, result)| sql!("WHEN {} THEN {} ", test.sql, result.sql));
        Ok(Typed::new(
            sql!("(CASE {}ELSE {} END)", Sql::joined("", branches), results[0].sql),
            results[0].ty,
        ))
    }

    /// NULLIF has the type in which its first argument is compared.
    pub(crate) fn null_if(&mut self, value: Typed, other: Typed) -> Result<Typed> {
        let ty = super::compare::comparison_type("=", value.ty, other.ty)?;
        let both = |test: fn(Base) -> bool| [value.ty, ty].iter().all(|it| it.scalar().is_some_and(test));
        let value = match both(Base::is_integer)
            || both(Base::is_float)
            || both(Base::is_temporal)
            || value.ty.plain() == ty
        {
            true => value,
            false => self.coerce(value, ty, Context::Implicit)?,
        };
        self.null_if_equal(value, other)
    }

    /// SQLite's own function computes the value once, but serves only if that is compared as it is.
    pub(crate) fn null_if_equal(&mut self, value: Typed, other: Typed) -> Result<Typed> {
        let is_plain = value.fields.is_empty() && value.ty.base != Base::Json;
        let keys = is_plain
            .then(|| self.comparable("=", value.clone(), other.clone()).ok())
            .flatten();
        let sql = match keys {
            Some((key, other)) if key == value.sql || key == value.collated() => {
                sql!("nullif({}, {})", key, other)
            }
            _ => {
                let is_equal = self.compare("=", repeatable(value.clone(), "NULLIF")?, other)?;
                sql!("(CASE WHEN {} THEN NULL ELSE {} END)", is_equal, value)
            }
        };
        Ok(Typed::new(sql, value.ty))
    }

    pub(crate) fn row<'e>(&mut self, items: impl Iterator<Item = &'e Expr>) -> Result<Typed> {
        let mut values = Vec::new();
        for item in items {
            match self.expr(item)? {
                row if matches!(item, Expr::QualifiedWildcard(..)) => {
                    values.extend(row.fields.into_iter().map(|field| field.value))
                }
                value => values.push(value),
            }
        }
        let fields = values
            .into_iter()
            .zip(1..)
            .map(|(value, number)| Field::new(format!("f{number}"), value));
        match fields.collect::<Vec<_>>() {
            fields if fields.is_empty() => Err(Error::unsupported("an empty row")),
            fields => Ok(Typed {
                is_never_null: true,
                ..Typed::record(fields)
            }),
        }
    }

    /// `ARRAY[…]`. A cast around it gives each element its type.
    fn array(&mut self, items: &[Expr], cast: Option<Type>) -> Result<Typed> {
        let items = self.exprs(items)?;
        let items = match cast {
            Some(ty) => items
                .into_iter()
                .map(|it| self.coerce(it, ty.element(), Context::Explicit))
                .collect::<Result<_>>()?,
            None if items.is_empty() => {
                return Err(Error::new(
                    state::INDETERMINATE_DATATYPE,
                    "cannot determine type of empty array",
                ));
            }
            None => self.unify(items, "ARRAY")?,
        };
        let ty = cast.map_or_else(|| array_of(items[0].ty), Ok)?;
        match items
            .iter()
            .map(|item| item.value().cloned())
            .collect::<Option<Vec<_>>>()
        {
            Some(values) => Ok(Typed::constant(
                array::write(Vec::into_iter(values).map(Ok), ty)?,
                ty,
            )),
            None => Ok(self.runtime("_array", &items, ty)),
        }
    }

    /// Subscripts and members, as in `t.tags[1]` and `(pair).x`.
    fn access(&mut self, root: &Expr, mut chain: &[AccessExpr]) -> Result<Typed> {
        let mut value = match root {
            Expr::Identifier(first) => {
                let mut path = vec![name_of(first)];
                while let [AccessExpr::Dot(Expr::Identifier(name)), rest @ ..] = chain {
                    path.push(name_of(name));
                    chain = rest;
                }
                self.column(&path)?
            }
            _ => self.expr(root)?,
        };
        for access in chain {
            value = match access {
                AccessExpr::Dot(Expr::Identifier(name)) => {
                    let missing = || {
                        Error::new(
                            state::UNDEFINED_COLUMN,
                            format_args!("the value has no field \"{name}\""),
                        )
                    };
                    scope::only(&value.fields, &name_of(name))?
                        .ok_or_else(missing)?
                        .value
                        .clone()
                }
                AccessExpr::Subscript(Subscript::Index { index }) if value.ty.is(Base::Name) => {
                    let index = self.expr(index)?;
                    self.call("_letter", vec![value, index])?
                }
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let (index, element) = (self.expr(index)?, value.ty.element());
                    match value.ty.is(Base::Jsonb) {
                        true => {
                            let key = self.coerce(index, Base::Text.ty(), Context::Assignment)?;
                            self.call("jsonb_extract_path", vec![value, key])?
                        }
                        false => Typed {
                            ty: element,
                            ..self.call("_subscript", vec![value, index])?
                        },
                    }
                }
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => {
                    let mut bound = |it: &Option<Expr>, limit: i32| {
                        it.as_ref()
                            .map_or(Ok(Typed::integer(limit.into())), |it| self.expr(it))
                    };
                    let arguments = vec![
                        value,
                        bound(lower_bound, i32::MIN)?,
                        bound(upper_bound, i32::MAX)?,
                    ];
                    self.call("_slice", arguments)?
                }
                other => return Err(unsupported("the access", other)),
            };
        }
        Ok(value)
    }
}

fn like_operator(expr: &Expr, is_negated: bool) -> String {
    let star = if matches!(expr, Expr::ILike { .. }) {
        "*"
    } else {
        ""
    };
    format!("{}~~{star}", if is_negated { "!" } else { "" })
}

/// A record passes the test if all its members do.
fn null_test(value: &Typed, test: &str) -> Typed {
    let tests: Vec<Sql> = match &value.fields[..] {
        [] => vec![sql!("{} {}", value.stored.as_ref().unwrap_or(&value.sql), test)],
        fields => fields
            .iter()
            .map(|field| sql!("{} {}", field.value.sql, test))
            .collect(),
    };
    Typed::boolean(sql!("({})", Sql::joined(" AND ", tests)))
}

pub(crate) fn trim_name(side: Option<&TrimWhereField>) -> &'static str {
    match side {
        Some(TrimWhereField::Leading) => "ltrim",
        Some(TrimWhereField::Trailing) => "rtrim",
        Some(TrimWhereField::Both) | None => "btrim",
    }
}

pub(crate) fn array_of(element: Type) -> Result<Type> {
    element
        .array()
        .ok_or_else(|| Error::unsupported(format_args!("an array of values of type {}", element.sql_name())))
}
