//! The [`Table`] of what each file descriptor of this process is.

use crate::events::Interest;
use crate::files::File;
use crate::kernel::{Call, Outcome, system_call};
use crate::sockets::{self, Socket};
use crate::threads::Running;
use libc::{c_int, c_long};
use orion_simulator::world::World;

/// The calls whose effect depends on the kind of their descriptor.
pub const CALLS: &[c_long] = &[
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_recvfrom,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
    libc::SYS_pwrite64,
    libc::SYS_ftruncate,
    libc::SYS_fsync,
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_connect,
    libc::SYS_accept4,
    libc::SYS_getsockname,
    libc::SYS_getpeername,
    libc::SYS_setsockopt,
    libc::SYS_shutdown,
];

/// What a descriptor is.
#[derive(Clone, Copy, Default)]
pub enum Descriptor {
    /// A pipe, an eventfd, an epoll instance or a Unix socket.
    #[default]
    Other,
    /// A copy of this epoll instance.
    Epoll(c_int),
    /// A socket that the program takes for TCP.
    Socket(Socket),
    /// A file or a directory.
    File(File),
}

#[derive(Clone, Copy, Default)]
pub struct Entry {
    pub descriptor: Descriptor,
    pub interest: Option<Interest>,
}

#[derive(Default)]
pub struct Table {
    entries: Vec<Entry>,
    /// The descriptors with events that the program has not been given yet.
    pub pending: Vec<c_int>,
}

impl Table {
    pub fn entry(&mut self, fd: c_int) -> &mut Entry {
        let index = fd.max(0) as usize;
        if self.entries.len() <= index {
            self.entries.resize(index + 1, Entry::default());
        }
        &mut self.entries[index]
    }
}

pub fn get(running: Running, fd: c_int) -> Descriptor {
    running.local(|local| local.descriptors.entry(fd).descriptor)
}

pub fn set(running: Running, fd: c_int, descriptor: Descriptor) {
    running.local(|local| local.descriptors.entry(fd).descriptor = descriptor);
}

pub fn is_blocking(fd: c_int) -> bool {
    let flags = system_call!(SYS_fcntl, fd, libc::F_GETFL).perform();
    flags.is_ok_and(|flags| flags as c_int & libc::O_NONBLOCK == 0)
}

/// Follows the copies of descriptors.
pub fn control(running: Running, call: Call) -> Outcome {
    let result = call.perform()?;
    if matches!(call.int(1), libc::F_DUPFD | libc::F_DUPFD_CLOEXEC) {
        let copy = match get(running, call.int(0)) {
            Descriptor::Other => Descriptor::Epoll(call.int(0)),
            descriptor => descriptor,
        };
        set(running, result as c_int, copy);
    }
    Ok(result)
}

pub fn close(running: Running, call: Call) -> Outcome {
    let closed = running.local(|local| std::mem::take(local.descriptors.entry(call.int(0))));
    match closed.descriptor {
        Descriptor::Socket(socket) => sockets::hang_up(running, socket),
        Descriptor::Other => running.world(World::wake_pollers),
        Descriptor::Epoll(_) | Descriptor::File(_) => {}
    }
    call.perform()
}
