//! Starts, signals and awaits simulated processes, and tells a process about itself.

use crate::kernel::{Call, Outcome, system_call};
use crate::threads::Running;
use libc::{c_char, c_int, pid_t};
use orion_simulator::shared::MACHINE_VARIABLE;
use std::ffi::CStr;
use std::sync::atomic::Ordering;

/// A process sees its index plus this number as its id. The kernel's ids are lower.
const FIRST_PID: pid_t = 5_000_000;

/// How many cores a machine has.
const CORES: u32 = 2;

pub fn pid(running: Running) -> pid_t {
    FIRST_PID + running.process() as pid_t
}

pub fn cores(call: Call) -> Outcome {
    let set = call.array::<u8>(2, call.arguments[1] as usize);
    set.fill(0);
    set[0] = (1 << CORES) - 1;
    Ok(0)
}

pub fn random_bytes(running: Running, call: Call) -> Outcome {
    for bytes in call.array::<u8>(0, call.arguments[1] as usize).chunks_mut(8) {
        let bits = running.world(|world| world.entropy.bits());
        bytes.copy_from_slice(&bits.to_le_bytes()[..bytes.len()]);
    }
    Ok(call.arguments[1])
}

/// Starts a process that waits at its gate. `spawn` starts a real process.
///
/// # Safety
///
/// `environment` must be an array of C strings that ends with a null pointer.
pub unsafe fn spawn(
    running: Running,
    environment: *const *const c_char,
    spawn: impl FnOnce() -> Result<pid_t, c_int>,
) -> Result<pid_t, c_int> {
    // SAFETY: the caller guarantees the form of the array.
    let variables =
        (0..).map_while(|index| unsafe { Some(CStr::from_ptr((*environment.add(index)).as_ref()?)) });
    let mut machines = variables.filter_map(|variable| {
        let value = variable.to_str().ok()?.strip_prefix(MACHINE_VARIABLE)?;
        value.strip_prefix('=')?.parse().ok()
    });
    let machine = machines.next().unwrap_or(running.machine());
    let process = running.world(|world| world.add_process(machine));
    let spawned = spawn();
    let Ok(pid) = spawned else {
        running.world(|world| world.end_process(process));
        return spawned;
    };
    running.world(|world| world.processes[process].pid = pid);
    while running.shared().attached.load(Ordering::Acquire) != process as u32 {
        std::thread::yield_now();
    }
    spawned
}

pub fn kill(running: Running, call: Call) -> Outcome {
    let (pid, signal) = (call.int(0), call.int(1));
    let process = match pid == self::pid(running) {
        true => running.process(),
        false => running.world(|world| world.process_of(pid)).ok_or(libc::ESRCH)?,
    };
    let pid = running.world(|world| world.processes[process].pid);
    if signal == libc::SIGKILL {
        system_call!(SYS_kill, pid, signal).perform()?;
        // This leaves the process for its parent to reap.
        let options = libc::WEXITED | libc::WNOWAIT;
        while system_call!(SYS_waitid, libc::P_PID, pid, 0, options).perform() == Err(libc::EINTR) {}
        running.world(|world| world.end_process(process));
        return Ok(0);
    }
    running.world(|world| match signal {
        0 => {}
        libc::SIGSTOP | libc::SIGCONT => world.processes[process].is_stopped = signal == libc::SIGSTOP,
        _ => {
            let now = world.now;
            world.processes[process].signal = signal;
            if let Some(thread) = world.threads_of(process).next() {
                thread.ready_at = now;
            }
        }
    });
    running.sleep_until(running.now());
    Ok(0)
}

pub fn wait(running: Running, call: Call) -> Outcome {
    let has_ended = || running.world(|world| world.process_of(call.int(0))).is_none();
    if call.int(2) & libc::WNOHANG != 0 && !has_ended() {
        return Ok(0);
    }
    running.retry(|| has_ended().then_some(()));
    call.with(2, 0).perform()
}
