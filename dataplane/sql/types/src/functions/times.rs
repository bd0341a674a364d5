//! Arithmetic and fields of dates, times and intervals.

use super::{Call, Function, check_size, strict};
use crate::numeric::Numeric;
use crate::raw::IntoValue;
use crate::time::{DAY, HOUR, Interval, Local, MINUTE, SECOND};
use crate::{Base, Error, Result, Value, Zone};
use chrono::Datelike;

pub(super) static FUNCTIONS: &[Function] = &[
    strict("+ date int4 -> date", |call| {
        days_later(call.time(0)?, call.integer(1)?)
    }),
    strict("- date int4 -> date", |call| {
        days_later(call.time(0)?, -call.integer(1)?)
    }),
    strict("- date date -> int4", |call| {
        ((call.time(0)?.0 - call.time(1)?.0) / DAY).into_value()
    }),
    strict("+ date time -> timestamp", |call| {
        Local(call.time(0)?.0 + call.time(1)?.0).into_value()
    }),
    strict("+ S interval -> S", |call| {
        call.time(0)?
            .plus(call.interval(1)?, &call.zone_of(0))?
            .into_value()
    }),
    strict("- S interval -> S", |call| {
        call.time(0)?
            .plus(call.interval(1)?.negated()?, &call.zone_of(0))?
            .into_value()
    }),
    strict("- S S -> interval", |call| {
        Interval::of_micros(call.time(0)?.0 - call.time(1)?.0)?.into_value()
    }),
    strict("+ time interval -> time", |call| {
        clock(call.time(0)?.0 + call.interval(1)?.micros % DAY)
    }),
    strict("- time interval -> time", |call| {
        clock(call.time(0)?.0 - call.interval(1)?.micros % DAY)
    }),
    strict("- time time -> interval", |call| {
        Interval::new(0, 0, (call.time(0)?.0 - call.time(1)?.0).into())?.into_value()
    }),
    strict("+ interval interval -> interval", |call| {
        call.interval(0)?.plus(call.interval(1)?)?.into_value()
    }),
    strict("- interval interval -> interval", |call| {
        call.interval(0)?.plus(call.interval(1)?.negated()?)?.into_value()
    }),
    strict("- interval -> interval", |call| {
        call.interval(0)?.negated()?.into_value()
    }),
    strict("* interval float8 -> interval", |call| {
        let factor = call.float(1)?;
        call.interval(0)?.scaled(&|part| part * factor)?.into_value()
    }),
    strict("/ interval float8 -> interval", |call| match call.float(1)? {
        0.0 => Err(Error::division_by_zero()),
        divisor => call.interval(0)?.scaled(&|part| part / divisor)?.into_value(),
    }),
    strict("extract text date -> numeric", extract),
    strict("extract text time -> numeric", extract),
    strict("extract text S -> numeric", extract),
    strict("extract text interval -> numeric", extract_from_interval),
    strict("date_trunc text S -> S", |call| truncate(call, &call.zone_of(1))),
    strict("date_trunc text timestamptz text -> timestamptz", |call| {
        truncate(call, &Zone::of_text(call.text(2)?)?)
    }),
    strict("date_bin interval S S -> S", |call| {
        let (stride, time, origin) = (call.interval(0)?, call.time(1)?, call.time(2)?);
        match i64::try_from(stride.length()) {
            Ok(length @ 1..) if stride.months == 0 => {
                Local(time.0 - (time.0 - origin.0).rem_euclid(length)).into_value()
            }
            _ => Err(Error::invalid_argument(
                "the stride must be positive, and have no months or years",
            )),
        }
    }),
    strict("timezone text timestamptz -> timestamp", |call| {
        Zone::of_text(call.text(0)?)?.to_local(call.time(1)?).into_value()
    }),
    strict("timezone text timestamp -> timestamptz", |call| {
        Zone::of_text(call.text(0)?)?.to_utc(call.time(1)?).into_value()
    }),
    strict("age S S -> interval", |call| {
        age(call.local(0)?, call.local(1)?)?.into_value()
    }),
    strict("to_timestamp float8 -> timestamptz", |call| {
        // PostgreSQL rounds after it has moved to its own epoch.
        let epoch = crate::time::POSTGRES_EPOCH;
        let micros = ((call.float(0)? - (epoch / SECOND) as f64) * SECOND as f64).round_ties_even() as i64;
        Local::new(micros.checked_add(epoch))?.into_value()
    }),
    strict("make_date int4 int4 int4 -> date", |call| {
        Local::of_parts(call.integer(0)?, call.integer(1)?, call.integer(2)?)?.to_value(Base::Date)
    }),
    strict("_series S S interval -> S[]", |call| {
        let (mut time, last, step, zone) = (call.time(0)?, call.time(1)?, call.interval(2)?, call.zone_of(0));
        let (mut times, direction) = (Vec::new(), step.length().signum() as i64);
        if direction == 0 {
            return Err(Error::invalid_argument("step size cannot equal zero"));
        }
        while (last.0 - time.0) * direction >= 0 {
            check_size(times.len() * 64)?;
            times.push(time);
            time = time.plus(step, &zone)?;
        }
        call.array_of(times)
    }),
];

impl Call<'_> {
    /// The zone in whose calendar an argument is.
    fn zone_of(&self, index: usize) -> Zone {
        if self.types[index].base == Base::Timestamptz {
            self.zone.clone()
        } else {
            Zone::default()
        }
    }

    pub(super) fn local(&self, index: usize) -> Result<Local> {
        let time = self.time(index)?;
        Ok(if self.types[index].base == Base::Timestamptz {
            self.zone.to_local(time)
        } else {
            time
        })
    }

    fn unit(&self) -> Result<String> {
        Ok(Interval::unit_name(&self.text(0)?.to_ascii_lowercase()).to_owned())
    }

    fn unknown_unit(&self) -> Error {
        let unit = crate::error::excerpt(self.text(0).unwrap_or_default());
        Error::unsupported(format_args!(
            "the unit \"{unit}\" for type {}",
            self.types[1].plain().sql_name()
        ))
    }
}

