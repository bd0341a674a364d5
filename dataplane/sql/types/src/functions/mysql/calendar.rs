//! MySQL's functions of weeks, of day numbers and of durations, and STR_TO_DATE.

use super::times::{DAYS, MONTHS, added};
use crate::functions::{Call, Function, strict};
use crate::mysql::convert::{not_a_time, time_of_day};
use crate::mysql::temporal::{self, HOURS_MAX, Spelled, full_year};
use crate::mysql::{Class, format};
use crate::numeric::Numeric;
use crate::raw::IntoValue;
use crate::time::{DAY, HOUR, Local, MINUTE, SECOND};
use crate::{Base, Error, Result, Value, state};
use chrono::Datelike;

/// TO_DAYS of 1970-01-01.
const UNIX_DAY: i64 = 719_528;

/// The parts of a compound unit, each with how many of it make the one before.
const PARTS: [(&str, i64); 7] = [
    ("year", 1),
    ("month", 12),
    ("day", 1),
    ("hour", 24),
    ("minute", 60),
    ("second", 60),
    ("microsecond", SECOND),
];

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my_week date int8 -> int8", |call| {
        week(call.time(0)?, call.integer(1)?).1.into_value()
    }),
    strict("_my_yearweek date int8 -> int8", |call| {
        let (year, week) = week(call.time(0)?, call.integer(1)? | 2);
        (year * 100 + week).into_value()
    }),
    strict("_my_to_days date -> int8", |call| {
        (call.time(0)?.0.div_euclid(DAY) + UNIX_DAY).into_value()
    }),
    strict("_my_from_days int8 -> date", |call| {
        Local::new(call.integer(0)?.saturating_sub(UNIX_DAY).checked_mul(DAY))?.to_value(Base::Date)
    }),
    strict("_my_makedate int8 int8 -> date", |call| {
        match (call.integer(0)?, call.integer(1)?) {
            (year @ 0..=9999, day @ 1..4_000_000) => {
                let first = Local::of_parts(if year < 100 { full_year(year) } else { year }, 1, 1)?;
                Local::new(Some(first.0 + (day - 1) * DAY))
                    .ok()
                    .map(|date| date.to_value(Base::Date))
                    .into_value()
            }
            _ => Ok(Value::Null),
        }
    }),
    strict("_my_time_to_sec any -> int8", |call| {
        let length = match operand(call, 0)? {
            Operand::Duration(length) => length,
            Operand::Date(date) => date.time.time_of_day(),
        };
        (length / SECOND).into_value()
    }),
    strict("_my_sec_to_time numeric -> time", |call| {
        time_of_day(
            call.numeric(0)?
                .times(&Numeric::from(SECOND))
                .to_integer()
                .unwrap_or(DAY),
        )?
        .to_value(Base::Time)
    }),
    strict("_my_maketime int8 int8 numeric -> time", |call| {
        let micros = call.numeric(2)?.times(&Numeric::from(SECOND)).to_integer();
        match (call.integer(0)?.clamp(-1, 24), call.integer(1)?, micros) {
            (hours, minutes @ 0..60, Some(micros @ 0..MINUTE)) => {
                time_of_day(hours * HOUR + minutes * MINUTE + micros)?.to_value(Base::Time)
            }
            _ => Ok(Value::Null),
        }
    }),
    strict("_my_timediff any any -> time", |call| {
        time_of_day(difference(call)?)?.to_value(Base::Time)
    }),
    // TIME_TO_SEC of TIMEDIFF, which needs no time of day between them.
    strict("_my__seconds_apart any any -> int8", |call| {
        match difference(call)? / SECOND {
            seconds if seconds.abs() < (HOURS_MAX + 1) * 3600 => seconds.into_value(),
            _ => Err(Error::unsupported("a TIMEDIFF of more than 838 hours")),
        }
    }),
    // NULL for a text that has no digit and no sign, and so is neither a date nor a time.
    strict("_my__if_time text -> text", |call| {
        Some(call.text(0)?)
            .filter(|text| text.contains(|letter: char| letter.is_ascii_digit() || letter == '-'))
            .into_value()
    }),
    // The last argument is the sign.
    strict("_my__add_time any any int8 -> any", |call| {
        let Operand::Duration(length) = operand(call, 1)? else {
            return Err(Error::unsupported("a date as the time to add"));
        };
        let length = length * call.integer(2)?.signum();
        match operand(call, 0)? {
            Operand::Duration(start) => shown(call, time_of_day(start + length)?, Class::Time),
            Operand::Date(start) if start.has_clock || call.types[0].class() == Class::Date => {
                shown(call, Local::new(Some(start.time.0 + length))?, Class::Datetime)
            }
            Operand::Date(_) => Err(Error::unsupported("the addition of a time to a date in a string")),
        }
    }),
    // Adds a count of a unit to a string, which stays a date if it can.
    strict("_my__add_text text int8 text -> text", |call| {
        let (text, unit) = (call.text(0)?, call.text(2)?);
        let start = temporal::datetime(text.trim_ascii(), call.strictness)
            .ok_or_else(|| not_a_time(text, Class::Date))?;
        let is_date = !start.has_clock && ["year", "quarter", "month", "week", "day"].contains(&unit);
        shown(
            call,
            added(start.time, call.integer(1)?, unit)?,
            if is_date { Class::Date } else { Class::Datetime },
        )
    }),
    // The count of the last part of a unit such as `day_minute`.
    strict("_my__interval text text -> int8", interval),
    strict("_my__str_to_date text text -> any", str_to_date),
];

