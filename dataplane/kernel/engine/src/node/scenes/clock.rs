//! The clock of a simulated node. It may run slow by as much as the lease tolerates.
//!
//! Raft's timers use the runtime's clock, which all nodes share. Only ratios matter: a leader's clock that is
//! slow by a fifth is equivalent to followers' clocks that are fast by a quarter.

use orion_core::clock::{Boottime, Simulated};
use tokio::time::Instant;

/// What a clock shows at the beginning: a machine that has been up for a while.
const UP: u64 = 1_000_000_000_000;

#[derive(Debug)]
pub(super) struct Drifting {
    begun: Instant,
    /// Thousandths of the runtime's time.
    rate: u64,
}

impl Drifting {
    pub(super) fn new(rate: u64) -> Drifting {
        Drifting {
            begun: Instant::now(),
            rate,
        }
    }
}

impl Simulated for Drifting {
    fn now(&self) -> Boottime {
        let shown = self.begun.elapsed().as_nanos() as u64 / 1000 * self.rate;
        Boottime(UP + shown)
    }
}
