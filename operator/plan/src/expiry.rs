//! Plans `spec.ttl`. The group counts the time and drops the database, because it checks its clock against a
//! second one. The reconciler's clock decides nothing.

use crate::time::{length_ms, text_of, unix_ms};
use orion_api::admin::{ChangeDatabase, Database as DatabaseInfo};
use orion_crds::{Database, DatabaseStatus, Duration};

/// How far the group's clock may be ahead of the reconciler's.
const CLOCK_SKEW_MS: u64 = 120_000;

/// The change that sets a new time to live. It lifts only one that the spec has set.
pub(crate) fn expiry_change(database: &Database) -> ChangeDatabase {
    let handled = database
        .status
        .as_ref()
        .and_then(|status| status.handled_ttl.as_ref());
    let wanted = database.spec.ttl.as_ref().map(length_ms);
    ChangeDatabase {
        ttl_ms: (wanted != handled.map(length_ms)).then_some(wanted),
        ..ChangeDatabase::default()
    }
}

/// The next value of `status.handledTtl`. An object that adopts a database answers for its time to live, so it
/// records one that differs from any spec's. The next plan then lifts or replaces it.
pub(crate) fn handled_ttl(before: &DatabaseStatus, actual: Option<&DatabaseInfo>) -> Option<Duration> {
    let is_inherited =
        before.database_id.is_none() && actual.is_some_and(|actual| actual.expires_at_ms.is_some());
    (before.handled_ttl.clone()).or_else(|| is_inherited.then(|| Duration("0s".to_owned())))
}

/// The next value of `status.expiresAt`.
pub(crate) fn shown_expiry(actual: &DatabaseInfo) -> Option<String> {
    actual.expires_at_ms.map(text_of)
}

/// When the database has expired, if that explains its absence.
pub(crate) fn expired_at<'a>(database: &'a Database, now: &str) -> Option<&'a str> {
    let time = database.status.as_ref()?.expires_at.as_deref()?;
    (unix_ms(time) <= unix_ms(now) + CLOCK_SKEW_MS).then_some(time)
}
