//! The CPU quota of a database: one token bucket that keeps a busy database from starving the others.
//!
//! A low thread priority is not enough. Work at any priority uses up a container's CPU limit, and then every
//! thread of the process stalls. So a database that is over its quota sleeps.
//!
//! A [`Throttle`] is charged for the CPU time of statements on SQL threads, and a fixed price for large
//! request bodies, results and commits. Short requests are charged only to the [`Account`]: the event loops
//! serve them round robin by database. The quota applies only while at least two databases are active
//! ([`Contention`]), so a database that is alone on its node can use every core.

use super::account::Account;
use orion_core::clock::thread_time_about;
use orion_core::token_bucket::TokenBucket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// CPU time is charged in slices of at least this length. A task that is shorter is free.
const SLICE: Duration = Duration::from_micros(250);

/// A database may use one second's quota at once.
const BURST: Duration = Duration::from_secs(1);

/// LIMIT: of the debt, and so of one sleep. A statement then notices its deadline and interrupts soon.
pub(super) const DEBT_MAX: Duration = Duration::from_secs(1);

/// The quota applies for this long after two databases were active.
const CONTENDED_FOR: Duration = Duration::from_secs(1);

/// Bodies, results and commits below this size are free.
const CHARGED_FROM_BYTES: u64 = 64 << 10;

/// The approximate CPU time that one MiB needs between the socket and SQLite.
const TRANSFER_COST: Duration = Duration::from_millis(3);

/// The approximate CPU time that one committed MiB needs until it is compacted in the base.
const COMMIT_COST: Duration = Duration::from_millis(20);

/// Tracks whether several databases of the node are active.
#[derive(Debug)]
pub(crate) struct Contention {
    origin: Instant,
    next_id: AtomicU64,
    /// The throttle that was last seen active, or 0.
    last_active: AtomicU64,
    /// Milliseconds after `origin` until which the node is contended.
    until_ms: AtomicU64,
    /// Milliseconds after `origin` until which a light request has precedence.
    pub(super) light_until: AtomicU64,
}

impl Default for Contention {
    fn default() -> Contention {
        Contention {
            origin: Instant::now(),
            next_id: AtomicU64::new(1),
            last_active: AtomicU64::new(0),
            until_ms: AtomicU64::new(0),
            light_until: AtomicU64::new(0),
        }
    }
}

impl Contention {
    /// The milliseconds since the node started.
    pub(super) fn millis(&self, now: Instant) -> u64 {
        let elapsed = now.saturating_duration_since(self.origin);
        elapsed.as_secs() * 1000 + u64::from(elapsed.subsec_millis())
    }

    pub(super) fn is_contended(&self, now: Instant) -> bool {
        self.until_ms.load(Relaxed) > self.millis(now)
    }

    /// Records activity of the throttle `id`. Returns whether the node is contended.
    fn note_active(&self, id: u64, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.origin);
        let until = Duration::from_millis(self.until_ms.load(Relaxed));
        // Most calls only read, so that the cores can share the cache line.
        if until > elapsed + CONTENDED_FOR / 2 || self.last_active.load(Relaxed) == id {
            return until > elapsed;
        }
        if self.last_active.swap(id, Relaxed) == 0 {
            return false;
        }
        let until = elapsed + CONTENDED_FOR;
        self.until_ms.store(until.as_millis() as u64, Relaxed);
        true
    }
}

/// The CPU quota of one database. It has no lock, so a low-priority thread cannot block an event loop here.
#[derive(Debug)]
pub(super) struct Throttle {
    id: u64,
    /// The quota in cores. Zero means no quota.
    cores: f64,
    bucket: TokenBucket,
    contention: Arc<Contention>,
    pub(super) account: Arc<Account>,
    /// The requests, and the charged microseconds, since [`Throttle::take_usage`].
    usage: [AtomicU64; 2],
}

impl Throttle {
    pub(super) fn new(cores: f64, contention: Arc<Contention>) -> Throttle {
        Throttle {
            id: contention.next_id.fetch_add(1, Relaxed),
            cores,
            bucket: TokenBucket::new(BURST, DEBT_MAX),
            account: Arc::new(Account::new(Arc::clone(&contention))),
            contention,
            usage: Default::default(),
        }
    }

    /// Returns the requests and the charged CPU time since the last call.
    pub(super) fn take_usage(&self) -> (u64, Duration) {
        let [requests, micros] = self.usage.each_ref().map(|count| count.swap(0, Relaxed));
        (requests, Duration::from_micros(micros))
    }

    /// Whether a request was counted since [`Self::take_usage`].
    pub(super) fn has_usage(&self) -> bool {
        self.usage[0].load(Relaxed) > 0
    }

    /// Counts a request that runs on this node.
    pub(super) fn note_request(&self) {
        self.usage[0].fetch_add(1, Relaxed);
    }

