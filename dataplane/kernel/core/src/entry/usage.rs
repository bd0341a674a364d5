//! The usage of a database, and the entry that adds to it. Since level 6.
//!
//! Each member has a meter for each database, whose counts only grow. An entry carries [`Reading`]s of those
//! meters. The database keeps each member's last reading, and adds only what a new one has beyond it.
//!
//! INVARIANT: a reading that is repeated or arrives late adds nothing. Tested by
//! `readings_in_any_order_add_up_to_the_last_one_of_each_meter`.
//!
//! LIMIT: a database keeps at most 292 periods, of about 25 bytes each.

use bytes::Bytes;
use orion_api::admin::{UsagePeriod, month_of};
use prost::Message;
use std::ops::Range;

const HOUR_MS: u64 = 3600 * 1000;

/// Older hours are merged into days.
const DAYS_OF_HOURS: u64 = 7;

/// Older days are removed.
const DAYS_KEPT: u64 = 100;

/// See [`UsagePeriod`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
#[allow(missing_docs, reason = "the API's type describes the fields")]
pub struct Counts {
    #[prost(uint64, tag = "1")]
    pub rows_read: u64,
    #[prost(uint64, tag = "2")]
    pub rows_written: u64,
    #[prost(uint64, tag = "3")]
    pub requests: u64,
    #[prost(uint64, tag = "4")]
    pub cpu_us: u64,
}

impl Counts {
    /// Combines each count with that of `other`.
    pub fn zip(self, other: Counts, combine: fn(u64, u64) -> u64) -> Counts {
        Counts {
            rows_read: combine(self.rows_read, other.rows_read),
            rows_written: combine(self.rows_written, other.rows_written),
            requests: combine(self.requests, other.requests),
            cpu_us: combine(self.cpu_us, other.cpu_us),
        }
    }
}

/// What one meter has counted since it started.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Reading {
    /// The member that has the meter.
    #[prost(fixed64, tag = "1")]
    pub node: u64,
    /// Higher than the numbers of that member's earlier meters for the database.
    #[prost(uint64, tag = "2")]
    pub meter: u64,
    /// The counts.
    #[prost(message, required, tag = "3")]
    pub counts: Counts,
}

/// A reading for one database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Report {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The epoch in which the meter has counted. In another epoch the report is ignored.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The reading.
    #[prost(message, required, tag = "3")]
    pub reading: Reading,
}

/// Adds to the usage of databases.
#[derive(Clone, PartialEq, prost::Message)]
pub struct AddUsage {
    /// The leader's wall clock, which decides the hour.
    #[prost(uint64, tag = "1")]
    pub at_ms: u64,
    /// The readings.
    #[prost(message, repeated, tag = "2")]
    pub reports: Vec<Report>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
struct Period {
    /// Since 1970.
    #[prost(uint64, tag = "1")]
    hour: u64,
    #[prost(bool, tag = "2")]
    is_day: bool,
    #[prost(message, required, tag = "3")]
    counts: Counts,
    #[prost(uint64, tag = "4")]
    stored_bytes: u64,
}

impl Period {
    fn span_ms(&self) -> Range<u64> {
        self.hour * HOUR_MS..(self.hour + if self.is_day { 24 } else { 1 }) * HOUR_MS
    }

    fn shown(&self, span_ms: Range<u64>) -> UsagePeriod {
        UsagePeriod {
            from_ms: span_ms.start,
            to_ms: span_ms.end,
            rows_read: self.counts.rows_read,
            rows_written: self.counts.rows_written,
            requests: self.counts.requests,
            cpu_us: self.counts.cpu_us,
            stored_bytes: self.stored_bytes,
        }
    }

    fn absorb(&mut self, later: &Period) {
        self.counts = self.counts.zip(later.counts, u64::saturating_add);
        self.stored_bytes = later.stored_bytes;
    }
}

/// The recorded usage of one database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Usage {
    /// The periods before the newest. They change once an hour, so they stay encoded, each with its length.
    #[prost(bytes = "vec", tag = "1")]
    earlier: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    newest: Option<Period>,
    /// The end of the month that has the newest period.
    #[prost(uint64, tag = "3")]
    month_end_ms: u64,
    #[prost(message, required, tag = "4")]
    of_month: Counts,
    /// The last one of each member.
    #[prost(message, repeated, tag = "5")]
    readings: Vec<Reading>,
}

impl Usage {
    /// The earliest time whose usage is still kept.
    pub fn kept_from_ms(now_ms: u64) -> u64 {
        (now_ms / HOUR_MS / 24).saturating_sub(DAYS_KEPT) * 24 * HOUR_MS
    }

    /// A number for a new meter.
    pub fn next_meter(&self, now_ms: u64) -> u64 {
        self.readings
            .iter()
            .fold(now_ms, |next, last| next.max(last.meter + 1))
    }

    /// What a reading has beyond the recorded usage.
    pub fn lacks(&self, reading: &Reading) -> Counts {
        match self.readings.iter().find(|last| last.node == reading.node) {
            Some(last) if last.meter > reading.meter => Counts::default(),
            Some(last) if last.meter == reading.meter => reading.counts.zip(last.counts, u64::saturating_sub),
            _ => reading.counts,
        }
    }

    /// Removes the readings of the nodes that cannot report any more.
    pub fn keep_members(&mut self, is_member: impl Fn(u64) -> bool) {
        self.readings.retain(|reading| is_member(reading.node));
    }

