//! The pure part of leader election: [`Watched`] decides whether to renew, take or wait for a Lease. It uses
//! only the local clock. The timestamps in a Lease are informational.

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use std::time::{Duration, Instant};

/// What to do after reading the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// It is ours.
    Renew,
    /// The Lease is free, or its holder did not renew it in time.
    Take,
    /// Another one holds it.
    Wait,
}

/// The last version that was seen, and since when it is the last.
#[derive(Clone, Debug, Default)]
pub(super) struct Watched {
    seen: Option<(String, Instant)>,
}

impl Watched {
    /// Whether a missing Lease may be created. A deleted Lease may still have a holder that renewed it after
    /// it was last seen.
    pub(super) fn may_make(&mut self, duration: Duration, now: Instant) -> bool {
        let Some((version, since)) = &mut self.seen else {
            return true;
        };
        if !std::mem::take(version).is_empty() {
            *since = now;
        }
        now.saturating_duration_since(*since) >= duration
    }

    /// Decides what to do about the Lease that was read.
    ///
    /// INVARIANT: another replica's Lease is taken only after this process has seen the same version for the
    /// Lease's whole duration. The writer of that version stops earlier, because it counts from before it
    /// sent the write (`Held`). Tested by `a_lease_is_taken_only_when_it_was_still_for_its_duration` and
    /// `a_holder_without_the_server_stops_before_another_begins`.
    pub(super) fn step(&mut self, lease: &Lease, own: &str, now: Instant) -> Step {
        let version = lease.metadata.resource_version.clone().unwrap_or_default();
        let since = match &self.seen {
            Some((seen, since)) if *seen == version => *since,
            _ => {
                self.seen = Some((version, now));
                now
            }
        };
        let spec = lease.spec.clone().unwrap_or_default();
        let holder = spec.holder_identity.unwrap_or_default();
        let seconds = spec
            .lease_duration_seconds
            .and_then(|seconds| u64::try_from(seconds).ok());
        let duration = Duration::from_secs(seconds.unwrap_or(0));
        match holder.as_str() {
            "" => Step::Take,
            holder if holder == own => Step::Renew,
            _ if now.saturating_duration_since(since) >= duration => Step::Take,
            _ => Step::Wait,
        }
    }
}

/// The Lease as its holder writes it.
pub(super) fn held(lease: &Lease, own: &str, duration: Duration) -> Lease {
    let before = lease.spec.clone().unwrap_or_default();
    let is_new = before.holder_identity.as_deref() != Some(own);
    let now = MicroTime(Timestamp::now());
    let transitions = before.lease_transitions.unwrap_or(0) + i32::from(is_new);
    Lease {
        metadata: lease.metadata.clone(),
        spec: Some(LeaseSpec {
            holder_identity: Some(own.to_owned()),
            lease_duration_seconds: i32::try_from(duration.as_secs()).ok(),
            acquire_time: if is_new {
                Some(now.clone())
            } else {
                before.acquire_time
            },
            renew_time: Some(now),
            lease_transitions: Some(transitions),
            ..LeaseSpec::default()
        }),
    }
}

/// The Lease without a holder, which another replica can take at once.
pub(super) fn released(lease: &Lease) -> Lease {
    let mut released = lease.clone();
    let spec = released.spec.get_or_insert_default();
    spec.holder_identity = Some(String::new());
    spec.renew_time = Some(MicroTime(Timestamp::now()));
    released
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const SECOND: Duration = Duration::from_secs(1);

    fn lease(holder: &str, version: &str) -> Lease {
        let lease = json!({
            "metadata": {"name": "orion-operator", "resourceVersion": version},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15, "leaseTransitions": 4}
        });
        serde_json::from_value(lease).expect("a Lease")
    }

    #[test]
    fn a_lease_that_was_deleted_is_made_after_its_duration() {
        let (mut watched, begin) = (Watched::default(), Instant::now());
        assert!(watched.may_make(15 * SECOND, begin), "there never was one");
        watched.step(&lease("other", "1"), "own", begin);
        let may = [2, 16, 17].map(|at| watched.may_make(15 * SECOND, begin + at * SECOND));
        assert_eq!(may, [false, false, true]);
    }

    #[test]
    fn a_lease_is_taken_only_when_it_was_still_for_its_duration() {
        let (mut watched, begin) = (Watched::default(), Instant::now());
        assert_eq!(watched.step(&lease("other", "1"), "own", begin), Step::Wait);
        assert_eq!(
            watched.step(&lease("other", "1"), "own", begin + 14 * SECOND),
            Step::Wait
        );
        // Renewed: the time begins anew.
        assert_eq!(
            watched.step(&lease("other", "2"), "own", begin + 15 * SECOND),
            Step::Wait
        );
        assert_eq!(
            watched.step(&lease("other", "2"), "own", begin + 29 * SECOND),
            Step::Wait
        );
        assert_eq!(
            watched.step(&lease("other", "2"), "own", begin + 30 * SECOND),
            Step::Take
        );
    }

    #[test]
    fn a_released_lease_is_taken_at_once_and_the_own_one_is_kept() {
        let (mut watched, now) = (Watched::default(), Instant::now());
        let released = released(&lease("other", "1"));
        assert_eq!(watched.step(&released, "own", now), Step::Take);
        assert_eq!(watched.step(&lease("own", "1"), "own", now), Step::Renew);
    }

    #[test]
    fn transitions_count_holders_and_not_renewals() {
        let taken = held(&lease("other", "1"), "own", 15 * SECOND);
        let renewed = held(&taken, "own", 15 * SECOND);
        let transitions = |lease: &Lease| lease.spec.clone().and_then(|spec| spec.lease_transitions);
        assert_eq!((transitions(&taken), transitions(&renewed)), (Some(5), Some(5)));
        assert_eq!(renewed.metadata.resource_version.as_deref(), Some("1"));
    }
}
