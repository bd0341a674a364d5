//! Records the growth of each group in its report, and estimates when the fleet will be full.

use orion_api::admin::FleetGroup;

const DAY_MS: u64 = 86_400_000;
const WEEK_MS: u64 = 7 * DAY_MS;

/// A shorter time is stretched to this, so that one burst of creates does not count as a trend.
const SPAN_MIN_MS: u64 = 3_600_000;

/// Continues the history of the group's `last` report.
pub(super) fn record(report: &mut FleetGroup, last: Option<FleetGroup>) {
    if let Some(last) = last {
        report.earlier = last.earlier;
        report.earlier_bytes = last.earlier_bytes;
        report.weekly_peaks = last.weekly_peaks;
    }
    let now_ms = report.reported_at_ms;
    for (earlier, present) in [
        (&mut report.earlier, report.databases),
        (&mut report.earlier_bytes, report.size_bytes),
    ] {
        if (earlier.last()).is_none_or(|(at_ms, _)| now_ms.saturating_sub(*at_ms) > DAY_MS) {
            earlier.drain(..earlier.len().saturating_sub(1));
            earlier.push((now_ms, present));
        }
    }
    let peaks = &mut report.weekly_peaks;
    match peaks.last_mut() {
        Some((start_ms, peak)) if now_ms.saturating_sub(*start_ms) < WEEK_MS => *peak = peak.max(report.load),
        _ => {
            peaks.drain(..peaks.len().saturating_sub(2));
            peaks.push((now_ms, report.load));
        }
    }
}

/// In how many days the open groups are full by any measure, if the fleet grows. Moves cancel out in the sums.
pub(crate) fn full_in_days(groups: &[FleetGroup]) -> Option<f64> {
    let by_count = days_by(groups, |group| Level {
        earlier: group.earlier.first().copied(),
        present: group.databases,
        capacity: Some(group.databases_max),
    });
    let by_bytes = days_by(groups, |group| Level {
        earlier: group.earlier_bytes.first().copied(),
        present: group.size_bytes,
        capacity: group.capacity_bytes,
    });
    let all = [by_count, by_bytes, days_by_load(groups)];
    all.into_iter().flatten().min_by(f64::total_cmp)
}

/// How full a group is by one measure.
struct Level {
    /// A time of one to two days ago, and the level then.
    earlier: Option<(u64, u64)>,
    present: u64,
    capacity: Option<u64>,
}

fn days_by(groups: &[FleetGroup], level_of: fn(&FleetGroup) -> Level) -> Option<f64> {
    let mut span_ms = SPAN_MIN_MS;
    let mut growth = 0.0;
    let mut room = 0.0;
    for group in groups {
        let level = level_of(group);
        if let Some((at_ms, then)) = level.earlier {
            span_ms = span_ms.max(group.reported_at_ms.saturating_sub(at_ms));
            growth += level.present as f64 - then as f64;
        }
        if group.closed.is_none() {
            room += level.capacity?.saturating_sub(level.present) as f64;
        }
    }
    (growth > 0.0).then(|| room / (growth / span_ms as f64 * DAY_MS as f64))
}

/// Load follows the hour and the day, so this compares the peaks of whole weeks.
fn days_by_load(groups: &[FleetGroup]) -> Option<f64> {
    let mut weekly_growth = 0.0;
    let mut room = 0.0;
    for group in groups {
        if let [(_, before), (_, last), _] = group.weekly_peaks[..] {
            weekly_growth += last - before;
        }
        if group.closed.is_none() {
            let recent = group.weekly_peaks.iter().rev().take(2);
            let peak = recent.map(|(_, peak)| *peak).fold(group.load, f64::max);
            room += (group.cores - peak).max(0.0);
        }
    }
    (weekly_growth > 0.0).then(|| 7.0 * room / weekly_growth)
}