/// The year and the number of a date's week. The bits of `mode` are those of WEEK().
pub(super) fn week(date: Local, mode: i64) -> (i64, i64) {
    let starts_on_monday = mode & 1 != 0;
    let has_no_zero = mode & 2 != 0;
    let needs_four_days = starts_on_monday != (mode & 4 != 0);
    let first_day = |year: i64| {
        let past = year - 1;
        let new_year = past * 365 + past.div_euclid(4) - past.div_euclid(100) + past.div_euclid(400) + 1;
        // The first day of the year 1 was a Monday.
        match (new_year - i64::from(starts_on_monday)).rem_euclid(7) {
            missed if missed == 0 || (needs_four_days && missed < 4) => new_year - missed,
            missed => new_year + 7 - missed,
        }
    };
    let day = i64::from(date.date().num_days_from_ce());
    let year = match i64::from(date.date().year()) {
        year if has_no_zero => {
            year - i64::from(day < first_day(year)) + i64::from(day >= first_day(year + 1))
        }
        year => year,
    };
    (year, (day - first_day(year)).div_euclid(7) + 1)
}

enum Operand {
    Duration(i64),
    Date(Spelled),
}

fn operand(call: &Call<'_>, index: usize) -> Result<Operand> {
    let text = format::string(call.arguments[index], call.types[index])?;
    let date = temporal::datetime(text.trim_ascii(), call.strictness);
    let date = date.filter(|date| date.has_clock || call.types[index].class() == Class::Date);
    let duration = || temporal::duration(text.trim_ascii()).map(Operand::Duration);
    date.map(Operand::Date)
        .or_else(duration)
        .ok_or_else(|| not_a_time(&text, Class::Time))
}

fn difference(call: &Call<'_>) -> Result<i64> {
    match (operand(call, 0)?, operand(call, 1)?) {
        (Operand::Duration(left), Operand::Duration(right)) => Ok(left - right),
        (Operand::Date(left), Operand::Date(right)) if left.has_clock && right.has_clock => {
            Ok(left.time.0 - right.time.0)
        }
        _ => Err(Error::unsupported(
            "TIMEDIFF of other values than two times or two datetimes",
        )),
    }
}

/// A time as the result of a call. As a string, it has a fraction only if it needs one.
fn shown(call: &Call<'_>, time: Local, class: Class) -> Result<Value> {
    let places = if time.0 % SECOND == 0 { 0 } else { 6 };
    match call.result.class() {
        Class::Text => format::time(time, class.ty().with_places(Some(places))).into_value(),
        _ => time.to_value(call.result.base),
    }
}

fn interval(call: &Call<'_>) -> Result<Value> {
    let (text, unit) = (call.text(0)?.trim_ascii(), call.text(1)?);
    let position = |name: &str| PARTS.iter().position(|(own, _)| *own == name);
    let count = || {
        let (first, last) = unit.split_once('_')?;
        let parts = PARTS.get(position(first)?..=position(last)?)?;
        let numbers = text
            .split(|letter: char| !letter.is_ascii_digit())
            .filter(|digits| !digits.is_empty());
        let numbers = Vec::from_iter(numbers.take(PARTS.len()));
        // The parts at the start may be left out.
        let parts = &parts[parts.len().checked_sub(numbers.len())?..];
        parts
            .iter()
            .zip(numbers)
            .try_fold(0_i64, |count, ((name, factor), digits)| {
                let width = if *name == "microsecond" { 6 } else { 0 };
                count
                    .checked_mul(*factor)?
                    .checked_add(format!("{digits:0<width$}").parse().ok()?)
            })
    };
    let count =
        count().ok_or_else(|| Error::unsupported(format_args!("this value of an interval of {unit}")))?;
    (if text.starts_with('-') { -count } else { count }).into_value()
}

/// The parts that STR_TO_DATE has read so far.
#[derive(Default)]
struct Reading<'t> {
    rest: &'t str,
    year: i64,
    month: i64,
    day: i64,
    hour: i64,
    micros: i64,
    /// Whether the hour is one of twelve.
    is_half_day: bool,
    is_afternoon: bool,
}

