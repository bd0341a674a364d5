//! Measures the server's resident memory, and its requests to the object store while it is idle.

use std::time::{Duration, Instant};

use super::{Child, Line, Suite};
use crate::runtime;
use crate::session;
use crate::workload::Workload;

const MIB: u64 = 1 << 20;
/// What is freed after the start is given back by then.
const SETTLE: Duration = Duration::from_secs(2);
const DATABASES: u32 = 10_000;
const ACTIVE: u32 = 100;

/// Idle, and with many databases.
pub(super) fn measure(suite: &Suite) -> anyhow::Result<Vec<Line>> {
    let mut server = suite.server()?;
    std::thread::sleep(SETTLE);
    let mut lines = vec![line("memory, idle", server.memory()?, 40)];
    let runtime = runtime()?;
    // The default database is one of them, and a group takes no more.
    runtime.block_on(session::create_databases(&server.target, DATABASES - 1))?;
    let load = suite.load(&server.target, Workload::Databases(ACTIVE), 64);
    let report = crate::measure(&load, None)?;
    let mut active = line(
        "memory, 10,000 databases, 100 active, peak",
        server.peak_memory()?,
        300,
    );
    active.append(&super::line::summary(&report));
    lines.push(active);
    lines.push(idle(&mut server).unwrap_or_else(|error| Line::failed(IDLE, &error)));
    Ok(lines)
}

const IDLE: &str = "requests to the object store, 10,000 databases idle";
/// The server counts as idle after `QUIET` without store requests, and is then observed for `IDLE_FOR`.
const QUIET: Duration = Duration::from_secs(5);
const IDLE_FOR: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(300);

/// Measures once all writes are materialized. Immediate materialization needs a restart with another
/// configuration.
fn idle(server: &mut Child) -> anyhow::Result<Line> {
    server.configure("materialize:\n  age_seconds: 1\n")?;
    server.crash_and_restart()?;
    let deadline = Instant::now() + TIMEOUT;
    let mut before = server.object_store_requests()?;
    loop {
        std::thread::sleep(QUIET);
        let now = server.object_store_requests()?;
        if now == before {
            break;
        }
        anyhow::ensure!(
            Instant::now() < deadline,
            "the server did not become idle within {} s",
            TIMEOUT.as_secs()
        );
        before = now;
    }
    std::thread::sleep(IDLE_FOR);
    let asked = server.object_store_requests()? - before;
    let reached = format!("{asked:.0} in {} s", IDLE_FOR.as_secs());
    Ok(Line::new(IDLE, reached, "0", asked == 0.0))
}

/// A line for `bytes` of at most `most_mib`.
pub(super) fn line(work: &str, bytes: u64, most_mib: u64) -> Line {
    let reached = format!("{:.1} MiB", bytes as f64 / MIB as f64);
    Line::new(
        work,
        reached,
        &format!("≤ {most_mib} MiB"),
        bytes <= most_mib * MIB,
    )
}
