//! [`SimRng`], the seeded source of all randomness in a run, which also records the trace of events.

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// The number of trace lines that are kept for debugging a violation.
const KEPT: usize = 3000;

/// The random number generator and the event trace.
pub(super) struct SimRng {
    begun: Instant,
    rng: Mutex<SmallRng>,
    trace: Mutex<Trace>,
}

#[derive(Default)]
struct Trace {
    newest: VecDeque<String>,
}

impl SimRng {
    pub(super) fn new(seed: u64) -> SimRng {
        SimRng {
            begun: Instant::now(),
            rng: Mutex::new(SmallRng::seed_from_u64(seed)),
            trace: Mutex::default(),
        }
    }

    /// Simulated time since the beginning.
    pub(super) fn time(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn number(&self, range: Range<u64>) -> u64 {
        self.rng.lock().random_range(range)
    }

    pub(super) fn millis(&self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.number(range))
    }

    pub(super) fn happens(&self, probability: f64) -> bool {
        self.rng.lock().random_bool(probability)
    }

    /// Something happened.
    pub(super) fn note(&self, what: fmt::Arguments<'_>) {
        let line = format!("{:>6} ms  {what}", self.time().as_millis());
        let trace = &mut *self.trace.lock();
        if trace.newest.len() == KEPT {
            trace.newest.pop_front();
        }
        trace.newest.push_back(line);
    }

    /// What happened last.
    pub(super) fn newest(&self) -> String {
        let trace = self.trace.lock();
        trace
            .newest
            .iter()
            .fold(String::new(), |all, line| all + line + "\n")
    }
}