fn days_later(date: Local, days: i64) -> Result<Value> {
    Local::new(
        days.checked_mul(DAY)
            .and_then(|micros| micros.checked_add(date.0)),
    )?
    .to_value(Base::Date)
}

fn clock(micros: i64) -> Result<Value> {
    Local(micros.rem_euclid(DAY)).to_value(Base::Time)
}

fn clock_field(unit: &str, micros: i64) -> Option<Numeric> {
    let in_minute = i128::from(micros % MINUTE);
    Some(match unit {
        "hour" => (micros / HOUR).into(),
        "minute" => (micros % HOUR / MINUTE).into(),
        "second" => Numeric::scaled(in_minute, 6),
        "millisecond" => Numeric::scaled(in_minute, 3),
        "microsecond" => Numeric::scaled(in_minute, 0),
        _ => return None,
    })
}

fn extract(call: &Call<'_>) -> Result<Value> {
    let (unit, base, local) = (call.unit()?, call.types[1].base, call.local(1)?);
    let (date, micros) = (
        local.date(),
        if base == Base::Time {
            local.0
        } else {
            local.time_of_day()
        },
    );
    if let Some(field) = clock_field(&unit, micros).filter(|_| base != Base::Date) {
        return field.into_value();
    }
    let (year, offset) = (i64::from(date.year()), (local.0 - call.time(1)?.0) / SECOND);
    let field = match (&*unit, base) {
        ("epoch", Base::Date) => local.0 / SECOND,
        ("epoch", _) => return Numeric::scaled(call.time(1)?.0.into(), 6).into_value(),
        (_, Base::Time) => return Err(call.unknown_unit()),
        ("timezone", Base::Timestamptz) => offset,
        ("timezone_hour", Base::Timestamptz) => offset / 3600,
        ("timezone_minute", Base::Timestamptz) => offset / 60 % 60,
        ("day", _) => date.day().into(),
        ("dow", _) => date.weekday().num_days_from_sunday().into(),
        ("isodow", _) => date.weekday().number_from_monday().into(),
        ("doy", _) => date.ordinal().into(),
        ("week", _) => date.iso_week().week().into(),
        ("month", _) => date.month().into(),
        ("quarter", _) => date.quarter().into(),
        ("year", _) => year,
        ("isoyear", _) => date.iso_week().year().into(),
        ("decade", _) => year / 10,
        ("century", _) => (year + 99) / 100,
        ("millennium", _) => (year + 999) / 1000,
        _ => return Err(call.unknown_unit()),
    };
    Numeric::from(field).into_value()
}

fn extract_from_interval(call: &Call<'_>) -> Result<Value> {
    let (unit, interval) = (call.unit()?, call.interval(1)?);
    let (years, months) = (i64::from(interval.months / 12), i64::from(interval.months % 12));
    match &*unit {
        "day" => i64::from(interval.days).into(),
        "month" => months.into(),
        "year" => years.into(),
        // A year counts as 365.25 days here, and not as 12 months of 30.
        "epoch" => Numeric::scaled(
            interval.length() + i128::from(years) * i128::from(5 * DAY + 6 * HOUR),
            6,
        ),
        unit => clock_field(unit, interval.micros).ok_or_else(|| call.unknown_unit())?,
    }
    .into_value()
}

fn truncate(call: &Call<'_>, zone: &Zone) -> Result<Value> {
    let (unit, time) = (call.unit()?, call.time(1)?);
    let local = zone.to_local(time);
    let lengths = [
        ("microsecond", 1),
        ("millisecond", 1000),
        ("second", SECOND),
        ("minute", MINUTE),
        ("hour", HOUR),
    ];
    if let Some((_, length)) = lengths.iter().find(|(name, _)| *name == unit) {
        // The offset stays, even if the clocks have changed within the hour.
        return Local(time.0 - local.0.rem_euclid(*length)).into_value();
    }
    let date = local.date();
    let (year, month) = (i64::from(date.year()), i64::from(date.month()));
    let start = match &*unit {
        "day" => local.midnight(),
        "week" => Local(local.midnight().0 - i64::from(date.weekday().num_days_from_monday()) * DAY),
        "month" => Local::of_parts(year, month, 1)?,
        "quarter" => Local::of_parts(year, month - (month - 1) % 3, 1)?,
        "year" => Local::of_parts(year, 1, 1)?,
        "decade" => Local::of_parts(year - year % 10, 1, 1)?,
        "century" => Local::of_parts(year - (year - 1) % 100, 1, 1)?,
        _ => return Err(call.unknown_unit()),
    };
    zone.to_utc(start).into_value()
}

/// Subtracts field by field. A missing month is borrowed with the length of the earlier date's month.
fn age(later: Local, earlier: Local) -> Result<Interval> {
    if later < earlier {
        return age(earlier, later)?.negated();
    }
    let (to, from) = (later.date(), earlier.date());
    let micros = later.time_of_day() - earlier.time_of_day();
    let mut days = i128::from(to.day()) - i128::from(from.day()) - i128::from(micros < 0);
    let mut months =
        i128::from(to.year() - from.year()) * 12 + i128::from(to.month()) - i128::from(from.month());
    while days < 0 {
        (days, months) = (days + i128::from(from.num_days_in_month()), months - 1);
    }
    Interval::new(months, days, micros.rem_euclid(DAY).into())
}
