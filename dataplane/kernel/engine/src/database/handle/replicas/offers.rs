//! [`Offers`] chooses the range of generations for a new replica.
//!
//! Every client asks for a generation at each start, and only a new replica goes on to use it. Clients built
//! on the libsql crate before 0.9.21 refuse to start if it is below their own generation, so ranges ascend. A
//! range that was offered and not used is offered again later.

use orion_core::replica::RANGES;
use orion_group::group::Replicas;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The time that a new client has to ask for its file. After that, another client may get the same range.
const RESERVED_FOR: Duration = Duration::from_secs(10);

/// A database's first range is a random one below this. So the replicas of an earlier database with the same
/// name are unlikely to share a range with new ones.
const FIRST_RANGES_END: u32 = RANGES.end / 8;

/// A node without a leader chooses among this many ranges.
const LEADERLESS_CHOICES: u32 = 64;

/// Returns a range that is above all known ones, and that other nodes are unlikely to offer too.
pub(super) fn without_leader(replicas: &Replicas) -> u32 {
    match replicas.highest_range() {
        None => rand::random_range(RANGES.start..FIRST_RANGES_END),
        Some(highest) if highest + LEADERLESS_CHOICES < RANGES.end => {
            highest + rand::random_range(1..=LEADERLESS_CHOICES)
        }
        Some(_) => rand::random_range(RANGES),
    }
}

/// The ranges that were offered recently, and when.
#[derive(Default)]
pub(in crate::database) struct Offers(Mutex<BTreeMap<u32, Instant>>);

impl Offers {
    /// LIMIT: when the highest range is in use, ranges are chosen at random, and older clients may not start.
    pub(super) fn next(&self, replicas: &Replicas) -> u32 {
        let mut offered = self.0.lock();
        offered.retain(|_, since| since.elapsed() < RESERVED_FOR);
        let random = |end| rand::random_range(RANGES.start..end);
        let lowest = replicas
            .highest_range()
            .map_or_else(|| random(FIRST_RANGES_END), |range| range + 1);
        if let Some(range) = (lowest..RANGES.end).find(|range| !offered.contains_key(range)) {
            offered.insert(range, Instant::now());
            return range;
        }
        // At most one range in fifteen is in use.
        loop {
            let range = random(RANGES.end);
            if replicas.get(range).revision == 0 {
                return range;
            }
        }
    }
}
