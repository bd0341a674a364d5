//! Parses the arguments of commands.

use super::ensure;
use crate::error::Error;
use crate::number;
use bytes::Bytes;
use std::time::Duration;

/// Longer than the name of any command or option.
const KEYWORD_BYTES_MAX: usize = 32;

/// The optional arguments at the end of a command.
pub(crate) struct Options<'a>(pub(crate) &'a [Bytes]);

impl<'a> Options<'a> {
    /// Takes the name of the next option, in lower case.
    pub(crate) fn name(&mut self) -> Option<String> {
        self.0.split_off_first().map(|word| keyword(word))
    }

    /// Takes the next word if it is one of these names.
    pub(crate) fn name_among(&mut self, names: &[&'static str]) -> Option<&'static str> {
        let word = self.0.first()?;
        let name = names
            .iter()
            .find(|name| word.eq_ignore_ascii_case(name.as_bytes()))?;
        self.0 = &self.0[1..];
        Some(name)
    }

    /// Takes an option's value.
    pub(crate) fn value(&mut self) -> Result<&'a Bytes, Error> {
        self.0.split_off_first().ok_or_else(Error::syntax)
    }
}

/// Returns a word in lower case, to compare it with keywords.
pub(crate) fn keyword(word: &[u8]) -> String {
    String::from_utf8_lossy(&word[..word.len().min(KEYWORD_BYTES_MAX)]).to_ascii_lowercase()
}

pub(crate) fn integer(word: &[u8]) -> Result<i64, Error> {
    number::integer(word).ok_or_else(|| Error::new("value is not an integer or out of range"))
}

pub(super) fn at_least(minimum: i64, word: &[u8]) -> Result<i64, Error> {
    let value = Some(integer(word)?).filter(|value| *value >= minimum);
    value.ok_or_else(|| Error::new(format!("value is out of range, must be at least {minimum}")))
}

pub(super) fn float(word: &[u8]) -> Result<f64, Error> {
    number::float(word).ok_or_else(|| Error::new("value is not a valid float"))
}

/// Parses a count that may be left out, and that nothing follows.
pub(super) fn optional_count(rest: &[Bytes]) -> Result<Option<i64>, Error> {
    match rest {
        [] => Ok(None),
        [count] => at_least(0, count).map(Some),
        _ => Err(Error::syntax()),
    }
}

/// Returns whether `rest` is this flag. Otherwise it must be empty.
pub(super) fn flag(rest: &[Bytes], name: &str) -> Result<bool, Error> {
    match rest {
        [] => Ok(false),
        [word] if keyword(word) == name => Ok(true),
        _ => Err(Error::syntax()),
    }
}

pub(super) fn pairs(words: &[Bytes]) -> Result<&[[Bytes; 2]], Error> {
    let (pairs, rest) = words.as_chunks();
    ensure(
        rest.is_empty() && !pairs.is_empty(),
        "wrong number of arguments: expected pairs",
    )?;
    Ok(pairs)
}

/// Splits `numkeys key… rest…` into the keys and the rest.
pub(super) fn counted_keys(args: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), Error> {
    args[1..]
        .split_at_checked(at_least(1, &args[0])? as usize)
        .ok_or_else(Error::syntax)
}

/// Parses the seconds that a pop may block.
pub(super) fn timeout(word: &[u8]) -> Result<Duration, Error> {
    let seconds = number::float(word).filter(|seconds| *seconds < (i64::MAX / 1000) as f64);
    let timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    timeout.ok_or_else(|| Error::new("timeout is negative, too large or not a number"))
}

/// The ways to state when a key expires.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Time {
    Seconds,
    Millis,
    UnixSeconds,
    UnixMillis,
}

impl Time {
    pub(super) fn of_option(name: &str) -> Option<Time> {
        match name {
            "ex" => Some(Time::Seconds),
            "px" => Some(Time::Millis),
            "exat" => Some(Time::UnixSeconds),
            "pxat" => Some(Time::UnixMillis),
            _ => None,
        }
    }

    fn unit_and_origin(self, now: i64) -> (i64, i64) {
        match self {
            Time::Seconds => (1000, now),
            Time::Millis => (1, now),
            Time::UnixSeconds => (1000, 0),
            Time::UnixMillis => (1, 0),
        }
    }

    /// Converts to milliseconds since 1970.
    pub(super) fn parse(self, word: &[u8], now: i64) -> Result<i64, Error> {
        let (unit, origin) = self.unit_and_origin(now);
        let time = integer(word)?
            .checked_mul(unit)
            .and_then(|millis| millis.checked_add(origin));
        time.ok_or_else(|| Error::new("invalid expire time: it is out of range"))
    }

    pub(super) fn parse_positive(self, word: &[u8], now: i64) -> Result<i64, Error> {
        ensure(integer(word)? > 0, "invalid expire time: it must be positive")?;
        self.parse(word, now)
    }

    /// Converts from milliseconds since 1970, and rounds.
    pub(super) fn express(self, time: i64, now: i64) -> i64 {
        let (unit, origin) = self.unit_and_origin(now);
        (time - origin).saturating_add(unit / 2) / unit
    }
}
