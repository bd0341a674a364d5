//! What the clients of a database have used.

use crate::DatabaseId;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use utoipa::{IntoParams, ToSchema};

const DAY_MS: u64 = 24 * 3600 * 1000;

/// The calendar month in UTC that contains a time, in Unix milliseconds.
pub fn month_of(at_ms: u64) -> Range<u64> {
    let time = i64::try_from(at_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let date = TimeZone::UTC
        .to_datetime(time.unwrap_or(Timestamp::UNIX_EPOCH))
        .date();
    let days = |count: i8| u64::from(count.unsigned_abs()) * DAY_MS;
    let start = at_ms - at_ms % DAY_MS - days(date.day() - 1);
    start..start.saturating_add(days(date.days_in_month()))
}

/// Query of `GET /databases/{name}/usage`. Both times are rounded down to the start of their hour or day, so
/// ranges that follow each other count nothing twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct GetUsage {
    /// The start, as Unix time in milliseconds. The default is the start of this month in UTC.
    pub from_ms: Option<u64>,
    /// The end, which is not included. Without it, the usage is that up to now.
    pub to_ms: Option<u64>,
    /// The id of an earlier database of this name.
    #[param(value_type = Option<String>, format = "uuid")]
    pub id: Option<DatabaseId>,
}

/// The usage of a database between two times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// Id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The sum. Its times are the requested ones, rounded down.
    pub total: UsagePeriod,
    /// The periods that had requests, oldest first: hours for the last 7 days, and whole days before.
    pub periods: Vec<UsagePeriod>,
}

/// The usage in one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UsagePeriod {
    /// The start, as Unix time in milliseconds.
    pub from_ms: u64,
    /// The end, which is not included.
    pub to_ms: u64,
    /// Rows that statements visited in tables, indexes and sorts.
    pub rows_read: u64,
    /// Rows that statements inserted, updated or deleted.
    pub rows_written: u64,
    /// Requests that ran at least one statement.
    pub requests: u64,
    /// The CPU time of their statements, in microseconds.
    pub cpu_us: u64,
    /// The size of the database at the end.
    pub stored_bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Moment;

    #[test]
    fn a_month_runs_from_its_first_day_to_that_of_the_next() {
        let ms = |text: &str| {
            text.parse::<Moment>()
                .ok()
                .and_then(Moment::time_ms)
                .expect("a time")
        };
        let february = ms("2028-02-01T00:00:00Z")..ms("2028-03-01T00:00:00Z");
        assert_eq!(month_of(february.start), february);
        assert_eq!(month_of(february.end - 1), february);
        assert_eq!(month_of(february.end).start, february.end);
    }
}
