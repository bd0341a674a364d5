//! A JSON summary of one node's metrics, for people and the operator. The full set is at `/metrics`, in
//! Prometheus format.

use crate::{GroupName, LogIndex};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Response of `GET /metrics` in the admin API.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Metrics {
    /// One item for each group that has a member on this node.
    pub raft: Vec<RaftMetrics>,
    /// Storage usage on this node.
    pub storage: StorageMetrics,
    /// Object store traffic.
    pub blob: BlobMetrics,
    /// Placement operations, such as moves.
    pub placement: PlacementMetrics,
    /// Usage of idempotency keys.
    pub idempotency: IdempotencyMetrics,
}

/// Raft metrics of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RaftMetrics {
    /// Name of the group.
    #[schema(value_type = String)]
    pub group: GroupName,
    /// The current Raft term.
    pub term: u64,
    /// Whether this node is the group's leader.
    pub is_leader: bool,
    /// Index of the last entry applied on this node.
    #[schema(value_type = u64)]
    pub applied_index: LogIndex,
    /// Number of committed entries that this node has not applied yet.
    pub apply_lag: u64,
    /// Entries proposed by this node since it started.
    pub entries_total: u64,
    /// Transactions contained in those entries.
    pub transactions_total: u64,
}

/// Storage usage of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorageMetrics {
    /// Number of databases in the catalog, excluding tombstones.
    pub databases: u64,
    /// Number of databases that have state in memory.
    pub open_databases: u64,
    /// Number of committed pages that are not yet materialized to the object store.
    pub overlay_pages: u64,
    /// Size of those pages in bytes.
    pub overlay_bytes: u64,
    /// Age of the oldest commit that is not yet materialized.
    pub unmaterialized_age_ms: u64,
    /// Size of the in-memory page cache.
    pub page_cache_bytes: u64,
    /// Size of the Raft log on disk.
    pub log_bytes: u64,
}

/// Object store traffic since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BlobMetrics {
    /// Requests by kind.
    pub requests_total: BTreeMap<String, u64>,
    /// Errors by kind of request.
    pub errors_total: BTreeMap<String, u64>,
    /// Bytes downloaded.
    pub read_bytes_total: u64,
    /// Bytes uploaded.
    pub written_bytes_total: u64,
}

/// Placement operations by phase.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlacementMetrics {
    /// Number of operations in each phase.
    pub operations: BTreeMap<String, u64>,
}

/// Idempotency keys of this node's databases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IdempotencyMetrics {
    /// Number of stored keys.
    pub records: u64,
    /// Responses replayed from a stored record since the node started.
    pub reused_total: u64,
    /// Requests that reused a key with different content since the node started.
    pub conflicts_total: u64,
}
