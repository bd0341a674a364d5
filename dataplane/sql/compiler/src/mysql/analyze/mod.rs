//! MySQL's rules for expressions and writes.
//!
//! MySQL converts nearly any value to any [`Class`]. A value that it would clamp, or replace with NULL and a
//! warning, is an error here.

mod aggregate;
mod bits;
mod call;
mod compare;
mod convert;
mod grouping;
mod subquery;
mod times;
mod write;

pub(crate) use convert::{common_type, share_collation};
pub(crate) use write::empty_value;

use super::definitions::FULLTEXT;
use crate::analyze::Origin;
use crate::analyze::expr::{not, repeatable, symbol_of};
use crate::analyze::scope::only;
use crate::analyze::{Analyzer, Field, Typed};
use crate::dialect::Item;
use crate::mysql::syntax;
use crate::reader::{name_of, unsupported};
use crate::tree::Node;
use convert::{as_integer, cast_text, fixed_like};
use orion_sql_types::mysql::{Class, Name, Strictness};
use orion_sql_types::{Base, Error, Result, Type, Value, state, text};

use sqlparser::ast::{
    self, BinaryOperator, CastKind, CeilFloorKind, DataType, DateTimeField, Expr, InTarget, Select,
    SelectItem, TrimWhereField, UnaryOperator,
};

/// LIMIT: the name of a column that has no alias.
const LABEL_BYTES_MAX: usize = 255;

fn text_of(text: &str) -> Typed {
    Typed::constant(Value::Text(text.to_owned()), Class::Text.ty())
}

/// Whether a value is a column, and not an expression or a constant.
fn is_column(value: &Typed) -> bool {
    matches!(value.sql.node(), Node::Column(_))
}

/// The types of the arguments and of the result of a function for named locks.
pub(crate) fn lock_signature(name: &str, arguments: usize) -> crate::postgres::session::Signature {
    match (name, arguments) {
        ("get_lock", 2) => Some((&[Base::Text, Base::Float8], Base::Int8)),
        ("release_lock" | "is_free_lock" | "is_used_lock", 1) => Some((&[Base::Text], Base::Int8)),
        ("release_all_locks", 0) => Some((&[], Base::Int8)),
        _ => None,
    }
}

fn integer(integer: i64) -> Typed {
    Typed::constant(Value::Integer(integer), Class::Integer.ty())
}

/// The name that MySQL gives an item of a result list, whose text is `text`.
pub(crate) fn label_of(expr: &Expr, text: &str) -> String {
    let label = match (bare(expr), text) {
        (Expr::Identifier(name), _) => &name.value,
        (Expr::CompoundIdentifier(path), _) if let Some(name) = path.last() => &name.value,
        (Expr::Value(literal), _) => match &literal.value {
            ast::Value::SingleQuotedString(text) | ast::Value::Number(text, _) => text.trim_start(),
            ast::Value::Null => "NULL",
            _ => text,
        },
        _ => text,
    };
    label[..label.floor_char_boundary(LABEL_BYTES_MAX)].to_owned()
}

fn bare(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner)
    | Expr::UnaryOp {
        op: UnaryOperator::Plus,
        expr: inner,
    } = expr
    {
        expr = inner;
    }
    expr
}

/// The digits of a term of ORDER BY that MySQL takes for a position.
pub(crate) fn position_in(term: &Expr) -> Option<&str> {
    match bare(term) {
        Expr::Value(literal) if let ast::Value::Number(digits, _) = &literal.value => {
            Some(digits.as_str()).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
        }
        _ => None,
    }
}

