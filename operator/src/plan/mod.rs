//! The operator's decisions, as pure functions from the observed state to actions.
//!
//! `effects` applies the actions and then observes again. State that could not be observed is
//! [`Seen::Unknown`], and a plan must then be safe in the worst case.
//!
//! A plan contains only actions that are safe now, in order. The operator can be killed between any two of
//! them, so every prefix of a plan must be safe. An action that depends on the result of another waits for a
//! later reconcile.
//!
//! INVARIANTS, checked for every plan by `lint` and over random histories by `tests/planner/convergence.rs`:
//! 1. A voter is never removed. It is first demoted, by a joint change that yields the desired voters at
//!    once.
//! 2. No action leaves fewer running voters than a majority, if there was one.
//! 3. One pod is restarted at a time. The leader is last, after it has transferred leadership.
//! 4. A disk is deleted only when its member is out of Raft, and was removed while the spec said Delete.
//! 5. A member number is never reused.

mod action;
mod certificates;
mod check;
mod disks;
mod drain;
mod failover;
mod fleet;
mod forwarding;
mod group;
mod health;
mod joining;
mod keys;
mod limits;
mod lint;
mod membership;
mod move_notices;
mod notices;
mod observed;
mod pair;
mod recovery;
mod roll;
mod roster;
mod status;
mod store;
mod takeover;
mod trust;
mod view;

pub use action::{Action, Restart};
pub use certificates::{Lifetimes, PeersSeen, Roots, Shown, Span, Step, plan_certificates};
pub use drain::{Departure, DrainPlan, DrainRefusal, DrainSeen, Resident, plan_drain};
pub use failover::FailoverSeen;
pub use fleet::{Decision, FleetObserved, FleetPlan, FleetStep, GroupOfFleet, plan_fleet};
pub use group::{Plan, configured, is_to_run, plan_group, voters_now};
pub use joining::{Joining, fleet_problem, plan_joining, shares_authority};
pub use keys::{Behind, KeyStep, KeyTimes, KeysSeen, NextKey, OldKey, plan_keys};
pub(crate) use limits::EARLIER_DATABASES;
pub use lint::lint;
pub use move_notices::{move_notices, moved_key_notice, started_notice};
pub use notices::{
    Notice, action_notice, database_action_notice, database_notices, group_notices, key_notice,
    retained_notice,
};
pub use observed::{
    Certificates, ClaimSeen, Credentials, DatabasesSeen, HelperSeen, MemberSeen, Membership, Observed,
    PodProblem, PodProblemKind, PodSeen, RaftMember, Refusal,
};
pub use orion_plan::{
    AfterCancel, DatabaseAction, DatabaseObserved, DatabasePlan, Follower, GroupSeen, HISTORY_AGE_MAX,
    MoveAction, MoveObserved, MoveStep, ObjectsSeen, Obstacle, Origin, OriginSeen, PlacementSeen,
    PromotionSeen, PromotionSubject, RemoteVersion, RestoreAttempts, RestoreOutcome, RestoreSeen, Rotation,
    Seen, SourceSeen, StandbyAction, StandbySeen, SubjectSeen, Surroundings, TargetSeen, claims, group_of,
    is_adopted, is_finished, is_loaded, is_made_for, keys_secret_name, main_secret_name, name_in_group,
    names_point, needed_parent, needs_origin, next_attempt, note_limits, operation_of, origin_id,
    plan_database, plan_move, possible_names, present_group, promotion_id, qualified, recorded_id, relocated,
    seeding, shared_secret, shown_size, standby_groups, target_of, text_of, wants_move,
};
pub use pair::{PairPlan, PairSeen, PairStep, plan_pair, remote_standby_of};
pub use trust::authoritative_answer;