    /// Records that the database has a request, even one that this node only forwards. That makes the quotas
    /// of the other databases apply.
    pub(super) fn note_activity(&self, now: Instant) {
        self.contention.note_active(self.id, now);
        self.account.note_request(now);
    }

    /// Charges for CPU time. Returns how long the caller should sleep.
    pub(super) fn charge(&self, cpu: Duration, now: Instant) -> Duration {
        self.usage[1].fetch_add(cpu.as_micros() as u64, Relaxed);
        self.account.charge(cpu, now);
        let debt = match self.cores > 0.0 && self.contention.note_active(self.id, now) {
            true => self.bucket.take(cpu.div_f64(self.cores), now),
            false => Duration::ZERO,
        };
        if !debt.is_zero() {
            self.account.stay_heavy_until(now + debt);
        }
        debt
    }

    /// Charges for a request body or a result. Returns how long the caller should sleep.
    pub(super) fn charge_transfer(&self, bytes: u64) -> Duration {
        self.charge_bytes(bytes, TRANSFER_COST)
    }

    /// Charges for the pages of a commit. The database sleeps at the end of its next slice.
    pub(super) fn charge_commit(&self, bytes: u64) {
        self.charge_bytes(bytes, COMMIT_COST);
    }

    fn charge_bytes(&self, bytes: u64, per_mib: Duration) -> Duration {
        match cost(bytes, per_mib) {
            Duration::ZERO => Duration::ZERO,
            cpu => self.charge(cpu, Instant::now()),
        }
    }
}

fn cost(bytes: u64, per_mib: Duration) -> Duration {
    match bytes < CHARGED_FROM_BYTES {
        true => Duration::ZERO,
        false => per_mib.mul_f64(bytes as f64 / f64::from(1 << 20)),
    }
}

/// Measures the CPU time of one task on the current thread, slice by slice.
#[derive(Debug)]
pub(super) struct CpuMeter {
    /// When the current slice began, and the thread's CPU time then.
    began: (Instant, Duration),
}

impl CpuMeter {
    pub(super) fn start() -> CpuMeter {
        let now = Instant::now();
        CpuMeter {
            // Short tasks follow each other closely, so a recent reading saves a system call.
            began: (now, thread_time_about(now, SLICE / 4)),
        }
    }

    /// The time since the current slice began, up to its length.
    pub(super) fn rest(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.began.0).min(SLICE)
    }

    /// If the task has computed for a whole slice, returns the CPU time and begins the next slice.
    pub(super) fn end_slice(&mut self) -> Option<Duration> {
        let (now, (at, before)) = (Instant::now(), self.began);
        if now < at + SLICE {
            return None;
        }
        let total = thread_time_about(now, Duration::ZERO);
        let used = total.checked_sub(before).filter(|used| *used >= SLICE)?;
        self.began = (now, total);
        Some(used)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_core::clock::{thread_time, work_for};

    const MS: Duration = Duration::from_millis(1);

    fn two_databases(cores: f64) -> [Throttle; 2] {
        let contention = Arc::<Contention>::default();
        [(); 2].map(|()| Throttle::new(cores, Arc::clone(&contention)))
    }

    #[test]
    fn the_quota_applies_only_while_another_database_is_active() {
        let ([busy, other], now) = (two_databases(0.5), Instant::now());
        assert_eq!(busy.charge(5000 * MS, now), Duration::ZERO, "it is alone");
        assert_eq!(other.charge(MS, now), Duration::ZERO);
        assert_eq!(busy.charge(500 * MS, now), Duration::ZERO, "the burst");
        assert_eq!(busy.charge(100 * MS, now), 200 * MS);
        assert_eq!(other.charge(MS, now), Duration::ZERO, "it has its own bucket");
        busy.charge(MS, now + CONTENDED_FOR);
        assert_eq!(busy.charge(5000 * MS, now + 3 * CONTENDED_FOR), Duration::ZERO);
    }

    #[test]
    fn a_quota_of_zero_is_off() {
        let ([busy, other], now) = (two_databases(0.0), Instant::now());
        other.note_activity(now);
        assert_eq!(busy.charge(5000 * MS, now), Duration::ZERO);
    }

    #[test]
    fn only_large_transfers_have_a_price() {
        assert_eq!(cost(CHARGED_FROM_BYTES - 1, TRANSFER_COST), Duration::ZERO);
        assert_eq!(cost(8 << 20, TRANSFER_COST), 8 * TRANSFER_COST);
    }

    #[test]
    fn the_meter_counts_computing_and_not_sleeping() {
        let before = thread_time();
        let mut meter = CpuMeter::start();
        std::thread::sleep(50 * MS);
        work_for(SLICE * 4);
        let used = meter.end_slice().expect("a whole slice");
        assert!((SLICE * 3..=thread_time() - before).contains(&used), "{used:?}");
    }
}
