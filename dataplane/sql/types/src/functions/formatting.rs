//! `to_char` for timestamps.

use super::{Call, Function, strict};
use crate::raw::IntoValue;
use crate::time::{DAYS, HOUR, MINUTE, MONTHS, SECOND};
use crate::{Error, Result, Value};
use chrono::Datelike;

pub(super) static FUNCTIONS: &[Function] = &[strict("to_char S text -> text", to_char)];

/// The patterns that PostgreSQL has beyond those below. They must not be taken for shorter ones or for text.
const REFUSED: [&str; 9] = ["SSSS", "IDDD", "Y,YYY", "YYY", "IYY", "FF", "TH", "TM", "TZ"];

enum Field {
    /// A number, and the digits that it is padded to.
    Number(i64, usize),
    /// A word, and the length that it is padded to.
    Word(&'static str, usize),
}

fn to_char(call: &Call<'_>) -> Result<Value> {
    use Field::{Number, Word};
    let (time, mut rest) = (call.local(0)?, call.text(1)?);
    let (date, micros) = (time.date(), time.time_of_day());
    let (year, weekday) = (i64::from(date.year()), date.weekday());
    let (month, day) = (
        MONTHS[date.month0() as usize],
        DAYS[weekday.num_days_from_sunday() as usize],
    );
    let (hour, half) = (
        (micros / HOUR + 11) % 12 + 1,
        if micros < 12 * HOUR { "Am" } else { "Pm" },
    );
    // A pattern comes before the ones that it starts with.
    let fields = [
        ("YYYY", Number(year, 4)),
        ("IYYY", Number(date.iso_week().year().into(), 4)),
        ("YY", Number(year % 100, 2)),
        ("Month", Word(month, 9)),
        ("Mon", Word(&month[..3], 3)),
        ("MM", Number(date.month().into(), 2)),
        ("Day", Word(day, 9)),
        ("Dy", Word(&day[..3], 3)),
        ("DDD", Number(date.ordinal().into(), 3)),
        ("DD", Number(date.day().into(), 2)),
        ("D", Number(weekday.number_from_sunday().into(), 1)),
        ("ID", Number(weekday.number_from_monday().into(), 1)),
        ("IW", Number(date.iso_week().week().into(), 2)),
        ("WW", Number((date.ordinal0() / 7 + 1).into(), 2)),
        ("Q", Number(date.quarter().into(), 1)),
        ("HH24", Number(micros / HOUR, 2)),
        ("HH12", Number(hour, 2)),
        ("HH", Number(hour, 2)),
        ("MI", Number(micros % HOUR / MINUTE, 2)),
        ("SS", Number(micros % MINUTE / SECOND, 2)),
        ("MS", Number(micros % SECOND / 1000, 3)),
        ("US", Number(micros % SECOND, 6)),
        ("AM", Word(half, 2)),
        ("PM", Word(half, 2)),
    ];
    if rest.is_empty() {
        return Ok(Value::Null);
    }
    let mut out = String::new();
    while let Some(first) = rest.chars().next() {
        orion_heap::checkpoint(1000);
        let is_bare = rest.starts_with("FM") || rest.starts_with("fm");
        rest = &rest[if is_bare { 2 } else { 0 }..];
        let written = |name: &str| {
            let spellings = [
                name.to_owned(),
                name.to_ascii_uppercase(),
                name.to_ascii_lowercase(),
            ];
            rest.get(..name.len())
                .filter(|start| spellings.iter().any(|it| it == start))
        };
        let found = fields
            .iter()
            .find_map(|(name, field)| Some((written(name)?, field)));
        let is_refused =
            |name: &&str| written(name).is_some() && found.is_none_or(|it| it.0.len() < name.len());
        let length = match found.filter(|_| !REFUSED.iter().any(is_refused)) {
            Some((name, field)) => {
                let padding = |width: usize| {
                    if is_bare && !matches!(&*name.to_ascii_uppercase(), "MS" | "US") {
                        0
                    } else {
                        width
                    }
                };
                out += &match *field {
                    Number(number, width) => format!("{number:00$}", padding(width)),
                    Word(word, width) => match format!("{word:0$}", padding(width)) {
                        word if name.bytes().all(|it| it.is_ascii_uppercase()) => word.to_ascii_uppercase(),
                        word if name.bytes().all(|it| it.is_ascii_lowercase()) => word.to_ascii_lowercase(),
                        word => word,
                    },
                };
                name.len()
            }
            None if first == '"' && !rest.contains('\\') => {
                let text = rest[1..].split('"').next().unwrap_or_default();
                out += text;
                (text.len() + 2).min(rest.len())
            }
            None if (!first.is_ascii_alphabetic() && !matches!(first, '"' | '\\'))
                || (matches!(first, 'T' | 'Z') && !REFUSED.iter().any(is_refused)) =>
            {
                out.push(first);
                first.len_utf8()
            }
            None => {
                let place = crate::error::excerpt(rest);
                return Err(Error::unsupported(format_args!(
                    "the pattern at \"{place}\" in to_char()"
                )));
            }
        };
        rest = &rest[length..];
    }
    out.into_value()
}
