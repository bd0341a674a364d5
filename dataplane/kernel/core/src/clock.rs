//! The wall clock, the clock for leases, and CPU time.
//!
//! The wall clock is used for display and for expiry times that are sent to other nodes, never to order
//! events. It decides a deletion only through a [`CheckedClock`](crate::checked_clock::CheckedClock).
//! [`Boottime`] measures guarantees between nodes, such as a lease or the staleness of a replica.
//! Plain timeouts use `Instant`, which stops while the machine is suspended.
//!
//! With the feature `testing`, a test can shift the wall clock and `Boottime` (`failpoints::clocks`). A
//! simulation of several nodes in one process gives each node its own [`Clock`].

use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[cfg(target_os = "linux")]
const BOOTTIME: ClockId = ClockId::Boottime;
/// On macOS this clock keeps running while the machine sleeps, which leases depend on.
#[cfg(target_os = "macos")]
const BOOTTIME: ClockId = ClockId::Monotonic;

thread_local! {
    /// When [`thread_time_about`] last read the CPU clock, and the value that it read.
    static LOOKED: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// Milliseconds since 1970; 0 where the clock says earlier.
pub fn now_ms() -> u64 {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as u64);
    #[cfg(feature = "testing")]
    let now = now.saturating_add_signed(crate::failpoints::clocks::wall_ms());
    now
}

/// The CPU time that this thread has used.
pub fn thread_time() -> Duration {
    cpu_time(ClockId::ThreadCPUTime)
}

/// Estimates [`thread_time`] at `now`, too high by at most `error`. Reading the clock is a system call, so
/// the thread is assumed to have been busy for up to `error` after the last reading.
pub fn thread_time_about(now: Instant, error: Duration) -> Duration {
    let recent = LOOKED.get().filter(|(at, _)| now < *at + error);
    let (at, used) = recent.unwrap_or_else(|| (now, thread_time()));
    LOOKED.set(Some((at, used)));
    used + (now - at)
}

/// Spins until this thread has used `time` more CPU time.
#[cfg(any(test, feature = "testing"))]
pub fn work_for(time: Duration) {
    let until = thread_time() + time;
    while thread_time() < until {}
}

fn cpu_time(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

/// Nanoseconds of a clock that cannot be set and that keeps running while the machine is suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Boottime(pub u64);

impl Boottime {
    /// By this machine's clock.
    pub fn now() -> Boottime {
        let now = clock_gettime(BOOTTIME);
        let now = now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64;
        #[cfg(feature = "testing")]
        let now = now + crate::failpoints::clocks::slept_nanos();
        Boottime(now)
    }
}

/// A node's clock for leases and staleness: this machine's [`Boottime`], or a simulated clock.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    #[cfg(any(test, feature = "testing"))]
    simulated: Option<std::sync::Arc<dyn Simulated>>,
}

/// A clock of a simulated node.
#[cfg(any(test, feature = "testing"))]
pub trait Simulated: std::fmt::Debug + Send + Sync {
    /// The current time.
    fn now(&self) -> Boottime;
}

impl Clock {
    /// The current time.
    pub fn now(&self) -> Boottime {
        #[cfg(any(test, feature = "testing"))]
        if let Some(simulated) = &self.simulated {
            return simulated.now();
        }
        Boottime::now()
    }

    /// The time that has passed since `at`.
    pub fn since(&self, at: Boottime) -> Duration {
        Duration::from_nanos(self.now().0.saturating_sub(at.0))
    }

    /// A clock that reads its time from a simulation.
    #[cfg(any(test, feature = "testing"))]
    pub fn simulated(clock: std::sync::Arc<dyn Simulated>) -> Clock {
        Clock {
            simulated: Some(clock),
        }
    }
}
