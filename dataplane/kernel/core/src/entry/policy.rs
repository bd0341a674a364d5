//! Per-database policies. They override the node's defaults and move with the database.

use super::Prepared;
use orion_api::admin::{Durability, PlacementCause};
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseId, Epoch, Version};
use std::time::Duration;

/// The index in this array is the policy's number in log entries, so new policies must be appended.
const READ_POLICIES: [ReadPolicy; 5] = [
    ReadPolicy::Strong,
    ReadPolicy::RevocationSafe,
    ReadPolicy::Session,
    ReadPolicy::BoundedStaleness,
    ReadPolicy::Local,
];

/// A database's own policies.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Policy {
    /// Milliseconds that its objects stay after it is dropped. None: the node's default.
    #[prost(uint64, optional, tag = "1")]
    dropped_retention_ms: Option<u64>,
    #[prost(uint32, tag = "2")]
    read_policy: u32,
    /// Since level 6.
    #[prost(message, optional, tag = "3")]
    placed: Option<Placed>,
    /// The longest time that a request can ask for, or 0 for the node's default. Since level 6.
    #[prost(uint64, tag = "4")]
    statement_time_max_ms: u64,
    /// The first half of the parent's id. This and the following fields exist since level 6.
    #[prost(fixed64, tag = "5")]
    parent_high: u64,
    #[prost(fixed64, tag = "6")]
    parent_low: u64,
    #[prost(uint64, optional, tag = "7")]
    expiry_ms: Option<u64>,
    /// Only the state machine sets this.
    #[prost(uint64, tag = "8")]
    restored_version: u64,
    /// An index into [`Durability::ALL`].
    #[prost(uint32, optional, tag = "9")]
    durability_number: Option<u32>,
    #[prost(message, optional, tag = "10")]
    alarm: Option<Alarm>,
    /// Only the state machine sets this.
    #[prost(message, optional, tag = "11")]
    prepared: Option<Prepared>,
    /// Only a recovery or a takeover sets this. Since level 7.
    #[prost(uint64, tag = "12")]
    lossy_epoch_number: u64,
    /// Since level 8.
    #[prost(bool, optional, tag = "75")]
    parent_is_template: Option<bool>,
}

/// What a database is to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kinship {
    /// A branch or a restored copy, which may be reset to its parent.
    Branch,
    /// A tenant, for which the parent was only the template.
    Tenant,
}

/// Marks a database that may have schedules, webhooks or sagas, and tells a new leader when to look at it.
///
/// It holds only while the database is at `version`, so no write has to update it.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Alarm {
    /// The version at which nothing is due before `due_ms`.
    #[prost(uint64, optional, tag = "1")]
    pub version: Option<u64>,
    /// In Unix milliseconds. `None` means never.
    #[prost(uint64, optional, tag = "2")]
    pub due_ms: Option<u64>,
    /// Whether the database starts the schedules and webhooks that it has copied from its template.
    #[prost(bool, tag = "3")]
    pub starts_copies: bool,
}

/// A cause's number in log entries is its index in this array plus one, so new causes must be appended.
const CAUSES: [PlacementCause; 9] = [
    PlacementCause::Named,
    PlacementCause::Placed,
    PlacementCause::Load,
    PlacementCause::Heavy,
    PlacementCause::Size,
    PlacementCause::Count,
    PlacementCause::Drain,
    PlacementCause::Region,
    PlacementCause::Failover,
];

/// Why a database of a fleet was last put into a group.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Placed {
    /// See [`Placed::cause`].
    #[prost(uint32, tag = "1")]
    pub cause_number: u32,
    /// The epoch that the cause explains.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The leader's wall clock, in Unix milliseconds.
    #[prost(uint64, tag = "3")]
    pub at_ms: u64,
    /// Whether the rebalancer must leave the database where it is.
    #[prost(bool, tag = "4")]
    pub is_pinned: bool,
    /// The XXH3-64 of the name of the group that it left, or 0.
    #[prost(fixed64, tag = "5")]
    pub from: u64,
}

impl Placed {
    /// A record that names no former group.
    pub fn new(cause: PlacementCause, epoch: Epoch, at_ms: u64, is_pinned: bool) -> Placed {
        let index = CAUSES.iter().position(|known| *known == cause);
        Placed {
            cause_number: index.map_or(0, |index| index as u32 + 1),
            epoch: epoch.0,
            at_ms,
            is_pinned,
            from: 0,
        }
    }

    /// The cause, if there is one that this release knows.
    pub fn cause(&self) -> Option<PlacementCause> {
        CAUSES.get((self.cause_number as usize).checked_sub(1)?).copied()
    }
}

impl Policy {
    /// The policy of a new database that was made from `parent`.
    pub fn with_parent(self, parent: DatabaseId) -> Policy {
        let id = u128::from_be_bytes(*parent.as_bytes());
        Policy {
            parent_high: (id >> 64) as u64,
            parent_low: id as u64,
            ..self
        }
    }

    /// The database that this one was branched or restored from.
    pub fn parent(&self) -> Option<DatabaseId> {
        let id = u128::from(self.parent_high) << 64 | u128::from(self.parent_low);
        (id != 0).then(|| DatabaseId::from_bytes(id.to_be_bytes()))
    }

    /// The policy with a record of what the database is to its parent.
    pub fn with_kinship(self, kinship: Kinship) -> Policy {
        Policy {
            parent_is_template: Some(kinship == Kinship::Tenant),
            ..self
        }
    }

