//! Pure planners for Databases, PlacementMoves and a group's placement settings.
//!
//! The operator and a standalone server must treat these resources alike, so the decisions are made here,
//! without I/O. Each of them observes the current state, calls a planner, applies the actions and observes
//! again.
//!
//! [`plan_database`] creates, restores or adopts a database in its group, maintains its Secret and Service,
//! and drops it when the object is deleted with the policy Delete. [`plan_move`] plans a PlacementMove, and
//! [`plan_settings`] plans a group's placement settings.
//!
//! INVARIANT: a database is dropped only if the object is being deleted, its policy is Delete, and the
//! database has the id that this object created or adopted. Tested by
//! `only_the_own_database_is_dropped_and_only_on_request`.

mod admission;
mod adoption;
mod attempt;
mod controls;
mod drain;
mod dump;
mod expiry;
mod failover;
mod finding;
mod limits;
mod load;
mod mode;
mod moves;
mod obstacle;
mod place;
mod placement;
mod planner;
mod policies;
mod progress;
mod restore;
mod rollout;
mod rotation;
mod script;
mod secrets;
mod seen;
mod settings;
mod source;
mod sql_tasks;
mod standbys;
mod status;
mod time;
mod unsupported;

pub use adoption::{claims, is_adopted, is_made_for, recorded_id};
pub use attempt::{AfterCancel, next_attempt};
pub use drain::drain_finding;
pub use dump::{
    DumpOpening, DumpShape, DumpTranslator, escape_bytes, is_dump_of_sqlite3, module_inserted_by,
};
pub use failover::{Follower, failover_finding, seeding};
pub use finding::{Finding, shortened, timed};
pub use limits::{note_limits, shown_size};
pub use load::{Load, refused_script, script_of};
pub use mode::{Located, mode_finding};
pub use moves::{
    MoveAction, MoveObserved, MoveStep, PromotionSeen, PromotionSubject, REBALANCE, REPAIR_STEP, SubjectSeen,
    is_finished, operation_of, plan_move, promotion_id, target_of,
};
pub use obstacle::{Obstacle, TargetSeen};
pub use place::{group_of, name_in_group, possible_names, present_group, qualified, relocated, wants_move};
pub use placement::{FleetSeen, PlacementSeen};
pub use progress::group_progress;
pub use restore::{
    HISTORY_AGE_MAX, Origin, OriginSeen, RemoteVersion, RestoreAttempts, RestoreOutcome, RestoreSeen,
    names_point, needed_parent, needs_origin, origin_id, restore_delay,
};
pub use rollout::{RolloutObserved, RolloutStep, RolloutStepAction, plan_rollout, rollout_request};
pub use rotation::Rotation;
pub use secrets::{keys_secret_name, main_secret_name, shared_secret};
pub use seen::Seen;
pub use settings::{SettingsPlan, Surroundings, plan_settings};
pub use source::{SourceSeen, is_loaded};
pub use sql_tasks::{
    MigrationSummaries, SqlAttempt, SqlAttempts, SqlChange, SqlOutcome, SqlSeen, SqlTask, awaits_sql,
    config_map_entries, migrations_config_map, read_migrations,
};
pub use standbys::{StandbyAction, StandbySeen, standby_groups};
pub use time::{now, text_of, unix_ms};

use orion_api::admin::{
    ChangeDatabase, CreateDatabase, Database as DatabaseInfo, OperationId, StartMove, StartRestore, TokenKeys,
};
use orion_api::{DatabaseId, DatabaseName};
use orion_crds::Database;
use orion_crds::database::DatabaseStatus;
use orion_crds::reference::GroupRef;
use planner::Planner;

/// All that a database's plan is made from.
#[derive(Clone, Debug)]
pub struct DatabaseObserved {
    /// The object, with its spec and the status that was written last.
    pub database: Database,
    /// Its group.
    pub group: GroupSeen,
    /// What its group has under the name that it would get.
    pub actual: Seen<Option<DatabaseInfo>>,
    /// Its Secret and its Service; none where there are no such things.
    pub objects: Option<ObjectsSeen>,
    /// What became of the script that it begins with.
    pub source: SourceSeen,
    /// Its migrations, and the last attempt to apply them or its change feed.
    pub sql: SqlSeen,
    /// The restore or branch that creates it, or its restore in place.
    pub restore: RestoreSeen,
    /// Its earliest restorable time, as Unix time in milliseconds.
    pub earliest_ms: Seen<Option<u64>>,
    /// Whose signature is to count under its tokens; None: as it is.
    pub token_keys: Option<TokenKeys>,
    /// How far another key for them is.
    pub rotation: Rotation,
    /// Where applications reach it, once it is there.
    pub endpoint: String,
    /// Whether its namespace is being deleted, and its group with it. The data then stays.
    pub namespace_goes: bool,
    /// What the group refused at the last attempt, or why it cannot be asked.
    pub refused: Option<String>,
    /// Whether another object stands for the same database: it is not dropped with this one then, nor taken
    /// from that.
    pub is_adopted: bool,
    /// The group that its spec names, and its moves.
    pub placement: PlacementSeen,
    /// Its standbys, one for each of [`standby_groups`].
    pub standbys: Vec<StandbySeen>,
}

