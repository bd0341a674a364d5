//! Reads the many spellings of dates and times that MySQL accepts.

use super::Strictness;
use crate::time::{DAY, HOUR, Local, MINUTE, SECOND};

/// LIMIT: the hours of a `time`, as in MySQL.
pub(crate) const HOURS_MAX: i64 = 838;

fn number(digits: &str, max: i64) -> Option<i64> {
    let is_valid = digits.len() <= 4 && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|number| is_valid && *number <= max)
}

/// The microseconds that the digits after a point stand for.
fn micros(fraction: &str) -> Option<i64> {
    fraction.bytes().all(|byte| byte.is_ascii_digit()).then_some(())?;
    let tenths: i64 = format!("{fraction:0<7.7}").parse().ok()?;
    Some((tenths + 5) / 10)
}

/// The year that its last two digits stand for.
pub(crate) fn full_year(short: i64) -> i64 {
    short + if short < 70 { 2000 } else { 1900 }
}

/// Reads `[-][days ]HH:MM[:SS][.fraction]` or `[-]HHMMSS[.fraction]` as microseconds.
pub(crate) fn duration(text: &str) -> Option<i64> {
    let (sign, rest) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (whole, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let (days, clock) = whole.split_once(' ').unwrap_or(("0", whole));
    let padded = format!("{clock:0>6}");
    let [hours, minutes, seconds] = match Vec::from_iter(clock.splitn(4, ':'))[..] {
        [hours, minutes, seconds] => [hours, minutes, seconds],
        [hours, minutes] if fraction.is_empty() => [hours, minutes, "0"],
        [digits] if digits == whole && !digits.is_empty() && digits.is_ascii() => {
            let (hours, rest) = padded.split_at(padded.len() - 4);
            [hours, &rest[..2], &rest[2..]]
        }
        _ => return None,
    };
    let hours = number(days, HOURS_MAX)? * DAY + number(hours, HOURS_MAX)? * HOUR;
    let length = hours + number(minutes, 59)? * MINUTE + number(seconds, 59)? * SECOND + micros(fraction)?;
    (length < (HOURS_MAX + 1) * HOUR).then_some(sign * length)
}

/// A date that a text has spelled.
#[derive(Clone, Copy)]
pub(crate) struct Spelled {
    pub time: Local,
    /// Whether the text has a time of day too.
    pub has_clock: bool,
}

/// Reads a date, perhaps with a time and an offset.
pub(crate) fn datetime(text: &str, strictness: Strictness) -> Option<Spelled> {
    let is_lenient = strictness == Strictness::Lenient;
    let text = text.strip_suffix('Z').filter(|_| is_lenient).unwrap_or(text);
    let (text, east) = match text.split_at_checked(text.len().saturating_sub(6))? {
        (local, offset) if local.contains(':') && offset.starts_with(['+', '-']) => {
            // Whether a query heeds an offset depends on its plan.
            let east =
                duration(offset.trim_start_matches('+')).filter(|_| !is_lenient && offset.contains(':'))?;
            (local, Some(east).filter(|east| east.abs() <= 14 * HOUR)?)
        }
        _ => (text, 0),
    };
    let (whole, fraction) = text.rsplit_once('.').unwrap_or((text, ""));
    let (fields, fraction) = match fields(whole) {
        Some(fields) if fields.len() == 6 => (fields, fraction),
        _ => (fields(text)?, ""),
    };
    let field = |index: usize, max: i64| number(fields.get(index).unwrap_or(&"0"), max);
    let year = match (fields[0].len(), field(0, 9999)?) {
        (2, short) => full_year(short),
        (4, year) => year,
        _ => return None,
    };
    let date = Local::of_parts(year, field(1, 12)?, field(2, 31)?).ok()?;
    let clock = field(3, 23)? * HOUR + field(4, 59)? * MINUTE + field(5, 59)? * SECOND + micros(fraction)?;
    Some(Spelled {
        time: Local(date.0 + clock - east),
        has_clock: fields.len() > 3,
    })
}

/// The digits of the year and of each later part. Any punctuation separates them, or else their places do.
fn fields(text: &str) -> Option<Vec<&str>> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        let year = match text.len() {
            8 | 14 => 4,
            6 | 12 => 2,
            _ => return None,
        };
        let rest = (year..text.len()).step_by(2).map(|at| &text[at..at + 2]);
        return Some([&text[..year]].into_iter().chain(rest).collect());
    }
    let parts = |text| Vec::from_iter(str::splitn(text, 4, |letter: char| letter.is_ascii_punctuation()));
    let (date, clock) = text.split_once([' ', 'T']).unzip();
    let (date, clock) = (
        parts(date.unwrap_or(text)),
        clock.map(str::trim_ascii_start).map(parts).unwrap_or_default(),
    );
    (date.len() == 3 && clock.len() <= 3).then(|| [date, clock].concat())
}

/// The text of a number that stands for a date, with the zeros that it has lost at its start.
pub(crate) fn padded_date(digits: &str) -> String {
    let zeros = match digits.split('.').next().unwrap_or_default().len() {
        length @ 3..6 => 6 - length,
        length @ 9..12 => 12 - length,
        _ => 0,
    };
    "0".repeat(zeros) + digits
}
