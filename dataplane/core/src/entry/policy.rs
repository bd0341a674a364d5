//! Per-database policies. They override the node's defaults and move with the database.

use orion_api::hrana::ReadPolicy;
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
}

impl Policy {
    /// The policy with another retention.
    pub fn with_retention(self, retention: Option<Duration>) -> Policy {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Policy {
            dropped_retention_ms: retention.map(millis),
            ..self
        }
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
