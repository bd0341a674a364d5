//! Tests of the retention rules together, and of the assignment of checkpoints to epochs.

use super::segment_of;
use crate::archive::retention::{Mark, cut};
use orion_api::{DatabaseId, Epoch, Version};
use orion_storage::base::Retention;
use orion_storage::owner::{Cause, Incarnation, Owner};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

/// One database and the archive of its group. A version is the time of its commit.
#[derive(Default)]
struct Stored {
    /// The creation time and version of each checkpoint.
    checkpoints: Vec<(u64, u64)>,
    /// Each archive snapshot, with the version of the checkpoint that it builds on.
    snapshots: Vec<(Mark, u64)>,
}

impl Stored {
    fn thin(&mut self, retention: Retention, now: u64) {
        let made = Vec::from_iter(self.checkpoints.iter().map(|(made, _)| *made));
        let mut kept = retention.restore_points(&made, now).into_iter();
        self.checkpoints.retain(|_| kept.next().unwrap());
    }

    fn trim(&mut self, retention: Retention, now: u64) {
        let marks = Vec::from_iter(self.snapshots.iter().map(|(mark, _)| *mark));
        if let Some(oldest) = cut(&marks, now, retention.archive_age(now)) {
            self.snapshots.retain(|(mark, _)| *mark >= oldest);
        }
    }

    /// The conditions of `History::anchor`, for the newest checkpoint before `time`.
    fn can_restore(&self, retention: Retention, time: u64) -> bool {
        let Some((_, version)) = self.checkpoints.iter().rfind(|(made, _)| *made <= time) else {
            return false;
        };
        let (oldest, stored) = self.snapshots[0];
        oldest.index == 0 || (stored <= *version && oldest.taken_at_ms + retention.capture_ms() <= time)
    }
}

#[test]
fn retention_keeps_what_every_restorable_second_needs() {
    for seed in 0..60 {
        let mut rng = StdRng::seed_from_u64(seed);
        let hours = [1, 5, 24, 25, 72, 168][seed as usize % 6];
        let retention = Retention(Duration::from_millis(hours * HOUR));
        let created = 1_800_000_000_000 + rng.random_range(0..24 * HOUR);
        let (mut now, mut stored) = (created, Stored::default());
        stored.checkpoints.push((now, now));
        for index in 0..3000 {
            // A snapshot captures its state some time after its timestamp.
            if index == 0 || rng.random_ratio(1, 8) {
                let mark = Mark {
                    incarnation: Incarnation(1),
                    index,
                    taken_at_ms: now - rng.random_range(0..=retention.capture_ms()),
                };
                stored
                    .snapshots
                    .push((mark, stored.checkpoints.last().unwrap().1));
                stored.trim(retention, now);
            }
            let longest = [MINUTE, 10 * MINUTE, 10 * MINUTE, HOUR, HOUR, 50 * HOUR];
            let longest = longest[rng.random_range(0..5) + usize::from(rng.random_ratio(1, 30))];
            now += rng.random_range(1..=longest);
            // Other databases may keep the archive busy while this one is idle.
            if rng.random_ratio(3, 4) {
                stored.checkpoints.push((now, now));
                stored.thin(retention, now);
                let most = 28 + hours.div_ceil(24) as usize;
                assert!(stored.checkpoints.len() <= most, "seed {seed}");
            }
            let from = (now - hours * HOUR).max(created);
            let edges = stored.checkpoints.iter().flat_map(|(made, _)| [made - 1, *made]);
            for time in edges.filter(|time| *time >= from).chain([from, now]) {
                assert!(stored.can_restore(retention, time), "seed {seed}, step {index}");
            }
        }
        let (oldest, _) = stored.snapshots[0];
        assert!(oldest.index > 0, "seed {seed}: the archive was never trimmed");
    }
}

#[test]
fn a_checkpoint_belongs_to_the_epoch_that_continues_it() {
    let owner = |epoch, cause, start| Owner {
        database: DatabaseId::from_bytes([1; 16]),
        epoch: Epoch(epoch),
        group: "g".parse().unwrap(),
        incarnation: Incarnation(1),
        start_version: Version(start),
        checkpoint: None,
        chain: orion_core::page::Chain::START,
        cause,
        operation: uuid::Uuid::nil(),
    };
    let owners = [
        owner(1, Cause::Created, 0),
        owner(2, Cause::Moved, 10),
        owner(3, Cause::Moved, 10),
        owner(4, Cause::Recovered, 20),
    ];
    let of = |base, version| segment_of(&owners, Epoch(base), Version(version));
    assert_eq!([of(1, 9), of(1, 10), of(1, 19)], [Some(0), Some(2), Some(2)]);
    assert_eq!([of(1, 20), of(4, 20), of(4, 25)], [Some(3); 3]);
    // The lost group wrote the first after the recovery, and the second is of an unfinished recovery.
    assert_eq!([of(1, 21), of(5, 25)], [None, None]);
}
