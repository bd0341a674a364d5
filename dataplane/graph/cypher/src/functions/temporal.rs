//! The functions of dates, times and durations. The default time zone is UTC.

use super::{builtins, cases, otherwise};
use crate::Type as T;
use crate::parser::unsupported;
use jiff::civil::DateTime;
use orion_graph::Value::{self, Integer, Map, String};
use orion_graph::value::{Duration, Form, Moment, Properties, Zone};
use orion_graph::{Context, Kind, Result};

const NANOS: i128 = 1_000_000_000;
const SOURCE: T = T::STRING.or(T::MAP).or(T::TEMPORAL);

builtins! {
    "timestamp"() -> T::INTEGER => cases!(context: [] => context.now.as_millisecond());
    "date" | "date.statement"(; SOURCE) -> T::TEMPORAL => |context, args| moment(Form::Date, context, args);
    "time" | "time.statement"(; SOURCE) -> T::TEMPORAL => |context, args| moment(Form::Time, context, args);
    "localtime" | "localtime.statement"(; SOURCE) -> T::TEMPORAL => |context, args| moment(Form::LocalTime, context, args);
    "datetime" | "datetime.statement"(; SOURCE) -> T::TEMPORAL => |context, args| moment(Form::DateTime, context, args);
    "localdatetime" | "localdatetime.statement"(; SOURCE) -> T::TEMPORAL => |context, args| moment(Form::LocalDateTime, context, args);
    "date.transaction" | "time.transaction" | "localtime.transaction" | "datetime.transaction" | "localdatetime.transaction"(; T::ANY)
        -> T::TEMPORAL => |_, _| unsupported("the clock of a transaction");
    "datetime.fromepoch"(T::INTEGER, T::INTEGER) -> T::TEMPORAL => cases!(
        [Integer(seconds), Integer(nanos)] => Moment::at(Form::DateTime, i128::from(*seconds) * NANOS + i128::from(*nanos), &Zone::UTC)?
    );
    "datetime.fromepochmillis"(T::INTEGER) -> T::TEMPORAL => cases!(
        [Integer(millis)] => Moment::at(Form::DateTime, i128::from(*millis) * 1_000_000, &Zone::UTC)?
    );
    "date.truncate"(T::STRING, T::TEMPORAL; T::MAP) -> T::TEMPORAL => |_, args| truncate(Form::Date, args);
    "time.truncate"(T::STRING, T::TEMPORAL; T::MAP) -> T::TEMPORAL => |_, args| truncate(Form::Time, args);
    "localtime.truncate"(T::STRING, T::TEMPORAL; T::MAP) -> T::TEMPORAL => |_, args| truncate(Form::LocalTime, args);
    "datetime.truncate"(T::STRING, T::TEMPORAL; T::MAP) -> T::TEMPORAL => |_, args| truncate(Form::DateTime, args);
    "localdatetime.truncate"(T::STRING, T::TEMPORAL; T::MAP) -> T::TEMPORAL => |_, args| truncate(Form::LocalDateTime, args);
    "duration"(T::STRING.or(T::MAP)) -> T::TEMPORAL => cases!([String(text)] => Duration::parse(text)?, [Map(map)] => duration(map)?);
    "duration.between"(T::TEMPORAL, T::TEMPORAL) -> T::TEMPORAL => |_, args| between(args, &[MONTH, DAY, NANO]);
    "duration.inmonths"(T::TEMPORAL, T::TEMPORAL) -> T::TEMPORAL => |_, args| between(args, &[MONTH]);
    "duration.indays"(T::TEMPORAL, T::TEMPORAL) -> T::TEMPORAL => |_, args| between(args, &[DAY]);
    "duration.inseconds"(T::TEMPORAL, T::TEMPORAL) -> T::TEMPORAL => |_, args| between(args, &[NANO]);
}

const MONTH: Duration = Duration {
    months: 1,
    days: 0,
    nanos: 0,
};
const DAY: Duration = Duration {
    months: 0,
    days: 1,
    nanos: 0,
};
const NANO: Duration = Duration {
    months: 0,
    days: 0,
    nanos: 1,
};

