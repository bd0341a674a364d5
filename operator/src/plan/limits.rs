//! Reports a `limits.databases` that is about to refuse new databases, or that nobody has chosen.

use super::observed::Observed;
use orion_api::admin::FLEET_FORMAT;
use orion_crds::condition::Status;
use orion_crds::group::{GroupLimits, condition, reason};
use orion_plan::Finding;

/// The default of `limits.databases` before format level 6. The API server has stored it in older objects.
pub(crate) const EARLIER_DATABASES: u32 = 10_000;

/// The condition LimitsSufficient, if the limit needs attention.
pub(super) fn finding(observed: &Observed) -> Option<Finding> {
    let (limit, status) = (
        observed.group.spec.limits.databases,
        observed.group.status.as_ref()?,
    );
    let total = status
        .databases
        .as_ref()
        .and_then(|databases| databases.total)
        .unwrap_or(0);
    let (reason, message) = if total > 0 && total >= limit - limit / 10 {
        (
            reason::NEAR_LIMIT,
            format!("the group has at least 90% of the {limit} databases that limits.databases allows"),
        )
    } else if limit == EARLIER_DATABASES && status.format_version >= Some(FLEET_FORMAT) {
        let default = GroupLimits::default().databases;
        (
            reason::EARLIER_LIMIT,
            format!(
                "limits.databases is {limit}, the default of earlier releases; remove the field to allow {default}"
            ),
        )
    } else {
        return None;
    };
    Some(Finding::new(
        condition::LIMITS_SUFFICIENT,
        Status::False,
        reason,
        message,
    ))
}
