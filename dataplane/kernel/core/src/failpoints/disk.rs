//! Lets a test slow down the disk of a running process.
//!
//! `ORION_DISK=<file>` names a file with a number of milliseconds, by which each log write is delayed. The
//! file is read again during the delay, so that a test can release a hanging write. Without the file there is
//! no delay.

use std::time::{Duration, Instant};

/// How often a delayed write reads the file.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Follows the file that the environment names, if it names one.
pub(super) fn follow() -> anyhow::Result<()> {
    let Some(path) = std::env::var_os("ORION_DISK") else {
        return Ok(());
    };
    let wait = move || {
        let began = Instant::now();
        let millis = || std::fs::read_to_string(&path).ok()?.trim().parse().ok();
        while millis().is_some_and(|millis| began.elapsed() < Duration::from_millis(millis)) {
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    fail::cfg_callback("log::before_write", wait).map_err(anyhow::Error::msg)
}
