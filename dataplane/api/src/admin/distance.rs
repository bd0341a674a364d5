//! The settings that trade latency for reach: a group's Raft timings, and the durability of writes.

use super::PlacementMode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The format level that timings, durability and a standby of a whole group in another root need.
pub const DISTANCE_FORMAT: u32 = 6;

/// How quickly the members of a group expect to hear from each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Timings {
    /// The interval between the leader's heartbeats: 100 to 500.
    pub heartbeat_ms: u64,
    /// How long a follower votes for no other member after a heartbeat: from three heartbeats to 10,000. It
    /// should be at least four round trips between the voters.
    pub lease_ms: u64,
    /// How long a follower waits for a heartbeat before it starts an election: more than the lease, and at
    /// most 30,000. Each follower adds up to a third at random.
    pub election_timeout_ms: u64,
}

impl Default for Timings {
    fn default() -> Timings {
        Timings::REGION
    }
}

impl Timings {
    /// For voters in one region.
    pub const REGION: Timings = Timings::new(100, 300, 450);

    /// For round trips of up to 150 ms.
    pub const CONTINENT: Timings = Timings::new(200, 1000, 1500);

    /// For round trips of up to 400 ms.
    pub const WORLD: Timings = Timings::new(250, 2000, 3000);

    /// The presets with their names.
    pub const PRESETS: [(&str, Timings); 3] = [
        ("region", Timings::REGION),
        ("continent", Timings::CONTINENT),
        ("world", Timings::WORLD),
    ];

    /// The longest lease.
    pub const LEASE_MS_MAX: u64 = 10_000;

    const fn new(heartbeat_ms: u64, lease_ms: u64, election_timeout_ms: u64) -> Timings {
        Timings {
            heartbeat_ms,
            lease_ms,
            election_timeout_ms,
        }
    }

    /// Whether these are the timings of a group that never changed them.
    pub fn is_default(&self) -> bool {
        *self == Timings::REGION
    }

    /// The name of the preset that suits a mode. `None` if the mode says nothing about the voters' distance.
    pub fn suggested_for(mode: PlacementMode) -> Option<(&'static str, Timings)> {
        match mode {
            PlacementMode::Manual => None,
            PlacementMode::DualCloudQuorum => Some(Timings::PRESETS[1]),
            PlacementMode::SingleRegion
            | PlacementMode::RegionalPrimary
            | PlacementMode::FollowTheTenant
            | PlacementMode::ReadGlobalWriteHome => Some(Timings::PRESETS[0]),
        }
    }

    /// Says why a group cannot run with these timings.
    pub fn check(&self) -> Result<(), String> {
        if !(100..=500).contains(&self.heartbeat_ms) {
            return Err("heartbeat_ms must be between 100 and 500".to_owned());
        }
        let (least, most) = (3 * self.heartbeat_ms, Timings::LEASE_MS_MAX);
        if !(least..=most).contains(&self.lease_ms) {
            return Err(format!(
                "lease_ms must be between three heartbeats ({least}) and {most}, so that one late heartbeat \
                 does not end the lease"
            ));
        }
        if !(self.lease_ms + 1..=30_000).contains(&self.election_timeout_ms) {
            return Err(format!(
                "election_timeout_ms must be more than lease_ms ({}) and at most 30000, because no member \
                 votes during the lease",
                self.lease_ms
            ));
        }
        Ok(())
    }
}

/// Where a write must be before it is acknowledged. A greater level survives more.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// On the disks of a majority of the voters.
    #[default]
    Quorum,
    /// Also in the log archive. The write survives the loss of all nodes, but not that of the bucket too.
    Archive,
    /// Also in the log of the group's standby in another object-store root.
    Standby,
}

impl Durability {
    /// All levels. The index is the level's number in log entries, so new levels must be appended.
    pub const ALL: [Durability; 3] = [Durability::Quorum, Durability::Archive, Durability::Standby];

    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Durability::Quorum => "quorum",
            Durability::Archive => "archive",
            Durability::Standby => "standby",
        }
    }

    /// Whether this is the lowest level.
    pub fn is_quorum(&self) -> bool {
        *self == Durability::Quorum
    }
}

/// Why a group has its durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DurabilityOrigin {
    /// An administrator has named the level.
    Named,
    /// It is the default of automatic failover, and ends with that.
    Failover,
}

/// The durability that a group gives to a database that moves there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedDurability {
    /// The level of databases that have none of their own.
    pub default: Durability,
    /// The greatest level at which the group can acknowledge writes.
    pub greatest: Durability,
}

/// The durability of a database that is about to move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NeededDurability {
    /// The level that was named for the database or its group.
    pub level: Durability,
    /// Whether that is the database's own setting, which moves with it, and not its group's.
    pub is_own: bool,
}

impl NeededDurability {
    /// Whether the database would take writes in that group, at its present level or a greater one.
    pub fn is_met_by(self, offered: OfferedDurability) -> bool {
        self.level <= offered.greatest && (self.is_own || self.level <= offered.default)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::GroupPlacement;

    #[test]
    fn automatic_failover_gives_archive_to_a_group_without_a_named_level() {
        for (stored, with_failover, without) in [
            ("", Durability::Archive, Durability::Quorum),
            (
                r#","durability":"archive""#,
                Durability::Archive,
                Durability::Archive,
            ),
            (
                r#","durability":"standby""#,
                Durability::Standby,
                Durability::Standby,
            ),
            (
                r#","durability_origin":"named""#,
                Durability::Quorum,
                Durability::Quorum,
            ),
        ] {
            let read = |json: &str| {
                let settings: GroupPlacement = serde_json::from_str(json).expect("settings");
                settings.with_default_durability()
            };
            let settings = read(&format!(r#"{{"failover":{{"automatic":true}}{stored}}}"#));
            assert_eq!(settings.durability, with_failover, "{stored}");
            let mut settings = read(&serde_json::to_string(&settings).expect("JSON"));
            settings.failover.automatic = false;
            assert_eq!(settings.with_default_durability().durability, without, "{stored}");
        }
    }

    #[test]
    fn presets_are_valid_and_unsafe_timings_are_refused_by_name() {
        for (name, preset) in Timings::PRESETS {
            assert_eq!(preset.check(), Ok(()), "{name}");
        }
        for (timings, field) in [
            (Timings::new(99, 300, 450), "heartbeat_ms"),
            (Timings::new(u64::MAX, 300, 450), "heartbeat_ms"),
            (Timings::new(200, 599, 900), "lease_ms"),
            (Timings::new(200, u64::MAX, 900), "lease_ms"),
            (Timings::new(200, 1000, 1000), "election_timeout_ms"),
        ] {
            assert!(timings.check().is_err_and(|why| why.starts_with(field)));
        }
    }
}
