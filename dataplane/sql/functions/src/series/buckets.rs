//! `time_bucket` and `time_buckets`. Buckets follow the clocks of their zone, as in TimescaleDB.

use super::{SECOND, TimeArguments};
use crate::{Call, Error, Result, Rows, TableFunction};
use chrono::{Datelike, Months};
use orion_extension::whole;
use orion_sql_types::{Base, Interval, Local, Zone};
use rusqlite::types::{Value, ValueRef};

const DAY: i64 = 86_400 * SECOND;

/// 2000-01-01, from which months count. Other widths count from the Monday two days later.
const ORIGIN: i64 = 10_957 * DAY;

pub(crate) static BUCKETS: TableFunction = TableFunction {
    name: "time_buckets",
    columns: &["bucket"],
    parameters: &[
        "bucket_width",
        "range_start",
        "range_end",
        "time_zone",
        "bucket_origin",
    ],
    required: 3,
    call: buckets,
};

/// `time_bucket(width, time [, zone [, origin]])`
pub(super) fn bucket(call: &Call<'_>) -> Result<Value> {
    let grid = Grid::of(call, 2)?;
    let time = grid.read(call, 1)?;
    grid.value(
        grid.floor(time).ok_or_else(out_of_range)?,
        call.raw(1).data_type() == rusqlite::types::Type::Text,
    )
}

/// The buckets that hold a time from the start up to, but without, the end.
fn buckets(call: &Call<'_>) -> Result<Rows> {
    let grid = Grid::of(call, 3)?;
    let (start, end) = (grid.read(call, 1)?, grid.read(call, 2)?);
    let is_text = matches!(call.raw(1), ValueRef::Text(_));
    let first = grid.floor(start).ok_or_else(out_of_range)?;
    grid.value(first, is_text)?;
    let mut next = (start < end).then_some(first);
    Ok(Box::new(std::iter::from_fn(move || {
        let bucket = next.filter(|bucket| *bucket < end)?;
        next = grid.after(bucket);
        Some(vec![grid.value(bucket, is_text).ok()?])
    })))
}

fn out_of_range() -> Error {
    Error::refused("the bucket is out of range")
}

/// The starts of all buckets. They are microseconds since 1970, or plain integers.
struct Grid {
    width: Width,
    /// `None` for plain integers.
    zone: Option<Zone>,
    /// A start, by the clocks of the zone.
    origin: i64,
}

#[derive(Clone, Copy)]
enum Width {
    Months(i64),
    Fixed(i64),
}

impl Grid {
    /// Reads the width from the first argument, and the zone and the origin from those at `options`.
    fn of(call: &Call<'_>, options: usize) -> Result<Grid> {
        let ValueRef::Text(text) = call.raw(0) else {
            return match (call.integer(0)?, call.raw(options)) {
                (width @ 1.., ValueRef::Null) => Ok(Grid {
                    width: Width::Fixed(width),
                    zone: None,
                    origin: 0,
                }),
                (1.., _) => Err(Error::refused("a time zone needs a width such as '1 day'")),
                _ => Err(call.mismatch(0, "positive")),
            };
        };
        let interval = str::from_utf8(text).ok().and_then(|it| Interval::parse(it).ok());
        let fixed = interval.and_then(|it| i64::from(it.days).checked_mul(DAY)?.checked_add(it.micros));
        let (width, origin) =
            match interval.map(|it| it.months).zip(fixed) {
                Some((months @ 1.., 0)) => (Width::Months(months.into()), ORIGIN),
                Some((0, micros @ 1..)) => (Width::Fixed(micros), ORIGIN + 2 * DAY),
                _ => return Err(call.mismatch(
                    0,
                    "a positive width such as '15 minutes' or '3 months', without a mix of months and days",
                )),
            };
        let zone = call.optional(options, Call::text)?.map(|name| {
            match name.contains(['+', '-']) && !name.contains('/') {
                // ISO 8601 and POSIX give the sign opposite meanings.
                true => None,
                false => Zone::of_text(&name).ok(),
            }
        });
        let zone = zone.unwrap_or(Some(Zone::default()));
        let zone = zone.ok_or_else(|| call.mismatch(options, "a time zone such as 'Europe/Berlin'"))?;
        let origin = match call.raw(options + 1) {
            ValueRef::Null => origin,
            _ => zone.to_local(call.timestamp(options + 1, &zone)?).0,
        };
        Ok(Grid {
            width,
            zone: Some(zone),
            origin,
        })
    }