/// The type of a CAST, and the length to which it cuts a string.
fn cast_type(data_type: &DataType) -> Result<(Type, Option<i64>)> {
    let text = data_type
        .to_string()
        .to_ascii_lowercase()
        .replace("character set", "charset");
    let numbers = Vec::from_iter(text.split(' ').filter_map(|word| word.parse::<u32>().ok()));
    let name = Vec::from_iter(text.split(' ').filter(|word| word.parse::<u32>().is_err())).join(" ");
    let length = numbers.first().map(|length| i64::from(*length));
    let mut ty = match (name.as_str(), &numbers[..]) {
        (
            "signed" | "signed int" | "signed integer" | "unsigned" | "unsigned int" | "unsigned integer",
            [],
        ) => Class::Integer.ty(),
        ("decimal", []) => Class::Decimal.ty().with_precision(10, 0),
        ("decimal", &[digits @ 1..=65]) => Class::Decimal.ty().with_precision(digits, 0),
        ("decimal", &[digits @ 1..=65, scale @ ..=30]) if scale <= digits => {
            Class::Decimal.ty().with_precision(digits, scale)
        }
        ("double" | "double precision" | "real", []) => Class::Double.ty(),
        (
            "char" | "nchar" | "char charset utf8" | "char charset utf8mb3" | "char charset utf8mb4",
            [] | [_],
        ) => return Ok((cast_text(), length)),
        ("binary" | "char charset binary", []) => Class::Binary.ty(),
        ("float", []) => Base::Float4.ty(),
        ("date", []) => Class::Date.ty(),
        ("datetime", [] | [..=6]) => Class::Datetime
            .ty()
            .with_places(numbers.first().copied().or(Some(0))),
        ("time", [] | [..=6]) => Class::Time.ty().with_places(numbers.first().copied().or(Some(0))),
        ("json", []) => Class::Json.ty(),
        _ => return Err(unsupported("a cast to", data_type)),
    };
    (ty.traits.is_unsigned, ty.traits.is_collated) = (name.starts_with("unsigned"), name.ends_with("binary"));
    Ok((ty, None))
}

