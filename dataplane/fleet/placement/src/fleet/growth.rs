//! Estimates when a fleet will be full.

use orion_api::admin::FleetGroup;

/// In how many days the open groups are full, if the fleet grows. Moves cancel out in the sum.
pub(crate) fn full_in_days(groups: &[FleetGroup]) -> Option<f64> {
    const DAY_MS: f64 = 86_400_000.0;
    /// A shorter time is stretched to this, so that one burst of creates does not count as a trend.
    const SPAN_MIN_MS: f64 = 3_600_000.0;
    let span = |group: &FleetGroup| Some(group.reported_at_ms.saturating_sub(group.earlier.first()?.0));
    let growth = |group: &FleetGroup| Some(group.databases as f64 - group.earlier.first()?.1 as f64);
    let span_ms = (groups.iter().filter_map(span).max()? as f64).max(SPAN_MIN_MS);
    let per_day = groups.iter().filter_map(growth).sum::<f64>() / span_ms * DAY_MS;
    let open = groups.iter().filter(|group| group.closed.is_none());
    let room: u64 = open.map(|it| it.databases_max.saturating_sub(it.databases)).sum();
    (per_day > 0.0).then(|| room as f64 / per_day)
}
