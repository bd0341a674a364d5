//! Decisions, without I/O: what was seen goes in, what is to be done now comes out. `effects` carries it out and decides
//! nothing; after that everything is looked at anew. What could not be seen is a value too ([`Seen::Unknown`]), and a
//! plan for it does nothing that could hurt if the truth were the worst.
//!
//! A plan holds only actions that may be carried out now, in this order, and any prefix of it may be all that happens:
//! the operator can be killed between two of them. So what must come after something else waits for a later look.
//!
//! INVARIANTS, checked for every plan by `lint` and over random histories by `tests/planner/convergence.rs`:
//! 1. Whoever votes is not removed: first it stops voting, by a joint change that gives the wanted voters at once.
//! 2. No action leaves fewer running voters than a majority, if there was one.
//! 3. One pod is restarted at a time; the leader last, after it handed over.
//! 4. A disk is deleted only when its member is out of Raft, and was removed while the spec said Delete.
//! 5. A number of a member is never used again.

mod action;
mod certificates;
mod disks;
mod drain;
mod forwarding;
mod group;
mod health;
mod keys;
mod lint;
mod membership;
mod move_notices;
mod notices;
mod observed;
mod recovery;
mod roll;
mod roster;
mod status;
mod store;
mod trust;
mod view;

pub use action::{Action, Restart};
pub use certificates::{Lifetimes, PeersSeen, Roots, Shown, Span, Step, plan_certificates};
pub use drain::{Departure, DrainPlan, DrainRefusal, DrainSeen, Resident, plan_drain};
pub use group::{Plan, configured, is_to_run, plan_group, voters_now};
pub use keys::{Behind, KeyStep, KeyTimes, KeysSeen, NextKey, OldKey, plan_keys};
pub use lint::lint;
pub use move_notices::{move_notices, moved_key_notice, started_notice};
pub use notices::{
    Notice, action_notice, database_action_notice, database_notices, group_notices, key_notice,
    retained_notice,
};
pub use observed::{
    Certificates, ClaimSeen, Credentials, DatabasesSeen, MemberSeen, Membership, Observed, PodProblem,
    PodProblemKind, PodSeen, RaftMember, Refusal,
};
pub use orion_plan::{
    AfterCancel, DatabaseAction, DatabaseObserved, DatabasePlan, GroupSeen, MoveAction, MoveObserved,
    MoveStep, ObjectsSeen, Obstacle, PlacementSeen, Rotation, Seen, SourceSeen, SubjectSeen, TargetSeen,
    claims, group_of, is_adopted, is_finished, is_loaded, is_made_for, keys_secret_name, main_secret_name,
    name_in_group, next_attempt, note_limits, operation_of, plan_database, plan_move, possible_names,
    present_group, qualified, recorded_id, relocated, shared_secret, shown_size, target_of, wants_move,
};
pub use recovery::RecoverySeen;
pub use trust::authoritative_answer;
