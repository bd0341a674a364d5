//! Fault injection for crash tests, compiled only with the feature `testing`.
//!
//! - `ORION_DIE_AT=<failpoint>:<n>` sends the process SIGKILL when it passes the failpoint for the n-th time.
//! - `ORION_STOP_AT` takes the same value and sends SIGSTOP. The process continues on SIGCONT.
//! - `ORION_SLOW_AT=<failpoint>:<ms>` adds a delay each time.
//! - `ORION_RETURN_AT=<failpoint>` takes the early return of a failpoint that has one.
//!
//! Failpoints are named `module::step`, and the crash tests list those on the data path. A test can also
//! shift the [`clocks`] and slow down the [`disk`].

pub(crate) mod clocks;
mod disk;

use crate::contention::block_in_place_if;
use parking_lot::Mutex;
use rustix::process::{Signal, getpid, kill_process};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Enables the faults that the environment variables specify.
pub fn arm() -> anyhow::Result<()> {
    *ONLY_UNDER.lock() = Some(PathBuf::new());
    clocks::follow()?;
    disk::follow()?;
    let mut orders: BTreeMap<String, Vec<(u64, Signal)>> = BTreeMap::new();
    for (variable, signal) in [("ORION_DIE_AT", Signal::KILL), ("ORION_STOP_AT", Signal::STOP)] {
        if let Some((point, n)) = ordered(variable)? {
            orders.entry(point).or_default().push((n, signal));
        }
    }
    for (point, signals) in orders {
        let passed = AtomicU64::new(0);
        let pass = move || {
            let now = passed.fetch_add(1, Ordering::Relaxed) + 1;
            for (_, signal) in signals.iter().filter(|(n, _)| *n == now) {
                // The process signals itself, and has no caller to report a failure to.
                let _ = kill_process(getpid(), *signal);
            }
        };
        fail::cfg_callback(point, pass).map_err(anyhow::Error::msg)?;
    }
    if let Ok(point) = std::env::var("ORION_RETURN_AT") {
        fail::cfg(point, "return").map_err(anyhow::Error::msg)?;
    }
    if let Some((point, millis)) = ordered("ORION_SLOW_AT")? {
        // A worker that sleeps in place can stall the tasks and the I/O of its whole runtime.
        let delay = move || block_in_place_if(true, || std::thread::sleep(Duration::from_millis(millis)));
        fail::cfg_callback(point, delay).map_err(anyhow::Error::msg)?;
    }
    Ok(())
}

/// `ORION_FORMAT_LEVEL=<level>` overrides the newest format level that this process advertises, to simulate
/// another release.
pub fn format_level() -> Option<u32> {
    std::env::var("ORION_FORMAT_LEVEL").ok()?.parse().ok()
}

/// `ORION_DISK_RESERVE=<bytes>` overrides the space that the page store leaves free, for tests on small
/// disks.
pub fn disk_reserve() -> Option<u64> {
    std::env::var("ORION_DISK_RESERVE").ok()?.parse().ok()
}

/// The point and the number in an environment variable.
fn ordered(variable: &str) -> anyhow::Result<Option<(String, u64)>> {
    let Ok(order) = std::env::var(variable) else {
        return Ok(None);
    };
    let parsed = order
        .rsplit_once(':')
        .and_then(|(point, n)| Some((point.to_owned(), n.parse().ok()?)));
    let parsed = parsed.ok_or_else(|| anyhow::anyhow!("{variable}={order:?} is not <failpoint>:<number>"))?;
    Ok(Some(parsed))
}

/// The directory below which faults strike. [`arm`] sets the empty path, which is a prefix of every path.
static ONLY_UNDER: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Whether the active fault applies to `path`. Faults are limited to one directory, so that tests in one
/// process do not affect each other.
pub fn strikes(path: &Path) -> bool {
    let only = ONLY_UNDER.lock();
    only.as_ref().is_some_and(|dir| path.starts_with(dir))
}

/// A fault in one directory, until it is dropped. One at a time in a process.
pub struct Fault {
    point: &'static str,
    _exclusive: parking_lot::MutexGuard<'static, ()>,
}

impl Fault {
    /// Injects `action` (`return`, `pause`) at `point` for files under `dir`.
    pub fn inject(point: &'static str, action: &str, dir: &Path) -> Fault {
        static EXCLUSIVE: Mutex<()> = Mutex::new(());
        let alone = EXCLUSIVE.lock();
        *ONLY_UNDER.lock() = Some(dir.to_owned());
        fail::cfg(point, action).expect("a valid action");
        Fault {
            point,
            _exclusive: alone,
        }
    }

    /// Replaces the fault with another one, without a gap between them.
    pub fn turn_into(mut self, point: &'static str, action: &str) -> Fault {
        fail::cfg(point, action).expect("a valid action");
        fail::remove(std::mem::replace(&mut self.point, point));
        self
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        fail::remove(self.point);
        *ONLY_UNDER.lock() = None;
    }
}