fn moment(form: Form, context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    Ok(Value::from(match args {
        [] => Moment::at(form, context.now.as_nanosecond(), &Zone::UTC)?,
        [String(text)] => Moment::parse(form, text)?,
        [Map(map)] => from_fields(form, context.now.as_nanosecond(), map)?,
        [Value::Moment(other)] => convert(form, other, other.local())?,
        _ => return otherwise(args),
    }))
}

/// The moment of a form that shows `local`, in the zone of `source`.
fn convert(form: Form, source: &Moment, local: DateTime) -> Result<Moment> {
    if (form.has_date() && !source.form().has_date()) || (!form.has_date() && source.form() == Form::Date) {
        return Kind::Argument.fail(format!(
            "a {} cannot be made from a {}",
            form.name(),
            source.form().name()
        ));
    }
    Moment::new(form, local, source.zone(), Some(source.offset()))
}

fn from_fields(form: Form, now: i128, map: &Properties) -> Result<Moment> {
    let mut fields = Properties::from_iter(
        map.iter()
            .map(|(key, value)| (key.to_lowercase().into(), value.clone())),
    );
    let zone = fields
        .remove("timezone")
        .map(|zone| {
            zone.as_str()
                .map_or_else(|| zone.mismatch("a string"), Zone::parse)
        })
        .transpose()?;
    if let (Some(zone), true) = (&zone, fields.is_empty()) {
        return Moment::at(form, now, zone);
    }
    if zone
        .as_ref()
        .is_some_and(|zone| form != Form::DateTime && (form != Form::Time || zone.name.is_some()))
    {
        return unsupported(&format!("this time zone for a {}", form.name()));
    }
    let zone = zone.unwrap_or(Zone::UTC);
    let mut take = |key: &str| match fields.remove(key) {
        Some(Integer(number)) => Ok(Some(number)),
        other => other.map(|other| other.mismatch("an integer")).transpose(),
    };
    for (key, unit) in [("epochseconds", NANOS), ("epochmillis", 1_000_000)] {
        if let Some(count) = take(key)? {
            let is_alone = form == Form::DateTime && fields.is_empty();
            return if is_alone {
                Moment::at(form, i128::from(count) * unit, &zone)
            } else {
                unsupported(&format!("other fields beside {key}"))
            };
        }
    }
    let (mut parts, mut given) = ([1970, 1, 1, 0, 0, 0], Vec::new());
    let own = if form.has_date() { 0 } else { 3 }..if form == Form::Date { 3 } else { 6 };
    for index in own {
        let part = take(["year", "month", "day", "hour", "minute", "second"][index])?;
        parts[index] = part.unwrap_or(parts[index]);
        given.push(part.is_some());
    }
    let fractions = [take("millisecond")?, take("microsecond")?, take("nanosecond")?];
    if let Some(key) = fields.keys().next() {
        return unsupported(&format!("the field {key} for a {}", form.name()));
    }
    given.push(fractions.iter().any(Option::is_some));
    let is_in_order = given[0]
        && given.is_sorted_by(|larger, smaller| larger >= smaller)
        && (form != Form::Date || !given[3]);
    let nanos = fractions
        .into_iter()
        .zip([1_000_000, 1000, 1])
        .map(|(count, unit)| i128::from(count.unwrap_or(0)) * unit)
        .sum::<i128>();
    let small = |index: usize| i8::try_from(parts[index]).unwrap_or(-1);
    let (year, nanos) = (
        i16::try_from(parts[0]).unwrap_or(i16::MAX),
        i32::try_from(nanos).unwrap_or(-1),
    );
    match DateTime::new(year, small(1), small(2), small(3), small(4), small(5), nanos) {
        Ok(local) if is_in_order => Moment::new(form, local, &zone, None),
        Ok(_) => Kind::Argument.fail("a field of a date or a time needs all larger ones"),
        Err(error) => Kind::Argument.fail(error.to_string()),
    }
}

