//! [`Expiries`] counts a database's records by expiry time.
//!
//! The counts are part of the database's state and equal on every member. A commit adds its records. A
//! materialization subtracts the expired records that it deleted, by the clock of the leader that ran it. So
//! counting needs neither the records nor the object store.
//!
//! LIMIT: there is one entry per distinct time, so writers of records round their expiry times.

use imbl::OrdMap;
use orion_core::entry::{Record, Tie};

/// The number of records for each expiry time, in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expiries {
    by_time: OrdMap<u64, u64>,
    all: u64,
}

impl Expiries {
    /// Counts `many` new records. Records that never expire are not counted.
    pub fn add(&mut self, expires_at_ms: u64, many: u64) {
        if expires_at_ms > 0 {
            *self.by_time.entry(expires_at_ms).or_default() += many;
            self.all += many;
        }
    }

    /// Counts one new record. The ties of one expiry time count as one record together, so that they are found and
    /// deleted, but do not use up the limit on idempotency keys.
    pub fn count(&mut self, record: &Record) {
        if !(record.key.starts_with(Tie::KEY_PREFIX) && self.by_time.contains_key(&record.expires_at_ms)) {
            self.add(record.expires_at_ms, 1);
        }
    }

    /// Removes the records that have expired at `now_ms`.
    pub fn forget(&mut self, now_ms: u64) {
        let (_, at, later) = self.by_time.split_lookup(&now_ms);
        let gone = at.unwrap_or(0) + self.over(now_ms.saturating_sub(1));
        self.by_time = later;
        self.all -= gone;
    }

    /// The number of records that have not expired at `now_ms`.
    pub fn live(&self, now_ms: u64) -> u64 {
        self.all - self.over(now_ms)
    }

    /// The number of records that have expired at `now_ms`.
    pub fn over(&self, now_ms: u64) -> u64 {
        self.by_time.range(..=now_ms).map(|(_, many)| many).sum()
    }

    /// The earliest expiry time.
    pub fn earliest(&self) -> Option<u64> {
        self.by_time.get_min().map(|(time, _)| *time)
    }

    /// Each expiry time with its number of records.
    pub fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.by_time.iter().map(|(time, many)| (*time, *many))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_counts_are_those_of_a_plain_list(
            steps in prop::collection::vec((0u64..50, 0u64..60, any::<bool>()), 0..100)
        ) {
            let (mut expiries, mut list) = (Expiries::default(), Vec::new());
            for (time, now, forgets) in steps {
                if forgets {
                    expiries.forget(now);
                    list.retain(|time| *time > now);
                } else {
                    expiries.add(time, 1);
                    list.extend((time > 0).then_some(time));
                }
                let live = list.iter().filter(|time| **time > now).count() as u64;
                prop_assert_eq!(expiries.live(now), live);
                prop_assert_eq!(expiries.over(now), list.len() as u64 - live);
                prop_assert_eq!(expiries.earliest(), list.iter().min().copied());
            }
        }
    }
}
