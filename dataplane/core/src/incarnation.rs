//! The incarnation number of a replication group.

use serde::{Deserialize, Serialize};

/// Which life of a group's log: recovery of a group begins a new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);
