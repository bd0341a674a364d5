//! Numbers, times and blobs as text.

use chrono::{DateTime, NaiveDateTime};
use std::time::{SystemTime, UNIX_EPOCH};

/// Stands for a value that is not known.
pub(crate) const UNKNOWN: &str = "–";

/// `1,234,567`.
pub(crate) fn count(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

/// `1 row` or `2 rows`.
pub(crate) fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

pub(crate) fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    match bytes.max(1).ilog(1024) {
        0 => format!("{bytes} B"),
        power => format!(
            "{:.1} {}",
            bytes as f64 / 1024_u64.pow(power) as f64,
            UNITS[power as usize]
        ),
    }
}

/// A number with about three significant digits, and at most two decimals.
pub(crate) fn decimal(number: f64) -> String {
    match number {
        ..10.0 => ((number * 100.0).round() / 100.0).to_string(),
        ..100.0 => ((number * 10.0).round() / 10.0).to_string(),
        _ => count(number.round() as u64),
    }
}

pub(crate) fn milliseconds(ms: f64) -> String {
    let (amount, unit) = match ms {
        0.0 => (0.0, "ms"),
        ..0.1 => (ms * 1e3, "µs"),
        ..1e3 => (ms, "ms"),
        ..120e3 => (ms / 1e3, "s"),
        ..7200e3 => (ms / 60e3, "min"),
        _ => (ms / 3600e3, "h"),
    };
    format!("{} {unit}", decimal(amount))
}

pub(crate) fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |age| age.as_millis() as u64)
}

/// A Unix time in milliseconds, in UTC and rounded down to a second.
pub(crate) fn utc(unix_ms: u64) -> NaiveDateTime {
    DateTime::from_timestamp((unix_ms / 1000) as i64, 0)
        .unwrap_or_default()
        .naive_utc()
}

pub(crate) fn time(unix_ms: u64) -> String {
    format!("{} UTC", utc(unix_ms))
}

/// An SQL literal such as `x'00ff'`.
pub(crate) fn blob(bytes: &[u8]) -> String {
    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let digits: String = nibbles
        .filter_map(|nibble| char::from_digit(nibble.into(), 16))
        .collect();
    format!("x'{digits}'")
}

/// The known parts of cloud, region and zone.
pub(crate) fn location(topology: &orion_api::admin::Topology) -> String {
    let parts = [&topology.cloud, &topology.region, &topology.zone];
    match topology.is_empty() {
        true => UNKNOWN.to_owned(),
        false => Vec::from_iter(parts.into_iter().filter_map(Option::as_deref)).join(" / "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_get_a_fitting_unit() {
        assert_eq!([0, 999, 1_002_003].map(count), ["0", "999", "1,002,003"]);
        assert_eq!([0, 1536, u64::MAX].map(size), ["0 B", "1.5 KiB", "16.0 EiB"]);
        assert_eq!(
            [0.004, 1.234, 1500.0, 180e3].map(milliseconds),
            ["4 µs", "1.23 ms", "1.5 s", "3 min"]
        );
        assert_eq!(time(86_400_999), "1970-01-02 00:00:00 UTC");
    }
}
