//! Catches SIGINT and SIGTERM, for commands that must clean up before they exit.

use futures::future::OptionFuture;
use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Signal handlers. Once they are installed, the signals no longer terminate the process.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
}

impl Signals {
    /// Installs handlers for SIGINT and SIGTERM.
    pub fn catch() -> io::Result<Signals> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: None,
        })
    }

    /// Also catches SIGHUP, unless the process ignores it (`nohup`).
    pub fn catch_with_hangup() -> io::Result<Signals> {
        let hangup = SignalKind::hangup();
        Ok(Signals {
            hangup: has_effect(hangup).then(|| signal(hangup)).transpose()?,
            ..Signals::catch()?
        })
    }

    /// Waits for a signal and returns its name. A signal that arrived before the call counts too.
    pub async fn first(&mut self) -> &'static str {
        let hangup = OptionFuture::from(self.hangup.as_mut().map(Signal::recv));
        tokio::select! {
            biased;
            Some(_) = hangup => "SIGHUP",
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }

    /// The next Ctrl-C.
    pub async fn interrupt(&mut self) {
        self.interrupt.recv().await;
    }

    /// Runs `work`, and fails if a signal arrives first.
    pub async fn unless<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        tokio::select! {
            done = work => done,
            name = self.first() => anyhow::bail!("interrupted by {name}"),
        }
    }
}

/// False if the signal is ignored, or if that is unknown (`SigIgn` in proc_pid_status(5)).
fn has_effect(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) == 0)
}
