//! Finds the servers of a run among this machine's processes, and reads their CPU time from /proc.
//!
//! A client on the servers' cores limits their rates, but not the CPU time that they need for a request.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::time::Duration;

use anyhow::{Context, bail};

/// Ticks a second in /proc.
const USER_HZ: u64 = 100;

/// The state of a listening socket in /proc/net/tcp.
const LISTENS: &str = "0A";

/// Processes of this machine, by their ids.
#[derive(Clone, Debug)]
pub(crate) struct Processes(BTreeSet<u32>);

impl Processes {
    /// The processes that listen on these addresses. `None` unless /proc shows one for each.
    pub(crate) fn behind<'a>(addresses: impl Iterator<Item = &'a str>) -> Option<Processes> {
        addresses.map(listener_of).collect::<Option<_>>().map(Processes)
    }

    /// Their CPU time since they have started.
    pub(crate) fn cpu_time(&self) -> Option<Duration> {
        self.0.iter().map(|id| cpu_time(*id).ok()).sum()
    }
}

/// The CPU time of a process since its start.
pub(crate) fn cpu_time(process: u32) -> anyhow::Result<Duration> {
    let path = format!("/proc/{process}/stat");
    let stat = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    // Read fields 14 and 15 of proc_pid_stat(5). They follow the process name, which may contain any
    // character.
    let Some((_, fields)) = stat.rsplit_once(')') else {
        bail!("{path} has no process name");
    };
    let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
    Ok(Duration::from_millis(
        ticks.sum::<Result<u64, _>>()? * 1000 / USER_HZ,
    ))
}

fn listener_of(address: &str) -> Option<u32> {
    // Only an address of this machine can be bound.
    let mut addresses = address.to_socket_addrs().ok()?;
    let socket =
        addresses.find_map(|address| UdpSocket::bind((address.ip(), 0)).ok().and(socket_at(address)))?;
    let has_socket = |process: &u32| {
        let files = fs::read_dir(format!("/proc/{process}/fd"))
            .into_iter()
            .flatten()
            .flatten();
        let mut targets = files.filter_map(|file| fs::read_link(file.path()).ok());
        targets.any(|target| target.as_os_str() == socket.as_str())
    };
    let entries = fs::read_dir("/proc").ok()?.flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .find(has_socket)
}

/// The name of the listening socket, as a link in /proc shows it. See proc_net(5).
fn socket_at(address: SocketAddr) -> Option<String> {
    let ips = [
        address.ip(),
        Ipv4Addr::UNSPECIFIED.into(),
        Ipv6Addr::UNSPECIFIED.into(),
    ];
    let places = ips.map(|ip| format!("{}:{:04X}", hex(ip), address.port()));
    let tables =
        ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).find_map(|line| {
        match Vec::from_iter(line.split_whitespace())[..] {
            [_, place, _, LISTENS, _, _, _, _, _, inode, ..] if places.iter().any(|ours| ours == place) => {
                Some(format!("socket:[{inode}]"))
            }
            _ => None,
        }
    })
}

fn hex(ip: IpAddr) -> String {
    let octets = match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words = octets.as_chunks().0.iter();
    String::from_iter(words.map(|word| format!("{:08X}", u32::from_ne_bytes(*word))))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_found_only_at_an_address_of_this_machine() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let at = |host: &str| listener_of(&format!("{host}:{port}"));
        assert_eq!(at("127.0.0.1"), Some(std::process::id()));
        assert_eq!(at("127.0.0.2"), None);
        drop(listener);
        assert_eq!(at("127.0.0.1"), None);
    }
}
