//! The clocks that decide something beyond one process, and those of CPU time.
//!
//! The wall clock is for people and for expiry times that travel, never for an order of events. [`Boottime`] is for promises
//! between nodes: a lease, the age of a copy. What only bounds how long something may take counts by `Instant`, which
//! stands still while the machine sleeps.
//!
//! In builds with the feature `failpoints` a test sets both (`failpoints::clocks`). A simulation of several nodes in one
//! process gives each its own [`Clock`].

use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

thread_local! {
    /// When [`thread_time_about`] last looked, and what it saw.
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

/// Whole seconds of a monotonic clock. Far cheaper than `Instant`: it is the system's last tick.
pub fn coarse_seconds() -> i64 {
    clock_gettime(ClockId::MonotonicCoarse).tv_sec
}

/// What this thread has had of the cores, so far.
pub fn thread_time() -> Duration {
    cpu_time(ClockId::ThreadCPUTime)
}

/// The same at `now`, or up to `error` more. A look is a system call of a microsecond: for so long after one the thread is taken to have worked.
pub fn thread_time_about(now: Instant, error: Duration) -> Duration {
    let recent = LOOKED.get().filter(|(at, _)| now < *at + error);
    let (at, used) = recent.unwrap_or_else(|| (now, thread_time()));
    LOOKED.set(Some((at, used)));
    used + (now - at)
}

/// Keeps this thread busy until it has had so much more of the cores.
#[cfg(any(test, feature = "testing"))]
pub fn work_for(time: Duration) {
    let until = thread_time() + time;
    while thread_time() < until {}
}

fn cpu_time(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

/// Nanoseconds of a clock that no one sets and that goes on while the machine sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Boottime(pub u64);

impl Boottime {
    /// By this machine's clock.
    pub fn now() -> Boottime {
        let now = clock_gettime(ClockId::Boottime);
        let now = now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64;
        #[cfg(feature = "testing")]
        let now = now + crate::failpoints::clocks::slept_nanos();
        Boottime(now)
    }
}

/// What a node looks at for promises between nodes: this machine's [`Boottime`], unless a simulation keeps another one.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    #[cfg(any(test, feature = "testing"))]
    simulated: Option<std::sync::Arc<dyn Simulated>>,
}

/// A clock of a simulated node.
#[cfg(any(test, feature = "testing"))]
pub trait Simulated: std::fmt::Debug + Send + Sync {
    /// What it shows.
    fn now(&self) -> Boottime;
}

impl Clock {
    /// What it shows now.
    pub fn now(&self) -> Boottime {
        #[cfg(any(test, feature = "testing"))]
        if let Some(simulated) = &self.simulated {
            return simulated.now();
        }
        Boottime::now()
    }

    /// How long ago it showed `at`.
    pub fn since(&self, at: Boottime) -> Duration {
        Duration::from_nanos(self.now().0.saturating_sub(at.0))
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn simulated(clock: std::sync::Arc<dyn Simulated>) -> Clock {
        Clock {
            simulated: Some(clock),
        }
    }
}
