//! MySQL's functions. Most are in `functions.txt` or in `orion-sql-types`. Those here have a type that depends
//! on more.

use super::aggregate::AGGREGATES;
use super::convert::{as_integer, cast_text, common_text, fixed_like, own_places, share_collation};
use super::times::{DATE_FIELDS, has_field};
use super::{integer, text_of};
use crate::Argument;
use crate::analyze::Origin;
use crate::analyze::expr::repeatable;
use crate::analyze::overload::{DEFINITIONS, Definition, Kind};
use crate::analyze::scope::read_column;
use crate::analyze::{Analyzer, Typed};
use crate::mysql::calls::unit_of;
use crate::mysql::syntax::is_among;
use crate::postgres::call::{Expansion, plain_arguments};
use crate::reader::{name_of, unsupported};
use crate::schema::Rule;
use crate::tree::list;
use crate::tree::{Sql, sql};
use orion_sql_types::mysql::Class;
use orion_sql_types::signature::Pattern;
use orion_sql_types::{Base, Error, Result, Value};
use sqlparser::ast::{Expr, Function, FunctionArguments};

const CLOCKS: &str = "now current_timestamp localtime localtimestamp utc_timestamp sysdate";

impl Analyzer<'_> {
    pub(crate) fn mysql_function(&mut self, function: &Function) -> Result<Typed> {
        let name = function.name.to_string().to_ascii_lowercase();
        let is_private = name.starts_with('_') && self.expansion.is_none();
        let has_others = !function.within_group.is_empty()
            || function.null_treatment.is_some()
            || function.filter.is_some();
        let list = match &function.args {
            _ if is_private || has_others => return Err(unsupported("the call", function)),
            FunctionArguments::None => return self.mysql_call(&name, Vec::new()),
            _ if name == "get_format" => return Err(unsupported("the call", function)),
            FunctionArguments::List(list) if is_among(&name, AGGREGATES) => {
                let is_in_outer = self
                    .scopes
                    .iter()
                    .rev()
                    .skip(1)
                    .any(|scope| scope.allows_aggregates);
                if is_in_outer && !self.scope().allows_aggregates && function.over.is_none() {
                    return Err(Error::unsupported("an aggregate of an outer query"));
                }
                return self.aggregate(&name, function, list);
            }
            FunctionArguments::List(list)
                if function.over.is_none()
                    && list.clauses.is_empty()
                    && list.duplicate_treatment.is_none() =>
            {
                list
            }
            _ => return Err(unsupported("the call", function)),
        };
        let sign = if name.contains("sub") { "-" } else { "+" };
        match (name.as_str(), &plain_arguments(&list.args)?[..]) {
            ("date_add" | "date_sub" | "adddate" | "subdate", [time, Expr::Interval(interval)]) => {
                self.mysql_interval(time, sign, interval)
            }
            ("adddate" | "subdate", [time, days]) => self.add_interval(time, sign, days, "day"),
            ("timestampadd", [Expr::Identifier(unit), count, time]) => {
                self.add_interval(time, sign, count, &unit_of(&unit.value).unwrap_or_default())
            }
            ("timestampdiff", [Expr::Identifier(unit), from, to]) => {
                let arguments = vec![
                    self.expr(from)?,
                    self.expr(to)?,
                    text_of(&unit_of(&unit.value).unwrap_or_default()),
                ];
                self.mysql_call("_difference", arguments)
            }
            ("extract", [Expr::Identifier(unit), time]) => {
                self.expr(time).and_then(|time| self.extract(&unit.value, time))
            }
            ("match", [Expr::Value(modifier), query, columns @ ..]) => self.mysql_match(
                &modifier.value.clone().into_string().unwrap_or_default(),
                query,
                columns,
            ),
            ("default", [column @ (Expr::Identifier(_) | Expr::CompoundIdentifier(_))]) => {
                self.expr(column).and_then(|value| self.default_of(&value))
            }
            ("values", [Expr::Identifier(column)]) => {
                self.column(&[super::write::INSERTED.to_owned(), name_of(column)])
            }
            ("any_value", [expr]) => {
                let uses = self.scope().uses.len();
                self.expr(expr).inspect(|_| self.scope().uses.truncate(uses))
            }
            ("time_to_sec", [Expr::Function(inner)])
                if is_among(&inner.name.to_string(), "timediff")
                    && let FunctionArguments::List(list) = &inner.args =>
            {
                self.mysql_call_with("_seconds_apart", &plain_arguments(&list.args)?)
            }
            ("row", items @ [_, _, ..]) => self.row(items.iter().copied()),
            (_, arguments) => self.mysql_call_with(&name, arguments),
        }
    }

    pub(crate) fn mysql_call_with(&mut self, name: &str, arguments: &[&Expr]) -> Result<Typed> {
        let arguments = self.exprs(arguments.iter().copied())?;
        self.mysql_call(name, arguments)
    }

    pub(crate) fn mysql_call(&mut self, name: &str, mut arguments: Vec<Typed>) -> Result<Typed> {
        if name == "concat" {
            self.prefer_text(&mut arguments)?;
        }
        let types = Vec::from_iter(arguments.iter().map(|it| it.ty));
        let has = |class: Class| types.iter().any(|it| it.class() == class);
        match (name, arguments.len()) {
            ("coalesce", 1..) => {
                let values = self.mysql_unify(arguments)?;
                let sql = sql!("coalesce({}, NULL)", list(values.iter().map(|it| &it.sql)));
                let origin = if has(Class::Date) {
                    Origin::Branch
                } else {
                    Origin::Computed
                };
                Ok(Typed {
                    origin,
                    ..Typed::new(sql, values[0].ty)
                })
            }
            ("greatest" | "least", 2..=100) => {
                let kind = |it: &orion_sql_types::Type| {
                    (it.class() != Class::Null).then_some(it.class().max(Class::Double))
                };
                let kinds = Vec::from_iter(types.iter().filter_map(kind));
                if kinds.windows(2).any(|pair| pair[0] != pair[1]) || has(Class::Json) {
                    return Err(Error::unsupported(format_args!(
                        "{name}() of values of different types"
                    )));
                }
                let values = self.mysql_unify(arguments)?;
                let function = if name == "least" { "min" } else { "max" };
                Ok(Typed::new(
                    sql!("{}({})", function, list(values.iter().map(Typed::collated))),
                    values[0].ty,
                ))
            }
            ("concat", 1..) => {
                let class = if has(Class::Binary) {
                    Class::Binary
                } else {
                    Class::Text
                };
                let parts = arguments.into_iter().map(|it| Ok(self.as_class(it, class)?.sql));
                let sql = Sql::joined(" || ", parts.collect::<Result<Vec<_>>>()?);
                let mut binary = Class::Binary.ty();
                binary.traits.is_collated = types.iter().any(|it| it.traits.is_collated);
                Ok(match class {
                    Class::Binary => Typed::new(sql!("CAST({} AS BLOB)", sql), binary),
                    _ => Typed::new(sql!("({} || '')", sql), common_text(types.iter())),
                })
            }
            ("addtime" | "subtime", 2) => Ok(self.add_time(
                arguments.remove(0),
                arguments.remove(0),
                if name == "addtime" { 1 } else { -1 },
            )),
            ("time" | "timestamp", 1)
                if arguments[0].origin == Origin::TimeText && types[0].class() == Class::Text =>
            {
                Err(Error::unsupported(format_args!(
                    "{name}() of this string without a CAST"
                )))
            }
            ("nullif", 2) | ("dayname" | "monthname", 1)
                if name != "nullif" || types[0].class().is_temporal() =>
            {
                Ok(Typed {
                    origin: Origin::TimeText,
                    ..self.defined_call(name, arguments)?
                })
            }
            ("substring", 3) if types[0].class() == Class::Binary => self.defined_call("_bytes", arguments),
            ("time_format", 2) if !matches!(arguments[1].value(), Some(Value::Text(format)) if !has_field(format, DATE_FIELDS)) => {
                Err(Error::unsupported(
                    "time_format() with a computed format, or with a part of a date,",
                ))
            }
            ("str_to_date", 2) => self.str_to_date(arguments.remove(0), arguments.remove(0)),
            ("elt" | "field" | "interval", 2..) => {
                self.choice(name, repeatable(arguments.remove(0), name)?, arguments)
            }
            ("abs" | "floor" | "ceiling", 1) => self
                .as_number(arguments.remove(0))
                .and_then(|number| self.defined_call(name, vec![number])),
            ("regexp_like", 3)
                if let Some(Value::Text(flag)) = arguments[2].value()
                    && (flag == "c" || flag == "i") =>
            {
                let mut ty = cast_text();
                (ty.traits.is_caseless, ty.traits.is_collated) = (flag == "i", true);
                let text = self.mysql_convert(arguments.remove(0), ty)?;
                self.mysql_call("_regexp", vec![text, arguments.remove(0)])
            }
            ("nullif", 2) if !types[0].class().is_temporal() => {
                let value = self.null_if_equal(arguments.remove(0), arguments.remove(0))?;
                Ok(Typed {
                    ty: as_integer(value.ty),
                    ..value
                })
            }
            ("round", 1) => self.round(name, arguments.remove(0), integer(0)),
            ("round" | "truncate", 2) => self.round(name, arguments.remove(0), arguments.remove(0)),
            (_, 0 | 1) if is_among(name, CLOCKS) => {
                let places = match arguments.first().map(Typed::value) {
                    None => 0,
                    Some(Some(Value::Integer(places @ 0..=6))) => *places as u32,
                    _ => return Err(Error::unsupported(format_args!("this argument of {name}()"))),
                };
                let now = Typed::new(self.argument(Argument::StatementTime)?, Class::Datetime.ty());
                Ok(self.helper("_my__cut", &[now], Class::Datetime.ty().with_places(Some(places))))
            }
            ("unix_timestamp", 1) => {
                let time = self.as_class(arguments.remove(0), Class::Datetime)?;
                let ty = Class::Decimal.ty().with_places(time.ty.places());
                let seconds = self.helper("_my__unix", &[time], ty);
                self.as_class(
                    seconds,
                    if ty.places() == Some(0) {
                        Class::Integer
                    } else {
                        Class::Decimal
                    },
                )
            }
            _ => self.defined_call(name, arguments),
        }
    }

    /// ELT, FIELD or INTERVAL, which compare their first argument with each of the others or with its position.
    fn choice(&mut self, name: &str, mut first: Typed, mut others: Vec<Typed>) -> Result<Typed> {
        let all = |test: fn(Class) -> bool| {
            others
                .iter()
                .chain([&first])
                .map(|value| value.ty.class())
                .all(|class| class == Class::Null || test(class))
        };
        let class = match name {
            _ if name == "elt" && others.iter().any(|value| value.ty.class() == Class::Binary) => {
                Class::Binary
            }
            "elt" => Class::Text,
            "field" if all(|class| class == Class::Text) => Class::Text,
            _ if all(|class| class == Class::Integer) => Class::Integer,
            _ if all(|class| class <= Class::Decimal) => Class::Decimal,
            _ if name == "interval" || all(|class| class.is_number() || class == Class::Text) => {
                Class::Double
            }
            _ => return Err(Error::unsupported("field() of values of these types")),
        };
        first = self.as_class(first, if name == "elt" { Class::Integer } else { class })?;
        others = others
            .into_iter()
            .map(|value| self.as_class(value, class))
            .collect::<Result<_>>()?;
        if name == "elt" {
            let values = self.mysql_unify(others)?;
            let branches = values
                .iter()
                .zip(1..)
                .map(|(value, number)| sql!(" WHEN {} THEN {}", number, value));
            return Ok(Typed::new(
                sql!("(CASE {}{} END)", first, Sql::joined("", branches)),
                values[0].ty,
            ));
        }
        share_collation(&mut first, &mut others);
        let (operator, start, otherwise) = if name == "field" {
            ("=", 1, 0)
        } else {
            ("<", 0, others.len())
        };
        let mut branches = vec![sql!(" WHEN {} IS NULL THEN {}", first, start - 1)];
        for (other, number) in others.into_iter().zip(start..) {
            branches.push(sql!(
                " WHEN {} THEN {}",
                self.compare(operator, first.clone(), other)?,
                number
            ));
        }
        Ok(Typed::new(
            sql!("(CASE{} ELSE {} END)", Sql::joined("", branches), otherwise),
            Class::Integer.ty(),
        ))
    }

    /// DEFAULT(column).
    fn default_of(&mut self, value: &Typed) -> Result<Typed> {
        let schema = self.schema;
        let table = schema.tables.values().find_map(|table| match value.origin {
            Origin::Column(oid, position) if oid == table.oid && table.view.is_none() => {
                Some((table, position))
            }
            _ => None,
        });
        let is_plain = |column: &crate::schema::Column| {
            column.numbering.is_none()
                && column.is_required() == value.is_never_null
                && column
                    .clause(&Rule::Default)
                    .is_none_or(|clause| !clause.uses_clock())
        };
        let (table, position) = table
            .filter(|(table, position)| is_plain(&table.columns[*position]))
            .ok_or_else(|| Error::unsupported("DEFAULT() of this column"))?;
        let sql = self.default(table, position)?;
        Ok(Typed {
            is_never_null: false,
            ..read_column(&table.columns[position], false, sql)
        })
    }

    /// Of several definitions, the first whose parameters have the classes of the arguments counts, or else
    /// the last.
    fn defined_call(&mut self, name: &str, arguments: Vec<Typed>) -> Result<Typed> {
        let (name, shown) = (format!("_my_{name}"), name.trim_start_matches('_'));
        let with_patterns =
            |it: &'static Definition| Some((it, Vec::from_iter(it.signature.parameters(arguments.len())?)));
        let mut choices = Vec::from_iter(
            DEFINITIONS
                .get(&name)
                .into_iter()
                .flatten()
                .filter_map(with_patterns),
        );
        let fits = |(pattern, value): (&Pattern, &Typed)| !matches!(pattern, Pattern::Exact(ty) if ty.class() != value.ty.class());
        if let Some(index) = choices
            .iter()
            .position(|it| it.1.iter().zip(&arguments).all(fits))
        {
            choices.truncate(index + 1);
        }
        let Some((definition, patterns)) = choices.pop().filter(|it| it.0.kind != Kind::Refused) else {
            return Err(Error::unsupported(format_args!(
                "the function {shown}() with these arguments"
            )));
        };
        let converted = arguments
            .into_iter()
            .zip(patterns)
            .map(|(value, pattern)| match pattern {
                Pattern::Exact(ty) => self.as_class(self.time_or_null(value, ty.class()), ty.class()),
                _ => Ok(value),
            });
        let mut arguments = converted.collect::<Result<Vec<_>>>()?;
        let mut ty = match definition.signature.result {
            Pattern::Exact(ty) if ty.base == Base::Bool || ty.class() == Class::Decimal => ty,
            Pattern::Exact(ty) => ty.class().ty(),
            _ => Class::Other.ty(),
        };
        let places = match shown {
            "timediff" | "maketime" => arguments.iter().map(own_places).max(),
            _ => arguments.first().and_then(|first| first.ty.places()),
        };
        ty = ty.with_places(places);
        match shown {
            "pi" => ty = ty.with_fixed(u8::MAX, Some(6)),
            "abs" | "negate" => ty = fixed_like(ty, &[arguments[0].ty], 0),
            _ => {}
        }
        if definition.kind == Kind::Macro {
            let is_repeated = |number: usize| definition.body.matches(&format!("?{number}")).count() > 1;
            if (1..)
                .zip(&arguments)
                .any(|(number, it)| it.sql.is_volatile() && is_repeated(number))
            {
                return Err(Error::unsupported(format_args!("a random value in {shown}()")));
            }
            return self.expand(
                &definition.body,
                Expansion {
                    arguments,
                    decoration: None,
                },
            );
        }
        // Most functions have the collation of their first argument.
        let deciding = if is_among(shown, "like regexp concat_ws find_in_set make_set") {
            arguments.len()
        } else {
            1
        };
        let mut text = common_text(arguments.iter().take(deciding).map(|it| &it.ty));
        if shown.starts_with("json_") {
            text = Class::Text.ty();
            text.traits.is_caseless = false;
        }
        let texts = arguments.iter_mut().map(|it| &mut it.ty).chain([&mut ty]);
        texts
            .filter(|it| it.class() == Class::Text)
            .for_each(|it| *it = text);
        Ok(match definition.kind {
            Kind::Runtime => self.helper(&name, &arguments, ty),
            _ => Typed::new(self.defined(definition, &arguments)?, ty),
        })
    }

    /// ROUND or TRUNCATE.
    fn round(&mut self, name: &str, value: Typed, places: Typed) -> Result<Typed> {
        let (value, places) = (self.as_number(value)?, self.as_class(places, Class::Integer)?);
        let (class, own) = (value.ty.class(), value.ty.places());
        let places = match places.value() {
            _ if class == Class::Double => {
                return self.defined_call(&format!("_{name}"), vec![value, places]);
            }
            Some(Value::Integer(places)) => (*places).clamp(-100, own.unwrap_or(30).into()),
            // The result keeps the places of the value.
            _ => {
                let ty = Class::Decimal.ty().with_places(own);
                let places = Typed::new(sql!("max(-100, min({}, 30))", places), Base::Int4.ty());
                let arguments = [self.as_class(value, Class::Decimal)?, places];
                let rounded = self.helper(&name[..5], &arguments, Class::Decimal.ty());
                return self.mysql_convert(rounded, if class == Class::Integer { class.ty() } else { ty });
            }
        };
        let (ty, operation) = (
            Class::Decimal.ty().with_places(Some(places.max(0) as u32)),
            &name[..5],
        );
        let arguments = [self.as_class(value, Class::Decimal)?, Typed::integer(places)];
        let rounded = self.helper(operation, &arguments, ty);
        self.as_class(rounded, class)
    }
}
