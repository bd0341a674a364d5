//! The conditions Reconciling and Stalled of groups and Databases, by which Flux and Argo CD wait.
//!
//! Stalled makes those tools fail at once. So it is not used for a missing object, which may be applied a
//! moment later.

use crate::Finding;
use orion_crds::condition::Status;
use orion_crds::{database, group};

const GROUP_STALLS: [&str; 9] = [
    group::reason::NAME_TAKEN,
    group::reason::NOT_SUPPORTED,
    group::reason::REFUSED,
    group::reason::SECRET_INVALID,
    group::reason::CERTIFICATE_EXPIRED,
    group::reason::GROUP_EXISTS,
    group::reason::ROLL_HALTED,
    group::reason::CONFIG_REFUSED,
    group::reason::REPLACED,
];

const DATABASE_STALLS: [&str; 8] = [
    database::reason::NAME_TAKEN,
    database::reason::ADOPTION_REFUSED,
    database::reason::NOT_SUPPORTED,
    database::reason::REFUSED,
    database::reason::RESTORE_FAILED,
    database::reason::MIGRATION_FAILED,
    database::reason::CORRUPT,
    database::reason::EXPIRED,
];

/// Reconciling or Stalled for a group with these conditions, of which Ready is the first.
pub fn group_progress(findings: &[Finding]) -> Option<Finding> {
    let ready = findings.first()?;
    if ready.status == Status::True {
        let drained = findings
            .iter()
            .find(|finding| finding.type_ == group::condition::DRAINED);
        return drained
            .filter(|drained| drained.status != Status::True)
            .map(Finding::as_reconciling);
    }
    match ready.reason {
        group::reason::HIBERNATED | group::reason::FENCED => None,
        reason if GROUP_STALLS.contains(&reason) => Some(ready.as_stalled()),
        _ => Some(ready.as_reconciling()),
    }
}

/// The same for a Database. One that serves still reconciles during its restore in place or its move.
pub(crate) fn database_progress(findings: &[Finding]) -> Option<Finding> {
    let ready = findings.first()?;
    if ready.status == Status::True {
        let running = [
            database::reason::RESTORING,
            orion_crds::placement_move::reason::MOVING,
        ];
        return findings
            .iter()
            .find(|finding| running.contains(&finding.reason))
            .map(Finding::as_reconciling);
    }
    Some(match DATABASE_STALLS.contains(&ready.reason) {
        true => ready.as_stalled(),
        false => ready.as_reconciling(),
    })
}
