//! The condition that reports a drain.

use crate::finding::Finding;
use orion_api::admin::DrainStatus;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};

/// The condition Drained of a group that is being drained.
pub fn drain_finding(progress: &DrainStatus) -> Finding {
    let DrainStatus {
        remaining, moving, ..
    } = progress;
    let (status, reason, message) = match &progress.waiting {
        _ if *remaining == 0 => (
            Status::True,
            reason::AS_WISHED,
            "the group holds no databases".to_owned(),
        ),
        Some(why) => (
            Status::False,
            reason::DRAIN_BLOCKED,
            format!("the drain waits (databases left: {remaining}): {why}"),
        ),
        None => (
            Status::False,
            reason::DRAINING,
            format!("databases left: {remaining}, moving now: {moving}"),
        ),
    };
    Finding::new(condition::DRAINED, status, reason, message)
}
