//! Paces a database's entries by what limits its group, as TCP Vegas paces packets.
//!
//! An entry costs much CPU time, so a database normally has `flights_max` in flight, and the other writes
//! share the next one. [`Pacing`] compares the usual time of a commit with the shortest, which is the round
//! trip:
//!
//! - If commits take much longer than that, they wait for cores or disks. A second entry would only add to
//!   that queue, so one is in flight, and more writes share it.
//! - If the round trip itself is long, a write would wait most of one before its own begins. So further
//!   entries start at even intervals.
//!
//! LIMIT: at most [`FLIGHTS_MAX`] entries are in flight, and those beyond `flights_max` are light.

use super::Queue;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A group is far apart if even its quickest commits take this long.
const FAR: Duration = Duration::from_millis(8);

/// A write waits for at most this fraction of a round trip before it is proposed.
const ENTRIES_PER_ROUND_TRIP: u32 = 8;

/// The round trip is the shortest commit of the current period of this length and of the one before.
const PERIOD: Duration = Duration::from_secs(1);

/// It leaves room for commits that take twice the round trip.
pub(super) const FLIGHTS_MAX: usize = 2 * ENTRIES_PER_ROUND_TRIP as usize;

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// When the current period began, with its shortest commit and that of the period before.
    shortest: Option<(Instant, [Duration; 2])>,
    /// The moving average of a commit's time.
    usual: Duration,
    last_proposal: Option<Instant>,
    /// A task will wake the queue when the next entry is due.
    has_timer: bool,
}

impl Pacing {
    pub(super) fn note_proposal(&mut self, now: Instant) {
        self.last_proposal = Some(now);
    }

    pub(super) fn note_commit(&mut self, took: Duration, now: Instant) {
        self.shortest = Some(match self.shortest {
            None => (now, [took; 2]),
            Some((began, [current, _])) if now >= began + PERIOD => (now, [took, current]),
            Some((began, [current, before])) => (began, [current.min(took), before]),
        });
        self.usual = (self.usual * 7 + took) / 8;
    }

    fn round_trip(&self) -> Option<Duration> {
        self.shortest.map(|(_, [current, before])| current.min(before))
    }

    /// Whether commits spend a third of their time in queues.
    pub(super) fn is_congested(&self) -> bool {
        self.round_trip().is_some_and(|it| self.usual > it + it / 2)
    }

    /// When a further entry may start beside those in flight. `None` if the group is not far apart.
    fn next_entry(&self) -> Option<Instant> {
        let round_trip = self.round_trip().filter(|it| *it >= FAR)?;
        Some(self.last_proposal? + round_trip / ENTRIES_PER_ROUND_TRIP)
    }
}

impl Queue {
    /// Whether a further entry is due. If it will be, the queue is woken then.
    pub(super) fn is_paced_entry_due(self: &Arc<Self>, pacing: &mut Pacing) -> bool {
        let Some(due) = pacing.next_entry() else {
            return false;
        };
        if due <= Instant::now() {
            return true;
        }
        if !std::mem::replace(&mut pacing.has_timer, true) {
            let queue = Arc::downgrade(self);
            self.runtime.spawn(async move {
                tokio::time::sleep_until(due.into()).await;
                if let Some(queue) = queue.upgrade() {
                    queue.state.lock().pacing.has_timer = false;
                    queue.wake();
                }
            });
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn slow_commits_mean_congestion_while_some_are_quick_and_distance_otherwise() {
        let (mut pacing, mut now) = (Pacing::default(), Instant::now());
        let proposed = now;
        pacing.note_proposal(proposed);
        let mut after = |times: &[u32]| {
            for took in times.iter().cycle().take(60).map(|ms| *ms * MS) {
                now += 50 * MS;
                pacing.note_commit(took, now);
            }
            (pacing.is_congested(), pacing.next_entry())
        };
        assert_eq!(after(&[1]), (false, None));
        assert_eq!(after(&[1, 80, 80]), (true, None));
        assert_eq!(after(&[80, 90]), (false, Some(proposed + 10 * MS)));
        assert_eq!(after(&[1]), (false, None));
    }
}
