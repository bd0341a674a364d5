//! Dates, times and timestamps in ISO 8601's forms.
//!
//! The working form has no, three or six decimal places, whichever is the least that holds the value. Each
//! value thus has one text, and the texts sort as the values do.

mod interval;
mod zone;

pub use interval::Interval;
pub use zone::Zone;
pub(crate) use zone::format_offset;

use crate::error::excerpt;
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Value, state};
use chrono::{Datelike, NaiveDate};
use std::ops::RangeInclusive;

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;

pub(crate) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

pub(crate) const DAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

/// The days from 0001-01-01 to 1970-01-01, plus one.
const UNIX_DAY: i64 = 719_163;

/// PostgreSQL's binary formats count from 2000-01-01.
pub(crate) const POSTGRES_EPOCH: i64 = 10_957 * DAY;

/// LIMIT: the years 1 to 9999, whose texts have the same length.
const RANGE: RangeInclusive<i64> = (1 - UNIX_DAY) * DAY..=2_932_897 * DAY - 1;

/// A timestamp as microseconds since 1970. A date is its midnight, and a time of day is on the first day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Local(pub i64);

/// The working form of a timestamp that is given as microseconds since 1970.
pub fn timestamp_of_micros(micros: i64) -> Value {
    Local(micros).into_value().unwrap_or(Value::Null)
}

pub(crate) fn out_of_range() -> Error {
    let message = "timestamp out of range: the years 1 to 9999 are supported";
    Error::new(state::DATETIME_FIELD_OVERFLOW, message)
}

impl Local {
    /// Fails for `None`, and outside the years 1 to 9999.
    pub fn new(micros: Option<i64>) -> Result<Local> {
        micros
            .filter(|micros| RANGE.contains(micros))
            .map(Local)
            .ok_or_else(out_of_range)
    }

    /// The midnight at the start of a date.
    pub fn of_date(date: NaiveDate) -> Local {
        Local((i64::from(date.num_days_from_ce()) - UNIX_DAY) * DAY)
    }

    pub(crate) fn of_parts(year: i64, month: i64, day: i64) -> Result<Local> {
        let date = || {
            NaiveDate::from_ymd_opt(
                year.try_into().ok()?,
                month.try_into().ok()?,
                day.try_into().ok()?,
            )
        };
        let invalid = || {
            let message = format_args!("date field value out of range: {year}-{month:02}-{day:02}");
            Error::new(state::DATETIME_FIELD_OVERFLOW, message)
        };
        Local::new(Some(Local::of_date(date().ok_or_else(invalid)?).0))
    }

    /// Its date.
    pub fn date(self) -> NaiveDate {
        NaiveDate::from_num_days_from_ce_opt((self.0.div_euclid(DAY) + UNIX_DAY) as i32).unwrap_or_default()
    }

    /// The microseconds since its midnight.
    pub fn time_of_day(self) -> i64 {
        self.0.rem_euclid(DAY)
    }

    pub(crate) fn midnight(self) -> Local {
        Local(self.0 - self.time_of_day())
    }

