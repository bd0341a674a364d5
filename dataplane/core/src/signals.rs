//! Ctrl-C and SIGTERM, for what has something to do before it ends.

use futures::future::OptionFuture;
use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Once they are caught they end the process no more.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
}

impl Signals {
    pub fn catch() -> io::Result<Signals> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: None,
        })
    }

    /// The end of the terminal too, unless the program was told to outlast it (`nohup`).
    pub fn catch_with_hangup() -> io::Result<Signals> {
        let hangup = SignalKind::hangup();
        Ok(Signals {
            hangup: has_effect(hangup).then(|| signal(hangup)).transpose()?,
            ..Signals::catch()?
        })
    }

    /// The name of the first that comes, or has come since they are caught.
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

    /// Fails if one comes before the work is done.
    pub async fn unless<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        tokio::select! {
            done = work => done,
            name = self.first() => anyhow::bail!("interrupted by {name}"),
        }
    }
}

/// False if it is ignored, and where the system does not say (`SigIgn` in proc_pid_status(5)).
fn has_effect(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) == 0)
}