impl Analyzer<'_> {
    pub(crate) fn mysql_expr(&mut self, expr: &Expr) -> Result<Typed> {
        let mut value = self.mysql_node(expr)?;
        let has_own_collation = !value.ty.traits.is_coercible && !matches!(expr, Expr::Cast { .. });
        value.ty.traits.is_caseless &= has_own_collation || !self.modes.heeds_case;
        Ok(value)
    }

    fn mysql_node(&mut self, expr: &Expr) -> Result<Typed> {
        match expr {
            Expr::Identifier(name)
                if name.quote_style.is_none()
                    && syntax::is_among(&name.value, "utc_date utc_time utc_timestamp") =>
            {
                self.mysql_call(&name_of(name), Vec::new())
            }
            Expr::Identifier(name) => self.mysql_name(&name_of(name)),
            _ if bits::is_bitwise(expr) => self.bits(expr).and_then(|bits| self.as_unsigned(bits)),
            Expr::Subquery(query) => self.mysql_subquery(query),
            Expr::Case { .. } => Ok(Typed {
                origin: Origin::Branch,
                ..self.any_expr(expr)?
            }),
            Expr::Value(literal) => self.mysql_literal(&literal.value),
            Expr::Function(function) => self.mysql_function(function),
            Expr::UnaryOp { op, expr } => self.mysql_unary(op, expr),
            Expr::BinaryOp {
                op: BinaryOperator::And | BinaryOperator::Or,
                ..
            }
            | Expr::CompoundIdentifier(_)
            | Expr::Nested(_)
            | Expr::Tuple(_)
            | Expr::Exists { .. }
            | Expr::Between { .. }
            | Expr::In {
                target: InTarget::Subquery(_),
                ..
            }
            | Expr::IsNull(_)
            | Expr::IsNotNull(_)
            | Expr::IsTrue(_)
            | Expr::IsNotTrue(_)
            | Expr::IsFalse(_)
            | Expr::IsNotFalse(_)
            | Expr::IsUnknown(_)
            | Expr::IsNotUnknown(_) => self.any_expr(expr),
            Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } if matches!(**right, Expr::Subquery(_)) => {
                self.any_expr(expr)
            }
            Expr::BinaryOp { left, op, right } => match (&**left, symbol_of(op).as_str(), &**right) {
                (time, sign @ ("+" | "-"), Expr::Interval(interval))
                | (Expr::Interval(interval), sign @ "+", time) => self.mysql_interval(time, sign, interval),
                // The parser gives COLLATE to the path, and MySQL gives it to the result.
                (
                    _,
                    "->" | "->>",
                    Expr::Collate {
                        expr: path,
                        collation,
                    },
                ) => {
                    let (left, op, right) = (left.clone(), op.clone(), path.clone());
                    self.expr(&Expr::Collate {
                        expr: Box::new(Expr::BinaryOp { left, op, right }),
                        collation: collation.clone(),
                    })
                }
                (left, operator, right) => {
                    let (left, right) = (self.expr(left)?, self.expr(right)?);
                    self.mysql_binary(operator, left, right)
                }
            },
            Expr::In {
                expr,
                target: InTarget::List(items),
                negated,
                ..
            } => {
                let (left, items) = (repeatable(self.expr(expr)?, "IN")?, self.exprs(items)?);
                Ok(not(self.mysql_in(left, items)?, *negated))
            }
            Expr::Like {
                negated,
                any: false,
                expr,
                pattern,
                escape_char,
            } => {
                let escape = escape_char
                    .as_ref()
                    .map_or(Ok(text_of("\\")), |it| self.expr(it))?;
                let mut arguments = vec![self.expr(expr)?, self.expr(pattern)?];
                self.prefer_text(&mut arguments)?;
                if arguments.iter().any(|it| it.ty.class() == Class::Binary) {
                    let bytes = arguments.into_iter().map(|it| self.as_class(it, Class::Binary));
                    arguments = bytes.collect::<Result<_>>()?;
                }
                arguments.push(escape);
                Ok(not(self.mysql_call("_like", arguments)?, *negated))
            }
            Expr::RLike {
                negated,
                expr,
                pattern,
                ..
            } => Ok(not(self.mysql_call_with("_regexp", &[expr, pattern])?, *negated)),
            Expr::MemberOf(test) => self.mysql_call_with("_member_of", &[&test.value, &test.array]),
            Expr::Collate { expr, collation } => {
                let value = self.expr(expr)?;
                let mut ty = super::collations::collated(
                    cast_text(),
                    &collation.to_string().replace(['`', '\''], ""),
                )?;
                ty.traits.is_collated = true;
                self.mysql_convert(value, ty)
            }
            _ => self.mysql_special(expr),
        }
    }

    /// The functions that have a syntax of their own.
    fn mysql_special(&mut self, expr: &Expr) -> Result<Typed> {
        const WHOLE: CeilFloorKind = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
        match expr {
            Expr::Cast {
                kind: CastKind::Cast,
                expr,
                data_type,
                format: None,
            } => {
                let (value, (ty, length)) = (self.expr(expr)?, cast_type(data_type)?);
                let value = self.time_or_null(value, ty.class());
                let value = self.mysql_cast(value, ty)?;
                length.map_or(Ok(value.clone()), |it| {
                    self.mysql_call("left", vec![value, integer(it)])
                })
            }
            Expr::TypedString(typed) => {
                let value = self.mysql_literal(&typed.value.value)?;
                match typed.data_type {
                    DataType::Date => self.as_class(value, Class::Date),
                    DataType::Time(None, _) => self.as_class(value, Class::Time),
                    DataType::Timestamp(None, _) => self.as_class(value, Class::Datetime),
                    _ => Err(unsupported("the literal", expr)),
                }
            }
            Expr::Ceil { expr, field } if *field == WHOLE => self.mysql_call_with("ceiling", &[expr]),
            Expr::Floor { expr, field } if *field == WHOLE => self.mysql_call_with("floor", &[expr]),
            Expr::Position { expr, r#in } => self.mysql_call_with("locate", &[expr, r#in]),
            Expr::Substring {
                expr,
                substring_from: Some(start),
                substring_for,
                ..
            } => match substring_for {
                Some(length) => self.mysql_call_with("substring", &[expr, start, length]),
                None => self.mysql_call_with("substring", &[expr, start]),
            },
            Expr::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters: None,
            } => {
                let removed = trim_what.as_ref().map_or(Ok(text_of(" ")), |it| self.expr(it))?;
                let mut value = self.expr(expr)?;
                for (name, other) in [
                    ("_ltrim", TrimWhereField::Trailing),
                    ("_rtrim", TrimWhereField::Leading),
                ] {
                    if *trim_where != Some(other) {
                        value = self.mysql_call(name, vec![value, removed.clone()])?;
                    }
                }
                Ok(value)
            }
            _ => Err(unsupported("the expression", expr)),
        }
    }

    /// MATCH … AGAINST, which needs a FULLTEXT index of exactly its columns.
    fn mysql_match(&mut self, modifier: &str, query: &Expr, columns: &[&Expr]) -> Result<Typed> {
        let is_boolean = match modifier {
            "" | "in natural language mode" => false,
            "in boolean mode" => true,
            other => return Err(unsupported("a search", &other)),
        };
        let mut texts = self.exprs(columns.iter().copied())?;
        let has_index = |table: &crate::schema::Table, index: &crate::schema::Index| {
            let is_searched = |name: &String| {
                texts.iter().any(|text| {
                    Some(&text.origin)
                        == table
                            .position(name)
                            .map(|at| Origin::Column(table.oid, at))
                            .as_ref()
                })
            };
            index.options.method == FULLTEXT
                && index
                    .columns()
                    .is_some_and(|names| names.len() == texts.len() && names.iter().all(is_searched))
        };
        let Some(index) = self.schema.indexes.iter().find(|index| {
            self.schema
                .get(&index.table)
                .is_some_and(|table| has_index(table, index))
        }) else {
            return Err(Error::new(
                state::NO_FULLTEXT_INDEX,
                "Can't find FULLTEXT index matching the column list",
            ));
        };
        let has_pairs = index.options.parser == super::definitions::NGRAM;
        texts.insert(0, text_of(" "));
        let (document, query) = (self.mysql_call("concat_ws", texts)?, self.expr(query)?);
        let arguments = [
            document,
            self.as_class(query, Class::Text)?,
            Typed::constant(Value::Integer(is_boolean.into()), Base::Bool.ty()),
            Typed::constant(Value::Integer(has_pairs.into()), Base::Bool.ty()),
        ];

        Ok(self.helper("_my__match", &arguments, Class::Double.ty()))
    }

    /// In HAVING an item of the result list comes before a column that is not grouped, and elsewhere after
    /// it.
    fn mysql_name(&mut self, name: &str) -> Result<Typed> {
        let scope = self.scope();
        let column = only(&scope.columns, name).ok().flatten();
        let is_having = scope.allows_aggregates && !scope.allows_windows;
        let is_hidden = column.is_some_and(|it| !is_having || scope.groups.contains(&it.value.sql));
        match Vec::from_iter(
            scope
                .items
                .iter()
                .filter(|item| item.is_named(name) && !is_hidden),
        )[..]
        {
            [first, .., last] if first.value.sql != last.value.sql => Err(Error::unsupported(format_args!(
                "the name '{name}' of two items in this place"
            ))),
            [item, ..] => repeatable(item.value.clone(), "HAVING or ORDER BY"),
            [] => match self.column(&[name.to_owned()]) {
                Err(error) if error.state == state::UNDEFINED_COLUMN => {
                    self.outer_item(name).unwrap_or(Err(error))
                }
                column => column,
            },
        }
    }

    pub(crate) fn mysql_literal(&mut self, value: &ast::Value) -> Result<Typed> {
        match value {
            ast::Value::SingleQuotedString(text) => Ok(text_of(text)),
            ast::Value::Number(digits, _) => number(digits),
            ast::Value::HexStringLiteral(digits) | ast::Value::DoubleQuotedByteStringLiteral(digits) => {
                let mut ty = Class::Binary.ty();
                ty.traits.is_coercible = matches!(value, ast::Value::HexStringLiteral(_));
                Ok(Typed::constant(
                    Value::Blob(text::unhex(digits).unwrap_or_default().into()),
                    ty,
                ))
            }
            ast::Value::SingleQuotedByteStringLiteral(digits) if digits.is_empty() => {
                Err(unsupported("the literal", value))
            }
            ast::Value::SingleQuotedByteStringLiteral(digits) => {
                let bits = i64::from_str_radix(&format!("0{digits}"), 2)
                    .map_err(|_| unsupported("the literal", value))?;
                let mut ty = Name::Bit.ty();
                ty.traits.width = digits.len().min(64) as u16;
                Ok(Typed::constant(Value::Integer(bits), ty))
            }
            _ => match self.literal(value)? {
                // The client has sent NULL for the parameter.
                null if null.ty.class() == Class::Null => Ok(Typed::constant(Value::Null, null.ty)),
                other => Ok(other),
            },
        }
    }

    fn mysql_unary(&mut self, operator: &UnaryOperator, operand: &Expr) -> Result<Typed> {
        match (operator, operand) {
            (UnaryOperator::Plus, _) => self.expr(operand),
            (UnaryOperator::Not, _) => Ok(not(Typed::boolean(self.condition(operand, "NOT")?), true)),
            (UnaryOperator::Minus, Expr::Value(it)) if let ast::Value::Number(digits, _) = &it.value => {
                number(&format!("-{digits}"))
            }
            (UnaryOperator::Minus, _) => {
                let value = self.expr(operand)?;
                let number = match value.ty.class().is_temporal() {
                    true => self.as_class(value, Class::Double)?,
                    false => self.as_number(value)?,
                };
                self.mysql_call("_negate", vec![number])
            }
            _ => Err(unsupported("the prefix operator", operator)),
        }
    }

    fn mysql_binary(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        match operator {
            "=" | "<>" | "<" | "<=" | ">" | ">=" => self.mysql_compare(operator, left, right),
            "<=>" => self.mysql_compare("IS", left, right),
            "XOR" => {
                let (left, right) = (self.mysql_truth(left)?, self.mysql_truth(right)?);
                self.compare("<>", left, right)
            }
            "->" => self.mysql_call("json_extract", vec![left, right]),
            "->>" => self.mysql_call("_extract_text", vec![left, right]),
            "+" | "-" | "*" | "/" | "%" | "DIV" => self.mysql_arithmetic(operator, left, right),
            _ => Err(Error::unsupported(format_args!("the operator {operator}"))),
        }
    }

    fn mysql_arithmetic(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        let (left, right) = (self.as_number(left)?, self.as_number(right)?);
        let class = match (operator, left.ty.class().max(right.ty.class())) {
            ("DIV", _) | ("/", Class::Integer) => Class::Decimal,
            (_, class) => class,
        };
        let is_unsigned = |value: &Typed| value.ty.traits.is_unsigned && value.ty.class() == Class::Integer;
        let is_unsigned = match operator {
            "-" if self.modes.subtracts_signed => false,
            "%" => is_unsigned(&left),
            _ => is_unsigned(&left) || is_unsigned(&right),
        };
        let places = left.ty.places().zip(right.ty.places());
        let (name, places) = match operator {
            "*" => (operator, places.map(|(left, right)| left + right)),
            "/" => ("_my__divide", left.ty.places().map(|it| it + 4)),
            "DIV" => ("_my__div", None),
            "%" => ("_my__mod", places.map(|(left, right)| left.max(right))),
            _ => (operator, places.map(|(left, right)| left.max(right))),
        };
        let ty = if operator == "DIV" { Class::Integer } else { class }.ty();
        let ty = fixed_like(ty, &[left.ty, right.ty], if operator == "/" { 4 } else { 0 });
        let operands = [self.as_class(left, class)?, self.as_class(right, class)?];
        let value = self.helper(name, &operands, ty.with_places(places));
        match is_unsigned && ty.class() == Class::Integer {
            true => self.as_unsigned(value),
            false => Ok(value),
        }
    }

    pub(crate) fn mysql_labels(&mut self, select: &Select) {
        let is_computed = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(it) if !matches!(it, Expr::Identifier(_) | Expr::CompoundIdentifier(_)));
        if select.projection.iter().any(is_computed) {
            let source = self
                .source
                .get(select.select_token.0.span.start.column as usize..);
            self.scope().labels = syntax::items(source.unwrap_or_default());
        }
    }

    /// Names an item of a result list.
    pub(crate) fn mysql_item(&mut self, item: Item<'_>, mut value: Typed) -> Result<Field> {
        let Item {
            index,
            expr,
            alias,
            has_no_tables,
        } = item;
        if value.ty.is(Base::Record) {
            return Err(Error::new(
                state::OPERAND_COLUMNS,
                "Operand should contain 1 column(s)",
            ));
        }
        // MySQL stores the values of a subquery, and so loses a condition's type and a branch's places.
        if self.scopes.len() > 2 && !has_no_tables {
            value = self.padded(value);
            value.ty = if is_column(&value) {
                value.ty
            } else {
                as_integer(value.ty)
            };
        }
        let alias = alias.map(|alias| alias.trim_start().to_owned());
        let has_alias = alias.is_some();
        let scope = self.scope();
        let is_name = matches!(bare(expr), Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        let mut columns = scope.relations.iter().flat_map(|it| &it.columns);
        let column = columns.find(|it| is_name && it.value.sql == value.sql);
        // A column of a subquery keeps its spelling.
        let is_derived = |column: &&Field| {
            scope.relations.iter().any(|relation| {
                relation.table.is_none()
                    && relation
                        .columns
                        .iter()
                        .any(|own| own.value.sql == column.value.sql)
            })
        };
        let own = column.filter(is_derived).map(|column| column.name.clone());
        let label = || label_of(expr, scope.labels.get(index).map_or("", String::as_str));
        let (name, table) = (
            alias.or(own).unwrap_or_else(label),
            column.map(|it| it.table.clone()),
        );
        if aggregate::has_average(&value) {
            value = self.helper("_my__scaled", std::slice::from_ref(&value), value.ty);
        }
        let field = Field {
            name,
            value,
            ignores_case: true,
            table: table.unwrap_or_default(),
        };
        self.scope().named_items.extend(has_alias.then(|| field.clone()));
        Ok(field)
    }
}

fn number(digits: &str) -> Result<Typed> {
    if let Ok(whole) = digits.parse() {
        return Ok(integer(whole));
    }
    let places = digits.split_once('.').map_or(0, |it| it.1.len()) as u32;
    let ty = match digits.contains(['e', 'E']) {
        true => Class::Double.ty(),
        false => Class::Decimal.ty().with_places(Some(places)),
    };
    let value = orion_sql_types::mysql::convert(
        orion_sql_types::Raw::Text(digits.as_bytes()),
        Class::Text.ty(),
        ty,
        Strictness::Strict,
    )?;
    Ok(Typed::constant(value, ty))
}
