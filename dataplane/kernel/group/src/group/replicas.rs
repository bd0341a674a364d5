//! [`Replicas`] is the replicated state of one database's embedded replicas; see [`orion_core::replica`].
//!
//! It is not part of a commit, because a client pulls while its own transaction holds the write lock.

use imbl::OrdMap;
use orion_api::Version;
use orion_core::replica::Replica;
use orion_raft::raft::Refused;

/// LIMIT: the replicas of one database. Beyond that, the one that has been unchanged the longest is
/// forgotten, and its next pull transfers every page.
const REPLICAS_MAX: usize = 2048;

/// The replicas by their range. A clone shares its data.
#[derive(Clone, Debug, Default)]
pub struct Replicas {
    by_range: OrdMap<u32, Replica>,
    /// The highest revision.
    revision: u64,
}

impl Replicas {
    /// The state of a range. It has revision 0 if the range is unused.
    pub fn get(&self, range: u32) -> Replica {
        let known = self.by_range.get(&range).cloned();
        known.unwrap_or_else(|| Replica::new(range))
    }

    /// The highest range in use.
    pub fn highest_range(&self) -> Option<u32> {
        self.by_range.get_max().map(|(range, _)| *range)
    }

    /// Replaces a state, unless it has changed since the proposer read it.
    pub(super) fn set(&mut self, replica: &Replica) -> Result<(), Refused> {
        if self.get(replica.range).revision != replica.revision {
            return Err(Refused::Object);
        }
        self.revision += 1;
        let mut replica = replica.clone();
        replica.revision = self.revision;
        self.by_range.insert(replica.range, replica);
        if self.by_range.len() > REPLICAS_MAX
            && let Some(oldest) = self.by_range.values().min_by_key(|it| it.revision)
        {
            let range = oldest.range;
            self.by_range.remove(&range);
        }
        Ok(())
    }

    /// The replicas of a database that has lost the versions after `version`.
    pub(super) fn rewound(&self, version: Version) -> Replicas {
        let mut all = self.to_vec();
        all.iter_mut().for_each(|replica| replica.rewind(version));
        Replicas::from(all)
    }

    pub(super) fn to_vec(&self) -> Vec<Replica> {
        self.by_range.values().cloned().collect()
    }
}

impl From<Vec<Replica>> for Replicas {
    fn from(all: Vec<Replica>) -> Replicas {
        Replicas {
            revision: all.iter().map(|it| it.revision).max().unwrap_or(0),
            by_range: all.into_iter().map(|it| (it.range, it)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_change_is_refused_and_the_oldest_replica_makes_room() {
        let mut replicas = Replicas::default();
        for range in 1..=REPLICAS_MAX as u32 {
            replicas.set(&Replica::new(range)).expect("a new range");
        }
        assert_eq!(replicas.set(&Replica::new(1)), Err(Refused::Object));
        replicas.set(&replicas.get(1)).expect("it is current");
        let mut replicas = Replicas::from(replicas.to_vec());
        replicas.set(&Replica::new(9000)).expect("a new range");
        let is_known = [1, 2, 3, 9000].map(|range| replicas.get(range).revision > 0);
        assert_eq!(is_known, [true, false, true, true]);
    }
}
