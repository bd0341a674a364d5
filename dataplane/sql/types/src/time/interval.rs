//! Intervals, whose months, days and microseconds are kept apart.

use super::{DAY, HOUR, MINUTE, SECOND, format_clock, take_clock};
use crate::error::excerpt;
use crate::raw::{self, IntoValue};
use crate::{Error, Raw, Result, Value, state};
use std::fmt::{self, Display};

const DAYS_PER_MONTH: f64 = 30.0;

/// PostgreSQL's `interval`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are named by their units")]
pub struct Interval {
    pub months: i32,
    pub days: i32,
    pub micros: i64,
}

#[derive(Clone, Copy)]
enum Unit {
    Years(i32),
    Month,
    Days(i32),
    Micros(i64),
}

/// The first name of each is its full one.
static UNITS: [(&[&str], Unit); 12] = [
    (
        &["microsecond", "microseconds", "us", "usec", "usecs"],
        Unit::Micros(1),
    ),
    (
        &["millisecond", "milliseconds", "ms", "msec", "msecs"],
        Unit::Micros(1000),
    ),
    (&["second", "seconds", "s", "sec", "secs"], Unit::Micros(SECOND)),
    (&["minute", "minutes", "m", "min", "mins"], Unit::Micros(MINUTE)),
    (&["hour", "hours", "h", "hr", "hrs"], Unit::Micros(HOUR)),
    (&["day", "days", "d"], Unit::Days(1)),
    (&["week", "weeks", "w"], Unit::Days(7)),
    (&["month", "months", "mon", "mons"], Unit::Month),
    (&["year", "years", "y", "yr", "yrs"], Unit::Years(1)),
    (&["decade", "decades"], Unit::Years(10)),
    (&["century", "centuries"], Unit::Years(100)),
    (&["millennium", "millennia"], Unit::Years(1000)),
];

fn overflow() -> Error {
    Error::new(state::DATETIME_FIELD_OVERFLOW, "interval out of range")
}

impl Interval {
    /// The full name of a unit, or the name itself.
    pub(crate) fn unit_name(name: &str) -> &str {
        UNITS
            .iter()
            .find(|(names, _)| names.contains(&name))
            .map_or(name, |(names, _)| names[0])
    }

    pub(crate) fn new(months: i128, days: i128, micros: i128) -> Result<Interval> {
        match (months.try_into(), days.try_into(), micros.try_into()) {
            (Ok(months), Ok(days), Ok(micros)) => Ok(Interval { months, days, micros }),
            _ => Err(overflow()),
        }
    }

    /// The time between two timestamps, with whole days apart.
    pub(crate) fn of_micros(micros: i64) -> Result<Interval> {
        Interval::new(0, (micros / DAY).into(), (micros % DAY).into())
    }

    pub(crate) fn read(value: Raw<'_>) -> Result<Interval> {
        raw::string(value)
            .and_then(Interval::parse)
            .map_err(|_| raw::mismatch(value, "interval"))
    }

    /// Reads PostgreSQL's own format, or that of ISO 8601.
    pub fn parse(text: &str) -> Result<Interval> {
        let lower = text.trim_ascii().to_ascii_lowercase();
        let parsed = match lower.strip_prefix('p') {
            Some(rest) => Interval::parse_iso(rest),
            None => Interval::parse_words(lower.trim_start_matches('@')),
        };
        parsed.ok_or_else(|| {
            // Such as `1-2`, `P0002-10-15` or `infinity`.
            let has_pair = lower
                .as_bytes()
                .windows(3)
                .any(|three| matches!(three, [b'0'..=b'9', b'-', b'0'..=b'9']));
            if has_pair || lower.ends_with("infinity") {
                return Error::unsupported(format_args!("the interval '{}'", excerpt(text)));
            }
            let message = format_args!("invalid input syntax for type interval: \"{}\"", excerpt(text));
            Error::new(state::INVALID_DATETIME_FORMAT, message)
        })
    }

    fn parse_iso(mut rest: &str) -> Option<Interval> {
        let (mut sum, mut is_time) = (None::<Interval>, false);
        while !rest.is_empty() {
            orion_heap::checkpoint(50);
            if let Some(after) = rest.strip_prefix('t') {
                (rest, is_time) = (after, true);
            }
            let (amount, after) = rest.split_at(rest.find(|it: char| it.is_ascii_alphabetic())?);
            let unit = match (is_time, &after[..1]) {
                (false, "m") => "month",
                (false, letter @ ("y" | "w" | "d")) | (true, letter @ ("h" | "m" | "s")) => letter,
                _ => return None,
            };
            let (_, unit) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
            sum = Some(
                sum.unwrap_or_default()
                    .plus(Interval::of_amount(amount, *unit)?)
                    .ok()?,
            );
            rest = &after[1..];
        }
        sum
    }