fn truncate(form: Form, args: &[Value]) -> Result<Value> {
    let (unit, source) = match args {
        [String(unit), Value::Moment(source)] => (unit.to_lowercase(), source),
        [String(unit), Value::Moment(source), Map(map)] if map.is_empty() => (unit.to_lowercase(), source),
        [_, _, Map(_)] => return unsupported("truncate() with further fields"),
        _ => return Kind::Type.fail("truncate() takes a unit and a date or a time, and neither may be null"),
    };
    let (at, midnight) = (source.local(), source.local().start_of_day());
    let nanos = ["microsecond", "millisecond", "second", "minute", "hour"]
        .iter()
        .zip([1000, 1_000_000, NANOS, 60 * NANOS, 3600 * NANOS]);
    let local = match (unit.as_str(), nanos.into_iter().find(|(name, _)| **name == unit)) {
        ("day", _) => Ok(midnight),
        ("week", _) if form.has_date() => {
            midnight.checked_sub(jiff::Span::new().days(at.weekday().to_monday_zero_offset()))
        }
        ("month", _) if form.has_date() => Ok(midnight.first_of_month()),
        ("quarter", _) if form.has_date() => midnight
            .first_of_month()
            .with()
            .month((at.month() - 1) / 3 * 3 + 1)
            .build(),
        ("year", _) if form.has_date() => Ok(midnight.first_of_year()),
        (_, Some((_, unit))) if form != Form::Date && source.form() != Form::Date => midnight.checked_add(
            jiff::SignedDuration::from_nanos((at.duration_since(midnight).as_nanos() / unit * unit) as i64),
        ),
        _ => return unsupported(&format!("the unit {unit} for this truncate()")),
    };
    convert(
        form,
        source,
        local.map_err(|error| Kind::Argument.error(error.to_string()))?,
    )
    .map(Value::from)
}

fn duration(map: &Properties) -> Result<Duration> {
    let nanos = |count: i128| Duration { nanos: count, ..NANO };
    let (mut whole, mut fractions) = (Duration::default(), [0.0; 4]);
    for (key, value) in map {
        let unit = match key.to_lowercase().as_str() {
            "years" => Duration { months: 12, ..MONTH },
            "quarters" => Duration { months: 3, ..MONTH },
            "months" => MONTH,
            "weeks" => Duration { days: 7, ..DAY },
            "days" => DAY,
            "hours" => nanos(3600 * NANOS),
            "minutes" => nanos(60 * NANOS),
            "seconds" => nanos(NANOS),
            "milliseconds" => nanos(1_000_000),
            "microseconds" => nanos(1000),
            "nanoseconds" => NANO,
            _ => return Kind::Argument.fail(format!("a duration has no field {key}")),
        };
        match *value {
            Integer(count) => whole = whole.plus(&unit, count)?,
            Value::Float(count) => {
                let parts = [unit.months, unit.days, unit.seconds().0, unit.seconds().1];
                fractions
                    .iter_mut()
                    .zip(parts)
                    .for_each(|(sum, part)| *sum += count * part as f64);
            }
            _ => return value.mismatch("a number"),
        }
    }
    whole.plus(
        &Duration::approximate(fractions[0], fractions[1], fractions[2], fractions[3])?,
        1,
    )
}

/// Takes as many of each unit as fit between two moments.
fn between(args: &[Value], units: &[Duration]) -> Result<Value> {
    let [Value::Moment(from), Value::Moment(to)] = args else {
        return otherwise(args);
    };
    if from.form() != to.form() {
        return unsupported("a duration between two different types of dates and times");
    }
    let (mut total, end) = (
        Duration::default(),
        Moment::at(to.form(), to.epoch_nanos(), from.zone())?.local(),
    );
    for unit in units
        .iter()
        .filter(|unit| from.form().has_date() || **unit == NANO)
    {
        let reached = from.plus(&total)?;
        let start = reached.local();
        // The difference of the larger parts is one too much if the smaller parts have not come round yet.
        let whole = |difference: i64, rest: std::cmp::Ordering| {
            difference
                + if difference.signum() == -(rest as i64) {
                    rest as i64
                } else {
                    0
                }
        };
        if *unit == MONTH {
            let months = |at: DateTime| i64::from(at.year()) * 12 + i64::from(at.month());
            total.months = whole(
                months(end) - months(start),
                (end.day(), end.time()).cmp(&(start.day(), start.time())),
            );
        } else if *unit == DAY {
            total.days = end.duration_since(start).as_hours() / 24;
        } else {
            total.nanos = to.epoch_nanos() - reached.epoch_nanos();
        }
    }
    Ok(total.into())
}

