//! The incarnation number of a replication group.

use serde::{Deserialize, Serialize};

/// Identifies one history of a group's log. Each recovery of the group starts a new incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);
