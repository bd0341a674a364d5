//! Why a move cannot start. PlacementMoves, changes of `spec.groupRef` and drains share these checks.

use orion_api::admin::{Refusal, RefusalReason};
use orion_api::{Code, Kind};
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;

/// Why a move cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The reason of a condition.
    pub reason: &'static str,
    /// The message of that condition.
    pub message: String,
    /// Whether waiting cannot remove it. A PlacementMove then fails at once.
    pub is_final: bool,
}

impl Obstacle {
    /// An obstacle that may go away.
    pub fn passing(reason: &'static str, message: impl Into<String>) -> Obstacle {
        Obstacle {
            reason,
            message: message.into(),
            is_final: false,
        }
    }

    /// An obstacle that stays.
    pub fn lasting(reason: &'static str, message: impl Into<String>) -> Obstacle {
        Obstacle {
            is_final: true,
            ..Obstacle::passing(reason, message)
        }
    }

    /// A server's error for a request about a rollout.
    pub fn of_rollout(code: Option<Code>, message: String) -> Obstacle {
        match code.map(Code::kind) {
            Some(Kind::Invalid | Kind::NotFound | Kind::Conflict | Kind::TooLarge | Kind::Quota) => {
                Obstacle::passing(reason::REFUSED, message)
            }
            _ => Obstacle::passing(reason::GROUP_NOT_READY, message),
        }
    }

    /// A group that does not answer.
    pub fn unanswered(group: &str) -> Obstacle {
        Obstacle::passing(
            reason::GROUP_NOT_READY,
            format!("the group {group} does not answer"),
        )
    }

    /// A standby group whose `objectStore.url` differs from that of its source.
    pub fn other_root(group: &str) -> Obstacle {
        let message = format!(
            "{group} has another objectStore.url, so it cannot follow the log archive; name a group with the same URL, or name {group} in failover.remoteStandby"
        );
        Obstacle::lasting(reason::OTHER_ROOT, message)
    }

    /// The target's refusal of a promotion. It is not repeated, because a later attempt could lose writes
    /// when nobody expects a takeover any more.
    pub fn promotion_refused(why: &str) -> Obstacle {
        let message = format!("{why}; to try again, create a new PlacementMove");
        Obstacle::lasting(reason::REFUSED, message)
    }

    /// The refusals of the two groups as one obstacle. A lasting refusal decides the reason.
    pub fn refused(refusals: &[Refusal]) -> Obstacle {
        let message = Refusal::join(refusals);
        let has = |reason| refusals.iter().any(|refusal| refusal.reason == reason);
        if has(RefusalReason::OtherRoot) {
            return Obstacle::lasting(reason::OTHER_ROOT, message);
        }
        if has(RefusalReason::OtherAuth) {
            return Obstacle::lasting(reason::OTHER_AUTH, message);
        }
        let reason = match refusals.first().map(|refusal| refusal.reason) {
            Some(RefusalReason::NoSuchGroup) => reason::GROUP_MISSING,
            Some(RefusalReason::NoRoom) => reason::NO_ROOM,
            Some(RefusalReason::NotSchedulable) => reason::GROUP_CLOSED,
            Some(RefusalReason::FormatPending) => reason::FORMAT_PENDING,
            Some(RefusalReason::MoveRunning | RefusalReason::AlreadyThere) => reason::OTHER_MOVE,
            Some(RefusalReason::Corrupt) => reason::CORRUPT,
            _ => reason::REFUSED,
        };
        Obstacle::passing(reason, message)
    }
}

/// What the object of a target group says about a move from one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TargetSeen {
    /// The group does not exist.
    #[default]
    Missing,
    /// Its `allowedNamespaces` does not admit the namespace.
    Refuses,
    /// It is being deleted.
    Deleting,
    /// It is being drained.
    Draining,
    /// Its `schedulable` is false.
    Unschedulable,
    /// It has no quorum.
    NotReady,
    /// It takes databases. The groups themselves check room, root, auth settings and format level.
    Open,
}

impl TargetSeen {
    /// Why no database can move from `source` to `target`, which this value describes.
    pub fn obstacle(self, source: &GroupRef, target: &GroupRef) -> Option<Obstacle> {
        let name = &target.name;
        let (reason, message) = match self {
            TargetSeen::Missing => (reason::GROUP_MISSING, format!("group {name} does not exist")),
            TargetSeen::Refuses => (
                reason::NAMESPACE_REFUSED,
                format!("allowedNamespaces of {name} does not admit the database's namespace"),
            ),
            _ if source.name == *name => {
                let message = format!(
                    "both groups are named {name}, and the groups of a move or a standby need different names"
                );
                return Some(Obstacle::lasting(reason::OTHER_ROOT, message));
            }
            TargetSeen::Deleting => (reason::GROUP_CLOSED, format!("{name} is being deleted")),
            TargetSeen::Draining => (reason::GROUP_CLOSED, format!("{name} is being drained")),
            TargetSeen::Unschedulable => (
                reason::GROUP_CLOSED,
                format!("spec.schedulable of {name} is false"),
            ),
            TargetSeen::NotReady => (reason::GROUP_NOT_READY, format!("group {name} is not ready")),
            TargetSeen::Open => return None,
        };
        Some(Obstacle::passing(reason, message))
    }
}
