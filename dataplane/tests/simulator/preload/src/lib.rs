//! Puts a process under the control of `orion-simulator`, when it is loaded with `LD_PRELOAD`.
//!
//! [`exports`] replaces functions of the C library. Most of them only name their system call, and [`call`]
//! simulates that or passes it to the kernel. Files and sockets stay the kernel's, but no call may block there,
//! because the caller is the only thread that runs. It waits in [`threads`] instead.
//!
//! A program that depends on this crate must not name it, or the linker would take these functions too.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(unsafe_code, reason = "this library stands in for the C library")]

mod clocks;
mod descriptors;
mod events;
mod exports;
mod files;
mod kernel;
mod processes;
mod sockets;
mod threads;

use descriptors::Descriptor;
use kernel::{Call, Outcome};
use threads::Running;

/// Performs a system call for the program, and returns what the C library would.
fn call(call: Call) -> libc::c_long {
    let outcome = threads::enter(|running| {
        running.tick();
        let outcome = simulate(running, call);
        running.log(call, outcome);
        outcome
    });
    outcome.unwrap_or_else(|| call.perform()).unwrap_or_else(|code| {
        // SAFETY: each thread has its own `errno`.
        unsafe { *libc::__errno_location() = code };
        -1
    })
}

fn simulate(running: Running, call: Call) -> Outcome {
    match call.number {
        libc::SYS_clock_gettime => clocks::read(running, call),
        libc::SYS_clock_nanosleep => clocks::sleep(running, call),
        libc::SYS_futex => threads::futex(running, call),
        libc::SYS_sched_yield => threads::give_way(running),
        libc::SYS_sched_getaffinity => processes::cores(call),
        libc::SYS_getrandom => processes::random_bytes(running, call),
        libc::SYS_getpid => Ok(processes::pid(running).into()),
        libc::SYS_kill => processes::kill(running, call),
        libc::SYS_wait4 => processes::wait(running, call),
        libc::SYS_epoll_ctl => events::register(running, call),
        libc::SYS_epoll_pwait => events::wait(running, call),
        libc::SYS_ppoll => events::poll(running, call),
        libc::SYS_socket => sockets::create(running, call),
        libc::SYS_openat => files::open(running, call),
        libc::SYS_statx => files::describe(call),
        libc::SYS_flock => files::lock(running, call),
        libc::SYS_fcntl => descriptors::control(running, call),
        libc::SYS_close => descriptors::close(running, call),
        // Rust's standard library then copies with reads and writes, which are simulated.
        libc::SYS_copy_file_range | libc::SYS_sendfile | libc::SYS_splice => Err(libc::ENOSYS),
        number if descriptors::CALLS.contains(&number) => match descriptors::get(running, call.int(0)) {
            Descriptor::Socket(socket) => sockets::simulate(running, socket, call),
            Descriptor::File(file) => files::simulate(running, file, call),
            _ => events::transfer(running, call),
        },
        _ => call.perform(),
    }
}
