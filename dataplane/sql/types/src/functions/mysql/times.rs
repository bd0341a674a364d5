//! MySQL's functions of dates and times. A connection's time zone is always UTC.

use super::calendar::week;
use crate::functions::{Function, check_size, strict};
use crate::raw::IntoValue;
use crate::time::{DAY, HOUR, Interval, Local, MINUTE, SECOND};
use crate::{Base, Error, Result, Zone};
use chrono::Datelike;

/// The last second that `unix_timestamp` counts, in the year 3001.
const UNIX_SECONDS_MAX: i64 = 32_536_771_199;

/// Each unit with its months and its microseconds.
const UNITS: [(&str, i64, i64); 9] = [
    ("year", 12, 0),
    ("quarter", 3, 0),
    ("month", 1, 0),
    ("week", 0, 7 * DAY),
    ("day", 0, DAY),
    ("hour", 0, HOUR),
    ("minute", 0, MINUTE),
    ("second", 0, SECOND),
    ("microsecond", 0, 1),
];

pub(super) const MONTHS: &str =
    "January February March April May June July August September October November December";
pub(super) const DAYS: &str = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday";

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    // Drops the places beyond those of the result.
    strict("_my__cut timestamp -> timestamp", |call| {
        let (time, places) = (call.time(0)?.0, call.result.places().unwrap_or(6));
        Local(time - time.rem_euclid(10_i64.pow(6 - places))).into_value()
    }),
    // The text that sorts among dates as a datetime does.
    strict("_my__date_key timestamp -> text", |call| match call.time(0) {
        Err(_) if crate::mysql::is_zero_date(call.arguments[0]) => call.text(0)?[..10].into_value(),
        Ok(time) if time.time_of_day() == 0 => time.to_value(Base::Date),
        time => time.into_value(),
    }),
    strict("_my__add timestamp int8 text -> any", |call| {
        added(call.time(0)?, call.integer(1)?, call.text(2)?)?.to_value(call.result.base)
    }),
    strict("_my__difference timestamp timestamp text -> int8", |call| {
        let (from, to) = (call.time(0)?, call.time(1)?);
        let month = |time: Local| i64::from(time.date().year()) * 12 + i64::from(time.date().month());
        let within = |time: Local| (time.date().day(), time.time_of_day());
        let (first, last) = (from.min(to), from.max(to));
        let whole = month(last) - month(first) - i64::from(within(last) < within(first));
        match unit(call.text(2)?)? {
            (0, micros) => (to.0 - from.0) / micros,
            (months, _) => whole / months * (to.0 - from.0).signum(),
        }
        .into_value()
    }),
    strict("_my__unix timestamp -> numeric", |call| {
        let micros = Some(call.time(0)?.0).filter(|it| (1..=UNIX_SECONDS_MAX).contains(&(it / SECOND)));
        let places = call.types[0].places().unwrap_or(6);
        crate::numeric::Numeric::scaled((micros.unwrap_or(0) / 10_i64.pow(6 - places)).into(), places)
            .into_value()
    }),
    strict("_my__from_unix numeric -> timestamp", |call| {
        let micros = call.numeric(0)?.times(&SECOND.into()).to_integer();
        let micros = micros.filter(|it| *it >= 0 && it / SECOND <= UNIX_SECONDS_MAX);
        micros.map(Local).into_value()
    }),
    strict("_my_convert_tz timestamp text text -> timestamp", |call| {
        let (time, from, to) = (call.time(0)?, zone(call.text(1)?)?, zone(call.text(2)?)?);
        let utc = from.to_utc(time);
        if from.to_local(utc) != time || from.to_local(Local(utc.0 - HOUR)) == time {
            return Err(Error::unsupported("a time that its zone skips or repeats"));
        }
        match (1..=UNIX_SECONDS_MAX).contains(&(utc.0 / SECOND)) {
            true => to.to_local(utc).into_value(),
            false => time.into_value(),
        }
    }),
    strict("_my_date_format timestamp text -> text", |call| {
        let (time, mut letters, mut text) = (call.time(0)?, call.text(1)?.chars(), String::new());
        check_size(letters.as_str().len() * 8)?;
        while let Some(letter) = letters.next() {
            match (letter == '%').then(|| letters.next()).flatten() {
                Some(letter) => text += &field(time, letter),
                None => text.push(letter),
            }
        }
        (!text.is_empty()).then_some(text).into_value()
    }),
];