    /// What the database is to its parent, if the policy shows that. Below level 8 it is not recorded, but
    /// only a tenant starts the actions that it has copied, and only a tenant has both a parent and the
    /// placer's choice.
    pub fn kinship(&self) -> Option<Kinship> {
        let starts_copies = self.alarm.is_some_and(|alarm| alarm.starts_copies);
        let was_placed = self.placed.and_then(|placed| placed.cause()) == Some(PlacementCause::Placed);
        match self.parent_is_template {
            Some(true) => Some(Kinship::Tenant),
            Some(false) => Some(Kinship::Branch),
            None => (self.parent().is_some() && (starts_copies || was_placed)).then_some(Kinship::Tenant),
        }
    }

    /// The policy with another end of the time to live.
    pub fn with_expiry(self, expiry_ms: Option<u64>) -> Policy {
        Policy { expiry_ms, ..self }
    }

    /// When the database is to be dropped, in Unix milliseconds.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.expiry_ms
    }

    /// The policy with another [`Policy::restored`].
    pub fn with_restored(self, version: Version) -> Policy {
        Policy {
            restored_version: version.0,
            ..self
        }
    }

    /// The version that the last restore in place has created, or 0. Every page counts as changed in it,
    /// whatever older version the base records for the page.
    pub fn restored(&self) -> Version {
        Version(self.restored_version)
    }

    /// The policy with another [`Policy::lossy_epoch`].
    pub fn with_lossy_epoch(self, epoch: Epoch) -> Policy {
        Policy {
            lossy_epoch_number: epoch.0,
            ..self
        }
    }

    /// The last epoch that began with a recovery or a takeover which may have lost acknowledged writes, or 0.
    pub fn lossy_epoch(&self) -> Epoch {
        Epoch(self.lossy_epoch_number)
    }

    /// The policy with another alarm.
    pub fn with_alarm(self, alarm: Option<Alarm>) -> Policy {
        Policy { alarm, ..self }
    }

    /// `None` if the database has never had a schedule, a webhook or a saga.
    pub fn alarm(&self) -> Option<Alarm> {
        self.alarm
    }

    /// The policy with another [`Policy::prepared`].
    pub fn with_prepared(self, prepared: Option<Prepared>) -> Policy {
        Policy { prepared, ..self }
    }

    /// The transaction that was prepared last. It is undecided while the database is at its version.
    pub fn prepared(&self) -> Option<Prepared> {
        self.prepared
    }

    /// The policy with another record of its placement.
    pub fn with_placed(self, placed: Placed) -> Policy {
        Policy {
            placed: Some(placed),
            ..self
        }
    }

    /// Why the database was last put into a group, if that was recorded.
    pub fn placed(&self) -> Option<Placed> {
        self.placed
    }

    /// The policy with another retention.
    pub fn with_retention(self, retention: Option<Duration>) -> Policy {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Policy {
            dropped_retention_ms: retention.map(millis),
            ..self
        }
    }

    /// The policy with another limit on the time that a request can ask for.
    pub fn with_statement_time_max(self, time: Option<Duration>) -> Policy {
        Policy {
            statement_time_max_ms: time.map_or(0, |it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
            ..self
        }
    }

    /// The longest time that a request can ask for. None: as long as the node says.
    pub fn statement_time_max(&self) -> Option<Duration> {
        (self.statement_time_max_ms > 0).then(|| Duration::from_millis(self.statement_time_max_ms))
    }

    /// The policy with another durability.
    pub fn with_durability(self, level: Option<Durability>) -> Policy {
        Policy {
            durability_number: level.map(|level| level as u32),
            ..self
        }
    }

    /// Where a write must be before it is acknowledged. None: as the group says.
    pub fn durability(&self) -> Option<Durability> {
        Durability::ALL.get(self.durability_number? as usize).copied()
    }

    /// The policy with other reads.
    pub fn with_reads(self, policy: ReadPolicy) -> Policy {
        let place = READ_POLICIES.iter().position(|known| *known == policy);
        Policy {
            read_policy: place.unwrap_or(0) as u32,
            ..self
        }
    }

    /// How long its objects stay after it is dropped. None: as long as the node says.
    pub fn retention(&self) -> Option<Duration> {
        self.dropped_retention_ms.map(Duration::from_millis)
    }

    /// The read policy of requests that specify none.
    pub fn reads(&self) -> ReadPolicy {
        let known = READ_POLICIES.get(self.read_policy as usize);
        known.copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_without_a_record_is_known_by_its_alarm_or_its_placement() {
        let child = Policy::default().with_parent(DatabaseId::random());
        let placed = |cause| child.with_placed(Placed::new(cause, Epoch(1), 0, false));
        let acting = child.with_alarm(Some(Alarm {
            starts_copies: true,
            ..Alarm::default()
        }));
        assert_eq!(child.kinship(), None);
        assert_eq!(placed(PlacementCause::Named).kinship(), None);
        assert_eq!(placed(PlacementCause::Placed).kinship(), Some(Kinship::Tenant));
        assert_eq!(acting.kinship(), Some(Kinship::Tenant));
        assert_eq!(
            acting.with_kinship(Kinship::Branch).kinship(),
            Some(Kinship::Branch)
        );
    }

    #[test]
    fn each_policy_round_trips() {
        for reads in READ_POLICIES {
            for retention in [None, Some(Duration::ZERO), Some(Duration::from_secs(5))] {
                let policy = Policy::default().with_retention(retention).with_reads(reads);
                assert_eq!((policy.reads(), policy.retention()), (reads, retention));
            }
        }
        assert_eq!(Policy::default().reads(), ReadPolicy::Strong);
    }
}
