//! Dates, times, timestamps, durations and time-based UUIDs. A timestamp without a zone is in UTC.

use jiff::civil::{Date, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use orion_graph::value::{Duration, Form, Moment, Zone};

pub(crate) const DAY_MILLIS: i64 = 86_400_000;
pub(super) const DAY_NANOS: i64 = DAY_MILLIS * 1_000_000;

/// The number of the day 1970-01-01.
pub(crate) const EPOCH_DAY: i64 = 1 << 31;

/// The tenths of a microsecond from the start of the Gregorian calendar to 1970.
const UUID_EPOCH: i64 = 0x01b2_1dd2_1381_4000;

/// The names of a duration's units, with their months, days and nanoseconds.
const UNITS: [(&str, [i64; 3]); 10] = [
    ("y", [12, 0, 0]),
    ("mo", [1, 0, 0]),
    ("w", [0, 7, 0]),
    ("d", [0, 1, 0]),
    ("h", [0, 0, 3_600_000_000_000]),
    ("m", [0, 0, 60_000_000_000]),
    ("s", [0, 0, 1_000_000_000]),
    ("ms", [0, 0, 1_000_000]),
    ("us", [0, 0, 1000]),
    ("ns", [0, 0, 1]),
];

fn numbers<const N: usize>(text: &str, separator: char) -> Option<[i16; N]> {
    let parse = |digits: &str| {
        digits
            .bytes()
            .all(|digit| digit.is_ascii_digit())
            .then(|| digits.parse().ok())?
    };
    text.split(separator)
        .map(parse)
        .collect::<Option<Vec<_>>>()?
        .try_into()
        .ok()
}

fn civil_date(text: &str) -> Option<Date> {
    let [year, month, day] = numbers(text, '-')?;
    Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok()
}

/// The days since 1970.
pub(super) fn parse_date(text: &str) -> Option<i64> {
    Some(
        civil_date(text)
            .filter(|_| text.len() == 10)?
            .duration_since(Date::constant(1970, 1, 1))
            .as_hours()
            / 24,
    )
}

/// The nanoseconds since midnight.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let [hour, minute, second] = numbers(whole, ':')?.map(|number| i8::try_from(number).unwrap_or(-1));
    let nanos = (1..=9)
        .contains(&fraction.len())
        .then(|| format!("{fraction:0<9}"))?
        .parse::<u32>()
        .ok()?;
    Some(
        Time::new(hour, minute, second, nanos.cast_signed())
            .ok()?
            .duration_since(Time::midnight())
            .as_nanos() as i64,
    )
}

/// The milliseconds since 1970.
pub(super) fn parse_timestamp(text: &str) -> Option<i64> {
    let (date, rest) = text.split_at(
        text.char_indices()
            .find(|(at, letter)| !letter.is_ascii_digit() && (*letter != '-' || *at > 7))
            .map_or(text.len(), |(at, _)| at),
    );
    let rest = rest.strip_prefix([' ', 'T']).unwrap_or(rest);
    let (time, zone) = rest.split_at(
        rest.find(|letter: char| !letter.is_ascii_digit() && !":.".contains(letter))
            .unwrap_or(rest.len()),
    );
    let nanos = if time.is_empty() {
        0
    } else {
        parse_time(time).or_else(|| parse_time(&format!("{time}:00")))?
    };
    let zone = match zone.trim_start() {
        "" | "z" | "GMT" | "UTC" => Zone::UTC,
        // Java has its own meaning for some short names.
        name if name.starts_with(['Z', '+', '-']) || name.contains('/') => Zone::parse(name).ok()?,
        _ => return None,
    };
    let local = civil_date(date)?
        .at(0, 0, 0, 0)
        .checked_add(SignedDuration::from_nanos(nanos))
        .ok()?;
    Some(
        Moment::new(Form::DateTime, local, &zone, None)
            .ok()?
            .epoch_nanos()
            .div_euclid(1_000_000) as i64,
    )
}

/// Formats milliseconds since 1970. `None` outside the years 1 to 9999.
pub(super) fn show(millis: i64, format: &str) -> Option<String> {
    let local = Offset::UTC.to_datetime(Timestamp::from_millisecond(millis).ok()?);
    (local.year() > 0).then(|| local.strftime(format).to_string())
}