    /// Records a reading.
    pub fn add(&mut self, mut reading: Reading, at_ms: u64, stored_bytes: u64) {
        let counts = self.lacks(&reading);
        if counts == Counts::default() {
            return;
        }
        for last in self.readings.extract_if(.., |last| last.node == reading.node) {
            if last.meter == reading.meter {
                reading.counts = reading.counts.zip(last.counts, u64::max);
            }
        }
        self.readings.push(reading);
        if at_ms >= self.month_end_ms {
            (self.month_end_ms, self.of_month) = (month_of(at_ms).end, Counts::default());
        }
        self.of_month = self.of_month.zip(counts, u64::saturating_add);
        let period = Period {
            hour: at_ms / HOUR_MS,
            is_day: false,
            counts,
            stored_bytes,
        };
        match &mut self.newest {
            // A new leader's clock may be behind.
            Some(newest) if newest.hour >= period.hour => newest.absorb(&period),
            _ => (self.earlier, self.newest) = (self.compacted(at_ms), Some(period)),
        }
    }

    /// Encodes all periods as they are kept at a time.
    fn compacted(&self, at_ms: u64) -> Vec<u8> {
        let hours_from = (at_ms / HOUR_MS / 24).saturating_sub(DAYS_OF_HOURS) * 24;
        let mut kept = Vec::<Period>::new();
        for mut period in self
            .periods()
            .filter(|it| it.span_ms().start >= Usage::kept_from_ms(at_ms))
        {
            if period.hour < hours_from {
                (period.hour, period.is_day) = (period.hour / 24 * 24, true);
            }
            match kept.last_mut().filter(|last| last.hour == period.hour) {
                Some(day) => day.absorb(&period),
                None => kept.push(period),
            }
        }
        kept.iter()
            .flat_map(Period::encode_length_delimited_to_vec)
            .collect()
    }

    fn periods(&self) -> impl Iterator<Item = Period> {
        let mut rest = &self.earlier[..];
        std::iter::from_fn(move || Period::decode_length_delimited(&mut rest).ok()).chain(self.newest)
    }

    /// The counts of the month that contains `now_ms`.
    pub fn this_month(&self, now_ms: u64) -> Counts {
        if now_ms < self.month_end_ms {
            self.of_month
        } else {
            Counts::default()
        }
    }

    /// The sum of the periods that end within a span of time, and those periods.
    pub fn within(&self, asked_ms: Range<u64>) -> (UsagePeriod, Vec<UsagePeriod>) {
        let mut covered = asked_ms.start / HOUR_MS * HOUR_MS..asked_ms.end / HOUR_MS * HOUR_MS;
        let (mut total, mut periods) = (Period::default(), Vec::new());
        for period in self.periods().take_while(|it| it.span_ms().start < asked_ms.end) {
            let span = period.span_ms();
            if span.end > asked_ms.end {
                covered = covered.start.min(span.start)..span.start;
                break;
            }
            total.stored_bytes = period.stored_bytes;
            if span.end > asked_ms.start {
                covered.start = covered.start.min(span.start);
                total.absorb(&period);
                periods.push(period.shown(span));
            }
        }
        (total.shown(covered), periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// 2027-01-01T00:00:00Z.
    const START_MS: u64 = 1_798_761_600_000;

    fn reading(node: u64, meter: u64, requests: u64) -> Reading {
        let counts = Counts {
            requests,
            ..Counts::default()
        };
        Reading { node, meter, counts }
    }

    proptest! {
        #[test]
        fn readings_in_any_order_add_up_to_the_last_one_of_each_meter(
            readings in prop::collection::vec((0u64..3, 0u64..1000, 0u64..500), 0..60)
        ) {
            let (mut usage, mut highest) = (Usage::default(), [0; 3]);
            for (node, requests, hour) in readings {
                usage.add(reading(node, 1, requests), START_MS + hour * HOUR_MS, 0);
                highest[node as usize] = requests.max(highest[node as usize]);
            }
            prop_assert_eq!(usage.within(0..u64::MAX).0.requests, highest.iter().sum::<u64>());
            prop_assert_eq!(usage.this_month(START_MS).requests, highest.iter().sum::<u64>());
        }
    }

    #[test]
    fn a_new_meter_counts_from_zero_and_ends_the_old_one() {
        let mut usage = Usage::default();
        usage.add(reading(1, 50, 10), START_MS, 0);
        // The clock has gone back.
        usage.add(reading(1, usage.next_meter(7), 3), START_MS, 0);
        usage.add(reading(1, 50, 10), START_MS, 0);
        assert_eq!(usage.this_month(START_MS).requests, 13);
    }

    #[test]
    fn hours_become_days_and_old_days_go() {
        let (mut usage, hours) = (Usage::default(), 120 * 24);
        for hour in 0..hours {
            usage.add(reading(1, 1, hour + 1), START_MS + hour * HOUR_MS, hour);
        }
        let now_ms = START_MS + hours * HOUR_MS - 1;
        let (total, periods) = usage.within(Usage::kept_from_ms(now_ms)..now_ms + 1);
        assert_eq!((total.requests, total.stored_bytes), (101 * 24, hours - 1));
        assert_eq!(periods.len(), 93 + 8 * 24);
        assert!(
            periods
                .iter()
                .all(|it| it.requests * HOUR_MS == it.to_ms - it.from_ms)
        );
        assert_eq!(usage.this_month(now_ms).requests, 30 * 24, "April");
        assert_eq!(usage.this_month(now_ms + 1), Counts::default());
        for cut_ms in (0..200).map(|step| now_ms - step * 7_654_321) {
            let requests = |asked| usage.within(asked).0.requests;
            assert_eq!(requests(0..cut_ms) + requests(cut_ms..u64::MAX), total.requests);
        }
        let march = month_of(now_ms - 40 * 24 * HOUR_MS);
        let (total, _) = usage.within(march.start + 5 * HOUR_MS..march.end);
        assert_eq!((total.from_ms..total.to_ms, total.requests), (march, 31 * 24));
    }
}
