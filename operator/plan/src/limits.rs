//! Compares the limits in a Database's spec with those in force, and formats sizes for the status.

use orion_api::admin::{ChangeDatabase, Limits as ApiLimits, LimitsChange};
use orion_crds::database::Limits;
use orion_crds::{Database, Duration, Quantity};

/// The limits in the spec. For a limit that it omits, the node's default applies.
pub(super) fn spec_limits(database: &Database) -> ApiLimits {
    in_numbers(&database.spec.limits)
}

fn in_numbers(limits: &Limits) -> ApiLimits {
    let millis = |time: &Duration| time.std().and_then(|time| u64::try_from(time.as_millis()).ok());
    ApiLimits {
        size_bytes: limits.size.as_ref().and_then(Quantity::units),
        statement_time_ms: limits.statement_timeout.as_ref().and_then(millis),
        streams: limits.connections.map(u64::from),
        ..ApiLimits::default()
    }
}

/// The change for limits that differ from the spec, and for limits that were removed from it. Limits that
/// were set by other means stay.
pub(super) fn limits_change(database: &Database, now: &ApiLimits) -> LimitsChange {
    let desired = spec_limits(database);
    let status = database.status.as_ref();
    let before = status.and_then(|status| status.limits.as_ref());
    let before = before.map(in_numbers).unwrap_or_default();
    let change = |desired: Option<u64>, before: Option<u64>, now: Option<u64>| match (desired, before) {
        (None, None) => None,
        (None, before) => (now == before).then_some(None),
        (desired, _) => (now != desired).then_some(desired),
    };
    LimitsChange {
        size_bytes: change(desired.size_bytes, before.size_bytes, now.size_bytes),
        statement_time_ms: change(
            desired.statement_time_ms,
            before.statement_time_ms,
            now.statement_time_ms,
        ),
        streams: change(desired.streams, before.streams, now.streams),
        ..LimitsChange::default()
    }
}

/// Records in the status that the spec's limits or its time to live are in force after a successful change. The group's answer
/// cannot show this, because a removed limit is indistinguishable from the node's default.
pub fn note_limits(database: &mut Database, change: &ChangeDatabase) {
    if change.ttl_ms.is_some() {
        database.status.get_or_insert_default().handled_ttl = database.spec.ttl.clone();
    }
    if change.limits == LimitsChange::default() {
        return;
    }
    let named = Some(database.spec.limits.clone()).filter(|limits| *limits != Limits::default());
    database.status.get_or_insert_default().limits = named;
}

/// What the status remembers of the spec's limits, once they are in force.
pub(super) fn limits_named(database: &Database, now: &ApiLimits) -> Option<Limits> {
    let before = database.status.as_ref().and_then(|status| status.limits.clone());
    match limits_change(database, now) == LimitsChange::default() {
        true => Some(database.spec.limits.clone()).filter(|limits| *limits != Limits::default()),
        false => before,
    }
}

/// A size with two digits: a status that changed with every page would be written all the time.
pub fn shown_size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut size = bytes as f64;
    let mut unit = 0;
    while size >= 1000.0 && unit + 1 < units.len() {
        size /= 1024.0;
        unit += 1;
    }
    match size < 10.0 && unit > 0 {
        true => format!("{size:.1} {}", units[unit]),
        false => format!("{size:.0} {}", units[unit]),
    }
}
