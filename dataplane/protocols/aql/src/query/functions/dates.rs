//! The functions of dates. A date is the milliseconds since 1970, or a text of ISO 8601.

use super::{functions, warn};
use crate::error::{INVALID_DATE, unsupported};
use crate::value::{float, number, text, truth};
use jiff::civil::DateTime;
use orion_graph::value::{Duration, Form, Moment, Zone};
use orion_graph::{Context, Result, Value};

const MILLI: i128 = 1_000_000;

/// The names of each unit, with its months or its milliseconds.
const UNITS: [(&str, i64, i64); 8] = [
    ("y year years", 12, 0),
    ("m month months", 1, 0),
    ("w week weeks", 0, 604_800_000),
    ("d day days", 0, 86_400_000),
    ("h hour hours", 0, 3_600_000),
    ("i minute minutes", 0, 60_000),
    ("s second seconds", 0, 1000),
    ("f millisecond milliseconds", 0, 1),
];

functions! { context;
    "DATE_NOW" (0..=0) { [] => context.now.as_millisecond() }
    "IS_DATESTRING" (1..=1) { [date] => date.as_str().is_some() && millis(date).is_some() }
    "DATE_TIMESTAMP" (1..=1) { [date] => read(context, date) }
    "DATE_ISO8601" (1..=1) { [date] => read(context, date).map(show).transpose()? }
    "DATE_YEAR" (1..=2) { all => field(context, all, |at| at.year().into())? }
    "DATE_QUARTER" (1..=2) { all => field(context, all, |at| ((at.month() + 2) / 3).into())? }
    "DATE_MONTH" (1..=2) { all => field(context, all, |at| at.month().into())? }
    "DATE_ISOWEEK" (1..=2) { all => field(context, all, |at| at.date().iso_week_date().week().into())? }
    "DATE_DAY" (1..=2) { all => field(context, all, |at| at.day().into())? }
    "DATE_DAYOFWEEK" (1..=2) { all => field(context, all, |at| at.weekday().to_sunday_zero_offset().into())? }
    "DATE_DAYOFYEAR" (1..=2) { all => field(context, all, |at| at.day_of_year().into())? }
    "DATE_DAYS_IN_MONTH" (1..=2) { all => field(context, all, |at| at.days_in_month().into())? }
    "DATE_LEAPYEAR" (1..=2) { all => field(context, all, |at| at.in_leap_year().into())?.map(|is_leap| is_leap == 1) }
    "DATE_HOUR" (1..=2) { all => field(context, all, |at| at.hour().into())? }
    "DATE_MINUTE" (1..=2) { all => field(context, all, |at| at.minute().into())? }
    "DATE_SECOND" (1..=1) { all => field(context, all, |at| at.second().into())? }
    "DATE_MILLISECOND" (1..=1) { all => field(context, all, |at| at.millisecond().into())? }
    "DATE_ADD" (3..=3) { [date, amount, name] => read(context, date).map(|date| shifted(date, float(amount), name)).transpose()? }
    "DATE_SUBTRACT" (3..=3) { [date, amount, name] => read(context, date).map(|date| shifted(date, -float(amount), name)).transpose()? }
    "DATE_DIFF" (3..=4) { [from, to, name, is_exact @ ..] => {
        let ((0, size), [] | [Value::Boolean(_)]) = (unit(name)?, is_exact) else { return unsupported("DATE_DIFF() in months or years, or with a time zone") };
        let count = read(context, from).zip(read(context, to)).map(|(from, to)| (to - from) as f64 / size as f64);
        count.map(|count| number(if is_exact.first().is_some_and(truth) { count } else { count.round() }))
    } }
    "DATE_TRUNC" (2..=2) { [date, name] => read(context, date).map(|date| truncated(date, name)).transpose()? }
}

/// The years are from 0 to 9999.
fn millis(date: &Value) -> Option<i64> {
    let millis = match date.as_str() {
        // ISO 8601 has forms without hyphens and with weeks, which ArangoDB does not read.
        Some(text)
            if text.len() == 4
                || (text.get(4..5) == Some("-") && text.len() != 8 && !text.contains(['W', '['])) =>
        {
            Moment::parse(Form::DateTime, &text.replacen(' ', "T", 1))
                .ok()?
                .epoch_nanos()
                .div_euclid(MILLI) as i64
        }
        Some(_) => return None,
        None => date.as_float()? as i64,
    };
    (-62_167_219_200_000..253_402_207_200_000)
        .contains(&millis)
        .then_some(millis)
}

fn read(context: &mut Context<'_>, date: &Value) -> Option<i64> {
    millis(date).or_else(|| {
        warn(context, INVALID_DATE, "invalid date value")
            .as_float()
            .and(None)
    })
}

fn moment(millis: i64, zone: &Zone) -> Result<Moment> {
    Moment::at(Form::DateTime, i128::from(millis) * MILLI, zone)
}

fn show(millis: i64) -> Result<String> {
    Ok(moment(millis, &Zone::UTC)?
        .local()
        .strftime("%Y-%m-%dT%H:%M:%S%.3fZ")
        .to_string())
}

/// The arguments are a date, and a time zone unless that is UTC.
fn field(context: &mut Context<'_>, args: &[Value], field: fn(DateTime) -> i64) -> Result<Option<i64>> {
    let zone = args
        .get(1)
        .map_or(Ok(Zone::UTC), |name| Zone::parse(&text(name)))?;
    read(context, &args[0])
        .map(|millis| Ok(field(moment(millis, &zone)?.local())))
        .transpose()
}

fn unit(name: &Value) -> Result<(i64, i64)> {
    let name = text(name);
    let found = UNITS
        .iter()
        .find(|(names, ..)| names.split(' ').any(|own| own.eq_ignore_ascii_case(&name)));
    found.map_or_else(
        || unsupported(&format!("the unit {name:.20} for dates")),
        |(_, months, millis)| Ok((*months, *millis)),
    )
}

fn shifted(date: i64, amount: f64, name: &Value) -> Result<String> {
    let ((months, size), start) = (unit(name)?, moment(date, &Zone::UTC)?);
    if months > 0 && (amount.fract() != 0.0 || start.local().day() > 28) {
        return unsupported("a fraction of a month, or months from a day after the 28th");
    }
    let span = Duration::new(
        (amount * months as f64) as i128,
        0,
        i128::from((amount * size as f64) as i64) * MILLI,
    )?;
    show((start.plus(&span)?.epoch_nanos() / MILLI) as i64)
}

fn truncated(date: i64, name: &Value) -> Result<String> {
    let at = moment(date, &Zone::UTC)?.local();
    let days = match unit(name)? {
        (0, 604_800_000) => return unsupported("DATE_TRUNC() to a week"),
        (0, size) => return show(date - date.rem_euclid(size)),
        (1, _) => i64::from(at.day()),
        _ => i64::from(at.day_of_year()),
    };
    show((date.div_euclid(86_400_000) + 1 - days) * 86_400_000)
}
