//! Lets a test shift the clocks of a running process.
//!
//! `ORION_CLOCKS=<file>` names a file with two numbers of milliseconds. The first simulates a suspended
//! machine: it advances CLOCK_BOOTTIME, which never goes back. The second is the wall clock's offset, and may
//! be negative. The process polls the file every few milliseconds, and a test replaces it by a rename.
//!
//! CLOCK_MONOTONIC is unchanged, because it stops during a suspend and cannot be set.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

static SLEPT_MS: AtomicU64 = AtomicU64::new(0);
static WALL_MS: AtomicI64 = AtomicI64::new(0);

/// How often the file is read.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The offset of CLOCK_BOOTTIME, in nanoseconds.
pub(crate) fn slept_nanos() -> u64 {
    SLEPT_MS.load(Ordering::Acquire) * 1_000_000
}

/// The offset of the wall clock, in milliseconds.
pub(crate) fn wall_ms() -> i64 {
    WALL_MS.load(Ordering::Acquire)
}

/// Applies the file that `ORION_CLOCKS` names, if any, and starts to poll it.
pub(super) fn follow() -> anyhow::Result<()> {
    let Some(path) = std::env::var_os("ORION_CLOCKS").map(PathBuf::from) else {
        return Ok(());
    };
    set(read(&path)?);
    std::thread::Builder::new()
        .name("test-clocks".to_owned())
        .spawn(move || {
            // Unreadable: the test is over.
            while let Ok(clocks) = read(&path) {
                set(clocks);
                std::thread::sleep(POLL_INTERVAL);
            }
        })?;
    Ok(())
}

fn set((slept_ms, wall_ms): (u64, i64)) {
    SLEPT_MS.fetch_max(slept_ms, Ordering::AcqRel);
    WALL_MS.store(wall_ms, Ordering::Release);
}

fn read(path: &Path) -> anyhow::Result<(u64, i64)> {
    let text = std::fs::read_to_string(path)?;
    let (slept_ms, wall_ms) = text
        .trim()
        .split_once(' ')
        .ok_or_else(|| anyhow::anyhow!("{text:?} is not two numbers"))?;
    Ok((slept_ms.parse()?, wall_ms.parse()?))
}