/// What was seen of a database's Secret and Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectsSeen {
    /// The kinds and names of conflicting objects that have another owner.
    pub foreign: Vec<String>,
    /// Why the API server does not take one of them.
    pub refused: Option<String>,
    /// Whether it is only the Service that is in the way or refused.
    pub is_service_at_fault: bool,
    /// Whether they are as they are to be, and none is left that the spec names no more.
    pub are_right: bool,
    /// Whether a Secret that the spec names is not there at all.
    pub is_secret_missing: bool,
    /// Whether the write must wait, for the rate limiter or for a signing key.
    pub must_wait: bool,
    /// Whether it is the latter: its keys are lost.
    pub are_keys_lost: bool,
    /// The key that signs the tokens, as the status names it. None if the group requires no tokens.
    pub token_key: Option<String>,
}

/// What was seen of a database's group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupSeen {
    /// There is none.
    Missing,
    /// It does not let the namespace in.
    Refuses,
    /// It is there.
    There {
        /// Whether it serves.
        is_ready: bool,
        /// Whether it takes new databases.
        is_schedulable: bool,
        /// Whether it goes.
        is_deleting: bool,
    },
}

/// Finalizer of objects whose end is carried out.
pub const FINALIZER: &str = "orion-db.dev/finalizer";

/// Annotation that people set on an object that is being deleted: let it go, the data stays.
pub const ABANDON: &str = "orion-db.dev/abandon";

/// Annotation that people set on a group or a database: another value than before replaces the key that signs
/// its tokens.
pub const ROTATE_TOKEN: &str = "orion-db.dev/rotate-token";

/// One thing to do for a database.
#[derive(Clone, Debug, PartialEq)]
pub enum DatabaseAction {
    /// Put the finalizer on: before the database is made.
    AddFinalizer,
    /// Make it in its group.
    Create(CreateDatabase),
    /// Start or poll the job that creates it as a copy of another database.
    Restore(StartRestore),
    /// Start or poll the job that replaces its contents.
    RestoreInPlace(DatabaseName, OperationId, orion_api::admin::RestoreInPlace),
    /// Run the script that it begins with.
    Load(DatabaseName),
    /// Set its change feed, or apply its migrations.
    RunSql(SqlTask),
    /// Change its limits, its policies or its trusted token keys.
    Change(DatabaseName, ChangeDatabase),
    /// Apply its Secrets and its Service, and delete those that the spec names no more.
    ApplyObjects,
    /// Drop it in its group, and no other one that has its name by then.
    Drop(DatabaseName, DatabaseId),
    /// Start a move to the group that the spec names.
    StartMove(DatabaseName, OperationId, StartMove),
    /// Cancel a running move, for this reason.
    CancelMove(DatabaseName, OperationId, &'static str),
    /// Declare or remove its standby in this group.
    Standby(GroupRef, StandbyAction),
    /// Let the object go.
    RemoveFinalizer,
}

impl DatabaseAction {
    /// In one word, for people and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            DatabaseAction::AddFinalizer => "AddFinalizer",
            DatabaseAction::Create(_) => "Create",
            DatabaseAction::Restore(_) => "Restore",
            DatabaseAction::RestoreInPlace(..) => "RestoreInPlace",
            DatabaseAction::Load(_) => "Load",
            DatabaseAction::RunSql(_) => "RunSql",
            DatabaseAction::Change(..) => "Change",
            DatabaseAction::ApplyObjects => "ApplyObjects",
            DatabaseAction::Drop(..) => "Drop",
            DatabaseAction::StartMove(..) => "StartMove",
            DatabaseAction::CancelMove(..) => "CancelMove",
            DatabaseAction::Standby(_, StandbyAction::Declare(..)) => "DeclareStandby",
            DatabaseAction::Standby(_, StandbyAction::Remove(_)) => "RemoveStandby",
            DatabaseAction::RemoveFinalizer => "RemoveFinalizer",
        }
    }
}

/// What is to be done now, and what is said.
#[derive(Clone, Debug, PartialEq)]
pub struct DatabasePlan {
    /// In this order.
    pub actions: Vec<DatabaseAction>,
    /// Written after them.
    pub status: DatabaseStatus,
}

/// Plans one step of a database.
pub fn plan_database(observed: &DatabaseObserved, now: &str) -> DatabasePlan {
    let mut planner = Planner::new(observed, now);
    let actual = match observed.database.metadata.deletion_timestamp.is_some() {
        true => planner.delete(),
        false => planner.reconcile(now),
    };
    let status = planner.status(actual.as_ref(), now);
    DatabasePlan {
        actions: planner.actions,
        status,
    }
}
