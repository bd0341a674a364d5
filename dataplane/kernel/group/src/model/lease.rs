//! Models the lease that a group with automatic failover holds in the object store (`group/lease.rs`).
//! Without the lease, the group acknowledges no write and serves no strong read.
//!
//! Each side uses its own clock. The holder counts from before it sent a renewal. The taker counts from when
//! it first saw the current value. Both use compare-and-swap. Requests and replies may take any time.

use super::{InjectedBug, Protocol};

/// The lease's length, in ticks of the holder's clock.
const LENGTH: u8 = 3;
/// A taker whose clock runs fast sees it end after so many.
const SHORTEST: u8 = 2;

/// Times are ticks from now.
#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
pub(super) struct Lease {
    held: u8,
    /// A renewal in flight to the store, and its reply: how long each remains valid.
    sent: Option<u8>,
    stored: Option<u8>,
    /// Until the taker has seen one value for long enough.
    watched: Option<u8>,
    pub(super) is_taken: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    Tick,
    Send,
    Store,
    Hear,
    Watch,
    Take,
}

impl Lease {
    pub(super) fn holds(&self) -> bool {
        self.held > 0
    }

    /// Those that can happen now. A renewal that comes after the taker is refused, which changes nothing.
    pub(super) fn steps(&self) -> impl Iterator<Item = Step> {
        let steps = [
            (Step::Tick, true),
            (Step::Send, !self.is_taken && self.sent.or(self.stored).is_none()),
            (Step::Store, self.sent.is_some()),
            (Step::Hear, self.stored.is_some()),
            (Step::Watch, !self.is_taken && self.watched.is_none()),
            (Step::Take, self.watched == Some(0)),
        ];
        steps.into_iter().filter_map(|(step, can)| can.then_some(step))
    }

    pub(super) fn step(&mut self, protocol: &Protocol, step: Step) {
        let trusted = if protocol.makes(InjectedBug::LeaseWithoutDrift) {
            LENGTH
        } else {
            SHORTEST
        };
        match step {
            Step::Tick => {
                let timers = [&mut self.sent, &mut self.stored, &mut self.watched];
                for left in timers.into_iter().flatten().chain([&mut self.held]) {
                    *left = left.saturating_sub(1);
                }
            }
            Step::Send => self.sent = Some(trusted),
            Step::Store => {
                self.stored = self.sent.take();
                if !protocol.makes(InjectedBug::RenewalOverlooked) {
                    self.watched = None;
                }
            }
            Step::Hear if protocol.makes(InjectedBug::LeaseFromTheAnswer) => {
                (self.held, self.stored) = (trusted, None)
            }
            Step::Hear => self.held = self.stored.take().unwrap_or(0),
            Step::Watch => self.watched = Some(SHORTEST),
            Step::Take => (self.is_taken, self.watched, self.sent) = (true, None, None),
        }
    }
}
