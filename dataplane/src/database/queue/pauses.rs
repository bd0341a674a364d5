//! How long a database proposes nothing after an entry: for the disk that other writers wait for (`pause.rs`), and for the cores, if it is
//! greedy (`allowance.rs`).

use super::Queue;
use crate::database::crowd::Crowd;
use crate::pause::{self, Pause};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// After a part or another large write, while others write too: what is written is written again by the archive and by
/// materialization, and all of that on the disk that others wait for. Parts go on arriving also while the disk or a member is slow: a commit that nothing is heard of is given up.
const PAUSE: Pause = Pause {
    for_each: Duration::from_millis(50),
    times: 32,
    most: Duration::from_millis(200),
};

/// The same on a crowded node, where cores are scarcer than the disk: a MiB costs some 20 ms of CPU until it is merged into the base. So
/// it does not count how quick the disk was, nor how many the others are.
const CROWDED_PAUSE: Pause = Pause {
    for_each: Duration::from_millis(500),
    times: u32::MAX,
    most: Duration::from_millis(500),
};

/// An entry on its way into the log.
pub(in crate::database) struct Proposed {
    pub(super) at: Instant,
    bytes: usize,
    /// About so many of them are of each request: many who write little are no one who writes much.
    each: usize,
    small_of_others: u64,
}

impl Queue {
    /// An entry of so many bytes is proposed now, of which each request has about `each`.
    pub(in crate::database) fn proposed(&self, bytes: usize, each: usize) -> Proposed {
        Proposed {
            at: Instant::now(),
            bytes,
            each,
            small_of_others: self.small_of_others(),
        }
    }

    /// Counts an entry that has its outcome. Answers how long the next one is to wait.
    pub(in crate::database) fn pause_after(&self, entry: &Proposed) -> Duration {
        let (crowd, most) = (&*self.counters.crowd, self.options.writer_rest_max());
        let for_cores = self
            .allowance
            .pay_for_written(entry.bytes, entry.each, most, crowd);
        let for_cores = for_cores.unwrap_or_default();
        if entry.each >= pause::LARGE {
            let others = self.small_of_others().saturating_sub(entry.small_of_others);
            return for_cores.max(for_writers(crowd, entry.each, entry.at.elapsed(), others));
        }
        self.small.fetch_add(1, Ordering::Relaxed);
        self.counters.small.fetch_add(1, Ordering::Relaxed);
        pause::count_small();
        self.allowance.note_served(crowd);
        for_cores
    }

    /// Small commits of the node's other databases, so far.
    fn small_of_others(&self) -> u64 {
        let own = self.small.load(Ordering::Relaxed);
        self.counters.small.load(Ordering::Relaxed).saturating_sub(own)
    }

    /// Nothing is proposed for so long.
    pub(super) fn pause(self: &Arc<Self>, pause: Duration) {
        if pause.is_zero() {
            return;
        }
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        self.counters.count_pause(pause);
        self.state.lock().pauses += 1;
        let pauses = Pauses(Arc::clone(self));
        runtime.spawn(async move {
            tokio::time::sleep(pause).await;
            drop(pauses);
        });
    }
}

/// After `bytes` that `took` so long, while other databases made `others` small commits.
fn for_writers(crowd: &Crowd, bytes: usize, took: Duration, others: u64) -> Duration {
    let pause = PAUSE.after(bytes, took, others);
    match others > 0 && crowd.is_crowded() {
        true => pause.max(CROWDED_PAUSE.after(bytes, took, 1)),
        false => pause,
    }
}

/// A pause: over when dropped.
struct Pauses(Arc<Queue>);

impl Drop for Pauses {
    fn drop(&mut self) {
        self.0.state.lock().pauses -= 1;
        self.0.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_write_pauses_longer_on_a_crowded_node_but_only_for_other_databases() {
        let crowd = Crowd::new(2);
        let pause = |bytes, others| for_writers(&crowd, bytes, Duration::from_millis(2), others).as_millis();
        assert_eq!(pause(1 << 20, 100), 64);
        crowd.stay_crowded(true);
        assert_eq!(pause(1 << 20, 100), 499);
        assert_eq!(pause(256 << 10, 100), 124);
        assert_eq!(pause(1 << 20, 0), 0);
    }
}