/// The months, days and nanoseconds of a valid duration, which all have one sign.
pub(super) fn duration_parts(mut value: &[u8]) -> Option<[i64; 3]> {
    let mut next = || {
        let first = *value.split_off_first()?;
        let more = value.split_off(..first.leading_ones() as usize)?;
        let zigzag = more
            .iter()
            .fold(u64::from(first) & 0xff >> more.len(), |number, byte| {
                number << 8 | u64::from(*byte)
            });
        Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    };
    let parts = [next()?, next()?, next()?];
    let is_valid = value.is_empty() && parts[..2].iter().all(|part| i32::try_from(*part).is_ok());
    (is_valid && (parts.iter().all(|part| *part >= 0) || parts.iter().all(|part| *part <= 0)))
        .then_some(parts)
}

pub(crate) fn parse_duration(text: &str) -> Option<Vec<u8>> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let mut parts = [0i64; 3];
    if text.starts_with('P') {
        let duration = Duration::parse(text)
            .ok()
            .filter(|_| !text.contains(['.', ',']))?;
        parts = [duration.months, duration.days, duration.nanos.try_into().ok()?];
    } else {
        let (text, mut units) = (text.to_lowercase().replace('µ', "u"), UNITS.iter());
        let names = text
            .split(|letter: char| letter.is_ascii_digit())
            .filter(|name| !name.is_empty());
        let counts = text.split(char::is_alphabetic).filter(|count| !count.is_empty());
        (text.starts_with(|letter: char| letter.is_ascii_digit()) && text.ends_with(char::is_alphabetic))
            .then_some(())?;
        for (count, name) in counts.zip(names) {
            for (part, size) in parts.iter_mut().zip(units.find(|unit| unit.0 == name)?.1) {
                *part = part.checked_add(count.parse::<i64>().ok()?.checked_mul(size)?)?;
            }
        }
    }
    let encode = |part: i64| {
        let zigzag = (part << 1 ^ part >> 63).cast_unsigned();
        let more = (0..8).find(|more| zigzag >> (7 * (more + 1)) == 0).unwrap_or(8);
        let mut bytes = u128::from(zigzag).to_be_bytes()[15 - more..].to_vec();
        bytes[0] |= (0xff00u16 >> more) as u8;
        bytes
    };
    Some(parts.map(|part| encode(sign * part)).concat()).filter(|value| duration_parts(value).is_some())
}

pub(super) fn show_duration(value: &[u8]) -> Option<String> {
    let parts = duration_parts(value)?;
    let (mut text, mut left) = (
        String::from(if parts.iter().any(|part| *part < 0) {
            "-"
        } else {
            ""
        }),
        parts.map(i64::unsigned_abs),
    );
    for (name, sizes) in UNITS.into_iter().filter(|unit| unit.0 != "w") {
        let (left, size) = left
            .iter_mut()
            .zip(sizes.map(i64::unsigned_abs))
            .find(|(_, size)| *size > 0)?;
        text.extend((*left >= size).then(|| format!("{}{name}", *left / size)));
        *left %= size;
    }
    Some(if text.is_empty() { "0s".to_owned() } else { text })
}

/// A UUID of version 1, for so many tenths of a microsecond since 1970.
pub(crate) fn timeuuid(ticks: i64, low: [u8; 8]) -> Vec<u8> {
    let time = (ticks.wrapping_add(UUID_EPOCH) & 0x0fff_ffff_ffff_ffff | 1 << 60).to_be_bytes();
    [4, 5, 6, 7, 2, 3, 0, 1]
        .map(|index| time[index])
        .into_iter()
        .chain(low)
        .collect()
}

/// The milliseconds since 1970 of a UUID of version 1.
pub(crate) fn millis_of_uuid(value: &[u8]) -> i64 {
    let time = i64::from_be_bytes([6, 7, 4, 5, 0, 1, 2, 3].map(|index| value[index])) & 0x0fff_ffff_ffff_ffff;
    (time - UUID_EPOCH).div_euclid(10_000)
}
