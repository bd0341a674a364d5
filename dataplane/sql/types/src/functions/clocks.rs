//! Makes times from their fields, and from a text with a pattern.

use super::{Call, Function, strict};
use crate::error::excerpt;
use crate::raw::IntoValue;
use crate::time::{DAY, HOUR, Local, MINUTE, MONTHS, SECOND};
use crate::{Base, Error, Result, Value, state};

pub(super) static FUNCTIONS: &[Function] = &[
    strict("make_time int4 int4 float8 -> time", |call| {
        let micros = (call.float(2)? * 1e6).round_ties_even() as i64;
        clock(call.integer(0)?, call.integer(1)?, micros)?.to_value(Base::Time)
    }),
    strict("_round_time timestamptz int4 -> timestamptz", |call| {
        call.time(0)?
            .rounded(call.integer(1)? as i32, Base::Timestamptz)
            .into_value()
    }),
    strict("_read_time text text -> timestamp", read),
];

/// The patterns of numbers, each with its field and its digits. A pattern comes before those that it starts with.
const NUMBERS: [(&str, usize, usize); 10] = [
    ("YYYY", 0, 4),
    ("MM", 1, 2),
    ("DD", 2, 2),
    ("HH24", 3, 2),
    ("HH12", 3, 2),
    ("HH", 3, 2),
    ("MI", 4, 2),
    ("SS", 5, 2),
    ("MS", 6, 3),
    ("US", 6, 6),
];

fn clock(hours: i64, minutes: i64, micros: i64) -> Result<Local> {
    let is_valid = (0..=24).contains(&hours) && (0..60).contains(&minutes) && (0..=MINUTE).contains(&micros);
    let time = is_valid
        .then(|| hours * HOUR + minutes * MINUTE + micros)
        .filter(|time| *time <= DAY);
    time.map(Local)
        .ok_or_else(|| Error::new(state::DATETIME_FIELD_OVERFLOW, "time field value out of range"))
}

fn take(text: &mut &str, word: &str) -> bool {
    let is_there = text
        .get(..word.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(word));
    *text = &text[if is_there { word.len() } else { 0 }..];
    is_there
}

/// Reads a text that follows its pattern exactly. PostgreSQL also guesses at others.
fn read(call: &Call<'_>) -> Result<Value> {
    let (whole, whole_pattern) = (call.text(0)?, call.text(1)?);
    let refused = || {
        Error::unsupported(format_args!(
            "reading \"{}\" by the pattern \"{}\"",
            excerpt(whole),
            excerpt(whole_pattern)
        ))
    };
    let (mut text, mut pattern) = (whole.trim_ascii(), whole_pattern.trim_ascii());
    let (mut fields, mut has_half_days, mut is_afternoon) = ([None; 7], false, false);
    let is_separator = |letter: char| letter.is_ascii_punctuation() || letter == ' ';
    while !text.is_empty() && !pattern.is_empty() {
        orion_heap::checkpoint(64);
        let is_longer = ["DDD", "SSSS"].iter().any(|name| take(&mut { pattern }, name));
        let (field, value) = if let Some((name, field, width)) = NUMBERS
            .iter()
            .find(|(name, ..)| !is_longer && take(&mut pattern, name))
        {
            let count = text.bytes().take_while(u8::is_ascii_digit).count();
            let is_delimited = pattern.is_empty() || pattern.starts_with(is_separator);
            let count = if is_delimited && count <= *width {
                Some(count)
            } else {
                (!is_delimited && count >= *width).then_some(*width)
            };
            let digits = text.split_at(count.ok_or_else(refused)?);
            let value: i64 = digits.0.parse().map_err(|_| refused())?;
            text = digits.1;
            has_half_days |= matches!(*name, "HH" | "HH12");
            (
                *field,
                if *field == 6 {
                    value * 10_i64.pow(6 - digits.0.len() as u32)
                } else {
                    value
                },
            )
        } else if let Some(name) = ["MONTH", "MON"].into_iter().find(|name| take(&mut pattern, name)) {
            let index = MONTHS
                .iter()
                .position(|month| take(&mut text, if name == "MON" { &month[..3] } else { month }));
            (1, index.ok_or_else(refused)? as i64 + 1)
        } else if take(&mut pattern, "AM") || take(&mut pattern, "PM") {
            is_afternoon = take(&mut text, "PM");
            has_half_days = (is_afternoon || take(&mut text, "AM"))
                .then_some(true)
                .ok_or_else(refused)?;
            continue;
        } else if (take(&mut pattern, "\"T\"") && take(&mut text, "T"))
            || (take(&mut pattern, "\"Z\"") && take(&mut text, "Z"))
        {
            continue;
        } else if pattern.starts_with(is_separator)
            && !pattern.starts_with(['"', '\\'])
            && text.starts_with(is_separator)
        {
            (pattern, text) = (&pattern[1..], &text[1..]);
            continue;
        } else {
            return Err(refused());
        };
        fields[field]
            .replace(value)
            .is_none()
            .then_some(())
            .ok_or_else(refused)?;
    }
    let [Some(year @ 1..), month, day, hours, minutes, seconds, micros] = fields else {
        return Err(refused());
    };
    let hours = match hours.unwrap_or(0) {
        hours @ 1..=12 if has_half_days => hours % 12 + 12 * i64::from(is_afternoon),
        hours @ 0..24 if !has_half_days && seconds < Some(60) => hours,
        _ => return Err(refused()),
    };
    let time = clock(
        hours,
        minutes.unwrap_or(0),
        seconds.unwrap_or(0) * SECOND + micros.unwrap_or(0),
    )?;
    Local(Local::of_parts(year, month.unwrap_or(1), day.unwrap_or(1))?.0 + time.0).into_value()
}
