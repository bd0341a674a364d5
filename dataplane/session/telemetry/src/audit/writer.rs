//! The thread that writes the audit log.
//!
//! It opens the file for each line. Events are rare, and every kind of log rotation then works without a
//! signal.

use super::{Event, Output};
use prometheus_client::metrics::counter::Counter;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// How often the number of omitted events is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

pub(super) enum Message {
    Line(String),
    /// Asks for a reply once all earlier lines are handled.
    Flush(Sender<()>),
}

/// Counts the events that are not in the log. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(super) struct Omitted {
    pub suppressed: Counter,
    pub lost: Counter,
}

pub(super) struct Writer {
    output: Output,
    omitted: Omitted,
    /// The suppressed and the lost events that the log has reported.
    reported: (u64, u64),
    is_failing: bool,
}

impl Writer {
    pub(super) fn new(output: Output, omitted: Omitted) -> Writer {
        Writer {
            output,
            omitted,
            reported: (0, 0),
            is_failing: false,
        }
    }

    /// Runs until the log is dropped.
    pub(super) fn run(mut self, messages: &Receiver<Message>) {
        let mut last_report = Instant::now();
        loop {
            match messages.recv_timeout(REPORT_INTERVAL.saturating_sub(last_report.elapsed())) {
                Ok(Message::Line(line)) => {
                    if self.write(&line).is_err() {
                        self.omitted.lost.inc();
                    }
                }
                Ok(Message::Flush(done)) => {
                    self.report_omitted();
                    // The caller may have stopped waiting.
                    let _ = done.send(());
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if last_report.elapsed() >= REPORT_INTERVAL {
                self.report_omitted();
                last_report = Instant::now();
            }
        }
    }

    fn report_omitted(&mut self) {
        let counts = (self.omitted.suppressed.get(), self.omitted.lost.get());
        let event = Event::EventsOmitted {
            suppressed: counts.0 - self.reported.0,
            lost: counts.1 - self.reported.1,
        };
        if counts != self.reported && self.write(&event.line()).is_ok() {
            self.reported = counts;
        }
    }

    fn write(&mut self, line: &str) -> io::Result<()> {
        let written = match &self.output {
            Output::Stdout => io::stdout().write_all(line.as_bytes()),
            Output::File(path) => append(path, line),
        };
        if let (Err(error), false) = (&written, self.is_failing) {
            tracing::error!(%error, output = ?self.output, "cannot write the audit log; losing events");
        }
        self.is_failing = written.is_err();
        written
    }
}

pub(super) fn open(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).mode(0o640).open(path)
}

fn append(path: &Path, line: &str) -> io::Result<()> {
    let mut file = open(path)?;
    let length = file.metadata()?.len();
    // A full disk may take a part of the line, which would make the next line unreadable too.
    file.write_all(line.as_bytes())
        .inspect_err(|_| drop(file.set_len(length)))
}
