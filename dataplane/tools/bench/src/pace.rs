//! [`Pace`] schedules the requests of an open loop.
//!
//! It uses a kernel timer (timerfd), because Tokio's millisecond resolution would be most of the measured
//! latency. The timer is armed only while a connection is idle, so an open loop that is behind schedule costs
//! no more CPU than a closed loop. Systems without timerfd use Tokio's timer.

use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

#[cfg(target_os = "linux")]
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
#[cfg(target_os = "linux")]
use tokio::io::AsyncReadExt;
#[cfg(target_os = "linux")]
use tokio::net::unix::pipe;
use tokio::sync::Mutex;

/// One thread's share of the requests.
pub(super) struct Pace {
    /// Requests per second, over all threads.
    rate: f64,
    run: Range<Instant>,
    threads: u64,
    /// Idle connections queue on this lock.
    next: Mutex<Next>,
}

struct Next {
    /// The number of the next request, counted over all threads.
    number: u64,
    timer: Timer,
}

impl Pace {
    /// Creates the schedule of one thread. Must be called inside that thread's runtime.
    pub(super) fn new(rate: f64, run: Range<Instant>, thread: usize, threads: usize) -> io::Result<Pace> {
        Ok(Pace {
            rate,
            run,
            threads: threads as u64,
            next: Mutex::new(Next {
                number: thread as u64,
                timer: Timer::new()?,
            }),
        })
    }

    /// Waits until the next request is due and returns its due time. After the last request, waits for the
    /// end of the run.
    pub(super) async fn next(&self) -> io::Result<Instant> {
        let mut next = self.next.lock().await;
        let length = self.run.end - self.run.start;
        let after = Duration::try_from_secs_f64(next.number as f64 / self.rate);
        let due = self.run.start + after.map_or(length, |after| after.min(length));
        next.number += self.threads;
        // A timer that is set to zero is turned off.
        if let Some(left) = due.checked_duration_since(Instant::now())
            && !left.is_zero()
        {
            next.timer.sleep(left).await?;
        }
        Ok(due)
    }
}

/// A timerfd. Like a pipe, it becomes readable with a count when it expires.
#[cfg(target_os = "linux")]
struct Timer(pipe::Receiver);

#[cfg(target_os = "linux")]
impl Timer {
    fn new() -> io::Result<Timer> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        pipe::Receiver::from_owned_fd_unchecked(timer).map(Timer)
    }

    async fn sleep(&mut self, left: Duration) -> io::Result<()> {
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: Timespec::try_from(left).map_err(io::Error::other)?,
        };
        timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)?;
        self.0.read_u64().await?;
        Ok(())
    }
}

#[cfg(not(target_os = "linux"))]
struct Timer;

#[cfg(not(target_os = "linux"))]
impl Timer {
    fn new() -> io::Result<Timer> {
        Ok(Timer)
    }

    async fn sleep(&mut self, left: Duration) -> io::Result<()> {
        tokio::time::sleep(left).await;
        Ok(())
    }
}