impl<'t> Reading<'t> {
    fn take(&mut self, length_max: usize, test: fn(&u8) -> bool) -> &'t str {
        let taken;
        (taken, self.rest) = self
            .rest
            .split_at(self.rest.bytes().take(length_max).take_while(test).count());
        taken
    }

    fn number(&mut self, length_max: usize, max: i64) -> Option<i64> {
        self.take(length_max, u8::is_ascii_digit)
            .parse()
            .ok()
            .filter(|number| *number <= max)
    }

    /// The number of a name, from 1. The start of only one name is enough.
    fn name(&mut self, names: &str, letters_max: usize) -> Option<i64> {
        let word = self.take(usize::MAX, u8::is_ascii_alphabetic);
        let fits = |(_, name): &(i64, &str)| {
            name.get(..word.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let mut found = (1..).zip(names.split(' ')).filter(fits);
        let (number, _) = found.next()?;
        (found.next().is_none() && word.len() <= letters_max).then_some(number)
    }

    fn field(&mut self, letter: char) -> Option<()> {
        match letter {
            'Y' | 'y' => {
                let digits = self.take(if letter == 'Y' { 4 } else { 2 }, u8::is_ascii_digit);
                self.year = digits
                    .parse()
                    .ok()
                    .map(|year| if digits.len() <= 2 { full_year(year) } else { year })?;
            }
            'm' | 'c' => self.month = self.number(2, 12)?,
            'M' => self.month = self.name(MONTHS, usize::MAX)?,
            'b' => self.month = self.name(MONTHS, 3)?,
            'd' | 'e' => self.day = self.number(2, 31)?,
            'D' => self.day = self.number(2, 31).inspect(|_| _ = self.take(2, u8::is_ascii))?,
            'W' => _ = self.name(DAYS, usize::MAX)?,
            'a' => _ = self.name(DAYS, 3)?,
            'H' | 'k' => self.hour = self.number(2, 23)?,
            'h' | 'I' | 'l' => {
                (self.hour, self.is_half_day) = (self.number(2, 12).filter(|hour| *hour > 0)? % 12, true)
            }
            'i' => self.micros += self.number(2, 59)? * MINUTE,
            's' | 'S' => self.micros += self.number(2, 59)? * SECOND,
            'f' => {
                self.micros += format!("{:0<6}", self.take(6, u8::is_ascii_digit))
                    .parse::<i64>()
                    .ok()?
            }
            _ => self.is_afternoon = self.name("AM PM", 2).filter(|_| self.is_half_day)? == 2,
        }
        Some(())
    }

    /// Reads as much of the format as the text has.
    fn read(&mut self, format: &str) -> Option<()> {
        let mut letters = format.chars().filter(|letter| !letter.is_ascii_whitespace());
        while let Some(letter) = letters.next() {
            self.rest = self.rest.trim_ascii_start();
            match letter {
                _ if self.rest.is_empty() => break,
                '%' => self.field(letters.next()?)?,
                _ => self.rest = self.rest.strip_prefix(letter)?,
            }
        }
        Some(())
    }
}

fn str_to_date(call: &Call<'_>) -> Result<Value> {
    let format = call
        .text(1)?
        .replace("%T", "%H:%i:%s")
        .replace("%r", "%I:%i:%s %p");
    let fields = Vec::from_iter(format.split('%').skip(1).map(|rest| rest.chars().next()).take(32));
    let is_known = |(index, field): (usize, &Option<char>)| {
        field.is_some_and(|letter| "YymcMbdeDWaHkhIlisSfp".contains(letter))
            && !fields[..index].contains(field)
    };
    if !fields.iter().enumerate().all(is_known) {
        return Err(Error::unsupported("this format of STR_TO_DATE"));
    }
    let mut reading = Reading {
        rest: call.text(0)?,
        ..Reading::default()
    };
    let is_read = reading.read(&format).is_some();
    let Reading { year, month, day, .. } = reading;
    let date = match call.result.class() {
        _ if !is_read => None,
        Class::Time => Some(Local(0)),
        _ if year == 0 || month == 0 || day == 0 => {
            return Err(Error::unsupported("a date with a part that is zero"));
        }
        _ => Local::of_parts(year, month, day).ok(),
    };
    if date.is_none() || !reading.rest.trim_ascii().is_empty() {
        call.strictness.warn(|| {
            Error::new(
                state::TRUNCATED_VALUE,
                "Incorrect datetime value for function str_to_date",
            )
        })?;
    }
    let clock = (reading.hour + if reading.is_afternoon { 12 } else { 0 }) * HOUR + reading.micros;
    date.map(|date| Local(date.0 + clock).to_value(call.result.base))
        .into_value()
}
