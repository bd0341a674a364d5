//! A [`Moment`] selects an earlier state of a database, in a restore or in a name such as `shop@v12`.

use crate::Version;
use jiff::{Span, SpanRelativeTo, Timestamp};
use std::fmt;
use std::str::FromStr;

/// A point in a database's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Moment {
    /// The state with every write that was acknowledged before this Unix time in milliseconds, and none that
    /// began later.
    TimeMs(u64),
    /// One version.
    Version(Version),
}

/// The text is not a [`Moment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidMoment {
    /// It has no known form.
    #[error(
        "write a time with its time zone, such as 2027-01-31T09:30:00Z, a Unix time of 10 or 13 digits, or a \
         version, such as v12; a command or a query also takes a time before now, such as -10m"
    )]
    Unclear,
    /// It is relative to now.
    #[error("a relative time would select another state for each request; write the time itself")]
    Relative,
}

impl Moment {
    /// Splits `shop@v12` into the database's name and the text of the moment, if there is one.
    pub fn split(name: &str) -> (&str, Option<&str>) {
        name.split_once('@')
            .map_or((name, None), |(name, at)| (name, Some(at)))
    }

    /// Like `parse`, and also accepts a time before now, such as `-10m`.
    pub fn parse_relative(text: &str) -> Result<Moment, InvalidMoment> {
        match text.parse() {
            Err(InvalidMoment::Relative) => time_from(text, Timestamp::now()).map(Moment::TimeMs),
            parsed => parsed,
        }
    }

    /// The time, if it is one.
    pub fn time_ms(self) -> Option<u64> {
        match self {
            Moment::TimeMs(at_ms) => Some(at_ms),
            Moment::Version(_) => None,
        }
    }

    /// The version, if it is one.
    pub fn version(self) -> Option<Version> {
        match self {
            Moment::Version(version) => Some(version),
            Moment::TimeMs(_) => None,
        }
    }
}

/// Parses a duration such as `2w1d30m` as milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<u64, &'static str> {
    let span = text.parse::<Span>().ok().filter(|span| span.is_positive());
    let duration = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    (duration.and_then(|it| it.as_millis().try_into().ok())).ok_or("write a duration such as 30m, 12h or 7d")
}

impl FromStr for Moment {
    type Err = InvalidMoment;

    fn from_str(text: &str) -> Result<Moment, InvalidMoment> {
        let text = text.trim();
        let digits = text.strip_prefix('v').filter(|it| !it.starts_with('+'));
        if let Some(version) = digits.and_then(|it| it.parse().ok()) {
            return Ok(Moment::Version(Version(version)));
        }
        let at_ms = time_from(text, Timestamp::now())?;
        match unix_time(text).or_else(|| zoned_time(text)) {
            Some(_) => Ok(Moment::TimeMs(at_ms)),
            None => Err(InvalidMoment::Relative),
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Moment::Version(version) => write!(f, "v{version}"),
            Moment::TimeMs(at_ms) => match timestamp(at_ms) {
                Some(at) => at.fmt(f),
                None => write!(f, "{at_ms} ms"),
            },
        }
    }
}

fn timestamp(at_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()
}

/// Parses an absolute time, or one relative to `now`, as Unix milliseconds.
fn time_from(text: &str, now: Timestamp) -> Result<u64, InvalidMoment> {
    let text = text.trim();
    let relative = || {
        let span = text.parse::<Span>().ok().filter(|span| span.is_negative())?;
        now.checked_add(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?)
            .ok()
    };
    let at = unix_time(text).or_else(|| zoned_time(text)).or_else(relative);
    at.and_then(|at| u64::try_from(at.as_millisecond()).ok())
        .ok_or(InvalidMoment::Unclear)
}

/// Reads Unix time in seconds or milliseconds. Any other number of digits may be a date such as 20270131.
fn unix_time(text: &str) -> Option<Timestamp> {
    let text = text.strip_prefix('@').unwrap_or(text);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !whole
        .bytes()
        .chain(fraction.bytes())
        .all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    match whole.len() {
        10 => timestamp(format!("{whole}{fraction:0<3.3}").parse().ok()?),
        13 => timestamp(whole.parse().ok()?),
        _ => None,
    }
}

/// Reads a time with an offset or in UTC, as logs, Git, HTTP and `date -u` write it. Other names of time
/// zones are ambiguous.
fn zoned_time(text: &str) -> Option<Timestamp> {
    let text = text.replace("+0000 UTC", "UTC");
    let words = text.split(' ').map(|word| {
        if matches!(word, "UTC" | "GMT") {
            "+0000"
        } else {
            word
        }
    });
    let text = Vec::from_iter(words).join(" ");
    let iso = text.replace(" +", "+").replace(" -", "-").parse().ok();
    let formats = ["%a, %d %b %Y %H:%M:%S %z", "%a %b %e %H:%M:%S %z %Y"];
    iso.or_else(|| {
        formats
            .iter()
            .find_map(|format| Timestamp::strptime(format, &text).ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_absolute_with_a_zone_or_before_now() {
        let now: Timestamp = "2027-01-31T12:00:00Z".parse().unwrap();
        let before = |text| time_from(text, now).map(|at_ms| (now.as_millisecond() - at_ms as i64) / 1000);
        assert_eq!(before("2027-01-31T11:59:00Z"), Ok(60));
        assert_eq!(before("2027-01-31 13:00:00+02:00"), Ok(3600));
        assert_eq!(before("-10m"), Ok(600));
        assert_eq!(before("-2h30m"), Ok(9000));
        assert_eq!(before("-1d"), Ok(86_400));
        assert_eq!(before("45s ago"), Ok(45));
        for spelling in [
            "1801396740",
            "@1801396740.000001",
            "1801396740000",
            "2027-01-31 11:59:00 UTC",
            "2027-01-31 11:59:00 +0000 UTC",
            "2027-01-31 06:59:00 -0500",
            "Sun, 31 Jan 2027 11:59:00 GMT",
            "Sun Jan 31 11:59:00 UTC 2027",
        ] {
            assert_eq!(before(spelling), Ok(60), "{spelling}");
        }
        for unclear in [
            "20270131",
            "20270131115900",
            "2027-01-31 11:59:00 CST",
            "10m",
            "2027-01-31T11:59:00",
            "2027-01-31",
            "-1mo",
            "1969-01-01T00:00:00Z",
            "",
        ] {
            assert!(
                before(unclear).unwrap_err().to_string().contains("time zone"),
                "{unclear}"
            );
        }
    }

    #[test]
    fn a_name_has_a_version_or_an_absolute_time() {
        for (text, moment) in [
            ("v12", Moment::Version(Version(12))),
            ("2027-01-31T11:59:00Z", Moment::TimeMs(1_801_396_740_000)),
        ] {
            assert_eq!(text.parse(), Ok(moment));
            assert_eq!(moment.to_string().parse(), Ok(moment));
        }
        assert_eq!("-10m".parse::<Moment>(), Err(InvalidMoment::Relative));
        assert_eq!("v+1".parse::<Moment>(), Err(InvalidMoment::Unclear));
        assert_eq!(Moment::split("shop@v1"), ("shop", Some("v1")));
    }
}
