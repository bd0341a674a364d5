//! Decides how much of a group's archive may be deleted. [`cut`] is a pure function of the archive's
//! snapshots, including those of ended incarnations.

use orion_storage::owner::Incarnation;
use std::time::Duration;

/// A snapshot in the archive. Marks sort in the order of the group's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    /// The incarnation of the snapshot. An incarnation's first snapshot is the final state of the previous
    /// one.
    pub(crate) incarnation: Incarnation,
    /// The index of the last entry in the snapshot.
    pub(crate) index: u64,
    /// When the snapshot was taken, in Unix milliseconds.
    pub(crate) taken_at_ms: u64,
}

/// The number of snapshots that are kept regardless of age, so that a damaged newest one has a fallback.
const KEPT: usize = 2;

/// Returns the oldest snapshot that is still needed. The entries up to it, earlier snapshots and earlier
/// incarnations may be deleted.
///
/// That is the newest snapshot that is at least `retention` old and leaves [`KEPT`] snapshots. A snapshot
/// holds all data that no checkpoint covers, so the two together cover everything that is deleted.
pub(crate) fn cut(snapshots: &[Mark], now_ms: u64, retention: Duration) -> Option<Mark> {
    let mut newest_first = snapshots.to_vec();
    newest_first.sort_by_key(|mark| std::cmp::Reverse(*mark));
    let retention = u64::try_from(retention.as_millis()).unwrap_or(u64::MAX);
    let is_old = |mark: &&Mark| now_ms.saturating_sub(mark.taken_at_ms) >= retention;
    newest_first.iter().skip(KEPT - 1).find(is_old).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn marks() -> impl Strategy<Value = Vec<Mark>> {
        // Now and then the group is recovered, from the middle of what was there or from its end.
        let step = (1u64..50, 0u64..100, prop::bool::weighted(0.2), 0u64..3);
        prop::collection::vec(step, 0..12).prop_map(|steps| {
            let (mut index, mut taken_at_ms, mut incarnation) = (100, 1000, 1);
            let step = |(entries, millis, is_recovery, lost)| {
                index = if is_recovery {
                    index - lost
                } else {
                    index + entries
                };
                incarnation += u64::from(is_recovery);
                taken_at_ms += millis;
                Mark {
                    incarnation: Incarnation(incarnation),
                    index,
                    taken_at_ms,
                }
            };
            steps.into_iter().map(step).collect()
        })
    }

    proptest! {
        #[test]
        fn each_moment_within_the_retention_can_still_be_restored(
            all in marks(), retention in 0u64..600, later in 0u64..300, shuffled in any::<bool>()
        ) {
            let newest = all.last().map_or(1000, |mark| mark.taken_at_ms);
            let now = newest + later;
            let mut given = all.clone();
            if shuffled {
                given.reverse();
            }
            let cut = cut(&given, now, Duration::from_millis(retention));
            let kept: Vec<&Mark> = all.iter().filter(|mark| cut.is_none_or(|cut| **mark >= cut)).collect();
            // Two stay for certain, and whatever stays has all entries behind it.
            prop_assert!(kept.len() >= all.len().min(KEPT));
            if let Some(cut) = cut {
                let first = kept[0];
                prop_assert_eq!(*first, cut);
                // A moment within the retention is at or after the oldest that stays.
                prop_assert!(first.taken_at_ms <= now - retention);
            }
        }

        #[test]
        fn no_unneeded_object_stays(all in marks(), retention in 0u64..600) {
            let now = all.last().map_or(1000, |mark| mark.taken_at_ms);
            let cut = cut(&all, now, Duration::from_millis(retention));
            let newest_kept = all.len().saturating_sub(KEPT);
            for mark in all.iter().take(newest_kept + 1).filter(|mark| cut.is_none_or(|cut| **mark > cut)) {
                let is_within = now - mark.taken_at_ms < retention;
                prop_assert!(is_within || all.len() < KEPT, "{:?} stays and need not", mark);
            }
        }
    }
}
