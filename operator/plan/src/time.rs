//! Times as objects hold them: RFC 3339 text, in UTC.

use k8s_openapi::jiff::Timestamp;

/// The time as objects have it, in seconds.
pub fn now() -> String {
    Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Unix time in milliseconds. Text that is not a time counts as 1970.
pub fn unix_ms(text: &str) -> u64 {
    let time = text.parse::<Timestamp>().ok();
    time.and_then(|time| u64::try_from(time.as_millisecond()).ok())
        .unwrap_or(0)
}

/// The inverse of [`unix_ms`].
pub fn text_of(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok();
    let time = time.and_then(|time| Timestamp::from_millisecond(time).ok());
    time.unwrap_or(Timestamp::MAX)
        .strftime("%Y-%m-%dT%H:%M:%S%.3fZ")
        .to_string()
}

/// The length of a duration in a spec, in milliseconds. The schema refuses all unreadable durations except
/// those that are too long.
pub(crate) fn length_ms(duration: &orion_crds::Duration) -> u64 {
    let millis = duration
        .std()
        .and_then(|length| u64::try_from(length.as_millis()).ok());
    millis.unwrap_or(u64::MAX)
}