    /// Reads a literal or a parameter of a temporal type.
    pub fn parse(text: &str, base: Base, zone: &Zone) -> Result<Local> {
        let invalid = || {
            let (name, text) = (base.ty().sql_name(), excerpt(text));
            let message = format_args!(
                "invalid input syntax for type {name}: \"{text}\"; write it as 2024-03-01 10:00:00"
            );
            Error::new(state::INVALID_DATETIME_FORMAT, message)
        };
        let mut rest = text.trim_ascii();
        let is = |words: &[&str]| words.iter().any(|word| rest.eq_ignore_ascii_case(word));
        if is(&["epoch"]) && base != Base::Time {
            return Ok(Local(0));
        }
        if is(&["infinity", "-infinity", "now", "today", "tomorrow", "yesterday"]) {
            return Err(Error::unsupported(format_args!("the date '{rest}'")));
        }
        let date = take_date(&mut rest).transpose()?;
        let is_time = date.is_none() && base == Base::Time && take_clock(&mut { rest }).is_some();
        // PostgreSQL reads many more forms.
        let unknown = || match text.contains(|letter: char| letter.is_ascii_digit()) {
            true => {
                let message = format_args!(
                    "the form of \"{}\" is not supported; write it as 2024-03-01 10:00:00",
                    excerpt(text)
                );
                Error::new(state::FEATURE_NOT_SUPPORTED, message)
            }
            false => invalid(),
        };
        if date.is_none() && !is_time {
            return Local::parse(&with_iso_date(rest).ok_or_else(unknown)?, base, zone);
        }
        if date.is_some() {
            rest = rest.strip_prefix(['T', 't']).unwrap_or(rest).trim_ascii_start();
        }
        let time = match rest.starts_with(|first: char| first.is_ascii_digit()) {
            true if !rest.contains(':') => return Err(unknown()),
            true => Some(take_time(&mut rest).ok_or_else(invalid)?),
            false => None,
        };
        let given = match zone::parse_offset(rest) {
            _ if rest.is_empty() => None,
            Some(seconds) => Some(Zone::east(seconds)),
            None if rest.starts_with(['+', '-']) => return Err(invalid()),
            None if is_time && rest.contains('/') => return Err(invalid()),
            None => Some(Zone::of_text(rest).map_err(|_| unknown())?),
        };
        if base == Base::Time {
            return time.map(Local).ok_or_else(invalid);
        }
        let date = date.ok_or_else(invalid)?;
        let local = Local(date.0 + time.unwrap_or(0));
        Local::new(Some(match base {
            Base::Date => date.0,
            Base::Timestamptz => given.as_ref().unwrap_or(zone).to_utc(local).0,
            _ => local.0,
        }))
    }

    /// Reads the working form, or what another client has stored.
    pub fn read(value: Raw<'_>, base: Base) -> Result<Local> {
        static UTC: std::sync::LazyLock<Zone> = std::sync::LazyLock::new(Zone::default);
        let read = raw::string(value).and_then(|text| Local::parse(text, base, &UTC));
        read.map_err(|_| raw::mismatch(value, &base.ty().sql_name()))
    }

    /// Returns the working form.
    pub fn to_value(self, base: Base) -> Result<Value> {
        let mut text = Local::new(Some(self.0))?.format(base);
        if let Some(point) = text.rfind('.') {
            let places = text.len() - point - 1;
            text.extend(std::iter::repeat_n('0', places.next_multiple_of(3) - places));
        }
        Ok(Value::Text(text))
    }

    /// Returns PostgreSQL's text format, without a zone.
    pub fn format(self, base: Base) -> String {
        let date = self.date();
        let (year, month, day) = (date.year(), date.month(), date.day());
        match base {
            Base::Date => format!("{year:04}-{month:02}-{day:02}"),
            Base::Time => format_clock(self.0.unsigned_abs()),
            _ => format!(
                "{year:04}-{month:02}-{day:02} {}",
                format_clock(self.time_of_day() as u64)
            ),
        }
    }

    /// Rounds to so many decimal places. PostgreSQL rounds a half away from its own epoch.
    pub fn rounded(self, places: i32, base: Base) -> Local {
        let Ok(places @ 0..6) = u32::try_from(places) else {
            return self;
        };
        let (unit, epoch) = (
            10_i64.pow(6 - places),
            if base == Base::Time { 0 } else { POSTGRES_EPOCH },
        );
        let micros = self.0 - epoch;
        Local((micros.abs() + unit / 2) / unit * unit * micros.signum() + epoch)
    }

    /// Adds months and days on the calendar of `zone`, and then the time.
    pub fn plus(self, interval: Interval, zone: &Zone) -> Result<Local> {
        let mut time = self;
        if interval.months != 0 {
            let local = zone.to_local(time);
            let months = chrono::Months::new(interval.months.unsigned_abs());
            let date = match interval.months > 0 {
                true => local.date().checked_add_months(months),
                false => local.date().checked_sub_months(months),
            };
            time = zone.to_utc(Local::new(
                date.map(|date| Local::of_date(date).0 + local.time_of_day()),
            )?);
        }
        if interval.days != 0 {
            let days = i64::from(interval.days).checked_mul(DAY);
            time = zone.to_utc(Local::new(
                days.and_then(|days| zone.to_local(time).0.checked_add(days)),
            )?);
        }
        Local::new(time.0.checked_add(interval.micros))
    }
}