pub(super) fn field(moment: &Moment, key: &str) -> Result<Value> {
    let (at, form) = (moment.local(), moment.form());
    let (has_date, has_time, has_zone) = (form.has_date(), form != Form::Date, form.has_zone());
    let quarter = (at.month() - 1) / 3;
    Ok(Integer(match key.to_lowercase().as_str() {
        "year" if has_date => at.year().into(),
        "quarter" if has_date => (quarter + 1).into(),
        "month" if has_date => at.month().into(),
        "week" if has_date => at.date().iso_week_date().week().into(),
        "weekyear" if has_date => at.date().iso_week_date().year().into(),
        "day" if has_date => at.day().into(),
        "ordinalday" if has_date => at.day_of_year().into(),
        "dayofweek" | "weekday" if has_date => at.weekday().to_monday_one_offset().into(),
        "dayofquarter" | "quarterday" if has_date => {
            (at.day_of_year() + 1 - jiff::civil::date(at.year(), quarter * 3 + 1, 1).day_of_year()).into()
        }
        "hour" if has_time => at.hour().into(),
        "minute" if has_time => at.minute().into(),
        "second" if has_time => at.second().into(),
        "millisecond" if has_time => at.millisecond().into(),
        "microsecond" if has_time => (at.subsec_nanosecond() / 1000).into(),
        "nanosecond" if has_time => at.subsec_nanosecond().into(),
        "timezone" if has_zone => {
            return Ok(moment
                .zone()
                .name
                .clone()
                .map_or_else(|| moment.offset_text().into(), String));
        }
        "offset" if has_zone => return Ok(moment.offset_text().into()),
        "offsetminutes" if has_zone => (moment.offset() / 60).into(),
        "offsetseconds" if has_zone => moment.offset().into(),
        "epochseconds" if form == Form::DateTime => moment.epoch_nanos().div_euclid(NANOS) as i64,
        "epochmillis" if form == Form::DateTime => moment.epoch_nanos().div_euclid(1_000_000) as i64,
        _ => return Kind::Type.fail(format!("a {} has no field {key}", form.name())),
    }))
}

pub(super) fn duration_field(duration: &Duration, key: &str) -> Result<Value> {
    let (Duration { months, days, .. }, (seconds, nanos)) = (*duration, duration.seconds());
    let total =
        |unit: i128| i64::try_from(duration.nanos.div_euclid(unit)).map_err(|_| super::operators::overflow());
    Ok(Integer(match key.to_lowercase().as_str() {
        "years" => months / 12,
        "quarters" => months / 3,
        "months" => months,
        "weeks" => days / 7,
        "days" => days,
        "hours" => seconds / 3600,
        "minutes" => seconds / 60,
        "seconds" => seconds,
        "milliseconds" => total(1_000_000)?,
        "microseconds" => total(1000)?,
        "nanoseconds" => total(1)?,
        "quartersofyear" => months / 3 % 4,
        "monthsofquarter" => months % 3,
        "monthsofyear" => months % 12,
        "daysofweek" => days % 7,
        "minutesofhour" => seconds / 60 % 60,
        "secondsofminute" => seconds % 60,
        "millisecondsofsecond" => nanos / 1_000_000,
        "microsecondsofsecond" => nanos / 1000,
        "nanosecondsofsecond" => nanos,
        _ => return Kind::Type.fail(format!("a duration has no field {key}")),
    }))
}
