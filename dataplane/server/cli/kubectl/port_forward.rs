//! A `kubectl port-forward` to a group, which lives exactly as long as its owner.
//!
//! Ctrl-C goes to the terminal's whole foreground process group. In the SQL shell it only cancels a
//! statement, so kubectl runs in a process group of its own. No signal for the plugin reaches it there.
//! Instead, a small shell script waits for its standard input to close, which also happens if the plugin is
//! killed.

use super::cluster::Cluster;
use anyhow::{Context, bail};
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// The client port of a group's Service.
const SERVICE_PORT: u16 = 8091;

/// Runs kubectl, and ends the script's own process group when kubectl exits or the input closes.
const SUPERVISOR: &str = r#"{ kubectl "$@"; kill 0; } </dev/null & read -r _; kill 0"#;

/// A local port that leads to one of a group's nodes.
pub(super) struct PortForward {
    /// The port on 127.0.0.1.
    pub port: u16,
    supervisor: Supervisor,
}

impl PortForward {
    /// Forwards `port`, or else a free port, and waits until kubectl listens on it.
    pub(super) fn start(cluster: &Cluster, group: &str, port: Option<u16>) -> anyhow::Result<PortForward> {
        let local = port.map(|port| port.to_string()).unwrap_or_default();
        let child = Command::new("/bin/sh")
            .args(["-c", SUPERVISOR, "sh", "port-forward"])
            .args([format!("service/{group}"), format!("{local}:{SERVICE_PORT}")])
            .arg("--address=127.0.0.1")
            .args(cluster.flags())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn();
        let mut supervisor = Supervisor(child.context("cannot start kubectl port-forward")?);
        let mut output = BufReader::new(supervisor.0.stdout.take().context("kubectl has no output")?);
        let Some(port) = (&mut output)
            .lines()
            .map_while(Result::ok)
            .find_map(|line| port_in(&line))
        else {
            bail!(
                "kubectl cannot forward a port to the group {group}\n\
                 help: `kubectl orion status` shows whether the group has ready members"
            );
        };
        // kubectl prints a line for each connection, and would block on a full pipe.
        std::thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Ok(PortForward { port, supervisor })
    }

    /// Waits until kubectl exits by itself, for example because the pod is gone.
    pub(super) fn wait(mut self) -> io::Result<()> {
        let _kept_open = self.supervisor.0.stdin.take();
        self.supervisor.0.wait().map(drop)
    }
}

/// The port in a line such as `Forwarding from 127.0.0.1:41234 -> 8091`.
fn port_in(line: &str) -> Option<u16> {
    let (port, _) = line.strip_prefix("Forwarding from 127.0.0.1:")?.split_once(' ')?;
    port.parse().ok()
}

struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        // `wait` closes the script's input first. It can only fail if the process is already gone.
        let _ = self.0.wait();
    }
}
