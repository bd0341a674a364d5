//! The clocks of a simulated machine.

use crate::kernel::{Call, Outcome};
use crate::threads::Running;
use libc::timespec;

const SECOND: u64 = 1_000_000_000;

/// What the wall clocks show at the start: 2027-01-01 at midnight UTC.
const WALL_START: u64 = 1_798_761_600 * SECOND;

/// What the monotonic clocks show at the start. Programs subtract durations from them.
const UPTIME: u64 = 1_000_000 * SECOND;

pub fn timespec(nanos: u64) -> timespec {
    timespec {
        tv_sec: (nanos / SECOND) as _,
        tv_nsec: (nanos % SECOND) as _,
    }
}

pub fn nanos(time: timespec) -> u64 {
    (time.tv_sec as u64)
        .saturating_mul(SECOND)
        .saturating_add(time.tv_nsec as u64)
}

/// The time that has passed by this machine's monotonic clock.
fn elapsed(running: Running) -> u64 {
    let machine = running.machine();
    running.world(|world| world.reading(machine))
}

pub fn wall(running: Running) -> timespec {
    timespec(WALL_START + running.now())
}

/// The true time at which this machine's clock has advanced by `duration`.
pub fn after(running: Running, duration: u64) -> u64 {
    time_of(running, elapsed(running).saturating_add(duration))
}

/// The true time at which this machine's monotonic clock shows `time`.
pub fn at(running: Running, time: timespec) -> u64 {
    time_of(running, nanos(time).saturating_sub(UPTIME))
}

fn time_of(running: Running, elapsed: u64) -> u64 {
    let machine = running.machine();
    running.world(|world| world.time_of(machine, elapsed))
}

pub fn read(running: Running, call: Call) -> Outcome {
    let time = match call.int(0) {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => wall(running),
        libc::CLOCK_THREAD_CPUTIME_ID | libc::CLOCK_PROCESS_CPUTIME_ID => timespec(running.worked()),
        _ => timespec(UPTIME + elapsed(running)),
    };
    call.write(1, time);
    Ok(0)
}

pub fn sleep(running: Running, call: Call) -> Outcome {
    let time = call.read(2).ok_or(libc::EFAULT)?;
    running.sleep_until(match call.int(1) {
        libc::TIMER_ABSTIME => at(running, time),
        _ => after(running, nanos(time)),
    });
    Ok(0)
}
