//! The audit log: one JSON line for each admin action and each refused token.
//!
//! [`AuditLog`] queues the lines for the thread in `writer`. Any client can cause refusals, so `limiter`
//! bounds their rate. Events that are left out are counted, and the log reports their number.

mod event;
mod limiter;
#[cfg(test)]
mod tests;
mod writer;

pub use event::{Event, Outcome, Request, Write};

use crate::{CLOSE_TIMEOUT, Error};
use limiter::Limiter;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use std::path::PathBuf;
use std::sync::mpsc::{self, SyncSender};
use std::time::Instant;
use writer::{Message, Omitted, Writer};

/// LIMIT: the lines that wait for a slow output. Further lines are lost.
const QUEUE_LINES: usize = 8192;

/// Where the lines go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The standard output of the process.
    Stdout,
    /// A file, which is created again after it was renamed or deleted.
    File(PathBuf),
}

/// An open audit log.
#[derive(Debug)]
pub struct AuditLog {
    queue: SyncSender<Message>,
    refusals: Mutex<Limiter>,
    omitted: Omitted,
}

impl AuditLog {
    /// Checks that the output can be opened, and starts the writer.
    pub fn open(output: &Output) -> Result<AuditLog, Error> {
        if let Output::File(path) = output {
            writer::open(path).map_err(|error| Error::AuditFile(path.clone(), error))?;
        }
        let (queue, messages) = mpsc::sync_channel(QUEUE_LINES);
        let omitted = Omitted::default();
        let writer = Writer::new(output.clone(), omitted.clone());
        std::thread::Builder::new()
            .name("orion-audit".to_owned())
            .spawn(move || writer.run(&messages))
            .map_err(Error::AuditThread)?;
        Ok(AuditLog {
            queue,
            refusals: Mutex::new(Limiter::new(Instant::now())),
            omitted,
        })
    }

    /// Queues an event with the current time. This never blocks.
    pub fn record(&self, event: &Event) {
        if let Event::TokenRefused(request) = event
            && !self.refusals.lock().admits(request.client, Instant::now())
        {
            self.omitted.suppressed.inc();
        } else if self.queue.try_send(Message::Line(event.line())).is_err() {
            self.omitted.lost.inc();
        }
    }

    /// Counts the events that were lost because the output failed or was too slow.
    pub fn lost(&self) -> Counter {
        self.omitted.lost.clone()
    }

    /// Waits for the writer to handle the queued lines.
    pub(crate) fn flush(&self) {
        let (done, written) = mpsc::channel();
        if self.queue.try_send(Message::Flush(done)).is_err() || written.recv_timeout(CLOSE_TIMEOUT).is_err()
        {
            tracing::warn!("the last lines of the audit log may not have been written");
        }
    }
}