    fn parse_words(text: &str) -> Option<Interval> {
        let (text, is_ago) = text
            .strip_suffix(" ago")
            .map_or((text, false), |text| (text, true));
        let (mut rest, mut sum, mut seen) = (text.trim_ascii(), Interval::default(), 0_u32);
        while !rest.is_empty() {
            orion_heap::checkpoint(50);
            let (amount, after) = rest.split_at(
                rest.find(|it| !"+-.:0123456789".contains(it))
                    .unwrap_or(rest.len()),
            );
            let after = after.trim_ascii_start();
            let (word, after) = after.split_at(after.bytes().take_while(u8::is_ascii_alphabetic).count());
            rest = after.trim_start_matches([' ', ',']);
            let (part, units) = if amount.contains(':') {
                let mut clock = amount.strip_prefix(['+', '-']).unwrap_or(amount);
                let micros = take_clock(&mut clock).filter(|_| clock.is_empty() && word.is_empty())?;
                let micros = if amount.starts_with('-') { -micros } else { micros };
                (
                    Interval {
                        micros,
                        ..Interval::default()
                    },
                    0b11111,
                )
            } else {
                let name = match word {
                    "" if rest.is_empty() => "second",
                    "" if rest.split(' ').next()?.contains(':') => "day",
                    word => word,
                };
                let index = UNITS.iter().position(|(names, _)| names.contains(&name))?;
                (Interval::of_amount(amount, UNITS[index].1)?, 1 << index)
            };
            if seen & units != 0 {
                return None;
            }
            (sum, seen) = (sum.plus(part).ok()?, seen | units);
        }
        (seen != 0).then_some(if is_ago { sum.negated().ok()? } else { sum })
    }

    /// A fraction of a unit goes to the smaller ones.
    fn of_amount(amount: &str, unit: Unit) -> Option<Interval> {
        let number: f64 = amount.parse().ok()?;
        let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
        let whole = i128::from(if number.abs() < 1.0 {
            0
        } else {
            whole.parse::<i64>().ok()?
        });
        let fraction = format!("0.{fraction}").parse::<f64>().ok()?.copysign(number);
        let round = |number: f64| number.round_ties_even() as i128;
        let of_days = |days: f64| (days as i128, round(days.fract() * DAY as f64));
        let (months, (days, micros)) = match unit {
            Unit::Years(years) => (
                whole * i128::from(years * 12) + round(fraction * f64::from(years * 12)),
                (0, 0),
            ),
            Unit::Month => (whole, of_days(fraction * DAYS_PER_MONTH)),
            Unit::Days(length) => {
                let (days, micros) = of_days(fraction * f64::from(length));
                (0, (whole * i128::from(length) + days, micros))
            }
            Unit::Micros(length) => (
                0,
                (0, whole * i128::from(length) + round(fraction * length as f64)),
            ),
        };
        Interval::new(months, days, micros).ok()
    }

    fn parts(self) -> (i128, i128, i128) {
        (self.months.into(), self.days.into(), self.micros.into())
    }

    /// The length by which intervals are compared: a month counts as 30 days.
    pub(crate) fn length(self) -> i128 {
        let (months, days, micros) = self.parts();
        (months * 30 + days) * i128::from(DAY) + micros
    }

    pub(crate) fn plus(self, other: Interval) -> Result<Interval> {
        let (left, right) = (self.parts(), other.parts());
        Interval::new(left.0 + right.0, left.1 + right.1, left.2 + right.2)
    }

    pub(crate) fn negated(self) -> Result<Interval> {
        let (months, days, micros) = self.parts();
        Interval::new(-months, -days, -micros)
    }

    /// Multiplies or divides each part. Fractions of months go to the days, and those of days to the time.
    pub(crate) fn scaled(self, scale: &dyn Fn(f64) -> f64) -> Result<Interval> {
        let to_micro = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(self.months.into()), scale(self.days.into()));
        let spare_days = to_micro(months.fract() * DAYS_PER_MONTH);
        let seconds = to_micro((days.fract() + spare_days - spare_days.trunc()) * 86_400.0);
        let full_days = (seconds / 86_400.0).trunc();
        let micros = scale(self.micros as f64) + (seconds - full_days * 86_400.0) * 1e6;
        if !(months + days + micros).is_finite() {
            return Err(overflow());
        }
        let days = days.trunc() + full_days + spare_days.trunc();
        Interval::new(months as i128, days as i128, micros.round_ties_even() as i128)
    }
}

impl Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut space, mut follows_negative) = ("", false);
        for (amount, unit) in [
            (self.months / 12, "year"),
            (self.months % 12, "mon"),
            (self.days, "day"),
        ] {
            if amount != 0 {
                let sign = if follows_negative && amount > 0 { "+" } else { "" };
                write!(
                    f,
                    "{space}{sign}{amount} {unit}{}",
                    if amount == 1 { "" } else { "s" }
                )?;
                (space, follows_negative) = (" ", amount < 0);
            }
        }
        let sign = match self.micros {
            0 if !space.is_empty() => return Ok(()),
            ..0 => "-",
            _ if follows_negative => "+",
            _ => "",
        };
        write!(f, "{space}{sign}{}", format_clock(self.micros.unsigned_abs()))
    }
}

impl IntoValue for Interval {
    fn into_value(self) -> Result<Value> {
        // A text with more than nine digits of hours could not be read back.
        match (self.micros / HOUR).abs() < 1_000_000_000 {
            true => Ok(Value::Text(self.to_string())),
            false => Err(overflow()),
        }
    }
}
