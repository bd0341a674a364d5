//! When the requests of an open loop are due.
//!
//! By a timer of the kernel that the thread of the connections waits for: the runtime's own tick in milliseconds, which would be most of the latency
//! that is to be measured. It is set only while a connection has nothing to do, so a loop that is behind costs the machine what a closed one does.

use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::sync::Mutex;

/// One thread's share of the requests.
pub(super) struct Pace {
    /// Of all threads together, a second.
    rate: f64,
    run: Range<Instant>,
    threads: u64,
    /// Connections that have nothing to do wait for it in turn.
    next: Mutex<Next>,
}

struct Next {
    /// Among the requests of all threads.
    number: u64,
    /// It is read like a pipe: a count, when it has expired.
    timer: pipe::Receiver,
}

impl Pace {
    /// For one of so many threads, within its runtime.
    pub(super) fn new(rate: f64, run: Range<Instant>, thread: usize, threads: usize) -> io::Result<Pace> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        Ok(Pace {
            rate,
            run,
            threads: threads as u64,
            next: Mutex::new(Next {
                number: thread as u64,
                timer: pipe::Receiver::from_owned_fd_unchecked(timer)?,
            }),
        })
    }

    /// Waits for the next request to be due and says when it was; after the last one, for the end of the run.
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
            let once = Itimerspec {
                it_interval: Timespec::default(),
                it_value: Timespec::try_from(left).map_err(io::Error::other)?,
            };
            timerfd_settime(&next.timer, TimerfdTimerFlags::empty(), &once)?;
            next.timer.read_u64().await?;
        }
        Ok(due)
    }
}
