//! Who writes much leaves the disk and the cores to those who write little, and whose clients wait for it.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How long to pause after a piece of what is large.
///
/// What there is of others' small commits decides, so that two who write much do not wait for each other, and a load with hardly
/// anybody beside it is quick; and the time that the piece took, so that a disk that is twice as fast lets twice as much through.
#[derive(Debug)]
pub(crate) struct Pause {
    /// For each MiB of the piece and each small commit of others that was made meanwhile.
    pub(crate) for_each: Duration,
    /// But no more than so many times as long as the piece took.
    pub(crate) times: u32,
    /// And never more than this.
    pub(crate) most: Duration,
}

impl Pause {
    /// After a piece of `bytes`.
    pub(crate) fn after(&self, bytes: usize, took: Duration, others: u64) -> Duration {
        let kib = u64::try_from(bytes >> 10).unwrap_or(u64::MAX);
        let times = u32::try_from(kib.saturating_mul(others)).unwrap_or(u32::MAX);
        let wished = (self.for_each / 1024).saturating_mul(times);
        wished.min(took.saturating_mul(self.times)).min(self.most)
    }
}

/// Bytes of a request that others notice: its commit is no small one.
pub(crate) const LARGE: usize = 64 << 10;

/// Small commits of this process's databases, so far; whoever leads them.
static SMALL: AtomicU64 = AtomicU64::new(0);

/// Those who wait for what else would pause.
static URGENT: AtomicUsize = AtomicUsize::new(0);

/// A small commit was made, or is on its way through this member.
pub(crate) fn count_small() {
    SMALL.fetch_add(1, Ordering::Relaxed);
}

/// How many small commits were made, so far: what nobody waits for leaves the disk to them.
pub(crate) fn small() -> u64 {
    SMALL.load(Ordering::Relaxed)
}

/// True while somebody waits for what else would pause.
pub(crate) fn is_urgent() -> bool {
    URGENT.load(Ordering::Relaxed) > 0
}

/// Kept by who waits until something is in the object store, or in a local snapshot: a writer, a new member.
#[derive(Debug)]
pub(crate) struct Urgent(());

impl Urgent {
    pub(crate) fn new() -> Urgent {
        URGENT.fetch_add(1, Ordering::Relaxed);
        Urgent(())
    }
}

impl Drop for Urgent {
    fn drop(&mut self) {
        URGENT.fetch_sub(1, Ordering::Relaxed);
    }
}

thread_local! {
    static IS_UPKEEP: Cell<bool> = const { Cell::new(false) };
}

/// No client waits for what this thread does, from now on.
pub(crate) fn begin_upkeep() {
    IS_UPKEEP.set(true);
}

/// For code that works for clients and for upkeep alike.
pub(crate) fn is_upkeep() -> bool {
    IS_UPKEEP.get()
}

/// What nobody waits for works for so long, and then sleeps for [`REST`].
const STINT: Duration = Duration::from_micros(200);
const REST: Duration = Duration::from_micros(400);

/// A small commit makes it do so for this long.
const HEEDED_FOR: Duration = Duration::from_millis(10);

/// Called between the small steps of long work that nobody waits for: beside small commits it takes a third of a core, in short stints.
///
/// A low priority is not enough. The kernel lets a thread finish its slice, up to 4 ms, while one that was woken waits behind it, even with another
/// core idle; and a core that is taken for 30 ms is missing to clients for so long.
pub(crate) fn give_way() {
    thread_local! {
        static OF_THREAD: Cell<Stints> = Cell::new(Stints::new(Instant::now(), small()));
    }
    let mut stints = OF_THREAD.get();
    if stints.is_time_to_rest(Instant::now(), small) && !is_urgent() {
        std::thread::sleep(REST);
        stints.began = Instant::now();
    }
    OF_THREAD.set(stints);
}

/// Of one thread.
#[derive(Clone, Copy, Debug)]
struct Stints {
    began: Instant,
    /// Small commits until then.
    small: u64,
    heeds_until: Instant,
}

impl Stints {
    fn new(now: Instant, small: u64) -> Stints {
        Stints {
            began: now,
            small,
            heeds_until: now,
        }
    }

    fn is_time_to_rest(&mut self, now: Instant, small: impl FnOnce() -> u64) -> bool {
        if now < self.began + STINT {
            return false;
        }
        // Not only those of this stint, which may be what held them up.
        let small = small();
        if small != self.small {
            self.heeds_until = now + HEEDED_FOR;
        }
        (self.began, self.small) = (now, small);
        now < self.heeds_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_rests_after_a_stint_and_only_beside_small_commits() {
        let began = Instant::now();
        let mut stints = Stints::new(began, 7);
        let mut rests = |after: Duration, small| stints.is_time_to_rest(began + after, || small);
        assert!(!rests(STINT, 7), "nobody else");
        assert!(!rests(STINT * 3 / 2, 8), "within a stint");
        assert!(rests(STINT * 2, 8));
        assert!(rests(STINT * 3, 8), "the next one may wait for this core");
        assert!(!rests(STINT * 2 + HEEDED_FOR, 8), "they have ended");
    }

    #[test]
    fn a_pause_grows_with_what_others_write_up_to_its_bounds() {
        const MS: Duration = Duration::from_millis(1);
        let pause = Pause {
            for_each: 20 * MS,
            times: 16,
            most: 200 * MS,
        };
        let after = |bytes, took, others| pause.after(bytes, took, others).as_micros();
        assert_eq!(after(1 << 20, 5 * MS, 0), 0, "nobody else");
        assert_eq!(after(1 << 20, 5 * MS, 2), 39_999);
        assert_eq!(after(100 << 10, 5 * MS, 2), 3_906);
        assert_eq!(after(1 << 20, 5 * MS, 1_000), 80_000, "by the piece's time");
        assert_eq!(after(usize::MAX, 500 * MS, u64::MAX), 200_000);
    }
}