pub(super) fn added(time: Local, count: i64, name: &str) -> Result<Local> {
    let (months, micros) = unit(name)?;
    let interval = Interval {
        months: count.saturating_mul(months).clamp(-1 << 20, 1 << 20) as i32,
        days: 0,
        micros: count.saturating_mul(micros),
    };
    time.plus(interval, &Zone::default())
}

fn unit(name: &str) -> Result<(i64, i64)> {
    let found = UNITS.iter().find(|it| it.0 == name).map(|it| (it.1, it.2));
    found.ok_or_else(|| Error::unsupported(format_args!("the unit {name}")))
}

/// Reads a name or an offset. Unlike PostgreSQL, MySQL counts to the east.
fn zone(name: &str) -> Result<Zone> {
    match name.split_at_checked(1) {
        Some(("+", rest)) if rest.contains(':') => Zone::of_text(&format!("UTC-{rest}")),
        Some(("-", rest)) if rest.contains(':') => Zone::of_text(&format!("UTC+{rest}")),
        _ if name.contains('/') => Zone::of_text(name),
        _ if ["UTC", "GMT", "SYSTEM"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(name)) =>
        {
            Ok(Zone::default())
        }
        _ => Err(Error::unsupported(format_args!("the time zone '{name}'"))),
    }
}

fn field(time: Local, letter: char) -> String {
    let (date, clock) = (time.date(), time.time_of_day());
    let (hour, minute, second) = (clock / HOUR, clock / MINUTE % 60, clock / SECOND % 60);
    let (weekday, half_day) = (date.weekday().num_days_from_sunday(), (hour + 11) % 12 + 1);
    let name = |names: &'static str, index: u32| names.split(' ').nth(index as usize).unwrap_or_default();
    let noon = if hour < 12 { "AM" } else { "PM" };
    match letter {
        'Y' => format!("{:04}", date.year()),
        'y' => format!("{:02}", date.year() % 100),
        'm' => format!("{:02}", date.month()),
        'c' => date.month().to_string(),
        'M' => name(MONTHS, date.month0()).to_owned(),
        'b' => name(MONTHS, date.month0())[..3].to_owned(),
        'd' => format!("{:02}", date.day()),
        'e' => date.day().to_string(),
        'D' => match (date.day(), date.day() % 10) {
            (day @ 10..20, _) | (day, 0 | 4..) => format!("{day}th"),
            (day, last) => format!("{day}{}", name("th st nd rd", last)),
        },
        'j' => format!("{:03}", date.ordinal()),
        'W' => name(DAYS, weekday).to_owned(),
        'a' => name(DAYS, weekday)[..3].to_owned(),
        'w' => weekday.to_string(),
        'U' => format!("{:02}", week(time, 0).1),
        'u' => format!("{:02}", week(time, 1).1),
        'V' => format!("{:02}", week(time, 2).1),
        'v' => format!("{:02}", week(time, 3).1),
        'X' => format!("{:04}", week(time, 2).0),
        'x' => format!("{:04}", week(time, 3).0),
        'H' => format!("{hour:02}"),
        'k' => hour.to_string(),
        'h' | 'I' => format!("{half_day:02}"),
        'l' => half_day.to_string(),
        'i' => format!("{minute:02}"),
        's' | 'S' => format!("{second:02}"),
        'f' => format!("{:06}", clock % SECOND),
        'p' => noon.to_owned(),
        'T' => format!("{hour:02}:{minute:02}:{second:02}"),
        'r' => format!("{half_day:02}:{minute:02}:{second:02} {noon}"),
        other => other.to_string(),
    }
}