    fn read(&self, call: &Call<'_>, place: usize) -> Result<i64> {
        match (&self.zone, call.raw(place)) {
            (None, ValueRef::Integer(number)) => Ok(number),
            (None, ValueRef::Real(number)) => whole(number.floor()).ok_or_else(out_of_range),
            (None, _) => Err(call.mismatch(place, "a number, as the width is")),
            (Some(_), _) => match Local::new(call.time(place)?.try_into().ok()) {
                Ok(time) => Ok(time.0),
                Err(_) => Err(call.mismatch(place, "seconds since 1970 (divide milliseconds by 1000.0)")),
            },
        }
    }

    /// A bucket in the form that its time had.
    fn value(&self, bucket: i64, is_text: bool) -> Result<Value> {
        match (&self.zone, is_text) {
            (None, _) => Ok(bucket.into()),
            (_, false) if bucket % SECOND == 0 => Ok((bucket / SECOND).into()),
            (_, false) => Ok((bucket as f64 / SECOND as f64).into()),
            (_, true) => match Local(bucket).to_value(Base::Timestamp) {
                Ok(orion_sql_types::Value::Text(text)) => Ok(text.into()),
                _ => Err(out_of_range()),
            },
        }
    }

    /// The start of the bucket with this number, by the clocks of the zone.
    fn start(&self, number: i64) -> Option<i64> {
        match self.width {
            Width::Fixed(width) => number.checked_mul(width)?.checked_add(self.origin),
            Width::Months(width) => {
                let (origin, months) = (Local(self.origin), number.checked_mul(width)?);
                let distance = Months::new(months.unsigned_abs().try_into().ok()?);
                let date = match months < 0 {
                    true => origin.date().checked_sub_months(distance),
                    false => origin.date().checked_add_months(distance),
                };
                Some(Local::of_date(date?).0 + origin.time_of_day())
            }
        }
    }

    /// The number of the bucket that holds a time of the zone's clocks.
    fn number(&self, local: i64) -> Option<i64> {
        let month =
            |time: i64| i64::from(Local(time).date().year() * 12) + i64::from(Local(time).date().month0());
        let number = match self.width {
            Width::Fixed(width) => local.checked_sub(self.origin)?.div_euclid(width),
            Width::Months(width) => (month(local) - month(self.origin)).div_euclid(width),
        };
        Some(number - i64::from(self.start(number)? > local))
    }

    fn offset(&self, time: i64) -> i64 {
        self.zone
            .as_ref()
            .map_or(0, |zone| i64::from(zone.offset_at(Local(time))) * SECOND)
    }

    /// The start of the bucket that holds `time`.
    ///
    /// A bucket starts whenever the clocks show its start, so an hour that they repeat has buckets of its own. If
    /// they skip a start, the bucket starts at that change.
    fn floor(&self, time: i64) -> Option<i64> {
        let start = self.start(self.number(time.checked_add(self.offset(time))?)?)?;
        if self.zone.as_ref().is_none_or(Zone::is_utc) {
            return Some(start);
        }
        Local::new(Some(start)).ok()?;
        let [earlier, later] = [start - DAY, start + DAY].map(|near| start - self.offset(near));
        let shows_start = |it: &i64| *it <= time && it + self.offset(*it) == start;
        // A day whose midnight is repeated is still one bucket.
        let is_short = matches!(self.width, Width::Fixed(..DAY));
        let mut candidates = if is_short {
            [later, earlier]
        } else {
            [earlier, later]
        }
        .into_iter();
        candidates
            .find(shows_start)
            .or_else(|| first(later, earlier, |it| Some(it + self.offset(it) >= start)))
    }

    /// The start of the next bucket.
    fn after(&self, bucket: i64) -> Option<i64> {
        let local = bucket.checked_add(self.offset(bucket))?;
        let expected = bucket.checked_add(self.start(self.number(local)? + 1)? - local)?;
        if self.offset(expected) == self.offset(bucket) && self.floor(expected) == Some(expected) {
            return Some(expected);
        }
        first(bucket, expected.checked_add(2 * DAY)?, |it| {
            Some(self.floor(it)? > bucket)
        })
    }
}

/// The first time after `low`, and up to `high`, from which on a condition holds.
fn first(mut low: i64, mut high: i64, holds: impl Fn(i64) -> Option<bool>) -> Option<i64> {
    while high - low > 1 {
        let middle = low.midpoint(high);
        *(if holds(middle)? { &mut high } else { &mut low }) = middle;
    }
    Some(high)
}
