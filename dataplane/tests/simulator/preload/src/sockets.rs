//! Replaces TCP with Unix sockets, which have no timers and deliver at once.
//!
//! A socket's abstract name has the simulation's folder and the index of its [`Endpoint`]. So a simulation
//! has ports of its own, and reaches nothing outside. A listener's endpoint is its port, whatever its address.

use crate::descriptors::{self, Descriptor};
use crate::kernel::{Call, Outcome, system_call};
use crate::threads::Running;
use libc::{c_int, sockaddr_in, sockaddr_un, socklen_t};
use orion_simulator::world::{ENDPOINTS, Endpoint, PORTS, World};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;

/// The ports that a bind to port 0 gets.
const EPHEMERAL: Range<usize> = 32_768..61_000;

#[derive(Clone, Copy)]
pub struct Socket {
    local: SocketAddrV4,
    /// The two ends of a connection differ in the lowest bit. It is 0 for a socket that is not in use yet.
    endpoint: usize,
}

impl Socket {
    pub fn endpoint(self) -> Option<usize> {
        Some(self.endpoint).filter(|endpoint| *endpoint != 0)
    }

    fn peer(self) -> Option<usize> {
        (self.endpoint >= PORTS).then_some(self.endpoint ^ 1)
    }
}

pub fn create(running: Running, call: Call) -> Outcome {
    match call.int(0) {
        libc::AF_INET => {}
        libc::AF_UNIX => return call.perform(),
        _ => return Err(libc::EAFNOSUPPORT),
    }
    let fd = call.with(0, libc::AF_UNIX.into()).with(2, 0).perform()?;
    let socket = Socket {
        local: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0),
        endpoint: 0,
    };
    descriptors::set(running, fd as c_int, Descriptor::Socket(socket));
    Ok(fd)
}

pub fn simulate(running: Running, socket: Socket, call: Call) -> Outcome {
    match call.number {
        libc::SYS_bind => bind(running, call),
        libc::SYS_listen => listen(running, socket, call),
        libc::SYS_connect => connect(running, socket, call),
        libc::SYS_accept4 => accept(running, socket, call),
        libc::SYS_getsockname => give_address(call, socket.local),
        libc::SYS_getpeername => {
            let peer = socket.peer().ok_or(libc::ENOTCONN)?;
            give_address(call, running.world(|world| address_of(world, peer)))
        }
        libc::SYS_setsockopt => Ok(0),
        libc::SYS_shutdown => {
            hang_up(running, socket);
            call.perform()
        }
        libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom => receive(running, socket, call),
        _ => send(running, socket, call),
    }
}

pub fn hang_up(running: Running, socket: Socket) {
    running.world(|world| match socket.peer() {
        Some(peer) => world.deliver(peer),
        // The kernel resets the connections that a listener has not accepted.
        None => world.wake_pollers(),
    });
}

fn bind(running: Running, call: Call) -> Outcome {
    let mut local = given_address(call)?;
    if local.port() == 0 {
        local.set_port(running.world(next_port));
    }
    descriptors::set(
        running,
        call.int(0),
        Descriptor::Socket(Socket { local, endpoint: 0 }),
    );
    Ok(0)
}

fn listen(running: Running, socket: Socket, call: Call) -> Outcome {
    let endpoint = socket.local.port().into();
    with_name(running, endpoint, call, libc::SYS_bind)?;
    running.world(|world| world.endpoints[endpoint] = new_endpoint(running.process(), socket.local));
    descriptors::set(
        running,
        call.int(0),
        Descriptor::Socket(Socket { endpoint, ..socket }),
    );
    call.perform()
}

fn connect(running: Running, mut socket: Socket, call: Call) -> Outcome {
    let target = given_address(call)?;
    let listener = usize::from(target.port());
    running.world(|world| {
        socket.local.set_port(next_port(world));
        socket.endpoint = PORTS + 2 * world.sockets % (ENDPOINTS - PORTS);
    });
    with_name(running, socket.endpoint, call, libc::SYS_bind)?;
    with_name(running, listener, call, libc::SYS_connect)?;
    running.world(|world| {
        world.endpoints[socket.endpoint] = new_endpoint(running.process(), socket.local);
        world.endpoints[socket.endpoint ^ 1] = new_endpoint(world.endpoints[listener].process.into(), target);
        world.deliver(listener);
        world.deliver(socket.endpoint);
    });
    descriptors::set(running, call.int(0), Descriptor::Socket(socket));
    Ok(0)
}

