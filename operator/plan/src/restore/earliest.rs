//! Samples the earliest restorable time for `status.earliestRestorableTime`.

use crate::Seen;
use crate::time::{text_of, unix_ms};
use std::time::Duration;

/// How old a group's answer may be. A new one costs requests to the object store.
pub const HISTORY_AGE_MAX: Duration = Duration::from_millis(STEP_MS);

const STEP_MS: u64 = 6 * 3_600_000;

/// The next value of the field.
///
/// LIMIT: the actual time advances with the clock once the database is older than the retention period. The
/// field then jumps ahead of it, which causes one status write per step. Tested by
/// `the_earliest_restorable_time_advances_in_steps`.
pub(crate) fn shown_earliest(before: Option<String>, seen: &Seen<Option<u64>>, now: &str) -> Option<String> {
    let Seen::Known(earliest_ms) = seen else {
        return before;
    };
    let earliest_ms = (*earliest_ms)?;
    let step_end_ms = earliest_ms.saturating_add(STEP_MS);
    match before.as_deref().map(unix_ms) {
        Some(shown_ms) if (earliest_ms..=step_end_ms).contains(&shown_ms) => before,
        Some(shown_ms) if shown_ms < earliest_ms => {
            Some(text_of(unix_ms(now).clamp(earliest_ms, step_end_ms)))
        }
        _ => Some(text_of(earliest_ms)),
    }
}
