//! The functions of dates and times whose type depends on their arguments.

use super::convert::own_places;
use super::{integer, text_of};
use crate::analyze::{Analyzer, Origin, Typed};
use crate::mysql::calls::UNITS;
use crate::mysql::syntax::is_among;
use crate::tree::sql;
use orion_sql_types::mysql::Class;
use orion_sql_types::{Error, Result, Value};
use sqlparser::ast::{Expr, Interval};

/// The parts of a compound unit of EXTRACT, each with its letters in DATE_FORMAT.
#[rustfmt::skip]
const FIELDS: [(&str, &str); 7] = [
    ("year", "%Y"), ("month", "%m"), ("day", "%d"), ("hour", "%H"), ("minute", "%i"), ("second", "%s"), ("microsecond", "%f"),
];

/// The letters of a format that stand for parts of a date.
pub(super) const DATE_FIELDS: &str = "abcDdejMmUuVvWwXxYy";

pub(super) fn has_field(format: &str, letters: &str) -> bool {
    format
        .split('%')
        .skip(1)
        .any(|rest| rest.starts_with(|first| letters.contains(first)))
}

impl Analyzer<'_> {
    pub(crate) fn mysql_interval(&mut self, time: &Expr, sign: &str, interval: &Interval) -> Result<Typed> {
        let unit = interval.leading_field.as_ref().map(ToString::to_string);
        self.add_interval(time, sign, &interval.value, &unit.unwrap_or_default())
    }

    pub(super) fn add_interval(
        &mut self,
        time: &Expr,
        sign: &str,
        count: &Expr,
        unit: &str,
    ) -> Result<Typed> {
        let (time, count) = (self.expr(time)?, self.expr(count)?);
        let (count, unit, places) = match unit.split_once('_') {
            Some((_, last)) => {
                let arguments = [self.as_class(count, Class::Text)?, text_of(unit)];
                (
                    self.helper("_my__interval", &arguments, Class::Integer.ty()),
                    last,
                    0,
                )
            }
            None if unit == "second" && count.ty.class() != Class::Integer => {
                let seconds = self.as_number(count)?;
                let places = seconds.ty.places().unwrap_or(6);
                let seconds = self.as_class(seconds, Class::Decimal)?;
                let micros = self.mysql_arithmetic("*", seconds, integer(1_000_000))?;
                (
                    self.mysql_call("truncate", vec![micros, integer(0)])?,
                    "microsecond",
                    places,
                )
            }
            None => (count, unit, 0),
        };
        let places = if unit == "microsecond" && places == 0 && count.ty.class() != Class::Decimal {
            6
        } else {
            places
        };
        let count = Typed::new(
            sql!("({} {})", sign, self.as_class(count, Class::Integer)?),
            Class::Integer.ty(),
        );
        let is_daily = is_among(unit, "year quarter month week day");
        let (time, class) = match time.ty.class() {
            Class::Date if is_daily => (self.as_class(time, Class::Datetime)?, Class::Date),
            Class::Date | Class::Datetime => (self.as_class(time, Class::Datetime)?, Class::Datetime),
            Class::Time => return Err(Error::unsupported("an interval that is added to a time of day")),
            // MySQL returns a string for all else.
            _ => {
                let text = self.as_class(time, Class::Text)?;
                let arguments = [self.time_or_null(text, Class::Date), count, text_of(unit)];
                return Ok(Typed {
                    origin: Origin::TimeText,
                    ..self.helper("_my__add_text", &arguments, Class::Text.ty())
                });
            }
        };
        let ty = class.ty().with_places(time.ty.places().max(Some(places)));
        Ok(self.helper("_my__add", &[time, count, text_of(unit)], ty))
    }

    /// ADDTIME, or SUBTIME if the sign is negative.
    pub(super) fn add_time(&mut self, time: Typed, length: Typed, sign: i64) -> Typed {
        let class = match time.ty.class() {
            Class::Date | Class::Datetime => Class::Datetime,
            Class::Time => Class::Time,
            _ => Class::Text,
        };
        let ty = class
            .ty()
            .with_places(Some(own_places(&time).max(own_places(&length))));
        Typed {
            origin: Origin::TimeText,
            ..self.helper("_my__add_time", &[time, length, integer(sign)], ty)
        }
    }

    pub(super) fn extract(&mut self, unit: &str, time: Typed) -> Result<Typed> {
        let position = |name: &str| FIELDS.iter().position(|(own, _)| *own == name);
        let fields = unit
            .split_once('_')
            .and_then(|(first, last)| FIELDS.get(position(first)?..=position(last)?));
        match fields {
            // MySQL would round it to seconds first.
            _ if time.ty.class() == Class::Text
                && time.value().is_none()
                && !is_among(unit, "year quarter month week year_month") =>
            {
                Err(Error::unsupported("EXTRACT from a string without a CAST"))
            }
            Some(fields) if time.ty.class() != Class::Time || !unit.starts_with("day") => {
                let format = text_of(&String::from_iter(fields.iter().map(|(_, letters)| *letters)));
                let name = if is_among(fields[0].0, "year day") {
                    "date_format"
                } else {
                    "time_format"
                };
                let digits = self.mysql_call(name, vec![time, format])?;
                self.as_class(digits, Class::Integer)
            }
            None if is_among(unit, UNITS) => self.mysql_call(unit, vec![time]),
            _ => Err(Error::unsupported(format_args!(
                "EXTRACT of {unit} from this value"
            ))),
        }
    }

    /// The format decides the type, if it is a constant.
    pub(super) fn str_to_date(&mut self, text: Typed, format: Typed) -> Result<Typed> {
        let ty = match format.value() {
            Some(Value::Text(format)) => {
                let has = |letters: &str| has_field(format, letters);
                let class = match (has("HkhIlisSfTr"), has(DATE_FIELDS)) {
                    (true, true) => Class::Datetime,
                    (true, false) => Class::Time,
                    (false, _) => Class::Date,
                };
                class.ty().with_places(Some(if has("f") { 6 } else { 0 }))
            }
            _ => Class::Datetime.ty().with_places(Some(6)),
        };
        let arguments = [
            self.as_class(text, Class::Text)?,
            self.as_class(format, Class::Text)?,
        ];
        Ok(self.helper("_my__str_to_date", &arguments, ty))
    }
}