impl IntoValue for Local {
    fn into_value(self) -> Result<Value> {
        self.to_value(Base::Timestamp)
    }
}

fn format_clock(micros: u64) -> String {
    let (seconds, fraction) = (micros / SECOND as u64, micros % SECOND as u64);
    let clock = format!(
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );
    match fraction {
        0 => clock,
        _ => format!("{clock}.{}", format!("{fraction:06}").trim_end_matches('0')),
    }
}

fn number(digits: &str, length: RangeInclusive<usize>) -> Option<i64> {
    let is_valid = length.contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_valid)
}

fn take_number(rest: &mut &str, length: RangeInclusive<usize>) -> Option<i64> {
    let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    *rest = after;
    number(digits, length)
}

fn take_date(text: &mut &str) -> Option<Result<Local>> {
    let mut rest = *text;
    let first = take_number(&mut rest, 4..=8)?;
    let (year, month, day) = match text.len() - rest.len() {
        8 => (first / 10_000, first / 100 % 100, first % 100),
        _ => {
            let separator = rest.chars().next().filter(|it| matches!(it, '-' | '/'))?;
            let mut part = || {
                rest = rest.strip_prefix(separator)?;
                take_number(&mut rest, 1..=2)
            };
            (first, part()?, part()?)
        }
    };
    *text = rest;
    Some(Local::of_parts(year, month, day))
}

/// Rewrites a text that names its month and has a year of four digits, such as `Tue, 5 Mar 2024 10:00 GMT`.
fn with_iso_date(text: &str) -> Option<String> {
    let named = |names: &[&str], word: &str| {
        names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(word) || name[..3].eq_ignore_ascii_case(word))
    };
    let (mut year, mut month, mut day, mut others) = (None, None, None, Vec::new());
    for word in text.split([' ', ',']).filter(|word| !word.is_empty()) {
        let is_date = word.starts_with(char::is_alphanumeric) && word.matches('-').count() == 2;
        for word in word.splitn(if is_date { 3 } else { 1 }, '-') {
            let (field, value) = match (number(word, 1..=2), number(word, 4..=4), named(&MONTHS, word)) {
                (Some(value), ..) => (&mut day, value),
                (_, Some(value), _) => (&mut year, value),
                (.., Some(index)) => (&mut month, index as i64 + 1),
                _ if named(&DAYS, word).is_some() => continue,
                _ => {
                    others.push(word);
                    continue;
                }
            };
            field.replace(value).is_none().then_some(())?;
        }
    }
    Some(format!("{:04}-{}-{} {}", year?, month?, day?, others.join(" ")))
}

/// Takes `H:M[:S[.fraction]]`, with any number of hours.
fn take_clock(rest: &mut &str) -> Option<i64> {
    let hours = take_number(rest, 1..=9)?;
    *rest = rest.strip_prefix(':')?;
    let mut micros = hours * HOUR + take_number(rest, 1..=2).filter(|minutes| *minutes < 60)? * MINUTE;
    if let Some(after) = rest.strip_prefix(':') {
        *rest = after;
        micros += take_number(rest, 1..=2).filter(|seconds| *seconds <= 60)? * SECOND;
        if let Some(after) = rest.strip_prefix('.') {
            let fraction;
            (fraction, *rest) = rest.split_at(1 + after.bytes().take_while(u8::is_ascii_digit).count());
            micros += (fraction.parse::<f64>().ok()? * SECOND as f64).round_ties_even() as i64;
        }
    }
    Some(micros)
}

fn take_time(rest: &mut &str) -> Option<i64> {
    let micros = take_clock(rest).filter(|micros| *micros <= DAY)?;
    *rest = rest.trim_ascii_start();
    for (word, start) in [("am", 0), ("pm", 12 * HOUR)] {
        let (first, after) = rest.split_once(' ').unwrap_or((rest, ""));
        if first.eq_ignore_ascii_case(word) {
            *rest = after;
            return (micros < 13 * HOUR).then_some(micros % (12 * HOUR) + start);
        }
    }
    Some(micros)
}
