//! JSON request and response types of the admin API (`/_orion/v1/…`).
//!
//! The server, the typed client, the CLI and the operator share these types, and the OpenAPI document is
//! generated from them. Every request that changes state is idempotent and returns the resource. Fields are
//! only ever added, and readers ignore unknown fields.

mod controls;
mod database;
mod deprecated;
mod distance;
mod erasure;
mod fleet;
mod history;
mod import;
mod metrics;
mod moves;
mod object;
mod operations;
mod overview;
mod pairs;
mod placement;
mod placer;
mod rollout;
mod running_write;
mod standby;
mod token;
mod token_keys;
mod topology;
mod transfer;
mod usage;

pub use controls::{Block, BlockScope, Controls, Quotas, QuotasChange, Selector, TENANT_FORMAT};
pub use database::{
    ChangeDatabase, CreateDatabase, Database, DatabaseChecksum, DatabaseList, DatabaseState,
    IDEMPOTENCY_KEY_BYTES_MAX, Limits, LimitsChange, ListDatabases, POLICY_FORMAT, Parent, Precondition,
};
#[allow(deprecated, reason = "re-exports the former names")]
pub use deprecated::{Trouble, TroubleKind};
pub use distance::{
    DISTANCE_FORMAT, Durability, DurabilityOrigin, NeededDurability, OfferedDurability, Timings,
};
pub use erasure::{Erasure, Remainder, RemainderKind};
pub use fleet::{
    ChangePin, DatabaseLoad, Explanation, FLEET_FORMAT, Fleet, FleetGroup, LOCAL_HEADER, PlacementCause,
    PlannedMove, Rebalance, SCALING_FORMAT,
};
pub use history::{GetHistory, History, Job, JobPhase, RestoreInPlace, RestoreSource, StartRestore};
pub use import::{IMPORT_FORMAT, IMPORT_PART_BYTES, Import, ImportPart, ImportPhase, StartImport};
pub use metrics::{BlobMetrics, IdempotencyMetrics, Metrics, PlacementMetrics, RaftMetrics, StorageMetrics};
pub use moves::{
    Arrival, ArrivalCheck, CancelOperation, CopyOptions, MOVE_FORMAT, MovePhase, MovePlan, Operation,
    OperationId, OperationList, OperationStatus, PhaseChange, ProbeForwarding, Probed, Refusal,
    RefusalReason, RepairOperation, StartMove,
};
pub use object::{AppliedObject, ObjectList, Outcome};
pub use overview::{
    DatabaseOrder, DatabaseSearch, FoundDatabase, GetStatus, SchemaGroup, SchemaId, SearchDatabases, Status,
};
pub use pairs::{FollowSource, NameStandby, Pairing, RemoteStandby, RemoveStandby, Successor};
pub use placement::{
    CONCURRENT_MOVES_MAX, ChangePlacement, CreateGroup, DrainStatus, GroupPlacement, MemberSettings,
    PlacementMode, REGION_BYTES_MAX, Topology,
};
pub use placer::place;
pub use rollout::{
    ChangeRollout, DatabaseSelection, Finding, FindingGroup, FindingKind, GetRolloutReport, LongestLock,
    ROLLOUT_FORMAT, Rollout, RolloutAction, RolloutCounts, RolloutEntry, RolloutList, RolloutOutcome,
    RolloutPlan, RolloutReport, RolloutState, StartRollout, Wave,
};
pub use running_write::{RunningWrite, WriteActivity};
pub use standby::{
    DEFAULT_MAX_STALENESS_MS, DeclareStandby, FAILOVER_MS_MIN, FailoverSettings, FollowedGroup, Promotion,
    RemoteTenant, STANDBY_SOURCES_MAX, Standby, StandbyList, StandbyState, StartPromotion, Takeover,
};
pub use token::{CreateToken, Token};
pub use token_keys::{TOKEN_KEYS_FORMAT, TOKEN_KEYS_MAX, TokenKeys};
pub use topology::{
    ChangeFormatLevel, ChangeLeader, ChangeMembers, DiskSpace, END_FORMAT, EndGroup, Group, GroupList,
    Member, Node, NodeList, Problem, ProblemKind, RaftState, Role,
};
pub use transfer::{
    BANDWIDTH_MIN, COPY_TIMEOUT_MS, CopyProgress, Grant, RemoteSource, RequestGrant, TransferRequest,
};
pub use usage::{GetUsage, Usage, UsagePeriod, month_of};

/// The path prefix of all admin routes.
pub const ROOT: &str = "/_orion/v1";
