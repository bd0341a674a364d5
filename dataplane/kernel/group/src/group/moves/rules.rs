//! Which step of a move may follow which. The state machine and the model (`model/moves.rs`) both use
//! [`next`].
//!
//! ```text
//! source   Planned ─Fence→ Fenced ─Release→ Switching ─Complete→ Completed
//!             └────Abort─────┴→ Aborted ←─Attach─┘
//! target   Planned ─Claim→ Switching ─Attach→ Completed
//!             └─Abort→ Aborted ←┘ (only after it has lost the epoch)
//! ```
//!
//! The record of a promotion exists only in the target, and starts at `Switching`.
//!
//! INVARIANT: after `Release` the source cannot serve again by its own log alone, and after `Claim` the
//! target cannot withdraw by its own log alone. From there the owner chain decides. Tested by the model's
//! injected bugs `UnfencesAfterRelease` and `WithdrawsAfterClaim`.

use orion_raft::raft::Refused;

/// The part that a group has in a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The database leaves the group.
    Source,
    /// The database comes to the group.
    Target,
}

/// How far a group is with a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stage {
    /// The move is recorded.
    Planned,
    /// The source commits nothing more.
    Fenced,
    /// The source has released the database, or the target claims it.
    Switching,
    /// The target owns the database.
    Completed,
    /// The source keeps the database.
    Aborted,
}

impl Stage {
    /// Whether the move has neither completed nor been aborted.
    pub fn is_running(self) -> bool {
        !matches!(self, Stage::Completed | Stage::Aborted)
    }
}

/// A step of a recorded move, without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Step {
    Fence,
    Release,
    Claim,
    Attach,
    Complete,
    Abort,
    /// An abort after the owner chain gave the next epoch to another group.
    LoseEpoch,
}

/// The stage after a step.
pub(crate) fn next(side: Side, stage: Stage, step: Step) -> Result<Stage, Refused> {
    use {Side::*, Stage::*, Step::*};
    match (side, stage, step) {
        (Source, Planned, Fence) => Ok(Fenced),
        (Source, Fenced, Release) | (Target, Planned, Claim) => Ok(Switching),
        (Source, Switching, Complete) | (Target, Switching, Attach) => Ok(Completed),
        (_, Planned | Fenced, Abort) | (Source, Switching, Attach) | (Target, Switching, LoseEpoch) => {
            Ok(Aborted)
        }
        // This only tells the source's leader to race the target for the epoch.
        (Source, Switching, Abort) => Ok(Switching),
        _ => Err(Refused::MoveStage),
    }
}
