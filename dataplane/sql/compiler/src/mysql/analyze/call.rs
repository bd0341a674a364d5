//! MySQL's functions. Most are in `functions.txt` or in `orion-sql-types`. Those here have a type that depends
//! on more.

use super::aggregate::AGGREGATES;
use super::convert::{cast_text, common_text};
use super::{integer, text_of};
use crate::Argument;
use crate::analyze::overload::{DEFINITIONS, Definition, Kind};
use crate::analyze::{Analyzer, Typed};
use crate::mysql::syntax::is_among;
use crate::postgres::call::{Expansion, plain_arguments};
use crate::reader::{name_of, unsupported};
use crate::tree::list;
use crate::tree::{Sql, sql};
use orion_sql_types::mysql::Class;
use orion_sql_types::signature::Pattern;
use orion_sql_types::{Base, Error, Result, Value};
use sqlparser::ast::{Expr, Function, FunctionArguments, Interval};

pub(crate) const UNITS: &str = "year quarter month week day hour minute second microsecond";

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
            FunctionArguments::List(list) if is_among(&name, AGGREGATES) => {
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
            ("adddate" | "subdate", [time, days]) => self.add_time(time, sign, days, "day"),
            ("timestampadd", [Expr::Identifier(unit), count, time]) => {
                self.add_time(time, sign, count, &name_of(unit))
            }
            ("timestampdiff", [Expr::Identifier(unit), from, to]) => {
                let arguments = vec![self.expr(from)?, self.expr(to)?, text_of(&name_of(unit))];
                self.mysql_call("_difference", arguments)
            }
            ("values", [Expr::Identifier(column)]) => {
                self.column(&[super::write::INSERTED.to_owned(), name_of(column)])
            }
            ("any_value", [expr]) => {
                let uses = self.scope().uses.len();
                self.expr(expr).inspect(|_| self.scope().uses.truncate(uses))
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
                Ok(Typed::new(
                    sql!("coalesce({}, NULL)", list(values.iter().map(|it| &it.sql))),
                    values[0].ty,
                ))
            }
            ("greatest" | "least", 2..=100) => {
                let kind = |it: &orion_sql_types::Type| {
                    Some(it.class().max(Class::Double)).filter(|_| it.class() != Class::Null)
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
            ("week", 2) if let Some(Value::Integer(mode @ (0 | 3))) = arguments[1].value() => self
                .mysql_call(
                    if *mode == 0 { "week" } else { "weekofyear" },
                    vec![arguments.remove(0)],
                ),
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
                self.null_if_equal(arguments.remove(0), arguments.remove(0))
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
                Pattern::Exact(ty) => self.as_class(value, ty.class()),
                _ => Ok(value),
            });
        let mut arguments = converted.collect::<Result<Vec<_>>>()?;
        let mut ty = match definition.signature.result {
            Pattern::Exact(ty) if ty.base == Base::Bool || ty.class() == Class::Decimal => ty,
            Pattern::Exact(ty) => ty.class().ty(),
            _ => Class::Other.ty(),
        };
        ty = ty.with_places(arguments.first().and_then(|it| it.ty.places()));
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
        let deciding = if is_among(shown, "like regexp concat_ws") {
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
            _ => {
                return Err(Error::unsupported(format_args!(
                    "{name}() of a decimal or an integer to places that are no constant"
                )));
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

    pub(crate) fn mysql_interval(&mut self, time: &Expr, sign: &str, interval: &Interval) -> Result<Typed> {
        let unit = interval
            .leading_field
            .as_ref()
            .filter(|_| interval.last_field.is_none());
        self.add_time(
            time,
            sign,
            &interval.value,
            &unit
                .map(|it| it.to_string().to_ascii_lowercase())
                .unwrap_or_default(),
        )
    }

    fn add_time(&mut self, time: &Expr, sign: &str, count: &Expr, unit: &str) -> Result<Typed> {
        let (time, mut count, mut unit) = (self.expr(time)?, self.expr(count)?, unit);
        let (class, is_daily) = (time.ty.class(), is_among(unit, "year quarter month week day"));
        // MySQL returns a string for a string, in the form of a date if that has no time.
        let is_date = match time.value() {
            Some(Value::Text(text)) if class == Class::Text => !text.contains(':'),
            _ if class == Class::Text => {
                return Err(Error::unsupported("date arithmetic on a string without a CAST"));
            }
            _ => class == Class::Date,
        };
        let time = self.as_class(time, Class::Datetime)?;
        let mut places = if unit == "microsecond" {
            Some(6)
        } else {
            time.ty.places()
        };
        if unit == "second" && count.ty.class() != Class::Integer {
            let seconds = self.as_number(count)?;
            places = places.max(Some(seconds.ty.places().unwrap_or(6)));
            (count, unit) = (
                self.mysql_arithmetic("*", seconds, integer(1_000_000))?,
                "microsecond",
            );
        }
        let count = self.as_class(count, Class::Integer)?;
        let count = Typed::new(sql!("({} {})", sign, count.sql), Class::Integer.ty());
        let ty = if is_date && is_daily {
            Class::Date
        } else {
            Class::Datetime
        }
        .ty();
        let sum = self.helper("_my__add", &[time, count, text_of(unit)], ty.with_places(places));
        match (class, places) {
            (Class::Text, Some(1..)) => Err(Error::unsupported(
                "date arithmetic with fractions on a string without a CAST",
            )),
            (Class::Text, _) => self.as_class(sum, Class::Text),
            _ => Ok(sum),
        }
    }
}
