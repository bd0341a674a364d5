//! A [`Duration`] has months, days and seconds, because none of them is a fixed multiple of another.

use crate::{Error, Kind, Result};
use std::fmt;

pub(super) const NANOS: i128 = 1_000_000_000;
const DAY_SECONDS: i128 = 86_400;

/// The length of an average month of the Gregorian calendar.
const MONTH_SECONDS: i128 = 2_629_746;

/// An amount of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Duration {
    /// The months, including those of whole years.
    pub months: i64,
    /// The days, including those of whole weeks.
    pub days: i64,
    /// The rest, in nanoseconds. Its seconds fit into 64 bits.
    pub nanos: i128,
}

pub(super) fn overflow() -> Error {
    Kind::Arithmetic.error("the duration is too long")
}

impl Duration {
    /// Fails if a part is too large.
    pub fn new(months: i128, days: i128, nanos: i128) -> Result<Duration> {
        let fit = |number: i128| i64::try_from(number).map_err(|_| overflow());
        fit(nanos.div_euclid(NANOS))?;
        Ok(Duration {
            months: fit(months)?,
            days: fit(days)?,
            nanos,
        })
    }

    /// Passes the fraction of each unit on to the next smaller one.
    pub fn approximate(months: f64, days: f64, seconds: f64, nanos: f64) -> Result<Duration> {
        if ![months, days, seconds, nanos]
            .iter()
            .all(|part| part.abs() < 1e27)
        {
            return Err(overflow());
        }
        let days = days + months.fract() * MONTH_SECONDS as f64 / DAY_SECONDS as f64;
        let seconds = seconds + days.fract() * DAY_SECONDS as f64;
        let nanos = nanos + seconds.fract() * NANOS as f64;
        Duration::new(
            months as i128,
            days as i128,
            seconds as i128 * NANOS + nanos as i128,
        )
    }

    /// The whole seconds, rounded down, and the nanoseconds that remain.
    pub fn seconds(&self) -> (i64, i64) {
        (
            self.nanos.div_euclid(NANOS) as i64,
            self.nanos.rem_euclid(NANOS) as i64,
        )
    }

    /// This duration and `times` times another one.
    pub fn plus(&self, other: &Duration, times: i64) -> Result<Duration> {
        let sum = |a: i128, b: i128| {
            b.checked_mul(times.into())
                .and_then(|b| a.checked_add(b))
                .ok_or_else(overflow)
        };
        Duration::new(
            sum(self.months.into(), other.months.into())?,
            sum(self.days.into(), other.days.into())?,
            sum(self.nanos, other.nanos)?,
        )
    }

    /// Applies `scale` to each part.
    pub fn scaled(&self, scale: impl Fn(f64) -> f64) -> Result<Duration> {
        let (seconds, nanos) = self.seconds();
        let [months, days, seconds, nanos] =
            [self.months, self.days, seconds, nanos].map(|part| scale(part as f64));
        Duration::approximate(months, days, seconds, nanos)
    }

    pub(super) fn key(&self) -> (i128, i64, i64) {
        let seconds = i128::from(self.months) * MONTH_SECONDS + i128::from(self.days) * DAY_SECONDS;
        (seconds * NANOS + self.nanos, self.months, self.days)
    }

    /// Reads ISO 8601's form with units, such as `P1Y2M3DT4H5M6.5S`.
    pub fn parse(text: &str) -> Result<Duration> {
        let invalid =
            || Kind::Unsupported.error(format!("{text:?} is not a duration of the form P1Y2M3DT4H5M6.5S"));
        let (sign, rest) = text
            .strip_prefix('-')
            .map_or((1, text.trim_start_matches('+')), |rest| (-1, rest));
        let rest = rest
            .strip_prefix(['P', 'p'])
            .filter(|rest| rest.len() > 1)
            .ok_or_else(invalid)?
            .to_ascii_uppercase();
        let (date, time) = rest.split_once('T').unwrap_or((&rest, ""));
        let date_units = [
            ('Y', 12.0, 0.0, 0),
            ('M', 1.0, 0.0, 0),
            ('W', 0.0, 7.0, 0),
            ('D', 0.0, 1.0, 0),
        ];
        let time_units = [('H', 0.0, 0.0, 3600), ('M', 0.0, 0.0, 60), ('S', 0.0, 0.0, 1)];
        let (mut months, mut days, mut nanos) = (0.0, 0.0, 0i128);
        for (mut rest, units) in [(date, &date_units[..]), (time, &time_units[..])] {
            for &(letter, in_months, in_days, in_seconds) in units {
                let Some((number, after)) = rest.split_once(letter) else {
                    continue;
                };
                let billionths = decimal(number).ok_or_else(invalid)?;
                months += billionths as f64 / 1e9 * in_months;
                days += billionths as f64 / 1e9 * in_days;
                nanos += billionths * in_seconds;
                rest = after;
            }
            if !rest.is_empty() {
                return Err(invalid());
            }
        }
        let sum = Duration::approximate(months, days, 0.0, 0.0)?.plus(&Duration::new(0, 0, nanos)?, 1)?;
        Duration::default().plus(&sum, sign)
    }
}

/// A decimal number in billionths.
pub(super) fn decimal(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_fraction = fraction.len() <= 9 && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let fraction: i128 = format!("{fraction:0<9}").parse().ok().filter(|_| is_fraction)?;
    let number = i128::from(whole.parse::<i64>().ok()?) * NANOS;
    Some(if whole.starts_with('-') {
        number - fraction
    } else {
        number + fraction
    })
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Duration::default() {
            return f.write_str("PT0S");
        }
        let part = |f: &mut fmt::Formatter<'_>, number: i128, unit: char| match number {
            0 => Ok(()),
            _ => write!(f, "{number}{unit}"),
        };
        f.write_str("P")?;
        part(f, (self.months / 12).into(), 'Y')?;
        part(f, (self.months % 12).into(), 'M')?;
        part(f, self.days.into(), 'D')?;
        if self.nanos != 0 {
            f.write_str("T")?;
            part(f, self.nanos / NANOS / 3600, 'H')?;
            part(f, self.nanos / NANOS / 60 % 60, 'M')?;
        }
        match self.nanos % (60 * NANOS) {
            0 => Ok(()),
            rest => {
                let digits = format!("{}.{:09}", rest.abs() / NANOS, rest.abs() % NANOS);
                let sign = if rest < 0 { "-" } else { "" };
                write!(f, "{sign}{}S", digits.trim_end_matches('0').trim_end_matches('.'))
            }
        }
    }
}