fn accept(running: Running, listener: Socket, call: Call) -> Outcome {
    let mut name = [0u8; size_of::<sockaddr_un>()];
    let mut len = name.len() as socklen_t;
    await_if_blocking(running, call, libc::POLLIN)?;
    let fd = call
        .with(1, name.as_mut_ptr() as _)
        .with(2, &raw mut len as _)
        .perform()?;
    let caller = name[..len as usize].last_chunk().ok_or(libc::ECONNABORTED)?;
    let caller = usize::from_ne_bytes(*caller);
    let endpoint = caller ^ 1;
    descriptors::set(
        running,
        fd as c_int,
        Descriptor::Socket(Socket { endpoint, ..listener }),
    );
    give_address(call, running.world(|world| address_of(world, caller)))?;
    Ok(fd)
}

fn receive(running: Running, socket: Socket, call: Call) -> Outcome {
    await_if_blocking(running, call, libc::POLLIN)?;
    let peer = socket.peer().ok_or(libc::ENOTCONN)?;
    running.world(|world| {
        if world.endpoints[peer].is_full {
            world.deliver(peer);
        }
    });
    call.perform()
}

fn send(running: Running, socket: Socket, call: Call) -> Outcome {
    await_if_blocking(running, call, libc::POLLOUT)?;
    let peer = socket.peer().ok_or(libc::ENOTCONN)?;
    let sent = call.perform();
    running.world(|world| {
        // Tokio also takes a short write for a full buffer, and those only happen to large writes.
        world.endpoints[socket.endpoint].is_full = sent.map_or(true, |bytes| bytes >= 2048);
        world.deliver(peer);
    });
    sent
}

fn await_if_blocking(running: Running, call: Call, events: i16) -> Outcome {
    let fd = call.int(0);
    if running.local(|local| local.descriptors.entry(fd).interest.is_some()) || !descriptors::is_blocking(fd)
    {
        return Ok(0);
    }
    let mut entry = libc::pollfd {
        fd,
        events,
        revents: 0,
    };
    crate::events::poll(running, system_call!(SYS_ppoll, &raw mut entry, 1))
}

fn new_endpoint(process: usize, address: SocketAddrV4) -> Endpoint {
    Endpoint {
        process: process as u16,
        ip: address.ip().to_bits(),
        port: address.port(),
        ..Endpoint::default()
    }
}

fn address_of(world: &World, endpoint: usize) -> SocketAddrV4 {
    SocketAddrV4::new(
        world.endpoints[endpoint].ip.into(),
        world.endpoints[endpoint].port,
    )
}

fn next_port(world: &mut World) -> u16 {
    world.sockets += 1;
    (EPHEMERAL.start + world.sockets % EPHEMERAL.len()) as u16
}

/// Binds or connects the socket of `call` to the name of an endpoint.
fn with_name(running: Running, endpoint: usize, call: Call, number: libc::c_long) -> Outcome {
    let family = (libc::AF_UNIX as libc::sa_family_t).to_ne_bytes();
    let folder = running.folder().as_os_str().as_encoded_bytes();
    let name = [&family[..], &[0], folder, &endpoint.to_ne_bytes()].concat();
    Call::new(number, &[call.arguments[0], name.as_ptr() as _, name.len() as _]).perform()
}

fn given_address(call: Call) -> Result<SocketAddrV4, c_int> {
    let address: sockaddr_in = call.read(1).ok_or(libc::EFAULT)?;
    let ip = Ipv4Addr::from_bits(u32::from_be(address.sin_addr.s_addr));
    Ok(SocketAddrV4::new(ip, u16::from_be(address.sin_port)))
}

fn give_address(call: Call, address: SocketAddrV4) -> Outcome {
    let given = sockaddr_in {
        sin_family: libc::AF_INET as _,
        sin_port: address.port().to_be(),
        sin_addr: libc::in_addr {
            s_addr: address.ip().to_bits().to_be(),
        },
        sin_zero: [0; 8],
    };
    call.write(1, given);
    call.write(2, size_of::<sockaddr_in>() as socklen_t);
    Ok(0)
}
