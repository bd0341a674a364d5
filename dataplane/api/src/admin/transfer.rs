//! Copies of a database between object-store roots, for a move or a standby.
//!
//! A node has credentials for one store only, so the target pulls the pages from the source's client port. An
//! administrator obtains a [`Grant`] from the source and passes it to the target as a [`RemoteSource`]. The
//! target then calls the routes below `/transfers/`, which accept the grant's token and no other.

use super::{Arrival, OperationId, Successor};
use crate::{Epoch, GroupName};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// How long a move between roots may take if its request names no timeout.
pub const COPY_TIMEOUT_MS: u64 = 24 * 3_600_000;

/// The smallest bandwidth limit, in bytes per second.
pub const BANDWIDTH_MIN: u64 = 64 << 10;

/// Body of `PUT /databases/{name}/grants/{group}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestGrant {
    /// How long the grant must last. Without this, it lasts until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime_ms: Option<u64>,
}

/// Permits one group in another root to copy one database, and to ask for its move to that group.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grant {
    /// The bearer token for the routes below `/transfers/`.
    pub token: String,
    /// The database and its group.
    pub arrival: Arrival,
}

/// Tells a group how to reach the source of a database in another root.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemoteSource {
    /// The client URL of the source group.
    pub url: String,
    /// Additional CA certificates (PEM) to trust for the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The token of a grant.
    pub token: String,
    /// The most bytes that are copied per second. The last changes of a move are not limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<u64>,
}

/// Body of `POST /transfers/{database}/{group}`, which only Orion's servers send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TransferRequest {
    /// Asks for the [`Arrival`] of the database. It fails unless the source could carry out a move.
    Describe,
    /// Asks for the next changed pages. The reply is binary.
    Pull {
        /// The cursor of the previous reply, or an empty string.
        cursor: String,
        /// The size of pages at which the reply ends.
        bytes_max: u64,
        /// The move that the pages are for.
        #[schema(value_type = Option<String>)]
        operation: Option<OperationId>,
    },
    /// Asks the source to start a move to the group of the grant.
    Start {
        /// The id of the move, which the target has recorded.
        #[schema(value_type = String)]
        operation: OperationId,
        /// The client URL of the target group.
        url: String,
        /// Additional CA certificates (PEM) to trust for the URL.
        ca: Option<String>,
    },
    /// Says that the copy is nearly complete, so the source may stop the writes.
    Ready {
        /// The id of the move.
        #[schema(value_type = String)]
        operation: OperationId,
        /// The public keys that the target verifies tokens with.
        token_keys: Vec<String>,
        /// The target's standby in another root.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        standby: Option<GroupName>,
    },
    /// Asks the source to give the next epoch to the target. The reply says whether the target has it.
    Claim {
        /// The id of the move.
        #[schema(value_type = String)]
        operation: OperationId,
        /// The epoch of the database in the source.
        #[schema(value_type = u64)]
        epoch: Epoch,
    },
    /// Says that the target has given the move up.
    Withdraw {
        /// The id of the move.
        #[schema(value_type = String)]
        operation: OperationId,
        /// Why the target gave up.
        reason: String,
    },
    /// Says that the target's standby has the database, so the copy from before the move may go.
    Copied {
        /// The id of the move.
        #[schema(value_type = String)]
        operation: OperationId,
    },
    /// From the standby of a whole group: asks what kind of group the source is.
    DescribeGroup,
    /// From such a standby: confirms changes and asks for the next. The reply is binary.
    Follow {
        /// The encoded request.
        request: String,
    },
    /// From such a standby: says that it has taken over.
    Replaced(Successor),
}

/// How far a move between roots has copied its database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CopyProgress {
    /// The bytes of the database that the first pass has copied.
    pub copied_bytes: u64,
    /// The size of the database.
    pub total_bytes: u64,
}

impl fmt::Debug for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Grant");
        shown.field("arrival", &self.arrival).finish_non_exhaustive()
    }
}

impl fmt::Debug for RemoteSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("RemoteSource");
        shown.field("url", &self.url).finish_non_exhaustive()
    }
}
