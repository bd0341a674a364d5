//! Chooses free ports for the servers of tests and benchmarks.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below Linux's ephemeral ports (`ip_local_port_range`) and the node ports of Kubernetes.
const PORTS: Range<u16> = 10_000..30_000;

/// Returns a port that stays free until its server binds it, even after a restart. The kernel does not assign
/// these ports, and this process reuses one only after all the others.
pub fn free_port(ip: IpAddr) -> u16 {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.len() as u32;
    // Concurrent processes start at different ports.
    let first = std::process::id().wrapping_mul(997) % count;
    (0..count)
        .map(|_| PORTS.start + ((first + GIVEN.fetch_add(1, Ordering::Relaxed)) % count) as u16)
        .find(|port| TcpListener::bind((ip, *port)).is_ok())
        .expect("a free port")
}

/// The same on 127.0.0.1.
#[allow(dead_code, reason = "tests that share this file have addresses of their own")]
pub fn free_address() -> SocketAddr {
    let ip = Ipv4Addr::LOCALHOST.into();
    SocketAddr::new(ip, free_port(ip))
}
