//! What of a group's archive may go: a pure function of its snapshots, those of incarnations that are over among them.

use orion_storage::owner::Incarnation;
use std::time::Duration;

/// A snapshot in the archive; in the order of the group's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    /// Whose it is. The first of an incarnation is what the one before came to.
    pub(crate) incarnation: Incarnation,
    /// It holds everything up to this index.
    pub(crate) index: u64,
    /// When it was taken, ms since 1970.
    pub(crate) taken_at_ms: u64,
}

/// Snapshots that stay, however old they are: should the newest be damaged, there is one more.
const KEPT: usize = 2;

/// The oldest snapshot that is needed: entries up to it, snapshots before it, and incarnations before its own may go.
///
/// Of the snapshots that are at least `retention` old the newest, but none of the newest [`KEPT`] but their oldest. A
/// snapshot holds everything of each database that no checkpoint covers, so what goes is covered by both.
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
        fn nothing_that_is_not_needed_stays(all in marks(), retention in 0u64..600) {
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
