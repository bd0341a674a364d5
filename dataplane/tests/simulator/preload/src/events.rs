//! Waits for the events of descriptors.
//!
//! The kernel tells which descriptors are ready. This module hides the events of a socket until its bytes
//! have crossed the simulated network, and lets the waiting thread sleep in simulated time.

use crate::clocks;
use crate::descriptors::{self, Descriptor};
use crate::kernel::{Call, Outcome, system_call};
use crate::threads::Running;
use libc::{c_int, epoll_event};
use orion_simulator::world::{MILLISECOND, NEVER, Wait, World};

/// A descriptor's registration with an epoll instance.
#[derive(Clone, Copy)]
pub struct Interest {
    epoll: c_int,
    /// The program's value for its events. The kernel has the descriptor instead.
    token: u64,
    /// The events that are hidden so far.
    events: u32,
}

fn instance(running: Running, fd: c_int) -> c_int {
    match descriptors::get(running, fd) {
        Descriptor::Epoll(original) => original,
        _ => fd,
    }
}

fn endpoint_of(running: Running, fd: c_int) -> Option<usize> {
    match descriptors::get(running, fd) {
        Descriptor::Socket(socket) => socket.endpoint(),
        _ => None,
    }
}

pub fn register(running: Running, call: Call) -> Outcome {
    let (epoll, fd) = (instance(running, call.int(0)), call.int(2));
    let Some(mut event) = call.read::<epoll_event>(3) else {
        running.local(|local| local.descriptors.entry(fd).interest = None);
        return call.perform();
    };
    let interest = Interest {
        epoll,
        token: event.u64,
        events: 0,
    };
    event.u64 = fd as u64;
    call.with(3, &raw const event as _).perform()?;
    running.local(|local| local.descriptors.entry(fd).interest = Some(interest));
    let endpoint = endpoint_of(running, fd);
    running.world(|world| {
        if let Some(endpoint) = endpoint {
            world.endpoints[endpoint].epoll = epoll;
        }
        world.wake_poller(running.process(), epoll, world.now);
    });
    Ok(0)
}

pub fn wait(running: Running, call: Call) -> Outcome {
    let epoll = instance(running, call.int(0));
    let deadline = u64::try_from(call.int(3)).map_or(NEVER, |ms| clocks::after(running, ms * MILLISECOND));
    let events = call.array::<epoll_event>(1, call.int(2) as usize);
    loop {
        let count = call.with(3, 0).perform()? as usize;
        collect(running, &events[..count]);
        let (count, next) = reveal(running, epoll, events);
        if count > 0 || running.now() >= deadline {
            return Ok(count as _);
        }
        running.wait(Wait::Events(epoll), deadline.min(next));
    }
}

fn collect(running: Running, events: &[epoll_event]) {
    running.local(|local| {
        for event in events {
            let fd = event.u64 as c_int;
            if let Some(interest) = &mut local.descriptors.entry(fd).interest {
                interest.events |= event.events;
                if let Err(place) = local.descriptors.pending.binary_search(&fd) {
                    local.descriptors.pending.insert(place, fd);
                }
            }
        }
    });
}

/// Fills in the events that the program may see. Returns their number, and when the next one is due.
fn reveal(running: Running, epoll: c_int, events: &mut [epoll_event]) -> (usize, u64) {
    let mut count = 0;
    let mut next = NEVER;
    let mut pending = running.local(|local| std::mem::take(&mut local.descriptors.pending));
    pending.retain(|fd| {
        let endpoint = endpoint_of(running, *fd);
        let visible_at = endpoint.map_or(0, |endpoint| running.world(|world| world.visible_at(endpoint)));
        let is_due = visible_at <= running.now() && count < events.len();
        running.local(|local| match &mut local.descriptors.entry(*fd).interest {
            None | Some(Interest { events: 0, .. }) => false,
            Some(interest) if interest.epoll != epoll => true,
            Some(interest) if is_due => {
                events[count] = epoll_event {
                    events: std::mem::take(&mut interest.events),
                    u64: interest.token,
                };
                count += 1;
                false
            }
            Some(_) => {
                next = next.min(visible_at);
                true
            }
        })
    });
    running.local(|local| local.descriptors.pending = pending);
    (count, next)
}

pub fn poll(running: Running, call: Call) -> Outcome {
    let timeout = call.read(2).map(clocks::nanos);
    let deadline = timeout.map_or(NEVER, |timeout| clocks::after(running, timeout));
    let mut at_once = clocks::timespec(0);
    running.retry(|| {
        let ready = call.with(2, &raw mut at_once as _).perform();
        (ready != Ok(0) || running.now() >= deadline).then_some(ready)
    })
}

/// Reads or writes a pipe, an eventfd or a Unix socket.
pub fn transfer(running: Running, call: Call) -> Outcome {
    let fd = call.int(0);
    let events = match call.number {
        libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom => libc::POLLIN,
        libc::SYS_write | libc::SYS_writev | libc::SYS_sendto | libc::SYS_sendmsg => libc::POLLOUT,
        _ => return call.perform(),
    };
    let mut call = call;
    let interest = running.local(|local| local.descriptors.entry(fd).interest);
    if interest.is_none() && descriptors::is_blocking(fd) {
        let mut entry = libc::pollfd {
            fd,
            events,
            revents: 0,
        };
        poll(running, system_call!(SYS_ppoll, &raw mut entry, 1))?;
        if call.number == libc::SYS_write {
            // A writable pipe takes only this much without blocking.
            call = call.with(2, call.arguments[2].min(libc::PIPE_BUF as _));
        }
    }
    match interest {
        _ if events == libc::POLLIN => {}
        Some(interest) => {
            running.world(|world| world.wake_poller(running.process(), interest.epoll, world.now))
        }
        None => running.world(World::wake_pollers),
    }
    call.perform()
}
