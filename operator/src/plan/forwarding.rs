//! How long a deleted group stays for the databases that have moved away from it.
//!
//! A group forwards requests for such a database for as long as the group exists. Applications may still use
//! the group's URL, so the deletion waits for `auth.rotationOverlap` after the last move: the same time that
//! applications have to reload their token.

use super::health::date;
use super::observed::Observed;
use k8s_openapi::jiff::Timestamp;
use orion_crds::group::reason;
use orion_plan::Seen;

/// Whether a group still has to forward requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Forwarding {
    /// It does not, or it is not being deleted.
    Over,
    /// It does until this time, in Unix seconds.
    Until(i64),
    /// Its leader has not yet said when the last database left.
    Unknown,
}

impl Forwarding {
    pub(super) fn of(observed: &Observed, now: &str) -> Forwarding {
        let group = &observed.group;
        // The pods go with the namespace, and a hibernated group has none.
        if group.metadata.deletion_timestamp.is_none() || observed.namespace_goes || group.spec.hibernated {
            return Forwarding::Over;
        }
        let seconds = |text: &str| text.parse().ok().map(Timestamp::as_second);
        let overlap = group.spec.auth.rotation_overlap.std();
        let overlap = overlap.and_then(|overlap| i64::try_from(overlap.as_secs()).ok());
        let recorded = group
            .status
            .as_ref()
            .and_then(|status| seconds(status.forwards_until.as_deref()?));
        let end = match observed.last_departure {
            Seen::Known(Some(left)) => {
                let end = left.saturating_add(overlap.unwrap_or(i64::MAX));
                Some(end.min(Timestamp::MAX.as_second()))
            }
            Seen::Unknown if recorded.is_none() => return Forwarding::Unknown,
            // An election does not end the delay.
            Seen::Known(None) | Seen::Unknown => recorded,
        };
        match end.filter(|end| Some(*end) > seconds(now)) {
            Some(end) => Forwarding::Until(end),
            None => Forwarding::Over,
        }
    }

    pub(super) fn until(self) -> Option<i64> {
        match self {
            Forwarding::Until(end) => Some(end),
            Forwarding::Over | Forwarding::Unknown => None,
        }
    }

    /// The reason and the message of DeletionBlocked.
    pub(super) fn blocker(self) -> Option<(&'static str, String)> {
        match self {
            Forwarding::Over => None,
            Forwarding::Until(end) => Some((
                reason::FORWARDING,
                format!(
                    "the group forwards requests for databases that have moved away until {}; to delete it sooner, lower spec.auth.rotationOverlap",
                    date(end)
                ),
            )),
            Forwarding::Unknown => Some((
                reason::UNKNOWN,
                "the leader has not yet reported when the last database moved away".to_owned(),
            )),
        }
    }
}
