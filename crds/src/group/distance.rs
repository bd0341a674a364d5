//! The settings that trade latency for reach.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A preset of the heartbeat, the lease and the election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Timings {
    /// For voters in one region.
    Region,
    /// For round trips of up to 150 ms.
    Continent,
    /// For round trips of up to 400 ms.
    World,
}

/// Where a write must be before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Durability {
    /// On the disks of a majority of the voters.
    Quorum,
    /// Also in the log archive.
    Archive,
    /// Also at the group's standby in another object-store root.
    Standby,
}
