//! Shows the [`Progress`] of a run.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::io::Write;
use std::time::{Duration, Instant};

/// The time between two lines of progress, if standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// The number of finished databases on standard error: a bar on a terminal, and lines in a log.
pub(in crate::cli::db) struct Progress {
    bar: ProgressBar,
    total: usize,
    next_line: Instant,
}

impl Progress {
    pub(in crate::cli::db) fn new(total: usize) -> Progress {
        let style = ProgressStyle::with_template("[{wide_bar}] {pos} of {len} databases {elapsed}");
        let bar = ProgressBar::new(total as u64).with_finish(ProgressFinish::AndClear);
        bar.set_style(style.expect("the template is a constant").progress_chars("=> "));
        bar.enable_steady_tick(Duration::from_secs(1));
        Progress {
            bar,
            total,
            next_line: Instant::now(),
        }
    }

    /// Prints a line above the bar.
    pub(in crate::cli::db) fn note(&self, line: &str) {
        let _ = self.bar.suspend(|| writeln!(std::io::stderr(), "{line}"));
    }

    pub(in crate::cli::db) fn advance(&mut self) {
        self.set(self.bar.position() + 1, self.total);
    }

    pub(in crate::cli::db) fn set(&mut self, done: u64, total: usize) {
        self.total = total;
        self.bar.set_length(total as u64);
        self.bar.set_position(done);
        if self.bar.is_hidden() && self.total > 1 && Instant::now() >= self.next_line {
            self.next_line = Instant::now() + LOG_INTERVAL;
            // The migration goes on even if its progress cannot be written.
            let _ = writeln!(
                std::io::stderr(),
                "{} of {} databases",
                self.bar.position(),
                self.total
            );
        }
    }
}
