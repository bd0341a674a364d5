//! A disk that a test slows down while the process runs.
//!
//! `ORION_DISK=<file>` names a file with a number: each write of the log takes so many milliseconds more. It is read again during
//! the write, so that a test can end one that hangs. Without the file the disk is as quick as it is.

use std::time::{Duration, Instant};

/// How often a write that waits looks at the file.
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
