//! Ctrl-C and SIGTERM, for what has something to do before it ends.

use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Once they are caught they end the process no more.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn catch() -> io::Result<Signals> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// The name of the first that comes, or has come since they are caught.
    pub(crate) async fn first(mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }

    /// Fails if one comes before the work is done.
    pub(crate) async fn unless(self, work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
        tokio::select! {
            done = work => done,
            name = self.first() => anyhow::bail!("interrupted by {name}"),
        }
    }
}
